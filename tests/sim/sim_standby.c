/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_standby.h"

#include <stdio.h>

#include "base/heap.h"
#include "base/mem.h"
#include "sim_rm.h"
#include "sim_trace.h"

/* --- the links ---------------------------------------------------------------------------------- */

bool sim_standby_can_be_left_out (const sim_rm_t *rm)
{
    return rm->standby.kind == SIM_STANDBY_ASYNCHRONOUS || rm->standby.backup == SIM_BACKUP_SYNCHRONOUS;
}

bool sim_standby_is_any_asynchronous (const sim_t *sim)
{
    for (uint32_t i = 0; i < sim->n_rms; i++)
        if (sim_standby_can_be_left_out (sim->rms[i]))
            return true;
    return false;
}

static void s_receive (const sim_t *sim, sim_standby_t *self)
{
    const sim_server_t *server = self->rm->primary;
    for (; self->flushed < server->forced; self->flushed++) {
        uint64_t written_at = server->undo[self->flushed].at;
        uint64_t at = later_ms (written_at + self->lag_us, self->link_at);
        bool arrives = self->link == SIM_LINK_STREAMING && at <= sim->now;
        sim_standby_note_wait (self, arrives ? at : sim->now, arrives);
        if (!arrives)
            return;
        self->progressed_at = at;
        self->delay_us = at - later_ms (written_at, self->caught_up_at);
    }
}

void sim_standby_receive (const sim_t *sim, sim_rm_t *rm)
{
    SIM_EACH_STANDBY (standby, rm)
        s_receive (sim, standby);
}

void sim_standby_set_lag (sim_t *sim, sim_standby_t *self, uint64_t lag_us)
{
    s_receive (sim, self);
    self->lag_us = lag_us;
    self->link_at = sim->now;
    sim_trace (sim, self->rm->proc.name, "its %s lags by %u ms", self->name, (unsigned) (lag_us / SIM_MS));
}

static bool s_is_listed_as_streaming (const sim_standby_t *self)
{
    return self->link == SIM_LINK_STREAMING || self->link == SIM_LINK_STALLED;
}

void sim_standby_set_link (sim_t *sim, sim_standby_t *self, sim_standby_link_t link)
{
    static const char *const texts[] = {"is absent", "is on an old timeline", "catches up", "streams",
                                        "is stalled"};
    s_receive (sim, self);
    if (self->link == SIM_LINK_CATCHING_UP)
        self->caught_up_at = sim->now;

    /* An agent that has not asked for seconds cannot tell whether the standby was silent before it left. */
    self->may_be_blamed |= link == SIM_LINK_ABSENT && !sim->quiet;
    self->link = link;
    self->link_at = sim->now;
    self->behind_ms = 0;
    self->changes++;
    sim_trace (sim, self->rm->proc.name, "its %s %s, with %zu of %zu changes", self->name, texts[link],
               self->flushed, self->rm->primary->n_undo);
}

static void s_on_link (sim_t *sim, sim_event_t *event)
{
    sim_standby_t *self = event->data;
    sim_standby_link_t link = (sim_standby_link_t) event->b;
    if (event->a != self->changes)
        return;

    self->connection += self->link == SIM_LINK_ABSENT && link != SIM_LINK_STREAMING;
    sim_standby_set_link (sim, self, link);
    sim_standby_note_link (sim, self);

    uint64_t most_ms = sim_standby_can_be_left_out (self->rm) ? 12000 : 500;
    if (link == SIM_LINK_OLD_TIMELINE)
        sim_standby_change_link (sim, self, sim_between (sim, 1, most_ms / 2) * SIM_MS, SIM_LINK_CATCHING_UP);
    else if (link == SIM_LINK_CATCHING_UP)
        sim_standby_change_link (sim, self, sim_between (sim, 1, most_ms) * SIM_MS, SIM_LINK_STREAMING);
}

void sim_standby_change_link (sim_t *sim, sim_standby_t *self, uint64_t delay_us, sim_standby_link_t link)
{
    sim_event_t *event = sim_after (sim, delay_us, NULL, 0, s_on_link);
    event->data = self;
    event->a = self->changes;
    event->b = link;
}

void sim_standby_disconnect (sim_t *sim, sim_standby_t *self, uint64_t for_us)
{
    sim_standby_set_link (sim, self, SIM_LINK_ABSENT);
    sim_standby_note_link (sim, self);
    bool has_diverged = self->rm->kind == SIM_RM_PGSQL && sim_percent (sim, 30);
    sim_standby_change_link (sim, self, for_us, has_diverged ? SIM_LINK_OLD_TIMELINE : SIM_LINK_CATCHING_UP);
}

/* Gives the primary standbys that have so many changes.  Each is connected already, or comes later. */
static void s_attach (sim_t *sim, sim_rm_t *rm, size_t flushed)
{
    rm->standby.unsynced_at = sim->now;
    SIM_EACH_STANDBY (standby, rm) {
        standby->flushed = rm->primary->forced;
        sim_standby_set_link (sim, standby, SIM_LINK_STREAMING);
        if (rm->standby.kind == SIM_STANDBY_ASYNCHRONOUS && !sim_bad_standby && sim_percent (sim, 30))
            sim_standby_disconnect (sim, standby, sim_between (sim, 100, 5000) * SIM_MS);

        standby->flushed = flushed;
        standby->connection++;
        standby->delay_us = 0;
        standby->is_cut_off = false;
        standby->awaited_at = standby->late_at = SIM_NEVER;
    }
}

static void s_draw_kind (sim_t *sim, sim_rm_t *rm)
{
    sim_standbys_t *self = &rm->standby;
    bool must_serve_3pc = sim_mode == MODE_3PC && (sim->calm || sim_percent (sim, 75));
    bool is_bad = sim_bad_standby && rm->proc.index == 0;
    bool is_synchronous = !is_bad && (must_serve_3pc || sim_percent (sim, 35));
    if (rm->kind == SIM_RM_MYSQL)
        self->kind = SIM_STANDBY_SEMI_SYNCHRONOUS;
    else
        self->kind = is_synchronous ? SIM_STANDBY_SYNCHRONOUS : SIM_STANDBY_ASYNCHRONOUS;
    if (rm->kind == SIM_RM_PGSQL && !must_serve_3pc && sim_percent (sim, 35))
        self->backup = is_synchronous ? SIM_BACKUP_SYNCHRONOUS : SIM_BACKUP_SLOW;

    bool has_several = self->kind == SIM_STANDBY_ASYNCHRONOUS && sim_percent (sim, 50);
    self->count = has_several ? (uint32_t) sim_between (sim, 2, SIM_STANDBYS_MAX) : 1;
}

void sim_standby_init (sim_t *sim, sim_rm_t *rm)
{
    sim_standbys_t *self = &rm->standby;
    if (rm->service || !sim_percent (sim, sim_standbys ? 100 : 40))
        return;

    s_draw_kind (sim, rm);
    SIM_EACH_STANDBY (standby, rm) {
        standby->rm = rm;
        snprintf (standby->name, sizeof standby->name, "standby-%c", (char) ('a' + (standby - self->list)));
        standby->lag_us = sim_between (sim, 100, sim_percent (sim, 70) ? 3 * SIM_MS : 100 * SIM_MS);
    }
    s_attach (sim, rm, 0);

    if (self->kind == SIM_STANDBY_ASYNCHRONOUS && sim->enabled[SIM_FAULT_STANDBY_STALLED] &&
        sim_percent (sim, 15)) {
        sim_standby_t *first = self->list;
        sim_standby_set_link (sim, first, SIM_LINK_STALLED);
        first->behind_ms = 120000;
        first->late_at = 0;
        first->may_be_blamed = true;
        sim_standby_change_link (sim, first, sim_between (sim, 10, 40) * SIM_S, SIM_LINK_STREAMING);
    }
}

/* --- the server's answers ----------------------------------------------------------------------- */

/* PostgreSQL forgets the lag of a standby that has all changes, at once or with the next regular report. */
static uint64_t s_reported_lag_ms (const sim_t *sim, const sim_standby_t *self)
{
    uint64_t memory_us = self->rm->database & 8 ? 10 * SIM_S : 0;
    bool is_idle = self->flushed >= self->rm->primary->forced && sim->now >= self->progressed_at + memory_us;
    return self->behind_ms + (is_idle ? 0 : self->delay_us / SIM_MS);
}

/* The positions are one more than the numbers of changes, because a server never has the position 0. */
static standby_t s_describe (const sim_t *sim, const sim_standby_t *self)
{
    const sim_standbys_t *all = &self->rm->standby;
    bool is_streaming = s_is_listed_as_streaming (self);
    standby_t standby = {.id = self->connection * SIM_STANDBYS_MAX + (uint64_t) (self - all->list),
                         .flushed = self->flushed + 1,
                         .lag_ms = s_reported_lag_ms (sim, self),
                         .is_server = true,
                         .is_streaming = is_streaming,
                         .is_synchronous = is_streaming && all->kind == SIM_STANDBY_SYNCHRONOUS};
    copy_text (standby.name, sizeof standby.name, self->name);

    if (self->link == SIM_LINK_OLD_TIMELINE)
        standby.flushed = self->rm->primary->forced + 1000;
    else if (self->behind_ms) /* The server had more before the seed began. */
        standby.flushed = 0;
    return standby;
}

static void s_list (sim_t *sim, sim_request_t *request)
{
    sim_rm_t *rm = request->rm;
    bool is_synchronous = rm->standby.kind == SIM_STANDBY_SYNCHRONOUS;
    standby_t *list = request->standbys = mem_calloc (SIM_STANDBYS_MAX + 1, sizeof *list);
    standbys_t *standbys = &request->result.standbys;
    *standbys = (standbys_t){.n_synchronous = is_synchronous, .list = list};
    if (request->link.server != rm->primary)
        return;

    SIM_EACH_STANDBY (standby, rm)
        if (standby->link != SIM_LINK_ABSENT)
            list[standbys->count++] = s_describe (sim, standby);

    uint64_t position = rm->primary->forced + 1;
    bool is_backup_synchronous = rm->standby.backup == SIM_BACKUP_SYNCHRONOUS;
    if (rm->standby.backup != SIM_BACKUP_NONE)
        list[standbys->count++] = (standby_t){.id = UINT64_MAX,
                                              .name = "pg_receivewal",
                                              .flushed = is_backup_synchronous ? position : 1,
                                              .is_streaming = true,
                                              .is_synchronous = is_synchronous && is_backup_synchronous};
    if (standbys->count > 0) /* The plugin reads no position from a server without senders. */
        standbys->flushed = position;
}

void sim_standby_list (sim_t *sim, sim_request_t *request)
{
    sim_standby_kind_t kind = request->rm->standby.kind;
    sim_standby_receive (sim, request->rm);
    sim_standby_note_request (sim, request);
    if (kind == SIM_STANDBY_SEMI_SYNCHRONOUS)
        request->result.scan.is_replicated = true;
    else if (kind != SIM_STANDBY_UNSEEN)
        s_list (sim, request);
}

bool sim_standby_confirms (const sim_request_t *request)
{
    sim_rm_t *rm = request->rm;
    sim_standby_t *only = rm->standby.list;
    if (rm->standby.kind == SIM_STANDBY_UNSEEN || sim_standby_can_be_left_out (rm))
        return true;
    if (request->link.server != rm->primary || only->link != SIM_LINK_STREAMING)
        return false;
    s_receive (rm->proc.sim, only);
    only->flushed = rm->primary->forced = rm->primary->n_undo;
    return true;
}

uint8_t sim_standby_poll (sim_t *sim, sim_request_t *request)
{
    const sim_standbys_t *self = &request->rm->standby;
    if (request->link.server->lock != request->link.lock || sim_strikes (sim, SIM_FAULT_RM_RETRY))
        return WORK_RETRY;
    if (self->kind != SIM_STANDBY_SEMI_SYNCHRONOUS) {
        sim_standby_list (sim, request);
        return WORK_OK;
    }

    if (sim_standby_confirms (request))
        return WORK_OK;
    bool is_stalled = self->list[0].link == SIM_LINK_STALLED;
    if (is_stalled ? MUTANT (BARRIER_KILL_CONFIRMS) : MUTANT (BARRIER_FALLBACK_CONFIRMS))
        return WORK_OK;
    error_set (&request->result.error, TXC_ERMFAIL, "no replica has confirmed the write");
    return WORK_RETRY;
}

/* --- failovers ---------------------------------------------------------------------------------- */

bool sim_standby_can_be_promoted (const sim_rm_t *rm)
{
    SIM_EACH_STANDBY (standby, rm)
        if (!standby->is_cut_off && (standby->link == SIM_LINK_ABSENT || s_is_listed_as_streaming (standby)))
            return true;
    return rm->standby.kind == SIM_STANDBY_UNSEEN;
}

size_t sim_standby_position (const sim_t *sim, sim_rm_t *rm)
{
    size_t most = 0;
    sim_standby_receive (sim, rm);
    SIM_EACH_STANDBY (standby, rm)
        if (!standby->is_cut_off && standby->flushed > most)
            most = standby->flushed;
    return most;
}

bool sim_standby_promote (sim_t *sim, sim_rm_t *rm)
{
    if (rm->standby.kind == SIM_STANDBY_UNSEEN)
        return false;

    size_t flushed = sim_standby_position (sim, rm);
    bool is_awaited = sim_standby_note_promotion (rm, flushed);
    s_attach (sim, rm, flushed);
    return is_awaited;
}

void sim_standby_rebuild (sim_t *sim, sim_rm_t *rm)
{
    s_attach (sim, rm, rm->primary->forced);
    SIM_EACH_STANDBY (standby, rm)
        standby->may_be_blamed = true; /* It has left the list of an old primary. */
}
