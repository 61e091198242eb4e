/* SPDX-License-Identifier: Apache-2.0 */
/* commit.c - the calls that end a transaction.  steps.c does their work. */
#include "config.h"

#include "libtxcoord/transaction.h"

static int s_enter_commit (txc_tx_t *self)
{
    /* A transaction is suspended after a commit that has returned TXC_UNKNOWN. Only another commit continues
     * it. */
    return tx_is_in (self, TX_STATE_SUSPENDED) ? TXC_OK : tx_enter (self);
}

int txc_tx_set_commit_return (txc_tx_t *self, txc_commit_return_t commit_return)
{
    int rc = s_enter_commit (self);
    if (rc != TXC_OK)
        return rc;
    if ((unsigned) commit_return > TXC_DECISION_LOGGED)
        return tx_fail (self, TXC_EINVAL, "commit_return is not one of txc_commit_return_t");

    self->options.commit_return = commit_return;
    return TXC_OK;
}

int txc_tx_commit_start (txc_tx_t *self, uint32_t wait_ms)
{
    int rc = s_enter_commit (self);
    if (rc != TXC_OK)
        return rc;
    if (self->role == TX_CALLEE) {
        tx_fail (self, TXC_EPROTO, "a called service cannot commit: detach, and return the receipt");
        return tx_set_rollback_only (self);
    }

    if (self->state == TX_STATE_OPEN)
        /* If an enlisted connection has had a temporary error, such as a deadlock, that error becomes the
         * reason of a rollback. */
        tx_adopt_connection_error (self, true);
    tx_set_limit (self, wait_ms);
    self->state = TX_STATE_COMMITTING;
    return TXC_OK;
}

int txc_tx_commit_within (txc_tx_t *self, uint32_t wait_ms)
{
    bool is_poll = tx_is_in (self, TX_STATE_COMMITTING) && self->options.nonblocking;
    int rc = is_poll ? TXC_OK : txc_tx_commit_start (self, wait_ms);
    return rc == TXC_OK ? tx_operate (self, TX_STATE_COMMITTING) : rc;
}

int txc_tx_commit (txc_tx_t *self)
{
    if (tx_is_in (self, TX_STATE_COMMITTING))
        return tx_operate (self, TX_STATE_COMMITTING);
    return txc_tx_commit_within (self, TXC_DEFAULT_WAIT);
}

int txc_tx_progress (txc_tx_t *self, const char *rm)
{
    if (!self || !rm || engine_is_inherited (self->engine))
        return TXC_UNKNOWN;

    int progress = client_progress (loop_lock (&self->engine->loop), self->handle, rm);
    loop_unlock (&self->engine->loop);
    return progress;
}

int txc_tx_rollback_start (txc_tx_t *self)
{
    if (tx_is_in (self, TX_STATE_EXECUTING))
        self->state = TX_STATE_OPEN;
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;

    tx_adopt_connection_error (self, false);
    tx_set_limit (self, TXC_DEFAULT_WAIT);
    self->state = TX_STATE_ROLLING_BACK;
    return TXC_OK;
}

int txc_tx_rollback (txc_tx_t *self)
{
    if (tx_is_in (self, TX_STATE_ENLISTING) && !self->options.nonblocking)
        tx_operate (self, TX_STATE_ENLISTING);

    int rc = tx_is_in (self, TX_STATE_ROLLING_BACK) ? TXC_OK : txc_tx_rollback_start (self);
    return rc == TXC_OK ? tx_operate (self, TX_STATE_ROLLING_BACK) : rc;
}
