/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queries.h - queries about the outcome of any transaction, also of another process.
 */
#ifndef CORE_CLIENT_PROTOCOLS_QUERIES_H
#define CORE_CLIENT_PROTOCOLS_QUERIES_H

#include "core/client/tables/tx_table.h"

typedef struct queries queries_t;

queries_t *queries_new (client_context_t *context, const tx_table_t *table);
void queries_destroy (queries_t **self_p);

/* Keeps the outcome of a transaction whose handle is released. */
void queries_remember (queries_t *self, const client_tx_t *tx);

/* Answers the queries about a transaction that has just ended in this process. */
void queries_answer_all (queries_t *self, const client_tx_t *tx);

/* Takes an OUTCOME of a transaction that is not running in this process. */
void queries_receive (queries_t *self, const msg_t *message);

/* Repeats all queries at the latest after this time. */
void queries_hurry (queries_t *self, uint64_t after_ms);

/* Handles OP_OUTCOME. */
void queries_begin (queries_t *self, const client_event_t *event);

void queries_tick (queries_t *self);

uint64_t queries_next_ms (const queries_t *self);

#endif
