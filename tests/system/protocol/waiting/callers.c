/* SPDX-License-Identifier: Apache-2.0 */
/*
 * callers.c - threads that transfer money with txc_run and its defaults.
 *
 * usage: callers agents|oneshot|own ACCOUNT...
 *
 * day.py describes what this program and its twins in other languages do.
 */
#include "config.h"

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>

typedef struct caller {
    pthread_t thread;
    int account, tries;
    txc_statement_t statements[2]; /* in the order of their use */
    PGconn *pg;
    MYSQL *my;
} caller_t;

static txc_client_t *s_client;
static txc_work_fn *s_work;
static atomic_bool s_stops;

static int s_through_agents (txc_tx_t *tx, void *arg)
{
    caller_t *self = arg;
    int rc = TXC_OK;
    self->tries++;
    for (int i = 0; i < 2 && rc == TXC_OK; i++)
        rc = txc_tx_exec (tx, self->statements[i].rm, self->statements[i].sql, 0, NULL, NULL);
    return rc;
}

static int s_oneshot (txc_tx_t *tx, void *arg)
{
    caller_t *self = arg;
    self->tries++;
    return txc_tx_exec_at_commit (tx, 2, self->statements);
}

static int s_on_own_pg (caller_t *self, txc_tx_t *tx, const char *sql)
{
    if (PQstatus (self->pg) != CONNECTION_OK) {
        PQfinish (self->pg);
        self->pg = PQconnectdb (getenv ("PG_DSN"));
    }
    int rc = txc_tx_enlist_pg (tx, "bank_pg", self->pg);
    if (rc != TXC_OK)
        return rc;
    PGresult *result = PQexec (self->pg, sql);
    rc = PQresultStatus (result) == PGRES_COMMAND_OK ? TXC_OK : TXC_ERM;
    PQclear (result);
    return rc;
}

static int s_on_own_my (caller_t *self, txc_tx_t *tx, const char *sql)
{
    if (!self->my || mysql_ping (self->my) != 0) {
        mysql_close (self->my);
        self->my = mysql_init (NULL);
        mysql_real_connect (self->my, NULL, "app", NULL, "bank", 0, getenv ("MYSQL_SOCKET"), 0);
    }
    int rc = txc_tx_enlist_mysql (tx, "bank_my", self->my);
    return rc == TXC_OK && mysql_query (self->my, sql) != 0 ? TXC_ERM : rc;
}

static int s_on_own (txc_tx_t *tx, void *arg)
{
    caller_t *self = arg;
    int rc = TXC_OK;
    self->tries++;
    for (int i = 0; i < 2 && rc == TXC_OK; i++) {
        bool is_pg = strcmp (self->statements[i].rm, "bank_pg") == 0;
        rc = (is_pg ? s_on_own_pg : s_on_own_my) (self, tx, self->statements[i].sql);
    }
    return rc;
}

static long s_now_ms (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void *s_call (void *arg)
{
    caller_t *self = arg;
    char credit[64], debit[64];
    snprintf (credit, sizeof credit, "UPDATE acct SET bal = bal + 1 WHERE id = %d", self->account);
    snprintf (debit, sizeof debit, "UPDATE acct SET bal = bal - 1 WHERE id = %d", self->account);
    self->statements[self->account % 2] = (txc_statement_t){.rm = "bank_my", .sql = credit};
    self->statements[1 - self->account % 2] = (txc_statement_t){.rm = "bank_pg", .sql = debit};
    for (unsigned n = 0; !s_stops; n++) {
        txc_tx_options_t level = {.isolation = (txc_isolation_t) (n % (TXC_ISOLATION_SERIALIZABLE + 1))};
        const txc_tx_options_t *options = getenv ("EACH_ISOLATION") ? &level : NULL;
        long began_ms = s_now_ms();
        self->tries = 0;
        const char *text = txc_run (s_client, options, s_work, self) == TXC_OK ? "ok" : txc_last_error().text;
        printf ("%d %ld %.*s\n", self->tries, s_now_ms() - began_ms, (int) strcspn (text, "\n"), text);
        if (getenv ("PAUSE_MS"))
            poll (NULL, 0, atoi (getenv ("PAUSE_MS")));
    }
    PQfinish (self->pg);
    mysql_close (self->my);
    return NULL;
}

int main (int argc, char **argv)
{
    if (argc < 3 || mysql_library_init (0, NULL, NULL) != 0 ||
        !(s_client = txc_client_new (getenv ("TXCOORD"), NULL)))
        return 2;
    setlinebuf (stdout);
    s_work = strcmp (argv[1], "agents") == 0 ? s_through_agents
             : strcmp (argv[1], "own") == 0  ? s_on_own
                                             : s_oneshot;
    caller_t *callers = calloc ((size_t) argc, sizeof *callers);
    for (int i = 2; i < argc; i++) {
        callers[i].account = atoi (argv[i]);
        if (pthread_create (&callers[i].thread, NULL, s_call, &callers[i]) != 0)
            abort();
    }
    while (getchar() != EOF)
        continue;
    s_stops = true;
    for (int i = 2; i < argc; i++)
        pthread_join (callers[i].thread, NULL);
    free (callers);
    txc_client_destroy (&s_client);
    return 0;
}
