/*
 * steps.c - the operations that can need the application's connections: enlist, commit and rollback.
 *
 * Each of them alternates between a call of the session and steps on the connections.  The blocking functions
 * run the same code as txc_tx_step.
 */
#include "config.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/id.h"
#include "libtxcoord/transaction.h"

/* --- calls of the session ------------------------------------------------------------------------ */

session_event_t tx_commit_event (const txc_tx_t *self)
{
    return (session_event_t){.op = OP_COMMIT,
                             .tx = self->handle,
                             .rm = enlist_probable_writer (self),
                             .flags = self->commit_return == TXC_DECISION_LOGGED ? FLAG_DECISION_LOGGED : 0,
                             .timeout_ms = self->commit_wait_ms};
}

static session_event_t s_event (const txc_tx_t *self)
{
    if (self->state == TX_STATE_COMMITTING)
        return tx_commit_event (self);
    if (self->state == TX_STATE_ROLLING_BACK)
        return (session_event_t){.op = OP_ROLLBACK, .tx = self->handle};
    const script_t *script = &self->enlisted->script;
    return (session_event_t){.op = OP_ENLIST, .tx = self->handle, .rm = script->rm, .lock = script->lock};
}

void tx_begin_call (txc_tx_t *self)
{
    ASSERT (self->call == NULL);
    uint64_t count;
    if (self->fd >= 0 && read (self->fd, &count, sizeof count) < 0)
        ASSERT (errno == EAGAIN || errno == EINTR);
    self->call = call_new();
    self->call->background = true;
    self->call->notify_fd = self->fd;
    session_event_t event = s_event (self);
    loop_begin (&self->engine->loop, &event, self->call, NULL);
}

/* Makes or continues the operation's call of the session.  Returns its code, or TXC_PENDING. */
static int s_call_session (txc_tx_t *self, bool blocks)
{
    if (blocks && !self->call) {
        if (self->state != TX_STATE_ENLISTING)
            tx_settle (self); /* a statement that has failed shows in the outcome */
        session_event_t event = s_event (self);
        return tx_run (self, &event, NULL);
    }
    if (!self->call)
        tx_begin_call (self);
    if (blocks)
        loop_wait (&self->engine->loop, self->call);
    else if (!loop_is_done (&self->engine->loop, self->call))
        return TXC_PENDING;
    int rc = tx_take (self, self->call);
    call_destroy (&self->call);
    return rc;
}

/* --- the results --------------------------------------------------------------------------------- */

static bool s_is_final (txc_tx_t *self, int rc)
{
    int outcome = session_outcome (loop_lock (&self->engine->loop), self->handle);
    loop_unlock (&self->engine->loop);
    return outcome == rc;
}

static void s_end (txc_tx_t *self, int outcome)
{
    self->state = TX_STATE_OVER;
    if (outcome == TXC_ROLLED_BACK)
        tx_report_rollback (self);
    enlist_release (self);
}

/* After an error without effect, or while the outcome is not known yet, commit can be called again. */
static int s_commit_result (txc_tx_t *self, int rc)
{
    /* The session rolls every snapshot back.  The commit succeeds if no error has caused this. */
    if (self->snapshot && rc == TXC_ROLLED_BACK && self->error.code == TXC_ROLLED_BACK)
        rc = TXC_OK;
    if (rc == TXC_OK)
        memset (&self->error, 0, sizeof self->error);
    if (rc < 0 || (rc == TXC_UNKNOWN && !s_is_final (self, rc)))
        self->state = TX_STATE_OPEN;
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
    /* This error only repeats the outcome.  Any other one stays, because it says why a commit was impossible.
     */
    if (self->error.code == TXC_ROLLED_BACK)
        memset (&self->error, 0, sizeof self->error);
    return TXC_OK;
}

/* --- the operations ------------------------------------------------------------------------------ */

static int s_step_enlist (txc_tx_t *self, bool blocks, txc_step_t **steps)
{
    const script_t *script = &self->enlisted->script;
    while ((*steps = enlist_advance (self)) == NULL) {
        /* After TXC_ENOTREADY the agent may have a new lock, so the session waits for the next directory. */
        if (script->over && script->done.error.code != TXC_ENOTREADY) {
            self->error = script->done.error;
            self->state = TX_STATE_OPEN;
            return script->done.status == WORK_OK ? TXC_OK : enlist_give_up (self);
        }
        int rc = s_call_session (self, blocks);
        if (rc == TXC_PENDING)
            break;
        if (rc != TXC_OK) {
            self->state = TX_STATE_OPEN;
            return enlist_give_up (self);
        }
        enlist_start_begin (self);
    }
    return TXC_PENDING;
}

static int s_step_end (txc_tx_t *self, bool blocks, txc_step_t **steps)
{
    while ((*steps = enlist_advance (self)) == NULL) {
        int rc = s_call_session (self, blocks);
        if (rc == TXC_PENDING)
            break;
        if (rc == SESSION_WORK) {
            enlist_start_work (self);
            continue;
        }
        if (self->enlisted && s_is_final (self, rc) && enlist_start_cleanup (self))
            continue; /* the session repeats the outcome afterwards */
        return self->state == TX_STATE_COMMITTING ? s_commit_result (self, rc) : s_rollback_result (self, rc);
    }
    return TXC_PENDING;
}

bool tx_is_in (const txc_tx_t *self, tx_state_t state)
{
    return self && !engine_is_foreign (self->engine) && self->state == state;
}

static int s_step (txc_tx_t *self, bool blocks, txc_step_t **steps)
{
    if (!steps)
        return TXC_EINVAL;
    *steps = NULL;
    if (tx_is_in (self, TX_STATE_ENLISTING))
        return s_step_enlist (self, blocks, steps);
    if (tx_is_in (self, TX_STATE_COMMITTING) || tx_is_in (self, TX_STATE_ROLLING_BACK))
        return s_step_end (self, blocks, steps);
    int rc = tx_enter (self);
    return rc == TXC_OK ? tx_fail (self, TXC_EPROTO, "no enlist, commit or rollback was started") : rc;
}

int txc_tx_step (txc_tx_t *self, txc_step_t **steps)
{
    return s_step (self, false, steps);
}

int txc_tx_step_wait (txc_tx_t *self, txc_step_t **steps)
{
    return s_step (self, true, steps);
}

int tx_step_without_host (txc_tx_t *self, bool blocks)
{
    txc_step_t *steps;
    int rc;
    do
        rc = s_step (self, blocks, &steps);
    while (steps);
    return rc;
}

/* --- rollback ------------------------------------------------------------------------------------ */

int txc_tx_rollback_start (txc_tx_t *self)
{
    int rc = tx_enter (self);
    if (rc == TXC_OK)
        self->state = TX_STATE_ROLLING_BACK;
    return rc;
}

int txc_tx_rollback (txc_tx_t *self)
{
    if (tx_is_in (self, TX_STATE_ENLISTING))
        tx_step_without_host (self, true);
    int rc = tx_is_in (self, TX_STATE_ROLLING_BACK) ? TXC_OK : txc_tx_rollback_start (self);
    return rc == TXC_OK ? tx_step_without_host (self, true) : rc;
}

/* --- enlist -------------------------------------------------------------------------------------- */

int txc_tx_enlist_start (txc_tx_t *self, const char *rm, const txc_connection_t *connection)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    if (enlist_add (self, rm, connection) != TXC_OK)
        return tx_refuse (self);
    self->state = TX_STATE_ENLISTING;
    return TXC_OK;
}

static int s_check_driver (txc_tx_t *self, const txc_enlist_driver_t *driver)
{
    if (!driver)
        return tx_fail (
            self, TXC_EINVAL,
            "the connection cannot be enlisted: it is missing, non-blocking, or in pipeline mode");
    bool runs_sql = driver->send ? driver->receive != NULL : driver->run != NULL;
    if (driver->dialect >= TXC_DIALECT_XA ? !driver->call : !runs_sql)
        return tx_fail (self, TXC_EINVAL,
                        "the driver must have a dialect, and one of: run; send and receive; call");
    return TXC_OK;
}

static int s_start_with_driver (txc_tx_t *self, const char *rm, const txc_enlist_driver_t *driver, void *arg)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    if (s_check_driver (self, driver) != TXC_OK)
        return tx_refuse (self);
    uint64_t session = driver->session ? driver->session (arg) : 0;
    txc_connection_t connection = {.dialect = driver->dialect,
                                   .in_transaction = driver->in_transaction && driver->in_transaction (arg),
                                   .session = session ? digest64 (session, &arg, sizeof arg) : 0};
    return txc_tx_enlist_start (self, rm, &connection);
}

int txc_tx_enlist_cb (txc_tx_t *self, const char *rm, const txc_enlist_driver_t *driver, void *arg)
{
    int rc = s_start_with_driver (self, rm, driver, arg);
    if (rc != TXC_OK) {
        if (driver && driver->release)
            driver->release (arg);
        return rc;
    }
    self->enlisted->driver = *driver;
    self->enlisted->arg = arg;
    return tx_step_without_host (self, true);
}
