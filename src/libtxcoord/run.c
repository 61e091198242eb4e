/* SPDX-License-Identifier: Apache-2.0 */
/* run.c - txc_run: repeats a transaction until it has committed, or cannot succeed. */
#include "config.h"

#include <errno.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "base/mem.h"
#include "libtxcoord/client.h"
#include "libtxcoord/enlist/enlist.h"
#include "libtxcoord/options.h"
#include "libtxcoord/pools/batched.h"
#include "libtxcoord/transaction.h"
#include "os/guest.h"

/* The pause is random.  Its bound begins with this value, and doubles so many times. */
enum { FIRST_PAUSE_MS = 10, PAUSE_DOUBLINGS = 6 };

/* A try with less time would only replace the real error with a time-out. */
enum { LEAST_TRY_MS = 10 };

/* The result of a try that does not count, because its batch is at fault. */
enum { RUNS_ALONE = TX_WAITS + 1 };

static _Thread_local report_t s_report;

const txc_report_t *txc_run_report (void)
{
    if (!s_report.public.discard) /* This thread has not called txc_run yet. */
        report_refusal (&s_report, &(errinfo_t){0});
    return &s_report.public;
}

typedef struct attempt {
    txc_tx_t *tx;
    void *arg; /* of the work */
    batched_t batched;
    bool must_run_alone;
} attempt_t;

/* Ends and destroys the transaction, and leaves its report in s_report and in the last error. */
static void s_end_try (attempt_t *self, int code)
{
    txc_tx_t *tx = self->tx;
    if (tx->batched)
        self->must_run_alone = batched_end (tx->batched, code);
    else
        tx_end_work (tx, code);
    tx->work_result = code;
    if (!engine_is_inherited (tx->engine))
        tx_give_connections_back (tx);

    /* The callback may run a transaction of its own, so this one's report is stored afterwards. */
    if (tx->options.after_try)
        tx->options.after_try (tx, self->arg);
    report_describe (&s_report, tx);
    client_set_last_error (&s_report.error);
    client_set_last_gtrid (tx->gtrid);
    txc_tx_destroy (&self->tx);
}

/* The transaction still exists only if an exception of C++ has left the work. */
static void s_unwind (attempt_t *self)
{
    if (self->tx)
        s_end_try (self, TXC_ECANCELED);
}

static int s_refuse (const errinfo_t *error)
{
    report_refusal (&s_report, error);
    client_set_last_error (error);
    return error->code;
}

/* Runs the transaction once.  Returns the outcome, the error with which it could not begin, or RUNS_ALONE.
 * A function that has been in a batch loses the option. */
static int s_try (txc_client_t *client, txc_tx_options_t *options, txc_work_fn *work, void *arg)
{
    __attribute__ ((cleanup (s_unwind))) attempt_t attempt;
    attempt.tx = txc_tx_begin (client, options);
    attempt.arg = arg;
    attempt.must_run_alone = false;
    if (!attempt.tx) {
        errinfo_t error = client_last_error();
        return s_refuse (&error);
    }

    if (options->batch)
        batched_init (&attempt.batched, client, attempt.tx);
    attempt.tx->is_in_work = true;
    s_end_try (&attempt, work (attempt.tx, arg));
    if (options->batch && (attempt.must_run_alone || attempt.batched.state != BATCHED_UNUSED))
        options->batch = 0;
    return attempt.must_run_alone ? RUNS_ALONE : s_report.public.outcome;
}

static void s_leave_guest (const int *state)
{
    guest_leave (*state);
}

int txc_retry_pause_ms (uint32_t tries, uint32_t left_ms)
{
    uint32_t doublings = tries > PAUSE_DOUBLINGS ? PAUSE_DOUBLINGS : tries ? tries - 1 : 0;
    uint32_t random = 0;
    if (getentropy (&random, sizeof random) != 0)
        return -1;
    uint32_t pause_ms = random % ((uint32_t) FIRST_PAUSE_MS << doublings);
    return pause_ms + LEAST_TRY_MS < left_ms ? (int) pause_ms : -1;
}

static void s_sleep (int pause_ms)
{
    struct timespec left = {.tv_nsec = pause_ms * 1000000L};
    while (nanosleep (&left, &left) != 0 && errno == EINTR)
        continue;
}

int txc_run_sized (txc_client_t *client, const txc_tx_options_t *given, txc_work_fn *work, void *arg,
                   size_t size)
{
    errinfo_t error;
    txc_tx_options_t options;
    int rc = options_read (&options, given, size, &error);
    if (rc == TXC_OK && (!work || options.nonblocking))
        rc = error_set (&error, TXC_EINVAL,
                        "txc_run needs a function, and does not take the option nonblocking");
    if (rc != TXC_OK)
        return s_refuse (&error);

    if (options.recorded) /* Its id must exist before the commit. */
        options.batch = 0;

    __attribute__ ((cleanup (s_leave_guest), unused)) int guest_state = guest_enter();
    uint64_t deadline_ms = shell_now_ms() + options.timeout_ms;
    for (uint32_t tries = 1;; tries++) {
        rc = s_try (client, &options, work, arg);
        if (rc == RUNS_ALONE) {
            options.timeout_ms = shell_left_ms (deadline_ms);
            rc = s_try (client, &options, work, arg);
        }
        if (rc != TXC_ROLLED_BACK || !s_report.public.may_retry || tries == options.tries)
            break;

        int pause_ms = txc_retry_pause_ms (tries, shell_left_ms (deadline_ms));
        if (pause_ms < 0)
            break;
        s_sleep (pause_ms);
        options.timeout_ms = shell_left_ms (deadline_ms);
    }
    return rc;
}
