/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resolve.h - the branches that may be prepared: brings each database in line
 * with the decisions.
 *
 * The machine does not know who has prepared a branch, and it never infers how
 * one has ended.  It asks the database, and acts on the answer:
 *
 *   the database says    no decision yet   commit               rollback
 *   prepared             ask the leader    commit it            roll it back
 *   a session holds it   vote no, in 2pc   end the session, after some time
 *   committed            vote yes          done                 report a heuristic commit
 *   never                vote no           report its rollback  done
 *
 * Without markers, a database can only say that it does not list the branch.
 * Such a branch counts as ended as decided, which is X/Open's rule.
 *
 * The machine forgets a branch as soon as it has answered, since the database
 * can be asked again.  The states say what is known meanwhile:
 *
 *   unknown          The database must be asked, now or after a pause.
 *   settling         The database is being asked.
 *   superseded       The same, but a request has arrived since.  The answer may be
 *                    older than this request, so the database is asked again.
 *   prepared         The database has the branch as prepared.
 *   quarantined      The same, and the leader cannot tell the outcome.  Only an
 *                    operator can end the branch.
 *   finishing        The branch is being committed or rolled back.
 *   ending session   The session that holds the branch is being ended.
 *   heuristic        The branch has no marker, and did not end by a decision of the
 *                    coordinator.  This is reported until the leader has recorded it.
 *                    An operator's order is repeated if the branch is prepared again.
 *   ended            The branch is kept only because a running scan may still list it.
 */
#ifndef CORE_AGENT_RESOLVE_H
#define CORE_AGENT_RESOLVE_H

#include "core/agent/context.h"
#include "core/agent/view.h"

typedef struct resolve resolve_t;

resolve_t *resolve_new (context_t *context);
void resolve_destroy (resolve_t **self_p);

uint64_t resolve_next_ms (const resolve_t *self);
void resolve_tick (resolve_t *self);

/* Takes the result of SETTLE, COMMIT, ROLLBACK or END_SESSION. */
void resolve_work_done (resolve_t *self, const work_done_t *done);

/* --- where branches come from --- */

void resolve_adopt (resolve_t *self, const branch_id_t *id, const handover_t *handover);

/* A scan lists this branch as prepared.  is_first: the scan is the first one under its lock, so the branch
 * has probably waited for some time. */
void resolve_found (resolve_t *self, const branch_id_t *id, const found_t *found, bool is_first);

/* The scan that began at began_ms has listed all its branches.  began_ms 0: the scan has failed. */
void resolve_scanned (resolve_t *self, uint8_t rm, uint64_t began_ms);

/* Leaves the branches of this resource manager to another agent, or to an operator if the cluster has
 * changed. */
void resolve_abandon (resolve_t *self, uint8_t rm);

/* --- requests --- */

/* Answers PREPARE with what the database says. */
void resolve_prepare (resolve_t *self, const branch_id_t *id, const msg_t *prepare);

/* Answers a repeated one-phase commit with what the database says. */
void resolve_branch_commit (resolve_t *self, const branch_id_t *id, const msg_t *request);

/* order: PHASE2_COMMIT or PHASE2_ROLLBACK.  client_route: to the branch's application; 0: not known. */
void resolve_decide (resolve_t *self, const branch_id_t *id, const msg_t *order, uint64_t client_route);

/* An operator ends a branch in doubt.  Returns false if there is no such branch. */
bool resolve_operator (resolve_t *self, const branch_id_t *id, bool commit);

void resolve_pending (resolve_t *self, const branch_id_t *id, const msg_t *message);
void resolve_ended (resolve_t *self, const branch_id_t *id, const msg_t *message);

/* The leader may be able to answer now: asks about all branches in doubt at this resource manager. */
void resolve_inquire_all (resolve_t *self, uint8_t rm);

/* Adds the sessions of the branches in doubt to the list for a heartbeat. */
void resolve_list_sessions (const resolve_t *self, buffer_t *numbers);
void resolve_closed (resolve_t *self, const closed_sessions_t *closed);

/* --- queries --- */

/* True if the branch is prepared, and no decision is known here. */
bool resolve_is_in_doubt (const resolve_t *self, const branch_id_t *id);

/* True if the branch may be prepared, as far as this agent knows. */
bool resolve_has (const resolve_t *self, const branch_id_t *id);

/* Returns false if visit has stopped the iteration. */
bool resolve_each (const resolve_t *self, branch_visit_fn *visit, void *arg);

#endif
