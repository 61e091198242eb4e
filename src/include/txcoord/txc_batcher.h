/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_batcher.h - the policy by which functions share a transaction, for language bindings.
 *
 * Programs use txc_run with the option batch, and do not need this file.
 *
 * A call is one run of a function.  Calls of one kind wait in a queue.  A batch is a group of these calls
 * with one transaction, which they use in turns, each in its own thread or task.  The batcher decides which
 * calls form a batch, and what each of them does next.  It has no clock, thread or transaction: the binding
 * reports events, and carries out the orders that come back.
 *
 * A call begins with TXC_CALL_ARRIVES.  It is over after TXC_CALL_LEAVES, or after an order that is marked as
 * final.
 *
 * Threads: only one thread at a time can use a batcher.  Pass the orders on under the same lock.
 */
#ifndef TXC_BATCHER_H
#define TXC_BATCHER_H

#include <txcoord/txc_codes.h>
#include <txcoord/txc_types.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

typedef struct txc_batcher txc_batcher_t;

typedef enum txc_batch_event {
    TXC_BATCHER_TICK = 0, /* The time of txc_batcher_wake_ms has come.  This event has no call. */
    TXC_CALL_ARRIVES = 1,
    TXC_CALL_LEAVES = 2, /* It was cancelled, or its time is up, before it has got any order. */

    /* The running function needs a transaction of its own, for example to call a service or to read its id.
     * The answer is TXC_ORDER_GRANTED or TXC_ORDER_DENIED. */
    TXC_CALL_CLAIMS = 3,

    /* One of these ends a call's turn. */
    TXC_CALL_SUCCEEDED = 4, /* Its work is in the transaction. */
    TXC_CALL_UNDONE = 5,    /* It has failed, and the transaction has nothing of it. */
    TXC_CALL_WITHDRAWN = 6, /* The transaction has nothing of it, and it must run again alone. */
    TXC_CALL_SPOILED = 7,   /* It has failed, and the transaction must roll back. */

    /* One of these answers TXC_ORDER_COMMIT and TXC_ORDER_ROLL_BACK. */
    TXC_BATCH_COMMITTED = 8,
    TXC_BATCH_ROLLED_BACK = 9,
    TXC_BATCH_IN_DOUBT = 10 /* The outcome is unknown, mixed or hazard. */
} txc_batch_event_t;

typedef enum txc_batch_verb {
    /* These give a call its turn. */
    TXC_ORDER_BEGIN = 1,       /* Begin a transaction, and run the function. */
    TXC_ORDER_RUN = 2,         /* Run the function in the transaction of the call `first`. */
    TXC_ORDER_RUN_GUARDED = 3, /* The same, with a savepoint before its first use of each database. */

    TXC_ORDER_GRANTED = 4, /* Final: the transaction is an ordinary one of this call. */
    TXC_ORDER_DENIED = 5,  /* Make the function fail, and then report WITHDRAWN or SPOILED. */

    TXC_ORDER_COMMIT = 6,
    TXC_ORDER_ROLL_BACK = 7,

    /* Final: the transaction's outcome is that of the call.  If it has rolled back, no other call has used
     * it, and the call goes on as after the first try of an ordinary transaction. */
    TXC_ORDER_OUTCOME = 8,
    TXC_ORDER_OWN_ERROR = 9, /* Final: report the function's failure, without the transaction's id. */
    TXC_ORDER_ALONE = 10,    /* Final: forget any result, and run the function without a batch. */

    /* Final: another call is slow.  Free the transaction's locks although that function still runs, and make
     * its later statements fail.  Then go on as after TXC_ORDER_ALONE. */
    TXC_ORDER_BREAK = 11
} txc_batch_verb_t;

typedef struct txc_batch_order {
    uint64_t verb; /* of txc_batch_verb_t */
    uint64_t call;
    uint64_t first; /* with the orders that give a turn: the call that begins the transaction; otherwise 0 */
} txc_batch_order_t;

/* Returns a batcher, which the caller must destroy, or NULL if there is no memory. */
txc_batcher_t *txc_batcher_new (void);

/* Frees the batcher with its calls, and sets *self_p to NULL. */
void txc_batcher_destroy (txc_batcher_t **self_p);

/* Takes an event.  call: a number above 0 that the binding has chosen, and that no other call has until this
 * one is over.  kind: only for TXC_CALL_ARRIVES, and is copied; calls share a batch only if their kinds are
 * equal.  now_ms: of a monotonic clock.  Returns the number of orders, which txc_batcher_orders has.
 * TXC_ENOMEM: the call could not arrive, and must run alone.  TXC_EPROTO: the event does not fit the call,
 * and has changed nothing. */
int txc_batcher_step (txc_batcher_t *self, txc_batch_event_t event, uint64_t call, const char *kind,
                      uint64_t now_ms);

/* Returns the orders of the last step, which are valid until the next one. */
const txc_batch_order_t *txc_batcher_orders (const txc_batcher_t *self);

/* Returns when TXC_BATCHER_TICK is due, or UINT64_MAX if never.  Each step can change the time.  An earlier
 * tick is harmless.  A tick is due only while a call waits for an order. */
uint64_t txc_batcher_wake_ms (const txc_batcher_t *self);

/* Returns the counts of this batcher's calls. */
txc_batch_counts_t txc_batcher_counts (const txc_batcher_t *self);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
