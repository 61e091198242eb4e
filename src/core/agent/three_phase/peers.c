/* SPDX-License-Identifier: Apache-2.0 */
#include "core/agent/three_phase/peers.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum { IDLE_MS = 60000 }; /* longer than any pause between two queries to a participant */

void peers_fini (peers_t *self)
{
    free (self->agents);
}

static peer_agent_t *s_find (const peers_t *self, const char *endpoint)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (strcmp (self->agents[i].endpoint, endpoint) == 0)
            return &self->agents[i];
    return NULL;
}

/* Returns a new entry.  In a full table it replaces the least recently used one, unless this step may have
 * used that. */
static peer_agent_t *s_add (peers_t *self, uint64_t now_ms)
{
    if (self->count == AGENTS_MAX) {
        peer_agent_t *oldest = self->agents;
        for (uint32_t i = 1; i < self->count; i++)
            if (self->agents[i].used_ms < oldest->used_ms)
                oldest = &self->agents[i];
        return oldest->used_ms < now_ms ? oldest : NULL;
    }

    if (self->count == self->room) {
        self->room = self->room ? self->room * 2 : 4;
        self->agents = mem_realloc (self->agents, self->room * sizeof *self->agents);
    }
    return &self->agents[self->count++];
}

uint64_t peers_route (peers_t *self, const char *endpoint, uint64_t now_ms)
{
    if (!endpoint[0])
        return 0;

    peer_agent_t *peer = s_find (self, endpoint);
    if (!peer)
        peer = s_add (self, now_ms);
    if (!peer)
        return 0;

    copy_text (peer->endpoint, sizeof peer->endpoint, endpoint);
    peer->used_ms = now_ms;
    return ROUTE_PEER (peer - self->agents);
}

const char *peers_endpoint (const peers_t *self, uint64_t route)
{
    /* XOR removes the bit that marks the routes of peers.  Any other route becomes a number that is too
     * large. */
    uint64_t i = route ^ ROUTE_PEER (0);
    return i < self->count ? self->agents[i].endpoint : NULL;
}

void peers_expire (peers_t *self, uint64_t now_ms)
{
    for (uint32_t i = self->count; i-- > 0;)
        if (now_ms >= self->agents[i].used_ms + IDLE_MS)
            self->agents[i] = self->agents[--self->count];
}
