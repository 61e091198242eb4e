/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tuner.h - chooses the number of lanes of a queue.
 *
 * Few lanes make large batches, which save commits, and do not compete for rows.  Many lanes let functions
 * wait for their databases at the same time.  The best number depends on the functions, the rows, the network
 * and the processors, so the tuner measures it: now and then it tries twice or half as many lanes for a short
 * window, and keeps the better number.  The measure is Kleinrock's power, throughput divided by latency.  It
 * tells the better number both when the callers are a fixed set, and when calls arrive at a fixed rate.
 *
 * Batches that deadlock or wait for each other need no rule of their own, because they lower the measure.
 *
 * The packages for Go and Node.js have the same rules.  tests/lib/batch_policy.py compares them.
 */
#ifndef CORE_CLIENT_BATCHING_TUNER_H
#define CORE_CLIENT_BATCHING_TUNER_H

#include <stdint.h>

typedef struct tuner {
    uint32_t lanes;      /* in force */
    uint32_t best_lanes; /* differs from `lanes` during a trial */
    double best_power;
    bool goes_up;         /* the direction of the present or the next trial */
    uint64_t rest_end_ms; /* no trial begins earlier */

    struct {
        uint64_t busy_ms; /* the time in which any call was present */
        uint64_t call_ms; /* the sum of the times for which each call was present */
        uint64_t answers;
        uint32_t peak; /* the most calls that were present at once */
    } window;
} tuner_t;

void tuner_init (tuner_t *self);

/* So many calls have been present for this time. */
void tuner_note_time (tuner_t *self, uint32_t n_present, uint64_t elapsed_ms);

/* So many calls have got their answers, or a transaction of their own.  This can change the lanes. */
void tuner_note_answers (tuner_t *self, uint32_t n_answers, uint64_t now_ms);

#endif
