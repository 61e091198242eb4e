/* A program for the X/Open TX interface, which runs its SQL on connections that the library opens.
 * cc tx_connections.c $(pkg-config --cflags --libs libtxcoord-tx-pg libtxcoord-tx-mysql) -o tx_connections
 * usage: TXCOORD_TX_CONFIG=tx.cfg ./tx_connections
 *
 * tx.cfg:  coordinator = tcp://127.0.0.1:7400
 *          rm
 *              bank_pg
 *                  kind = pgsql
 *                  conninfo = "host=/run/postgresql dbname=bank user=app"
 *              bank_my
 *                  kind = mysql
 *                  socket = /run/mysqld/mysqld.sock
 *                  user = app
 *                  database = bank */
#include <stdio.h>
#include <string.h>
#include <tx.h>
#include <txcoord/txc_xopen_mysql.h>
#include <txcoord/txc_xopen_pg.h>

/* Moves 5 from an account in PostgreSQL to one in MariaDB: any SQL, with either library, but COMMIT and
 * ROLLBACK. */
static int transfer (PGconn *pg, MYSQL *my)
{
    PGresult *result = PQexec (pg, "UPDATE acct SET bal = bal - 5 WHERE id = 1");
    int ok = PQresultStatus (result) == PGRES_COMMAND_OK && strcmp (PQcmdTuples (result), "1") == 0;
    PQclear (result);
    ok = ok && mysql_query (my, "UPDATE acct SET bal = bal + 5 WHERE id = 1") == 0;
    ok = ok && mysql_affected_rows (my) == 1;
    if (!ok) {
        puts ("a statement has failed, or there is no such account");
        int rolled_back = tx_rollback();
        return rolled_back == TX_OK ? TX_ROLLBACK : rolled_back;
    }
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
    /* Once is enough: the handles stay the same until tx_close, which closes them. */
    PGconn *pg = txc_xopen_pg ("bank_pg");
    MYSQL *my = pg ? txc_xopen_mysql ("bank_my") : NULL;
    int rc = my ? TX_OK : report ("connections", TX_ERROR);
    tx_set_transaction_timeout (10);
    for (int i = 0; rc == TX_OK && i < 3; i++) {
        rc = report ("tx_begin", tx_begin()); /* TX_OUTSIDE, if a transaction of its own were open on one */
        if (rc == TX_OK)
            rc = report ("transfer", transfer (pg, my));
    }
    if (rc != TX_FAIL) /* After TX_FAIL, X/Open allows no further call. */
        report ("tx_close", tx_close());
    return rc == TX_OK ? 0 : 1;
}
