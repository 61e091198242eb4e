/* SPDX-License-Identifier: Apache-2.0 */
/*
 * abandoned.h - the sessions that have transactions which their owners will not end.
 *
 * A session is disconnected from the close of the connection that has brought its latest direct request,
 * until its next request.  That is no proof of a death, so it may only cause rollbacks that are safe at any
 * time.
 *
 * Only the agents can find the branches of a transaction that has asked for nothing yet.  So the leader sends
 * them a few notices: the first one starts their scans, and the later ones make them ask about what they have
 * found.
 */
#ifndef CORE_COORDINATOR_TABLES_ABANDONED_H
#define CORE_COORDINATOR_TABLES_ABANDONED_H

#include "core/coordinator/tables/agents.h"

typedef struct abandoned abandoned_t;

abandoned_t *abandoned_new (replica_context_t *context, const agents_t *agents);
void abandoned_destroy (abandoned_t **self_p);

/* Notes a request of the session's own client.  route: of its connection; 0: the request was relayed. */
void abandoned_heard (abandoned_t *self, const state_session_t *session, uint64_t route, bool has_key);

/* Asks is_closed about the connection of each open session.  Appends the numbers of the sessions that it
 * finds disconnected now, and announces them. */
void abandoned_check (abandoned_t *self, connection_closed_fn *is_closed, void *net, buffer_t *found);

bool abandoned_is_disconnected (const abandoned_t *self, uint64_t session);

/* Has the agents look for the session's branches soon, and ask about them. */
void abandoned_announce (abandoned_t *self, uint64_t session);

/* Returns when abandoned_tick is due, or NEVER_MS. */
uint64_t abandoned_next_ms (const abandoned_t *self);

/* Sends the notices that are due. */
void abandoned_tick (abandoned_t *self);

#endif
