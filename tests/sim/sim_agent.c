#include "sim_agent.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "sim_check.h"
#include "sim_coordinator.h"
#include "sim_net.h"
#include "sim_rm.h"
#include "sim_trace.h"
#include "sim_worker.h"
#include "wire/codec.h"

static void s_on_tick (sim_t *sim, sim_event_t *event);

/* --- carrying out an update ------------------------------------------------------ */

static bool s_dies (sim_t *sim, sim_agent_t *self, sim_fault_t fault)
{
    if (!sim_strikes (sim, fault))
        return false;
    sim_agent_crash (sim, self, sim_strikes (sim, SIM_FAULT_MACHINE_CRASH));
    return true;
}

static void s_put (sim_t *sim, sim_agent_t *self, bool forced)
{
    for (uint32_t i = 0; i < self->update.n_entries; i++) {
        const entry_t *entry = &self->update.entries[i];
        if (entry->forced != forced)
            continue;
        if (sim->trace) {
            char text[SIM_TEXT_MAX];
            jrec_t record;
            journal_codec.decode (entry->bytes, entry->size, &record);
            sim_trace (sim, self->proc.name, "journals %s %s", sim_show_journal (&record, text),
                       forced ? "forced" : "written");
        }
        if (entry->kind == JOURNAL_FORGET) /* as the daemon does it: nothing rests on it */
            sim_log_put_along (self->log, entry);
        else
            sim_log_put (self->log, entry);
    }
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

/* The order that common/update.h prescribes: what is written, what is forced, then work and messages. */
static void s_carry_out (sim_t *sim, sim_agent_t *self)
{
    if (self->update.n_entries) {
        if (s_dies (sim, self, SIM_FAULT_CRASH_BEFORE_LOG))
            return;
        if (!MUTANT (WORK_BEFORE_JOURNAL))
            s_put (sim, self, false);
        s_put (sim, self, true);
    }
    for (uint32_t i = 0; i < self->update.n_work; i++) {
        /* Between the journal's "committing" and the commit it matters most. */
        uint32_t chances = self->update.work[i].op == WORK_COMMIT ? 4 : 1;
        for (uint32_t k = 0; k < chances; k++)
            if (s_dies (sim, self, SIM_FAULT_CRASH_BEFORE_SEND))
                return;
        sim_worker_start (sim, self, &self->update.work[i]);
    }
    if (MUTANT (WORK_BEFORE_JOURNAL) && self->update.n_entries) {
        if (s_dies (sim, self, SIM_FAULT_CRASH_BEFORE_SEND))
            return;
        s_put (sim, self, false);
    }
    for (uint32_t i = 0; i < self->update.n_messages; i++) {
        const msg_t *message = &self->update.messages[i];
        if (s_dies (sim, self, SIM_FAULT_CRASH_BEFORE_SEND))
            return;
        sim_check_from_agent (sim, self, message);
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

/* An older copy of the journal is noticed by what replicas have heard of the agent before.  If those that
 * answer have not, up to the first leader, or if there is none, nobody can tell. */
static void s_look_for_older (sim_t *sim, sim_agent_t *self, const agent_event_t *event)
{
    static const msg_t none = {0};
    const msg_t *message = event->type == AGENT_MESSAGE ? event->message : &none;
    agent_status_t status;
    agent_status (self->core, &status);
    bool told = message->type == MSG_AGENT_WELCOME && status.registered &&
                message->agent_welcome.incarnation == self->config.incarnation;
    uint64_t journal = told                              ? message->agent_welcome.journal
                       : message->type == MSG_NOT_LEADER ? message->not_leader.journal
                                                         : 0;
    bool heard = journal > self->held;
    bool silence = event->now_ms >= self->started_ms + self->config.terminate_ms;
    if (!self->older || (!told && !heard && !silence))
        return;
    self->older = false;
    if (heard)
        self->said = journal; /* from which it counts on */
    else {
        sim_trace (sim, self->proc.name, "cannot tell that its journal is an older copy");
        sim->unnoticed = true;
    }
}

static uint64_t s_seen_slot (const sim_agent_t *self)
{
    agent_status_t status;
    agent_status (self->core, &status);
    return status.seen_slot;
}

static void s_step (sim_t *sim, sim_agent_t *self, agent_event_t *event)
{
    event->now_ms = sim_proc_ms (sim, &self->proc);
    agent_step (self->core, event, &self->update);
    s_look_for_older (sim, self, event);
    if (event->type == AGENT_MESSAGE)
        sim_check_obeyed (sim, self, event->message);
    if (sim->enabled[SIM_FAULT_RESTORED_BACKUP] && !sim_check_is_restored_epoch (sim, self->epoch) &&
        s_seen_slot (self) > self->heard_slot)
        self->heard_slot = s_seen_slot (self);
    if (event->type == AGENT_MESSAGE && event->message->type == MSG_PHASE2_COMMIT && !sim_hostile)
        sim_check_takeover (sim, event->message, &self->update);
    s_carry_out (sim, self);
    update_clear (&self->update);
    if (self->proc.up && sim_log_wants_checkpoint (self->log)) /* as the daemon at the end of each turn */
        sim_agent_checkpoint (sim, self);
    if (self->proc.up)
        sim_proc_tick_at (sim, &self->proc, agent_next_ms (self->core), s_on_tick);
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

void sim_agent_receive (sim_t *sim, sim_agent_t *self, const msg_t *message)
{
    agent_event_t event = {.type = AGENT_MESSAGE, .message = message};
    s_step (sim, self, &event);
}

/* As the daemon tells it in its log. */
static void s_look_for_lost (const sim_agent_t *self, uint32_t rm)
{
    lost_count_t count;
    agent_lost (self->core, rm, &(uint32_t){0}, &count);
    self->rms[rm]->untold |= count.untold;
}

void sim_agent_work_done (sim_t *sim, sim_agent_t *self, work_done_t *done)
{
    if (sim->trace) {
        char text[SIM_TEXT_MAX];
        sim_trace (sim, self->proc.name, "work done: %s",
                   sim_show_done (done, self->config.rms[done->rm].name, text));
    }
    agent_event_t event = {.type = AGENT_WORK_DONE, .done = done};
    uint32_t rm = done->rm;
    s_step (sim, self, &event);
    if (self->proc.up)
        s_look_for_lost (self, rm);
}

/* --- the journal -------------------------------------------------------------------- */

static void s_told (sim_t *sim, sim_proc_t *owner, uint64_t number)
{
    sim_agent_t *self = sim->agents[owner->index];
    agent_event_t event = {.type = AGENT_JOURNALED, .slot = number};
    s_step (sim, self, &event);
}

/* The agent goes on with a leader's log, or notes how far it goes. */
static void s_seen_epoch (sim_t *sim, sim_agent_t *self, const jrec_t *record)
{
    agent_status_t status;
    agent_status (self->core, &status); /* as it was before */
    bool anew = epoch_compare (record->epoch, self->epoch) > 0 &&
                sim_check_is_restored_epoch (sim, record->epoch) &&
                !sim_check_is_restored_epoch (sim, self->epoch);
    if (anew && status.seen_slot > sim->restored_slot)
        sim_violation (sim, "lost-log-accepted", "%s has seen slot %" PRIu64 " and takes a log that lacks it",
                       self->proc.name, status.seen_slot);
    self->epoch = record->epoch;
    self->slot = record->slot;
    int order = epoch_compare (record->epoch, self->kept.epoch);
    if (order > 0 || record->slot == 0 || (order == 0 && record->slot > self->kept.slot)) {
        self->kept.epoch = record->epoch;
        self->kept.slot = record->slot;
    }
}

static void s_seen (sim_t *sim, sim_proc_t *owner, const entry_t *entry)
{
    jrec_t record;
    sim_agent_t *self = sim->agents[owner->index];
    if (!journal_codec.decode (entry->bytes, entry->size, &record))
        return;
    if (record.kind == JOURNAL_MEMBER)
        sim_check_member (sim, &record);
    if ((record.kind == JOURNAL_MEMBER || record.kind == JOURNAL_BIRTH) && record.slot > self->said)
        self->said = record.slot;
    if (record.kind == JOURNAL_HEURISTIC && record.heur == HEUR_COMMITTED) {
        sim_branch_t *branch = sim_branch_find (sim, &record.gtrid, record.rm, record.token);
        if (branch)
            branch->by_hand = true;
    }
    if (record.kind == JOURNAL_BIRTH) {
        self->former = self->birth;
        self->birth = (uint32_t) record.number;
    }
    if (record.kind == JOURNAL_EPOCH)
        s_seen_epoch (sim, self, &record);
}

static void s_die (sim_t *sim, sim_proc_t *owner)
{
    sim_agent_crash (sim, sim->agents[owner->index], sim_strikes (sim, SIM_FAULT_MACHINE_CRASH));
}

void sim_agent_checkpoint (sim_t *sim, sim_agent_t *self)
{
    if (sim_log_is_cutting (self->log))
        return;
    agent_checkpoint (self->core, &self->update);
    size_t place = sim_log_count (self->log);
    for (uint32_t i = 0; i < self->update.n_entries; i++)
        sim_log_put_along (self->log, &self->update.entries[i]);
    update_clear (&self->update);
    sim_log_cut (self->log, place);
    (void) sim;
}

/* --- life -------------------------------------------------------------------------------- */

void sim_agent_new (sim_t *sim, uint32_t index)
{
    static const sim_log_hooks_t hooks = {s_told, s_seen, s_die};
    sim_agent_t *self = mem_calloc (1, sizeof *self);
    self->proc = (sim_proc_t){.kind = SIM_AGENT, .index = (uint8_t) index, .number = (uint8_t) sim->n_procs};
    snprintf (self->proc.name, sizeof self->proc.name, "agent-%u", index);
    sim->procs[sim->n_procs++] = &self->proc;
    sim->agents[index] = self;
    sim_worker_init (self);
    self->log = sim_log_new (sim, &self->proc, true, &hooks);
    update_init (&self->update);
    self->update.refused = sim_trace_refused;
    self->update.refused_arg = &self->proc;
    self->proc.sim = sim;
    self->config = (agent_config_t){
        .codec = &journal_codec,
        .hello_ms = (uint32_t) sim_between (sim, 200, 1000),
        .inquiry_ms = (uint32_t) sim_between (sim, 200, 2000),
        .scan_ms = (uint32_t) sim_between (sim, 500, 5000),
        .retry_ms = (uint32_t) sim_between (sim, 10, 100),
        .timeout_ms = (uint32_t) sim_between (sim, 3000, 20000),
        .terminate_ms = (uint32_t) sim_between (sim, 200, 3000),
        .max_ended = sim_percent (sim, 20) && !sim->calm && !sim_stopped ? 3 : 0,
    };
    copy_text (self->config.name, sizeof self->config.name, self->proc.name);
    snprintf (self->config.endpoint, sizeof self->config.endpoint, "sim://%u", index);
    for (uint32_t i = 0; i < sim->n_rms; i++) {
        sim_rm_t *rm = sim->rms[i];
        if (rm->agent != index)
            continue;
        rm->place = self->config.n_rms++;
        self->rms[rm->place] = rm;
        copy_text (self->config.rms[rm->place].name, sizeof self->config.rms[rm->place].name, rm->proc.name);
        self->config.rms[rm->place].journal_committing = rm->kind == SIM_RM_MYSQL;
        self->config.rms[rm->place].detaches = rm->kind == SIM_RM_PGSQL;
        self->config.rms[rm->place].last_resource = rm->last;
        self->config.rms[rm->place].service = rm->service;
    }
}

void sim_agent_destroy (sim_t *sim, uint32_t index)
{
    sim_agent_t *self = sim->agents[index];
    agent_destroy (&self->core);
    sim_worker_fini (self);
    sim_log_destroy (&self->log);
    update_fini (&self->update);
    free (self);
}

static int s_replay (void *arg, bool checkpoint, const entry_t *entry)
{
    sim_agent_t *self = arg;
    jrec_t record;
    (void) checkpoint;
    bool good = journal_codec.decode (entry->bytes, entry->size, &record);
    if (good && record.kind == JOURNAL_EPOCH) {
        self->epoch = record.epoch;
        self->slot = record.slot;
    }
    if (good && (record.kind == JOURNAL_MEMBER || record.kind == JOURNAL_BIRTH) && record.slot > self->held)
        self->held = record.slot;
    return agent_replay (self->core, entry->bytes, entry->size);
}

/* What the journal once held durably no checkpoint takes away. */
static void s_check_kept (sim_t *sim, const sim_agent_t *self)
{
    int order = epoch_compare (self->epoch, self->kept.epoch);
    if (order < 0)
        sim_violation (sim, "epoch-forgotten", "%s finds epoch %" PRIu64 " in its journal, it had %" PRIu64,
                       self->proc.name, self->epoch.round, self->kept.epoch.round);
    if (order == 0 && self->slot < self->kept.slot)
        sim_violation (sim, "slot-forgotten",
                       "%s finds in its journal that the log goes to slot %" PRIu64 ", it had %" PRIu64,
                       self->proc.name, self->slot, self->kept.slot);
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
    self->core = agent_new (&self->config);
    self->held = 0;
    if (!sim_log_open (self->log, s_replay, self))
        return;
    s_check_kept (sim, self);
    sim->seen_lost |= s_seen_slot (self) < self->seen;
    self->older = self->held < self->said;
    self->started_ms = sim_proc_ms (sim, &self->proc);
    agent_event_t event = {.type = AGENT_START};
    s_step (sim, self, &event);
}

void sim_agent_crash (sim_t *sim, sim_agent_t *self, bool machine)
{
    if (!self->proc.up)
        return;
    sim_trace (sim, self->proc.name, machine ? "crashes with its machine" : "crashes");
    self->proc.up = false;
    self->seen = s_seen_slot (self);
    agent_destroy (&self->core);
    if (sim_log_crash (self->log, machine))
        sim->journals_lost = true;
    sim_worker_abandon (sim, self);
}

void sim_agent_lose_journal (sim_t *sim, sim_agent_t *self)
{
    sim_agent_crash (sim, self, true);
    sim_trace (sim, self->proc.name, "has lost its journal");
    sim->journals_lost = sim->journal_gone = true;
    sim_log_format (self->log);
    self->epoch = self->kept.epoch = (epoch_t){0, 0};
    self->slot = self->kept.slot = 0;
    self->birth = self->former = 0;
    self->said = 0; /* its tokens tell which branches the new one does not know */
}

static bool s_is_about (const entry_t *entry, const void *arg)
{
    jrec_t record;
    return journal_codec.decode (entry->bytes, entry->size, &record) && record.kind == JOURNAL_MEMBER &&
           gtrid_equal (&record.gtrid, arg);
}

uint32_t sim_agent_entries_from (const sim_agent_t *self, const gtrid_t *gtrid)
{
    return (uint32_t) sim_log_from (self->log, s_is_about, gtrid);
}

void sim_agent_put_back_journal (sim_t *sim, sim_agent_t *self, uint32_t n)
{
    if (!self->proc.up)
        return;
    sim_trace (sim, self->proc.name, "gets an older copy of its journal, without the last %u entries", n);
    self->proc.up = false;
    agent_destroy (&self->core);
    sim_log_put_back (self->log, n);
    sim_worker_abandon (sim, self);
    sim->journals_lost = sim->journal_gone = true;
    self->epoch = self->kept.epoch = (epoch_t){0, 0};
    self->slot = self->kept.slot = self->seen = 0;
}

/* --- operators -------------------------------------------------------------------------------- */

void sim_agent_resolve (sim_t *sim, sim_agent_t *self, sim_branch_t *branch, bool commit)
{
    char gtrid[GTRID_MAX + 1];
    sim_trace (sim, self->proc.name, "operator %s %s at %s", commit ? "commits" : "rolls back",
               gtrid_format (&branch->tx->gtrid, gtrid), branch->rm->proc.name);
    branch->resolved = true;
    agent_event_t event = {.type = AGENT_OPERATOR,
                           .vote = commit ? VOTE_YES : VOTE_NO,
                           .gtrid = branch->tx->gtrid,
                           .token = branch->token};
    copy_text (event.rm, sizeof event.rm, branch->rm->proc.name);
    s_step (sim, self, &event);
}

void sim_agent_accept_log (sim_t *sim, sim_agent_t *self)
{
    agent_event_t event = {.type = AGENT_ACCEPT_LOG};
    s_step (sim, self, &event);
}

bool sim_agent_names_lost (const sim_t *sim, const sim_branch_t *branch)
{
    const sim_agent_t *self = sim->agents[branch->rm->agent];
    lost_count_t count;
    uint32_t n;
    const lost_t *lost = agent_lost (self->core, branch->rm->place, &n, &count);
    for (uint32_t i = 0; i < n; i++)
        if (lost[i].rm == branch->rm->place && lost[i].token == branch->token &&
            gtrid_equal (&lost[i].gtrid, &branch->tx->gtrid))
            return true;
    /* It remembers its latest commits, but for those that were lost with the page cache.  MariaDB does not
     * tell without a binary log, nor that a restore has lost what an application has committed itself. */
    bool dumb =
        branch->rm->blind || (branch->rm->kind == SIM_RM_MYSQL && branch->owned && branch->rm->put_back);
    /* PostgreSQL has given the id of a prepared branch to another transaction, and no longer knows that. */
    bool reused = branch->rm->kind == SIM_RM_PGSQL && branch->rm->restarted_unseen && !branch->lost;
    return branch->rm->untold || dumb || reused || self->config.max_ended || sim->journals_lost;
}
