/* SPDX-License-Identifier: Apache-2.0 */
/*
 * bank_load - transfers between the two banks, with a ledger row on each side.
 *
 * Everything that its clients call and are told goes into a history (bank_history.h).  An outcome that was
 * not known is asked for until it is.  The mix has everything an application does: commits, rollbacks,
 * failing statements, single branches, read-only ones, the last-statement hint, tickets, decision_logged; and
 * others ask meanwhile what became of them (bank_ask.h).
 *
 * usage: bank_load ENDPOINT HISTORY THREADS ACCOUNTS SEED
 *        bank_load ENDPOINT HISTORY ask
 * The first runs until SIGTERM.  The second asks about the gtrids that stdin names.
 */
#define _GNU_SOURCE
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_propagation.h>

#include "../lib/last.h"

#include "tests/bank/bank_ask.h"
#include "tests/bank/bank_history.h"
#include "tests/lib/mode.h"
#include "tests/lib/pace.h"

enum { THREADS_MAX = 256, ASKERS = 2, FIRST_ASKER = 1000 };

static atomic_bool s_stop;
static unsigned s_accounts;
static txc_client_t *s_guest; /* joins the transactions of the workers */
static txc_mode_t s_mode;     /* of every transaction */

typedef struct worker {
    pthread_t thread;
    unsigned number;
    txc_client_t *client;
    uint64_t random;
} worker_t;

/* Transactions that differ in what may be said of them (history.py). */
typedef enum kind {
    TRANSFER = 't', /* writes into both ledgers */
    WRITES = 'w',   /* writes, but into no ledger, and reads elsewhere */
    ONE_BRANCH =
        '1',    /* the same at one resource manager only, whose agent commits it without the coordinator */
    READS = 'r' /* reads only */
} kind_t;

/* The two accounts and the amount of a transfer. */
typedef struct order {
    unsigned from, to, amount;
} order_t;

static unsigned s_draw (worker_t *self, unsigned below)
{
    self->random ^= self->random << 13;
    self->random ^= self->random >> 7;
    self->random ^= self->random << 17;
    return (unsigned) (self->random >> 33) % below;
}

/* One statement of a transfer, for either bank: $ and ? are the only difference. */
static int s_update (txc_tx_t *tx, const char *rm, bool pg, const char *sign, unsigned account,
                     unsigned amount)
{
    char sql[96];
    snprintf (sql, sizeof sql, "UPDATE acct SET bal = bal %s %s WHERE id = %s", sign, pg ? "$1" : "?",
              pg ? "$2" : "?");
    txc_param_t params[2] = {txc_param_int (amount), txc_param_int (account)};
    return txc_tx_exec (tx, rm, sql, 2, params, NULL);
}

static int s_ledger (txc_tx_t *tx, const char *rm, bool pg, const order_t *order, bool last)
{
    const char *sql = pg ? "INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES ($1, $2, $3, $4)"
                         : "INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES (?, ?, ?, ?)";
    txc_param_t params[4] = {txc_param (TXC_TEXT, txc_tx_gtrid (tx)), txc_param_int (order->from),
                             txc_param_int (order->to), txc_param_int (order->amount)};
    return last ? exec_last (tx, rm, sql, 4, params, NULL) : txc_tx_exec (tx, rm, sql, 4, params, NULL);
}

static int s_transfer (txc_tx_t *tx, const order_t *order, bool last)
{
    int rc = s_update (tx, "bank_pg", true, "-", order->from, order->amount);
    if (rc == TXC_OK)
        rc = s_ledger (tx, "bank_pg", true, order, last);
    if (rc == TXC_OK)
        rc = s_update (tx, "bank_my", false, "+", order->to, order->amount);
    if (rc == TXC_OK)
        rc = s_ledger (tx, "bank_my", false, order, last);
    return rc;
}

/* Commits, and asks until the outcome is known.  Others ask at the same time, or soon after. */
static void s_commit (worker_t *self, txc_tx_t *tx, bool completed)
{
    const char *gtrid = txc_tx_gtrid (tx);
    unsigned ask = s_draw (self, 8);
    if (ask < 4)
        bank_ask_about (gtrid);
    bank_history_note (self->number, "call commit %s %s", gtrid, completed ? "completed" : "logged");
    int code = txc_tx_commit (tx);
    bank_history_note (self->number, "ret commit %s %d", gtrid, code);
    bank_ask_until_known (self->client, self->number, gtrid, code);
    if (ask > 4)
        bank_ask_about (gtrid);
}

/* Rolls back, and notes this in the history. `logged` is true if the library has to ask the coordinator,
 * which logs the rollback before it answers. Otherwise the rollback is presumed. */
static void s_roll_back (worker_t *self, txc_tx_t *tx, bool logged)
{
    const char *gtrid = txc_tx_gtrid (tx);
    bank_history_note (self->number, "call rollback %s %s", gtrid, logged ? "logged" : "presumed");
    int code = txc_tx_rollback (tx);
    bank_history_note (self->number, "ret rollback %s %d", gtrid, code == TXC_OK ? TXC_ROLLED_BACK : code);
    if (code == TXC_ETIMEDOUT)
        bank_ask_until_known (self->client, self->number, gtrid, code);
    if (s_draw (self, 2))
        bank_ask_about (gtrid);
}

/* A second client plays another process: it joins, and detaches without any work. */
static int s_ticket (txc_tx_t *tx)
{
    char *ticket = NULL, *answer = NULL;
    int rc = txc_tx_export (tx, &ticket);
    if (rc != TXC_OK)
        return rc;
    txc_tx_t *joined = txc_tx_join (s_guest, ticket, NULL);
    rc = joined ? txc_tx_detach (joined, &answer) : txc_last_error().code;
    if (rc == TXC_OK)
        rc = txc_tx_reattach (tx, answer);
    if (joined &&
        rc == TXC_EINVAL) { /* Otherwise the load would silently stop committing such transactions. */
        fprintf (stderr, "bank_load: a receipt was refused\n");
        exit (1);
    }
    txc_tx_destroy (&joined);
    free (ticket);
    free (answer);
    return rc;
}

/* Transactions that move nothing: neutral for the totals and for the ledgers. */
static int s_neutral (worker_t *self, txc_tx_t *tx, kind_t kind)
{
    if (kind == ONE_BRANCH)
        return s_draw (self, 2) ? s_update (tx, "bank_pg", true, "+", s_draw (self, s_accounts), 0)
                                : s_update (tx, "bank_my", false, "+", s_draw (self, s_accounts), 0);
    int rc = txc_tx_exec (tx, "bank_my", "SELECT count(*) FROM acct WHERE id < 5", 0, NULL, NULL);
    if (rc == TXC_OK)
        rc = kind == WRITES ? s_update (tx, "bank_pg", true, "+", s_draw (self, s_accounts), 0)
                            : txc_tx_exec (tx, "bank_pg", "SELECT bal FROM acct WHERE id = 1", 0, NULL, NULL);
    return rc;
}

static kind_t s_kind (unsigned drawn)
{
    return drawn == 2 ? ONE_BRANCH : drawn == 3 ? WRITES : drawn == 4 ? READS : TRANSFER;
}

/* The statements.  TXC_OK: now it shall be committed; else rolled back, and *logged says how. */
static int s_work (worker_t *self, txc_tx_t *tx, unsigned drawn, const order_t *order, bool *logged)
{
    int rc;
    switch (drawn) {
    case 2:
    case 3:
    case 4:
        return s_neutral (self, tx, s_kind (drawn));
    case 5: /* a constraint says no */
        rc = s_transfer (tx, order, false);
        return rc == TXC_OK
                   ? txc_tx_exec (tx, "bank_my", "UPDATE acct SET bal = -1 WHERE id = 0", 0, NULL, NULL)
                   : rc;
    case 6:
        s_transfer (tx, order, false);
        return TXC_EBRANCH;
    case 7: /* prepared already, and then rolled back; no branch of 3pc is prepared by its last statement */
        *logged = s_transfer (tx, order, true) == TXC_OK && s_mode != TXC_MODE_3PC;
        return TXC_EBRANCH;
    case 8:
        rc = s_transfer (tx, order, false);
        if (rc != TXC_OK || s_mode == TXC_MODE_3PC)
            return rc;
        rc = s_ticket (tx);
        *logged = rc == TXC_OK;
        return rc == TXC_OK && s_draw (self, 2) ? TXC_EBRANCH : rc;
    default:
        return s_transfer (tx, order, drawn >= 15);
    }
}

static void s_one (worker_t *self)
{
    unsigned drawn = s_draw (self, 20);
    order_t order = {s_draw (self, s_accounts), s_draw (self, s_accounts), 1 + s_draw (self, 9)};
    bool completed = drawn != 1, logged = false;
    txc_tx_options_t options = {.timeout_ms = 20000,
                                .mode = s_mode,
                                .commit_return = completed ? TXC_COMPLETED : TXC_DECISION_LOGGED};
    txc_tx_t *tx = txc_tx_begin (self->client, &options);
    if (!tx)
        return; /* no session just now; the library is opening one */
    bank_history_note (self->number, "begin %s %c %u %u %u", txc_tx_gtrid (tx), (char) s_kind (drawn),
                       order.from, order.to, order.amount);
    if (s_work (self, tx, drawn, &order, &logged) == TXC_OK)
        s_commit (self, tx, completed);
    else
        s_roll_back (self, tx, logged);
    txc_tx_destroy (&tx);
}

static void *s_run (void *arg)
{
    worker_t *self = arg;
    while (!atomic_load (&s_stop)) {
        s_one (self);
        pace_pause();
    }
    return NULL;
}

static void s_on_term (int unused)
{
    (void) unused;
    atomic_store (&s_stop, true);
}

static int s_usage (void)
{
    fprintf (stderr, "usage: bank_load ENDPOINT HISTORY THREADS ACCOUNTS SEED [MODE]\n"
                     "       bank_load ENDPOINT HISTORY ask\n");
    return 2;
}

int main (int argc, char **argv)
{
    static worker_t workers[THREADS_MAX];
    if (argc < 4)
        return s_usage();
    if (!bank_history_open (argv[2])) {
        perror (argv[2]);
        return 1;
    }
    if (strcmp (argv[3], "ask") == 0)
        return bank_ask_lines (argv[1], FIRST_ASKER + ASKERS) ? 0 : 1;
    int threads = atoi (argv[3]);
    s_accounts = argc < 6 ? 0 : (unsigned) atoi (argv[4]);
    if (threads < 1 || threads > THREADS_MAX || !s_accounts)
        return s_usage();
    uint64_t seed = strtoull (argv[5], NULL, 10);
    s_mode = mode_named (argc > 6 ? argv[6] : NULL);
    struct sigaction action = {.sa_handler = s_on_term};
    sigaction (SIGTERM, &action, NULL);
    txc_client_options_t options = {.connect_timeout_ms = 30000};
    txc_client_t *client = txc_client_new (argv[1], &options);
    s_guest = client ? txc_client_new (argv[1], &options) : NULL;
    if (!s_guest) {
        fprintf (stderr, "bank_load: %s\n", txc_last_error().text);
        return 1;
    }
    if (!bank_ask_start (argv[1], ASKERS, FIRST_ASKER, seed))
        return 1;
    for (int i = 0; i < threads; i++) {
        workers[i].number = (unsigned) i + 1;
        workers[i].client = client;
        workers[i].random = seed * 1000003u + (uint64_t) i * 7919u + 1;
        if (pthread_create (&workers[i].thread, NULL, s_run, &workers[i]))
            return 1;
    }
    for (int i = 0; i < threads; i++)
        pthread_join (workers[i].thread, NULL);
    bank_ask_stop();
    txc_client_destroy (&s_guest);
    txc_client_destroy (&client);
    return 0;
}
