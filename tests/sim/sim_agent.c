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

/* The order that protocol/update.h prescribes: entries that are not forced, forced entries, work, messages.
 */
static void s_carry_out (sim_t *sim, sim_agent_t *self)
{
    if (self->update.n_entries) {
        if (s_dies (sim, self, SIM_FAULT_CRASH_BEFORE_LOG))
            return;
        ASSERT (self->log != NULL);
        s_put (sim, self, false);
        s_put (sim, self, true);
    }
    for (uint32_t i = 0; i < self->update.n_work; i++) {
        if (s_dies (sim, self, SIM_FAULT_CRASH_BEFORE_SEND))
            return;
        sim_worker_start (sim, self, &self->update.work[i]);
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

/* The agent goes on with an old journal, so its members can break their promises. */
static void s_trust_old_journal (sim_t *sim, const sim_agent_t *self)
{
    sim_trace (sim, self->proc.name, "cannot tell that its journal is an older copy");
    SIM_EACH_TX (tx, sim)
        SIM_EACH_BRANCH (branch, tx)
            if (branch->holder == &self->proc && branch->participant_durable)
                tx->limit = SIM_WAIVER_OLD_JOURNAL;
}

/* Replicas tell an agent how many answers they have heard from its members.  An old journal stays unnoticed
 * if no replica with a higher count answers before the first leader does, or before the agent stops waiting.
 */
static void s_look_for_older (sim_t *sim, sim_agent_t *self, const agent_event_t *event)
{
    static const msg_t none = {0};
    const msg_t *message = event->type == AGENT_MESSAGE ? event->message : &none;
    agent_status_t status;
    agent_status (self->core, &status);
    bool is_welcome = message->type == MSG_AGENT_WELCOME && status.registered &&
                      message->agent_welcome.incarnation == self->config.incarnation;
    uint64_t heard = is_welcome ? message->agent_welcome.journal : 0;
    if (message->type == MSG_NOT_LEADER)
        heard = message->not_leader.journal;
    if (heard > self->answers_kept) {
        self->older = false;
        self->answers = heard; /* the agent counts on from there */
    } else if (is_welcome || event->now_ms >= self->started_ms + self->config.terminate_ms) {
        self->older = false;
        s_trust_old_journal (sim, self);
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

static int s_step (sim_t *sim, sim_agent_t *self, agent_event_t *event)
{
    agent_status_t before = {0};
    if (event->type == AGENT_MESSAGE)
        agent_status (self->core, &before);
    event->now_ms = sim_proc_ms (sim, &self->proc);
    int rc = agent_step (self->core, event, &self->update);
    if (self->older)
        s_look_for_older (sim, self, event);
    if (event->type == AGENT_MESSAGE)
        sim_check_obeyed (sim, self, before.epoch, event->message);
    if (event->type == AGENT_MESSAGE && event->message->type == MSG_SWEEP && !sim_hostile)
        s_note_unlogged (sim, self);
    s_carry_out (sim, self);
    update_clear (&self->update);
    if (self->proc.up && self->log && sim_log_wants_checkpoint (self->log)) /* as the daemon does */
        sim_agent_checkpoint (sim, self);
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
    sim_statement_t statement;
    if (blob_size (message->body) != sizeof statement ||
        message->exec.incarnation != self->config.incarnation)
        return;
    memcpy (&statement, blob_data (message->body), sizeof statement);
    sim_tx_t *tx = sim_tx_get (sim, &message->gtrid);
    for (uint32_t i = 0; i < tx->n_issued; i++)
        if (tx->issued[i].statement.id == statement.id)
            tx->issued[i].incarnations[self->proc.index] = self->config.incarnation;
}

void sim_agent_receive (sim_t *sim, sim_agent_t *self, const msg_t *message)
{
    if (message->type == MSG_EXEC)
        s_note_statement (sim, self, message);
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

/* --- the journal -------------------------------------------------------------------- */

static void s_told (sim_t *sim, sim_proc_t *owner, uint64_t number)
{
    sim_agent_t *self = sim->agents[owner->index];
    agent_event_t event = {.type = AGENT_JOURNALED, .slot = number};
    s_step (sim, self, &event);
}

static uint64_t s_answers (const jrec_t *record)
{
    if (record->kind == JOURNAL_BIRTH)
        return record->birth.answers;
    return record->kind == JOURNAL_PARTICIPANT ? record->participant.answers : 0;
}

static void s_seen (sim_t *sim, sim_proc_t *owner, const entry_t *entry)
{
    jrec_t record;
    sim_agent_t *self = sim->agents[owner->index];
    if (!journal_codec.decode (entry->bytes, entry->size, &record))
        return;
    if (s_answers (&record) > self->answers)
        self->answers = s_answers (&record);
    if (record.kind == JOURNAL_PARTICIPANT)
        sim_check_participant (sim, &record);
    if (record.kind == JOURNAL_HEURISTIC && record.heuristic.heur == HEUR_COMMITTED) {
        sim_branch_t *branch = sim_branch_find (sim, &record.gtrid, record.rm, record.token);
        if (branch)
            branch->journaled = true;
    }
    if (record.kind == JOURNAL_BIRTH && record.birth.number != self->birth) {
        self->former = self->birth;
        self->birth = record.birth.number;
    }
}

static void s_die (sim_t *sim, sim_proc_t *owner)
{
    sim_agent_crash (sim, sim->agents[owner->index], sim_strikes (sim, SIM_FAULT_MACHINE_CRASH));
}

void sim_agent_checkpoint (sim_t *sim, sim_agent_t *self)
{
    if (!self->log || sim_log_is_cutting (self->log))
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
    /* An agent without a journal refuses three-phase commits. */
    uint32_t diskless = sim_mode == MODE_3PC ? 0 : sim_mode == 0 ? 10 : 70;
    if (!sim_percent (sim, diskless))
        self->log = sim_log_new (sim, &self->proc, true, &hooks);
    update_init (&self->update);
    self->update.refused = sim_trace_refused;
    self->update.refused_arg = &self->proc;
    self->proc.sim = sim;
    self->config = (agent_config_t){
        .codec = self->log ? &journal_codec : NULL,
        .hello_ms = (uint32_t) sim_between (sim, 200, 1000),
        .inquiry_ms = (uint32_t) sim_between (sim, 200, 2000),
        .sweep_ms = (uint32_t) sim_between (sim, 200, 1000),
        .enlisted_ms = (uint32_t) sim_between (sim, 500, 3000),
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
    if (journal_codec.decode (entry->bytes, entry->size, &record) && s_answers (&record) > self->answers_kept)
        self->answers_kept = s_answers (&record);
    return agent_replay (self->core, entry->bytes, entry->size);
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
    self->answers_kept = 0;
    if (self->log && !sim_log_open (self->log, s_replay, self))
        return;
    self->older = self->answers_kept < self->answers;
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
    if (machine)
        self->proc.powered_off_at = sim->now;
    agent_destroy (&self->core);
    if (self->log)
        sim_log_crash (self->log, machine);
    sim_worker_abandon (sim, self);
}

void sim_agent_lose_journal (sim_t *sim, sim_agent_t *self)
{
    sim_agent_crash (sim, self, true);
    if (!self->log)
        return;
    sim_trace (sim, self->proc.name, "has lost its journal");
    sim->journal_gone = true;
    sim_log_format (self->log);
    self->birth = self->former = 0;
    self->answers = 0; /* the tokens tell which branches the new journal does not know */
}

static bool s_is_about (const entry_t *entry, const void *arg)
{
    jrec_t record;
    return journal_codec.decode (entry->bytes, entry->size, &record) && record.kind == JOURNAL_PARTICIPANT &&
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
    sim->journal_gone = true;
}
