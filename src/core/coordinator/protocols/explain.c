/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/protocols/explain.h"

#include <string.h>

#include "core/coordinator/protocols/orders.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/protocols/replies.h"
#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/databases.h"

/* Returns the branch's bit in the sets of a three-phase quorum.  Bit 0 stands for the coordinator's group. */
static uint64_t s_quorum_bit (const gtx_t *gtx, const gtx_branch_t *branch)
{
    ptrdiff_t index = branch - gtx->branches;
    return UINT64_C (1) << (index + 1);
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

    if (gtx->quorum.phase == QUORUM_ATTEMPTING && (gtx->quorum.acked & s_quorum_bit (gtx, branch)))
        return gtx->quorum.kind == VOTE_YES ? "pre-committed" : "pre-aborted";

    switch (branch->vote) {
    case VOTE_YES:
        return "prepared";
    case VOTE_READ_ONLY:
        return "read-only";
    case VOTE_NO:
        return "rolled back";
    case VOTE_NO_NOT_FINAL: /* The agent has not found the branch, which may still be prepared later. */
        return "absent";
    default:
        return "preparing";
    }
}

static bool s_is_held (const gtx_t *gtx)
{
    return gtx->state == GTX_PREPARING && !list_is_empty (&gtx->held_link);
}

static const char *s_branch_waits (const leadership_t *self, const gtx_t *gtx, const gtx_branch_t *branch)
{
    const known_agent_t *agent = agents_of_rm (self->agents, branch->ref.rm);
    bool awaits_vote = gtx->state == GTX_PREPARING && branch->vote == VOTE_NONE;
    bool awaits_ack = (gtx->state == GTX_COMMITTING && branch->vote == VOTE_YES) ||
                      (gtx->state == GTX_ABORTING && branch->vote != VOTE_NO);

    if (s_is_held (gtx))
        return "the end of a pause for a snapshot";
    if (gtx->waits_for_caches)
        return "a client to drop an entry from its cache (see txctl waits)";
    if (gtx->state == GTX_COMMIT_LOGGING || gtx->state == GTX_ABORT_LOGGING ||
        gtx->state == GTX_INTENT_LOGGING)
        return "the log";

    if (gtx_branch_awaits_standbys (branch))
        return "the standbys of its database";
    if (awaits_vote && orders_is_last_resource (self, gtx, branch))
        return "the votes of all others: it is the last resource";

    bool is_asked_last = gtx->state == GTX_LAST_ASKED && branch - gtx->branches == gtx->last;
    if (is_asked_last)
        awaits_vote = true;

    /* In three-phase commit, the leader first collects the participants' states, and then attempts a
     * decision. */
    uint64_t bit = s_quorum_bit (gtx, branch);
    bool awaits_state = gtx->state == GTX_ELECTING && !(gtx->quorum.heard & bit);
    bool is_attempting = gtx->state == GTX_PRECOMMITTING || gtx->state == GTX_TERMINATING;
    bool awaits_attempt = is_attempting && !(gtx->quorum.acked & bit);

    bool is_awaited = awaits_vote || awaits_ack || awaits_state || awaits_attempt;
    if (branch->done || branch->heur || !is_awaited)
        return "";

    if (!agent)
        return "an agent that serves it: none has registered";
    rm_state_t rm_state = databases_rm_state (self->databases, branch->ref.rm);
    if (rm_state == RM_STATE_CHECKING)
        return "its database to be compared with the coordinator's log";
    if (rm_state == RM_STATE_REJECTED)
        return "an operator, because its database has rejected the coordinator's log (see txctl status)";

    if (awaits_state)
        return "its state, for the group to terminate it";
    if (awaits_attempt)
        return gtx->quorum.kind == VOTE_YES ? "its pre-commit" : "its pre-abort";
    return awaits_vote ? "its vote" : "its acknowledgement";
}

/* Fills in the name, the endpoint and the health of the agent that serves this resource manager.  With
 * rm NULL, they stay empty. */
static void s_view_agent (const leadership_t *self, const char *rm, gtx_branch_view_t *view)
{
    const known_agent_t *agent = rm ? agents_of_rm (self->agents, rm) : NULL;
    view->agent = view->endpoint = view->last_error = "";
    if (!agent)
        return;

    view->agent = agent->name;
    view->silent_ms = agents_silent_ms (self->agents, agent);
    view->reachable = view->silent_ms == 0;
    const rm_entry_t *offer = agents_offer (agent, rm);
    view->endpoint = offer->endpoint;
    view->last_error = offer->last_error;

    /* The agent has reported the age of the error in its last heartbeat. */
    view->last_error_ms = offer->last_error_ms + self->context->now_ms - agent->heard_ms;
}

gtx_decision_t explain_decision (bool commit)
{
    return commit ? DECIDED_COMMIT : DECIDED_ROLLBACK;
}

static gtx_decision_t s_decision (const gtx_t *gtx)
{
    if (!gtx_is_decided (gtx))
        return DECIDED_NOTHING;
    if (gtx->state == GTX_TOLD)
        return explain_decision (gtx->answer == TXC_OK);
    return explain_decision (gtx->state != GTX_ABORTING);
}

void explain_transaction (const leadership_t *self, const gtx_t *gtx, gtx_view_t *view)
{
    memset (view, 0, sizeof *view);
    view->gtrid = gtx->gtrid;
    view->state = gtx_state_name (gtx->state);
    view->label = gtx->label ? gtx->label : "";
    view->decision = s_decision (gtx);
    view->age_ms = self->context->now_ms - gtx->began_ms;
    view->outcome = gtx->answer;
    if (gtx->answer == TXC_PENDING && (gtx->state == GTX_COMMITTING || gtx->state == GTX_ENDING))
        view->outcome = replies_result (self, gtx, true);

    view->n_branches = gtx->n_branches;
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        const gtx_branch_t *branch = &gtx->branches[i];
        bool needs_agent = !gtx->waits_for_caches && !s_is_held (gtx);
        s_view_agent (self, needs_agent ? branch->ref.rm : NULL, &view->branches[i]);
        memcpy (view->branches[i].rm, branch->ref.rm, sizeof view->branches[i].rm);
        view->branches[i].token = branch->ref.token;
        view->branches[i].state = s_branch_state (gtx, branch);
        view->branches[i].waits = s_branch_waits (self, gtx, branch);
        view->branches[i].heur = branch->heur;
    }

    /* The participants are the branches, and the coordinator's group as one more. */
    if (protocol_of (self, &gtx->gtrid)->participants_decide && gtx_is_open (gtx))
        view->majority = (gtx->n_branches + 1) / 2 + 1;
}

bool explain_delay (const leadership_t *self, const gtx_t *gtx, errinfo_t *error)
{
    gtx_view_t view;
    char text[2 * TEXT_MAX];
    if (s_is_held (gtx))
        return false;
    explain_transaction (self, gtx, &view);
    for (uint32_t i = 0; i < view.n_branches; i++) {
        const gtx_branch_view_t *branch = &view.branches[i];
        bool is_served =
            databases_rm_state (self->databases, branch->rm) != RM_STATE_REJECTED && branch->reachable;
        if (!branch->waits[0] || (is_served && !branch->last_error[0]))
            continue;

        gtx_branch_explain (branch, text, sizeof text);
        const char *progress = "will be committed";
        if (!gtx_is_decided (gtx))
            progress = "is not decided yet";
        else if (gtx->state == GTX_ABORTING)
            progress = "is being rolled back";
        error_set (error, TXC_UNKNOWN, "the transaction %s; it waits for %s", progress, text);
        memcpy (error->rm, branch->rm, sizeof error->rm);
        return true;
    }
    return false;
}
