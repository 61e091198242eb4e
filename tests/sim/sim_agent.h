/*
 * sim_agent.h - the shell around an agent's core, with its worker threads.
 */
#ifndef SIM_SIM_AGENT_H
#define SIM_SIM_AGENT_H

#include "core/agent/agent.h"
#include "sim.h"
#include "sim_log.h"
#include "sim_rm.h"

struct sim_agent {
    sim_proc_t proc;
    agent_t *core;
    sim_log_t *log; /* NULL: the agent has no journal */
    agent_config_t config;
    update_t update;
    uint64_t answers;      /* the highest count of members' answers that the journal ever had */
    uint64_t answers_kept; /* that count in the journal, when the agent last started */
    bool older;            /* the journal is an old copy, and no replica has told the agent yet */
    uint64_t started_ms;
    uint32_t birth;  /* the number of its journal, once that is durable */
    uint32_t former; /* the number before, which a repeated answer can still have */
    list_t jobs;     /* work items that are under way */
    sim_rm_t *rms[SIM_RMS_MAX];
    sim_link_t links[SIM_RMS_MAX]; /* the connections that hold its locks */
};

void sim_agent_new (sim_t *sim, uint32_t index);
void sim_agent_destroy (sim_t *sim, uint32_t index);
void sim_agent_start (sim_t *sim, sim_agent_t *self);
void sim_agent_crash (sim_t *sim, sim_agent_t *self, bool machine);
/* The agent's machine is lost with its disk. */
void sim_agent_lose_journal (sim_t *sim, sim_agent_t *self);
/* The agent is stopped, and gets a copy of its journal that lacks the last n entries. */
void sim_agent_put_back_journal (sim_t *sim, sim_agent_t *self, uint32_t n);
/* Counts the entries of its journal from the first one about this three-phase commit on. */
uint32_t sim_agent_entries_from (const sim_agent_t *self, const gtrid_t *gtrid);
void sim_agent_receive (sim_t *sim, sim_agent_t *self, const msg_t *message);
void sim_agent_checkpoint (sim_t *sim, sim_agent_t *self);

/* Returns a running agent that serves this resource manager, and its index there; NULL: there is none. */
sim_agent_t *sim_agent_serving (const sim_t *sim, const sim_rm_t *rm, uint8_t *place);

/* Gives an operator's command to the core, and returns its answer. */
int sim_agent_command (sim_t *sim, sim_agent_t *self, agent_event_t *event);

/* --- for its worker threads (sim_worker.c) */
void sim_worker_start (sim_t *sim, sim_agent_t *self, const work_t *work);
void sim_agent_work_done (sim_t *sim, sim_agent_t *self, work_done_t *done);

#endif
