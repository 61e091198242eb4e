#include "config.h"

#include <sys/eventfd.h>
#include <errno.h>
#include <string.h>

#include "libtxcoord/transaction.h"

int txc_tx_set_commit_return (txc_tx_t *self, txc_commit_return_t commit_return)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    if ((unsigned) commit_return > TXC_DECISION_LOGGED)
        return tx_fail (self, TXC_EINVAL, "commit_return is not one of txc_commit_return_t");
    self->commit_return = commit_return;
    return TXC_OK;
}

int txc_tx_commit_start (txc_tx_t *self, uint32_t wait_ms)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    self->commit_code = TXC_PENDING;
    self->commit_wait_ms = wait_ms;
    self->state = TX_STATE_COMMITTING;
    return TXC_OK;
}

int txc_tx_commit_within (txc_tx_t *self, uint32_t wait_ms)
{
    int rc = txc_tx_commit_start (self, wait_ms);
    return rc == TXC_OK ? tx_step_without_host (self, true) : rc;
}

int txc_tx_commit (txc_tx_t *self)
{
    if (!tx_is_in (self, TX_STATE_COMMITTING))
        return txc_tx_commit_within (self, 0);
    self->commit_code = tx_step_without_host (self, true);
    return self->commit_code;
}

/* The polling thread begins the commit.  This saves a wake-up, and the commits whose last answers have
 * arrived together share one frame and one fsync. */
void tx_run_all (txc_tx_t *self, int n, session_event_t *events, call_t *calls, bool commits)
{
    session_event_t commit = tx_commit_event (self);
    call_t *whole = call_new();
    whole->then = commits ? &commit : NULL;
    loop_run_all (&self->engine->loop, n, events, calls, whole);
    if (!whole->then) {
        call_destroy (&whole);
        return;
    }
    whole->then = NULL;
    self->call = whole;
    self->state = TX_STATE_COMMITTING;
}

int txc_tx_progress (txc_tx_t *self, const char *rm)
{
    if (!self || !rm || engine_is_foreign (self->engine))
        return TXC_UNKNOWN;
    int progress = session_progress (loop_lock (&self->engine->loop), self->handle, rm);
    loop_unlock (&self->engine->loop);
    return progress;
}

int txc_tx_commit_async (txc_tx_t *self)
{
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;
    if (!list_is_empty (&self->statements))
        return tx_fail (self, TXC_EPROTO, "a statement is still running: call txc_tx_wait first");
    txc_tx_commit_start (self, 0);
    tx_begin_call (self);
    return TXC_OK;
}

int txc_tx_commit_poll (txc_tx_t *self)
{
    if (tx_is_in (self, TX_STATE_COMMITTING)) {
        self->commit_code = tx_step_without_host (self, false);
        return self->commit_code;
    }
    if (self && !engine_is_foreign (self->engine) && self->commit_code != TXC_PENDING)
        return self->commit_code;
    int rc = tx_enter (self);
    return rc == TXC_OK ? tx_fail (self, TXC_EPROTO, "txc_tx_commit_async was not called") : rc;
}

int txc_tx_fd (txc_tx_t *self)
{
    if (!self)
        return TXC_EINVAL;
    if (engine_is_foreign (self->engine))
        return tx_enter (self);
    if (self->fd >= 0)
        return self->fd;
    self->fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (self->fd < 0)
        return error_set (&self->error, TXC_EIO, "cannot make an eventfd: %s", strerror (errno));
    if (self->call)
        loop_notify (&self->engine->loop, self->call, self->fd);
    return self->fd;
}
