/*
 * Prepare and votes, as far as all commit protocols do it alike.
 *
 * A no is final only if the branch can never be prepared: it ended before
 * PREPARE was sent, and this incarnation remembers that; or the RM refused
 * PREPARE on a live connection.  Absence alone is no evidence: a late PREPARE
 * may still run.
 */
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/agent/private.h"

msg_t *agent_say (agent_t *self, const msg_t *question, vote_t vote, const branch_t *branch)
{
    ASSERT (vote != VOTE_NONE);
    msg_t *reply = update_message (self->update, MSG_VOTE, 0);
    reply->gtrid = question->gtrid;
    reply->token = question->token;
    reply->epoch = self->epoch;
    reply->vote.vote = (uint8_t) vote;
    reply->vote.journal = self->kept;
    memcpy (reply->rm, question->rm, sizeof reply->rm);
    if (branch) {
        memcpy (reply->vote.evidence, branch->evidence, sizeof reply->vote.evidence);
        reply->error = agent_lend_error (self, branch->error);
    }
    return reply;
}

msg_t *agent_say_of (agent_t *self, const branch_t *branch, vote_t vote)
{
    msg_t question = {.gtrid = branch->gtrid, .token = branch->token};
    memcpy (question.rm, self->config.rms[branch->rm].name, sizeof question.rm);
    msg_t *message = agent_say (self, &question, vote, branch);
    message->may_wait = vote == VOTE_YES && agent_branch_has_sibling (self, branch, BRANCH_PREPARING);
    return message;
}

void agent_vote (agent_t *self, branch_t *branch)
{
    branch->asked = false;
    agent_protocol_of (self, branch)->vote (self, branch);
}

/* --- the end of a branch without an outcome, or with one ----------------------------------- */

void agent_roll_back (agent_t *self, branch_t *branch)
{
    ASSERT (!branch_is_ended (branch));
    if (branch->busy) {
        bool cancel = branch->undo == UNDO_NO && branch->state == BRANCH_ACTIVE;
        agent_branch_undo (branch);
        if (cancel)
            agent_branch_work (self, branch, WORK_CANCEL);
        return;
    }
    /* The owner of an enlisted branch may have prepared it without being asked. */
    if ((branch->state == BRANCH_ACTIVE || branch->state == BRANCH_PREPARING) && !branch->enlisted)
        branch->fate = FATE_NEVER;
    branch->undo = UNDO_NO;
    bool gone = branch->connection != CONNECTION_HELD &&
                ((branch->state == BRANCH_ACTIVE && !branch->enlisted) || branch->state == BRANCH_READ_ONLY);
    if (gone) { /* its session, and the work with it */
        agent_branch_end (self, branch, BRANCH_ROLLED_BACK);
        return;
    }
    agent_branch_move (self, branch, BRANCH_ROLLING_BACK);
    if (branch->asked)
        agent_vote (self, branch);
    agent_phase2_try (self, branch);
}

void agent_give_up (agent_t *self, branch_t *branch, int code, const char *why)
{
    errinfo_t error;
    ASSERT (branch->state == BRANCH_ACTIVE);
    error_set (&error, code, "%s", why);
    agent_branch_blame (branch, &error);
    agent_roll_back (self, branch);
}

/* --- the leader asks for the vote ------------------------------------------------------------ */

/* The commit names as many statements as the branch ran, or it is refused. */
void agent_refuse_count (agent_t *self, branch_t *branch, uint32_t expected)
{
    errinfo_t error;
    error_set (&error, TXC_ECOUNT, "the branch ran %u statements, the commit names %u", branch->count,
               expected);
    agent_branch_blame (branch, &error);
    agent_roll_back (self, branch);
}

static void s_prepare_active (agent_t *self, branch_t *branch, const msg_t *message)
{
    branch->asked = true;
    branch->expected = message->prepare.count;
    if (branch->busy || branch->count != message->prepare.count) {
        agent_refuse_count (self, branch, message->prepare.count);
        return;
    }
    agent_branch_move (self, branch, BRANCH_PREPARING);
    agent_branch_work (self, branch, WORK_PREPARE)->timeout_ms = agent_branch_left_ms (self, branch);
}

static void s_refuse_unknown (agent_t *self, const msg_t *message)
{
    errinfo_t error;
    error_set (&error, TXC_EBRANCH, "the branch is not known here: it was lost, or it ended");
    copy_text (error.rm, sizeof error.rm, message->rm);
    agent_say (self, message, VOTE_NO_NOT_FINAL, NULL)->error = agent_lend_error (self, &error);
}

void agent_prepare (agent_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_PREPARE);
    int rm = agent_rm_index (self, message->rm);
    if (rm < 0 || !self->rms[rm].ready)
        return; /* what an earlier incarnation prepared is not known yet; the leader asks again */
    const agent_protocol_t *protocol = agent_protocol (self, &message->gtrid, (uint8_t) rm);
    branch_t *branch = agent_branch_find (self, &message->gtrid, (uint8_t) rm, message->token);
    if (protocol->answers (self, message, (uint8_t) rm, branch))
        return;
    if (!branch) {
        s_refuse_unknown (self, message);
        return;
    }
    if (!protocol->take_participants (self, branch, message)) {
        agent_drop (self, message, "the members are not named: nobody could end it without the leader");
        return;
    }
    switch (branch->state) {
    case BRANCH_ACTIVE:
        s_prepare_active (self, branch, message);
        break;
    case BRANCH_PREPARING:
    case BRANCH_LOOKING:
        branch->asked = true;
        branch->expected = message->prepare.count;
        break;
    case BRANCH_PREPARED:
    case BRANCH_HEURISTIC:
        if (branch->origin == ORIGIN_BEGUN && branch->count != message->prepare.count)
            agent_say (self, message, VOTE_NO_NOT_FINAL, branch);
        else
            agent_vote (self, branch);
        break;
    default:
        agent_vote (self, branch);
    }
}

/* --- the RM has answered --------------------------------------------------------------------- */

/* When the leader is first asked for the outcome of a branch that has voted: at once, if the application
 * will not ask it. */
static uint64_t s_inquire_ms (const agent_t *self, const branch_t *branch)
{
    return branch->orphaned ? self->now_ms : self->now_ms + self->config.inquiry_ms;
}

/* It is prepared, or wrote nothing: votes, unless it is to be rolled back. */
static void s_ready (agent_t *self, branch_t *branch)
{
    bool undo = branch->undo != UNDO_NO;
    /* What has not voted may be undone for good, though it is prepared. */
    if (branch->undo == UNDO_UNASKED || (undo && agent_protocol_of (self, branch)->journals_votes))
        branch->fate = FATE_NEVER;
    bool differs = branch->asked && branch->origin == ORIGIN_BEGUN && branch->expected != branch->count;
    if (undo)
        agent_roll_back (self, branch);
    else if (differs)
        agent_say_of (self, branch, VOTE_NO_NOT_FINAL);
    else if (branch->asked)
        agent_vote (self, branch);
}

void agent_prepared (agent_t *self, branch_t *branch)
{
    INVARIANT (branch->vote == VOTE_NONE && branch->fate == FATE_OPEN);
    branch->vote = VOTE_YES;
    if (!branch->prepared_copy) /* an owner's session is at the copy where the branch began */
        branch->prepared_copy = branch->enlisted ? branch->home : self->rms[branch->rm].copy;
    branch->inquire_ms = s_inquire_ms (self, branch);
    agent_branch_move (self, branch, BRANCH_PREPARED);
    if (self->config.rms[branch->rm].detaches && !branch->enlisted)
        agent_branch_unpin (self, branch);
    INVARIANT (!branch->enlisted || branch->undo == UNDO_NO || branch_is_decided (branch));
    if (agent_protocol_of (self, branch)->commits) /* whatever was wanted of it */
        branch->undo = UNDO_NO;
    s_ready (self, branch);
}

void agent_prepare_done (agent_t *self, branch_t *branch, uint8_t status, const work_done_t *done)
{
    ASSERT (branch->state == BRANCH_PREPARING);
    if (done->evidence[0])
        memcpy (branch->evidence, done->evidence, sizeof branch->evidence);
    if (status != WORK_OK && status != WORK_READ_ONLY)
        agent_branch_blame (branch, &done->error);
    switch (status) {
    case WORK_OK:
        agent_prepared (self, branch);
        return;
    case WORK_READ_ONLY: /* it is still open */
        branch->vote = VOTE_READ_ONLY;
        branch->inquire_ms = s_inquire_ms (self, branch);
        agent_branch_move (self, branch, BRANCH_READ_ONLY);
        s_ready (self, branch);
        return;
    case WORK_ROLLED_BACK: /* refused on a live connection */
    case WORK_ERROR:
        branch->fate = FATE_NEVER;
        agent_branch_end (self, branch, BRANCH_ROLLED_BACK);
        return;
    case WORK_HEURISTIC: /* its application's own SQL has ended it */
        agent_branch_move (self, branch, BRANCH_ROLLING_BACK);
        agent_rollback_done (self, branch, done);
        return;
    default: /* the connection was lost: PREPARE may have run, or may run yet */
        branch->connection = CONNECTION_STRAY;
        /* Its session is ended now.  If that waited for a synchronous standby, the branch is prepared at this
         * server only, and a failover would lose it: it is rolled back, whatever is found. */
        if (!branch->enlisted)
            agent_branch_undo (branch);
        agent_branch_move (self, branch, BRANCH_LOOKING);
        agent_phase2_try (self, branch);
    }
}

void agent_look_done (agent_t *self, branch_t *branch, const work_done_t *done)
{
    ASSERT (branch->state == BRANCH_LOOKING);
    bool commits = agent_protocol_of (self, branch)->commits;
    switch (done->status) {
    case WORK_OK:
        /* Of an enlisted branch nothing more than its session was known before, of one that this incarnation
         * did not begin nothing. */
        if (done->evidence[0] && (branch->enlisted || branch->origin != ORIGIN_BEGUN))
            memcpy (branch->evidence, done->evidence, sizeof branch->evidence);
        agent_prepared (self, branch);
        break;
    case WORK_ABSENT:
        if (commits)
            branch->fate = FATE_NEVER;
        agent_branch_end (self, branch, BRANCH_ROLLED_BACK);
        /* The question may have been an old one, about a branch that committed, ended and was forgotten: what
         * was said of it says nothing to whoever knows the outcome. */
        if (branch->origin != ORIGIN_BEGUN && commits)
            agent_branch_remove (self, branch);
        break;
    default:
        agent_phase2_later (self, branch);
    }
}
