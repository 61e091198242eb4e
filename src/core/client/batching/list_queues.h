/* SPDX-License-Identifier: Apache-2.0 */
/*
 * list_queues.h - decides which one-shot commits share a batch, and when it starts.  limits.h has the words.
 *
 * Each queue has one lane.  A commit that finds it free starts at once.  The others wait, and form the next
 * batch.  A batch keeps the lane at least until it has all its locks, so batches do not deadlock each other.
 */
#ifndef CORE_CLIENT_BATCHING_LIST_QUEUES_H
#define CORE_CLIENT_BATCHING_LIST_QUEUES_H

#include "base/list.h"
#include "core/client/batching/limits.h"
#include "core/client/events.h"
#include "core/client/tables/statement_set.h"

enum {
    BATCH_STATEMENTS = 256, /* only a batch of one commit can exceed these two */
    BATCH_BYTES = 64 << 10,
    BATCH_SLOW_MS = 3 /* after this time, the next batch need not wait for the commit */
};

/* The options in which the commits of a batch must agree. */
typedef struct batch_options {
    uint32_t timeout_ms, grace_ms;
    uint32_t flags; /* of the COMMIT */
    uint8_t isolation, mode;
    bool read_only;
    gtrid_t parent; /* A nested commit must not wait in a batch that an agent holds back for its parent. */
    char label[LABEL_MAX + 1];
} batch_options_t;

/* A commit that can wait in a queue. */
typedef struct batch_call {
    batch_options_t options;
    statement_set_t *set; /* borrowed */
    uint64_t deadline_ms;
    bool is_alone; /* the commit waits for the lane, but shares no batch */

    list_t link;
    struct queue *queue; /* NULL unless it waits */
} batch_call_t;

/* A batch's right to run. */
typedef struct lane {
    struct queue *queue; /* NULL: the batch has freed the lane, or has lost it */
} lane_t;

typedef struct list_queues {
    list_t all;
    uint32_t n_expected;  /* callers that have got their answers, and have not called again */
    uint64_t expected_ms; /* until when they are expected */
} list_queues_t;

void list_queues_init (list_queues_t *self);
void list_queues_fini (list_queues_t *self);

/* Queues a commit, whose statements must already be grouped by database.  False: there is no memory. */
bool list_queues_add (list_queues_t *self, batch_call_t *call, uint64_t now_ms);

/* Removes a commit from its queue, if it waits in one. */
void list_queues_remove (batch_call_t *call);

/* Returns the first commit of a batch that is due, or NULL.  That commit stays in its queue until
 * list_queues_gather or list_queues_remove takes it out. */
batch_call_t *list_queues_due (list_queues_t *self, uint64_t now_ms);

/* Forms the batch of that commit, and gives it the lane.  Returns its size. */
int list_queues_gather (batch_call_t *first, lane_t *lane, uint64_t now_ms, batch_call_t *batch[BATCH_CALLS]);

/* True if a batch that has all its locks should free the lane before its commit. */
bool list_queues_may_overlap (const lane_t *lane, bool is_alone, uint64_t now_ms);

/* Frees the lane, if the batch still has it. */
void list_queues_free_lane (lane_t *lane, uint64_t now_ms);

/* A batch has committed, and has answered n callers. */
void list_queues_expect (list_queues_t *self, uint32_t n, uint64_t now_ms);

/* Returns when the next batch is due, or NEVER_MS. */
uint64_t list_queues_next_ms (const list_queues_t *self);

#endif
