/* SPDX-License-Identifier: Apache-2.0 */
/*
 * operator.h - the commands with which an operator changes the leader's state.
 */
#ifndef CORE_COORDINATOR_HANDLERS_OPERATOR_H
#define CORE_COORDINATOR_HANDLERS_OPERATOR_H

#include "core/coordinator/leadership.h"

/* An operator's decision about a transaction. */
typedef struct resolution {
    gtrid_t gtrid;
    uint8_t vote;                 /* VOTE_YES: commit, VOTE_NO: roll back */
    bool if_undecided;            /* see event_t */
    const char *text;             /* names the operator, or is NULL */
    uint64_t route;               /* for the answer */
    const branch_ref_t *branches; /* see EVENT_RESOLVE */
    uint32_t n_branches;
} resolution_t;

/* Records the decision if that is safe, and answers with OUTCOME in any case. */
void operator_resolve (leadership_t *self, const resolution_t *request);

/* See EVENT_ACCEPT_LOG. */
int operator_accept_log (leadership_t *self);

/* See EVENT_ACKNOWLEDGE. */
int operator_acknowledge (leadership_t *self, uint64_t number);

/* See EVENT_AGENT_FORGET. */
int operator_forget_agent (leadership_t *self, const char *name);

/* See EVENT_LOCK_BREAK. */
int operator_break_lock (leadership_t *self, const char *lock);

#endif
