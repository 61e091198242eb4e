/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.h - a transaction that reads a snapshot (doc/internals/isolation.md).
 *
 * The transaction stays CLIENT_TX_ACTIVE.  Its snapshot has these states:
 *
 *   LISTING      The resource managers are not chosen yet.  Only an agent knows
 *                whether its resource manager has snapshots, so a snapshot of
 *                all databases waits until the directory has heard each agent.
 *   RESERVING    An attempt begins.  Each agent prepares a connection, and names
 *                the epoch, the era and the lock that it works under.
 *   OPENING      SNAPSHOT_OPEN is repeated until the leader says that no commit runs.
 *   TAKING       The agents fix their snapshots, and the caller fixes its own.
 *   CLOSING      SNAPSHOT_CLOSE is repeated until the leader says whether a commit
 *                has passed since SNAPSHOT_READY.
 *   BACKING_OFF  The attempt has failed, and the next one is not due yet.
 *   READING      The snapshot is whole.  Only now can the application run statements.
 *   FAILED       There is no snapshot, and the transaction can only be rolled back.
 *
 * Commits wait during TAKING.  So the step that receives SNAPSHOT_READY sends each
 * take, and the step that receives the last answer sends SNAPSHOT_CLOSE.
 *
 * Reserve and take are statements of the branches, so exec.c orders and
 * repeats them.  Only the messages to and from the leader name the attempt.
 *
 * A function that returns a transaction has changed it, and the caller must pass it to client_commit_advance.
 * It returns NULL if there is nothing to advance.
 */
#ifndef CORE_CLIENT_PROTOCOLS_SNAPSHOT_H
#define CORE_CLIENT_PROTOCOLS_SNAPSHOT_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* True if SNAPSHOT_OPEN or SNAPSHOT_CLOSE is being repeated, at the transaction's due_ms. */
bool client_snapshot_asks_leader (const client_tx_t *tx);

bool client_snapshot_is_whole (const client_tx_t *tx);
void client_snapshot_destroy (client_snapshot_t **self_p);

/* Gives up a snapshot that is not whole yet, and answers its caller with the transaction's error. */
void client_snapshot_fail (client_parts_t *self, client_tx_t *tx);

/* Fails the transaction if its snapshot is not whole in time. */
void client_snapshot_expire (client_parts_t *self, client_tx_t *tx);

/* Takes an agent's successful answer to a reserve or a take. */
void client_snapshot_answered (client_tx_t *tx, const client_branch_t *branch, const msg_t *message);

/* Takes SNAPSHOT_READY or SNAPSHOT_CLOSED. */
client_tx_t *client_snapshot_reply (client_parts_t *self, const msg_t *message);

/* Makes the changes of state that are due, and asks the leader.  Returns the next due time. */
uint64_t client_snapshot_send_due (client_parts_t *self, client_tx_t *tx);

/* Handles OP_SNAPSHOT. */
client_tx_t *client_snapshot_request (client_parts_t *self, const client_event_t *event);

/* See client_tx_snapshot_lock.  tx may be NULL. */
uint64_t client_snapshot_lock (client_tx_t *tx, const char *rm);

/* See client_tx_snapshot_position.  tx may be NULL. */
blob_t *client_snapshot_position (client_tx_t *tx, const char *rm);

#endif
