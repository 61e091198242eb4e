/* SPDX-License-Identifier: Apache-2.0 */
/* commit.c - the calls that end a transaction.  steps.c does their work. */
#include "config.h"

#include <string.h>

#include "libtxcoord/transaction.h"

static int s_enter_commit (txc_tx_t *self)
{
    /* A transaction is suspended after a commit that has reached its limit. Only another commit continues it.
     */
    return tx_is_in (self, TX_STATE_SUSPENDED) ? TXC_OK : tx_enter_with_batch (self);
}

/* True if the transaction has ended, so that a further commit only repeats its outcome. */
static bool s_has_outcome (const txc_tx_t *self)
{
    return tx_is_in (self, TX_STATE_OVER) && self->role != TX_CALLEE;
}

static int s_refuse_commit (txc_tx_t *self, const char *why)
{
    tx_fail (self, TXC_EPROTO, why);
    return tx_set_rollback_only (self);
}

/* The options are copied only now, because the program may have changed commit_return. */
static void s_start_shot (txc_tx_t *self)
{
    shot_t *shot = self->shot;
    shot->options = self->options;
    shot->options.name = memcpy (shot->label, self->label, sizeof shot->label);
    shot->limit_ms = self->limit_ms;
    self->state = TX_STATE_ONESHOT;
}

int txc_tx_set_commit_return (txc_tx_t *self, txc_commit_return_t commit_return)
{
    int rc = s_enter_commit (self);
    if (rc != TXC_OK)
        return rc;
    if ((unsigned) commit_return > TXC_ONLY_COMPLETED)
        return tx_fail (self, TXC_EINVAL, "commit_return is not one of txc_commit_return_t");

    self->options.commit_return = commit_return;
    return TXC_OK;
}

int txc_tx_commit_start (txc_tx_t *self, uint32_t wait_ms)
{
    if (s_has_outcome (self)) /* The next step returns it. */
        return TXC_OK;

    int rc = s_enter_commit (self);
    if (rc != TXC_OK)
        return rc;
    if (self->role == TX_CALLEE)
        return s_refuse_commit (self, "a called service cannot commit: detach, and return the receipt");
    if (self->is_in_work)
        return s_refuse_commit (self,
                                "the work of txc_run must not commit: return TXC_OK, and txc_run commits");

    if (self->state == TX_STATE_OPEN)
        /* If an enlisted connection has had a temporary error, such as a deadlock, that error becomes the
         * reason of a rollback. */
        tx_adopt_errors (self, true);
    tx_set_limit (self, wait_ms);
    if (self->shot && self->shot->state == SHOT_NEW)
        s_start_shot (self);
    else if (self->options.batch) { /* Without statements, there is no transaction. */
        self->state = TX_STATE_OVER;
        self->outcome = TXC_OK;
    } else
        self->state = TX_STATE_COMMITTING;
    return TXC_OK;
}

static bool s_is_committing (const txc_tx_t *self)
{
    return tx_is_in (self, TX_STATE_COMMITTING) || tx_is_in (self, TX_STATE_ONESHOT);
}

int txc_tx_commit_within (txc_tx_t *self, uint32_t wait_ms)
{
    bool is_poll = s_is_committing (self) && self->options.nonblocking;
    int rc = is_poll ? TXC_OK : txc_tx_commit_start (self, wait_ms);
    return rc == TXC_OK ? tx_operate (self, self->state) : rc;
}

int txc_tx_commit (txc_tx_t *self)
{
    if (s_is_committing (self))
        return tx_operate (self, self->state);
    return txc_tx_commit_within (self, TXC_DEFAULT_WAIT);
}

int txc_tx_rollback_start (txc_tx_t *self)
{
    if (tx_is_in (self, TX_STATE_EXECUTING))
        self->state = TX_STATE_OPEN;
    int rc = tx_enter_with_batch (self);
    if (rc != TXC_OK)
        return rc;

    tx_adopt_errors (self, false);
    tx_set_limit (self, TXC_DEFAULT_WAIT);
    self->state = TX_STATE_ROLLING_BACK;
    return TXC_OK;
}

int txc_tx_rollback (txc_tx_t *self)
{
    if (s_has_outcome (self) && self->outcome == TXC_ROLLED_BACK) {
        self->error = self->reason;
        return TXC_OK;
    }
    if (tx_is_in (self, TX_STATE_ENLISTING) && !self->options.nonblocking)
        tx_operate (self, TX_STATE_ENLISTING);

    int rc = tx_is_in (self, TX_STATE_ROLLING_BACK) ? TXC_OK : txc_tx_rollback_start (self);
    return rc == TXC_OK ? tx_operate (self, TX_STATE_ROLLING_BACK) : rc;
}
