/* SPDX-License-Identifier: Apache-2.0 */
/* The faults of standbys, and the failovers that follow them. */
#include <string.h>

#include "sim_rm.h"
#include "sim_trace.h"

enum {
    STALL_MOST_S = 20,  /* no agent leaves a standby out after this time */
    DYING_MOST_MS = 600 /* a primary that dies can answer for this time after its senders have ended */
};

static void s_on_fail_over (sim_t *sim, sim_event_t *event)
{
    sim_standby_t *standby = event->data;
    if (!sim->healed && event->a == standby->changes)
        sim_rm_fail_over (sim, standby->rm);
}

/* Replaces the primary after this time, unless the link of this standby changes before. */
static void s_fail_over_later (sim_t *sim, sim_standby_t *standby, uint64_t delay_us)
{
    sim_event_t *event = sim_after (sim, delay_us, NULL, 0, s_on_fail_over);
    event->data = standby;
    event->a = standby->changes;
}

static void s_stall (sim_t *sim, sim_standby_t *self)
{
    uint64_t us = sim_between (sim, 100, sim_percent (sim, 50) ? 2000 : STALL_MOST_S * 1000) * SIM_MS;
    sim_standby_set_link (sim, self, SIM_LINK_STALLED);
    sim_standby_change_link (sim, self, us, SIM_LINK_STREAMING);
    if (sim->enabled[SIM_FAULT_RM_FAILOVER] && sim_percent (sim, 60))
        s_fail_over_later (sim, self, sim_between (sim, 1, us - 1));
}

static void s_on_speed_up (sim_t *sim, sim_event_t *event)
{
    sim_standby_set_lag (sim, event->data, sim_between (sim, 100, 3 * SIM_MS));
}

static void s_slow_down (sim_t *sim, sim_standby_t *self)
{
    sim_standby_set_lag (sim, self, sim_between (sim, 200, 8000) * SIM_MS);
    sim_after (sim, sim_between (sim, 1, STALL_MOST_S) * SIM_S, NULL, 0, s_on_speed_up)->data = self;
}

void sim_standby_restart (sim_t *sim, sim_standby_t *self)
{
    if (self->rm->kind == SIM_RM_PGSQL && sim_percent (sim, 30))
        sim_standby_change_link (sim, self, 0,
                                 sim_percent (sim, 50) ? SIM_LINK_OLD_TIMELINE : SIM_LINK_CATCHING_UP);
    else
        sim_standby_disconnect (sim, self, sim_between (sim, 100, 5000) * SIM_MS);
}

/* The senders of a dying primary end first.  A standby is promoted, so they must still count. */
static void s_die_slowly (sim_t *sim, sim_standby_t *self)
{
    uint64_t us = sim_between (sim, 1, DYING_MOST_MS) * SIM_MS;
    SIM_EACH_STANDBY (standby, self->rm)
        if (standby->link == SIM_LINK_STREAMING) {
            sim_standby_set_link (sim, standby, SIM_LINK_ABSENT);
            sim_standby_change_link (sim, standby, us + 1, SIM_LINK_STREAMING);
        }
    s_fail_over_later (sim, self, us);
}

void sim_standby_cut_off (sim_t *sim, sim_rm_t *rm)
{
    sim_count (sim, SIM_FAULT_RM_CUT_OFF);
    bool has_company = rm->standby.count == 3 && sim_percent (sim, 80);
    if (has_company)
        rm->standby.list[sim_below (sim, 3)].is_cut_off = true;
    sim_trace (sim, rm->proc.name, "is cut off, with %d of its standbys", has_company);

    SIM_EACH_STANDBY (standby, rm)
        if (!standby->is_cut_off)
            sim_standby_set_link (sim, standby, SIM_LINK_STALLED);
}

/* The partition ends with a failover, or before the manager has acted. */
static void s_on_partition_over (sim_t *sim, sim_event_t *event)
{
    sim_standby_t *stalled = event->data;
    sim_rm_t *rm = stalled->rm;
    if (event->a != stalled->changes)
        return;

    if (!sim->healed && sim->enabled[SIM_FAULT_RM_FAILOVER] && sim_percent (sim, 70))
        sim_rm_fail_over (sim, rm);
    else
        SIM_EACH_STANDBY (standby, rm) {
            if (!standby->is_cut_off)
                sim_standby_change_link (sim, standby, 0, SIM_LINK_STREAMING);
            standby->is_cut_off = false;
        }
}

static void s_partition (sim_t *sim, sim_rm_t *rm)
{
    SIM_EACH_STANDBY (standby, rm)
        if (standby->link != SIM_LINK_STREAMING)
            return;

    sim_standby_cut_off (sim, rm);
    sim_standby_t *stalled = &rm->standby.list[rm->standby.list[0].is_cut_off];
    sim_event_t *event = sim_after (sim, sim_between (sim, 1, 30000 >> sim_below (sim, 4)) * SIM_MS, NULL, 0,
                                    s_on_partition_over);
    event->data = stalled;
    event->a = stalled->changes;
}

/* Patroni leaves the synchronous mode when its standby does not answer. */
static void s_change_mode (sim_t *sim, sim_standby_t *only)
{
    sim_standbys_t *self = &only->rm->standby;
    bool was_synchronous = self->kind == SIM_STANDBY_SYNCHRONOUS;
    sim_standby_receive (sim, only->rm);
    self->kind = was_synchronous ? SIM_STANDBY_ASYNCHRONOUS : SIM_STANDBY_SYNCHRONOUS;
    self->unsynced_at = sim->now;
    sim_trace (sim, only->rm->proc.name, "its standby becomes %s",
               was_synchronous ? "asynchronous" : "synchronous");

    /* A standby that has left while it was late must keep up for a while before it counts again. */
    if (was_synchronous && only->late_at < only->caught_up_at)
        only->awaited_at = SIM_NEVER;
    if (was_synchronous && sim_percent (sim, 70))
        s_stall (sim, only);
}

static bool s_can_strike (const sim_t *sim, const sim_standby_t *standby, sim_fault_t fault)
{
    const sim_rm_t *rm = standby->rm;
    if (sim->healed || standby->link != SIM_LINK_STREAMING)
        return false;
    if (fault == SIM_FAULT_STANDBY_MODE_CHANGED)
        return rm->kind == SIM_RM_PGSQL && rm->standby.count == 1;

    /* In a seed without faults, the server's own commits must not wait. */
    bool needs_asynchronous = sim->calm || fault == SIM_FAULT_STANDBY_SLOW || fault == SIM_FAULT_RM_CUT_OFF;
    return !needs_asynchronous || rm->standby.kind == SIM_STANDBY_ASYNCHRONOUS;
}

static void s_on_fault (sim_t *sim, sim_event_t *event)
{
    sim_rm_t *rm = sim->rms[sim_below (sim, sim->n_rms)];
    sim_fault_t fault = (sim_fault_t) event->a;
    if (rm->standby.count == 0)
        return;
    sim_standby_t *standby = &rm->standby.list[sim_below (sim, rm->standby.count)];
    if (!s_can_strike (sim, standby, fault))
        return;

    if (fault == SIM_FAULT_RM_CUT_OFF) {
        s_partition (sim, rm);
        return;
    }

    sim_count (sim, fault);
    if (fault == SIM_FAULT_STANDBY_MODE_CHANGED)
        s_change_mode (sim, standby);
    else if (fault == SIM_FAULT_STANDBY_STALLED)
        s_stall (sim, standby);
    else if (fault == SIM_FAULT_STANDBY_SLOW)
        s_slow_down (sim, standby);
    else if (sim->enabled[SIM_FAULT_RM_FAILOVER] && sim_percent (sim, 40))
        s_die_slowly (sim, standby);
    else
        sim_standby_restart (sim, standby);
}

void sim_standby_draw_faults (sim_t *sim)
{
    sim->quiet = sim_bad_standby;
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
    sim->enabled[SIM_FAULT_STANDBY_SLOW] = sim_percent (sim, 40);
    sim->enabled[SIM_FAULT_RM_CUT_OFF] = sim_percent (sim, 50);
}

/* The restart of a standby must fail nothing, so it also happens in seeds without faults. */
void sim_standby_plan (sim_t *sim, uint64_t until_us)
{
    static const sim_fault_t faults[] = {SIM_FAULT_STANDBY_STALLED, SIM_FAULT_STANDBY_SLOW,
                                         SIM_FAULT_STANDBY_RESTARTED, SIM_FAULT_STANDBY_MODE_CHANGED,
                                         SIM_FAULT_RM_CUT_OFF};
    for (size_t i = 0; i < sizeof faults / sizeof *faults; i++) {
        if (!sim->enabled[faults[i]] && !(sim->calm && faults[i] == SIM_FAULT_STANDBY_RESTARTED))
            continue;
        for (uint32_t times = 1 + sim_below (sim, 10); times > 0; times--)
            sim_after (sim, sim_between (sim, 0, until_us >> sim_below (sim, 5)), NULL, 0, s_on_fault)->a =
                faults[i];
    }
}
