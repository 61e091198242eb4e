/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/stop.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/drain.h"
#include "base/mem.h"

enum {
    REVIEW_MS = 100,
    NOTICE_MS = 500 /* A new directory reaches the clients within this time. */
};

struct stop {
    context_t *context;
    uint64_t began_ms;
    uint64_t until_ms; /* when the present state ends at the latest */
    uint64_t due_ms;
};

stop_t *stop_new (context_t *context)
{
    stop_t *self = mem_alloc (sizeof *self);
    *self = (stop_t){.context = context, .due_ms = NEVER_MS};
    context->paused_ms = NEVER_MS;
    return self;
}

void stop_destroy (stop_t **self_p)
{
    free (*self_p);
    *self_p = NULL;
}

static void s_move (stop_t *self, stop_state_t to, uint64_t until_ms)
{
    ASSERT (to > self->context->stop_state);
    self->context->stop_state = to;
    self->until_ms = self->due_ms = until_ms;
}

void stop_begin (stop_t *self, uint32_t limit_ms)
{
    if (self->context->stop_state != STOP_SERVING)
        return;
    self->began_ms = self->context->now_ms;
    s_move (self, STOP_DRAINING, self->began_ms + limit_ms);
}

static bool s_serves_any (const context_t *context)
{
    for (uint8_t rm = 0; rm < context->config.n_rms; rm++)
        if (context_serves (context, rm))
            return true;
    return false;
}

static void s_set_pause (stop_t *self, uint64_t oldest_ms)
{
    context_t *context = self->context;
    bool pauses = drain_pauses (&(drain_t){self->began_ms, self->until_ms}, oldest_ms, context->now_ms);
    context->paused_ms = pauses ? earlier_ms (context->paused_ms, context->now_ms) : NEVER_MS;
    self->due_ms = earlier_ms (self->until_ms, context->now_ms + REVIEW_MS);
}

static void s_wait_for_branches (stop_t *self, bool has_open_branches, bool has_leader)
{
    context_t *context = self->context;
    const permit_t *oldest = context_oldest_permit (context);
    uint64_t oldest_ms = oldest ? oldest->granted_ms : NEVER_MS;
    bool is_late = context->now_ms >= self->until_ms;

    /* The stop always waits for open branches.  oldest_ms also covers the prepared ones, which can end only
     * while a leader answers. */
    bool has_work = has_open_branches || (has_leader && oldest_ms != NEVER_MS);

    if (has_work && context->stop_state == STOP_DRAINING) {
        if (is_late)
            s_move (self, STOP_CLOSING, context->now_ms + DRAIN_SHORT_MS);
        else
            s_set_pause (self, oldest_ms);
    } else if (!has_work || is_late) {
        bool has_clients = has_leader && s_serves_any (context);
        s_move (self, STOP_LEAVING, context->now_ms + (has_clients ? NOTICE_MS : 0));
    }
}

bool stop_advance (stop_t *self, bool has_open_branches, bool has_leader)
{
    stop_state_t before = self->context->stop_state;
    if (before == STOP_DRAINING || before == STOP_CLOSING)
        s_wait_for_branches (self, has_open_branches, has_leader);
    else if (before == STOP_LEAVING && self->context->now_ms >= self->until_ms)
        s_move (self, STOP_STOPPED, NEVER_MS);
    return self->context->stop_state != before;
}

uint64_t stop_next_ms (const stop_t *self)
{
    return self->due_ms;
}
