/* SPDX-License-Identifier: Apache-2.0 */
/*
 * phase2.h - proposes the decision, and carries it out when it is applied.
 *
 *     commit     COMMIT_LOGGING -> COMMITTING -> ENDING -> GONE
 *     rollback   [ABORT_LOGGING ->] ABORTING -> [TOLD ->] GONE
 *
 * The library ends the enlisted branches on its own connections.  Their agents are asked only if the library
 * could not end a branch, or stays silent.
 *
 * A transaction is freed when it reaches GONE.  So the caller must not use gtx after passing it to a
 * function of this file, except for phase2_take_enlisted and the two phase2_propose functions.
 */
#ifndef CORE_COORDINATOR_PROTOCOLS_PHASE2_H
#define CORE_COORDINATOR_PROTOCOLS_PHASE2_H

#include "core/coordinator/leadership.h"
#include "core/coordinator/tables/transaction.h"

/* Makes the order for the branch's agent due at once, because the library no longer has this enlisted
 * branch. */
void phase2_leave_to_agent (gtx_branch_t *branch);

/* Updates which branches the library still has, from the list of a repeated request. */
void phase2_take_enlisted (gtx_t *gtx, const branch_ref_t *refs, uint32_t count);

/* Sends what is due in phase 2.  This can free gtx if a rollback has no branch left to tell. */
void phase2_go_on (leadership_t *self, gtx_t *gtx);

/* The transaction can never commit: orders the branches to roll back.  The client's answer normally waits
 * for the reports of the branches that have voted yes. */
void phase2_rolled_back (leadership_t *self, gtx_t *gtx);

/* The participants of the transaction decide, and the log no longer accepts a record of it.  Answers this to
 * the client, and leaves the branches to the participants. */
void phase2_forgotten (leadership_t *self, gtx_t *gtx);

/* The log may have lost the outcome.  Answers "unknown" to the client, and sends nothing to the branches. */
void phase2_unknown (leadership_t *self, gtx_t *gtx);

/* Proposes an Abort record.  The rollback begins when the record is applied. */
void phase2_propose_abort (leadership_t *self, gtx_t *gtx);

/* Proposes an Abort record for a transaction that is not running here.  route: of the waiting client, or
 * 0. */
void phase2_begin_abort (leadership_t *self, const state_session_t *session, const gtrid_t *gtrid,
                         uint32_t n_branches, const branch_ref_t *branches, uint64_t route);

/* Call this before a request with these branches is answered.  "Rolled back" must wait for each prepared one,
 * because somebody may have committed it by hand.  But a rollback can have begun without them, after an
 * agent's inquiry or an operator's command.  Such a rollback is forgotten once it is recorded, so that it can
 * begin again. Until then this returns false, and the request must get no answer. */
bool phase2_admit_request (leadership_t *self, const gtrid_t *gtrid, const branch_ref_t *branches,
                           uint32_t n_branches);

/* An Abort or the close of the session is recorded, but this leader does not know how these branches have
 * ended.  Returns a new transaction for phase2_rolled_back.  NULL: the log has forgotten the session, or
 * there is no room, and then the request is rejected. */
gtx_t *phase2_begin_again (leadership_t *self, const msg_t *request, const branch_ref_t *branches,
                           uint32_t n_branches);

/* Proposes a Commit record, which decides. */
void phase2_propose_commit (leadership_t *self, gtx_t *gtx);

/* Starts phase 2 after a Commit or Abort record.  The first recorded outcome counts, so `outcome` may differ
 * from this record. */
void phase2_outcome_applied (leadership_t *self, const rec_t *record, const outcome_t *outcome);

/* Continues phase 2 of every transaction with a Commit record but no End record. */
void phase2_resume_all (leadership_t *self);

/* Notes that the branch has acknowledged phase 2, or that its heuristic end was recorded. */
void phase2_branch_done (leadership_t *self, gtx_t *gtx, gtx_branch_t *branch);

/* Counts an applied Heuristic record as the acknowledgement of its branch. */
void phase2_heuristic_applied (leadership_t *self, const rec_t *record);

/* Frees the transaction, whose End record was applied. */
void phase2_end_applied (leadership_t *self, const gtrid_t *gtrid);

#endif
