/*
 * sim_agent.h - the shell around agent, with its worker threads.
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
    sim_log_t *log;
    agent_config_t config;
    update_t update;
    epoch_t epoch;       /* the highest that its journal holds durably */
    uint64_t slot;       /* how far it saw the coordinator's log go under that epoch, as the journal has it */
    uint64_t seen;       /* likewise, as it knew when it crashed */
    uint64_t heard_slot; /* how far it has seen the log go, before an older copy was restored */
    uint64_t said;       /* entries of three-phase commits that its journal ever held */
    uint64_t held;       /* ... as it was found at the start */
    bool older;          /* ... which is less, and no leader has told the agent yet */
    uint64_t started_ms;
    uint32_t birth;  /* the number of its journal, once that is durable */
    uint32_t former; /* the one before: a repeated answer still names it */
    struct {
        epoch_t epoch;
        uint64_t slot;
    } kept;      /* the highest that its journal ever held durably; an operator may have reset the slot */
    list_t jobs; /* requests of its workers that are under way */
    sim_rm_t *rms[SIM_RMS_MAX];
};

void sim_agent_new (sim_t *sim, uint32_t index);
void sim_agent_destroy (sim_t *sim, uint32_t index);
void sim_agent_start (sim_t *sim, sim_agent_t *self);
void sim_agent_crash (sim_t *sim, sim_agent_t *self, bool machine);
/* Its machine goes down, and its disk with it. */
void sim_agent_lose_journal (sim_t *sim, sim_agent_t *self);
/* A copy of its journal is put back that lacks the last n entries. */
void sim_agent_put_back_journal (sim_t *sim, sim_agent_t *self, uint32_t n);
/* How many entries it has, from the first one on that is about a three-phase commit; 0: none is. */
uint32_t sim_agent_entries_from (const sim_agent_t *self, const gtrid_t *gtrid);
void sim_agent_receive (sim_t *sim, sim_agent_t *self, const msg_t *message);
void sim_agent_checkpoint (sim_t *sim, sim_agent_t *self);
/* An operator ends a branch by hand, or accepts the coordinator's log as it is. */
void sim_agent_resolve (sim_t *sim, sim_agent_t *self, sim_branch_t *branch, bool commit);
/* Whether operators are told that the copy of its data may lack this commit. */
bool sim_agent_names_lost (const sim_t *sim, const sim_branch_t *branch);
void sim_agent_accept_log (sim_t *sim, sim_agent_t *self);

/* --- for its worker threads (sim_worker.c) */
void sim_worker_start (sim_t *sim, sim_agent_t *self, const work_t *work);
void sim_agent_work_done (sim_t *sim, sim_agent_t *self, work_done_t *done);

#endif
