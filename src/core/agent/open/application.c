/* SPDX-License-Identifier: Apache-2.0 */
/* application.c - handles an application's requests to end its branch. */
#include "core/agent/open/branch.h"

#include <string.h>

#include "base/activity_limits.h"
#include "base/check.h"

void open_branch_rollback (open_t *self, const branch_id_t *id, const msg_t *request)
{
    ASSERT (request->type == MSG_BRANCH_ROLLBACK);
    context_t *context = self->context;
    branch_t *branch = branch_find (self, id);
    if (!branch) {
        context_tell_client (context, request->route, id, TXC_ENOTA, NULL);
        return;
    }

    if (branch->state == ACTIVE && branch->is_reserved && branch->snapshot != SNAPSHOT_NONE)
        branch->keeps_settings = request->branch_rollback.keeps_settings;

    switch (branch->state) {
    case WAITING:
    case ACTIVE:
    case EXECUTING:
    case PREPARING:
        branch_defer (&branch->client_request, request);
        branch_give_up_because (self, branch, TXC_EBRANCH, ACTIVITY_BY_APPLICATION);
        break;
    case COMMITTING:
    case ENDING:
        branch_defer (&branch->client_request, request);
        break;
    case READ_ONLY:
    case HANDED_OVER: /* The branch may have voted, so only the leader can end it. */
        context_tell_client (context, request->route, &branch->id, TXC_PENDING, NULL);
        break;
    default:
        context_tell_client (context, request->route, &branch->id,
                             branch->state == COMMITTED ? TXC_OK : TXC_ROLLED_BACK, branch->error);
    }
}

static void s_commit_one_phase (open_t *self, branch_t *branch, const msg_t *request)
{
    errinfo_t error;
    branch_defer (&branch->client_request, request);

    /* The request is handled again later.  By then, a missing branch no longer proves that it never
     * committed. */
    branch->client_request->branch_commit.first = false;

    if (request->branch_commit.is_fence)
        branch_give_up_because (self, branch, TXC_ECONN,
                                "its program has lost the process that began it, and has given it up");
    else if (branch_refuses_commit (branch, request->branch_commit.count, &error))
        branch_give_up (self, branch, &error);
    else if (!context_serves (self->context, branch->id.rm))
        branch_give_up_because (self, branch, TXC_ERMFAIL,
                                "the agent no longer serves the database of this branch");
    else if (branch_needs_prepare (self->context, branch))
        branch_give_up_because (
            self, branch, TXC_EMODE,
            "a crash of this database could undo a commit in one phase: upgrade the program's "
            "library, or begin the transaction as \"recorded\"");
    else {
        branch_move (self, branch, COMMITTING);
        branch_work (self, branch, WORK_COMMIT_ONE_PHASE);
    }
}

bool open_branch_commit (open_t *self, const branch_id_t *id, const msg_t *request)
{
    ASSERT (request->type == MSG_BRANCH_COMMIT && id->token != 0);
    context_t *context = self->context;
    branch_t *branch = branch_find (self, id);
    if (!branch && request->branch_commit.first) {
        errinfo_t error;
        error_set (&error, TXC_EBRANCH, "the branch was lost before its agent was asked to commit it");
        memcpy (error.rm, request->rm, sizeof error.rm);
        context_tell_client (context, request->route, id, TXC_ENOTA, &error);
        return true;
    }

    if (!branch || branch->state == HANDED_OVER)
        return false;

    switch (branch->state) {
    case WAITING:
    case ACTIVE:
    case EXECUTING:
        s_commit_one_phase (self, branch, request);
        break;
    case COMMITTING:
    case ENDING:
        branch_defer (&branch->client_request, request);
        break;
    case PREPARING:
    case READ_ONLY:
        context_tell_client (context, request->route, id, TXC_EPROTO, NULL);
        break;
    default:
        context_tell_client (context, request->route, id,
                             branch->state == COMMITTED ? TXC_OK : TXC_ROLLED_BACK, branch->error);
    }
    return true;
}
