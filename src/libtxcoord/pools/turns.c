/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/pools/turns.h"

#include "base/check.h"
#include "libtxcoord/pools/sleep.h"

void turns_init (turns_t *self)
{
    *self = (turns_t){.mutex = PTHREAD_MUTEX_INITIALIZER};
    list_init (&self->sleepers);
}

void turns_fini (turns_t *self)
{
    txc_batcher_destroy (&self->batcher);
}

static void s_stop_waiting (turns_t *self, sleeper_t *call)
{
    list_remove (&call->link);
    if (self->watcher == call)
        self->watcher = nullptr;
}

/* Passes an event to the batcher, and its orders to their calls.  False: there is no memory. */
static bool s_step (turns_t *self, sleeper_t *from, txc_batch_event_t event, const char *kind)
{
    int n = txc_batcher_step (self->batcher, event, (uintptr_t) from, kind, shell_now_ms());
    ASSERT (n != TXC_EPROTO);
    const txc_batch_order_t *orders = txc_batcher_orders (self->batcher);
    for (int i = 0; i < n; i++) {
        sleeper_t *to = (sleeper_t *) (uintptr_t) orders[i].call;
        to->verb = (txc_batch_verb_t) orders[i].verb;
        to->deliver (to, to->verb, from, (sleeper_t *) (uintptr_t) orders[i].first);
        s_stop_waiting (self, to);
        pthread_cond_signal (&to->wake);
    }
    return n >= 0;
}

/* Makes sure that a thread wakes up for the next tick.  awake: this thread's call if it will wait, or NULL.
 */
static void s_appoint_watcher (turns_t *self, sleeper_t *awake)
{
    uint64_t wake_ms = txc_batcher_wake_ms (self->batcher);
    if (wake_ms == NEVER_MS || (self->watcher && self->watch_ms <= wake_ms))
        return;

    ASSERT (!list_is_empty (&self->sleepers));
    self->watcher = awake ? awake : CONTAINER (self->sleepers.prev, sleeper_t, link);
    self->watch_ms = wake_ms;
    pthread_cond_signal (&self->watcher->wake);
}

static void s_wait (turns_t *self, sleeper_t *call, uint64_t deadline_ms)
{
    while (!call->verb) {
        uint64_t now_ms = shell_now_ms();
        if (now_ms >= deadline_ms) {
            s_stop_waiting (self, call);
            s_step (self, call, TXC_CALL_LEAVES, nullptr);
            return;
        }
        if (self->watcher == call && now_ms >= self->watch_ms) {
            self->watcher = nullptr;
            s_step (self, call, TXC_BATCHER_TICK, nullptr);
            continue;
        }
        s_appoint_watcher (self, call);
        uint64_t tick_ms = self->watcher == call ? self->watch_ms : NEVER_MS;
        sleep_until (&call->wake, &self->mutex, earlier_ms (tick_ms, deadline_ms));
    }
}

txc_batch_verb_t turns_report (turns_t *self, sleeper_t *call, txc_batch_event_t event, const char *kind,
                               uint64_t deadline_ms)
{
    pthread_mutex_lock (&self->mutex);
    if (!self->batcher && !(self->batcher = txc_batcher_new())) {
        pthread_mutex_unlock (&self->mutex);
        return TXC_ORDER_ALONE;
    }

    call->verb = 0;
    list_append (&self->sleepers, &call->link);
    if (s_step (self, call, event, kind))
        s_wait (self, call, event == TXC_CALL_ARRIVES ? deadline_ms : NEVER_MS);
    else {
        s_stop_waiting (self, call);
        call->verb = TXC_ORDER_ALONE;
    }
    s_appoint_watcher (self, nullptr);
    pthread_mutex_unlock (&self->mutex);
    return call->verb;
}

txc_batch_counts_t turns_counts (turns_t *self)
{
    pthread_mutex_lock (&self->mutex);
    txc_batch_counts_t counts = self->batcher ? txc_batcher_counts (self->batcher) : (txc_batch_counts_t){};
    pthread_mutex_unlock (&self->mutex);
    return counts;
}
