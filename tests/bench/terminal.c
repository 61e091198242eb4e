/* SPDX-License-Identifier: Apache-2.0 */
#include "terminal.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>

enum { PG, MY, DATABASES };
enum { SQL_SIZE = 1024, ARGUMENTS_MAX = 10, NUMBER_SIZE = 24, STATEMENTS_MAX = 40, TIMEOUT_MS = 10000 };
enum { QUEUE_MAX = 64 };

static const char *const s_rms[DATABASES] = {"bank_pg", "bank_my"};

typedef struct queued {
    int database;
    const char *sql;
    int n_arguments;
    int64_t arguments[ARGUMENTS_MAX];
    int64_t *value;
} queued_t;

struct terminal {
    const way_t *way;
    txc_client_t *client;
    PGconn *pg;
    MYSQL *my;
    const char *prepared[STATEMENTS_MAX]; /* the statements that pg has; their names are their indexes */

    /* the present transaction */
    commit_t commit;
    txc_tx_t *tx;
    char xid[64]; /* of COMMIT_BY_HAND, in quotes */
    bool uses[DATABASES];
    bool has_failed;
    bool has_conflict; /* the failure is a serialization failure or a deadlock */
    int n_queued;
    queued_t queue[QUEUE_MAX];
};

terminal_t *terminal_new (const way_t *way, txc_client_t *client)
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
    if (self->has_failed)
        return;
    self->has_failed = true;
    self->has_conflict = self->tx && (strstr (why, "could not serialize") || strstr (why, "eadlock"));
    if (!self->has_conflict)
        fprintf (stderr, "orders: %s\n", why);
}

static void s_check (terminal_t *self, int code)
{
    if (code != TXC_OK)
        s_fail (self, txc_tx_error (self->tx).text);
}

/* --- statements ----------------------------------------------------------------------------- */

/* Replaces each "?" with its argument, or with $1, $2, ... if arguments is NULL.  Returns the text's size. */
static int s_expand (const char *sql, const int64_t *arguments, char *text)
{
    int n = 0, size = 0;
    for (; *sql; sql++) {
        assert (size + NUMBER_SIZE < SQL_SIZE);
        if (*sql != '?')
            text[size++] = *sql;
        else if (arguments)
            size += snprintf (text + size, NUMBER_SIZE, "%" PRId64, arguments[n++]);
        else
            size += snprintf (text + size, NUMBER_SIZE, "$%d", ++n);
    }
    text[size] = '\0';
    return size;
}

static void s_take_pg (terminal_t *self, PGresult *result, int64_t *value)
{
    if (PQresultStatus (result) != PGRES_COMMAND_OK && PQresultStatus (result) != PGRES_TUPLES_OK)
        s_fail (self, PQerrorMessage (self->pg));
    if (value && PQntuples (result) > 0)
        *value = atoll (PQgetvalue (result, 0, 0));
    PQclear (result);
}

/* Finds the name of a prepared statement, and prepares it when it is used first. */
static void s_name_pg (terminal_t *self, const char *sql, char name[NUMBER_SIZE])
{
    int index = 0;
    while (self->prepared[index] && self->prepared[index] != sql)
        index++;
    assert (index + 1 < STATEMENTS_MAX);
    snprintf (name, NUMBER_SIZE, "%d", index);
    if (!self->prepared[index]) {
        char text[SQL_SIZE];
        s_expand (sql, NULL, text);
        s_take_pg (self, PQprepare (self->pg, name, text, 0, NULL), NULL);
        self->prepared[index] = sql;
    }
}

static void s_send_pg (terminal_t *self, const char *name, const queued_t *one)
{
    char numbers[ARGUMENTS_MAX][NUMBER_SIZE];
    const char *values[ARGUMENTS_MAX];
    for (int i = 0; i < one->n_arguments; i++) {
        snprintf (numbers[i], NUMBER_SIZE, "%" PRId64, one->arguments[i]);
        values[i] = numbers[i];
    }
    if (!PQsendQueryPrepared (self->pg, name, one->n_arguments, values, NULL, NULL, 0))
        s_fail (self, PQerrorMessage (self->pg));
}

static void s_run_pg (terminal_t *self, int n, const queued_t *all)
{
    char names[QUEUE_MAX][NUMBER_SIZE];
    for (int i = 0; i < n; i++)
        s_name_pg (self, all[i].sql, names[i]);
    PQenterPipelineMode (self->pg);
    for (int i = 0; i < n && !self->has_failed; i++)
        s_send_pg (self, names[i], &all[i]);
    PQpipelineSync (self->pg);

    /* A NULL follows each statement's result, and the result of the sync comes last. */
    for (int i = 0; i < n; i++) {
        s_take_pg (self, PQgetResult (self->pg), all[i].value);
        PQclear (PQgetResult (self->pg));
    }
    PQclear (PQgetResult (self->pg));
    PQexitPipelineMode (self->pg);
}

/* status: of the call that has moved on to this result. */
static void s_take_my (terminal_t *self, int status, int64_t *value)
{
    MYSQL_RES *result = status == 0 ? mysql_store_result (self->my) : NULL;
    if (status != 0 || mysql_errno (self->my))
        s_fail (self, mysql_error (self->my));
    MYSQL_ROW row = result ? mysql_fetch_row (result) : NULL;
    if (value && row && row[0])
        *value = atoll (row[0]);
    mysql_free_result (result);
}

static void s_run_my (terminal_t *self, int n, const queued_t *all)
{
    char text[QUEUE_MAX * SQL_SIZE];
    int size = s_expand (all[0].sql, all[0].arguments, text);
    for (int i = 1; i < n; i++) {
        text[size++] = ';';
        size += s_expand (all[i].sql, all[i].arguments, text + size);
    }
    s_take_my (self, mysql_query (self->my, text), all[0].value);
    for (int i = 1; i < n && !self->has_failed; i++)
        s_take_my (self, mysql_next_result (self->my), all[i].value);
}

/* Each change of the database begins a new request, as in a list of txcoord. */
static void s_run_on_connections (terminal_t *self)
{
    for (int first = 0, end = 0; end < self->n_queued && !self->has_failed; first = end) {
        int database = self->queue[first].database;
        while (end < self->n_queued && self->queue[end].database == database)
            end++;
        (database == PG ? s_run_pg : s_run_my) (self, end - first, self->queue + first);
    }
}

/* prepares: the last statement for each database gets TXC_LAST_STATEMENT. */
static void s_run_at_agents (terminal_t *self, bool prepares)
{
    char numbered[QUEUE_MAX][SQL_SIZE];
    txc_param_t params[QUEUE_MAX][ARGUMENTS_MAX];
    txc_statement_t list[QUEUE_MAX];
    bool is_last[DATABASES] = {prepares, prepares};
    for (int i = self->n_queued - 1; i >= 0; i--) {
        const queued_t *one = &self->queue[i];
        if (one->database == PG)
            s_expand (one->sql, NULL, numbered[i]);
        for (int k = 0; k < one->n_arguments; k++)
            params[i][k] = txc_param_int (one->arguments[k]);
        list[i] = (txc_statement_t){.rm = s_rms[one->database],
                                    .sql = one->database == PG ? numbered[i] : one->sql,
                                    .n_params = one->n_arguments,
                                    .params = params[i],
                                    .flags = is_last[one->database] ? TXC_LAST_STATEMENT : 0};
        is_last[one->database] = false;
    }
    txc_result_t *results[QUEUE_MAX];
    s_check (self, txc_tx_exec_list (self->tx, self->n_queued, list, results));
    for (int i = 0; i < self->n_queued; i++) {
        if (self->queue[i].value)
            txc_result_int (results[i], 0, 0, self->queue[i].value);
        txc_result_destroy (&results[i]);
    }
}

static void s_flush (terminal_t *self, bool prepares)
{
    if (self->commit < COMMIT_AGENTS)
        s_run_on_connections (self);
    else if (self->n_queued > 0 && !self->has_failed)
        s_run_at_agents (self, prepares);
    self->n_queued = 0;
}

void terminal_flush (terminal_t *self)
{
    s_flush (self, false);
}

static void s_queue (terminal_t *self, int database, const char *sql, const int64_t *arguments,
                     int64_t *value)
{
    assert (self->n_queued < QUEUE_MAX);
    queued_t *one = &self->queue[self->n_queued++];
    *one = (queued_t){.database = database, .sql = sql, .value = value};
    for (const char *at = sql; arguments && (at = strchr (at, '?')) != NULL; at++) {
        assert (one->n_arguments < ARGUMENTS_MAX);
        one->arguments[one->n_arguments++] = *arguments++;
    }
    if (!self->way->has_lists)
        terminal_flush (self);
}

/* Runs a command of two-phase commit by hand at once. */
static void s_command (terminal_t *self, int database, const char *verb, const char *xid)
{
    if (self->has_failed)
        return;
    char text[SQL_SIZE];
    snprintf (text, sizeof text, "%s %s", verb, xid);
    if (database == PG)
        s_take_pg (self, PQexec (self->pg, text), NULL);
    else
        s_take_my (self, mysql_query (self->my, text), NULL);
}

static void s_begin_branch (terminal_t *self, int database)
{
    self->uses[database] = true;
    if (self->commit == COMMIT_ENLISTED && database == PG)
        s_check (self, txc_tx_enlist_pg (self->tx, s_rms[PG], self->pg));
    else if (self->commit == COMMIT_ENLISTED)
        s_check (self, txc_tx_enlist_mysql (self->tx, s_rms[MY], self->my));
    else if (self->commit == COMMIT_BY_HAND && database == MY)
        s_command (self, MY, "XA START", self->xid);
    else if (self->commit < COMMIT_AGENTS)
        s_queue (self, database, "BEGIN", NULL, NULL);
}

void terminal_queue (terminal_t *self, int warehouse, const char *sql, const int64_t *arguments,
                     int64_t *value)
{
    int database = warehouse % DATABASES;
    if (value)
        *value = 0;
    if (!self->uses[database] && !self->has_failed)
        s_begin_branch (self, database);
    s_queue (self, database, sql, arguments, value);
}

/* --- transactions --------------------------------------------------------------------------- */

static void s_connect (terminal_t *self)
{
    self->pg = PQconnectdb (getenv ("BENCH_PG"));
    self->my = mysql_init (NULL);
    if (PQstatus (self->pg) != CONNECTION_OK)
        s_fail (self, PQerrorMessage (self->pg));
    else if (!mysql_real_connect (self->my, NULL, "app", NULL, "bank", 0, getenv ("BENCH_MY"),
                                  self->way->has_lists ? CLIENT_MULTI_STATEMENTS : 0))
        s_fail (self, mysql_error (self->my));
}

void terminal_begin (terminal_t *self, bool crosses)
{
    self->uses[PG] = self->uses[MY] = false;
    self->commit = crosses ? self->way->crossing : self->way->local;
    if (self->commit < COMMIT_AGENTS && !self->pg)
        s_connect (self);
    if (self->commit == COMMIT_BY_HAND)
        snprintf (self->xid, sizeof self->xid, "'by hand %d'", PQbackendPID (self->pg));
    if (self->commit < COMMIT_ENLISTED)
        return;
    txc_mode_t mode = self->commit == COMMIT_AGENTS_3PC ? TXC_MODE_3PC : TXC_MODE_2PC;
    txc_tx_options_t options = {.timeout_ms = TIMEOUT_MS, .mode = mode, .isolation = self->way->isolation};
    self->tx = txc_tx_begin (self->client, &options);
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

/* The database of the last statement ends first, so that its COMMIT needs no round trip of its own. */
static void s_queue_plain_end (terminal_t *self, bool commits)
{
    int first = self->n_queued > 0 ? self->queue[self->n_queued - 1].database : PG;
    for (int i = 0; i < DATABASES; i++)
        if (self->uses[(first + i) % DATABASES])
            s_queue (self, (first + i) % DATABASES, commits ? "COMMIT" : "ROLLBACK", NULL, NULL);
}

terminal_result_t terminal_end (terminal_t *self, bool commits)
{
    if (self->commit == COMMIT_PLAIN)
        s_queue_plain_end (self, commits);
    s_flush (self, commits && self->uses[PG] && self->uses[MY]);
    if (self->tx) {
        s_check (self, commits && !self->has_failed ? txc_tx_commit (self->tx) : txc_tx_rollback (self->tx));
        txc_tx_destroy (&self->tx);
    } else if (self->commit == COMMIT_BY_HAND)
        s_end_by_hand (self, commits);
    if (!self->has_failed)
        return TERMINAL_DONE;

    bool is_connected = !self->pg || (PQstatus (self->pg) == CONNECTION_OK && mysql_ping (self->my) == 0);
    if (self->has_conflict && is_connected) {
        self->has_failed = false;
        return TERMINAL_CONFLICT;
    }
    s_disconnect (self); /* this also rolls back */
    return TERMINAL_FAILED;
}
