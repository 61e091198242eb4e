/* SPDX-License-Identifier: Apache-2.0 */
/* rm.h - the resource managers of one thread: the connections and the XA switches that the thread has opened.
 *
 * Every resource manager in the list gets a branch in each transaction of the thread.  The program keeps the
 * handles and can use any of them after tx_begin, and this work must be part of the transaction. */
#ifndef LIBTXCOORD_TX_RM_H
#define LIBTXCOORD_TX_RM_H

#include "libtxcoord-tx/settings.h"

typedef struct xo_rm {
    const txc_xopen_rm_t *rm;
    txc_xopen_driver_t driver;
    void *conn;
    bool must_reopen; /* its last transaction has shut the socket down, which the driver does not know */
} xo_rm_t;

typedef struct xo_rms {
    bool half_closed; /* some switches were closed, others were not */
    size_t n;
    xo_rm_t items[BRANCHES_MAX];
} xo_rms_t;

/* Opens, in the calling thread, each configured XA switch that is not open yet.  Returns TX_OK, or TX_ERROR
 * or TX_FAIL if a switch does not open.  In all functions here, `why` has TXC_TX_ERROR_SIZE bytes and
 * receives the reason for a failure. */
int xo_rms_open_switches (xo_rms_t *self, const xo_config_t *config, char *why);

/* Returns the connection to the resource manager with this name, or NULL if none was opened. */
void *xo_rms_find (const xo_rms_t *self, const char *name);

/* Opens a connection that is not in the list yet, and enlists it in tx unless tx is NULL.  Returns NULL on
 * failure, and then leaves nothing open. */
void *xo_rms_add (xo_rms_t *self, const txc_xopen_rm_t *rm, const txc_xopen_driver_t *driver, txc_tx_t *tx,
                  char *why);

/* Reopens lost connections before a transaction begins.  Returns TX_OK; TX_ERROR if a connection cannot be
 * reopened; TX_OUTSIDE if a connection has unfinished work outside of a global transaction. */
int xo_rms_ready (xo_rms_t *self, char *why);

/* Enlists all resource managers in tx, and returns the result for tx_begin.  Sets *lost if a connection
 * turned out to be lost.  The caller can then call xo_rms_ready, and try again with a new transaction. */
int xo_rms_enlist (xo_rms_t *self, txc_tx_t *tx, bool *lost, char *why);

/* Destroys the transaction, and notes which connections it leaves unusable. */
void xo_rms_destroy_tx (xo_rms_t *self, txc_tx_t **tx_p);

/* True if a branch is known to allow only a rollback.  No server is asked. */
bool xo_rms_spoiled (const xo_rms_t *self);

/* Closes all resource managers.  Returns TX_OK, or TX_ERROR or TX_FAIL if a switch does not close.  Such a
 * switch stays in the list. */
int xo_rms_close (xo_rms_t *self, char *why);

/* Empties the list without a message to any server, because in a forked child the parent still uses the
 * sessions. */
void xo_rms_abandon (xo_rms_t *self);

#endif
