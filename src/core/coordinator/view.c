/* The state of a replica, for operators and tests. */
#include <stdio.h>
#include <string.h>

#include "base/duration.h"
#include "core/coordinator/private.h"

void replica_status (const replica_t *self, replica_status_t *status)
{
    const registry_t *registry = &self->registry;
    *status = (replica_status_t){
        .id = self->config.id,
        .leading = self->leading,
        .draining = self->draining,
        .space_low = self->space_low,
        .cluster = registry->cluster ? registry->cluster : paxos_cluster (self->paxos),
        .voter = paxos_is_voter (self->paxos),
        .has_lease = paxos_has_lease (self->paxos),
        .leader = paxos_leader (self->paxos),
        .disk = paxos_disk (self->paxos),
        .epoch = paxos_ballot (self->paxos),
        .promised = paxos_promised (self->paxos),
        .proposed_slot = paxos_last (self->paxos),
        .applied_slot = registry->applied_slot,
        .digest = registry->digest,
        .lag = paxos_lag (self->paxos),
        .sessions = registry->n_open,
        .outcomes = (uint32_t) registry->outcomes.count,
        .history = registry->history.count,
        .lost_epoch = registry->lost_epoch,
        .ends = registry->ends,
        .heuristics = registry->heuristics,
        .voids = registry->voids,
        .dropped = self->dropped,
        .refused = self->refused,
        .questions = self->n_questions,
        .elections = paxos_elections (self->paxos),
        .cuts = cut_view (self->cut),
    };
    for (int i = 0; i < MODE_LETTERS; i++) {
        status->commits += status->commits_of[i] = registry->commits[i];
        status->aborts += status->aborts_of[i] = registry->aborts[i];
    }
    const member_t *members = paxos_members (self->paxos, &status->n_members);
    memcpy (status->members, members, status->n_members * sizeof *members);
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->transactions, &cursor); node;
         node = hash_step (&self->transactions, &cursor))
        status->transactions += CONTAINER (node, gtx_t, node)->state != GTX_TOLD;
    LIST_EACH ((list_t *) &self->agents, link)
        status->agents++;
}

const char *replica_label (const replica_t *self, const gtrid_t *gtrid)
{
    const gtx_t *gtx = replica_transaction (self, gtrid);
    return gtx && gtx->label ? gtx->label : "";
}

uint64_t replica_applied (const replica_t *self, uint64_t *digest)
{
    *digest = self->registry.digest;
    return self->registry.applied_slot;
}

bool replica_serves (const replica_t *self, uint64_t now_ms, epoch_t *epoch)
{
    *epoch = self->epoch;
    return self->leading && paxos_has_lease_at (self->paxos, now_ms);
}

bool replica_is_of_sender (const replica_t *self, const gtrid_t *gtrid, uint64_t sender)
{
    const reg_session_t *session = registry_session (&self->registry, gtrid->session);
    return session && gtrid->cluster == self->registry.cluster && (!sender || session->owner == sender);
}

bool replica_accepted (const replica_t *self, entry_t *entry)
{
    return paxos_accepted (self->paxos, entry);
}

static const char *s_branch_state (const gtx_t *gtx, const gtx_branch_t *branch)
{
    if (branch->heur)
        return "heuristic";
    if (branch->done)
        return "done";
    switch (gtx->state) {
    case GTX_COMMITTING:
        return branch->vote == VOTE_READ_ONLY ? "read-only" : "committing";
    case GTX_ENDING:
        return branch->vote == VOTE_READ_ONLY ? "read-only" : "committed";
    case GTX_ABORTING:
        return branch->vote == VOTE_NO ? "rolled back" : "rolling back";
    default:
        break;
    }
    uint64_t bit = UINT64_C (2) << (branch - gtx->branches);
    if (gtx->quorum.phase == QUORUM_ATTEMPTING && gtx->quorum.acked & bit)
        return gtx->quorum.kind == VOTE_YES ? "pre-committed" : "pre-aborted";
    switch (branch->vote) {
    case VOTE_YES:
        return "prepared";
    case VOTE_READ_ONLY:
        return "read-only";
    case VOTE_NO:
        return "rolled back";
    case VOTE_NO_NOT_FINAL:
        return "absent";
    default:
        return "preparing";
    }
}

static bool s_is_held (const gtx_t *gtx)
{
    return gtx->state == GTX_PREPARING && !list_is_empty (&gtx->held_link);
}

static const char *s_branch_waits (const replica_t *self, const gtx_t *gtx, const gtx_branch_t *branch)
{
    const replica_agent_t *agent = replica_agent_of (self, branch->ref.rm);
    bool votes = gtx->state == GTX_PREPARING && branch->vote == VOTE_NONE;
    bool acknowledges = (gtx->state == GTX_COMMITTING && branch->vote == VOTE_YES) ||
                        (gtx->state == GTX_ABORTING && branch->vote != VOTE_NO);
    if (s_is_held (gtx))
        return "the end of a pause for a snapshot";
    if (gtx->waits_for_caches)
        return "a client to drop a node from its cache (see txctl waits)";
    if (gtx->state == GTX_COMMIT_LOGGING || gtx->state == GTX_ABORT_LOGGING ||
        gtx->state == GTX_INTENT_LOGGING)
        return "the log";
    if (votes && replica_is_last (self, gtx, branch))
        return "the votes of all others: it is the last resource";
    votes = votes || (gtx->state == GTX_LAST_ASKED && branch - gtx->branches == gtx->last);
    uint64_t bit = UINT64_C (2) << (branch - gtx->branches);
    bool states = gtx->state == GTX_ELECTING && !(gtx->quorum.heard & bit);
    bool attempts = gtx->state == GTX_PRECOMMITTING || gtx->state == GTX_TERMINATING;
    attempts = attempts && !(gtx->quorum.acked & bit);
    if (branch->done || branch->heur || (!votes && !acknowledges && !states && !attempts))
        return "";
    if (!agent)
        return "an agent that serves it: none has registered";
    standing_t standing = replica_standing (self, branch->ref.rm);
    if (standing == STANDING_CHECKING)
        return "its database to be compared with the coordinator's log";
    if (standing == STANDING_REJECTED)
        return "an operator, because its database has rejected the coordinator's log (see txctl status)";
    if (states)
        return "its state, for the group to terminate it";
    if (attempts)
        return gtx->quorum.kind == VOTE_YES ? "its pre-commit" : "its pre-abort";
    return votes ? "its vote" : "its acknowledgement";
}

/* Fills in the name, the endpoint and the health of the agent that serves the branch. */
static void s_view_agent (const replica_t *self, const char *rm, gtx_branch_view_t *view)
{
    const replica_agent_t *agent = replica_agent_of (self, rm);
    view->agent = view->endpoint = view->trouble = "";
    if (!agent)
        return;
    view->agent = agent->name;
    view->silent_ms = replica_agent_silent_ms (self, agent);
    view->reachable = view->silent_ms == 0;
    const rm_entry_t *offer = replica_agent_offer (agent, rm);
    view->endpoint = offer->endpoint;
    view->trouble = offer->trouble;
    view->trouble_ms = offer->trouble_ms + self->now_ms - agent->heard_ms;
}

void gtx_branch_explain (const gtx_branch_view_t *view, char *text, size_t size)
{
    char since[DURATION_SIZE];
    if (!view->waits[0] || !view->agent[0])
        snprintf (text, size, "%s", view->waits);
    else if (view->silent_ms)
        snprintf (text, size, "%s: %s at %s has been unreachable for %s", view->waits, view->agent,
                  view->endpoint, duration_format (view->silent_ms, since));
    else if (view->trouble[0])
        snprintf (text, size, "%s: %s at %s has reported for %s: %s", view->waits, view->agent,
                  view->endpoint, duration_format (view->trouble_ms, since), view->trouble);
    else
        snprintf (text, size, "%s, from %s at %s", view->waits, view->agent, view->endpoint);
}

static const char *s_decision (bool commit)
{
    return commit ? "commit" : "rollback";
}

static void s_view_transaction (const replica_t *self, const gtx_t *gtx, gtx_view_t *view)
{
    memset (view, 0, sizeof *view);
    view->gtrid = gtx->gtrid;
    view->state = gtx_state_name (gtx->state);
    view->label = gtx->label ? gtx->label : "";
    view->decision = !gtx_is_decided (gtx) ? ""
                                           : s_decision (gtx->state != GTX_ABORTING &&
                                                         (gtx->state != GTX_TOLD || gtx->answer == TXC_OK));
    view->age_ms = self->now_ms - gtx->began_ms;
    view->outcome = gtx->answer;
    if (gtx->answer == TXC_PENDING && (gtx->state == GTX_COMMITTING || gtx->state == GTX_ENDING))
        view->outcome = replica_result (self, gtx, true);
    view->n_branches = gtx->n_branches;
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        const gtx_branch_t *branch = &gtx->branches[i];
        bool needs_agent = !gtx->waits_for_caches && !s_is_held (gtx);
        s_view_agent (self, needs_agent ? branch->ref.rm : "", &view->branches[i]);
        memcpy (view->branches[i].rm, branch->ref.rm, sizeof view->branches[i].rm);
        view->branches[i].token = branch->ref.token;
        view->branches[i].state = s_branch_state (gtx, branch);
        view->branches[i].waits = s_branch_waits (self, gtx, branch);
        view->branches[i].heur = branch->heur;
    }
    if (protocol_of (&gtx->gtrid)->members_decide && gtx_is_open (gtx))
        view->majority = (gtx->n_branches + 1) / 2 + 1;
}

bool replica_explain (const replica_t *self, const gtx_t *gtx, errinfo_t *error)
{
    gtx_view_t view;
    char text[2 * TEXT_MAX];
    if (s_is_held (gtx))
        return false;
    s_view_transaction (self, gtx, &view);
    for (uint32_t i = 0; i < view.n_branches; i++) {
        const gtx_branch_view_t *branch = &view.branches[i];
        bool is_served = replica_standing (self, branch->rm) != STANDING_REJECTED && branch->reachable;
        if (!branch->waits[0] || (is_served && !branch->trouble[0]))
            continue;
        gtx_branch_explain (branch, text, sizeof text);
        error_set (error, TXC_UNKNOWN, "the transaction %s; it waits for %s",
                   !gtx_is_decided (gtx)        ? "is not decided yet"
                   : gtx->state == GTX_ABORTING ? "is being rolled back"
                                                : "will be committed",
                   text);
        memcpy (error->rm, branch->rm, sizeof error->rm);
        return true;
    }
    return false;
}

static void s_view_outcome (const replica_t *self, const outcome_t *outcome, gtx_view_t *view)
{
    memset (view, 0, sizeof *view);
    view->gtrid = outcome->gtrid;
    view->state = outcome->commit ? outcome->ended ? "ended" : "committed" : "rolled back";
    view->label = "";
    view->decision = s_decision (outcome->commit);
    view->age_ms = self->wall_ms > outcome->time_ms ? self->wall_ms - outcome->time_ms : 0;
    view->outcome = outcome_code (outcome);
    view->n_branches = outcome->n_branches;
    for (uint32_t i = 0; i < outcome->n_branches; i++) {
        memcpy (view->branches[i].rm, outcome->branches[i].rm, sizeof view->branches[i].rm);
        view->branches[i].token = outcome->branches[i].token;
        view->branches[i].heur = outcome->heur[i];
        view->branches[i].state = outcome->heur[i]  ? "heuristic"
                                  : outcome->commit ? "committed"
                                                    : "rolled back";
        view->branches[i].waits = view->branches[i].agent = view->branches[i].endpoint =
            view->branches[i].trouble = "";
    }
}

/* A transaction from the history, which does not keep the branches. */
static void s_view_past (const gtrid_t *gtrid, const decision_t *decision, gtx_view_t *view)
{
    memset (view, 0, sizeof *view);
    view->gtrid = *gtrid;
    view->state = decision->commit ? "ended" : "rolled back";
    view->label = "";
    view->decision = s_decision (decision->commit);
    view->outcome = decision->code;
}

bool replica_find (const replica_t *self, const gtrid_t *gtrid, gtx_view_t *view)
{
    const gtx_t *gtx = replica_transaction (self, gtrid);
    decision_t decision;
    bool decided = registry_recall (&self->registry, gtrid, &decision);
    if (gtx)
        s_view_transaction (self, gtx, view);
    else if (decided && decision.outcome)
        s_view_outcome (self, decision.outcome, view);
    else if (decided)
        s_view_past (gtrid, &decision, view);
    return gtx || decided;
}

void replica_each_running (const replica_t *self, uint64_t age_ms, replica_visit_fn *visit, void *arg)
{
    gtx_view_t view;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->transactions, &cursor); node;
         node = hash_step (&self->transactions, &cursor)) {
        const gtx_t *gtx = CONTAINER (node, gtx_t, node);
        if (gtx->state == GTX_TOLD || self->now_ms - gtx->began_ms < age_ms)
            continue;
        s_view_transaction (self, gtx, &view);
        if (!visit (arg, &view))
            return;
    }
}
