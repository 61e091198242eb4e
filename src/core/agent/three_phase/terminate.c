#include "core/agent/three_phase/terminate.h"

#include <string.h>

#include "base/check.h"

enum {
    RETRY_MS = 100, /* the pause before a request is repeated, which doubles */
    RETRY_MOST_MS = 5000,
    YIELD_TRIES = 2,  /* after yielding, the pause is as long as after so many tries */
    ATTEMPT_TRIES = 4 /* then the terminator begins a new election */
};

/* The group is asked again although it has answered, because its leader passes the question on. */
#define GROUP_BIT UINT64_C (1)

/* Sends a request to every other member whose bit in `done` is not set. */
static void s_tell (members_t *members, const agent_member_t *member, msg_type_t type, uint64_t done,
                    uint8_t vote)
{
    for (uint32_t place = 0; place <= member->n_peers; place++) {
        if (place == member->place || done & UINT64_C (1) << place)
            continue;
        const branch_ref_t *peer = place > 0 ? &member->peers[place - 1] : NULL;
        uint64_t route =
            peer ? peers_route (&members->peers, peer->endpoint, members->context->now_ms) : ROUTE_LEADER;
        if (peer && route == 0)
            continue;
        msg_t *message = member_message (members, &member->id, type, route);
        message->member.number = member->quorum.number;
        message->member.vote = vote;
        if (peer) {
            memcpy (message->rm, peer->rm, sizeof message->rm);
            message->token = peer->token;
        }
        member_list_peers (members, member, message);
    }
}

/* The pause is random, so that one of two terminators is done before the other tries again. */
static void s_wait (members_t *members, agent_member_t *member)
{
    context_t *context = members->context;
    uint64_t wait_ms =
        earlier_ms ((uint64_t) RETRY_MS << (member->tries < 8 ? member->tries : 8), RETRY_MOST_MS);
    member->tries++;
    heap_set (&members->timers, &member->timer,
              context->now_ms + wait_ms + context_draw (context) % (wait_ms + 1));
}

void terminate_yield (members_t *members, agent_member_t *member)
{
    member->quorum.phase = QUORUM_NONE;
    if (member->tries < YIELD_TRIES)
        member->tries = YIELD_TRIES;
    s_wait (members, member);
}

void terminate_begin (members_t *members, agent_member_t *member)
{
    promise_t promise = member->promise;
    promise.elected =
        number_above (promise.elected > member->highest ? promise.elected : member->highest, member->place);
    member->highest = promise.elected;
    member->quorum.phase = QUORUM_NONE;
    member->tries = 0;
    members->context->terminations++;
    member_write (members, member, MEMBER_GRANTING, promise);
    member->write.is_own = true;
}

static void s_attempt (members_t *members, agent_member_t *member)
{
    if (member->write.what != MEMBER_IDLE || member->promise.elected != member->quorum.number)
        return; /* The member is granting another terminator's number. */
    INVARIANT (quorum_is_elected (&member->quorum));
    uint64_t number = member->quorum.number;
    uint8_t kind = quorum_choice (&member->quorum);
    quorum_attempt (&member->quorum, number, kind, member->n_peers);
    member_write (members, member, MEMBER_ATTEMPTING,
                  (promise_t){.elected = number, .attempt = number, .kind = kind});
    member->write.is_own = true;
}

static void s_decide (members_t *members, agent_member_t *member, uint8_t kind)
{
    s_tell (members, member, MSG_DECIDED, 0, kind);
    member_set_final (members, member, kind == VOTE_YES);
    member_end_branch (members, member);
    s_wait (members, member);
}

static void s_accepted (members_t *members, agent_member_t *member, uint32_t place)
{
    quorum_acked (&member->quorum, place);
    if (quorum_is_decided (&member->quorum))
        s_decide (members, member, member->quorum.kind);
}

void terminate_durable (members_t *members, agent_member_t *member, member_writing_t what)
{
    const promise_t *promise = &member->promise;
    INVARIANT (!member->final);
    if (what == MEMBER_GRANTING) {
        quorum_elect (&member->quorum, promise->elected, member->n_peers);
        quorum_heard (&member->quorum, member->place, promise->attempt, promise->kind);
        s_tell (members, member, MSG_TERMINATE, 0, promise->kind);
        s_wait (members, member);
        return;
    }
    if (member->quorum.phase != QUORUM_ATTEMPTING)
        return; /* The terminator has yielded meanwhile. */
    INVARIANT (promise->attempt == member->quorum.number && promise->kind == member->quorum.kind);
    member->tries = 0;
    s_tell (members, member, MSG_PRE_DECIDE, 0, promise->kind);
    s_wait (members, member);
    s_accepted (members, member, member->place);
}

void terminate_repeat (members_t *members, agent_member_t *member)
{
    const quorum_t *quorum = &member->quorum;
    ASSERT (quorum->phase != QUORUM_NONE && member->write.what == MEMBER_IDLE);
    s_wait (members, member);
    if (quorum->phase == QUORUM_ELECTING && quorum_is_elected (quorum))
        s_attempt (members, member);
    else if (quorum->phase == QUORUM_ELECTING)
        s_tell (members, member, MSG_TERMINATE, quorum->heard & ~GROUP_BIT, member->promise.kind);
    else if (member->tries <= ATTEMPT_TRIES)
        s_tell (members, member, MSG_PRE_DECIDE, quorum->acked, quorum->kind);
    else /* A branch that has never voted ignores an attempt, but answers an election with its refusal. */
        terminate_begin (members, member);
}

/* Returns the place of the member that has sent the answer, or -1. */
static int s_place_of_sender (const agent_member_t *member, const msg_t *answer)
{
    if (answer->rm[0] == '\0')
        return 0;
    for (uint32_t i = 0; i < member->n_peers; i++)
        if (member->peers[i].token == answer->token && strcmp (member->peers[i].rm, answer->rm) == 0)
            return (int) i + 1;
    return -1;
}

static void s_take_answer (members_t *members, agent_member_t *member, uint32_t place, const msg_t *answer)
{
    quorum_t *quorum = &member->quorum;
    uint8_t vote = answer->member.vote;
    member_learn_peers (member, answer);
    if (answer->type == MSG_MEMBER_STATE && answer->member.final) {
        if (vote == VOTE_YES || vote == VOTE_NO)
            s_decide (members, member, vote);
        return;
    }
    if (answer->member.elected > quorum->number) {
        if (answer->member.elected > member->highest &&
            number_is_near (answer->member.elected, member->highest))
            member->highest = answer->member.elected;
        terminate_yield (members, member);
        return;
    }
    if (answer->member.elected < quorum->number)
        return; /* The sender has not elected this terminator yet. */

    if (answer->type == MSG_MEMBER_STATE && quorum->phase == QUORUM_ELECTING) {
        quorum_heard (quorum, place, answer->member.attempt, vote);
        if (quorum_is_elected (quorum))
            s_attempt (members, member);
    } else if (answer->type == MSG_PRE_DECIDED && quorum->phase == QUORUM_ATTEMPTING && vote == quorum->kind)
        s_accepted (members, member, place);
}

void terminate_answer (members_t *members, const msg_t *answer)
{
    ASSERT (answer->type == MSG_MEMBER_STATE || answer->type == MSG_PRE_DECIDED);
    for (agent_member_t *member = NULL;
         (member = members_next_of (members, &answer->gtrid, member)) != NULL;) {
        if (member->quorum.phase == QUORUM_NONE || member->quorum.number != answer->member.number)
            continue;
        int place = s_place_of_sender (member, answer);
        if (place >= 0)
            s_take_answer (members, member, (uint32_t) place, answer);
        return;
    }
}
