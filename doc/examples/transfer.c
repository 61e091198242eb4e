/* Moves 5 from an account in PostgreSQL to one in MariaDB, wholly or not at all.
 * cc transfer.c $(pkg-config --cflags --libs libtxcoord) -o transfer */
#include <err.h>
#include <stdio.h>
#include <txcoord/txcoord.h>

/* After a failure here, the transaction can only roll back, and txc_run gives the first reason. */
static void change_account (txc_tx_t *tx, const char *rm, const char *sql, int account)
{
    txc_param_t id = txc_param_int (account);
    txc_result_t *result = NULL;
    /* For a database, an UPDATE that finds no row is a success. */
    if (txc_tx_exec (tx, rm, sql, 1, &id, &result) == TXC_OK && txc_result_affected (result) != 1)
        txc_tx_set_rollback_only (tx, "no such account");
    txc_result_destroy (&result);
}

/* txc_run commits after this function, and calls it again after an error such as a deadlock. */
static int transfer (txc_tx_t *tx, void *account)
{
    change_account (tx, "bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = $1", *(int *) account);
    change_account (tx, "bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = ?", *(int *) account);
    return TXC_OK;
}

int main (int argc, char **argv)
{
    txc_client_t *client = txc_client_new (argc > 1 ? argv[1] : NULL, NULL); /* NULL: $TXCOORD */
    if (!client)
        errx (1, "%s", txc_last_error().text);
    int account = 1;
    int rc = txc_run (client, &(txc_tx_options_t){.timeout_ms = 10000}, transfer, &account);
    txc_error_info_t error = txc_last_error();
    if (rc == TXC_OK)
        printf ("%s: committed\n", error.gtrid);
    else if (rc == TXC_UNKNOWN) /* It may be committed, so another try could pay twice. */
        printf ("%s: outcome unknown: do not repeat it, but ask txctl show\n", error.gtrid);
    else
        printf ("%s: %s: %s\n", error.gtrid, txc_code_name (rc), error.text);
    txc_client_destroy (&client);
    return rc == TXC_OK ? 0 : 1;
}
