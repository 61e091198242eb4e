/* SPDX-License-Identifier: Apache-2.0 */
/*
 * orders - an order-entry load after the five transactions of TPC-C (revision 5.11, clauses 2.4 to 2.8).
 *
 * usage: orders WAY CLIENTS SECONDS PERCENT ENDPOINT
 *   WAY      a name of s_ways below
 *   PERCENT  of the transactions cross databases.  Only new orders and payments can, which are 88 %.
 * output: one line way,clients,seconds,commits,failures,per_second,p50_ms,p99_ms,max_ms
 *
 * Its figures are no TPC results: the tables are smaller, the rows are shorter, and no client thinks.
 * tests/lib/order_entry.py creates and checks the tables.
 */
#define _GNU_SOURCE
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <mysql.h>

#include "terminal.h"

enum { DISTRICTS = 10, CUSTOMERS = 300, NAMES = 100, ITEMS = 10000, LINES_MAX = 15 };
enum { CLIENTS_MAX = 64, SAMPLES_MAX = 1 << 22, WARM_UP_US = 500000, PAUSE_US = 10000 };

/* Client i owns the warehouses 2i and 2i + 1.  So each database gets half of the work, whichever is faster.
 */
typedef struct clerk {
    pthread_t thread;
    terminal_t *terminal;
    int number;
    unsigned seed;
    int other; /* a warehouse in the other database if the transaction crosses; otherwise its own one */
} clerk_t;

static int s_clients, s_percent;
static int64_t s_start_us, s_end_us;
static atomic_uint s_commits, s_failures;
static int s_samples_us[SAMPLES_MAX];

static const way_t s_ways[] = {
    {.name = "plain"},
    {.name = "plain_lists", .has_lists = true},
    {.name = "by_hand", .crossing = COMMIT_BY_HAND},
    {.name = "crossing", .crossing = COMMIT_ENLISTED},
    {"enlisted", COMMIT_ENLISTED, COMMIT_ENLISTED, false, TXC_ISOLATION_DEFAULT},
    {"enlisted_serializable", COMMIT_ENLISTED, COMMIT_ENLISTED, false, TXC_ISOLATION_SERIALIZABLE},
    {"lists", COMMIT_AGENTS, COMMIT_AGENTS, true, TXC_ISOLATION_DEFAULT},
    {"lists_serializable", COMMIT_AGENTS, COMMIT_AGENTS, true, TXC_ISOLATION_SERIALIZABLE},
    {"agents", COMMIT_AGENTS, COMMIT_AGENTS, false, TXC_ISOLATION_DEFAULT},
    {"agents_3pc", COMMIT_AGENTS_3PC, COMMIT_AGENTS_3PC, false, TXC_ISOLATION_DEFAULT},
    {0}};

/* Both queue a statement.  After terminal_flush, the variable of READ has its value. */
#define READ(variable, warehouse, sql, ...)                                                                  \
    terminal_queue (self->terminal, warehouse, sql, (const int64_t[]){__VA_ARGS__}, variable)
#define SQL(...) READ (NULL, __VA_ARGS__)

static int64_t s_now_us (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return now.tv_sec * INT64_C (1000000) + now.tv_nsec / 1000;
}

static int s_compare (const void *a, const void *b)
{
    return *(const int *) a - *(const int *) b;
}

static int s_between (clerk_t *self, int least, int most)
{
    return least + rand_r (&self->seed) % (most - least + 1);
}

/* Returns a number from 1 to most, with the skew of NURand (clause 2.1.6). */
static int s_skewed (clerk_t *self, int mask, int most)
{
    return (s_between (self, 0, mask) | s_between (self, 1, most)) % most + 1;
}

/* Three customers have each name.  A search by name takes the middle one. */
static int64_t s_find_customer (clerk_t *self, int w, int d)
{
    if (s_between (self, 1, 100) > 60)
        return s_skewed (self, 127, CUSTOMERS);
    int64_t c;
    READ (&c, w, "SELECT c FROM customer WHERE w = ? AND d = ? AND name = ? ORDER BY c LIMIT 1 OFFSET 1", w,
          d, s_skewed (self, 31, NAMES));
    terminal_flush (self->terminal);
    return c;
}

/* --- the five transactions ------------------------------------------------------------------ */

typedef struct line {
    int item, supplier, quantity;
    int64_t price, stock;
} line_t;

/* Returns the number of lines.  They are sorted, because locks in one order cause no deadlock. */
static int s_draw_lines (clerk_t *self, int w, line_t lines[LINES_MAX])
{
    int n = s_between (self, 5, LINES_MAX), items[LINES_MAX];
    for (int i = 0; i < n; i++)
        items[i] = s_skewed (self, 1023, ITEMS);
    qsort (items, (size_t) n, sizeof *items, s_compare);
    int remote_item = items[s_between (self, 0, n - 1)];
    for (int i = 0; i < n; i++)
        lines[i] = (line_t){.item = items[i],
                            .supplier = items[i] == remote_item ? self->other : w,
                            .quantity = s_between (self, 1, 10)};
    return n;
}

static void s_take_stock (clerk_t *self, int supplier, int n, line_t *lines)
{
    for (line_t *line = lines; line < lines + n; line++) {
        if (line->supplier != supplier)
            continue;

        /* If an item is ordered twice, both reads have seen the old stock. */
        if (line > lines && line[-1].item == line->item)
            line->stock = line[-1].stock;
        line->stock -= line->quantity;
        if (line->stock < 10)
            line->stock += 91;
        SQL (supplier, "UPDATE stock SET quantity = ?, ytd = ytd + ? WHERE w = ? AND i = ?", line->stock,
             line->quantity, supplier, line->item);
    }
}

static void s_new_order (clerk_t *self, int w, int d)
{
    line_t lines[LINES_MAX];
    int c = s_skewed (self, 127, CUSTOMERS), n = s_draw_lines (self, w, lines);
    int64_t o;
    SQL (w,
         "SELECT discount, name, tax FROM customer JOIN warehouse USING (w) WHERE w = ? AND d = ? AND c = ?",
         w, d, c);
    READ (&o, w, "SELECT next_o, tax FROM district WHERE w = ? AND d = ? FOR UPDATE", w, d);
    for (line_t *line = lines; line < lines + n; line++) {
        READ (&line->price, w, "SELECT price, info FROM item WHERE i = ?", line->item);
        READ (&line->stock, line->supplier,
              "SELECT quantity, info FROM stock WHERE w = ? AND i = ? FOR UPDATE", line->supplier,
              line->item);
    }
    terminal_flush (self->terminal);

    SQL (w, "UPDATE district SET next_o = next_o + 1 WHERE w = ? AND d = ?", w, d);
    SQL (w, "INSERT INTO orders VALUES (?, ?, ?, ?, ?, NULL)", w, d, o, c, n);
    SQL (w, "INSERT INTO new_order VALUES (?, ?, ?)", w, d, o);
    for (const line_t *line = lines; line < lines + n; line++)
        SQL (w, "INSERT INTO order_line VALUES (?, ?, ?, ?, ?, ?, ?, ?, 0)", w, d, o, line - lines + 1,
             line->item, line->supplier, line->quantity, line->quantity * line->price);
    s_take_stock (self, w, n, lines);
    if (self->other != w)
        s_take_stock (self, self->other, n, lines);
}

static void s_payment (clerk_t *self, int w, int d)
{
    int amount = s_between (self, 100, 500000), c_w = self->other;
    SQL (w, "UPDATE warehouse SET ytd = ytd + ? WHERE w = ?", amount, w);
    SQL (w, "SELECT tax, info FROM warehouse WHERE w = ?", w);
    SQL (w, "UPDATE district SET ytd = ytd + ? WHERE w = ? AND d = ?", amount, w, d);
    SQL (w, "SELECT tax, info FROM district WHERE w = ? AND d = ?", w, d);
    int64_t c = s_find_customer (self, c_w, d);
    SQL (c_w, "SELECT balance, name, info FROM customer WHERE w = ? AND d = ? AND c = ? FOR UPDATE", c_w, d,
         c);
    SQL (c_w, "UPDATE customer SET balance = balance - ?, ytd = ytd + ? WHERE w = ? AND d = ? AND c = ?",
         amount, amount, c_w, d, c);
    SQL (w, "INSERT INTO history (w, d, c_w, c, amount) VALUES (?, ?, ?, ?, ?)", w, d, c_w, c, amount);
}

static void s_order_status (clerk_t *self, int w, int d)
{
    int64_t c = s_find_customer (self, w, d);
    SQL (w, "SELECT balance, name FROM customer WHERE w = ? AND d = ? AND c = ?", w, d, c);
    int64_t o;
    READ (&o, w, "SELECT o, carrier FROM orders WHERE w = ? AND d = ? AND c = ? ORDER BY o DESC LIMIT 1", w,
          d, c);
    terminal_flush (self->terminal);
    SQL (w, "SELECT i, supplier, quantity, amount, delivered FROM order_line WHERE w = ? AND d = ? AND o = ?",
         w, d, o);
}

static void s_delivery (clerk_t *self, int w)
{
    int carrier = s_between (self, 1, 10);
    int64_t o[DISTRICTS + 1], c[DISTRICTS + 1], sum[DISTRICTS + 1];
    for (int d = 1; d <= DISTRICTS; d++)
        READ (&o[d], w, "SELECT o FROM new_order WHERE w = ? AND d = ? ORDER BY o LIMIT 1 FOR UPDATE", w, d);
    terminal_flush (self->terminal);

    for (int d = 1; d <= DISTRICTS; d++) {
        if (o[d] == 0)
            continue;
        READ (&c[d], w, "SELECT c FROM orders WHERE w = ? AND d = ? AND o = ?", w, d, o[d]);
        READ (&sum[d], w, "SELECT sum(amount) FROM order_line WHERE w = ? AND d = ? AND o = ?", w, d, o[d]);
    }
    terminal_flush (self->terminal);

    for (int d = 1; d <= DISTRICTS; d++) {
        if (o[d] == 0)
            continue;
        SQL (w, "DELETE FROM new_order WHERE w = ? AND d = ? AND o = ?", w, d, o[d]);
        SQL (w, "UPDATE orders SET carrier = ? WHERE w = ? AND d = ? AND o = ?", carrier, w, d, o[d]);
        SQL (w, "UPDATE order_line SET delivered = 1 WHERE w = ? AND d = ? AND o = ?", w, d, o[d]);
        SQL (w, "UPDATE customer SET balance = balance + ? WHERE w = ? AND d = ? AND c = ?", sum[d], w, d,
             c[d]);
    }
}

static void s_stock_level (clerk_t *self, int w, int d)
{
    int64_t next;
    READ (&next, w, "SELECT next_o FROM district WHERE w = ? AND d = ?", w, d);
    terminal_flush (self->terminal);
    SQL (w,
         "SELECT count(DISTINCT i) FROM order_line JOIN stock USING (w, i)"
         " WHERE w = ? AND d = ? AND o >= ? AND o < ? AND stock.quantity < ?",
         w, d, next - 20, next, s_between (self, 10, 20));
}

/* --- the load ------------------------------------------------------------------------------- */

/* The mix is that of clause 5.2.3.  One new order in a hundred is rolled back, and counts as done. */
static terminal_result_t s_transact (clerk_t *self)
{
    int kind = s_between (self, 1, 100), d = s_between (self, 1, DISTRICTS), side = s_between (self, 0, 1);
    bool is_order = kind <= 45, crosses = kind <= 88 && s_between (self, 1, 88) <= s_percent;
    int n_pairs =
        getenv ("BENCH_HOT") ? 1 : s_clients; /* With one pair, all payments change the same rows. */
    int w = 2 * (self->number % n_pairs) + side;
    self->other = crosses ? 2 * s_between (self, 0, n_pairs - 1) + !side : w;
    terminal_begin (self->terminal, crosses);
    if (is_order)
        s_new_order (self, w, d);
    else if (kind <= 88)
        s_payment (self, w, d);
    else if (kind <= 92)
        s_order_status (self, w, d);
    else if (kind <= 96)
        s_delivery (self, w);
    else
        s_stock_level (self, w, d);
    return terminal_end (self->terminal, !is_order || s_between (self, 1, 100) > 1);
}

static void *s_work (void *arg)
{
    /* Even on a busy machine, a short run measures at least one transaction. */
    for (int64_t began_us; (began_us = s_now_us()) < s_end_us || s_commits + s_failures == 0;) {
        terminal_result_t result = s_transact (arg);
        if (result == TERMINAL_FAILED) {
            s_failures++;
            usleep (PAUSE_US); /* a server that restarts needs the processor */
        } else if (began_us >= s_start_us && result == TERMINAL_CONFLICT)
            s_failures++;
        else if (began_us >= s_start_us)
            s_samples_us[s_commits++ % SAMPLES_MAX] = (int) (s_now_us() - began_us);
    }
    return NULL;
}

static void s_report (const char *way, double seconds)
{
    unsigned commits = s_commits, failures = s_failures, n = commits < SAMPLES_MAX ? commits : SAMPLES_MAX;
    qsort (s_samples_us, n, sizeof *s_samples_us, s_compare);
    printf ("%s,%d,%.1f,%u,%u,%.1f,%.3f,%.3f,%.3f\n", way, s_clients, seconds, commits, failures,
            commits / seconds, s_samples_us[n / 2] / 1e3, s_samples_us[n * 99 / 100] / 1e3,
            s_samples_us[n ? n - 1 : 0] / 1e3);
}

static const way_t *s_way_named (const char *name)
{
    for (const way_t *way = s_ways; way->name; way++)
        if (strcmp (name, way->name) == 0)
            return way;
    return NULL;
}

static int s_usage (void)
{
    fprintf (stderr,
             "usage: BENCH_PG=CONNINFO BENCH_MY=SOCKET orders WAY CLIENTS SECONDS PERCENT ENDPOINT\n"
             "CLIENTS: 1 to %d; WAY: one of",
             CLIENTS_MAX);
    for (const way_t *way = s_ways; way->name; way++)
        fprintf (stderr, " %s", way->name);
    fprintf (stderr, "\n");
    return 2;
}

int main (int argc, char **argv)
{
    if (argc != 6 || !getenv ("BENCH_PG") || !getenv ("BENCH_MY"))
        return s_usage();
    const way_t *way = s_way_named (argv[1]);
    double seconds = atof (argv[3]);
    s_clients = atoi (argv[2]);
    s_percent = atoi (argv[4]);
    if (!way || s_clients < 1 || s_clients > CLIENTS_MAX)
        return s_usage();
    signal (SIGPIPE, SIG_IGN);
    mysql_library_init (0, NULL, NULL);
    txc_client_t *client = NULL;
    if (way->crossing >= COMMIT_ENLISTED &&
        !(client = txc_client_new (argv[5], &(txc_client_options_t){.connect_timeout_ms = 30000}))) {
        fprintf (stderr, "orders: %s\n", txc_last_error().text);
        return 1;
    }
    s_start_us = s_now_us() + WARM_UP_US;
    s_end_us = s_start_us + (int64_t) (seconds * 1e6);
    static clerk_t clerks[CLIENTS_MAX];
    for (int i = 0; i < s_clients; i++) {
        clerks[i] = (clerk_t){
            .terminal = terminal_new (way, client), .number = i, .seed = (unsigned) (s_start_us + i)};
        if (pthread_create (&clerks[i].thread, NULL, s_work, &clerks[i]) != 0)
            abort();
    }
    for (int i = 0; i < s_clients; i++) {
        pthread_join (clerks[i].thread, NULL);
        terminal_destroy (&clerks[i].terminal);
    }
    txc_client_destroy (&client);
    s_report (argv[1], seconds);
    return 0;
}
