/*
 * An agent as the terminator of a three-phase commit, for one of its branches.
 *
 * It draws a number above all it knows, grants it to itself (forced) before
 * anybody else hears of it, and asks the other members, the group among them.
 * With the states of a majority it attempts one thing; once a majority took
 * that, it tells everybody, and only then ends its own branch.
 */
#include <string.h>

#include "base/check.h"
#include "core/agent/member.h"

enum { RETRY_MS = 100, RETRY_MAX_MS = 5000, ATTEMPT_TRIES = 4 };

bool agent_terminate_is_due (const agent_t *self, const branch_t *branch)
{
    const agent_member_t *member = agent_member (self, &branch->gtrid, branch->rm, branch->token);
    uint64_t heard_ms = self->welcomed_ms > branch->began_ms ? self->welcomed_ms : branch->began_ms;
    if (self->started_ms > heard_ms)
        heard_ms = self->started_ms;
    if (!member || !member->voted || member->abstains || member->final || !member->place ||
        member->quorum.phase != QUORUM_NONE)
        return false;
    if (branch->orphaned && self->now_ms >= branch->since_ms + self->config.terminate_ms)
        return true; /* its leader had no time to end it, and the next one may know nothing of it */
    return self->now_ms >= heard_ms + self->config.terminate_ms ||
           self->now_ms >= branch->began_ms + branch->timeout_ms + self->config.terminate_ms;
}

/* To every member but this one for which bit i of done is not set. */
static void s_tell (agent_t *self, agent_member_t *member, msg_type_t type, uint64_t done, uint8_t vote)
{
    for (uint32_t i = 0; i <= member->n_peers; i++) {
        if (i == member->place || done & UINT64_C (1) << i)
            continue;
        uint64_t route = i == 0 ? ROUTE_LEADER : agent_peer_route (self, member->peers[i - 1].endpoint);
        if (i > 0 && !route)
            continue; /* nobody knew its agent */
        msg_t *message = agent_member_message (self, member, type, route);
        message->member.number = member->quorum.number;
        message->member.vote = vote;
        if (i > 0) {
            memcpy (message->rm, member->peers[i - 1].rm, sizeof message->rm);
            message->token = member->peers[i - 1].token;
        }
        if (type == MSG_TERMINATE || type == MSG_DECIDED)
            agent_member_list (self, member, message);
    }
}

static void s_wait (agent_t *self, agent_member_t *member)
{
    uint64_t wait = (uint64_t) RETRY_MS << (member->tries < 8 ? member->tries : 8);
    wait = wait < RETRY_MAX_MS ? wait : RETRY_MAX_MS;
    member->tries++;
    /* Drawn, so that of two terminators one is done before the other tries again. */
    wait += random_next (&self->random) % (wait + 1);
    heap_set (&self->member_timers, &member->timer, self->now_ms + wait);
}

void agent_terminate_later (agent_t *self, agent_member_t *member)
{
    member->tries = member->tries < 2 ? 2 : member->tries;
    s_wait (self, member);
}

void agent_terminate (agent_t *self, agent_member_t *member)
{
    if (member->writing || member->final || member->abstains)
        return;
    uint64_t highest = member->highest > member->elected ? member->highest : member->elected;
    member->highest = number_above (highest, member->place);
    member->own = true;
    member->tries = 0;
    self->terminations++;
    agent_member_write (self, member, MEMBER_GRANTING, member->highest, member->attempt, member->kind);
}

void agent_terminate_granted (agent_t *self, agent_member_t *member)
{
    INVARIANT (!member->final && !member->abstains && member->place > 0);
    quorum_elect (&member->quorum, member->elected, member->n_peers);
    quorum_heard (&member->quorum, member->place, member->attempt, member->kind);
    s_tell (self, member, MSG_TERMINATE, 0, member->kind);
    s_wait (self, member);
}

static void s_attempt (agent_t *self, agent_member_t *member)
{
    if (member->writing || member->elected != member->quorum.number)
        return;
    INVARIANT (member->voted && quorum_is_elected (&member->quorum));
    uint8_t kind = quorum_choice (&member->quorum);
    quorum_attempt (&member->quorum, member->elected, kind, member->n_peers);
    member->own = true;
    agent_member_write (self, member, MEMBER_ATTEMPTING, member->elected, member->elected, kind);
}

static void s_decide (agent_t *self, agent_member_t *member, uint8_t kind)
{
    /* First everybody is told, then it is done here. */
    s_tell (self, member, MSG_DECIDED, 0, kind);
    agent_member_decided (self, member, kind == VOTE_YES);
}

static void s_acked (agent_t *self, agent_member_t *member, uint32_t place)
{
    quorum_acked (&member->quorum, place);
    if (quorum_is_decided (&member->quorum))
        s_decide (self, member, member->quorum.kind);
}

void agent_terminate_attempted (agent_t *self, agent_member_t *member)
{
    if (member->quorum.phase != QUORUM_ATTEMPTING || member->attempt != member->quorum.number)
        return;
    INVARIANT (member->kind == member->quorum.kind && !member->final);
    member->tries = 0;
    s_tell (self, member, MSG_PRE_DECIDE, 0, member->quorum.kind);
    s_acked (self, member, member->place);
    if (!member->final)
        s_wait (self, member);
}

void agent_terminate_timer (agent_t *self, agent_member_t *member)
{
    switch (member->quorum.phase) {
    case QUORUM_NONE:
        if (member->writing || member->abstains || !member->highest || !member->place)
            s_wait (self, member);
        else
            agent_terminate (self, member);
        return;
    case QUORUM_ELECTING:
        if (quorum_is_elected (&member->quorum))
            s_attempt (self, member);
        else
            s_tell (self, member, MSG_TERMINATE, member->quorum.heard, member->kind);
        break;
    default:
        /* An agent that was started anew has nothing to attempt for a branch that never voted; asked as a
         * member it refuses. */
        if (member->tries >= ATTEMPT_TRIES && !member->writing) {
            member->quorum.phase = QUORUM_NONE;
            agent_terminate (self, member);
            return;
        }
        if (member->attempt == member->quorum.number)
            s_tell (self, member, MSG_PRE_DECIDE, member->quorum.acked, member->quorum.kind);
    }
    s_wait (self, member);
}

/* The member here that drew the number, and the place of the one that answers. */
static agent_member_t *s_asker (const agent_t *self, const msg_t *message, uint32_t *place)
{
    hash_node_t *node = hash_first (&self->members, gtrid_hash (&message->gtrid));
    for (; node; node = hash_next (node)) {
        agent_member_t *member = CONTAINER (node, agent_member_t, node);
        if (!gtrid_equal (&member->gtrid, &message->gtrid) || member->final ||
            member->quorum.phase == QUORUM_NONE || member->quorum.number != message->member.number)
            continue;
        for (*place = 0; *place <= member->n_peers; (*place)++)
            if (*place == 0 ? message->rm[0] == '\0'
                            : strcmp (member->peers[*place - 1].rm, message->rm) == 0 &&
                                  member->peers[*place - 1].token == message->token)
                return member;
    }
    return NULL;
}

/* Somebody else was elected there: another number, after a while. */
static void s_overtaken (agent_t *self, agent_member_t *member, uint64_t number)
{
    if (number > member->highest && number_is_near (number, member->highest))
        member->highest = number;
    member->quorum.phase = QUORUM_NONE;
    agent_terminate_later (self, member);
}

void agent_terminate_state (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_MEMBER_STATE);
    uint32_t place;
    agent_member_t *member = s_asker (self, message, &place);
    if (!member)
        return;
    if (message->member.final) {
        if (message->member.vote == VOTE_YES || message->member.vote == VOTE_NO)
            s_decide (self, member, message->member.vote);
    } else if (message->member.elected > message->member.number)
        s_overtaken (self, member, message->member.elected);
    else if (message->member.elected == message->member.number && member->quorum.phase == QUORUM_ELECTING) {
        quorum_heard (&member->quorum, place, message->member.attempt, message->member.vote);
        if (quorum_is_elected (&member->quorum))
            s_attempt (self, member);
    }
}

void agent_terminate_acked (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_PRE_DECIDED);
    uint32_t place;
    agent_member_t *member = s_asker (self, message, &place);
    if (!member || member->quorum.phase != QUORUM_ATTEMPTING)
        return;
    if (message->member.elected > message->member.number)
        s_overtaken (self, member, message->member.elected);
    else if (message->member.elected == message->member.number && message->member.vote == member->quorum.kind)
        s_acked (self, member, place);
}
