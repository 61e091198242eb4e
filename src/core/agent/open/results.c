/* SPDX-License-Identifier: Apache-2.0 */
/* results.c - takes the results of the database's work. */
#include "core/agent/open/branch.h"

#include "base/check.h"

/* The connection was lost while the database may have been preparing the branch.  The branch then never votes
 * yes: if its session waited for a synchronous standby, it is prepared on the primary only, and a failover
 * would lose it.  A last resource has no such choice, because its commit is already the decision. */
static void s_prepare_lost (open_t *self, branch_t *branch, const errinfo_t *error)
{
    if (!self->context->config.rms[branch->id.rm].last_resource)
        branch_set_reason (self, branch, error);
    branch_hand_over (self, branch, 0);
}

static void s_prepare_done (open_t *self, branch_t *branch, work_status_t status, const work_done_t *done)
{
    context_t *context = self->context;
    ASSERT (branch->state == PREPARING);

    switch (status) {
    case WORK_OK:
        if (context->config.rms[branch->id.rm].last_resource) {
            branch->vote = VOTE_YES;
            branch_end (self, branch, COMMITTED);
        } else
            branch_hand_over (self, branch, done->lock);
        break;
    case WORK_READ_ONLY:
        if (branch->error) {
            branch_roll_back (self, branch);
            break;
        }
        branch->vote = VOTE_READ_ONLY;
        branch->review_ms = context->now_ms + context->config.inquiry_ms;
        branch_move (self, branch, READ_ONLY);
        branch_fail_queued_statements (self, branch);
        branch_resume_requests (self, branch);
        break;
    case WORK_ROLLED_BACK:
        branch_set_reason (self, branch, &done->error);
        branch_end (self, branch, ROLLED_BACK);
        break;
    default:
        s_prepare_lost (self, branch, &done->error);
    }
}

/* A failed statement dooms its branch, whose locks are therefore released at once. */
static void s_statement_failed (open_t *self, branch_t *branch, branch_statement_t *statement,
                                const work_done_t *done)
{
    branch_set_reason (self, branch, &done->error);
    statement_finish (statement, NULL, branch->error);
    branch_reply (self, branch, statement);
    if (branch->pinned)
        branch_roll_back (self, branch);
    else if (statement->last)
        s_prepare_lost (self, branch, &done->error);
    else
        branch_end (self, branch, ROLLED_BACK);
}

/* The statement has succeeded, and the database was then asked to prepare the branch. */
static void s_last_statement_done (open_t *self, branch_t *branch, branch_statement_t *statement,
                                   const work_done_t *done)
{
    work_status_t status = (work_status_t) done->prepare_status;
    if (status == WORK_ROLLED_BACK) {
        branch_set_reason (self, branch, &done->error);
        errinfo_t error = *branch->error;
        error.code = TXC_EBRANCH;
        statement_finish (statement, NULL, &error);
    } else
        statement_finish (statement, done->body, NULL);

    if (!branch->error && (status == WORK_OK || status == WORK_READ_ONLY)) {
        statement->vote = status == WORK_OK ? VOTE_YES : VOTE_READ_ONLY;
        statement->lock = done->lock;
    }

    s_prepare_done (self, branch, status, done);
    branch_reply (self, branch, statement);
}

static void s_requeue (open_t *self, branch_t *branch, branch_statement_t *statement, bool is_database_full)
{
    ASSERT (branch->count == 0 && !branch->pinned);
    statement->state = STATEMENT_QUEUED;
    admission_requeue (self->context->admission[branch->id.rm], branch->permit, is_database_full);
    branch_move (self, branch, WAITING);
    branch_limit_wait (self, branch);
    if (branch->error)
        branch_leave_queue (self, branch);
}

static void s_exec_done (open_t *self, branch_t *branch, const work_done_t *done)
{
    branch_statement_t *statement = statements_first (&branch->statements, STATEMENT_RUNNING);
    ASSERT (statement != NULL && branch->state == (statement->last ? PREPARING : EXECUTING));

    if (done->is_server_full) {
        s_requeue (self, branch, statement, done->is_database_full);
        return;
    }
    if (done->status != WORK_OK) {
        s_statement_failed (self, branch, statement, done);
        return;
    }

    branch->count++;
    if (statement->last) {
        s_last_statement_done (self, branch, statement, done);
        return;
    }

    statement_finish (statement, done->body, NULL);
    branch_reply (self, branch, statement);
    if (!branch->pinned) {
        errinfo_t error;
        error_set (&error, TXC_ERMFAIL, "the connection to the database was lost");
        branch_set_reason (self, branch, &error);
    }

    if (branch->error) {
        branch_roll_back (self, branch);
        return;
    }
    branch_move (self, branch, ACTIVE);
    branch_run_next_statement (self, branch);
}

static void s_one_phase_done (open_t *self, branch_t *branch, const work_done_t *done)
{
    ASSERT (branch->state == COMMITTING);
    if (done->status == WORK_OK)
        branch_end (self, branch, COMMITTED);
    else if (done->status == WORK_ROLLED_BACK) {
        branch_set_reason (self, branch, &done->error);
        branch_end (self, branch, ROLLED_BACK);
    } else
        branch_hand_over (self, branch, 0);
}

void open_work_done (open_t *self, const work_done_t *done)
{
    branch_t *branch = branch_find (self, &done->id);
    ASSERT (branch != NULL && branch->number == done->branch);
    if (done->connection_lost || done->status == WORK_LOST)
        branch->pinned = false;
    if (done->is_reserved) {
        branch->is_reserved = true;
        reserved_confirm (self, branch->permit);
    }

    switch (done->op) {
    case WORK_EXEC:
        s_exec_done (self, branch, done);
        break;
    case WORK_PREPARE:
        s_prepare_done (self, branch, (work_status_t) done->status, done);
        break;
    case WORK_COMMIT_ONE_PHASE:
        s_one_phase_done (self, branch, done);
        break;
    default:
        ASSERT (done->op == WORK_END);
        if (branch->error && error_is_lasting_write (&done->error))
            branch_set_reason (self, branch, &done->error);
        branch_end (self, branch, branch->error ? ROLLED_BACK : COMMITTED);
    }
}
