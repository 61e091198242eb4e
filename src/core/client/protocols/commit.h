/* SPDX-License-Identifier: Apache-2.0 */
/*
 * commit.h - the end of a transaction: commit, rollback, and what the application is told.
 *
 * "Rolled back" is told only if it is final: the leader has said so, or no
 * commit request was ever sent, and none will be.  Any other outcome that is not
 * known is TXC_UNKNOWN, and the library continues to ask for it.
 *
 * Every event first records its facts in the transaction and its branches.
 * client_commit_advance then draws the conclusions, and sends what is due.
 */
#ifndef CORE_CLIENT_PROTOCOLS_COMMIT_H
#define CORE_CLIENT_PROTOCOLS_COMMIT_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* True if the transaction's outcome comes from the leader. */
bool client_commit_asks_leader (const client_tx_t *tx);

/* Ends the transaction: answers the callers that wait, and lets the low-water mark pass it.  This can free
 * tx. */
void client_commit_end (client_parts_t *self, client_tx_t *tx, int code);

/* Repeats all requests to the leader at the latest after this time. */
void client_commit_hurry (client_parts_t *self, uint64_t after_ms);

/* Fails the statements, and enters ROLLING_BACK.  The caller advances the transaction. */
void client_commit_enter_rollback (client_parts_t *self, client_tx_t *tx);

/* Chooses how an active transaction is committed, and enters that state.  The caller advances it. */
void client_commit_enter (client_parts_t *self, client_tx_t *tx);

/*
 * Changes the transaction's state as its deadline and the states of its enlisted branches demand.
 *
 * The commit request waits for the answer of each prepare.  Otherwise the leader
 * would ask the agent about a slow one, and the agent could vote yes for a branch
 * that the library then undoes, for example because a standby did not confirm it.
 */
void client_commit_follow_enlisted (client_parts_t *self, client_tx_t *tx);

/* After a rollback is decided or the transaction is over, the caller waits only a short time. */
void client_commit_limit_wait (const client_parts_t *self, client_tx_t *tx);

/* Draws the conclusions from a change of the transaction, sends the messages that are due, and sets the
 * timer.  This can end the transaction and free tx. */
void client_commit_advance (client_parts_t *self, client_tx_t *tx);

/* Like client_commit_enter_rollback for an active transaction, and advances it.  This can free tx. */
void client_commit_begin_rollback (client_parts_t *self, client_tx_t *tx);

#endif
