/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/transaction.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/client.h"
#include "libtxcoord/pools/batched.h"
#include "os/guest.h"

void txc_tx_set_data (txc_tx_t *self, void *data)
{
    if (self)
        self->data = data;
}

void *txc_tx_data (const txc_tx_t *self)
{
    return self ? self->data : NULL;
}

/* --- errors ------------------------------------------------------------------------ */

const char *txc_tx_gtrid (const txc_tx_t *self)
{
    if (!self)
        return "";
    MAGIC_CHECK (self, TX_MAGIC);
    if (self->batched)
        self->batched->has_read_id = true;
    return self->gtrid;
}

txc_error_info_t txc_tx_error (const txc_tx_t *self)
{
    static const errinfo_t none = {.code = TXC_EINVAL};
    if (!self)
        return client_error_info (&none, "");
    MAGIC_CHECK (self, TX_MAGIC);
    return client_error_info (&self->error, self->gtrid);
}

txc_isolation_t txc_tx_isolation (const txc_tx_t *self)
{
    if (!self)
        return TXC_ISOLATION_DEFAULT;
    MAGIC_CHECK (self, TX_MAGIC);
    return self->options.isolation;
}

client_report_t tx_facts (const txc_tx_t *self)
{
    if (engine_is_inherited (self->engine))
        return (client_report_t){.failed_statement = -1};

    client_report_t facts = client_report (loop_lock (&self->engine->loop), self->handle);
    loop_unlock (&self->engine->loop);
    return facts;
}

int txc_tx_is_rollback_only (const txc_tx_t *self)
{
    if (!self)
        return 0;
    MAGIC_CHECK (self, TX_MAGIC);
    return tx_facts (self).is_rollback_only;
}

int txc_tx_has_ended (const txc_tx_t *self)
{
    if (!self)
        return 0;
    MAGIC_CHECK (self, TX_MAGIC);
    return self->stage == STAGE_ENDED;
}

int tx_fail (txc_tx_t *self, int code, const char *text)
{
    return error_set (&self->error, code, "%s", text);
}

bool tx_is_pending (const txc_tx_t *self, op_t op)
{
    return self && !engine_is_inherited (self->engine) && self->pending == op;
}

bool tx_is_at (const txc_tx_t *self, client_stage_t stage)
{
    return tx_is_pending (self, OP_NONE) && self->stage == stage;
}

int tx_enter (txc_tx_t *self)
{
    if (!self)
        return TXC_EINVAL;
    MAGIC_CHECK (self, TX_MAGIC);
    memset (&self->error, 0, sizeof self->error);
    if (engine_is_inherited (self->engine))
        return tx_fail (self, TXC_EFORKED, "the transaction belongs to the parent process");
    if (self->pending == OP_COMMIT)
        return tx_fail (self, TXC_EPROTO, "the transaction is being committed");
    if (self->stage == STAGE_ENDED)
        return tx_fail (self, TXC_EPROTO, "the transaction has already ended");
    if (self->stage == STAGE_SUSPENDED)
        return tx_fail (self, TXC_EPROTO, "commit was called: only its outcome can be asked for");
    if (self->pending == OP_NONE)
        return TXC_OK;

    tx_fail (self, TXC_EPROTO,
             "an earlier call is still pending: first poll for its result, or send the replies to its steps");
    return tx_set_rollback_only (self);
}

/* --- calls --------------------------------------------------------------------------- */

void tx_begin_call (txc_tx_t *self, client_event_t event)
{
    ASSERT (!self->call.waiter);
    loop_t *loop = &self->engine->loop;
    self->call = (client_call_t){.waiter = &self->waiter};
    event.tx = self->handle;
    loop_lock (loop);
    if (event.op == OP_COMMIT || event.op == OP_DETACH)
        loop_forbid_cancel (loop, &self->cancel);
    shell_begin (&loop->shell, &event, &self->call, NULL);
    loop_unlock (loop);
}

/* Runs under the loop's lock, when the statements of the commit are over.  After a failure, the commit is a
 * rollback. */
static void s_on_statements (void *arg)
{
    txc_tx_t *self = arg;
    if (self->pending != OP_COMMIT) /* The program is destroying the transaction. */
        return;

    loop_t *loop = &self->engine->loop;
    loop_forbid_cancel (loop, &self->cancel);
    self->commit.timeout_ms = shell_left_ms (self->commit_limit_ms);
    shell_begin (&loop->shell, &self->commit, &self->call, NULL);
}

void tx_begin_commit_with_statements (txc_tx_t *self, uint32_t flags)
{
    self->commit = (client_event_t){.op = OP_COMMIT, .tx = self->handle, .flags = flags};
    self->commit_limit_ms = self->limit_ms;
    self->call = (client_call_t){.waiter = &self->waiter};
    self->list_call = (client_call_t){.on_done = s_on_statements, .arg = self};
    client_event_t event = {.op = OP_EXEC, .tx = self->handle, .set = self->at_commit};
    loop_begin (&self->engine->loop, &event, &self->list_call);
}

int tx_end_call (txc_tx_t *self)
{
    if (!self->call.done)
        return TX_WAITS;
    self->call.waiter = NULL;
    self->error = self->call.error;
    return self->call.code;
}

int tx_run (txc_tx_t *self, client_event_t *event, blob_t **body)
{
    client_call_t call;
    event->tx = self->handle;
    loop_run (&self->engine->loop, event, &call, NULL);
    self->error = call.error;
    if (body)
        *body = blob_ref (call.body);
    blob_destroy (&call.body);
    return call.code;
}

int tx_set_rollback_only (txc_tx_t *self)
{
    errinfo_t reason = self->error;
    client_event_t event = {.op = OP_SET_ROLLBACK_ONLY, .error = &reason};
    tx_run (self, &event, NULL);
    self->error = reason;
    return reason.code;
}

void tx_withdraw (txc_tx_t *self, const char *why)
{
    self->must_run_alone = true;
    error_set (&self->error, TXC_EPROTO, "%s, so txc_run will call the function again without a batch", why);
    tx_set_rollback_only (self);
}

bool tx_is_with_program (const txc_tx_t *self, const enlisted_t *one)
{
    if (self->call.waiter || one->state == CONNECTION_RELEASED)
        return false;
    return one->script.turn == TURN_IDLE && one->script.op == SCRIPT_BEGIN;
}

/* Makes the last error of an enlisted connection the reason of the rollback, if another try can help. */
static void s_take_temporary_error (txc_tx_t *self, enlisted_t *one, bool is_commit)
{
    txc_sql_reply_t reply = {0};
    one->driver.last_error (one->arg, &reply);
    one->script.last_error = reply;

    /* The commit finds a lost connection itself.  And only in PostgreSQL does a failed statement stop it. */
    if (is_commit && (reply.lost || one->driver.dialect != TXC_DIALECT_POSTGRESQL))
        return;
    errinfo_t cause = {.code = reply.lost ? TXC_ERMFAIL : TXC_ERM, .native = reply.native};
    copy_text (cause.sqlstate, sizeof cause.sqlstate, reply.sqlstate);
    copy_text (cause.rm, sizeof cause.rm, one->script.rm);
    copy_text (cause.text, sizeof cause.text, reply.text);
    txc_error_info_t info = client_error_info (&cause, self->gtrid);

    /* MariaDB gives these errors after a deadlock.  If the rollback confirms that, it replaces the reason. */
    enum { NO_SAVEPOINT = 1305, WRONG_XA_STATE = 1399 };
    bool may_hide_deadlock = (reply.native == NO_SAVEPOINT && strstr (reply.text, "SAVEPOINT")) ||
                             (reply.native == WRONG_XA_STATE && strstr (reply.text, "ROLLBACK ONLY"));
    if (may_hide_deadlock || txc_error_is_retryable (&info))
        tx_run (self, &(client_event_t){.op = OP_SET_ROLLBACK_ONLY, .error = &cause}, NULL);
}

void tx_adopt_errors (txc_tx_t *self, bool is_commit)
{
    errinfo_t kept = self->error;
    for (enlisted_t *one = self->enlisted; one; one = one->next)
        if (tx_is_with_program (self, one) && one->driver.last_error)
            s_take_temporary_error (self, one, is_commit);
    self->error = kept;
}

int txc_tx_set_rollback_only (txc_tx_t *self, const char *reason)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;

    tx_adopt_errors (self, false);
    self->has_programs_reason |= !txc_tx_is_rollback_only (self);
    errinfo_t error; /* TXC_EPROTO is not retryable, because the program would decide the same again */
    error_set (&error, TXC_EPROTO, "%s",
               reason ? reason : "the program has set the transaction to rollback-only");
    client_event_t event = {.op = OP_SET_ROLLBACK_ONLY, .error = &error};
    return tx_run (self, &event, NULL);
}

int txc_tx_cancel (txc_tx_t *self)
{
    if (!self)
        return TXC_EINVAL;
    MAGIC_CHECK (self, TX_MAGIC);
    if (engine_is_inherited (self->engine))
        return TXC_EFORKED;

    int saved = errno;
    int guest_state = guest_enter();
    bool is_canceled = loop_cancel (&self->engine->loop, &self->cancel);
    guest_leave (guest_state);
    errno = saved;
    return is_canceled ? TXC_OK : TXC_EPROTO;
}
