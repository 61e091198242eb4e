/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_agent.h - the shell around an agent's core, with its worker threads.
 */
#ifndef SIM_SIM_AGENT_H
#define SIM_SIM_AGENT_H

#include "core/agent/agent.h"
#include "sim.h"
#include "sim_rm.h"

struct sim_agent {
    sim_proc_t proc;
    agent_t *core;
    agent_config_t config;
    update_t update;
    uint64_t stopped_by_ms; /* by its own clock, the planned stop must be over; UINT64_MAX: there is none */
    list_t jobs;            /* work items that are under way */
    sim_rm_t *rms[SIM_RMS_MAX];
    sim_link_t links[SIM_RMS_MAX]; /* the connections that hold its locks */
};

void sim_agent_new (sim_t *sim, uint32_t index);
void sim_agent_destroy (sim_t *sim, uint32_t index);
void sim_agent_start (sim_t *sim, sim_agent_t *self);
void sim_agent_crash (sim_t *sim, sim_agent_t *self, bool machine);

/* Lets agents stop as planned from time to time, also in seeds without faults. */
void sim_agent_plan_stops (sim_t *sim);

void sim_agent_receive (sim_t *sim, sim_agent_t *self, const msg_t *message);

/* Returns a running agent that serves this resource manager, and its index there; NULL: there is none. */
sim_agent_t *sim_agent_serving (const sim_t *sim, const sim_rm_t *rm, uint8_t *place);

/* Gives an operator's command to the core, and returns its answer. */
int sim_agent_command (sim_t *sim, sim_agent_t *self, agent_event_t *event);

/* --- for its worker threads (sim_worker.c) */
void sim_worker_start (sim_t *sim, sim_agent_t *self, const work_t *work);
void sim_agent_work_done (sim_t *sim, sim_agent_t *self, work_done_t *done);

#endif
