/* Moves 5 from an account in PostgreSQL to one in MariaDB on the program's own connections.
 * cc enlisted.c $(pkg-config --cflags --libs libtxcoord-pg libtxcoord-mysql) -o enlisted
 * usage: enlisted ENDPOINT CONNINFO SOCKET USER */
#include <string.h>
#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>

#include "example.h"

static int transfer (txc_tx_t *tx, PGconn *pg, MYSQL *my)
{
    int rc = txc_tx_enlist_pg (tx, "bank_pg", pg);
    if (rc == TXC_OK)
        rc = txc_tx_enlist_mysql (tx, "bank_my", my);
    if (rc != TXC_OK)
        return rc;
    /* The connections now take any SQL except COMMIT and ROLLBACK. */
    PGresult *result = PQexec (pg, "UPDATE acct SET bal = bal - 5 WHERE id = 1");
    if (PQresultStatus (result) != PGRES_COMMAND_OK)
        txc_tx_set_rollback_only (tx, PQerrorMessage (pg));
    else if (strcmp (PQcmdTuples (result), "1") != 0)
        txc_tx_set_rollback_only (tx, "no such account");
    PQclear (result);
    if (mysql_query (my, "UPDATE acct SET bal = bal + 5 WHERE id = 1") != 0)
        txc_tx_set_rollback_only (tx, mysql_error (my));
    else if (mysql_affected_rows (my) != 1)
        txc_tx_set_rollback_only (tx, "no such account");
    return txc_tx_commit (tx); /* in both databases, or in neither */
}

int main (int argc, char **argv)
{
    if (argc != 5)
        errx (2, "usage: enlisted ENDPOINT CONNINFO SOCKET USER");
    PGconn *pg = PQconnectdb (argv[2]);
    if (PQstatus (pg) != CONNECTION_OK)
        errx (1, "%s", PQerrorMessage (pg));
    MYSQL *my = mysql_init (NULL);
    if (!my || !mysql_real_connect (my, NULL, argv[4], NULL, "bank", 0, argv[3], 0))
        errx (1, "%s", my ? mysql_error (my) : "out of memory");
    txc_client_t *client = txc_client_new (argv[1], NULL);
    txc_tx_t *tx = begin (client);
    int status = report (tx, transfer (tx, pg, my));
    txc_tx_destroy (&tx); /* This may use the connections, so they are closed afterwards. */
    mysql_close (my);
    PQfinish (pg);
    txc_client_destroy (&client);
    return status;
}
