/* SPDX-License-Identifier: Apache-2.0 */
/*
 * join.h - one transaction across services, and the callee's side of it.  calls.h has the caller's.
 *
 * The root is the process that began the transaction.  A caller is the root, or a callee that calls further.
 *
 *   EXPORT    The caller makes a ticket, and notes its call number.
 *   JOIN      The callee shows the ticket to the leader.  Its *part* of the transaction then takes enlisted
 *             branches, for each of which the leader gives a token.
 *   DETACH    The callee prepares the branches that wrote, and rolls the others back (protocols/commit.c).
 *             The receipt lists the prepared branches, also those of its own callees.  The callee then
 *             forgets them.
 *   REATTACH  The caller adds these branches to its own.  It accepts each call number once.
 *
 * A transaction cannot commit while one of its calls lacks a receipt, or has failed.  The caller can DROP
 * such a call, for example to repeat it.  No request then lists the branches of that call.  The root's
 * request lists all branches, and their agents vote for them and end them.  An agent also finds a branch that
 * no request lists, and rolls it back.
 *
 * One process can have the root and several parts of the same transaction.
 */
#ifndef CORE_CLIENT_HANDLERS_JOIN_H
#define CORE_CLIENT_HANDLERS_JOIN_H

#include "core/client/parts.h"

/* Handles OP_JOIN.  Returns the handle of the part, or 0.  If the operation fails, the part frees itself. */
uint64_t join_attach (client_parts_t *self, const client_event_t *event);

/* Takes JOIN_REPLY. */
void join_reply (client_parts_t *self, const msg_t *message);

/* Handles OP_RECEIPT.  The event's text is NULL, or tells more of a failure than its codes do, without
 * values. */
void join_receipt (client_parts_t *self, const client_event_t *event);

void join_forbid_writes (client_parts_t *self, const client_event_t *event);

#endif
