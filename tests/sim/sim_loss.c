/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An agent loses its machine: with its databases, or at the worst moment for a
 * three-phase commit.  At this moment one of its branches has committed, or has
 * voted with nothing prepared, while another member is in doubt and cut off
 * from the group.
 */
#include "sim_loss.h"

#include "sim_agent.h"
#include "sim_coordinator.h"
#include "sim_rm.h"
#include "sim_trace.h"

enum { LOOKED_AT = 40 /* of the latest transactions */, HUNTS_MAX = 4000 };

static bool s_is_held_by (const sim_branch_t *branch, const sim_agent_t *agent)
{
    return branch->holder == &agent->proc;
}

/* A branch that is in doubt while another one at agent has committed, or voted with nothing prepared. */
static const sim_branch_t *s_in_doubt (const sim_t *sim, const sim_agent_t *agent)
{
    const list_t *link = sim->tx_list.prev;
    for (uint32_t i = 0; i < LOOKED_AT && link != &sim->tx_list; i++, link = link->prev) {
        const sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        const sim_branch_t *in_doubt = NULL;
        bool told = false;
        if (tx->gtrid.mode != MODE_3PC || tx->planted || tx->by_hand)
            continue;
        LIST_EACH ((list_t *) &tx->branches, node) {
            const sim_branch_t *branch = CONTAINER (node, sim_branch_t, node);
            bool idle = branch->participant_durable && !branch->wrote;
            if (s_is_held_by (branch, agent))
                told |= idle ||
                        (branch->participant_durable && sim_branch_state (branch) == SIM_BRANCH_COMMITTED);
            else if (sim_branch_state (branch) == SIM_BRANCH_PREPARED && branch->participant_durable)
                in_doubt = branch;
        }
        if (told && in_doubt)
            return in_doubt;
    }
    return NULL;
}

static void s_on_mend (sim_t *sim, sim_event_t *event)
{
    sim->cut[event->a][event->b] = 0;
}

static void s_cut_off (sim_t *sim, const sim_agent_t *agent, uint64_t duration)
{
    sim_trace (sim, "network", "cuts %s off from the group", agent->proc.name);
    for (uint32_t i = 0; i < sim->n_replicas; i++) {
        const sim_proc_t *ends[2] = {&agent->proc, &sim->coordinators[i]->proc};
        for (int way = 0; way < 2; way++) {
            sim->cut[ends[way]->number][ends[!way]->number] = 1;
            sim_event_t *event = sim_after (sim, duration, NULL, 0, s_on_mend);
            event->a = ends[way]->number;
            event->b = ends[!way]->number;
        }
    }
}

/* a: tries so far. */
static void s_on_hunt (sim_t *sim, sim_event_t *event)
{
    sim_agent_t *agent = sim->agents[sim->loser];
    const sim_branch_t *in_doubt = agent->proc.up ? s_in_doubt (sim, agent) : NULL;
    if (sim->healed || event->a >= HUNTS_MAX)
        return;
    if (!in_doubt) {
        sim_after (sim, 500 + sim_below (sim, 4000), NULL, 0, s_on_hunt)->a = event->a + 1;
        return;
    }
    s_cut_off (sim, sim->agents[in_doubt->holder->index], sim_between (sim, 500, 12000) * SIM_MS);
    sim_count (sim, SIM_FAULT_AGENT_LOST);
    sim_agent_crash (sim, agent, true);
    if (sim_percent (sim, 50))
        sim_agent_start (sim, agent);
}

/* The agent's machine is lost with the databases on it, and standbys replace them. */
static void s_on_disaster (sim_t *sim, sim_event_t *event)
{
    sim_agent_t *agent = sim->agents[sim->loser];
    (void) event;
    if (sim->healed)
        return;
    sim_count (sim, SIM_FAULT_RM_LOST_WITH_AGENT);
    sim_agent_crash (sim, agent, true);
    for (uint32_t i = 0; i < agent->config.n_rms; i++)
        sim_rm_fail_over (sim, agent->rms[i]);
    sim_agent_start (sim, agent);
}

void sim_loss_plan (sim_t *sim, uint64_t until_us)
{
    sim->loser = sim_below (sim, sim->n_agents);
    uint32_t hunts = sim->enabled[SIM_FAULT_AGENT_LOST] ? 1 + sim_below (sim, 4) : 0;
    for (uint32_t i = 0; i < hunts; i++)
        sim_after (sim, sim_between (sim, 0, until_us / 4), NULL, 0, s_on_hunt);
    if (sim->enabled[SIM_FAULT_RM_LOST_WITH_AGENT])
        sim_after (sim, sim_between (sim, 0, until_us / 8), NULL, 0, s_on_disaster);
}
