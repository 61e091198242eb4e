/* SPDX-License-Identifier: Apache-2.0 */
/*
 * three_phase.h - the agent's branches as participants of three-phase commits.
 *
 * For the other machines, this one is only another source of decisions.  The
 * participant is the database, which keeps its state in a row.  The agent that
 * holds the database's lock acts for it, unless a leader has refused this
 * database.  A participant has these states:
 *
 *   no row          The branch has not voted, or it has ended and the log has the
 *                   outcome.
 *   joined          The row is inserted, so the branch may be prepared and vote yes.
 *                   There is no read-only vote.
 *   pre-committed   A terminator has attempted to commit, or to abort.
 *   pre-aborted
 *   decided         The participant reports the outcome until the log has recorded it.
 *   refused         A terminator has asked while there was no row.  The branch
 *                   cannot vote any more, so the transaction is aborted.
 *
 * An undecided participant becomes a terminator if no leader ends its transaction.
 */
#ifndef CORE_AGENT_THREE_PHASE_H
#define CORE_AGENT_THREE_PHASE_H

#include "core/agent/context.h"
#include "core/agent/view.h"

typedef struct three_phase three_phase_t;

three_phase_t *three_phase_new (context_t *context);
void three_phase_destroy (three_phase_t **self_p);

uint64_t three_phase_next_ms (const three_phase_t *self);
void three_phase_tick (three_phase_t *self);

/* Follows the agent's locks, and starts the work on rows that is due.  Call this after each event. */
void three_phase_advance (three_phase_t *self);

/* Takes the result of READ_ROWS or WRITE_ROWS. */
void three_phase_work_done (three_phase_t *self, const work_done_t *done);

/* Puts an error of this database's rows into its entry of a heartbeat. */
void three_phase_describe (const three_phase_t *self, uint8_t rm, rm_entry_t *entry);

/* --- the leader --- */

/* Handles a PREPARE, or returns false if the branch must be asked.  Unless active_until_ms is 0, the branch
 * is open at this agent, and can be prepared until then.  The row is then inserted first, and the request
 * comes back as a note. */
bool three_phase_prepare (three_phase_t *self, const branch_id_t *id, const msg_t *prepare,
                          uint64_t active_until_ms);

/* The branch is prepared or read-only.  Votes yes if this agent has inserted the row. */
void three_phase_vote (three_phase_t *self, const branch_id_t *id, const msg_t *prepare,
                       const branch_vote_t *cast);

/* Tells the participant the decision in this order, and completes the order from the participant's row. */
void three_phase_decide (three_phase_t *self, const branch_id_t *id, msg_t *order);

/* Deletes the row of a branch that has ended, because the log has its outcome.  is_forgotten: the log cannot
 * tell the outcome instead, so the row stays if another participant may need it. */
void three_phase_release (three_phase_t *self, const branch_id_t *id, bool is_forgotten);

/* Takes the leader's answer that it has no outcome.  is_forgotten: the log may have had one. */
void three_phase_pending (three_phase_t *self, const branch_id_t *id, bool is_forgotten);

/* True if the branch is a participant, and its transaction has no other branch. */
bool three_phase_is_only (const three_phase_t *self, const branch_id_t *id);

/* Adds the sessions of the undecided participants to the list for a heartbeat. */
void three_phase_list_sessions (const three_phase_t *self, buffer_t *numbers);
void three_phase_closed (three_phase_t *self, const closed_sessions_t *closed);

/* --- other participants --- */

/* Takes TERMINATE, PRE_DECIDE or DECIDED for a branch of this agent. */
void three_phase_request (three_phase_t *self, const branch_id_t *id, const msg_t *request);

/* Takes PARTICIPANT_STATE or PRE_DECIDED. */
void three_phase_answer (three_phase_t *self, const msg_t *answer);

/* See agent_peer. */
const char *three_phase_peer (const three_phase_t *self, uint64_t route);

/* --- branches --- */

/* A scan has found the branch prepared.  If its participant is decided, the branch is ended. */
void three_phase_found (three_phase_t *self, const branch_id_t *id);

bool three_phase_is_participant (const three_phase_t *self, const branch_id_t *id);

/* True if the branch is a participant that has committed, and repeats this to the leader until it is
 * recorded. */
bool three_phase_reports_commit (const three_phase_t *self, const branch_id_t *id);

/* Says for operators what a branch that has voted waits for. */
const char *three_phase_waits (const three_phase_t *self, const branch_id_t *id);

#endif
