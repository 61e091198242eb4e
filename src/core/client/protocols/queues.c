/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/queues.h"

#include "base/check.h"
#include "core/client/protocols/enlisted.h"
#include "core/client/tables/transaction.h"

void queues_answer_first (client_parts_t *self, client_branch_t *branch, int code, const errinfo_t *error,
                          blob_t *body)
{
    ASSERT (!list_is_empty (&branch->statements));
    client_statement_t *statement = CONTAINER (branch->statements.next, client_statement_t, link);
    uint64_t operation = statement->operation;

    branch->acked = statement->seq;
    branch->retry = (retry_t){0};
    branch->sent = false;
    client_tx_drop_statement (statement);

    if (!operation)
        return;

    completion_t *completion = update_complete (self->context->update, operation, code);
    if (error) {
        completion->error = *error;
        completion->error.code = code;
    }
    completion->body = blob_ref (body);
}

void queues_fail (client_parts_t *self, client_tx_t *tx, int code, const errinfo_t *error)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        if (branch->enlisted.state == ENLISTED_WAITING)
            enlisted_fail (self, branch, code, error);
        while (!list_is_empty (&branch->statements))
            queues_answer_first (self, branch, code, error, NULL);
    }
}
