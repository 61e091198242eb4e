/* Adds up the money in two databases.  The total is right, also while transfers run between them.
 * cc snapshot.c $(pkg-config --cflags --libs libtxcoord) -o snapshot */
#include <stdio.h>
#include <stdlib.h>
#include <txcoord/txc_snapshot.h>

static int add_up (txc_tx_t *tx, long long *total)
{
    *total = 0;
    int rc = txc_tx_snapshot (tx, "bank_pg,bank_my", NULL);
    for (int i = 0; rc == TXC_OK && txc_tx_snapshot_rm (tx, i); i++) {
        const char *rm = txc_tx_snapshot_rm (tx, i);
        txc_result_t *result;
        rc = txc_tx_exec (tx, rm, "SELECT COALESCE(SUM(bal), 0) FROM acct", 0, NULL, &result);
        if (rc == TXC_OK)
            *total += strtoll (txc_result_value (result, 0, 0, NULL), NULL, 10);
        txc_result_destroy (&result);
    }
    return rc;
}

int main (int argc, char **argv)
{
    txc_client_t *client = txc_client_new (argc > 1 ? argv[1] : NULL, NULL); /* NULL: $TXCOORD */
    txc_tx_t *tx = client ? txc_tx_begin (client, NULL) : NULL;
    long long total = 0;
    int rc = tx ? add_up (tx, &total) : txc_last_error().code;
    if (rc == TXC_OK)
        printf ("total: %lld\n", total);
    else
        fprintf (stderr, "%s\n", tx ? txc_tx_error (tx).text : txc_last_error().text);
    txc_tx_destroy (&tx); /* ends the snapshot */
    txc_client_destroy (&client);
    return rc == TXC_OK ? 0 : 1;
}
