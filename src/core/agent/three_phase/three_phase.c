/* SPDX-License-Identifier: Apache-2.0 */
/*
 * three_phase.c - answers the leader and the terminators for the participants of this agent.
 *
 * - A row that was read may not be on disk or on the synchronous replicas yet.  So the agent writes it
 *   again before it answers from it.
 * - A copy of a database that has lost both PreCommit and the commit of its branch cannot tell that a
 *   refusal comes from a participant that has ended.  If no leader answers first, it rolls its branch
 *   back, and the sweep reports the lost commit.
 * - An agent that had not registered at the time of the prepare can ask, but nobody asks it.  Participants
 *   that need its answer wait for a leader.
 * - The agent drops its vote if the leader has changed since the request.  With this vote, the former
 *   leader could commit the branch during a snapshot.
 */
#include "core/agent/three_phase/three_phase.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/three_phase/participant.h"
#include "core/agent/three_phase/terminate.h"
#include "core/protocol/roster.h"

enum {
    REPORT_MS = 2000,   /* between two queries or reports to the leader */
    REFUSALS_MAX = 4096 /* with so many refusals that the log has not recorded, the agent stays silent */
};

struct three_phase {
    context_t *context;
    participants_t participants;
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

/* --- answers of a participant -------------------------------------------------------------------- */

/* Only the leader's messages have an epoch. */
static uint64_t s_route_back (const msg_t *request)
{
    return request->epoch.round != 0 ? ROUTE_LEADER : request->route;
}

static void s_send_vote (participants_t *participants, const agent_participant_t *participant)
{
    context_t *context = participants->context;
    INVARIANT (participant->may_vote && participant->epoch.round != 0);
    msg_t *vote = context_message (context, MSG_VOTE, ROUTE_LEADER, &participant->id);
    vote->vote.vote = VOTE_YES;
    vote->vote.cast = participant->epoch;
    vote->vote.read_only = participant_is_read_only (participant);
    vote->vote.marked = !vote->vote.read_only;
    vote->vote.lock = context->rms[participant->id.rm].lock;
}

/* number: of the terminator that has asked. */
static void s_send_state (participants_t *participants, const agent_participant_t *participant,
                          uint64_t route, uint64_t number)
{
    msg_t *state = participant_message (participants, &participant->id, MSG_PARTICIPANT_STATE, route);
    state->participant.number = number;
    participant_list_peers (participants, participant, state);

    if (participant->final) {
        state->participant.final = true;
        state->participant.vote = participant->final;
        state->participant.is_refusal = participant->row.refused;
        return;
    }
    state->participant.elected = participant->row.elected;
    state->participant.attempt = participant->row.attempt;
    state->participant.vote = participant->row.kind;
}

/* The answer accepts the attempt if the participant has elected its number, and refuses it otherwise. */
static void s_send_pre_decided (participants_t *participants, const agent_participant_t *participant,
                                const msg_t *request)
{
    msg_t *answer =
        participant_message (participants, &participant->id, MSG_PRE_DECIDED, s_route_back (request));
    answer->participant.number = request->participant.number;
    answer->participant.elected = participant->row.elected;
    answer->participant.vote = request->participant.vote;
}

/* --- the rows ------------------------------------------------------------------------------------ */

/* Does what has waited for a change of the participant's row. */
static void s_written (participants_t *participants, agent_participant_t *participant,
                       const participant_write_t *write)
{
    context_t *context = participants->context;
    const msg_t *request = write->request;

    if (write->what == PARTICIPANT_REFUSING) {
        participant->final = VOTE_NO;
        s_send_state (participants, participant, s_route_back (request), request->participant.number);
        context_note (context, NOTE_REFUSAL, &participant->id, &(msg_t){.type = MSG_PHASE2_ROLLBACK});
        return;
    }

    if (participant->final) {
        participant_conclude (participants, participant);
        return;
    }

    if (!request) {
        terminate_durable (participants, participant, (participant_writing_t) write->what);
        return;
    }

    if (participant->quorum.phase != QUORUM_NONE && participant->row.elected > participant->quorum.number)
        terminate_yield (participants, participant);

    switch (write->what) {
    case PARTICIPANT_JOINING:
        participant->may_vote = true;
        context_note (context, NOTE_REQUEST, &participant->id, request);
        break;
    case PARTICIPANT_GRANTING:
        s_send_state (participants, participant, s_route_back (request), request->participant.number);
        break;
    default:
        ASSERT (write->what == PARTICIPANT_ATTEMPTING);
        s_send_pre_decided (participants, participant, request);
    }
}

void three_phase_advance (three_phase_t *self)
{
    participants_advance (&self->participants);
}

void three_phase_work_done (three_phase_t *self, const work_done_t *done)
{
    participants_work_done (&self->participants, done, s_written);
}

void three_phase_describe (const three_phase_t *self, uint8_t rm, rm_entry_t *entry)
{
    const row_store_t *store = &self->participants.stores[rm];
    if (store->error.code == TXC_OK || entry->last_error[0]) /* The obstacle of a branch says more. */
        return;
    copy_text (entry->last_error, sizeof entry->last_error, store->error.text);
    entry->last_error_ms = self->context->now_ms - store->error_ms;
}

/* --- the leader ---------------------------------------------------------------------------------- */

/* The row is committed before the branch is prepared.  So an agent that finds a prepared branch also finds
 * the participants with which it can end that branch. */
static void s_join (three_phase_t *self, const branch_id_t *id, const msg_t *prepare, uint64_t deadline_ms)
{
    context_t *context = self->context;
    agent_participant_t *participant = participants_add (&self->participants, id, prepare->body);
    if (!participant) {
        context_drop (context, prepare,
                      "the request does not name the participants, so they could not decide alone");
        return;
    }

    participant->deadline_ms = deadline_ms;
    participant_write (&self->participants, participant, PARTICIPANT_JOINING,
                       (row_state_t){.elected = NUMBER_FIRST}, prepare);
    s_wake_later (self, participant);
}

bool three_phase_prepare (three_phase_t *self, const branch_id_t *id, const msg_t *prepare,
                          uint64_t active_until_ms)
{
    context_t *context = self->context;
    const agent_participant_t *participant = participants_find (&self->participants, id);
    if (!participant && !active_until_ms)
        return false;

    if (!context->rms[id->rm].has_rows)
        context_drop (context, prepare, "the agent has not read the database's rows yet");
    else if (!participant)
        s_join (self, id, prepare, active_until_ms);
    else if (!participant_has_row (participant))
        context_drop (context, prepare, "the participant's row is still being inserted");
    else if (participant->final)
        s_send_state (&self->participants, participant, ROUTE_LEADER, 0);
    else if (participant->epoch.round != 0 && participant_is_read_only (participant))
        s_send_vote (&self->participants, participant);
    else
        return false;
    return true;
}

void three_phase_vote (three_phase_t *self, const branch_id_t *id, const msg_t *prepare,
                       const branch_vote_t *cast)
{
    context_t *context = self->context;
    ASSERT (cast->vote == VOTE_YES || cast->vote == VOTE_READ_ONLY);

    if (three_phase_prepare (self, id, prepare, 0))
        return;

    /* A leader that has all yes votes from its own epoch skips the election, and sends PreCommit under
     * NUMBER_FIRST. Only the memory of the agent that has voted knows that epoch.  If this agent voted again
     * in a later one, two leaders could use the same number.  So it answers a no that is not final, which the
     * leader treats like a time-out. */
    agent_participant_t *participant = participants_find (&self->participants, id);
    if (!participant || !participant->may_vote) {
        errinfo_t error;
        error_set (&error, TXC_EBRANCH,
                   "the branch's agent was replaced, restarted or disconnected during the commit");
        context_vote (context, id, prepare, VOTE_NO_NOT_FINAL, &error)->lock = cast->lock;
        return;
    }

    if (participant->epoch.round == 0) {
        participant->epoch = prepare->epoch;
        participant->peers[participant->index - 1].read_only = cast->vote == VOTE_READ_ONLY;
        participant->deadline_ms = cast->deadline_ms;
    }

    s_send_vote (&self->participants, participant);
}

void three_phase_decide (three_phase_t *self, const branch_id_t *id, msg_t *order)
{
    agent_participant_t *participant = participants_find (&self->participants, id);
    if (!participant)
        return;

    if (participant_is_read_only (participant))
        order->phase2.read_only = true;

    /* The agent that has voted knows whether the branch wrote, and every PreCommit tells it.  A participant
     * has an epoch once this agent has voted yes for it. */
    bool is_known = participant->epoch.round != 0 || participant->row.kind == VOTE_YES;
    if (is_known && !order->phase2.read_only)
        order->phase2.marked = true;

    /* The order is carried out even if the row has another outcome.  That can be a refusal of a late
     * query, or follow from a row that a failover has lost. */
    if (!participant->final)
        participant_set_final (participant, order->type == MSG_PHASE2_COMMIT);
}

void three_phase_release (three_phase_t *self, const branch_id_t *id, bool is_forgotten)
{
    agent_participant_t *participant = participants_find (&self->participants, id);
    if (!participant || participant->write.what != PARTICIPANT_IDLE)
        return; /* The participant asks again. */

    /* If the group does not know the outcome, other participants may still ask for it.  Only an abort can be
     * forgotten then, because a database without the row refuses, which gives the same answer. */
    if (is_forgotten && participant->final != VOTE_NO && participant->n_peers > 1)
        return;

    participant->quorum.phase = QUORUM_NONE;
    participant_write (&self->participants, participant, PARTICIPANT_LEAVING, participant->row, NULL);
}

void three_phase_pending (three_phase_t *self, const branch_id_t *id, bool is_forgotten)
{
    agent_participant_t *participant = participants_find (&self->participants, id);
    if (participant && is_forgotten)
        participant->log_answer = LOG_HAS_FORGOTTEN;
    else if (participant && participant->quorum.phase != QUORUM_NONE)
        participant->log_answer = LOG_HAS_NO_COMMIT;
}

bool three_phase_is_only (const three_phase_t *self, const branch_id_t *id)
{
    const agent_participant_t *participant = participants_find (&self->participants, id);
    return participant && participant->n_peers == 1;
}

void three_phase_list_sessions (const three_phase_t *self, buffer_t *numbers)
{
    const hash_t *table = &self->participants.table;
    HASH_EACH (table, const agent_participant_t, participant) {
        if (!participant->final)
            context_name_session (self->context, numbers, &participant->id.gtrid);
    }
}

/* No application will ask a new leader to commit, so that leader may never hear of the transaction. */
void three_phase_closed (three_phase_t *self, const closed_sessions_t *closed)
{
    const hash_t *table = &self->participants.table;
    HASH_EACH (table, agent_participant_t, participant) {
        if (closed_sessions_have (closed, &participant->id.gtrid))
            participant->deadline_ms = earlier_ms (participant->deadline_ms, self->context->now_ms);
    }
}

/* --- other participants ------------------------------------------------------------------------------- */

/* Returns a roster of the request's branches.  A participant that refuses never calls the others, so it needs
 * none of their endpoints. */
static blob_t *s_roster_of (const msg_t *request)
{
    buffer_t text = {0};
    for (uint32_t i = 0; i < request->participant.n_branches; i++) {
        roster_entry_t entry = {.token = request->participant.branches[i].token};
        memcpy (entry.rm, request->participant.branches[i].rm, sizeof entry.rm);
        roster_add (&text, &entry);
    }
    return roster_finish (&text);
}

/* A terminator or the leader asks about a branch without a row.  The refusal is sent when its row is
 * committed, which makes the row of a later vote fail.
 *
 * The branch may also have ended, and its row may be deleted.  The terminator weighs that (terminate.c). */
static void s_refuse (three_phase_t *self, const branch_id_t *id, const msg_t *request)
{
    if (self->participants.n_refusals >= REFUSALS_MAX) {
        context_drop (self->context, request, "the log has not recorded too many earlier refusals");
        return;
    }

    blob_t *roster = s_roster_of (request);
    agent_participant_t *participant = participants_add (&self->participants, id, roster);
    blob_destroy (&roster);
    if (!participant) {
        context_drop (self->context, request, "the request does not name the participants");
        return;
    }

    row_state_t state = {.elected = NUMBER_FIRST, .outcome = VOTE_NO, .refused = true};
    participant_write (&self->participants, participant, PARTICIPANT_REFUSING, state, request);
    s_wake_later (self, participant);
}

static void s_terminate (three_phase_t *self, agent_participant_t *participant, const msg_t *request)
{
    uint64_t number = request->participant.number;
    if (number <= NUMBER_FIRST || !number_is_near (number, participant->row.elected)) {
        context_drop (self->context, request, "the terminator's number is not valid");
        return;
    }

    if (number > participant->highest)
        participant->highest = number;

    if (participant->final || number <= participant->row.elected) {
        s_send_state (&self->participants, participant, s_route_back (request), number);
        return;
    }

    row_state_t state = participant->row;
    state.elected = number;
    participant_write (&self->participants, participant, PARTICIPANT_GRANTING, state, request);
}

static void s_pre_decide (three_phase_t *self, agent_participant_t *participant, const msg_t *request)
{
    uint64_t number = request->participant.number;
    uint8_t kind = request->participant.vote;

    if (participant->final) {
        s_send_state (&self->participants, participant, s_route_back (request), number);
        return;
    }

    bool is_elected = number == participant->row.elected;
    bool is_repeated = participant->row.attempt == number && participant->row.kind == kind;
    if (!is_elected || is_repeated) {
        s_send_pre_decided (&self->participants, participant, request);
        return;
    }

    participant_write (&self->participants, participant, PARTICIPANT_ATTEMPTING,
                       (row_state_t){.elected = number, .attempt = number, .kind = kind}, request);
}

static void s_decided (three_phase_t *self, agent_participant_t *participant, const msg_t *message)
{
    if (participant->final && participant->final != message->participant.vote) {
        context_drop (self->context, message, "the participant has another outcome");
        return;
    }

    if (!participant->final)
        participant_set_final (participant, message->participant.vote == VOTE_YES);
    participant_conclude (&self->participants, participant);
}

/* Returns why the agent does not answer for this database, or NULL if it does. */
static const char *s_objection (const three_phase_t *self, uint8_t rm, const msg_t *request)
{
    const rm_facts_t *facts = &self->context->rms[rm];
    bool has_kind = request->participant.vote == VOTE_YES || request->participant.vote == VOTE_NO;
    if (request->type != MSG_TERMINATE && !has_kind)
        return "the request says neither commit nor abort";

    if (!facts->has_rows)
        return "the agent does not act for this database now";

    /* Another database has no row of the transaction, so its refusal would be false.  The leader names no
     * identity, because it asks only the agent that it has chosen. */
    if (request->epoch.round == 0 && request->participant.database != facts->database)
        return "the request is for another database of this name";
    return NULL;
}

void three_phase_request (three_phase_t *self, const branch_id_t *id, const msg_t *request)
{
    context_t *context = self->context;
    const char *objection = s_objection (self, id->rm, request);
    if (objection) {
        context_drop (context, request, objection);
        return;
    }

    agent_participant_t *participant = participants_find (&self->participants, id);
    if (!participant && request->type != MSG_DECIDED) {
        s_refuse (self, id, request);
        return;
    }

    if (!participant || !participant_has_row (participant)) {
        context_drop (context, request, "the branch has not voted");
        return;
    }

    participant_learn_peers (participant, request);
    if (request->type == MSG_DECIDED)
        s_decided (self, participant, request);
    else if (!participant->final && participant->write.what != PARTICIPANT_IDLE)
        context_drop (context, request, "the participant is writing an earlier answer");
    else if (request->type == MSG_TERMINATE)
        s_terminate (self, participant, request);
    else
        s_pre_decide (self, participant, request);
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
    inquiry->inquiry.read_only = participant_is_read_only (participant);
    inquiry->inquiry.only = participant->n_peers == 1;
}

static void s_participant_due (three_phase_t *self, agent_participant_t *participant)
{
    s_wake_later (self, participant);
    if (participant->write.what != PARTICIPANT_IDLE)
        return;

    if (participant->quorum.phase != QUORUM_NONE) {
        s_call_leader (self, participant); /* The log may know the outcome, or release the participant. */
        terminate_repeat (&self->participants, participant);
        return;
    }

    s_call_leader (self, participant);
    if (participant->final && !participant->row.outcome)
        participant_conclude (&self->participants, participant);
    else if (!participant->final && s_must_terminate (self, participant))
        terminate_begin (&self->participants, participant);
}

uint64_t three_phase_next_ms (const three_phase_t *self)
{
    return earlier_ms (heap_next_ms (&self->participants.timers), participants_next_ms (&self->participants));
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
    agent_participant_t *participant = participants_find (&self->participants, id);
    if (participant && participant->final)
        participant_conclude (&self->participants, participant);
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
    if (!participant)
        return "the coordinator; the agent has found no row of this participant";
    if (participant->row.refused)
        return "the coordinator; it has refused to vote";
    if (participant->quorum.phase != QUORUM_NONE)
        return "a majority of the participants that it asks";

    if (participant->row.kind != VOTE_NONE)
        return participant->row.kind == VOTE_YES ? "the outcome; it is pre-committed"
                                                 : "the outcome; it is pre-aborted";
    return "the coordinator, or a majority of its participants";
}
