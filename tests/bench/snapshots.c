/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshots - the benchmark's readers: each takes a snapshot of both databases, and reads one row in each.
 *
 * usage: snapshots ENDPOINT RATE|hostile
 *   RATE: snapshots a second, from one thread for every ten.  A late snapshot is left out, not made up for.
 *   hostile: one reader that stays silent in each pause, and asks for the next one before the rest is over
 *
 * The program prints "ready" after a first snapshot.  It ends with its input, and prints one CSV line:
 * snapshots,mean_ms,cycle_ms.  mean_ms is the time of txc_tx_snapshot.  cycle_ms is the mean time from one
 * pause of the hostile reader to the next, or 0.
 */
#define _GNU_SOURCE
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <txcoord/txc_snapshot.h>

/* SILENCE_US lies between the default of snapshot/pause and the end of the rest after such a pause. */
enum { THREADS_MAX = 100, RATE_OF_THREAD = 10, SILENCE_US = 100000, SECOND_US = 1000000 };

static txc_client_t *s_client;
static long s_period_us; /* of each thread */
static atomic_long s_snapshots, s_waited_us;
static long s_cycle_us;
static atomic_bool s_stop;

static long s_now_us (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return now.tv_sec * (long) SECOND_US + now.tv_nsec / 1000;
}

static void s_expect (const txc_tx_t *tx, int rc, int expected)
{
    if (rc == expected)
        return;
    fprintf (stderr, "snapshots: %s: %s\n", txc_strerror (rc), txc_tx_error (tx).text);
    exit (1);
}

static txc_tx_t *s_begin (void)
{
    txc_tx_t *tx = txc_tx_begin (s_client, NULL);
    if (!tx) {
        fprintf (stderr, "snapshots: %s\n", txc_last_error().text);
        exit (1);
    }
    return tx;
}

/* Returns the time that the snapshot has taken, in µs. */
static long s_read (void)
{
    static const char sql[] = "SELECT bal FROM acct WHERE id = 1";
    txc_tx_t *tx = s_begin();
    long began = s_now_us();
    s_expect (tx, txc_tx_snapshot (tx, "bank_pg,bank_my", NULL), TXC_OK);
    long waited = s_now_us() - began;
    s_expect (tx, txc_tx_exec (tx, "bank_pg", sql, 0, NULL, NULL), TXC_OK);
    s_expect (tx, txc_tx_exec (tx, "bank_my", sql, 0, NULL, NULL), TXC_OK);
    txc_tx_destroy (&tx);
    return waited;
}

/* phase_us: the moment within each period at which this thread reads. */
static void *s_be_honest (void *phase_us)
{
    while (true) {
        usleep ((useconds_t) (s_period_us - (s_now_us() - *(const long *) phase_us) % s_period_us));
        if (s_stop)
            return NULL;
        s_waited_us += s_read();
        s_snapshots++;
    }
}

static void *s_be_hostile (void *unused)
{
    for (long cycles = 0, first_us = 0; !s_stop; cycles++) {
        txc_tx_t *tx = s_begin();
        s_expect (tx, txc_tx_snapshot (tx, "bank_pg,bank_my", &(txc_snapshot_options_t){.during = 1}),
                  TXC_PENDING);
        if (cycles == 0)
            first_us = s_now_us();
        else
            s_cycle_us = (s_now_us() - first_us) / cycles;
        usleep (SILENCE_US);
        txc_tx_destroy (&tx);
    }
    return unused;
}

int main (int argc, char **argv)
{
    bool is_hostile = argc == 3 && strcmp (argv[2], "hostile") == 0;
    int rate = is_hostile ? 1 : argc == 3 ? atoi (argv[2]) : 0;
    if (rate < 1 || rate > THREADS_MAX * RATE_OF_THREAD) {
        fprintf (stderr, "usage: snapshots ENDPOINT RATE|hostile\n");
        return 2;
    }
    s_client = txc_client_new (argv[1], &(txc_client_options_t){.connect_timeout_ms = 20000});
    if (!s_client) {
        fprintf (stderr, "snapshots: %s\n", txc_last_error().text);
        return 1;
    }
    s_read();
    puts ("ready");
    fflush (stdout);

    int n_threads = (rate + RATE_OF_THREAD - 1) / RATE_OF_THREAD;
    s_period_us = (long) SECOND_US * n_threads / rate;
    pthread_t threads[THREADS_MAX];
    long phases_us[THREADS_MAX], first_us = s_now_us() - s_period_us / 2;
    for (int i = 0; i < n_threads; i++) {
        phases_us[i] = first_us - s_period_us * i / n_threads;
        if (pthread_create (&threads[i], NULL, is_hostile ? s_be_hostile : s_be_honest, &phases_us[i]) != 0)
            return 1;
    }
    while (getchar() != EOF)
        continue;
    s_stop = true;
    for (int i = 0; i < n_threads; i++)
        pthread_join (threads[i], NULL);
    long snapshots = s_snapshots;
    printf ("%ld,%.3f,%.3f\n", snapshots, snapshots ? (double) s_waited_us / 1000 / (double) snapshots : 0,
            (double) s_cycle_us / 1000);
    txc_client_destroy (&s_client);
    return 0;
}
