/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_lasting.h"

#include <string.h>

#include "sim_agent.h"
#include "sim_client.h"
#include "sim_coordinator.h"
#include "sim_trace.h"
#include "sim_world.h"

enum {
    REST_S = 60,       /* the group gives way to a better replica at most once in this time */
    SLOW_WORLD_S = 90, /* the limit for an election when each write or message takes seconds */
    HANDOVER_S = 15,
    HUNG_S = 1000
};

static void s_on_slow_disk (sim_t *sim, sim_event_t *event)
{
    (void) event;
    for (uint32_t i = 0; i < sim->n_replicas; i++) {
        bool is_slow = !sim->healed && sim_percent (sim, 30);
        sim_log_slow_down (sim->coordinators[i]->log,
                           is_slow ? sim_below (sim, 8 * SIM_S >> sim_below (sim, 7)) : 0);
    }
    if (!sim->healed)
        sim_lasting_plan (sim);
}

void sim_lasting_plan (sim_t *sim)
{
    sim_after (sim, sim_below (sim, 5 * SIM_S), NULL, 0, s_on_slow_disk);
}

/* --- watching the leader ------------------------------------------------------------------- */

/* Returns the epoch of the latest leader that serves.  Its replica is 0 if there is none. */
static epoch_t s_leadership (const sim_t *sim)
{
    replica_status_t status;
    replica_status (sim_coordinator_leader (sim)->core, &status);
    return status.leading ? status.epoch : (epoch_t){0, 0};
}

/* Returns the next leader that is not `useless`, which may be NULL.  Returns NULL after a violation. */
static sim_coordinator_t *s_await_leader (sim_t *sim, const sim_coordinator_t *useless, uint32_t seconds)
{
    for (uint64_t until = sim->now + seconds * SIM_S; !sim->violation && sim->now < until;
         sim_world_run_for (sim, 1)) {
        uint32_t id = s_leadership (sim).replica;
        if (id != 0 && sim->coordinators[id - 1] != useless)
            return sim->coordinators[id - 1];
    }
    sim_violation (sim, "no-useful-leader", "none has emerged within %u s", seconds);
    return NULL;
}

/* The leader must stay as long as its log has space.  On a slow disk the small simulated log can fill up, and
 * the leader then rightly gives way at once. */
static void s_check_stays (sim_t *sim, uint32_t seconds)
{
    epoch_t epoch = s_leadership (sim);
    uint64_t until = sim->now + seconds * SIM_S;
    while (!sim->violation && sim->now < until && sim_world_step (sim)) {
        if (epoch_compare (epoch, s_leadership (sim)) == 0)
            continue;

        bool lacks_space = epoch.replica != 0 && sim->coordinators[epoch.replica - 1]->low;
        if (!lacks_space)
            sim_violation (sim, "restless-leader", "replica %u has led for less than %u s", epoch.replica,
                           seconds);
        return;
    }
}

/* --- the faults ---------------------------------------------------------------------------- */

static void s_restart (sim_t *sim, sim_coordinator_t *replica)
{
    sim_coordinator_crash (sim, replica, false);
    sim_coordinator_start (sim, replica);
}

/* Cuts one direction between the replica and all processes of this kind. */
static void s_cut_one_way (sim_t *sim, const sim_coordinator_t *replica, sim_kind_t kind)
{
    bool is_deaf = sim_percent (sim, 50);
    uint8_t own = replica->proc.number;
    sim_trace (sim, "network", "loses messages %s %s", is_deaf ? "to" : "from", replica->proc.name);
    for (uint32_t i = 0; i < sim->n_procs; i++)
        if (sim->procs[i]->kind == kind)
            sim->cut[is_deaf ? i : own][is_deaf ? own : i] = 1;
}

/* A leader whose writes wait for a second rightly gives way to a replica whose writes do not.  Here it must
 * stay, so all disks are on the same side of that limit.  A write can also wait for the one before it. */
static void s_slow_disks (sim_t *sim, sim_coordinator_t *leader)
{
    sim_trace (sim, "world", "has slow disks");
    bool are_above_limit = sim_percent (sim, 75);
    for (uint32_t i = 0; i < sim->n_replicas; i++) {
        uint64_t ms = are_above_limit ? sim_between (sim, 1100, 3000) : sim_between (sim, 350, 450);
        sim_log_slow_down (sim->coordinators[i]->log, ms * SIM_MS);
    }
    s_restart (sim, leader);
    s_await_leader (sim, NULL, SLOW_WORLD_S);
}

static void s_slow_links (sim_t *sim, sim_coordinator_t *leader)
{
    sim_trace (sim, "world", "has slow links");
    sim->latency_us = sim_between (sim, 200, 1000) * SIM_MS;
    s_restart (sim, leader);
    s_await_leader (sim, NULL, SLOW_WORLD_S);
}

/* A leader that has just been elected has something to write. */
static void s_hung_disk (sim_t *sim, sim_coordinator_t *leader)
{
    s_restart (sim, leader);
    leader = s_await_leader (sim, NULL, HANDOVER_S);
    if (!leader)
        return;
    sim_trace (sim, leader->proc.name, "its disk hangs");
    sim_log_slow_down (leader->log, HUNG_S * SIM_S);
    leader = s_await_leader (sim, leader, HANDOVER_S);

    /* A group of five can lose a second disk.  Its next leader must wait for the rest of the minute. */
    if (!leader || sim->n_replicas < 5)
        return;
    sim_trace (sim, leader->proc.name, "its disk hangs, too");
    sim_log_slow_down (leader->log, HUNG_S * SIM_S);
    s_check_stays (sim, REST_S - 2);
    s_await_leader (sim, leader, HANDOVER_S);
}

static void s_cut_from_replicas (sim_t *sim, sim_coordinator_t *leader)
{
    sim_coordinator_t *victim =
        sim_percent (sim, 50) ? leader : sim->coordinators[sim_below (sim, sim->n_replicas)];
    s_cut_one_way (sim, victim, SIM_COORDINATOR);
    s_await_leader (sim, victim, HANDOVER_S);
}

void sim_lasting_check (sim_t *sim)
{
    static void (*const faults[]) (sim_t *, sim_coordinator_t *) = {s_slow_disks, s_slow_links, s_hung_disk,
                                                                    s_cut_from_replicas};
    sim_world_run_for (
        sim, 2 * REST_S * SIM_S); /* A restarted replica may have learned late of an earlier handover. */
    sim_coordinator_t *leader = s_await_leader (sim, NULL, HANDOVER_S);
    if (!leader)
        return;
    faults[sim_below (sim, sizeof faults / sizeof *faults)](sim, leader);
    s_check_stays (sim, REST_S + HANDOVER_S);
}

/* --- one link is cut ----------------------------------------------------------------------- */

static void s_run_until_all_commit (sim_t *sim, uint32_t seconds, const char *violation)
{
    uint64_t since = sim->now;
    for (uint32_t i = 0; i < sim->n_clients; i++) {
        while (!sim->violation && sim->clients[i]->committed_at <= since &&
               sim->now < since + seconds * SIM_S)
            sim_world_run_for (sim, SIM_MS);
        if (!sim->violation && sim->clients[i]->committed_at <= since)
            sim_violation (sim, violation, "%s has not committed for %u s", sim->clients[i]->proc.name,
                           seconds);
    }
}

void sim_lasting_cut_link (sim_t *sim)
{
    enum { START_S = 20, GAP_S = 5, ROUNDS = 4 };
    s_run_until_all_commit (sim, START_S, "no-commit");
    sim_world_run_for (sim, sim_below (sim, SIM_S));

    const sim_proc_t *one = &sim_coordinator_leader (sim)->proc, *other;
    if (sim_percent (sim, 20))
        one = &sim->coordinators[sim_below (sim, sim->n_replicas)]->proc;
    else if (sim_percent (sim, 40))
        one = &sim->agents[sim_below (sim, sim->n_agents)]->proc;
    do
        other = sim->procs[sim_below (sim, sim->n_procs)];
    while (other == one || other->kind == SIM_RM);

    uint32_t directions = 1 + sim_below (sim, 3);
    sim_trace (sim, "network", "cuts the link of %s and %s, in the directions %u", one->name, other->name,
               directions);
    sim->cut[one->number][other->number] = directions & 1;
    sim->cut[other->number][one->number] = (directions & 2) != 0;

    /* A client needs its link to each agent that it uses, so it can commit again only after the repair. */
    if (one->kind == SIM_AGENT && other->kind == SIM_CLIENT) {
        sim->calm = false;
        sim_world_run_for (sim, START_S * SIM_S);
        sim->cut[one->number][other->number] = sim->cut[other->number][one->number] = 0;
        s_run_until_all_commit (sim, START_S, "repaired-link-stops-commits");
        return;
    }

    /* The first second can still bring the answers that were on their way. */
    sim_world_run_for (sim, SIM_S);
    s_run_until_all_commit (sim, GAP_S - 1, "cut-link-stops-commits");
    for (int round = 0; round < ROUNDS; round++) {
        sim_world_run_for (sim, SIM_S);
        s_run_until_all_commit (sim, GAP_S - 1, "cut-link-stops-commits");
    }
}
