/* SPDX-License-Identifier: Apache-2.0 */
/*
 * turns.h - lets the threads of a client wait for the orders of its batcher (<txcoord/txc_batcher.h>).
 *
 * There is no thread for the batcher's timer.  One of the waiting threads, the watcher, sleeps only until the
 * next tick.
 */
#ifndef LIBTXCOORD_POOLS_TURNS_H
#define LIBTXCOORD_POOLS_TURNS_H

#include <pthread.h>

#include <txcoord/txc_batcher.h>

#include "base/list.h"

typedef struct sleeper sleeper_t;

/* Is called under the lock for each order, before the thread of `to` wakes up.  from: the call whose event
 * has caused the order.  first: as in txc_batch_order_t, or NULL. */
typedef void turns_deliver_fn (sleeper_t *to, txc_batch_verb_t verb, sleeper_t *from, sleeper_t *first);

/* A call's part in this.  Its address is the call's number. */
struct sleeper {
    turns_deliver_fn *deliver;
    pthread_cond_t wake;
    list_t link;
    txc_batch_verb_t verb; /* 0: it waits */
};

typedef struct turns {
    pthread_mutex_t mutex;
    txc_batcher_t *batcher; /* NULL until the first call */
    list_t sleepers;
    sleeper_t *watcher;
    uint64_t watch_ms;
} turns_t;

void turns_init (turns_t *self);
void turns_fini (turns_t *self);

/* Reports an event, and waits for the call's next order.  kind and deadline_ms count only for an arrival.
 * Returns 0 if the call has left at its deadline. */
txc_batch_verb_t turns_report (turns_t *self, sleeper_t *call, txc_batch_event_t event, const char *kind,
                               uint64_t deadline_ms);

txc_batch_counts_t turns_counts (turns_t *self);

#endif
