/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hold_rows - updates one row at each bank in a transaction that never times out, says so, and waits.
 *
 * usage: hold_rows executed|enlisted|sending|reused|local ENDPOINT CONNINFO SOCKET USER [SECONDS]
 *        hold_rows tx                                                       with TXCOORD_TX_CONFIG set
 *
 *   executed  The agents run the updates.
 *   enlisted  The updates run on this program's own connections.
 *   sending   As enlisted, and both servers are sending results that the program does not read.
 *   reused    As enlisted, right after another transaction on the same connections. The program stops
 *             itself as soon as it holds the rows.
 *   local     After a global transaction, the program holds the rows in local transactions, and
 *             closes its client.
 *   tx        The program uses tx.h. It enlists PostgreSQL, and the agent runs the update in MariaDB.
 *
 * SECONDS is the transaction's time-out, a day by default. A line on standard input makes the program commit.
 * bank_crash.h explains how to kill or stop it on the way; with such a crash point, `reused` commits at once.
 */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <tx.h>

#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>
#include <txcoord/txc_xopen_pg.h>

#include "tests/bank/bank_crash.h"

#define UPDATE "UPDATE acct SET bal = bal + 1 WHERE id = 1"

static bool s_update_pg (PGconn *pg)
{
    PGresult *result = PQexec (pg, UPDATE);
    bool ok = PQresultStatus (result) == PGRES_COMMAND_OK;
    PQclear (result);
    return ok;
}

static bool s_execute (txc_tx_t *tx, const char *rm)
{
    return txc_tx_exec (tx, rm, UPDATE, 0, NULL, NULL) == TXC_OK;
}

/* More than any buffer between the server and this program holds. */
static bool s_leave_unread (PGconn *pg, MYSQL *my)
{
    static const char large[] = "SELECT repeat('x', 1000000) FROM acct";
    return PQsendQuery (pg, large) == 1 && mysql_send_query (my, large, sizeof large - 1) == 0;
}

static bool s_enlist (txc_tx_t *tx, PGconn *pg, MYSQL *my)
{
    return txc_tx_enlist_pg (tx, "bank_pg", pg) == TXC_OK &&
           txc_tx_enlist_mysql (tx, "bank_my", my) == TXC_OK && s_update_pg (pg) &&
           mysql_query (my, UPDATE) == 0;
}

static bool s_commit_first (txc_client_t *client, PGconn *pg, MYSQL *my)
{
    txc_tx_t *tx = txc_tx_begin (client, NULL);
    bool done = tx && s_enlist (tx, pg, my) && txc_tx_commit (tx) == TXC_OK;
    txc_tx_destroy (&tx);
    return done;
}

static int s_local (txc_client_t *client, PGconn *pg, MYSQL *my)
{
    char line[8];
    PQclear (PQexec (pg, "BEGIN"));
    if (!s_update_pg (pg) || mysql_query (my, "BEGIN") != 0 || mysql_query (my, UPDATE) != 0)
        return 1;
    txc_client_destroy (&client);
    puts ("holds -");
    fflush (stdout);
    if (!fgets (line, sizeof line, stdin))
        return 1;
    bool both_work = s_update_pg (pg) && mysql_query (my, UPDATE) == 0;
    PQfinish (pg);
    mysql_close (my);
    return both_work ? 0 : 1;
}

/* True when it may commit. */
static bool s_hold (const txc_tx_t *tx, bool done, bool stops)
{
    char line[8];
    if (!done) {
        fprintf (stderr, "hold_rows: %s\n", tx ? txc_tx_error (tx).text : txc_last_error().text);
        return false;
    }
    printf ("holds %s\n", txc_tx_gtrid (tx));
    fflush (stdout);
    if (stops)
        raise (SIGSTOP);
    return fgets (line, sizeof line, stdin);
}

static int s_with_tx (void)
{
    PGconn *pg = tx_open() == TX_OK ? txc_xopen_pg ("bank_pg") : NULL;
    bool done = pg && tx_begin() == TX_OK && s_update_pg (pg) && s_execute (txc_xopen_current(), "bank_my");
    return s_hold (txc_xopen_current(), done, false) ? tx_commit() : 1;
}

int main (int argc, char **argv)
{
    bank_crash_arm();
    if (argc == 2 && strcmp (argv[1], "tx") == 0)
        return s_with_tx();
    if (argc < 6) {
        fputs ("usage: hold_rows tx|executed|enlisted|sending|reused|local [ENDPOINT CONNINFO SOCKET "
               "USER [SECONDS]]\n",
               stderr);
        return 2;
    }
    txc_client_t *client = txc_client_new (argv[2], NULL);
    txc_tx_options_t options = {.timeout_ms = 1000 * (uint32_t) (argc > 6 ? atoi (argv[6]) : 24 * 3600)};
    bool executed = strcmp (argv[1], "executed") == 0, sending = strcmp (argv[1], "sending") == 0;
    bool reused = strcmp (argv[1], "reused") == 0, local = strcmp (argv[1], "local") == 0;
    PGconn *pg = executed ? NULL : PQconnectdb (argv[3]);
    MYSQL *my = executed ? NULL : mysql_init (NULL);
    bool ready = client && (executed || mysql_real_connect (my, NULL, argv[5], NULL, "bank", 0, argv[4], 0));
    if (ready && (reused || local))
        ready = s_commit_first (client, pg, my);
    if (ready && local)
        return s_local (client, pg, my);
    txc_tx_t *tx = ready ? txc_tx_begin (client, &options) : NULL;
    bool done = tx && (executed ? s_execute (tx, "bank_pg") && s_execute (tx, "bank_my")
                                : s_enlist (tx, pg, my) && (!sending || s_leave_unread (pg, my)));
    if (done && reused && getenv ("BANK_ENLIST_CRASH") && *getenv ("BANK_ENLIST_CRASH")) {
        printf ("holds %s\n", txc_tx_gtrid (tx));
        fflush (stdout);
        int rc = txc_tx_commit (tx);
        fprintf (stderr, "the commit has returned %s: %s\n", txc_code_name (rc), txc_tx_error (tx).text);
        return rc;
    }
    return s_hold (tx, done, reused) ? txc_tx_commit (tx) : 1;
}
