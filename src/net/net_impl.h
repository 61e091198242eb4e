/*
 * net_impl.h - what net.c (frames and sockets) and net_keys.c (connections
 * with keys) share.
 */
#ifndef NET_NET_IMPL_H
#define NET_NET_IMPL_H

#include <time.h>

#include "net/endpoint.h"
#include "net/net.h"
#include "net/routes.h"
#include "net/secure.h"
#include "wire/frame.h"

enum {
    MAGIC = 0x6e65742e,
    SPARE_FRAMES = 64, /* frames that are kept for later messages */
    CALL_PAUSE_MS = 40 /* before a connection is tried again with keys; doubles each time */
};

/* A connection with keys, which is made anew when a handshake fails. */
typedef struct call {
    char endpoint[ENDPOINT_MAX + 1];
    bool fresh;
    unsigned turn; /* of the keys that the keyring has for the endpoint */
    void *monitor;
    uint64_t due_ms; /* when it is made anew; 0: it is not */
    uint32_t pause_ms;
    bool accepted;              /* its last handshake succeeded */
    uint64_t look_ms;           /* when the monitor is read next */
    char trouble[TEXT_MAX + 1]; /* why its last handshake failed; "": it did not */
} call_t;

struct net {
    uint32_t magic;
    net_config_t config;
    net_counters_t counters;
    void *context;
    socket_t *listener; /* ROUTER; NULL before the first net_bind */
    routes_t routes;
    list_t pending;       /* routes with a frame to send */
    route_t **calls;      /* routes with their own socket */
    size_t n_calls, next; /* next: the socket that is read first in the next round */
    char **endpoints;
    size_t n_endpoints;
    frame_t *spare[SPARE_FRAMES];
    size_t n_spare;
    frame_reader_t *reader;
    struct pollfd *fds; /* for net_poll */
    size_t max_fds;
    time_t report_window;
    unsigned reports;
    secure_t *secure; /* NULL: without keys */
    unsigned version;
    char trouble[TEXT_MAX + 1];
};

/* --- net.c */

uint64_t net_now_ms (void);

/* Reports an error of a peer, at a limited rate. */
void net_report (net_t *self, const char *text);

/* Listens on an endpoint, which was checked.  Returns as net_bind. */
int net_listen (net_t *self, const char *endpoint, const endpoint_t *parsed, errinfo_t *error);

/* Opens a socket to an endpoint.  call: NULL without keys; owner: of the key that is expected there; NULL:
 * the socket leads nowhere for now.  NULL with error set. */
socket_t *net_open (net_t *self, const char *endpoint, bool fresh, call_t *call, const principal_t *owner,
                    errinfo_t *error);

/* --- net_keys.c */

void net_free_keys (net_t *self);

/* Returns the owner of the key that this endpoint is expected to have; NULL with error set. */
const principal_t *net_expect (net_t *self, const char *endpoint, unsigned turn, errinfo_t *error);

/* owner: of the key with which the peer came, in the present keyring.  NULL: it needed none. */
void net_set_sender (const net_t *self, route_t *route, const principal_t *owner);

/* True if the peer's key is still in the keyring, or if it needed none.  part: a message of the peer. */
bool net_is_known (net_t *self, route_t *route, zmq_msg_t *part);

/* Decides who may connect. */
void net_answer_handshakes (net_t *self);

/* Looks after the connections with keys: ZeroMQ gives up one that was refused, and tries for ever with a key
 * that is wrong. */
void net_look_at_calls (net_t *self);

#endif
