/* SPDX-License-Identifier: Apache-2.0 */
/*
 * transfers - the benchmark's transfers through txcoord: one UPDATE on each side.
 *
 * usage: transfers CLIENTS SECONDS ENDPOINT KIND[:MODE] [ROWS [TIMES]]
 *   KIND: threads    a thread for each client, all on one txc_client_t
 *         processes  a process for each client
 *         hint       as threads, with the last-statement hint
 *         together   as threads, both statements at once, with the hint
 *         together-processes   the same, as processes
 *         oneshot    as threads, both statements and the commit in one call
 *         ordered    as oneshot, one database after the other
 *         batch      as oneshot, in batches
 *         batch-ordered   both of these
 *         mem        as threads, over two in-memory resource managers
 *         enlisted   as threads, each on connections of its own (own.h)
 *   MODE: how transactions are ended: 2pc (without it) or 3pc
 *   TIMES: a file to be written: when each commit was answered, in µs of CLOCK_MONOTONIC
 *   $BENCH_WARM_UP: seconds of load before the measurement
 *   $BENCH_PAIRS: a one-shot transfer changes so many pairs of databases: bank_pg, bank_my, bank_pg2, ...
 * SIGTERM ends it early.
 * output: one CSV line,
 * kind,clients,seconds,commits,aborts,tps,p50_ms,p99_ms,max_ms,all_commits,moved,peak_kib all_commits, moved:
 * the committed transfers and the sum of their amounts, both with the warm-up
 */
#define _GNU_SOURCE
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <txcoord/txcoord.h>

#include "../lib/mode.h"

#ifdef BENCH_OWN
#include "own.h"
#endif
#include "../lib/last.h"

/* WARM_UP: transfers of each client that are not counted; the first ones of a session fill its caches. */
enum { SAMPLES_MAX = 200000, CLIENTS_MAX = 1024, WARM_UP = 8, PAIRS_MAX = 16, NAME_SIZE = 24 };

typedef struct result {
    uint64_t commits, aborts, elapsed_ns;
    uint64_t all_commits, moved;
    uint32_t n_samples;
    uint32_t us[SAMPLES_MAX];
    uint64_t at_us[SAMPLES_MAX];
} result_t;

typedef struct options {
    int clients;
    double seconds, warm_up;
    const char *endpoint;
    bool processes, hint, together, oneshot, ordered, batch, mem, enlisted;
    int pairs;
    char rms[2 * PAIRS_MAX][NAME_SIZE]; /* PostgreSQL and MariaDB in turn */
    unsigned rows;
    txc_mode_t mode;
    const char *times; /* NULL: none */
} options_t;

typedef struct worker {
    pthread_t thread;
    const options_t *options;
    txc_client_t *client;
    result_t *result;
    uint64_t random;
#ifdef BENCH_OWN
    own_t *own;
#endif
} worker_t;

/* Everybody begins at once. */
static struct gate {
    atomic_int ready, go, measured;
} * s_gate;

static atomic_bool s_stop;

static const char s_debit[] = "UPDATE acct SET bal=bal-$1 WHERE id=$2";
static const char s_credit[] = "UPDATE acct SET bal=bal+? WHERE id=?";

static void s_on_term (int unused)
{
    (void) unused;
    atomic_store (&s_stop, true);
}

static uint64_t s_now_ns (void)
{
    struct timespec time;
    clock_gettime (CLOCK_MONOTONIC, &time);
    return (uint64_t) time.tv_sec * 1000000000u + (uint64_t) time.tv_nsec;
}

static unsigned s_draw (worker_t *self)
{
    self->random ^= self->random << 13;
    self->random ^= self->random >> 7;
    self->random ^= self->random << 17;
    return (unsigned) (self->random >> 33);
}

static bool s_transfer_mem (worker_t *self, txc_tx_t *tx)
{
    char sql[64];
    snprintf (sql, sizeof sql, "add k%u -1", s_draw (self) % self->options->rows);
    if (txc_tx_exec (tx, "mem_a", sql, 0, NULL, NULL) != TXC_OK)
        return false;
    snprintf (sql, sizeof sql, "add k%u 1", s_draw (self) % self->options->rows);
    return txc_tx_exec (tx, "mem_b", sql, 0, NULL, NULL) == TXC_OK;
}

static bool s_transfer (worker_t *self, txc_tx_t *tx, int amount)
{
    unsigned from = s_draw (self) % self->options->rows, to = s_draw (self) % self->options->rows;
#ifdef BENCH_OWN
    if (self->own)
        return own_transfer (self->own, tx, amount, from, to);
#endif
    uint64_t flags = self->options->hint || self->options->together ? TXC_LAST_STATEMENT : 0;
    txc_param_t debit[] = {txc_param_int (amount), txc_param_int (from)};
    txc_param_t credit[] = {txc_param_int (amount), txc_param_int (to)};
    txc_statement_t statements[] = {
        {.rm = "bank_pg", .sql = s_debit, .n_params = 2, .params = debit, .flags = flags},
        {.rm = "bank_my", .sql = s_credit, .n_params = 2, .params = credit, .flags = flags}};
    return txc_tx_exec_list (tx, 2, statements, NULL) == TXC_OK;
}

static int s_oneshot (worker_t *self, txc_tx_t *tx, int amount)
{
    txc_param_t params[2 * PAIRS_MAX][2];
    txc_statement_t statements[2 * PAIRS_MAX];
    int n = 2 * self->options->pairs;
    for (int i = 0; i < n; i++) {
        params[i][0] = txc_param_int (amount);
        params[i][1] = txc_param_int (s_draw (self) % self->options->rows);
        statements[i] = (txc_statement_t){.rm = self->options->rms[i],
                                          .sql = i % 2 ? s_credit : s_debit,
                                          .n_params = 2,
                                          .params = params[i]};
    }
    return commit_with (tx, n, statements, NULL);
}

static int s_transact (worker_t *self, txc_tx_t *tx, int amount)
{
    if (self->options->oneshot)
        return s_oneshot (self, tx, amount);
    bool done = self->options->mem ? s_transfer_mem (self, tx) : s_transfer (self, tx, amount);
    return done ? txc_tx_commit (tx) : TXC_ROLLED_BACK;
}

static bool s_move (worker_t *self, int amount)
{
    const options_t *options = self->options;
    txc_tx_options_t how = {.mode = options->mode,
                            .parallel = options->together || (options->oneshot && !options->ordered),
                            .batch = options->batch};
    txc_tx_t *tx = txc_tx_begin (self->client, &how);
    if (!tx)
        return false;
    int rc = s_transact (self, tx, amount);
    if (rc != TXC_OK) {
        txc_error_info_t error = txc_tx_error (tx);
        fprintf (stderr, "transfers: %s: %s\n", txc_strerror (rc), error.text ? error.text : "");
    }
    txc_tx_destroy (&tx);
    return rc == TXC_OK;
}

static bool s_once (worker_t *self)
{
    int amount = (int) (s_draw (self) % 100) + 1;
    if (!s_move (self, amount))
        return false;
    self->result->all_commits++;
    self->result->moved += (uint64_t) amount;
    return true;
}

static void *s_run (void *arg)
{
    worker_t *self = arg;
    result_t *result = self->result;
#ifdef BENCH_OWN
    if (self->options->enlisted && !(self->own = own_new()))
        exit (1);
#endif
    for (int i = 0; i < WARM_UP && !self->options->times; i++)
        s_once (self);
    atomic_fetch_add (&s_gate->ready, 1);
    while (!atomic_load (&s_gate->go))
        usleep (100 * (unsigned) self->options->clients); /* many clients must not fill the processors */
    for (uint64_t warm = s_now_ns() + (uint64_t) (self->options->warm_up * 1e9); s_now_ns() < warm;)
        s_once (self);
    uint64_t begin = s_now_ns(), end = begin + (uint64_t) (self->options->seconds * 1e9), at = begin;
    while (at < end && !atomic_load (&s_stop)) {
        bool done = s_once (self);
        uint64_t now = s_now_ns();
        if (done && result->n_samples < SAMPLES_MAX) {
            result->at_us[result->n_samples] = now / 1000;
            result->us[result->n_samples++] = (uint32_t) ((now - at) / 1000);
        }
        *(done ? &result->commits : &result->aborts) += 1;
        at = now;
    }
    result->elapsed_ns = at - begin;

    /* The load goes on until all clients are measured.  The last ones would otherwise be too fast. */
    atomic_fetch_add (&s_gate->measured, 1);
    while (self->options->warm_up > 0 && atomic_load (&s_gate->measured) < self->options->clients)
        s_once (self);
#ifdef BENCH_OWN
    own_destroy (&self->own);
#endif
    return NULL;
}

static txc_client_t *s_connect (const options_t *options)
{
    txc_client_options_t client = {.connect_timeout_ms = 20000};
    txc_client_t *self = txc_client_new (options->endpoint, &client);
    if (!self)
        fprintf (stderr, "transfers: %s\n", txc_last_error().text);
    return self;
}

static void s_open_gate (const options_t *options)
{
    while (atomic_load (&s_gate->ready) < options->clients)
        usleep (1000);
    atomic_store (&s_gate->go, 1);
}

static bool s_run_threads (const options_t *options, worker_t *workers)
{
    txc_client_t *client = s_connect (options);
    if (!client)
        return false;
    for (int i = 0; i < options->clients; i++) {
        workers[i].client = client;
        if (pthread_create (&workers[i].thread, NULL, s_run, &workers[i]))
            return false;
    }
    s_open_gate (options);
    for (int i = 0; i < options->clients; i++)
        pthread_join (workers[i].thread, NULL);
    txc_client_destroy (&client);
    return true;
}

static bool s_run_processes (const options_t *options, worker_t *workers)
{
    for (int i = 0; i < options->clients; i++) {
        pid_t pid = fork();
        if (pid < 0)
            return false;
        if (pid == 0) {
            workers[i].client = s_connect (options);
            if (!workers[i].client)
                _exit (1);
            s_run (&workers[i]);
            txc_client_destroy (&workers[i].client);
            _exit (0);
        }
    }
    s_open_gate (options);
    bool good = true;
    for (int i = 0, status; i < options->clients; i++)
        good = wait (&status) > 0 && WIFEXITED (status) && WEXITSTATUS (status) == 0 && good;
    return good;
}

static int s_compare (const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *) a, y = *(const uint32_t *) b;
    return (x > y) - (x < y);
}

/* getrusage(2) cannot tell this, because it includes the memory of the program that has started this one. */
static unsigned long s_peak_kib (void)
{
    FILE *file = fopen ("/proc/self/status", "r");
    if (!file)
        return 0;
    unsigned long kib = 0;
    for (char line[256]; fgets (line, sizeof line, file) && sscanf (line, "VmHWM: %lu", &kib) != 1;)
        continue;
    fclose (file);
    return kib;
}

static void s_report (const options_t *options, const char *kind, const result_t *results)
{
    uint64_t commits = 0, aborts = 0, all_commits = 0, moved = 0;
    unsigned long peak_kib = s_peak_kib();
    size_t n = 0;
    double tps = 0;
    uint32_t *all = malloc (sizeof *all * SAMPLES_MAX * (size_t) options->clients);
    if (!all)
        exit (1);
    for (int i = 0; i < options->clients; i++) {
        const result_t *one = &results[i];
        commits += one->commits;
        aborts += one->aborts;
        all_commits += one->all_commits;
        moved += one->moved;
        tps += (double) one->commits * 1e9 / (double) one->elapsed_ns;
        memcpy (all + n, one->us, one->n_samples * sizeof *all);
        n += one->n_samples;
    }
    qsort (all, n, sizeof *all, s_compare);
    double p50 = n ? all[n / 2] / 1e3 : 0, p99 = n ? all[n * 99 / 100] / 1e3 : 0,
           max = n ? all[n - 1] / 1e3 : 0;
    printf ("%s,%d,%.1f,%" PRIu64 ",%" PRIu64 ",%.1f,%.3f,%.3f,%.3f,%" PRIu64 ",%" PRIu64 ",%lu\n", kind,
            options->clients, options->seconds, commits, aborts, tps, p50, p99, max, all_commits, moved,
            peak_kib);
    free (all);
}

static bool s_write_times (const options_t *options, const result_t *results)
{
    FILE *file = fopen (options->times, "w");
    if (!file)
        return false;
    for (int i = 0; i < options->clients; i++)
        for (uint32_t k = 0; k < results[i].n_samples; k++)
            fprintf (file, "%" PRIu64 "\n", results[i].at_us[k]);
    return fclose (file) == 0;
}

static const char *const s_kinds[] = {"threads",  "processes", "hint",    "together", "together-processes",
                                      "mem",      "oneshot",   "ordered", "batch",    "batch-ordered",
#ifdef BENCH_OWN
                                      "enlisted",
#endif
                                      NULL};

/* An unknown kind is refused, because its figures would be those of "threads" under another name. */
static bool s_check_kind (const char *kind)
{
    for (const char *const *known = s_kinds; *known; known++)
        if (strcmp (kind, *known) == 0)
            return true;
    fprintf (stderr, "transfers: unknown kind of load '%s': use one of", kind);
    for (const char *const *known = s_kinds; *known; known++)
        fprintf (stderr, " %s", *known);
    fprintf (stderr, "\n");
    return false;
}

/* Reads the number of pairs of databases, and names their resource managers. */
static bool s_name_rms (options_t *options)
{
    const char *pairs = getenv ("BENCH_PAIRS");
    options->pairs = pairs ? atoi (pairs) : 1;
    if (options->pairs < 1 || options->pairs > (options->oneshot ? PAIRS_MAX : 1)) {
        fprintf (stderr, "transfers: BENCH_PAIRS must be 1, or up to %d for a one-shot load\n", PAIRS_MAX);
        return false;
    }
    for (int i = 0; i < 2 * options->pairs; i++) {
        int size = snprintf (options->rms[i], NAME_SIZE, "bank_%s", i % 2 ? "my" : "pg");
        if (i >= 2)
            snprintf (options->rms[i] + size, NAME_SIZE - (size_t) size, "%d", i / 2 + 1);
    }
    return true;
}

int main (int argc, char **argv)
{
    if (argc < 5) {
        fprintf (stderr, "usage: transfers CLIENTS SECONDS ENDPOINT KIND[:MODE] [ROWS [TIMES]]\n");
        return 2;
    }
    char *mode = argv[4], *kind = strsep (&mode, ":");
    if (!s_check_kind (kind))
        return 2;
    const char *warm_up = getenv ("BENCH_WARM_UP");
    options_t options = {.clients = atoi (argv[1]),
                         .seconds = atof (argv[2]),
                         .warm_up = warm_up ? atof (warm_up) : 0,
                         .endpoint = argv[3],
                         .ordered = strstr (kind, "ordered") != NULL,
                         .batch = strstr (kind, "batch") != NULL,
                         .processes = strstr (kind, "processes") != NULL,
                         .together = strncmp (kind, "together", 8) == 0,
                         .hint = strcmp (kind, "hint") == 0,
                         .mem = strcmp (kind, "mem") == 0,
                         .enlisted = strcmp (kind, "enlisted") == 0,
                         .mode = mode_named (mode),
                         .rows = argc > 5 ? (unsigned) atoi (argv[5]) : 10000,
                         .times = argc > 6 ? argv[6] : NULL};
    options.oneshot = options.ordered || options.batch || strcmp (kind, "oneshot") == 0;
    struct sigaction action = {.sa_handler = s_on_term};
    sigaction (SIGTERM, &action, NULL);
    if (options.clients < 1 || options.clients > CLIENTS_MAX || options.rows < 1 || !s_name_rms (&options))
        return 2;
    size_t size = sizeof (result_t) * (size_t) options.clients;
    result_t *results = mmap (NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    s_gate = mmap (NULL, sizeof *s_gate, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (results == MAP_FAILED || s_gate == MAP_FAILED)
        return 1;
    static worker_t workers[CLIENTS_MAX];
    for (int i = 0; i < options.clients; i++) {
        workers[i].options = &options;
        workers[i].result = &results[i];
        workers[i].random = (s_now_ns() ^ (uint64_t) (i + 1) * 0x9e3779b97f4a7c15u) | 1;
    }
    bool good = options.processes ? s_run_processes (&options, workers) : s_run_threads (&options, workers);
    if (!good)
        return 1;
    s_report (&options, kind, results);
    return options.times && !s_write_times (&options, results) ? 1 : 0;
}
