/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stopwatch.h - where the time of a transaction goes.
 *
 * The library sees when its own branches vote, and when the decision arrives.  For the branches of agents it
 * sees only the request and the answer, so the daemons report their durations.  The rest of the commit counts
 * as the decision, which includes all waits for a leader.  No protocol depends on these times.
 */
#ifndef CORE_CLIENT_TABLES_STOPWATCH_H
#define CORE_CLIENT_TABLES_STOPWATCH_H

#include <stdint.h>

#include "base/id.h"

/* A branch is named by its token.  A time of 0 has not come yet.  All zeros are a new stopwatch. */
typedef struct stopwatch {
    uint64_t waiting_ms; /* the sum of the waits before the branches could begin */

    uint64_t requested_ms; /* when the application has asked for the commit */
    uint64_t voted_ms;     /* when the library's own branches had voted */
    uint64_t decided_ms;   /* when the library has learnt how to end them */
    uint64_t ended_ms;
    uint64_t own_voter, last_to_end;

    bool needs_report, has_report; /* of a daemon, because an agent has to vote */
    uint32_t reported_prepare_ms, reported_commit_ms;
    uint64_t reported_voter;
} stopwatch_t;

/* As txc_timings_t. */
typedef struct timings {
    uint32_t waiting_ms;
    bool has_phases;
    uint32_t prepare_ms, decision_ms, commit_ms;
    char slowest_rm[RM_NAME_MAX + 1];
} timings_t;

/* Takes the durations of an OUTCOME, a DECISION or a BRANCH_ENDED. */
void stopwatch_report (stopwatch_t *self, uint32_t prepare_ms, uint64_t last_voter, uint32_t commit_ms);

/* Notes that the outcome is known.  The first call counts. */
void stopwatch_decide (stopwatch_t *self, uint64_t now_ms);

/* Fills in all but slowest_rm, and returns the token of the slowest branch, or 0. */
uint64_t stopwatch_read (const stopwatch_t *self, uint64_t now_ms, timings_t *timings);

#endif
