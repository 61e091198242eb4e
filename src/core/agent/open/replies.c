/* SPDX-License-Identifier: Apache-2.0 */
/* replies.c - answers statements. */
#include "core/agent/open/branch.h"

#include <string.h>

#include "base/check.h"

enum { KEPT_RESULT_MAX = 256 << 10 }; /* bytes of a result that is kept for a repeated request */

static const errinfo_t *s_why_dropped (const branch_t *branch)
{
    static const errinfo_t lost = {
        .code = TXC_EBRANCH, .text = "the statement's result was lost on its way: run the transaction again"};
    return branch->error ? branch->error : &lost;
}

void branch_reply (open_t *self, const branch_t *branch, branch_statement_t *statement)
{
    context_t *context = self->context;
    ASSERT (statement->state == STATEMENT_DONE);
    if (branch->reply_ms)
        return;

    msg_t *reply = context_message (context, MSG_EXEC_REPLY, statement->route, &branch->id);
    reply->epoch = branch->epoch;
    reply->exec_reply.seq = statement->seq;
    reply->exec_reply.incarnation = context->config.incarnation;
    const errinfo_t *error = statement->is_dropped ? s_why_dropped (branch) : statement->error;
    reply->exec_reply.code = error ? error->code : TXC_OK;
    reply->exec_reply.vote = statement->vote;
    reply->exec_reply.marked = statement->vote == VOTE_YES && context->config.rms[branch->id.rm].markers;
    reply->exec_reply.lock = statement->lock;
    reply->exec_reply.waited_ms = branch->waited_ms;
    reply->exec_reply.reserved_ms = branch->is_reserved ? context->config.idle_ms : 0;
    reply->exec_reply.needs_prepare = branch_needs_prepare (context, branch);
    if (statement->keeps_order && context->config.rms[branch->id.rm].needs_validation)
        reply->exec_reply.needs_prepare = true;

    if (statement->snapshot == SNAPSHOT_RESERVE) {
        reply->epoch = statement->basis.epoch;
        reply->exec_reply.era = statement->basis.era;
        reply->exec_reply.lock = statement->basis.lock;
    }

    reply->exec_reply.has_result = statement->body != NULL;
    reply->body = blob_ref (statement->body);
    reply->error = context_error (context, error);

    /* The application needs both votes before it can go on, so they may as well share a frame. */
    reply->may_wait = statement->vote == VOTE_YES && open_is_preparing (self, &branch->id.gtrid);

    /* A large result is not kept for a repeated request.  Unless the connection breaks, it arrives before the
     * answer to any repetition. */
    if (blob_size (statement->body) > KEPT_RESULT_MAX)
        statement_drop_result (statement);
}

void open_refuse (open_t *self, const msg_t *exec, int code, const char *text)
{
    context_t *context = self->context;
    errinfo_t error;
    error_set (&error, code, "%s", text);
    memcpy (error.rm, exec->rm, sizeof error.rm);

    msg_t *reply = update_message (context->update, MSG_EXEC_REPLY, exec->route);
    reply->gtrid = exec->gtrid;
    reply->token = exec->token;
    memcpy (reply->rm, exec->rm, sizeof reply->rm);
    reply->exec_reply.seq = exec->exec.seq;
    reply->exec_reply.incarnation = context->config.incarnation;
    reply->exec_reply.code = code;
    reply->error = context_error (context, &error);
}

void branch_fail_queued_statements (open_t *self, branch_t *branch)
{
    for (branch_statement_t *statement;
         (statement = statements_first (&branch->statements, STATEMENT_QUEUED));) {
        errinfo_t error;
        if (branch->error)
            error = *branch->error;
        else
            error_set (&error, TXC_EBRANCH, "the branch was being committed before this statement could run");
        error.code = TXC_EBRANCH;
        statement_finish (statement, NULL, &error);
        branch_reply (self, branch, statement);
    }
}
