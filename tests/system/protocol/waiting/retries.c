/* SPDX-License-Identifier: Apache-2.0 */
/*
 * retries.c - calls txc_run with work whose first try runs a failing statement on an own connection.
 *
 * usage: retries pg|my return|mark|ignore SQL
 *
 * The second argument says how the work handles the failure.  Prints the outcome and the number of tries.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>

static PGconn *s_pg;
static MYSQL *s_my;
static int s_tries;

static int s_work (txc_tx_t *tx, void *arg)
{
    char **argv = arg;
    if (++s_tries > 1)
        return TXC_OK;
    if (txc_tx_enlist_pg (tx, "bank_pg", s_pg) != TXC_OK ||
        txc_tx_enlist_mysql (tx, "bank_my", s_my) != TXC_OK)
        abort();
    if (strcmp (argv[1], "pg") == 0) {
        PQclear (PQexec (s_pg, argv[3]));
        PQclear (PQexec (s_pg, "SELECT 1")); /* A later error must not hide the first one. */
    } else if (mysql_query (s_my, argv[3]) == 0)
        abort();
    if (strcmp (argv[2], "mark") == 0)
        txc_tx_set_rollback_only (tx, "a statement has failed");
    return strcmp (argv[2], "return") == 0 ? -1 : TXC_OK;
}

int main (int argc, char **argv)
{
    txc_client_t *client = txc_client_new (getenv ("TXCOORD"), NULL);
    s_pg = PQconnectdb (getenv ("PG_DSN"));
    s_my = mysql_real_connect (mysql_init (NULL), NULL, "app", NULL, "bank", 0, getenv ("MYSQL_SOCKET"), 0);
    if (argc != 4 || !client || !s_my)
        return 2;
    int outcome = txc_run (client, NULL, s_work, argv);
    printf ("%s %d\n", txc_code_name (outcome), s_tries);
    PQfinish (s_pg);
    mysql_close (s_my);
    txc_client_destroy (&client);
    return 0;
}
