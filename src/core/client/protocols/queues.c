/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/queues.h"

#include "base/check.h"
#include "core/client/protocols/enlisted.h"
#include "core/client/tables/transaction.h"

static void s_note_answer (client_tx_t *tx, const statement_part_t *part, int code, const errinfo_t *error,
                           blob_t *body)
{
    client_run_t *run = &tx->run;
    run->n_awaited--;
    if (run->code != TXC_OK) /* This answer is a consequence of the first failure. */
        return;

    if (code == TXC_OK) {
        ASSERT (!run->answered);
        run->answered = part;
        run->answer = blob_ref (body);
        return;
    }

    run->error = *error;
    run->error.code = code;
    client_tx_classify (tx, &run->error);
    run->code = run->error.code;
    client_tx_blame (tx, statement_set_index (run->set, part, error->statement));
}

void queues_answer (client_tx_t *tx, client_branch_t *branch, int code, const errinfo_t *error, blob_t *body)
{
    client_statement_t *statement = &branch->statement;
    ASSERT (statement->seq);
    if (statement->part)
        s_note_answer (tx, statement->part, code, error, body);

    branch->acked = statement->seq;
    branch->retry = (retry_t){0};
    branch->sent = false;
    blob_destroy (&statement->body);
    *statement = (client_statement_t){0};
}

void queues_fail (client_parts_t *self, client_tx_t *tx, int code, const errinfo_t *error)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        client_branch_t *branch = &tx->branches[i];
        if (branch->enlisted.state == ENLISTED_WAITING)
            enlisted_fail (self, branch, error);
        if (branch->statement.seq)
            queues_answer (tx, branch, code, error, NULL);
    }
}
