/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_agent.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_check.h"
#include "sim_coordinator.h"
#include "sim_net.h"
#include "sim_rm.h"
#include "sim_sql.h"
#include "sim_trace.h"
#include "sim_worker.h"

static void s_on_tick (sim_t *sim, sim_event_t *event);

/* --- carrying out an update ------------------------------------------------------ */

static bool s_dies (sim_t *sim, sim_agent_t *self, sim_fault_t fault)
{
    if (!sim_strikes (sim, fault))
        return false;
    sim_agent_crash (sim, self, sim_strikes (sim, SIM_FAULT_MACHINE_CRASH));
    return true;
}

static void s_send_to_all (sim_t *sim, sim_agent_t *self, const msg_t *message)
{
    const char *endpoint;
    for (uint32_t i = 0; (endpoint = agent_coordinator_nth (self->core, i)) != NULL; i++)
        sim_net_send (sim, &self->proc, sim_coordinator_at (sim, endpoint), message);
}

static void s_send_to_peer (sim_t *sim, sim_agent_t *self, const char *endpoint, const msg_t *message)
{
    for (uint32_t i = 0; i < sim->n_agents; i++)
        if (strcmp (sim->agents[i]->config.endpoint, endpoint) == 0)
            sim_net_send (sim, &self->proc, &sim->agents[i]->proc, message);
}

static void s_carry_out (sim_t *sim, sim_agent_t *self)
{
    for (uint32_t i = 0; i < self->update.n_work; i++) {
        if (s_dies (sim, self, SIM_FAULT_CRASH_BEFORE_SEND))
            return;
        sim_worker_start (sim, self, &self->update.work[i]);
    }
    for (uint32_t i = 0; i < self->update.n_messages; i++) {
        const msg_t *message = &self->update.messages[i];
        if (s_dies (sim, self, SIM_FAULT_CRASH_BEFORE_SEND))
            return;
        sim_check_from_agent (sim, message);
        if (message->type == MSG_EXEC_REPLY && message->exec_reply.seq == 1)
            sim->stats->queued += message->exec_reply.waited_ms > 0;
        const char *peer = agent_peer (self->core, message->route);
        if (peer)
            s_send_to_peer (sim, self, peer, message);
        else if (message->route == ROUTE_ALL)
            s_send_to_all (sim, self, message);
        else if (message->route)
            sim_net_answer (sim, &self->proc, message->route, message);
        else
            sim_net_send (sim, &self->proc, sim_coordinator_at (sim, agent_leader (self->core)), message);
    }
}

/* Notes the markers that `txctl lost` now shows as commits without an outcome. */
static void s_note_unlogged (sim_t *sim, const sim_agent_t *self)
{
    for (uint32_t rm = 0; rm < self->config.n_rms; rm++) {
        database_view_t view;
        agent_database (self->core, rm, &view);
        for (size_t i = 0; i < markers_count (view.unlogged); i++) {
            marker_t marker = markers_at (view.unlogged, i);
            gtrid_t gtrid = marker_gtrid (&marker, sim->cluster);
            sim_branch_get (sim, self->rms[rm], &gtrid, marker.token)->unlogged = true;
        }
    }
}

typedef struct pool_use {
    uint32_t n_connected[SIM_RMS_MAX];
    uint64_t longest_wait_ms;
} pool_use_t;

static bool s_count_use (void *arg, const branch_view_t *view)
{
    pool_use_t *use = arg;
    use->n_connected[view->id.rm] += view->pinned;
    if (view->is_queued && view->waits_ms > use->longest_wait_ms)
        use->longest_wait_ms = view->waits_ms;
    return true;
}

/* A time-out must not be what ends a wait, so the limits here are far below those of the transactions.  With
 * faults, the checks at the end of the seed find a wait that never ends. */
static void s_check_waits (sim_t *sim, const sim_agent_t *self)
{
    enum { WAIT_MAX_MS = 20000 };
    pool_use_t use = {0};
    agent_each (self->core, s_count_use, &use);
    uint32_t n_shared = 0, budget = 0;
    for (uint32_t rm = 0; rm < self->config.n_rms; rm++) {
        const agent_rm_t *config = &self->config.rms[rm];
        if (config->shares_connections) {
            n_shared += use.n_connected[rm];
            budget += config->connections;
        } else if (use.n_connected[rm] > config->connections)
            sim_violation (sim, "pool-exceeded", "%s has more branches than connections", self->proc.name);
    }
    if (n_shared > budget)
        sim_violation (sim, "pool-exceeded", "%s has more branches than the budget allows", self->proc.name);

    if (sim->calm && use.longest_wait_ms > WAIT_MAX_MS)
        sim_violation (sim, "waits-for-ever", "a branch gets no connection of %s", self->proc.name);
    if (sim->calm && sim_proc_ms (sim, &self->proc) > self->stopped_by_ms)
        sim_violation (sim, "stops-for-ever", "%s does not get rid of its branches", self->proc.name);
}

static int s_step (sim_t *sim, sim_agent_t *self, agent_event_t *event)
{
    agent_status_t before = {0};
    if (event->type == AGENT_MESSAGE)
        agent_status (self->core, &before);
    event->now_ms = sim_proc_ms (sim, &self->proc);
    int rc = agent_step (self->core, event, &self->update);
    if (event->type == AGENT_MESSAGE)
        sim_check_obeyed (sim, self, before.epoch, event->message);
    if (event->type == AGENT_MESSAGE && event->message->type == MSG_SWEEP && !sim_hostile)
        s_note_unlogged (sim, self);
    s_carry_out (sim, self);
    update_clear (&self->update);
    if (self->proc.up && sim_crowded)
        s_check_waits (sim, self);
    if (self->proc.up && agent_has_stopped (self->core)) {
        sim->stats->planned_stops++;
        for (uint32_t i = 0; i < self->config.n_rms;
             i++) /* The daemon closes its connections before it exits. */
            sim_rm_release_lock (sim, &self->links[i]);
        sim_agent_crash (sim, self, false);
    }
    if (self->proc.up)
        sim_proc_tick_at (sim, &self->proc, agent_next_ms (self->core), s_on_tick);
    return rc;
}

int sim_agent_command (sim_t *sim, sim_agent_t *self, agent_event_t *event)
{
    return s_step (sim, self, event);
}

sim_agent_t *sim_agent_serving (const sim_t *sim, const sim_rm_t *rm, uint8_t *place)
{
    for (uint32_t i = 0; i < sim->n_agents; i++) {
        sim_agent_t *agent = sim->agents[i];
        if (!agent->proc.up || sim_proc_stopped (sim, &agent->proc))
            continue;
        for (*place = 0; *place < agent->config.n_rms; ++*place)
            if (agent->rms[*place] == rm && agent_rm_is_up (agent->core, *place))
                return agent;
    }
    return NULL;
}

static void s_on_tick (sim_t *sim, sim_event_t *event)
{
    sim_agent_t *self = sim->agents[event->owner->index];
    if (self->proc.tick_at != event->a)
        return;
    self->proc.tick_at = UINT64_MAX;
    agent_event_t tick = {.type = AGENT_TICK};
    s_step (sim, self, &tick);
}

/* Notes that a statement which is addressed to this incarnation has arrived. */
static void s_note_statement (sim_t *sim, const sim_agent_t *self, const msg_t *message)
{
    sim_statement_t statements[SIM_STATEMENTS_MAX];
    if (message->exec.incarnation != self->config.incarnation)
        return;
    for (uint32_t n = sim_sql_unpack (message->body, statements); n-- > 0;) {
        sim_tx_t *tx = sim_tx_get (sim, &message->gtrid);
        for (uint32_t i = 0; i < tx->n_issued; i++)
            if (tx->issued[i].statement.id == statements[n].id)
                tx->issued[i].incarnations[self->proc.index] = self->config.incarnation;
    }
}

void sim_agent_receive (sim_t *sim, sim_agent_t *self, const msg_t *message)
{
    if (message->type == MSG_EXEC)
        s_note_statement (sim, self, message);
    if (message->type == MSG_DEADLOCK && sim_crowded) {
        sim_tx_t *tx = sim_tx_get (sim, &message->gtrid);
        sim->stats->victims += !tx->is_victim;
        tx->is_victim = true;
    }
    agent_event_t event = {.type = AGENT_MESSAGE, .message = message};
    s_step (sim, self, &event);
}

void sim_agent_work_done (sim_t *sim, sim_agent_t *self, work_done_t *done)
{
    if (sim->trace) {
        char text[SIM_TEXT_MAX];
        sim_trace (sim, self->proc.name, "work done: %s",
                   sim_show_done (done, self->config.rms[done->id.rm].name, text));
    }
    agent_event_t event = {.type = AGENT_WORK_DONE, .done = done};
    s_step (sim, self, &event);
}

/* --- life -------------------------------------------------------------------------------- */

void sim_agent_new (sim_t *sim, uint32_t index)
{
    sim_agent_t *self = mem_calloc (1, sizeof *self);
    self->proc = (sim_proc_t){.kind = SIM_AGENT, .index = (uint8_t) index, .number = (uint8_t) sim->n_procs};
    snprintf (self->proc.name, sizeof self->proc.name, "agent-%u", index);
    sim->procs[sim->n_procs++] = &self->proc;
    sim->agents[index] = self;
    sim_worker_init (self);
    update_init (&self->update);
    self->update.refused = sim_trace_refused;
    self->update.refused_arg = &self->proc;
    self->proc.sim = sim;
    self->config = (agent_config_t){
        .hello_ms = (uint32_t) sim_between (sim, 200, 1000),
        .inquiry_ms = (uint32_t) sim_between (sim, 200, 2000),
        .sweep_ms = (uint32_t) sim_between (sim, 200, 1000),
        .enlisted_ms = (uint32_t) sim_between (sim, 500, 3000),
        .scan_ms = (uint32_t) sim_between (sim, 500, 5000),
        .retry_ms = (uint32_t) sim_between (sim, 10, 100),
        .timeout_ms = (uint32_t) sim_between (sim, 100, 3000), /* Every library sets its own. */
        .terminate_ms = (uint32_t) sim_between (sim, 200, 3000),
        .max_ended = sim_percent (sim, 20) && !sim->calm && !sim_stopped ? 3 : 0,
    };
    if (sim_cut_link) /* as by default, a way around the link is found before three-phase commit gives up */
        self->config.terminate_ms = 5000;
    copy_text (self->config.name, sizeof self->config.name, self->proc.name);
    snprintf (self->config.endpoint, sizeof self->config.endpoint, "sim://%u", index);
    for (uint32_t i = 0; i < sim->n_rms; i++) {
        sim_rm_t *rm = sim->rms[i];
        if (!(rm->agents & 1u << index))
            continue;
        agent_rm_t *config = &self->config.rms[self->config.n_rms];
        self->rms[self->config.n_rms++] = rm;
        copy_text (config->name, sizeof config->name, rm->proc.name);
        config->markers = rm->markers;
        config->sessions = !rm->service;
        config->detaches = rm->kind == SIM_RM_PGSQL;
        config->last_resource = rm->last;
        config->snapshots = !rm->service;
        config->service = rm->service;
        config->statement_size = STATEMENT_MAX;
        config->connections = sim_crowded ? (uint32_t) sim_between (sim, 1, 4) : 0;
    }

    /* In a third of the worlds, the agent takes its databases for neighbours.  A transaction then needs a
     * permit of the same budget for each of them. */
    for (uint32_t i = 0; sim->seed % 3 == 0 && i < self->config.n_rms; i++) {
        agent_rm_t *config = &self->config.rms[i];
        config->server = 1;
        config->shares_connections = true;
        config->connections = self->config.rms[0].connections;
    }
}

void sim_agent_destroy (sim_t *sim, uint32_t index)
{
    sim_agent_t *self = sim->agents[index];
    agent_destroy (&self->core);
    sim_worker_fini (self);
    update_fini (&self->update);
    free (self);
}

void sim_agent_start (sim_t *sim, sim_agent_t *self)
{
    if (self->proc.up)
        return;
    sim_proc_begin (sim, &self->proc);
    self->config.incarnation = sim_random (sim) | 1;
    self->config.seed = sim_random (sim);
    sim_trace (sim, self->proc.name, "starts as incarnation %04x",
               (unsigned) (self->config.incarnation & 0xffff));
    sim_coordinator_endpoints (sim, self->config.coordinators, &self->config.n_coordinators);
    self->stopped_by_ms = UINT64_MAX;
    self->core = agent_new (&self->config);
    agent_event_t event = {.type = AGENT_START};
    s_step (sim, self, &event);
}

void sim_agent_crash (sim_t *sim, sim_agent_t *self, bool machine)
{
    if (!self->proc.up)
        return;
    sim_trace (sim, self->proc.name, machine ? "crashes with its machine" : "crashes");
    self->proc.up = false;
    if (machine)
        self->proc.powered_off_at = sim->now;
    agent_destroy (&self->core);
    sim_worker_abandon (sim, self);
}

/* Some agents get the signal together, because each could wait for the transactions that the other holds
 * back. */
static void s_on_stop (sim_t *sim, sim_event_t *event)
{
    enum { STOP_MAX_MS = 20000 };
    (void) event;
    for (uint32_t i = 0; i < sim->n_agents && !sim->healed; i++) {
        sim_agent_t *self = sim->agents[i];
        if (!self->proc.up || sim_proc_stopped (sim, &self->proc) || sim_percent (sim, 50))
            continue;
        sim_trace (sim, self->proc.name, "is asked to stop");
        if (self->stopped_by_ms == UINT64_MAX)
            self->stopped_by_ms = sim_proc_ms (sim, &self->proc) + STOP_MAX_MS;
        s_step (sim, self,
                &(agent_event_t){.type = AGENT_DRAIN, .drain_ms = sim->calm ? 60000 : sim_below (sim, 5000)});
    }
}

void sim_agent_plan_stops (sim_t *sim)
{
    uint64_t at_us = sim_between (sim, 500, 4000) * SIM_MS;
    for (uint32_t left = sim_below (sim, 4); left > 0; left--) {
        sim_after (sim, at_us, NULL, 0, s_on_stop);
        at_us += sim_between (sim, 1000, 6000) * SIM_MS;
    }
}
