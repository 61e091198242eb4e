/* SPDX-License-Identifier: Apache-2.0 */
/*
 * statements.h - the statements of one open branch.
 *
 * Statements run once, in the order of their arrival.  A statement keeps its
 * answer until its sender has acknowledged it, so that a repeated request is
 * answered and not run twice.  If its result was dropped, the answer is an error.
 */
#ifndef CORE_AGENT_OPEN_STATEMENTS_H
#define CORE_AGENT_OPEN_STATEMENTS_H

#include "base/list.h"
#include "core/agent/context.h"

typedef enum statement_state { STATEMENT_QUEUED, STATEMENT_RUNNING, STATEMENT_DONE } statement_state_t;

typedef struct branch_statement {
    list_t link;
    uint8_t state; /* statement_state_t */
    uint64_t route;
    uint32_t seq;
    uint8_t isolation;
    bool read_only;
    bool keeps_order;
    uint8_t snapshot; /* snapshot_step_t */
    basis_t basis;    /* SNAPSHOT_RESERVE: on which the agent has admitted it */
    bool last;        /* the branch is prepared with this statement, and its vote travels with the answer */
    blob_t *body;     /* the statement, and then its result */
    /* The answer: */
    errinfo_t *error; /* NULL: the statement has succeeded */
    bool is_dropped;  /* the statement has succeeded, but its result is no longer kept */
    uint8_t vote;     /* vote_t */
    uint64_t lock;    /* of the vote */
} branch_statement_t;

typedef struct statements {
    list_t list;
    uint32_t seq; /* of the latest statement */
} statements_t;

void statements_init (statements_t *self);
void statements_fini (statements_t *self);

/* Returns the statement that this EXEC repeats, or NULL. */
branch_statement_t *statements_find (const statements_t *self, const msg_t *exec);

/* Returns the first statement in this state, or NULL. */
branch_statement_t *statements_first (const statements_t *self, statement_state_t state);

/* Frees the answers that this EXEC acknowledges. */
void statements_acknowledge (statements_t *self, const msg_t *exec);

/* True if this EXEC has the next statement. */
bool statements_is_next (const statements_t *self, const msg_t *exec);

/* Queues the statement of such an EXEC.  NULL: max statements are kept already. */
branch_statement_t *statements_add (statements_t *self, const msg_t *exec, bool last, uint32_t max);

/* Stores the answer, with a reference to result and a copy of error.  Either may be NULL. */
void statement_finish (branch_statement_t *self, blob_t *result, const errinfo_t *error);

/* Frees the result of a finished statement, or of all of them. */
void statement_drop_result (branch_statement_t *self);
void statements_drop_results (statements_t *self);

#endif
