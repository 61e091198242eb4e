#include "core/agent/three_phase/three_phase.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/three_phase/member.h"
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
    members_t members;
    bool is_compared; /* a leader has told this incarnation how many answers it has received */
};

three_phase_t *three_phase_new (context_t *context)
{
    three_phase_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    members_init (&self->members, context);
    return self;
}

void three_phase_destroy (three_phase_t **self_p)
{
    members_fini (&(*self_p)->members);
    free (*self_p);
    *self_p = NULL;
}

static void s_wake_later (three_phase_t *self, agent_member_t *member)
{
    heap_set (&self->members.timers, &member->timer, self->context->now_ms + REPORT_MS);
}

/* --- the journal --------------------------------------------------------------------------------- */

void three_phase_replay (three_phase_t *self, const branch_id_t *id, const jrec_t *record)
{
    members_replay (&self->members, id, record);
}

void three_phase_start (three_phase_t *self)
{
    if (self->context->config.codec && self->members.birth == 0)
        members_begin_anew (&self->members);
}

void three_phase_checkpoint (three_phase_t *self)
{
    members_checkpoint (&self->members);
}

/* The journal may be an older copy, so the members wait until a leader has compared it.  If no leader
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
    if (!context->config.codec || received <= self->members.answers || received >= NUMBER_MAX)
        return;
    self->members.answers = context->answers = received + ANSWERS_SKIPPED;
    members_begin_anew (&self->members);
}

/* --- answers of a member ------------------------------------------------------------------------- */

static void s_send_vote (three_phase_t *self, const agent_member_t *member)
{
    context_t *context = self->context;
    INVARIANT (member_has_answered (member) && !member->refused);
    msg_t *vote = context_message (context, MSG_VOTE, ROUTE_LEADER, &member->id);
    vote->vote.vote = VOTE_YES;
    vote->vote.cast = member->epoch;
    vote->vote.journal = context->answers;
    vote->vote.read_only = member->read_only;
    vote->vote.marked = !member->read_only && context->config.rms[member->id.rm].markers;
    vote->vote.lock = context->rms[member->id.rm].lock;
}

/* number: of the terminator that has asked. */
static void s_send_state (three_phase_t *self, const agent_member_t *member, uint64_t route, uint64_t number)
{
    msg_t *state = member_message (&self->members, &member->id, MSG_MEMBER_STATE, route);
    state->member.number = number;
    member_list_peers (&self->members, member, state);
    if (member->final) {
        state->member.final = true;
        state->member.vote = member->final;
        return;
    }
    state->member.elected = member->promise.elected;
    state->member.attempt = member->promise.attempt;
    state->member.vote = member->promise.kind;
}

/* The answer accepts the attempt if the member has elected this number, and refuses it otherwise. */
static void s_send_pre_decided (three_phase_t *self, const agent_member_t *member, uint64_t route,
                                uint64_t number, uint8_t kind)
{
    msg_t *answer = member_message (&self->members, &member->id, MSG_PRE_DECIDED, route);
    answer->member.number = number;
    answer->member.elected = member->promise.elected;
    answer->member.vote = kind;
}

/* Sends what has waited for the member's entry. */
static void s_written (three_phase_t *self, agent_member_t *member, const member_write_t *write)
{
    const promise_t *promise = &member->promise;
    if (member->final) /* The outcome has arrived meanwhile. */
        return;
    if (write->is_own) {
        terminate_durable (&self->members, member, (member_writing_t) write->what);
        return;
    }
    if (member->quorum.phase != QUORUM_NONE && promise->elected > member->quorum.number)
        terminate_yield (&self->members, member);
    switch (write->what) {
    case MEMBER_VOTING:
        s_send_vote (self, member);
        break;
    case MEMBER_REFUSING:
        member->final = VOTE_NO;
        s_send_state (self, member, write->route, promise->elected);
        context_note (self->context, NOTE_REFUSAL, &member->id, &(msg_t){.type = MSG_PHASE2_ROLLBACK});
        break;
    case MEMBER_GRANTING:
        s_send_state (self, member, write->route, promise->elected);
        break;
    default:
        ASSERT (write->what == MEMBER_ATTEMPTING);
        s_send_pre_decided (self, member, write->route, promise->elected, promise->kind);
    }
}

void three_phase_journaled (three_phase_t *self, uint64_t slot)
{
    member_write_t write;
    for (agent_member_t *member; (member = members_take_durable (&self->members, slot, &write)) != NULL;)
        s_written (self, member, &write);
}

/* --- the leader ---------------------------------------------------------------------------------- */

bool three_phase_prepare (three_phase_t *self, const branch_id_t *id, const msg_t *prepare)
{
    const agent_member_t *member = members_find (&self->members, id);
    if (!member)
        return false;
    if (member->final)
        s_send_state (self, member, ROUTE_LEADER, 0);
    else if (!member_has_answered (member))
        context_drop (self->context, prepare, "the member's answer is still being written");
    else if (member->read_only)
        s_send_vote (self, member);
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
    agent_member_t *member = members_find (&self->members, id);
    if (member) {
        s_send_vote (self, member);
        return;
    }

    /* A branch that this incarnation is not running, or that began under another journal, may have been a
     * member before.  So it never votes yes.  This no is not final, and says nothing about an earlier vote:
     * the leader treats it like a time-out. */
    bool is_new = cast->deadline_ms != 0 && members_would_know (&self->members, id);
    if (!is_new) {
        errinfo_t error;
        error_set (&error, TXC_EBRANCH, "the branch's agent was restarted or replaced during the commit");
        context_vote (context, id, prepare, VOTE_NO_NOT_FINAL, &error)->lock = cast->lock;
        return;
    }
    member = members_add (&self->members, id, prepare->prepare.branches, prepare->prepare.n_branches);
    if (!member) {
        context_drop (context, prepare,
                      "the request does not name the members, so they could not decide alone");
        return;
    }
    member->epoch = prepare->epoch;
    member->read_only = cast->vote == VOTE_READ_ONLY;
    member->peers[member->place - 1].read_only = member->read_only;
    member->deadline_ms = cast->deadline_ms;
    member_write (&self->members, member, MEMBER_VOTING, (promise_t){.elected = NUMBER_FIRST});
    s_wake_later (self, member);
}

/* Notes an outcome.  Returns false if no member that keeps the rules can have sent it. */
static bool s_take_outcome (three_phase_t *self, agent_member_t *member, bool commit, const msg_t *message)
{
    bool has_voted = member_has_answered (member) && !member->refused;
    if (commit && !has_voted) {
        context_drop (self->context, message, "a member that has not voted cannot commit");
        return false;
    }
    if (member->final && commit != (member->final == VOTE_YES)) {
        context_drop (self->context, message, "the member has another outcome");
        return false;
    }
    if (!member->final) {
        member_set_final (&self->members, member, commit);
        s_wake_later (self, member);
    }
    return true;
}

bool three_phase_decide (three_phase_t *self, const branch_id_t *id, msg_t *order, bool may_be_open)
{
    agent_member_t *member = members_find (&self->members, id);
    if (!member)
        return true;

    /* The log has a commit, so the refusal has answered a late question about a member that was forgotten. */
    if (member->refused && member->final && order->type == MSG_PHASE2_COMMIT) {
        members_forget (&self->members, member);
        return true;
    }
    order->phase2.read_only = member->read_only;
    order->phase2.marked = !member->read_only && !member->refused;

    /* An operator can have answered for the branch in another way than the members.  If the branch has ended,
     * its database tells the leader how. */
    if (member->final && !may_be_open)
        return true;
    return s_take_outcome (self, member, order->type == MSG_PHASE2_COMMIT, order);
}

void three_phase_ended (three_phase_t *self, const branch_id_t *id, const msg_t *message)
{
    ASSERT (message->type == MSG_ENDED);
    agent_member_t *member = members_find (&self->members, id);
    if (!member)
        return;

    /* If the group does not know the outcome, other members may still ask for it.  Only an abort can be
     * forgotten then, because a journal without the member refuses, which gives the same answer. */
    if (message->ended.code != TXC_FORGOTTEN || member->final == VOTE_NO)
        members_forget (&self->members, member);
}

void three_phase_complete_inquiry (const three_phase_t *self, const branch_id_t *id, msg_t *inquiry)
{
    const agent_member_t *member = members_find (&self->members, id);
    if (member) {
        inquiry->inquiry.only |= member->n_peers == 1;
        return;
    }
    bool is_prepared = !inquiry->inquiry.only && !inquiry->inquiry.read_only && !inquiry->inquiry.finished;
    inquiry->inquiry.unvoted = is_prepared && self->is_compared && members_would_know (&self->members, id);
}

void three_phase_list_sessions (const three_phase_t *self, buffer_t *numbers)
{
    const hash_t *table = &self->members.table;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (table, &cursor); node; node = hash_step (table, &cursor)) {
        const agent_member_t *member = CONTAINER (node, agent_member_t, node);
        if (!member->final)
            context_name_session (self->context, numbers, &member->id.gtrid);
    }
}

/* No application will ask a new leader to commit, so that leader may never hear of the transaction. */
void three_phase_closed (three_phase_t *self, const closed_sessions_t *closed)
{
    const hash_t *table = &self->members.table;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (table, &cursor); node; node = hash_step (table, &cursor)) {
        agent_member_t *member = CONTAINER (node, agent_member_t, node);
        if (closed_sessions_have (closed, &member->id.gtrid))
            member->deadline_ms = earlier_ms (member->deadline_ms, self->context->now_ms);
    }
}

/* --- other members ------------------------------------------------------------------------------- */

/* Only the leader's messages have an epoch. */
static uint64_t s_route_back (const msg_t *request)
{
    return request->epoch.round != 0 ? ROUTE_LEADER : request->route;
}

/* A terminator asks about a branch that is no member.  The refusal is forced before it is sent, so that no
 * later incarnation votes for the branch. */
static void s_refuse (three_phase_t *self, const branch_id_t *id, const msg_t *request)
{
    context_t *context = self->context;
    if (request->member.vote == VOTE_YES) {
        context_drop (context, request,
                      "the sender is pre-committed, so this branch had voted, and has ended");
        return;
    }
    if (!members_would_know (&self->members, id) || self->members.n_refusals >= REFUSALS_MAX) {
        context_drop (context, request, "the agent abstains");
        return;
    }
    agent_member_t *member =
        members_add (&self->members, id, request->member.branches, request->member.n_branches);
    if (!member) {
        context_drop (context, request, "the request does not name the members");
        return;
    }
    member_write (&self->members, member, MEMBER_REFUSING, (promise_t){.elected = request->member.number});
    member->write.route = s_route_back (request);
    s_wake_later (self, member);
}

static void s_terminate (three_phase_t *self, const branch_id_t *id, const msg_t *request)
{
    uint64_t number = request->member.number;
    agent_member_t *member = members_find (&self->members, id);
    if (number <= NUMBER_FIRST || !number_is_near (number, member ? member->promise.elected : 0)) {
        context_drop (self->context, request, "the terminator's number is not valid");
        return;
    }
    if (!member) {
        s_refuse (self, id, request);
        return;
    }
    if (number > member->highest)
        member->highest = number;
    if (member->final || number <= member->promise.elected) {
        s_send_state (self, member, s_route_back (request), number);
        return;
    }
    promise_t promise = member->promise;
    promise.elected = number;
    member_write (&self->members, member, MEMBER_GRANTING, promise);
    member->write.route = s_route_back (request);
}

static void s_pre_decide (three_phase_t *self, agent_member_t *member, const msg_t *request)
{
    uint64_t number = request->member.number;
    uint8_t kind = request->member.vote;
    if (member->final) {
        s_send_state (self, member, s_route_back (request), number);
        return;
    }
    bool is_elected = number == member->promise.elected;
    bool is_repeated = member->promise.attempt == number && member->promise.kind == kind;
    if (!is_elected || is_repeated) {
        s_send_pre_decided (self, member, s_route_back (request), number, kind);
        return;
    }
    member_write (&self->members, member, MEMBER_ATTEMPTING,
                  (promise_t){.elected = number, .attempt = number, .kind = kind});
    member->write.route = s_route_back (request);
}

/* Ends a branch that was found prepared, unless its member has only refused.  Then a leader must
 * answer.
 *
 * The refusal may be the answer to a late question, about a commit that has ended and was forgotten.  A
 * restored database can have that branch prepared again.  A terminator that aborts only repeats the refusal.
 */
static void s_end_prepared (three_phase_t *self, const agent_member_t *member)
{
    if (!member->refused)
        member_end_branch (&self->members, member);
}

/* An agent that abstains has no member, but its branch still follows the outcome. */
static void s_decided (three_phase_t *self, const branch_id_t *id, const msg_t *message, bool is_in_doubt)
{
    bool commit = message->member.vote == VOTE_YES;
    agent_member_t *member = members_find (&self->members, id);
    if (member && s_take_outcome (self, member, commit, message))
        s_end_prepared (self, member);
    else if (!member && is_in_doubt)
        context_note (self->context, NOTE_REQUEST, id,
                      &(msg_t){.type = commit ? MSG_PHASE2_COMMIT : MSG_PHASE2_ROLLBACK});
}

void three_phase_request (three_phase_t *self, const branch_id_t *id, const msg_t *request, bool is_in_doubt)
{
    context_t *context = self->context;
    agent_member_t *member = members_find (&self->members, id);
    bool has_kind = request->member.vote == VOTE_YES || request->member.vote == VOTE_NO;
    if (member)
        member_learn_peers (member, request);
    if (request->type != MSG_TERMINATE && !has_kind)
        context_drop (context, request, "the request says neither commit nor abort");
    else if (!s_trusts_journal (self))
        context_drop (context, request, "no leader has compared the journal yet");
    else if (request->type == MSG_DECIDED)
        s_decided (self, id, request, is_in_doubt);
    else if (member && !member->final && member->write.what != MEMBER_IDLE)
        context_drop (context, request, "the member is writing an earlier answer");
    else if (request->type == MSG_TERMINATE)
        s_terminate (self, id, request);
    else if (member)
        s_pre_decide (self, member, request);
    else
        context_drop (context, request, "the branch has not voted");
}

void three_phase_answer (three_phase_t *self, const msg_t *answer)
{
    terminate_answer (&self->members, answer);
}

const char *three_phase_peer (const three_phase_t *self, uint64_t route)
{
    return peers_endpoint (&self->members.peers, route);
}

/* --- time ---------------------------------------------------------------------------------------- */

/* True if no leader can be expected to end the member's transaction. */
static bool s_must_terminate (const three_phase_t *self, const agent_member_t *member)
{
    const context_t *context = self->context;
    uint64_t since_ms =
        later_ms (earlier_ms (context->welcomed_ms, member->deadline_ms), context->started_ms);
    return context->now_ms >= since_ms + context->config.terminate_ms;
}

/* A decided member reports the outcome, so that the log learns it.  An undecided one asks for it. */
static void s_call_leader (three_phase_t *self, const agent_member_t *member)
{
    context_t *context = self->context;
    if (!context->registered || member->id.gtrid.cluster != context->cluster)
        return;
    if (member->final) {
        msg_t *report = member_message (&self->members, &member->id, MSG_DECIDED, ROUTE_LEADER);
        report->member.vote = member->final;
        member_list_peers (&self->members, member, report);
        return;
    }
    msg_t *inquiry = context_message (context, MSG_INQUIRY, ROUTE_LEADER, &member->id);
    inquiry->inquiry.read_only = member->read_only;
    inquiry->inquiry.only = member->n_peers == 1;
}

static void s_member_due (three_phase_t *self, agent_member_t *member)
{
    s_wake_later (self, member);
    if (!s_trusts_journal (self) || member->write.what != MEMBER_IDLE)
        return;
    if (member->quorum.phase != QUORUM_NONE) {
        if (member->read_only) /* If the group abstains, its answer releases the branch's locks. */
            s_call_leader (self, member);
        terminate_repeat (&self->members, member);
        return;
    }
    s_call_leader (self, member);
    if (!member->final && s_must_terminate (self, member))
        terminate_begin (&self->members, member);
}

uint64_t three_phase_next_ms (const three_phase_t *self)
{
    return heap_next_ms (&self->members.timers);
}

void three_phase_tick (three_phase_t *self)
{
    uint64_t now_ms = self->context->now_ms;
    peers_expire (&self->members.peers, now_ms);
    for (heap_node_t *node; (node = heap_pop (&self->members.timers, now_ms)) != NULL;)
        s_member_due (self, CONTAINER (node, agent_member_t, timer));
}

/* --- branches ------------------------------------------------------------------------------------ */

void three_phase_found (three_phase_t *self, const branch_id_t *id)
{
    const agent_member_t *member = members_find (&self->members, id);
    if (member && member->final)
        s_end_prepared (self, member);
}

bool three_phase_is_member (const three_phase_t *self, const branch_id_t *id)
{
    return members_find (&self->members, id) != NULL;
}

bool three_phase_reports_commit (const three_phase_t *self, const branch_id_t *id)
{
    const agent_member_t *member = members_find (&self->members, id);
    return member && member->final == VOTE_YES;
}

const char *three_phase_waits (const three_phase_t *self, const branch_id_t *id)
{
    const agent_member_t *member = members_find (&self->members, id);
    if (!member && members_would_know (&self->members, id))
        return "the coordinator or another member; the journal has no vote of it";
    if (!member)
        return "the coordinator or another member; its vote is in a lost journal, or at another agent";
    if (member->refused)
        return "the coordinator; it has refused to vote";
    if (member->quorum.phase != QUORUM_NONE)
        return "a majority of the members that it asks";
    if (member->promise.kind != VOTE_NONE)
        return member->promise.kind == VOTE_YES ? "the outcome; it is pre-committed"
                                                : "the outcome; it is pre-aborted";
    return "the coordinator, or a majority of its members";
}
