/* SPDX-License-Identifier: Apache-2.0 */
/* thread.h - the TX state of one thread: the state in the table, the settings, and the current transaction.
 *
 * When the thread exits, an open transaction is rolled back, and the resource managers are closed. */
#ifndef LIBTXCOORD_TX_THREAD_H
#define LIBTXCOORD_TX_THREAD_H

#include <stdint.h>
#include <sys/types.h>

#include <tx.h>

#include <txcoord/txcoord.h>

#include "core/protocol/message.h"
#include "libtxcoord-tx/rm.h"
#include "libtxcoord-tx/state.h"

typedef struct xo_thread {
    unsigned magic;
    pid_t pid; /* the process that made this struct, to detect a fork */
    xo_state_t state;
    COMMIT_RETURN when_return;
    TRANSACTION_TIMEOUT timeout; /* of the next transaction */
    txc_tx_t *tx;                /* NULL except in the states S3 and S4 */
    uint64_t deadline_ms;        /* of tx */
    bool bounded;                /* deadline_ms comes from a time-out that the program has set */
    bool is_outcome_unknown;     /* a commit was requested, and the outcome is not known */
    xo_rms_t rms;                /* empty in the state S0 */
    char reason[TEXT_MAX + 1];
    int guest_state; /* of the running call, for guest_leave */
} xo_thread_t;

/* Returns the state of the calling thread, and creates it at the first call.  In a forked child the state
 * starts again at S0.  Returns NULL if there is no memory. */
xo_thread_t *xo_thread_self (void);

/* The longest time-out that the protocols support, in seconds.  It also replaces 0, which means "no
 * time-out". */
enum { XO_TIMEOUT_MAX = INT32_MAX / 1000 };

/* Each does the work of a TX function, in a state in which it is allowed, and gives the function's result.
 * Commit and rollback leave the transaction in place unless it has ended (xo_is_end). */
int xo_thread_open (xo_thread_t *self);
int xo_thread_close (xo_thread_t *self);
int xo_thread_begin (xo_thread_t *self);
int xo_thread_commit (xo_thread_t *self);
int xo_thread_rollback (xo_thread_t *self);
void xo_thread_describe (const xo_thread_t *self, TXINFO *info);

/* As txc_xopen_connection. */
void *xo_thread_connection (xo_thread_t *self, const char *rm, const txc_xopen_driver_t *driver);

/* Stores a text for txc_xopen_reason, and returns rc. */
int xo_thread_say (xo_thread_t *self, int rc, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));

#endif
