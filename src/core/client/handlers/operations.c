/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/handlers/operations.h"

#include "base/check.h"
#include "base/mem.h"
#include "core/client/context.h"
#include "core/client/protocols/commit.h"
#include "core/client/protocols/enlisted.h"
#include "core/client/protocols/exec.h"
#include "core/client/protocols/lists.h"
#include "core/client/protocols/naming.h"
#include "core/client/protocols/offers.h"
#include "core/client/protocols/report.h"
#include "core/client/protocols/scripts.h"
#include "core/client/tables/sessions.h"
#include "core/client/tables/transaction.h"
#include "core/client/tables/tx_table.h"

/* Ends the transaction that holds a session back, if its time-out has passed and nobody waits for it.
 * Otherwise forgotten handles, or a database that never tells how a commit has ended, would use up the
 * sessions. */
static void s_end_straggler (client_parts_t *self, const session_t *session)
{
    if (!session_is_open (session) || session_lag (session) < self->context->config.max_lag)
        return;

    client_tx_t *tx = session_oldest (session);
    if (self->context->now_ms < tx->deadline_ms || tx->operation || enlisted_holds (tx))
        return;

    if (tx->state == CLIENT_TX_ACTIVE && !client_tx_is_busy (tx)) {
        client_tx_set_reason (tx, TXC_ETIMEDOUT, NULL,
                              "the transaction's time-out passed before it was committed");
        client_commit_begin_rollback (self, tx);
    } else if (tx->state == CLIENT_TX_ONE_PHASE && session_lag (session) >= WINDOW / 2) {
        error_set (&tx->error, TXC_UNKNOWN,
                   "the database has not told the outcome while %d later transactions began: look for the "
                   "transaction's rows",
                   WINDOW / 2);
        client_commit_end (self, tx, TXC_UNKNOWN);
    }
}

uint64_t operations_begin (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_BEGIN);
    errinfo_t error;
    int code = TXC_OK;
    uint64_t n = 0;

    CLIENT_SESSIONS_EACH (self->sessions, each)
        s_end_straggler (self, each);

    session_t *session = client_sessions_choose (self->sessions);
    if (!session_is_open (session))
        code = error_set (&error, TXC_ESESSION, "no session is open");
    else if (tx_table_is_full (self->table))
        code = error_set (&error, TXC_ELIMIT, "%u transactions are open: more than max_transactions",
                          self->context->config.max_transactions);
    else if ((n = session_next_n (session)) == 0)
        code = error_set (&error, TXC_ENOTREADY, "too many transactions beyond the low-water mark on record");

    if (code != TXC_OK) {
        context_complete (self->context, event->operation, code, &error);
        return 0;
    }

    gtrid_t gtrid = {session_cluster (session), session_number (session), n,
                     event->mode ? event->mode : MODE_2PC, event->flags & FLAG_RECORDED};
    client_tx_t *tx = tx_table_add (self->table, &gtrid);
    if (!tx) {
        context_complete (self->context, event->operation, error_no_memory (&error), &error);
        return 0;
    }

    client_tx_move (tx, CLIENT_TX_ACTIVE);
    session_add (session, tx);

    /* Only an older transaction can be the parent, so the chain of parents has no cycle. */
    if (!gtrid_equal (&event->gtrid, &gtrid) && tx_table_by_gtrid (self->table, &event->gtrid))
        tx->parent = event->gtrid;

    tx->isolation = event->isolation;
    tx->read_only = event->read_only;
    tx->has_independent_calls = event->has_independent_calls;
    naming_begin (self, tx, event->label);
    tx->decision_logged = (event->flags & FLAG_DECISION_LOGGED) != 0;
    tx->deadline_ms =
        self->context->now_ms + (event->timeout_ms ? event->timeout_ms : self->context->config.timeout_ms);

    context_complete (self->context, event->operation, TXC_OK, NULL);
    return tx->handle;
}

void operations_reserve (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_RESERVE);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    errinfo_t error;
    int code = exec_check_open (self, tx, &error);
    if (code == TXC_OK && tx->n_branches > 0)
        code = error_set (&error, TXC_EPROTO, "the transaction has a branch already");
    if (code == TXC_OK)
        tx->reserving = (uint8_t) event->flags;
    context_complete (self->context, event->operation, code, code == TXC_OK ? NULL : &error);
}

void operations_exec (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_EXEC);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    errinfo_t error;
    int code = tx && tx->run.set
                   ? error_set (&error, TXC_EPROTO, "a statement is still running: wait for it first")
                   : exec_check_open (self, tx, &error);
    if (code == TXC_OK) {
        lists_begin (self, tx, event);
        client_commit_advance (self, tx);
        return;
    }

    /* A part of the work is missing now, so the transaction can only be rolled back. */
    if (tx && tx->state == CLIENT_TX_ACTIVE)
        client_tx_set_reason (tx, code, &error, NULL);
    context_complete (self->context, event->operation, code, &error);
}

void operations_add_item (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_TX_ITEM);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    const kv_item_t *item = event->item;
    errinfo_t error = {0};

    if (!tx || tx->state != CLIENT_TX_ACTIVE) {
        error_set (&error, TXC_EPROTO, "the transaction is over, or being ended");
        context_complete (self->context, event->operation, error.code, &error);
        return;
    }

    if (tx->joined)
        error_set (&error, TXC_EPROTO,
                   "only the process that began a transaction can add guards and entries");
    else if (tx->gtrid.mode != MODE_2PC)
        error_set (&error, TXC_EMODE,
                   "guards and entries need two-phase commit: begin the transaction with TXC_MODE_2PC");
    else if (tx->items.size + kv_item_size (item->name, item->size) > KV_ITEMS_MAX)
        error_set (&error, TXC_ELIMIT, "the guards and entries of one transaction can have %d bytes",
                   KV_ITEMS_MAX);
    else if (tx->snapshot)
        error_set (&error, TXC_EPROTO, "a snapshot commits nothing, so it cannot have guards and entries");
    else if (!buffer_reserve (&tx->items, kv_item_size (item->name, item->size)))
        error_no_memory (&error);
    else
        kv_items_add (&tx->items, item->kind, item->name, item->number, item->data, item->size);

    /* The transaction must not commit without an item that was refused. */
    if (error.code != TXC_OK)
        client_tx_set_reason (tx, error.code, &error, NULL);
    context_complete (self->context, event->operation, error.code, &error);
}

static client_request_t s_request (const client_event_t *event)
{
    if (event->op == OP_ROLLBACK)
        return event->flags & FLAG_LAST_WORD ? REQUEST_LAST_WORD : REQUEST_ROLLBACK;
    return event->flags & FLAG_SETTLES ? REQUEST_COMMIT_OR_DECISION : REQUEST_COMMIT;
}

/* Makes the event's operation the one that waits for the end of the transaction. */
static void s_await_end (client_tx_t *tx, const client_event_t *event)
{
    tx->operation = event->operation;
    tx->request = (uint8_t) s_request (event);
}

/* By default, the caller of a commit waits until some time after the transaction's time-out. */
static void s_set_wait (const client_parts_t *self, client_tx_t *tx, uint32_t timeout_ms)
{
    uint64_t now_ms = self->context->now_ms;
    tx->wait_ms = timeout_ms ? now_ms + timeout_ms : later_ms (tx->deadline_ms, now_ms) + DEFAULT_GRACE_MS;
    client_commit_limit_wait (self, tx);
}

/* Repeats the outcome of a transaction that has ended.  False: it has not. */
static bool s_repeat_outcome (client_parts_t *self, client_tx_t *tx, const client_event_t *event)
{
    if (!tx || !client_tx_is_over (tx))
        return false;

    if (tx->operation) { /* Only one call can wait. */
        report_end (self, tx, event->operation, s_request (event));
        return true;
    }

    /* The process may exit right after this call, so the caller first waits until its connections are clean,
     * and until a leader has recorded a mixed outcome. */
    s_await_end (tx, event);
    s_set_wait (self, tx, event->timeout_ms);
    client_commit_advance (self, tx);
    return true;
}

static int s_check_commit (const client_tx_t *tx, errinfo_t *error)
{
    if (!tx)
        return error_set (error, TXC_EPROTO, "there is no such transaction");
    if (tx->operation)
        return error_set (error, TXC_EPROTO, "the transaction is being ended already");
    if (tx->state == CLIENT_TX_ROLLING_BACK && !tx->rollback_only)
        return error_set (error, TXC_EPROTO, "rollback was called: the transaction cannot be committed");
    if (client_tx_is_busy (tx))
        return error_set (error, TXC_EPROTO, "a statement is still running: wait for it first");
    return TXC_OK;
}

/* True if the commit has nothing to do.  A recorded transaction needs its record even without any work,
 * because other processes take "no record" for a rollback. */
static bool s_is_empty (const client_tx_t *tx)
{
    if (tx->joined || tx->calls.size > 0)
        return false;
    return tx->n_branches == 0 && !tx->items.size && !tx->gtrid.recorded;
}

void operations_commit (client_parts_t *self, const client_event_t *event)
{
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    ASSERT (!tx || event->op == (tx->joined ? OP_DETACH : OP_COMMIT));

    if (tx && tx->snapshot) { /* a snapshot has nothing to commit */
        if (tx->state == CLIENT_TX_ACTIVE)
            tx->keeps_settings = tx->reserving && !tx->rollback_only;
        operations_rollback (self, event);
        return;
    }
    if (s_repeat_outcome (self, tx, event))
        return;

    errinfo_t error;
    int code = s_check_commit (tx, &error);
    if (code != TXC_OK) {
        context_complete (self->context, event->operation, code, &error);
        return;
    }

    s_await_end (tx, event);
    offers_abandon (self, tx);
    lists_adopt_unfinished (tx, true);
    if (event->flags & FLAG_DECISION_LOGGED)
        tx->decision_logged = true;

    /* The time-out may have passed without a tick. */
    client_commit_follow_enlisted (self, tx);

    if (tx->state == CLIENT_TX_ACTIVE) {
        if (s_is_empty (tx) && !tx->rollback_only) {
            client_commit_end (self, tx, TXC_OK);
            return;
        }
        client_commit_enter (self, tx);
    }

    s_set_wait (self, tx, event->timeout_ms);
    client_commit_advance (self, tx);
}

void operations_replies (client_parts_t *self, const client_event_t *event)
{
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    ASSERT (event->op == OP_REPLIES && tx && !tx->operation);

    client_branch_t *beginning = scripts_beginning (tx);
    if (beginning)
        beginning->enlisted.operation = event->operation;
    else {
        tx->operation = event->operation;
        s_set_wait (self, tx, event->timeout_ms);
    }
    client_commit_advance (self, tx);
}

void operations_stop_waiting (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_STOP_WAITING);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    ASSERT (tx && !tx->operation);
    s_await_end (tx, event);
    report_silent_connection (self, tx, event->rm);
}

static int s_check_rollback (const client_tx_t *tx, errinfo_t *error)
{
    if (!tx)
        return error_set (error, TXC_EPROTO, "there is no such transaction");
    if (tx->operation)
        return error_set (error, TXC_EPROTO, "the transaction is being ended already");
    if (tx->state != CLIENT_TX_ACTIVE && tx->state != CLIENT_TX_ROLLING_BACK)
        return error_set (error, TXC_EPROTO, "commit was called: only its outcome can be asked for");
    return TXC_OK;
}

void operations_rollback (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_ROLLBACK || event->op == OP_COMMIT);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    if (s_repeat_outcome (self, tx, event))
        return;

    errinfo_t error;
    int code = s_check_rollback (tx, &error);
    if (code != TXC_OK) {
        context_complete (self->context, event->operation, code, &error);
        return;
    }

    s_await_end (tx, event);
    offers_abandon (self, tx);
    lists_adopt_unfinished (tx, event->op == OP_COMMIT);
    tx->wait_ms = self->context->now_ms + (event->timeout_ms ? event->timeout_ms : ROLLBACK_WAIT_MS);

    if (tx->state == CLIENT_TX_ACTIVE)
        client_commit_enter_rollback (self, tx);
    client_commit_advance (self, tx);
}

void operations_cancel (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_CANCEL);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    bool active = tx && tx->state == CLIENT_TX_ACTIVE;
    bool rolls_back = tx && (tx->state == CLIENT_TX_ROLLING_BACK || tx->state == CLIENT_TX_ROLLED_BACK);
    context_complete (self->context, event->operation, active || rolls_back ? TXC_OK : TXC_EPROTO, NULL);

    if (!active)
        return;

    errinfo_t error;
    error_set (&error, TXC_ECANCELED, "the transaction was canceled");
    client_tx_set_reason (tx, TXC_ECANCELED, &error, NULL);
    exec_fail_all (self, tx, TXC_ECANCELED, &error);
    client_commit_begin_rollback (self, tx);
}

void operations_set_rollback_only (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_SET_ROLLBACK_ONLY);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    bool is_active = tx && tx->state == CLIENT_TX_ACTIVE;
    bool rolls_back = tx && (tx->state == CLIENT_TX_ROLLING_BACK || tx->state == CLIENT_TX_ROLLED_BACK);
    if (is_active) {
        lists_adopt_unfinished (tx, false);
        client_tx_set_reason (tx, event->error->code, event->error, NULL);
        client_tx_blame (tx, (int) event->error->statement - 1);
    }
    context_complete (self->context, event->operation, is_active || rolls_back ? TXC_OK : TXC_EPROTO, NULL);
}

void operations_forget (client_parts_t *self, const client_event_t *event)
{
    ASSERT (event->op == OP_FORGET);
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    context_complete (self->context, event->operation, tx ? TXC_OK : TXC_EPROTO, NULL);

    if (!tx)
        return;

    tx->released = true;
    context_complete (self->context, tx->operation, client_tx_is_over (tx) ? tx->code : TXC_UNKNOWN, NULL);
    tx->operation = 0;
    tx->wait_ms = self->context->now_ms + ROLLBACK_WAIT_MS;

    if (tx->state == CLIENT_TX_ACTIVE || tx->state == CLIENT_TX_PREPARING)
        client_commit_enter_rollback (self, tx);
    enlisted_leave_all (self, tx);
    for (uint32_t i = 0; i < tx->n_branches; i++)
        tx->branches[i].enlisted.script = nullptr;
    client_commit_advance (self, tx);
}
