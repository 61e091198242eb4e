/* SPDX-License-Identifier: Apache-2.0 */
/*
 * barriers.h - the replication barriers: the yes votes that wait until the standbys of their databases have
 * the branches.
 *
 * A failover can lose a prepared branch that only the primary has.  So in a replicated database, a yes counts
 * only when the agent has answered a query that was first sent after the vote, under the lock of the vote.
 * One query for each database is open at a time, and the next one serves all votes that arrive meanwhile.
 *
 * A query also covers the database's cursor.  A promoted standby can lack the commit of a branch, so the log
 * must keep the outcome until the standbys have the sweep that follows it.
 */
#ifndef CORE_COORDINATOR_TABLES_BARRIERS_H
#define CORE_COORDINATOR_TABLES_BARRIERS_H

#include "core/coordinator/tables/databases.h"

typedef struct barriers barriers_t;

barriers_t *barriers_new (replica_context_t *context, const agents_t *agents, databases_t *databases);
void barriers_destroy (barriers_t **self_p);

/* Lets a yes wait, if its database is replicated.  The vote must have been cast under the accepted lock.  The
 * wait ends when its link leaves the list, which gtx_move and gtx_destroy also bring about. */
void barriers_add (barriers_t *self, gtx_branch_t *branch);

/* Call this after each sweep request of the chosen agent: the cursor or the lock may have changed. */
void barriers_review (barriers_t *self, const state_rm_t *rm);

uint64_t barriers_next_ms (const barriers_t *self);

/* Sends the queries that are due.  Moves the waits to `stale` whose votes are from a former lock. */
void barriers_tick (barriers_t *self, list_t *stale);

/* Takes a REPLICATION_REPLY, and moves the waits that it ends to `answered`. */
void barriers_reply (barriers_t *self, const msg_t *reply, list_t *answered);

#endif
