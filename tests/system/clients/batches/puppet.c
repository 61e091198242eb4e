/* SPDX-License-Identifier: Apache-2.0 */
/* puppet.c - runs scripted functions with the option batch.  batch_puppets.py describes its input and output.
 */
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>
#include <txcoord/txc_propagation.h>

enum { FAILED = 1, REJECTED, CALLS = 1 << 19 };

typedef struct call {
    int id, runs;
    txc_tx_options_t options;
    char name[33];
    char script[];
} call_t;

static txc_client_t *s_client;
static txc_pool_t *s_pg_pool, *s_my_pool;
static atomic_bool s_is_open[CALLS], s_is_done[CALLS];
static atomic_int s_threads;

static PGconn *s_connect_pg (void *unused)
{
    (void) unused;
    return PQconnectdb (getenv ("CONNINFO"));
}

static MYSQL *s_connect_my (void *unused)
{
    (void) unused;
    MYSQL *my = mysql_init (NULL);
    mysql_real_connect (my, NULL, "app", NULL, "bank", 0, getenv ("MY_SOCKET"), 0);
    return my;
}

static int s_pg (txc_tx_t *tx, const call_t *call, const char *sql)
{
    PGconn *pg = txc_tx_pg (tx, s_pg_pool);
    if (!pg)
        return FAILED;
    PGresult *result = PQexec (pg, sql);
    bool is_done = PQresultStatus (result) != PGRES_FATAL_ERROR;
    if (PQntuples (result) > 0)
        printf ("%d value %s\n", call->id, PQgetvalue (result, 0, 0));
    PQclear (result);
    return is_done ? TXC_OK : FAILED;
}

static int s_my (txc_tx_t *tx, const call_t *call, const char *sql)
{
    MYSQL *my = txc_tx_mysql (tx, s_my_pool);
    if (!my || mysql_query (my, sql) != 0)
        return FAILED;
    MYSQL_RES *result = mysql_store_result (my);
    MYSQL_ROW row = result ? mysql_fetch_row (result) : NULL;
    if (row)
        printf ("%d value %s\n", call->id, row[0]);
    mysql_free_result (result);
    return mysql_errno (my) ? FAILED : TXC_OK;
}

typedef struct nested {
    const call_t *call;
    const char *sql;
} nested_t;

static int s_nested (txc_tx_t *tx, void *arg)
{
    const nested_t *nested = arg;
    return s_pg (tx, nested->call, nested->sql);
}

static int s_await (const atomic_bool *flag)
{
    while (!*flag)
        usleep (200);
    return TXC_OK;
}

static int s_call_service (txc_tx_t *tx, const call_t *call)
{
    char *ticket, *receipt = NULL;
    if (txc_tx_export (tx, &ticket) != TXC_OK)
        return FAILED;
    printf ("%d value called\n", call->id);
    txc_tx_t *part = txc_tx_join (s_client, ticket, NULL);
    int rc = txc_tx_detach (part, &receipt) == TXC_OK ? txc_tx_reattach (tx, receipt) : FAILED;
    txc_tx_destroy (&part);
    free (ticket);
    free (receipt);
    return rc;
}

static int s_step (txc_tx_t *tx, const call_t *call, const char *step)
{
    char verb[16];
    int size = 0;
    sscanf (step, "%15s %n", verb, &size);
    const char *rest = step + size;

    if (strcmp (verb, "once") == 0)
        return call->runs == 1 ? s_step (tx, call, rest) : TXC_OK;
    if (strcmp (verb, "ignore") == 0)
        return s_step (tx, call, rest) & 0;
    if (strcmp (verb, "pg") == 0)
        return s_pg (tx, call, rest);
    if (strcmp (verb, "my") == 0)
        return s_my (tx, call, rest);
    if (strcmp (verb, "reject") == 0)
        return REJECTED;
    if (strcmp (verb, "mark") == 0)
        return txc_tx_set_rollback_only (tx, "marked");
    if (strcmp (verb, "gate") == 0)
        return s_await (&s_is_open[call->id]);
    if (strcmp (verb, "after") == 0)
        return s_await (&s_is_done[atoi (rest)]);
    if (strcmp (verb, "id") == 0)
        return printf ("%d value id=%s\n", call->id, txc_tx_gtrid (tx)) < 0;
    if (strcmp (verb, "nested") == 0)
        return txc_run (s_client, &call->options, s_nested, &(nested_t){call, rest});
    if (strcmp (verb, "service") == 0)
        return s_call_service (tx, call);
    if (strcmp (verb, "agent") == 0)
        return txc_tx_exec (tx, "bank_my", rest, 0, NULL, NULL);
    abort();
}

static int s_work (txc_tx_t *tx, void *arg)
{
    call_t *call = arg;
    printf ("%d run %d\n", call->id, ++call->runs);
    char *script = strdup (call->script), *rest = script;
    int rc = TXC_OK;
    for (const char *step; rc == TXC_OK && (step = strsep (&rest, "|")) != NULL;)
        rc = s_step (tx, call, step);
    free (script);
    printf ("%d returned -\n", call->id);
    return rc;
}

static const char *s_answer (const txc_report_t *report)
{
    if (report->outcome == TXC_OK)
        return "committed";
    if (report->may_be_committed)
        return report->outcome == TXC_UNKNOWN ? "unknown" : "mixed";
    if (report->error.code == TXC_ETIMEDOUT)
        return "timed_out";
    return report->work_result == REJECTED ? "rejected" : "failed";
}

static void *s_call (void *arg)
{
    call_t *call = arg;
    int outcome = txc_run (s_client, &call->options, s_work, call);
    const txc_report_t *report = txc_run_report();
    printf ("%d answer %s %s %d: %.*s\n", call->id, s_answer (report),
            *report->error.gtrid ? report->error.gtrid : "-", outcome,
            (int) strcspn (report->error.text, "\n"), report->error.text);
    s_is_done[call->id] = true;
    free (call);
    s_threads--;
    return NULL;
}

static void s_start (const char *line)
{
    call_t *call = calloc (1, sizeof *call + strlen (line));
    int level, size;
    sscanf (line, "call %d %32s %u %d %n", &call->id, call->name, &call->options.timeout_ms, &level, &size);
    strcpy (call->script, line + size);
    call->options.batch = 1;
    call->options.name = call->name;
    call->options.grace_ms = call->options.timeout_ms;
    call->options.isolation = (txc_isolation_t) level;

    pthread_t thread;
    s_threads++;
    pthread_create (&thread, NULL, s_call, call);
    pthread_detach (thread);
}

int main (void)
{
    setlinebuf (stdout);
    mysql_library_init (0, NULL, NULL);
    s_client = txc_client_new (NULL, &(txc_client_options_t){.connect_timeout_ms = 60000});
    s_pg_pool = txc_pg_pool_new ("bank_pg", 20, s_connect_pg, NULL);
    s_my_pool = txc_mysql_pool_new ("bank_my", 20, s_connect_my, NULL);

    for (char line[4096]; fgets (line, sizeof line, stdin);) {
        line[strcspn (line, "\n")] = '\0';
        txc_batch_counts_t counts = txc_client_batch_counts (s_client);
        if (strncmp (line, "call ", 5) == 0)
            s_start (line);
        else if (strncmp (line, "open ", 5) == 0)
            s_is_open[atoi (line + 5)] = true;
        else
            printf ("0 counts %d %d %d %d\n", (int) counts.batches, (int) counts.calls, (int) counts.largest,
                    (int) counts.repeated);
    }

    while (s_threads > 0)
        usleep (1000);
    txc_pool_destroy (&s_pg_pool);
    txc_pool_destroy (&s_my_pool);
    txc_client_destroy (&s_client);
}
