/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_plots.h"

#include "sim_agent.h"
#include "sim_client.h"
#include "sim_coordinator.h"
#include "sim_faults.h"
#include "sim_net.h"
#include "sim_trace.h"

enum { ABANDONED_S = 20 };

static bool s_has (const sim_t *sim, sim_fault_t fault)
{
    return sim->plotted[fault] && !sim->healed;
}

/* --- plots against a commit ---------------------------------------------------------------------- */

static void s_on_readers (sim_t *sim, sim_event_t *event)
{
    (void) event;
    if (!sim->healed)
        sim_reader_add (sim, SIM_S / 4);
}

static void s_add_readers (sim_t *sim, uint64_t delay_us)
{
    sim_after (sim, delay_us, NULL, 0, s_on_readers);
}

static void s_on_leader_crash (sim_t *sim, sim_event_t *event)
{
    (void) event;
    sim_coordinator_t *leader = sim_coordinator_leader (sim);
    if (!leader || sim->healed)
        return;
    sim_count (sim, SIM_FAULT_CRASH_AT_TIME);
    sim_coordinator_crash (sim, leader, sim_strikes (sim, SIM_FAULT_MACHINE_CRASH));
}

/* The operator takes the slow branch's agent for dead, and answers for the branch. */
static void s_on_resolve (sim_t *sim, sim_event_t *event)
{
    sim_tx_t *tx = event->data;
    sim_coordinator_t *leader = sim_coordinator_leader (sim);
    if (!leader || sim_proc_stopped (sim, &leader->proc) || sim->healed)
        return;
    if (tx->logged != SIM_OUTCOME_COMMIT || tx->logged_end || tx->operated)
        return;
    sim_count (sim, SIM_FAULT_OPERATOR_WAITING);
    tx->operated = true;
    sim_coordinator_resolve (sim, leader, &tx->gtrid, true);
}

static void s_on_promotion_undone (sim_t *sim, sim_event_t *event)
{
    sim_rm_t *rm = event->data;
    if (rm->proc.up && sim_rm_other (rm))
        sim_rm_switch_off (sim, rm->primary);
}

static bool s_has_standby (const sim_rm_t *rm, const sim_agent_t *agent)
{
    return !rm->service && rm->agents != 1u << agent->proc.index;
}

/* A standby commits the branch on another primary.  Then that one is switched off, and the first agent serves
 * again with its old lock.  Returns how long that takes, in us. */
static uint64_t s_fail_over_and_back (sim_t *sim, const sim_agent_t *agent, sim_rm_t *rm)
{
    uint64_t duration = sim_between (sim, 3, 5) * SIM_S;
    sim_rm_fork (sim, rm);
    sim_faults_silence (sim, &agent->proc, duration);
    sim_after (sim, duration, NULL, 0, s_on_promotion_undone)->data = rm;
    s_add_readers (sim, duration);
    return duration;
}

/* A commit waits, as for a synchronous standby, while the other branches of its transaction commit. */
static uint64_t s_slow_commit (sim_t *sim, const sim_agent_t *agent, sim_branch_t *branch)
{
    uint64_t duration = sim_between (sim, 1, 5) * SIM_S;
    sim_count (sim, SIM_FAULT_STATEMENT_SLOW);
    sim_trace (sim, branch->rm->proc.name, "is slow to commit %s", sim_branch_name (branch));
    s_add_readers (sim, 1);
    if (branch->reappeared)
        return duration;
    if (s_has (sim, SIM_FAULT_RM_TWO_PRIMARIES) && s_has_standby (branch->rm, agent) && sim_percent (sim, 40))
        return duration + s_fail_over_and_back (sim, agent, branch->rm);
    if (s_has (sim, SIM_FAULT_OPERATOR_WAITING) && sim_percent (sim, 40))
        sim_after (sim, sim_between (sim, 1, SIM_S), NULL, 0, s_on_resolve)->data = branch->tx;
    else if (s_has (sim, SIM_FAULT_CRASH_AT_TIME) && sim_percent (sim, 40))
        sim_after (sim, sim_between (sim, 1, 4 * sim->delay_us), NULL, 0, s_on_leader_crash);
    return duration;
}

/* The leader hears so little of a pre-committed transaction that it gives it up.  The members commit it by
 * themselves. */
static void s_consider_abandoning (sim_t *sim, sim_tx_t *tx)
{
    bool gives_up_in_time = sim->coordinators[0]->config.retry_ms <= 50;
    if (!gives_up_in_time || tx->n_attempts > 0 || tx->abandoned_until)
        return;
    if (!s_has (sim, SIM_FAULT_MESSAGE_LOST) || !sim_percent (sim, 10))
        return;
    tx->abandoned_until = sim->now + ABANDONED_S * SIM_S;
    for (uint64_t s = 1; s < ABANDONED_S; s += 2)
        s_add_readers (sim, s * SIM_S);
}

/* The leader learns only that the members have begun to terminate, so it tries that, too.  The members cannot
 * decide in the first half of the plot. */
static bool s_intercept_participant (sim_t *sim, const sim_proc_t *to, const msg_t *message)
{
    uint64_t until = gtrid_is_none (&message->gtrid) ? 0 : sim_tx_get (sim, &message->gtrid)->abandoned_until;
    bool is_refusal =
        message->type == MSG_PRE_DECIDED && message->participant.elected > message->participant.number;
    if (sim->now >= until || is_refusal || message->type == MSG_TERMINATE)
        return false;
    if (to->kind == SIM_AGENT &&
        (message->type != MSG_PRE_DECIDE || until - sim->now < ABANDONED_S * SIM_S / 2))
        return false;
    sim_count (sim, SIM_FAULT_MESSAGE_LOST);
    sim_trace (sim, "network", "loses it");
    return true;
}

uint64_t sim_plots_work (sim_t *sim, sim_agent_t *agent, const sim_request_t *request)
{
    bool decides = request->work.op == WORK_PREPARE && request->rm->last;
    if (decides && s_has (sim, SIM_FAULT_PARTITION) && sim_percent (sim, 30)) {
        sim_faults_silence (sim, &agent->proc, SIM_S); /* the leader does not learn that it has committed */
        s_add_readers (sim, 1);
    }
    sim_branch_t *branch = request->work.op == WORK_COMMIT ? sim_rm_branch (sim, request) : NULL;
    if (!branch || sim->healed)
        return 0;
    if (sim->now < branch->tx->abandoned_until) /* the first branch commits at once, and the others late */
        return sim_tx_has_committed (branch->tx) ? branch->tx->abandoned_until - sim->now : 0;
    if (!s_has (sim, SIM_FAULT_STATEMENT_SLOW) || !sim_percent (sim, branch->reappeared ? 50 : 5))
        return 0;
    return s_slow_commit (sim, agent, branch);
}

/* --- plots against a reader -------------------------------------------------------------------- */

void sim_plots_draw (sim_t *sim, sim_plot_t *plot)
{
    static const sim_fault_t needs[] = {[SIM_PLOT_TAKE_OVER] = SIM_FAULT_RM_TWO_PRIMARIES,
                                        [SIM_PLOT_OLD_LEADER] = SIM_FAULT_LEADER_PAUSED,
                                        [SIM_PLOT_LATE_ANSWER] = SIM_FAULT_MESSAGE_DELAYED};
    uint32_t kind = sim_below (sim, 12);
    *plot = (sim_plot_t){.kind = SIM_PLOT_NONE};
    if (kind > SIM_PLOT_NONE && kind <= SIM_PLOT_LATE_ANSWER && s_has (sim, needs[kind]))
        plot->kind = (sim_plot_kind_t) kind;
}

/* The old primary keeps running, and its agent does not learn that it is replaced. */
static void s_take_over (sim_t *sim, sim_plot_t *plot)
{
    uint8_t place;
    sim_rm_t *rm = sim->rms[sim_below (sim, sim->n_rms)];
    const sim_agent_t *agent = sim_agent_serving (sim, rm, &place);
    if (!agent || !s_has_standby (rm, agent))
        return;
    uint64_t duration = sim_between (sim, 3, 6) * SIM_S;
    sim_rm_fork (sim, rm);
    sim_faults_silence (sim, &agent->proc, duration + SIM_S);
    sim_workload_resume (sim, duration - SIM_S / 2);
    plot->until = sim->now + duration;
}

static uint64_t s_put_leader_to_sleep (sim_t *sim, sim_plot_t *plot)
{
    sim_coordinator_t *leader = sim_coordinator_leader (sim);
    if (!leader || sim->n_replicas == 1)
        return 0;
    uint64_t duration = leader->config.election_ms * sim_between (sim, 3, 6) * SIM_MS + 2 * SIM_S;
    sim_count (sim, SIM_FAULT_LEADER_PAUSED);
    sim_trace (sim, leader->proc.name, "is stopped until a reader closes its cut");
    leader->proc.paused_until = sim->now + duration + SIM_S;
    sim_workload_resume (sim, duration - SIM_S / 2);
    plot->sleeper = leader;
    return duration;
}

uint64_t sim_plots_during (sim_t *sim, sim_plot_t *plot)
{
    if (sim->healed)
        return 0;
    if (plot->kind == SIM_PLOT_OLD_LEADER && !plot->has_begun) {
        plot->has_begun = true;
        return s_put_leader_to_sleep (sim, plot);
    }
    if (plot->kind != SIM_PLOT_LATE_ANSWER || !plot->has_begun)
        return 0;
    uint64_t pause_us = sim->coordinators[0]->config.snapshot_pause_ms * (uint64_t) SIM_MS;
    sim_workload_resume (sim, pause_us);
    return pause_us + SIM_S / 2;
}

/* A library may ask any replica, so this is no more than a wrong guess of the leader. */
static void s_on_old_leader_asked (sim_t *sim, sim_event_t *event)
{
    sim_coordinator_t *sleeper = sim->coordinators[event->a];
    if (!sleeper->proc.up)
        return;
    sim_trace (sim, sleeper->proc.name, "wakes up, and gets the SNAPSHOT_CLOSE first");
    sleeper->proc.paused_until = sim->now;
    sim_coordinator_receive (sim, sleeper, event->data);
}

static void s_on_late_answer (sim_t *sim, sim_event_t *event)
{
    sim_trace (sim, event->owner->name, "gets the delayed SNAPSHOT_CLOSED");
    sim_client_receive (sim, sim->clients[event->owner->index], event->data);
}

static void s_free_message (sim_event_t *event)
{
    msg_t *message = event->data;
    msg_destroy (&message);
}

static msg_t *s_attach (sim_event_t *event, const msg_t *message)
{
    event->drop = s_free_message;
    return event->data = msg_copy (message);
}

static bool s_intercept_close (sim_t *sim, sim_client_t *client, const msg_t *message)
{
    sim_plot_t *plot = &client->reader.plot;
    if (plot->sleeper) {
        sim_event_t *event = sim_after (sim, sim->delay_us, NULL, 0, s_on_old_leader_asked);
        event->a = plot->sleeper->proc.index;
        s_attach (event, message)->route = sim_net_route (sim, &client->proc);
        *plot = (sim_plot_t){.kind = SIM_PLOT_NONE};
        return true;
    }
    bool has_answer = plot->kind == SIM_PLOT_LATE_ANSWER && plot->has_begun;
    if (has_answer && message->snapshot.attempt > plot->answer.snapshot_reply.attempt) {
        s_attach (sim_after (sim, 1, &client->proc, client->proc.life, s_on_late_answer), &plot->answer);
        *plot = (sim_plot_t){.kind = SIM_PLOT_NONE};
    }
    return false;
}

/* Commits then pass before the reader repeats its question, so that the second answer is "void". */
static bool s_intercept_answer (sim_t *sim, sim_plot_t *plot, const msg_t *message)
{
    if (plot->kind != SIM_PLOT_LATE_ANSWER || plot->has_begun || message->snapshot_reply.code != TXC_OK)
        return false;
    sim_count (sim, SIM_FAULT_MESSAGE_DELAYED);
    sim_trace (sim, "network", "delays it");
    plot->has_begun = true;
    plot->answer = *message;
    sim_workload_resume (sim, 1);
    return true;
}

static bool s_intercept_open (sim_t *sim, sim_plot_t *plot)
{
    if (plot->kind == SIM_PLOT_TAKE_OVER && !plot->has_begun) {
        plot->has_begun = true;
        s_take_over (sim, plot);
    }
    if (sim->now >= plot->until)
        return false;
    sim_trace (sim, "network", "loses it");
    return true;
}

bool sim_plots_intercept (sim_t *sim, const sim_proc_t *from, const sim_proc_t *to, const msg_t *message)
{
    if (message->type == MSG_PRE_DECIDE && from->kind == SIM_COORDINATOR)
        s_consider_abandoning (sim, sim_tx_get (sim, &message->gtrid));
    if (!sim->healed && from->kind == SIM_AGENT && to->kind != SIM_CLIENT)
        return s_intercept_participant (sim, to, message);
    const sim_proc_t *proc = from->kind == SIM_CLIENT ? from : to;
    if (sim->healed || proc->kind != SIM_CLIENT)
        return false;
    sim_client_t *client = sim->clients[proc->index];
    if (!client->reader.truth || !gtrid_equal (&client->reader.truth->gtrid, &message->gtrid))
        return false;
    if (message->type == MSG_SNAPSHOT_OPEN)
        return s_intercept_open (sim, &client->reader.plot);
    if (message->type == MSG_SNAPSHOT_CLOSE)
        return s_intercept_close (sim, client, message);
    return message->type == MSG_SNAPSHOT_CLOSED && s_intercept_answer (sim, &client->reader.plot, message);
}
