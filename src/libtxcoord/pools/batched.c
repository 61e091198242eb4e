/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/pools/batched.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "libtxcoord/client.h"
#include "libtxcoord/pools/pool.h"
#include "libtxcoord/transaction.h"

#define SAVEPOINT "SAVEPOINT txcoord_call"

/* The transaction of a batch.  It belongs to the call that has the turn.  But another thread can break the
 * batch, so `loans` and `is_broken` change only under the lock of turns_t. */
typedef struct shared_tx {
    txc_tx_t *tx;
    loan_t *loans;
    bool is_broken;
    atomic_uint references; /* the call with the turn, and the one that has broken the batch */
} shared_tx_t;

static turns_t *s_turns (const batched_t *self)
{
    return &self->handle->engine->turns;
}

static txc_batch_verb_t s_report (batched_t *self, txc_batch_event_t event)
{
    return turns_report (s_turns (self), &self->sleeper, event, nullptr, 0);
}

static void s_deliver (sleeper_t *to, txc_batch_verb_t verb, sleeper_t *from, sleeper_t *first)
{
    batched_t *self = CONTAINER (to, batched_t, sleeper);
    if (verb == TXC_ORDER_RUN || verb == TXC_ORDER_RUN_GUARDED)
        self->shared = CONTAINER (first, batched_t, sleeper)->shared;
    else if (verb == TXC_ORDER_OUTCOME && to != from)
        self->end = CONTAINER (from, batched_t, sleeper)->end;
    else if (verb == TXC_ORDER_BREAK) {
        self->shared->is_broken = true;
        self->shared->references++;
        for (loan_t *loan = self->shared->loans; loan; loan = loan->next)
            loan_cut (loan);
    }
}

static void s_unref (shared_tx_t *shared)
{
    if (--shared->references > 0)
        return;
    loans_return (&shared->loans);
    free (shared);
}

void batched_init (batched_t *self, txc_client_t *client, txc_tx_t *handle)
{
    *self = (batched_t){.sleeper = {.deliver = s_deliver, .wake = PTHREAD_COND_INITIALIZER},
                        .client = client,
                        .handle = handle};
    handle->batched = self;
}

/* --- a turn ------------------------------------------------------------------------------ */

static bool s_fail (batched_t *self, const errinfo_t *error)
{
    self->handle->error = *error;
    tx_set_rollback_only (self->handle);
    return false;
}

static bool s_withdraw (batched_t *self, const char *why)
{
    tx_withdraw (self->handle, why);
    return false;
}

static bool s_begin (batched_t *self)
{
    txc_tx_options_t options = self->handle->options;
    char name[LABEL_MAX + 1];
    snprintf (name, sizeof name, "%.*s", (int) label_name_size (options.name), options.name);
    options.name = name;
    options.traceparent = nullptr;
    options.batch = 0;
    options.timeout_ms = shell_left_ms (self->handle->deadline_ms);

    errinfo_t error;
    shared_tx_t *shared = calloc (1, sizeof *shared);
    if (shared && (shared->tx = txc_tx_begin (self->client, &options)) != nullptr) {
        shared->references = 1;
        self->shared = shared;
        return true;
    }
    if (shared)
        error = client_last_error();
    else
        error_no_memory (&error);
    free (shared);
    return s_fail (self, &error);
}

static txc_batch_verb_t s_arrive (batched_t *self)
{
    const txc_tx_options_t *options = &self->handle->options;
    char kind[LABEL_MAX + 100];
    snprintf (kind, sizeof kind, "%u %u %d %d %d %d %.*s", options->timeout_ms, options->grace_ms,
              (int) options->isolation, (int) options->commit_return, (int) options->mode,
              options->read_only != 0, (int) label_name_size (options->name), options->name);
    return turns_report (s_turns (self), &self->sleeper, TXC_CALL_ARRIVES, kind, self->handle->deadline_ms);
}

static bool s_await_turn (batched_t *self)
{
    self->state = BATCHED_OVER;
    if (self->has_read_id || self->handle->parent[0])
        return s_withdraw (self, "the transaction needs its id, or is nested in another one");

    txc_batch_verb_t verb = s_arrive (self);
    if (verb == TXC_ORDER_ALONE)
        return s_withdraw (self, "the batches are slow or keep failing");
    if (!verb) {
        errinfo_t error;
        error_set (&error, TXC_ETIMEDOUT, "the transaction's time-out passed while it waited for a batch");
        return s_fail (self, &error);
    }

    self->state = BATCHED_IN_TURN;
    self->is_guarded = verb == TXC_ORDER_RUN_GUARDED;
    bool has_transaction = verb != TXC_ORDER_BEGIN || s_begin (self);
    self->handle->shared = has_transaction ? self->shared->tx : nullptr;
    tx_note_turn (self->handle);
    return has_transaction;
}

/* At REPEATABLE READ, the first plain read in MariaDB or MySQL fixes the snapshot for all later calls.  One
 * that locks a row and then reads would miss what the previous holder of the lock has committed.  The library
 * does not see the statements, so it lets the branch read with locks, which gives the latest rows. */
static bool s_needs_locking_reads (batched_t *self)
{
    pthread_mutex_lock (&s_turns (self)->mutex);
    bool may_have_followers = !list_is_empty (&s_turns (self)->sleepers);
    pthread_mutex_unlock (&s_turns (self)->mutex);
    return may_have_followers && !self->handle->options.read_only;
}

static loan_t *s_add_loan (batched_t *self, txc_pool_t *pool)
{
    shared_tx_t *shared = self->shared;
    shared->tx->reads_with_locks = s_needs_locking_reads (self);
    loan_t *loan = pool_lend (pool, shared->tx);
    if (!loan) {
        s_fail (self, &shared->tx->error);
        return nullptr;
    }

    pthread_mutex_lock (&s_turns (self)->mutex);
    loan->next = shared->loans;
    shared->loans = loan;
    if (shared->is_broken)
        loan_cut (loan);
    pthread_mutex_unlock (&s_turns (self)->mutex);
    return loan;
}

static bool s_run (const batched_t *self, const loan_t *loan, const char *sql)
{
    txc_tx_t *tx = self->shared->tx;
    return callbacks_run (enlist_find (tx, loan->rm), sql, tx->deadline_ms);
}

/* A branch of PostgreSQL takes its snapshot when it is enlisted.  Alone, a function that comes to it from
 * another database would see all that was committed until then. */
static bool s_has_old_snapshot (const batched_t *self, const loan_t *wanted)
{
    const txc_tx_t *tx = self->shared->tx;
    if (tx->options.isolation != TXC_ISOLATION_REPEATABLE_READ || tx->options.read_only ||
        enlist_find (tx, wanted->rm)->script.connection.dialect != TXC_DIALECT_POSTGRESQL)
        return false;
    for (const loan_t *loan = self->shared->loans; loan; loan = loan->next)
        if (loan->is_in_turn)
            return true;
    return false;
}

void *batched_borrow (batched_t *self, txc_pool_t *pool)
{
    if (self->state == BATCHED_UNUSED && !s_await_turn (self))
        return nullptr;
    if (!self->handle->shared) {
        tx_fail (self->handle, TXC_EPROTO, "an earlier request for a connection has failed");
        return nullptr;
    }

    loan_t *loan = loans_find (self->shared->loans, pool);
    if (loan && loan->is_in_turn)
        return loan->pooled.connection;
    if (loan && s_has_old_snapshot (self, loan)) {
        s_withdraw (self, "the snapshot of the batch may be older than the function's locks");
        return nullptr;
    }
    if (!loan && !(loan = s_add_loan (self, pool)))
        return nullptr;

    if (self->is_guarded && !s_run (self, loan, SAVEPOINT)) {
        s_withdraw (self, "the batch cannot set a savepoint");
        txc_tx_set_rollback_only (self->shared->tx, "the batch cannot set a savepoint");
        return nullptr;
    }
    loan->is_in_turn = true;
    return loan->pooled.connection;
}

/* --- the end of a turn ------------------------------------------------------------------- */

/* True if the function has left its connections as the next one expects them.  A statement takes the results
 * that it has not read, and fails if it has ignored an error in PostgreSQL. */
static bool s_has_left_ready (const batched_t *self)
{
    for (const loan_t *loan = self->shared->loans; loan; loan = loan->next) {
        if (!loan->is_in_turn || loan->driver->is_ready (loan->pooled.connection))
            continue;
        if (!s_run (self, loan, "SELECT 1") || !loan->driver->is_ready (loan->pooled.connection))
            return false;
    }
    return true;
}

/* True if an earlier call may have caused the last error: by a query before SET TRANSACTION, or by a cursor
 * or a temporary table of the same name. */
static bool s_may_blame_sharing (const batched_t *self)
{
    for (const loan_t *loan = self->shared->loans; loan; loan = loan->next) {
        const char *sqlstate = enlist_find (self->shared->tx, loan->rm)->script.last_error.sqlstate;
        bool is_duplicate = strcmp (sqlstate, "42P03") == 0 || strcmp (sqlstate, "42P07") == 0;
        if (loan->is_in_turn && (is_duplicate || strncmp (sqlstate, "25", 2) == 0))
            return true;
    }
    return false;
}

static txc_batch_event_t s_undo (batched_t *self)
{
    txc_tx_t *tx = self->shared->tx;
    tx_adopt_errors (tx, false);
    txc_error_info_t reason = client_error_info (&self->handle->reason, "");
    if (txc_tx_is_rollback_only (tx) || txc_error_is_retryable (&reason))
        return TXC_CALL_SPOILED;

    bool is_withdrawn = self->handle->must_run_alone || s_may_blame_sharing (self);
    for (const loan_t *loan = self->shared->loans; loan; loan = loan->next)
        if (loan->is_in_turn && (!self->is_guarded || !s_run (self, loan, "ROLLBACK TO " SAVEPOINT)))
            return TXC_CALL_SPOILED;
    return is_withdrawn ? TXC_CALL_WITHDRAWN : TXC_CALL_UNDONE;
}

/* Ends the handle of a call that has failed, and undoes its work.  Returns the event that says so. */
static txc_batch_event_t s_end_turn (batched_t *self, int code)
{
    txc_tx_t *handle = self->handle;
    if (handle->at_commit || self->has_read_id)
        s_withdraw (self, "the transaction needs its id, or has statements for agents");
    bool has_failed = code != TXC_OK || handle->stage != STAGE_OPEN || txc_tx_is_rollback_only (handle);
    if (!has_failed && s_has_left_ready (self))
        return TXC_CALL_SUCCEEDED;

    if (!has_failed)
        s_withdraw (self, "the function has left a connection in a failed state");
    tx_end_work (handle, code);
    return self->shared ? s_undo (self) : TXC_CALL_SPOILED;
}

/* Commits or rolls back, and keeps the result in `end`.  Returns the event that says so. */
static txc_batch_event_t s_end_transaction (batched_t *self, bool commits)
{
    shared_tx_t *shared = self->shared;
    if (!shared) {
        self->end = (batch_end_t){.outcome = TXC_ROLLED_BACK, .reason = self->handle->reason};
        return TXC_BATCH_ROLLED_BACK;
    }

    txc_tx_t *tx = shared->tx;
    if (!commits) {
        tx->error = self->handle->reason;
        if (tx->error.code < 0)
            tx_set_rollback_only (tx);
    }
    tx_end_work (tx, commits ? TXC_OK : TXC_ECANCELED);
    self->end =
        (batch_end_t){.outcome = tx->outcome, .reason = tx->reason, .unapplied = tx_facts (tx).unapplied};
    memcpy (self->end.gtrid, tx->gtrid, sizeof self->end.gtrid);

    tx_give_connections_back (tx);
    loans_review (shared->loans, tx);
    txc_tx_destroy (&shared->tx);
    s_unref (shared);

    if (self->end.outcome == TXC_OK)
        return TXC_BATCH_COMMITTED;
    bool is_rolled_back =
        self->end.outcome == TXC_ROLLED_BACK || (!commits && self->end.outcome == TXC_UNKNOWN);
    return is_rolled_back ? TXC_BATCH_ROLLED_BACK : TXC_BATCH_IN_DOUBT;
}

/* The slow function may take further connections meanwhile, which are cut before they run anything. */
static void s_finish_break (batched_t *self)
{
    pthread_mutex_lock (&s_turns (self)->mutex);
    const loan_t *loans = self->shared->loans;
    pthread_mutex_unlock (&s_turns (self)->mutex);

    for (const loan_t *loan = loans; loan; loan = loan->next)
        loan_interrupt (loan);
    s_unref (self->shared);
}

static void s_take_outcome (batched_t *self)
{
    txc_tx_t *handle = self->handle;
    handle->stage = STAGE_ENDED;
    handle->outcome = self->end.outcome;
    handle->error = handle->reason = self->end.reason;
    memcpy (handle->gtrid, self->end.gtrid, sizeof handle->gtrid);
}

/* Returns the call's final order. */
static txc_batch_verb_t s_leave_batch (batched_t *self, int code)
{
    txc_batch_event_t event = s_end_turn (self, code);
    for (loan_t *loan = self->shared ? self->shared->loans : nullptr; loan; loan = loan->next)
        loan->is_in_turn = false;

    self->state = BATCHED_OVER;
    txc_batch_verb_t verb = s_report (self, event);
    if (verb == TXC_ORDER_COMMIT || verb == TXC_ORDER_ROLL_BACK)
        verb = s_report (self, s_end_transaction (self, verb == TXC_ORDER_COMMIT));
    if (verb == TXC_ORDER_BREAK)
        s_finish_break (self);
    return verb;
}

bool batched_end (batched_t *self, int code)
{
    txc_tx_t *handle = self->handle;
    if (self->state == BATCHED_IN_TURN)
        tx_note_turn (nullptr);
    handle->shared = nullptr;

    /* In a forked child, the batch and its other threads are those of the parent. */
    if (engine_is_inherited (handle->engine)) {
        tx_end_work (handle, code);
        return false;
    }

    if (tx_facts (handle).has_refused_work)
        handle->must_run_alone = true;
    if (self->state != BATCHED_IN_TURN) {
        tx_end_work (handle, code);
        return handle->must_run_alone;
    }

    txc_batch_verb_t verb = s_leave_batch (self, code);
    if (verb == TXC_ORDER_OUTCOME) {
        s_take_outcome (self);
        return handle->must_run_alone && handle->outcome == TXC_ROLLED_BACK;
    }
    if (verb == TXC_ORDER_OWN_ERROR)
        return false;

    if (handle->stage == STAGE_OPEN) {
        s_withdraw (self, "the batch has rolled back");
        tx_end_work (handle, code);
    }
    return true;
}
