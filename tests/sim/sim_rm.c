/* SPDX-License-Identifier: Apache-2.0 */
/* A resource manager's data and sessions, and its crashes. */
#include "sim_rm.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_check.h"
#include "sim_trace.h"

static bool s_may_be_last (const sim_t *sim, const sim_rm_t *self)
{
    for (uint32_t i = 0; i < self->proc.index; i++)
        if (sim->rms[i]->last)
            return false; /* no transaction can have two */
    return self->kind == SIM_RM_PGSQL && self->markers && sim_mode == MODE_2PC;
}

void sim_rm_new (sim_t *sim, uint32_t index)
{
    sim_rm_t *self = mem_calloc (1, sizeof *self);
    self->proc = (sim_proc_t){.kind = SIM_RM, .index = (uint8_t) index, .number = (uint8_t) sim->n_procs};
    self->service = sim_services && !sim_bad_standby && (index == 0 || sim_percent (sim, 25));
    bool has_bad_standby = sim_bad_standby && index == 0;
    self->kind = self->service || has_bad_standby || sim_percent (sim, 50) ? SIM_RM_PGSQL : SIM_RM_MYSQL;
    self->markers = !self->service && (sim_percent (sim, 90) || sim_mode == MODE_3PC);
    self->last = s_may_be_last (sim, self) && sim_percent (sim, 20);
    const char *kind = self->kind == SIM_RM_PGSQL ? "pg" : "my";
    snprintf (self->proc.name, sizeof self->proc.name, "%s%u", self->service ? "svc" : kind, index);
    self->database = sim_random (sim) | 1;
    self->binary_log = self->kind == SIM_RM_MYSQL && (self->database & 2) != 0;
    self->commits_alone = self->binary_log && self->markers && (self->database & 4) != 0;
    self->is_mariadb = self->binary_log || (self->kind == SIM_RM_MYSQL && (self->database & 4) != 0);
    self->takeover_us = sim_between (sim, 3, 8) * SIM_S;
    for (uint32_t i = 0; i < SIM_SERVERS; i++)
        self->servers[i] = (sim_server_t){.rm = self, .index = i};
    self->primary = &self->servers[0];
    self->primary->exists = true;
    list_init (&self->branches);
    self->proc.sim = sim;
    sim_standby_init (sim, self);
    self->may_split = self->standby.kind == SIM_STANDBY_UNSEEN && (self->database & 24) == 24;
    sim->procs[sim->n_procs++] = &self->proc;
    sim->rms[index] = self;
    sim_rm_start (sim, self);
    sim_trace (sim, self->proc.name, "has %s%s%s", self->markers ? "markers" : "no markers",
               self->binary_log ? ", and a binary log" : "", self->last ? ", and is a last resource" : "");
}

void sim_rm_destroy (sim_t *sim, uint32_t index)
{
    for (uint32_t i = 0; i < SIM_SERVERS; i++)
        free (sim->rms[index]->servers[i].undo);
    free (sim->rms[index]);
}

sim_rm_t *sim_rm_named (const sim_t *sim, const char *name)
{
    for (uint32_t i = 0; i < sim->n_rms; i++)
        if (strcmp (sim->rms[i]->proc.name, name) == 0)
            return sim->rms[i];
    return NULL;
}

sim_server_t *sim_rm_other (const sim_rm_t *self)
{
    sim_server_t *other = &self->primary->rm->servers[1 - self->primary->index];
    return other->exists ? other : NULL;
}

sim_branch_t *sim_rm_branch (const sim_t *sim, const sim_request_t *request)
{
    return sim_branch_find (sim, &request->work.id.gtrid, request->rm->proc.name, request->work.id.token);
}

static void s_trace (sim_t *sim, const sim_server_t *server, const sim_branch_t *branch, const char *what)
{
    sim_trace (sim, branch->rm->proc.name, "server %u %s %s", server->index, what, sim_branch_name (branch));
}

/* --- data ------------------------------------------------------------------------ */

static void s_remember (sim_server_t *server, sim_undo_t undo)
{
    if (server->n_undo == server->max_undo) {
        server->max_undo = server->max_undo ? 2 * server->max_undo : 64;
        server->undo = mem_realloc (server->undo, server->max_undo * sizeof *server->undo);
    }
    undo.at = server->rm->proc.sim->now;
    server->undo[server->n_undo++] = undo;
    server->forced = server->n_undo;
}

void sim_rm_set_row (sim_server_t *server, sim_branch_t *branch, sim_row_t row, bool first)
{
    sim_row_t old = branch->rows[server->index];
    if (old.state == SIM_BRANCH_ACTIVE)
        old.state = SIM_BRANCH_ROLLED_BACK; /* no copy has an open transaction */
    s_remember (server, (sim_undo_t){.branch = branch,
                                     .row = old,
                                     .participant = branch->participants[server->index],
                                     .first = first});
    branch->rows[server->index] = row;
}

void sim_rm_set_participant (sim_server_t *server, sim_branch_t *branch, sim_participant_t participant,
                             bool first)
{
    sim_rm_set_row (server, branch, branch->rows[server->index], first);
    branch->participants[server->index] = participant;
}

void sim_rm_set_cursor (sim_server_t *server, cursor_t cursor)
{
    s_remember (server, (sim_undo_t){.cursor = server->cursor,
                                     .hold = server->hold,
                                     .had_gap = server->had_gap,
                                     .first = true});
    server->cursor = cursor;
    server->had_gap |= cursor.gap;
}

void sim_rm_set_hold (sim_server_t *server, cursor_t hold)
{
    sim_rm_set_cursor (server, server->cursor);
    server->hold = hold;
}

static void s_set_state (sim_server_t *server, sim_branch_t *branch, sim_row_t row)
{
    if (sim_rm_other (server->rm)) { /* the other primary does not get this change */
        bool was_active = branch->rows[server->index].state == SIM_BRANCH_ACTIVE;
        branch->vanished |= was_active;
        if (!was_active)
            sim_rm_lose_end (&server->rm->servers[1 - server->index], branch,
                             branch->committed || row.state == SIM_BRANCH_COMMITTED);
    }
    sim_rm_set_row (server, branch, row, true);
}

static void s_detach (const sim_server_t *server, sim_branch_t *branch)
{
    if (branch->server == server)
        branch->server_attached = branch->client_attached = branch->op_pending = false;
}

void sim_rm_prepare (sim_t *sim, sim_server_t *server, sim_branch_t *branch)
{
    s_trace (sim, server, branch, "prepares");
    s_set_state (server, branch, (sim_row_t){SIM_BRANCH_PREPARED, branch->rows[server->index].marker});
    branch->prepared_at = sim->now;
    branch->position = server->n_undo;
    branch->unserved = server->rm->served && server->rm->served != server;
    sim_check_prepared (sim, branch);
    if (sim_strikes (sim, SIM_FAULT_STRANGER))
        sim_rm_expect_meddling (sim, server, branch, (sim_percent (sim, 50) ? 1 : 20) * sim->delay_us);
}

/* MariaDB with a binary log prepares the branch durably, and then commits it without a flush. */
static void s_commit_unforced (sim_server_t *server, sim_branch_t *branch, sim_row_t row)
{
    s_set_state (server, branch, (sim_row_t){SIM_BRANCH_PREPARED, branch->rows[server->index].marker});
    size_t forced = server->forced;
    sim_rm_set_row (server, branch, row, false);
    server->forced = forced;
}

void sim_rm_commit (sim_t *sim, sim_server_t *server, sim_branch_t *branch)
{
    s_trace (sim, server, branch, "commits");
    branch->one_phase |= branch->is_alone;
    sim_check_committed (sim, branch);
    sim_row_t row = {SIM_BRANCH_COMMITTED, branch->rows[server->index].marker};
    if (branch->marked)
        row.marker = branch->one_phase ? SIM_MARKER_ONE_PHASE : SIM_MARKER_COMMITTED;
    if (branch->wrote && branch->one_phase && server->rm->binary_log && !server->rm->commits_alone)
        s_commit_unforced (server, branch, row);
    else if (branch->wrote)
        s_set_state (server, branch, row);
    else
        branch->rows[server->index] = row;
    branch->committed = branch->ended_by_op = true;
    branch->ended_at = sim->now;
    sim->hand_committed |= branch->marked && (branch->by_hand || sim_branch_is_split (branch));
    s_detach (server, branch);
}

void sim_rm_roll_back (sim_t *sim, sim_server_t *server, sim_branch_t *branch, bool by_op)
{
    s_trace (sim, server, branch, by_op ? "rolls back" : "loses");
    sim_row_t *row = &branch->rows[server->index];
    size_t forced = server->forced;
    if (row->state == SIM_BRANCH_PREPARED)
        s_set_state (server, branch, (sim_row_t){SIM_BRANCH_ROLLED_BACK, row->marker});
    else
        row->state = SIM_BRANCH_ROLLED_BACK;
    if (server->rm->kind == SIM_RM_MYSQL)
        server->forced = forced;
    branch->ended_by_op = by_op;
    branch->ended_at = sim->now;
    s_detach (server, branch);
    sim_check_rolled_back (sim, branch, by_op);
}

/* --- sessions -------------------------------------------------------------------- */

sim_link_t sim_rm_connect (sim_server_t *server, uint64_t lock)
{
    return (sim_link_t){.server = server, .life = server->life, .takeovers = server->takeovers, .lock = lock};
}

bool sim_rm_is_connected (const sim_request_t *request)
{
    const sim_link_t *link = &request->link;
    if (!link->server || !link->server->life)
        return false;
    if (request->rm->service)
        return true;
    if (link->life != link->server->life)
        return false;
    return request->sender->kind == SIM_CLIENT || link->takeovers == link->server->takeovers;
}

void sim_rm_close_session (sim_t *sim, sim_branch_t *branch)
{
    if (!branch->server_attached)
        return;
    sim_server_t *server = branch->server;
    s_trace (sim, server, branch, "ends the session of");
    branch->session.is_closed = true;
    s_detach (server, branch);
    if (branch->rows[server->index].state == SIM_BRANCH_ACTIVE)
        sim_rm_roll_back (sim, server, branch, false);
}

/* A server mostly notices a closed connection at once, but a half-open one only when keepalives fail. */
static uint64_t s_noticed_after (sim_t *sim)
{
    if (sim_percent (sim, 70))
        return sim_between (sim, 10, 5 * SIM_MS);
    return sim_between (sim, SIM_MS, sim->healed ? 5 * SIM_S : 60 * SIM_S);
}

static void s_on_close (sim_t *sim, sim_event_t *event)
{
    sim_branch_t *branch = event->data;
    if (!branch->op_pending)
        sim_rm_close_session (sim, branch);
}

void sim_rm_lose_client (sim_t *sim, sim_branch_t *branch)
{
    branch->client_attached = false;
    if (branch->server_attached)
        sim_after (sim, s_noticed_after (sim), NULL, 0, s_on_close)->data = branch;
}

static void s_on_lock_closed (sim_t *sim, sim_event_t *event)
{
    sim_server_t *server = event->data;
    if (server->lock != event->a)
        return;
    sim_trace (sim, server->rm->proc.name, "server %u releases the agent's lock", server->index);
    server->lock = 0;
}

void sim_rm_release_lock (sim_t *sim, const sim_link_t *link)
{
    if (link->server)
        s_on_lock_closed (sim, &(sim_event_t){.data = link->server, .a = link->lock});
}

void sim_rm_lose_lock (sim_t *sim, const sim_link_t *link)
{
    if (!link->server)
        return;
    sim_event_t *event = sim_after (sim, s_noticed_after (sim), NULL, 0, s_on_lock_closed);
    event->data = link->server;
    event->a = link->lock;
}

/* --- requests that were reported lost ------------------------------------------------ */

void sim_request_fini (sim_request_t *request)
{
    blob_destroy (&request->work.body);
    blob_destroy (&request->result.body);
    free (request->found);
    free (request->open);
    free (request->markers);
    free (request->standbys);
}

void sim_request_lose (sim_request_t *request)
{
    const work_t *work = &request->work;
    blob_destroy (&request->result.body);
    request->result = (work_done_t){.op = work->op,
                                    .id = work->id,
                                    .branch = work->branch,
                                    .lock = work->lock,
                                    .status = WORK_LOST,
                                    .prepare_status = WORK_LOST,
                                    .connection_lost = true};
    error_set (&request->result.error, TXC_ERMFAIL, "the connection was lost");
}

static bool s_can_still_run (const sim_request_t *request, const sim_branch_t *branch)
{
    if (!sim_rm_is_connected (request))
        return false;
    if (request->pinned)
        return branch && branch->server_attached;
    return request->rm->service || !branch || branch->fences == request->fences;
}

static void s_on_late (sim_t *sim, sim_event_t *event)
{
    sim_request_t *request = event->data;
    sim_branch_t *branch = sim_rm_branch (sim, request);
    if (s_can_still_run (request, branch)) {
        if (request->work.op == WORK_PREPARE)
            sim_count (sim, SIM_FAULT_LATE_PREPARE);
        sim_trace (sim, request->rm->proc.name, "runs a %s whose connection was reported lost",
                   work_name (request->work.op));
        sim_rm_run (sim, request);
    }
    if (request->pinned && branch)
        sim_rm_close_session (sim, branch);
}

static void s_free_request (sim_event_t *event)
{
    sim_request_fini (event->data);
    free (event->data);
}

void sim_rm_expect_late (sim_t *sim, const sim_request_t *request)
{
    ASSERT (request->stage == 0);
    sim_request_t *copy = mem_alloc (sizeof *copy);
    *copy = *request;
    copy->reply = nullptr;
    copy->work.body = blob_ref (request->work.body);
    sim_branch_t *branch = sim_rm_branch (sim, request);
    if (branch) {
        copy->fences = branch->fences;
        branch->op_pending |= request->pinned && branch->server_attached;
    }
    uint64_t delay =
        sim_percent (sim, 60) ? sim_between (sim, 1, 20 * SIM_MS) : sim_between (sim, SIM_MS, 10 * SIM_S);
    sim_event_t *event = sim_after (sim, delay, NULL, 0, s_on_late);
    event->data = copy;
    event->drop = s_free_request;
}

/* --- crashes -------------------------------------------------------------------------- */

void sim_rm_stop_server (sim_t *sim, sim_server_t *server)
{
    server->life = server->lock = 0;
    SIM_EACH_RM_BRANCH (branch, server->rm)
        if (branch->server == server)
            sim_rm_close_session (sim, branch);
}

void sim_rm_crash (sim_t *sim, sim_rm_t *self)
{
    if (!self->proc.up)
        return;
    sim_server_t *server = self->primary;
    sim_trace (sim, self->proc.name, "server %u crashes", server->index);
    self->proc.up = false;
    sim_rm_stop_server (sim, server);
    if (server->forced < server->n_undo && sim_percent (sim, 70)) {
        sim_count (sim, SIM_FAULT_ROLLBACK_REAPPEARED);
        sim_rm_undo (sim, server, server->forced);
    }
}

void sim_rm_start (sim_t *sim, sim_rm_t *self)
{
    if (self->proc.up)
        return;
    sim_proc_begin (sim, &self->proc);
    self->primary->life = ++self->lives;
    sim_trace (sim, self->proc.name, "server %u starts", self->primary->index);
}

/* --- administrators --------------------------------------------------------------------- */

static void s_on_meddle (sim_t *sim, sim_event_t *event)
{
    sim_branch_t *branch = event->data;
    sim_server_t *server = &branch->rm->servers[event->a];
    if (!server->life || branch->rows[server->index].state != SIM_BRANCH_PREPARED)
        return;
    sim_trace (sim, branch->rm->proc.name, "an administrator ends a branch by hand");
    if (branch->rm->kind == SIM_RM_MYSQL && branch->server == server)
        sim_rm_close_session (sim, branch);
    branch->by_hand = branch->tx->by_hand = true;
    if (sim_percent (sim, 40))
        sim_rm_commit (sim, server, branch);
    else
        sim_rm_roll_back (sim, server, branch, true);
}

void sim_rm_expect_meddling (sim_t *sim, sim_server_t *server, sim_branch_t *branch, uint64_t within_us)
{
    sim_event_t *event = sim_after (sim, sim_between (sim, 1, within_us), NULL, 0, s_on_meddle);
    event->data = branch;
    event->a = server->index;
}

void sim_rm_plant (sim_t *sim, sim_rm_t *self)
{
    gtrid_t gtrid = {.cluster = sim_random (sim) | 1, .session = 1, .n = sim_below (sim, 9) + 1, .mode = 'p'};
    if (sim->cluster && sim_percent (sim, 50)) { /* forged: our cluster, a session that was never opened */
        gtrid.cluster = sim->cluster;
        gtrid.session = 1000000000 + sim_below (sim, 1000);
    }
    sim_branch_t *branch = sim_branch_get (sim, self, &gtrid, sim_random (sim) | 1);
    branch->tx->planted = branch->foreign = true;
    branch->other_rm = sim_percent (sim, 30);
    branch->prepared_at = sim->now;
    for (uint32_t i = 0; i < SIM_SERVERS; i++)
        branch->rows[i].state = SIM_BRANCH_PREPARED;
    sim_count (sim, SIM_FAULT_FOREIGN_BRANCH);
    s_trace (sim, self->primary, branch, "gets the foreign branch");
}
