/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/stopwatch.h"

void stopwatch_report (stopwatch_t *self, uint32_t prepare_ms, uint64_t last_voter, uint32_t commit_ms)
{
    self->has_report = true;
    self->reported_prepare_ms = prepare_ms;
    self->reported_voter = last_voter;
    if (commit_ms > self->reported_commit_ms)
        self->reported_commit_ms = commit_ms;
}

void stopwatch_decide (stopwatch_t *self, uint64_t now_ms)
{
    if (!self->decided_ms)
        self->decided_ms = now_ms;
}

/* Takes a phase out of the time that is left.  The clocks of the daemons are rounded, too, so their durations
 * can exceed it. */
static uint32_t s_take (uint64_t *left_ms, uint64_t wanted_ms)
{
    uint64_t taken_ms = wanted_ms < *left_ms ? wanted_ms : *left_ms;
    *left_ms -= taken_ms;
    return (uint32_t) taken_ms;
}

uint64_t stopwatch_read (const stopwatch_t *self, uint64_t now_ms, timings_t *timings)
{
    *timings = (timings_t){.waiting_ms = (uint32_t) self->waiting_ms};
    if (!self->requested_ms || (self->needs_report && !self->has_report))
        return 0;

    uint64_t end_ms = self->ended_ms ? self->ended_ms : now_ms;
    uint64_t own_prepare_ms = (self->voted_ms ? self->voted_ms : end_ms) - self->requested_ms;
    uint64_t commit_ms = self->decided_ms ? end_ms - self->decided_ms : self->reported_commit_ms;
    uint64_t left_ms = end_ms - self->requested_ms;

    timings->has_phases = true;
    timings->prepare_ms = s_take (&left_ms, own_prepare_ms + self->reported_prepare_ms);
    timings->commit_ms = s_take (&left_ms, commit_ms);
    timings->decision_ms = (uint32_t) left_ms;

    bool is_agent_slower = self->reported_voter && self->reported_prepare_ms >= own_prepare_ms;
    uint64_t last_voter = is_agent_slower ? self->reported_voter : self->own_voter;
    return last_voter && timings->prepare_ms >= timings->commit_ms ? last_voter : self->last_to_end;
}
