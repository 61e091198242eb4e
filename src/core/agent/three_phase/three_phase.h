/*
 * three_phase.h - the agent's branches as participants of three-phase commits.
 *
 * For the other machines, this one is only another source of decisions.  It
 * knows nothing of databases.  A participant has these states, all of which are in
 * the journal before anybody is told:
 *
 *   voted           The branch has voted yes.  There is no read-only vote.
 *   pre-committed   A terminator has attempted to commit, or to abort.
 *   pre-aborted
 *   decided         The participant reports the outcome until the log has recorded it.
 *   refused         A terminator asked before the branch had voted.  The branch
 *                   never votes, so the transaction is aborted.
 *
 * An undecided participant becomes a terminator if no leader ends its transaction.
 *
 * A journal answers only for the branches whose tokens begin with its number.
 * For all others the agent abstains: they began under a journal that was lost,
 * or at another agent, and may have made promises there.
 */
#ifndef CORE_AGENT_THREE_PHASE_H
#define CORE_AGENT_THREE_PHASE_H

#include "core/agent/context.h"
#include "core/agent/view.h"

typedef struct three_phase three_phase_t;

three_phase_t *three_phase_new (context_t *context);
void three_phase_destroy (three_phase_t **self_p);

/* id is not used for a BIRTH. */
void three_phase_replay (three_phase_t *self, const branch_id_t *id, const jrec_t *record);
void three_phase_start (three_phase_t *self);
void three_phase_journaled (three_phase_t *self, uint64_t slot);
void three_phase_checkpoint (three_phase_t *self);

uint64_t three_phase_next_ms (const three_phase_t *self);
void three_phase_tick (three_phase_t *self);

/* --- the leader --- */

/* Takes an AGENT_WELCOME or a NOT_LEADER, which say how many answers of this journal the replica has
 * received. If the journal has fewer, it was restored from an older copy. */
void three_phase_compare_journal (three_phase_t *self, const msg_t *message);

/* Answers a PREPARE if the participant's state is enough for that.  Returns false if the branch must be
 * asked. */
bool three_phase_prepare (three_phase_t *self, const branch_id_t *id, const msg_t *prepare);

/* The branch is prepared or read-only.  Votes yes as soon as the journal has the vote. */
void three_phase_vote (three_phase_t *self, const branch_id_t *id, const msg_t *prepare,
                       const branch_vote_t *cast);

/* Takes the leader's decision, and adds to it what the participant knows of its branch.  Returns false if the
 * decision contradicts the participant's state, and could still change the branch (may_be_open). */
bool three_phase_decide (three_phase_t *self, const branch_id_t *id, msg_t *order, bool may_be_open);

void three_phase_ended (three_phase_t *self, const branch_id_t *id, const msg_t *message);

/* Adds the journal's facts about a branch to a question for the leader. */
void three_phase_complete_inquiry (const three_phase_t *self, const branch_id_t *id, msg_t *inquiry);

/* Adds the sessions of the undecided participants to the list for a heartbeat. */
void three_phase_list_sessions (const three_phase_t *self, buffer_t *numbers);
void three_phase_closed (three_phase_t *self, const closed_sessions_t *closed);

/* --- other participants --- */

/* Takes TERMINATE, PRE_DECIDE or DECIDED for a branch of this agent.  is_in_doubt: the branch is prepared. */
void three_phase_request (three_phase_t *self, const branch_id_t *id, const msg_t *request, bool is_in_doubt);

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
