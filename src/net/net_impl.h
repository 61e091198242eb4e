/* SPDX-License-Identifier: Apache-2.0 */
/*
 * net_impl.h - what the files of net_t share.
 *
 *   net.c         connections, and receiving
 *   net_send.c    sockets, and sending frames
 *   net_keys.c    the keyring, and outgoing connections with keys
 *   net_peers.c   incoming connections
 *
 * A "link" is a route for which this process has connected, and which has a socket
 * of its own.  A "peer" has connected to the listening socket.
 */
#ifndef NET_NET_IMPL_H
#define NET_NET_IMPL_H

#include "net/endpoint.h"
#include "net/host.h"
#include "net/net.h"
#include "net/routes.h"
#include "net/secure.h"
#include "wire/frame.h"

enum {
    MAGIC = 0x6e65742e,
    SPARE_FRAMES = 16,      /* frames that are kept for later messages */
    RECONNECT_PAUSE_MS = 40 /* before a connection is tried again with keys; doubles each time */
};

/* The state of a link with keys, which is made anew when a handshake fails. */
typedef struct outgoing {
    char endpoint[ENDPOINT_MAX + 1];
    unsigned turn;     /* of the keys that the keyring has for the endpoint */
    bool is_guess;     /* there are several such keys, so a frame that is not full waits for the handshake */
    uint64_t began_ms; /* when the socket was opened */
    uint64_t due_ms;   /* when to connect again; 0: no new attempt is planned */
    uint32_t pause_ms;
    bool accepted;                 /* its last handshake succeeded */
    uint64_t look_ms;              /* when the monitor is read next */
    bool refused;                  /* its last handshake failed, because the peer does not know this key */
    char last_error[TEXT_MAX + 1]; /* the reason why the last handshake failed, or "" */
} outgoing_t;

struct net {
    uint32_t magic;
    net_config_t config;
    net_counters_t counters;
    void *context;
    socket_t *listener; /* ROUTER; NULL before the first net_bind */
    routes_t routes;
    uint32_t sweep_at;    /* with this many peers, the closed connections are forgotten */
    list_t pending;       /* routes with a frame to send */
    route_t **links;      /* the routes with their own socket */
    size_t n_links, next; /* next: the socket that is read first in the next round */
    char **endpoints;
    size_t n_endpoints;
    frame_t *spare[SPARE_FRAMES];
    size_t n_spare;
    frame_reader_t *reader;
    struct pollfd *fds; /* for net_poll */
    size_t max_fds;
    uint64_t report_window_ms;           /* when the present window began */
    unsigned reports;                    /* in this window, also those that were left out */
    uint8_t id_prefix[ZAP_ID_BYTES / 2]; /* of the routing ids that this process gives out; a secret */
    char sender[KEY_TEXT + 1];           /* the key of the message that is being read; "": it needed none */
    uint64_t last_cut_route;             /* the newest route when the TCP connections were last cut */
    secure_t *secure;                    /* NULL: without keys */

    /* When to look at the hosts, and at the handshakes for which messages wait, by the clock of
     * net_flush_due. UINT64_MAX: there are none. */
    uint64_t hosts_due_ms, links_due_ms;

    unsigned version;
    char last_error[TEXT_MAX + 1];
};

/* --- net_send.c */

enum {
    WAIT_MS = 20,            /* the longest delay of a message that may wait for others */
    REPORTS_IN_WINDOW = 5,   /* the most reports about bad peers in one window */
    REPORT_WINDOW_MS = 10000 /* the length of this window */
};

/* Begins a new window if the present one is over, and says how many reports that one has left out. */
void net_renew_window (net_t *self);

/* Gives a route's frame to ZeroMQ, keeps it for a later flush, or drops it.  True if the peer is gone, and
 * the route is useless. */
bool net_send_frame (net_t *self, route_t *route);

uint64_t net_now_ms (void);

/* Reports an error of a peer, at a limited rate. */
void net_report (net_t *self, const char *format, ...) __attribute__ ((format (printf, 2, 3)));

/* Drops the messages that wait for the route. */
void net_drop_frame (net_t *self, route_t *route);

/* Drops the route, and the messages that wait for it. */
void net_forget (net_t *self, route_t *route);

/* Sends a frame to the peer, if need be an empty one.  False: the peer is gone, and its route is
 * forgotten. */
bool net_probe (net_t *self, route_t *route);

/* Listens on an endpoint, which was checked.  Returns as net_bind. */
int net_listen (net_t *self, const char *endpoint, const endpoint_t *parsed, errinfo_t *error);

/* Opens a socket to an endpoint.  outgoing is NULL without keys.  principal has the key that is expected at
 * the endpoint; if that is NULL although keys are used, the socket leads nowhere for now.  A socket for a
 * host name is connected later, by host_use.  Returns NULL with error set on failure. */
socket_t *net_open (net_t *self, const char *endpoint, route_kind_t kind, outgoing_t *outgoing,
                    const principal_t *principal, errinfo_t *error);

/* --- net_keys.c */

void net_free_keys (net_t *self);

/* Returns the principal of the key that this endpoint is expected to have; NULL with error set. */
const principal_t *net_expect (net_t *self, const char *endpoint, unsigned turn, errinfo_t *error);

/* principal NULL: the peer needs no key. */
void net_set_key (route_t *route, const principal_t *principal);

/* True if the route keeps its messages, because a handshake with the wrong key would lose them. */
bool net_awaits_handshake (const route_t *route);

/* Reads the results of the handshakes of a link with keys.  After a failure it plans another attempt, or
 * makes it if it is due. */
void net_look_at_link (net_t *self, route_t *route, uint64_t now_ms);

/* Looks after the connections with keys: ZeroMQ gives up one that was refused, and tries for ever with a key
 * that is wrong.  Returns after how many milliseconds to call it again, or 0 if no message waits for that. */
uint32_t net_look_at_links (net_t *self);

/* --- net_peers.c */

/* Makes the routing ids of a new listening socket unpredictable.  Must be called just before it is
 * created. */
void net_draw_ids (net_t *self);

/* Decides who may connect. */
void net_answer_handshakes (net_t *self);

/* Returns the route for the answers to a message of the listening socket.  id and part are the message's
 * first two parts.  NULL: the message is ignored, which has been reported. */
route_t *net_peer (net_t *self, zmq_msg_t *id, const zmq_msg_t *part);

#endif
