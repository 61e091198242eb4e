/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/protocols/orders.h"

#include <string.h>

#include "base/mem.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/tables/abandoned.h"
#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/sessions.h"

bool orders_is_last_resource (const leadership_t *self, const gtx_t *gtx, const gtx_branch_t *branch)
{
    const known_agent_t *agent =
        protocol_of (self, &gtx->gtrid)->takes_last ? agents_of_rm (self->agents, branch->ref.rm) : NULL;
    return agent && agents_offer (agent, branch->ref.rm)->last_resource;
}

static msg_t *s_order (leadership_t *self, msg_type_t type, uint64_t route, const gtrid_t *gtrid,
                       const char *rm, uint64_t token)
{
    msg_t *message = update_message (self->context->update, type, route);
    message->gtrid = *gtrid;
    message->epoch = self->context->epoch;
    copy_text (message->rm, sizeof message->rm, rm);
    message->token = token;
    return message;
}

msg_t *orders_end (leadership_t *self, uint64_t route, const gtrid_t *gtrid, const char *rm, uint64_t token,
                   bool commit)
{
    const state_session_t *session = state_session (self->state, gtrid->session);
    msg_t *message =
        s_order (self, commit ? MSG_PHASE2_COMMIT : MSG_PHASE2_ROLLBACK, route, gtrid, rm, token);
    message->phase2.session_closed = !session || session->closed ||
                                     sessions_lease_state (self->sessions, session) != LEASE_RUNNING ||
                                     abandoned_is_disconnected (self->abandoned, gtrid->session);
    message->phase2.hurry = snapshots_hurries (self->snapshots, self->context->now_ms);
    return message;
}

static void s_send (leadership_t *self, gtx_t *gtx, gtx_branch_t *branch, msg_type_t type)
{
    const branch_ref_t *ref = &branch->ref;
    const known_agent_t *agent = databases_server_of (self->databases, ref->rm);
    const replica_config_t *config = &self->context->config;
    branch->retry.due_ms = self->context->now_ms +
                           retry_backoff_ms (branch->retry.tries++, config->retry_ms, config->retry_max_ms);

    if (!agent || !agent->route)
        return;

    if (type == MSG_PHASE2_COMMIT || type == MSG_PHASE2_ROLLBACK) {
        bool commit = type == MSG_PHASE2_COMMIT;
        msg_t *message = orders_end (self, agent->route, &gtx->gtrid, ref->rm, ref->token, commit);

        /* After a change of leader, only the log's record knows that a branch has only read. */
        message->phase2.read_only = branch->vote == VOTE_READ_ONLY || ref->read_only;
        message->phase2.marked = ref->marked;
        message->phase2.is_first = branch->retry.tries == 1 && !ref->with_library && !gtx->recovered;
        message->phase2.tell_client = commit && gtx->tell_client && gtx->route;
        if (message->phase2.tell_client) {
            message->phase2.has_times = gtx->times.is_known;
            message->phase2.prepare_ms = gtx->times.prepare_ms;
            message->phase2.last_voter = gtx->times.last_voter;
        }
        return;
    }

    const protocol_t *protocol = protocol_of (self, &gtx->gtrid);
    if (type == MSG_PREPARE && protocol->is_ready && !protocol->is_ready (self, gtx))
        return;

    msg_t *message = s_order (self, type, agent->route, &gtx->gtrid, ref->rm, ref->token);
    if (type == MSG_PREPARE) {
        message->prepare.count = ref->count;
        message->prepare.last_resource = gtx->state == GTX_LAST_ASKED;
    }
    if (protocol->fill)
        protocol->fill (self, gtx, message);
}

msg_type_t orders_needed_by (const leadership_t *self, const gtx_t *gtx, const gtx_branch_t *branch)
{
    const protocol_t *protocol = protocol_of (self, &gtx->gtrid);
    switch (gtx->state) {
    case GTX_PREPARING:
        return branch->vote == VOTE_NONE && !orders_is_last_resource (self, gtx, branch) ? MSG_PREPARE
                                                                                         : MSG_NONE;
    case GTX_LAST_ASKED:
        return branch - gtx->branches == gtx->last && branch->vote == VOTE_NONE ? MSG_PREPARE : MSG_NONE;
    case GTX_COMMITTING:
        return branch->done || branch->heur ? MSG_NONE : MSG_PHASE2_COMMIT;
    case GTX_ABORTING:
        return branch->done || branch->heur || branch->vote == VOTE_NO ? MSG_NONE : MSG_PHASE2_ROLLBACK;
    case GTX_TOLD:
        /* All branches have voted read-only, so they can end.  This order is sent once, and has no answer.
         * The library ends the branches on its own connections itself. */
        if (branch->retry.tries == 0 && gtx->answer == TXC_OK && !branch->ref.with_library)
            return MSG_PHASE2_COMMIT;
        return MSG_NONE;
    default:
        if (!protocol->message_for)
            return MSG_NONE;
        return protocol->message_for (gtx, (uint32_t) (branch - gtx->branches));
    }
}

void orders_send_due (leadership_t *self, gtx_t *gtx)
{
    /* Apart from the repeats, the timer serves the time-out of the votes, or later the election of
     * three-phase commit. */
    uint64_t next = gtx->state == GTX_PREPARING ? gtx->deadline_ms : gtx->elect_ms;
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        gtx_branch_t *branch = &gtx->branches[i];
        msg_type_t type = orders_needed_by (self, gtx, branch);
        if (type == MSG_NONE)
            continue;
        if (branch->retry.due_ms <= self->context->now_ms)
            s_send (self, gtx, branch, type);
        if (branch->retry.due_ms < next && gtx->state != GTX_TOLD)
            next = branch->retry.due_ms;
    }

    gtx_table_set_timer (self->table, gtx, next);
}

void orders_tell_ended (leadership_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token, heur_t heur)
{
    const known_agent_t *agent = agents_of_rm (self->agents, rm);

    /* While an operator's answer stands for a participant, the others must keep the outcome.  That
     * participant may come back and ask them. */
    const outcome_t *outcome = state_outcome (self->state, gtrid);
    bool awaited = protocol_of (self, gtrid)->participants_decide && outcome && outcome->unseen;
    if (!agent || !agent->route || awaited)
        return;

    msg_t *message = update_message (self->context->update, MSG_ENDED, agent->route);
    message->may_wait = true;
    message->gtrid = *gtrid;
    message->epoch = self->context->epoch;
    message->token = token;
    message->ended.heur = (uint8_t) heur;
    copy_text (message->rm, sizeof message->rm, rm);
}

void orders_ask_unseen (leadership_t *self, const char *rm)
{
    const known_agent_t *agent = databases_server_of (self->databases, rm);
    if (!agent || !agent->route || self->state->heuristics == 0)
        return;

    HASH_EACH (&self->state->outcomes, const outcome_t, outcome) {
        for (uint32_t i = 0; outcome->unseen && i < outcome->n_branches; i++) {
            const branch_ref_t *branch = &outcome->branches[i];
            if (!outcome_is_unseen (outcome, i) || strcmp (branch->rm, rm) != 0)
                continue;

            bool commit = outcome->heur[i] == HEUR_COMMITTED;
            msg_t *order = orders_end (self, agent->route, &outcome->gtrid, rm, branch->token, commit);
            order->phase2.marked = branch->marked;
            order->phase2.read_only = branch->read_only;
        }
    }
}
