/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/protocols/phase2.h"

#include "base/check.h"
#include "core/coordinator/context.h"
#include "core/coordinator/protocols/kv_records.h"
#include "core/coordinator/protocols/orders.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/protocols/replies.h"
#include "core/coordinator/tables/gtx_table.h"

enum {
    ROLLBACK_TRIES = 5, /* After so many orders, a branch must ask for the outcome itself (presumed abort). */
    ENLISTED_MS = 500   /* After this time, the agent is asked to do what the library has not reported. */
};

/* Gives the library some time to end its branches, before their agents are asked. */
static void s_leave_to_library (const leadership_t *self, gtx_t *gtx)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (gtx->branches[i].ref.with_library)
            gtx->branches[i].retry.due_ms = self->context->now_ms + ENLISTED_MS;
}

void phase2_leave_to_agent (gtx_branch_t *branch)
{
    if (branch->ref.with_library)
        branch->retry.due_ms = 0;
    branch->ref.with_library = false;
}

void phase2_take_enlisted (gtx_t *gtx, const branch_ref_t *refs, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        int index = gtx_find (gtx, refs[i].rm, refs[i].token);
        if (index < 0 || refs[i].voucher)
            continue;

        gtx_branch_t *branch = &gtx->branches[index];
        if (refs[i].with_library)
            branch->ref.with_library = true;
        else
            phase2_leave_to_agent (branch);
    }
}

/* True if the client's answer must still wait.  "Rolled back" is true only when every branch that had voted
 * yes has reported its rollback.  The answer does not wait if the client wants only the decision. */
static bool s_answer_waits (const gtx_t *gtx)
{
    return gtx->answer == TXC_PENDING && gtx_is_awaited (gtx) && !gtx->decision_logged;
}

static void s_aborting_done (leadership_t *self, gtx_t *gtx)
{
    ASSERT (gtx->state == GTX_ABORTING && gtx->timer.index == 0);
    decision_t decision;
    bool lacks_report = gtx_is_awaited (gtx) && !gtx->decision_logged;
    if (gtx->answer == TXC_PENDING)
        replies_answer_waiting (self, gtx, lacks_report ? TXC_UNKNOWN : replies_result (self, gtx, false));

    if (state_recall (self->state, &gtx->gtrid, &decision) ||
        state_of_session (self->state, gtx->gtrid.session) != SESSION_OPEN)
        gtx_table_remove (self->table, gtx);
    else
        gtx_move (gtx, GTX_TOLD);
}

static bool s_aborting_is_over (const leadership_t *self, const gtx_t *gtx)
{
    /* The client of a closed session may be dead, so its answer waits only while the orders are repeated. */
    if (s_answer_waits (gtx) && state_of_session (self->state, gtx->gtrid.session) == SESSION_OPEN)
        return false;
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (orders_needed_by (self, gtx, &gtx->branches[i]) != MSG_NONE &&
            gtx->branches[i].retry.tries < ROLLBACK_TRIES)
            return false;
    return true;
}

void phase2_go_on (leadership_t *self, gtx_t *gtx)
{
    orders_send_due (self, gtx);
    if (gtx->state != GTX_ABORTING || !s_aborting_is_over (self, gtx))
        return;

    gtx_table_set_timer (self->table, gtx, NEVER_MS);
    s_aborting_done (self, gtx);
}

void phase2_rolled_back (leadership_t *self, gtx_t *gtx)
{
    gtx_move (gtx, GTX_ABORTING);
    gtx_stop_running (gtx);
    gtx_table_measure (self->table, gtx, PHASE_DECIDED);
    gtx->times.decided_ms = self->context->now_ms;

    /* `recovered` means that the client has just asked. */
    if (gtx->recovered || state_of_session (self->state, gtx->gtrid.session) == SESSION_OPEN)
        s_leave_to_library (self, gtx);

    if (!s_answer_waits (gtx))
        replies_answer_waiting (self, gtx, replies_result (self, gtx, false));
    else if (gtx_is_with_library (gtx))
        replies_tell_decision (self, gtx);
    phase2_go_on (self, gtx);
}

void phase2_forgotten (leadership_t *self, gtx_t *gtx)
{
    errinfo_t error;
    error_set (&error, TXC_FORGOTTEN,
               "its session was closed too long ago: the log accepts no more records for it");
    gtx_set_reason (gtx, &error);
    replies_answer_waiting (self, gtx, TXC_FORGOTTEN);
    gtx_table_remove (self->table, gtx);
}

void phase2_unknown (leadership_t *self, gtx_t *gtx)
{
    errinfo_t error;
    error_set (
        &error, TXC_UNKNOWN,
        "a database that may show the outcome is unreachable, or the coordinator's log is an older copy");
    gtx_set_reason (gtx, &error);
    replies_answer_waiting (self, gtx, TXC_UNKNOWN);
    gtx_table_remove (self->table, gtx);
}

void phase2_propose_abort (leadership_t *self, gtx_t *gtx)
{
    gtx_move (gtx, GTX_ABORT_LOGGING);
    gtx_table_set_timer (self->table, gtx, NEVER_MS);
    rec_t *record = context_record (self->context, REC_ABORT);
    record->gtrid = gtx->gtrid;
    record->abort.multi_branch = gtx->multi_branch;
    context_propose (self->context, record, true);
}

void phase2_begin_abort (leadership_t *self, const state_session_t *session, const gtrid_t *gtrid,
                         uint32_t n_branches, const branch_ref_t *branches, uint64_t route)
{
    INVARIANT (!session->closed && gtrid->n >= session->low); /* or its Abort would be void */
    gtx_t *gtx = gtx_new (gtrid, n_branches, branches, self->context->now_ms);
    gtx_table_add (self->table, gtx);
    for (uint32_t i = 0; i < n_branches; i++) /* the library knows which are prepared, and which have ended */
        if (branches[i].vote == VOTE_YES || branches[i].vote == VOTE_NO)
            gtx->branches[i].vote = branches[i].vote;

    gtx->multi_branch = true;
    gtx->route = route;
    phase2_propose_abort (self, gtx);
}

static bool s_lacks_prepared_branch (const gtx_t *gtx, const branch_ref_t *refs, uint32_t count)
{
    for (uint32_t i = 0; gtx->gtrid.mode == MODE_2PC && i < count; i++) {
        int index = gtx_find (gtx, refs[i].rm, refs[i].token);
        const gtx_branch_t *known = index < 0 ? NULL : &gtx->branches[index];
        bool has_vote = known && (known->done || known->vote != VOTE_NONE || known->ref.vote == VOTE_YES);
        if (refs[i].vote == VOTE_YES && !has_vote)
            return true;
    }
    return false;
}

bool phase2_admit_request (leadership_t *self, const gtrid_t *gtrid, const branch_ref_t *branches,
                           uint32_t n_branches)
{
    gtx_t *gtx = gtx_table_find (self->table, gtrid);
    bool rolls_back = gtx && (gtx->state == GTX_ABORT_LOGGING || gtx->state == GTX_ABORTING);
    if (!rolls_back || !s_lacks_prepared_branch (gtx, branches, n_branches))
        return true;
    if (gtx->answer != TXC_ROLLED_BACK)
        return gtx->answer != TXC_PENDING;

    decision_t decision;
    if (!state_recall (self->state, gtrid, &decision) || decision.commit)
        return false;
    gtx_table_forget (self->table, gtx);
    return true;
}

gtx_t *phase2_begin_again (leadership_t *self, const msg_t *request, const branch_ref_t *branches,
                           uint32_t n_branches)
{
    const state_session_t *session = state_session (self->state, request->gtrid.session);
    if (!session) /* The history can outlive the session. */
        return NULL;
    if (!gtx_table_has_room_for (self->table, session->number)) {
        context_reject (self->context, request,
                        "there is no room to ask its branches: the application asks again");
        return NULL;
    }

    gtx_t *gtx = gtx_new (&request->gtrid, n_branches, branches, self->context->now_ms);
    gtx_table_add (self->table, gtx);
    gtx->route = request->route;
    gtx->recovered = true;
    for (uint32_t i = 0; i < n_branches; i++)
        gtx->branches[i].vote = branches[i].vote == VOTE_NO ? VOTE_NO : VOTE_YES;
    return gtx;
}

void phase2_propose_commit (leadership_t *self, gtx_t *gtx)
{
    gtx_table_pass_snapshots (self->table, gtx);
    gtx_move (gtx, GTX_COMMIT_LOGGING);
    gtx_table_set_timer (self->table, gtx, NEVER_MS);

    if (gtx->items)
        kv_records_submit (self, gtx);
    else
        context_propose (self->context, gtx_fill_commit (gtx, context_record (self->context, REC_COMMIT)),
                         true);
}

/* True if the agents have told the client of every branch's commit, so that it waits for no answer. */
static bool s_is_told (const gtx_t *gtx)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (!gtx->branches[i].client_told)
            return false;
    return gtx->n_branches > 0;
}

/* Returns the branches of the Commit that have markers.  A Commit that was learned from participants does not
 * list them. */
static uint32_t s_marked (const leadership_t *self, const gtx_t *gtx)
{
    const outcome_t *outcome = state_outcome (self->state, &gtx->gtrid);
    uint32_t marked = 0;
    for (uint32_t i = 0; outcome && i < gtx->n_branches; i++) {
        const branch_ref_t *ref = &gtx->branches[i].ref;
        int index = outcome_find (outcome, ref->rm, ref->token);
        if (index >= 0 && ref->marked)
            marked |= UINT32_C (1) << index;
    }
    return marked;
}

/* Answers the client, and proposes the End record, because every branch has ended. */
static void s_propose_end (leadership_t *self, gtx_t *gtx)
{
    INVARIANT (gtx->state == GTX_COMMITTING && gtx_is_acknowledged (gtx));
    gtx_stop_running (gtx); /* a last resource that has voted read-only sends no report */

    if (gtx->tell_client && s_is_told (gtx))
        gtx->route = 0;
    if (gtx->answer == TXC_PENDING)
        replies_answer_waiting (self, gtx, replies_result (self, gtx, true));

    gtx_move (gtx, GTX_ENDING);
    gtx_table_measure (self->table, gtx, PHASE_ENDED);
    gtx_table_set_timer (self->table, gtx, NEVER_MS);

    rec_t *record = context_record (self->context, REC_END);
    record->gtrid = gtx->gtrid;
    record->end.marked = s_marked (self, gtx);

    /* An End record usually need not be forced to disk.  It is forced if a lock of the key-value store waits
     * for the end of this transaction. */
    context_propose (self->context, record,
                     kv_is_fenced (self->state->kv, &gtx->gtrid)); /* a lock waits for it */
}

static void s_committed (leadership_t *self, gtx_t *gtx)
{
    gtx_table_pass_snapshots (self->table, gtx);
    gtx_move (gtx, GTX_COMMITTING);
    gtx_table_measure (self->table, gtx, PHASE_DECIDED);
    gtx->times.decided_ms = self->context->now_ms;
    s_leave_to_library (self, gtx);

    if (gtx->decision_logged)
        replies_answer_waiting (self, gtx, TXC_OK);
    else if (gtx_awaits_enlisted (gtx))
        replies_tell_decision (self, gtx);

    orders_send_due (self, gtx);
    if (gtx_is_acknowledged (gtx))
        s_propose_end (self, gtx);
}

void phase2_outcome_applied (leadership_t *self, const rec_t *record, const outcome_t *outcome)
{
    gtx_t *gtx = gtx_table_find (self->table, &record->gtrid);
    if (!gtx || (gtx->state != GTX_COMMIT_LOGGING && gtx->state != GTX_ABORT_LOGGING))
        return;

    if (outcome && outcome->commit) {
        s_committed (self, gtx);
        return;
    }

    /* Without an outcome, the record was void, because the log has closed or forgotten the session
     * meanwhile. */
    if (!outcome && record->type == REC_COMMIT && protocol_of (self, &gtx->gtrid)->participants_decide) {
        phase2_forgotten (self, gtx);
        return;
    }
    if (!outcome && gtx->by_operator) { /* the log has just forgotten the session */
        phase2_unknown (self, gtx);
        return;
    }
    /* A Loss record has come first, and the lost part of the log may have had a Commit. */
    if (!outcome && state_is_lost (self->state, &gtx->gtrid)) {
        phase2_unknown (self, gtx);
        return;
    }

    if (outcome && gtx->items)
        /* An Abort with items is a Commit whose conditions have failed. */
        kv_records_set_reason (self, gtx, gtx->items, record->n_items > 0);
    if (!outcome) {
        errinfo_t error;
        error_set (&error, TXC_ESESSION, "the session was closed before the transaction was decided");
        gtx_set_reason (gtx, &error);
    }
    phase2_rolled_back (self, gtx);
}

/* A Commit is recorded, and the transaction is not running here: continues its phase 2. */
static void s_resume (leadership_t *self, const outcome_t *outcome)
{
    INVARIANT (outcome->commit && !outcome->ended);
    uint64_t age_ms =
        self->context->wall_ms > outcome->time_ms ? self->context->wall_ms - outcome->time_ms : 0;

    /* The subtraction may wrap around, which is harmless, because only differences of times are used. */
    gtx_t *gtx =
        gtx_new (&outcome->gtrid, outcome->n_branches, outcome->branches, self->context->now_ms - age_ms);
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        gtx->branches[i].vote = VOTE_YES;
        gtx->branches[i].ref.read_only = outcome->branches[i].read_only;
        gtx->branches[i].heur = outcome->heur[i];
        gtx->branches[i].done = outcome->heur[i] != HEUR_NONE;
    }

    gtx_table_add (self->table, gtx);
    s_committed (self, gtx);
}

void phase2_resume_all (leadership_t *self)
{
    HASH_EACH (&self->state->outcomes, const outcome_t, outcome)
        if (outcome->commit && !outcome->ended)
            s_resume (self, outcome);
}

void phase2_branch_done (leadership_t *self, gtx_t *gtx, gtx_branch_t *branch)
{
    branch->done = true;
    snapshots_ended (&branch->running);

    /* An order that is still on its way, or waits at the agent, has become needless.  That is the case if the
     * order was repeated, or if the library has ended the branch.  For a three-phase commit, the End record
     * tells the agents the same. */
    uint32_t n_needed = gtx_branch_is_enlisted (branch) ? 0 : 1;
    if (gtx->state == GTX_COMMITTING && gtx->gtrid.mode == MODE_2PC && branch->retry.tries > n_needed)
        orders_tell_ended (self, &gtx->gtrid, branch->ref.rm, branch->ref.token, HEUR_NONE);

    if (gtx->state == GTX_ABORTING && gtx->answer == TXC_PENDING && !gtx_is_awaited (gtx))
        replies_answer_waiting (self, gtx, replies_result (self, gtx, false));
    if (gtx->state == GTX_COMMITTING && gtx_is_acknowledged (gtx)) {
        s_propose_end (self, gtx);
        return;
    }

    /* The agent of an enlisted branch has run no statement, and so has no route to the client. */
    if (gtx_branch_is_enlisted (branch))
        replies_tell_branch_ended (self, gtx, branch);
    phase2_go_on (self, gtx);
}

void phase2_heuristic_applied (leadership_t *self, const rec_t *record)
{
    ASSERT (record->type == REC_HEURISTIC);
    if (record->heuristic.unseen) /* an operator has answered for a branch that may still be prepared */
        snapshots_new_era (self->snapshots);

    gtx_t *gtx = gtx_table_find (self->table, &record->gtrid);
    int index = gtx ? gtx_find (gtx, record->rm, record->token) : -1;

    /* For a commit, the End record will answer the agent. */
    if (!gtx || gtx->state == GTX_ABORTING || gtx->state == GTX_TOLD)
        orders_tell_ended (self, &record->gtrid, record->rm, record->token, (heur_t) record->heuristic.heur);

    if (index < 0)
        return;
    gtx->branches[index].heur = record->heuristic.heur;
    phase2_branch_done (self, gtx, &gtx->branches[index]);
}

void phase2_end_applied (leadership_t *self, const gtrid_t *gtrid)
{
    gtx_t *gtx = gtx_table_find (self->table, gtrid);
    if (!gtx || gtx->state != GTX_ENDING)
        return;

    /* An agent remembers only the participants of three-phase commits, and heuristic ends. */
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        const gtx_branch_t *branch = &gtx->branches[i];
        if (branch->vote == VOTE_YES && (protocol_of (self, gtrid)->participants_decide || branch->heur))
            orders_tell_ended (self, gtrid, branch->ref.rm, branch->ref.token, (heur_t) branch->heur);
    }

    gtx_table_remove (self->table, gtx);
}
