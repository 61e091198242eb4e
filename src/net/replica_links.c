/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "net/replica_links.h"

#include <string.h>

#include "base/mem.h"

uint64_t replica_links_route (replica_links_t *self, net_t *net, const char *endpoint)
{
    for (uint32_t i = 0; i < self->n; i++)
        if (strcmp (self->items[i].endpoint, endpoint) == 0)
            return self->items[i].route;
    uint64_t route = self->n < REPLICA_LINKS_MAX ? net_connect (net, endpoint, NULL) : 0;
    if (route == 0)
        return 0;

    self->items[self->n].route = route;
    copy_text (self->items[self->n].endpoint, sizeof self->items[self->n].endpoint, endpoint);
    self->n++;
    self->version++;
    return route;
}

const char *replica_links_endpoint (const replica_links_t *self, uint64_t route)
{
    for (uint32_t i = 0; i < self->n; i++)
        if (self->items[i].route == route)
            return self->items[i].endpoint;
    return NULL;
}

static bool s_is_listed (const char *endpoint, replica_links_nth_fn *nth, const void *arg)
{
    const char *name;
    for (uint32_t i = 0; (name = nth (arg, i)) != NULL; i++)
        if (strcmp (name, endpoint) == 0)
            return true;
    return false;
}

void replica_links_close_others (replica_links_t *self, net_t *net, replica_links_nth_fn *nth,
                                 const void *arg)
{
    for (uint32_t i = self->n; i-- > 0;) {
        if (s_is_listed (self->items[i].endpoint, nth, arg) && !net_is_blocked (net, self->items[i].route))
            continue;
        net_disconnect (net, self->items[i].route);
        self->items[i] = self->items[--self->n];
        self->version++;
    }
}

/* --- lists ------------------------------------------------------------------------ */

static int s_take (const char *text, size_t size, char endpoints[][ENDPOINT_MAX + 1], uint32_t *n,
                   errinfo_t *error)
{
    if (size == 0 || size > ENDPOINT_MAX)
        return error_set (error, TXC_EINVAL,
                          "the list of coordinators has an empty or too long endpoint: write "
                          "\"tcp://host:port\", several separated by commas");
    if (*n == REPLICAS_MAX)
        return error_set (error, TXC_EINVAL, "the list has more than %d coordinators", REPLICAS_MAX);

    memcpy (endpoints[*n], text, size);
    endpoints[*n][size] = '\0';
    int rc = net_check_endpoint (endpoints[*n], false, error);
    if (rc == TXC_OK)
        (*n)++;
    return rc;
}

int replica_links_parse (const char *list, char endpoints[REPLICAS_MAX][ENDPOINT_MAX + 1], uint32_t *n,
                         errinfo_t *error)
{
    *n = 0;
    for (;;) {
        list += strspn (list, " ");
        size_t size = strcspn (list, ", ");
        int rc = s_take (list, size, endpoints, n, error);
        if (rc != TXC_OK)
            return rc;
        list += size;
        list += strspn (list, " ");
        if (*list == '\0')
            return TXC_OK;
        if (*list++ != ',')
            return error_set (error, TXC_EINVAL, "separate the endpoints of the coordinators by commas");
    }
}
