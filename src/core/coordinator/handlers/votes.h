/* SPDX-License-Identifier: Apache-2.0 */
/*
 * votes.h - phase 1: collects the votes of a transaction, and gives up if they cannot come.
 *
 * The protocol (protocols/protocol.h) takes over when all branches agree, one refuses, or the time is up.
 */
#ifndef CORE_COORDINATOR_HANDLERS_VOTES_H
#define CORE_COORDINATOR_HANDLERS_VOTES_H

#include "core/coordinator/leadership.h"
#include "core/coordinator/tables/transaction.h"

/* Decides, or asks for the votes that are missing. */
void votes_go_on (leadership_t *self, gtx_t *gtx);

/* Takes the votes that came with a commit request and that count.  The agents are asked for the others. */
void votes_take_from_request (leadership_t *self, gtx_t *gtx, const msg_t *message);

/* Handles VOTE. */
void votes_receive (leadership_t *self, const msg_t *message);

/* Sends the pending orders for this resource manager at once, because its agent can now carry them out. */
void votes_wake (leadership_t *self, const char *rm);

/* Asks for a yes again, because its database has another lock now.  That lock can be on a promoted standby,
 * which may lack the branch. */
void votes_void (leadership_t *self, gtx_t *gtx, gtx_branch_t *branch);

/* Does so for each yes of this resource manager in a transaction that is still preparing. */
void votes_void_all (leadership_t *self, const char *rm);

/* The transaction's timer is due.  After phase 1, this passes it on to the protocol or to phase 2. */
void votes_timer (leadership_t *self, gtx_t *gtx);

/* SessionClose is applied.  No later Commit of this session is valid, so every undecided transaction is
 * finally rolled back. */
void votes_session_closed (leadership_t *self, const state_session_t *session);

/* A Loss record has closed the session, so the outcomes of its undecided transactions are unknown. */
void votes_session_lost (leadership_t *self, const state_session_t *session);

#endif
