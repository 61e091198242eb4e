/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "dialect/my_url.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/unit.h"

/* The keys from S_FIRST_PARAMETER can follow the question mark. */
static const char *const s_keys[MY_URL_KEYS] = {
    "user",          "password",        "host",          "port",   "database", "socket",
    "password_file", "default_file",    "default_group", "ssl_ca", "ssl_cert", "ssl_key",
    "ssl_verify",    "connect_timeout", "sslmode",       "charset"};
enum { S_USER, S_PASSWORD, S_HOST, S_PORT, S_DATABASE, S_FIRST_PARAMETER };

__attribute__ ((format (printf, 2, 3))) static bool s_refuse (txc_rm_error_t *error, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    *error = (txc_rm_error_t){.code = TXC_EINVAL};
    vsnprintf (error->text, sizeof error->text, format, args);
    va_end (args);
    return false;
}

/* Ends a text at this place.  Returns the rest, or NULL if there is no such place. */
static char *s_cut (char *at)
{
    if (at)
        *at++ = '\0';
    return at;
}

bool my_url_decode (char *text)
{
    char *to = text;
    for (; *text; text++, to++) {
        *to = *text;
        if (*text != '%')
            continue;
        if (!isxdigit ((unsigned char) text[1]) || !isxdigit ((unsigned char) text[2]))
            return false;
        *to = (char) strtol ((char[]){text[1], text[2], '\0'}, NULL, 16);
        if (*to == '\0')
            return false;
        text += 2;
    }
    *to = '\0';
    return true;
}

static void s_split_authority (my_url_t *self, char *authority)
{
    char *host = s_cut (strrchr (authority, '@'));
    if (host) {
        self->values[S_USER] = authority;
        self->values[S_PASSWORD] = s_cut (strchr (authority, ':'));
    } else
        host = authority;

    char *behind_address = *host == '[' ? s_cut (strchr (host, ']')) : NULL; /* IPv6 */
    self->values[S_PORT] = s_cut (strchr (behind_address ? behind_address : host, ':'));
    self->values[S_HOST] = behind_address ? host + 1 : host;
}

/* An unknown parameter is refused, because it could be another driver's demand for TLS. */
static bool s_split_parameters (my_url_t *self, char *parameters, txc_rm_error_t *error)
{
    for (char *key = parameters, *next; key; key = next) {
        next = s_cut (strchr (key, '&'));
        if (!*key)
            continue;
        char *value = s_cut (strchr (key, '='));
        const char *name = strcmp (key, "unix_socket") == 0 ? "socket" : key;
        int i = S_FIRST_PARAMETER;
        while (i < MY_URL_KEYS && strcmp (s_keys[i], name) != 0)
            i++;
        if (i == MY_URL_KEYS || !value)
            return s_refuse (
                error,
                "the parameter \"%.40s\" of the URL is not known, or has no value. For TLS, write "
                "ssl_ca=FILE or ssl_verify=1; txctl(8) lists the others",
                key);
        self->values[i] = value;
    }
    return true;
}

/* The URLs of drivers have seconds without a unit. */
static bool s_read_timeout (my_url_t *self, txc_rm_error_t *error)
{
    enum { MS_MIN = 100, MS_MAX = 600000 };
    const char *text = my_url_value (self, "connect_timeout");
    int64_t ms = 0;
    if (!text)
        return true;

    if (unit_parse (text, UNIT_NONE, &ms))
        ms *= 1000;
    else if (!unit_parse (text, UNIT_MS, &ms))
        ms = 0;
    if (ms < MS_MIN || ms > MS_MAX)
        return s_refuse (
            error, "connect_timeout must be from 1 to 600 seconds, or a time with its unit, such as 500ms");

    self->connect_timeout_ms = (uint32_t) ms;
    return true;
}

bool my_url_parse (my_url_t *self, const char *url, bool localhost_is_tcp, txc_rm_error_t *error)
{
    const char *behind_scheme = strstr (url, "://");
    *self = (my_url_t){.text = mem_strdup (behind_scheme ? behind_scheme + 3 : "")};
    char *parameters = s_cut (strchr (self->text, '?'));
    self->values[S_DATABASE] = s_cut (strchr (self->text, '/'));
    s_split_authority (self, self->text);
    if (!s_split_parameters (self, parameters, error))
        return false;

    for (int i = 0; i < MY_URL_KEYS; i++)
        if (self->values[i] && !my_url_decode (self->values[i]))
            return s_refuse (error, "the URL has a wrong escape in its %s: write %% as %%25", s_keys[i]);

    if (!s_read_timeout (self, error))
        return false;

    const char *mode = my_url_value (self, "sslmode");
    if (mode && strcmp (mode, "disable") != 0)
        return s_refuse (error,
                         "sslmode can only be \"disable\" here. For TLS, write ssl_ca=FILE or ssl_verify=1");
    if (mode && (my_url_value (self, "ssl_ca") || my_url_value (self, "ssl_cert") ||
                 my_url_value (self, "ssl_verify")))
        return s_refuse (error,
                         "the URL has sslmode=disable, and also an option for TLS: remove one of them");

    static char loopback[] = "127.0.0.1";
    const char *host = my_url_value (self, "host");
    bool is_localhost = host && strcmp (host, "localhost") == 0;
    if (is_localhost && my_url_value (self, "socket"))
        self->values[S_HOST] = NULL;
    else if (is_localhost && localhost_is_tcp)
        host = self->values[S_HOST] = loopback;

    /* The client library would use its default socket, which can belong to another server. */
    if (my_url_value (self, "port") && !my_url_value (self, "socket") &&
        (!host || strcmp (host, "localhost") == 0))
        return s_refuse (
            error,
            "localhost means a Unix socket, which has no port: write 127.0.0.1, or leave the port out");

    if (my_url_value (self, "database"))
        return true;
    return s_refuse (error, "the URL must name the database, as mariadb://admin@host/bank does");
}

const char *my_url_value (const my_url_t *self, const char *key)
{
    for (int i = 0; i < MY_URL_KEYS; i++)
        if (strcmp (s_keys[i], key) == 0 && self->values[i] && *self->values[i])
            return self->values[i];
    return NULL;
}
