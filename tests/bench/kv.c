/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kv - the load of "run kv" for txcoord.  etcd_kv.go does the same for etcd.
 *
 * usage: kv ENDPOINTS lock|contend|put|get|cached CLIENTS SECONDS
 *           Each client is a thread with its own session, and its own lock or entry.  contend: all share one
 *           lock.  Prints one CSV line: operations_per_s,p50_us,p99_us
 *        kv ENDPOINTS watch WATCHERS
 *           The watchers are threads of one client.  Prints the time whenever all have the entry's latest
 *           state, first when all have begun.
 *        kv ENDPOINTS notify
 *           Puts the watched entry for each line of standard input.  Prints the time at which the put began.
 * Times are ns of CLOCK_REALTIME, which Go can read, too.
 */
#define _GNU_SOURCE
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <txcoord/txc_kv.h>

#define WATCHED "/watched"

enum { THREADS_MAX = 1000, SAMPLES = 1 << 16 /* the latest of each client */, WARM_UP_NS = 200000000 };

typedef struct worker {
    txc_client_t *client;
    char name[32];
    uint64_t count, *samples;
} worker_t;

static const char s_value[200] = "v";
static void (*s_operation) (const worker_t *self);
static uint64_t s_begin_ns, s_end_ns;
static unsigned s_watchers;
static atomic_uint s_arrivals;

static uint64_t s_now_ns (void)
{
    struct timespec time;
    clock_gettime (CLOCK_REALTIME, &time);
    return (uint64_t) time.tv_sec * 1000000000u + (uint64_t) time.tv_nsec;
}

static void s_must (int rc)
{
    if (rc == TXC_OK)
        return;
    fprintf (stderr, "kv: %s: %s\n", txc_code_name (rc), txc_last_error().text);
    exit (1);
}

static txc_client_t *s_connect (const char *endpoints)
{
    txc_client_t *client = txc_client_new (endpoints, NULL);
    s_must (client ? TXC_OK : TXC_ECONN);
    return client;
}

static pthread_t s_start (void *(*function) (void *arg), void *arg)
{
    pthread_t thread;
    s_must (pthread_create (&thread, NULL, function, arg) == 0 ? TXC_OK : TXC_ENOMEM);
    return thread;
}

/* --- operations a second ------------------------------------------------------------------ */

static void s_lock (const worker_t *self)
{
    txc_lock_t *lock;
    s_must (txc_lock_acquire (self->client, self->name, 0, TXC_FOREVER, &lock));
    s_must (txc_lock_release (&lock));
}

static void s_put (const worker_t *self)
{
    s_must (txc_entry_put (self->client, self->name, s_value, sizeof s_value, TXC_ANY_VERSION, 0, NULL));
}

static void s_read (const worker_t *self, unsigned flags)
{
    txc_entry_t *entry;
    s_must (txc_entry_get (self->client, self->name, flags, &entry));
    txc_entry_destroy (&entry);
}

static void s_get (const worker_t *self)
{
    s_read (self, 0);
}

static void s_cached (const worker_t *self)
{
    s_read (self, TXC_CACHED);
}

static void *s_work (void *arg)
{
    worker_t *self = arg;
    for (uint64_t before = s_now_ns(), after; before < s_end_ns; before = after) {
        s_operation (self);
        after = s_now_ns();
        if (after >= s_begin_ns && after < s_end_ns)
            self->samples[self->count++ % SAMPLES] = after - before;
    }
    return NULL;
}

static int s_compare (const void *one, const void *other)
{
    uint64_t a = *(const uint64_t *) one, b = *(const uint64_t *) other;
    return (a > b) - (a < b);
}

/* samples: of all workers; those that were not taken are 0. */
static void s_report (uint64_t *samples, size_t size, double rate)
{
    size_t n = 0;
    for (size_t i = 0; i < size; i++)
        if (samples[i])
            samples[n++] = samples[i];
    qsort (samples, n, sizeof *samples, s_compare);
    printf ("%.0f,%.1f,%.1f\n", rate, (double) samples[n / 2] / 1e3, (double) samples[n * 99 / 100] / 1e3);
}

static void s_load (const char *endpoints, int shared, size_t clients, double seconds)
{
    static worker_t workers[THREADS_MAX];
    static pthread_t threads[THREADS_MAX];
    uint64_t count = 0, *samples = calloc (clients * SAMPLES, sizeof *samples);
    s_must (samples ? TXC_OK : TXC_ENOMEM);
    for (size_t i = 0; i < clients; i++) {
        workers[i] = (worker_t){.client = s_connect (endpoints), .samples = samples + i * SAMPLES};
        snprintf (workers[i].name, sizeof workers[i].name, "/load/%zu", shared ? 0 : i);
        s_put (&workers[i]);
    }
    s_begin_ns = s_now_ns() + WARM_UP_NS;
    s_end_ns = s_begin_ns + (uint64_t) (seconds * 1e9);
    for (size_t i = 0; i < clients; i++)
        threads[i] = s_start (s_work, &workers[i]);
    for (size_t i = 0; i < clients; i++) {
        pthread_join (threads[i], NULL);
        count += workers[i].count;
        txc_client_destroy (&workers[i].client);
    }
    s_report (samples, clients * SAMPLES, (double) count / seconds);
    free (samples);
}

/* --- watchers ------------------------------------------------------------------------------- */

static void *s_watch (void *client)
{
    for (uint64_t position = 0;;) {
        txc_entries_t *entries;
        s_must (txc_entry_watch (client, WATCHED, position, TXC_FOREVER, &entries));
        position = entries->position;
        txc_entries_destroy (&entries);
        if (++s_arrivals % s_watchers == 0)
            printf ("%" PRIu64 "\n", s_now_ns());
    }
    return NULL;
}

static void s_notify (txc_client_t *client)
{
    for (char line[8]; fgets (line, sizeof line, stdin);) {
        uint64_t began_ns = s_now_ns();
        s_put (&(worker_t){.client = client, .name = WATCHED});
        printf ("%" PRIu64 "\n", began_ns);
    }
    txc_client_destroy (&client);
}

int main (int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*operation) (const worker_t *self);
    } loads[] = {{"lock", s_lock}, {"contend", s_lock}, {"put", s_put}, {"get", s_get}, {"cached", s_cached}};
    int threads = argc > 3 ? atoi (argv[3]) : 0;
    setvbuf (stdout, NULL, _IOLBF, 0);
    for (size_t i = 0; argc == 5 && i < sizeof loads / sizeof *loads; i++)
        if (strcmp (argv[2], loads[i].name) == 0)
            s_operation = loads[i].operation;
    if (argc == 3 && strcmp (argv[2], "notify") == 0) {
        s_notify (s_connect (argv[1]));
    } else if (argc == 4 && strcmp (argv[2], "watch") == 0 && threads > 0) {
        txc_client_t *client = s_connect (argv[1]);
        s_watchers = (unsigned) threads;
        while (--threads > 0)
            s_start (s_watch, client);
        s_watch (client);
    } else if (s_operation && threads > 0 && threads <= THREADS_MAX) {
        s_load (argv[1], strcmp (argv[2], "contend") == 0, (size_t) threads, atof (argv[4]));
    } else {
        fputs ("usage: kv ENDPOINTS lock|contend|put|get|cached CLIENTS SECONDS | watch WATCHERS | notify\n",
               stderr);
        return 2;
    }
    return 0;
}
