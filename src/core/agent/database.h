/* SPDX-License-Identifier: Apache-2.0 */
/*
 * database.h - the agent's hold on one resource manager: its lock, its scans,
 * and the sweep of its markers.
 *
 * All this work runs on the one connection that holds the agent's lock, so the
 * machine does one thing at a time:
 *
 *   detached    The agent has no lock, and tries again after a pause
 *               (servers.h).  A standby agent spends its time here and in
 *               `attaching`.
 *   attaching   The plugin checks the database, takes a new lock, ends the
 *               sessions of earlier agents, and scans.
 *   idle        The agent holds the lock.
 *   scanning    The plugin reads the cursor and the prepared branches.
 *   sweeping    The plugin deletes markers, and moves the cursor.  Under a new
 *               lock it first verifies the copy (verification.h).
 *   releasing   The lock is given up, because the leader has chosen another
 *               agent, a neighbour needs the connection, or the database was
 *               restored.
 *
 * Every second, the machine sends the cursor to the leader.  The leader answers
 * with the agent's rm_state, and with the commits that have ended since.  The
 * sweep deletes their markers, and writes a marker "lost" for each missing one.
 * A restored database has an older cursor, so its commits are checked again.
 *
 * When a sweep has caught up, the machine from time to time reads the remaining
 * markers and sends them to the leader.  A marker without an outcome reveals a
 * restored log, or a commit by hand.
 *
 * The branches that the first scan on a new basis (context.h) finds are the
 * leftovers.  The leader may not know when they commit, so snapshots wait until
 * later scans no longer find them.
 *
 * A resource manager without markers takes the same steps, but its cursor is
 * kept only in memory.
 */
#ifndef CORE_AGENT_DATABASE_H
#define CORE_AGENT_DATABASE_H

#include "core/agent/context.h"
#include "core/agent/view.h"

typedef struct database database_t;

/* The consequence of a finished work item for the other machines. */
typedef enum database_news {
    DATABASE_NO_NEWS,
    DATABASE_SCANNED,    /* the lists of the scan are valid */
    DATABASE_FIRST_SCAN, /* like SCANNED, for the first time under this lock or in this cluster */
    DATABASE_DETACHED,   /* the database cannot be reached or used for now */
    DATABASE_TAKEN       /* another agent serves the database */
} database_news_t;

database_t *database_new (context_t *context, uint8_t rm);
void database_destroy (database_t **self_p);

uint64_t database_next_ms (const database_t *self);
void database_tick (database_t *self);

/* Call this when servers_next_attach_ms names this database. */
void database_attach (database_t *self);

/* Takes the result of work for which work_has_lock is true. */
database_news_t database_work_done (database_t *self, const work_done_t *done);

/* Returns when the latest scan began, even if it still runs. */
uint64_t database_work_began_ms (const database_t *self);

/* Returns when the last complete scan began. */
uint64_t database_scan_began_ms (const database_t *self);

/* Takes the leader's answer, or its order to take over.  Returns true if it is an answer that counts. */
bool database_sweep (database_t *self, const msg_t *message);

/* Call this when a new leader has welcomed the agent.  That leader has not compared the database with its log
 * yet. */
void database_new_leader (database_t *self, bool new_cluster);

/* Scans, sweeps and reads the markers as soon as possible. */
void database_look (database_t *self);

/* Scans soon, because a snapshot may wait for the leftovers.  Does nothing if they are known to have
 * ended. */
void database_hurry (database_t *self);

/* An application may have left branches on its own connections: scans soon. */
void database_search (database_t *self);

/* Deletes the markers that an operator was shown, clears the gap, and releases the hold.  The database must
 * be ACCEPTED and verified. */
void database_repaired (database_t *self);

/* Returns the code with which a heartbeat keeps new branches away although the agent holds its lock, or
 * TXC_OK. */
int database_objection (const database_t *self);

/* Fills in what a heartbeat says about the resource manager.  Only an error changes entry->last_error.
 */
void database_describe (const database_t *self, rm_entry_t *entry);

void database_view (const database_t *self, database_view_t *view);

#endif
