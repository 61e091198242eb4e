/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/batching/tuner.h"

#include "core/client/batching/limits.h"

enum {
    MOST_LANES = 64,

    /* A window ends when it has all three.  A caller must have had several answers, because the first one
     * comes from a batch that was formed for the former number of lanes. */
    WINDOW_MS = 100,
    WINDOW_ANSWERS = 64,
    WINDOW_ANSWERS_PER_CALLER = 3,

    /* Slow functions in few lanes would take seconds for that.  These two also end a window. */
    LONG_WINDOW_MS = 500,
    WINDOW_ANSWERS_PER_LANE = 16,

    /* After a trial, the queue rests for so many times its length.  The rest is longer after a trial with
     * less than half the power, as after a deadlock, because each such trial costs much. */
    REST_WINDOWS = 6,
    LONG_REST_WINDOWS = 24,
    LONGEST_REST_MS = 4000
};

/* A trial must be better by this factor, so that noise moves the number less often. */
static constexpr double MARGIN = 1.1;

void tuner_init (tuner_t *self)
{
    *self = (tuner_t){.lanes = 1, .best_lanes = 1, .goes_up = true};
}

void tuner_note_time (tuner_t *self, uint32_t n_present, uint64_t elapsed_ms)
{
    if (n_present > 0)
        self->window.busy_ms += elapsed_ms;
    self->window.call_ms += n_present * elapsed_ms;
    if (n_present > self->window.peak)
        self->window.peak = n_present;
}

static uint32_t s_least (uint32_t a, uint32_t b)
{
    return a < b ? a : b;
}

/* Sets the lanes for a trial in the present direction.  False: there is no such number.  More lanes than
 * calls would change nothing. */
static bool s_begin_trial (tuner_t *self)
{
    uint32_t most = s_least (self->window.peak, MOST_LANES);
    uint32_t used = s_least (self->best_lanes, most);
    uint32_t next = self->goes_up ? s_least (2 * used, most) : (used + 1) / 2;
    self->lanes = next == used ? self->best_lanes : next;
    return self->lanes != self->best_lanes;
}

static void s_rest (tuner_t *self, uint64_t n_windows, uint64_t now_ms)
{
    uint64_t rest_ms = n_windows * self->window.busy_ms;
    self->lanes = self->best_lanes;
    self->goes_up = !self->goes_up;
    self->rest_end_ms = now_ms + (rest_ms < LONGEST_REST_MS ? rest_ms : LONGEST_REST_MS);
}

static bool s_is_window_over (const tuner_t *self, uint64_t now_ms)
{
    /* A backlog that the lanes cannot take must not prolong the window. */
    uint64_t n_callers = s_least (self->window.peak, self->lanes * BATCH_CALLS);
    uint64_t answers = self->window.answers;
    bool is_full = self->window.busy_ms >= WINDOW_MS && answers >= WINDOW_ANSWERS &&
                   answers >= WINDOW_ANSWERS_PER_CALLER * n_callers;
    bool is_long = self->window.busy_ms >= LONG_WINDOW_MS && answers >= WINDOW_ANSWERS_PER_LANE * self->lanes;
    return now_ms >= self->rest_end_ms && (is_full || is_long);
}

void tuner_note_answers (tuner_t *self, uint32_t n_answers, uint64_t now_ms)
{
    self->window.answers += n_answers;
    if (!s_is_window_over (self, now_ms))
        return;

    double answers = (double) self->window.answers;
    double power = answers * answers / ((double) self->window.busy_ms * (double) self->window.call_ms);
    if (self->lanes == self->best_lanes) {
        self->best_power = power;
        if (!s_begin_trial (self)) {
            self->goes_up = !self->goes_up;
            s_begin_trial (self);
        }
    } else if (power > self->best_power * MARGIN) {
        self->best_lanes = self->lanes;
        self->best_power = power;
        if (!s_begin_trial (self))
            s_rest (self, REST_WINDOWS, now_ms);
    } else
        s_rest (self, power < self->best_power / 2 ? LONG_REST_WINDOWS : REST_WINDOWS, now_ms);
    self->window = (typeof (self->window)){};
}
