/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replica_links.h - the connections of a client or an agent to the coordinator's
 * replicas.
 *
 * The replicas can change while the process runs.  The core knows them
 * (core/protocol/leader.h).  A connection is opened when the first message is
 * sent to an endpoint, and closed when the endpoint no longer belongs to a
 * replica.
 *
 * Threads: like net.h.
 */
#ifndef NET_REPLICA_LINKS_H
#define NET_REPLICA_LINKS_H

#include "net/net.h"

enum { REPLICA_LINKS_MAX = 2 * REPLICAS_MAX }; /* as many as the core remembers */

typedef struct replica_links {
    uint32_t n;
    unsigned version; /* changes when a connection is opened or closed */
    struct {
        uint64_t route;
        char endpoint[ENDPOINT_MAX + 1];
    } items[REPLICA_LINKS_MAX];
} replica_links_t;

/* Returns the route to this endpoint, and connects if necessary.  0: the endpoint is not valid, or there are
 * too many. */
uint64_t replica_links_route (replica_links_t *self, net_t *net, const char *endpoint);

/* Returns the endpoint of a route, or NULL if it belongs to no replica.  Valid until
 * replica_links_close_others. */
const char *replica_links_endpoint (const replica_links_t *self, uint64_t route);

/* Closes the connections to all endpoints that nth does not return.  nth gets 0, 1, ..., and returns NULL at
 * the end.  Must not be called inside of net_receive.  Blocked routes are closed, too. */
typedef const char *(replica_links_nth_fn) (const void *arg, uint32_t i);
void replica_links_close_others (replica_links_t *self, net_t *net, replica_links_nth_fn *nth,
                                 const void *arg);

/* Splits a list of endpoints, which are separated by commas and may have blanks around them.  *n: their
 * number.  TXC_OK, or TXC_EINVAL or TXC_ECONFIG with error set. */
int replica_links_parse (const char *list, char endpoints[REPLICAS_MAX][ENDPOINT_MAX + 1], uint32_t *n,
                         errinfo_t *error);

#endif
