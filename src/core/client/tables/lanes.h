/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lanes.h - decides which commits share a batch, and when it starts.
 *
 * Commits of one kind wait in one lane, and its batches take turns.  A commit that finds the turn free starts
 * at once.  The others wait, and form the next batch.  A batch keeps the turn at least until it has all its
 * locks, so batches do not deadlock each other.
 *
 * The callers of a batch often call again at once.  So the next batch waits a moment for them.  Otherwise
 * they would split into two batches that take turns.
 *
 * A batch that keeps the turn for long waits for a lock or a server.  The lock may belong to the thread of a
 * waiting commit, which no deadlock detector can see.  So such a batch loses the turn.
 *
 * The idea is that of `Batch` in bbolt.
 */
#ifndef CORE_CLIENT_TABLES_LANES_H
#define CORE_CLIENT_TABLES_LANES_H

#include "base/list.h"
#include "core/client/events.h"
#include "core/client/tables/statement_set.h"

enum {
    BATCH_CALLS = 32, /* the limits of a batch; only a batch of one commit can be larger */
    BATCH_STATEMENTS = 256,
    BATCH_BYTES = 64 << 10,
    BATCH_LINGER_MS = 2, /* a batch waits at most so long for the callers of the previous one */
    BATCH_SLOW_MS = 3,   /* after this time, the next batch need not wait for the commit */
    BATCH_PATIENCE_MS = 50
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

/* A commit that can wait in a lane. */
typedef struct batch_call {
    batch_options_t options;
    statement_set_t *set; /* borrowed */
    uint64_t deadline_ms;
    bool is_alone; /* the commit waits for its turn, but shares no batch */

    list_t link;
    struct lane *lane; /* NULL unless it waits */
} batch_call_t;

/* A batch's right to run. */
typedef struct turn {
    struct lane *lane; /* NULL: the batch has passed the turn on, or has lost it */
} turn_t;

typedef struct lanes {
    list_t all;
    uint32_t n_expected;  /* callers that have got their answers, and have not called again */
    uint64_t expected_ms; /* until when they are expected */
} lanes_t;

void lanes_init (lanes_t *self);
void lanes_fini (lanes_t *self);

/* Lets a commit wait.  Its set must be grouped.  False: there is no memory. */
bool lanes_add (lanes_t *self, batch_call_t *call, uint64_t now_ms);

/* Removes a commit from its lane, if it waits in one. */
void lanes_remove (batch_call_t *call);

/* Returns the first commit of a batch that is due, or NULL.  It waits until lanes_gather or lanes_remove. */
batch_call_t *lanes_due (lanes_t *self, uint64_t now_ms);

/* Forms the batch of that commit, and gives it the turn.  Returns its size. */
int lanes_gather (batch_call_t *first, turn_t *turn, uint64_t now_ms, batch_call_t *batch[BATCH_CALLS]);

/* True if a batch that has all its locks should pass the turn on before its commit. */
bool lanes_may_overlap (const turn_t *turn, bool is_alone, uint64_t now_ms);

/* Passes the turn on, if the batch still has it. */
void lanes_pass (turn_t *turn, uint64_t now_ms);

/* A batch has committed, and has answered n callers. */
void lanes_expect (lanes_t *self, uint32_t n, uint64_t now_ms);

/* Returns when the next batch is due, or NEVER_MS. */
uint64_t lanes_next_ms (const lanes_t *self);

#endif
