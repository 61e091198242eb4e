/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "net/host.h"

#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum {
    ADDRESSES_MAX = 16,
    HOST_TEXT = 64,                /* bytes of an IPv6 address with its interface */
    ADDRESS_TEXT = HOST_TEXT + 16, /* bytes of "tcp://[address]:port" */
    LOOKUP_MS = 1000,              /* between two lookups */
    TURN_MS = 500,                 /* before the next address is tried; doubles, for slow handshakes */
    TURN_MAX_MS = 8000,
    LOOK_MS = 100,          /* the longest time between two calls of host_look without a connection */
    LOOK_CONNECTED_MS = 250 /* and with one */
};

/* Numeric endpoints, sorted as texts.  So those of IPv4 come first. */
typedef struct addresses {
    size_t n;
    char items[ADDRESSES_MAX][ADDRESS_TEXT];
} addresses_t;

/* --- lookups ---------------------------------------------------------------- */

/* A host and a thread share a lookup.  Whichever of the two leaves it first sets `is_left`, and the second
 * one frees it.  So a host that finds `is_left` set knows that the thread has stored its result. */
typedef struct lookup {
    atomic_bool is_left;
    endpoint_t endpoint;
    int error; /* of getaddrinfo */
    addresses_t found;
} lookup_t;

static void s_leave (lookup_t *lookup)
{
    if (atomic_exchange (&lookup->is_left, true))
        free (lookup);
}

static int s_compare (const void *one, const void *other)
{
    return strcmp (one, other);
}

static void *s_lookup_thread (void *arg)
{
    lookup_t *lookup = arg;
    addresses_t *found = &lookup->found;
    struct addrinfo *list = NULL, hints = {.ai_socktype = SOCK_STREAM};
    lookup->error = getaddrinfo (lookup->endpoint.host, NULL, &hints, &list);
    for (const struct addrinfo *at = list; at && found->n < ADDRESSES_MAX; at = at->ai_next) {
        char text[HOST_TEXT];
        if (getnameinfo (at->ai_addr, at->ai_addrlen, text, sizeof text, NULL, 0, NI_NUMERICHOST) == 0)
            snprintf (found->items[found->n++], ADDRESS_TEXT,
                      at->ai_family == AF_INET6 ? "tcp://[%s]:%u" : "tcp://%s:%u", text,
                      (unsigned) lookup->endpoint.port);
    }

    if (list)
        freeaddrinfo (list);
    qsort (found->items, found->n, ADDRESS_TEXT, s_compare);
    s_leave (lookup);
    return NULL;
}

/* The thread takes no signal, because signals belong to the program. */
static lookup_t *s_lookup_start (const endpoint_t *endpoint)
{
    lookup_t *lookup = calloc (1, sizeof *lookup);
    if (!lookup)
        return NULL; /* host_look tries again */

    lookup->endpoint = *endpoint;
    sigset_t all, before;
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &before);
    pthread_t thread;
    if (pthread_create (&thread, NULL, s_lookup_thread, lookup) == 0) {
        pthread_detach (thread);
    } else {
        lookup->error = EAI_MEMORY;
        lookup->is_left = true;
    }
    pthread_sigmask (SIG_SETMASK, &before, NULL);
    return lookup;
}

/* --- hosts ------------------------------------------------------------------ */

struct host {
    endpoint_t endpoint;
    const net_config_t *config;
    socket_t *socket;
    addresses_t known;          /* from the last lookup that succeeded */
    char address[ADDRESS_TEXT]; /* the one that is in use; "": none yet */
    lookup_t *lookup;           /* NULL: none is under way */
    uint64_t lookup_due_ms;
    uint64_t down_ms; /* since when there is no connection; 0: there is one, or nobody has looked yet */
    uint64_t turn_due_ms;
    uint32_t turn_ms;
    bool is_connected;
    int error; /* of the last lookup */
    char last_error[TEXT_MAX + 1];
};

host_t *host_new (const endpoint_t *endpoint, const net_config_t *config)
{
    host_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;
    self->endpoint = *endpoint;
    self->config = config;
    snprintf (self->last_error, sizeof self->last_error, "no address for %s: DNS has not answered yet",
              endpoint->host);
    return self;
}

void host_destroy (host_t **self_p)
{
    host_t *self = *self_p;
    *self_p = NULL;
    if (self && self->lookup)
        s_leave (self->lookup);
    free (self);
}

/* If ZeroMQ refuses the address, there is no connection, and the next address gets its turn. */
static void s_connect (host_t *self)
{
    if (!self->socket || !self->address[0])
        return;
    socket_set_int (self->socket, ZMQ_IPV6, strchr (self->address, '[') != NULL);
    zmq_connect (self->socket->zmq, self->address);
    self->socket->alert = true;
}

void host_use (host_t *self, socket_t *socket)
{
    self->socket = socket;
    self->is_connected = false;
    if (socket) /* the socket can send only while it has a connection, which is how host_look sees one */
        socket_set_int (socket, ZMQ_IMMEDIATE, 1);
    s_connect (self);
}

static void s_take_lookup (host_t *self)
{
    int error = self->lookup->error;
    if (!error)
        self->known = self->lookup->found;
    free (self->lookup);
    self->lookup = NULL;
    if (error && error != self->error) {
        snprintf (self->last_error, sizeof self->last_error, "cannot look up %s: %.60s; %s",
                  self->endpoint.host, gai_strerror (error),
                  self->known.n ? "its last address stays in use" : "check the name and DNS");
        if (self->config->report)
            self->config->report (self->config->arg, self->last_error);
    }
    self->error = error;
}

/* Goes on to the next address if the present one has had its turn, or no longer belongs to the name. */
static void s_choose_address (host_t *self, uint64_t now_ms)
{
    const addresses_t *known = &self->known;

    /* The addresses are sorted, so the next one is the first that sorts after the present one. */
    size_t next = 0;
    while (next < known->n && strcmp (known->items[next], self->address) <= 0)
        next++;

    bool is_known = next > 0 && strcmp (known->items[next - 1], self->address) == 0;
    if (known->n == 0 || (is_known && now_ms < self->turn_due_ms))
        return;
    const char *address = known->items[next % known->n];
    if (strcmp (address, self->address) == 0)
        return;

    if (self->socket && self->address[0])
        zmq_disconnect (self->socket->zmq, self->address);
    copy_text (self->address, sizeof self->address, address);
    s_connect (self);
    if (!is_known)
        self->turn_ms = TURN_MS;
    else if (self->turn_ms < TURN_MAX_MS)
        self->turn_ms *= 2;
    self->turn_due_ms = now_ms + self->turn_ms;
}

uint32_t host_look (host_t *self, uint64_t now_ms)
{
    if (self->lookup && self->lookup->is_left)
        s_take_lookup (self);
    self->is_connected = self->socket && socket_can_send (self->socket);
    if (self->is_connected) {
        self->down_ms = 0;
        return LOOK_CONNECTED_MS;
    }

    if (!self->down_ms) {
        self->down_ms = now_ms;
        self->turn_ms = TURN_MS;
        self->turn_due_ms = now_ms + TURN_MS;
    }

    if (!self->lookup && now_ms >= self->lookup_due_ms) {
        self->lookup = s_lookup_start (&self->endpoint);
        self->lookup_due_ms = now_ms + LOOKUP_MS;
    }
    s_choose_address (self, now_ms);

    /* A lookup wakes nobody when it ends.  These pauses add at most a quarter to the time to connect. */
    uint64_t pause_ms = 1 + (now_ms - self->down_ms) / 4;
    return pause_ms < LOOK_MS ? (uint32_t) pause_ms : LOOK_MS;
}

bool host_is_connected (const host_t *self)
{
    return self->is_connected;
}

const char *host_last_error (const host_t *self)
{
    return self->known.n ? "" : self->last_error;
}
