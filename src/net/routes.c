/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "net/routes.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"

void routes_init (routes_t *self, uint32_t max, uint64_t seed)
{
    ASSERT (max > 0);
    memset (self, 0, sizeof *self);
    hash_init (&self->by_number);
    hash_init (&self->by_identity);
    list_init (&self->peers);
    self->max = max;
    self->seed = seed;
}

void routes_fini (routes_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->by_number, &cursor); node;
         node = hash_step (&self->by_number, &cursor))
        routes_remove (self, CONTAINER (node, route_t, by_number));
    ASSERT (self->n_peers == 0);
    hash_fini (&self->by_number);
    hash_fini (&self->by_identity);
}

static uint64_t s_identity_hash (const routes_t *self, const void *identity, size_t size)
{
    return mix64 (digest64 (self->seed, identity, size));
}

route_t *routes_find_peer (const routes_t *self, const void *identity, size_t size)
{
    uint64_t hash = s_identity_hash (self, identity, size);
    for (hash_node_t *node = hash_first (&self->by_identity, hash); node; node = hash_next (node)) {
        route_t *route = CONTAINER (node, route_t, by_identity);
        if (route->identity_size == size && memcmp (route->identity, identity, size) == 0)
            return route;
    }
    return NULL;
}

static route_t *s_add (routes_t *self, route_t *route)
{
    list_init (&route->used);
    list_init (&route->pending);
    route->number = ++self->last;
    hash_add (&self->by_number, &route->by_number, mix64 (route->number));
    return route;
}

route_t *routes_add_peer (routes_t *self, const void *identity, size_t size)
{
    ASSERT (self->n_peers < self->max && size <= IDENTITY_MAX);
    route_t *route = s_add (self, mem_calloc (1, sizeof *route));
    memcpy (route->identity, identity, size);
    route->identity_size = (uint8_t) size;
    hash_add (&self->by_identity, &route->by_identity, s_identity_hash (self, identity, size));
    list_append (&self->peers, &route->used);
    self->n_peers++;
    return route;
}

route_t *routes_victim (const routes_t *self)
{
    if (self->n_peers < self->max)
        return NULL;
    return CONTAINER (self->peers.next, route_t, used);
}

route_t *routes_link (routes_t *self, void *socket)
{
    ASSERT (socket);
    route_t *route = calloc (1, sizeof *route);
    if (!route)
        return NULL;
    route->socket = socket;
    return s_add (self, route);
}

route_t *routes_find (const routes_t *self, uint64_t number)
{
    for (hash_node_t *node = hash_first (&self->by_number, mix64 (number)); node; node = hash_next (node)) {
        route_t *route = CONTAINER (node, route_t, by_number);
        if (route->number == number)
            return route;
    }
    return NULL;
}

void routes_touch (routes_t *self, route_t *route)
{
    if (route->socket)
        return;
    list_remove (&route->used);
    list_append (&self->peers, &route->used);
}

void routes_remove (routes_t *self, route_t *route)
{
    hash_remove (&self->by_number, &route->by_number);
    if (!route->socket) {
        hash_remove (&self->by_identity, &route->by_identity);
        self->n_peers--;
    }

    list_remove (&route->used);
    list_remove (&route->pending);
    send_quota_leave (&route->send_quota);
    free (route);
}
