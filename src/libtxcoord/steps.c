/* SPDX-License-Identifier: Apache-2.0 */
/*
 * steps.c - the course of a transaction's operations.
 *
 * s_advance does all work that is possible now.  A blocking call then waits, and repeats it.  A non-blocking
 * call arms the transaction, and txc_tx_poll repeats it.
 *
 * Enlist, commit and rollback alternate between a call of the core and steps on the application's
 * connections.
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

static client_event_t s_event (const txc_tx_t *self)
{
    if (self->state == TX_STATE_COMMITTING) {
        client_event_t event = options_commit_event (&self->options, self->handle, self->limit_ms);
        event.rm = enlist_probable_writer (self);
        return event;
    }
    if (self->state == TX_STATE_DETACHING)
        return (client_event_t){.op = OP_DETACH};
    if (self->state == TX_STATE_ROLLING_BACK) {
        uint32_t left_ms = shell_left_ms (self->limit_ms);
        return (client_event_t){.op = OP_ROLLBACK,
                                .timeout_ms = left_ms < ROLLBACK_WAIT_MS ? left_ms : ROLLBACK_WAIT_MS};
    }
    const script_t *script = &self->enlisted->script;
    bool is_postgresql = script->connection.dialect == TXC_DIALECT_POSTGRESQL;

    /* In MariaDB and MySQL, only a branch without a marker calls a procedure to keep the order. */
    bool calls_routine = is_postgresql || script->is_read_only_root;
    return (client_event_t){.op = OP_ENLIST,
                            .rm = script->rm,
                            .lock = script->lock,
                            .needs_validation = is_postgresql && script->keeps_order,
                            .needs_schema_0_6 = calls_routine && script->keeps_order};
}

/* Makes or continues the operation's call of the core, which keeps the limit by itself. */
static int s_call_core (txc_tx_t *self)
{
    if (!self->call.waiter)
        tx_begin_call (self, s_event (self));
    return tx_end_call (self);
}

/* --- statements that travel with the commit ------------------------------------------------------ */

/* True if self->shot is done; its error is then the last error.  Otherwise sets when to call again. */
static bool s_advance_shot (txc_tx_t *self, uint64_t *until_ms)
{
    loop_t *loop = &self->engine->loop;
    loop_lock (loop);
    *until_ms = shots_advance (&self->engine->shots, self->shot);
    bool is_done = self->shot->state == SHOT_DONE;
    loop_unlock (loop);
    if (is_done)
        self->error = self->shot->error;
    return is_done;
}

static void s_end_shot (txc_tx_t *self)
{
    if (self->options.batch)
        memcpy (self->gtrid, self->shot->gtrid, sizeof self->gtrid);
    tx_note_refused_write (self);
    tx_blame (self, self->shot->set.failed);
}

/* --- the results --------------------------------------------------------------------------------- */

static bool s_is_final (txc_tx_t *self, int rc)
{
    int outcome = client_outcome (loop_lock (&self->engine->loop), self->handle);
    loop_unlock (&self->engine->loop);
    return outcome == rc;
}

static void s_end (txc_tx_t *self, int outcome)
{
    /* The core has not seen a failure after a savepoint, and may have taken one of its consequences for the
     * reason.  With calls of services its reason stays, because that can forbid another try. */
    const unfinished_t *failed = unfinished_first (self->unfinished, UNFINISHED_FAILED);
    if (failed && outcome == TXC_ROLLED_BACK && self->role == TX_ALONE)
        self->error = failed->error;

    self->state = TX_STATE_OVER;
    self->outcome = outcome;
    self->reason = self->error;
    if (outcome == TXC_ROLLED_BACK && self->role != TX_CALLEE)
        tx_report_rollback (self);
    enlist_release (self);
}

/* True if the decision to commit is known, and the options now say that it is enough. */
static bool s_settle_for_decision (txc_tx_t *self)
{
    bool is_enough =
        options_settle_for_decision (&self->options, loop_lock (&self->engine->loop), self->handle);
    loop_unlock (&self->engine->loop);
    return is_enough;
}

/* Returns the answer of a commit that has reached its limit.  If the decision is known, only an enlisted
 * connection is still silent.  Another commit can wait for it, and otherwise the program must discard it. */
static int s_suspend (txc_tx_t *self)
{
    bool is_decided = client_unapplied (loop_lock (&self->engine->loop), self->handle).n > 0;
    loop_unlock (&self->engine->loop);
    bool is_enough =
        is_decided && self->options.commit_return != TXC_ONLY_COMPLETED && enlist_awaited_rm (self);
    bool is_committed = is_enough || self->outcome == TXC_OK;
    if (is_committed)
        memset (&self->error, 0, sizeof self->error);

    self->state = TX_STATE_SUSPENDED;
    self->outcome = is_committed ? TXC_OK : TXC_UNKNOWN;
    self->reason = self->error;
    enlist_suspend (self);
    return self->outcome;
}

/* After an error without effect, or while the outcome is not known yet, commit can be called again. */
static int s_commit_result (txc_tx_t *self, int rc)
{
    /* The core rolls every snapshot back.  The commit succeeds if no error has caused this. */
    if (self->snapshot && rc == TXC_ROLLED_BACK && self->error.code == TXC_ROLLED_BACK)
        rc = TXC_OK;

    /* An earlier call has told the program the decision, and a later loss of knowledge does not take it back.
     */
    if (rc == TXC_UNKNOWN && self->outcome == TXC_OK && s_is_final (self, rc))
        rc = TXC_OK;
    if (rc == TXC_OK)
        memset (&self->error, 0, sizeof self->error);
    if (self->shot)
        s_end_shot (self);
    if (self->options.batch) {
        rc = rc < 0 ? TXC_ROLLED_BACK : rc; /* After an error, no commit was requested. */
        s_end (self, rc);
    } else if (rc < 0)
        self->state = TX_STATE_OPEN;
    else if (rc == TXC_UNKNOWN && !s_is_final (self, rc))
        rc = s_suspend (self);
    else
        s_end (self, rc);
    return rc;
}

static int s_rollback_result (txc_tx_t *self, int rc)
{
    self->state = TX_STATE_OPEN;
    if (rc < 0)
        return rc;
    if (rc == TXC_UNKNOWN)
        return tx_fail (self, TXC_ETIMEDOUT, "the rollback is not confirmed yet, and continues by itself");

    s_end (self, rc);
    if (rc == TXC_OK)
        return tx_fail (self, TXC_EPROTO, "the transaction cannot be rolled back: it is already committed");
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

/* True if the limit allows the operation to wait for a socket. */
static bool s_may_wait (const txc_tx_t *self, wait_t *wait)
{
    if (shell_now_ms() >= self->limit_ms)
        return false;
    wait->until_ms = self->limit_ms;
    return true;
}

/* Runs the steps on the application's connections.  TXC_OK: all are over.  TX_WAITS.  TXC_UNKNOWN: a commit
 * has reached its limit, and can be continued.  Other operations give a silent connection up. */
static int s_run_steps (txc_tx_t *self, wait_t *wait)
{
    while ((wait->steps = enlist_advance (self)) == NULL) {
        const char *rm = enlist_awaited_rm (self);
        if (!rm)
            return TXC_OK;
        if (s_may_wait (self, wait))
            break;
        if (self->state == TX_STATE_COMMITTING)
            return error_set (&self->error, TXC_UNKNOWN,
                              "the enlisted connection of \"%s\" has not answered yet", rm);
        enlist_give_up_awaited (self);
    }
    return TX_WAITS;
}

static int s_advance_enlist (txc_tx_t *self, wait_t *wait)
{
    const script_t *script = &self->enlisted->script;
    if (self->cancel.state == CANCEL_REQUESTED && shell_left_ms (self->limit_ms) > CANCEL_MS)
        tx_set_limit (self, CANCEL_MS);

    while (s_run_steps (self, wait) == TXC_OK) {
        /* TXC_ENOTREADY means that the database did not have the agent's lock.  The core is then called again
         * with this lock, and answers when the leader has named a new one. */
        if (script->over && script->done.error.code != TXC_ENOTREADY) {
            self->error = script->done.error;
            return script->done.status == WORK_OK ? enlist_succeed (self) : enlist_give_up (self);
        }
        int rc = s_call_core (self);
        if (rc == TX_WAITS)
            break;
        if (rc != TXC_OK)
            return enlist_give_up (self);
        enlist_start_begin (self);
    }
    return TX_WAITS;
}

/* Continues a commit, a detach or a rollback.  Returns the core's answer, or TX_WAITS. */
static int s_advance_end (txc_tx_t *self, wait_t *wait)
{
    for (;;) {
        int rc = s_run_steps (self, wait);
        if (rc != TXC_OK)
            return rc;

        rc = s_call_core (self);
        if (rc == TX_WAITS)
            return rc;
        if (rc == CLIENT_WORK_IS_DUE) {
            self->error.code = TXC_OK; /* The program must not see this code while the call is pending. */
            enlist_start_work (self);
            continue;
        }

        if (rc == TXC_UNKNOWN && self->state == TX_STATE_COMMITTING && s_settle_for_decision (self))
            continue;

        /* The cleanup rolls back enlisted branches that are still open, and restores their roles.  The next
         * round of the loop runs these steps, and gets the same outcome from the core. */
        if (!self->enlisted || !s_is_final (self, rc) || !enlist_start_cleanup (self))
            return rc;
    }
}

static int s_advance_commit (txc_tx_t *self, wait_t *wait)
{
    int rc = s_advance_end (self, wait);
    return rc == TX_WAITS ? rc : s_commit_result (self, rc);
}

static int s_advance_rollback (txc_tx_t *self, wait_t *wait)
{
    if (self->options.batch) /* Nothing was sent. */
        return s_rollback_result (self, TXC_ROLLED_BACK);

    int rc = s_advance_end (self, wait);
    return rc == TX_WAITS ? rc : s_rollback_result (self, rc);
}

static int s_advance_oneshot (txc_tx_t *self, wait_t *wait)
{
    if (!s_advance_shot (self, &wait->until_ms))
        return TX_WAITS;
    int rc = self->shot->code;
    if (self->options.batch)
        return s_commit_result (self, rc == SHOT_NOT_RUN ? TXC_ROLLED_BACK : rc);

    if (rc == SHOT_NOT_RUN)
        tx_set_rollback_only (self);
    else if (!self->enlisted || rc == TXC_UNKNOWN)
        return s_commit_result (self, rc);

    wait->until_ms = NEVER_MS;
    self->state = TX_STATE_COMMITTING;
    return s_advance_commit (self, wait);
}

/* Continues the started operation.  Returns its result, or TX_WAITS. */
static int s_advance (txc_tx_t *self, wait_t *wait)
{
    int rc;
    *wait = (wait_t){.until_ms = NEVER_MS};
    switch (self->state) {
    case TX_STATE_OVER:
        self->error = self->reason;
        return self->outcome;
    case TX_STATE_ONESHOT:
        return s_advance_oneshot (self, wait);
    case TX_STATE_COMMITTING:
    case TX_STATE_DETACHING:
        return s_advance_commit (self, wait);
    case TX_STATE_ROLLING_BACK:
        return s_advance_rollback (self, wait);
    case TX_STATE_ENLISTING:
        rc = s_advance_enlist (self, wait);
        break;
    case TX_STATE_SNAPSHOT:
        rc = tx_advance_snapshot (self);
        break;
    default:
        ASSERT (self->state == TX_STATE_EXECUTING);
        rc = list_run_advance (self);
    }

    if (rc != TX_WAITS)
        self->state = TX_STATE_OPEN;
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

int tx_operate (txc_tx_t *self, tx_state_t state)
{
    self->state = state;
    return s_step_without_binding (self, !self->options.nonblocking);
}

bool tx_is_in (const txc_tx_t *self, tx_state_t state)
{
    return self && !engine_is_inherited (self->engine) && self->state == state;
}

/* Returns TXC_OK if an operation was started, and has not given its result yet. */
static int s_check_pending (txc_tx_t *self)
{
    if (tx_is_in (self, TX_STATE_OPEN))
        return tx_fail (self, TXC_EPROTO, "no call is pending");

    /* tx_enter has the right error for each other state. */
    bool is_usable = self && !engine_is_inherited (self->engine);
    return is_usable && self->state < TX_STATE_SUSPENDED ? TXC_OK : tx_enter (self);
}

static int s_step_with_binding (txc_tx_t *self, bool blocks, txc_step_t **steps)
{
    if (!steps)
        return TXC_EINVAL;
    *steps = NULL;

    /* txc_tx_commit_start accepts a transaction that has ended, and this step then repeats the outcome. */
    int rc = tx_is_in (self, TX_STATE_OVER) ? TXC_OK : s_check_pending (self);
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
    if (self->shot)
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
    return tx_operate (self, TX_STATE_SNAPSHOT);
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
    self->state = TX_STATE_ENLISTING;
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
                                   .session = session};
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
        return tx_operate (self, TX_STATE_ENLISTING);
    if (driver && driver->release)
        driver->release (arg);
    return rc;
}
