/* SPDX-License-Identifier: Apache-2.0 */
/*
 * peers.h - the other agents that this one calls, to end three-phase commits.
 *
 * The caller of the core keeps a connection for each entry.  A restarted agent
 * may listen elsewhere, so an entry that was not used for a while is dropped.
 * A route is valid until the end of the step that has returned it.
 */
#ifndef CORE_AGENT_THREE_PHASE_PEERS_H
#define CORE_AGENT_THREE_PHASE_PEERS_H

#include "core/protocol/message.h"

typedef struct peer_agent {
    char endpoint[ENDPOINT_MAX + 1];
    uint64_t used_ms;
} peer_agent_t;

/* All 0 is the empty table. */
typedef struct peers {
    peer_agent_t *agents;
    uint32_t count, room;
} peers_t;

void peers_fini (peers_t *self);

/* Returns the route to the agent at this endpoint.  0: the endpoint is not known, or too many agents are
 * being called at this moment. */
uint64_t peers_route (peers_t *self, const char *endpoint, uint64_t now_ms);

/* Returns the endpoint of a route, or NULL. */
const char *peers_endpoint (const peers_t *self, uint64_t route);

/* Drops the unused entries.  This changes routes, so it must come before the step asks for any. */
void peers_expire (peers_t *self, uint64_t now_ms);

#endif
