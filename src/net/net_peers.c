/* SPDX-License-Identifier: Apache-2.0 */
/*
 * net_peers.c - the peers that connect to the listening socket.
 *
 * Rights never depend on a routing id: each message names its sender's key, in
 * the property User-Id.  The id only says where an answer goes.  So a route
 * belongs to one key, and no peer must be able to take the id of another one.
 *
 * ZeroMQ's authentication handler (ZAP) gives each connection an id that its peer
 * never learns.  But libzmq 4.3 reads the peer's own choice after it has asked the
 * handler, and this choice counts if the handler has answered by then.  The choice
 * is usually empty, and libzmq then generates an id from a random start.  A
 * connection that has really chosen an id is not served.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "base/check.h"
#include "net/net_impl.h"

enum {
    GENERATED_ID_BYTES = 5, /* libzmq's own ids are a zero byte and a counter */
    SWEEP_ROUTES = 64,      /* at least this many new routes lie between two sweeps */
    PROBE_MS = 1000         /* a connection counts as open for so long after it was last known to be */
};

static void s_random (void *bytes, size_t size)
{
    ssize_t got = getrandom (bytes, size, 0);
    ASSERT (got == (ssize_t) size);
}

void net_draw_ids (net_t *self)
{
    s_random (self->id_prefix, sizeof self->id_prefix);
    self->id_prefix[0] |= 1; /* ids that begin with a zero byte are libzmq's */

    /* A new socket takes the start of its routing ids from rand, and libzmq 4.3.4 aborts if its counter
     * reaches an id that a peer has chosen.  Without a random seed, a peer could predict these ids. */
    unsigned seed;
    s_random (&seed, sizeof seed);
    srand (seed);
}

/* True if no peer can have guessed this id. */
static bool s_is_secret (const net_t *self, const uint8_t *id, size_t size)
{
    if (size == GENERATED_ID_BYTES)
        return id[0] == 0;
    return size == ZAP_ID_BYTES && memcmp (id, self->id_prefix, sizeof self->id_prefix) == 0;
}

/* --- counting connections ------------------------------------------------------------------------ */

/* Forgets the route if its connection is closed.  ZeroMQ tells that only to a sender, so the peer gets a
 * frame without messages. */
static bool s_is_open (net_t *self, route_t *route, uint64_t now_ms)
{
    if (now_ms < route->seen_ms + PROBE_MS)
        return true;
    route->seen_ms = now_ms;
    return net_probe (self, route);
}

/* Counts the routes of all keys with this principal.  With probe, the closed ones are forgotten first. */
static uint32_t s_count (net_t *self, uint64_t principal, bool probe)
{
    uint64_t now_ms = net_now_ms();
    uint32_t count = 0;
    LIST_EACH (&self->routes.peers, link) {
        route_t *route = CONTAINER (link, route_t, used);
        if (route->principal == principal && (!probe || s_is_open (self, route, now_ms)))
            count++;
    }
    return count;
}

/* Forgets the routes of closed connections whenever the table has doubled.  Each run of a tool leaves such a
 * route, so they would otherwise fill the table over hours. */
static void s_sweep (net_t *self)
{
    if (self->routes.n_peers < self->sweep_at)
        return;
    uint64_t now_ms = net_now_ms();
    LIST_EACH (&self->routes.peers, link) {
        s_is_open (self, CONTAINER (link, route_t, used), now_ms);
    }
    self->sweep_at = 2 * self->routes.n_peers + SWEEP_ROUTES;
}

/* Closed connections go first, because a forgotten open one no longer counts against its key. */
static void s_make_room (net_t *self)
{
    if (!routes_victim (&self->routes))
        return;
    uint64_t now_ms = net_now_ms();
    LIST_EACH (&self->routes.peers, link) {
        route_t *route = CONTAINER (link, route_t, used);
        if (route->key[0])
            s_is_open (self, route, now_ms);
    }

    route_t *victim = routes_victim (&self->routes);
    if (victim) {
        self->counters.evicted++;
        net_forget (self, victim);
    }
}

/* Adds the route of a new peer.  principal is NULL for a peer that needs no key. */
static route_t *s_add (net_t *self, const void *id, size_t size, const principal_t *principal)
{
    s_sweep (self);
    s_make_room (self);
    route_t *route = routes_add_peer (&self->routes, id, size);
    route->seen_ms = net_now_ms();
    net_set_key (route, principal);
    return route;
}

/* --- closed connections -------------------------------------------------------------------------- */

static uint64_t s_inode (int fd)
{
    struct stat file;
    return fstat (fd, &file) == 0 ? file.st_ino : 0;
}

/* ZeroMQ closes its descriptor as soon as the peer has.  Only then is the probe worth its cost. */
bool net_is_closed (net_t *self, uint64_t number)
{
    MAGIC_CHECK (self, MAGIC);
    route_t *route = routes_find (&self->routes, number);
    if (route && route->inode && s_inode (route->fd) == route->inode)
        return false;
    return !route || !net_probe (self, route);
}

/* --- handshakes ---------------------------------------------------------------------------------- */

static zap_status_t s_admit (void *arg, const char *address, const char *key, uint8_t id[ZAP_ID_BYTES])
{
    net_t *self = arg;
    const principal_t *principal = keyring_find (self->secure->keyring, key);
    if (!principal) {
        net_report (self, "refused a connection from %s: the key %s is not in the keyring", address, key);
        return ZAP_UNKNOWN;
    }

    /* Probing costs a frame for each connection, so it is done only if the plain count has reached the limit.
     */
    bool is_full = s_count (self, principal->id, false) >= principal->max_connections &&
                   s_count (self, principal->id, true) >= principal->max_connections;
    if (is_full) {
        net_report (self,
                    "refused a connection from %s: %s %s has its limit of %u (connections= in the keyring)",
                    address, role_name (principal->role), principal->name, principal->max_connections);
        return ZAP_TOO_MANY;
    }

    memcpy (id, self->id_prefix, sizeof self->id_prefix);
    s_random (id + sizeof self->id_prefix, ZAP_ID_BYTES - sizeof self->id_prefix);
    s_add (self, id, ZAP_ID_BYTES, principal);
    return ZAP_ACCEPTED;
}

void net_answer_handshakes (net_t *self)
{
    if (self->secure)
        secure_answer (self->secure, s_admit, self);
}

/* --- messages ------------------------------------------------------------------------------------ */

route_t *net_peer (net_t *self, zmq_msg_t *id_part, const zmq_msg_t *part)
{
    const uint8_t *id = zmq_msg_data (id_part);
    size_t size = zmq_msg_size (id_part);
    const char *key = self->secure ? zmq_msg_gets (part, "User-Id") : NULL;
    if (!key)
        key = "";
    const principal_t *principal = *key ? keyring_find (self->secure->keyring, key) : NULL;
    if (*key && !principal) {
        net_report (self, "ignored a message: its sender's key is no longer in the keyring");
        return NULL;
    }

    /* libzmq does not limit the size of an id that a peer chooses. */
    if (size > IDENTITY_MAX || (self->secure && !s_is_secret (self, id, size))) {
        self->counters.refused++;
        net_report (
            self, "ignored a message of %s: its connection has chosen a routing id; leave that to the server",
            principal ? principal->name : "a local peer");
        return NULL;
    }

    /* Answers that are still due on the old route must not reach another key. */
    route_t *route = routes_find_peer (&self->routes, id, size);
    if (route && strcmp (route->key, key) != 0) {
        net_forget (self, route);
        route = NULL;
    }
    if (!route)
        route = s_add (self, id, size, principal);
    routes_touch (&self->routes, route);
    if (!route->inode) {
        route->fd = zmq_msg_get (part, ZMQ_SRCFD);
        route->inode = s_inode (route->fd);
    }
    return route;
}

void net_list_peers (net_t *self, char *text, size_t size)
{
    ASSERT (size > 0);
    text[0] = '\0';
    size_t used = 0;
    for (size_t i = 0; self->secure && used < size; i++) {
        const principal_t *principal = keyring_nth (self->secure->keyring, i);
        if (!principal)
            break;
        uint32_t count = s_count (self, principal->id, true);
        if (count > 0)
            used += (size_t) snprintf (text + used, size - used, "%s%s (%u)", used ? ", " : "",
                                       principal->name, count);
    }
}
