/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/dump_link.h"

#include <ctype.h>
#include <stdio.h>
#include <unistd.h>

#include "dialect/link.h"
#include "status/region.h"

/* What pg_dump will read.  txctl has no libpq to ask. */
typedef struct sources {
    const char *address;
    const char *service; /* its lines, each after a line feed; NULL: none is named, or it is not found */
    region_t region;
} sources_t;

/* libpq refuses a URL with an escape that is not valid, so the result does not matter then. */
static const char *s_decoded (sources_t *self, const char *text, size_t size)
{
    char *copy = region_alloc (&self->region, size + 1, 1);
    *(char *) mempcpy (copy, text, size) = '\0';
    my_url_decode (copy);
    return copy;
}

/* Returns the last value of a parameter of the URL, or NULL. */
static const char *s_parameter (sources_t *self, const char *name)
{
    const char *value = NULL;
    for (const char *at = strchr (self->address, '?'); at; at = strchr (at + 1, '&')) {
        size_t size = strcspn (at + 1, "=&");
        if (at[1 + size] == '=' && strcmp (s_decoded (self, at + 1, size), name) == 0)
            value = s_decoded (self, at + 2 + size, strcspn (at + 2 + size, "&"));
    }
    return value;
}

/* Returns the value of the URL, or else that of the service, or else that of libpq's variable, or NULL. */
static const char *s_option (sources_t *self, const char *name, const char *variable)
{
    const char *value = s_parameter (self, name), *key = region_printf (&self->region, "\n%s=", name);
    const char *line = !value && self->service ? strstr (self->service, key) : NULL;
    if (line)
        value = region_printf (&self->region, "%.*s", (int) strcspn (line + strlen (key), "\n"),
                               line + strlen (key));
    if (!value)
        value = getenv (variable);
    return value && *value ? value : NULL;
}

/* Returns the lines of a section of a service file, without their blanks at both ends, or NULL. */
static const char *s_read_service (sources_t *self, const char *path, const char *name)
{
    FILE *file = fopen (path, "re");
    const char *head = region_printf (&self->region, "[%s]", name), *lines = NULL;
    for (char buffer[1024]; file && fgets (buffer, sizeof buffer, file);) {
        char *line = buffer + strspn (buffer, " \t");
        for (size_t size = strlen (line); size > 0 && isspace ((unsigned char) line[size - 1]);)
            line[--size] = '\0';
        if (lines && *line == '[')
            break;
        if (lines)
            lines = region_printf (&self->region, "%s\n%s", lines, line);
        else if (strncmp (line, head, strlen (head)) == 0)
            lines = "";
    }
    if (file)
        fclose (file);
    return lines;
}

static const char *s_in_home (sources_t *self, const char *name)
{
    return region_printf (&self->region, "%s/%s", getenv ("HOME") ? getenv ("HOME") : "", name);
}

/* Returns false if a service is named that only libpq can find. */
static bool s_find_service (sources_t *self)
{
    const char *name = s_option (self, "service", "PGSERVICE");
    const char *own = getenv ("PGSERVICEFILE"), *directory = getenv ("PGSYSCONFDIR");
    if (name)
        self->service = s_read_service (self, own ? own : s_in_home (self, ".pg_service.conf"), name);
    if (name && !self->service && directory)
        self->service =
            s_read_service (self, region_printf (&self->region, "%s/pg_service.conf", directory), name);
    return !name || self->service;
}

/* Checks a list of HOST[:PORT], as a URL has it.  The path of a socket begins with %2F there. */
static bool s_are_local (const char *hosts, size_t size)
{
    for (const char *at = hosts; at < hosts + size; at += strcspn (at, ",") + 1) {
        size_t host_size = strcspn (at, *at == '[' ? "]" : ":,/?");
        host_size += at[host_size] == ']';
        bool is_socket = host_size == 0 || *at == '@' || strncasecmp (at, "%2F", strlen ("%2F")) == 0;
        if (!is_socket && !link_is_loopback (at, host_size))
            return false;
    }
    return true;
}

/* Each place that can name a host must name this machine. */
static bool s_stays_local (sources_t *self)
{
    size_t size = strcspn (self->address, "/?");
    const char *at_sign = memrchr (self->address, '@', size), *hosts = at_sign ? at_sign + 1 : self->address;
    bool has_host = !strchr (":/?", *hosts);
    const char *host = has_host ? s_parameter (self, "host") : s_option (self, "host", "PGHOST");
    return s_are_local (hosts, size - (size_t) (hosts - self->address)) &&
           link_are_local (s_option (self, "hostaddr", "PGHOSTADDR")) &&
           (!host || link_are_local (host) || s_are_local (host, strlen (host)));
}

static bool s_may_have_password (sources_t *self)
{
    const char *file = s_option (self, "passfile", "PGPASSFILE");
    return !getenv ("HOME") || access (file ? file : s_in_home (self, ".pgpass"), F_OK) == 0 ||
           s_option (self, "password", "PGPASSWORD");
}

dump_demands_t dump_link_to_postgresql (const char *address)
{
    sources_t sources = {.address = address};
    dump_demands_t demands = {};
    bool is_known = s_find_service (&sources);
    if (!link_environment_allows_plain_text() && !(is_known && s_stays_local (&sources))) {
        const char *mode = s_option (&sources, "sslmode", "PGSSLMODE");
        const char *binding = s_option (&sources, "channel_binding", "PGCHANNELBINDING");

        /* With sslmode=require, libpq verifies nothing if the authority's file is missing. */
        const char *root = s_option (&sources, "sslrootcert", "PGSSLROOTCERT");
        bool is_unverified = link_mode_takes_any_certificate (mode) && !(root && access (root, R_OK) == 0);
        demands =
            (dump_demands_t){.tls = link_mode_falls_back (mode),
                             .binding = is_unverified && (!binding || strcmp (binding, "prefer") == 0) &&
                                        (!is_known || s_may_have_password (&sources)),
                             .must_yield = !is_known};
    }
    region_clear (&sources.region);
    return demands;
}

bool dump_link_to_mariadb_needs_tls (const my_url_t *url, const my_options_t *options)
{
    const char *host = my_url_value (url, "host");
    if (my_url_value (url, "sslmode") || link_environment_allows_plain_text() ||
        options->chooses_plain_text || options->chooses_unverified)
        return false;

    if (!host && options->names_remote_host)
        return true;
    if (!host)
        host = getenv ("MYSQL_HOST");
    return host && *host && !link_is_loopback (host, strlen (host));
}
