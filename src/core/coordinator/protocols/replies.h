/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replies.h - the messages of a transaction to its application.
 *
 * Only this file sets the `answer` of a transaction, and it checks that the answer is true.
 */
#ifndef CORE_COORDINATOR_PROTOCOLS_REPLIES_H
#define CORE_COORDINATOR_PROTOCOLS_REPLIES_H

#include "core/coordinator/leadership.h"
#include "core/coordinator/tables/transaction.h"

/* Like context_answer, and tells the library whether a snapshot waits for its reports. */
msg_t *replies_answer (leadership_t *self, uint64_t route, const gtrid_t *gtrid, int code,
                       const errinfo_t *error);

/* Answers the waiting client, and keeps the answer for a repeated request. */
void replies_answer_waiting (leadership_t *self, gtx_t *gtx, int code);

/* Tells the waiting client the decision, if there is one.  The outcome follows when phase 2 is over.
 * The caller of commit still waits, but its library now counts the transaction as decided.  So the library
 * can end its enlisted branches, and the session's low-water mark can pass the transaction. */
void replies_tell_decision (leadership_t *self, const gtx_t *gtx);

/* Tells the waiting client that an agent has committed a branch.  The final answer can come much later,
 * because another branch may belong to a slow service (txc_report_t.unapplied). */
void replies_tell_branch_ended (leadership_t *self, const gtx_t *gtx, const gtx_branch_t *branch);

/* The result of the whole transaction, including heuristic ends. */
int replies_result (const leadership_t *self, const gtx_t *gtx, bool commit);

#endif
