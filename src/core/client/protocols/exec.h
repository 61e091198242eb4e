/* SPDX-License-Identifier: Apache-2.0 */
/*
 * exec.h - the work of an active transaction: admits statements, sends them to the agents, and takes the
 * replies.
 *
 * A function that returns a transaction has changed it, and the caller must pass it to client_commit_advance.
 * It returns NULL if there is nothing to advance.
 */
#ifndef CORE_CLIENT_PROTOCOLS_EXEC_H
#define CORE_CLIENT_PROTOCOLS_EXEC_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* Like queues_fail, and also fails a snapshot that is not whole. */
void exec_fail_all (client_parts_t *self, client_tx_t *tx, int code, const errinfo_t *error);

/* Checks that the transaction can take more work.  tx can be NULL. */
int exec_check_open (const client_parts_t *self, const client_tx_t *tx, errinfo_t *error);

/* Queues a request for a part of the transaction's running set.  is_last: it also prepares the branch, if the
 * transaction allows that.  Returns TXC_OK, or the reason for a refusal. */
int exec_queue (client_parts_t *self, client_tx_t *tx, const statement_part_t *part, blob_t *body,
                bool is_last, errinfo_t *error);

/* Handles OP_ENLIST. */
client_tx_t *exec_enlist (client_parts_t *self, const client_event_t *event);

/* Sends the statements of an active transaction that are due.  Returns the next due time. */
uint64_t exec_send_due (client_parts_t *self, client_tx_t *tx);

/* Handles OP_PAUSE_RESULTS. */
void exec_pause_results (client_parts_t *self, bool pauses);

/* Handles OP_REFUSED for one transaction.  Returns true if a statement has failed. */
bool exec_refused (client_parts_t *self, client_tx_t *tx, const client_event_t *event);

/* Takes EXEC_REPLY. */
client_tx_t *exec_reply (client_parts_t *self, const msg_t *message);

/* A new directory has arrived: an unanswered request of the branch goes to the agent that it names. */
void exec_directory_changed (client_parts_t *self, client_tx_t *tx, client_branch_t *branch);

/* Fails a snapshot or a statement whose time is up.  The transaction's timer calls this. */
client_tx_t *exec_expire (client_parts_t *self, client_tx_t *tx);

/* Fails the statements of an active transaction if one of them waits for a link that is cut. */
void exec_fail_if_cut (client_parts_t *self, client_tx_t *tx);

#endif
