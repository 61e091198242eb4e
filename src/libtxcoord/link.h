/* SPDX-License-Identifier: Apache-2.0 */
/* link.h - the library's connections to the coordinators and to the agents.  Each is made when first needed.
 *
 * All functions need the loop's lock.  Without the lock, a thread may only poll (2) the descriptors from
 * link_fds.  These are edge-triggered, and any use of a socket can clear the signal.  Therefore a thread that
 * has flushed must call link_receive until it returns false, before it releases the lock. */
#ifndef LIBTXCOORD_LINK_H
#define LIBTXCOORD_LINK_H

#include <poll.h>

#include "core/client/client.h"

typedef struct link link_t;

/* For client_config_t.  The queue for an agent has at most twice as many bytes, and one more statement. */
enum { LINK_WINDOW = 1 << 20 };

/* key, keyring: files, as in txc_client_options_t.  NULL on failure, told in *error. */
link_t *link_new (const char *key, const char *keyring, errinfo_t *error);

/* Returns the digest of this process's key (key_grant_t), or 0 if it has none. */
uint64_t link_key (const link_t *self);

/* Returns the digest of that key's role and name, or 0 if this process's keyring lacks the key. */
uint64_t link_principal (const link_t *self);

/* Closes the connections, after a short wait for flushed messages to leave. */
void link_destroy (link_t **self_p);

/* Queues a message for the coordinator or the agent at this endpoint.  message->route is ROUTE_LEADER, or the
 * agent's number.  This connects to a coordinator if necessary, without waiting.  A message that cannot be
 * queued is dropped, because the core repeats its requests.  So is a statement for an agent whose key is not
 * granted the resource manager. */
void link_send (link_t *self, const char *endpoint, const msg_t *message);

/* Connects to the agents for which the core has requests, and visits each link whose state the core does not
 * know yet (OP_LINK).  Call this after link_flush, and not while messages are received. */
typedef void link_change_fn (void *arg, uint64_t agent, uint64_t connection, bool is_drained);
void link_visit_changes (link_t *self, const client_t *core, link_change_fn *visit, void *arg);

/* True if a request waits for a connection to an agent, and link_visit_changes has not seen that yet. */
bool link_must_connect (const link_t *self, const client_t *core, uint64_t now_ms);

/* Closes the routes to former coordinators, and the blocked ones, which the next request opens again.  Must
 * not be called while messages are received. */
void link_close_others (link_t *self, const client_t *core);

/* Sends the queued messages, except those that may wait a little for others. */
void link_flush (link_t *self, uint64_t now_ms);

/* Returns when link_flush must send those, or link_visit_changes must look again.  UINT64_MAX: never. */
uint64_t link_next_ms (const link_t *self);

/* Calls visit for each message that has arrived.  message->route is 0 for a coordinator, or else the agent's
 * number.  The message is valid only during the call, and visit may send.  Returns true if there may be more
 * messages. */
typedef void (link_visit_fn) (void *arg, const msg_t *message);
bool link_receive (link_t *self, link_visit_fn *visit, void *arg);

/* Fills fds with the descriptors to poll, and returns their number.  max must be enough for all routes. */
int link_fds (const link_t *self, struct pollfd *fds, int max);

/* Takes the results of poll (2) for these descriptors.  The thread that has polled calls this before
 * link_receive. */
void link_polled (link_t *self, const struct pollfd *fds, int n);

/* Returns a number that changes whenever those descriptors do. */
unsigned link_version (const link_t *self);

/* Returns why this process may not reach a peer: its keys, DNS, or a lack of resources.  Or "". */
const char *link_last_error (const link_t *self);

/* Returns the explanation if an agent, or the replica at the endpoint `leader`, does not have this process's
 * key in its keyring; otherwise NULL.  leader NULL: any replica. */
const char *link_refusal (const link_t *self, const char *leader);

/* Visits each agent that refuses this process's key.  agent: the core's route.  If `visit` returns true,
 * the connection is closed, so that the next statement asks the agent anew. */
typedef bool link_refusal_fn (void *arg, uint64_t agent, const char *why);
void link_visit_refusals (link_t *self, link_refusal_fn *visit, void *arg);

#endif
