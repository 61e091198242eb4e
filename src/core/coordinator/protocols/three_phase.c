/* SPDX-License-Identifier: Apache-2.0 */
/*
 * three_phase.c - the group as a terminator and as a participant of three-phase commits.
 *
 * The log keeps the group's state only until the horizon, which is a sixth of transaction/keep after the
 * close of the session.  Afterwards the group abstains if it has no record, because its earlier grants may
 * be forgotten.  It says "rolled back" only to the sole branch of a transaction, since it then belongs to
 * every majority.  If the group does not know a commit after the horizon, the participants keep their
 * rows, because another participant may still ask.
 *
 * The group also abstains for sessions from before this leadership while its log may be an older copy, and
 * after txctl accept-log.  The other participants do not wait for it.
 *
 * A branch that wrote nothing leaves no marker.  So its vote says that it has only read, and PreCommit,
 * the rows and the records pass this fact on.  A restored log can learn a commit without it, and the
 * missing marker is then reported as a hazard.
 */
#include "core/coordinator/protocols/three_phase.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/tables/log_trust.h"
#include "core/protocol/roster.h"
#include "core/coordinator/context.h"
#include "core/coordinator/protocols/heuristic.h"
#include "core/coordinator/protocols/presumed_abort.h"
#include "core/coordinator/protocols/orders.h"
#include "core/coordinator/protocols/phase2.h"
#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/gtx_table.h"

/* After so many elections without a majority, the leader leaves the transaction to its participants. */
enum { ELECTIONS_MAX = 6 };

/* --- records --------------------------------------------------------------------------- */

static rec_t *s_record (leadership_t *self, const gtrid_t *gtrid, rec_type_t type, uint64_t number,
                        uint8_t kind)
{
    rec_t *record = context_record (self->context, type);
    record->gtrid = *gtrid;
    record->participant.number = number;
    record->participant.vote = kind;
    return record;
}

static void s_propose_grant (leadership_t *self, const gtrid_t *gtrid, uint64_t number)
{
    context_propose (self->context, s_record (self, gtrid, REC_ELECTED, number, VOTE_NONE), true);
}

/* The group may become the only participant that knows which branches have only read.  So its record lists
 * them. Otherwise an agent would look for their markers in vain, and report a hazard. */
static void s_list_if_read_only (rec_t *record, const branch_ref_t *branch)
{
    if (!branch->read_only)
        return;
    branch_ref_t *listed = &record->branches[record->n_branches++];
    *listed = (branch_ref_t){.token = branch->token, .read_only = true};
    memcpy (listed->rm, branch->rm, sizeof listed->rm);
}

/* The group accepts the PreCommit or PreAbort that this leader sends to the branches. */
static void s_propose_own_attempt (leadership_t *self, const gtx_t *gtx)
{
    rec_t *record = s_record (self, &gtx->gtrid, REC_PRE_DECIDED, gtx->quorum.number, gtx->quorum.kind);
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        s_list_if_read_only (record, &gtx->branches[i].ref);
    context_propose (self->context, record, true);
}

/* The group accepts the PreCommit or PreAbort of a branch that acts as the terminator. */
static void s_propose_attempt_of (leadership_t *self, const msg_t *message)
{
    rec_t *record = s_record (self, &message->gtrid, REC_PRE_DECIDED, message->participant.number,
                              message->participant.vote);
    for (uint32_t i = 0; i < message->participant.n_branches; i++)
        s_list_if_read_only (record, &message->participant.branches[i]);
    context_propose (self->context, record, true);
}

/* Notes which branches have only read, as far as the list `known` tells it. */
static void s_learn_branches (gtx_t *gtx, const branch_ref_t *known, uint32_t n_known)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        branch_ref_learn_read_only (&gtx->branches[i].ref, known, n_known);
}

/* Proposes the outcome that the participants have decided. */
static void s_learn (leadership_t *self, gtx_t *gtx, uint8_t kind)
{
    INVARIANT (gtx->gtrid.mode == MODE_3PC && (gtx->state == GTX_NEW || gtx_is_open (gtx)));
    gtx->elect_ms = NEVER_MS;

    if (kind == VOTE_NO) {
        /* A time-out or a vote has set its own reason by now, which stays. */
        errinfo_t error;
        error_set (
            &error, TXC_ENOTLEADER,
            "the leader has changed or was silent, so the participants have rolled the transaction back");
        gtx_set_reason (gtx, &error);
        phase2_propose_abort (self, gtx);
        return;
    }

    for (uint32_t i = 0; i < gtx->n_branches; i++)
        gtx->branches[i].vote = VOTE_YES;
    phase2_propose_commit (self, gtx);
}

/* --- messages to the branches ---------------------------------------------------------------- */

/* Returns the message that a branch needs in this state, or MSG_NONE. */
static msg_type_t s_message_for (const gtx_t *gtx, uint32_t index)
{
    const uint64_t group_bit = 1, bit = UINT64_C (1) << (index + 1);
    ASSERT (gtx->state != GTX_ELECTING || gtx->quorum.phase == QUORUM_ELECTING);
    ASSERT (gtx->state != GTX_TERMINATING || gtx->quorum.phase == QUORUM_ATTEMPTING);

    switch (gtx->state) {
    case GTX_PRECOMMITTING:
    case GTX_TERMINATING:
        return gtx->quorum.acked & bit ? MSG_NONE : MSG_PRE_DECIDE;
    case GTX_ELECTING:
        if (!(gtx->quorum.heard & group_bit))
            return MSG_NONE; /* The number may be sent only after the log has recorded it. */
        return gtx->quorum.heard & bit ? MSG_NONE : MSG_TERMINATE;
    default:
        return MSG_NONE;
    }
}

/* True if this replica knows the database and an agent of every participant.  Without them, the participants
 * could not end the transaction without this leader. */
static bool s_knows_participants (const leadership_t *self, const gtx_t *gtx)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        const char *rm = gtx->branches[i].ref.rm;
        if (!state_rm (self->state, rm) || !agents_of_rm (self->agents, rm))
            return false;
    }
    return true;
}

static void s_add_endpoint (roster_entry_t *entry, const rm_entry_t *offer)
{
    if (offer->endpoint[0] && entry->n_endpoints < ROSTER_AGENTS_MAX)
        copy_text (entry->endpoints[entry->n_endpoints++], sizeof entry->endpoints[0], offer->endpoint);
}

/* Lists the chosen agent of a branch's database, and the standbys that could take its place.  An agent that
 * holds a lock beside the chosen one has reached another copy, whose answers would be false. */
static void s_list_agents (const leadership_t *self, roster_entry_t *entry)
{
    const known_agent_t *chosen = agents_of_rm (self->agents, entry->rm);
    s_add_endpoint (entry, agents_offer (chosen, entry->rm));
    AGENTS_EACH (self->agents, agent) {
        const rm_entry_t *offer = agents_offer (agent, entry->rm);
        if (!offer || agent == chosen || !agents_is_ours (self->agents, agent))
            continue;

        bool is_gone = agents_silent_ms (self->agents, agent) > 0;
        bool is_rival = strcmp (agent->name, state_rm (self->state, entry->rm)->rival) == 0;
        if ((!offer->lock || is_gone) && !is_rival)
            s_add_endpoint (entry, offer);
    }
}

static blob_t *s_roster (const leadership_t *self, const gtx_t *gtx)
{
    buffer_t text = {0};
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        const branch_ref_t *ref = &gtx->branches[i].ref;
        roster_entry_t entry = {.token = ref->token, .database = state_rm (self->state, ref->rm)->database};
        memcpy (entry.rm, ref->rm, sizeof entry.rm);
        s_list_agents (self, &entry);
        roster_add (&text, &entry);
    }
    return roster_finish (&text);
}

/* Adds the fields that the participants need of each other. */
static void s_fill (leadership_t *self, gtx_t *gtx, msg_t *message)
{
    if (message->type == MSG_PREPARE) {
        message->body = s_roster (self, gtx);
        return;
    }

    branch_ref_t *participants = update_alloc (self->context->update, gtx->n_branches * sizeof *participants);
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        memcpy (participants[i].rm, gtx->branches[i].ref.rm, sizeof participants[i].rm);
        participants[i].token = gtx->branches[i].ref.token;
        participants[i].read_only = gtx->branches[i].ref.read_only;
    }

    message->participant.number = gtx->quorum.number;
    message->participant.vote = gtx->quorum.kind;
    message->participant.branches = participants;
    message->participant.n_branches = gtx->n_branches;
}

/* --- the first terminator -------------------------------------------------------------------- */

static void s_acked (leadership_t *self, gtx_t *gtx, uint32_t participant)
{
    quorum_acked (&gtx->quorum, participant);
    if (quorum_is_decided (&gtx->quorum))
        s_learn (self, gtx, gtx->quorum.kind);
}

static void s_precommit (leadership_t *self, gtx_t *gtx)
{
    if (gtx_table_hold_for_snapshot (self->table, gtx))
        return;

    gtx_table_pass_snapshots (self->table, gtx);
    quorum_attempt (&gtx->quorum, NUMBER_FIRST, VOTE_YES, gtx->n_branches);
    gtx_move (gtx, GTX_PRECOMMITTING);
    if (gtx->n_branches == 1) /* with one branch, the group belongs to every majority */
        s_propose_own_attempt (self, gtx);
    orders_send_due (self, gtx);
}

/* True if nobody can have sent PreCommit for this preparing transaction, so that the leader may abort it
 * alone. */
static bool s_is_first_terminator (const leadership_t *self, const gtx_t *gtx)
{
    /* This leader may have sent PreCommit, and forgotten the transaction.  The log has a grant then. */
    if (state_is_participant (self->state, &gtx->gtrid))
        return false;

    /* No other leader can have all votes if the session was opened under this one.  The same holds if a
     * branch has voted for this leader, because a branch votes only once. */
    const state_session_t *session = state_session (self->state, gtx->gtrid.session);
    if (session && session->slot > self->context->lead_slot)
        return true;
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (gtx->branches[i].vote == VOTE_YES)
            return true;
    return false;
}

/* --- the group as a terminator ------------------------------------------------------------------ */

/* Sets the time of the next election.  The wait doubles with each election, up to a limit. */
static void s_schedule_election (const leadership_t *self, gtx_t *gtx)
{
    const replica_config_t *config = &self->context->config;
    uint32_t doublings = 2 + (gtx->elections < 6 ? gtx->elections : 6);
    uint64_t wait_ms = (uint64_t) config->retry_ms << doublings;
    uint64_t max_ms = 4 * (uint64_t) config->retry_max_ms;
    gtx->elect_ms = self->context->now_ms + (wait_ms < max_ms ? wait_ms : max_ms);
}

/* True if the leader should stop terminating this transaction.  Participants that do not answer, or that were
 * invented, must not keep other transactions from being served.  The group's grants stay in the log, so it
 * still answers as a participant. */
static bool s_is_in_vain (leadership_t *self, gtx_t *gtx)
{
    const state_session_t *session = state_session (self->state, gtx->gtrid.session);

    /* Terminations count against a quota of the session.  `terminates` says that this one is counted
     * already. */
    if (gtx->terminates || !session)
        return gtx->elections >= ELECTIONS_MAX;
    return !gtx_table_admit_termination (self->table, gtx);
}

/* Starts an election in which the group is the terminator.  If earlier elections have found no majority, or
 * the session has too many such transactions, the function frees gtx instead. */
static void s_terminate (leadership_t *self, gtx_t *gtx)
{
    /* Only this leader's memory knows that PreCommit was sent.  If the leader dropped the transaction now, a
     * repeated COMMIT would look new, and the leader could abort it alone while its branches commit.  So an
     * election comes first, whose record prevents that. */
    bool is_hopeless = log_trust (self->trust, &gtx->gtrid) < TRUST_UNCHECKED || s_is_in_vain (self, gtx);
    if (is_hopeless && gtx->state != GTX_PRECOMMITTING) {
        gtx_table_forget (self->table, gtx);
        return;
    }

    uint64_t elected = state_participant (self->state, &gtx->gtrid).elected;
    gtx->highest = number_above (gtx->highest > elected ? gtx->highest : elected, 0);
    INVARIANT (gtx->highest > elected && gtx->highest > gtx->quorum.number);

    gtx_move (gtx, GTX_ELECTING);
    quorum_elect (&gtx->quorum, gtx->highest, gtx->n_branches);
    gtx->elections++;
    s_schedule_election (self, gtx);

    s_propose_grant (self, &gtx->gtrid, gtx->highest);
    orders_send_due (self, gtx);
}

/* Aborts alone if nobody can have sent PreCommit.  Otherwise the group becomes a terminator. */
static void s_give_up (leadership_t *self, gtx_t *gtx)
{
    ASSERT (gtx->state == GTX_PREPARING);
    if (s_is_first_terminator (self, gtx))
        phase2_propose_abort (self, gtx);
    else
        s_terminate (self, gtx);
}

static void s_attempt (leadership_t *self, gtx_t *gtx)
{
    uint64_t number = gtx->quorum.number;
    uint8_t kind = quorum_choice (&gtx->quorum);
    gtx_move (gtx, GTX_TERMINATING);
    quorum_attempt (&gtx->quorum, number, kind, gtx->n_branches);
    s_schedule_election (self, gtx);
    s_propose_own_attempt (self, gtx);
    orders_send_due (self, gtx);
}

void three_phase_record_applied (leadership_t *self, const rec_t *record, bool valid)
{
    ASSERT (record->type == REC_ELECTED || record->type == REC_PRE_DECIDED);
    gtx_t *gtx = gtx_table_find (self->table, &record->gtrid);
    if (!gtx || !gtx_is_open (gtx))
        return;
    if (!valid) {
        if (!state_session (self->state, record->gtrid.session))
            phase2_forgotten (self, gtx);
        return;
    }

    if (record->participant.number > gtx->highest)
        gtx->highest = record->participant.number;
    if (record->participant.number != gtx->quorum.number)
        return;

    if (record->type == REC_PRE_DECIDED && gtx->quorum.phase == QUORUM_ATTEMPTING &&
        record->participant.vote == gtx->quorum.kind)
        s_acked (self, gtx, 0);
    else if (record->type == REC_ELECTED && gtx->state == GTX_ELECTING) {
        state_participant_t own = state_participant (self->state, &gtx->gtrid);
        s_learn_branches (gtx, own.read_only, own.n_read_only);
        quorum_heard (&gtx->quorum, 0, own.attempt, own.kind);
        orders_send_due (self, gtx);
    }
}

static void s_timer (leadership_t *self, gtx_t *gtx)
{
    if (gtx->elect_ms <= self->context->now_ms) {
        s_terminate (self, gtx);
        return;
    }

    bool late = false;
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (gtx->branches[i].retry.tries >= 2)
            late = true;

    /* An acknowledgement of a branch is missing, so the group's own is needed for a majority. */
    bool group_has_acked = gtx->quorum.acked & 1;

    /* The group can still accept this PreCommit if it has promised no ballot above the first one. */
    bool group_is_free = state_participant (self->state, &gtx->gtrid).elected == NUMBER_FIRST;
    if (gtx->state == GTX_PRECOMMITTING && late && !group_has_acked && group_is_free)
        s_propose_own_attempt (self, gtx);
    orders_send_due (self, gtx);
}

/* --- messages from participants ------------------------------------------------------------------------ */

static msg_t *s_reply (leadership_t *self, const msg_t *message, msg_type_t type)
{
    msg_t *reply = update_message (self->context->update, type, message->route);
    reply->gtrid = message->gtrid;
    reply->epoch = self->context->epoch;
    if (type != MSG_ENDED)
        reply->participant.number = message->participant.number;
    return reply;
}

static void s_list_branches (leadership_t *self, msg_t *reply, const branch_ref_t *branches, uint32_t n)
{
    if (n == 0)
        return;
    size_t size = n * sizeof *branches;
    reply->participant.branches = memcpy (update_alloc (self->context->update, size), branches, size);
    reply->participant.n_branches = n;
}

/* Sends the recorded outcome to the branch that the message names.  The list tells a standby agent whether
 * this branch has only read. */
static void s_send_outcome (leadership_t *self, const msg_t *message, const decision_t *decision)
{
    msg_t *reply = s_reply (self, message, MSG_DECIDED);
    reply->token = message->token;
    memcpy (reply->rm, message->rm, sizeof reply->rm);
    reply->participant.vote = decision->commit ? VOTE_YES : VOTE_NO;
    if (decision->outcome)
        s_list_branches (self, reply, decision->outcome->branches, decision->outcome->n_branches);
}

/* True if the log may have forgotten an outcome or a grant of this transaction: it is below its session's
 * low-water mark, or behind the horizon.  Then the group must not answer like a participant that has seen
 * nothing.  (A branch below the low-water mark learns the outcome by its inquiry.) */
static bool s_abstains (const leadership_t *self, const gtrid_t *gtrid)
{
    const state_session_t *session = state_session (self->state, gtrid->session);
    return state_is_over (self->state, session, gtrid->n) && !state_is_participant (self->state, gtrid);
}

/* True if a participant's report can still give the log the outcome of this three-phase commit. */
static bool s_may_learn (const leadership_t *self, const gtrid_t *gtrid)
{
    if (gtx_table_find (self->table, gtrid))
        return true;
    if (!state_session (self->state, gtrid->session))
        return false;
    return !s_abstains (self, gtrid) || !state_is_forgotten (self->state, gtrid);
}

/* A branch acts as the terminator.  The log must grant its number first.  The answer follows when the branch
 * repeats its request. */
static void s_on_terminate (leadership_t *self, const msg_t *message)
{
    state_participant_t own = state_participant (self->state, &message->gtrid);
    if (message->participant.number <= NUMBER_FIRST || message->participant.number > NUMBER_MAX)
        return;

    if (message->participant.number > own.elected) {
        if (!number_is_near (message->participant.number, own.elected))
            return;
        s_propose_grant (self, &message->gtrid, message->participant.number);
        return;
    }

    msg_t *reply = s_reply (self, message, MSG_PARTICIPANT_STATE);
    reply->participant.elected = own.elected;
    reply->participant.attempt = own.attempt;
    reply->participant.vote = own.kind;
    s_list_branches (self, reply, own.read_only, own.n_read_only);
}

static void s_on_pre_decide (leadership_t *self, const msg_t *message)
{
    state_participant_t own = state_participant (self->state, &message->gtrid);
    bool done = own.attempt == message->participant.number && own.kind == message->participant.vote;
    if (message->participant.number <= NUMBER_FIRST || message->participant.number > NUMBER_MAX)
        return;

    if (message->participant.number == own.elected && !done) {
        s_propose_attempt_of (self, message);
        return;
    }

    msg_t *reply = s_reply (self, message, MSG_PRE_DECIDED);
    reply->participant.elected = own.elected;
    reply->participant.vote = message->participant.vote;
}

/* True if the leader may record a participant's final state.  A participant that has ended a commit refuses
 * like one that has never voted.  So an abort counts only in a log that cannot lack this commit, as in
 * two-phase commit. */
static bool s_believes (leadership_t *self, const gtx_t *gtx, const msg_t *message)
{
    if (message->participant.vote == VOTE_YES || log_trust_may_abort (self->trust, gtx))
        return true;
    context_reject (self->context, message, "the transaction's databases have not all accepted the log yet");
    return false;
}

static void s_on_answer (leadership_t *self, gtx_t *gtx, const msg_t *message)
{
    int index = gtx_find (gtx, message->rm, message->token);
    if (index < 0)
        return;

    if (message->participant.final && message->type == MSG_PARTICIPANT_STATE) {
        /* A final abort is no vote: the branch may be prepared, and must still say how it has ended. */
        if (s_believes (self, gtx, message))
            s_learn (self, gtx, message->participant.vote);
        else if (gtx->state == GTX_PRECOMMITTING && log_trust (self->trust, &gtx->gtrid) < TRUST_UNCHECKED)
            s_terminate (self, gtx); /* PreCommit has no time-out, and would hold snapshots back for ever. */
        else if (!message->participant.is_refusal)
            heuristic_tell_if_torn (self, gtx, &gtx->branches[index]);
        return;
    }

    if (message->participant.number != gtx->quorum.number)
        return;
    uint32_t participant = (uint32_t) index + 1;
    if (message->participant.elected > message->participant.number) {
        /* Another terminator has a higher number, and goes first. */
        uint64_t elected = message->participant.elected;
        if (elected > gtx->highest && number_is_near (elected, gtx->highest))
            gtx->highest = elected;
        if (gtx->elect_ms == NEVER_MS) {
            s_schedule_election (self, gtx);
            orders_send_due (self, gtx);
        }
    } else if (message->participant.elected != message->participant.number)
        return;
    else if (message->type == MSG_PRE_DECIDED && gtx->quorum.phase == QUORUM_ATTEMPTING &&
             message->participant.vote == gtx->quorum.kind)
        s_acked (self, gtx, participant);
    else if (message->type == MSG_PARTICIPANT_STATE && gtx->state == GTX_ELECTING) {
        quorum_heard (&gtx->quorum, participant, message->participant.attempt, message->participant.vote);
        if (quorum_is_elected (&gtx->quorum))
            s_attempt (self, gtx);
    }
}

/* Lets the participant forget its final state. */
static void s_release (leadership_t *self, const msg_t *message)
{
    msg_t *reply = s_reply (self, message, MSG_ENDED);
    reply->token = message->token;
    memcpy (reply->rm, message->rm, sizeof reply->rm);
}

/* Records the final state that a participant reports.  gtx: the running transaction, or NULL. */
static void s_record_report (leadership_t *self, const msg_t *message, gtx_t *gtx)
{
    if (gtx) {
        if (!gtx_is_open (gtx))
            return;
        if (gtx_find (gtx, message->rm, message->token) < 0)
            context_reject (self->context, message, "its sender is no participant of the transaction");
        else if (s_believes (self, gtx, message))
            s_learn (self, gtx, message->participant.vote);
        return;
    }

    if (!s_may_learn (self, &message->gtrid)) {
        /* The commit may have ended long ago.  A second phase 2 would miss the swept markers, and report
         * them. */
        context_reject (self->context, message,
                        "the log may have forgotten this commit, so the participant keeps it");
        return;
    }

    if (message->participant.n_branches == 0 || gtx_table_is_full (self->table))
        return;
    gtx = gtx_new (&message->gtrid, message->participant.n_branches, message->participant.branches,
                   self->context->now_ms);
    if (!s_believes (self, gtx, message)) {
        gtx_destroy (&gtx);
        return;
    }

    gtx_table_add (self->table, gtx);
    s_learn_branches (gtx, message->participant.branches, message->participant.n_branches);
    s_learn (self, gtx, message->participant.vote);
}

/* A participant reports an abort, of which the log has no record.  Such a participant may forget its state
 * when no record is needed: without a state it refuses, which means the same. */
static void s_abort_reported (leadership_t *self, const msg_t *message, gtx_t *gtx)
{
    const gtrid_t *gtrid = &message->gtrid;

    /* In a restored log, the report can be the refusal of a participant that had committed and forgotten
     * that.  So the report waits while a database rejects the log, and is never recorded after a Loss. */
    if (log_trust (self->trust, gtrid) < TRUST_UNCHECKED) {
        if (state_is_lost (self->state, gtrid))
            s_release (self, message);
        return;
    }

    /* Only a record removes what the group has granted, or ends a running transaction. */
    bool is_granted = message->participant.n_branches > 0 && state_is_participant (self->state, gtrid);
    bool is_expected = presumed_abort_meaning (self, gtrid, (evidence_t){0}) == ABSENCE_PARTICIPANTS_DECIDE;
    if (is_expected || is_granted || gtx)
        s_record_report (self, message, gtx);
    else
        s_release (self, message);
}

/* A branch reports the final state, and repeats this until it is released.  A participant that reports a
 * commit may be the last one that knows it, so it is released only when every branch has the outcome. */
static void s_on_decided (leadership_t *self, const msg_t *message, gtx_t *gtx, const decision_t *decision)
{
    if (decision) {
        bool has_unseen = decision->outcome && decision->outcome->unseen;
        if (decision->ended && !has_unseen)
            s_release (self, message);
        return;
    }

    if (state_is_passed (state_session (self->state, message->gtrid.session), message->gtrid.n))
        s_release (self, message); /* the application knew the outcome, so every branch had one */
    else if (message->participant.vote == VOTE_NO)
        s_abort_reported (self, message, gtx);
    else
        s_record_report (self, message, gtx);
}

void three_phase_receive (leadership_t *self, const msg_t *message)
{
    const gtrid_t *gtrid = &message->gtrid;
    bool has_kind = message->participant.vote == VOTE_YES || message->participant.vote == VOTE_NO;
    bool needs_kind =
        message->type == MSG_PRE_DECIDE || message->type == MSG_DECIDED || message->participant.final;
    bool is_ours = gtrid->mode == MODE_3PC && !state_is_foreign (self->state, gtrid);
    if (!is_ours || (needs_kind && !has_kind)) {
        context_reject (self->context, message, "not of a three-phase commit of this group");
        return;
    }

    const state_session_t *session = state_session (self->state, gtrid->session);
    if (session && state_is_beyond (session, gtrid->n)) {
        context_reject (self->context, message, "no client can have begun this transaction yet");
        return;
    }
    if (!databases_is_chosen (self->databases, message->rm, message->participant.lock)) {
        context_reject (self->context, message, "the sender is not the chosen agent of its database");
        return;
    }

    gtx_t *gtx = gtx_table_find (self->table, gtrid);
    if (gtx)
        s_learn_branches (gtx, message->participant.branches, message->participant.n_branches);
    decision_t decision;
    bool decided = state_recall (self->state, gtrid, &decision);

    switch (message->type) {
    case MSG_TERMINATE:
    case MSG_PRE_DECIDE:
        if (decided)
            s_send_outcome (self, message, &decision);
        else if (s_abstains (self, gtrid) || log_trust (self->trust, gtrid) < TRUST_UNCHECKED)
            break;
        else if (message->type == MSG_TERMINATE)
            s_on_terminate (self, message);
        else
            s_on_pre_decide (self, message);
        break;
    case MSG_DECIDED:
        s_on_decided (self, message, gtx, decided ? &decision : NULL);
        break;
    default:
        /* A participant that has ended a commit refuses like one that never voted.  A log that may be an
         * older copy cannot tell the two apart, so the leader stops terminating. */
        if (gtx && gtx_is_open (gtx) && gtx->terminates && log_trust (self->trust, gtrid) < TRUST_UNCHECKED)
            gtx_table_forget (self->table, gtx);
        else if (gtx && gtx_is_open (gtx))
            s_on_answer (self, gtx, message);
    }
}

const protocol_t protocol_3pc = {
    .participants_decide = true,
    .is_ready = s_knows_participants,
    .fill = s_fill,
    .agreed = s_precommit,
    .refused = phase2_propose_abort, /* recorded, because other participants may ask */
    .give_up = s_give_up,
    .message_for = s_message_for,
    .timer = s_timer,
    .may_abort_alone = s_is_first_terminator,
    .terminate = s_terminate,
    .may_learn = s_may_learn,
};
