/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/statements.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

void statements_init (statements_t *self)
{
    list_init (&self->list);
    self->n_origins = 0;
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
        if (statement->origin == exec->exec.origin && statement->seq == exec->exec.seq)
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
        bool is_acknowledged = statement->origin == exec->exec.origin && statement->seq <= exec->exec.acked;
        if (is_acknowledged && statement->state == STATEMENT_DONE)
            s_destroy (statement);
    }
}

/* Returns where the number of this process's last statement is kept, or NULL if there are too many processes.
 */
static uint32_t *s_last_seq (statements_t *self, uint64_t origin)
{
    for (uint32_t i = 0; i < self->n_origins; i++)
        if (self->origins[i].origin == origin)
            return &self->origins[i].seq;
    if (self->n_origins == ORIGINS_MAX)
        return NULL;
    self->origins[self->n_origins].origin = origin;
    self->origins[self->n_origins].seq = 0;
    return &self->origins[self->n_origins++].seq;
}

bool statements_is_next (const statements_t *self, const msg_t *exec)
{
    for (uint32_t i = 0; i < self->n_origins; i++)
        if (self->origins[i].origin == exec->exec.origin)
            return exec->exec.seq == self->origins[i].seq + 1;
    return exec->exec.seq == 1;
}

branch_statement_t *statements_add (statements_t *self, const msg_t *exec, bool last, uint32_t max)
{
    uint32_t kept = 0;
    LIST_EACH (&self->list, link)
        kept++;
    uint32_t *last_seq = s_last_seq (self, exec->exec.origin);
    if (!last_seq || kept >= max)
        return NULL;

    *last_seq = exec->exec.seq;
    branch_statement_t *statement = mem_calloc (1, sizeof *statement);
    statement->state = STATEMENT_QUEUED;
    statement->origin = exec->exec.origin;
    statement->route = exec->route;
    statement->seq = exec->exec.seq;
    statement->isolation = exec->exec.isolation;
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
    self->is_dropped |= self->body != NULL;
    blob_destroy (&self->body);
}

void statements_drop_results (statements_t *self)
{
    LIST_EACH (&self->list, link)
        statement_drop_result (CONTAINER (link, branch_statement_t, link));
}
