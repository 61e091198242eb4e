/* A database that cannot prepare takes part as the last resource: here a PostgreSQL with
 * max_prepared_transactions = 0. cc last_resource.c $(pkg-config --cflags --libs libtxcoord) -o last_resource
 * usage: last_resource ENDPOINT
 *
 * The program is like any other.  bank_pg is a last resource because its section of txagent.cfg has
 * last_resource = 1.  It commits with its marker when all others have voted, and this commit decides.  So a
 * transaction can have only one last resource, must have the mode 2pc, and runs its statements there with
 * txc_tx_exec.
 */
#include <stdio.h>
#include <string.h>
#include <txcoord/txcoord.h>

static int transfer (txc_tx_t *tx, const char *amount)
{
    txc_param_t params[] = {txc_param (TXC_DECIMAL, amount), txc_param_int (1)};
    int rc = txc_tx_exec (tx, "bank_pg", "UPDATE acct SET bal = bal - $1 WHERE id = $2", 2, params, NULL);
    if (rc == TXC_OK)
        rc = txc_tx_exec (tx, "bank_my", "UPDATE acct SET bal = bal + ? WHERE id = ?", 2, params, NULL);
    return rc == TXC_OK ? txc_tx_commit (tx) : rc;
}

/* One transfer in a transaction of that mode; what came of it. */
static int run (txc_client_t *client, txc_mode_t mode, const char *amount)
{
    txc_tx_t *tx = txc_tx_begin (client, &(txc_tx_options_t){.timeout_ms = 10000, .mode = mode});
    int rc = tx ? transfer (tx, amount) : txc_last_error().code;
    printf ("%s: %s\n", amount,
            rc == TXC_OK ? "committed"
            : tx         ? txc_tx_error (tx).text
                         : txc_last_error().text);
    txc_tx_destroy (&tx); /* rolls back what is not over */
    return rc;
}

int main (int argc, char **argv)
{
    txc_client_t *client = txc_client_new (argc > 1 ? argv[1] : "tcp://127.0.0.1:7400", NULL);
    int ok = client != NULL;
    if (!client)
        fprintf (stderr, "%s\n", txc_last_error().text);
    ok = ok && run (client, TXC_MODE_2PC, "5") == TXC_OK;
    ok =
        ok && run (client, TXC_MODE_2PC, "1000000000") != TXC_OK; /* more than there is: neither side moves */
    ok = ok && run (client, TXC_MODE_PAXOS, "5") == TXC_EMODE;    /* its agent says so at once */
    txc_client_destroy (&client);
    return ok ? 0 : 1;
}
