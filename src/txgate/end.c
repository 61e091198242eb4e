/* SPDX-License-Identifier: Apache-2.0 */
/* end.c - the requests that end a transaction, or ask how it has ended. */
#include "config.h"

#include <string.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_propagation.h>

#include "os/system.h"
#include "txgate/transaction.h"

enum {
    PENDING_MS = 500, /* how long the answer to a commit waits for services */
    COMMIT_MS = 5000  /* how long it waits for the decision and the databases */
};

void transaction_refuse (const operation_t *operation, answer_t *refusal)
{
    /* If another request holds the transaction, transactions_hold cancels the transaction.  So no later
     * commit succeeds, even if transactions_hold gives up waiting. */
    answer_t problem;
    transaction_t *self = transactions_hold (operation, true, &problem);
    json_decref (problem.body);
    if (!self)
        return;

    if (transaction_is_active (self)) {
        const char *why = json_string_value (json_object_get (refusal->body, "detail"));
        answer_t later =
            api_problem (409, TXC_ROLLED_BACK, RETRY_NO, "an earlier request was refused with status %u: %s",
                         refusal->status, why);
        json_decref (transaction_abort (self, later).body);
    }

    if (self->is_part && self->outcome == TXC_OK)
        json_object_set_new (refusal->body, "state", json_string ("prepared"));
    else if (self->outcome != TXC_PENDING)
        answer_with_state (*refusal, self->outcome);
    transactions_release (self, *refusal);
}

static answer_t s_committed (const transaction_t *self)
{
    return (answer_t){200, json_pack ("{ss so}", "state", "committed", "pending", answer_pending (self->tx))};
}

/* True if the commit is decided, and only services have not applied it.  Its answer waits for no service. */
static bool s_awaits_only_services (const transaction_t *self)
{
    const char *const *unapplied = txc_tx_report (self->tx)->unapplied;
    for (const char *const *rm = unapplied; *rm; rm++)
        if (!transaction_uses_as (self, *rm, "service"))
            return false;
    return unapplied[0] != NULL;
}

static int s_continue_commit (transaction_t *self, bool waits)
{
    if (self->binding.task != BINDING_COMMIT) {
        txc_tx_set_commit_return (self->tx, waits ? TXC_ONLY_COMPLETED : TXC_DECISION_LOGGED);
        int rc = txc_tx_commit_start (self->tx, PENDING_MS);
        if (rc != TXC_OK)
            return rc;
        self->binding.task = BINDING_COMMIT;
    }
    return binding_advance (&self->binding, self->tx);
}

/* Commits, and waits until the databases show the change.  Returns the outcome, TXC_UNKNOWN, or TXC_PENDING
 * if the program must run steps. */
static int s_await_commit (transaction_t *self, bool waits)
{
    for (uint64_t until_ms = clock_ms() + COMMIT_MS; clock_ms() < until_ms;) {
        int rc = s_continue_commit (self, waits);
        if (rc != TXC_UNKNOWN || txc_tx_has_ended (self->tx))
            return rc;
        if (s_awaits_only_services (self))
            return TXC_OK;
    }

    /* The time is up, so a known decision is enough. */
    return txc_tx_report (self->tx)->unapplied[0] ? s_continue_commit (self, false) : TXC_UNKNOWN;
}

/* Prepares a part.  Returns as s_await_commit does. */
static int s_continue_detach (transaction_t *self)
{
    if (self->binding.task != BINDING_COMMIT) {
        int rc = txc_tx_detach_start (self->tx);
        if (rc != TXC_OK)
            return rc;
        self->binding.task = BINDING_COMMIT;
    }
    return binding_advance (&self->binding, self->tx);
}

static answer_t s_commit (transaction_t *self, bool waits)
{
    self->committing = true;
    int rc = self->is_part ? s_continue_detach (self) : s_await_commit (self, waits);
    if (rc == TXC_PENDING) {
        answer_t steps = transaction_steps (self);
        /* After the last steps, the program need not ask again. */
        if (json_is_true (json_object_get (steps.body, "last")))
            json_object_set_new (steps.body, "timings", answer_timings (self->tx));
        return steps;
    }
    if (rc == TXC_OK && self->is_part)
        return transaction_keep_answer (self, TXC_OK,
                                        (answer_t){200, json_pack ("{ss}", "state", "prepared")});
    if (rc == TXC_OK)
        return transaction_keep_answer (self, TXC_OK, s_committed (self));
    /* The sender of DELETE wants no other try, but a program that was taken for dead does. */
    if (rc == TXC_ROLLED_BACK && self->binding.is_abandoned && self->fate == PROGRAM_LIVES)
        return transaction_keep_answer (self, rc,
                                        answer_with_state (api_problem (409, rc, RETRY_NO, BY_PROGRAM), rc));

    txc_error_info_t error = transaction_error (self);
    answer_t answer = answer_not_committed (rc, &error);
    if (answer.status != 504)
        return transaction_keep_answer (self, rc, answer);

    if (txc_tx_has_ended (self->tx))
        transaction_drop_tx (self); /* only the coordinator can tell more */
    return answer;
}

/* Commits unless some work is missing.  `statements` is how many the program has counted, or negative if it
 * does not say. */
static answer_t s_commit_checked (transaction_t *self, json_int_t statements, bool waits)
{
    if (self->committing)
        return s_commit (self, waits);
    if (self->binding.task == BINDING_ROLLBACK)
        return transaction_abort (self, api_problem (409, TXC_ROLLED_BACK, RETRY_NO, BY_PROGRAM));

    answer_t problem = transactions_check_expected (self);
    if (problem.status)
        return transaction_abort (self, problem);
    if (statements >= 0 && statements != self->statements)
        return transaction_abort (self, api_problem (409, TXC_ECOUNT, retry_of (TXC_ECOUNT),
                                                     "%lld statements have run, but the commit names %lld",
                                                     (long long) self->statements, (long long) statements));
    return s_commit (self, waits);
}

/* Returns the outcome of a transaction that is no longer active.  A branch that was pending may have ended
 * differently since. */
static int s_outcome_now (const transaction_t *self, const operation_t *operation)
{
    bool is_final =
        self->outcome != TXC_PENDING && json_array_size (json_object_get (self->end.body, "pending")) == 0;
    int told = is_final ? self->outcome : operation_ask_outcome (operation, OUTCOME_MS);
    return told == TXC_PENDING || told == TXC_UNKNOWN ? self->outcome : told;
}

/* The members of a request to commit. */
typedef struct commit {
    json_int_t statements;
    int waits, unless_written;
    const char *branch;
    response_t response;
} commit_t;

static answer_t s_serve_commit (const operation_t *operation, const commit_t *commit)
{
    answer_t answer;
    transaction_t *self = transactions_hold (operation, false, &answer);
    if (self && self->outcome != TXC_PENDING) {
        int now = s_outcome_now (self, operation);
        return transactions_release (self, now == self->outcome ? transaction_kept_answer (self)
                                                                : answer_not_committed (now, NULL));
    }
    if (self && self->tx) {
        transaction_take_replies (self, operation);
        bool is_first = transaction_is_active (self) && self->binding.task == BINDING_IDLE;
        if (is_first && commit->unless_written)
            txc_tx_forbid_writes (self->tx, "it has written, and then answered that it has found nothing");
        if (is_first && commit->response.method)
            response_announce (&commit->response, self->tx);
        return transactions_release (self, s_commit_checked (self, commit->statements, commit->waits));
    }

    if (self)
        transactions_release (self, answer);
    else if (answer.status)
        return answer;

    /* This txgate has no transaction of the library any more, or never had it.  Only the coordinator can
     * tell. */
    int outcome = operation_settle (operation, commit->branch, COMMIT_MS);
    if (outcome != TXC_OK)
        return answer_not_committed (outcome, NULL);
    return (answer_t){200, json_pack ("{ss s[]}", "state", "committed", "pending")};
}

answer_t transaction_commit (const operation_t *operation)
{
    commit_t commit = {.statements = -1, .waits = true};
    json_t *response = NULL;
    json_error_t error;
    if (json_unpack_ex (operation->body, &error, JSON_STRICT, "{s?I s?b s?b s?o s?s}", "statements",
                        &commit.statements, "wait", &commit.waits, "unless_written", &commit.unless_written,
                        "response", &response, "branch", &commit.branch))
        return api_invalid (&error);
    if (commit.unless_written && !transaction_id_is_part (operation->gtrid))
        return api_problem (400, TXC_EINVAL, RETRY_NO, "unless_written is for the part of a called service");

    answer_t problem = response_read (response, transaction_id_is_part (operation->gtrid), &commit.response);
    return problem.status ? problem
                          : response_add_status (&commit.response, s_serve_commit (operation, &commit));
}

/* A report only saves the agents work, so one that cannot be taken at once is dropped. */
static void s_take_report (const operation_t *operation)
{
    answer_t problem;
    transaction_t *self = transactions_hold (operation, false, &problem);
    json_decref (problem.body);
    if (!self)
        return;

    bool is_awaited = self->tx && self->committing && self->binding.steps && self->binding.steps->is_last;
    if (is_awaited)
        binding_take_replies (&self->binding, operation->done);
    if (is_awaited && !self->binding.steps)
        json_decref (s_commit (self, false).body);
    transactions_release (self, (answer_t){});
}

answer_t end_take_reports (const caller_t *caller, json_t *reports)
{
    if (reports && !json_is_object (reports))
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "reports must be an object, by the id of the transaction");

    for (void *at = json_object_iter (reports); at; at = json_object_iter_next (reports, at)) {
        operation_t operation = {
            .caller = caller, .gtrid = json_object_iter_key (at), .done = json_object_iter_value (at)};
        answer_t problem = binding_check_done (operation.done);
        if (problem.status)
            return problem;
        s_take_report (&operation);
    }
    return (answer_t){};
}

answer_t transaction_roll_back (const operation_t *operation)
{
    answer_t problem;
    transaction_t *self = transactions_hold (operation, true, &problem);
    if (problem.status)
        return problem;

    if (self && transaction_is_active (self))
        transaction_give_up (self, TXC_ROLLED_BACK, BY_PROGRAM);
    else if (self)
        self->binding.is_abandoned = true;

    int outcome = self ? self->outcome : operation_settle (operation, NULL, COMMIT_MS);
    answer_t answer = {.status = 204};
    if (outcome == TXC_OK || (self && outcome == TXC_PENDING))
        answer = answer_commit_was_requested();
    else if (outcome != TXC_ROLLED_BACK)
        answer = answer_not_committed (outcome, NULL);
    return self ? transactions_release (self, answer) : answer;
}

/* True if another try may avoid the program's error `cause`, which is all zero if there was none.  An error
 * without a code of a server may come from the program itself, so it counts only if a connection was lost. */
static bool s_is_temporary (const txc_sql_reply_t *cause, bool has_lost_connection)
{
    txc_error_info_t error = {
        .code = TXC_ERM, .native = cause->native, .sqlstate = cause->sqlstate, .text = cause->text};
    return cause->lost ? has_lost_connection : txc_error_is_retryable (&error);
}

static retry_t s_retry_after (const transaction_t *self, const txc_sql_reply_t *cause)
{
    /* SQLSTATE 25006 is a write in a read-only transaction.  It is a sign of a failover, and so retryable,
     * unless the program itself has declared a connection read-only. */
    if (self->binding.has_read_only && strcmp (cause->sqlstate, "25006") == 0)
        return RETRY_NO;
    txc_error_info_t earlier = transaction_error (self);
    if (earlier.code == TXC_ETIMEDOUT || earlier.code == TXC_EDOWN)
        return RETRY_NO;
    if (txc_error_is_retryable (&earlier) ||
        s_is_temporary (cause, transaction_has_open_or_lost_connection (self)))
        return RETRY_TRANSACTION;
    return RETRY_NO;
}

/* Lets the receipt of a part tell the program's error, and whether another try of the caller can help. */
static void s_tell_caller (transaction_t *self, const txc_sql_reply_t *cause, response_t response)
{
    txc_error_info_t error = {
        .code = TXC_ERM, .native = cause->native, .sqlstate = cause->sqlstate, .text = cause->text};

    /* The program does not say which of its databases has failed, so the error names the first one. */
    const char *rm = json_object_iter_key (json_object_iter (self->rms));
    if (rm && s_is_temporary (cause, false)) {
        txc_tx_enlist_failed (self->tx, rm, &error);
        return;
    }

    response.method = nullptr; /* After a rollback, the status of a look-up excuses nothing. */
    response.status = response.status ? response.status : 500;
    response.has_failure = true;
    response.failure = *cause;
    response_announce (&response, self->tx);
}

/* Lets the console show the error of a database.  It also becomes the library's reason, so that a later
 * failure of the rollback is not taken for the cause. */
static void s_tell_operators (transaction_t *self, const txc_sql_reply_t *cause)
{
    txc_tx_explain (self->tx, &(txc_error_info_t){.code = TXC_ERM,
                                                  .native = cause->native,
                                                  .sqlstate = cause->sqlstate,
                                                  .text = cause->text});
    txc_tx_set_rollback_only (self->tx, cause->text);
}

/* Returns false if the program must run steps first. */
static bool s_continue_rollback (transaction_t *self, const txc_sql_reply_t *cause,
                                 const response_t *response)
{
    if (self->binding.task != BINDING_ROLLBACK) {
        if (cause->text[0] && self->is_part)
            s_tell_caller (self, cause, *response);
        else if (cause->text[0] && !cause->lost)
            s_tell_operators (self, cause);
        txc_tx_rollback_start (self->tx);
        self->binding.task = BINDING_ROLLBACK;
    }

    int rc = binding_advance (&self->binding, self->tx);
    if (rc == TXC_PENDING)
        return false;

    answer_t problem = api_problem (409, TXC_ROLLED_BACK, s_retry_after (self, cause), BY_PROGRAM);
    json_decref (transaction_keep_rollback (self, rc, problem).body);
    return true;
}

/* Turns the answer that a commit would get into that of a rollback. */
static answer_t s_rollback_answer (int outcome, answer_t end)
{
    answer_t answer;
    if (outcome == TXC_OK)
        answer = answer_commit_was_requested();
    else if (outcome == TXC_ROLLED_BACK)
        answer = (answer_t){200, json_pack ("{ss sO sO* sO*}", "state", "rolled_back", "retry",
                                            json_object_get (end.body, "retry"), "reusable",
                                            json_object_get (end.body, "reusable"), "receipt",
                                            json_object_get (end.body, "receipt"))};
    else
        return end;
    json_decref (end.body);
    return answer;
}

static answer_t s_serve_rollback (const operation_t *operation, const txc_sql_reply_t *cause,
                                  const response_t *response)
{
    answer_t problem;
    transaction_t *self = transactions_hold (operation, false, &problem);
    if (problem.status)
        return problem;

    if (!self) {
        int outcome = operation_settle (operation, NULL, COMMIT_MS);
        answer_t end = answer_not_committed (outcome, NULL);

        /* The agents have ended the program's sessions, so its connections count as lost. */
        if (outcome == TXC_ROLLED_BACK && !s_is_temporary (cause, true))
            json_object_set_new (end.body, "retry", json_string ("no"));
        return s_rollback_answer (outcome, end);
    }

    if (transaction_is_active (self)) {
        transaction_take_replies (self, operation);
        if (!s_continue_rollback (self, cause, response))
            return transactions_release (self, transaction_steps (self));
    }

    if (self->outcome == TXC_PENDING)
        return transactions_release (self, answer_commit_was_requested());
    return transactions_release (self, s_rollback_answer (self->outcome, transaction_kept_answer (self)));
}

answer_t transaction_roll_back_in_steps (const operation_t *operation)
{
    json_t *cause_json = NULL, *response_json = NULL;
    json_error_t error;
    if (json_unpack_ex (operation->body, &error, JSON_STRICT, "{s?o s?o}", "cause", &cause_json, "response",
                        &response_json))
        return api_invalid (&error);

    txc_sql_reply_t cause = {0};
    response_t response;
    answer_t problem = response_read (response_json, transaction_id_is_part (operation->gtrid), &response);
    if (!problem.status && cause_json)
        problem = binding_read_reply (cause_json, &cause);
    return problem.status ? problem
                          : response_add_status (&response, s_serve_rollback (operation, &cause, &response));
}

static answer_t s_state (const char *name)
{
    return (answer_t){200, json_pack ("{ss}", "state", name)};
}

answer_t transaction_state (const operation_t *operation)
{
    answer_t problem;
    transaction_t *self = transactions_hold (operation, false, &problem);
    if (!self)
        return problem.status ? problem
                              : s_state (api_state_name (operation_ask_outcome (operation, OUTCOME_MS)));

    if (transaction_is_overdue (self))
        transaction_time_out (self);

    if (self->is_part && self->outcome == TXC_OK)
        return transactions_release (self, s_state ("prepared"));

    const char *state =
        transaction_is_active (self) ? "active" : api_state_name (s_outcome_now (self, operation));
    return transactions_release (self, s_state (state));
}
