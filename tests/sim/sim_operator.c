/* SPDX-License-Identifier: Apache-2.0 */
#include "sim_operator.h"

#include <string.h>

#include "base/mem.h"
#include "sim_agent.h"
#include "sim_check.h"
#include "sim_coordinator.h"
#include "sim_outdated.h"
#include "sim_reflog.h"
#include "sim_trace.h"

enum {
    TRIES_MAX = 200,
    QUARANTINE_S = 20, /* after healing, the operator ends a branch that its agent says needs him */
    /* after healing, the operator ends a participant of a three-phase commit that still waits */
    PARTICIPANT_S = 100
};

static sim_coordinator_t *s_leader (const sim_t *sim)
{
    sim_coordinator_t *leader = sim_coordinator_leader (sim);
    return leader && !sim_proc_stopped (sim, &leader->proc) ? leader : NULL;
}

static bool s_is_prepared (const sim_branch_t *branch)
{
    return !branch->foreign && branch->rows[branch->rm->primary->index].state == SIM_BRANCH_PREPARED;
}

/* Runs `txctl resolve --agent`.  False: no agent has accepted the command. */
static bool s_resolve (sim_t *sim, sim_branch_t *branch, bool commit)
{
    agent_event_t event = {.type = AGENT_OPERATOR,
                           .vote = commit ? VOTE_YES : VOTE_NO,
                           .id = {.gtrid = branch->tx->gtrid, .token = branch->token}};
    sim_agent_t *agent = sim_agent_serving (sim, branch->rm, &event.id.rm);
    if (!agent)
        return false;
    sim_trace (sim, agent->proc.name, "the operator %s %s", commit ? "commits" : "rolls back",
               sim_branch_name (branch));
    bool before = branch->by_hand, tx_before = branch->tx->by_hand;
    branch->by_hand = branch->tx->by_hand = true;
    if (sim_agent_command (sim, agent, &event) == TXC_OK)
        return true;
    branch->by_hand = before;
    branch->tx->by_hand = tx_before;
    return false;
}

void sim_operator_repair (sim_t *sim, const sim_rm_t *rm)
{
    agent_event_t event = {.type = AGENT_REPAIRED};
    sim_agent_t *agent = sim_agent_serving (sim, rm, &event.id.rm);
    if (!agent)
        return;
    sim_trace (sim, agent->proc.name, "the operator says that %s is repaired", rm->proc.name);
    const sim_server_t *server = agent->links[event.id.rm].server;
    if (sim_agent_command (sim, agent, &event) == TXC_OK && server && server->hold.gap)
        sim_outdated_accept (server);
}

/* --- the operator as a fault ------------------------------------------------------------- */

static bool s_has_prepared (const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx)
        if (s_is_prepared (branch))
            return true;
    return false;
}

static bool s_has_last_resource (const sim_tx_t *tx)
{
    SIM_EACH_BRANCH (branch, tx)
        if (branch->rm->last)
            return true;
    return false;
}

/* The operator aborts an undecided transaction, or guesses the outcome at the last resource. */
static void s_meddle_with_undecided (sim_t *sim)
{
    sim_coordinator_t *leader = s_leader (sim);
    SIM_EACH_TX (tx, sim) {
        if (!leader || tx->logged != SIM_OUTCOME_NONE || !s_has_prepared (tx) || !sim_percent (sim, 50))
            continue;
        sim_count (sim, SIM_FAULT_OPERATOR_TRANSACTION);
        /* The leader can be ahead of the log, and then takes the command as an answer for a branch. */
        tx->operated |=
            s_has_last_resource (tx) || tx->logged == SIM_OUTCOME_COMMIT || tx->n_participants || tx->limit;
        sim_coordinator_resolve (sim, leader, &tx->gtrid, sim_percent (sim, 50));
        return;
    }
}

static void s_meddle_with_branch (sim_t *sim)
{
    SIM_EACH_TX (tx, sim)
        SIM_EACH_BRANCH (branch, tx)
            if (s_is_prepared (branch) && sim_percent (sim, 50)) {
                sim_count (sim, SIM_FAULT_OPERATOR_BRANCH);
                s_resolve (sim, branch, sim_percent (sim, 50));
                return;
            }
}

/* True if the commit waits for a database that is down, or that has no agent. */
static bool s_waits_for_database (const sim_t *sim, const sim_tx_t *tx)
{
    if (tx->logged != SIM_OUTCOME_COMMIT || tx->logged_end || tx->operated)
        return false;
    SIM_EACH_BRANCH (branch, tx) {
        uint8_t place;
        bool is_away = !branch->rm->proc.up || !sim_agent_serving (sim, branch->rm, &place);
        if (s_is_prepared (branch) && sim_check_is_listed (tx, branch->token) && is_away)
            return true;
    }
    return false;
}

/* The operator's answer for a branch must hold when its database is back.  event->a counts the tries. */
static void s_on_meddle_with_waiting (sim_t *sim, sim_event_t *event)
{
    sim_coordinator_t *leader = s_leader (sim);
    if (sim->healed || event->a >= TRIES_MAX)
        return;
    SIM_EACH_TX (tx, sim)
        if (leader && s_waits_for_database (sim, tx)) {
            sim_count (sim, SIM_FAULT_OPERATOR_WAITING);
            tx->operated = true;
            sim_coordinator_resolve (sim, leader, &tx->gtrid, sim_percent (sim, 70));
            return;
        }
    sim_after (sim, 20 * SIM_MS, NULL, 0, s_on_meddle_with_waiting)->a = event->a + 1;
}

void sim_operator_meddle (sim_t *sim, sim_fault_t fault)
{
    if (fault == SIM_FAULT_OPERATOR_TRANSACTION)
        s_meddle_with_undecided (sim);
    else if (fault == SIM_FAULT_OPERATOR_BRANCH)
        s_meddle_with_branch (sim);
    else if (fault == SIM_FAULT_OPERATOR_WAITING)
        s_on_meddle_with_waiting (sim, &(sim_event_t){0});
    else {
        sim_count (sim, SIM_FAULT_OPERATOR_REPAIRED);
        sim_operator_repair (sim, sim->rms[sim_below (sim, sim->n_rms)]);
    }
}

/* --- the operator as a helper --------------------------------------------------------------- */

/* The leader refuses the command unless a database has rejected its log, and sim_check.c tests the reason
 * of each rejection. */
static void s_accept_log (sim_t *sim)
{
    sim_coordinator_t *leader = s_leader (sim);
    if (!leader || sim->rejection == SIM_WAIVER_NONE)
        return;
    replica_status_t status;
    replica_status (leader->core, &status);
    if (epoch_compare (status.lost_epoch, status.epoch) == 0)
        return; /* this leader has recorded a Loss already */
    if (sim_coordinator_command (sim, leader, &(event_t){.type = EVENT_ACCEPT_LOG}) != TXC_OK)
        return;
    sim_trace (sim, leader->proc.name, "the operator accepts the log");
    sim_waive (sim, NULL, sim->restored ? SIM_WAIVER_ACCEPTED_OLD_LOG : sim->rejection);
}

/* Lists the branches that `txctl resolve` would find.  Returns 0 if it would not advise a commit. */
static uint32_t s_list_branches (const sim_t *sim, const sim_tx_t *tx, branch_ref_t *refs)
{
    uint32_t n = 0, rms = 0;
    SIM_EACH_BRANCH (branch, tx) {
        uint8_t place;
        const sim_row_t *row = &branch->rows[branch->rm->primary->index];
        bool is_marked = row->marker == SIM_MARKER_COMMITTED;
        if (!sim_agent_serving (sim, branch->rm, &place) || row->state == SIM_BRANCH_ACTIVE)
            return 0;
        if (!is_marked && row->state != SIM_BRANCH_PREPARED)
            continue;
        if (rms & 1u << branch->rm->proc.index)
            return 0;
        rms |= 1u << branch->rm->proc.index;
        refs[n] = (branch_ref_t){.token = branch->token, .marked = is_marked};
        copy_text (refs[n].rm, sizeof refs[n].rm, branch->rm->proc.name);
        n++;
    }
    return n;
}

/* The database shows a commit that the log lacks.  The operator has the other branches committed. */
static void s_commit_unexplained (sim_t *sim, const sim_rm_t *rm)
{
    sim_coordinator_t *leader = s_leader (sim);
    if (!leader)
        return;
    rm_view_t view;
    replica_rm (leader->core, rm->proc.name, &view);
    if (gtrid_is_none (&view.unexplained))
        return;
    sim_tx_t *tx = sim_tx_get (sim, &view.unexplained);
    branch_ref_t refs[SIM_RMS_MAX];
    event_t event = {.type = EVENT_RESOLVE,
                     .gtrid = tx->gtrid,
                     .vote = VOTE_YES,
                     .branches = refs,
                     .n_branches = s_list_branches (sim, tx, refs)};
    if (event.n_branches == 0)
        return;
    sim_trace (sim, leader->proc.name, "the operator commits the rest of %s", sim_tx_name (tx));
    tx->operated = true;
    sim_coordinator_command (sim, leader, &event);
}

/* The procedures for a restore give consent only after the commits have ended. */
static bool s_has_commit_to_end (const sim_t *sim, const sim_rm_t *rm)
{
    SIM_EACH_RM_BRANCH (branch, rm)
        if (s_is_prepared (branch) && branch->tx->logged == SIM_OUTCOME_COMMIT && !sim->restored)
            return true;
    return false;
}

/* When only one copy is left, and an agent needs consent for it, the operator gives it. */
static void s_accept_database (sim_t *sim, sim_rm_t *rm)
{
    sim_coordinator_t *leader = s_leader (sim);
    if (!leader || sim_rm_other (rm))
        return;
    rm_entry_t entries[SIM_RMS_MAX + SIM_AGENTS_MAX];
    uint32_t n = replica_directory (leader->core, entries, SIM_RMS_MAX);
    n += replica_standbys (leader->core, rm->proc.name, entries + n, SIM_AGENTS_MAX);
    for (uint32_t i = 0; i < n; i++) {
        const rm_entry_t *entry = &entries[i];
        if (!entry->needs_consent || entry->lock != rm->primary->lock ||
            strcmp (entry->rm, rm->proc.name) != 0)
            continue;
        if (!rm->has_copy_record && !entry->is_held)
            sim_violation (sim, "needless-consent", "%s needs consent after an ordinary failover", entry->rm);
        if (entry->is_held && s_has_commit_to_end (sim, rm))
            return;
        if (entry->is_held && sim_percent (sim, 30)) {
            sim_operator_repair (sim, rm);
            return;
        }
        event_t event = {.type = EVENT_ACCEPT_DATABASE, .rm = entry->rm, .text = entry->agent};
        if (sim_coordinator_command (sim, leader, &event) != TXC_OK)
            return;
        sim_trace (sim, leader->proc.name, "the operator accepts %s at %s", entry->rm, entry->agent);
        sim_waive (sim, NULL, SIM_WAIVER_ACCEPTED_COPY);
        rm->barred = NULL;
        sim_outdated_accept (rm->primary);
        return;
    }
}

/* Returns why only an operator can end this branch at its agent, or SIM_WAIVER_NONE. */
static sim_waiver_t s_reason (const sim_t *sim, const sim_branch_t *branch, bool is_quarantined)
{
    const sim_tx_t *tx = branch->tx;
    bool is_unknown = sim->restored && sim_reflog_session (sim->reflog, tx->gtrid.session) == SIM_REF_NEVER;
    if (is_quarantined && (is_unknown || tx->gtrid.session < sim->reflog->lost))
        return SIM_WAIVER_RESOLVED_AFTER_LOSS;
    bool is_unproved = !branch->rm->markers || branch->rm->primary->had_gap;
    if (is_quarantined && is_unproved && sim_reflog_has_forgotten (sim->reflog))
        return SIM_WAIVER_RESOLVED_FORGOTTEN;
    bool has_waited = is_quarantined || sim->now > sim->healed_at + PARTICIPANT_S * SIM_S;
    if (has_waited && sim_check_has_lost_participants (sim, tx))
        return SIM_WAIVER_RESOLVED_MEMBER;
    return SIM_WAIVER_NONE;
}

typedef struct s_search {
    const sim_branch_t *branch;
    bool is_quarantined;
} s_search_t;

static bool s_visit (void *arg, const branch_view_t *view)
{
    s_search_t *search = arg;
    if (view->id.token == search->branch->token && gtrid_equal (&view->id.gtrid, &search->branch->tx->gtrid))
        search->is_quarantined = view->quarantined;
    return true;
}

/* The operator finds out the truth from the application, and so ends the branch like the others. */
static bool s_must_commit (const sim_branch_t *branch)
{
    const sim_tx_t *tx = branch->tx;
    if (tx->logged == SIM_OUTCOME_COMMIT || sim_check_decided (tx) == VOTE_YES)
        return sim_check_is_listed (tx, branch->token);
    return tx->logged == SIM_OUTCOME_NONE && branch->was_listed;
}

static void s_end_waiting (sim_t *sim, sim_branch_t *branch)
{
    uint8_t place;
    const sim_agent_t *agent = sim_agent_serving (sim, branch->rm, &place);
    if (!agent)
        return;
    s_search_t search = {.branch = branch};
    agent_each (agent->core, s_visit, &search);
    sim_waiver_t reason = s_reason (sim, branch, search.is_quarantined);
    if (reason == SIM_WAIVER_NONE || !s_resolve (sim, branch, s_must_commit (branch)))
        return;
    sim_waive (sim, NULL, reason);
}

/* After a Loss, a missing marker proves nothing, so the leader asks the operator about a last resource. */
static void s_answer_for_last (sim_t *sim, sim_tx_t *tx)
{
    sim_coordinator_t *leader = s_leader (sim);
    if (!leader || !tx->n_intended || tx->logged != SIM_OUTCOME_NONE ||
        tx->gtrid.session >= sim->reflog->lost)
        return;
    bool commit = false;
    SIM_EACH_BRANCH (branch, tx)
        commit |= branch->was_listed;
    tx->operated = true;
    sim_waive (sim, tx, SIM_WAIVER_RESOLVED_AFTER_LOSS);
    sim_coordinator_resolve (sim, leader, &tx->gtrid, commit);
}

static void s_on_watch (sim_t *sim, sim_event_t *event)
{
    (void) event;
    bool accepts_log = sim_percent (sim, 50);
    if (accepts_log)
        s_accept_log (sim);
    for (uint32_t i = 0; i < sim->n_rms; i++) {
        s_accept_database (sim, sim->rms[i]);
        if (!accepts_log)
            s_commit_unexplained (sim, sim->rms[i]);
    }
    if (sim->healed && sim->now > sim->healed_at + QUARANTINE_S * SIM_S)
        SIM_EACH_TX (tx, sim) {
            s_answer_for_last (sim, tx);
            SIM_EACH_BRANCH (branch, tx)
                if (s_is_prepared (branch) || sim_service_is_open (branch))
                    s_end_waiting (sim, branch);
        }
    sim_operator_watch (sim);
}

void sim_operator_watch (sim_t *sim)
{
    sim_after (sim, sim_between (sim, 100, 8000) * SIM_MS, NULL, 0, s_on_watch);
}
