/* SPDX-License-Identifier: Apache-2.0 */
/* The functions of replica.h that only read.  A follower has no leadership, and answers from its log and its
 * agents. */
#include <string.h>

#include "base/check.h"
#include "core/coordinator/protocols/explain.h"
#include "core/coordinator/protocols/presumed_abort.h"
#include "core/coordinator/replica.h"
#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/directory.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/log_trust.h"
#include "core/coordinator/tables/read_index.h"
#include "core/coordinator/tables/sessions.h"

static const replica_context_t *s_context (const replica_t *self)
{
    return replica_parts (self).context;
}

static const state_t *s_state (const replica_t *self)
{
    return s_context (self)->state;
}

static const leadership_t *s_leadership (const replica_t *self)
{
    return replica_parts (self).leadership;
}

static const gtx_t *s_running (const replica_t *self, const gtrid_t *gtrid)
{
    return s_leadership (self) ? gtx_table_find (s_leadership (self)->table, gtrid) : NULL;
}

uint64_t replica_disk_wait_ms (const replica_t *self, uint64_t now_ms)
{
    return paxos_disk_wait_ms (s_context (self)->paxos, now_ms);
}

uint64_t replica_latest_write_ms (const replica_t *self, uint64_t now_ms)
{
    return paxos_latest_write_ms (s_context (self)->paxos, now_ms);
}

uint64_t replica_lag_ms (const replica_t *self, uint64_t now_ms)
{
    return paxos_lag_ms (s_context (self)->paxos, now_ms);
}

paxos_refusal_t replica_group_refusal (const replica_t *self, event_type_t type, uint32_t id)
{
    paxos_t *paxos = s_context (self)->paxos;
    if (type == EVENT_TRANSFER)
        return paxos_check_transfer (paxos, id);
    if (type == EVENT_MEMBER_ADD)
        return paxos_check_add (paxos, id);

    ASSERT (type == EVENT_MEMBER_REMOVE);
    return paxos_check_remove (paxos, id);
}

bool replica_is_alive (const replica_t *self, uint32_t id)
{
    return paxos_is_alive (s_context (self)->paxos, id);
}

uint32_t replica_version_of_member (const replica_t *self, uint32_t id)
{
    return paxos_version_of (s_context (self)->paxos, id);
}

uint32_t replica_version_of_agent (const replica_t *self, const char *name)
{
    const known_agent_t *agent = agents_find (replica_parts (self).agents, name);
    return agent ? agent->version : 0;
}

void replica_status (const replica_t *self, replica_status_t *status)
{
    const replica_context_t *context = s_context (self);
    const leadership_t *leadership = s_leadership (self);
    const state_t *state = s_state (self);
    *status = (replica_status_t){
        .id = context->config.id,
        .leading = leadership != NULL,
        .draining = context->draining,
        .is_handing_over = paxos_is_handing_over (context->paxos),
        .space_low = context->space_low,
        .cluster = state->cluster ? state->cluster : paxos_cluster (context->paxos),
        .version = state->version,
        .voter = paxos_is_voter (context->paxos),
        .is_recovering = paxos_is_calling_roll (context->paxos),
        .has_lease = paxos_has_lease (context->paxos),
        .leader = paxos_leader (context->paxos),
        .disk = paxos_disk (context->paxos),
        .epoch = paxos_ballot (context->paxos),
        .promised = paxos_promised (context->paxos),
        .proposed_slot = paxos_last (context->paxos),
        .applied_slot = state->applied_slot,
        .digest = state->digest,
        .lag = paxos_lag (context->paxos),
        .sessions = state->n_open,
        .outcomes = (uint32_t) state->outcomes.count,
        .history = state->history.count,
        .lost_epoch = state->lost_epoch,
        .ends = state->ends,
        .heuristics = state->heuristics,
        .voids = state->voids,
        .dropped = context->dropped,
        .refused = context->refused,
        .agents = agents_count (replica_parts (self).agents),
        .witnesses = paxos_count_witnesses (context->paxos),
        .elections = paxos_elections (context->paxos),
        .snapshots = snapshots_view (replica_parts (self).snapshots),
    };

    for (int i = 0; i < MODES; i++) {
        status->commits_of[i] = state->commits[i];
        status->aborts_of[i] = state->aborts[i];
        status->commits += state->commits[i];
        status->aborts += state->aborts[i];
    }
    const member_t *members = paxos_members (context->paxos, &status->n_members);
    memcpy (status->members, members, status->n_members * sizeof *members);

    if (!leadership)
        return;
    status->questions = read_index_count (leadership->read_index);
    HASH_EACH (gtx_table_all (leadership->table), const gtx_t, gtx)
        if (gtx->state != GTX_TOLD)
            status->transactions++;
}

const char *replica_label (const replica_t *self, const gtrid_t *gtrid)
{
    const gtx_t *gtx = s_running (self, gtrid);
    return gtx && gtx->label ? gtx->label : "";
}

uint64_t replica_applied (const replica_t *self, uint64_t *digest)
{
    *digest = s_state (self)->digest;
    return s_state (self)->applied_slot;
}

bool replica_serves (const replica_t *self, uint64_t now_ms, epoch_t *epoch)
{
    *epoch = s_context (self)->epoch;
    return s_leadership (self) && paxos_has_lease_at (s_context (self)->paxos, now_ms);
}

bool replica_is_of_sender (const replica_t *self, const gtrid_t *gtrid, uint64_t sender)
{
    const state_session_t *session = state_session (s_state (self), gtrid->session);
    return session && gtrid->cluster == s_state (self)->cluster && (!sender || session->principal == sender);
}

bool replica_accepted (const replica_t *self, entry_t *entry)
{
    return paxos_accepted (s_context (self)->paxos, entry);
}

static void s_view_outcome (const replica_t *self, const outcome_t *outcome, gtx_view_t *view)
{
    memset (view, 0, sizeof *view);
    view->gtrid = outcome->gtrid;
    const char *decided = outcome->commit ? "committed" : "rolled back";
    view->state = outcome->commit && outcome->ended ? "ended" : decided;
    view->label = "";
    view->decision = explain_decision (outcome->commit);
    view->age_ms =
        s_context (self)->wall_ms > outcome->time_ms ? s_context (self)->wall_ms - outcome->time_ms : 0;
    view->outcome = outcome_code (outcome);
    view->n_branches = outcome->n_branches;

    for (uint32_t i = 0; i < outcome->n_branches; i++) {
        memcpy (view->branches[i].rm, outcome->branches[i].rm, sizeof view->branches[i].rm);
        view->branches[i].token = outcome->branches[i].token;
        view->branches[i].heur = outcome->heur[i];
        view->branches[i].state = outcome->heur[i] ? "heuristic" : decided;
        view->branches[i].waits = view->branches[i].agent = view->branches[i].endpoint =
            view->branches[i].last_error = "";
    }
}

/* A transaction from the history, which does not keep the branches. */
static void s_view_past (const gtrid_t *gtrid, const decision_t *decision, gtx_view_t *view)
{
    memset (view, 0, sizeof *view);
    view->gtrid = *gtrid;
    view->state = decision->commit ? "ended" : "rolled back";
    view->label = "";
    view->decision = explain_decision (decision->commit);
    view->outcome = decision->code;
}

bool replica_find (const replica_t *self, const gtrid_t *gtrid, gtx_view_t *view)
{
    const gtx_t *gtx = s_running (self, gtrid);
    decision_t decision;
    bool decided = state_recall (s_state (self), gtrid, &decision);
    if (gtx)
        explain_transaction (s_leadership (self), gtx, view);
    else if (decided && decision.outcome)
        s_view_outcome (self, decision.outcome, view);
    else if (decided)
        s_view_past (gtrid, &decision, view);

    /* A transaction with a single branch may have committed in one phase, despite its Abort record. */
    if (!gtx && decided && view->outcome == TXC_ROLLED_BACK && !decision.multi_branch && !gtrid->recorded)
        view->outcome = TXC_UNKNOWN;
    view->is_running = gtx != NULL;
    return gtx || decided;
}

void replica_each_running (const replica_t *self, uint64_t age_ms, replica_visit_fn *visit, void *arg)
{
    const leadership_t *leadership = s_leadership (self);
    if (!leadership)
        return;

    gtx_view_t view;
    HASH_EACH (gtx_table_all (leadership->table), const gtx_t, gtx) {
        if (gtx->state == GTX_TOLD || s_context (self)->now_ms - gtx->began_ms < age_ms)
            continue;
        explain_transaction (s_leadership (self), gtx, &view);
        if (!visit (arg, &view))
            return;
    }
}

const latency_t *replica_latency (const replica_t *self, phase_t phase)
{
    static const latency_t empty;
    const leadership_t *leadership = s_leadership (self);
    return leadership ? gtx_table_latency (leadership->table, phase) : &empty;
}

const char *replica_awaited (const replica_t *self, uint32_t *i)
{
    const leadership_t *leadership = s_leadership (self);
    return leadership ? log_trust_awaited (leadership->trust, i) : NULL;
}

bool replica_log_is_whole (const replica_t *self)
{
    const leadership_t *leadership = s_leadership (self);
    return leadership && log_trust_is_whole (leadership->trust);
}

const damage_t *replica_damage (const replica_t *self, uint32_t *n)
{
    *n = s_state (self)->n_damage;
    return s_state (self)->damage;
}

int replica_unrecorded (const replica_t *self, const gtrid_t *gtrid)
{
    const leadership_t *leadership = s_leadership (self);
    if (!leadership)
        return TXC_ENOTLEADER;
    if (gtrid->cluster != s_state (self)->cluster)
        return TXC_EFOREIGN;
    if (log_trust (leadership->trust, gtrid) == TRUST_REJECTED)
        return TXC_ELOGLOSS;
    if (state_intent (s_state (self), gtrid))
        return TXC_UNKNOWN;

    switch (presumed_abort_meaning (leadership, gtrid, (evidence_t){0})) {
    case ABSENCE_FOREIGN: /* the lost part of the log has opened the session */
    case ABSENCE_LOST:
        return TXC_ELOGLOSS;
    case ABSENCE_FORGOTTEN:
    case ABSENCE_UNREPORTED:
        return TXC_FORGOTTEN;
    case ABSENCE_PARTICIPANTS_DECIDE:
        return TXC_PENDING;
    case ABSENCE_OPEN:
    case ABSENCE_UNCHECKED:
    case ABSENCE_ABORTED:
        return log_trust (leadership->trust, gtrid) >= TRUST_ACCEPTED ? TXC_ROLLED_BACK : TXC_ENOTREADY;
    }
    NEVER();
}

void replica_rm (const replica_t *self, const char *name, rm_view_t *view)
{
    if (s_leadership (self)) {
        databases_view (s_leadership (self)->databases, name, view);
        return;
    }

    const state_t *state = s_state (self);
    const state_rm_t *rm = state_rm (state, name);
    *view = (rm_view_t){.rm_state = RM_STATE_STANDBY, .why = ""};
    if (rm) {
        view->swept_slot = history_rm (&state->history, rm->number)->swept_slot;
        view->unswept = history_count_unswept (&state->history, rm->number, view->swept_slot);
    }
}

uint32_t replica_directory (const replica_t *self, rm_entry_t *entries, uint32_t max)
{
    const leadership_t *leadership = s_leadership (self);
    return directory_list (s_state (self), replica_parts (self).agents,
                           leadership ? leadership->databases : NULL, entries, max);
}

uint32_t replica_standbys (const replica_t *self, const char *rm, rm_entry_t *entries, uint32_t max)
{
    return agents_standbys (replica_parts (self).agents, rm, entries, max);
}

uint32_t replica_agents (const replica_t *self, rm_entry_t *entries, uint32_t max)
{
    return agents_list (replica_parts (self).agents, entries, max);
}

const refusal_t *replica_refusal (const replica_t *self, uint32_t *i)
{
    return agents_refusal (replica_parts (self).agents, i);
}

const char *replica_client (const replica_t *self, uint64_t session)
{
    const leadership_t *leadership = s_leadership (self);
    return leadership ? sessions_client (leadership->sessions, session) : "";
}

void replica_each_key_holder (const replica_t *self, key_holder_visit_fn *visit, void *arg)
{
    const leadership_t *leadership = s_leadership (self);
    if (leadership)
        sessions_each_key_holder (leadership->sessions, visit, arg);
}

const kv_t *replica_kv (const replica_t *self, kv_server_counts_t *counts)
{
    const leadership_t *leadership = s_leadership (self);
    if (counts)
        *counts = leadership ? kv_server_counts (leadership->kv_server) : (kv_server_counts_t){0};
    return s_state (self)->kv;
}

uint32_t replica_cache_waits (const replica_t *self, cache_wait_t *waits, uint32_t max)
{
    const leadership_t *leadership = s_leadership (self);
    return leadership ? kv_server_waits (leadership->kv_server, waits, max) : 0;
}
