/*
 * transaction.h - a transaction's handle, as the library's files share it.
 *
 *   transaction.c        life, errors, rollback
 *   exec.c   statements and savepoints
 *   commit.c commit, at once and asynchronous
 *   share.c  one transaction in several processes
 */
#ifndef LIBTXCOORD_TRANSACTION_H
#define LIBTXCOORD_TRANSACTION_H

#include <txcoord/txcoord.h>

#include "libtxcoord/engine.h"
#include "libtxcoord/enlisted.h"

typedef enum tx_phase {
    TX_PHASE_OPEN,
    TX_PHASE_COMMITTING, /* txc_tx_commit_async was called, its outcome was not yet asked for */
    TX_PHASE_OVER        /* committed, rolled back, or detached */
} tx_phase_t;

struct txc_tx {
    unsigned magic;
    tx_phase_t state;
    engine_t *engine;
    txc_commit_return_t commit_return;
    uint8_t isolation;    /* txc_isolation_t */
    uint64_t handle;      /* the session's */
    list_t statements;    /* calls of txc_tx_exec_async, in order */
    call_t *commit;       /* the call of txc_tx_commit_async */
    int commit_code;      /* the result of the commit; TXC_PENDING until the application has fetched it */
    int fd;               /* of txc_tx_fd, -1: not asked for */
    errinfo_t error;      /* of the last call */
    enlisted_t *enlisted; /* the application's connections in it */
    char gtrid[GTRID_MAX + 1];
    char label[LABEL_MAX + 1];
};

/* A handle for what BEGIN or JOIN gave; takes the reference to engine. */
txc_tx_t *tx_new (engine_t *engine, uint64_t handle);

/* Begins a function on the transaction: clears the last error.  TXC_OK; TXC_EINVAL, TXC_EFORKED, or
 * TXC_EPROTO if it is not open. */
int tx_enter (txc_tx_t *self);

/* Sets the last error and returns its code. */
int tx_fail (txc_tx_t *self, int code, const char *text);

/* Makes the last error the reason why the transaction can only be rolled back, and returns its code.  A
 * program that overlooks a refused call must not commit the rest of its work. */
int tx_refuse (txc_tx_t *self);

/* Stores the result of a call as the transaction's last error, and returns the code. */
int tx_take (txc_tx_t *self, const call_t *call);

/* Runs an operation of this transaction; returns its code.  *body, if not NULL, becomes the caller's. */
int tx_run (txc_tx_t *self, session_event_t *event, blob_t **body);

/* The same for an operation that ends the transaction: enlisted branches are ended on their connections
 * meanwhile. */
int tx_run_end (txc_tx_t *self, session_event_t *event);

/* Tells the console that the transaction has been rolled back, with the last error as the reason.  Does
 * nothing without enlisted branches, because the agents report their own.  Call it before enlist_release. */
void tx_report_rollback (txc_tx_t *self);

/* Waits for the statements under way; returns the first error. */
int tx_settle (txc_tx_t *self);

/* A result handle for an encoded result; takes body, which may be NULL. */
int result_new (blob_t *body, txc_result_t **result);

#endif
