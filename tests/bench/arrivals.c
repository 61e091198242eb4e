/* SPDX-License-Identifier: Apache-2.0 */
/*
 * arrivals.c - one-shot transfers that arrive at random times, whether the earlier ones have ended or not.
 *
 * usage: arrivals ENDPOINT ROWS TIMEOUT_MS SLEEP_SECONDS {PER_SECOND SECONDS}...
 *
 * Each transfer moves 1, and sleeps in PostgreSQL.  The program prints a line for each: the times of its
 * arrival and of its end in seconds, and the name of its code.
 */
#include "config.h"

#include <err.h>
#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include <txcoord/txc_async.h>
#include <txcoord/txcoord.h>
#include "../lib/last.h"

typedef struct load {
    txc_client_t *client;
    txc_tx_options_t options;
    long rows;
    char debit[128];
    double began;
    long n_open;
} load_t;

static double s_now (const load_t *self)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return (double) now.tv_sec + (double) now.tv_nsec / 1e9 - self->began;
}

static void s_print (const load_t *self, double arrival, int code)
{
    printf ("%.4f %.4f %s\n", arrival, s_now (self), txc_code_name (code));
}

static void s_take_code (load_t *self, txc_tx_t *tx, int code)
{
    if (code == TXC_PENDING)
        return;
    double *arrival = txc_tx_data (tx);
    s_print (self, *arrival, code == TXC_ROLLED_BACK ? txc_tx_error (tx).code : code);
    free (arrival);
    txc_tx_destroy (&tx);
    self->n_open--;
}

static void s_begin (load_t *self, double arrival)
{
    txc_tx_t *tx = txc_tx_begin (self->client, &self->options);
    if (!tx) {
        s_print (self, arrival, txc_last_error().code);
        return;
    }
    double *data = malloc (sizeof *data);
    if (!data)
        err (1, "malloc");
    *data = arrival;
    txc_tx_set_data (tx, data);
    self->n_open++;
    txc_param_t id = txc_param_int (1 + lrand48() % (self->rows - 1));
    txc_statement_t statements[] = {
        {.rm = "bank_my", .sql = "UPDATE acct SET bal = bal + 1 WHERE id = ?", .n_params = 1, .params = &id},
        {.rm = "bank_pg", .sql = self->debit, .n_params = 1, .params = &id}};
    s_take_code (self, tx, commit_with (tx, 2, statements, NULL));
}

static void s_serve (load_t *self, double seconds)
{
    if (seconds > 0)
        poll (&(struct pollfd){.fd = txc_client_fd (self->client), .events = POLLIN}, 1,
              (int) ceil (1000 * seconds));
    for (txc_tx_t *tx; (tx = txc_client_ready (self->client)) != NULL;)
        s_take_code (self, tx, txc_tx_poll (tx));
}

/* The gaps between the arrivals of a Poisson process have an exponential distribution. */
static void s_run (load_t *self, double per_second, double from, double until)
{
    double arrival = from;
    while (arrival < until) {
        do
            s_serve (self, arrival - s_now (self));
        while (s_now (self) < arrival);
        s_begin (self, arrival);
        arrival -= log (1 - drand48()) / per_second;
    }
}

int main (int argc, char **argv)
{
    if (argc < 7 || argc % 2 == 0)
        errx (2, "usage: arrivals ENDPOINT ROWS TIMEOUT_MS SLEEP_SECONDS {PER_SECOND SECONDS}...");
    load_t load = {.client = txc_client_new (argv[1], NULL),
                   .rows = atol (argv[2]),
                   .options = {.timeout_ms = (uint32_t) atol (argv[3]), .nonblocking = 1}};
    if (!load.client)
        errx (1, "%s", txc_last_error().text);
    snprintf (load.debit, sizeof load.debit, "UPDATE acct SET bal = bal - 1 FROM pg_sleep(%g) WHERE id = $1",
              atof (argv[4]));
    load.began = s_now (&load);
    double from = 0;
    for (int i = 5; i < argc; i += 2) {
        s_run (&load, atof (argv[i]), from, from + atof (argv[i + 1]));
        from += atof (argv[i + 1]);
    }
    while (load.n_open > 0)
        s_serve (&load, 1);
    txc_client_destroy (&load.client);
    return 0;
}
