#include "config.h"

#include "libtxcoord/transaction.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/client.h"

enum { TX_MAGIC = 0x7c07a5ac };

/* --- life -------------------------------------------------------------------- */

static txc_tx_t *s_new (engine_t *engine)
{
    txc_tx_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, TX_MAGIC);
    self->state = TX_STATE_OPEN;
    self->engine = engine;
    self->failed_statement = -1;
    self->fd = -1;
    self->commit_code = TXC_PENDING;
    list_init (&self->statements);
    return self;
}

txc_tx_t *tx_new (engine_t *engine, uint64_t handle)
{
    txc_tx_t *self = s_new (engine);
    self->handle = handle;
    const session_t *session = loop_lock (&engine->loop);
    gtrid_t gtrid = session_gtrid (session, handle);
    loop_unlock (&engine->loop);
    gtrid_format (&gtrid, self->gtrid);
    return self;
}

static bool s_is_name (const char *text)
{
    size_t size = 0;
    while (text[size] >= ' ' && text[size] <= '~')
        size++;
    return !text[size] && size <= TX_NAME_MAX;
}

static bool s_options_are_valid (const txc_tx_options_t *options, errinfo_t *error)
{
    if ((unsigned) options->mode == MODE_REMOVED - MODE_2PC) /* from a program that was built for 0.3 */
        error_set (error, TXC_EINVAL, MODE_REMOVED_TEXT);
    else if ((unsigned) options->mode > TXC_MODE_3PC)
        error_set (error, TXC_EINVAL, "mode %d is not one of txc_mode_t", (int) options->mode);
    else if ((unsigned) options->isolation > TXC_ISOLATION_SERIALIZABLE)
        error_set (error, TXC_EINVAL, "isolation %d is not one of txc_isolation_t", (int) options->isolation);
    else if (options->name && !s_is_name (options->name))
        error_set (error, TXC_EINVAL, "name must have at most %d characters, all of them printable ASCII",
                   TX_NAME_MAX);
    else if (options->traceparent && !traceparent_is_valid (options->traceparent))
        error_set (
            error, TXC_EINVAL,
            "traceparent must have the form 00-TRACE-PARENT-FLAGS of W3C Trace Context, in lower case");
    else if ((unsigned) options->commit_return > TXC_DECISION_LOGGED)
        error_set (error, TXC_EINVAL, "commit_return %d is not one of txc_commit_return_t",
                   (int) options->commit_return);
    else if (options->batch && options->recorded)
        error_set (error, TXC_EINVAL,
                   "recorded and batch exclude each other, because a batch has no id before it runs");
    else
        return true;
    return false;
}

txc_tx_t *tx_start (txc_client_t *client, const txc_tx_options_t *options, errinfo_t *error)
{
    char label[LABEL_MAX + 1];
    label_format (options->name, options->traceparent, label);
    session_event_t event = {.op = OP_BEGIN,
                             .label = label,
                             .isolation = (uint8_t) options->isolation,
                             .mode = (uint8_t) (MODE_2PC + options->mode),
                             .flags = options->recorded ? FLAG_RECORDED : 0,
                             .timeout_ms = options->timeout_ms};
    engine_t *engine;
    engine_answer_t answer;
    int rc = client_run (client, &event, &answer, &engine, error);
    session_event_t wait = {.op = OP_AWAIT_WINDOW, .timeout_ms = options->timeout_ms};
    while (rc == TXC_EOVERLOAD && client_run (client, &wait, NULL, NULL, error) == TXC_OK)
        rc = client_run (client, &event, &answer, &engine, error);
    if (rc != TXC_OK)
        return NULL;
    txc_tx_t *self = tx_new (engine, answer.tx);
    self->commit_return = options->commit_return;
    self->isolation = (uint8_t) options->isolation;
    copy_text (self->label, sizeof self->label, label);
    self->is_ordered = options->ordered != 0;
    return self;
}

static txc_tx_t *s_begin_batched (txc_client_t *client, const txc_tx_options_t *options, errinfo_t *error)
{
    engine_t *engine = client_acquire (client, error);
    if (!engine)
        return NULL;
    txc_tx_t *self = s_new (engine);
    tx_batched_t *batched = self->batched = mem_calloc (1, sizeof *batched);
    batched->client = client;
    batched->options = *options;
    copy_text (batched->name, sizeof batched->name, options->name);
    copy_text (batched->traceparent, sizeof batched->traceparent, options->traceparent);
    batched->options.name = options->name ? batched->name : NULL;
    batched->options.traceparent = options->traceparent ? batched->traceparent : NULL;
    batched->deadline_ms = runner_now_ms() + (options->timeout_ms ? options->timeout_ms : SESSION_TIMEOUT_MS);
    return self;
}

txc_tx_t *txc_tx_begin (txc_client_t *client, const txc_tx_options_t *options)
{
    static const txc_tx_options_t defaults;
    errinfo_t error;
    txc_tx_t *self = NULL;
    if (!options)
        options = &defaults;
    if (!client)
        error_set (&error, TXC_EINVAL, "the client is missing");
    else if (s_options_are_valid (options, &error))
        self =
            options->batch ? s_begin_batched (client, options, &error) : tx_start (client, options, &error);
    if (!self)
        client_set_last_error (&error);
    return self;
}

/* Abandons the running statements.  The loop frees each of them when it is done. */
static void s_orphan_statements (txc_tx_t *self)
{
    list_t *node;
    while ((node = list_take_first (&self->statements)) != NULL) {
        call_t *call = CONTAINER (node, call_t, owner);
        loop_orphan (&self->engine->loop, &call);
    }
}

/* Runs an operation without arguments, and writes to no field of the handle, because another thread may be
 * using the transaction. */
static int s_run_on_side (txc_tx_t *self, op_t op)
{
    session_event_t event = {.op = (uint8_t) op, .tx = self->handle};
    errinfo_t error;
    return engine_run (self->engine, &event, NULL, &error);
}

/* Only this thread can end the branches on the application's connections.  Left open, they would become a
 * part of the next transaction there. */
static void s_end_enlisted (txc_tx_t *self)
{
    if (self->state == TX_STATE_COMMITTING)
        txc_tx_commit (self);
    if (self->state != TX_STATE_OVER)
        txc_tx_rollback (self);
}

void txc_tx_destroy (txc_tx_t **self_p)
{
    if (!self_p || !*self_p)
        return;
    txc_tx_t *self = *self_p;
    *self_p = NULL;
    MAGIC_CHECK (self, TX_MAGIC);
    /* In a forked child the calls under way are the parent's memory, as the engine is. */
    if (!engine_is_foreign (self->engine) && !self->batched) {
        s_orphan_statements (self);
        if (enlist_has_callbacks (self))
            s_end_enlisted (self);
        if (self->call)
            loop_orphan (&self->engine->loop, &self->call);
        s_run_on_side (self, OP_FORGET);
    }
    MAGIC_CLEAR (self, TX_MAGIC);
    enlist_destroy (self);
    if (self->fd >= 0)
        close (self->fd);
    engine_unref (&self->engine);
    tx_snapshot_destroy (&self->snapshot);
    free (self->batched);
    free (self);
}

/* --- errors ------------------------------------------------------------------------ */

const char *txc_tx_gtrid (const txc_tx_t *self)
{
    if (!self)
        return "";
    MAGIC_CHECK (self, TX_MAGIC);
    return self->gtrid;
}

txc_error_info_t txc_tx_error (const txc_tx_t *self)
{
    static const errinfo_t none = {.code = TXC_EINVAL};
    if (!self)
        return client_error_info (&none);
    MAGIC_CHECK (self, TX_MAGIC);
    return client_error_info (&self->error);
}

int txc_tx_is_rollback_only (const txc_tx_t *self)
{
    if (!self)
        return 0;
    MAGIC_CHECK (self, TX_MAGIC);
    if (engine_is_foreign (self->engine))
        return 0;
    const session_t *session = loop_lock (&self->engine->loop);
    bool is = session_rollback_only (session, self->handle);
    loop_unlock (&self->engine->loop);
    return is;
}

int txc_tx_has_ended (const txc_tx_t *self)
{
    if (!self)
        return 0;
    MAGIC_CHECK (self, TX_MAGIC);
    return self->state == TX_STATE_OVER;
}

int tx_fail (txc_tx_t *self, int code, const char *text)
{
    return error_set (&self->error, code, "%s", text);
}

int tx_enter_oneshot (txc_tx_t *self)
{
    if (!self)
        return TXC_EINVAL;
    MAGIC_CHECK (self, TX_MAGIC);
    memset (&self->error, 0, sizeof self->error);
    if (engine_is_foreign (self->engine))
        return tx_fail (self, TXC_EFORKED, "the transaction belongs to the parent process");
    if (self->state == TX_STATE_OVER)
        return tx_fail (self, TXC_EPROTO, "the transaction has already ended");
    if (self->state == TX_STATE_COMMITTING)
        return tx_fail (self, TXC_EPROTO, "the transaction is being committed");
    if (self->state == TX_STATE_OPEN)
        return TXC_OK;
    tx_fail (self, TXC_EPROTO, "an enlist or a rollback is running: first send the replies to its steps");
    return tx_refuse (self);
}

int tx_enter (txc_tx_t *self)
{
    int rc = tx_enter_oneshot (self);
    if (rc != TXC_OK || !self->batched)
        return rc;
    /* The refused call may be a guard or a rollback, so the transaction must not run without it. */
    self->state = TX_STATE_OVER;
    return tx_fail (self, TXC_EPROTO,
                    "a transaction with the option batch can only be run with txc_tx_oneshot");
}

/* --- calls --------------------------------------------------------------------------- */

int tx_take (txc_tx_t *self, const call_t *call)
{
    self->error = call->error;
    /* A rollback keeps the code of its cause.  Other outcomes replace this code, so that they never look
     * retryable. */
    if (self->error.code == TXC_OK || (call->code > 0 && call->code != TXC_ROLLED_BACK))
        self->error.code = call->code;
    /* A refused write is otherwise retryable, as a sign of a failover.  In a snapshot, each try fails. */
    if (self->snapshot && self->error.code == TXC_ERM && strcmp (self->error.sqlstate, "25006") == 0) {
        self->error.code = TXC_EREFUSED;
        return call->code == TXC_ERM ? TXC_EREFUSED : call->code;
    }
    return call->code;
}

int tx_run (txc_tx_t *self, session_event_t *event, blob_t **body)
{
    call_t call;
    call_init (&call);
    event->tx = self->handle;
    loop_run (&self->engine->loop, event, &call, NULL);
    int rc = tx_take (self, &call);
    if (body)
        *body = call_take_body (&call);
    call_fini (&call);
    return rc;
}

void tx_report_rollback (txc_tx_t *self)
{
    if (!self->enlisted)
        return;
    errinfo_t reason = self->error;
    if (!reason.text[0]) /* with TXC_EBRANCH, the console prefers any cause that a daemon knows */
        error_set (&reason, TXC_EBRANCH, "the application has rolled the transaction back");
    /* The application's driver can give any SQLSTATE, and the leader refuses a frame with an invalid one. */
    if (reason.sqlstate[strspn (reason.sqlstate, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ")])
        reason.sqlstate[0] = '\0';
    if (!name_is_valid (reason.rm))
        reason.rm[0] = '\0';
    msg_t notice = {.type = MSG_ROLLBACK_NOTICE, .route = ROUTE_LEADER, .error = &reason};
    copy_text (notice.rollback_notice.label, sizeof notice.rollback_notice.label, self->label);
    if (gtrid_parse (self->gtrid, strlen (self->gtrid), &notice.gtrid))
        loop_tell_leader (&self->engine->loop, &notice);
}

int tx_refuse (txc_tx_t *self)
{
    errinfo_t reason = self->error;
    session_event_t event = {.op = OP_SET_ROLLBACK_ONLY, .error = &reason};
    tx_run (self, &event, NULL);
    self->error = reason;
    return reason.code;
}

int txc_tx_set_rollback_only (txc_tx_t *self, const char *reason)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    errinfo_t error; /* TXC_EPROTO is not retryable, because the program would decide the same again */
    error_set (&error, TXC_EPROTO, "%s",
               reason ? reason : "the program has set the transaction to rollback-only");
    session_event_t event = {.op = OP_SET_ROLLBACK_ONLY, .error = &error};
    return tx_run (self, &event, NULL);
}

int txc_tx_cancel (txc_tx_t *self)
{
    if (!self)
        return TXC_EINVAL;
    MAGIC_CHECK (self, TX_MAGIC);
    if (engine_is_foreign (self->engine))
        return TXC_EFORKED;
    return self->batched ? TXC_EPROTO : s_run_on_side (self, OP_CANCEL);
}
