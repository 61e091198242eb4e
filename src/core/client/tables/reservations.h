/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reservations.h - the connections that agents have reserved for this client, one for each resource manager.
 *
 * The table has a reservation from the answer that confirms it, until the client ends it or learns of its
 * loss. It belongs to one process of an agent, so no branch of it ever goes to another one.  While the client
 * runs transactions anywhere, it keeps all its reservations from reaching their idle limits.
 */
#ifndef CORE_CLIENT_TABLES_RESERVATIONS_H
#define CORE_CLIENT_TABLES_RESERVATIONS_H

#include "core/client/context.h"
#include "core/client/tables/tx_table.h"

typedef struct reservations reservations_t;

/* Returns NULL if there is no memory. */
reservations_t *reservations_new (client_context_t *context, const tx_table_t *table);
void reservations_destroy (reservations_t **self_p);

bool reservations_have (const reservations_t *self, const char *rm);

/* Gives a new branch its turn, if its transaction uses reserved connections. */
void reservations_begin_turn (reservations_t *self, const client_tx_t *tx, client_branch_t *branch);

/* True if the branch's reservation cannot be at the agent with this incarnation. */
bool reservations_is_elsewhere (const reservations_t *self, const client_branch_t *branch,
                                uint64_t incarnation);

/* Takes the answer to the branch's first statement. */
void reservations_answered (reservations_t *self, const client_branch_t *branch, const msg_t *reply);

/* Counts the commits of a transaction that has just ended. */
void reservations_end_turns (reservations_t *self, const client_tx_t *tx);

/* Ends the reservation at this resource manager, or all of them for NULL. */
void reservations_end (reservations_t *self, const char *rm);

uint64_t reservations_next_ms (const reservations_t *self);
void reservations_tick (reservations_t *self);

#endif
