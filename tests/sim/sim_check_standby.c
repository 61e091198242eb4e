/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A commit waits for a majority of its database's servers.
 *
 * The checker counts a standby among these servers from the moment at which the agent must have seen it
 * stream, until the first moment at which the agent may give it up.  It takes both from the standby's real
 * link, and not from the agent.
 */
#include <string.h>

#include "base/heap.h"
#include "sim_agent.h"
#include "sim_rm.h"

/* The agent's clock counts whole milliseconds, so it can reach its limits a little earlier. */
enum {
    LATE_MS = 990,       /* no agent blames a standby for a shorter delay */
    LEFT_OUT_MS = 39990, /* no agent leaves a standby out earlier */
    SILENT_S = 5,        /* an agent has noticed a silence of this length */
    LEARNED_S = 7        /* the longest pause between two scans, and the time for a heartbeat */
};

/* --- the account -------------------------------------------------------------------------------- */

/* Returns since when the standby has lacked its next change. */
static uint64_t s_lacks_since (const sim_standby_t *self)
{
    return later_ms (self->rm->primary->undo[self->flushed].at, self->caught_up_at);
}

static bool s_is_silent_for (const sim_standby_t *self, uint64_t until, uint64_t us)
{
    return self->flushed < self->rm->primary->forced &&
           until >= later_ms (s_lacks_since (self), self->progressed_at) + us;
}

void sim_standby_note_wait (sim_standby_t *self, uint64_t until, bool arrives)
{
    bool is_in_step = self->link == SIM_LINK_STREAMING || self->link == SIM_LINK_STALLED;
    if (is_in_step && until >= s_lacks_since (self) + LATE_MS * SIM_MS) {
        self->late_at = earlier_ms (self->late_at, s_lacks_since (self));
        self->may_be_blamed = true;
    }

    /* Delays cannot add up to more than the time since the first one. */
    bool may_have_cost_too_much = self->late_at != SIM_NEVER && until >= self->late_at + LEFT_OUT_MS * SIM_MS;
    bool has_had_its_time = s_is_silent_for (self, until, LEFT_OUT_MS * SIM_MS);
    if (sim_standby_can_be_left_out (self->rm) && (has_had_its_time || (arrives && may_have_cost_too_much)))
        self->awaited_at = SIM_NEVER;
}

void sim_standby_note_link (const sim_t *sim, sim_standby_t *self)
{
    if (self->link == SIM_LINK_STREAMING) {
        bool is_new = self->awaited_at == SIM_NEVER && self->late_at == SIM_NEVER;
        if (is_new && sim->quiet && !sim_rm_other (self->rm))
            self->awaited_at = sim->now + LEARNED_S * SIM_S;
        return;
    }

    bool is_given_up =
        self->link == SIM_LINK_ABSENT && sim->quiet && s_is_silent_for (self, sim->now, SILENT_S * SIM_S);
    if (sim_standby_can_be_left_out (self->rm) && !is_given_up)
        self->awaited_at = SIM_NEVER;
}

/* An agent whose clock has jumped takes a short delay of a standby for a long one. */
static void s_watch_clock (sim_rm_t *rm, const sim_proc_t *asker)
{
    sim_standbys_t *self = &rm->standby;
    bool is_same = self->asker == asker && self->asker_life == asker->life;
    if (is_same && self->asker_clock_ms != asker->clock_ms)
        SIM_EACH_STANDBY (standby, rm) {
            standby->may_be_blamed = true;
            if (sim_standby_can_be_left_out (rm))
                standby->awaited_at = SIM_NEVER;
        }
    self->asker = asker;
    self->asker_life = asker->life;
    self->asker_clock_ms = asker->clock_ms;
}

/* What an agent knows about a standby ends with its lock.  The next first scan precedes any branch. */
static void s_note_first_scan (const sim_t *sim, sim_standby_t *self)
{
    bool is_listed = self->link == SIM_LINK_STREAMING || self->link == SIM_LINK_STALLED;
    bool is_far_behind = self->behind_ms > 0 || self->delay_us >= LEFT_OUT_MS * SIM_MS;
    if (sim_standby_can_be_left_out (self->rm) && (!is_listed || is_far_behind))
        self->awaited_at = SIM_NEVER;
    else if (self->awaited_at > sim->now && !sim_rm_other (self->rm))
        self->awaited_at = sim->now;
}

void sim_standby_note_request (const sim_t *sim, const sim_request_t *request)
{
    if (request->work.op == WORK_RECOVER)
        SIM_EACH_STANDBY (standby, request->rm)
            s_note_first_scan (sim, standby);
    if (request->link.server == request->rm->primary)
        s_watch_clock (request->rm, request->sender);
}

/* Returns since when the primary and so many standbys are no majority of the servers, or SIM_NEVER. */
static uint64_t s_minority_since (const sim_rm_t *rm, uint32_t n_standbys)
{
    uint64_t since = SIM_NEVER;
    SIM_EACH_STANDBY (standby, rm) {
        uint32_t n_servers = 1;
        SIM_EACH_STANDBY (other, rm)
            n_servers += other->awaited_at <= standby->awaited_at;
        if (2 * (1 + n_standbys) <= n_servers)
            since = earlier_ms (since, standby->awaited_at);
    }
    return since;
}

bool sim_standby_note_promotion (sim_rm_t *rm, size_t flushed)
{
    uint32_t n_cut_off = 0;
    SIM_EACH_STANDBY (standby, rm)
        n_cut_off += standby->is_cut_off;
    uint64_t awaited_at = s_minority_since (rm, n_cut_off);

    const sim_server_t *server = rm->primary;
    for (const sim_undo_t *undo = server->undo + flushed; undo < server->undo + server->n_undo; undo++)
        if (undo->branch && undo->at >= awaited_at && undo->row.state == SIM_BRANCH_ROLLED_BACK &&
            undo->branch->wrote && undo->first &&
            !undo->branch->vanished) /* else an earlier copy has lost it */
            undo->branch->failed_over = true;

    return flushed == server->n_undo || awaited_at <= server->undo[flushed].at;
}

/* --- checks ------------------------------------------------------------------------------------- */

void sim_standby_check_begin (sim_t *sim, const sim_request_t *request)
{
    const sim_rm_t *rm = request->rm;
    bool is_known =
        s_minority_since (rm, 0) <= sim->now && rm->standby.unsynced_at + LEARNED_S * SIM_S <= sim->now;
    SIM_EACH_STANDBY (standby, rm)
        is_known &= standby->link != SIM_LINK_ABSENT;
    if (request->work.id.gtrid.mode == MODE_3PC && sim->quiet && is_known && sim_standby_can_be_left_out (rm))
        sim_violation (sim, "three-phase-unsafe",
                       "a three-phase commit begins in %s, whose standby is asynchronous", rm->proc.name);
}

void sim_standby_check_commit (sim_t *sim, const sim_branch_t *branch)
{
    sim_rm_t *rm = branch->rm;
    uint32_t n_holders = 0;
    sim_standby_receive (sim, rm);
    SIM_EACH_STANDBY (standby, rm)
        n_holders += standby->flushed >= branch->position;

    uint64_t voted_at = rm->last ? branch->ended_at : branch->prepared_at;
    if (voted_at >= s_minority_since (rm, n_holders) && !branch->vanished)
        sim_violation (sim, "commit-not-replicated", "%s is decided, and only %u of %u standbys have it",
                       sim_branch_name (branch), n_holders, rm->standby.count);
}

const char *sim_standby_check_status (sim_t *sim, sim_rm_t *rm)
{
    uint8_t place;
    const sim_agent_t *agent = rm->standby.count > 0 ? sim_agent_serving (sim, rm, &place) : NULL;
    if (!agent)
        return "";

    database_view_t view;
    agent_database (agent->core, place, &view);
    const char *name = *view.left_out_standby ? view.left_out_standby : view.lagging_standby;
    SIM_EACH_STANDBY (standby, rm)
        if (!standby->may_be_blamed && strcmp (standby->name, name) == 0)
            sim_violation (sim, "standby-blamed", "status names the %s of %s, which has never been late",
                           name, rm->proc.name);
    return name;
}
