/*
 * Three-phase commit (E3PC, see common/quorum.h), as far as an agent does it
 * otherwise than in two-phase commit.
 *
 * A branch has voted when its journal says so, and is a member of its
 * transaction from then on: member.c has its state, answer.c its answers to
 * others, terminate.c what it does when nobody ends the transaction.
 */
#include <string.h>

#include "core/agent/member.h"

static const char *s_refuses (const msg_t *first)
{
    return first->exec.enlist ? "no connection is enlisted in a three-phase commit" : NULL;
}

/* --- the vote ---------------------------------------------------------------------------- */

/* Its answer does not depend on the branch any more: it is final, or all that is left of a branch that wrote
 * nothing. */
static bool s_answers (agent_t *self, const msg_t *prepare, uint8_t rm, branch_t *branch)
{
    const agent_member_t *member = agent_member (self, &prepare->gtrid, rm, prepare->token);
    if (!member || (!member->final && (branch || !member->voted || !member->read_only)))
        return false;
    if (member->final) {
        msg_t *reply = agent_member_message (self, member, MSG_MEMBER_STATE, ROUTE_LEADER);
        reply->member.final = true;
        reply->member.vote = member->final;
    } else {
        msg_t *reply = agent_member_message (self, member, MSG_VOTE, ROUTE_LEADER);
        reply->vote.vote = VOTE_YES;
        reply->vote.cast = member->epoch;
    }
    return true;
}

/* The members are named by the leader's prepare only. */
static bool s_take_participants (agent_t *self, branch_t *branch, const msg_t *prepare)
{
    return branch->state != BRANCH_ACTIVE || agent_member_add (self, prepare, branch->rm);
}

/* The yes-vote of a member: once its journal has it.  There are no read-only votes: whoever wrote nothing is
 * a member like the others. */
static void s_vote_yes (agent_t *self, branch_t *branch)
{
    agent_member_t *member = agent_member (self, &branch->gtrid, branch->rm, branch->token);
    if (!member || !member->voted) {
        branch->asked = true;
        if (member)
            agent_member_vote (self, member, branch);
        return;
    }
    if (!member->abstains)
        agent_say_of (self, branch, member->refused ? VOTE_NO : VOTE_YES)->vote.cast = member->epoch;
}

static void s_vote (agent_t *self, branch_t *branch)
{
    if (branch->state == BRANCH_PREPARED || branch->state == BRANCH_READ_ONLY)
        s_vote_yes (self, branch);
    else if (branch->state == BRANCH_ROLLING_BACK || branch->state == BRANCH_ROLLED_BACK)
        agent_say_of (self, branch, branch->fate == FATE_NEVER ? VOTE_NO : VOTE_NO_NOT_FINAL);
}

/* --- branches that a scan has found ---------------------------------------------------------- */

void agent_judge (agent_t *self, branch_t *branch)
{
    if (branch->doubt != DOUBT_UNJUDGED || !agent_knows_members (self))
        return;
    branch->doubt = branch->origin == ORIGIN_FOUND_OLDER ? DOUBT_RECORDED : DOUBT_PLAIN;
    if (branch->state != BRANCH_PREPARED)
        return;
    branch->doubt = (uint8_t) agent_member_found (self, branch);
    if (branch->doubt == DOUBT_UNVOTED)
        agent_inquire (self, branch);
}

/* What a member said is forgotten when End is on record, and no sooner. */
static bool s_is_over (const agent_t *self, const msg_t *commit, uint8_t rm)
{
    return agent_token_is_own (self, commit->token) &&
           !agent_member (self, &commit->gtrid, rm, commit->token);
}

/* --- the other members ------------------------------------------------------------------------ */

static void s_ask_others (agent_t *self, branch_t *branch)
{
    if (agent_terminate_is_due (self, branch))
        agent_terminate (self, agent_member (self, &branch->gtrid, branch->rm, branch->token));
}

static int s_from_other (agent_t *self, const msg_t *message)
{
    if (message->epoch.round && !agent_obeys (self, message))
        return TXC_OK; /* the group speaks through its leader only */
    if (!agent_knows_members (self))
        return TXC_OK; /* they ask again */
    switch (message->type) {
    case MSG_TERMINATE:
        agent_member_terminate (self, message);
        break;
    case MSG_PRE_DECIDE:
        agent_member_pre_decide (self, message);
        break;
    case MSG_DECIDED:
        agent_member_told (self, message);
        break;
    case MSG_MEMBER_STATE:
        agent_terminate_state (self, message);
        break;
    case MSG_PRE_DECIDED:
        agent_terminate_acked (self, message);
        break;
    default:
        return TXC_EPROTO;
    }
    return TXC_OK;
}

const agent_protocol_t agent_three_phase = {
    .journals_votes = true,
    .refuses = s_refuses,
    .token = agent_journal_token,
    .answers = s_answers,
    .take_participants = s_take_participants,
    .vote = s_vote,
    .is_over = s_is_over,
    .ask_others = s_ask_others,
    .from_other = s_from_other,
};
