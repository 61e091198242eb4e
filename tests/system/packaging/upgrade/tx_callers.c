/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tx_callers.c - transfers money with tx.h, on the connections that the library gives it.
 *
 * usage: tx_callers ACCOUNT     with $TXCOORD_TX_CONFIG and $PAUSE_MS
 *
 * TX does not say whether an error can go away, so a call tries again after each rollback.
 * day.py describes the output.
 */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include <tx.h>
#include <txcoord/txc_xopen_mysql.h>
#include <txcoord/txc_xopen_pg.h>

enum { TRIES = 10, RETRY_PAUSE_MS = 200 };

static bool s_debit (const char *account)
{
    PGconn *pg = txc_xopen_pg ("bank_pg");
    if (!pg)
        return false;

    PGresult *result =
        PQexecParams (pg, "UPDATE acct SET bal = bal - 1 WHERE id = $1", 1, NULL, &account, NULL, NULL, 0);
    bool has_succeeded = PQresultStatus (result) == PGRES_COMMAND_OK;
    PQclear (result);
    return has_succeeded;
}

static bool s_credit (const char *account)
{
    char sql[64];
    snprintf (sql, sizeof sql, "UPDATE acct SET bal = bal + 1 WHERE id = %d", atoi (account));
    MYSQL *my = txc_xopen_mysql ("bank_my");
    return my && mysql_query (my, sql) == 0;
}

/* Returns TX_OK, TX_ROLLBACK, or the code of a call that has failed. */
static int s_transfer (const char *account)
{
    int rc = tx_begin();
    if (rc != TX_OK)
        return rc;
    if (s_debit (account) && s_credit (account))
        return tx_commit();

    rc = tx_rollback();
    return rc == TX_OK ? TX_ROLLBACK : rc;
}

int main (int argc, char **argv)
{
    const char *pause_ms = getenv ("PAUSE_MS");
    if (argc != 2 || !pause_ms || tx_open() != TX_OK)
        return 2;

    setlinebuf (stdout);
    struct pollfd input = {.fd = 0, .events = POLLIN};
    while (poll (&input, 1, atoi (pause_ms)) == 0) {
        int tries = 1, rc;
        while ((rc = s_transfer (argv[1])) == TX_ROLLBACK && tries < TRIES)
            poll (NULL, 0, RETRY_PAUSE_MS * tries++);

        if (rc == TX_OK)
            printf ("%d 0 ok\n", tries);
        else
            printf ("%d 0 code %d: %s\n", tries, rc, txc_xopen_reason());
    }
    return tx_close() == TX_OK ? 0 : 1;
}
