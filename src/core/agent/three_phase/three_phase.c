#include "core/agent/three_phase/three_phase.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/three_phase/participant.h"
#include "core/agent/three_phase/terminate.h"

enum {
    REPORT_MS = 2000,    /* between two questions or reports to the leader */
    REFUSALS_MAX = 4096, /* with so many refusals that the log has not recorded, the agent abstains instead */
    /* A restored journal continues its count this far above what a replica has received, since another
     * replica may have received more. */
    ANSWERS_SKIPPED = 1 << 20
};

struct three_phase {
    context_t *context;
    participants_t participants;
    bool is_compared; /* a leader has told this incarnation how many answers it has received */
};

three_phase_t *three_phase_new (context_t *context)
{
    three_phase_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    participants_init (&self->participants, context);
    return self;
}

void three_phase_destroy (three_phase_t **self_p)
{
    participants_fini (&(*self_p)->participants);
    free (*self_p);
    *self_p = NULL;
}

static void s_wake_later (three_phase_t *self, agent_participant_t *participant)
{
    heap_set (&self->participants.timers, &participant->timer, self->context->now_ms + REPORT_MS);
}

/* --- the journal --------------------------------------------------------------------------------- */

void three_phase_replay (three_phase_t *self, const branch_id_t *id, const jrec_t *record)
{
    participants_replay (&self->participants, id, record);
}

void three_phase_start (three_phase_t *self)
{
    if (self->context->config.codec && self->participants.birth == 0)
        participants_begin_anew (&self->participants);
}

void three_phase_checkpoint (three_phase_t *self)
{
    participants_checkpoint (&self->participants);
}

/* The journal may be an older copy, so the participants wait until a leader has compared it.  If no leader
 * answers, they must go on without that, since this is the case for which three-phase commit exists. */
static bool s_trusts_journal (const three_phase_t *self)
{
    const context_t *context = self->context;
    return self->is_compared || context->now_ms >= context->started_ms + context->config.terminate_ms;
}

void three_phase_compare_journal (three_phase_t *self, const msg_t *message)
{
    context_t *context = self->context;
    bool is_welcome = message->type == MSG_AGENT_WELCOME;
    if (is_welcome && message->agent_welcome.incarnation != context->config.incarnation)
        return; /* The leader is answering an earlier run of this agent. */
    self->is_compared |= is_welcome;

    uint64_t received = is_welcome ? message->agent_welcome.journal : message->not_leader.journal;
    if (!context->config.codec || received <= self->participants.answers || received >= NUMBER_MAX)
        return;
    self->participants.answers = context->answers = received + ANSWERS_SKIPPED;
    participants_begin_anew (&self->participants);
}

/* --- answers of a participant ------------------------------------------------------------------------- */

static void s_send_vote (three_phase_t *self, const agent_participant_t *participant)
{
    context_t *context = self->context;
    INVARIANT (participant_has_answered (participant) && !participant->refused);
    msg_t *vote = context_message (context, MSG_VOTE, ROUTE_LEADER, &participant->id);
    vote->vote.vote = VOTE_YES;
    vote->vote.cast = participant->epoch;
    vote->vote.journal = context->answers;
    vote->vote.read_only = participant->read_only;
    vote->vote.marked = !participant->read_only && context->config.rms[participant->id.rm].markers;
    vote->vote.lock = context->rms[participant->id.rm].lock;
}

/* number: of the terminator that has asked. */
static void s_send_state (three_phase_t *self, const agent_participant_t *participant, uint64_t route,
                          uint64_t number)
{
    msg_t *state = participant_message (&self->participants, &participant->id, MSG_PARTICIPANT_STATE, route);
    state->participant.number = number;
    participant_list_peers (&self->participants, participant, state);
    if (participant->final) {
        state->participant.final = true;
        state->participant.vote = participant->final;
        return;
    }
    state->participant.elected = participant->promise.elected;
    state->participant.attempt = participant->promise.attempt;
    state->participant.vote = participant->promise.kind;
}

/* The answer accepts the attempt if the participant has elected this number, and refuses it otherwise. */
static void s_send_pre_decided (three_phase_t *self, const agent_participant_t *participant, uint64_t route,
                                uint64_t number, uint8_t kind)
{
    msg_t *answer = participant_message (&self->participants, &participant->id, MSG_PRE_DECIDED, route);
    answer->participant.number = number;
    answer->participant.elected = participant->promise.elected;
    answer->participant.vote = kind;
}

/* Sends what has waited for the participant's entry. */
static void s_written (three_phase_t *self, agent_participant_t *participant,
                       const participant_write_t *write)
{
    const promise_t *promise = &participant->promise;
    if (participant->final) /* The outcome has arrived meanwhile. */
        return;
    if (write->is_own) {
        terminate_durable (&self->participants, participant, (participant_writing_t) write->what);
        return;
    }
    if (participant->quorum.phase != QUORUM_NONE && promise->elected > participant->quorum.number)
        terminate_yield (&self->participants, participant);
    switch (write->what) {
    case PARTICIPANT_VOTING:
        s_send_vote (self, participant);
        break;
    case PARTICIPANT_REFUSING:
        participant->final = VOTE_NO;
        s_send_state (self, participant, write->route, promise->elected);
        context_note (self->context, NOTE_REFUSAL, &participant->id, &(msg_t){.type = MSG_PHASE2_ROLLBACK});
        break;
    case PARTICIPANT_GRANTING:
        s_send_state (self, participant, write->route, promise->elected);
        break;
    default:
        ASSERT (write->what == PARTICIPANT_ATTEMPTING);
        s_send_pre_decided (self, participant, write->route, promise->elected, promise->kind);
    }
}

void three_phase_journaled (three_phase_t *self, uint64_t slot)
{
    participant_write_t write;
    for (agent_participant_t *participant;
         (participant = participants_take_durable (&self->participants, slot, &write)) != NULL;)
        s_written (self, participant, &write);
}

/* --- the leader ---------------------------------------------------------------------------------- */

bool three_phase_prepare (three_phase_t *self, const branch_id_t *id, const msg_t *prepare)
{
    const agent_participant_t *participant = participants_find (&self->participants, id);
    if (!participant)
        return false;
    if (participant->final)
        s_send_state (self, participant, ROUTE_LEADER, 0);
    else if (!participant_has_answered (participant))
        context_drop (self->context, prepare, "the participant's answer is still being written");
    else if (participant->read_only)
        s_send_vote (self, participant);
    else
        return false;
    return true;
}

void three_phase_vote (three_phase_t *self, const branch_id_t *id, const msg_t *prepare,
                       const branch_vote_t *cast)
{
    context_t *context = self->context;
    ASSERT (cast->vote == VOTE_YES || cast->vote == VOTE_READ_ONLY);
    if (three_phase_prepare (self, id, prepare))
        return;
    agent_participant_t *participant = participants_find (&self->participants, id);
    if (participant) {
        s_send_vote (self, participant);
        return;
    }

    /* A branch that this incarnation is not running, or that began under another journal, may have been a
     * participant before.  So it never votes yes.  This no is not final, and says nothing about an earlier
     * vote: the leader treats it like a time-out. */
    bool is_new = cast->deadline_ms != 0 && participants_would_know (&self->participants, id);
    if (!is_new) {
        errinfo_t error;
        error_set (&error, TXC_EBRANCH, "the branch's agent was restarted or replaced during the commit");
        context_vote (context, id, prepare, VOTE_NO_NOT_FINAL, &error)->lock = cast->lock;
        return;
    }
    participant =
        participants_add (&self->participants, id, prepare->prepare.branches, prepare->prepare.n_branches);
    if (!participant) {
        context_drop (context, prepare,
                      "the request does not name the participants, so they could not decide alone");
        return;
    }
    participant->epoch = prepare->epoch;
    participant->read_only = cast->vote == VOTE_READ_ONLY;
    participant->peers[participant->place - 1].read_only = participant->read_only;
    participant->deadline_ms = cast->deadline_ms;
    participant_write (&self->participants, participant, PARTICIPANT_VOTING,
                       (promise_t){.elected = NUMBER_FIRST});
    s_wake_later (self, participant);
}

/* Notes an outcome.  Returns false if no participant that keeps the rules can have sent it. */
static bool s_take_outcome (three_phase_t *self, agent_participant_t *participant, bool commit,
                            const msg_t *message)
{
    bool has_voted = participant_has_answered (participant) && !participant->refused;
    if (commit && !has_voted) {
        context_drop (self->context, message, "a participant that has not voted cannot commit");
        return false;
    }
    if (participant->final && commit != (participant->final == VOTE_YES)) {
        context_drop (self->context, message, "the participant has another outcome");
        return false;
    }
    if (!participant->final) {
        participant_set_final (&self->participants, participant, commit);
        s_wake_later (self, participant);
    }
    return true;
}

bool three_phase_decide (three_phase_t *self, const branch_id_t *id, msg_t *order, bool may_be_open)
{
    agent_participant_t *participant = participants_find (&self->participants, id);
    if (!participant)
        return true;

    /* The log has a commit, so the refusal has answered a late question about a participant that was
     * forgotten. */
    if (participant->refused && participant->final && order->type == MSG_PHASE2_COMMIT) {
        participants_forget (&self->participants, participant);
        return true;
    }
    order->phase2.read_only = participant->read_only;
    order->phase2.marked = !participant->read_only && !participant->refused;

    /* An operator can have answered for the branch in another way than the participants.  If the branch has
     * ended, its database tells the leader how. */
    if (participant->final && !may_be_open)
        return true;
    return s_take_outcome (self, participant, order->type == MSG_PHASE2_COMMIT, order);
}

void three_phase_ended (three_phase_t *self, const branch_id_t *id, const msg_t *message)
{
    ASSERT (message->type == MSG_ENDED);
    agent_participant_t *participant = participants_find (&self->participants, id);
    if (!participant)
        return;

    /* If the group does not know the outcome, other participants may still ask for it.  Only an abort can be
     * forgotten then, because a journal without the participant refuses, which gives the same answer. */
    if (message->ended.code != TXC_FORGOTTEN || participant->final == VOTE_NO)
        participants_forget (&self->participants, participant);
}

void three_phase_complete_inquiry (const three_phase_t *self, const branch_id_t *id, msg_t *inquiry)
{
    const agent_participant_t *participant = participants_find (&self->participants, id);
    if (participant) {
        inquiry->inquiry.only |= participant->n_peers == 1;
        return;
    }
    bool is_prepared = !inquiry->inquiry.only && !inquiry->inquiry.read_only && !inquiry->inquiry.finished;
    inquiry->inquiry.unvoted =
        is_prepared && self->is_compared && participants_would_know (&self->participants, id);
}

void three_phase_list_sessions (const three_phase_t *self, buffer_t *numbers)
{
    const hash_t *table = &self->participants.table;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (table, &cursor); node; node = hash_step (table, &cursor)) {
        const agent_participant_t *participant = CONTAINER (node, agent_participant_t, node);
        if (!participant->final)
            context_name_session (self->context, numbers, &participant->id.gtrid);
    }
}

/* No application will ask a new leader to commit, so that leader may never hear of the transaction. */
void three_phase_closed (three_phase_t *self, const closed_sessions_t *closed)
{
    const hash_t *table = &self->participants.table;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (table, &cursor); node; node = hash_step (table, &cursor)) {
        agent_participant_t *participant = CONTAINER (node, agent_participant_t, node);
        if (closed_sessions_have (closed, &participant->id.gtrid))
            participant->deadline_ms = earlier_ms (participant->deadline_ms, self->context->now_ms);
    }
}

/* --- other participants ------------------------------------------------------------------------------- */

/* Only the leader's messages have an epoch. */
static uint64_t s_route_back (const msg_t *request)
{
    return request->epoch.round != 0 ? ROUTE_LEADER : request->route;
}

/* A terminator asks about a branch that is no participant.  The refusal is forced before it is sent, so that
 * no later incarnation votes for the branch. */
static void s_refuse (three_phase_t *self, const branch_id_t *id, const msg_t *request)
{
    context_t *context = self->context;
    if (request->participant.vote == VOTE_YES) {
        context_drop (context, request,
                      "the sender is pre-committed, so this branch had voted, and has ended");
        return;
    }
    if (!participants_would_know (&self->participants, id) || self->participants.n_refusals >= REFUSALS_MAX) {
        context_drop (context, request, "the agent abstains");
        return;
    }
    agent_participant_t *participant = participants_add (
        &self->participants, id, request->participant.branches, request->participant.n_branches);
    if (!participant) {
        context_drop (context, request, "the request does not name the participants");
        return;
    }
    participant_write (&self->participants, participant, PARTICIPANT_REFUSING,
                       (promise_t){.elected = request->participant.number});
    participant->write.route = s_route_back (request);
    s_wake_later (self, participant);
}

static void s_terminate (three_phase_t *self, const branch_id_t *id, const msg_t *request)
{
    uint64_t number = request->participant.number;
    agent_participant_t *participant = participants_find (&self->participants, id);
    if (number <= NUMBER_FIRST || !number_is_near (number, participant ? participant->promise.elected : 0)) {
        context_drop (self->context, request, "the terminator's number is not valid");
        return;
    }
    if (!participant) {
        s_refuse (self, id, request);
        return;
    }
    if (number > participant->highest)
        participant->highest = number;
    if (participant->final || number <= participant->promise.elected) {
        s_send_state (self, participant, s_route_back (request), number);
        return;
    }
    promise_t promise = participant->promise;
    promise.elected = number;
    participant_write (&self->participants, participant, PARTICIPANT_GRANTING, promise);
    participant->write.route = s_route_back (request);
}

static void s_pre_decide (three_phase_t *self, agent_participant_t *participant, const msg_t *request)
{
    uint64_t number = request->participant.number;
    uint8_t kind = request->participant.vote;
    if (participant->final) {
        s_send_state (self, participant, s_route_back (request), number);
        return;
    }
    bool is_elected = number == participant->promise.elected;
    bool is_repeated = participant->promise.attempt == number && participant->promise.kind == kind;
    if (!is_elected || is_repeated) {
        s_send_pre_decided (self, participant, s_route_back (request), number, kind);
        return;
    }
    participant_write (&self->participants, participant, PARTICIPANT_ATTEMPTING,
                       (promise_t){.elected = number, .attempt = number, .kind = kind});
    participant->write.route = s_route_back (request);
}

/* Ends a branch that was found prepared, unless its participant has only refused.  Then a leader must
 * answer.
 *
 * The refusal may be the answer to a late question, about a commit that has ended and was forgotten.  A
 * restored database can have that branch prepared again.  A terminator that aborts only repeats the refusal.
 */
static void s_end_prepared (three_phase_t *self, const agent_participant_t *participant)
{
    if (!participant->refused)
        participant_end_branch (&self->participants, participant);
}

/* An agent that abstains has no participant, but its branch still follows the outcome. */
static void s_decided (three_phase_t *self, const branch_id_t *id, const msg_t *message, bool is_in_doubt)
{
    bool commit = message->participant.vote == VOTE_YES;
    agent_participant_t *participant = participants_find (&self->participants, id);
    if (participant && s_take_outcome (self, participant, commit, message))
        s_end_prepared (self, participant);
    else if (!participant && is_in_doubt)
        context_note (self->context, NOTE_REQUEST, id,
                      &(msg_t){.type = commit ? MSG_PHASE2_COMMIT : MSG_PHASE2_ROLLBACK});
}

void three_phase_request (three_phase_t *self, const branch_id_t *id, const msg_t *request, bool is_in_doubt)
{
    context_t *context = self->context;
    agent_participant_t *participant = participants_find (&self->participants, id);
    bool has_kind = request->participant.vote == VOTE_YES || request->participant.vote == VOTE_NO;
    if (participant)
        participant_learn_peers (participant, request);
    if (request->type != MSG_TERMINATE && !has_kind)
        context_drop (context, request, "the request says neither commit nor abort");
    else if (!s_trusts_journal (self))
        context_drop (context, request, "no leader has compared the journal yet");
    else if (request->type == MSG_DECIDED)
        s_decided (self, id, request, is_in_doubt);
    else if (participant && !participant->final && participant->write.what != PARTICIPANT_IDLE)
        context_drop (context, request, "the participant is writing an earlier answer");
    else if (request->type == MSG_TERMINATE)
        s_terminate (self, id, request);
    else if (participant)
        s_pre_decide (self, participant, request);
    else
        context_drop (context, request, "the branch has not voted");
}

void three_phase_answer (three_phase_t *self, const msg_t *answer)
{
    terminate_answer (&self->participants, answer);
}

const char *three_phase_peer (const three_phase_t *self, uint64_t route)
{
    return peers_endpoint (&self->participants.peers, route);
}

/* --- time ---------------------------------------------------------------------------------------- */

/* True if no leader can be expected to end the participant's transaction. */
static bool s_must_terminate (const three_phase_t *self, const agent_participant_t *participant)
{
    const context_t *context = self->context;
    uint64_t since_ms =
        later_ms (earlier_ms (context->welcomed_ms, participant->deadline_ms), context->started_ms);
    return context->now_ms >= since_ms + context->config.terminate_ms;
}

/* A decided participant reports the outcome, so that the log learns it.  An undecided one asks for it. */
static void s_call_leader (three_phase_t *self, const agent_participant_t *participant)
{
    context_t *context = self->context;
    if (!context->registered || participant->id.gtrid.cluster != context->cluster)
        return;
    if (participant->final) {
        msg_t *report =
            participant_message (&self->participants, &participant->id, MSG_DECIDED, ROUTE_LEADER);
        report->participant.vote = participant->final;
        participant_list_peers (&self->participants, participant, report);
        return;
    }
    msg_t *inquiry = context_message (context, MSG_INQUIRY, ROUTE_LEADER, &participant->id);
    inquiry->inquiry.read_only = participant->read_only;
    inquiry->inquiry.only = participant->n_peers == 1;
}

static void s_participant_due (three_phase_t *self, agent_participant_t *participant)
{
    s_wake_later (self, participant);
    if (!s_trusts_journal (self) || participant->write.what != PARTICIPANT_IDLE)
        return;
    if (participant->quorum.phase != QUORUM_NONE) {
        if (participant->read_only) /* If the group abstains, its answer releases the branch's locks. */
            s_call_leader (self, participant);
        terminate_repeat (&self->participants, participant);
        return;
    }
    s_call_leader (self, participant);
    if (!participant->final && s_must_terminate (self, participant))
        terminate_begin (&self->participants, participant);
}

uint64_t three_phase_next_ms (const three_phase_t *self)
{
    return heap_next_ms (&self->participants.timers);
}

void three_phase_tick (three_phase_t *self)
{
    uint64_t now_ms = self->context->now_ms;
    peers_expire (&self->participants.peers, now_ms);
    for (heap_node_t *node; (node = heap_pop (&self->participants.timers, now_ms)) != NULL;)
        s_participant_due (self, CONTAINER (node, agent_participant_t, timer));
}

/* --- branches ------------------------------------------------------------------------------------ */

void three_phase_found (three_phase_t *self, const branch_id_t *id)
{
    const agent_participant_t *participant = participants_find (&self->participants, id);
    if (participant && participant->final)
        s_end_prepared (self, participant);
}

bool three_phase_is_participant (const three_phase_t *self, const branch_id_t *id)
{
    return participants_find (&self->participants, id) != NULL;
}

bool three_phase_reports_commit (const three_phase_t *self, const branch_id_t *id)
{
    const agent_participant_t *participant = participants_find (&self->participants, id);
    return participant && participant->final == VOTE_YES;
}

const char *three_phase_waits (const three_phase_t *self, const branch_id_t *id)
{
    const agent_participant_t *participant = participants_find (&self->participants, id);
    if (!participant && participants_would_know (&self->participants, id))
        return "the coordinator or another participant; the journal has no vote of it";
    if (!participant)
        return "the coordinator or another participant; its vote is in a lost journal, or at another agent";
    if (participant->refused)
        return "the coordinator; it has refused to vote";
    if (participant->quorum.phase != QUORUM_NONE)
        return "a majority of the participants that it asks";
    if (participant->promise.kind != VOTE_NONE)
        return participant->promise.kind == VOTE_YES ? "the outcome; it is pre-committed"
                                                     : "the outcome; it is pre-aborted";
    return "the coordinator, or a majority of its participants";
}
