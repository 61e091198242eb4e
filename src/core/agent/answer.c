/*
 * The answers of a member of a three-phase commit to whoever terminates it.
 *
 * Asked before it voted it refuses, for good: the journal has the refusal
 * before it is said, so that no later incarnation votes either.  It refuses
 * only what began under this very journal.  Of anything older an earlier
 * journal, which was lost, may have held a yes-vote: it abstains.
 */
#include <string.h>

#include "base/check.h"
#include "core/agent/member.h"

enum { REFUSALS_MAX = 4096 /* that are not on record at the group yet; with more it abstains */ };

static msg_t *s_reply (agent_t *self, const msg_t *question, msg_type_t type)
{
    bool leader = question->epoch.round != 0;
    msg_t *reply = update_message (self->update, type, leader ? ROUTE_LEADER : question->route);
    reply->gtrid = question->gtrid;
    reply->token = question->token;
    reply->member.number = question->member.number;
    reply->member.journal = self->kept;
    memcpy (reply->rm, question->rm, sizeof reply->rm);
    if (leader)
        reply->epoch = self->epoch;
    return reply;
}

static void s_say_final (agent_t *self, const msg_t *question, uint8_t final)
{
    msg_t *reply = s_reply (self, question, MSG_MEMBER_STATE);
    reply->member.final = true;
    reply->member.vote = final;
}

void agent_member_refused (agent_t *self, agent_member_t *member)
{
    INVARIANT (member->refused && !member->final);
    member->final = VOTE_NO;
    member->tries = 0;
    heap_set (&self->member_timers, &member->timer, self->now_ms + 1);
    msg_t *reply = agent_member_message (self, member, MSG_MEMBER_STATE, member->route);
    reply->member.number = member->next_elected;
    reply->member.final = true;
    reply->member.vote = VOTE_NO;
}

/* Asked before it voted: it never will. */
static void s_refuse_to_vote (agent_t *self, const msg_t *question, uint8_t rm, agent_member_t *member)
{
    if (question->member.vote == VOTE_YES)
        return; /* who asks is pre-committed, so all had voted: what is missing here had ended */
    branch_t *branch = agent_branch_find (self, &question->gtrid, rm, question->token);
    if (branch && branch->state == BRANCH_LOOKING)
        agent_branch_undo (branch);
    else if (branch && (branch->state == BRANCH_ACTIVE || branch->state == BRANCH_PREPARING)) {
        agent_roll_back (self, branch);
        branch = agent_branch_find (self, &question->gtrid, rm, question->token);
        member = agent_member (self, &question->gtrid, rm, question->token); /* it goes with its branch */
    }
    bool over = !branch || branch->state == BRANCH_ROLLING_BACK || branch->state == BRANCH_ROLLED_BACK;
    if (!over || !agent_token_is_own (self, question->token) || self->n_refusals >= REFUSALS_MAX)
        return;
    if (!member)
        member =
            agent_member_named (self, question, question->member.branches, question->member.n_branches, rm);
    if (!member) {
        agent_drop (self, question, "its members are not named");
        return;
    }
    member->route = question->epoch.round ? ROUTE_LEADER : question->route;
    agent_member_write (self, member, MEMBER_REFUSING, question->member.number, 0, VOTE_NONE);
}

void agent_member_terminate (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_TERMINATE);
    int rm = agent_rm_index (self, message->rm);
    if (rm < 0 || !self->rms[rm].ready || message->member.number <= NUMBER_FIRST ||
        message->member.number > NUMBER_MAX)
        return;
    agent_member_t *member = agent_member (self, &message->gtrid, (uint8_t) rm, message->token);
    if (member && member->final) {
        s_say_final (self, message, member->final);
        return;
    }
    if (!number_is_near (message->member.number, member ? member->elected : 0))
        return;
    if (!member || (!member->voted && !member->writing)) {
        s_refuse_to_vote (self, message, (uint8_t) rm, member);
        return;
    }
    if (member->writing || member->abstains)
        return;
    if (message->member.number > member->highest)
        member->highest = message->member.number;
    if (message->member.number > member->elected) {
        member->route = message->epoch.round ? ROUTE_LEADER : message->route;
        agent_member_write (self, member, MEMBER_GRANTING, message->member.number, member->attempt,
                            member->kind);
        return;
    }
    msg_t *reply = s_reply (self, message, MSG_MEMBER_STATE);
    reply->member.elected = member->elected;
    reply->member.attempt = member->attempt;
    reply->member.vote = member->kind;
}

void agent_member_pre_decide (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_PRE_DECIDE);
    int rm = agent_rm_index (self, message->rm);
    agent_member_t *member =
        rm < 0 ? NULL : agent_member (self, &message->gtrid, (uint8_t) rm, message->token);
    if (!member || !member->voted || !self->rms[rm].ready ||
        (message->member.vote != VOTE_YES && message->member.vote != VOTE_NO))
        return;
    if (member->final) {
        s_say_final (self, message, member->final);
        return;
    }
    if (member->writing || member->abstains)
        return;
    bool granted = message->member.number == member->elected;
    if (granted && (member->attempt != message->member.number || member->kind != message->member.vote)) {
        member->route = message->epoch.round ? ROUTE_LEADER : message->route;
        agent_member_write (self, member, MEMBER_ATTEMPTING, member->elected, message->member.number,
                            message->member.vote);
        return;
    }
    msg_t *reply = s_reply (self, message, MSG_PRE_DECIDED);
    reply->member.elected = granted ? message->member.number : member->elected;
    reply->member.vote = message->member.vote;
}

void agent_member_told (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_DECIDED);
    hash_node_t *node = hash_first (&self->members, gtrid_hash (&message->gtrid));
    int rm = agent_rm_index (self, message->rm);
    if (message->member.vote != VOTE_YES && message->member.vote != VOTE_NO)
        return;
    for (; node; node = hash_next (node)) {
        agent_member_t *member = CONTAINER (node, agent_member_t, node);
        if (!gtrid_equal (&member->gtrid, &message->gtrid) || member->rm != rm ||
            member->token != message->token || !self->rms[rm].ready)
            continue;
        if (message->member.vote == VOTE_YES && !member->voted)
            agent_drop (self, message, "a commit of a member that never voted");
        else
            agent_member_decided (self, member, message->member.vote == VOTE_YES);
        return;
    }
}
