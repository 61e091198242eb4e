/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/inquiry.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/handlers/settle.h"
#include "core/coordinator/protocols/heuristic.h"
#include "core/coordinator/protocols/presumed_abort.h"
#include "core/coordinator/protocols/orders.h"
#include "core/coordinator/protocols/phase2.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/protocols/replies.h"
#include "core/coordinator/tables/abandoned.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/log_trust.h"
#include "core/coordinator/tables/sessions.h"

static msg_t *s_reply (leadership_t *self, const msg_t *query, msg_type_t type)
{
    msg_t *reply = update_message (self->context->update, type, query->route);
    reply->gtrid = query->gtrid;
    reply->token = query->token;
    memcpy (reply->rm, query->rm, sizeof reply->rm);
    reply->epoch = self->context->epoch;
    return reply;
}

static void s_tell_pending (leadership_t *self, const msg_t *query, int code)
{
    s_reply (self, query, MSG_INQUIRY_PENDING)->inquiry_pending.code = code;
}

static void s_tell_ended (leadership_t *self, const msg_t *query, int code)
{
    msg_t *reply = s_reply (self, query, MSG_ENDED);
    reply->ended.code = code;
    reply->ended.heur = query->inquiry.heur;
}

/* This log can neither tell the outcome nor decide it any more, so a prepared branch needs an operator.  A
 * branch that wrote nothing is released instead, because it would hold its read locks for ever. */
static void s_tell_undecidable (leadership_t *self, const msg_t *query, int code)
{
    if (query->inquiry.read_only && query->gtrid.cluster == self->state->cluster)
        s_tell_ended (self, query, TXC_FORGOTTEN);
    else
        s_tell_pending (self, query, code);
}

/* Returns the vote with which the branch has committed, or NULL if it is no longer kept. */
static const branch_ref_t *s_vote (const leadership_t *self, const msg_t *query)
{
    const outcome_t *outcome = state_outcome (self->state, &query->gtrid);
    int index = outcome ? outcome_find (outcome, query->rm, query->token) : -1;
    if (index >= 0)
        return &outcome->branches[index];

    const gtx_t *gtx = gtx_table_find (self->table, &query->gtrid);
    index = gtx ? gtx_find (gtx, query->rm, query->token) : -1;
    return index < 0 ? NULL : &gtx->branches[index].ref;
}

static void s_tell_outcome (leadership_t *self, const msg_t *query, bool commit)
{
    const branch_ref_t *vote = commit ? s_vote (self, query) : NULL;
    msg_t *reply = orders_end (self, query->route, &query->gtrid, query->rm, query->token, commit);
    reply->phase2.read_only = query->inquiry.read_only || (vote && vote->read_only);
    reply->phase2.marked = vote && vote->marked;
}

static bool s_has_recorded_heuristic (const gtx_branch_t *branch, const msg_t *query)
{
    return query->inquiry.heur != HEUR_NONE && branch->heur == query->inquiry.heur && branch->done;
}

/* The transaction is still running here.  It may not list the branch's token, because the agent was lost
 * together with the reply to the branch's first statement.  Such a branch is rolled back as soon as the
 * transaction is decided. */
static void s_inquiry_in_flight (leadership_t *self, const msg_t *query, const gtx_t *gtx)
{
    int index = gtx_find (gtx, query->rm, query->token);
    decision_t decision;
    switch (gtx->state) {
    case GTX_COMMITTING:
    case GTX_ENDING:
        if (!query->inquiry.finished || index < 0) {
            bool commit = index >= 0;
            if (state_recall (self->state, &gtx->gtrid, &decision))
                commit = decision_commits (&decision, query->rm, query->token);
            s_tell_outcome (self, query, commit);
        } else if (gtx->branches[index].vote == VOTE_READ_ONLY)
            s_tell_ended (self, query, TXC_OK);
        else if (gtx->state == GTX_COMMITTING && !gtx->branches[index].done)
            s_tell_pending (self, query, TXC_PENDING);
        break; /* already acknowledged; the End record will answer */
    case GTX_ABORTING:
    case GTX_TOLD:
        if (index >= 0 && s_has_recorded_heuristic (&gtx->branches[index], query))
            s_tell_ended (self, query, TXC_OK);
        else
            s_tell_outcome (self, query, gtx->state == GTX_TOLD && gtx->answer == TXC_OK && index >= 0);
        break;
    default:
        s_tell_pending (self, query, TXC_PENDING);
    }
}

/* Handles an agent that asks whether it may forget a heuristic end.  Returns true if the agent must still
 * wait; the query is then handled.  decision is NULL if the log has none. */
static bool s_takes_heuristic (leadership_t *self, const msg_t *query, const decision_t *decision)
{
    const state_session_t *session = state_session (self->state, query->gtrid.session);
    if (query->inquiry.heur == HEUR_NONE)
        return false;
    if (!decision && state_is_open (session, query->gtrid.n)) {
        s_tell_pending (self, query, TXC_PENDING); /* the transaction may still be decided */
        return true;
    }

    if (!heuristic_is_news (query, decision))
        return false;

    heuristic_propose (self, &query->gtrid, query->rm, query->token, (heur_t) query->inquiry.heur,
                       decision ? "told after the transaction was over"
                                : "how its transaction ended is off the record",
                       WITNESS_AGENT);
    return true; /* the answer follows when the record is applied */
}

/* True if the log cannot have forgotten a commit of this branch.  That holds if the log has forgotten no
 * outcome of that age.  It also holds if this copy of the database has swept all that the log has forgotten,
 * because the branch would then have ended. */
static bool s_is_swept (const leadership_t *self, const msg_t *query)
{
    uint64_t swept_slot = query->inquiry.swept_slot;
    if (!state_is_forgotten (self->state, &query->gtrid))
        return true;
    return swept_slot != 0 && !state_has_forgotten_after (self->state, query->rm, swept_slot);
}

/* True if the participants of a three-phase commit cannot have committed it without the log's knowledge. */
static bool s_cannot_commit (const leadership_t *self, const msg_t *query)
{
    const gtrid_t *gtrid = &query->gtrid;
    const state_session_t *session = state_session (self->state, gtrid->session);
    if (!s_is_swept (self, query))
        return false;
    if (state_is_passed (session, gtrid->n)) /* a commit below the low-water mark has ended everywhere */
        return true;

    /* The branch is the only one, or has not voted.  In both cases no majority can commit without the group.
     * The group has promised no ballot for this transaction, and its log will accept none any more. */
    return query->inquiry.only && state_is_over (self->state, session, gtrid->n) &&
           !state_is_participant (self->state, gtrid);
}

/* The branch has ended, and its agent may forget it as soon as a heuristic end is recorded. */
static void s_answer_finished (leadership_t *self, const msg_t *query, const decision_t *decision)
{
    if (!s_takes_heuristic (self, query, decision))
        s_tell_ended (self, query, TXC_OK);
}

/* An agent knows the time-out only of a branch that it has run.  It gives no age for a branch that is open
 * on an application's connection, or that may be a forgery. */
static bool s_is_overdue (const leadership_t *self, const msg_t *query)
{
    uint64_t age_ms = query->inquiry.age_ms;
    if (query->inquiry.timeout_ms)
        return age_ms > query->inquiry.timeout_ms;
    return age_ms > 0 && sessions_is_overdue (self->sessions, &query->gtrid, age_ms);
}

/* A commit request chooses its own time-out.  It must not thereby keep a callee's rows locked for longer than
 * its key allows, whether it lists that branch or not. */
static void s_limit_voting (leadership_t *self, const msg_t *query, gtx_t *gtx)
{
    if (gtx->state != GTX_PREPARING || gtx->gtrid.mode != MODE_2PC)
        return;

    int index = gtx_find (gtx, query->rm, query->token);
    bool is_callers = index >= 0 && !gtx->branches[index].ref.voucher;
    if (!is_callers && s_is_overdue (self, query))
        gtx->deadline_ms = self->context->now_ms;
}

/* True if the branch has voted, and its application has lost its connection.  An open branch may be
 * committing in one phase, so an Abort would not prove its rollback.  Its agent ends it as for a closed
 * session. */
static bool s_is_abandoned (const leadership_t *self, const msg_t *query)
{
    bool has_voted = query->inquiry.age_ms > 0 && !query->inquiry.only;
    return has_voted && abandoned_is_disconnected (self->abandoned, query->gtrid.session);
}

/* Nobody has asked for the commit yet.  If the transaction's time-out has passed, or it is abandoned, it is
 * aborted now. */
static void s_answer_open (leadership_t *self, const msg_t *query, evidence_t evidence)
{
    bool is_abandoned = s_is_abandoned (self, query);
    if (!is_abandoned && !s_is_overdue (self, query)) {
        s_reply (self, query, MSG_INQUIRY_PENDING)->inquiry_pending =
            (msg_inquiry_pending_t){.code = TXC_PENDING, .is_open = true};
        return;
    }

    /* An Abort record is safe only if it cannot contradict a Commit that an older copy of the log lacks. */
    bool may_abort = evidence.is_young || evidence.awaits_only_asker ||
                     log_trust (self->trust, &query->gtrid) >= TRUST_ACCEPTED;
    if (!may_abort || gtx_table_is_full (self->table)) {
        s_tell_pending (self, query, TXC_PENDING);
        return;
    }

    if (is_abandoned) /* The agents of the other branches must ask again when the record is applied. */
        abandoned_announce (self->abandoned, query->gtrid.session);

    branch_ref_t branch = {.token = query->token};
    copy_text (branch.rm, sizeof branch.rm, query->rm);
    phase2_begin_abort (self, state_session (self->state, query->gtrid.session), &query->gtrid, 1, &branch,
                        0);
}

/* Answers a branch whose outcome can come only from the log. */
static void s_answer_from_log (leadership_t *self, const msg_t *query, evidence_t evidence)
{
    switch (presumed_abort_meaning (self, &query->gtrid, evidence)) {
    case ABSENCE_FORGOTTEN:
    case ABSENCE_LOST:
        s_tell_undecidable (self, query, TXC_FORGOTTEN);
        break;
    case ABSENCE_OPEN:
        s_answer_open (self, query, evidence);
        break;
    case ABSENCE_UNCHECKED:
        s_tell_pending (self, query, TXC_PENDING);
        break;
    case ABSENCE_ABORTED:
        s_tell_outcome (self, query, false);
        break;
    case ABSENCE_FOREIGN:
    case ABSENCE_PARTICIPANTS_DECIDE:
    case ABSENCE_UNREPORTED:
        NEVER();
    }
}

/* Answers a branch whose participants may have decided.  The branch must learn the outcome from them, so a
 * lost log needs no operator.  If the log expects no report any more, it releases a branch that needs no
 * outcome. */
static void s_answer_participant (leadership_t *self, const msg_t *query)
{
    absence_t meaning =
        presumed_abort_meaning (self, &query->gtrid, (evidence_t){.is_swept = s_is_swept (self, query)});
    bool needs_outcome = !query->inquiry.finished && !query->inquiry.read_only;
    switch (meaning) {
    case ABSENCE_PARTICIPANTS_DECIDE:
        s_tell_pending (self, query, TXC_PENDING);
        break;
    case ABSENCE_FORGOTTEN:
    case ABSENCE_LOST:
    case ABSENCE_UNREPORTED:
        if (needs_outcome)
            s_tell_pending (self, query, meaning == ABSENCE_FORGOTTEN ? TXC_FORGOTTEN : TXC_PENDING);
        else
            s_tell_ended (self, query, TXC_FORGOTTEN);
        break;
    case ABSENCE_FOREIGN:
    case ABSENCE_OPEN:
    case ABSENCE_UNCHECKED:
    case ABSENCE_ABORTED:
        NEVER();
    }
}

static void s_answer_missing (leadership_t *self, const msg_t *query)
{
    bool has_participants = protocol_of (self, &query->gtrid)->participants_decide;
    evidence_t evidence = {
        .is_swept = s_is_swept (self, query),
        .is_young = query->inquiry.young && epoch_compare (query->epoch, self->context->epoch) == 0,
        .awaits_only_asker = log_trust_awaits_only_blocked (self->trust, query->rm),
        .cannot_commit = has_participants && s_cannot_commit (self, query),
    };
    if (has_participants && !evidence.cannot_commit)
        s_answer_participant (self, query);
    else if (query->inquiry.finished)
        s_answer_finished (self, query, NULL);
    else
        s_answer_from_log (self, query, evidence);
}

static void s_answer_decided (leadership_t *self, const msg_t *query, const decision_t *decision)
{
    if (query->inquiry.finished && decision->ended)
        s_answer_finished (self, query, decision);
    else
        s_tell_outcome (self, query, decision_commits (decision, query->rm, query->token));
}

void inquiry_from_agent (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_INQUIRY);
    const gtrid_t *gtrid = &message->gtrid;
    if (state_is_foreign (self->state, gtrid)) {
        s_tell_undecidable (self, message, TXC_EFOREIGN);
        return;
    }

    gtx_t *gtx = gtx_table_find (self->table, gtrid);
    decision_t decision;
    if (gtx) {
        s_limit_voting (self, message, gtx);
        s_inquiry_in_flight (self, message, gtx);
    } else if (state_recall (self->state, gtrid, &decision))
        s_answer_decided (self, message, &decision);
    else if (!message->inquiry.finished && state_is_unswept (self->state, gtrid, message->rm, message->token))
        s_tell_outcome (self, message, true);
    else
        s_answer_missing (self, message);
}

/* --- applications ---------------------------------------------------------------- */

/* Returns the answer if nothing is recorded and the transaction is not running.  The query is about the
 * whole transaction, not about a prepared branch, so it brings no evidence. */
static int s_unrecorded (const leadership_t *self, const gtrid_t *gtrid, bool has_two_phases)
{
    switch (presumed_abort_meaning (self, gtrid, (evidence_t){0})) {
    case ABSENCE_FOREIGN: /* the lost part of a restored log may have opened the session */
        if (gtrid->cluster == self->state->cluster && gtrid->session < self->state->lost)
            return TXC_UNKNOWN;
        return TXC_EFOREIGN;
    case ABSENCE_FORGOTTEN:
        return TXC_FORGOTTEN;
    case ABSENCE_LOST:
    case ABSENCE_UNREPORTED:
        return TXC_UNKNOWN;
    case ABSENCE_PARTICIPANTS_DECIDE:
        /* A report may never come.  So the caller waits only while the session is open, or while the check of
         * the log may still find a marker. */
        if (state_of_session (self->state, gtrid->session) == SESSION_OPEN)
            return TXC_PENDING;
        return log_trust (self->trust, gtrid) >= TRUST_ACCEPTED ? TXC_UNKNOWN : TXC_PENDING;
    case ABSENCE_OPEN:
    case ABSENCE_UNCHECKED:
        return TXC_PENDING;
    case ABSENCE_ABORTED: /* a single branch may have committed in one phase */
        return has_two_phases || gtrid->recorded ? TXC_ROLLED_BACK : TXC_UNKNOWN;
    }
    NEVER();
}

/* has_two_phases: the asker knows that no branch can have committed in one phase.  gtx can be NULL. */
static int s_outcome (leadership_t *self, const gtrid_t *gtrid, gtx_t *gtx, bool has_two_phases)
{
    /* The answer is usually "pending" until the prepared branches have reported, because an operator may have
     * committed one by hand.  But if the Abort is older than this rollback, an earlier leader may have given
     * the final answer already. */
    if (gtx && gtx->state == GTX_ABORTING && gtx->answer == TXC_PENDING)
        return gtx->recovered ? replies_result (self, gtx, false) : TXC_PENDING;

    decision_t decision;
    if (state_recall (self->state, gtrid, &decision)) {
        /* A transaction with a single branch may have committed in one phase, despite its Abort record. */
        bool needed_record = decision.multi_branch || has_two_phases || gtrid->recorded;
        return decision.code == TXC_ROLLED_BACK && !needed_record ? TXC_UNKNOWN : decision.code;
    }
    if (gtx && gtx->answer != TXC_PENDING)
        return gtx->answer;
    if (gtx)
        return gtx->state == GTX_COMMITTING ? TXC_OK : TXC_PENDING;
    return s_unrecorded (self, gtrid, has_two_phases);
}

/* The work of a called service commits only if the Commit lists it.  That may lack it although the
 * transaction commits, for example if its receipt was lost.  A call that has only read follows the
 * transaction. */
static int s_call_outcome (leadership_t *self, const msg_t *message, gtx_t *gtx)
{
    const msg_outcome_query_t *query = &message->outcome_query;
    int code = s_outcome (self, &message->gtrid, gtx, query->n_branches > 0);
    if (code != TXC_OK)
        return code;

    decision_t decision;
    bool is_decided = state_recall (self->state, &message->gtrid, &decision);
    bool is_listed = query->n_branches == 0;
    for (uint32_t i = 0; is_decided && i < query->n_branches; i++)
        is_listed |= decision_commits (&decision, query->branches[i].rm, query->branches[i].token);
    if (gtx && gtx->state == GTX_COMMITTING)
        return TXC_PENDING;
    return is_listed ? TXC_OK : TXC_ROLLED_BACK;
}

void inquiry_from_client (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_OUTCOME_QUERY);
    gtx_t *gtx = gtx_table_find (self->table, &message->gtrid);
    int code = s_outcome (self, &message->gtrid, gtx, message->outcome_query.multi_branch);
    code = settle_answer (self, message, code);

    /* The reason can name entries and quote a database: only the transaction's own client gets it. */
    const state_session_t *session = state_session (self->state, message->gtrid.session);
    bool own = !message->sender || (session && session->principal == message->sender);
    msg_t *reply = replies_answer (self, message->route, &message->gtrid, code,
                                   gtx && own && code != TXC_OK ? gtx->error : NULL);
    if (!reply)
        return;

    reply->outcome.query = message->outcome_query.query;
    reply->outcome.has_call_code = message->outcome_query.of_call;
    if (message->outcome_query.of_call)
        reply->outcome.call_code = s_call_outcome (self, message, gtx);
}
