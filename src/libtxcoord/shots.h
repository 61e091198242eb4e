/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shots.h - runs commits that carry statements, alone or in batches.
 *
 * A shot is the statements of txc_tx_exec_at_commit together with their commit.  Its states:
 *
 *   NEW           It has not joined a queue yet, or must run again after its batch has failed.
 *   AWAITS_BATCH  It waits until it leads a batch, or is taken into one (batch.h).
 *   RUNS          It is in a run, which is one transaction of the core.
 *   DONE          It has the core's answer to the commit, or the reason why it could not run.
 *
 * Until RUNS, a shot has no branch, and only its caller moves it on (shots_advance).  A run needs no caller:
 * the thread that receives the last reply also requests the commit.  This saves a wake-up, and commits whose
 * replies arrive together share one fsync.
 *
 * The functions shots_advance and shots_release need the loop's lock.
 */
#ifndef LIBTXCOORD_SHOTS_H
#define LIBTXCOORD_SHOTS_H

#include "libtxcoord/batch.h"
#include "libtxcoord/loop.h"
#include "libtxcoord/statements.h"

typedef enum shot_state { SHOT_NEW, SHOT_AWAITS_BATCH, SHOT_RUNS, SHOT_DONE } shot_state_t;

/* The code of a shot of which no statement has taken effect.  It lies outside of txc_code_t, beside
 * TX_WAITS. */
enum { SHOT_NOT_RUN = 201 };

typedef struct shot {
    /* The caller allocates a shot with calloc, and sets these. */
    statement_set_t set;
    bool may_share;           /* the shot may be in a batch with others */
    txc_result_t **results;   /* from calloc, one for each statement */
    txc_tx_options_t options; /* its name is `label` */
    char label[LABEL_MAX + 1];
    uint64_t deadline_ms;
    uint64_t limit_ms; /* when the commit stops waiting */
    /* The `cancel` of the txc_tx_t that has made the call.  It leads to the waiter that is woken, and without
     * the option batch to the core's transaction.  NULL: the program has destroyed that txc_tx_t. */
    cancel_t *caller;

    shot_state_t state;
    batch_call_t batch;

    /* The answer.  Only with the option batch is it final; otherwise the caller continues the commit. */
    int code;
    errinfo_t error;
    char gtrid[GTRID_MAX + 1]; /* This and the next member are set only with the option batch. */
    rm_names_t unapplied;
} shot_t;

typedef struct shots {
    loop_t *loop;
    batches_t batches;
    list_t runs;
    uint32_t max_transactions;
    uint32_t n_runs, n_runs_of[UINT8_MAX + 1]; /* all, and by the digest of their databases */
} shots_t;

void shots_init (shots_t *self, loop_t *loop, const txc_client_options_t *options);

/* Frees the runs of released shots.  The loop must have stopped. */
void shots_fini (shots_t *self);

/* Moves a shot on.  Unless it is DONE, call again when its caller is woken, or at the returned time. */
uint64_t shots_advance (shots_t *self, shot_t *shot);

/* Frees a shot, at once or when its run has ended. */
void shots_release (shots_t *self, shot_t *shot);

/* Frees a shot that is in no queue and in no run, with the results that it still has. */
void shot_destroy (shot_t **self_p);

#endif
