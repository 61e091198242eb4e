/*
 * A branch in doubt: what became of its transaction?  The leader is asked, then
 * the other participants; an operator may say it.  And what is known of a
 * branch that has ended is kept until nobody can ask for it.
 */
#include <string.h>

#include "base/check.h"
#include "core/agent/member.h"

enum { INQUIRY_MAX_MS = 30000 };

/* A three-phase commit can only have committed it with the group: it has no other members, or it has not
 * voted. */
static bool s_is_only (const agent_t *self, const branch_t *branch)
{
    if (branch->state == BRANCH_ACTIVE)
        return true;
    const agent_member_t *member = agent_member (self, &branch->gtrid, branch->rm, branch->token);
    return member && !member->abstains && member->n_peers == 1;
}

static bool s_is_young (const agent_t *self, const branch_t *branch)
{
    return branch->origin == ORIGIN_BEGUN && epoch_compare (branch->began_epoch, self->epoch) == 0;
}

void agent_ask_leader (agent_t *self, branch_t *branch)
{
    if (!self->registered)
        return;
    self->inquiries++;
    msg_t *message = agent_branch_message (self, branch, MSG_INQUIRY, 0);
    message->inquiry.age_ms = self->now_ms - branch->began_ms;
    message->inquiry.timeout_ms = (uint32_t) branch->timeout_ms;
    message->inquiry.read_only = branch->vote == VOTE_READ_ONLY;
    message->inquiry.finished = branch->state == BRANCH_UNPROVED;
    message->inquiry.record_only = branch->doubt != DOUBT_PLAIN;
    message->inquiry.only = s_is_only (self, branch);
    message->inquiry.young = s_is_young (self, branch);
}

/* Rolls back a branch whose yes-vote was never forced, and so never cast. */
static void s_never_voted (agent_t *self, branch_t *branch)
{
    INVARIANT (branch->doubt == DOUBT_UNVOTED && branch->told == VOTE_NONE);
    branch->doubt = DOUBT_RECORDED;
    branch->fate = FATE_NEVER;
    agent_roll_back (self, branch);
}

/* Nobody can tell more than the journal. */
static bool s_is_alone (const agent_t *self)
{
    uint64_t heard_ms = self->welcomed_ms > self->started_ms ? self->welcomed_ms : self->started_ms;
    return self->now_ms >= heard_ms + self->config.terminate_ms;
}

void agent_inquire (agent_t *self, branch_t *branch)
{
    if (branch->doubt == DOUBT_UNVOTED && s_is_alone (self)) {
        s_never_voted (self, branch);
        return;
    }
    ASSERT (branch->state == BRANCH_PREPARED || branch->state == BRANCH_READ_ONLY ||
            branch->state == BRANCH_UNPROVED);
    const agent_protocol_t *protocol = agent_protocol_of (self, branch);
    branch->inquire_ms =
        self->now_ms + agent_backoff (self->config.inquiry_ms, branch->inquiries++, INQUIRY_MAX_MS);
    agent_branch_timer (self, branch);
    if (protocol->ask_others)
        protocol->ask_others (self, branch);
    if (!branch->busy)
        agent_ask_leader (self, branch);
}

void agent_inquire_soon (agent_t *self, branch_t *branch)
{
    uint64_t soon_ms = self->now_ms + self->config.inquiry_ms;
    if (branch->inquiries == 0 || branch->inquire_ms <= soon_ms)
        return;
    branch->inquiries = 0;
    branch->inquire_ms = soon_ms;
    agent_branch_timer (self, branch);
}

void agent_hazard (agent_t *self, branch_t *branch)
{
    if (!branch->by_operator)
        agent_lost_branch (self, branch, true);
    agent_heuristic (
        self, branch, HEUR_HAZARD,
        "decided commit, but the resource manager does not list the branch and nothing proves that it "
        "committed");
}

void agent_pending (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_INQUIRY_PENDING);
    int rm = agent_rm_index (self, message->rm);
    branch_t *branch =
        rm < 0 ? NULL : agent_branch_find (self, &message->gtrid, (uint8_t) rm, message->token);
    if (branch && branch->doubt == DOUBT_UNVOTED && message->inquiry_pending.record_only)
        s_never_voted (self, branch);
    else if (branch && branch->state == BRANCH_PREPARED)
        branch->quarantined =
            message->inquiry_pending.code == TXC_EFOREIGN || message->inquiry_pending.code == TXC_FORGOTTEN;
    else if (branch && branch->state == BRANCH_UNPROVED &&
             message->inquiry_pending.finished) /* else it answers a question from before */
        agent_hazard (self, branch);
}

static void s_forget_heuristic (agent_t *self, const msg_t *message, uint8_t rm)
{
    work_t *work = update_work (self->update, WORK_FORGET);
    work->rm = rm;
    work->gtrid = message->gtrid;
    work->token = message->token;
}

/* End is on record: nobody will ask for this branch again. */
void agent_ended (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_ENDED);
    int rm = agent_rm_index (self, message->rm);
    if (rm < 0)
        return;
    branch_t *branch = agent_branch_find (self, &message->gtrid, (uint8_t) rm, message->token);
    if (branch && branch->state == BRANCH_UNPROVED) {
        /* Which is no End, or not of what an operator did: that was never acknowledged. */
        if (message->ended.code == TXC_FORGOTTEN || branch->by_operator) {
            agent_hazard (self, branch);
            return;
        }
        branch->client_route = 0;                          /* the leader knows how it ended */
        agent_branch_end (self, branch, BRANCH_COMMITTED); /* acknowledged long ago */
    }
    if (branch && branch->state == BRANCH_READ_ONLY) { /* it may go, and is a member all the same */
        if (message->ended.code == TXC_FORGOTTEN && !branch->busy)
            agent_outcome (self, branch, false);
        return;
    }
    proof_t *proof = agent_proof (self, &message->gtrid, (uint8_t) rm, message->token);
    const agent_member_t *member = agent_member (self, &message->gtrid, (uint8_t) rm, message->token);
    /* The group does not know how the transaction ended: other members may still ask for it. */
    if (member && message->ended.code == TXC_FORGOTTEN && member->final != VOTE_NO && !member->abstains)
        return;
    /* Nobody has said that it is on record how it ended: it is asked for again. */
    bool untold = proof && proof->kind == JOURNAL_HEURISTIC && !proof->told_commit &&
                  message->ended.heur != proof->heur;
    if (proof && !untold && (!branch || branch_is_ended (branch))) {
        if (proof->kind == JOURNAL_HEURISTIC && self->config.rms[rm].forgets)
            s_forget_heuristic (self, message, (uint8_t) rm);
        agent_proof_forget (self, proof, true);
    }
    if (!branch || branch_is_ended (branch))
        agent_member_forget (self, &message->gtrid, (uint8_t) rm, message->token, true);
}

/* Against, or without, the TM: a heuristic, unless it wrote nothing. */
static void s_end_by_hand (agent_t *self, branch_t *branch, bool commit)
{
    if (branch->state == BRANCH_READ_ONLY) {
        agent_outcome (self, branch, commit);
        return;
    }
    if (branch->state != BRANCH_PREPARED)
        return;
    branch->by_operator = true;
    if (branch->doubt == DOUBT_UNVOTED)
        branch->doubt = DOUBT_RECORDED;
    if (commit) {
        agent_commit (self, branch);
        return;
    }
    agent_proof_veto (self, &branch->gtrid, branch->rm, branch->token,
                      branch->enlisted ? branch->evidence : "");
    agent_roll_back (self, branch);
}

/* An operator ends a branch in doubt, or one that never voted, which can only be rolled back. */
void agent_operator (agent_t *self, const agent_event_t *event)
{
    ASSERT (event->type == AGENT_OPERATOR);
    int rm = agent_rm_index (self, event->rm);
    branch_t *branch = rm < 0 ? NULL : agent_branch_find (self, &event->gtrid, (uint8_t) rm, event->token);
    if (branch && branch->state == BRANCH_ACTIVE && event->vote == VOTE_NO)
        agent_give_up (self, branch, TXC_ECANCELED, "an operator rolled the branch back");
    else if (branch && !branch->busy)
        s_end_by_hand (self, branch, event->vote == VOTE_YES);
}
