/* SPDX-License-Identifier: Apache-2.0 */
/* survey_activity.c - puts together the commits and rollbacks that the daemons have seen
 * (daemon/activity.h). */
#include "config.h"

#include "admin/survey.h"

#include <stdlib.h>
#include <string.h>

#include "base/activity_limits.h"
#include "os/system.h"

FIELDS_DEFINE (survey_step, SURVEY_STEP)
FIELDS_DEFINE (survey_steps, SURVEY_STEPS)
FIELDS_DEFINE (survey_rollback, SURVEY_ROLLBACK)
FIELDS_DEFINE (survey_activity, SURVEY_ACTIVITY)

typedef struct step {
    uint64_t logged;         /* the most that a replica has counted, because all count the same records */
    uint64_t unlogged;       /* the sum, because only one agent sees each of these commits */
    uint64_t rollbacks;      /* the number of different transactions in the daemons' lists */
    uint64_t most_rollbacks; /* the most that one daemon has counted */
    latency_t latency;
} step_t;

typedef struct merged {
    region_t *region;
    uint64_t begin_ms;                /* of the first step */
    uint64_t since_ms;                /* the earliest time that a replica knows about */
    uint64_t dropped_ms;              /* up to this time, the lists of rollbacks are not complete */
    answer_rollback_list_t rollbacks; /* one for each transaction */
    step_t steps[ACTIVITY_STEPS];
} merged_t;

static uint64_t s_max (uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* --- merging the answers --------------------------------------------------------------------- */

/* Returns NULL for a time outside of the last ten minutes. */
static step_t *s_step_at (merged_t *self, uint64_t time_ms)
{
    if (time_ms < self->begin_ms)
        return NULL;

    uint64_t index = (time_ms - self->begin_ms) / ACTIVITY_STEP_MS;
    return index < ACTIVITY_STEPS ? &self->steps[index] : NULL;
}

static void s_add_step (merged_t *self, const answer_step_t *counted)
{
    step_t *step = s_step_at (self, counted->time_ms);
    if (!step)
        return;

    step->logged = s_max (step->logged, counted->logged);
    step->unlogged += counted->unlogged;
    step->most_rollbacks = s_max (step->most_rollbacks, counted->rollbacks);
    step->latency.sum_ms += counted->latency_sum_ms;
    for (size_t i = 0; i <= LATENCIES && i < counted->latencies.n; i++)
        step->latency.counts[i] += counted->latencies.items[i];
}

static answer_rollback_t *s_find_rollback (merged_t *self, const char *gtrid)
{
    for (size_t i = 0; i < self->rollbacks.n; i++)
        if (strcmp (self->rollbacks.items[i].gtrid, gtrid) == 0)
            return &self->rollbacks.items[i];
    return NULL;
}

/* Of two reports of one rollback, the one with the weightier reason stays, or else the earlier one. */
static void s_add_rollback (merged_t *self, const answer_rollback_t *report)
{
    answer_rollback_t *known = s_find_rollback (self, report->gtrid);
    if (!known) {
        answer_rollback_list_add (&self->rollbacks, *report, self->region);
        return;
    }

    const char *label = *known->label ? known->label : report->label;
    bool is_earlier = report->time_ms < known->time_ms;
    uint64_t first_ms = is_earlier ? report->time_ms : known->time_ms;
    if (report->weight > known->weight || (report->weight == known->weight && is_earlier))
        *known = *report;
    known->label = label;
    known->time_ms = first_ms;
}

/* answer is NULL if the daemon has given no valid one. */
static void s_add_answer (merged_t *self, const answer_activity_t *answer, bool is_replica)
{
    if (!answer)
        return;

    if (is_replica && answer->since_ms < self->since_ms)
        self->since_ms = answer->since_ms;
    self->dropped_ms = s_max (self->dropped_ms, answer->dropped_ms);

    for (size_t i = 0; i < answer->steps.n; i++)
        s_add_step (self, &answer->steps.items[i]);
    for (size_t i = 0; i < answer->rollbacks.n; i++)
        s_add_rollback (self, &answer->rollbacks.items[i]);
}

/* --- the report ------------------------------------------------------------------------------ */

static int s_newest_first (const void *a, const void *b)
{
    const answer_rollback_t *x = a, *y = b;
    return (x->time_ms < y->time_ms) - (x->time_ms > y->time_ms);
}

static void s_count_rollbacks (merged_t *self)
{
    for (size_t i = 0; i < self->rollbacks.n; i++) {
        step_t *step = s_step_at (self, self->rollbacks.items[i].time_ms);
        if (step)
            step->rollbacks++;
    }
}

static survey_rollback_list_t s_newest_rollbacks (merged_t *self)
{
    if (self->rollbacks.n > 0)
        qsort (self->rollbacks.items, self->rollbacks.n, sizeof *self->rollbacks.items, s_newest_first);

    survey_rollback_list_t list = {0};
    for (size_t i = 0; i < self->rollbacks.n && i < ACTIVITY_ROLLBACKS; i++) {
        const answer_rollback_t *report = &self->rollbacks.items[i];
        survey_rollback_t rollback = {.gtrid = report->gtrid,
                                      .time_ms = report->time_ms,
                                      .label = report->label,
                                      .reason = report->reason,
                                      .rm = report->rm,
                                      .sqlstate = report->sqlstate,
                                      .has_cause = report->weight >= REASON_WITH_CAUSE,
                                      .client = ""};
        survey_rollback_list_add (&list, rollback, self->region);
    }
    return list;
}

static survey_step_t s_report_step (const merged_t *self, const step_t *step, uint64_t time_ms)
{
    bool are_lists_complete = time_ms > self->dropped_ms;
    return (survey_step_t){.time_ms = time_ms,
                           .commits = step->logged + step->unlogged,
                           .rollbacks = are_lists_complete ? step->rollbacks
                                                           : s_max (step->rollbacks, step->most_rollbacks),
                           .latency_sum_ms = step->latency.sum_ms,
                           .latencies = {step->latency.counts, LATENCIES + 1}};
}

static survey_steps_t s_report_steps (const merged_t *self, uint64_t now_ms)
{
    uint64_t *bounds = region_alloc (self->region, LATENCIES, sizeof *bounds);
    for (size_t i = 0; i < LATENCIES; i++)
        bounds[i] = latency_bounds_ms[i];

    survey_steps_t report = {
        .now_ms = now_ms, .step_ms = ACTIVITY_STEP_MS, .latency_bounds_ms = {bounds, LATENCIES}};
    for (uint64_t i = 0; i < ACTIVITY_STEPS; i++) {
        uint64_t time_ms = self->begin_ms + i * ACTIVITY_STEP_MS;
        if (time_ms + ACTIVITY_STEP_MS > self->since_ms)
            survey_step_list_add (&report.steps, s_report_step (self, &self->steps[i], time_ms),
                                  self->region);
    }
    return report;
}

/* Returns the daemons that are known to answer, so that no time is lost with the others.  The first
 * *n_replicas of them are replicas. */
static field_texts_t s_endpoints (const survey_t *self, const cluster_t *cluster, size_t *n_replicas)
{
    field_texts_t endpoints = {0};
    for (size_t i = 0; self->replicas.n > 1 && i < self->replicas.n; i++)
        if (self->replicas.items[i].reply == REPLY_VALID)
            field_texts_add (&endpoints, self->replicas.items[i].endpoint, self->region);
    *n_replicas = endpoints.n;

    for (size_t i = 0; self->coordinator && i < self->coordinator->agents.n; i++) {
        const status_known_agent_t *agent = &self->coordinator->agents.items[i];
        if (*agent->endpoint && !agent->silent_ms && !cluster_is_silent (cluster, agent->endpoint))
            field_texts_add (&endpoints, agent->endpoint, self->region);
    }
    return endpoints;
}

survey_activity_t survey_ask_activity (const survey_t *self, const cluster_t *cluster)
{
    size_t n_replicas;
    field_texts_t endpoints = s_endpoints (self, cluster, &n_replicas);
    const admin_reply_t *replies =
        admin_ask_all_for (cluster->viewer, endpoints, admin_request ("activity"), answer_activity_fields(),
                           cluster_others_ms (cluster), self->region);

    /* A single replica need not advertise an endpoint. */
    errinfo_t error;
    const answer_activity_t *single = NULL;
    if (n_replicas == 0)
        single = cluster_ask (cluster, "activity", NULL, answer_activity_fields(), &error);

    uint64_t now_ms = clock_wall_ms();
    merged_t *merged = region_alloc (self->region, 1, sizeof *merged);
    merged->region = self->region;
    merged->begin_ms = (now_ms / ACTIVITY_STEP_MS - ACTIVITY_STEPS + 1) * ACTIVITY_STEP_MS;
    merged->since_ms = now_ms + ACTIVITY_STEP_MS;

    s_add_answer (merged, single, true);
    for (size_t i = 0; i < endpoints.n; i++) {
        s_add_answer (merged, replies[i].answer, i < n_replicas);
        if (i >= n_replicas && replies[i].kind == REPLY_NONE)
            cluster_note_silence (cluster, endpoints.items[i]);
    }
    s_count_rollbacks (merged);

    return (survey_activity_t){.rollbacks = s_newest_rollbacks (merged),
                               .activity = s_report_steps (merged, now_ms)};
}
