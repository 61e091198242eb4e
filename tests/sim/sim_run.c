/* SPDX-License-Identifier: Apache-2.0 */
/* Runs one seed from start to end. */
#include <setjmp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/protocol/quorum.h"
#include "core/protocol/roster.h"
#include "sim.h"
#include "sim_abandon.h"
#include "sim_agent.h"
#include "sim_bad_standby.h"
#include "sim_check.h"
#include "sim_client.h"
#include "sim_coordinator.h"
#include "sim_faults.h"
#include "sim_group.h"
#include "sim_lasting.h"
#include "sim_members.h"
#include "sim_kv.h"
#include "sim_operator.h"
#include "sim_reflog.h"
#include "sim_revocation.h"
#include "sim_rm.h"
#include "sim_trace.h"
#include "sim_truth.h"
#include "sim_world.h"

enum {
    BOUND_S = 240,   /* after healing everything ends within this virtual time */
    STOPPED_S = 14,  /* the longest lease, and the agents' part */
    CLOSED_S = 2,    /* the agents' part after the application's connection has closed */
    TAKEOVER_S = 10, /* a restarted agent waits at most so long for the lock of its earlier run */
    REPAIRS_MAX = 30
};

uint32_t sim_replicas;
bool sim_gone, sim_enlisted, sim_stopped, sim_goes_back, sim_hostile, sim_services, sim_with_kv;
bool sim_any_candidate, sim_calls, sim_lists, sim_crowded, sim_cut_link, sim_forger, sim_forgets,
    sim_revocations, sim_lasting, sim_maintenance, sim_readers, sim_standbys, sim_bad_standby;
unsigned sim_mode = MODE_2PC;

static jmp_buf s_escape;
static char s_assertion[512];

/* A failed assertion in the code under test ends the seed, not the simulator. */
static void s_on_assertion (const char *message)
{
    copy_text (s_assertion, sizeof s_assertion, message);
    longjmp (s_escape, 1);
}

/* --- the world ------------------------------------------------------------------- */

/* Each resource manager has one agent.  In some seeds it also has a standby, which is another of these agents
 * or one that does nothing else. */
static void s_assign_agents (sim_t *sim)
{
    uint32_t n_first = sim->n_agents;
    for (uint32_t i = 0; i < sim->n_rms; i++)
        sim->rms[i]->agents = 1u << (i < n_first ? i : sim_below (sim, n_first));
    bool forks = sim->enabled[SIM_FAULT_RM_TWO_PRIMARIES] || sim->plotted[SIM_FAULT_RM_TWO_PRIMARIES];
    sim->has_standby = sim_percent (sim, forks ? 80 : 30);
    if (!sim->has_standby)
        return;
    if (n_first == 1 || sim_percent (sim, 50))
        sim->n_agents++;
    sim->rms[0]->agents |= 1u << (sim->n_agents - 1);
    for (uint32_t i = 1; i < sim->n_rms; i++)
        sim->rms[i]->agents |= 1u << (sim_percent (sim, 60) ? sim->n_agents - 1 : sim_below (sim, n_first));
}

static void s_build (sim_t *sim)
{
    uint32_t size = sim_below (sim, 10);
    sim->n_founders = sim->n_replicas = sim_replicas                                ? sim_replicas
                                        : size < 4 && !sim_lasting && !sim_cut_link ? 1
                                        : size < 8                                  ? 3
                                                                                    : 5;
    sim->n_agents = 1 + sim_below (sim, SIM_AGENTS_MAX - 1);
    sim->n_rms = sim->n_agents + sim_below (sim, SIM_RMS_MAX - sim->n_agents + 1);
    if (sim->n_rms == 1)
        sim->n_rms = 2;
    sim->n_clients = 1 + sim_below (sim, SIM_CLIENTS_MAX - 1); /* and the auditor */
    sim->delay_us = (uint32_t) sim_between (sim, 100, sim_percent (sim, 80) ? 2000 : 50000);
    sim->stable_routes = sim_percent (sim, 50);
    sim->enlisting = sim_enlisted || sim_stopped || sim_percent (sim, 25) ? 90 : 35;
    sim_faults_draw (sim);
    sim_standby_draw_faults (sim);
    sim->group = sim_group_new (sim->n_founders);
    sim->reflog = mem_calloc (1, sizeof *sim->reflog);
    if (sim_with_kv)
        sim_kv_new (sim);
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        sim_coordinator_new (sim, i);
    for (uint32_t i = 0; i < sim->n_rms; i++)
        sim_rm_new (sim, i);
    s_assign_agents (sim);
    sim->listing = sim_lists ? 60 : 10;
    for (uint32_t i = 0; i < sim->n_agents; i++)
        sim_agent_new (sim, i);
    for (uint32_t i = 0; i <= sim->n_clients; i++)
        sim_client_new (sim, i, i == sim->n_clients);
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        sim_coordinator_start (sim, sim->coordinators[i]);
    for (uint32_t i = 0; i < sim->n_agents; i++)
        sim_agent_start (sim, sim->agents[i]);
    for (uint32_t i = 0; i < sim->n_clients; i++)
        sim_client_start (sim, sim->clients[i]);
    sim_faults_watch (sim);
    sim_revocation_begin (sim);
    if (!sim_hostile)
        sim_check_health_watch (sim);
}

static void s_demolish (sim_t *sim)
{
    sim_world_fini (sim);
    for (uint32_t i = 0; i <= sim->n_clients; i++)
        sim_client_destroy (sim, i);
    for (uint32_t i = 0; i < sim->n_agents; i++)
        sim_agent_destroy (sim, i);
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        sim_coordinator_destroy (sim, i);
    sim_group_destroy (&sim->group);
    free (sim->reflog);
    free (sim->names);
    sim_truth_fini (sim);
    for (uint32_t i = 0; i < sim->n_rms; i++)
        sim_rm_destroy (sim, i);
}

/* --- rest ---------------------------------------------------------------------------- */

static bool s_clients_are_over (const sim_t *sim)
{
    for (uint32_t i = 0; i < sim->n_clients; i++)
        if (!sim_client_is_over (sim->clients[i]) ||
            (!sim->clients[i]->gone && !sim_kv_is_over (sim, sim->clients[i])))
            return false;
    return true;
}

static const sim_branch_t *s_unfinished (const sim_t *sim)
{
    for (uint32_t i = 0; i < sim->n_rms; i++)
        SIM_EACH_RM_BRANCH (branch, sim->rms[i]) {
            sim_branch_state_t state = sim_branch_state (branch);
            if (!branch->foreign && (state == SIM_BRANCH_ACTIVE || state == SIM_BRANCH_PREPARED))
                return branch;
            if (sim_service_is_open (branch))
                return branch;
        }
    return NULL;
}

/* True if a majority has pre-committed, and the members can still find that out and tell the log.  This goes
 * on even if no branch is prepared any more. */
static bool s_is_unlearned (const sim_t *sim, const sim_tx_t *tx)
{
    if (sim_reflog_session (sim->reflog, tx->gtrid.session) == SIM_REF_NEVER)
        return false;
    return tx->logged == SIM_OUTCOME_NONE && sim_check_decided (tx) == VOTE_YES &&
           !sim_check_has_lost_participants (sim, tx) &&
           !sim_reflog_lapsed (sim->reflog, sim, tx->gtrid.session);
}

static const sim_tx_t *s_unended (const sim_t *sim)
{
    SIM_EACH_TX (tx, sim)
        if (s_is_unlearned (sim, tx) || (tx->logged == SIM_OUTCOME_COMMIT && !tx->logged_end))
            return tx;
    return NULL;
}

/* Returns a resource manager that no agent serves with the standing ACCEPTED, or NULL. */
static const sim_rm_t *s_unserved (const sim_t *sim)
{
    for (uint32_t i = 0; i < sim->n_rms; i++) {
        uint8_t place;
        const sim_agent_t *agent = sim_agent_serving (sim, sim->rms[i], &place);
        database_view_t view = {.rm_state = RM_STATE_STANDBY};
        if (agent)
            agent_database (agent->core, place, &view);
        if (view.rm_state != RM_STATE_ACCEPTED)
            return sim->rms[i];
    }
    return NULL;
}

/* True if the sweep has to delete this branch's marker, or to notice that it is missing. */
static bool s_is_due (const sim_t *sim, const sim_branch_t *branch)
{
    const sim_server_t *server = branch->rm->primary;
    sim_marker_t marker = branch->rows[server->index].marker;
    if (marker == SIM_MARKER_ONE_PHASE)
        return true;
    if (marker == SIM_MARKER_COMMITTED && !branch->unlogged)
        return true;
    bool is_in_this_log = epoch_compare (server->cursor.epoch, sim->reflog->barrier) == 0;
    return branch->marked && (!is_in_this_log || server->cursor.slot < branch->tx->ended_slot);
}

static const sim_branch_t *s_unswept (const sim_t *sim)
{
    for (uint32_t i = 0; i < sim->n_rms; i++)
        SIM_EACH_RM_BRANCH (branch, sim->rms[i])
            if (s_is_due (sim, branch))
                return branch;
    return NULL;
}

/* Returns a resource manager that has a gap, or any marker other than `refused`, or NULL. */
static const sim_rm_t *s_unrepaired (const sim_t *sim)
{
    for (uint32_t i = 0; i < sim->n_rms; i++) {
        const sim_rm_t *rm = sim->rms[i];
        bool has_waiting = false, has_marker = false;
        SIM_EACH_RM_BRANCH (branch, rm) {
            sim_marker_t marker = branch->rows[rm->primary->index].marker;
            has_waiting |= branch->foreign && branch->tx->gtrid.cluster == sim->cluster;
            has_marker |=
                marker != SIM_MARKER_NONE && marker != SIM_MARKER_REPAIRED && marker != SIM_MARKER_REFUSED;
        }
        if (rm->primary->cursor.gap && has_waiting)
            continue; /* the agent refuses the command until an operator has ended the forged branch */
        if (has_marker || rm->primary->cursor.gap)
            return rm;
    }
    return NULL;
}

static bool s_kv_is_at_rest (const sim_t *sim)
{
    return !sim->names || sim_kv_model_is_at_rest (&sim->names->model);
}

static void s_explain_stuck (sim_t *sim)
{
    char text[GTRID_MAX + 1];
    const sim_branch_t *branch = s_unfinished (sim);
    const sim_tx_t *tx = s_unended (sim);
    if (s_unserved (sim))
        sim_violation (sim, "never-served", "no agent serves %s with an accepted log %u s after healing",
                       s_unserved (sim)->proc.name, (unsigned) BOUND_S);
    if (sim->clients[sim->n_clients]->open && !sim_reader_is_over (sim->clients[sim->n_clients]))
        sim_violation (sim, "reader-starved", "the auditor gets no snapshot %u s after healing",
                       (unsigned) BOUND_S);
    for (uint32_t i = 0; i <= sim->n_clients; i++) {
        const sim_client_t *client = sim->clients[i];
        if (i == sim->n_clients ? client->audits_left > 0 : !sim_client_is_over (client))
            sim_violation (
                sim, "stuck-client", "%s waits for %u operations, the first of kind %u for %u s",
                client->proc.name, client->n_pending, client->n_pending ? client->pending[0].op : 0,
                client->n_pending ? (unsigned) ((sim->now - client->pending[0].since) / SIM_S) : 0);
    }
    if (branch)
        sim_violation (sim,
                       sim_branch_state (branch) == SIM_BRANCH_PREPARED ? "in-doubt-for-ever" : "left-open",
                       "%s is open %u s after healing", sim_branch_name (branch), (unsigned) BOUND_S);
    if (tx)
        sim_violation (sim, "never-ended", "%s is committed, its End is not on record",
                       gtrid_format (&tx->gtrid, text));
    if (s_unswept (sim))
        sim_violation (sim, "marker-for-ever", "%s is not swept %u s after healing",
                       sim_branch_name (s_unswept (sim)), (unsigned) BOUND_S);
    if (!s_kv_is_at_rest (sim))
        sim_violation (sim, "name-for-ever", "a lock or an ephemeral entry is left %u s after healing",
                       (unsigned) BOUND_S);
    if (!sim_members_is_over (sim))
        sim_violation (sim, "members-stuck", "the operator waits for a change of members %u s after healing",
                       (unsigned) BOUND_S);
    sim_violation (sim, "stuck", "not at rest %u s after healing", (unsigned) BOUND_S);
}

/* Runs until is_done says so, looking every every_us, at most for_us of virtual time.  True if it is done. */
static bool s_run_until_at (sim_t *sim, uint64_t for_us, uint64_t every_us,
                            bool (*is_done) (const sim_t *sim))
{
    uint64_t until = sim->now + for_us, look = sim->now;
    while (!sim->violation && sim->now < until && sim_world_step (sim)) {
        if (sim->now < look)
            continue;
        if (is_done (sim))
            return true;
        look = sim->now + every_us;
    }
    return false;
}

static bool s_run_until (sim_t *sim, uint64_t for_us, bool (*is_done) (const sim_t *sim))
{
    return s_run_until_at (sim, for_us, 200 * SIM_MS, is_done);
}

static bool s_is_at_rest (const sim_t *sim)
{
    return s_clients_are_over (sim) && !s_unfinished (sim) && !s_unended (sim) && sim_members_is_over (sim) &&
           s_kv_is_at_rest (sim) && !s_unserved (sim) && !s_unswept (sim);
}

static bool s_is_audited (const sim_t *sim)
{
    return sim_client_is_over (sim->clients[sim->n_clients]);
}

static bool s_never (const sim_t *sim)
{
    (void) sim;
    return false;
}

/* True for a prepared branch, unless its three-phase commit has no majority without the group. */
static bool s_is_waiting (const sim_branch_t *branch)
{
    const sim_tx_t *tx = branch->tx;
    bool needs_group = tx->gtrid.mode == MODE_3PC && tx->n_participants == 2;
    return !branch->foreign && !needs_group && sim_branch_state (branch) == SIM_BRANCH_PREPARED;
}

static bool s_lists (const blob_t *roster, const sim_rm_t *rm, const sim_agent_t *agent)
{
    roster_entry_t entry;
    for (size_t at = 0; roster_next (roster, &at, &entry);) {
        if (strcmp (entry.rm, rm->proc.name) != 0)
            continue;
        for (uint32_t i = 0; i < entry.n_endpoints; i++)
            if (strcmp (entry.endpoints[i], agent->config.endpoint) == 0)
                return true;
        return false;
    }
    return true;
}

/* True if the participants of this transaction know each agent that may answer for their databases.  A
 * standby that had not registered at the time of the prepare can ask, but is not found. */
static bool s_knows_all_agents (const sim_t *sim, const sim_branch_t *branch)
{
    for (uint32_t i = 0; i < sim->n_agents; i++) {
        const sim_agent_t *agent = sim->agents[i];
        for (uint32_t rm = 0; agent->proc.up && rm < agent->config.n_rms; rm++)
            if (!s_lists (branch->rosters[0], agent->rms[rm], agent))
                return false;
    }
    return true;
}

/* True if the participants may be unable to end this branch: a copy of its database lacks its row, or they do
 * not know the agent that serves another one.  Or another one no longer has its row, while this one is
 * pre-committed. */
static bool s_has_no_participant (const sim_t *sim, const sim_branch_t *branch)
{
    if (branch->tx->gtrid.mode != MODE_3PC)
        return false;
    const sim_participant_t *stored = &branch->participants[branch->rm->primary->index];
    if (branch->tx->limit == SIM_WAIVER_ROW_LOST && (!stored->exists || stored->state.refused))
        return true;
    if (stored->state.kind == VOTE_YES)
        SIM_EACH_BRANCH (other, branch->tx)
            if (other->participant_durable && other->participants[other->rm->primary->index].state.refused)
                return true;
    return !s_knows_all_agents (sim, branch);
}

static const sim_branch_t *s_abandoned (const sim_t *sim)
{
    SIM_EACH_TX (tx, sim)
        SIM_EACH_BRANCH (branch, tx)
            if (s_is_waiting (branch) && !s_has_no_participant (sim, branch))
                return branch;
    return NULL;
}

static bool s_is_abandoned (const sim_t *sim)
{
    return !s_abandoned (sim);
}

static bool s_is_nothing_waiting (const sim_t *sim)
{
    SIM_EACH_TX (tx, sim)
        SIM_EACH_BRANCH (branch, tx)
            if (s_is_waiting (branch))
                return false;
    return true;
}

/* A member attempts what the group has granted it the number for, and nothing is decided yet. */
static bool s_is_attempting (const sim_t *sim)
{
    LIST_EACH ((list_t *) &sim->tx_list, link) {
        const sim_tx_t *tx = CONTAINER (link, sim_tx_t, list_node);
        const uint32_t last = tx->n_attempts - 1;
        if (tx->n_attempts && tx->logged == SIM_OUTCOME_NONE &&
            tx->attempts[last].number == tx->group_elected && tx->attempts[last].number > NUMBER_FIRST &&
            !(tx->attempts[last].participants & 1) && sim_check_decided (tx) == VOTE_NONE)
            return true;
    }
    return false;
}

static void s_count_without_participant (sim_t *sim)
{
    s_run_until (sim, BOUND_S * SIM_S, s_is_nothing_waiting);
    SIM_EACH_TX (tx, sim)
        SIM_EACH_BRANCH (branch, tx)
            if (s_is_waiting (branch))
                sim_waive (sim, tx, SIM_WAIVER_MEMBER_BLOCKED);
}

/* One agent is lost for good, if each of its databases has a standby. */
static void s_lose_replaceable_agent (sim_t *sim)
{
    sim_agent_t *agent = sim->agents[sim_below (sim, sim->n_agents)];
    for (uint32_t i = 0; i < agent->config.n_rms; i++)
        if (__builtin_popcount (agent->rms[i]->agents) < 2)
            return;
    sim_agent_crash (sim, agent, true);
}

/* The whole group is gone for good: the agents are left to themselves. */
static void s_live_on (sim_t *sim)
{
    sim->calm = false; /* The loss of the group is a fault. */
    for (uint32_t i = 0; i < sim->n_replicas; i++)
        sim_coordinator_crash (sim, sim->coordinators[i], true);
    sim_faults_heal (sim);
    s_lose_replaceable_agent (sim);
    bool has_ended = s_run_until (sim, BOUND_S * SIM_S, s_is_abandoned);
    if (sim->violation)
        return;
    if (has_ended) {
        s_count_without_participant (sim);
        return;
    }
    sim_violation (sim, "blocked", "%s waits for a group that is gone", sim_branch_name (s_abandoned (sim)));
}

/* Returns a branch that the first application has open or prepared.  seen: only if agents can find it. */
static const sim_branch_t *s_held (const sim_t *sim, bool seen)
{
    SIM_EACH_TX (tx, sim)
        SIM_EACH_BRANCH (branch, tx) {
            sim_branch_state_t state = sim_branch_state (branch);
            if (branch->holder != &sim->clients[0]->proc || (seen && !sim_rm_shows_session (branch)))
                continue;
            if (state == SIM_BRANCH_ACTIVE || state == SIM_BRANCH_PREPARED)
                return branch;
        }
    return NULL;
}

static bool s_holds (const sim_t *sim)
{
    return s_held (sim, false);
}

static bool s_holds_prepared (const sim_t *sim)
{
    const sim_branch_t *branch = s_held (sim, false);
    return branch && sim_branch_state (branch) == SIM_BRANCH_PREPARED;
}

/* A leader that the application has never reached has no connection to lose, so the lease applies. */
static bool s_has_reached_leader (const sim_t *sim)
{
    const sim_coordinator_t *leader = sim_coordinator_leader (sim);
    replica_status_t status = {};
    if (leader)
        replica_status (leader->core, &status);
    return leader && epoch_compare (leader->heard_in, status.epoch) == 0;
}

/* This is how txgate dies: its program keeps the connections to the databases.  The branches that the process
 * has for other applications are not concerned. */
static void s_close_connection (sim_t *sim)
{
    client_status_t status;
    client_status (sim->clients[0]->core, &status);
    sim_abandon_disconnect (sim, sim->clients[0]);
    s_run_until (sim, CLOSED_S * SIM_S, s_never);

    /* A callee can prepare its branch after the close, and the time then counts from that prepare. */
    uint64_t due = sim->now;
    SIM_EACH_TX (tx, sim)
        SIM_EACH_BRANCH (branch, tx)
            if (tx->gtrid.session == status.session && branch->prepared_at + CLOSED_S * SIM_S > due)
                due = branch->prepared_at + CLOSED_S * SIM_S;
    s_run_until (sim, due - sim->now, s_never);

    SIM_EACH_TX (tx, sim)
        SIM_EACH_BRANCH (branch, tx) {
            sim_branch_state_t state = sim_branch_state (branch);
            bool is_open = state == SIM_BRANCH_ACTIVE || state == SIM_BRANCH_PREPARED;
            bool is_unseen = branch->owned && !sim_rm_shows_session (branch); /* as in UNSEEN_SESSION */
            bool may_await_caches = tx->items_size && tx->commit_sent;        /* which keep their leases */
            if (tx->gtrid.session == status.session && is_open && !is_unseen && !may_await_caches)
                sim_violation (sim, "held-by-closed",
                               "%s is open long after its application's connection has closed",
                               sim_branch_name (branch));
        }
}

/* The first application stops for good, with or without a restart of the agents: its locks end with its
 * lease. */
static void s_live_stopped (sim_t *sim)
{
    s_run_until (sim, sim_between (sim, 100, 3000) * SIM_MS, s_never);
    if (!s_run_until_at (sim, 10 * SIM_S, sim_between (sim, 1, 2000),
                         sim->seed % 3 ? s_holds : s_holds_prepared))
        return;
    sim_trace (sim, sim->clients[0]->proc.name, "is stopped for good");
    sim->clients[0]->proc.paused_until = UINT64_MAX;
    sim->stats->stopped++;
    /* Let the messages that the application has already sent arrive. */
    s_run_until (sim, 200 * SIM_MS, s_never);
    if (sim->seed % 4 == 1 && s_has_reached_leader (sim))
        s_close_connection (sim);
    bool restarted = sim_percent (sim, 40);
    for (uint32_t i = 0; restarted && i < sim->n_agents; i++) {
        sim_agent_crash (sim, sim->agents[i], false);
        sim_agent_start (sim, sim->agents[i]);
    }
    s_run_until (sim, (restarted ? STOPPED_S + TAKEOVER_S : STOPPED_S) * SIM_S, s_never);
    const sim_branch_t *branch = s_held (sim, true);
    if (branch)
        sim_violation (sim, "held-by-stopped", "%s is open long after its application has stopped",
                       sim_branch_name (branch));
    else if (s_held (sim, false))
        sim_waive (sim, NULL, SIM_WAIVER_UNSEEN_SESSION);
}

/* Returns an open enlisted branch of this transaction that agents can find, or NULL. */
static const sim_branch_t *s_enlisted_of (const sim_t *sim, const gtrid_t *gtrid)
{
    for (uint32_t i = 0; i < sim->n_rms; i++)
        SIM_EACH_RM_BRANCH (branch, sim->rms[i]) {
            bool is_open = sim_branch_state (branch) == SIM_BRANCH_ACTIVE;
            if (is_open && sim_rm_shows_session (branch) && gtrid_equal (&branch->tx->gtrid, gtrid))
                return branch;
        }
    return NULL;
}

static bool s_can_hang (const sim_t *sim)
{
    const sim_slot_t *slot = &sim->clients[0]->slots[0];
    if (slot->state != SIM_SLOT_EXECUTING || slot->timeout_ms == UINT32_MAX)
        return false;
    return s_enlisted_of (sim, &slot->gtrid) != NULL;
}

/* Without markers, a commit in one phase has no time-out: nobody else could tell how it has ended. */
static bool s_times_out (const sim_t *sim, const sim_slot_t *slot)
{
    for (uint32_t i = 0; i < sim->n_rms; i++)
        if (slot->own[i].begun && !sim->rms[i]->markers)
            return false;
    return slot->timeout_ms != UINT32_MAX;
}

static bool s_has_stalled (const sim_t *sim)
{
    return sim->clients[0]->slots[0].hangs;
}

/* One thread of the first application hangs for good.  Its session lives on, so only the transaction's
 * time-out can end its locks.  Or the library forgets the transaction, as txgate does. */
static void s_live_hung (sim_t *sim)
{
    sim_slot_t *slot = &sim->clients[0]->slots[0];
    slot->may_stall = sim_percent (sim, 50);
    if (!s_run_until_at (sim, 10 * SIM_S, sim_between (sim, 1, 2000),
                         slot->may_stall ? s_has_stalled : s_can_hang))
        return;
    gtrid_t gtrid = slot->gtrid;
    sim_trace (sim, sim->clients[0]->proc.name, "has a thread that hangs for good");
    slot->hangs = true;
    sim->stats->stopped++;
    bool forgets = slot->may_stall && (!s_times_out (sim, slot) || sim_percent (sim, 30));
    if (forgets)
        sim_client_do (sim, sim->clients[0], &(client_event_t){.op = OP_FORGET, .tx = slot->tx}, 0, 0, NULL);
    uint64_t timeout_ms = forgets ? 0 : slot->timeout_ms;
    s_run_until (sim, timeout_ms * SIM_MS + STOPPED_S * SIM_S, s_never);
    const sim_branch_t *branch = s_enlisted_of (sim, &gtrid);
    if (branch)
        sim_violation (sim, "held-by-hung", "%s is open long after its transaction's time-out",
                       sim_branch_name (branch));
}

/* Runs until is_done says so.  False: this has not happened in time, or an invariant was broken. */
static bool s_await (sim_t *sim, bool (*is_done) (const sim_t *sim))
{
    if (!s_run_until (sim, BOUND_S * SIM_S, is_done) && !sim->violation)
        s_explain_stuck (sim);
    return !sim->violation;
}

/* As `txctl lost` does, lets every agent read its databases now. */
static void s_look (sim_t *sim)
{
    for (uint32_t i = 0; i < sim->n_agents; i++)
        if (sim->agents[i]->proc.up)
            sim_agent_command (sim, sim->agents[i], &(agent_event_t){.type = AGENT_LOOK});
    s_run_until (sim, SIM_S, s_never);
}

/* After the operator has repaired all losses, the marker tables must become empty. */
static void s_repair (sim_t *sim)
{
    for (uint32_t tries = 0; s_unrepaired (sim) && !sim->violation; tries++) {
        if (tries == REPAIRS_MAX)
            sim_violation (sim, "marker-for-ever", "%s keeps a marker or its gap after it was repaired",
                           s_unrepaired (sim)->proc.name);
        sim_operator_repair (sim, s_unrepaired (sim));
        s_look (sim);
    }
}

static uint32_t s_count_losses (const sim_t *sim)
{
    uint32_t count = 0;
    SIM_EACH_TX (tx, sim)
        SIM_EACH_BRANCH (branch, tx) {
            sim_marker_t marker = branch->rows[branch->rm->primary->index].marker;
            count += marker == SIM_MARKER_LOST || marker == SIM_MARKER_UNSURE;
        }
    return count;
}

static void s_come_to_rest (sim_t *sim)
{
    sim_faults_heal (sim);
    if (!s_await (sim, s_is_at_rest))
        return;
    s_run_until (sim, 5 * SIM_S, s_never);
    if (!s_await (sim, s_is_at_rest)) /* a very late message can have begun something once more */
        return;
    sim_client_start (sim, sim->clients[sim->n_clients]);
    if (!s_await (sim, s_is_audited))
        return;
    uint32_t losses;
    do { /* A look need not show a loss that a sweep finds during it. */
        if (!s_await (sim, s_is_at_rest))
            return;
        losses = s_count_losses (sim);
        s_look (sim);
    } while (!s_is_at_rest (sim) || losses != s_count_losses (sim));
    if (!sim->violation)
        sim_check_end (sim);
    s_repair (sim);
}

static void s_live (sim_t *sim)
{
    s_build (sim);
    if (sim_stopped && sim->seed % 4 == 0) {
        s_live_hung (sim);
        return;
    }
    if (sim_stopped) {
        s_live_stopped (sim);
        return;
    }
    if (sim_cut_link) {
        sim_lasting_cut_link (sim);
        return;
    }
    if (sim_bad_standby) {
        sim_operator_watch (sim);
        sim_bad_standby_run (sim);
        s_come_to_rest (sim);
        return;
    }

    uint64_t active = sim_between (sim, 5, 40) * SIM_S;
    sim_standby_plan (sim, active);
    if (sim_gone) {
        active = sim_between (sim, 100, 10000) * SIM_MS;
        sim_faults_plan (sim, active);
        if (sim_percent (sim, 50))
            s_run_until (sim, active, s_never);
        else
            s_run_until_at (sim, 4 * active, 1, s_is_attempting);
        if (!sim->violation)
            s_live_on (sim);
        return;
    }
    sim_faults_plan (sim, active);
    if (sim_lasting)
        sim_lasting_plan (sim);
    if (sim_crowded)
        sim_agent_plan_stops (sim);
    s_run_until (sim, active, sim_forgets || sim_standbys ? s_never : s_clients_are_over);
    if (sim_hostile) { /* after lies, not everything can end */
        sim_faults_heal (sim);
        s_run_until (sim, 20 * SIM_S, s_never);
    } else if (!sim->violation)
        s_come_to_rest (sim);
    if (sim_lasting && sim->n_replicas > 1)
        sim_lasting_check (sim);
    if (sim->lied)
        sim_waive (sim, NULL, SIM_WAIVER_HOSTILE);
    if (sim->names && !sim_hostile && !sim_kv_is_checked (sim))
        sim_waive (sim, NULL, SIM_WAIVER_NAMES_RESTORED);
}

bool sim_run (uint64_t seed, bool trace, sim_stats_t *stats, char *text, size_t size)
{
    sim_t *sim = mem_calloc (1, sizeof *sim);
    sim->seed = seed;
    sim->random = mix64 (seed);
    sim->trace = trace;
    sim->stats = stats;
    sim_truth_init (sim);
    assert_set_handler (s_on_assertion);
    bool escaped = setjmp (s_escape) != 0;
    if (!escaped)
        s_live (sim);
    else
        sim_violation (sim, "assertion", "%s", s_assertion);
    stats->seeds++;
    bool good = !sim->violation;
    if (!good) {
        stats->violations++;
        snprintf (text, size, "%s: %s", sim->violation, sim->violation_text);
    }
    if (!escaped) { /* after an assertion nothing can be trusted, not even to be freed */
        s_demolish (sim);
        free (sim);
    }
    return good;
}
