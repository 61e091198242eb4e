/* SPDX-License-Identifier: Apache-2.0 */
/*
 * last.h - the last resource ("last agent" in the literature): one branch whose resource
 * manager cannot prepare.  This is the coordinator's side.
 *
 * The commit of the last resource decides the transaction.  So it is asked only
 * after all other branches have voted, and after an Intent record has been
 * applied.  From then on, only its answer can lead to an Abort.  The answer is
 * final: the branch commits a marker together with its work, or its agent
 * writes a marker "refused" with the same key.  Each new leader asks until it
 * gets an answer.
 */
#ifndef CORE_COORDINATOR_PROTOCOLS_LAST_H
#define CORE_COORDINATOR_PROTOCOLS_LAST_H

#include "core/coordinator/leadership.h"
#include "core/coordinator/tables/transaction.h"

/* Asks the last resource if only its vote is missing.  Aborts if there are two last resources.  True if it
 * did something. */
bool last_resource_try (leadership_t *self, gtx_t *gtx);

/* Asks the last resource, now that its Intent record is applied.  If the record is void, rolls back
 * instead. */
void last_intent_applied (leadership_t *self, const rec_t *record, bool valid);

/* A new leader asks every last resource that an earlier leader may have asked. */
void last_resume_all (leadership_t *self);

/* Handles the VOTE of a last resource that was asked. */
void last_vote (leadership_t *self, gtx_t *gtx, const msg_t *message);

/* The standbys of the last resource have its commit. */
void last_replicated (leadership_t *self, gtx_t *gtx);

/* Takes an operator's statement of the outcome, for a last resource that will never answer. */
void last_resolve (leadership_t *self, gtx_t *gtx, bool committed);

#endif
