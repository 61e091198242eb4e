/* SPDX-License-Identifier: Apache-2.0 */
/* tx.c - the functions of tx.h.  Each checks the state table (state.h), and leaves the work to thread.c. */
#include "config.h"

#include <tx.h>

#include <txcoord/txc_xopen_driver.h>

#include "base/check.h"
#include "base/sized.h"
#include "libtxcoord-tx/process.h"
#include "libtxcoord-tx/thread.h"
#include "os/guest.h"

/* Begins a call.  Returns TX_OK, and then s_leave or s_refuse must follow; TX_PROTOCOL_ERROR if the state
 * does not allow the call; TX_FAIL without memory. */
static int s_enter (xo_call_t call, const char *name, xo_thread_t **self)
{
    *self = xo_thread_self();
    if (!*self)
        return TX_FAIL;
    (*self)->reason[0] = 0;
    xo_state_t state = (*self)->state;
    if (xo_allows (state, call)) {
        (*self)->guest_state = guest_enter();
        return TX_OK;
    }

    const char *why = "the thread is in no transaction";
    if (state == XO_S0)
        why = "tx_open was not called";
    else if (xo_is_in_transaction (state))
        why = "the thread is in a transaction";
    return xo_thread_say (*self, TX_PROTOCOL_ERROR, "%s: %s", name, why);
}

/* Ends a call with rc: the table says which state follows. */
static int s_leave (xo_thread_t *self, xo_call_t call, int rc)
{
    self->state = xo_next (self->state, call, rc);
    if (rc >= TX_OK)
        self->reason[0] = 0;
    INVARIANT (xo_is_in_transaction (self->state) == (self->tx != NULL));
    guest_leave (self->guest_state);
    return rc;
}

int tx_open (void)
{
    xo_thread_t *self;
    int rc = s_enter (XO_OPEN, "tx_open", &self);
    if (rc != TX_OK)
        return rc;
    return s_leave (self, XO_OPEN, self->state == XO_S0 ? xo_thread_open (self) : TX_OK);
}

int tx_close (void)
{
    xo_thread_t *self;
    int rc = s_enter (XO_CLOSE, "tx_close", &self);
    if (rc != TX_OK)
        return rc;
    return s_leave (self, XO_CLOSE, self->state == XO_S0 ? TX_OK : xo_thread_close (self));
}

int tx_begin (void)
{
    xo_thread_t *self;
    int rc = s_enter (XO_BEGIN, "tx_begin", &self);
    return rc == TX_OK ? s_leave (self, XO_BEGIN, xo_thread_begin (self)) : rc;
}

/* In chained mode, begins the next transaction after one has ended. */
static int s_chain (xo_thread_t *self, int rc)
{
    if (!xo_is_end (rc) || !xo_is_chained (self->state))
        return rc;
    return xo_thread_begin (self) == TX_OK ? rc : rc + TX_NO_BEGIN;
}

int tx_commit (void)
{
    xo_thread_t *self;
    int rc = s_enter (XO_COMMIT, "tx_commit", &self);
    return rc == TX_OK ? s_leave (self, XO_COMMIT, s_chain (self, xo_thread_commit (self))) : rc;
}

int tx_rollback (void)
{
    xo_thread_t *self;
    int rc = s_enter (XO_ROLLBACK, "tx_rollback", &self);
    return rc == TX_OK ? s_leave (self, XO_ROLLBACK, s_chain (self, xo_thread_rollback (self))) : rc;
}

int tx_info (TXINFO *info)
{
    xo_thread_t *self;
    int rc = s_enter (XO_INFO, "tx_info", &self);
    if (rc != TX_OK)
        return rc;
    if (info)
        xo_thread_describe (self, info);
    return s_leave (self, XO_INFO, xo_is_in_transaction (self->state));
}

/* --- characteristics ------------------------------------------------------------------- */

/* Ends a call whose argument is wrong. */
static int s_refuse (xo_thread_t *self, const char *name, long value, const char *why)
{
    guest_leave (self->guest_state);
    return xo_thread_say (self, TX_EINVAL, "%s: %ld %s", name, value, why);
}

int tx_set_commit_return (COMMIT_RETURN when_return)
{
    xo_thread_t *self;
    int rc = s_enter (XO_SET_COMMIT_RETURN, "tx_set_commit_return", &self);
    if (rc != TX_OK)
        return rc;
    if (when_return != TX_COMMIT_COMPLETED && when_return != TX_COMMIT_DECISION_LOGGED)
        return s_refuse (self, "tx_set_commit_return", when_return, "is not a valid value");
    self->when_return = when_return;
    return s_leave (self, XO_SET_COMMIT_RETURN, TX_OK);
}

int tx_set_transaction_control (TRANSACTION_CONTROL control)
{
    xo_thread_t *self;
    xo_call_t call = control == TX_CHAINED ? XO_SET_CHAINED : XO_SET_UNCHAINED;
    int rc = s_enter (call, "tx_set_transaction_control", &self);
    if (rc != TX_OK)
        return rc;
    if (control != TX_CHAINED && control != TX_UNCHAINED)
        return s_refuse (self, "tx_set_transaction_control", control, "is not a valid value");
    return s_leave (self, call, TX_OK);
}

int tx_set_transaction_timeout (TRANSACTION_TIMEOUT timeout)
{
    xo_thread_t *self;
    int rc = s_enter (XO_SET_TIMEOUT, "tx_set_transaction_timeout", &self);
    if (rc != TX_OK)
        return rc;
    if (timeout < 0)
        return s_refuse (self, "tx_set_transaction_timeout", timeout, "seconds is not a valid time-out");
    self->timeout = timeout;
    return s_leave (self, XO_SET_TIMEOUT, TX_OK);
}

/* --- beside the specification -------------------------------------------------------------- */

txc_tx_t *txc_xopen_current (void)
{
    const xo_thread_t *self = xo_thread_self();
    return self ? self->tx : NULL;
}

txc_client_t *txc_xopen_client (void)
{
    const xo_thread_t *self = xo_thread_self();
    return self && self->state != XO_S0 ? xo_process_client() : NULL;
}

const char *txc_xopen_reason (void)
{
    const xo_thread_t *self = xo_thread_self();
    return self ? self->reason : "the process has no memory, or no free key for thread-specific data";
}

void *txc_xopen_connection_sized (const char *rm, const txc_xopen_driver_t *given, size_t size)
{
    xo_thread_t *self = xo_thread_self();
    if (!self)
        return NULL;

    self->reason[0] = 0;
    txc_xopen_driver_t driver;
    errinfo_t error;
    if (sized_copy (&driver, sizeof driver, given, size, &error) != TXC_OK) {
        xo_thread_say (self, 0, "%s", error.text);
        return NULL;
    }

    int guest_state = guest_enter();
    void *conn = xo_thread_connection (self, rm, &driver);
    guest_leave (guest_state);
    return conn;
}
