/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/three_phase/terminate.h"

#include <string.h>

#include "base/check.h"
#include "core/protocol/roster.h"

enum {
    RETRY_MS = 100, /* the pause before a request is repeated, which doubles */
    RETRY_MOST_MS = 5000,
    YIELD_TRIES = 2,  /* after yielding, the pause is as long as after so many tries */
    ATTEMPT_TRIES = 4 /* then the terminator begins a new election */
};

/* The coordinator group takes part like a branch, and has the first index. */
enum { GROUP_INDEX = 0 };

/* One request of a terminator to the other participants. */
typedef struct request {
    participants_t *participants;
    const agent_participant_t *participant;
    msg_type_t type;
    uint8_t vote;
} request_t;

static msg_t *s_send (const request_t *request, uint64_t route)
{
    const agent_participant_t *participant = request->participant;
    msg_t *message = participant_message (request->participants, &participant->id, request->type, route);
    message->participant.number = participant->quorum.number;
    message->participant.vote = request->vote;
    participant_list_peers (request->participants, participant, message);
    return message;
}

static void s_send_to_agent (const request_t *request, const roster_entry_t *peer, const char *endpoint)
{
    participants_t *participants = request->participants;
    uint64_t route = peers_route (&participants->peers, endpoint, participants->context->now_ms);
    if (route == 0)
        return;

    msg_t *message = s_send (request, route);
    memcpy (message->rm, peer->rm, sizeof message->rm);
    message->token = peer->token;
    message->participant.database = peer->database;
}

static bool s_lists_endpoint (const roster_entry_t *entry, const char *endpoint)
{
    for (uint32_t i = 0; i < entry->n_endpoints; i++)
        if (strcmp (entry->endpoints[i], endpoint) == 0)
            return true;
    return false;
}

static bool s_has_bit (uint64_t set, uint32_t index)
{
    return (set & UINT64_C (1) << index) != 0;
}

/* Sends a request to every other participant whose bit in `done` is not set.  Any agent of a database may
 * hold its lock by now, so all of them get the request.  The roster lists only the agents that the leader
 * knew at the prepare.  This agent may serve another participant's database although it is not listed there,
 * so it then also sends to itself. */
static void s_tell (participants_t *participants, const agent_participant_t *participant, msg_type_t type,
                    uint64_t done, uint8_t vote)
{
    const context_t *context = participants->context;
    const request_t request = {participants, participant, type, vote};
    if (!s_has_bit (done, GROUP_INDEX))
        s_send (&request, ROUTE_LEADER);

    roster_entry_t peer = {.token = 0};
    size_t at = 0;

    for (uint32_t index = 1; roster_next (participant->roster, &at, &peer); index++) {
        if (index == participant->index || s_has_bit (done, index))
            continue;

        for (uint32_t i = 0; i < peer.n_endpoints; i++)
            s_send_to_agent (&request, &peer, peer.endpoints[i]);
        uint8_t rm;
        if (!s_lists_endpoint (&peer, context->config.endpoint) && context_find_rm (context, peer.rm, &rm))
            s_send_to_agent (&request, &peer, context->config.endpoint);
    }
}

/* The pause is random, so that one of two terminators is done before the other tries again. */
static void s_wait (participants_t *participants, agent_participant_t *participant)
{
    context_t *context = participants->context;
    uint32_t doublings = participant->tries < 8 ? participant->tries : 8;
    uint64_t wait_ms = earlier_ms ((uint64_t) RETRY_MS << doublings, RETRY_MOST_MS);
    participant->tries++;
    heap_set (&participants->timers, &participant->timer,
              context->now_ms + wait_ms + context_draw (context) % (wait_ms + 1));
}

void terminate_yield (participants_t *participants, agent_participant_t *participant)
{
    participant->quorum.phase = QUORUM_NONE;
    if (participant->tries < YIELD_TRIES)
        participant->tries = YIELD_TRIES;
    s_wait (participants, participant);
}

void terminate_begin (participants_t *participants, agent_participant_t *participant)
{
    row_state_t state = participant->row;
    uint64_t highest = state.elected > participant->highest ? state.elected : participant->highest;
    state.elected = participant->highest = number_above (highest, participant->index);

    participant->quorum.phase = QUORUM_NONE;
    participant->tries = 0;
    participants->context->terminations++;
    participant_write (participants, participant, PARTICIPANT_GRANTING, state, NULL);
}

static void s_attempt (participants_t *participants, agent_participant_t *participant)
{
    if (participant->write.what != PARTICIPANT_IDLE || participant->row.elected != participant->quorum.number)
        return; /* The participant is granting another terminator's number. */

    INVARIANT (quorum_is_elected (&participant->quorum));
    uint64_t number = participant->quorum.number;
    uint8_t kind = quorum_choice (&participant->quorum);
    quorum_attempt (&participant->quorum, number, kind, participant->n_peers);

    participant_write (participants, participant, PARTICIPANT_ATTEMPTING,
                       (row_state_t){.elected = number, .attempt = number, .kind = kind}, NULL);
}

static void s_decide (participants_t *participants, agent_participant_t *participant, uint8_t kind)
{
    s_tell (participants, participant, MSG_DECIDED, 0, kind);
    participant_set_final (participant, kind == VOTE_YES);
    participant_conclude (participants, participant);
    s_wait (participants, participant);
}

static void s_accepted (participants_t *participants, agent_participant_t *participant, uint32_t index)
{
    quorum_acked (&participant->quorum, index);
    if (quorum_is_decided (&participant->quorum))
        s_decide (participants, participant, participant->quorum.kind);
}

void terminate_durable (participants_t *participants, agent_participant_t *participant,
                        participant_writing_t what)
{
    const row_state_t *row = &participant->row;
    INVARIANT (!participant->final);

    if (what == PARTICIPANT_GRANTING) {
        quorum_elect (&participant->quorum, row->elected, participant->n_peers);
        quorum_heard (&participant->quorum, participant->index, row->attempt, row->kind);
        s_tell (participants, participant, MSG_TERMINATE, 0, row->kind);
        s_wait (participants, participant);
        return;
    }

    if (participant->quorum.phase != QUORUM_ATTEMPTING)
        return; /* The terminator has yielded meanwhile. */

    INVARIANT (row->attempt == participant->quorum.number && row->kind == participant->quorum.kind);
    participant->tries = 0;
    s_tell (participants, participant, MSG_PRE_DECIDE, 0, row->kind);
    s_wait (participants, participant);

    s_accepted (participants, participant, participant->index);
}

void terminate_repeat (participants_t *participants, agent_participant_t *participant)
{
    const quorum_t *quorum = &participant->quorum;
    ASSERT (quorum->phase != QUORUM_NONE && participant->write.what == PARTICIPANT_IDLE);

    s_wait (participants, participant);
    if (quorum->phase == QUORUM_ELECTING && quorum_is_elected (quorum))
        s_attempt (participants, participant);
    else if (quorum->phase == QUORUM_ELECTING)
        s_tell (participants, participant, MSG_TERMINATE, quorum->heard, participant->row.kind);
    else if (participant->tries <= ATTEMPT_TRIES)
        s_tell (participants, participant, MSG_PRE_DECIDE, quorum->acked, quorum->kind);
    else /* A participant that has missed the election refuses the attempt. */
        terminate_begin (participants, participant);
}

/* Returns the index of the participant that has sent the answer, or -1. */
static int s_index_of_sender (const agent_participant_t *participant, const msg_t *answer)
{
    if (answer->rm[0] == '\0')
        return GROUP_INDEX;
    for (uint32_t i = 0; i < participant->n_peers; i++)
        if (participant->peers[i].token == answer->token &&
            strcmp (participant->peers[i].rm, answer->rm) == 0)
            return (int) i + 1;
    return -1;
}

/* A database also refuses after it has ended a commit and deleted the row.  The terminator's branch can then
 * be prepared only because a failover or a restore has lost its commit.  A pre-committed terminator knows
 * that all have voted, so it needs the log's word that there was no commit. */
static bool s_believes_refusal (const agent_participant_t *participant)
{
    if (participant->log_answer == LOG_SILENT)
        return participant->row.kind != VOTE_YES;
    return participant->log_answer == LOG_HAS_NO_COMMIT;
}

static void s_take_answer (participants_t *participants, agent_participant_t *participant, uint32_t index,
                           const msg_t *answer)
{
    quorum_t *quorum = &participant->quorum;
    uint8_t vote = answer->participant.vote;
    participant_learn_peers (participant, answer);

    if (answer->type == MSG_PARTICIPANT_STATE && answer->participant.final) {
        bool counts = !answer->participant.is_refusal || s_believes_refusal (participant);
        if (counts && (vote == VOTE_YES || vote == VOTE_NO))
            s_decide (participants, participant, vote);
        return;
    }

    /* The sender has elected a terminator with a higher number. */
    uint64_t elected = answer->participant.elected;
    if (elected > quorum->number) {
        if (elected > participant->highest && number_is_near (elected, participant->highest))
            participant->highest = elected;
        terminate_yield (participants, participant);
        return;
    }

    if (elected < quorum->number)
        return; /* The sender has not elected this terminator yet. */

    if (answer->type == MSG_PARTICIPANT_STATE && quorum->phase == QUORUM_ELECTING) {
        quorum_heard (quorum, index, answer->participant.attempt, vote);
        if (quorum_is_elected (quorum))
            s_attempt (participants, participant);
    } else if (answer->type == MSG_PRE_DECIDED && quorum->phase == QUORUM_ATTEMPTING && vote == quorum->kind)
        s_accepted (participants, participant, index);
}

void terminate_answer (participants_t *participants, const msg_t *answer)
{
    ASSERT (answer->type == MSG_PARTICIPANT_STATE || answer->type == MSG_PRE_DECIDED);
    for (agent_participant_t *participant = NULL;
         (participant = participants_next_of (participants, &answer->gtrid, participant)) != NULL;) {
        if (participant->quorum.phase == QUORUM_NONE ||
            participant->quorum.number != answer->participant.number)
            continue;

        int index = s_index_of_sender (participant, answer);
        if (index >= 0)
            s_take_answer (participants, participant, (uint32_t) index, answer);
        return;
    }
}
