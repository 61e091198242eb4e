/* SPDX-License-Identifier: Apache-2.0 */
/*
 * steps.c - waits for a transaction's operations.
 *
 * s_advance does all work that is possible now.  A blocking call then waits, and repeats it.  A non-blocking
 * call arms the transaction, and txc_tx_poll repeats it.
 *
 * An enlist, a commit, a detach or a rollback is submitted to the core once.  Until the core has the result,
 * it returns steps for the application's connections, and takes their replies.
 */
#include "config.h"

#include <string.h>

#include "base/check.h"
#include "base/id.h"
#include "base/sized.h"
#include "libtxcoord/client.h"
#include "libtxcoord/options.h"
#include "libtxcoord/transaction.h"
#include "os/guest.h"
#include "wire/rows.h"

/* A thread that waits for the application's sockets looks this often for a cancellation.  An enlist then gets
 * this much more time, because giving up costs the connection. */
enum { CANCEL_MS = 250 };

/* --- calls of the core ------------------------------------------------------------------------ */

void tx_set_limit (txc_tx_t *self, uint32_t wait_ms)
{
    uint64_t now_ms = shell_now_ms();
    self->wait_ms = wait_ms;
    if (wait_ms == TXC_DEFAULT_WAIT)
        self->limit_ms = later_ms (self->deadline_ms, now_ms) + self->options.grace_ms;
    else
        self->limit_ms = wait_ms == TXC_FOREVER ? NEVER_MS : now_ms + wait_ms;
}

/* Returns how long the core may let the operation wait. */
static uint32_t s_left_ms (const txc_tx_t *self)
{
    uint32_t left_ms = shell_left_ms (self->limit_ms);
    if (self->pending == OP_DETACH)
        return 0;
    return self->pending == OP_ROLLBACK && left_ms > ROLLBACK_WAIT_MS ? ROLLBACK_WAIT_MS : left_ms;
}

static void s_submit (txc_tx_t *self)
{
    client_event_t event = {.op = (uint8_t) self->pending, .timeout_ms = s_left_ms (self)};
    if (event.op == OP_ENLIST)
        event.enlist.script = &self->enlisting->script;
    else if (event.op == OP_COMMIT)
        event.flags = options_commit_flags (&self->options);
    else if (event.op == OP_ROLLBACK)
        event.flags = self->rollback_flags;

    if (event.op == OP_COMMIT && self->at_commit && self->commit.op == OP_NONE)
        tx_begin_commit_with_statements (self, event.flags);
    else
        tx_begin_call (self, event);
}

/* --- the results --------------------------------------------------------------------------------- */

/* Gives the program the results of its list, or returns TX_WAITS. */
static int s_take_results (txc_tx_t *self)
{
    if (!self->list_call.done)
        return TX_WAITS;

    statement_set_t *list = self->list;
    for (int i = 0; self->list_call.code == TXC_OK && list->results && i < list->n; i++) {
        self->results[i] = list->results[i];
        list->results[i] = NULL;
        if (self->results[i])
            rows_set_number (self->results[i], list->form.piece);
    }

    statement_set_destroy (&self->list);
    self->error = self->list_call.error;
    return self->list_call.code;
}

/* Keeps the core's answer to a commit, a detach or a rollback. */
static void s_take_answer (txc_tx_t *self, int rc)
{
    statement_set_destroy (&self->list); /* A rollback has interrupted it. */
    self->stage = (client_stage_t) self->call.number;
    if (self->stage == STAGE_OPEN)
        return;

    self->outcome = rc;
    self->reason = self->error;
    if (self->stage == STAGE_SUSPENDED) {
        enlist_suspend (self);
        return;
    }

    if (self->at_commit && !gtrid_is_none (&self->at_commit->batch))
        gtrid_format (&self->at_commit->batch, self->gtrid);
    if (rc == TXC_ROLLED_BACK && self->role != TX_CALLEE)
        tx_report_rollback (self, &self->error);
    enlist_release (self);
}

/* Turns an outcome into the result of txc_tx_rollback, which returns TXC_OK for its success. */
static int s_rollback_result (txc_tx_t *self, int rc)
{
    ASSERT (rc != TXC_OK); /* After a commit, no rollback begins. */
    if (rc == TXC_UNKNOWN && self->stage == STAGE_OPEN)
        return tx_fail (self, TXC_ETIMEDOUT, "the rollback is not confirmed yet, and continues by itself");
    if (rc != TXC_ROLLED_BACK)
        return rc;

    /* This error only repeats the outcome.  Any other one stays, as it says why a commit was impossible. */
    if (self->error.code == TXC_ROLLED_BACK)
        memset (&self->error, 0, sizeof self->error);
    return TXC_OK;
}

/* --- the operations ------------------------------------------------------------------------------ */

/* What an operation waits for, besides its calls of the core and the sockets of enlisted connections. */
typedef struct wait {
    uint64_t until_ms;
    txc_step_t *steps; /* the binding must run these */
} wait_t;

/* Runs the steps that the core has returned, and begins the next call as soon as there is a reply.  False:
 * the operation must wait for a socket, or for the binding. */
static bool s_answer_steps (txc_tx_t *self, wait_t *wait)
{
    if (!enlist_run_steps (self)) {
        const char *silent = enlist_awaited_rm (self);
        if (!silent) {
            wait->steps = enlist_hand_out_steps (self);
            return false;
        }
        if (shell_now_ms() < self->limit_ms) {
            wait->until_ms = self->limit_ms;
            return false;
        }

        /* A commit can be continued later.  Other operations give a silent connection up. */
        if (self->pending == OP_COMMIT) {
            uint32_t flags = options_commit_flags (&self->options);
            tx_begin_call (self, (client_event_t){.op = OP_STOP_WAITING, .flags = flags, .rm = silent});
            return true;
        }
        enlist_give_up_awaited (self);
    }

    tx_begin_call (self, (client_event_t){.op = OP_REPLIES, .timeout_ms = s_left_ms (self)});
    return true;
}

/* Continues an enlist, a commit, a detach or a rollback.  Returns the core's answer, or TX_WAITS. */
static int s_await_answer (txc_tx_t *self, wait_t *wait)
{
    if (!self->call.waiter && self->call.code != CLIENT_STEPS)
        s_submit (self);

    while (self->call.waiter || s_answer_steps (self, wait)) {
        int rc = tx_end_call (self);
        if (rc == TX_WAITS)
            break;
        enlist_note_reusable (self);
        if (rc != CLIENT_STEPS)
            return rc;
        self->error.code = TXC_OK; /* The program must not see this code while the call is pending. */
    }
    return TX_WAITS;
}

static int s_advance_enlist (txc_tx_t *self, wait_t *wait)
{
    if (self->cancel.state == CANCEL_REQUESTED && shell_left_ms (self->limit_ms) > CANCEL_MS)
        tx_set_limit (self, CANCEL_MS);

    int rc = s_await_answer (self, wait);
    if (rc != TX_WAITS)
        enlist_finish (self, rc);
    return rc;
}

static int s_advance_end (txc_tx_t *self, wait_t *wait)
{
    int rc = s_await_answer (self, wait);
    if (rc == TX_WAITS)
        return rc;

    s_take_answer (self, rc);
    return self->pending == OP_ROLLBACK ? s_rollback_result (self, rc) : rc;
}

/* Continues the started operation.  Returns its result, or TX_WAITS. */
static int s_advance (txc_tx_t *self, wait_t *wait)
{
    int rc;
    *wait = (wait_t){.until_ms = NEVER_MS};
    switch (self->pending) {
    case OP_NONE:
        ASSERT (self->stage == STAGE_ENDED);
        self->error = self->reason;
        return self->outcome;
    case OP_EXEC:
        rc = s_take_results (self);
        break;
    case OP_ENLIST:
        rc = s_advance_enlist (self, wait);
        break;
    case OP_SNAPSHOT:
        rc = tx_advance_snapshot (self);
        break;
    default:
        rc = s_advance_end (self, wait);
    }

    if (rc != TX_WAITS)
        self->pending = OP_NONE;
    return rc;
}

/* --- waiting ------------------------------------------------------------------------------------- */

void tx_arm (txc_tx_t *self, uint64_t until_ms)
{
    struct pollfd sockets[BRANCHES_MAX];
    int n = enlist_awaited_sockets (self, sockets);
    self->is_armed = true;
    loop_arm (&self->engine->loop, &self->waiter, until_ms, sockets, n);
}

void tx_disarm (txc_tx_t *self)
{
    if (!self->is_armed)
        return;
    struct pollfd sockets[BRANCHES_MAX];
    int n = enlist_awaited_sockets (self, sockets);
    self->is_armed = false;
    loop_disarm (&self->engine->loop, &self->waiter, sockets, n);
}

static void s_block (txc_tx_t *self, uint64_t until_ms)
{
    struct pollfd sockets[BRANCHES_MAX];
    int n = enlist_awaited_sockets (self, sockets);
    if (n == 0) {
        loop_wait (&self->engine->loop, &self->waiter, until_ms);
        return;
    }
    uint32_t left_ms = shell_left_ms (until_ms);
    loop_poll (sockets, n, left_ms < CANCEL_MS ? (int) left_ms : CANCEL_MS);
}

/* Continues the started operation as txc_tx_step or txc_tx_step_wait does. */
static int s_step (txc_tx_t *self, bool blocks, txc_step_t **steps)
{
    int rc;
    int guest_state = guest_enter();
    tx_disarm (self);

    /* A binding may have taken any time for its steps, and the core still needs time for its answer. */
    if (self->wait_ms == TXC_DEFAULT_WAIT && enlist_needs_binding (self) && !enlist_awaited_rm (self))
        tx_set_limit (self, TXC_DEFAULT_WAIT);
    wait_t wait;
    while ((rc = s_advance (self, &wait)) == TX_WAITS && !wait.steps) {
        if (!blocks) {
            tx_arm (self, wait.until_ms);
            break;
        }
        s_block (self, wait.until_ms);
    }

    guest_leave (guest_state);
    *steps = wait.steps;
    return rc == TX_WAITS ? TXC_PENDING : rc;
}

static int s_step_without_binding (txc_tx_t *self, bool blocks)
{
    txc_step_t *steps;
    int rc;
    do
        rc = s_step (self, blocks, &steps);
    while (steps);
    return rc;
}

int tx_operate (txc_tx_t *self, op_t op)
{
    self->pending = op;
    return s_step_without_binding (self, !self->options.nonblocking);
}

/* Returns TXC_OK if an operation was started, and has not given its result yet. */
static int s_check_pending (txc_tx_t *self)
{
    if (tx_is_at (self, STAGE_OPEN))
        return tx_fail (self, TXC_EPROTO, "no call is pending");

    /* tx_enter has the right error for each other case. */
    bool is_usable = self && !engine_is_inherited (self->engine);
    return is_usable && self->pending != OP_NONE ? TXC_OK : tx_enter (self);
}

static int s_step_with_binding (txc_tx_t *self, bool blocks, txc_step_t **steps)
{
    if (!steps)
        return TXC_EINVAL;
    *steps = NULL;

    /* txc_tx_commit_start accepts a transaction that has ended, and this step then repeats the outcome. */
    int rc = tx_is_at (self, STAGE_ENDED) ? TXC_OK : s_check_pending (self);
    return rc == TXC_OK ? s_step (self, blocks, steps) : rc;
}

int txc_tx_step (txc_tx_t *self, txc_step_t **steps)
{
    return s_step_with_binding (self, false, steps);
}

int txc_tx_step_wait (txc_tx_t *self, txc_step_t **steps)
{
    return s_step_with_binding (self, true, steps);
}

int txc_tx_poll (txc_tx_t *self)
{
    int rc = s_check_pending (self);
    return rc == TXC_OK ? s_step_without_binding (self, false) : rc;
}

int txc_client_fd (txc_client_t *client)
{
    errinfo_t error = {.code = TXC_EINVAL};
    engine_t *engine = client ? client_acquire (client, &error) : NULL;
    if (!engine) {
        client_set_last_error (&error);
        return error.code;
    }

    int fd = engine->loop.epoll_fd;
    engine_unref (&engine);
    return fd;
}

txc_tx_t *txc_client_ready (txc_client_t *client)
{
    engine_t *engine = client ? client_engine (client) : NULL;
    waiter_t *waiter = engine ? loop_next_ready (&engine->loop) : NULL;
    engine_unref (&engine);
    return waiter ? CONTAINER (waiter, txc_tx_t, waiter) : NULL;
}

void txc_client_pause_results (txc_client_t *client, int pauses)
{
    engine_t *engine = client ? client_engine (client) : NULL;
    if (engine)
        loop_begin (&engine->loop, &(client_event_t){.op = OP_PAUSE_RESULTS, .pauses = pauses != 0}, NULL);
    engine_unref (&engine);
}

/* --- snapshots ----------------------------------------------------------------------------------- */

/* Checks those options of txc_tx_begin that mean nothing to the core. */
static int s_check_snapshot_options (txc_tx_t *self, const txc_snapshot_options_t *options)
{
    if (self->at_commit)
        return tx_fail (self, TXC_EPROTO, "a snapshot must begin before the first statement");
    if (self->options.nonblocking && options->during)
        return tx_fail (self, TXC_EINVAL,
                        "the option during needs a transaction without the option nonblocking");
    if (self->options.isolation != TXC_ISOLATION_DEFAULT &&
        self->options.isolation != TXC_ISOLATION_REPEATABLE_READ)
        return tx_fail (self, TXC_EINVAL,
                        "a snapshot is always REPEATABLE READ: begin it without another isolation");
    return TXC_OK;
}

int txc_tx_snapshot_sized (txc_tx_t *self, const char *rms, const txc_snapshot_options_t *given, size_t size)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    txc_snapshot_options_t options;
    if (sized_copy (&options, sizeof options, given, size, &self->error) != TXC_OK ||
        s_check_snapshot_options (self, &options) != TXC_OK)
        return tx_set_rollback_only (self);

    client_event_t event = {.op = OP_SNAPSHOT,
                            .rm = rms,
                            .timeout_ms = options.wait_ms,
                            .pause_ms = options.pause_ms,
                            .flags = (options.during ? FLAG_DURING : 0u) |
                                     (options.positions ? FLAG_POSITIONS : 0u)};
    tx_begin_call (self, event);
    return tx_operate (self, OP_SNAPSHOT);
}

/* --- enlist -------------------------------------------------------------------------------------- */

int txc_tx_enlist_start_sized (txc_tx_t *self, const char *rm, const txc_connection_t *given, size_t size)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    txc_connection_t connection;
    if (sized_copy (&connection, sizeof connection, given, size, &self->error) != TXC_OK ||
        enlist_add (self, rm, &connection) != TXC_OK)
        return tx_set_rollback_only (self);

    tx_set_limit (self, shell_left_ms (self->deadline_ms));
    self->pending = OP_ENLIST;
    return TXC_OK;
}

static int s_check_driver (txc_tx_t *self, const txc_enlist_driver_t *driver)
{
    bool runs_sql = driver->send ? driver->receive && driver->socket : driver->run != NULL;
    bool is_complete = driver->dialect >= TXC_DIALECT_XA ? driver->call != NULL : runs_sql;
    if (!is_complete)
        return tx_fail (self, TXC_EINVAL,
                        "the driver must have a dialect, and one of: run; send, receive and socket; call");
    return TXC_OK;
}

/* Copies the program's driver, and starts the enlist. */
static int s_start_with_driver (txc_tx_t *self, const char *rm, const txc_enlist_driver_t *given, size_t size,
                                void *arg)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;

    txc_enlist_driver_t copy = {0};
    txc_enlist_driver_t *driver = &copy;
    if (!given)
        rc = tx_fail (
            self, TXC_EINVAL,
            "the connection cannot be enlisted: it is missing or in pipeline mode, or memory is short");
    else
        rc = sized_copy (driver, sizeof *driver, given, size, &self->error);
    if (rc != TXC_OK || s_check_driver (self, driver) != TXC_OK)
        return tx_set_rollback_only (self);

    uint64_t session = driver->session ? driver->session (arg) : 0;

    /* The session's number is the key of the session cache.  The address of the connection object keeps two
     * objects apart whose drivers report the same number.  Only the lower half changes, because script_pg.c
     * compares the upper one with the server's pid. */
    if (session)
        session ^= (uint32_t) digest64 (0, &arg, sizeof arg);
    txc_connection_t connection = {.dialect = driver->dialect,
                                   .in_transaction = driver->in_transaction && driver->in_transaction (arg),
                                   .pipelines =
                                       driver->send && driver->send_pipeline && driver->receive_pipeline,
                                   .session = session,
                                   .is_writable = driver->is_writable && driver->is_writable (arg)};
    rc = txc_tx_enlist_start (self, rm, &connection);
    if (rc != TXC_OK)
        return rc;

    self->enlisted->driver = *driver;
    self->enlisted->arg = arg;
    return TXC_OK;
}

int txc_tx_enlist_cb_sized (txc_tx_t *self, const char *rm, const txc_enlist_driver_t *driver, void *arg,
                            size_t size)
{
    int rc = s_start_with_driver (self, rm, driver, size, arg);
    if (rc == TXC_OK)
        return tx_operate (self, OP_ENLIST);
    if (driver && driver->release)
        driver->release (arg);
    return rc;
}
