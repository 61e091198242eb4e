/* Moves 100 from an account in one database to an account in another one.  doc/guide/tutorial.md explains it.
 * usage: tutorial ENDPOINT FROM TO */
#include <err.h>
#include <stdio.h>
#include <txcoord/txcoord.h>

static int transfer (txc_tx_t *tx, const char *from, const char *to)
{
    /* If a statement does not find exactly one row, both databases roll back. */
    txc_statement_t statements[] = {
        {.rm = from, .sql = "UPDATE acct SET bal = bal - 100 WHERE id = 1", .rows = TXC_ROWS (1)},
        {.rm = to, .sql = "UPDATE acct SET bal = bal + 100 WHERE id = 1", .rows = TXC_ROWS (1)},
        {.rm = from, .sql = "SELECT bal FROM acct WHERE id = 1"},
        {.rm = to, .sql = "SELECT bal FROM acct WHERE id = 1"}};
    txc_result_t *results[4];
    txc_tx_exec_list (tx, 4, statements, results); /* After an error, the commit rolls back, and says why. */
    int rc = txc_tx_commit (tx);
    if (rc == TXC_OK)
        printf ("committed %s\n%s has %s, %s has %s\n", txc_tx_gtrid (tx), from,
                txc_result_value (results[2], 0, 0, NULL), to, txc_result_value (results[3], 0, 0, NULL));
    else if (rc == TXC_UNKNOWN)
        printf ("outcome unknown: do not repeat the transfer, but run txctl show %s\n", txc_tx_gtrid (tx));
    else
        printf ("%s %s: %s\n", txc_code_name (rc), txc_tx_error (tx).rm, txc_tx_error (tx).text);
    for (int i = 0; i < 4; i++)
        txc_result_destroy (&results[i]);
    return rc;
}

int main (int argc, char **argv)
{
    if (argc != 4)
        errx (2, "usage: tutorial ENDPOINT FROM TO");
    txc_client_t *client = txc_client_new (argv[1], NULL);
    txc_tx_options_t options = {.timeout_ms = 10000};
    txc_tx_t *tx = client ? txc_tx_begin (client, &options) : NULL;
    if (!tx)
        errx (1, "%s", txc_last_error().text);
    int rc = transfer (tx, argv[2], argv[3]);
    txc_tx_destroy (&tx);
    txc_client_destroy (&client);
    return rc == TXC_OK ? 0 : 1;
}
