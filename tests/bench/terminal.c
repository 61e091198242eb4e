/* SPDX-License-Identifier: Apache-2.0 */
#include "terminal.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>

enum { PG, MY, DATABASES };
enum { SQL_SIZE = 1024, ARGUMENTS_MAX = 10, NUMBER_SIZE = 24, STATEMENTS_MAX = 40, TIMEOUT_MS = 10000 };

static const char *const s_rms[DATABASES] = {"bank_pg", "bank_my"};

struct terminal {
    way_t way;
    txc_client_t *client;
    PGconn *pg;
    MYSQL *my;
    const char *prepared[STATEMENTS_MAX]; /* the statements that pg has; their names are their indexes */

    /* the present transaction */
    txc_tx_t *tx;
    char xid[64]; /* in quotes; "": the terminal does not prepare it by hand */
    bool uses[DATABASES];
    bool has_failed;
};

terminal_t *terminal_new (way_t way, txc_client_t *client)
{
    terminal_t *self = malloc (sizeof *self);
    assert (self);
    *self = (terminal_t){.way = way, .client = client};
    return self;
}

static void s_disconnect (terminal_t *self)
{
    PQfinish (self->pg);
    mysql_close (self->my);
    *self = (terminal_t){.way = self->way, .client = self->client};
}

void terminal_destroy (terminal_t **self_p)
{
    s_disconnect (*self_p);
    free (*self_p);
    *self_p = NULL;
}

static void s_fail (terminal_t *self, const char *why)
{
    if (!self->has_failed)
        fprintf (stderr, "orders: %s\n", why);
    self->has_failed = true;
}

static void s_check (terminal_t *self, int code)
{
    if (code != TXC_OK)
        s_fail (self, txc_tx_error (self->tx).text);
}

/* --- statements ----------------------------------------------------------------------------- */

/* Replaces each "?" with its argument, or with $1, $2, ... if arguments is NULL.  Returns their number. */
static int s_expand (const char *sql, const int64_t *arguments, char text[SQL_SIZE])
{
    int n = 0, size = 0;
    for (; *sql; sql++) {
        assert (size + NUMBER_SIZE < SQL_SIZE && n < ARGUMENTS_MAX);
        if (*sql != '?')
            text[size++] = *sql;
        else if (arguments)
            size += snprintf (text + size, NUMBER_SIZE, "%" PRId64, arguments[n++]);
        else
            size += snprintf (text + size, NUMBER_SIZE, "$%d", ++n);
    }
    text[size] = '\0';
    return n;
}

static int64_t s_take_pg (terminal_t *self, PGresult *result)
{
    if (PQresultStatus (result) != PGRES_COMMAND_OK && PQresultStatus (result) != PGRES_TUPLES_OK)
        s_fail (self, PQerrorMessage (self->pg));
    int64_t value = PQntuples (result) > 0 ? atoll (PQgetvalue (result, 0, 0)) : 0;
    PQclear (result);
    return value;
}

static int64_t s_run_pg (terminal_t *self, const char *sql, const int64_t *arguments)
{
    char text[SQL_SIZE], name[NUMBER_SIZE], numbers[ARGUMENTS_MAX][NUMBER_SIZE];
    const char *values[ARGUMENTS_MAX];
    int n = s_expand (sql, NULL, text), index = 0;
    while (self->prepared[index] && self->prepared[index] != sql)
        index++;
    assert (index + 1 < STATEMENTS_MAX);
    snprintf (name, sizeof name, "%d", index);
    if (!self->prepared[index])
        s_take_pg (self, PQprepare (self->pg, name, text, 0, NULL));
    self->prepared[index] = sql;
    for (int i = 0; i < n; i++) {
        snprintf (numbers[i], NUMBER_SIZE, "%" PRId64, arguments[i]);
        values[i] = numbers[i];
    }
    return s_take_pg (self, PQexecPrepared (self->pg, name, n, values, NULL, NULL, 0));
}

static int64_t s_run_my (terminal_t *self, const char *sql, const int64_t *arguments)
{
    char text[SQL_SIZE];
    s_expand (sql, arguments, text);
    MYSQL_RES *result = mysql_query (self->my, text) == 0 ? mysql_store_result (self->my) : NULL;
    if (mysql_errno (self->my))
        s_fail (self, mysql_error (self->my));
    MYSQL_ROW row = result ? mysql_fetch_row (result) : NULL;
    int64_t value = row && row[0] ? atoll (row[0]) : 0;
    mysql_free_result (result);
    return value;
}

static int64_t s_run_at_agent (terminal_t *self, int database, const char *sql, const int64_t *arguments)
{
    char numbered[SQL_SIZE];
    txc_param_t params[ARGUMENTS_MAX];
    int n = s_expand (sql, NULL, numbered);
    for (int i = 0; i < n; i++)
        params[i] = txc_param_int (arguments[i]);
    txc_result_t *result = NULL;
    int64_t value = 0;
    s_check (self,
             txc_tx_exec (self->tx, s_rms[database], database == PG ? numbered : sql, n, params, &result));
    if (result)
        txc_result_int (result, 0, 0, &value);
    txc_result_destroy (&result);
    return value;
}

/* Runs a command such as COMMIT, if the transaction uses this database. */
static void s_command (terminal_t *self, int database, const char *verb, const char *xid)
{
    if (self->has_failed || !self->uses[database])
        return;
    char text[SQL_SIZE];
    snprintf (text, sizeof text, "%s %s", verb, xid);
    if (database == PG)
        s_take_pg (self, PQexec (self->pg, text));
    else
        s_run_my (self, text, NULL);
}

static void s_begin_branch (terminal_t *self, int database)
{
    self->uses[database] = true;
    if (self->way == WAY_ENLISTED && database == PG)
        s_check (self, txc_tx_enlist_pg (self->tx, s_rms[PG], self->pg));
    else if (self->way == WAY_ENLISTED)
        s_check (self, txc_tx_enlist_mysql (self->tx, s_rms[MY], self->my));
    else if (*self->xid && database == MY)
        s_command (self, MY, "XA START", self->xid);
    else
        s_command (self, database, "BEGIN", "");
}

int64_t terminal_sql (terminal_t *self, int warehouse, const char *sql, const int64_t *arguments)
{
    int database = warehouse % DATABASES;
    if (self->has_failed)
        return 0;
    if (self->way >= WAY_AGENTS)
        return s_run_at_agent (self, database, sql, arguments);
    if (!self->uses[database])
        s_begin_branch (self, database);
    if (self->has_failed) /* the statement would commit by itself */
        return 0;
    return database == PG ? s_run_pg (self, sql, arguments) : s_run_my (self, sql, arguments);
}

/* --- transactions --------------------------------------------------------------------------- */

static void s_connect (terminal_t *self)
{
    self->pg = PQconnectdb (getenv ("BENCH_PG"));
    self->my = mysql_init (NULL);
    if (PQstatus (self->pg) != CONNECTION_OK)
        s_fail (self, PQerrorMessage (self->pg));
    else if (!mysql_real_connect (self->my, NULL, "app", NULL, "bank", 0, getenv ("BENCH_MY"), 0))
        s_fail (self, mysql_error (self->my));
}

void terminal_begin (terminal_t *self, bool crosses)
{
    self->uses[PG] = self->uses[MY] = false;
    *self->xid = '\0';
    if (self->way < WAY_AGENTS && !self->pg)
        s_connect (self);
    if (self->way == WAY_BY_HAND && crosses)
        snprintf (self->xid, sizeof self->xid, "'by hand %d'", PQbackendPID (self->pg));
    if (!self->client)
        return;
    txc_mode_t mode = self->way == WAY_AGENTS_3PC ? TXC_MODE_3PC : TXC_MODE_2PC;
    self->tx = txc_tx_begin (self->client, &(txc_tx_options_t){.timeout_ms = TIMEOUT_MS, .mode = mode});
    if (!self->tx)
        s_fail (self, txc_last_error().text);
}

static void s_end_by_hand (terminal_t *self, bool commits)
{
    s_command (self, MY, "XA END", self->xid);
    if (!commits) {
        s_command (self, PG, "ROLLBACK", "");
        s_command (self, MY, "XA ROLLBACK", self->xid);
        return;
    }
    s_command (self, PG, "PREPARE TRANSACTION", self->xid);
    s_command (self, MY, "XA PREPARE", self->xid);
    s_command (self, PG, "COMMIT PREPARED", self->xid);
    s_command (self, MY, "XA COMMIT", self->xid);
}

bool terminal_end (terminal_t *self, bool commits)
{
    if (self->tx) {
        s_check (self, commits && !self->has_failed ? txc_tx_commit (self->tx) : txc_tx_rollback (self->tx));
        txc_tx_destroy (&self->tx);
    } else if (*self->xid)
        s_end_by_hand (self, commits);
    else
        for (int database = 0; database < DATABASES; database++)
            s_command (self, database, commits ? "COMMIT" : "ROLLBACK", "");
    if (!self->has_failed)
        return true;
    s_disconnect (self); /* this also rolls back */
    return false;
}
