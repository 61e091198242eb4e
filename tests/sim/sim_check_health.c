/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Whenever data is torn or a branch is stuck, health objects.
 *
 * The harness knows by itself what is torn or stuck.  It then reads the same views of the leader and of the
 * agents as `txctl status` does.  Only a finding about the transaction or its databases counts.
 */
#include <string.h>

#include "sim_agent.h"
#include "sim_check.h"
#include "sim_coordinator.h"
#include "sim_reflog.h"

enum {
    LOOK_MS = 250,
    /* An agent may need a scan to find a branch, and its clock may be slow. */
    UNSEEN_MS = STUCK_MS + 8000
};

/* --- stuck branches --------------------------------------------------------------------------- */

typedef struct s_search {
    const gtrid_t *gtrid;
    bool is_stuck;
} s_search_t;

static bool s_visit_branch (void *arg, const branch_view_t *view)
{
    s_search_t *search = arg;
    search->is_stuck |= gtrid_equal (&view->id.gtrid, search->gtrid) && branch_view_is_stuck (view);
    return true;
}

static bool s_visit_transaction (void *arg, const gtx_view_t *view)
{
    s_search_t *search = arg;
    search->is_stuck |= gtrid_equal (&view->gtrid, search->gtrid);
    return true;
}

/* True if health names the branch, or says that its database is not served. */
static bool s_objects_to_waiting (const sim_t *sim, const sim_branch_t *branch)
{
    const sim_coordinator_t *leader = sim_coordinator_leader (sim);
    uint8_t place;
    const sim_agent_t *agent = sim_agent_serving (sim, branch->rm, &place);
    if (!leader || sim_proc_stopped (sim, &leader->proc) || !agent)
        return true;
    rm_view_t view;
    replica_rm (leader->core, branch->rm->proc.name, &view);
    if (!rm_state_serves (view.rm_state))
        return true;
    s_search_t search = {.gtrid = &branch->tx->gtrid};
    agent_each (agent->core, s_visit_branch, &search);
    replica_each_running (leader->core, STUCK_MS, s_visit_transaction, &search);
    return search.is_stuck;
}

/* True if the application may still work, as far as the leader can know.  Its callees' branches are then
 * prepared, but not stuck.  There must be a leader. */
static bool s_is_open (const sim_t *sim, const sim_tx_t *tx)
{
    if (tx->logged != SIM_OUTCOME_NONE || sim_reflog_passed (sim->reflog, &tx->gtrid))
        return false;
    s_search_t search = {.gtrid = &tx->gtrid};
    replica_each_running (sim_coordinator_leader (sim)->core, 0, s_visit_transaction, &search);
    return !search.is_stuck && sim_reflog_session (sim->reflog, tx->gtrid.session) == SIM_REF_OPEN;
}

static void s_check_waiting (sim_t *sim, sim_branch_t *branch)
{
    const sim_rm_t *rm = branch->rm;
    bool is_prepared = branch->rows[rm->primary->index].state == SIM_BRANCH_PREPARED;
    if (!is_prepared || branch->foreign || sim_rm_other (rm)) {
        branch->objected_at = 0;
        return;
    }
    if (branch->objected_at == 0 || s_objects_to_waiting (sim, branch) || s_is_open (sim, branch->tx))
        branch->objected_at = sim->now;
    else if (sim->now > branch->objected_at + UNSEEN_MS * SIM_MS)
        sim_violation (sim, "stuck-but-healthy", "%s has been prepared for %u s, and health does not object",
                       sim_branch_name (branch), (unsigned) UNSEEN_MS / 1000);
}

static void s_on_look (sim_t *sim, sim_event_t *event)
{
    (void) event;
    for (uint32_t i = 0; i < sim->n_rms; i++) {
        sim_standby_check_status (sim, sim->rms[i]);
        SIM_EACH_RM_BRANCH (branch, sim->rms[i])
            s_check_waiting (sim, branch);
    }
    sim_check_health_watch (sim);
}

void sim_check_health_watch (sim_t *sim)
{
    sim_after (sim, LOOK_MS * SIM_MS, NULL, 0, s_on_look);
}

/* --- torn data -------------------------------------------------------------------------------- */

static bool s_has_branch_in (const sim_tx_t *tx, const char *rm)
{
    SIM_EACH_BRANCH (branch, tx)
        if (strcmp (branch->rm->proc.name, rm) == 0)
            return true;
    return false;
}

static bool s_concerns (const sim_t *sim, const damage_t *damage, const sim_tx_t *tx)
{
    switch (damage->kind) {
    case DAMAGE_OLD_LOG:
        return tx->gtrid.session < sim->reflog->lost;
    case DAMAGE_COPY:
        return s_has_branch_in (tx, damage->rm);
    default:
        return gtrid_equal (&damage->gtrid, &tx->gtrid);
    }
}

static bool s_leader_objects (const sim_t *sim, const sim_tx_t *tx)
{
    const sim_coordinator_t *leader = sim_coordinator_leader (sim);
    if (!leader)
        return true;
    uint32_t n;
    const damage_t *damage = replica_damage (leader->core, &n);
    for (uint32_t i = 0; i < n; i++)
        if (s_concerns (sim, &damage[i], tx))
            return true;
    return false;
}

static bool s_agent_objects (const sim_t *sim, const sim_branch_t *branch)
{
    uint8_t place;
    const sim_agent_t *agent = sim_agent_serving (sim, branch->rm, &place);
    if (!agent)
        return true;
    database_view_t view;
    agent_database (agent->core, place, &view);
    return view.cursor.gap || sim_check_lists (view.lost, branch, MARKER_LOST) ||
           sim_check_lists (view.lost, branch, MARKER_UNSURE) ||
           sim_check_lists (view.unlogged, branch, MARKER_UNLOGGED);
}

/* True if an operator has seen the finding, and has said that the database is repaired. */
static bool s_is_acknowledged (const sim_branch_t *branch)
{
    const sim_server_t *server = branch->rm->primary;
    return branch->rows[server->index].marker == SIM_MARKER_REPAIRED || server->had_gap;
}

void sim_check_health_torn (sim_t *sim, sim_tx_t *tx, bool is_visible)
{
    bool objects = s_leader_objects (sim, tx);
    SIM_EACH_BRANCH (branch, tx)
        objects |= s_agent_objects (sim, branch) || s_is_acknowledged (branch);
    if (objects)
        return;

    if (is_visible)
        sim_violation (sim, "torn-but-healthy", "%s is torn, and health does not object", sim_tx_name (tx));
    else
        sim_waive (sim, tx, SIM_WAIVER_MIXED_UNSEEN);
}
