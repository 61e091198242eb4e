/* One transaction uses the program's own connection to PostgreSQL, and the agent for MariaDB.
 * cc mixed.c $(pkg-config --cflags --libs libtxcoord-pg) -o mixed
 * usage: mixed ENDPOINT CONNINFO */
#include <string.h>
#include <txcoord/txc_pg.h>

#include "example.h"

static int transfer (txc_tx_t *tx, PGconn *pg)
{
    int rc = txc_tx_enlist_pg (tx, "bank_pg", pg);
    if (rc != TXC_OK)
        return rc;
    PGresult *result = PQexec (pg, "UPDATE acct SET bal = bal - 5 WHERE id = 1");
    if (PQresultStatus (result) != PGRES_COMMAND_OK)
        txc_tx_set_rollback_only (tx, PQerrorMessage (pg));
    else if (strcmp (PQcmdTuples (result), "1") != 0)
        txc_tx_set_rollback_only (tx, "no such account");
    PQclear (result);
    change_one_row (tx, "bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 1");
    return txc_tx_commit (tx);
}

int main (int argc, char **argv)
{
    if (argc != 3)
        errx (2, "usage: mixed ENDPOINT CONNINFO");
    PGconn *pg = PQconnectdb (argv[2]);
    if (PQstatus (pg) != CONNECTION_OK)
        errx (1, "%s", PQerrorMessage (pg));
    txc_client_t *client = txc_client_new (argv[1], NULL);
    txc_tx_t *tx = begin (client);
    int status = report (tx, transfer (tx, pg));
    txc_tx_destroy (&tx); /* This may use the connection, so it is closed afterwards. */
    PQfinish (pg);
    txc_client_destroy (&client);
    return status;
}
