/* SPDX-License-Identifier: Apache-2.0 */
/*
 * function_queue.h - the calls of functions of one kind, from their arrival to their answers.
 *
 * <txcoord/txc_batcher.h> has the events and the orders, and limits.h the words.  The states of a call:
 *
 *   WAITING    It is in the queue.
 *   SEATED     It is in a batch, and waits for its turn.
 *   RUNNING    It has the turn.
 *   KEPT, UNDONE, WITHDRAWN, SPOILED
 *              Its turn has ended with the event of this name.  The last call of a batch ends the
 * transaction.
 *
 * These rules make each answer true:
 *
 * - A batch takes its calls before it begins its transaction.  A later call could get a snapshot that lacks
 *   what its caller has just committed.
 * - No call hears anything before its batch has ended.  Even its own failure may rest on the rows of an
 *   earlier call, so it runs again unless those are committed.
 * - A call whose work may be committed never runs again.
 * - A call that was undone never gets the batch's outcome.
 * - A batch that was broken is never committed.
 *
 * The packages for Go and Node.js have the same rules.  tests/lib/batch_policy.py compares them.
 */
#ifndef CORE_CLIENT_BATCHING_FUNCTION_QUEUE_H
#define CORE_CLIENT_BATCHING_FUNCTION_QUEUE_H

#include <txcoord/txc_batcher.h>

#include "base/buffer.h"
#include "base/list.h"
#include "core/client/batching/tuner.h"

typedef enum function_state : uint8_t {
    FUNCTION_WAITING,
    FUNCTION_SEATED,
    FUNCTION_RUNNING,
    FUNCTION_KEPT,
    FUNCTION_UNDONE,
    FUNCTION_WITHDRAWN,
    FUNCTION_SPOILED
} function_state_t;

typedef struct function_call {
    uint64_t id;
    function_state_t state;
    bool was_delayed; /* it has had to leave a slow batch before its turn */
    list_t link;
    struct function_batch *batch; /* NULL while it is WAITING */
} function_call_t;

/* The results of a step.  The owner reserves room for two orders for each call. */
typedef struct function_output {
    buffer_t orders; /* txc_batch_order_t */
    list_t over;     /* the calls that the queue has let go, and that the owner can free */
    txc_batch_counts_t counts;
} function_output_t;

typedef struct function_queue {
    function_output_t *output;
    uint64_t now_ms;
    list_t waiting, batches;
    uint32_t n_waiting;
    uint32_t n_present;    /* all calls, also those in batches */
    uint32_t n_expected;   /* callers that have got their answers, and have not called again */
    uint64_t expected_ms;  /* until when they are expected */
    uint32_t n_guarded;    /* so many further calls must succeed before the savepoints are left out */
    uint32_t n_wasted;     /* the batches in a row that had to repeat most of their calls */
    uint64_t pause_end_ms; /* until then, all calls run alone */
    uint64_t n_slow;       /* slow turns, less the quick ones after them */
    uint64_t drain_at;     /* the value of n_slow that begins the next drain */
    uint64_t drain_end_ms; /* until then, a slow batch keeps its lane */
    tuner_t tuner;
} function_queue_t;

void function_queue_init (function_queue_t *self, function_output_t *output, uint64_t now_ms);

/* Frees the batches, but not the calls. */
void function_queue_fini (function_queue_t *self);

/* True if a call that has arrived can report this event now. */
bool function_call_takes (const function_call_t *call, txc_batch_event_t event);

/* Takes an event.  call is NULL for a tick.  An arriving one has only its id, and stays the owner's. */
void function_queue_step (function_queue_t *self, txc_batch_event_t event, function_call_t *call,
                          uint64_t now_ms);

/* Returns when the next tick is due, or NEVER_MS. */
uint64_t function_queue_wake_ms (const function_queue_t *self);

#endif
