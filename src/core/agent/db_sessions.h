/* SPDX-License-Identifier: Apache-2.0 */
/*
 * db_sessions.h - finds the sessions of one database that wait for locks or belong to dead applications.
 *
 * The agent keeps no state for an enlisted branch.  Each scan lists the ones
 * that are open.  If the leader calls the session of such an application closed,
 * the machine ends its database session, so that its locks are released.
 *
 * The machine also asks the database for its lock waits, and reports them to the leader,
 * which finds the deadlocks across databases (coordinator/tables/deadlock.c).  It asks
 * when one of the agent's statements takes long.  It also asks four times a
 * second, because it does not see the statements of enlisted branches.
 * A database without branches cannot be in such a deadlock, and is not asked.
 *
 * Branches also wait inside the agent, for a connection or for memory.  These stalls
 * have a report of their own, which needs no answer of the database.
 *
 *   idle      No query is due until a statement begins, or a scan finds a branch.
 *   waiting   The next query is due at a known time.
 *   asking    The database has not answered yet.
 */
#ifndef CORE_AGENT_DB_SESSIONS_H
#define CORE_AGENT_DB_SESSIONS_H

#include "core/agent/context.h"
#include "core/agent/view.h"

typedef struct db_sessions db_sessions_t;

db_sessions_t *db_sessions_new (context_t *context, uint8_t rm);
void db_sessions_destroy (db_sessions_t **self_p);

uint64_t db_sessions_next_ms (const db_sessions_t *self);

/* Returns the time up to which statements need no new query: they were already slow at the last one. */
uint64_t db_sessions_covered_ms (const db_sessions_t *self);

/* oldest_ms: the first start of a running statement after db_sessions_covered_ms; NEVER_MS: there is none. */
void db_sessions_tick (db_sessions_t *self, uint64_t oldest_ms);

/* Call this when one of the agent's statements has begun, or may begin now. */
void db_sessions_statement_began (db_sessions_t *self);

/* Takes the answer to LOCK_WAITS.  waits: allocated in the update. */
void db_sessions_waits_seen (db_sessions_t *self, work_status_t status, const lock_wait_t *waits,
                             uint32_t n_waits);

enum { STALL_MS = 200 }; /* A wait inside the agent is reported after this time. */

/* Returns when the next report of stalls is due, or NEVER_MS. */
uint64_t db_sessions_stalls_due_ms (const db_sessions_t *self);

/* Takes the statements that wait for memory, as wait_pair_t.  They replace the former ones. */
void db_sessions_set_paused (db_sessions_t *self, const buffer_t *pairs);

/* A snapshot has asked for a branch.  If the database has leftovers (database.h), it waits for them, and
 * keeps its connections to other databases meanwhile. */
void db_sessions_snapshot_asked (db_sessions_t *self, const gtrid_t *snapshot);

/* Appends the waits for memory and for leftovers, as wait_pair_t. */
void db_sessions_list_stalled (db_sessions_t *self, buffer_t *pairs);

/* Sends the report of stalls to the leader.  waits must be allocated in the update. */
void db_sessions_report_stalls (db_sessions_t *self, const lock_wait_t *waits, uint32_t n_waits);

/* Ends the session of an enlisted branch that the leader has chosen as the victim of a deadlock. */
void db_sessions_deadlock (db_sessions_t *self, const branch_id_t *id, const msg_t *message);

/* Ends the session of an open enlisted branch.  Returns false if the last scan has not listed it. */
bool db_sessions_end (db_sessions_t *self, const branch_id_t *id);

/* Takes the open enlisted branches that a scan has found.  NULL: the database is no longer served. */
void db_sessions_scanned (db_sessions_t *self, const scan_t *scan);

/* Adds the sessions of the open enlisted branches to the list for a heartbeat. */
void db_sessions_list (db_sessions_t *self, buffer_t *numbers);
void db_sessions_closed (db_sessions_t *self, const closed_sessions_t *closed);

/* Asks the leader now about the open enlisted branches of these sessions. */
void db_sessions_inquire_about (db_sessions_t *self, const closed_sessions_t *sessions);

/* Returns false if visit has stopped the iteration. */
bool db_sessions_each (const db_sessions_t *self, branch_visit_fn *visit, void *arg);

#endif
