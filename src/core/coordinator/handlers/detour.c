/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/detour.h"

#include <string.h>

#include "base/check.h"
#include "core/coordinator/context.h"
#include "core/coordinator/tables/agents.h"

/* An agent can be replaced by one of another name at the same endpoint, so the one heard last counts. */
static const known_agent_t *s_agent_at (const leadership_t *self, const char *endpoint)
{
    const known_agent_t *found = NULL;
    AGENTS_EACH (self->agents, agent) {
        if (agent->n_rms == 0 || !agent->rms[0].takes_detours ||
            strcmp (agent->rms[0].endpoint, endpoint) != 0)
            continue;
        if (!found || agent->heard_ms > found->heard_ms)
            found = agent;
    }
    return found;
}

void detour_from_client (leadership_t *self, const msg_t *request)
{
    ASSERT (request->type == MSG_DETOUR_REQUEST);
    const known_agent_t *agent = s_agent_at (self, request->detour.endpoint);
    if (!agent) {
        context_reject (self->context, request, "no agent has registered this endpoint");
        return;
    }

    msg_t *delivery = update_message (self->context->update, MSG_DETOUR_DELIVERY, agent->route);
    delivery->detour.channel = request->detour.channel;
    delivery->detour.route = request->route;
    delivery->detour.key = request->grant.key;
    delivery->body = blob_ref (request->body);
}

/* The route may be that of an earlier leader, and now lead to another peer.  That one ignores the channel. */
void detour_from_agent (leadership_t *self, const msg_t *answer)
{
    ASSERT (answer->type == MSG_DETOUR_ANSWER);
    uint64_t route = answer->detour.route;
    if (route == ROUTE_LEADER || route >= ROUTE_PEER (0)) {
        context_reject (self->context, answer, "no client has this route");
        return;
    }

    msg_t *returned = update_message (self->context->update, MSG_DETOUR_RETURN, route);
    returned->detour.channel = answer->detour.channel;
    returned->body = blob_ref (answer->body);
}
