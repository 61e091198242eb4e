/* SPDX-License-Identifier: Apache-2.0 */
/* ending.c - ends a branch. */
#include "core/agent/open/branch.h"

#include "base/check.h"
#include "base/mem.h"

void branch_end (open_t *self, branch_t *branch, state_t to)
{
    context_t *context = self->context;
    branch_move (self, branch, to);
    ASSERT (branch_has_ended (branch));
    if (to == COMMITTED)
        context->commits++;
    if (to == ROLLED_BACK && branch->snapshot == SNAPSHOT_NONE && !branch->is_question)
        context->rollbacks++;

    if (branch->pinned)
        branch_work (self, branch, WORK_UNPIN);
    turn_end_t end = to == COMMITTED || branch->keeps_settings ? TURN_COMMITTED : TURN_ROLLED_BACK;
    reserved_return (self, &branch->permit, branch->pinned ? end : TURN_LOST);
    branch->pinned = false;
    branch_fail_queued_statements (self, branch);
    branch_resume_requests (self, branch);

    /* The application may still need the result of a last statement, until the transaction is decided. */
    if (to != HANDED_OVER)
        statements_drop_results (&branch->statements);

    list_append (&branch_session (self, branch->id.gtrid.session)->ended, &branch->session_link);
    list_remove (&branch->link);
    list_append (&self->ended, &branch->link);
    if (++self->n_ended > context->config.max_ended)
        branch_forget (self, CONTAINER (self->ended.next, branch_t, link));
}

void branch_hand_over (open_t *self, branch_t *branch, uint64_t lock)
{
    handover_t *handover = &context_note (self->context, NOTE_HANDOVER, &branch->id, NULL)->handover;
    handover->number = branch->number;
    handover->sender = branch->sender;
    handover->lock = lock;
    handover->permit = branch->permit;
    branch->permit = NULL;
    handover->pinned = branch->pinned;
    handover->epoch = branch->epoch;
    handover->began_ms = branch->began_ms;
    handover->deadline_ms = branch->deadline_ms;
    copy_text (handover->label, sizeof handover->label, branch->label);
    branch->pinned = false;
    branch_end (self, branch, HANDED_OVER);
}

void branch_roll_back (open_t *self, branch_t *branch)
{
    ASSERT (branch->error != NULL);
    branch_move (self, branch, ENDING);
    if (branch->pinned)
        branch_work (self, branch, WORK_END)->commit = branch->keeps_settings;
    else
        branch_end (self, branch, ROLLED_BACK);
}

void branch_count_wait (open_t *self, branch_t *branch)
{
    ASSERT (branch->state == WAITING);
    queue_totals_t *totals = &self->context->rms[branch->id.rm].queue;
    uint64_t now_ms = self->context->now_ms;
    if (now_ms > branch->since_ms)
        totals->n_waits++;
    totals->waited_ms += now_ms - branch->since_ms;
    branch->waited_ms = (uint32_t) (now_ms - branch->began_ms);
}

void branch_leave_queue (open_t *self, branch_t *branch)
{
    branch_statement_t *statement = statements_first (&branch->statements, STATEMENT_QUEUED);
    branch_count_wait (self, branch);
    statement_finish (statement, NULL, branch->error);
    branch_reply (self, branch, statement);
    branch_end (self, branch, ROLLED_BACK);
}

void branch_give_up (open_t *self, branch_t *branch, const errinfo_t *error)
{
    ASSERT (branch->state < COMMITTING);

    /* If the branch has an error already, an earlier call has sent WORK_CANCEL. */
    bool is_canceled = branch->error != NULL;
    branch_set_reason (self, branch, error);

    if (branch->state == WAITING) {
        branch_leave_queue (self, branch);
        return;
    }
    if (branch->state == ACTIVE || branch->state == READ_ONLY) {
        branch_roll_back (self, branch);
        return;
    }

    if (!is_canceled && statements_first (&branch->statements, STATEMENT_RUNNING))
        branch_work (self, branch, WORK_CANCEL);
    branch_set_timer (self, branch);
}

void branch_give_up_because (open_t *self, branch_t *branch, int code, const char *why)
{
    errinfo_t error;
    error_set (&error, code, "%s", why);
    branch_give_up (self, branch, &error);
}

bool branch_count_differs (const branch_t *branch, uint32_t expected, errinfo_t *error)
{
    bool has_statement = branch->state == WAITING || branch->state == EXECUTING;
    if (!has_statement && branch->count == expected)
        return false;
    error_set (error, TXC_ECOUNT, "the branch ran %u statements, the commit names %u",
               branch->count + has_statement, expected);
    return true;
}

bool branch_refuses_commit (const branch_t *branch, uint32_t expected, errinfo_t *error)
{
    if (branch->snapshot == SNAPSHOT_NONE)
        return branch_count_differs (branch, expected, error);
    error_set (error, TXC_EPROTO, "a snapshot can only be rolled back");
    return true;
}
