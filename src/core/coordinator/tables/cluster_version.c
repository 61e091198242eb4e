/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/cluster_version.h"

#include "base/version.h"

/* A daemon that has not been heard (version 0) neither raises nor lowers the recorded version. */
static void s_lower (uint32_t *lowest, uint32_t version, const state_t *state)
{
    if (version == 0)
        version = state->version;
    if (version < *lowest)
        *lowest = version;
}

void cluster_version_review (replica_context_t *context, const agents_t *agents)
{
    const state_t *state = context->state;
    if (state->applied_slot < context->version_slot)
        return;

    uint32_t lowest = CLUSTER_VERSION, n_members;
    const member_t *members = paxos_members (context->paxos, &n_members);
    for (uint32_t i = 0; i < n_members; i++)
        s_lower (&lowest, paxos_version_of (context->paxos, members[i].id), state);
    AGENTS_EACH (agents, agent)
        s_lower (&lowest, agent->version, state);
    for (uint32_t i = 0; i < state->n_rms; i++)
        if (state->rms[i].agent[0] && !agents_find (agents, state->rms[i].agent))
            s_lower (&lowest, 0, state);
    if (lowest == state->version)
        return;

    rec_t *record = context_record (context, REC_FORMAT);
    record->format.cluster = state->cluster;
    record->format.version = lowest;
    context->version_slot = context_propose (context, record, true);
}
