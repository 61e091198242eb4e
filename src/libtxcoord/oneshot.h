/*
 * oneshot.h - all statements of a transaction and its commit in one call.
 *
 *   oneshot.c  checks the statements, and runs one or several such calls as one transaction
 *   batched.c  lets the calls of several threads wait for each other, by the rules of batch.h
 */
#ifndef LIBTXCOORD_ONESHOT_H
#define LIBTXCOORD_ONESHOT_H

#include "libtxcoord/transaction.h"

typedef struct shot_statement {
    int rm;       /* the index in the shot's rms */
    blob_t *body; /* owned */
} shot_statement_t;

/* One call of txc_tx_oneshot, checked and encoded. */
typedef struct shot {
    int n;
    shot_statement_t *statements;
    txc_result_t **results; /* the caller's array, or NULL */
    size_t size;            /* of all bodies, in bytes */
    int n_rms;
    const char *rms[BRANCHES_MAX]; /* sorted; the caller's strings */
    int failed_statement;          /* set by shots_commit; -1: none */
} shot_t;

/* Runs the statements of n shots, which have the same resource managers, in tx.  Each resource manager gets
 * the shots in the same order.  Returns TXC_OK also after a failed statement: shots_commit must follow, and
 * then rolls back.  Another code means that the commit of tx had been requested before, and nothing has run.
 */
int shots_execute (txc_tx_t *tx, int n, shot_t *const *shots);

/* Ends tx, and returns as txc_tx_commit. */
int shots_commit (txc_tx_t *tx, int n, shot_t *const *shots);

/* Runs the shot of a transaction with the option batch, and sets its error and its gtrid.  may_share false:
 * it runs alone, at once. */
int batched_run (txc_tx_t *tx, shot_t *shot, bool may_share);

/* Wakes the thread of a call that leads now, or whose batch has ended. */
void batched_wake (batch_call_t *call);

#endif
