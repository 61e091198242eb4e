/* SPDX-License-Identifier: Apache-2.0 */
/*
 * heuristic.h - records heuristic ends: branches that an operator or the resource manager ended
 * differently from their transaction.
 *
 * In a database with markers, the marker is the lasting trace of such an end.
 * Otherwise the agent or the resource manager remembers it until the coordinator
 * has recorded it, as in X/Open's specification.  The end is recorded even if
 * the outcome of the transaction is no longer kept, so that operators see it.
 */
#ifndef CORE_COORDINATOR_PROTOCOLS_HEURISTIC_H
#define CORE_COORDINATOR_PROTOCOLS_HEURISTIC_H

#include "core/coordinator/leadership.h"
#include "core/coordinator/tables/transaction.h"

/* The source of a report that a branch has ended heuristically. */
typedef enum witness {
    WITNESS_OPERATOR, /* an operator, whose answer stands until the branch's agent reports */
    WITNESS_AGENT,    /* the branch's agent */
    WITNESS_MARKER    /* the branch's agent, which also knows that the branch has a marker */
} witness_t;

/* Records a heuristic end. */
void heuristic_propose (leadership_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token, heur_t heur,
                        const char *text, witness_t witness);

/* Records a branch's report that it did not end as decided.  Once it is recorded, the report counts as the
 * branch's acknowledgement.  The record needs a recorded outcome, so a presumed abort is recorded first. */
void heuristic_reported (leadership_t *self, const gtx_t *gtx, gtx_branch_t *branch, const msg_t *message);

/* True if the INQUIRY reports an end that differs from the decision, and is not recorded yet.  A decision of
 * NULL counts as a rollback. */
bool heuristic_is_news (const msg_t *inquiry, const decision_t *decision);

/* Takes PHASE2_DONE.  If an operator had answered for the branch, records the agent's report instead. */
void heuristic_seen (leadership_t *self, const msg_t *message);

/* Returns a branch of this undecided transaction that has committed, or NULL. */
const gtx_branch_t *heuristic_unrecorded_commit (const leadership_t *self, const gtx_t *gtx);

/* The opponent cannot commit, but the leader may not abort, because its log could be an older copy.  If a
 * branch has committed, no decision makes the transaction whole.  The client is then told "mixed", and gtx is
 * freed.  Nothing is recorded, so that the marker goes on questioning the log. */
void heuristic_tell_if_torn (leadership_t *self, gtx_t *gtx, const gtx_branch_t *opponent);

#endif
