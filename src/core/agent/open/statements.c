/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/open/statements.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

void statements_init (statements_t *self)
{
    list_init (&self->list);
    self->seq = 0;
}

static void s_destroy (branch_statement_t *statement)
{
    list_remove (&statement->link);
    blob_destroy (&statement->body);
    free (statement->error);
    free (statement);
}

void statements_fini (statements_t *self)
{
    LIST_EACH (&self->list, link)
        s_destroy (CONTAINER (link, branch_statement_t, link));
}

branch_statement_t *statements_find (const statements_t *self, const msg_t *exec)
{
    LIST_EACH (&self->list, link) {
        branch_statement_t *statement = CONTAINER (link, branch_statement_t, link);
        if (statement->seq == exec->exec.seq)
            return statement;
    }
    return NULL;
}

branch_statement_t *statements_first (const statements_t *self, statement_state_t state)
{
    LIST_EACH (&self->list, link) {
        branch_statement_t *statement = CONTAINER (link, branch_statement_t, link);
        if (statement->state == state)
            return statement;
    }
    return NULL;
}

void statements_acknowledge (statements_t *self, const msg_t *exec)
{
    LIST_EACH (&self->list, link) {
        branch_statement_t *statement = CONTAINER (link, branch_statement_t, link);
        bool is_acknowledged = statement->seq <= exec->exec.acked;
        if (is_acknowledged && statement->state == STATEMENT_DONE)
            s_destroy (statement);
    }
}

bool statements_is_next (const statements_t *self, const msg_t *exec)
{
    return exec->exec.seq == self->seq + 1;
}

branch_statement_t *statements_add (statements_t *self, const msg_t *exec, bool last, uint32_t max)
{
    uint32_t kept = 0;
    LIST_EACH (&self->list, link)
        kept++;
    if (kept >= max)
        return NULL;

    self->seq = exec->exec.seq;
    branch_statement_t *statement = mem_calloc (1, sizeof *statement);
    statement->state = STATEMENT_QUEUED;
    statement->route = exec->route;
    statement->seq = exec->exec.seq;
    statement->read_only = exec->exec.read_only;
    statement->isolation = exec->exec.isolation;
    statement->keeps_order = exec->exec.keeps_order;
    statement->snapshot = exec->exec.snapshot;
    statement->last = last;
    statement->body = blob_ref (exec->body);
    list_append (&self->list, &statement->link);
    return statement;
}

void statement_finish (branch_statement_t *self, blob_t *result, const errinfo_t *error)
{
    ASSERT (self->state != STATEMENT_DONE);
    self->state = STATEMENT_DONE;
    blob_destroy (&self->body);
    self->body = blob_ref (result);

    if (!error)
        return;
    self->error = mem_alloc (sizeof *error);
    *self->error = *error;
}

void statement_drop_result (branch_statement_t *self)
{
    ASSERT (self->state == STATEMENT_DONE);
    if (self->body)
        self->is_dropped = true;
    blob_destroy (&self->body);
}

void statements_drop_results (statements_t *self)
{
    LIST_EACH (&self->list, link)
        statement_drop_result (CONTAINER (link, branch_statement_t, link));
}
