/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_bad_standby.h"

#include "base/heap.h"
#include "sim_client.h"
#include "sim_rm.h"
#include "sim_trace.h"
#include "sim_world.h"

enum {
    LOOK_MS = 100,
    PROMPT_MS = 1000,  /* a longer wait of a commit is a pause */
    MAJORITY_S = 2,    /* the longest pause while a majority of the servers is healthy */
    TOLD_S = 7,        /* after such pauses, operators know their cause */
    DEMOTED_S = 30,    /* a primary that is cut off takes commits for this time */
    KEPT_UP_S = 30,    /* a standby returns after this time */
    LEFT_OUT_S = 40,   /* a sole standby pauses commits for this time, and its lag */
    FIRST_WRITE_S = 15 /* the applications write to each database within this time */
};

typedef struct trial {
    sim_t *sim;
    sim_rm_t *rm;
    sim_standby_t *bad;
    bool is_idle;        /* The applications begin nothing more. */
    uint64_t resumed_at; /* when they last got new work */

    uint64_t allowed_us;
    uint64_t paused_us; /* the time in which some commit has waited long */
    uint64_t paused_at; /* up to which time that sum goes */

    bool is_named; /* Status names a standby. */
    bool is_repaired;
} trial_t;

/* --- observations ------------------------------------------------------------------------------- */

/* Returns since when the transaction has all its votes and no decision, or SIM_NEVER. */
static uint64_t s_waits_since (const sim_tx_t *tx)
{
    if (!tx->commit_sent || tx->logged != SIM_OUTCOME_NONE)
        return SIM_NEVER;

    uint64_t since = tx->commit_sent_at;
    bool is_prepared = false;
    SIM_EACH_BRANCH (branch, tx) {
        since = later_ms (since, branch->prepared_at);
        is_prepared |= sim_branch_state (branch) == SIM_BRANCH_PREPARED;
    }
    return is_prepared ? since : SIM_NEVER;
}

static void s_check_pause (trial_t *self)
{
    sim_t *sim = self->sim;
    uint64_t since = sim->now;
    SIM_EACH_TX (tx, sim)
        since = earlier_ms (since, s_waits_since (tx));
    if (sim->now < since + PROMPT_MS * SIM_MS)
        return;

    self->paused_us += sim->now - later_ms (since, self->paused_at);
    self->paused_at = sim->now;
    if (self->paused_us > self->allowed_us)
        sim_violation (sim, "standby-stops-commits", "commits have paused for more than %u ms",
                       (unsigned) (self->allowed_us / SIM_MS));
}

static void s_check_status (trial_t *self)
{
    bool is_named = *sim_standby_check_status (self->sim, self->rm) != '\0';
    if (self->is_named && !is_named && !self->is_repaired)
        sim_violation (self->sim, "status-flips", "status no longer names a standby that is still bad");
    if (!is_named && !self->is_repaired && self->paused_us > TOLD_S * SIM_S)
        sim_violation (self->sim, "standby-untold", "commits pause, and status names no standby");
    self->is_named = is_named;
}

static void s_run_for (trial_t *self, uint64_t us)
{
    sim_t *sim = self->sim;
    for (uint64_t until = sim->now + us; !sim->violation && sim->now < until;) {
        if (!self->is_idle && sim->now >= self->resumed_at + 3 * SIM_S) {
            self->resumed_at = sim->now;
            sim_workload_resume (sim, sim_below (sim, 3 * SIM_S));
        }
        sim_world_run_for (sim, earlier_ms (LOOK_MS * SIM_MS, until - sim->now));
        s_check_pause (self);
        s_check_status (self);
    }
}

static void s_run_between (trial_t *self, uint64_t from_s, uint64_t to_s)
{
    s_run_for (self, sim_between (self->sim, from_s * SIM_S, to_s * SIM_S));
}

/* --- faults ------------------------------------------------------------------------------------- */

/* Each of these links is closed by the server, as after a wal_sender_timeout. */
static void s_give_stalled_links_up (trial_t *self)
{
    SIM_EACH_STANDBY (standby, self->rm)
        if (standby->link == SIM_LINK_STALLED) {
            sim_standby_set_link (self->sim, standby, SIM_LINK_ABSENT);
            sim_standby_note_link (self->sim, standby);
        }
}

/* Only a sole standby is worth a long pause. */
static void s_allow_long_pause (trial_t *self)
{
    if (self->rm->standby.count == 1)
        self->allowed_us += LEFT_OUT_S * SIM_S + self->bad->lag_us;
}

static void s_slow_down (trial_t *self)
{
    sim_count (self->sim, SIM_FAULT_STANDBY_SLOW);
    sim_standby_set_lag (self->sim, self->bad, sim_between (self->sim, 2 * SIM_S, 12 * SIM_S));
    s_allow_long_pause (self);
}

static void s_await_return (trial_t *self)
{
    self->is_repaired = true;
    for (uint32_t seconds = 0; self->is_named && seconds < KEPT_UP_S + FIRST_WRITE_S; seconds++)
        s_run_for (self, SIM_S);
    if (self->is_named)
        sim_violation (self->sim, "standby-never-returns", "status still names a standby that keeps up");
}

static void s_try_silence (trial_t *self)
{
    sim_t *sim = self->sim;
    sim_count (sim, SIM_FAULT_STANDBY_STALLED);
    sim_standby_set_link (sim, self->bad, SIM_LINK_STALLED);
    s_allow_long_pause (self);
    s_run_between (self, 5, 45);
    if (sim_percent (sim, 50))
        s_give_stalled_links_up (self);
    s_run_between (self, 5, 25);

    sim_standby_change_link (sim, self->bad, 0, SIM_LINK_STREAMING);
    s_await_return (self);
}

static void s_try_lag (trial_t *self)
{
    uint64_t usual_us = self->bad->lag_us;
    s_slow_down (self);
    s_run_between (self, 20, 80);
    if (sim_percent (self->sim, 30)) {
        self->is_idle = true;
        s_run_for (self, KEPT_UP_S * SIM_S + 4 * self->bad->lag_us + FIRST_WRITE_S * SIM_S);
        self->is_idle = false;
        s_run_between (self, 5, 20);
    }

    sim_standby_set_lag (self->sim, self->bad, usual_us);
    s_await_return (self);
}

static void s_try_restart (trial_t *self)
{
    sim_count (self->sim, SIM_FAULT_STANDBY_RESTARTED);
    sim_standby_restart (self->sim, self->bad);
    s_run_between (self, 5, 25);
}

static void s_try_partition (trial_t *self)
{
    sim_t *sim = self->sim;
    bool is_only_fault = sim_percent (sim, 40);
    if (!is_only_fault) {
        s_slow_down (self);
        s_run_between (self, 1, LEFT_OUT_S);
    }

    sim_standby_cut_off (sim, self->rm);
    self->allowed_us = SIM_NEVER;
    uint64_t demoted_at = sim->now + sim_between (sim, SIM_S, DEMOTED_S * SIM_S);
    if (sim_percent (sim, 30)) {
        s_run_for (self, sim_between (sim, 0, demoted_at - sim->now));
        s_give_stalled_links_up (self);
        is_only_fault = false; /* The server's time-out is shorter than the manager's. */
    }
    s_run_for (self, demoted_at - earlier_ms (demoted_at, sim->now));

    sim->calm = false;
    sim_standby_set_lag (sim, self->bad, SIM_MS);
    sim_rm_fail_over (sim, self->rm);
    if (is_only_fault && self->rm->went_back)
        sim_violation (sim, "failover-excused", "the checker does not demand what this failover has lost");
}

void sim_bad_standby_run (sim_t *sim)
{
    static void (*const tries[]) (trial_t *) = {s_try_silence, s_try_lag, s_try_restart, s_try_partition,
                                                s_try_partition};
    sim_rm_t *rm = sim->rms[0];
    trial_t self = {.sim = sim, .rm = rm, .bad = &rm->standby.list[sim_below (sim, rm->standby.count)]};
    self.allowed_us = MAJORITY_S * SIM_S;
    s_run_between (&self, 4, 6);
    tries[sim_below (sim, sizeof tries / sizeof *tries)](&self);
}
