/* SPDX-License-Identifier: Apache-2.0 */
/* work.c - the requests that add work to a transaction: statements, connections and calls. */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>

#include "base/mem.h"
#include "txgate/transaction.h"

/* Holds a transaction that can still take work.  NULL: *answer says why not. */
static transaction_t *s_hold_active (const operation_t *operation, answer_t *answer)
{
    transaction_t *self = transactions_hold (operation, false, answer);
    if (self && !transaction_is_active (self))
        *answer = transactions_release (self, self->committing ? answer_commit_was_requested()
                                                               : transaction_kept_answer (self));
    else if (!self && !answer->status) {
        int outcome = operation_ask_outcome (operation, OUTCOME_MS);
        *answer = outcome == TXC_OK ? answer_commit_was_requested() : answer_not_committed (outcome, NULL);
    }
    return answer->status ? NULL : self;
}

static void s_add_connection (transaction_t *self)
{
    json_object_set_new (self->rms, self->binding.rm, json_string ("connection"));
}

void transaction_take_replies (transaction_t *self, const operation_t *operation)
{
    plans_end (self, operation->ran);
    binding_take_replies (&self->binding, operation->done);
    if (self->binding.task == BINDING_ENLIST && binding_finish (&self->binding, self->tx) == TXC_OK)
        s_add_connection (self);
}

/* Answers a statement or an enlist that has failed; for an enlist, list is NULL.  If the program has open
 * branches, the transaction stays active, so that the program can roll them back in steps. */
static answer_t s_work_failed (transaction_t *self, const statements_t *list)
{
    txc_error_info_t error = transaction_error (self);
    answer_t answer = answer_not_committed (TXC_ROLLED_BACK, &error);
    if (list)
        statements_blame (list, txc_tx_report (self->tx)->failed_statement, answer);
    if (!transaction_has_open_or_lost_connection (self))
        return transaction_abort (self, answer);
    json_object_set_new (answer.body, "state", json_string ("active"));
    return answer;
}

/* Answers a failed statement that the program can undo.  Unless it does so, the commit is a rollback. */
static answer_t s_failed_after_savepoint (transaction_t *self, const statements_t *list,
                                          const operation_t *operation)
{
    txc_error_info_t error = transaction_error (self);
    answer_t answer = answer_not_committed (TXC_ROLLED_BACK, &error);
    statements_blame (list, txc_tx_report (self->tx)->failed_statement, answer);
    json_object_set_new (answer.body, "state", json_string ("active"));
    self->statements++;
    transaction_keep_result (self, operation->body, answer, 0);
    return answer;
}

static answer_t s_execute (transaction_t *self, const statements_t *list, const operation_t *operation)
{
    bool is_first_work = self->statements == 0 && self->binding.rounds == 0;
    self->entry.rm = list->n > 0 ? list->all[0].rm : NULL;
    answer_t refusal = is_first_work ? transactions_enter (operation->caller, &self->entry) : (answer_t){0};
    if (refusal.status)
        return refusal;

    int rc = txc_tx_exec_list (self->tx, list->n, list->all, list->results);
    if (is_first_work)
        transactions_leave (&self->entry);

    if (rc == TXC_ECANCELED && self->entry.left_ms != 0)
        return transaction_abort (
            self, api_problem (409, TXC_ECONN, retry_of (TXC_ECONN),
                               "the connection was closed while the first statement waited or ran"));
    if (rc == TXC_ERM && !txc_tx_is_rollback_only (self->tx))
        return s_failed_after_savepoint (self, list, operation);
    if (rc != TXC_OK)
        return s_work_failed (self, list);

    size_t size = statements_result_size (list);
    budget_claim (operation->caller->claim, client_library (self->client), size);
    answer_t answer = statements_answer (list);
    if (answer.status != 200)
        return transaction_abort (self, answer);

    const char *branch = txc_tx_deciding_branch (self->tx);
    if (branch)
        json_object_set_new (answer.body, "branch", json_string (branch));
    self->statements++;
    transaction_keep_result (self, operation->body, answer, size);
    if (self->is_snapshot) /* the end of a snapshot waits for no database */
        return answer;

    for (int i = 0; i < list->n; i++)
        json_object_set_new (self->rms, list->all[i].rm,
                             json_string (statements_is_call (list, i) ? "service" : "database"));
    return answer;
}

/* Runs the statement if it has the next number, and repeats the answer if it has the last one. */
static answer_t s_execute_once (transaction_t *self, const operation_t *operation, const statements_t *list)
{
    char *end;
    json_int_t number = strtoll (operation->name, &end, 10);
    if (!*end && number == self->statements + 1) {
        transaction_take_replies (self, operation);
        return s_execute (self, list, operation);
    }

    bool is_repeated = !*end && number == self->statements && json_equal (self->statement, operation->body);
    if (is_repeated && self->result)
        return (answer_t){self->result_status, json_incref (self->result)};
    if (is_repeated)
        return transaction_abort (
            self, api_problem (409, TXC_EBRANCH, retry_of (TXC_EBRANCH),
                               "the statement's result was lost on its way, and was too large to keep"));

    return api_problem (
        422, TXC_EPROTO, RETRY_NO,
        "the next statement has the number %lld; only the last one can be repeated, with the same body",
        (long long) self->statements + 1);
}

answer_t transaction_execute (const operation_t *operation)
{
    statements_t list;
    answer_t answer = statements_read_body (&list, operation->caller, operation->body);
    transaction_t *self = answer.status ? NULL : s_hold_active (operation, &answer);
    if (self)
        answer = transactions_release (self, s_execute_once (self, operation, &list));
    statements_clear (&list);
    return answer;
}

static answer_t s_enlist (transaction_t *self, const operation_t *operation,
                          const txc_connection_t *connection)
{
    const char *rm = operation->name;
    if (self->is_snapshot)
        return api_problem (
            400, TXC_EINVAL, RETRY_NO,
            "over HTTP, a snapshot cannot use the program's own connections: send statements");

    plans_end (self, operation->ran);
    if (transaction_uses_as (self, rm, "connection"))
        return (answer_t){200, json_object()};

    if (self->binding.task == BINDING_ENLIST && strcmp (self->binding.rm, rm) == 0)
        binding_take_replies (&self->binding, operation->done);
    else {
        transaction_take_replies (self, operation);
        if (txc_tx_enlist_start (self->tx, rm, connection) != TXC_OK)
            return s_work_failed (self, NULL);
        self->binding.task = BINDING_ENLIST;
        self->binding.lacks_pid = connection->dialect == TXC_DIALECT_POSTGRESQL && !connection->is_writable;
        if (connection->read_only)
            self->binding.has_read_only = true;
        copy_text (self->binding.rm, sizeof self->binding.rm, rm);
    }

    int rc = binding_advance (&self->binding, self->tx);
    if (rc != TXC_OK && rc != TXC_PENDING)
        return s_work_failed (self, NULL);
    if (rc == TXC_OK)
        s_add_connection (self);

    answer_t answer = rc == TXC_OK ? (answer_t){200, json_object()} : transaction_steps (self);
    if (connection->pipelines && (rc == TXC_OK || self->binding.steps->is_last))
        plans_add_kind (self, rm, answer);
    return answer;
}

answer_t transaction_enlist (const operation_t *operation)
{
    txc_connection_t connection;
    answer_t answer = binding_read_connection (operation->body, &connection);
    if (!answer.status)
        answer = caller_check_rm (operation->caller, operation->name);
    transaction_t *self = answer.status ? NULL : s_hold_active (operation, &answer);
    return self ? transactions_release (self, s_enlist (self, operation, &connection)) : answer;
}

static answer_t s_serve_call (const operation_t *operation,
                              answer_t (*serve) (calls_t *calls, txc_tx_t *tx, const operation_t *operation))
{
    answer_t answer = {0};
    transaction_t *self = s_hold_active (operation, &answer);
    if (!self)
        return answer;

    transaction_take_replies (self, operation);
    answer = serve (&self->calls, self->tx, operation);
    return transactions_release (self, answer.status ? answer : s_work_failed (self, NULL));
}

answer_t transaction_export (const operation_t *operation)
{
    return s_serve_call (operation, calls_export);
}

answer_t transaction_reattach (const operation_t *operation)
{
    return s_serve_call (operation, calls_reattach);
}

answer_t transaction_take_response (const operation_t *operation)
{
    return s_serve_call (operation, calls_take_response);
}

answer_t transaction_check_savepoints (const operation_t *operation)
{
    return s_serve_call (operation, calls_check_savepoints);
}

answer_t transaction_drop (const operation_t *operation)
{
    return s_serve_call (operation, calls_drop);
}
