/* SPDX-License-Identifier: Apache-2.0 */
/* survey_activity.c - puts together the commits and rollbacks that the daemons have seen
 * (daemon/activity.h). */
#include "config.h"

#include "admin/survey.h"

#include <stdlib.h>

#include "base/mem.h"
#include "core/coordinator/replica.h"
#include "base/activity_limits.h"
#include "os/system.h"
#include "admin/admin.h"

typedef struct s_step {
    long long logged;         /* the most that a replica has counted, because all count the same records */
    long long unlogged;       /* the sum, because only one agent sees each of these commits */
    long long rollbacks;      /* the number of different transactions in the daemons' lists */
    long long most_rollbacks; /* the most that one daemon has counted */
    long long latency_sum_ms, latencies[LATENCIES + 1];
} s_step_t;

typedef struct s_merged {
    long long begin_ms;   /* of the first step */
    long long since_ms;   /* the earliest time that a replica knows about */
    long long dropped_ms; /* up to this time, the lists of rollbacks are not complete */
    json_t *rollbacks;    /* by gtrid */
    s_step_t steps[ACTIVITY_STEPS];
} s_merged_t;

static long long s_max (long long a, long long b)
{
    return a > b ? a : b;
}

/* Returns the step of the object's "time_ms", or NULL. */
static s_step_t *s_step_of (s_merged_t *self, const json_t *object)
{
    long long after_ms = admin_int (object, "time_ms") - self->begin_ms;
    if (after_ms < 0 || after_ms / ACTIVITY_STEP_MS >= ACTIVITY_STEPS)
        return NULL;
    return &self->steps[after_ms / ACTIVITY_STEP_MS];
}

static void s_add_step (s_merged_t *self, const json_t *counted)
{
    s_step_t *step = s_step_of (self, counted);
    if (!step)
        return;
    step->logged = s_max (step->logged, admin_int (counted, "logged"));
    step->unlogged += admin_int (counted, "unlogged");
    step->most_rollbacks = s_max (step->most_rollbacks, admin_int (counted, "rollbacks"));
    step->latency_sum_ms += admin_int (counted, "latency_sum_ms");
    for (size_t i = 0; i <= LATENCIES; i++)
        step->latencies[i] += json_integer_value (json_array_get (admin_list (counted, "latencies"), i));
}

/* Of two reports of one rollback, the one with the weightier reason stays, or else the earlier one. */
static void s_add_rollback (s_merged_t *self, json_t *report)
{
    const char *gtrid = admin_text (report, "gtrid");
    json_t *known = json_object_get (self->rollbacks, gtrid);
    long long heavier = admin_int (report, "weight") - admin_int (known, "weight");
    bool is_earlier = admin_int (report, "time_ms") < admin_int (known, "time_ms");
    bool is_better = !known || heavier > 0 || (heavier == 0 && is_earlier);
    json_t *kept = is_better ? report : known, *other = is_better ? known : report;
    if (*admin_text (other, "label"))
        json_object_set (kept, "label", json_object_get (other, "label"));
    if (is_better)
        json_object_set (self->rollbacks, gtrid, report);
}

static void s_add_answer (s_merged_t *self, const json_t *answer, bool is_replica)
{
    size_t index;
    json_t *one;
    if (is_replica && json_is_object (answer) && admin_int (answer, "since_ms") < self->since_ms)
        self->since_ms = admin_int (answer, "since_ms");
    self->dropped_ms = s_max (self->dropped_ms, admin_int (answer, "dropped_ms"));
    json_array_foreach (admin_list (answer, "steps"), index, one)
    {
        s_add_step (self, one);
    }
    json_array_foreach (admin_list (answer, "rollbacks"), index, one)
    {
        s_add_rollback (self, one);
    }
}

static int s_newest_first (const void *a, const void *b)
{
    long long x = admin_int (*(json_t *const *) a, "time_ms"),
              y = admin_int (*(json_t *const *) b, "time_ms");
    return (x < y) - (x > y);
}

/* Counts the rollbacks in their steps, and returns the newest ones. */
static json_t *s_take_rollbacks (s_merged_t *self)
{
    size_t n = 0;
    const char *gtrid;
    json_t *one, *list = json_array();
    json_t **sorted = mem_alloc ((json_object_size (self->rollbacks) + 1) * sizeof *sorted);
    json_object_foreach (self->rollbacks, gtrid, one)
    {
        s_step_t *step = s_step_of (self, one);
        if (step)
            step->rollbacks++;
        json_object_del (one, "weight");
        sorted[n++] = one;
    }
    qsort (sorted, n, sizeof *sorted, s_newest_first);
    for (size_t i = 0; i < n && i < ACTIVITY_ROLLBACKS; i++)
        json_array_append (list, sorted[i]);
    free (sorted);
    return list;
}

static json_t *s_step_json (const s_merged_t *self, const s_step_t *step, long long time_ms)
{
    json_t *counts = json_array();
    for (size_t i = 0; i <= LATENCIES; i++)
        json_array_append_new (counts, json_integer (step->latencies[i]));
    long long rollbacks =
        time_ms > self->dropped_ms ? step->rollbacks : s_max (step->rollbacks, step->most_rollbacks);
    return json_pack ("{s:I, s:I, s:I, s:I, s:o}", "time_ms", time_ms, "commits",
                      step->logged + step->unlogged, "rollbacks", rollbacks, "latency_sum_ms",
                      step->latency_sum_ms, "latencies", counts);
}

static json_t *s_activity (const s_merged_t *self, long long now_ms)
{
    json_t *steps = json_array(), *bounds = json_array();
    for (long long i = 0; i < ACTIVITY_STEPS; i++) {
        long long time_ms = self->begin_ms + i * ACTIVITY_STEP_MS;
        if (time_ms + ACTIVITY_STEP_MS > self->since_ms)
            json_array_append_new (steps, s_step_json (self, &self->steps[i], time_ms));
    }
    for (size_t i = 0; i < LATENCIES; i++)
        json_array_append_new (bounds, json_integer (latency_bounds_ms[i]));
    return json_pack ("{s:I, s:i, s:o, s:o}", "now_ms", now_ms, "step_ms", ACTIVITY_STEP_MS,
                      "latency_bounds_ms", bounds, "steps", steps);
}

/* Returns the daemons that are known to answer, the replicas first, so that no time is lost with the others.
 */
static json_t *s_daemons (const survey_t *self, size_t *n_replicas)
{
    json_t *daemons = json_array();
    for (size_t i = 0; self->replicas.n > 1 && i < self->replicas.n; i++)
        if (self->replicas.items[i].reply == REPLY_STATUS)
            json_array_append_new (daemons,
                                   json_pack ("{s:s}", "endpoint", self->replicas.items[i].endpoint));
    *n_replicas = json_array_size (daemons);
    for (size_t i = 0; self->coordinator && i < self->coordinator->agents.n; i++) {
        const status_known_agent_t *agent = &self->coordinator->agents.items[i];
        if (*agent->endpoint && !agent->silent_ms)
            json_array_append_new (daemons, json_pack ("{s:s}", "endpoint", agent->endpoint));
    }
    return daemons;
}

void survey_add_activity (const survey_t *self, const cluster_t *cluster, json_t *answer)
{
    size_t index, n_replicas;
    json_t *request = json_pack ("{s:s}", "command", "activity"), *daemons = s_daemons (self, &n_replicas);
    json_t *answers = admin_ask_all (daemons, request, cluster_others_ms (cluster)), *one;
    errinfo_t error; /* A single replica need not advertise an endpoint. */
    json_t *only = n_replicas == 0 ? cluster_ask (cluster, "activity", NULL, &error) : NULL;

    long long now_ms = (long long) clock_wall_ms();
    s_merged_t *merged = mem_calloc (1, sizeof *merged);
    merged->begin_ms = (now_ms / ACTIVITY_STEP_MS - ACTIVITY_STEPS + 1) * ACTIVITY_STEP_MS;
    merged->since_ms = now_ms + ACTIVITY_STEP_MS;
    merged->rollbacks = json_object();
    s_add_answer (merged, only, true);
    json_array_foreach (answers, index, one)
    {
        s_add_answer (merged, one, index < n_replicas);
    }
    json_object_set_new (answer, "rollbacks", s_take_rollbacks (merged));
    json_object_set_new (answer, "activity", s_activity (merged, now_ms));
    json_decref (merged->rollbacks);
    free (merged);
    json_decref (only);
    json_decref (answers);
    json_decref (daemons);
    json_decref (request);
}
