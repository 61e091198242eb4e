/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/reports.h"

#include "base/check.h"
#include "core/coordinator/handlers/callees.h"
#include "core/coordinator/context.h"
#include "core/coordinator/protocols/heuristic.h"
#include "core/coordinator/protocols/presumed_abort.h"
#include "core/coordinator/protocols/phase2.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/protocols/replies.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/mixed_reports.h"

/* True if the transaction still takes this report of a branch. */
static bool s_awaits_report (const gtx_t *gtx, const msg_t *message)
{
    switch (gtx->state) {
    case GTX_COMMITTING:
        return message->phase2_done.outcome == VOTE_YES;
    case GTX_ABORTING:
        return message->phase2_done.outcome == VOTE_NO;
    case GTX_TOLD: /* nobody waits any more, but a heuristic end of a rollback must be recorded */
        return gtx->answer != TXC_OK && message->phase2_done.outcome == VOTE_NO && message->phase2_done.heur;
    default:
        return false;
    }
}

/* The agent (PHASE2_DONE) or the library (ENLISTED_DONE) reports how the branch has ended. */
static void s_acknowledged (leadership_t *self, gtx_t *gtx, gtx_branch_t *branch, const msg_t *message)
{
    ASSERT (message->type == MSG_PHASE2_DONE || message->type == MSG_ENLISTED_DONE);
    if (branch->done || branch->heur || !s_awaits_report (gtx, message))
        return;

    branch->client_told = message->phase2_done.client_told;
    branch->presumed = message->phase2_done.presumed;
    if (message->phase2_done.heur != HEUR_NONE && branch->vote != VOTE_READ_ONLY)
        heuristic_reported (self, gtx, branch, message);
    else
        phase2_branch_done (self, gtx, branch);
}

void reports_from_agent (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_PHASE2_DONE);
    gtx_t *gtx = gtx_table_find (self->table, &message->gtrid);
    int index = gtx ? gtx_find (gtx, message->rm, message->token) : -1;
    if (epoch_compare (message->epoch, self->context->epoch) != 0)
        return;

    /* Only the chosen agent looks at the right copy of the database.  That does not matter for a branch that
     * has written nothing. */
    bool is_read_only = index >= 0 && gtx->branches[index].vote == VOTE_READ_ONLY;
    if (!is_read_only && !databases_accepts_lock (self->databases, message->rm, message->phase2_done.lock)) {
        context_reject (self->context, message, "the report is not from the database's accepted agent");
        return;
    }

    heuristic_seen (self, message);
    if (index < 0)
        return; /* after End a sweep may have deleted the marker, so a missing marker means nothing */

    gtx_branch_t *branch = &gtx->branches[index];
    if (message->phase2_done.marked)
        branch->ref.marked = true;

    /* In three-phase commit, a participant can report before this leader knows the decision, and
     * s_acknowledged then ignores the report.  But the marker shows that the branch was prepared.  `ref.vote`
     * notes this without counting as a vote, so that gtx_is_awaited holds the application's answer back until
     * the next report. */
    if (protocol_of (self, &gtx->gtrid)->participants_decide && message->phase2_done.marked)
        branch->ref.vote = VOTE_YES;
    s_acknowledged (self, gtx, branch, message);
}

void reports_from_library (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_ENLISTED_DONE);
    gtx_t *gtx = gtx_table_find (self->table, &message->gtrid);
    int index = gtx ? gtx_find (gtx, message->rm, message->token) : -1;
    if (index < 0)
        return; /* the agent was faster, or nobody waits for this branch */
    if (gtx->gtrid.mode != MODE_2PC) {
        context_reject (self->context, message, "only a two-phase commit has enlisted branches");
        return;
    }

    if (message->phase2_done.outcome != VOTE_NONE) {
        s_acknowledged (self, gtx, &gtx->branches[index], message);
        return;
    }

    phase2_leave_to_agent (&gtx->branches[index]);
    if (gtx->state == GTX_COMMITTING || gtx->state == GTX_ABORTING)
        phase2_go_on (self, gtx);
}

/* --- mixed outcomes --------------------------------------------------------------------- */

static void s_record_mixed (leadership_t *self, const msg_t *message)
{
    if (self->context->space_low || !mixed_reports_add (self->mixed_reports, &message->gtrid, message->route))
        return;
    heuristic_propose (self, &message->gtrid, message->rm, message->token,
                       message->mixed_report.is_hazard ? HEUR_HAZARD : HEUR_MIXED,
                       message->error ? message->error->text : "", WITNESS_AGENT);
}

/* Without an outcome, a Heuristic record also says that the transaction is not committed.  So the record must
 * wait while a Commit can still follow, or a database can still show one. */
static void s_mixed_without_outcome (leadership_t *self, const state_session_t *session, const msg_t *message)
{
    absence_t meaning = presumed_abort_meaning (self, &message->gtrid, (evidence_t){0});
    if (meaning == ABSENCE_UNCHECKED || gtx_table_find (self->table, &message->gtrid))
        return;

    /* An open transaction is first aborted.  The library repeats its report, which is recorded then. */
    if (meaning != ABSENCE_OPEN)
        s_record_mixed (self, message);
    else if (gtx_table_has_room_for (self->table, session->number))
        phase2_begin_abort (self, session, &message->gtrid, 0, NULL, 0);
}

/* A Heuristic record counts as the end of its branch.  So it must wait while an agent may still have to
 * commit the branch: before End, and while an operator's word stands in for the agent's report. */
static bool s_awaits_agents (const decision_t *decision)
{
    if (decision->outcome && decision->outcome->unseen)
        return true;
    return decision->commit && !decision->ended;
}

/* A report that cannot be recorded yet gets no answer, and the library repeats it. */
void reports_mixed (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_MIXED_REPORT);
    const gtrid_t *gtrid = &message->gtrid;
    const state_session_t *session = state_session (self->state, gtrid->session);
    if (!session || state_is_foreign (self->state, gtrid)) {
        context_reject (self->context, message, "the log lacks the session of this mixed transaction");
        replies_answer (self, message->route, gtrid, TXC_EFOREIGN, NULL);
        return;
    }

    if (gtrid->mode != MODE_2PC || state_is_beyond (session, gtrid->n)) {
        context_reject (self->context, message, "this transaction cannot have had an enlisted branch");
        return;
    }

    int code = message->mixed_report.voucher ? callees_check_mixed_report (self, message) : TXC_OK;
    if (code != TXC_OK) {
        /* The library takes TXC_EFOREIGN as final, and stops repeating its report.  The callee's receipt
         * still tells the caller of the mixed outcome. */
        if (code == TXC_EPERM)
            replies_answer (self, message->route, gtrid, TXC_EFOREIGN, NULL);
        context_reject (self->context, message, "the callee's voucher is wrong, or cannot be checked yet");
        return;
    }

    decision_t decision;
    if (state_damage_has_transaction (self->state, gtrid))
        replies_answer (self, message->route, gtrid, message->mixed_report.is_hazard ? TXC_HAZARD : TXC_MIXED,
                        NULL);
    else if (!state_recall (self->state, gtrid, &decision))
        s_mixed_without_outcome (self, session, message);
    else if (decision.code == TXC_MIXED || decision.code == TXC_HAZARD)
        replies_answer (self, message->route, gtrid, decision.code, NULL);
    else if (!s_awaits_agents (&decision))
        s_record_mixed (self, message);
}

void reports_heuristic_applied (leadership_t *self, const rec_t *record)
{
    ASSERT (record->type == REC_HEURISTIC);
    heur_t heur = record->heuristic.heur;
    if (heur == HEUR_MIXED || heur == HEUR_HAZARD)
        replies_answer (self, mixed_reports_take (self->mixed_reports, &record->gtrid), &record->gtrid,
                        heur == HEUR_MIXED ? TXC_MIXED : TXC_HAZARD, NULL);
}
