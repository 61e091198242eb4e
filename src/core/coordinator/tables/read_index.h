/* SPDX-License-Identifier: Apache-2.0 */
/*
 * read_index.h - the requests that wait while the leader has no lease (Ongaro's thesis, section 6.4).
 *
 * Another leader may have been elected without this one's knowledge.  So a request waits until a majority has
 * answered a heartbeat that was sent after the request came.  Then nobody else was elected before the
 * request, and this replica has applied everything that anybody had been told.
 */
#ifndef CORE_COORDINATOR_TABLES_READ_INDEX_H
#define CORE_COORDINATOR_TABLES_READ_INDEX_H

#include "core/coordinator/context.h"

typedef struct read_index read_index_t;

read_index_t *read_index_new (replica_context_t *context);
void read_index_destroy (read_index_t **self_p);

/* Keeps a copy of the request.  TXC_ENOTREADY: too many requests wait, so the sender must repeat this one. */
int read_index_add (read_index_t *self, const msg_t *message);

/* Returns the oldest request if it may be answered now, and otherwise NULL.  The caller destroys it. */
msg_t *read_index_take (read_index_t *self);

uint32_t read_index_count (const read_index_t *self);

#endif
