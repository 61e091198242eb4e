/* SPDX-License-Identifier: Apache-2.0 */
/*
 * batches.h - lets the commits of several callers share one transaction.
 *
 * BEGIN with FLAG_BATCH makes a caller, which is no transaction yet.  It takes one set of the kind
 * SET_AT_COMMIT, and its COMMIT then waits in a queue (batching/list_queues.h).  The states of a caller:
 *
 *   OPEN    It can get its statements.  Any other work leaves it only a rollback.
 *   WAITS   It is in a queue.
 *   RUNS    It is in a batch.
 *   ENDED   It has its outcome.
 *
 * This layer is a user of the ones below it.  For each batch it calls BEGIN, EXEC, COMMIT and FORGET, as a
 * program would, and takes the completions out of the update.  All callers of a batch get its outcome.  But
 * if it is rolled back, each of them WAITS again and runs alone, so that it fails only for its own reasons.
 */
#ifndef CORE_CLIENT_BATCHES_H
#define CORE_CLIENT_BATCHES_H

#include "core/client/batching/limits.h"
#include "core/client/parts.h"

typedef struct batches batches_t;

/* Returns NULL if there is no memory. */
batches_t *batches_new (client_parts_t *parts);
void batches_destroy (batches_t **self_p);

/* Handles an event that makes a caller, which sets *handle, or that names one.  False: it is another event.
 */
bool batches_take_event (batches_t *self, const client_event_t *event, uint64_t *handle);

/* Call this at the end of each step.  It continues the running batches, and starts those that are due. */
void batches_advance (batches_t *self);

uint64_t batches_next_ms (const batches_t *self);

txc_batch_counts_t batches_counts (const batches_t *self);

/* Returns the facts about a caller, or NULL if the handle is none. */
const client_report_t *batches_report (const batches_t *self, uint64_t handle);

#endif
