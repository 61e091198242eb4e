/* SPDX-License-Identifier: Apache-2.0 */
/* borrow.c - txc_tx_borrow: gives a function the connection of its transaction. */
#include "config.h"

#include "libtxcoord/pools/batched.h"
#include "libtxcoord/pools/pool.h"
#include "libtxcoord/transaction.h"
#include "os/guest.h"

static void *s_refuse (txc_tx_t *tx, const char *why)
{
    tx_fail (tx, TXC_EINVAL, why);
    tx_set_rollback_only (tx);
    return nullptr;
}

static void *s_borrow (txc_tx_t *tx, txc_pool_t *pool)
{
    if (tx->batched)
        return batched_borrow (tx->batched, pool);

    loan_t *loan = loans_find (tx->loans, pool);
    if (!loan && (loan = pool_lend (pool, tx)) != nullptr) {
        loan->next = tx->loans;
        tx->loans = loan;
    }
    return loan ? loan->pooled.connection : nullptr;
}

void *txc_tx_borrow (txc_tx_t *tx, txc_pool_t *pool, const txc_pool_driver_t *driver)
{
    if (tx_enter (tx) != TXC_OK)
        return nullptr;
    if (!pool_has_driver (pool, driver))
        return s_refuse (tx, "the pool is missing, or is one of another kind of database");
    if (tx->options.nonblocking)
        return s_refuse (tx, "a pool can wait, so a transaction with the option nonblocking cannot use one");
    if (tx->options.batch && !tx->batched)
        return s_refuse (tx, "with the option batch, only a function of txc_run can use a pool");

    int guest_state = guest_enter();
    void *connection = s_borrow (tx, pool);
    guest_leave (guest_state);
    return connection;
}
