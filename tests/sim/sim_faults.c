/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_faults.h"

#include <string.h>

#include "sim_abandon.h"
#include "sim_agent.h"
#include "sim_client.h"
#include "sim_coordinator.h"
#include "sim_log.h"
#include "sim_loss.h"
#include "sim_members.h"
#include "sim_kv.h"
#include "sim_old_disk.h"
#include "sim_operator.h"
#include "sim_reflog.h"
#include "sim_restore.h"
#include "sim_rm.h"
#include "sim_trace.h"

#define FAULT_RATE(name, rate, text) rate,

void sim_faults_draw (sim_t *sim)
{
    static const uint32_t most[] = {SIM_FAULT_MAP (FAULT_RATE)};
    uint32_t share = sim_below (sim, 5) * 20; /* of the kinds that are enabled; some seeds have none */
    if (sim_cut_link || sim_bad_standby)
        share = 0;
    sim->calm = share == 0 && !sim_stopped && !sim_lasting;
    /* Other faults mostly spoil a plot, so some seeds with readers have nothing but plots. */
    bool only_plots = sim_readers && !sim_stopped && !sim->calm && sim_percent (sim, 25);
    if (sim_stopped || only_plots)
        share = 0;
    for (int i = 0; i < SIM_FAULTS; i++) {
        if (i == SIM_FAULT_AGENT_LOST && sim_mode != MODE_3PC)
            continue; /* this fault aims at three-phase commits */
        if (i == SIM_FAULT_HOST_VANISHED && sim_mode == MODE_3PC)
            continue; /* this mode has no enlisted branches */
        sim->enabled[i] = sim_percent (sim, share);
        uint32_t rate = most[i] >> sim_below (sim, 4);
        sim->rate[i] = sim->enabled[i] ? rate : 0;
    }
    /* These faults change the rules for everything else, so fewer seeds have them. */
    static const sim_fault_t seldom[] = {SIM_FAULT_RESTORED_BACKUP,    SIM_FAULT_RM_FAILOVER,
                                         SIM_FAULT_RM_PUT_BACK,        SIM_FAULT_RM_TWO_PRIMARIES,
                                         SIM_FAULT_RM_LOST_WITH_AGENT, SIM_FAULT_OPERATOR_TRANSACTION,
                                         SIM_FAULT_OPERATOR_BRANCH,    SIM_FAULT_OPERATOR_WAITING};
    for (uint32_t i = 0; i < sizeof seldom / sizeof *seldom; i++)
        sim->enabled[seldom[i]] &= sim_percent (sim, 35);
    if (sim_enlisted && !sim->calm && sim_percent (sim, 30))
        sim->enabled[SIM_FAULT_RM_FAILOVER] = true;
    if (sim_enlisted && !sim->calm && sim_percent (sim, 15))
        sim->enabled[SIM_FAULT_RM_TWO_PRIMARIES] = true;
    if (sim_forgets) {
        sim->enabled[SIM_FAULT_RM_PUT_BACK] = sim->enabled[SIM_FAULT_CRASH_AT_TIME] = true;
        sim->calm = false;
    }
    if (sim_goes_back) {
        sim->enabled[SIM_FAULT_RESTORED_BACKUP] = true;
        sim->enabled[SIM_FAULT_SESSION_LAPSE] |= sim_enlisted;
        sim->calm = false;
    }
    sim->enabled[SIM_FAULT_RESTORED_BACKUP] &= !sim_gone;
    if (sim_revocations) /* An agent lease needs clocks that do not jump, and a log that has its session. */
        sim->enabled[SIM_FAULT_CLOCK_JUMPED] = sim->enabled[SIM_FAULT_RESTORED_BACKUP] = false;
    if (sim->enabled[SIM_FAULT_RESTORED_BACKUP]) /* a backup of the group has the same members and disks */
        sim->enabled[SIM_FAULT_MEMBERS_CHANGED] = sim->enabled[SIM_FAULT_DISK_LOST] =
            sim->enabled[SIM_FAULT_OLD_DISK] = false;
    if (sim_lasting) /* The last check needs a whole group, whose minutes are those of the world. */
        sim->enabled[SIM_FAULT_MEMBERS_CHANGED] = sim->enabled[SIM_FAULT_DISK_LOST] =
            sim->enabled[SIM_FAULT_OLD_DISK] = sim->enabled[SIM_FAULT_CLOCK_DRIFT] = false;
    for (int i = 0; sim_readers && i < SIM_FAULTS; i++)
        sim->plotted[i] = only_plots ? sim_percent (sim, 50) : sim->enabled[i];
    sim->grows = sim->enabled[SIM_FAULT_MEMBERS_CHANGED] && sim_replicas != 1;
}

/* --- processes ------------------------------------------------------------------- */

static void s_start (sim_t *sim, sim_proc_t *proc)
{
    switch (proc->kind) {
    case SIM_COORDINATOR:
        sim_coordinator_start (sim, sim->coordinators[proc->index]);
        break;
    case SIM_AGENT:
        sim_agent_start (sim, sim->agents[proc->index]);
        break;
    case SIM_RM:
        sim_rm_start (sim, sim->rms[proc->index]);
        break;
    case SIM_CLIENT:
        sim_client_start (sim, sim->clients[proc->index]);
        break;
    }
}

static void s_crash (sim_t *sim, sim_proc_t *proc)
{
    bool machine = sim_strikes (sim, SIM_FAULT_MACHINE_CRASH);
    if (!proc->up)
        return;
    switch (proc->kind) {
    case SIM_COORDINATOR:
        sim_coordinator_crash (sim, sim->coordinators[proc->index], machine);
        break;
    case SIM_AGENT:
        sim_agent_crash (sim, sim->agents[proc->index], machine);
        break;
    case SIM_RM:
        sim_rm_crash (sim, sim->rms[proc->index]);
        break;
    case SIM_CLIENT:
        sim_client_crash (sim, sim->clients[proc->index]);
        break;
    }
}

static void s_on_watch (sim_t *sim, sim_event_t *event)
{
    (void) event;
    sim_faults_watch (sim);
}

void sim_faults_watch (sim_t *sim)
{
    for (uint32_t i = 0; i < sim->n_procs; i++) {
        sim_proc_t *proc = sim->procs[i];
        if (sim_gone && sim->healed && proc->kind == SIM_COORDINATOR)
            continue;
        if (!proc->up && (sim->healed || sim_percent (sim, 30)) &&
            !(proc->kind == SIM_CLIENT && sim->clients[proc->index]->auditor))
            s_start (sim, proc);
    }
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        if (sim->coordinators[i]->proc.up)
            sim_coordinator_watch_space (sim, sim->coordinators[i]);
    sim_after (sim, sim_between (sim, 20, 600) * SIM_MS, NULL, 0, s_on_watch);
}

/* --- faults with a time of their own -------------------------------------------------- */

static sim_proc_t *s_any (sim_t *sim)
{
    return sim->procs[sim_below (sim, sim->n_procs)];
}

static void s_on_mend (sim_t *sim, sim_event_t *event)
{
    sim->cut[event->a][event->b] = 0;
}

static void s_partition (sim_t *sim)
{
    const sim_proc_t *a = s_any (sim), *b = s_any (sim);
    if (a == b)
        return;
    sim_count (sim, SIM_FAULT_PARTITION);
    sim_trace (sim, "network", "cuts %s off from %s", a->name, b->name);
    bool both = sim_percent (sim, 70);
    for (int way = 0; way < (both ? 2 : 1); way++) {
        sim->cut[a->number][b->number] = 1;
        sim_event_t *event = sim_after (sim, sim_between (sim, 50, 8000) * SIM_MS, NULL, 0, s_on_mend);
        event->a = a->number;
        event->b = b->number;
        const sim_proc_t *other = a;
        a = b;
        b = other;
    }
}

/* Nothing is lost, but all of it comes late: half of the time between two replicas. */
static void s_clog (sim_t *sim)
{
    const sim_proc_t *from = s_any (sim), *to = s_any (sim);
    if (sim_percent (sim, 50)) {
        from = &sim->coordinators[sim_below (sim, sim->n_replicas)]->proc;
        to = &sim->coordinators[sim_below (sim, sim->n_replicas)]->proc;
    }
    if (from == to)
        return;
    sim_count (sim, SIM_FAULT_LINK_CLOGGED);
    uint64_t us = sim_between (sim, 50, 8000) * SIM_MS;
    sim_trace (sim, "network", "holds back what %s says to %s for %u ms", from->name, to->name,
               (unsigned) (us / SIM_MS));
    sim->clogged[from->number][to->number] = sim->now + us;
}

static void s_pause (sim_t *sim, sim_proc_t *proc, uint64_t us)
{
    if (!proc->up || proc->kind == SIM_RM)
        return;
    sim_trace (sim, proc->name, "is stopped for %u ms", (unsigned) (us / SIM_MS));
    proc->paused_until = sim->now + us;
}

static void s_on_room (sim_t *sim, sim_event_t *event)
{
    sim_coordinator_t *replica = sim->coordinators[event->a];
    sim_trace (sim, replica->proc.name, "its disk has room again");
    sim_coordinator_full (sim, replica, false);
}

static void s_disk_full (sim_t *sim)
{
    sim_count (sim, SIM_FAULT_DISK_FULL);
    sim_coordinator_t *replica = sim->coordinators[sim_below (sim, sim->n_replicas)];
    sim_trace (sim, replica->proc.name, "its disk is full");
    sim_coordinator_full (sim, replica, true);
    sim_after (sim, sim_between (sim, 100, 3000) * SIM_MS, NULL, 0, s_on_room)->a = replica->proc.index;
}

static void s_checkpoint (sim_t *sim)
{
    sim_coordinator_t *replica = sim->coordinators[sim_below (sim, sim->n_replicas)];
    if (replica->proc.up && !sim->enabled[SIM_FAULT_RESTORED_BACKUP])
        sim_coordinator_checkpoint (sim, replica);
}

/* --- faults of a group ------------------------------------------------------------------ */

/* Within the bound that the group was told of; without leases there is none. */
static void s_drift (sim_t *sim, sim_proc_t *proc)
{
    if (sim->n_replicas == 1 || proc->drift)
        return;
    sim_count (sim, SIM_FAULT_CLOCK_DRIFT);
    int32_t most = sim->coordinators[0]->config.clock_skew == 1000 ? 400 : 45;
    proc->drift = (int32_t) sim_below (sim, (uint32_t) (2 * most + 1)) - most;
    proc->drift_since = sim->now;
    sim_trace (sim, proc->name, "its clock runs %d permille fast", proc->drift);
}

static void s_lose_disk (sim_t *sim)
{
    if (sim->reflog->last_slot < 2)
        return; /* a new group needs all of its members until their disks are on record */
    sim_coordinator_t *replica = sim->coordinators[sim_below (sim, sim->n_replicas)];
    if (sim_members_can_spare (sim, replica->proc.index))
        sim_coordinator_lose_disk (sim, replica);
}

static void s_crash_leader (sim_t *sim)
{
    sim_coordinator_t *leader = sim_coordinator_leader (sim);
    if (!leader || sim->n_replicas == 1)
        return;
    sim_count (sim, SIM_FAULT_LEADER_CRASH);
    sim_coordinator_crash (sim, leader, sim_strikes (sim, SIM_FAULT_MACHINE_CRASH));
}

static void s_cut (sim_t *sim, const sim_proc_t *a, const sim_proc_t *b, uint64_t duration)
{
    sim->cut[a->number][b->number] = 1;
    sim_event_t *event = sim_after (sim, duration, NULL, 0, s_on_mend);
    event->a = a->number;
    event->b = b->number;
}

void sim_faults_cut (sim_t *sim, const sim_proc_t *a, const sim_proc_t *b, uint64_t duration_us)
{
    s_cut (sim, a, b, duration_us);
    s_cut (sim, b, a, duration_us);
}

void sim_faults_lapse (sim_t *sim, sim_proc_t *client)
{
    uint64_t us = (sim->coordinators[0]->config.lease_ms + sim_between (sim, 100, 6000)) * SIM_MS;
    sim_count (sim, SIM_FAULT_SESSION_LAPSE);
    s_pause (sim, client, us);
    if (sim_goes_back) /* the application wakes up under a log that lacks the end of its session */
        sim_restore_later (sim, us - 50 * SIM_MS);
}

static void s_on_restart (sim_t *sim, sim_event_t *event);

/* Everybody but the former leader has a checkpoint that ends shortly behind the successor's barrier, and
 * nothing else once it is restarted. */
static void s_fall_back_on_checkpoints (sim_t *sim, const sim_coordinator_t *former)
{
    for (uint32_t i = 0; i < sim->n_replicas; i++) {
        sim_coordinator_t *replica = sim->coordinators[i];
        if (replica == former || !replica->proc.up)
            continue;
        sim_coordinator_checkpoint (sim, replica);
        sim_after (sim, sim_below (sim, 20 * SIM_MS), NULL, 0, s_on_restart)->a = i;
    }
}

/* Waits until the isolated leader (event->a) has a successor. Then reconnects the former leader and kills the
 * successor. The next leader can so find old proposals in slots after the successor's barrier. event->b is
 * the time at which to give up waiting. */
static void s_on_successor (sim_t *sim, sim_event_t *event)
{
    const sim_coordinator_t *former = sim->coordinators[event->a];
    sim_coordinator_t *leader = sim_coordinator_leader (sim);
    replica_status_t status = {0};
    if (leader)
        replica_status (leader->core, &status);
    if (sim->healed || sim->now > event->b)
        return;
    if (!status.leading || leader == former) {
        sim_event_t *next = sim_after (sim, sim_between (sim, 1, 8) * SIM_MS, NULL, 0, s_on_successor);
        next->a = event->a;
        next->b = event->b;
        return;
    }
    sim_trace (sim, "network", "lets %s be heard again", former->proc.name);
    for (uint32_t i = 0; i < sim->n_procs; i++)
        sim->cut[former->proc.number][i] = sim->cut[i][former->proc.number] = 0;
    if (sim_percent (sim, 40))
        s_fall_back_on_checkpoints (sim, former);
    if (leader->proc.up)
        sim_coordinator_crash (sim, leader, sim_percent (sim, 50));
}

/* Cuts the leader off from the other replicas. Its further proposals reach only its own disk, while the
 * others elect a new leader. Later the old leader may be elected again. */
static void s_isolate_leader (sim_t *sim)
{
    sim_coordinator_t *leader = sim_coordinator_leader (sim);
    if (!leader || sim->n_replicas == 1)
        return;
    uint64_t election = leader->config.election_ms * (uint64_t) SIM_MS;
    uint64_t duration = election + sim_below (sim, (uint32_t) (2 * election));
    sim_count (sim, SIM_FAULT_LEADER_ISOLATED);
    sim_trace (sim, "network", "cuts %s off from the other replicas", leader->proc.name);
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        if (sim->coordinators[i] != leader)
            sim_faults_cut (sim, &leader->proc, &sim->coordinators[i]->proc, duration);
    if (sim_percent (sim, 50))
        sim_members_change (sim);
    sim_members_press (sim, leader);
    if (sim_percent (sim, 70)) {
        sim_event_t *event =
            sim_after (sim, election + sim_below (sim, (uint32_t) election), NULL, 0, s_on_successor);
        event->a = leader->proc.index;
        event->b = sim->now + duration + 4 * election;
    }
}

/* Pauses the leader for longer than an election takes. The replica then resumes as a stale leader. */
static void s_pause_leader (sim_t *sim)
{
    sim_coordinator_t *leader = sim_coordinator_leader (sim);
    if (!leader || sim->n_replicas == 1)
        return;
    sim_count (sim, SIM_FAULT_LEADER_PAUSED);
    uint64_t election = leader->config.election_ms * (uint64_t) SIM_MS;
    s_pause (sim, &leader->proc, election + sim_below (sim, (uint32_t) (8 * election)));
}

static void s_on_restart (sim_t *sim, sim_event_t *event)
{
    sim_coordinator_t *replica = sim->coordinators[event->a];
    if (sim->healed || !replica->proc.up)
        return;
    sim_coordinator_crash (sim, replica, false);
    sim_coordinator_start (sim, replica);
}

/* One replica cannot hear the leader and stands for election; the others, which had granted the leader its
 * lease, are restarted and know nothing of it. */
static void s_restart_grantor (sim_t *sim)
{
    const sim_coordinator_t *leader = sim_coordinator_leader (sim);
    uint32_t deaf = sim_below (sim, sim->n_replicas);
    if (!leader || sim->n_replicas == 1 || sim->coordinators[deaf] == leader)
        return;
    uint64_t election = leader->config.election_ms * (uint64_t) SIM_MS;
    sim_count (sim, SIM_FAULT_GRANTOR_RESTARTED);
    sim_faults_cut (sim, &leader->proc, &sim->coordinators[deaf]->proc, 6 * election);
    uint64_t when = 2 * election + sim_below (sim, (uint32_t) (3 * election));
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        if (i != deaf && sim->coordinators[i] != leader)
            sim_after (sim, when + sim_below (sim, SIM_MS), NULL, 0, s_on_restart)->a = i;
}

/* Some replicas on one side, some on the other; everybody else reaches both, or only one. */
static void s_split (sim_t *sim)
{
    if (sim->n_replicas == 1)
        return;
    sim_count (sim, SIM_FAULT_GROUP_SPLIT);
    uint32_t side = 1 + sim_below (sim, (1u << sim->n_replicas) - 2);
    bool others = sim_percent (sim, 50), both_ways = sim_percent (sim, 70);
    uint64_t duration = sim_between (sim, 100, 8000) * SIM_MS;
    sim_trace (sim, "network", "splits the group: %x%s", side, others ? ", also from everybody else" : "");
    for (uint32_t a = 0; a < sim->n_procs; a++)
        for (uint32_t b = 0; b < sim->n_procs; b++) {
            const sim_proc_t *from = sim->procs[a], *to = sim->procs[b];
            bool from_side = from->kind == SIM_COORDINATOR && side & 1u << from->index;
            bool to_side = to->kind == SIM_COORDINATOR && side & 1u << to->index;
            bool within = from->kind == SIM_COORDINATOR && to->kind == SIM_COORDINATOR;
            if (from_side == to_side || (!within && !others) || (!both_ways && to_side))
                continue;
            sim->cut[from->number][to->number] = 1;
            sim_event_t *event = sim_after (sim, duration, NULL, 0, s_on_mend);
            event->a = from->number;
            event->b = to->number;
        }
}

void sim_faults_silence (sim_t *sim, const sim_proc_t *agent, uint64_t duration_us)
{
    sim_trace (sim, "network", "cuts %s off from the group", agent->name);
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        s_cut (sim, agent, &sim->coordinators[i]->proc, duration_us);
}

/* A standby is often promoted because the primary's machine, with its agent, only seems to be dead. */
static void s_fork (sim_t *sim, sim_rm_t *rm)
{
    uint8_t place;
    sim_agent_t *agent = sim_agent_serving (sim, rm, &place);
    sim_rm_fork (sim, rm);
    if (agent && !sim_percent (sim, 30))
        sim_faults_silence (sim, &agent->proc, sim_between (sim, 1000, 10000) * SIM_MS);
}

static void s_on_fault (sim_t *sim, sim_event_t *event)
{
    if (sim->healed)
        return;
    sim_proc_t *proc = s_any (sim);
    switch ((sim_fault_t) event->a) {
    case SIM_FAULT_PARTITION:
        s_partition (sim);
        break;
    case SIM_FAULT_LINK_CLOGGED:
        s_clog (sim);
        break;
    case SIM_FAULT_CRASH_AT_TIME:
        if (proc->kind == SIM_RM)
            break;
        sim_count (sim, SIM_FAULT_CRASH_AT_TIME);
        s_crash (sim, proc);
        break;
    case SIM_FAULT_RM_CRASH:
        proc = &sim->rms[sim_below (sim, sim->n_rms)]->proc;
        if (proc->up)
            sim_count (sim, SIM_FAULT_RM_CRASH);
        s_crash (sim, proc);
        break;
    case SIM_FAULT_CLIENT_CRASH:
        s_crash (sim, &sim->clients[sim_below (sim, sim->n_clients)]->proc);
        break;
    case SIM_FAULT_CLIENT_DISCONNECTED:
        sim_count (sim, SIM_FAULT_CLIENT_DISCONNECTED);
        sim_abandon_disconnect (sim, sim->clients[sim_below (sim, sim->n_clients)]);
        break;
    case SIM_FAULT_PROCESS_PAUSED:
        sim_count (sim, SIM_FAULT_PROCESS_PAUSED);
        s_pause (sim, proc, sim_between (sim, 100, 15000) * SIM_MS);
        break;
    case SIM_FAULT_SESSION_LAPSE:
        sim_count (sim, SIM_FAULT_SESSION_LAPSE);
        s_pause (sim, &sim->clients[sim_below (sim, sim->n_clients)]->proc,
                 (sim->coordinators[0]->config.lease_ms + sim_between (sim, 0, 2000)) * SIM_MS);
        break;
    case SIM_FAULT_CLOCK_JUMPED: /* a lease rests on clocks that do not jump */
        if (proc->kind == SIM_COORDINATOR && sim->n_replicas > 1 &&
            sim->coordinators[0]->config.clock_skew < 1000)
            break;
        sim_count (sim, SIM_FAULT_CLOCK_JUMPED);
        if (sim->names && proc->kind == SIM_COORDINATOR)
            sim->names->jumped = true;
        proc->clock_ms += sim_between (sim, 1, 30000);
        sim_trace (sim, proc->name, "its clock jumps forward");
        break;
    case SIM_FAULT_CLOCK_DRIFT:
        s_drift (sim, &sim->coordinators[sim_below (sim, sim->n_replicas)]->proc);
        break;
    case SIM_FAULT_DISK_LOST:
        s_lose_disk (sim);
        break;
    case SIM_FAULT_OLD_DISK:
        sim_old_disk_begin (sim);
        break;
    case SIM_FAULT_GROUP_SPLIT:
        s_split (sim);
        break;
    case SIM_FAULT_LEADER_CRASH:
        s_crash_leader (sim);
        break;
    case SIM_FAULT_LEADER_PAUSED:
        s_pause_leader (sim);
        break;
    case SIM_FAULT_LEADER_ISOLATED:
        s_isolate_leader (sim);
        break;
    case SIM_FAULT_GRANTOR_RESTARTED:
        s_restart_grantor (sim);
        break;
    case SIM_FAULT_TRANSFER:
        sim_coordinator_transfer (sim);
        break;
    case SIM_FAULT_MEMBERS_CHANGED:
        sim_members_change (sim);
        break;
    case SIM_FAULT_MEMBER_MISTYPED:
        sim_members_mistype (sim);
        break;
    case SIM_FAULT_DISK_FULL:
        s_disk_full (sim);
        break;
    case SIM_FAULT_CHECKPOINT:
        s_checkpoint (sim);
        break;
    case SIM_FAULT_RESTORED_BACKUP:
        if (!sim_goes_back || !sim_enlisted || sim_percent (sim, 10)) /* else sim_faults_lapse does it */
            sim_restore_soon (sim);
        break;
    case SIM_FAULT_RM_FAILOVER:
        sim_rm_fail_over (sim, sim->rms[sim_below (sim, sim->n_rms)]);
        break;
    case SIM_FAULT_RM_PUT_BACK:
        sim_rm_put_back (sim, sim->rms[sim_below (sim, sim->n_rms)]);
        break;
    case SIM_FAULT_RM_TWO_PRIMARIES:
        s_fork (sim, sim->rms[sim_below (sim, sim->n_rms)]);
        break;
    case SIM_FAULT_WINDOW_OUTRUN:
        sim_client_outrun (sim, sim->clients[sim_below (sim, sim->n_clients)]);
        break;
    case SIM_FAULT_FOREIGN_BRANCH:
        sim_rm_plant (sim, sim->rms[sim_below (sim, sim->n_rms)]);
        break;
    case SIM_FAULT_OPERATOR_TRANSACTION:
    case SIM_FAULT_OPERATOR_WAITING:
    case SIM_FAULT_OPERATOR_BRANCH:
    case SIM_FAULT_OPERATOR_REPAIRED:
        sim_operator_meddle (sim, (sim_fault_t) event->a);
        break;
    default:
        break;
    }
}

void sim_faults_plan (sim_t *sim, uint64_t until_us)
{
    static const sim_fault_t timed[] = {
        SIM_FAULT_PARTITION,       SIM_FAULT_CRASH_AT_TIME,      SIM_FAULT_RM_CRASH,
        SIM_FAULT_CLIENT_CRASH,    SIM_FAULT_PROCESS_PAUSED,     SIM_FAULT_SESSION_LAPSE,
        SIM_FAULT_CLOCK_JUMPED,    SIM_FAULT_DISK_FULL,          SIM_FAULT_CHECKPOINT,
        SIM_FAULT_RESTORED_BACKUP, SIM_FAULT_FOREIGN_BRANCH,     SIM_FAULT_OPERATOR_TRANSACTION,
        SIM_FAULT_OPERATOR_BRANCH, SIM_FAULT_CLOCK_DRIFT,        SIM_FAULT_DISK_LOST,
        SIM_FAULT_GROUP_SPLIT,     SIM_FAULT_LEADER_CRASH,       SIM_FAULT_TRANSFER,
        SIM_FAULT_LEADER_ISOLATED, SIM_FAULT_GRANTOR_RESTARTED,  SIM_FAULT_LEADER_PAUSED,
        SIM_FAULT_MEMBERS_CHANGED, SIM_FAULT_MEMBER_MISTYPED,    SIM_FAULT_LINK_CLOGGED,
        SIM_FAULT_WINDOW_OUTRUN,   SIM_FAULT_OPERATOR_WAITING,   SIM_FAULT_OPERATOR_REPAIRED,
        SIM_FAULT_RM_FAILOVER,     SIM_FAULT_RM_PUT_BACK,        SIM_FAULT_RM_TWO_PRIMARIES,
        SIM_FAULT_OLD_DISK,        SIM_FAULT_CLIENT_DISCONNECTED};
    for (uint32_t i = 0; i < sizeof timed / sizeof *timed; i++) {
        if (!sim->enabled[timed[i]])
            continue;
        uint32_t times = 1 + sim_below (sim, 10);
        for (uint32_t k = 0; k < times; k++) /* early ones meet more transactions */
            sim_after (sim,
                       sim_below (sim, 2) ? sim_between (sim, 0, until_us)
                                          : sim_between (sim, 0, until_us / 20),
                       NULL, 0, s_on_fault)
                ->a = timed[i];
    }
    sim_loss_plan (sim, until_us);
    sim_operator_watch (sim);
}

void sim_faults_heal (sim_t *sim)
{
    sim_trace (sim, "world", "is healed");
    sim->healed = true;
    sim->healed_at = sim->now;
    for (uint32_t i = 0; i < sim->n_rms; i++)
        sim_rm_join (sim, sim->rms[i]);
    memset (sim->cut, 0, sizeof sim->cut);
    memset (sim->clogged, 0, sizeof sim->clogged);
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        sim_coordinator_full (sim, sim->coordinators[i], false);
    for (uint32_t i = 0; i < sim->n_procs; i++)
        if (sim->procs[i]->paused_until > sim->now)
            sim->procs[i]->paused_until = sim->now;
    sim_faults_watch (sim);
}
