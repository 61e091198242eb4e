/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "daemon/activity.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/redaction.h"
#include "status/answers.h"

typedef struct step {
    uint64_t time_ms; /* at which the step begins */
    uint32_t logged, unlogged, rollbacks;
    latency_t latency;
} step_t;

typedef struct rollback {
    gtrid_t gtrid;
    uint64_t time_ms; /* 0: the entry is empty */
    char label[LABEL_MAX + 1];
    errinfo_t reason;
    uint64_t weight; /* of that reason */
    bool is_counted_failure;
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

/* Returns the step that counts this time, and begins it if the ring has an older one there.  A time before
 * the daemon's start comes from the log, which has every later record, too; so the counts are complete since
 * then. */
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
    if (logged)
        step->logged++;
    else {
        step->unlogged++;
        self->totals.unlogged++;
    }
}

void activity_latency (activity_t *self, uint64_t time_ms, const latency_t *before, const latency_t *after)
{
    latency_t *latency = &s_step (self, time_ms)->latency;
    for (int i = 0; i <= LATENCIES; i++)
        latency->counts[i] += after->counts[i] - before->counts[i];
    latency->sum_ms += after->sum_ms - before->sum_ms;
}

/* Returns how much a reason explains.  After one branch has failed, the other branches report TXC_EBRANCH,
 * which does not name the cause. */
static uint64_t s_weight (const errinfo_t *reason)
{
    if (!reason || !reason->text[0])
        return REASON_ABSENT;
    return reason->code == TXC_EBRANCH ? REASON_WITHOUT_CAUSE : REASON_WITH_CAUSE;
}

static rollback_t *s_find (activity_t *self, const gtrid_t *gtrid)
{
    for (uint32_t i = 0; i < ACTIVITY_ROLLBACKS; i++)
        if (self->rollbacks[i].time_ms && gtrid_equal (&self->rollbacks[i].gtrid, gtrid))
            return &self->rollbacks[i];
    return NULL;
}

static rollback_t *s_add (activity_t *self, uint64_t time_ms, const gtrid_t *gtrid)
{
    rollback_t *rollback = &self->rollbacks[self->next_rollback];
    self->next_rollback = (self->next_rollback + 1) % ACTIVITY_ROLLBACKS;
    self->dropped_ms = rollback->time_ms;
    *rollback = (rollback_t){.gtrid = *gtrid, .time_ms = time_ms};
    s_step (self, time_ms)->rollbacks++;
    return rollback;
}

static void s_explain (activity_t *self, rollback_t *rollback, const char *label, const errinfo_t *reason,
                       uint64_t weight)
{
    if (*label)
        copy_text (rollback->label, sizeof rollback->label, label);
    if (weight <= rollback->weight)
        return;

    rollback->reason = *reason;
    rollback->weight = weight;
    if (error_is_outage (reason) && !rollback->is_counted_failure) {
        rollback->is_counted_failure = true;
        self->totals.failures++;
    }
}

void activity_rollback (activity_t *self, uint64_t time_ms, const gtrid_t *gtrid, const char *label,
                        const errinfo_t *reason)
{
    rollback_t *rollback = s_find (self, gtrid);
    if (!rollback)
        rollback = s_add (self, time_ms, gtrid);
    s_explain (self, rollback, label, reason, s_weight (reason));
}

void activity_explain (activity_t *self, const gtrid_t *gtrid, const char *label, const errinfo_t *reason,
                       bool is_copy)
{
    rollback_t *rollback = s_find (self, gtrid);
    if (!rollback)
        return;

    uint64_t weight = s_weight (reason);
    if (weight != REASON_ABSENT && strcmp (reason->text, ACTIVITY_BY_APPLICATION) != 0)
        weight = REASON_OF_PROGRAM;
    if (is_copy)
        rollback->is_counted_failure = true;
    s_explain (self, rollback, label, reason, weight);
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

static answer_step_t s_answer_step (const step_t *step)
{
    return (answer_step_t){.time_ms = step->time_ms,
                           .logged = step->logged,
                           .unlogged = step->unlogged,
                           .rollbacks = step->rollbacks,
                           .latency_sum_ms = step->latency.sum_ms,
                           .latencies = {step->latency.counts, LATENCIES + 1}};
}

static answer_rollback_t s_answer_rollback (const rollback_t *rollback, readable_t readable, region_t *region)
{
    const errinfo_t *reason = &rollback->reason;
    char described[TEXT_MAX + 1];
    const char *text =
        readable_has (readable, reason->rm) ? reason->text : error_without_values (reason, described);
    return (answer_rollback_t){.gtrid = region_gtrid (region, &rollback->gtrid),
                               .time_ms = rollback->time_ms,
                               .label = rollback->label,
                               .reason = region_text (region, text),
                               .rm = reason->rm,
                               .sqlstate = reason->sqlstate,
                               .weight = rollback->weight};
}

json_t *activity_answer (const activity_t *self, uint64_t now_ms, readable_t readable)
{
    region_t region = {0};
    answer_activity_t answer = {.ok = true, .since_ms = self->since_ms, .dropped_ms = self->dropped_ms};

    for (uint32_t i = 0; i < ACTIVITY_STEPS; i++)
        if (s_is_recent (self->steps[i].time_ms, now_ms))
            answer_step_list_add (&answer.steps, s_answer_step (&self->steps[i]), &region);

    for (uint32_t i = 0; i < ACTIVITY_ROLLBACKS; i++)
        if (s_is_recent (self->rollbacks[i].time_ms, now_ms))
            answer_rollback_list_add (&answer.rollbacks,
                                      s_answer_rollback (&self->rollbacks[i], readable, &region), &region);

    json_t *json = fields_write (answer_activity_fields(), &answer);
    region_clear (&region);
    return json;
}
