/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot_load - transfers of every kind, and readers that check each of their snapshots.
 *
 * usage: snapshot_load ENDPOINT CONNINFO SOCKET READERS KIND...
 *   CONNINFO, SOCKET: the way of the enlisted writers to PostgreSQL and to MariaDB
 *   KIND: one writer; s_kinds has the names
 *
 * Writer i owns row i of the table `tally` in both databases.  Its n-th transfer moves 1, and sets `latest`
 * to n.  A read is wrong if the two rows of any writer disagree.  It is stale if it lacks a transfer whose
 * commit was answered before the read began.
 *
 * Each line of the input is answered with the counters as one line of JSON.  The load ends with the input.
 */
#define _GNU_SOURCE
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>
#include <txcoord/txc_snapshot.h>

#include "tests/lib/pace.h"
#include "../../../lib/last.h"

enum {
    THREADS_MAX = 64,
    SQL_SIZE = 128,
    THINK_US = 20000,    /* the longest rest of a writer; the readers need processor time, too */
    BACK_OFF_US = 50000, /* the rest after a failure */
    PLAIN_EVERY = 10     /* a reader reads once without a snapshot after so many snapshots */
};

typedef enum way { EXECUTED, ONESHOT, ENLISTED } way_t;

typedef struct kind {
    const char *name;
    way_t way;
    txc_tx_options_t options;
} kind_t;

/* The kinds with TXC_DECISION_LOGGED are answered before their branches commit, so they expose stale reads.
 */
static const kind_t s_kinds[] = {
    {"2pc", EXECUTED, {.mode = TXC_MODE_2PC}},
    {"3pc", EXECUTED, {.mode = TXC_MODE_3PC}},
    {"2pc-logged", EXECUTED, {.mode = TXC_MODE_2PC, .commit_return = TXC_DECISION_LOGGED}},
    {"3pc-logged", EXECUTED, {.mode = TXC_MODE_3PC, .commit_return = TXC_DECISION_LOGGED}},
    {"enlisted", ENLISTED, {.mode = TXC_MODE_2PC}},
    {"oneshot", ONESHOT, {.mode = TXC_MODE_2PC}},
    {"batch", ONESHOT, {.batch = 1}}};

typedef struct writer {
    const kind_t *kind;
    int id;
    PGconn *pg;
    MYSQL *my;
    atomic_long answered; /* the number of the latest transfer whose commit was answered */
    atomic_long commits;
} writer_t;

typedef struct counts {
    atomic_long reads, wrong, stale, failed;
} counts_t;

typedef struct row {
    long balance, latest;
} row_t;

static const char *const s_rms[] = {"bank_pg", "bank_my"};
static const char *s_conninfo, *s_socket;
static txc_client_t *s_writing, *s_reading;
static writer_t s_writers[THREADS_MAX];
static int s_n_writers;
static counts_t s_snapshot, s_plain;
static atomic_long s_shared; /* commits that had the same global transaction as another one */
static atomic_bool s_stop;

static long s_now_us (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000L + now.tv_nsec / 1000;
}

/* --- writers ------------------------------------------------------------ */

static void s_disconnect (writer_t *self)
{
    PQfinish (self->pg);
    mysql_close (self->my);
    self->pg = NULL;
    self->my = NULL;
}

static bool s_enlist (writer_t *self, txc_tx_t *tx)
{
    if (!self->pg) {
        self->pg = PQconnectdb (s_conninfo);
        self->my = mysql_init (NULL);
        if (PQstatus (self->pg) != CONNECTION_OK ||
            !mysql_real_connect (self->my, NULL, "app", NULL, "bank", 0, s_socket, 0))
            return false;
    }
    return txc_tx_enlist_pg (tx, s_rms[0], self->pg) == TXC_OK &&
           txc_tx_enlist_mysql (tx, s_rms[1], self->my) == TXC_OK;
}

static bool s_run_enlisted (writer_t *self, txc_tx_t *tx, const char *debit, const char *credit)
{
    if (!s_enlist (self, tx))
        return false;
    PGresult *result = PQexec (self->pg, debit);
    bool is_debited = PQresultStatus (result) == PGRES_COMMAND_OK;
    PQclear (result);
    return is_debited && mysql_query (self->my, credit) == 0;
}

static bool s_transfer (writer_t *self, txc_tx_t *tx, long number)
{
    char debit[SQL_SIZE], credit[SQL_SIZE];
    snprintf (debit, sizeof debit, "UPDATE tally SET bal = bal - 1, latest = %ld WHERE id = %d", number,
              self->id);
    snprintf (credit, sizeof credit, "UPDATE tally SET bal = bal + 1, latest = %ld WHERE id = %d", number,
              self->id);
    if (self->kind->way == ONESHOT) {
        txc_statement_t statements[] = {{.rm = s_rms[0], .sql = debit}, {.rm = s_rms[1], .sql = credit}};
        return commit_with (tx, 2, statements, NULL) == TXC_OK;
    }
    if (self->kind->way == ENLISTED)
        return s_run_enlisted (self, tx, debit, credit) && txc_tx_commit (tx) == TXC_OK;
    return txc_tx_exec (tx, s_rms[0], debit, 0, NULL, NULL) == TXC_OK &&
           txc_tx_exec (tx, s_rms[1], credit, 0, NULL, NULL) == TXC_OK && txc_tx_commit (tx) == TXC_OK;
}

static void s_count_shared (const txc_tx_t *tx)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    static char previous[SQL_SIZE];
    pthread_mutex_lock (&mutex);
    s_shared += strcmp (previous, txc_tx_gtrid (tx)) == 0;
    snprintf (previous, sizeof previous, "%s", txc_tx_gtrid (tx));
    pthread_mutex_unlock (&mutex);
}

static void *s_write (void *arg)
{
    writer_t *self = arg;
    unsigned seed = (unsigned) self->id;
    long think = THINK_US + pace_mean_us();
    for (long number = 1; !s_stop; number++) {
        txc_tx_t *tx = txc_tx_begin (s_writing, &self->kind->options);
        bool is_committed = tx && s_transfer (self, tx, number);
        if (is_committed) {
            self->answered = number;
            self->commits++;
        }
        if (is_committed && self->kind->options.batch)
            s_count_shared (tx);
        txc_tx_destroy (&tx);
        if (!is_committed) {
            s_disconnect (self);
            usleep (BACK_OFF_US);
        }
        /* The writers of batches wake up together, because a lone caller gets no batch. */
        long rest = self->kind->options.batch ? think - s_now_us() % think : rand_r (&seed) % think;
        usleep ((useconds_t) rest);
    }
    s_disconnect (self);
    return NULL;
}

/* --- readers ------------------------------------------------------------ */

static bool s_read_rows (txc_tx_t *tx, const char *rm, row_t *rows)
{
    txc_result_t *result;
    if (txc_tx_exec (tx, rm, "SELECT bal, latest FROM tally ORDER BY id", 0, NULL, &result) != TXC_OK)
        return false;
    if (txc_result_rows (result) != s_n_writers) {
        fprintf (stderr, "%s has %d rows for %d writers\n", rm, txc_result_rows (result), s_n_writers);
        abort();
    }
    for (int i = 0; i < s_n_writers; i++)
        rows[i] = (row_t){.balance = atol (txc_result_value (result, i, 0, NULL)),
                          .latest = atol (txc_result_value (result, i, 1, NULL))};
    txc_result_destroy (&result);
    return true;
}

static void s_judge (counts_t *counts, const txc_tx_t *tx, const long *answered, const row_t *pg,
                     const row_t *my)
{
    bool any_wrong = false, any_stale = false;
    for (int i = 0; i < s_n_writers; i++) {
        bool is_wrong = pg[i].balance + my[i].balance != 0 || pg[i].latest != my[i].latest;
        bool is_stale = pg[i].latest < answered[i] || my[i].latest < answered[i];
        if (counts == &s_snapshot && (is_wrong || is_stale))
            fprintf (
                stderr,
                "FAULT: %s: writer %d (%s) was answered for transfer %ld; PostgreSQL has transfer %ld and "
                "balance %ld, MariaDB %ld and %ld\n",
                txc_tx_gtrid (tx), i, s_writers[i].kind->name, answered[i], pg[i].latest, pg[i].balance,
                my[i].latest, my[i].balance);
        any_wrong |= is_wrong;
        any_stale |= is_stale;
    }
    counts->wrong += any_wrong;
    counts->stale += any_stale;
    counts->reads++;
}

/* In every fourth second the readers ask for a pause that is too short, and give up soon.  Commits then come
 * between their snapshots, and only the leader's check keeps these snapshots from being used. */
static const txc_snapshot_options_t *s_hasty_options (void)
{
    static const txc_snapshot_options_t hasty = {.pause_ms = 2, .wait_ms = 250};
    return s_now_us() / 1000000 % 4 == 0 ? &hasty : NULL;
}

static void s_read_once (counts_t *counts)
{
    long answered[THREADS_MAX] = {0};
    for (int i = 0; i < s_n_writers; i++)
        answered[i] = s_writers[i].answered;
    row_t pg[THREADS_MAX], my[THREADS_MAX];
    txc_tx_t *tx = txc_tx_begin (s_reading, NULL);
    const txc_snapshot_options_t *hasty = s_hasty_options();
    bool has_begun = tx && (counts == &s_plain || txc_tx_snapshot (tx, "bank_pg,bank_my", hasty) == TXC_OK);
    if (has_begun && s_read_rows (tx, s_rms[0], pg) && s_read_rows (tx, s_rms[1], my))
        s_judge (counts, tx, answered, pg, my);
    else {
        txc_error_info_t error = tx ? txc_tx_error (tx) : txc_last_error();
        if (counts == &s_snapshot)
            fprintf (stderr, "failed: %s: %s\n", txc_strerror (error.code),
                     hasty && error.code == TXC_ETIMEDOUT ? "the reader was hasty" : error.text);
        counts->failed++;
        usleep (BACK_OFF_US);
    }
    txc_tx_destroy (&tx);
}

static void *s_read (void *unused)
{
    for (long n = 0; !s_stop; n++) {
        s_read_once (n % (PLAIN_EVERY + 1) ? &s_snapshot : &s_plain);
        pace_pause();
    }
    return unused;
}

/* --- main --------------------------------------------------------------- */

static void s_print_counts (const char *name, counts_t *counts)
{
    printf ("\"%s\": {\"reads\": %ld, \"wrong\": %ld, \"stale\": %ld, \"failed\": %ld}, ", name,
            atomic_load (&counts->reads), atomic_load (&counts->wrong), atomic_load (&counts->stale),
            atomic_load (&counts->failed));
}

static void s_report (void)
{
    printf ("{");
    s_print_counts ("snapshot", &s_snapshot);
    s_print_counts ("plain", &s_plain);
    printf ("\"shared\": %ld, \"commits\": [", atomic_load (&s_shared));
    for (int i = 0; i < s_n_writers; i++)
        printf ("%s%ld", i ? ", " : "", atomic_load (&s_writers[i].commits));
    printf ("]}\n");
    fflush (stdout);
}

static const kind_t *s_kind_named (const char *name)
{
    for (size_t i = 0; i < sizeof s_kinds / sizeof *s_kinds; i++)
        if (strcmp (s_kinds[i].name, name) == 0)
            return &s_kinds[i];
    fprintf (stderr, "%s is no kind of writer\n", name);
    exit (2);
}

static txc_client_t *s_connect (const char *endpoint)
{
    txc_client_t *client = txc_client_new (endpoint, &(txc_client_options_t){.connect_timeout_ms = 60000});
    if (!client) {
        fprintf (stderr, "%s\n", txc_last_error().text);
        exit (1);
    }
    return client;
}

int main (int argc, char **argv)
{
    s_n_writers = argc - 5;
    int n_threads = s_n_writers < 1 ? 0 : s_n_writers + atoi (argv[4]);
    if (n_threads <= s_n_writers || s_n_writers < 1 || n_threads > THREADS_MAX) {
        fprintf (stderr, "usage: snapshot_load ENDPOINT CONNINFO SOCKET READERS KIND...\n");
        return 2;
    }
    s_conninfo = argv[2];
    s_socket = argv[3];
    for (int i = 0; i < s_n_writers; i++) {
        s_writers[i].kind = s_kind_named (argv[5 + i]);
        s_writers[i].id = i;
    }
    mysql_library_init (0, NULL, NULL);
    s_writing = s_connect (argv[1]);
    s_reading = s_connect (argv[1]);

    pthread_t threads[THREADS_MAX];
    for (int i = 0; i < n_threads; i++)
        if (pthread_create (&threads[i], NULL, i < s_n_writers ? s_write : s_read, &s_writers[i]) != 0)
            return 1;
    for (char line[SQL_SIZE]; fgets (line, sizeof line, stdin);)
        s_report();
    s_stop = true;
    for (int i = 0; i < n_threads; i++)
        pthread_join (threads[i], NULL);
    s_report();
    txc_client_destroy (&s_reading);
    txc_client_destroy (&s_writing);
    return 0;
}
