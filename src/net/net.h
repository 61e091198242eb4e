/* SPDX-License-Identifier: Apache-2.0 */
/*
 * net.h - sends messages to other processes and receives them, over ZeroMQ.
 *
 * A net_t can listen (a ROUTER socket with any number of endpoints) and connect
 * (one DEALER socket for each endpoint).  Each peer has a route: a number that
 * is never 0 and never used again.  Messages for the same route are collected
 * and sent together by net_flush.  Only net_poll waits, and net_destroy if
 * linger_ms is set.  A message that cannot be sent is dropped and counted,
 * because every protocol repeats its requests.
 *
 * Threads: only one thread may use a net_t at a time, so its users need a lock.
 */
#ifndef NET_NET_H
#define NET_NET_H

#include <poll.h>
#include <stddef.h>
#include <stdint.h>

#include "core/protocol/message.h"
#include "net/keyring.h"

typedef struct net net_t;

/* A field that is 0 gets the default value, which is in brackets. */
typedef struct net_config {
    /* How many connected peers are remembered [4,096].  The one that was used least recently is forgotten
     * first. */
    uint32_t max_routes;

    /* The largest incoming frame in bytes [FRAME_MAX].  A peer that sends more is disconnected. */
    uint32_t max_frame;

    uint32_t queue;     /* how many frames may wait for each peer, and from it if no keys are used [256] */
    uint32_t linger_ms; /* how long net_destroy waits until flushed messages are sent [0: not at all] */

    /* Reports errors of peers, one line each, at a limited rate.  May be NULL. */
    void (*report) (void *arg, const char *text);
    void *arg;
} net_config_t;

/* config may be NULL.  Returns NULL and sets errno if there is no memory or no descriptor. */
net_t *net_new (const net_config_t *config);

/* Flushes, closes every socket, and sets the caller's pointer to NULL.  Takes up to linger_ms. */
void net_destroy (net_t **self_p);

/* Uses keys on every TCP connection: encrypts it, and accepts only peers whose keys are in the keyring.  Must
 * be called before net_bind and net_connect.  key, keyring: the files of this process's secret key and of the
 * keyring. follow: reads the keyring again when a connection fails, for processes that get no signal. TXC_OK,
 * or TXC_ECONFIG with error set. */
int net_use_keys (net_t *self, const char *key, const char *keyring, bool follow, errinfo_t *error);

/* Does the same for a client, if it has a key.  key NULL: $TXCOORD_KEY.  keyring NULL: $TXCOORD_KEYRING, or
 * the file `keyring` in the system's configuration directory. */
int net_use_client_key (net_t *self, const char *key, const char *keyring, errinfo_t *error);

/* Returns the keyring, or NULL if no keys are used.  Valid until the keyring is read again. */
const keyring_t *net_keys (const net_t *self);

/* Returns the principal of a key, NULL if the keyring does not have it, or if no keys are used. */
const principal_t *net_principal (const net_t *self, const char *key);

/* Reads the keyring again.  On error, the old one stays.  If a key is missing or has another principal, all
 * TCP connections to this process are cut, which takes a few milliseconds.  Must not be called inside of
 * net_receive.  TXC_OK (also without keys), TXC_ECONFIG, or an error of net_bind. */
int net_reload_keyring (net_t *self, errinfo_t *error);

/* For the route of a peer with a key: true if net_reload_keyring has cut its connection, so that the end of
 * this route says nothing about the peer. */
bool net_has_cut (const net_t *self, uint64_t route);

/* Sends the agents' lines of the keyring to a client.  Does nothing if no keys are used. */
void net_send_agent_keys (net_t *self, uint64_t route);

/* Takes an AGENT_KEYS of the leader.  From now on, its lines replace those of all agents in the keyring's
 * file.  May be called inside of net_receive.  False: no keys are used, the lines are not valid, or memory is
 * short. */
bool net_take_agent_keys (net_t *self, const msg_t *message);

/* False if the route leads to a key that the last AGENT_KEYS does not grant this resource manager. */
bool net_leads_to_agent_of (const net_t *self, uint64_t route, const char *rm);

/* Returns the file of this process's secret key, or NULL if no keys are used. */
const char *net_key_file (const net_t *self);

/* True if the keyring's file has changed since it was last read, with or without success.  Looks at the file
 * at most once a second, and returns false in between. */
bool net_keyring_has_changed (net_t *self, uint64_t now_ms);

/* Returns the principal of the key with which the present message came.  Must be called inside of
 * net_receive's visit.  NULL: the peer needed none (ipc, or no keys are used).  Valid until the keyring is
 * read again. */
const principal_t *net_sender (const net_t *self);

/* True if the keyring has a line with this name. */
bool net_knows_name (const net_t *self, const char *name);

/* True if the keyring has the key with this digest (key_grant_t.key), and grants it the resource manager. */
bool net_grants (const net_t *self, uint64_t key, const char *rm);

/* Writes the names of the keys that are connected, each with its number of connections, as far as they
 * fit. */
void net_list_peers (net_t *self, char *text, size_t size);

/* Returns the keyring's digest, 0 without keys.  *key, if not NULL: this process's public key, or NULL. */
uint64_t net_keyring (const net_t *self, const char **key);

/* Returns why connections with keys fail, or why a host name has no address, or "". */
const char *net_last_error (const net_t *self);

/* Returns why the handshake of the connection with this route fails, or "". */
const char *net_last_error_of (const net_t *self, uint64_t route);

/* True if the route needs no keys, or if its last handshake has succeeded.  net_flush keeps this up to date.
 * A message that is sent earlier is lost if the handshake fails. */
bool net_is_accepted (const net_t *self, uint64_t route);

/* True if the route's last handshake failed because the peer's keyring lacks this process's key. */
bool net_is_refused (const net_t *self, uint64_t route);

/* Changes when the descriptors change without net_bind, net_connect or net_disconnect: a connection with keys
 * was made anew. */
unsigned net_version (const net_t *self);

/* Listens on an endpoint: "tcp://127.0.0.1:7400", "tcp://127.0.0.1:*", "ipc:///run/x".  Can be called for
 * several.  The host "*" stands for all addresses of IPv4 and IPv6.  A TCP endpoint needs net_use_keys,
 * unless insecure is set.  TXC_OK, TXC_ECONFIG (not valid, or not allowed), TXC_ELOCKED (in use), TXC_EIO.
 * error (may be NULL) says what to do. */
int net_bind (net_t *self, const char *endpoint, bool insecure, errinfo_t *error);

/* Returns the endpoint of the index-th net_bind, with its real port, or NULL after the last one.  Valid as
 * long as self. */
const char *net_endpoint (const net_t *self, size_t index);

/* Checks the form of an endpoint.  TXC_OK, or TXC_ECONFIG with error set.  to_bind: wildcards are allowed. */
int net_check_endpoint (const char *endpoint, bool to_bind, errinfo_t *error);

/* Connects to a listening peer.  Returns at once; ZeroMQ connects in the background, and reconnects for ever.
 * A host name is looked up in the background too (host.h), driven by net_flush or net_flush_due.  Returns the
 * route, or 0 with error set. */
uint64_t net_connect (net_t *self, const char *endpoint, errinfo_t *error);

/* Like net_connect, for a peer that needs only new messages.  While there is no connection, messages are
 * dropped, not kept for later.  A connection on which TCP makes no progress is closed within seconds. */
uint64_t net_connect_fresh (net_t *self, const char *endpoint, errinfo_t *error);

/* Like net_connect, for a sender that waits while the link is slow or down.  The route drops no message for
 * lack of room, so the sender must limit net_unsent.  A link that is cut loses its connection within about 10
 * s. */
uint64_t net_connect_watched (net_t *self, const char *endpoint, errinfo_t *error);

/* Returns a number for the present connection of such a route, which is new for each connection, or 0 if it
 * has none.  A change wakes nobody.  Costs a system call, and must not be called inside of net_receive. */
uint64_t net_connection (net_t *self, uint64_t route);

/* True if a route from net_connect_fresh has a connection that takes messages now. */
bool net_is_connected (const net_t *self, uint64_t route);

/* True if a route from net_connect takes no more messages.  Its queue is full, or ZeroMQ has given the
 * connection up for ever, as it does if it has no memory for a message from there.  A new route helps. */
bool net_is_blocked (const net_t *self, uint64_t route);

/* Closes the socket of a route from net_connect.  Unknown routes are ignored. */
void net_disconnect (net_t *self, uint64_t route);

/* Adds a copy of the message to its route's frame.  TXC_OK; TXC_ECONN: the route is unknown (the message is
 * counted as dropped); TXC_ELIMIT: the message is too large; TXC_ENOMEM. */
int net_send (net_t *self, uint64_t route, const msg_t *message);

/* Returns the bytes of the large frames that ZeroMQ has not sent to this peer yet (send_quota.h).  For a
 * route from net_connect_watched, the small frames count too. */
size_t net_unsent (net_t *self, uint64_t route);

/* False if the route has been forgotten. */
bool net_has_route (const net_t *self, uint64_t route);

/* Forgets the route of a peer of the listening socket if its connection is closed.  ZeroMQ tells that only to
 * a sender, so the peer gets a frame without messages. */
void net_check_route (net_t *self, uint64_t route);

/* True if a peer of the listening socket has lost its connection, and all its messages have been received.
 * Sends nothing while the connection is open, so thousands of routes can be checked often. */
bool net_is_closed (net_t *self, uint64_t route);

/* Gives all collected frames to ZeroMQ.  Never waits: if ZeroMQ's queue is full, a frame is dropped and
 * counted.  For a peer of the listening socket, one more frame of up to 1 MiB is kept for a later flush. */
void net_flush (net_t *self);

/* Like net_flush, but holds a frame back for up to 20 ms if all its messages have may_wait set.  Later
 * messages can then share the frame.  now_ms can come from any clock. */
void net_flush_due (net_t *self, uint64_t now_ms);

/* When net_flush_due is to be called again, by that clock; 0: now; UINT64_MAX: nothing is due. */
uint64_t net_next_ms (const net_t *self);

/* Reads up to budget frames, and calls visit for each message, with message->route set.  Data to which the
 * message points is valid only during the call.  visit may send and connect, but not disconnect or destroy.
 * Returns the number of frames. */
typedef void (net_visit_fn) (void *arg, const msg_t *message);
int net_receive (net_t *self, net_visit_fn *visit, void *arg, int budget);

/* Waits until a frame may have arrived, one of fds is readable, or timeout_ms have passed (-1: no limit).
 * Sets readable[i] for fds[i], if readable is not NULL.  True if net_receive should be called.  A signal also
 * ends the wait. */
bool net_poll (net_t *self, const int *fds, bool *readable, size_t n_fds, int timeout_ms);

/* Replaces net_poll if several threads share the net.  Fills fds with the descriptors for poll(2), at most
 * max, and returns their number.  Another thread may poll them while the net is in use.  They are
 * edge-triggered: a descriptor becomes readable when something happens to its socket, and sending or
 * receiving can clear this signal.  Therefore there are two rules.  After net_flush, call net_receive until
 * it returns less than its budget, before you poll again.  After poll(2), call net_polled with the result
 * before net_receive.  The descriptors change with bind, connect and disconnect. */
size_t net_fds (const net_t *self, struct pollfd *fds, size_t max);

/* Returns the present number of descriptors. */
size_t net_n_fds (const net_t *self);

/* Takes the result of poll(2) for the descriptors of net_fds.  Other descriptors are ignored.  Returns the
 * same as net_poll. */
bool net_polled (net_t *self, const struct pollfd *fds, size_t n);

typedef struct net_counters {
    uint64_t frames_in, messages_in;
    uint64_t frames_out, messages_out;
    uint64_t refused;   /* messages that their senders may not send */
    uint64_t malformed; /* frames that were ignored because they were not valid */
    uint64_t dropped;   /* messages that could not be sent: the peer is gone, or does not read */
    uint64_t no_memory; /* frames that were dropped or ignored because memory was lacking */
    uint64_t evicted;   /* routes forgotten because the table was full */
    uint32_t routes;    /* known at present */
} net_counters_t;
void net_counters (const net_t *self, net_counters_t *counters);

#endif
