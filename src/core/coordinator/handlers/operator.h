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
    bool if_undecided;            /* do nothing if the commit has begun meanwhile */
    const char *text;             /* names the operator, or is NULL */
    uint64_t route;               /* for the answer */
    const branch_ref_t *branches; /* all that the databases show; the committed ones are `marked` */
    uint32_t n_branches;
} resolution_t;

/* Records the decision if that is safe, and answers with OUTCOME in any case. */
void operator_resolve (leadership_t *self, const resolution_t *request);

/* Records that the operator goes on with a log that a database has rejected or questioned.  TXC_ENOTA: no
 * database objects to the log. */
int operator_accept_log (leadership_t *self);

/* Acknowledges the damage up to this number, which is a slot.  TXC_EINVAL: the log has no such slot. */
int operator_acknowledge (leadership_t *self, uint64_t number);

/* Takes its resource managers away from an agent.  TXC_EINVAL: there is no such agent.  TXC_ELOCKED: it may
 * be alive, and still offers them all. */
int operator_forget_agent (leadership_t *self, const char *name);

/* Lets a released lock pass on, although transactions that it has guarded have not ended.  TXC_ENOTA: the
 * lock waits for none.  TXC_EINVAL: the name is not valid. */
int operator_break_lock (leadership_t *self, const char *lock);

#endif
