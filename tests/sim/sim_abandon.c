/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_abandon.h"

#include <stdlib.h>

#include "base/mem.h"
#include "sim_coordinator.h"
#include "sim_net.h"
#include "sim_trace.h"

static bool s_is_closed (void *closed, uint64_t route, bool)
{
    return route == *(const uint64_t *) closed;
}

static void s_on_closed (sim_t *sim, sim_event_t *event)
{
    sim_trace (sim, event->owner->name, "finds a connection closed");
    sim_coordinator_command (
        sim, sim->coordinators[event->owner->index],
        &(event_t){.type = EVENT_CONNECTIONS, .is_closed = s_is_closed, .net = &event->a});
}

void sim_abandon_disconnect (sim_t *sim, const sim_client_t *client)
{
    for (uint32_t i = 0; i < sim->n_replicas; i++) {
        sim_proc_t *replica = &sim->coordinators[i]->proc;
        if (replica->up)
            sim_after (sim, sim_between (sim, 1, 200 * SIM_MS), replica, replica->life, s_on_closed)->a =
                sim_net_route (sim, &client->proc);
    }
}

/* What a program knows of its transaction when it turns to another process. */
typedef struct s_wish {
    gtrid_t gtrid;
    branch_ref_t branch;
} s_wish_t;

static void s_free (sim_event_t *event)
{
    free (event->data);
}

/* After this, no enlisted branch of the transaction can commit in one phase any more. */
static bool s_is_two_phase (const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx)
        if (branch->owned && branch->prepared_at && !branch->is_alone)
            return true;
    return false;
}

static void s_on_give_up (sim_t *sim, sim_event_t *event)
{
    const s_wish_t *wish = event->data;
    sim_client_t *other = sim->clients[event->owner->index];
    if (!other->open || other->closing || other->n_pending > SIM_PENDING_MAX / 2)
        return;

    bool is_two_phase = s_is_two_phase (sim_tx_get (sim, &wish->gtrid));
    client_event_t query = {.op = OP_OUTCOME,
                            .flags = FLAG_GIVES_UP | (is_two_phase ? FLAG_TWO_PHASE : 0u),
                            .gtrid = wish->gtrid,
                            .rm = wish->branch.rm,
                            .token = wish->branch.token,
                            .timeout_ms = 5000};
    sim_client_do (sim, other, &query, SIM_SLOTS, 1, NULL);
}

void sim_abandon_give_up (sim_t *sim, sim_client_t *client, uint32_t index)
{
    const sim_slot_t *slot = sim_client_slot (client, index);
    sim_proc_t *other = &sim->clients[sim_below (sim, sim->n_clients)]->proc;
    if (other == &client->proc || !other->up || slot->depth > 0 || !sim_strikes (sim, SIM_FAULT_GIVEN_UP))
        return;

    s_wish_t *wish = mem_alloc (sizeof *wish);
    *wish = (s_wish_t){.gtrid = slot->gtrid, .branch = client_deciding_branch (client->core, slot->tx)};
    uint64_t most_us = sim_percent (sim, 50) ? 2 * sim->delay_us : 20 * SIM_S;
    sim_event_t *event = sim_after (sim, sim_between (sim, 1, most_us), other, other->life, s_on_give_up);
    event->data = wish;
    event->drop = s_free;
}
