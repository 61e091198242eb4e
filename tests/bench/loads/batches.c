/* SPDX-License-Identifier: Apache-2.0 */
/* batches.c - the load of tests/bench/batches.py in C.  With a number as its argument, each transfer draws
 * its two accounts from so many, and the calls meet on their rows. */
#include "config.h"

#include <err.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>

enum { POOL_SIZE = 32, CALLERS_MAX = 1024, SLOW_US = 300'000, FAILED = 1, REJECTED };

typedef struct order {
    int from, to;
    bool is_rejected, is_slow;
} order_t;

static txc_client_t *s_client;
static txc_pool_t *s_pg_pool, *s_my_pool;
static txc_tx_options_t s_options;
static int s_accounts, s_rejected, s_slow;
static int64_t s_end_ns;
static atomic_long s_answers;

static int64_t s_now_ns (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1'000'000'000 + now.tv_nsec;
}

static PGconn *s_connect_pg (void *)
{
    return PQconnectdb ("");
}

static MYSQL *s_connect_my (void *)
{
    MYSQL *my = mysql_init (nullptr);
    mysql_real_connect (my, nullptr, "app", nullptr, "bank", 0, getenv ("BENCH_MY"), 0);
    return my;
}

static int s_transfer (txc_tx_t *tx, void *arg)
{
    const order_t *order = arg;
    char sql[100];
    snprintf (sql, sizeof sql, "UPDATE acct SET bal = bal - 1 WHERE id = %d", order->from);
    PGresult *result = PQexec (txc_tx_pg (tx, s_pg_pool), sql);
    bool is_done = PQresultStatus (result) == PGRES_COMMAND_OK;
    PQclear (result);
    if (!is_done)
        return FAILED;

    if (order->is_slow)
        usleep (SLOW_US);
    if (order->is_rejected)
        return REJECTED;

    snprintf (sql, sizeof sql, "UPDATE acct SET bal = bal + 1 WHERE id = %d", order->to);
    MYSQL *my = txc_tx_mysql (tx, s_my_pool);
    return my && mysql_query (my, sql) == 0 ? TXC_OK : FAILED;
}

static void *s_call (void *account)
{
    unsigned seed = (unsigned) s_now_ns();
    while (s_now_ns() < s_end_ns) {
        order_t order = {.from = s_accounts ? rand_r (&seed) % s_accounts : (int) (intptr_t) account,
                         .to = s_accounts ? rand_r (&seed) % s_accounts : (int) (intptr_t) account,
                         .is_rejected = rand_r (&seed) % 1000 < s_rejected,
                         .is_slow = rand_r (&seed) % 1000 < s_slow};
        if (txc_run (s_client, &s_options, s_transfer, &order) != TXC_OK &&
            txc_run_report()->work_result != REJECTED)
            errx (1, "%s", txc_run_report()->error.text);
        s_answers++;
    }
    return nullptr;
}

static void s_round (int callers, int ms)
{
    pthread_t threads[CALLERS_MAX];
    txc_batch_counts_t before = txc_client_batch_counts (s_client);
    int64_t began_ns = s_now_ns();
    s_end_ns = began_ns + (int64_t) ms * 1'000'000;
    s_answers = 0;
    for (int i = 0; i < callers; i++)
        pthread_create (&threads[i], nullptr, s_call, (void *) (intptr_t) (i + 1));
    for (int i = 0; i < callers; i++)
        pthread_join (threads[i], nullptr);

    txc_batch_counts_t after = txc_client_batch_counts (s_client);
    printf ("%ld %" PRId64 " %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", s_answers, s_now_ns() - began_ns,
            after.batches - before.batches, after.calls - before.calls, after.repeated - before.repeated);
}

int main (int argc, char **argv)
{
    s_accounts = argc > 1 ? atoi (argv[1]) : 0;
    setlinebuf (stdout);
    mysql_library_init (0, nullptr, nullptr);
    s_client = txc_client_new (nullptr, nullptr);
    s_pg_pool = txc_pg_pool_new ("bank_pg", POOL_SIZE, s_connect_pg, nullptr);
    s_my_pool = txc_mysql_pool_new ("bank_my", POOL_SIZE, s_connect_my, nullptr);
    if (!s_client || !s_pg_pool || !s_my_pool)
        errx (1, "%s", txc_last_error().text);

    puts ("ready");
    int callers, ms;
    while (scanf ("%d %d %d %d %d", &callers, &ms, &s_options.batch, &s_rejected, &s_slow) == 5)
        s_round (callers < CALLERS_MAX ? callers : CALLERS_MAX, ms);
}
