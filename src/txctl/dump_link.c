/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/dump_link.h"

#include "dialect/link.h"
#include "status/region.h"

/* Returns the last value of a parameter of the URL, or else that of libpq's variable, or NULL. */
static const char *s_option (const char *address, const char *name, const char *variable, region_t *region)
{
    const char *value = getenv (variable);
    size_t size = strlen (name);
    for (const char *at = strchr (address, '?'); at; at = strchr (at + 1, '&'))
        if (strncmp (at + 1, name, size) == 0 && at[1 + size] == '=')
            value = region_printf (region, "%.*s", (int) strcspn (at + 2 + size, "&"), at + 2 + size);
    return value && *value ? value : NULL;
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

/* txctl has no libpq to ask, so each place that can name a host must name this machine. */
static bool s_stays_local (const char *address, region_t *region)
{
    size_t size = strcspn (address, "/?");
    const char *at_sign = memrchr (address, '@', size), *hosts = at_sign ? at_sign + 1 : address;
    bool has_host = !strchr (":/?", *hosts);
    const char *host = s_option (address, "host", has_host ? "" : "PGHOST", region);
    const char *number = s_option (address, "hostaddr", "PGHOSTADDR", region);
    return s_are_local (hosts, size - (size_t) (hosts - address)) && link_are_local (number) &&
           (!host || s_are_local (host, strlen (host)));
}

static dump_demand_t s_demand (const char *address, region_t *region)
{
    const char *own_mode = s_option (address, "sslmode", "", region);
    if (!link_mode_falls_back (s_option (address, "sslmode", "PGSSLMODE", region)))
        return DUMP_AS_GIVEN;
    if (s_option (address, "service", "PGSERVICE", region) || !s_stays_local (address, region))
        return own_mode ? DUMP_TLS_IN_URL : DUMP_TLS_IN_ENVIRONMENT;
    return DUMP_AS_GIVEN;
}

dump_demand_t dump_link_to_postgresql (const char *address)
{
    region_t region = {0};
    dump_demand_t demand = link_environment_allows_plain_text() ? DUMP_AS_GIVEN : s_demand (address, &region);
    region_clear (&region);
    return demand;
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
