/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "daemon/activity.h"

#include <stdlib.h>

#include "base/mem.h"
#include "status/any_text.h"

typedef struct step {
    uint64_t time_ms; /* at which the step begins */
    uint32_t logged, unlogged, rollbacks;
    latency_t latency;
} step_t;

typedef struct rollback {
    gtrid_t gtrid;
    uint64_t time_ms; /* 0: the place is empty */
    char label[LABEL_MAX + 1];
    errinfo_t reason;
} rollback_t;

/* Both arrays are rings. */
struct activity {
    uint64_t since_ms, dropped_ms;
    step_t steps[ACTIVITY_STEPS];
    rollback_t rollbacks[ACTIVITY_ROLLBACKS];
    uint32_t next_rollback;
    activity_totals_t totals;
};

activity_t *activity_new (uint64_t now_ms)
{
    activity_t *self = mem_calloc (1, sizeof *self);
    self->since_ms = now_ms;
    return self;
}

void activity_destroy (activity_t **self_p)
{
    free (*self_p);
    *self_p = NULL;
}

/* A time before the daemon's start comes from the log, which has every later record, too. */
static step_t *s_step (activity_t *self, uint64_t time_ms)
{
    step_t *step = &self->steps[time_ms / ACTIVITY_STEP_MS % ACTIVITY_STEPS];
    uint64_t begin_ms = time_ms - time_ms % ACTIVITY_STEP_MS;
    if (step->time_ms != begin_ms)
        *step = (step_t){.time_ms = begin_ms};
    if (time_ms < self->since_ms)
        self->since_ms = time_ms;
    return step;
}

void activity_commit (activity_t *self, uint64_t time_ms, bool logged)
{
    step_t *step = s_step (self, time_ms);
    step->logged += logged;
    step->unlogged += !logged;
    self->totals.unlogged += !logged;
}

void activity_latency (activity_t *self, uint64_t time_ms, const latency_t *before, const latency_t *after)
{
    latency_t *latency = &s_step (self, time_ms)->latency;
    for (int i = 0; i <= LATENCIES; i++)
        latency->counts[i] += after->counts[i] - before->counts[i];
    latency->sum_ms += after->sum_ms - before->sum_ms;
}

/* After one branch has failed, the other branches report TXC_EBRANCH, which does not name the cause. */
static int s_weight (const errinfo_t *reason)
{
    if (!reason || !reason->text[0])
        return 0;
    return reason->code == TXC_EBRANCH ? 1 : 2;
}

static rollback_t *s_find (activity_t *self, const gtrid_t *gtrid)
{
    for (uint32_t i = 0; i < ACTIVITY_ROLLBACKS; i++)
        if (self->rollbacks[i].time_ms && gtrid_equal (&self->rollbacks[i].gtrid, gtrid))
            return &self->rollbacks[i];
    return NULL;
}

static void s_add (activity_t *self, uint64_t time_ms, const gtrid_t *gtrid)
{
    rollback_t *rollback = &self->rollbacks[self->next_rollback];
    self->next_rollback = (self->next_rollback + 1) % ACTIVITY_ROLLBACKS;
    self->dropped_ms = rollback->time_ms;
    *rollback = (rollback_t){.gtrid = *gtrid, .time_ms = time_ms};
    s_step (self, time_ms)->rollbacks++;
}

void activity_rollback (activity_t *self, uint64_t time_ms, const gtrid_t *gtrid, const char *label,
                        const errinfo_t *reason)
{
    if (!s_find (self, gtrid))
        s_add (self, time_ms, gtrid);
    activity_explain (self, gtrid, label, reason);
}

void activity_explain (activity_t *self, const gtrid_t *gtrid, const char *label, const errinfo_t *reason)
{
    rollback_t *rollback = s_find (self, gtrid);
    if (!rollback)
        return;
    if (*label)
        copy_text (rollback->label, sizeof rollback->label, label);
    if (!reason || s_weight (reason) <= s_weight (&rollback->reason))
        return;
    self->totals.failures += error_is_outage (reason) && !error_is_outage (&rollback->reason);
    rollback->reason = *reason;
}

activity_totals_t activity_totals (const activity_t *self)
{
    return self->totals;
}

/* --- the answer ---------------------------------------------------------------------- */

static bool s_is_recent (uint64_t time_ms, uint64_t now_ms)
{
    return time_ms != 0 && time_ms + (uint64_t) ACTIVITY_STEPS * ACTIVITY_STEP_MS > now_ms;
}

static json_t *s_step_json (const step_t *step)
{
    json_t *counts = json_array();
    for (int i = 0; i <= LATENCIES; i++)
        json_array_append_new (counts, json_integer ((json_int_t) step->latency.counts[i]));
    return json_pack ("{s:I, s:I, s:I, s:I, s:I, s:o}", "time_ms", (json_int_t) step->time_ms, "logged",
                      (json_int_t) step->logged, "unlogged", (json_int_t) step->unlogged, "rollbacks",
                      (json_int_t) step->rollbacks, "latency_sum_ms", (json_int_t) step->latency.sum_ms,
                      "latencies", counts);
}

static json_t *s_rollback_json (const rollback_t *rollback)
{
    char gtrid[GTRID_MAX + 1];
    const errinfo_t *reason = &rollback->reason;
    return json_pack ("{s:s, s:I, s:o, s:o, s:o, s:o, s:i}", "gtrid", gtrid_format (&rollback->gtrid, gtrid),
                      "time_ms", (json_int_t) rollback->time_ms, "label", any_text (rollback->label),
                      "reason", any_text (reason->text), "rm", any_text (reason->rm), "sqlstate",
                      any_text (reason->sqlstate), "weight", s_weight (reason));
}

json_t *activity_answer (const activity_t *self, uint64_t now_ms)
{
    json_t *steps = json_array(), *rollbacks = json_array();
    for (uint32_t i = 0; i < ACTIVITY_STEPS; i++)
        if (s_is_recent (self->steps[i].time_ms, now_ms))
            json_array_append_new (steps, s_step_json (&self->steps[i]));
    for (uint32_t i = 0; i < ACTIVITY_ROLLBACKS; i++)
        if (s_is_recent (self->rollbacks[i].time_ms, now_ms))
            json_array_append_new (rollbacks, s_rollback_json (&self->rollbacks[i]));
    return json_pack ("{s:b, s:I, s:I, s:o, s:o}", "ok", 1, "since_ms", (json_int_t) self->since_ms,
                      "dropped_ms", (json_int_t) self->dropped_ms, "steps", steps, "rollbacks", rollbacks);
}
