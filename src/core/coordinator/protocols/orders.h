/* SPDX-License-Identifier: Apache-2.0 */
/*
 * orders.h - the messages of a transaction to its agents, and their repetition.
 *
 * The state of the transaction says which message each branch needs.  This file decides nothing.  It
 * advances a branch's `retry` with each message; other files set `retry` to hasten or delay the next one.
 */
#ifndef CORE_COORDINATOR_PROTOCOLS_ORDERS_H
#define CORE_COORDINATOR_PROTOCOLS_ORDERS_H

#include "core/coordinator/leadership.h"
#include "core/coordinator/tables/transaction.h"

/* True if the branch's resource manager cannot prepare, and the protocol allows such a last resource. */
bool orders_is_last_resource (const leadership_t *self, const gtx_t *gtx, const gtx_branch_t *branch);

/* Sends PHASE2_COMMIT or PHASE2_ROLLBACK.  Returns the message, to which more can be added. */
msg_t *orders_end (leadership_t *self, uint64_t route, const gtrid_t *gtrid, const char *rm, uint64_t token,
                   bool commit);

/* Returns the message that a branch needs in this state of the transaction, or MSG_NONE. */
msg_type_t orders_needed_by (const leadership_t *self, const gtx_t *gtx, const gtx_branch_t *branch);

/* Sends the messages that are due, and sets the timer. */
void orders_send_due (leadership_t *self, gtx_t *gtx);

/* Tells the agent to forget the branch.  heur is the branch's recorded heuristic end, if there is one. */
void orders_tell_ended (leadership_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token,
                        heur_t heur);

/* Orders the agent to end the branches of this resource manager for which an operator has answered.
 * An agent knows nothing of a branch that is no longer prepared, so it would never report it by itself. */
void orders_ask_unseen (leadership_t *self, const char *rm);

#endif
