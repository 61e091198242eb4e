/* SPDX-License-Identifier: Apache-2.0 */
/*
 * scripts.h - runs the scripts of a transaction's enlisted branches.
 *
 * The scripts that are due at the same time form a round.  Each one goes on at the pace of its connection.
 * When all are over, their results change the states of the branches, and the next round can begin.
 *
 * Scripts run only while the caller waits for an answer, because it uses the connections at all other times.
 */
#ifndef CORE_CLIENT_PROTOCOLS_SCRIPTS_H
#define CORE_CLIENT_PROTOCOLS_SCRIPTS_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* Starts the script that begins a branch which the directory has just opened. */
void scripts_start_begin (client_parts_t *self, const client_tx_t *tx, const client_branch_t *branch);

/* Returns the branch whose beginning waits for the caller's replies, or NULL. */
client_branch_t *scripts_beginning (const client_tx_t *tx);

/* Reads the replies, starts the scripts that are due, and answers the caller with CLIENT_STEPS if there are
 * steps.  True: results have changed the states of branches, so draw the conclusions, and call again. */
[[nodiscard]] bool scripts_advance (client_parts_t *self, client_tx_t *tx);

#endif
