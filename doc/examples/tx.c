/* A program for the X/Open TX interface, whose SQL the agents run.
 * cc tx.c $(pkg-config --cflags --libs libtxcoord-tx) -o tx
 * usage: TXCOORD_TX_CONFIG=tx.cfg ./tx */
#include <stdio.h>
#include <tx.h>
#include <txcoord/txc_xopen.h> /* the one thing that is txcoord's own: where the SQL goes */

/* Unless the statement changes exactly one row, tx_commit will roll back. */
static void change_one_row (const char *rm, const char *sql, const char *amount)
{
    txc_tx_t *tx = txc_xopen_current();
    txc_param_t params[] = {txc_param (TXC_DECIMAL, amount), txc_param_int (1)};
    txc_result_t *result = NULL;
    if (txc_tx_exec (tx, rm, sql, 2, params, &result) == TXC_OK && txc_result_affected (result) != 1)
        txc_tx_set_rollback_only (tx, "no such account");
    txc_result_destroy (&result);
}

/* Moves an amount from an account in PostgreSQL to one in MariaDB. */
static int transfer (const char *amount)
{
    change_one_row ("bank_pg", "UPDATE acct SET bal = bal - $1 WHERE id = $2", amount);
    change_one_row ("bank_my", "UPDATE acct SET bal = bal + ? WHERE id = ?", amount);
    TXINFO info;
    tx_info (&info);
    int rc = tx_commit();
    if (rc == TX_FAIL || rc == TX_HAZARD) /* It may be committed, so another try could pay twice. */
        printf ("%.*s: outcome unknown: do not repeat it, but ask txctl show\n", (int) info.xid.gtrid_length,
                info.xid.data);
    return rc;
}

static int report (const char *what, int rc)
{
    printf ("%s: %d%s%s\n", what, rc, rc < 0 ? ": " : "", txc_xopen_reason());
    return rc;
}

int main (void)
{
    if (report ("tx_open", tx_open()) != TX_OK)
        return 1;
    tx_set_transaction_timeout (10);
    int rc = TX_OK;
    for (int i = 0; rc == TX_OK && i < 3; i++) {
        rc = report ("tx_begin", tx_begin());
        if (rc == TX_OK)
            rc = report ("transfer", transfer ("5"));
    }
    if (rc != TX_FAIL) /* After TX_FAIL, X/Open allows no further call. */
        report ("tx_close", tx_close());
    return rc == TX_OK ? 0 : 1;
}
