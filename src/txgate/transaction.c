/* SPDX-License-Identifier: Apache-2.0 */
/* transaction.c - the answers that one transaction gives, and keeps for repeated requests. */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_propagation.h>

#include "base/check.h"
#include "os/system.h"
#include "txgate/transaction.h"

enum { KEPT_MAX = 32 << 20 }; /* bytes of the results that are kept for repeated requests */

pthread_mutex_t transactions_lock = PTHREAD_MUTEX_INITIALIZER;

static _Atomic size_t s_kept; /* the sum of all result_size */

bool transaction_id_is_part (const char *id)
{
    if (strncmp (id, PART_PREFIX, strlen (PART_PREFIX)) != 0)
        return false;
    const char *digits = id + strlen (PART_PREFIX);
    return digits[0] && !digits[strspn (digits, "0123456789abcdef")];
}

bool transaction_is_active (const transaction_t *self)
{
    return self->tx && !self->committing;
}

json_t *answer_pending (txc_tx_t *tx)
{
    json_t *pending = json_array();
    for (const char *const *rm = txc_tx_report (tx)->unapplied; *rm; rm++)
        json_array_append_new (pending, json_string (*rm));
    return pending;
}

json_t *answer_timings (txc_tx_t *tx)
{
    const txc_timings_t *timings = txc_tx_timings (tx);
    if (!timings->has_phases)
        return json_pack ("{sI}", "waiting_ms", (json_int_t) timings->waiting_ms);

    return json_pack ("{sI sI sI sI ss*}", "waiting_ms", (json_int_t) timings->waiting_ms, "prepare_ms",
                      (json_int_t) timings->prepare_ms, "decision_ms", (json_int_t) timings->decision_ms,
                      "commit_ms", (json_int_t) timings->commit_ms, "slowest_rm",
                      timings->slowest_rm[0] ? timings->slowest_rm : NULL);
}

retry_t retry_of (int code)
{
    return txc_error_is_retryable (&(txc_error_info_t){.code = code}) ? RETRY_TRANSACTION : RETRY_NO;
}

void transaction_keep_result (transaction_t *self, json_t *request, answer_t answer, size_t size)
{
    json_decref (self->statement);
    self->statement = json_incref (request);

    json_decref (self->result);
    self->result_status = answer.status;
    s_kept -= self->result_size;
    bool fits = size < API_LARGE_RESULT || s_kept + size <= KEPT_MAX;
    self->result = fits ? json_incref (answer.body) : NULL;
    self->result_size = fits ? size : 0;
    s_kept += self->result_size;
}

void transaction_drop_tx (transaction_t *self)
{
    pthread_mutex_lock (&transactions_lock);
    txc_tx_t *tx = self->tx;
    self->tx = NULL;
    pthread_mutex_unlock (&transactions_lock);
    json_decref (self->binding.strays.processes);
    self->binding = (binding_t){0};
    txc_tx_destroy (&tx);
    client_give_back (&self->client);
    transaction_keep_result (self, NULL, (answer_t){0}, 0);
}

void transaction_destroy (transaction_t *self)
{
    transaction_drop_tx (self);
    json_decref (self->expected_connections);
    json_decref (self->plans);
    json_decref (self->rms);
    json_decref (self->calls.by_name);
    json_decref (self->end.body);
    pthread_cond_destroy (&self->released);
    free (self);
}

/* --- answers -------------------------------------------------------------------------------- */

answer_t answer_commit_was_requested (void)
{
    return api_problem (409, TXC_EPROTO, RETRY_NO, "the commit of this transaction was already requested");
}

answer_t transaction_kept_answer (const transaction_t *self)
{
    return (answer_t){self->end.status, json_deep_copy (self->end.body)};
}

bool transaction_uses_as (const transaction_t *self, const char *rm, const char *kind)
{
    const char *found = json_string_value (json_object_get (self->rms, rm));
    return found && strcmp (found, kind) == 0;
}

/* Lists the program's connections that it must discard, or those that it can use again. */
static json_t *s_connections (const transaction_t *self, bool must_discard)
{
    json_t *list = json_array();
    for (void *at = json_object_iter (self->rms); at; at = json_object_iter_next (self->rms, at)) {
        const char *rm = json_object_iter_key (at);
        if (transaction_uses_as (self, rm, "connection") &&
            txc_tx_must_discard (self->tx, rm) == must_discard)
            json_array_append_new (list, json_string (rm));
    }
    return list;
}

bool transaction_has_open_or_lost_connection (const transaction_t *self)
{
    json_t *list = s_connections (self, true);
    bool has = json_array_size (list) > 0;
    json_decref (list);
    return has;
}

answer_t transaction_steps (const transaction_t *self)
{
    bool crosses_services = self->is_part || json_object_size (self->calls.by_name) > 0;
    return binding_answer (&self->binding, crosses_services && self->binding.task != BINDING_ENLIST);
}

/* A part that has ended has a receipt, whether it is prepared or rolled back. */
static void s_add_receipt (const transaction_t *self, answer_t answer)
{
    char *receipt;
    txc_tx_detach (self->tx, &receipt);
    if (receipt)
        json_object_set_new (answer.body, "receipt", json_string (receipt));
    free (receipt);
}

answer_t transaction_keep_answer (transaction_t *self, int outcome, answer_t answer)
{
    ASSERT (self->outcome == TXC_PENDING && outcome != TXC_PENDING);
    self->outcome = outcome;
    self->end = answer;
    if (self->binding.rounds > 0)
        json_object_set_new (answer.body, "reusable", s_connections (self, false));
    if (self->is_part)
        s_add_receipt (self, answer);
    if (self->committing)
        json_object_set_new (answer.body, "timings", answer_timings (self->tx));
    transaction_drop_tx (self);
    return transaction_kept_answer (self);
}

answer_t transaction_keep_rollback (transaction_t *self, int rc, answer_t problem)
{
    ASSERT (!self->committing);
    if (rc != TXC_MIXED && rc != TXC_HAZARD)
        return transaction_keep_answer (self, TXC_ROLLED_BACK, answer_with_state (problem, TXC_ROLLED_BACK));
    txc_error_info_t error = txc_tx_error (self->tx);
    json_decref (problem.body);
    return transaction_keep_answer (self, rc, answer_not_committed (rc, &error));
}

/* Lets the console show the problem that the program gets.  Operators without the right to see values get
 * the text only if the code says that txgate has composed it. */
static void s_explain (transaction_t *self, const json_t *problem)
{
    const char *name = json_string_value (json_object_get (problem, "code"));
    txc_error_info_t error = {.code = TXC_EINVAL,
                              .text = json_string_value (json_object_get (problem, "detail"))};
    if (!name || !error.text || strcmp (error.text, BY_PROGRAM) == 0)
        return;

    if (strcmp (name, txc_code_name (TXC_ETIMEDOUT)) == 0)
        error.code = TXC_ETIMEDOUT;
    else if (strcmp (name, txc_code_name (TXC_ECOUNT)) == 0)
        error.code = TXC_ECOUNT;
    else if (strcmp (name, txc_code_name (TXC_ELIMIT)) == 0)
        error.code = TXC_ELIMIT;
    else if (strcmp (name, txc_code_name (TXC_ECONN)) == 0) /* A program that has left is no outage. */
        error.code = TXC_ECANCELED;
    txc_tx_explain (self->tx, &error);
}

answer_t transaction_abort (transaction_t *self, answer_t problem)
{
    s_explain (self, problem.body);
    if (self->is_part) /* The receipt tells the caller the first reason. */
        txc_tx_set_rollback_only (self->tx, json_string_value (json_object_get (problem.body, "detail")));

    /* The steps of a rollback also end a branch, and a dead program has no sessions. */
    bool may_have_strays = self->binding.strays.processes && self->binding.task != BINDING_ROLLBACK &&
                           self->fate == PROGRAM_LIVES;
    if (!may_have_strays)
        return transaction_keep_rollback (self, txc_tx_rollback (self->tx), problem);

    if (self->binding.task == BINDING_ENLIST)
        binding_finish (&self->binding, self->tx);
    int rc = strays_roll_back (&self->binding.strays, client_library (self->client), self->tx);
    return transaction_keep_rollback (self, rc, problem);
}

void transaction_give_up (transaction_t *self, int code, const char *why)
{
    json_decref (transaction_abort (self, api_problem (409, code, retry_of (code), "%s", why)).body);
}

bool transaction_is_overdue (const transaction_t *self)
{
    bool is_late = clock_ms() - self->begun_ms >= self->timeout_ms;
    return is_late && transaction_is_active (self) && self->binding.rounds == 0 && !self->plans;
}

void transaction_time_out (transaction_t *self)
{
    transaction_give_up (self, TXC_ETIMEDOUT, "the transaction's time-out has passed");
}

static const char s_lost_program[] = "the connection with which the program shows that it lives has closed";

txc_error_info_t transaction_error (const transaction_t *self)
{
    txc_error_info_t error = txc_tx_error (self->tx);
    if (error.code == TXC_ECANCELED && self->fate != PROGRAM_LIVES)
        return (txc_error_info_t){.code = TXC_ECONN, .text = s_lost_program};
    return error;
}

void transaction_leave_to_agents (transaction_t *self)
{
    if (transaction_is_active (self)) {
        transaction_give_up (self, TXC_ECONN, s_lost_program);
        return;
    }

    /* The commit goes on without the program's steps.  A repeated request can still ask for its outcome. */
    self->binding.is_abandoned = true;
    if (self->tx && self->binding.steps)
        binding_finish (&self->binding, self->tx);
}

int operation_ask_outcome (const operation_t *operation, uint32_t wait_ms)
{
    if (transaction_id_is_part (operation->gtrid))
        return TXC_FORGOTTEN;

    answer_t problem = {0};
    gateway_client_t *client = client_take (operation->caller, FOR_OUTCOMES, &problem);
    int outcome = TXC_UNKNOWN;
    if (client && binding_is_two_phase (operation->done, operation->ran))
        outcome = txc_client_two_phase_outcome (client_library (client), operation->gtrid, wait_ms);
    else if (client)
        outcome = txc_client_outcome (client_library (client), operation->gtrid, wait_ms);

    client_give_back (&client);
    json_decref (problem.body);
    return outcome;
}

/* Returns NULL unless the text names a branch in a resource manager that the caller may use. */
static const char *s_granted_branch (const caller_t *caller, const char *branch)
{
    char rm[RM_NAME_MAX + 1];
    uint64_t token;
    bool is_valid = branch && bqual_parse (branch, strlen (branch), rm, &token);
    return is_valid && principal_has_rm (&caller->principal, rm) ? branch : NULL;
}

int operation_settle (const operation_t *operation, const char *branch, uint32_t wait_ms)
{
    if (transaction_id_is_part (operation->gtrid))
        return TXC_FORGOTTEN;

    char text[BQUAL_MAX + 1];
    branch = s_granted_branch (operation->caller,
                               branch ? branch : binding_deciding_branch (operation->done, text));

    answer_t problem = {};
    gateway_client_t *client = client_take (operation->caller, FOR_OUTCOMES, &problem);
    int outcome = TXC_UNKNOWN;
    if (client)
        outcome = txc_client_settle (client_library (client), operation->gtrid, branch,
                                     binding_is_two_phase (operation->done, operation->ran), wait_ms);

    client_give_back (&client);
    json_decref (problem.body);
    return outcome;
}
