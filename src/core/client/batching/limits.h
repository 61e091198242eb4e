/* SPDX-License-Identifier: Apache-2.0 */
/*
 * limits.h - the limits that batches of functions and of one-shot transactions have in common.
 *
 * Both use these words:
 *
 *   call    A function, or a list of statements, that would otherwise be a transaction.
 *   kind    The options in which the calls of a batch must agree.
 *   queue   The calls of one kind that wait for a batch.
 *   batch   Calls that share one transaction.
 *   lane    A batch's right to run.  A queue has one or more lanes, and calls wait while all are taken.
 *   alone   In a transaction without other calls.
 *
 * The idea is that of `Batch` in bbolt.
 */
#ifndef CORE_CLIENT_BATCHING_LIMITS_H
#define CORE_CLIENT_BATCHING_LIMITS_H

#include "base/txc_types.h"

enum {
    BATCH_CALLS = 32,

    /* The callers of a batch often call again at once.  The next batch waits at most so long for them.
     * Otherwise they would split into smaller batches that take turns. */
    BATCH_LINGER_MS = 2,

    /* A batch that has made no progress for so long waits for a lock or a server.  The lock may belong to the
     * thread of a waiting call, which no deadlock detector can see.  So the batch loses its lane. */
    BATCH_PATIENCE_MS = 50
};

/* Counts a batch that has ended, or was given up, after so many calls had run in it. */
static inline void batch_count (txc_batch_counts_t *counts, uint32_t n_calls)
{
    counts->batches++;
    counts->calls += n_calls;
    if (n_calls > counts->largest)
        counts->largest = n_calls;
}

#endif
