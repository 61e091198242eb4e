/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_standby.h"

#include <string.h>

#include "base/mem.h"
#include "sim_rm.h"
#include "sim_trace.h"

enum {
    LEARNED_S = 7,      /* the longest pause between two scans, and the time for a heartbeat */
    STALL_MOST_S = 20,  /* no agent leaves a standby out after this time */
    DYING_MOST_MS = 600 /* a primary that dies can answer for this time after its senders have ended */
};

static const uint64_t NEVER_US = UINT64_MAX;

/* --- the link ----------------------------------------------------------------------------------- */

size_t sim_standby_position (const sim_t *sim, sim_rm_t *rm)
{
    sim_standby_t *self = &rm->standby;
    const sim_server_t *server = rm->primary;
    if (self->link == SIM_LINK_STREAMING)
        while (self->flushed < server->forced && server->undo[self->flushed].at + self->lag_us <= sim->now)
            self->flushed++;
    return self->flushed;
}

static void s_set_link (sim_t *sim, sim_rm_t *rm, sim_standby_link_t link)
{
    static const char *const texts[] = {"is absent", "catches up", "streams", "is stalled"};
    sim_standby_t *self = &rm->standby;
    sim_standby_position (sim, rm);
    self->link = link;
    self->link_at = sim->now;
    self->changes++;
    sim_trace (sim, rm->proc.name, "its standby %s, with %zu of %zu changes", texts[link], self->flushed,
               rm->primary->n_undo);
}

static void s_stop_awaiting (sim_standby_t *self)
{
    self->awaited_at = NEVER_US;
    self->was_unawaited = true;
}

/* Only an asynchronous standby can be left out, because the server itself waits for the others. */
static bool s_can_be_left_out (const sim_standby_t *self)
{
    return self->kind == SIM_STANDBY_ASYNCHRONOUS || self->backup == SIM_BACKUP_SYNCHRONOUS;
}

static void s_on_link (sim_t *sim, sim_event_t *event);

/* Changes the link after this time, unless it changes before. */
static void s_set_link_later (sim_t *sim, sim_rm_t *rm, uint64_t delay_us, sim_standby_link_t link)
{
    sim_event_t *event = sim_after (sim, delay_us, NULL, 0, s_on_link);
    event->data = rm;
    event->a = rm->standby.changes;
    event->b = link;
}

static void s_on_link (sim_t *sim, sim_event_t *event)
{
    sim_rm_t *rm = event->data;
    sim_standby_t *self = &rm->standby;
    if (event->a != self->changes)
        return;

    s_set_link (sim, rm, (sim_standby_link_t) event->b);
    if (self->link == SIM_LINK_CATCHING_UP) {
        self->connection++;
        s_set_link_later (sim, rm, sim_between (sim, 1, s_can_be_left_out (self) ? 12000 : 500) * SIM_MS,
                          SIM_LINK_STREAMING);
    } else if (sim->quiet && self->awaited_at == NEVER_US && !sim_rm_other (rm))
        self->awaited_at = sim->now + LEARNED_S * SIM_S;
    self->behind_ms = 0;
}

static void s_disconnect (sim_t *sim, sim_rm_t *rm)
{
    s_set_link (sim, rm, SIM_LINK_ABSENT);
    if (s_can_be_left_out (&rm->standby))
        s_stop_awaiting (&rm->standby);
    s_set_link_later (sim, rm, sim_between (sim, 100, 5000) * SIM_MS, SIM_LINK_CATCHING_UP);
}

/* Gives the primary a standby that has all its data.  That one is connected already, or comes later. */
static void s_attach (sim_t *sim, sim_rm_t *rm)
{
    sim_standby_t *self = &rm->standby;
    self->connection++;
    self->behind_ms = 0;
    self->awaited_at = NEVER_US;
    self->unsynced_at = sim->now;
    s_set_link (sim, rm, SIM_LINK_STREAMING);
    if (self->kind == SIM_STANDBY_ASYNCHRONOUS && sim_percent (sim, 30))
        s_disconnect (sim, rm);
}

void sim_standby_init (sim_t *sim, sim_rm_t *rm)
{
    sim_standby_t *self = &rm->standby;
    if (rm->service || !sim_percent (sim, sim_standbys ? 100 : 40))
        return;

    bool must_serve_3pc = sim_mode == MODE_3PC && (sim->calm || sim_percent (sim, 75));
    bool is_synchronous = must_serve_3pc || sim_percent (sim, 35);
    if (rm->kind == SIM_RM_MYSQL)
        self->kind = SIM_STANDBY_SEMI_SYNCHRONOUS;
    else
        self->kind = is_synchronous ? SIM_STANDBY_SYNCHRONOUS : SIM_STANDBY_ASYNCHRONOUS;
    if (rm->kind == SIM_RM_PGSQL && !must_serve_3pc && sim_percent (sim, 35))
        self->backup = is_synchronous ? SIM_BACKUP_SYNCHRONOUS : SIM_BACKUP_SLOW;
    self->lag_us = sim_between (sim, 100, sim_percent (sim, 70) ? 3 * SIM_MS : 100 * SIM_MS);
    s_attach (sim, rm);

    if (self->kind == SIM_STANDBY_ASYNCHRONOUS && sim->enabled[SIM_FAULT_STANDBY_STALLED] &&
        sim_percent (sim, 15)) {
        s_set_link (sim, rm, SIM_LINK_STALLED);
        s_stop_awaiting (self);
        self->behind_ms = 120000;
        s_set_link_later (sim, rm, sim_between (sim, 10, 40) * SIM_S, SIM_LINK_STREAMING);
    }
}

bool sim_standby_is_any_asynchronous (const sim_t *sim)
{
    for (uint32_t i = 0; i < sim->n_rms; i++)
        if (s_can_be_left_out (&sim->rms[i]->standby))
            return true;
    return false;
}

/* --- the server's answers ----------------------------------------------------------------------- */

/* An agent whose clock has jumped takes a short delay of the standby for a long one. */
static void s_watch_clock (sim_standby_t *self, const sim_proc_t *asker)
{
    bool is_same = self->asker == asker && self->asker_life == asker->life;
    if (is_same && self->asker_clock_ms != asker->clock_ms && s_can_be_left_out (self))
        s_stop_awaiting (self);
    self->asker = asker;
    self->asker_life = asker->life;
    self->asker_clock_ms = asker->clock_ms;
}

/* The positions are one more than the numbers of changes, because a server never has the position 0. */
static void s_list (sim_t *sim, sim_request_t *request)
{
    sim_standby_t *self = &request->rm->standby;
    const sim_server_t *server = request->link.server;
    bool is_synchronous = self->kind == SIM_STANDBY_SYNCHRONOUS;
    standby_t *list = request->standbys = mem_calloc (2, sizeof *list);
    standbys_t *standbys = &request->result.standbys;
    *standbys = (standbys_t){.flushed = server->forced + 1, .n_synchronous = is_synchronous, .list = list};
    if (server != request->rm->primary)
        return;

    s_watch_clock (self, request->sender);
    if (self->link != SIM_LINK_ABSENT)
        list[standbys->count++] =
            (standby_t){.id = self->connection,
                        .name = "standby",
                        .flushed = sim_standby_position (sim, request->rm) + 1,
                        .lag_ms = self->behind_ms,
                        .is_server = true,
                        .is_streaming = self->link != SIM_LINK_CATCHING_UP,
                        .is_synchronous = is_synchronous && self->link != SIM_LINK_CATCHING_UP};
    if (self->behind_ms) /* The server had more before the seed began. */
        list[0].flushed = 0;

    if (self->backup != SIM_BACKUP_NONE)
        list[standbys->count++] =
            (standby_t){.id = UINT64_MAX,
                        .name = "pg_receivewal",
                        .flushed = self->backup == SIM_BACKUP_SYNCHRONOUS ? standbys->flushed : 1,
                        .is_streaming = true,
                        .is_synchronous = is_synchronous && self->backup == SIM_BACKUP_SYNCHRONOUS};
}

/* What an agent knows about a standby ends with its lock.  The next first scan precedes any branch. */
static void s_note_first_scan (const sim_t *sim, sim_rm_t *rm)
{
    sim_standby_t *self = &rm->standby;
    bool is_listed = self->link == SIM_LINK_STREAMING || self->link == SIM_LINK_STALLED;
    if (s_can_be_left_out (self) && (!is_listed || self->behind_ms))
        s_stop_awaiting (self);
    else if (self->awaited_at > sim->now && !sim_rm_other (rm))
        self->awaited_at = sim->now;
}

void sim_standby_list (sim_t *sim, sim_request_t *request)
{
    sim_standby_kind_t kind = request->rm->standby.kind;
    if (kind != SIM_STANDBY_UNSEEN && request->work.op == WORK_RECOVER)
        s_note_first_scan (sim, request->rm);
    if (kind == SIM_STANDBY_SEMI_SYNCHRONOUS)
        request->result.scan.is_replicated = true;
    else if (kind != SIM_STANDBY_UNSEEN)
        s_list (sim, request);
}

bool sim_standby_confirms (const sim_request_t *request)
{
    sim_rm_t *rm = request->rm;
    sim_standby_t *self = &rm->standby;
    if (self->kind == SIM_STANDBY_UNSEEN || s_can_be_left_out (self))
        return true;
    if (request->link.server != rm->primary || self->link != SIM_LINK_STREAMING)
        return false;
    self->flushed = rm->primary->forced = rm->primary->n_undo;
    return true;
}

uint8_t sim_standby_poll (sim_t *sim, sim_request_t *request)
{
    const sim_standby_t *self = &request->rm->standby;
    if (request->link.server->lock != request->link.lock || sim_strikes (sim, SIM_FAULT_RM_RETRY))
        return WORK_RETRY;
    if (self->kind != SIM_STANDBY_SEMI_SYNCHRONOUS) {
        sim_standby_list (sim, request);
        return WORK_OK;
    }

    if (sim_standby_confirms (request))
        return WORK_OK;
    if (self->link == SIM_LINK_STALLED ? MUTANT (BARRIER_KILL_CONFIRMS) : MUTANT (BARRIER_FALLBACK_CONFIRMS))
        return WORK_OK;
    error_set (&request->result.error, TXC_ERMFAIL, "no replica has confirmed the write");
    return WORK_RETRY;
}

void sim_standby_check_begin (sim_t *sim, const sim_request_t *request)
{
    const sim_standby_t *self = &request->rm->standby;
    if (self->needs_consent)
        sim_violation (sim, "left-out-serves", "a branch begins in %s, which was left out as a standby",
                       request->rm->proc.name);

    bool is_known = self->awaited_at <= sim->now && self->unsynced_at + LEARNED_S * SIM_S <= sim->now;
    if (request->work.id.gtrid.mode == MODE_3PC && sim->quiet && is_known && s_can_be_left_out (self))
        sim_violation (sim, "three-phase-unsafe",
                       "a three-phase commit begins in %s, whose standby is asynchronous",
                       request->rm->proc.name);
}

void sim_standby_check_commit (sim_t *sim, const sim_branch_t *branch)
{
    const sim_standby_t *self = &branch->rm->standby;
    uint64_t voted_at = branch->rm->last ? branch->ended_at : branch->prepared_at;
    if (self->kind == SIM_STANDBY_UNSEEN || voted_at < self->awaited_at || branch->vanished)
        return;
    if (sim_standby_position (sim, branch->rm) < branch->position)
        sim_violation (sim, "commit-not-replicated", "%s is decided, and the standby lacks it",
                       sim_branch_name (branch));
}

/* --- failovers ---------------------------------------------------------------------------------- */

bool sim_standby_can_be_promoted (const sim_rm_t *rm)
{
    return rm->standby.kind == SIM_STANDBY_UNSEEN || rm->standby.link != SIM_LINK_CATCHING_UP;
}

/* True if the standby lacks a commit that the leader has had the time to notice as one without a standby. */
static bool s_lacks_old_commit (const sim_t *sim, const sim_rm_t *rm)
{
    SIM_EACH_RM_BRANCH (branch, rm) {
        bool is_old = branch->committed && branch->ended_at + LEARNED_S * SIM_S < sim->now;
        if (is_old && branch->marked && branch->tx->logged_end)
            return true;
    }
    return false;
}

bool sim_standby_promote (sim_t *sim, sim_rm_t *rm)
{
    sim_standby_t *self = &rm->standby;
    const sim_server_t *server = rm->primary;
    if (self->kind == SIM_STANDBY_UNSEEN)
        return false;

    size_t flushed = sim_standby_position (sim, rm);
    bool is_awaited = flushed == server->n_undo || self->awaited_at <= server->undo[flushed].at;
    for (const sim_undo_t *undo = server->undo + flushed; undo < server->undo + server->n_undo; undo++)
        if (undo->branch && undo->at >= self->awaited_at && undo->row.state == SIM_BRANCH_ROLLED_BACK &&
            undo->branch->wrote && undo->first &&
            !undo->branch->vanished) /* else an earlier copy has lost it */
            undo->branch->failed_over = true;

    self->needs_consent |= sim->quiet && self->behind_ms && s_lacks_old_commit (sim, rm);
    s_attach (sim, rm);
    self->flushed = flushed;
    return is_awaited;
}

void sim_standby_rebuild (sim_t *sim, sim_rm_t *rm)
{
    if (rm->standby.kind == SIM_STANDBY_UNSEEN)
        return;
    rm->standby.flushed = rm->primary->forced;
    s_attach (sim, rm);
    s_stop_awaiting (&rm->standby);
}

/* --- faults ------------------------------------------------------------------------------------- */

static void s_on_fail_over (sim_t *sim, sim_event_t *event)
{
    sim_rm_t *rm = event->data;
    if (!sim->healed && event->a == rm->standby.changes)
        sim_rm_fail_over (sim, rm);
}

static void s_fail_over_later (sim_t *sim, sim_rm_t *rm, uint64_t delay_us)
{
    sim_event_t *event = sim_after (sim, delay_us, NULL, 0, s_on_fail_over);
    event->data = rm;
    event->a = rm->standby.changes;
}

static void s_stall (sim_t *sim, sim_rm_t *rm)
{
    uint64_t us = sim_between (sim, 100, sim_percent (sim, 50) ? 2000 : STALL_MOST_S * 1000) * SIM_MS;
    s_set_link (sim, rm, SIM_LINK_STALLED);
    s_set_link_later (sim, rm, us, SIM_LINK_STREAMING);
    if (sim->enabled[SIM_FAULT_RM_FAILOVER] && sim_percent (sim, 60))
        s_fail_over_later (sim, rm, sim_between (sim, 1, us - 1));
}

/* The senders of a dying primary end first.  The standby is promoted, so it must still count. */
static void s_die_slowly (sim_t *sim, sim_rm_t *rm)
{
    s_set_link (sim, rm, SIM_LINK_ABSENT);
    uint64_t us = sim_between (sim, 1, DYING_MOST_MS) * SIM_MS;
    s_fail_over_later (sim, rm, us);
    s_set_link_later (sim, rm, us + 1, SIM_LINK_STREAMING);
}

/* Patroni leaves the synchronous mode when its standby does not answer. */
static void s_change_mode (sim_t *sim, sim_rm_t *rm)
{
    sim_standby_t *self = &rm->standby;
    bool was_synchronous = self->kind == SIM_STANDBY_SYNCHRONOUS;
    self->kind = was_synchronous ? SIM_STANDBY_ASYNCHRONOUS : SIM_STANDBY_SYNCHRONOUS;
    self->unsynced_at = sim->now;
    sim_trace (sim, rm->proc.name, "its standby becomes %s",
               was_synchronous ? "asynchronous" : "synchronous");
    if (was_synchronous && sim_percent (sim, 70))
        s_stall (sim, rm);
}

static void s_on_fault (sim_t *sim, sim_event_t *event)
{
    sim_rm_t *rm = sim->rms[sim_below (sim, sim->n_rms)];
    sim_standby_t *self = &rm->standby;
    sim_fault_t fault = (sim_fault_t) event->a;
    if (sim->healed || self->kind == SIM_STANDBY_UNSEEN || self->link != SIM_LINK_STREAMING)
        return;
    if (sim->calm && self->kind != SIM_STANDBY_ASYNCHRONOUS)
        return; /* The server's own commits would wait. */
    if (fault == SIM_FAULT_STANDBY_MODE_CHANGED && rm->kind != SIM_RM_PGSQL)
        return;

    sim_count (sim, fault);
    if (fault == SIM_FAULT_STANDBY_MODE_CHANGED)
        s_change_mode (sim, rm);
    else if (fault == SIM_FAULT_STANDBY_STALLED)
        s_stall (sim, rm);
    else if (sim->enabled[SIM_FAULT_RM_FAILOVER] && sim_percent (sim, 40))
        s_die_slowly (sim, rm);
    else
        s_disconnect (sim, rm);
}

void sim_standby_draw_faults (sim_t *sim)
{
    if (!sim_standbys || sim->calm)
        return;

    sim->quiet = !sim_goes_back && !sim_lasting && !sim_stopped && !sim_readers && sim_percent (sim, 40);
    if (sim->quiet) {
        memset (sim->enabled, 0, sizeof sim->enabled);
        memset (sim->rate, 0, sizeof sim->rate);
        sim->grows = false;
    }
    sim->enabled[SIM_FAULT_STANDBY_STALLED] = sim->enabled[SIM_FAULT_RM_FAILOVER] = true;
    sim->enabled[SIM_FAULT_STATEMENT_SLOW] |= !sim->quiet && sim_percent (sim, 30);
    sim->enabled[SIM_FAULT_STANDBY_RESTARTED] = sim_percent (sim, 50);
    sim->enabled[SIM_FAULT_STANDBY_MODE_CHANGED] = sim_percent (sim, 30);
}

/* The restart of a standby must fail nothing, so it also happens in seeds without faults. */
void sim_standby_plan (sim_t *sim, uint64_t until_us)
{
    static const sim_fault_t faults[] = {SIM_FAULT_STANDBY_STALLED, SIM_FAULT_STANDBY_RESTARTED,
                                         SIM_FAULT_STANDBY_MODE_CHANGED};
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
        if (!sim->enabled[faults[i]] && !(sim->calm && faults[i] == SIM_FAULT_STANDBY_RESTARTED))
            continue;
        for (uint32_t times = 1 + sim_below (sim, 10); times > 0; times--)
            sim_after (sim, sim_between (sim, 0, until_us >> sim_below (sim, 5)), NULL, 0, s_on_fault)->a =
                faults[i];
    }
}
