/* SPDX-License-Identifier: Apache-2.0 */
/*
 * routes.h - the peers to which messages can be sent, by number and by
 * identity.
 *
 * A route leads to a peer of the listening socket, which is known by ZeroMQ's
 * identity, or through its own socket to an endpoint.  At most `max` routes of
 * the first kind are kept.  Then a new one replaces the one that was used least
 * recently.
 */
#ifndef NET_ROUTES_H
#define NET_ROUTES_H

#include <stddef.h>
#include <stdint.h>

#include "base/hash.h"
#include "base/list.h"
#include "net/keyring.h"
#include "net/send_quota.h"

enum { IDENTITY_MAX = 255 /* the limit of ZeroMQ */ };

/* What a route does with messages that cannot leave now. */
typedef enum route_kind {
    ROUTE_QUEUED, /* it keeps a limited number of frames, and drops the rest */
    ROUTE_FRESH,  /* the same, but it drops all messages while there is no connection */
    ROUTE_WATCHED /* it keeps all frames, because its user limits them (net_connect_watched) */
} route_kind_t;

typedef struct route {
    hash_node_t by_number, by_identity;
    list_t used;    /* peers of the listening socket: in the list of peers, the most recent one last */
    list_t pending; /* in the net's list of routes with a frame to send */
    uint64_t number;

    /* These four belong to the net (net_impl.h). */
    void *socket;   /* its own socket_t; NULL: the route uses the listening socket */
    void *frame;    /* the messages that wait for the next flush */
    void *outgoing; /* outgoing_t, for a connection with keys */
    void *host;     /* host_t, for a connection to a host name */

    route_kind_t kind;
    char key[KEY_TEXT + 1]; /* the peer's public key; "": it needs none */
    uint64_t principal;     /* principal_t.id of this key, for counting connections; 0: none */
    uint64_t seen_ms;       /* when the connection was last known to be open */
    int fd;                 /* ZeroMQ's descriptor for the connection of a peer, */
    uint64_t inode;         /* and the inode of that socket; 0: not known */
    send_quota_t *send_quota;
    bool may_wait;   /* all messages in the frame may wait for later ones */
    uint64_t due_ms; /* when such a frame must be sent; 0: not set yet */
    uint8_t identity_size;
    uint8_t identity[IDENTITY_MAX];
} route_t;

typedef struct routes {
    hash_t by_number, by_identity;
    list_t peers;
    uint32_t n_peers, max;
    uint64_t last; /* the last number that was given out */
    uint64_t seed; /* makes hash values unpredictable, because peers can choose their identities */
} routes_t;

void routes_init (routes_t *self, uint32_t max, uint64_t seed);

/* Frees every route.  The caller must have removed frames and sockets before. */
void routes_fini (routes_t *self);

/* Returns the route of the peer with this identity (at most IDENTITY_MAX bytes), or NULL. */
route_t *routes_find_peer (const routes_t *self, const void *identity, size_t size);

/* Adds a route for a new peer.  There must be space, see routes_victim. */
route_t *routes_add_peer (routes_t *self, const void *identity, size_t size);

/* Returns the peer that must be removed before another one is added, or NULL if there is space. */
route_t *routes_victim (const routes_t *self);

/* Adds a route with its own socket.  These routes do not count against max. */
route_t *routes_link (routes_t *self, void *socket);

route_t *routes_find (const routes_t *self, uint64_t number);

/* Notes that the route was used now. */
void routes_touch (routes_t *self, route_t *route);

/* Removes and frees a route.  Its frame and socket still belong to the caller. */
void routes_remove (routes_t *self, route_t *route);

#endif
