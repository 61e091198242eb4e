/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replication.h - tells the leader when the standbys of one database have its prepared branches.
 *
 * For each query, the machine reads the position of the server's log, and polls until the standbys have
 * flushed that far.  If the server's own commits wait for synchronous standbys, as many of these must have
 * the position.  candidates.h decides which other standbys must have it.  A server that cannot list its
 * standbys waits for them in the poll itself.
 *
 * A query never fails.  The leader repeats it for as long as a transaction waits, until that one's time-out.
 */
#ifndef CORE_AGENT_REPLICATION_H
#define CORE_AGENT_REPLICATION_H

#include "core/agent/context.h"
#include "core/agent/view.h"

typedef struct replication replication_t;

replication_t *replication_new (context_t *context, uint8_t rm);
void replication_destroy (replication_t **self_p);

uint64_t replication_next_ms (const replication_t *self);
void replication_tick (replication_t *self);

/* Takes the leader's REPLICATION_QUERY. */
void replication_query (replication_t *self, const msg_t *query);

/* Takes the result of a complete scan that began at began_ms. */
void replication_scanned (replication_t *self, const work_done_t *done, uint64_t began_ms);

/* Takes the result of WORK_REPLICATION. */
void replication_work_done (replication_t *self, const work_done_t *done);

/* Returns a small number that changes when replication_describe begins to say something else. */
unsigned replication_summary (const replication_t *self);

/* Adds the standbys that are behind to the view.  Their names are valid until the next event. */
void replication_view (const replication_t *self, database_view_t *view);

/* Fills in what a heartbeat says about the standbys.  Call it after database_describe. */
void replication_describe (const replication_t *self, rm_entry_t *entry);

#endif
