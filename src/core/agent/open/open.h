/* SPDX-License-Identifier: Apache-2.0 */
/*
 * open.h - the branches that this agent runs, from their first statement until
 * they may be prepared.
 *
 * An open branch lives in one connection and is lost with it, or with the
 * agent.  The agent may roll it back at any time, because it has not voted yes.
 *
 *   waiting       The first statement waits for a permit (admission.h).  The database
 *                 knows nothing of the branch yet.
 *   active        The branch waits for its application.
 *   executing     A statement is running.
 *   preparing     The database has been asked to prepare the branch, perhaps
 *                 together with its last statement.
 *   read-only     The branch wrote nothing.  It keeps its read locks until the
 *                 transaction is decided.
 *   committing    The database has been asked to commit it in one phase.
 *   ending        It is being rolled back, or released after a read-only vote.
 *
 * An ended branch stays in memory until the application's low-water mark has
 * passed it, so that repeated requests get the same answers:
 *
 *   committed     In one phase, as a last resource, or as a read-only branch.
 *   rolled back   The branch was never prepared, so its "no" is final.
 *   handed over   The branch is prepared, or the answer of the database was lost.
 *                 It has moved to resolve.h, and never comes back.
 *
 * The branch of a snapshot is only active or executing, until it is rolled back.
 * Its steps are statements: it is reserved, then taken, and then it runs SQL.  Each
 * further attempt of the reader begins with another reservation.
 *
 * A request that cannot be answered while the database works is kept, and is
 * handled again afterwards (NOTE_REQUEST).
 */
#ifndef CORE_AGENT_OPEN_OPEN_H
#define CORE_AGENT_OPEN_OPEN_H

#include "core/agent/context.h"
#include "core/agent/view.h"

typedef struct open open_t;

open_t *open_new (context_t *context);
void open_destroy (open_t **self_p);

uint64_t open_next_ms (const open_t *self);
void open_tick (open_t *self);

/* Takes the result of EXEC, PREPARE, COMMIT_ONE_PHASE or END. */
void open_work_done (open_t *self, const work_done_t *done);

/* Starts the branches that can have a permit now.  Call it at the end of each step. */
void open_admit (open_t *self);

/* Rolls back the branches that have a permit and have not voted, because the time of a stopping agent is
 * up. */
void open_close (open_t *self);

/* --- applications --- */

void open_exec (open_t *self, const branch_id_t *id, const msg_t *exec);

/* Answers an EXEC with an error, without running it. */
void open_refuse (open_t *self, const msg_t *exec, int code, const char *text);

void open_branch_rollback (open_t *self, const branch_id_t *id, const msg_t *request);

/* open_branch_commit, open_prepare and open_decide return false if resolve.h must handle the request. */

bool open_branch_commit (open_t *self, const branch_id_t *id, const msg_t *request);

/* --- reserved connections --- */

void open_reservation_notice (open_t *self, uint8_t rm, const msg_t *notice);

/* Takes NOTE_RETURN. */
void open_return (open_t *self, returned_t returned);

/* Ends the reservation with this number, as soon as it has no branch. */
void open_unreserve (open_t *self, uint64_t number);

void open_each_reservation (const open_t *self, reservation_visit_fn *visit, void *arg);

/* --- the leader --- */

bool open_prepare (open_t *self, const branch_id_t *id, const msg_t *prepare);

/* order: PHASE2_COMMIT or PHASE2_ROLLBACK. */
bool open_decide (open_t *self, const branch_id_t *id, const msg_t *order);

/* Returns false if this agent does not run the branch. */
bool open_deadlock (open_t *self, const branch_id_t *id, const msg_t *message);

/* Ends the branch without a decision, if it is active or read-only, because nobody can decide it any more or
 * an operator says so.  Returns false if the branch is not open, but true for an open one that it cannot end
 * now. */
bool open_release (open_t *self, const branch_id_t *id, int code, const char *why);

/* Rolls the branch back, unless it is being prepared or ended. */
void open_revoke (open_t *self, const branch_id_t *id);

/* Rolls the branch back if it still takes statements.  Its application has probably exited, and the session
 * would show that only when its lease is over. */
void open_disconnected (open_t *self, const branch_id_t *id);

/* Rolls back the branches at this resource manager that have not voted yes.  Call this when another agent has
 * taken it over, or the agent has joined another cluster.  With keeps_votes, read-only branches keep their
 * locks, because their votes can still count. */
void open_abandon (open_t *self, uint8_t rm, bool keeps_votes);

/* Adds the sessions of the open branches to the list for a heartbeat. */
void open_list_sessions (const open_t *self, buffer_t *numbers);
void open_closed (open_t *self, const closed_sessions_t *closed);

/* Asks the leader now about the branches of these sessions that may hold locks. */
void open_inquire_about (open_t *self, const closed_sessions_t *sessions);

/* --- queries --- */

/* Returns the token of the branch that this agent has begun for id's transaction, or 0. */
uint64_t open_token (const open_t *self, const branch_id_t *id);

/* Returns the route to the application that has used the branch last, or 0. */
uint64_t open_client_route (const open_t *self, const branch_id_t *id);

/* True if the branch is open here. */
bool open_has (const open_t *self, const branch_id_t *id);

/* Returns when the branch times out, if it is open here, has not failed, and was not asked to prepare or to
 * commit yet.  Otherwise 0. */
uint64_t open_active_until_ms (const open_t *self, const branch_id_t *id);

/* True if a branch is open, apart from those that wait for a permit. */
bool open_has_any (const open_t *self);

/* Adds a wait_pair_t for each holder that has waited for a permit since stalled_ms, without a grant to any
 * other holder meanwhile.  A holder that a planned stop holds back waits for the oldest branch. */
void open_list_stalled (const open_t *self, uint8_t rm, uint64_t stalled_ms, buffer_t *pairs);

/* True if the branch waits for the end of a planned stop's pause. */
bool open_is_paused (const open_t *self, const branch_id_t *id);

/* True if a branch of this transaction is being prepared. */
bool open_is_preparing (const open_t *self, const gtrid_t *gtrid);

/* Returns when the oldest running statement began, of those that began after after_ms, or NEVER_MS. */
uint64_t open_oldest_statement_ms (const open_t *self, uint8_t rm, uint64_t after_ms);

/* Describes a branch for a report of waits, also one that this agent does not run. */
lock_party_t open_lock_party (const open_t *self, const branch_id_t *id);

const char *open_label (const open_t *self, const gtrid_t *gtrid);
bool open_is_uncounted (const open_t *self, const gtrid_t *gtrid);

/* Returns false if visit has stopped the iteration. */
bool open_each (const open_t *self, branch_visit_fn *visit, void *arg);

uint32_t open_count_ended (const open_t *self);

#endif
