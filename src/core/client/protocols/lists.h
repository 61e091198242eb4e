/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lists.h - runs a set of statements (tables/statement_set.h), and collects its results.
 *
 * A set runs in rounds, and the next round begins when all agents of the present one have answered.  A round
 * is one part, or all parts of a grouped set that is parallel.  The first failure ends the set.
 *
 * A failed set leaves only a rollback, unless the branch has a savepoint.  The agent then answers with a
 * result that has the error, and the branch stays in UNFINISHED_FAILED until another statement succeeds.  The
 * database lets only a rollback to a savepoint do so.
 */
#ifndef CORE_CLIENT_PROTOCOLS_LISTS_H
#define CORE_CLIENT_PROTOCOLS_LISTS_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* Takes OP_EXEC for an open transaction that runs no set.  The caller advances the transaction. */
void lists_begin (client_parts_t *self, client_tx_t *tx, const client_event_t *event);

/* Reads the answer that has arrived, queues the next requests, and completes a set that is over. */
void lists_advance (client_parts_t *self, client_tx_t *tx);

/* The program ends its work.  A failed statement that was not undone then becomes the reason for a rollback,
 * and in a commit so does a COPY without an end. */
void lists_adopt_unfinished (client_tx_t *tx, bool is_commit);

#endif
