/* SPDX-License-Identifier: Apache-2.0 */
/* leader.c - handles the leader's requests to prepare or to end a branch. */
#include "core/agent/open/branch.h"

#include "base/check.h"

static branch_vote_t *s_vote (open_t *self, const branch_t *branch, const msg_t *prepare, vote_t vote,
                              const errinfo_t *error)
{
    branch_vote_t *cast = context_vote (self->context, &branch->id, prepare, vote, error);
    cast->deadline_ms = branch_has_ended (branch) ? 0 : branch->deadline_ms;
    return cast;
}

static void s_prepare_active (open_t *self, branch_t *branch, const msg_t *prepare)
{
    errinfo_t error;
    if (branch_refuses_commit (branch, prepare->prepare.count, &error)) {
        branch_give_up (self, branch, &error);
        s_vote (self, branch, prepare, VOTE_NO, branch->error);
        return;
    }

    branch_defer (&branch->leader_request, prepare);
    branch_move (self, branch, PREPARING);
    branch_work (self, branch, WORK_PREPARE)->timeout_ms = branch_left_ms (self, branch);
}

/* Votes no for a branch that may be prepared or has voted read-only, but must not commit.  Such a no is not
 * final: an earlier vote may count, and a restarted agent would find a prepared branch and vote yes.  Returns
 * false if nothing speaks against the branch. */
static bool s_veto (open_t *self, const branch_t *branch, const msg_t *prepare)
{
    /* The commit of a last resource is the decision, and a new leader asks for it without a count. */
    if (self->context->config.rms[branch->id.rm].last_resource)
        return false;

    errinfo_t error;
    if (branch->error)
        error = *branch->error;
    else if (!branch_count_differs (branch, prepare->prepare.count, &error))
        return false;
    s_vote (self, branch, prepare, VOTE_NO_NOT_FINAL, &error);
    return true;
}

bool open_prepare (open_t *self, const branch_id_t *id, const msg_t *prepare)
{
    ASSERT (prepare->type == MSG_PREPARE && id->token != 0);
    context_t *context = self->context;
    if (context->config.rms[id->rm].last_resource && !prepare->prepare.last_resource) {
        errinfo_t error;
        error_set (&error, TXC_ECONFIG,
                   "a last resource must be asked last, but its coordinator does not know it as one");
        context_vote (context, id, prepare, VOTE_NO_NOT_FINAL, &error);
        return true;
    }

    branch_t *branch = branch_find (self, id);
    if (!branch)
        return false;
    if (branch->vote == VOTE_READ_ONLY) {
        if (!s_veto (self, branch, prepare))
            s_vote (self, branch, prepare, VOTE_READ_ONLY, NULL);
        return true;
    }

    switch (branch->state) {
    case WAITING:
    case ACTIVE:
    case EXECUTING:
        s_prepare_active (self, branch, prepare);
        return true;
    case PREPARING:
        branch_defer (&branch->leader_request, prepare);
        return true;
    case ENDING:
    case ROLLED_BACK:
        s_vote (self, branch, prepare, VOTE_NO, branch->error);
        return true;
    case HANDED_OVER:
        return s_veto (self, branch, prepare);
    default:
        /* The branch is committing in one phase, or has committed.  In the first case the request is ignored,
         * and in the second resolve.c asks the database.  Only a last resource answers from memory, and only
         * the first time: by the time of a repeated request, a failover may have lost its commit. */
        if (branch->vote != VOTE_YES)
            return branch->state == COMMITTING;
        branch->vote = VOTE_NONE;
        s_vote (self, branch, prepare, VOTE_YES, NULL)->marked = true;
        return true;
    }
}

/* Acknowledges the decision for a branch that has ended without leaving anything in its database. */
static void s_acknowledge (open_t *self, const branch_t *branch, const msg_t *order)
{
    context_t *context = self->context;
    bool commit = order->type == MSG_PHASE2_COMMIT;
    bool tells_client = commit && order->phase2.tell_client;
    if (tells_client)
        context_tell_committed (context, branch->route, &branch->id, &order->phase2, context->now_ms);
    msg_t *done = context_acknowledge (context, &branch->id, commit, context->rms[branch->id.rm].lock);
    done->phase2_done.client_told = done->may_wait = tells_client;
}

bool open_decide (open_t *self, const branch_id_t *id, const msg_t *order)
{
    ASSERT (id->token != 0);
    bool commit = order->type == MSG_PHASE2_COMMIT;
    branch_t *branch = branch_find (self, id);
    if (!branch)
        return false;

    if (branch_has_ended (branch)) {
        statements_drop_results (&branch->statements);
        bool left_nothing = branch->vote == VOTE_READ_ONLY || (branch->state == ROLLED_BACK && !commit);
        if (left_nothing)
            s_acknowledge (self, branch, order);
        return left_nothing;
    }

    if (commit && branch->vote != VOTE_READ_ONLY) {
        context_drop (self->context, order, "a branch that has not voted cannot be committed");
        return true;
    }

    branch_defer (&branch->leader_request, order);
    if (branch->state == COMMITTING || branch->state == ENDING)
        return true;
    if (commit && branch->pinned) {
        branch_move (self, branch, ENDING);
        branch_work (self, branch, WORK_END)->commit = true;
    } else
        branch_give_up_because (self, branch, TXC_EBRANCH, "the coordinator has rolled the transaction back");
    return true;
}
