/* SPDX-License-Identifier: Apache-2.0 */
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
#include "core/coordinator/tables/log_trust.h"
#include "core/coordinator/tables/sessions.h"

static void s_answer (leadership_t *self, const resolution_t *request, int code, const char *text)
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
    s_answer (self, request, TXC_OK,
              "the heuristic is being recorded for every branch that had not acknowledged");
}

/* Handles a transaction whose marker a database has reported, and which can no longer get an Abort record.
 * The operator says that the branch was committed by hand, and a Heuristic record then explains the marker.
 * Returns false if no database has reported such a marker, or if the transaction can still be decided.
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

/* Returns a branch that the operator has found committed, or NULL.  In an operator's request, `marked` means
 * that the branch's marker is committed. */
static const branch_ref_t *s_committed_branch (const resolution_t *request)
{
    for (uint32_t i = 0; i < request->n_branches; i++)
        if (request->branches[i].marked)
            return &request->branches[i];
    return NULL;
}

/* True if the operator's commit may take the place of the application's own COMMIT request.
 *
 * Somebody has committed one branch by hand, so its database has not accepted the log, and the leader may not
 * abort.  If another branch was rolled back by hand, the request then waits for that vote for ever.  But the
 * operator lists only the branches that the databases show.  So the application's request must stay if one of
 * its databases is down, or if it also changes the key-value store (`items`). */
static bool s_waits_in_vain (const leadership_t *self, const gtx_t *gtx)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (!databases_server_of (self->databases, gtx->branches[i].ref.rm))
            return false;
    return gtx->state == GTX_PREPARING && !gtx->items && !log_trust_may_abort (self->trust, gtx);
}

/* True if the branch has inserted a marker, which every prepared branch has unless its resource manager keeps
 * no markers.  The Commit record must say so.  An agent takes the absence of an unmarked branch for its
 * commit, which would hide that the branch was lost.  While no agent offers the resource manager, a marker is
 * therefore the safe guess. */
static bool s_has_marker (const leadership_t *self, const branch_ref_t *branch)
{
    const known_agent_t *agent = agents_of_rm (self->agents, branch->rm);
    const rm_entry_t *offer = agent ? agents_offer (agent, branch->rm) : NULL;
    return branch->marked || !offer || offer->markers;
}

/* Answers and frees the application's request, whose place an operator's commit takes.  The operator's list
 * has every branch that the databases still show. */
static void s_answer_replaced (leadership_t *self, gtx_t *gtx, const resolution_t *request)
{
    uint32_t n_left = 0;
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (gtx->branches[i].vote != VOTE_READ_ONLY && s_has_marker (self, &gtx->branches[i].ref))
            n_left++;
    for (uint32_t i = 0; i < request->n_branches && n_left > 0; i++)
        if (gtx_find (gtx, request->branches[i].rm, request->branches[i].token) >= 0)
            n_left--;

    errinfo_t error;
    error_set (
        &error, n_left > 0 ? TXC_MIXED : TXC_HAZARD,
        "a branch has committed without a recorded decision, and an operator has had those committed that "
        "were left: see txctl damage");
    gtx_set_reason (gtx, &error);
    replies_answer_waiting (self, gtx, error.code);
    gtx_table_remove (self->table, gtx);
}

/* The log has no outcome, but a branch has committed.  Only a commit of the others keeps them together.  A
 * branch that somebody has rolled back has left no trace, so the outcome is recorded as a hazard.  False: the
 * log cannot take this record. */
static bool s_resolve_committed (leadership_t *self, const resolution_t *request)
{
    const gtrid_t *gtrid = &request->gtrid;
    const state_session_t *session = state_session (self->state, gtrid->session);
    const branch_ref_t *committed = s_committed_branch (request);
    if (!committed || !session || gtrid->cluster != self->state->cluster || gtx_table_is_full (self->table))
        return false;
    if (state_is_forgotten (self->state, gtrid) || state_is_beyond (session, gtrid->n) ||
        protocol_of (self, gtrid)->participants_decide)
        return false;

    gtx_t *requested = gtx_table_find (self->table, gtrid);
    if (requested && !s_waits_in_vain (self, requested))
        return false;
    if (requested)
        s_answer_replaced (self, requested, request);

    gtx_t *gtx = gtx_new (gtrid, request->n_branches, request->branches, self->context->now_ms);
    gtx->by_operator = true;
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        gtx->branches[i].vote = VOTE_YES;
        gtx->branches[i].ref.marked = s_has_marker (self, &request->branches[i]);
    }

    gtx_table_add (self->table, gtx);
    phase2_propose_commit (self, gtx);
    heuristic_propose (self, gtrid, committed->rm, committed->token, HEUR_HAZARD,
                       "committed without a record; an operator has had the other branches committed",
                       WITNESS_MARKER);
    return true;
}

/* The transaction is not running here.  Unless a branch was prepared, its only branch may be committing in
 * one phase at this moment, so the record must not tell other processes "rolled back". */
static void s_abort_unrequested (leadership_t *self, const resolution_t *request)
{
    gtx_t *gtx = gtx_new (&request->gtrid, 0, NULL, self->context->now_ms);
    gtx_table_add (self->table, gtx);
    gtx->multi_branch = request->n_branches > 0;
    phase2_propose_abort (self, gtx);
}

void operator_resolve (leadership_t *self, const resolution_t *request)
{
    static const char participants_decide[] =
        "a majority of the transaction's participants decides, not the log";
    gtx_t *gtx = gtx_table_find (self->table, &request->gtrid);
    decision_t decision;
    const state_session_t *session = state_session (self->state, request->gtrid.session);
    bool commit = request->vote == VOTE_YES;
    bool is_committing = gtx && (gtx->state == GTX_COMMITTING || gtx->state == GTX_LAST_ASKED);
    bool is_undecided =
        !state_recall (self->state, &request->gtrid, &decision) && (!gtx || gtx_is_open (gtx));
    bool session_may_run_it =
        request->gtrid.cluster == self->state->cluster && state_is_open (session, request->gtrid.n);
    const protocol_t *protocol = protocol_of (self, &request->gtrid);

    /* The first cases are transactions whose commit has begun, or is over. */
    if (is_committing && request->if_undecided) {
        s_answer (self, request, TXC_ESTALE, "its commit has begun meanwhile, so nothing was done");
        return;
    }
    if (gtx && gtx->state == GTX_COMMITTING) {
        s_resolve_waiting (self, gtx, request);
        return;
    }
    if (gtx && gtx->state == GTX_LAST_ASKED) {
        last_resolve (self, gtx, commit);
        s_answer (self, request, TXC_OK, "what the last resource did is being recorded");
        return;
    }
    if (!is_undecided) {
        s_answer (self, request, TXC_EPROTO,
                  "nothing is in doubt: the outcome is on record or being recorded");
        return;
    }

    /* The log has no outcome, but a database may show a commit. */
    if (log_trust (self->trust, &request->gtrid) == TRUST_REJECTED) {
        s_answer (self, request, TXC_ELOGLOSS,
                  "the log is an older copy, and may lack this transaction's commit: see txctl status");
        return;
    }
    if (commit && s_resolve_committed (self, request)) {
        s_answer (self, request, TXC_OK,
                  "the commit is recorded, and the prepared branches are being committed");
        return;
    }
    if (!gtx && !commit && s_resolve_unexplained (self, request)) {
        s_answer (self, request, TXC_OK,
                  "the branch that was committed by hand is being recorded as heuristic");
        return;
    }

    /* No branch has committed, so an operator can only roll the transaction back.  An undecided transaction
     * that is past its votes is in one of the states of three-phase commit. */
    if (gtx && gtx->state != GTX_PREPARING) {
        s_answer (self, request, TXC_EPROTO, participants_decide);
        return;
    }
    if (!session_may_run_it) {
        s_answer (self, request, TXC_ENOTA, "this is no open transaction of this group");
        return;
    }
    if (commit) {
        s_answer (
            self, request, TXC_EPROTO,
            "it cannot be committed yet: not every branch has voted yes. Try again when its application has "
            "stopped waiting");
        return;
    }
    if (protocol->participants_decide && (!gtx || !protocol->may_abort_alone (self, gtx))) {
        if (gtx)
            protocol->terminate (self, gtx);
        s_answer (self, request, TXC_EPROTO, participants_decide);
        return;
    }

    if (gtx)
        protocol->give_up (self, gtx);
    else
        s_abort_unrequested (self, request);
    s_answer (self, request, TXC_OK, "the Abort record is being written");
}

int operator_accept_log (leadership_t *self)
{
    if (epoch_compare (self->state->lost_epoch, self->context->epoch) == 0)
        return TXC_OK; /* the operator's request was repeated */
    if (log_trust_of_databases (self->trust) >= TRUST_UNCHECKED)
        return TXC_ENOTA;

    rec_t *record = context_record (self->context, REC_LOSS);
    record->loss.since_ms = log_trust_lost_since_ms (self->trust);
    context_propose (self->context, record, true);
    return TXC_OK;
}

int operator_acknowledge (leadership_t *self, uint64_t number)
{
    if (number == 0 || number > self->state->applied_slot)
        return TXC_EINVAL;

    rec_t *record = context_record (self->context, REC_ACKNOWLEDGE);
    record->acknowledge.slot = number;
    context_propose (self->context, record, true);
    return TXC_OK;
}

/* True if the log names this agent as the one that serves some database. */
static bool s_serves_a_database (const leadership_t *self, const char *name)
{
    for (uint32_t i = 0; i < self->state->n_rms; i++)
        if (strcmp (self->state->rms[i].agent, name) == 0)
            return true;
    return false;
}

int operator_forget_agent (leadership_t *self, const char *name)
{
    const known_agent_t *agent = agents_find (self->agents, name);
    if (!name[0] || (!agent && !s_serves_a_database (self, name)))
        return TXC_EINVAL;

    /* An agent that may still run stays registered, and loses only the databases that it no longer offers. */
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
    if (!kv_name_is_valid (lock))
        return TXC_EINVAL;
    if (!kv_is_obstructed (self->state->kv, lock))
        return TXC_ENOTA;

    buffer_t items = {0};
    kv_items_add (&items, KV_ITEM_BREAK, lock, 0, NULL, 0);
    kv_change_t change = {.items = kv_items_finish (&items)};
    kv_server_submit (self->kv_server, &change);
    blob_destroy (&change.items);
    return TXC_OK;
}
