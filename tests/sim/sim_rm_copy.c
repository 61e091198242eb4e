/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Other copies of a database: restored backups, and promoted standbys.
 *
 * A copy is the state of the database after some earlier transaction. So branches, markers and the cursor
 * always go back together.
 */
#include "sim_rm.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "sim_reflog.h"
#include "sim_trace.h"

enum { LAG_MAX = 12 /* transactions that a standby lacks at most */ };

void sim_rm_lose_end (const sim_server_t *copy, sim_branch_t *branch, bool is_commit)
{
    branch->reappeared = true;

    /* A participant that has missed PreCommit has nothing but the commit of its branch to remember that all
     * have voted. */
    const row_state_t *row = &branch->participants[copy->index].state;
    if (branch->tx->gtrid.mode == MODE_3PC && is_commit && row->kind != VOTE_YES && !row->outcome)
        sim_rm_lose_participant (branch);
}

static void s_undo_row (sim_t *sim, sim_server_t *server, const sim_undo_t *undo)
{
    sim_branch_t *branch = undo->branch;
    sim_row_t *row = &branch->rows[server->index];
    if (row->state != undo->row.state) {
        bool is_prepared = undo->row.state == SIM_BRANCH_PREPARED;
        sim_trace (sim, server->rm->proc.name, "server %u %s %s", server->index,
                   is_prepared ? "has prepared again" : "no longer has", sim_branch_name (branch));
        /* For a commit in one phase, a copy that has only its prepare lacks the whole commit. */
        branch->vanished |= !is_prepared || (branch->is_alone && branch->committed);
        if (is_prepared)
            sim_rm_lose_end (server, branch, branch->committed);
    }
    *row = undo->row;

    sim_participant_t *now = &branch->participants[server->index];
    const sim_participant_t *then = &undo->participant;
    if (now->exists != then->exists || now->state.elected != then->state.elected ||
        now->state.attempt != then->state.attempt || now->state.outcome != then->state.outcome)
        sim_rm_lose_participant (branch);
    *now = *then;
}

void sim_rm_undo (sim_t *sim, sim_server_t *server, size_t n_undo)
{
    while (server->n_undo > n_undo) {
        const sim_undo_t *undo = &server->undo[--server->n_undo];
        if (undo->branch)
            s_undo_row (sim, server, undo);
        else {
            server->cursor = undo->cursor;
            server->hold = undo->hold;
            server->had_gap = undo->had_gap;
        }
    }
    server->forced = n_undo;
    SIM_EACH_STANDBY (standby, server->rm)
        if (server == server->rm->primary && standby->flushed > n_undo)
            standby->flushed = n_undo;
}

/* Returns the number of changes that the server had before its last n transactions. */
static size_t s_before (const sim_server_t *server, uint64_t n)
{
    size_t at = server->n_undo;
    while (n > 0 && at > 0)
        n -= server->undo[--at].first;
    return at;
}

/* Returns a state shortly before the latest commit that the log has forgotten, or SIZE_MAX. */
static size_t s_before_forgotten (sim_t *sim, const sim_server_t *server)
{
    uint32_t skipped = sim_below (sim, 2); /* 0: the branch is prepared again; 1: the copy lacks it */
    for (size_t at = server->n_undo; at-- > 0;) {
        const sim_undo_t *undo = &server->undo[at];
        if (!undo->first || !undo->branch || !undo->branch->was_listed)
            continue;
        if (sim_reflog_forgotten (sim->reflog, sim, undo->branch->tx) && skipped-- == 0)
            return at;
    }
    return SIZE_MAX;
}

static void s_go_back (sim_t *sim, sim_server_t *server, size_t n_undo)
{
    server->rm->went_back |= n_undo < server->n_undo;
    sim_rm_undo (sim, server, n_undo);
    sim_trace (sim, server->rm->proc.name, "server %u has its cursor at slot %u", server->index,
               (unsigned) server->cursor.slot);
}

/* A standby that txcoord cannot see lacks any number of transactions. */
static size_t s_standby_state (sim_t *sim, const sim_server_t *server)
{
    if (server->rm->standby.kind != SIM_STANDBY_UNSEEN)
        return sim_standby_position (sim, server->rm);
    return s_before (server, sim_percent (sim, 35) ? 0 : sim_between (sim, 1, LAG_MAX));
}

void sim_rm_fail_over (sim_t *sim, sim_rm_t *self)
{
    if (self->service || !sim_standby_can_be_promoted (self))
        return;
    sim_count (sim, SIM_FAULT_RM_FAILOVER);
    sim_rm_crash (sim, self);
    sim_trace (sim, self->proc.name, "is replaced by its standby");
    size_t n_undo = s_standby_state (sim, self->primary);
    if (sim_standby_promote (sim, self))
        sim_rm_undo (sim, self->primary, n_undo);
    else
        s_go_back (sim, self->primary, n_undo);
    if (sim_percent (sim, 70))
        sim_rm_start (sim, self);
}

void sim_rm_put_back (sim_t *sim, sim_rm_t *self)
{
    if (self->service)
        return;
    sim_server_t *server = self->primary;
    sim_count (sim, SIM_FAULT_RM_PUT_BACK);
    sim_rm_crash (sim, self);
    sim_trace (sim, self->proc.name, "is restored from a backup");
    size_t n_undo = sim_percent (sim, 50) ? s_before_forgotten (sim, server) : SIZE_MAX;
    if (n_undo == SIZE_MAX)
        n_undo = s_before (server, 1 + sim_between (sim, 0, server->n_undo >> sim_below (sim, 3)));
    s_go_back (sim, server, n_undo);
    sim_standby_rebuild (sim, self);
}

static void s_on_join (sim_t *sim, sim_event_t *event)
{
    sim_rm_join (sim, event->data);
}

void sim_rm_fork (sim_t *sim, sim_rm_t *self)
{
    if (self->service || !self->proc.up || sim_rm_other (self))
        return;
    const sim_server_t *old = self->primary;
    sim_server_t *copy = &self->servers[1 - old->index];
    sim_count (sim, SIM_FAULT_RM_TWO_PRIMARIES);
    sim_trace (sim, self->proc.name, "gets a second primary: server %u", copy->index);
    copy->exists = self->went_back = self->had_two_primaries = true;
    self->barred = NULL;
    copy->life = ++self->lives;
    copy->cursor = old->cursor;
    copy->hold = old->hold;
    copy->had_gap = old->had_gap;
    copy->n_undo = old->n_undo;
    copy->max_undo = old->n_undo + 1;
    copy->undo = mem_realloc (copy->undo, copy->max_undo * sizeof *copy->undo);
    for (size_t i = 0; i < old->n_undo; i++)
        copy->undo[i] = old->undo[i];
    SIM_EACH_RM_BRANCH (branch, self) {
        sim_row_t *row = &branch->rows[copy->index];
        *row = branch->rows[old->index];
        branch->participants[copy->index] = branch->participants[old->index];
        if (row->state == SIM_BRANCH_ACTIVE)
            row->state = SIM_BRANCH_ROLLED_BACK;
    }
    size_t n_undo = s_standby_state (sim, old);
    self->primary = copy;
    s_go_back (sim, copy, n_undo);
    sim_standby_rebuild (sim, self);
    sim_after (sim, sim_between (sim, 100, 20000) * SIM_MS, NULL, 0, s_on_join)->data = self;
}

void sim_rm_switch_off (sim_t *sim, sim_server_t *gone)
{
    sim_rm_t *self = gone->rm;
    ASSERT (sim_rm_other (self) != NULL);
    if (gone == self->primary)
        self->primary = sim_rm_other (self);
    sim_trace (sim, self->proc.name, "server %u is switched off for good", gone->index);
    sim_rm_stop_server (sim, gone);
    gone->exists = false;
    sim_standby_rebuild (sim, self);
}

void sim_rm_join (sim_t *sim, sim_rm_t *self)
{
    if (!sim_rm_other (self))
        return;
    bool was_mistake = self->proc.up && sim_percent (sim, 25); /* to promote the standby */
    sim_rm_switch_off (sim, was_mistake ? self->primary : sim_rm_other (self));
}
