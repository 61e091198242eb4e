/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/batching/function_queue.h"

#include <stdlib.h>

#include "base/heap.h"
#include "core/client/batching/limits.h"

enum {
    /* Both count from the start of a batch.  After the first time, no further call gets its turn.  After the
     * second one, the calls that have had their turns stop waiting for a function that still runs.  That also
     * ends a deadlock of two batches. */
    BATCH_RUN_MS = 100,
    BATCH_HOLD_MS = 200,

    /* A batch that has had at most so many turns in BATCH_RUN_MS is slow.  Another one is merely full. */
    FEW_TURNS = 4,

    /* Savepoints cost a sixth of a call.  A failure without them costs as much as 30 calls, because the
     * earlier ones of its batch run again alone.  So they are set until so many calls in a row succeed. */
    GUARDED_CALLS = 256,

    /* Some functions can never share a transaction.  After so many wasted batches in a row, and after each
     * further one, all calls run alone for a while. */
    WASTED_BATCHES = 4,
    PAUSE_MS = 1000,

    /* The calls that leave slow batches can fill a pool or a processor, and so keep the next batches slow.
     * Only a trial tells that from functions that are slow by themselves.  So after this many slow turns the
     * queue drains: for twice the length of such a turn it has one lane, and no call leaves.  If a turn
     * is quick then, the tuner starts anew.  Otherwise the drains get rarer. */
    SLOW_TURNS = 32,
    DRAIN_BACKOFF = 4,
    LONGEST_DRAIN_MS = 1000
};

typedef enum phase : uint8_t {
    PHASE_RUNNING,
    PHASE_BROKEN, /* a function still runs, but the other calls have left */
    PHASE_ENDING  /* the last call commits or rolls back */
} phase_t;

typedef struct function_batch {
    list_t link;
    phase_t phase;
    bool has_lane;
    uint64_t began_ms;
    uint64_t since_ms; /* when the present turn, or the ending, has begun */
    uint64_t first;    /* the id of the call that has begun the transaction */
    uint32_t n_turns;
    list_t finished; /* the calls before the current one */
    function_call_t *current;
    list_t seated;
} batch_t;

void function_queue_init (function_queue_t *self, function_output_t *output, uint64_t now_ms)
{
    *self = (function_queue_t){
        .output = output, .now_ms = now_ms, .n_guarded = GUARDED_CALLS, .drain_at = SLOW_TURNS};
    list_init (&self->waiting);
    list_init (&self->batches);
    tuner_init (&self->tuner);
}

void function_queue_fini (function_queue_t *self)
{
    LIST_EACH (&self->batches, link)
        free (CONTAINER (link, batch_t, link));
}

/* --- orders ------------------------------------------------------------------------------ */

static function_call_t *s_call (list_t *link)
{
    return CONTAINER (link, function_call_t, link);
}

static void s_order (function_queue_t *self, txc_batch_verb_t verb, const function_call_t *call)
{
    uint64_t first = verb <= TXC_ORDER_RUN_GUARDED ? call->batch->first : 0;
    buffer_add (&self->output->orders, &(txc_batch_order_t){verb, call->id, first},
                sizeof (txc_batch_order_t));
}

static void s_let_go (function_queue_t *self, function_call_t *call)
{
    if (call->state == FUNCTION_WAITING)
        self->n_waiting--;
    self->n_present--;
    list_remove (&call->link);
    list_append (&self->output->over, &call->link);
}

static void s_order_finally (function_queue_t *self, txc_batch_verb_t verb, function_call_t *call)
{
    bool has_run = call->state > FUNCTION_RUNNING;
    if (has_run && (verb == TXC_ORDER_ALONE || verb == TXC_ORDER_BREAK))
        self->output->counts.repeated++;
    s_order (self, verb, call);
    s_let_go (self, call);
}

/* --- turns ------------------------------------------------------------------------------- */

static void s_give_turn (function_queue_t *self, batch_t *batch, txc_batch_verb_t verb)
{
    batch->current = s_call (list_take_first (&batch->seated));
    batch->current->state = FUNCTION_RUNNING;
    batch->since_ms = self->now_ms;
    batch->n_turns++;
    s_order (self, verb, batch->current);
}

/* Returns the calls that wait for their turns to the head of the queue.  A call that a slow batch has delayed
 * for the second time runs alone. */
static void s_unseat (function_queue_t *self, batch_t *batch, bool is_slow)
{
    list_t *head = self->waiting.next;
    LIST_EACH (&batch->seated, link) {
        function_call_t *call = s_call (link);
        if (is_slow && call->was_delayed) {
            s_order_finally (self, TXC_ORDER_ALONE, call);
            continue;
        }
        call->was_delayed |= is_slow;
        call->state = FUNCTION_WAITING;
        call->batch = nullptr;
        list_remove (link);
        list_append (head, link);
        self->n_waiting++;
    }
}

static void s_begin_ending (function_queue_t *self, batch_t *batch, txc_batch_verb_t verb)
{
    batch->phase = PHASE_ENDING;
    batch->since_ms = self->now_ms;
    s_order (self, verb, batch->current);
}

static bool s_is_draining (const function_queue_t *self)
{
    return self->now_ms < self->drain_end_ms;
}

static void s_note_pace (function_queue_t *self, uint64_t turn_ms)
{
    if (turn_ms < BATCH_PATIENCE_MS) {
        if (s_is_draining (self) && turn_ms < BATCH_RUN_MS / FEW_TURNS)
            tuner_init (&self->tuner);
        if (self->n_slow > 0 && --self->n_slow == 0)
            self->drain_at = SLOW_TURNS;
    } else if (++self->n_slow >= self->drain_at) {
        self->drain_at *= DRAIN_BACKOFF;
        self->drain_end_ms = self->now_ms + earlier_ms (2 * turn_ms, LONGEST_DRAIN_MS);
    }
}

static void s_end_turn (function_queue_t *self, function_call_t *call, function_state_t state)
{
    batch_t *batch = call->batch;
    s_note_pace (self, self->now_ms - batch->since_ms);
    if (state != FUNCTION_KEPT)
        self->n_guarded = GUARDED_CALLS;
    else if (self->n_guarded > 0)
        self->n_guarded--;

    /* The first call needs no savepoint: its failure is that of an ordinary transaction. */
    bool has_first_failed = state != FUNCTION_KEPT && batch->n_turns == 1;
    if (state == FUNCTION_SPOILED || has_first_failed || batch->phase == PHASE_BROKEN) {
        call->state = FUNCTION_SPOILED;
        s_unseat (self, batch, false);
        s_begin_ending (self, batch, TXC_ORDER_ROLL_BACK);
        return;
    }

    call->state = state;
    if (self->now_ms >= batch->began_ms + BATCH_RUN_MS)
        s_unseat (self, batch, batch->n_turns <= FEW_TURNS && !s_is_draining (self));
    if (list_is_empty (&batch->seated)) {
        s_begin_ending (self, batch, TXC_ORDER_COMMIT);
        return;
    }
    list_append (&batch->finished, &call->link);
    s_give_turn (self, batch, self->n_guarded > 0 ? TXC_ORDER_RUN_GUARDED : TXC_ORDER_RUN);
}

static void s_close (function_queue_t *self, batch_t *batch)
{
    batch_count (&self->output->counts, batch->n_turns);
    list_remove (&batch->link);
    free (batch);
}

static void s_claim (function_queue_t *self, function_call_t *call)
{
    batch_t *batch = call->batch;
    if (batch->n_turns > 1) {
        s_order (self, TXC_ORDER_DENIED, call);
        return;
    }
    s_unseat (self, batch, false);
    s_order_finally (self, TXC_ORDER_GRANTED, call);
    s_close (self, batch);
    tuner_note_answers (&self->tuner, 1, self->now_ms);
}

/* --- the end of a batch ------------------------------------------------------------------ */

static txc_batch_verb_t s_answer (const function_call_t *call, txc_batch_event_t outcome)
{
    if (call->batch->n_turns == 1)
        return TXC_ORDER_OUTCOME;
    if (outcome == TXC_BATCH_ROLLED_BACK)
        return TXC_ORDER_ALONE;
    if (call->state == FUNCTION_KEPT || call->state == FUNCTION_SPOILED)
        return TXC_ORDER_OUTCOME;
    bool is_failure_true = call->state == FUNCTION_UNDONE && outcome == TXC_BATCH_COMMITTED;
    return is_failure_true ? TXC_ORDER_OWN_ERROR : TXC_ORDER_ALONE;
}

static void s_note_waste (function_queue_t *self, uint32_t n_turns, uint32_t n_answers)
{
    if (n_turns == 1)
        return;
    self->n_wasted = 2 * n_answers < n_turns ? self->n_wasted + 1 : 0;
    if (self->n_wasted >= WASTED_BATCHES)
        self->pause_end_ms = self->now_ms + PAUSE_MS;
}

static void s_end_batch (function_queue_t *self, batch_t *batch, txc_batch_event_t outcome)
{
    uint32_t n_answers = 0;
    list_append (&batch->finished, &batch->current->link);
    LIST_EACH (&batch->finished, link) {
        txc_batch_verb_t verb = s_answer (s_call (link), outcome);
        n_answers += verb != TXC_ORDER_ALONE;
        s_order_finally (self, verb, s_call (link));
    }
    s_note_waste (self, batch->n_turns, n_answers);
    s_close (self, batch);
    tuner_note_answers (&self->tuner, n_answers, self->now_ms);

    /* Batches that end meanwhile do not prolong the wait. */
    if (self->n_expected == 0)
        self->expected_ms = self->now_ms + BATCH_LINGER_MS;
    self->n_expected += n_answers;
}

/* --- time -------------------------------------------------------------------------------- */

static bool s_holds_calls (const batch_t *batch)
{
    return batch->phase == PHASE_RUNNING && !list_is_empty (&batch->finished);
}

static void s_break (function_queue_t *self, batch_t *batch)
{
    batch->phase = PHASE_BROKEN;
    s_order_finally (self, TXC_ORDER_BREAK, s_call (batch->finished.next));
    LIST_EACH (&batch->finished, link)
        s_order_finally (self, TXC_ORDER_ALONE, s_call (link));
}

static uint64_t s_lane_end_ms (const function_queue_t *self, const batch_t *batch)
{
    return later_ms (batch->since_ms + BATCH_PATIENCE_MS, self->drain_end_ms);
}

static void s_expire (function_queue_t *self)
{
    LIST_EACH (&self->batches, link) {
        batch_t *batch = CONTAINER (link, batch_t, link);
        if (self->now_ms >= s_lane_end_ms (self, batch)) {
            batch->has_lane = false;
            s_unseat (self, batch, true);
        }
        if (s_holds_calls (batch) && self->now_ms >= batch->began_ms + BATCH_HOLD_MS)
            s_break (self, batch);
    }
}

static uint32_t s_lanes (const function_queue_t *self)
{
    return s_is_draining (self) ? 1 : self->tuner.lanes;
}

static bool s_has_free_lane (const function_queue_t *self)
{
    uint32_t n_taken = 0;
    LIST_EACH (&self->batches, link)
        n_taken += CONTAINER (link, batch_t, link)->has_lane;
    return n_taken < s_lanes (self);
}

uint64_t function_queue_wake_ms (const function_queue_t *self)
{
    bool is_lingering = self->n_waiting > 0 && s_has_free_lane (self);
    uint64_t wake_ms = is_lingering ? self->expected_ms : NEVER_MS;
    LIST_EACH (&self->batches, link) {
        const batch_t *batch = CONTAINER (link, batch_t, link);
        if (batch->has_lane && (self->n_waiting > 0 || !list_is_empty (&batch->seated)))
            wake_ms = earlier_ms (wake_ms, s_lane_end_ms (self, batch));
        if (s_holds_calls (batch))
            wake_ms = earlier_ms (wake_ms, batch->began_ms + BATCH_HOLD_MS);
    }
    return wake_ms;
}

/* --- forming batches --------------------------------------------------------------------- */

static void s_start_batch (function_queue_t *self, uint32_t size)
{
    batch_t *batch = malloc (sizeof *batch);
    if (!batch) {
        s_order_finally (self, TXC_ORDER_ALONE, s_call (self->waiting.next));
        return;
    }

    *batch = (batch_t){.has_lane = true, .began_ms = self->now_ms, .first = s_call (self->waiting.next)->id};
    list_init (&batch->finished);
    list_init (&batch->seated);
    list_append (&self->batches, &batch->link);
    for (uint32_t i = 0; i < size && self->n_waiting > 0; i++, self->n_waiting--) {
        function_call_t *call = s_call (list_take_first (&self->waiting));
        call->state = FUNCTION_SEATED;
        call->batch = batch;
        list_append (&batch->seated, &call->link);
    }
    s_give_turn (self, batch, TXC_ORDER_BEGIN);
}

/* Each lane gets an equal share of the callers. */
static void s_start_batches (function_queue_t *self)
{
    while (self->n_waiting > 0 && self->now_ms < self->pause_end_ms)
        s_order_finally (self, TXC_ORDER_ALONE, s_call (self->waiting.next));

    uint32_t lanes = s_lanes (self);
    uint32_t share = (self->n_present + self->n_expected + lanes - 1) / lanes;
    if (share > BATCH_CALLS)
        share = BATCH_CALLS;
    while (self->n_waiting > 0 && (self->n_waiting >= share || self->n_expected == 0) &&
           s_has_free_lane (self))
        s_start_batch (self, share);
}

/* --- events ------------------------------------------------------------------------------ */

bool function_call_takes (const function_call_t *call, txc_batch_event_t event)
{
    if (event == TXC_CALL_LEAVES)
        return call->state < FUNCTION_RUNNING;
    if (event >= TXC_CALL_CLAIMS && event <= TXC_CALL_SPOILED)
        return call->state == FUNCTION_RUNNING;

    bool is_ending = call->batch && call->batch->phase == PHASE_ENDING && call->batch->current == call;
    if (event == TXC_BATCH_COMMITTED)
        return is_ending && call->state != FUNCTION_SPOILED;
    return is_ending && event > TXC_BATCH_COMMITTED && event <= TXC_BATCH_IN_DOUBT;
}

static void s_arrive (function_queue_t *self, function_call_t *call)
{
    list_append (&self->waiting, &call->link);
    self->n_waiting++;
    self->n_present++;
    if (self->n_expected > 0)
        self->n_expected--;
}

void function_queue_step (function_queue_t *self, txc_batch_event_t event, function_call_t *call,
                          uint64_t now_ms)
{
    now_ms = later_ms (now_ms, self->now_ms);
    tuner_note_time (&self->tuner, self->n_present, now_ms - self->now_ms);
    self->now_ms = now_ms;
    if (now_ms >= self->expected_ms)
        self->n_expected = 0;

    switch (event) {
    case TXC_BATCHER_TICK:
        break;
    case TXC_CALL_ARRIVES:
        s_arrive (self, call);
        break;
    case TXC_CALL_LEAVES:
        s_let_go (self, call);
        break;
    case TXC_CALL_CLAIMS:
        s_claim (self, call);
        break;
    case TXC_CALL_SUCCEEDED:
        s_end_turn (self, call, FUNCTION_KEPT);
        break;
    case TXC_CALL_UNDONE:
        s_end_turn (self, call, FUNCTION_UNDONE);
        break;
    case TXC_CALL_WITHDRAWN:
        s_end_turn (self, call, FUNCTION_WITHDRAWN);
        break;
    case TXC_CALL_SPOILED:
        s_end_turn (self, call, FUNCTION_SPOILED);
        break;
    case TXC_BATCH_COMMITTED:
    case TXC_BATCH_ROLLED_BACK:
    case TXC_BATCH_IN_DOUBT:
        s_end_batch (self, call->batch, event);
        break;
    }
    s_expire (self);
    s_start_batches (self);
}
