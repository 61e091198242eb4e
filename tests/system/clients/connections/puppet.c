/* SPDX-License-Identifier: Apache-2.0 */
/* puppet.c - the puppet in C.  puppets.py describes the commands.  usage: puppet ENDPOINT */
#include "config.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>

typedef struct puppet {
    txc_client_t *client;
    txc_tx_t *tx;
    txc_tx_options_t options;
    PGconn *pg;
    MYSQL *my;
    bool is_local_pg; /* the last local transaction began in PostgreSQL */
    bool must_discard_pg, must_discard_my;
} puppet_t;

static bool s_is (const char *word, const char *other)
{
    return strcmp (word, other) == 0;
}

static void s_print_detail (const char *text)
{
    printf ("\t%.*s", (int) strcspn (text, "\n"), text);
}

static void s_run_pg (PGconn *pg, const char *sql)
{
    PGresult *result = PQexec (pg, sql);
    if (PQresultStatus (result) == PGRES_COMMAND_OK)
        printf ("ok %s", PQcmdTuples (result));
    else if (PQresultStatus (result) == PGRES_TUPLES_OK) {
        printf ("ok");
        for (int i = 0; i < PQntuples (result); i++)
            printf (" %s", PQgetvalue (result, i, 0));
    } else {
        const char *state = PQresultErrorField (result, PG_DIAG_SQLSTATE);
        printf ("error %s", state ? state : "");
        s_print_detail (PQerrorMessage (pg));
    }
    PQclear (result);
}

static void s_run_my (MYSQL *my, const char *sql)
{
    MYSQL_RES *result = mysql_query (my, sql) == 0 ? mysql_store_result (my) : NULL;
    if (result) {
        printf ("ok");
        for (MYSQL_ROW row; (row = mysql_fetch_row (result));)
            printf (" %s", row[0]);
        mysql_free_result (result);
    } else if (mysql_errno (my)) {
        printf ("error %u", mysql_errno (my));
        s_print_detail (mysql_error (my));
    } else
        printf ("ok %d", (int) mysql_affected_rows (my));
}

static void s_run (puppet_t *self, bool is_pg, const char *sql)
{
    if (is_pg)
        s_run_pg (self->pg, sql);
    else
        s_run_my (self->my, sql);
}

static void s_open_pg (puppet_t *self, const char *arguments)
{
    char conninfo[100];
    snprintf (conninfo, sizeof conninfo, "host=127.0.0.1 port=%d user=app dbname=bank", atoi (arguments));
    PQfinish (self->pg);
    self->pg = PQconnectdb (conninfo);
    if (PQstatus (self->pg) != CONNECTION_OK)
        errx (1, "%s", PQerrorMessage (self->pg));
    self->must_discard_pg = false;
    self->options.isolation =
        strstr (arguments, "across") ? TXC_ISOLATION_SERIALIZABLE : TXC_ISOLATION_DEFAULT;
    printf ("ok");
}

static void s_open_my (puppet_t *self, const char *arguments)
{
    bool reconnects = strstr (arguments, "reconnect") != NULL;
    mysql_close (self->my);
    self->my = mysql_init (NULL);
    mysql_options (self->my, MYSQL_OPT_RECONNECT, &reconnects);
    if (!mysql_real_connect (self->my, "127.0.0.1", "app", NULL, "bank", (unsigned) atoi (arguments), NULL,
                             0))
        errx (1, "%s", mysql_error (self->my));
    mysql_autocommit (self->my, !strstr (arguments, "manual"));
    self->must_discard_my = false;
    printf ("ok");
}

static void s_print_state (puppet_t *self, bool is_pg)
{
    bool reconnects = false;
    if (is_pg)
        printf ("ok %d %d %jx %jx", self->must_discard_pg, PQisnonblocking (self->pg),
                (uintmax_t) (uintptr_t) PQsetNoticeReceiver (self->pg, NULL, NULL),
                (uintmax_t) (uintptr_t) PQsetNoticeProcessor (self->pg, NULL, NULL));
    else if (mysql_get_option (self->my, MYSQL_OPT_RECONNECT, &reconnects) == 0)
        printf ("ok %d %d", self->must_discard_my, reconnects);
}

static void s_enlist (puppet_t *self, bool is_pg)
{
    int rc = is_pg ? txc_tx_enlist_pg (self->tx, "bank_pg", self->pg)
                   : txc_tx_enlist_mysql (self->tx, "bank_my", self->my);
    printf (rc == TXC_OK ? "ok" : "error");
    s_print_detail (txc_tx_error (self->tx).text);
}

static void s_end (puppet_t *self, bool commit)
{
    int rc = commit ? txc_tx_commit (self->tx) : txc_tx_rollback (self->tx);
    txc_error_info_t error = txc_tx_error (self->tx);
    if (rc == TXC_OK)
        printf (commit ? "committed" : "rolled back");
    else if (rc == TXC_ROLLED_BACK && txc_error_is_retryable (&error))
        printf ("retry");
    else if (rc == TXC_ROLLED_BACK)
        printf ("rolled back %s", error.sqlstate);
    else
        printf ("%s", rc == TXC_MIXED ? "mixed" : rc == TXC_HAZARD ? "hazard" : txc_code_name (rc));
    s_print_detail (error.text);
    self->must_discard_pg = txc_tx_must_discard (self->tx, "bank_pg") == 1;
    self->must_discard_my = txc_tx_must_discard (self->tx, "bank_my") == 1;
    txc_tx_destroy (&self->tx);
}

static void s_obey (puppet_t *self, const char *verb, bool is_pg, const char *rest)
{
    if (s_is (verb, "open"))
        (is_pg ? s_open_pg : s_open_my) (self, rest);
    else if (s_is (verb, "state"))
        s_print_state (self, is_pg);
    else if (s_is (verb, "ping"))
        printf (mysql_ping (self->my) == 0 ? "ok" : "error");
    else if (s_is (verb, "begin")) {
        self->tx = txc_tx_begin (self->client, &self->options);
        printf (self->tx ? "ok" : "error");
    } else if (s_is (verb, "enlist"))
        s_enlist (self, is_pg);
    else if (s_is (verb, "local")) {
        self->is_local_pg = is_pg;
        s_run (self, is_pg, "BEGIN");
    } else if (s_is (verb, "query") || s_is (verb, "exec"))
        s_run (self, is_pg, rest);
    else if (self->tx)
        s_end (self, s_is (verb, "commit"));
    else
        s_run (self, self->is_local_pg, verb);
}

int main (int argc, char **argv)
{
    puppet_t self = {.client = argc == 2 ? txc_client_new (argv[1], NULL) : NULL};
    if (!self.client)
        errx (1, "%s", txc_last_error().text);
    setvbuf (stdout, NULL, _IOLBF, 0);
    puts ("ready");
    for (char line[1000]; fgets (line, sizeof line, stdin); puts ("")) {
        char verb[10] = "", database[3] = "", rest[sizeof line] = "";
        sscanf (line, "%9s %2s %999[^\n]", verb, database, rest);
        s_obey (&self, verb, s_is (database, "pg"), rest);
    }
    txc_tx_destroy (&self.tx);
    txc_client_destroy (&self.client);
    mysql_close (self.my);
    PQfinish (self.pg);
    return 0;
}
