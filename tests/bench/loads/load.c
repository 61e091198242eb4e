/* SPDX-License-Identifier: Apache-2.0 */
/* load.c - the load of interfaces.py in C: on own connections, through agents, and with X/Open TX. */
#include "config.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_kv.h>
#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>
#include <txcoord/txc_propagation.h>
#include <txcoord/txc_snapshot.h>
#include <txcoord/txc_xopen.h>
#include <txcoord/txc_xopen_mysql.h>
#include <txcoord/txc_xopen_pg.h>

enum { PG, MY, DATABASES, STEPS_MAX = 256 };
static const char *const RMS[] = {"bank_pg", "bank_my"};

typedef enum way { PLAIN, OWN, AGENTS, XOPEN } way_t;

typedef struct step {
    char action[16];
    int database, number;
} step_t;

typedef struct load {
    way_t way;
    int first_account, accounts, turn;
    txc_client_t *client;
    PGconn *pg;
    MYSQL *my;
    txc_tx_t *tx;

    /* the present request */
    char kind[16];
    step_t steps[STEPS_MAX];
    int n_steps;
    bool uses[DATABASES]; /* the caller's databases, without that of a called service */
} load_t;

static bool s_is (const char *text, const char *other)
{
    return strcmp (text, other) == 0;
}

static void s_check (load_t *self, int rc)
{
    if (rc != TXC_OK)
        errx (1, "%s: %s", txc_code_name (rc), (self->tx ? txc_tx_error (self->tx) : txc_last_error()).text);
}

static void s_check_xopen (bool is_done)
{
    if (!is_done)
        errx (1, "%s", txc_xopen_reason());
}

static int s_next_account (load_t *self)
{
    self->turn = (self->turn + 1) % self->accounts;
    return self->first_account + self->turn;
}

/* --- statements --- */

static PGresult *s_checked (load_t *self, PGresult *result)
{
    if (!result || PQresultStatus (result) == PGRES_FATAL_ERROR)
        errx (1, "%s", PQerrorMessage (self->pg));
    return result;
}

/* Returns the number of changed rows. */
static long s_run (load_t *self, int database, const char *sql)
{
    if (database == PG) {
        PGresult *result = s_checked (self, PQexec (self->pg, sql));
        long changed = atol (PQcmdTuples (result));
        PQclear (result);
        return changed;
    }

    if (mysql_query (self->my, sql) != 0)
        errx (1, "%s", mysql_error (self->my));
    mysql_free_result (mysql_store_result (self->my));
    return (long) mysql_affected_rows (self->my);
}

static long s_take_affected (txc_result_t **result)
{
    long changed = txc_result_affected (*result);
    txc_result_destroy (result);
    return changed;
}

static void s_update (load_t *self, int database, int amount)
{
    int account = s_next_account (self);
    long changed;
    if (self->way == AGENTS) {
        const char *sql = database == PG ? "UPDATE acct SET bal = bal + $1 WHERE id = $2"
                                         : "UPDATE acct SET bal = bal + ? WHERE id = ?";
        txc_param_t params[] = {txc_param_int (amount), txc_param_int (account)};
        txc_result_t *result = NULL;
        s_check (self, txc_tx_exec (self->tx, RMS[database], sql, 2, params, &result));
        changed = s_take_affected (&result);
    } else {
        char sql[80];
        snprintf (sql, sizeof sql, "UPDATE acct SET bal = bal + %d WHERE id = %d", amount, account);
        changed = s_run (self, database, sql);
    }

    if (changed != 1)
        errx (1, "an update has changed %ld rows", changed);
}

static long s_sum_through_agent (load_t *self, int database, int first, int end)
{
    const char *sql = database == PG ? "SELECT id, price, name FROM item WHERE id >= $1 AND id < $2"
                                     : "SELECT id, price, name FROM item WHERE id >= ? AND id < ?";
    txc_param_t params[] = {txc_param_int (first), txc_param_int (end)};
    txc_result_t *rows = NULL;
    long sum = 0;
    s_check (self, txc_tx_exec (self->tx, RMS[database], sql, 2, params, &rows));
    for (int row = 0; row < txc_result_rows (rows); row++)
        sum += atol (txc_result_value (rows, row, 1, NULL));
    txc_result_destroy (&rows);
    return sum;
}

static long s_sum_with_driver (load_t *self, int database, int first, int end)
{
    char sql[96];
    long sum = 0;
    snprintf (sql, sizeof sql, "SELECT id, price, name FROM item WHERE id >= %d AND id < %d", first, end);
    if (database == PG) {
        PGresult *rows = s_checked (self, PQexec (self->pg, sql));
        for (int row = 0; row < PQntuples (rows); row++)
            sum += atol (PQgetvalue (rows, row, 1));
        PQclear (rows);
        return sum;
    }

    MYSQL_RES *rows = mysql_query (self->my, sql) == 0 ? mysql_store_result (self->my) : NULL;
    if (!rows)
        errx (1, "%s", mysql_error (self->my));
    for (MYSQL_ROW row; (row = mysql_fetch_row (rows));)
        sum += atol (row[1]);
    mysql_free_result (rows);
    return sum;
}

static void s_select (load_t *self, int database, int count)
{
    int first = s_next_account (self);
    long sum = self->way == AGENTS ? s_sum_through_agent (self, database, first, first + count)
                                   : s_sum_with_driver (self, database, first, first + count);
    if (sum != (2L * first + count - 1) * count / 2)
        errx (1, "a query has returned wrong rows");
}

static void s_copy (load_t *self, int count)
{
    static const char sql[] = "COPY loaded FROM STDIN";
    char *data = NULL;
    size_t size = 0;
    FILE *lines = open_memstream (&data, &size);
    if (!lines)
        err (1, "open_memstream");
    for (int id = 0; id < count; id++)
        fprintf (lines, "%d\t%d\titem-%d\n", id, id, id);
    fclose (lines);

    if (self->way == AGENTS) {
        s_check (self, txc_tx_exec (self->tx, RMS[PG], sql, 0, NULL, NULL));
        s_check (self, txc_tx_copy_data (self->tx, RMS[PG], data, size));
        s_check (self, txc_tx_copy_end (self->tx, RMS[PG], NULL));
    } else {
        s_run (self, PG, sql);
        PQputCopyData (self->pg, data, (int) size);
        PQputCopyEnd (self->pg, NULL);
        for (PGresult *result; (result = PQgetResult (self->pg));)
            PQclear (s_checked (self, result));
    }
    free (data);
}

static void s_undo (load_t *self, int database, int amount)
{
    if (self->way == AGENTS) {
        s_check (self, txc_tx_savepoint (self->tx, RMS[database], "trial"));
        s_update (self, database, amount);
        s_check (self, txc_tx_rollback_to_savepoint (self->tx, RMS[database], "trial"));
    } else {
        s_run (self, database, "SAVEPOINT trial");
        s_update (self, database, amount);
        s_run (self, database, "ROLLBACK TO SAVEPOINT trial");
    }
}

/* --- transactions --- */

static void s_begin_plainly (load_t *self, int database)
{
    bool is_serializable = s_is (self->kind, "serializable");
    if (is_serializable && database == MY)
        s_run (self, MY, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE");
    s_run (self, database,
           is_serializable && database == PG ? "BEGIN ISOLATION LEVEL SERIALIZABLE" : "BEGIN");
}

static void s_debit (load_t *self, int count)
{
    for (int i = 0; i < count; i++)
        s_update (self, PG, -1);
}

static void s_call (load_t *self, int count)
{
    if (self->way == PLAIN) {
        s_begin_plainly (self, PG);
        s_debit (self, count);
        s_run (self, PG, "COMMIT");
        return;
    }

    char *ticket = NULL, *receipt = NULL;
    s_check (self, txc_tx_export (self->tx, &ticket));
    load_t service = {.way = OWN,
                      .first_account = self->first_account,
                      .accounts = self->accounts,
                      .turn = self->turn,
                      .pg = self->pg,
                      .tx = txc_tx_join (self->client, ticket, NULL)};
    s_check (&service, service.tx ? txc_tx_enlist_pg (service.tx, RMS[PG], service.pg) : TXC_EINVAL);
    s_debit (&service, count);
    s_check (&service, txc_tx_detach (service.tx, &receipt));
    txc_tx_destroy (&service.tx);

    s_check (self, txc_tx_reattach (self->tx, receipt));
    free (ticket);
    free (receipt);
}

static void s_work (load_t *self)
{
    for (const step_t *step = self->steps; step < self->steps + self->n_steps; step++) {
        if (s_is (step->action, "update"))
            s_update (self, step->database, step->number);
        else if (s_is (step->action, "select"))
            s_select (self, step->database, step->number);
        else if (s_is (step->action, "copy"))
            s_copy (self, step->number);
        else if (s_is (step->action, "undo"))
            s_undo (self, step->database, step->number);
        else if (s_is (step->action, "call"))
            s_call (self, step->number);
        else
            errx (1, "unknown action '%s'", step->action);
    }
}

static void s_run_in_each (load_t *self, const char *sql)
{
    for (int database = PG; database < DATABASES; database++)
        if (self->uses[database])
            s_run (self, database, sql);
}

static void s_transact_plainly (load_t *self)
{
    for (int database = PG; database < DATABASES; database++)
        if (self->uses[database])
            s_begin_plainly (self, database);
    if (s_is (self->kind, "locked")) {
        char sql[64];
        snprintf (sql, sizeof sql, "SELECT pg_advisory_xact_lock(%d)", self->first_account);
        s_run (self, PG, sql);
    }
    s_work (self);
    s_run_in_each (self, "COMMIT");
}

static void s_take_own_snapshot (load_t *self)
{
    int rc;
    for (int attempt = 0;; attempt++) {
        rc = txc_tx_snapshot (self->tx, "bank_pg,bank_my", &(txc_snapshot_options_t){.during = 1});
        if (rc != TXC_PENDING)
            break;
        if (attempt > 0)
            s_run_in_each (self, "ROLLBACK");
        for (int database = PG; database < DATABASES; database++) {
            txc_server_t server = database == PG ? TXC_POSTGRESQL : TXC_MARIADB;
            const char *const *sql = txc_tx_snapshot_sql (self->tx, RMS[database], server);
            s_check (self, sql ? TXC_OK : TXC_EINVAL);
            while (*sql)
                s_run (self, database, *sql++);
        }
    }
    s_check (self, rc);
}

static void s_begin_globally (load_t *self)
{
    if (self->way == XOPEN) {
        s_check_xopen (tx_begin() == TX_OK);
        self->tx = txc_xopen_current();
        return;
    }

    bool is_serializable = s_is (self->kind, "serializable"), is_snapshot = s_is (self->kind, "snapshot");
    txc_tx_options_t options = {.isolation =
                                    is_serializable ? TXC_ISOLATION_SERIALIZABLE : TXC_ISOLATION_DEFAULT};
    self->tx = txc_tx_begin (self->client, &options);
    s_check (self, self->tx ? TXC_OK : TXC_EINVAL);
    if (self->way == AGENTS) {
        if (is_snapshot)
            s_check (self, txc_tx_snapshot (self->tx, "bank_pg,bank_my", NULL));
    } else if (is_snapshot)
        s_take_own_snapshot (self);
    else {
        if (self->uses[PG])
            s_check (self, txc_tx_enlist_pg (self->tx, RMS[PG], self->pg));
        s_check (self, txc_tx_enlist_mysql (self->tx, RMS[MY], self->my));
    }
}

static void s_commit_globally (load_t *self)
{
    if (self->way == XOPEN) {
        self->tx = NULL;
        s_check_xopen (tx_commit() == TX_OK);
        return;
    }

    if (self->way == OWN && s_is (self->kind, "snapshot"))
        s_run_in_each (self, "COMMIT");
    s_check (self, txc_tx_commit (self->tx));
    txc_tx_destroy (&self->tx);
}

static void s_transact_globally (load_t *self)
{
    txc_lock_t *lock = NULL;
    char name[32];
    if (s_is (self->kind, "locked")) {
        snprintf (name, sizeof name, "/bench/%d", self->first_account);
        s_check (self, txc_lock_acquire (self->client, name, 0, TXC_FOREVER, &lock));
    }

    s_begin_globally (self);
    if (lock)
        s_check (self, txc_tx_guard (self->tx, name, txc_lock_sequencer (lock)));
    s_work (self);
    s_commit_globally (self);
    if (lock)
        s_check (self, txc_lock_release (&lock));
}

/* --- requests --- */

/* The isolation level of TX is in its configuration, which reads this variable. */
static void s_open_xopen (load_t *self)
{
    const char *isolation = s_is (self->kind, "serializable") ? "serializable" : "default";
    if (self->client && s_is (getenv ("BENCH_ISOLATION"), isolation))
        return;
    setenv ("BENCH_ISOLATION", isolation, 1);
    s_check_xopen (tx_close() == TX_OK && tx_open() == TX_OK);
    self->client = txc_xopen_client();
    s_check_xopen ((self->pg = txc_xopen_pg (RMS[PG])) && (self->my = txc_xopen_mysql (RMS[MY])));
}

static void s_connect (load_t *self)
{
    self->pg = PQconnectdb ("");
    self->my = mysql_init (NULL);
    if (PQstatus (self->pg) != CONNECTION_OK ||
        !mysql_real_connect (self->my, NULL, "app", NULL, "bank", 0, getenv ("BENCH_MY"), 0))
        errx (1, "%s %s", PQerrorMessage (self->pg), mysql_error (self->my));
    if (self->way != PLAIN && !(self->client = txc_client_new (NULL, NULL)))
        errx (1, "%s", txc_last_error().text);
}

static bool s_read_request (load_t *self, double *seconds)
{
    if (scanf ("%lf %15s %d", seconds, self->kind, &self->n_steps) != 3)
        return false;
    if (self->n_steps > STEPS_MAX)
        errx (1, "a request has too many steps");

    self->uses[PG] = self->uses[MY] = false;
    for (step_t *step = self->steps; step < self->steps + self->n_steps; step++) {
        if (scanf ("%15s %d %d", step->action, &step->database, &step->number) != 3)
            errx (1, "a step is malformed");
        self->uses[step->database == MY] |= !s_is (step->action, "call");
    }
    return true;
}

static double s_now (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return (double) now.tv_sec + (double) now.tv_nsec / 1e9;
}

int main (int argc, char **argv)
{
    if (argc != 5)
        errx (2, "usage: load own|agents|tx plain|global FIRST_ACCOUNT ACCOUNTS");
    load_t load = {.way = OWN, .first_account = atoi (argv[3]), .accounts = atoi (argv[4])};
    if (s_is (argv[2], "plain"))
        load.way = PLAIN;
    else if (s_is (argv[1], "agents"))
        load.way = AGENTS;
    else if (s_is (argv[1], "tx"))
        load.way = XOPEN;
    if (load.way != XOPEN)
        s_connect (&load);

    for (double seconds; s_read_request (&load, &seconds);) {
        if (load.way == XOPEN)
            s_open_xopen (&load);
        double began = s_now(), taken;
        long count = 0;
        do {
            (load.way == PLAIN ? s_transact_plainly : s_transact_globally) (&load);
            count++;
        } while ((taken = s_now() - began) < seconds);
        printf ("%ld %f\n", count, taken);
        fflush (stdout);
    }
    return 0;
}
