/* SPDX-License-Identifier: Apache-2.0 */
/*
 * batch.h - decides which one-shot transactions share a global transaction.
 *
 * Transactions of one kind (batch_call_t) take turns in one lane.  "Leader"
 * here means the call that starts a batch, not a coordinator.
 *
 * A call that finds the turn free leads at once.  The others wait, and the
 * first of them leads the next batch, into which it takes those that wait with
 * it.  A leader keeps the turn at least until its batch has all its locks, so
 * batches do not deadlock each other.
 *
 * The callers of a batch often call again at once.  So the next leader waits a
 * moment for them.  Otherwise they would split into two batches that take turns.
 *
 * A batch that keeps the turn for long waits for a lock or a server.  The lock
 * may belong to the thread of a waiting call, which no deadlock detector can
 * see.  So a waiting call then takes the turn away.
 *
 * This file has no I/O, no clock and no lock: shots.c adds them.  The idea is
 * that of `Batch` in bbolt.
 */
#ifndef LIBTXCOORD_BATCH_H
#define LIBTXCOORD_BATCH_H

#include <stdbool.h>

#include <txcoord/txcoord.h>

#include "base/list.h"

enum {
    BATCH_CALLS = 32, /* the limits of a batch; only a batch of one call can be larger */
    BATCH_STATEMENTS = 256,
    BATCH_BYTES = 64 << 10,
    BATCH_LINGER_MS = 2, /* a leader waits at most so long for the callers of the previous batch */
    BATCH_SLOW_MS = 3,   /* after this time, the next batch need not wait for the commit */
    BATCH_PATIENCE_MS = 50
};

typedef enum batch_state {
    BATCH_WAITS,
    BATCH_LEADS,  /* the call starts the batch */
    BATCH_TAKEN,  /* the call is in the batch of another one, and cannot leave */
    BATCH_EXPIRED /* the call's time-out has passed while it waited */
} batch_state_t;

typedef struct batch_call {
    /* The kind.  With different resource managers, the failure of one would delay those who do not use it. */
    const txc_tx_options_t *options;
    int n_rms;
    const char *const *rms; /* in the order in which the call visits them */

    int n_statements;
    size_t size; /* of the encoded statements, in bytes */
    uint64_t deadline_ms;
    bool is_alone; /* the call waits for its turn, but shares no batch */

    /* The functions below set the rest. */
    batch_state_t state;
    list_t link;
    struct lane *lane; /* valid while the call waits or has the turn; NULL after that */
} batch_call_t;

typedef struct batches {
    list_t lanes; /* one for each kind whose turn is taken */
    uint32_t patience_ms;
    uint32_t n_waiting;
    uint32_t n_expected;  /* callers that have got their answers, and have not called again */
    uint64_t expected_ms; /* until when they are expected */
} batches_t;

void batches_init (batches_t *self);

/* Adds a call, which then LEADS or WAITS. */
void batches_arrive (batches_t *self, batch_call_t *call, uint64_t now_ms);

/* Lets a call that WAITS expire, or take the turn from a slow batch.  Returns when to call again, if it
 * still waits. */
uint64_t batches_review (batches_t *self, batch_call_t *call, uint64_t now_ms);

/* A batch has ended, and has answered n callers. */
void batches_expect (batches_t *self, uint32_t n, uint64_t now_ms);

/* Returns until when a call that LEADS should wait for more calls.  0: its batch starts now. */
uint64_t batches_linger_ms (const batches_t *self, const batch_call_t *leader, uint64_t now_ms);

/* Returns the call that has the turn for which this call WAITS. */
batch_call_t *batch_leader (const batch_call_t *call);

/* Removes a call that WAITS. */
void batches_leave (batches_t *self, batch_call_t *call);

/* Forms the batch of a call that LEADS, with this call first.  Returns its size. */
int batches_gather (batches_t *self, batch_call_t *leader, uint64_t now_ms, batch_call_t *batch[BATCH_CALLS]);

/* True if a leader whose batch has all its locks should pass the turn on before its commit. */
bool batch_may_overlap (const batch_call_t *leader, uint64_t now_ms);

/* Passes the turn on, if the leader still has it.  Returns the call that LEADS now, or NULL. */
batch_call_t *batches_pass (batches_t *self, batch_call_t *leader, uint64_t now_ms);

/* True if a statement may be in a batch.  Others could change the session or the transaction for all calls,
 * or undo their work. */
bool batch_admits (const char *sql);

/* True if a call must run alone after a batch of n calls has ended with this outcome.  own: the error of
 * the call's own statement, or NULL. */
bool batch_runs_again (int n, int outcome, const txc_error_info_t *own);

#endif
