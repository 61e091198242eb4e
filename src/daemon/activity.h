/* SPDX-License-Identifier: Apache-2.0 */
/*
 * activity.h - the commits and rollbacks that a daemon has seen in the last ten minutes.
 *
 * No daemon sees every transaction: a commit in one database, and most rollbacks,
 * never reach the coordinator.  So each daemon records its own part, and
 * admin/survey_activity.c puts the parts together.
 *
 * Times are times of day in milliseconds.  The memory is of a fixed size.  One
 * thread at a time.
 */
#ifndef DAEMON_ACTIVITY_H
#define DAEMON_ACTIVITY_H

#include <jansson.h>

#include "core/coordinator/replica.h"
#include "base/activity_limits.h"
#include "status/values.h"

typedef struct activity activity_t;

activity_t *activity_new (uint64_t now_ms);
void activity_destroy (activity_t **self_p);

/* Counts a commit.  logged: it is a record of the log, so that every replica counts it, with the same
 * time. */
void activity_commit (activity_t *self, uint64_t time_ms, bool logged);

/* Counts the commits by which the histogram has grown from `before` to `after`. */
void activity_latency (activity_t *self, uint64_t time_ms, const latency_t *before, const latency_t *after);

/* Counts a rollback, unless it is among the kept ones; then it can only add a label or a better reason.
 * reason may be NULL. */
void activity_rollback (activity_t *self, uint64_t time_ms, const gtrid_t *gtrid, const char *label,
                        const errinfo_t *reason);

/* Adds a label and the program's own reason to a rollback, if it is among the kept ones.  is_copy: another
 * daemon has passed the reason on, and has counted the failure. */
void activity_explain (activity_t *self, const gtrid_t *gtrid, const char *label, const errinfo_t *reason,
                       bool is_copy);

/* The counts since the daemon's start. */
typedef struct activity_totals {
    uint64_t unlogged; /* commits that are not in the log */
    uint64_t failures; /* rollbacks whose reason is an outage (error_is_outage) */
} activity_totals_t;

activity_totals_t activity_totals (const activity_t *self);

/* Returns the answer to the command "activity" (answer_activity_t), which the caller owns. */
json_t *activity_answer (const activity_t *self, uint64_t now_ms, readable_t readable);

#endif
