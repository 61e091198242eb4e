/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_old_disk.h"

#include "core/coordinator/context.h"
#include "sim_coordinator.h"
#include "sim_faults.h"
#include "sim_group.h"
#include "sim_members.h"
#include "sim_trace.h"

enum { TRIES_MAX = 200, ABSENCE_MS = 900, WATCH_MS = 20 };

static bool s_is_running (const sim_t *sim)
{
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        if (sim->coordinators[i]->disk_age != SIM_DISK_CURRENT)
            return true;
    return false;
}

static sim_coordinator_t *s_other_member (sim_t *sim, const sim_coordinator_t *replica)
{
    uint32_t others = sim_group_members (sim) & ~(1u << replica->proc.index);
    uint32_t index = sim_below (sim, sim->n_replicas);
    while (!(others & 1u << index))
        index = (index + 1) % sim->n_replicas;
    return sim->coordinators[index];
}

static void s_isolate (sim_t *sim, const sim_coordinator_t *replica, uint64_t duration_us)
{
    sim_trace (sim, "network", "cuts %s off from the other replicas", replica->proc.name);
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        if (sim->coordinators[i] != replica)
            sim_faults_cut (sim, &replica->proc, &sim->coordinators[i]->proc, duration_us);
}

static void s_mend_links (sim_t *sim)
{
    for (uint32_t a = 0; a < sim->n_replicas; a++)
        for (uint32_t b = 0; b < sim->n_replicas; b++) {
            uint8_t from = sim->coordinators[a]->proc.number, to = sim->coordinators[b]->proc.number;
            sim->cut[from][to] = 0;
            sim->clogged[from][to] = 0;
        }
}

/* True if the replica has given up its disk, or has on that disk all that it has taken over. */
static bool s_has_recovered (const sim_t *sim, const sim_coordinator_t *replica)
{
    if (!replica->proc.up)
        return false;
    const paxos_t *paxos = replica_parts (replica->core).context->paxos;
    bool is_member = sim_group_members (sim) & 1u << replica->proc.index;
    bool is_over = replica->gave_up_disk || !is_member || !paxos_is_calling_roll (paxos);
    return is_over && !replica->checkpoint_wanted && sim_log_is_settled (replica->log);
}

/* Keeps the members within reach of the replica event->a, until it has recovered. */
static void s_on_watch (sim_t *sim, sim_event_t *event)
{
    sim_coordinator_t *replica = sim->coordinators[event->a];
    if (s_has_recovered (sim, replica)) {
        sim_trace (sim, replica->proc.name, "is done with its older disk");
        replica->disk_age = SIM_DISK_CURRENT;
        return;
    }

    s_mend_links (sim);
    for (uint32_t i = 0; i < sim->n_replicas && !(sim_gone && sim->healed); i++) {
        sim_coordinator_t *peer = sim->coordinators[i];
        if (peer->proc.paused_until > sim->now)
            peer->proc.paused_until = sim->now;
        sim_coordinator_start (sim, peer);
    }
    sim_after (sim, WATCH_MS * SIM_MS, NULL, 0, s_on_watch)->a = event->a;
}

/* The replica event->a goes back.  The member event->b may have been left behind, and the two can reach each
 * other.  Another member can be the only one that has the latest values, and it is often away. */
static void s_on_put_back (sim_t *sim, sim_event_t *event)
{
    sim_coordinator_t *replica = sim->coordinators[event->a];
    if (sim->healed || !sim_members_can_spare (sim, replica->proc.index)) {
        replica->disk_age = SIM_DISK_CURRENT;
        return;
    }

    sim_coordinator_crash (sim, replica, true);
    sim_trace (sim, replica->proc.name, "returns from an older image of its disk");
    sim_count (sim, SIM_FAULT_OLD_DISK);
    sim_log_put_image_back (replica->log);
    sim_group_disk_went_back (sim, replica);
    replica->disk_age = SIM_DISK_OLD;
    replica->went_back = true;
    replica->applied = 0;

    s_mend_links (sim);
    uint64_t absence_us = sim_between (sim, 1, ABSENCE_MS) * SIM_MS;
    bool is_away = sim_percent (sim, 70), forgets = sim_percent (sim, 60);
    for (uint32_t i = 0; i < sim->n_replicas; i++) {
        sim_coordinator_t *peer = sim->coordinators[i];
        if (peer == replica)
            continue;
        if (forgets) { /* After a restart, no peer remembers what the replica has confirmed. */
            sim_coordinator_crash (sim, peer, false);
            sim_coordinator_start (sim, peer);
        }
        if (is_away && i != event->b)
            s_isolate (sim, peer, absence_us);
    }
    sim_coordinator_start (sim, replica);
    sim_after (sim, absence_us, NULL, 0, s_on_watch)->a = event->a;
}

/* event->a counts the tries to find a moment at which the disk has no open write. */
static void s_on_take_image (sim_t *sim, sim_event_t *event)
{
    sim_coordinator_t *replica = sim->coordinators[sim_below (sim, sim->n_replicas)];
    if (sim->healed || s_is_running (sim) || event->a == TRIES_MAX)
        return;

    bool knows_members = replica->applied > 0 && replica->applied >= sim_group_members_slot (sim);
    bool can_be_copied = replica->proc.up && knows_members && sim_log_is_settled (replica->log);
    if (!can_be_copied || !sim_members_can_spare (sim, replica->proc.index)) {
        sim_after (sim, sim_between (sim, 1, 20) * SIM_MS, NULL, 0, s_on_take_image)->a = event->a + 1;
        return;
    }

    sim_trace (sim, replica->proc.name, "its disk is copied");
    sim_log_take_image (replica->log);
    replica->disk_age = SIM_DISK_COPIED;

    uint64_t age_us = sim_between (sim, 1, 8000 >> sim_below (sim, 8)) * SIM_MS;
    const sim_coordinator_t *behind = s_other_member (sim, replica);
    if (sim_percent (sim, 70))
        s_isolate (sim, behind, age_us);
    sim_event_t *next = sim_after (sim, age_us, NULL, 0, s_on_put_back);
    next->a = replica->proc.index;
    next->b = behind->proc.index;
}

void sim_old_disk_begin (sim_t *sim)
{
    s_on_take_image (sim, &(sim_event_t){0});
}
