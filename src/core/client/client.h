/* SPDX-License-Identifier: Apache-2.0 */
/*
 * client.h - the application's side of the protocols: its sessions, its
 * transactions, and its requests to the key-value store.
 *
 * This is the state machine of the library.  It opens a session and keeps it
 * alive, numbers transactions, runs their lists of statements, repeats requests
 * without an answer, and decides what the application is told.  It is
 * deterministic, like the other state machines.  The library calls it under
 * a lock.
 *
 * The caller gives each operation a number.  Each operation ends with exactly
 * one completion with this number.
 */
#ifndef CORE_CLIENT_CLIENT_H
#define CORE_CLIENT_CLIENT_H

#include "base/txc_types.h"
#include "core/client/events.h"
#include "core/client/tables/statement_set.h"
#include "core/client/tables/stopwatch.h"

typedef struct client client_t;

/* Returns NULL if there is no memory. */
client_t *client_new (const client_config_t *config);
void client_destroy (client_t **self_p);

/* Processes one event.  BEGIN and JOIN set *tx to the new handle; otherwise tx may be NULL.  Errors of
 * operations are in their completions.  The function itself returns an error only if it refused a message. */
int client_step (client_t *self, const client_event_t *event, uint64_t *tx, update_t *update);

uint64_t client_next_ms (const client_t *self);

/* Returns the endpoint for messages with ROUTE_LEADER, or NULL: the only replica.  Valid until the next
 * step. */
const char *client_leader (const client_t *self);

/* Returns the i-th known replica, or NULL after the last one.  Connections to all others can be closed.
 * Valid until the next step. */
const char *client_coordinator_nth (const client_t *self, uint32_t i);

/* Returns the endpoint of a route from 1 on, or NULL.  Valid until the next step. */
const char *client_endpoint (const client_t *self, uint64_t route);

/* Returns the gtrid of an open transaction.  The gtrid is not valid if tx is unknown. */
gtrid_t client_gtrid (const client_t *self, uint64_t tx);

/* Returns the most bytes of a statement that the agent of rm takes, or 0 if that is not known.  rm NULL: any
 * agent. */
uint64_t client_statement_size (const client_t *self, const char *rm);

/* True if an agent has confirmed a reserved connection at rm, and its loss is not known. */
bool client_has_reserved (const client_t *self, const char *rm);

/* Returns the token of a branch, or 0 if it has none yet. */
uint64_t client_token (const client_t *self, uint64_t tx, const char *rm);

/* After OP_SHARE_OUTCOME: returns the only branch that can commit in one phase.  Its token is 0 while that is
 * not known. */
branch_ref_t client_deciding_branch (const client_t *self, uint64_t tx);

/* Returns the i-th resource manager of a snapshot, or NULL after the last one.  Valid until the next step. */
const char *client_tx_snapshot_rm (const client_t *self, uint64_t tx, uint32_t i);

/* Returns the agent's lock under which rm was reserved.  Call it after SNAPSHOT has completed with
 * CLIENT_COMMITS_PAUSE or TXC_OK.  0: rm is not in the snapshot. */
uint64_t client_tx_snapshot_lock (const client_t *self, uint64_t tx, const char *rm);

/* Returns the encoded position of rm in a whole snapshot, or NULL.  The blob is borrowed. */
blob_t *client_tx_snapshot_position (const client_t *self, uint64_t tx, const char *rm);

/* Returns the state of the link to the agent at this route. */
client_link_t client_link (const client_t *self, uint64_t route);

client_report_t client_report (const client_t *self, uint64_t tx);

/* Returns the counts of the batches of one-shot transactions. */
txc_batch_counts_t client_batch_counts (const client_t *self);

/* Returns where the time of a transaction has gone until now_ms, which is from the clock of the events. */
timings_t client_timings (const client_t *self, uint64_t tx, uint64_t now_ms);

/* Returns the state of a lock at now_ms, which the caller has just read from the clock of its events. */
lock_state_t client_lock_state (const client_t *self, uint64_t lock, uint64_t now_ms);

/* Returns the position at which the lock was granted.  0: the handle is unknown. */
uint64_t client_sequencer (const client_t *self, uint64_t lock);

typedef struct client_status {
    uint64_t session, cluster;
    bool open;
} client_status_t;
void client_status (const client_t *self, client_status_t *status);

#endif
