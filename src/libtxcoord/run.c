/* SPDX-License-Identifier: Apache-2.0 */
/* run.c - txc_run: repeats a transaction until it has committed, or cannot succeed. */
#include "config.h"

#include <errno.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "libtxcoord/client.h"
#include "libtxcoord/enlist/enlist.h"
#include "libtxcoord/options.h"
#include "libtxcoord/transaction.h"
#include "os/guest.h"

/* The pause is random.  Its bound begins with this value, and doubles so many times. */
enum { FIRST_PAUSE_US = 10000, PAUSE_DOUBLINGS = 6 };

/* A try with less time would only replace the real error with a time-out. */
enum { LEAST_TRY_MS = 10 };

/* The resource managers for which txc_run_must_discard returns 1.  If `n` has reached BRANCHES_MAX, it does
 * so for all. */
static _Thread_local struct {
    char rms[BRANCHES_MAX][RM_NAME_MAX + 1];
    uint32_t n;
} s_discards;

static uint32_t s_find_discard (const char *rm)
{
    uint32_t i = 0;
    while (i < s_discards.n && strcmp (s_discards.rms[i], rm) != 0)
        i++;
    return i;
}

int txc_run_must_discard (const char *rm)
{
    return rm && (s_discards.n == BRANCHES_MAX || s_find_discard (rm) < s_discards.n);
}

static void s_note_discards (const txc_tx_t *tx)
{
    for (const enlisted_t *one = tx->enlisted; one && s_discards.n < BRANCHES_MAX; one = one->next) {
        uint32_t i = s_find_discard (one->script.rm);

        /* The list lasts over all tries.  The latest one decides, because the program may have replaced the
         * connection. */
        if (i < s_discards.n)
            memmove (s_discards.rms[i], s_discards.rms[--s_discards.n], sizeof *s_discards.rms);
        if (txc_tx_must_discard (tx, one->script.rm))
            copy_text (s_discards.rms[s_discards.n++], sizeof *s_discards.rms, one->script.rm);
    }
}

/* Ends the transaction after the work has returned this code.  Returns the outcome. */
static int s_end_work (txc_tx_t *tx, int code)
{
    if (tx->state == TX_STATE_OVER) /* A later call of the work has only been told that it is too late. */
        tx->error = tx->reason;
    if (tx->outcome != TXC_PENDING)
        return tx->outcome;

    if (tx->options.batch) /* the work has not run txc_tx_oneshot, so there is no transaction */
        return code == TXC_OK ? TXC_OK : tx_fail (tx, TXC_ROLLED_BACK, "the program's work has failed");
    if (code == TXC_OK)
        return txc_tx_commit (tx);

    tx_adopt_connection_error (tx, false);
    errinfo_t reason = tx->error;

    /* The core keeps an earlier reason, such as a deadlock. */
    error_set (&tx->error, TXC_ECANCELED, "the program's work has returned %d", code);
    if (reason.code == TXC_OK)
        reason = tx->error;
    tx_set_rollback_only (tx);

    int rc = txc_tx_rollback (tx);
    if (tx->outcome != TXC_PENDING)
        return tx->outcome;
    if (rc != TXC_ETIMEDOUT) {
        tx->error.code = TXC_UNKNOWN;
        return TXC_UNKNOWN;
    }

    /* The rollback is not confirmed yet, but nobody has requested a commit. */
    tx->error = reason;

    /* The transaction has called services, and a call without a receipt may have committed by itself.  So the
     * error must not be retryable. */
    if (tx->role == TX_ROOT)
        tx->error.code = TXC_ECALL;
    return TXC_ROLLED_BACK;
}

/* Ends and destroys the transaction, and sets the last error.  Returns the outcome. */
static int s_end_try (txc_tx_t **tx_p, int code, bool *is_retryable)
{
    txc_tx_t *tx = *tx_p;
    int outcome = s_end_work (tx, code);

    if (outcome == TXC_OK)
        memset (&tx->error, 0, sizeof tx->error);
    else if (tx->error.code == TXC_OK)
        tx->error.code = outcome;

    txc_error_info_t error = txc_tx_error (tx);
    if (outcome == TXC_ROLLED_BACK && tx->cancel.state != CANCEL_REQUESTED)
        *is_retryable = txc_error_is_retryable (&error);

    client_set_last_error (&tx->error);
    client_set_last_gtrid (tx->gtrid);
    s_note_discards (tx);
    txc_tx_destroy (tx_p);
    return outcome;
}

/* The transaction still exists only if an exception of C++ has left the work. */
static void s_unwind (txc_tx_t **tx_p)
{
    bool is_retryable;
    if (*tx_p)
        s_end_try (tx_p, TXC_ECANCELED, &is_retryable);
}

/* Runs the transaction once.  Returns the outcome, and whether another try can help. */
static int s_try (txc_client_t *client, const txc_tx_options_t *options, txc_work_fn *work, void *arg,
                  bool *is_retryable)
{
    *is_retryable = false;
    __attribute__ ((cleanup (s_unwind))) txc_tx_t *tx = txc_tx_begin (client, options);
    if (!tx)
        return txc_last_error().code;

    int code = work (tx, arg);
    return s_end_try (&tx, code, is_retryable);
}

static void s_leave_guest (const int *state)
{
    guest_leave (*state);
}

/* The gtrid differs for each try of each program, and so serves as the random number. */
static uint64_t s_pause_us (uint32_t tries)
{
    const char *gtrid = txc_last_error().gtrid;
    uint64_t bound_us = (uint64_t) FIRST_PAUSE_US << (tries <= PAUSE_DOUBLINGS ? tries - 1 : PAUSE_DOUBLINGS);
    uint64_t random = mix64 (digest64 (shell_now_ms(), gtrid, strlen (gtrid)));
    return random % bound_us;
}

static void s_sleep (uint64_t pause_us)
{
    struct timespec left = {.tv_nsec = (long) pause_us * 1000};
    while (nanosleep (&left, &left) != 0 && errno == EINTR)
        continue;
}

int txc_run_sized (txc_client_t *client, const txc_tx_options_t *given, txc_work_fn *work, void *arg,
                   size_t size)
{
    errinfo_t error;
    txc_tx_options_t options;
    s_discards.n = 0;
    int rc = options_read (&options, given, size, &error);
    if (rc == TXC_OK && (!work || options.nonblocking))
        rc = error_set (&error, TXC_EINVAL,
                        "txc_run needs a function, and does not take the option nonblocking");
    if (rc != TXC_OK) {
        client_set_last_error (&error);
        return rc;
    }

    __attribute__ ((cleanup (s_leave_guest), unused)) int guest_state = guest_enter();
    uint64_t deadline_ms = shell_now_ms() + options.timeout_ms;
    for (uint32_t tries = 1;; tries++) {
        bool is_retryable;
        rc = s_try (client, &options, work, arg, &is_retryable);
        if (!is_retryable || tries == options.tries)
            break;

        uint64_t pause_us = s_pause_us (tries);
        if (shell_now_ms() + pause_us / 1000 + LEAST_TRY_MS >= deadline_ms)
            break;
        s_sleep (pause_us);
        options.timeout_ms = shell_left_ms (deadline_ms);
    }
    return rc;
}
