/* A database that cannot prepare, such as a PostgreSQL with max_prepared_transactions = 0, takes part.
 * cc last_resource.c $(pkg-config --cflags --libs libtxcoord) -o last_resource
 * usage: last_resource ENDPOINT
 *
 * The program is like any other.  bank_pg is a last resource because its section of txagent.cfg has
 * last_resource = 1.  It commits with its marker when all others have voted, and this commit decides.  So a
 * transaction can have only one last resource, must have the mode 2pc, and runs its statements there with
 * txc_tx_exec.
 */
#include "example.h"

int main (int argc, char **argv)
{
    txc_client_t *client = txc_client_new (argc > 1 ? argv[1] : NULL, NULL); /* NULL: $TXCOORD */
    txc_tx_t *tx = begin (client);
    change_one_row (tx, "bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 1");
    change_one_row (tx, "bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 1");
    int status = report (tx, txc_tx_commit (tx));
    txc_tx_destroy (&tx);
    txc_client_destroy (&client);
    return status;
}
