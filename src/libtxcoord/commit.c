/* SPDX-License-Identifier: Apache-2.0 */
/* commit.c - the calls that end a transaction.  steps.c does their work. */
#include "config.h"

#include "libtxcoord/savepoints.h"
#include "libtxcoord/transaction.h"

static int s_enter_commit (txc_tx_t *self)
{
    /* A transaction is suspended after a commit that has reached its limit. Only another commit continues it.
     */
    return tx_is_at (self, STAGE_SUSPENDED) ? TXC_OK : tx_enter (self);
}

/* True if the transaction has ended, so that a further commit only repeats its outcome. */
static bool s_has_outcome (const txc_tx_t *self)
{
    return tx_is_at (self, STAGE_ENDED) && self->role != TX_CALLEE;
}

static int s_refuse_commit (txc_tx_t *self, const char *why)
{
    tx_fail (self, TXC_EPROTO, why);
    return tx_set_rollback_only (self);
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

int txc_tx_share_outcome (txc_tx_t *self)
{
    int rc = tx_enter (self);
    return rc == TXC_OK ? tx_run (self, &(client_event_t){.op = OP_SHARE_OUTCOME}, NULL) : rc;
}

const char *txc_tx_deciding_branch (txc_tx_t *self)
{
    if (!self || engine_is_inherited (self->engine))
        return NULL;

    branch_ref_t branch = client_deciding_branch (loop_lock (&self->engine->loop), self->handle);
    loop_unlock (&self->engine->loop);
    return branch.token ? bqual_format (branch.rm, branch.token, self->deciding_branch) : NULL;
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

    /* If an enlisted connection has had a temporary error, such as a deadlock, that error becomes the reason
     * of a rollback. */
    if (self->stage == STAGE_OPEN) {
        tx_adopt_errors (self, true);
        savepoints_check_own (self);
    }
    tx_set_limit (self, wait_ms);
    self->pending = OP_COMMIT;
    return TXC_OK;
}

int txc_tx_commit_within (txc_tx_t *self, uint32_t wait_ms)
{
    bool is_poll = tx_is_pending (self, OP_COMMIT) && self->options.nonblocking;
    int rc = is_poll ? TXC_OK : txc_tx_commit_start (self, wait_ms);
    return rc == TXC_OK ? tx_operate (self, self->pending) : rc;
}

int txc_tx_commit (txc_tx_t *self)
{
    if (tx_is_pending (self, OP_COMMIT))
        return tx_operate (self, OP_COMMIT);
    return txc_tx_commit_within (self, TXC_DEFAULT_WAIT);
}

int txc_tx_rollback_start (txc_tx_t *self)
{
    if (tx_is_pending (self, OP_EXEC))
        self->pending = OP_NONE;
    int rc = tx_enter (self);
    if (rc != TXC_OK)
        return rc;

    tx_adopt_errors (self, false);
    tx_explain_by_connections (self);
    tx_set_limit (self, TXC_DEFAULT_WAIT);
    self->pending = OP_ROLLBACK;
    return TXC_OK;
}

int txc_tx_rollback (txc_tx_t *self)
{
    if (s_has_outcome (self) && self->outcome == TXC_ROLLED_BACK) {
        self->error = self->reason;
        return TXC_OK;
    }
    if (tx_is_pending (self, OP_ENLIST) && !self->options.nonblocking)
        tx_operate (self, OP_ENLIST);

    int rc = tx_is_pending (self, OP_ROLLBACK) ? TXC_OK : txc_tx_rollback_start (self);
    return rc == TXC_OK ? tx_operate (self, OP_ROLLBACK) : rc;
}

/* Rolls the transaction back because the work has returned this code. */
static void s_give_up (txc_tx_t *self, int code)
{
    /* The core keeps an earlier reason, such as a deadlock. */
    tx_adopt_errors (self, false);
    tx_explain_by_connections (self);
    error_set (&self->error, TXC_ECANCELED, "the program's work has returned %d", code);
    tx_set_rollback_only (self);

    self->rollback_flags = FLAG_LAST_WORD;
    txc_tx_rollback (self);
}

void tx_end_work (txc_tx_t *self, int code)
{
    self->is_in_work = false;
    if (code == TXC_OK && self->stage == STAGE_OPEN)
        code = txc_tx_commit (self);

    /* The work has failed, or the commit was refused, for example because a step of the work is pending. */
    if (self->stage == STAGE_OPEN)
        s_give_up (self, code);

    /* Even the rollback was refused, and nobody can ask this handle again. */
    if (self->stage == STAGE_OPEN || self->outcome < 0) {
        self->outcome = self->error.code = TXC_UNKNOWN;
        self->reason = self->error;
    }
}
