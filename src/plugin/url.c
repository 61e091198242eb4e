/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "plugin/url.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"

static bool s_is_local (const char *address)
{
    static const char *const beginnings[] = {"/",    "?",     ":",          "%2F",
                                             "127.", "[::1]", "localhost/", "localhost:"};
    const char *at = memrchr (address, '@', strcspn (address, "/?"));
    const char *host = at ? at + 1 : address;
    for (size_t i = 0; i < sizeof beginnings / sizeof *beginnings; i++)
        if (strncasecmp (host, beginnings[i], strlen (beginnings[i])) == 0)
            return true;
    return false;
}

/* Any '@' behind a ':' counts, because a password can have a stray '/' or '?'. */
static bool s_has_password (const char *address)
{
    const char *end = address + strcspn (address, ":@/?");
    return (*end == ':' && strchr (end, '@')) || strstr (address, "password=");
}

static bool s_is_ambiguous (const char *address)
{
    const char *last = strrchr (address, '@');
    return last && last != address + strcspn (address, "@/?");
}

bool url_split (const char *text, url_t *url)
{
    static const url_t kinds[] = {{.scheme = "postgres", .plugin = "pgsql"},
                                  {.scheme = "postgresql", .plugin = "pgsql"},
                                  {.scheme = "mysql", .plugin = "mysql"},
                                  {.scheme = "mariadb", .plugin = "mysql"}};
    size_t scheme_size = strcspn (text, "+:"), head_size = strcspn (text, ":");
    *url = (url_t){0};
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
        if (strlen (kinds[i].scheme) == scheme_size && strncmp (text, kinds[i].scheme, scheme_size) == 0)
            *url = kinds[i];

    if (!url->plugin || strncmp (text + head_size, "://", strlen ("://")) != 0)
        return false;

    if (head_size > scheme_size)
        snprintf (url->driver, sizeof url->driver, "%.*s", (int) (head_size - scheme_size - 1),
                  text + scheme_size + 1);

    url->address = text + head_size + strlen ("://");
    url->is_local = s_is_local (url->address);
    url->has_password = s_has_password (url->address);
    url->is_ambiguous = s_is_ambiguous (url->address);
    return head_size == scheme_size || *url->driver;
}

char *url_without_driver (const url_t *url, size_t room)
{
    char *text = mem_alloc (strlen (url->scheme) + sizeof "://" + strlen (url->address) + room);
    sprintf (text, "%s://%s", url->scheme, url->address);
    return text;
}

size_t url_server_size (const char *text)
{
    const char *scheme_end = strstr (text, "://");
    const char *address = scheme_end ? scheme_end + strlen ("://") : text;
    return (size_t) (address - text) + strcspn (address, "/");
}
