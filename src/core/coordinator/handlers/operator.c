#include "core/coordinator/handlers/operator.h"

#include <stdio.h>
#include <string.h>

#include "core/coordinator/context.h"
#include "core/coordinator/protocols/heuristic.h"
#include "core/coordinator/protocols/last.h"
#include "core/coordinator/protocols/phase2.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/protocols/replies.h"
#include "core/coordinator/tables/agents.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/sessions.h"

static void s_resolved (leadership_t *self, const resolution_t *request, int code, const char *text)
{
    errinfo_t error;
    error_set (&error, code, "%s", text);
    replies_answer (self, request->route, &request->gtrid, code, &error);
}

/* The transaction is decided, but waits for branches that will never answer.  The operator's answer for them
 * is recorded, and counts as their acknowledgement. */
static void s_resolve_waiting (leadership_t *self, gtx_t *gtx, const resolution_t *request)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        gtx_branch_t *branch = &gtx->branches[i];
        if (branch->done || branch->heur || branch->vote != VOTE_YES)
            continue;
        branch->heur = request->vote == VOTE_YES ? HEUR_COMMITTED : HEUR_ROLLED_BACK;
        char text[TEXT_MAX + 1];
        snprintf (text, sizeof text, "resolved by %s", request->text ? request->text : "operator");
        heuristic_propose (self, &gtx->gtrid, branch->ref.rm, branch->ref.token, (heur_t) branch->heur, text,
                           WITNESS_OPERATOR);
    }
    s_resolved (self, request, TXC_OK,
                "the heuristic is being recorded for every branch that had not acknowledged");
}

/* A database has rejected the log for a marker of this transaction, which can no longer get an Abort record.
 * The operator says that the branch was committed by hand, and a Heuristic record then explains the marker.
 * False: no database has rejected the log for this transaction, or it can still be decided.
 *
 * A three-phase commit is refused, because its participants may have committed it.  The record would let the
 * participant with this marker forget its commit while the others still ask for it. */
static bool s_resolve_unexplained (leadership_t *self, const resolution_t *request)
{
    const state_session_t *session = state_session (self->state, request->gtrid.session);
    session_state_t state = state_of_session (self->state, request->gtrid.session);
    bool can_abort = state == SESSION_OPEN && request->gtrid.n >= session->low;
    if (state == SESSION_NEVER || can_abort || protocol_of (self, &request->gtrid)->participants_decide)
        return false;
    char text[TEXT_MAX + 1];
    snprintf (text, sizeof text, "resolved by %s", request->text ? request->text : "operator");
    bool is_found = false;
    for (uint32_t i = 0; i < self->state->n_rms; i++) {
        const database_check_t *database = databases_known (self->databases, &self->state->rms[i]);
        if (database->check != CHECK_FAILED_MARKER || !gtrid_equal (&database->unexplained, &request->gtrid))
            continue;
        heuristic_propose (self, &database->unexplained, self->state->rms[i].rm, database->token,
                           HEUR_COMMITTED, text, WITNESS_MARKER);
        is_found = true;
    }
    return is_found;
}

void operator_resolve (leadership_t *self, const resolution_t *request)
{
    static const char participants_decide[] =
        "a majority of the transaction's participants decides, not the log; resolve "
        "single branches at their agents";
    gtx_t *gtx = gtx_table_find (self->table, &request->gtrid);
    decision_t decision;
    const state_session_t *session = state_session (self->state, request->gtrid.session);
    bool commit = request->vote == VOTE_YES;
    if (gtx && gtx->state == GTX_COMMITTING)
        s_resolve_waiting (self, gtx, request);
    else if (gtx && gtx->state == GTX_LAST_ASKED) {
        last_resolve (self, gtx, commit);
        s_resolved (self, request, TXC_OK, "what the last resource did is being recorded");
    } else if (state_recall (self->state, &request->gtrid, &decision) || (gtx && !gtx_is_open (gtx)))
        s_resolved (self, request, TXC_EPROTO,
                    "nothing is in doubt: the outcome is on record or being recorded");
    else if (databases_log_may_lack_commit (self->databases, &request->gtrid))
        s_resolved (self, request, TXC_ELOGLOSS,
                    "the log is an older copy, and may lack this transaction's commit: see txctl status");
    else if (!gtx && !commit && s_resolve_unexplained (self, request))
        s_resolved (self, request, TXC_OK,
                    "the branch that was committed by hand is being recorded as heuristic");
    else if (gtx && gtx->state != GTX_PREPARING)
        s_resolved (self, request, TXC_EPROTO, participants_decide);
    else if (request->gtrid.cluster != self->state->cluster || !session || session->closed ||
             request->gtrid.n < session->low)
        s_resolved (
            self, request, TXC_ENOTA,
            "no open transaction of this group; a branch that is still prepared is resolved at its agent");
    else if (commit)
        s_resolved (self, request, TXC_EPROTO,
                    "it cannot be committed: not every branch has voted yes; roll it back, or resolve single "
                    "branches at their agents");
    else if (!gtx && protocol_of (self, &request->gtrid)->participants_decide)
        s_resolved (self, request, TXC_EPROTO, participants_decide);
    else if (protocol_of (self, &request->gtrid)->participants_decide &&
             !protocol_of (self, &gtx->gtrid)->may_abort_alone (self, gtx)) {
        protocol_of (self, &gtx->gtrid)->terminate (self, gtx);
        s_resolved (self, request, TXC_EPROTO, participants_decide);
    } else {
        if (gtx)
            protocol_of (self, &gtx->gtrid)->give_up (self, gtx);
        else
            phase2_begin_abort (self, session, &request->gtrid, 0, NULL, 0);
        s_resolved (self, request, TXC_OK, "the Abort record is being written");
    }
}

int operator_accept_log (leadership_t *self)
{
    if (epoch_compare (self->state->lost_epoch, self->context->epoch) == 0)
        return TXC_OK; /* the operator's request was repeated */
    if (!databases_have_rejected (self->databases))
        return TXC_ENOTA;
    context_propose (self->context, context_record (self->context, REC_LOSS), true);
    return TXC_OK;
}

static bool s_is_chosen (const leadership_t *self, const char *name)
{
    for (uint32_t i = 0; i < self->state->n_rms; i++)
        if (strcmp (self->state->rms[i].agent, name) == 0)
            return true;
    return false;
}

int operator_forget_agent (leadership_t *self, const char *name)
{
    const known_agent_t *agent = agents_find (self->agents, name);
    if (!name[0] || (!agent && !s_is_chosen (self, name)))
        return TXC_EINVAL;
    bool may_be_alive =
        self->context->now_ms < (agent ? agent->heard_ms : self->context->lead_ms) + AGENT_SILENT_MS;
    if (may_be_alive)
        return agent && databases_release (self->databases, name, agent) > 0 ? TXC_OK : TXC_ELOCKED;
    if (agent) {
        agents_remove (self->agents, name);
        sessions_announce_directory (self->sessions);
    }
    databases_release (self->databases, name, NULL);
    return TXC_OK;
}

int operator_break_lock (leadership_t *self, const char *lock)
{
    if (!node_name_is_valid (lock))
        return TXC_EINVAL;
    if (!kv_is_obstructed (self->state->kv, lock))
        return TXC_ENOTA;
    buffer_t items = {0};
    kv_items_add (&items, NAME_BREAK, lock, 0, NULL, 0);
    kv_change_t change = {.items = kv_items_finish (&items)};
    kv_server_submit (self->kv_server, &change);
    blob_destroy (&change.items);
    return TXC_OK;
}
