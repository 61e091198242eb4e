/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord-tx/thread.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <txcoord/txc_control.h>

#include "base/check.h"
#include "base/bounds.h"
#include "base/cut.h"
#include "libtxcoord-tx/process.h"

enum { THREAD_MAGIC = 0x7c07c0de };

int xo_thread_say (xo_thread_t *self, int rc, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    vsnprintf (self->reason, sizeof self->reason, format, args);
    va_end (args);
    return rc;
}

/* --- creation and destruction ------------------------------------------------- */

static pthread_once_t s_once = PTHREAD_ONCE_INIT;
static pthread_key_t s_key;
static bool s_has_key;

/* Closes all resource managers.  An XA switch that fails to close is dropped from the list all the same. */
static void s_close_all (xo_thread_t *self)
{
    char unused[TXC_TX_ERROR_SIZE];
    xo_rms_close (&self->rms, unused);
    xo_rms_abandon (&self->rms);
}

static void s_destroy (void *arg)
{
    xo_thread_t *self = arg;
    MAGIC_CLEAR (self, THREAD_MAGIC);
    txc_tx_destroy (&self->tx);
    if (self->pid != getpid())
        xo_rms_abandon (&self->rms);
    else if (self->state != XO_S0) {
        s_close_all (self);
        xo_process_close();
    }
    free (self);
}

static void s_make_key (void)
{
    s_has_key = pthread_key_create (&s_key, s_destroy) == 0;
}

static void s_reset (xo_thread_t *self)
{
    /* In a forked child, this only frees the memory of the parent's transaction. */
    txc_tx_destroy (&self->tx);
    xo_rms_abandon (&self->rms);
    memset (self, 0, sizeof *self);
    MAGIC_SET (self, THREAD_MAGIC);
    self->pid = getpid();
    self->state = XO_S0;
    self->when_return = TX_COMMIT_COMPLETED;
}

xo_thread_t *xo_thread_self (void)
{
    pthread_once (&s_once, s_make_key);
    if (!s_has_key)
        return NULL;

    xo_thread_t *self = pthread_getspecific (s_key);
    if (!self) {
        self = calloc (1, sizeof *self);
        if (!self)
            return NULL;
        if (pthread_setspecific (s_key, self) != 0) {
            free (self);
            return NULL;
        }
        s_reset (self);
    }

    MAGIC_CHECK (self, THREAD_MAGIC);
    if (self->pid != getpid())
        s_reset (self);
    return self;
}

int xo_thread_open (xo_thread_t *self)
{
    errinfo_t error;
    if (xo_process_open (&error) != TXC_OK)
        return xo_thread_say (self, xo_of_error (error.code), "%s", error.text);

    char why[TXC_TX_ERROR_SIZE] = "";
    int rc = xo_rms_open_switches (&self->rms, xo_process_config(), why);
    if (rc == TX_OK)
        return TX_OK;

    s_close_all (self);
    xo_process_close();
    return xo_thread_say (self, rc, "%s", why);
}

int xo_thread_close (xo_thread_t *self)
{
    ASSERT (!self->tx);
    char why[TXC_TX_ERROR_SIZE];
    int rc = xo_rms_close (&self->rms, why);
    if (rc != TX_OK)
        return xo_thread_say (self, rc, "%s", why);
    xo_process_close();
    return TX_OK;
}

/* --- transactions ------------------------------------------------------------------ */

static uint64_t s_now_ms (void)
{
    struct timespec now;
    clock_gettime (CLOCK_BOOTTIME, &now);
    return (uint64_t) now.tv_sec * 1000 + (uint64_t) now.tv_nsec / 1000000;
}

/* Begins a transaction with a branch on each of the thread's connections.  Sets *lost as xo_rms_enlist
 * does. */
static int s_begin (xo_thread_t *self, bool *lost, char *why)
{
    ASSERT (!self->tx);
    *lost = false;
    const xo_config_t *config = xo_process_config();
    bool bounded = self->timeout > 0 && self->timeout < XO_TIMEOUT_MAX;
    uint32_t timeout_ms = (bounded ? (uint32_t) self->timeout : (uint32_t) XO_TIMEOUT_MAX) * 1000;
    txc_tx_options_t options = {
        .timeout_ms = timeout_ms, .isolation = config->isolation, .mode = config->mode};
    self->tx = txc_tx_begin (xo_process_client(), &options);
    if (!self->tx) {
        txc_error_info_t error = txc_last_error();
        cut_format (why, TXC_TX_ERROR_SIZE, "cannot begin a transaction: %s", error.text);
        return xo_of_error (error.code);
    }

    self->deadline_ms = s_now_ms() + timeout_ms;
    self->bounded = bounded;
    self->is_outcome_unknown = false;
    int rc = xo_rms_enlist (&self->rms, self->tx, lost, why);
    if (rc != TX_OK)
        txc_tx_destroy (&self->tx); /* this rolls back the branches that have begun */
    return rc;
}

int xo_thread_begin (xo_thread_t *self)
{
    char why[TXC_TX_ERROR_SIZE] = "";
    int rc;
    bool lost;
    size_t tries = 0;
    do {
        lost = false;
        rc = self->rms.half_closed ? xo_rms_open_switches (&self->rms, xo_process_config(), why) : TX_OK;
        if (rc == TX_OK)
            rc = xo_rms_ready (&self->rms, why);
        if (rc == TX_OK)
            rc = s_begin (self, &lost, why);
        /* A lost connection is noticed only when it is used, so allow one more attempt for each
         * connection. */
    } while (lost && tries++ < self->rms.n);
    return rc == TX_OK ? rc : xo_thread_say (self, rc, "%s", why);
}

/* Frees the thread's transaction if rc says that it has ended.  TX_FAIL does not end it.  Returns rc. */
static int s_ended (xo_thread_t *self, int rc)
{
    if (xo_is_end (rc))
        xo_rms_destroy_tx (&self->rms, &self->tx);
    return rc;
}

/* Asks the coordinator for the outcome of the thread's transaction, and sets `is_outcome_unknown` and the
 * reason. */
static int s_ask (xo_thread_t *self)
{
    uint32_t wait_ms = xo_process_config()->outcome_wait_ms;

    /* A commit that has reached its limit may still have to read a reply on this thread's connections. */
    bool is_suspended = self->is_outcome_unknown && !txc_tx_has_ended (self->tx);
    int outcome = is_suspended ? txc_tx_commit_within (self->tx, wait_ms)
                               : txc_client_outcome (xo_process_client(), txc_tx_gtrid (self->tx), wait_ms);
    self->is_outcome_unknown = xo_of_commit (outcome) == TX_FAIL;
    if (self->is_outcome_unknown)
        xo_thread_say (self, TX_FAIL,
                       "the outcome of %s is not known: %s; call the function again, or txc_client_outcome",
                       txc_tx_gtrid (self->tx), txc_strerror (outcome));
    else
        xo_thread_say (self, TX_OK, "%s: %s", txc_tx_gtrid (self->tx),
                       outcome == TXC_OK ? "the transaction was committed" : txc_strerror (outcome));
    return outcome;
}

static int s_roll_back (xo_thread_t *self)
{
    int rc = txc_tx_rollback (self->tx);
    if (rc == TXC_OK)
        return TX_OK;
    xo_thread_say (self, TX_FAIL, "%s", txc_tx_error (self->tx).text);

    /* If a commit was requested before, only the coordinator knows the outcome.  Otherwise even an
     * unconfirmed rollback counts as done, because a transaction without a commit request never commits
     * (presumed abort). */
    if (self->is_outcome_unknown || rc == TXC_EPROTO)
        return xo_of_rollback (s_ask (self));
    if (rc > 0) /* heuristic */
        return xo_of_rollback (rc);
    return rc == TXC_EFORKED || rc == TXC_EINVAL ? TX_FAIL : TX_OK;
}

/* After a commit with an unknown outcome, tx_rollback lets the program stop waiting.  The result is then
 * TX_HAZARD, and the transaction ends without this thread. */
int xo_thread_rollback (xo_thread_t *self)
{
    int rc = s_roll_back (self);
    return s_ended (self, rc == TX_FAIL && self->is_outcome_unknown ? TX_HAZARD : rc);
}

/* Commits, and waits for outcome_wait plus the rest of the program's time-out, if there is one.  The limit
 * keeps a silent coordinator from blocking the program for ever. */
static int s_commit (xo_thread_t *self)
{
    uint64_t now_ms = s_now_ms(), wait_ms = xo_process_config()->outcome_wait_ms;
    if (self->bounded && self->deadline_ms > now_ms)
        wait_ms += self->deadline_ms - now_ms;
    return txc_tx_commit_within (self->tx, (uint32_t) wait_ms);
}

static int s_commit_failed (xo_thread_t *self, int code)
{
    if (code == TXC_EPROTO)
        return xo_of_commit (s_ask (self));
    if (code == TXC_EFORKED || code == TXC_EINVAL)
        return TX_FAIL;

    /* The commit did not start.  tx_commit must end the transaction all the same, so roll it back. */
    int rc = s_roll_back (self);
    if (rc == TX_OK)
        return TX_ROLLBACK;
    return rc == TX_COMMITTED ? TX_OK : rc;
}

int xo_thread_commit (xo_thread_t *self)
{
    bool returns_early = self->when_return == TX_COMMIT_DECISION_LOGGED;
    txc_tx_set_commit_return (self->tx, returns_early ? TXC_DECISION_LOGGED : TXC_COMPLETED);

    int rc = s_commit (self);
    if (rc != TXC_OK)
        xo_thread_say (self, rc, "%s: %s", txc_tx_gtrid (self->tx), txc_tx_error (self->tx).text);
    if (rc == TXC_UNKNOWN || rc == TXC_PENDING)
        self->is_outcome_unknown = true;

    if (rc < 0)
        return s_ended (self, s_commit_failed (self, rc));

    bool nobody_knows = rc == TXC_UNKNOWN && txc_tx_has_ended (self->tx);
    return s_ended (self, nobody_knows ? TX_HAZARD : xo_of_commit (rc));
}

/* --- connections --------------------------------------------------------------------- */

/* Returns the resource manager's section of the configuration, or NULL if there is none that fits the
 * driver. */
static const txc_xopen_rm_t *s_configured (xo_thread_t *self, const char *rm,
                                           const txc_xopen_driver_t *driver)
{
    const txc_xopen_rm_t *found = xo_config_rm (xo_process_config(), rm);
    if (!rm || !driver->kind || !driver->open || !driver->enlist || !driver->close)
        xo_thread_say (self, 0, "the name is missing, or a driver with kind, open, enlist and close");
    else if (!found)
        xo_thread_say (self, 0, "the configuration has no resource manager '%.40s': see rm in tx.cfg(5)", rm);
    else if (strcmp (found->kind, XO_KIND_XA) == 0)
        xo_thread_say (
            self, 0,
            "%s: a resource manager of kind xa has no connection to return: tx_open opens its switch", rm);
    else if (strcmp (found->kind, driver->kind) != 0)
        xo_thread_say (self, 0, "%s: in the configuration its kind is '%s', not '%.40s'", rm, found->kind,
                       driver->kind);
    else
        return found;
    return NULL;
}

void *xo_thread_connection (xo_thread_t *self, const char *rm, const txc_xopen_driver_t *driver)
{
    if (self->state == XO_S0) {
        xo_thread_say (self, 0, "tx_open was not called");
        return NULL;
    }
    const txc_xopen_rm_t *configured = s_configured (self, rm, driver);
    if (!configured)
        return NULL;

    void *conn = xo_rms_find (&self->rms, rm);
    if (conn)
        return conn;

    char why[TXC_TX_ERROR_SIZE] = "";
    conn = xo_rms_add (&self->rms, configured, driver, self->tx, why);
    if (!conn)
        xo_thread_say (self, 0, "%s", why);
    return conn;
}

/* --- information -------------------------------------------------------------------- */

static TRANSACTION_STATE s_transaction_state (const xo_thread_t *self)
{
    if (s_now_ms() >= self->deadline_ms)
        return TX_TIMEOUT_ROLLBACK_ONLY;
    bool spoiled = txc_tx_is_rollback_only (self->tx) || xo_rms_spoiled (&self->rms);
    return spoiled ? TX_ROLLBACK_ONLY : TX_ACTIVE;
}

void xo_thread_describe (const xo_thread_t *self, TXINFO *info)
{
    memset (info, 0, sizeof *info);
    info->xid.formatID = NULLXID;
    info->when_return = self->when_return;
    info->transaction_control = xo_is_chained (self->state) ? TX_CHAINED : TX_UNCHAINED;
    info->transaction_timeout = self->timeout;
    info->transaction_state = TX_ACTIVE;
    if (!self->tx)
        return;

    const char *gtrid = txc_tx_gtrid (self->tx);
    size_t size = strlen (gtrid);
    ASSERT (size > 0 && size <= GTRID_MAX);
    info->xid.formatID = FORMAT_ID;
    info->xid.gtrid_length = (long) size;

    /* This XID names the whole transaction and no branch.  But an XID needs a bqual of at least one byte. */
    info->xid.bqual_length = 1;
    memcpy (info->xid.data, gtrid, size);
    info->xid.data[size] = '0';
    info->transaction_state = s_transaction_state (self);
}
