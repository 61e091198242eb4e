/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/protocols/heuristic.h"

#include "base/check.h"
#include "base/cut.h"
#include "base/mem.h"
#include "core/coordinator/context.h"
#include "core/coordinator/protocols/replies.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/gtx_table.h"

/* A missing branch is requested so often, for about 3 s, because its prepare may still be on its way. */
enum { TORN_TRIES = 6 };

void heuristic_propose (leadership_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token, heur_t heur,
                        const char *text, witness_t witness)
{
    ASSERT (heur != HEUR_NONE);
    rec_t *record = context_record (self->context, REC_HEURISTIC);
    record->gtrid = *gtrid;
    record->token = token;
    copy_text (record->rm, sizeof record->rm, rm);
    record->heuristic.heur = (uint8_t) heur;

    /* An outcome is "unseen" if only an operator has stated it, and the branch's agent has not confirmed it
     * yet. */
    record->heuristic.unseen = witness == WITNESS_OPERATOR;
    record->heuristic.marked = witness == WITNESS_MARKER;
    cut_copy (record->heuristic.text, sizeof record->heuristic.text, text);
    context_propose (self->context, record, true);
}

/* True if the marker of a committed branch can be missing.  After a Loss, a sweep that the lost part of the
 * log has ordered may have deleted it.  A database with a new identity may have new tables beside its old
 * data. */
static bool s_may_lack_marker (const leadership_t *self, const msg_t *report)
{
    const state_session_t *session = state_session (self->state, report->gtrid.session);
    const state_rm_t *rm = state_rm (self->state, report->rm);
    bool is_replaced = rm && rm->replaced_slot > (session ? session->slot : 0);
    return is_replaced || report->gtrid.session < self->state->lost;
}

/* Returns the heuristic end that a report of phase 2 means. */
static heur_t s_reported (const leadership_t *self, const msg_t *message)
{
    /* If the agent answers the order to commit with "rolled back", it has found neither the branch nor its
     * marker. */
    bool is_missing =
        message->phase2_done.outcome == VOTE_YES && message->phase2_done.heur == HEUR_ROLLED_BACK;
    return is_missing && s_may_lack_marker (self, message) ? HEUR_HAZARD : (heur_t) message->phase2_done.heur;
}

void heuristic_reported (leadership_t *self, const gtx_t *gtx, gtx_branch_t *branch, const msg_t *message)
{
    decision_t decision;
    ASSERT (!branch->done && branch->heur == HEUR_NONE);
    branch->heur = (uint8_t) s_reported (self, message);

    if (gtx->state != GTX_COMMITTING && !state_recall (self->state, &gtx->gtrid, &decision)) {
        rec_t *record = context_record (self->context, REC_ABORT);
        record->gtrid = gtx->gtrid;
        record->abort.multi_branch = gtx->multi_branch;
        context_propose (self->context, record, true);
    }

    heuristic_propose (self, &gtx->gtrid, branch->ref.rm, branch->ref.token, (heur_t) branch->heur,
                       message->error ? message->error->text : "", WITNESS_AGENT);
}

const gtx_branch_t *heuristic_unrecorded_commit (const leadership_t *self, const gtx_t *gtx)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (gtx->branches[i].has_committed || databases_shows_commit (self->databases, &gtx->branches[i].ref))
            return &gtx->branches[i];
    return NULL;
}

void heuristic_tell_if_torn (leadership_t *self, gtx_t *gtx, const gtx_branch_t *opponent)
{
    const gtx_branch_t *committed = heuristic_unrecorded_commit (self, gtx);
    if (!committed || gtx->state != GTX_PREPARING || opponent->retry.tries < TORN_TRIES)
        return;

    errinfo_t error;
    error_set (&error, TXC_MIXED,
               "%s has committed its branch without a recorded decision, and %s has refused a commit: see "
               "txctl status",
               committed->ref.rm, opponent->ref.rm);
    replies_answer (self, gtx->route, &gtx->gtrid, TXC_MIXED, &error);
    gtx_table_forget (self->table, gtx);
}

bool heuristic_is_news (const msg_t *inquiry, const decision_t *decision)
{
    const outcome_t *outcome = decision ? decision->outcome : NULL;
    int index = outcome ? outcome_find (outcome, inquiry->rm, inquiry->token) : -1;
    bool commit = decision && decision_commits (decision, inquiry->rm, inquiry->token);
    if (inquiry->inquiry.heur == (commit ? HEUR_COMMITTED : HEUR_ROLLED_BACK))
        return false;

    if (decision && !outcome) /* the history knows only that the transaction did not end in one way */
        return decision->code != TXC_MIXED && decision->code != TXC_HAZARD;
    return index < 0 || outcome->heur[index] != inquiry->inquiry.heur;
}

void heuristic_seen (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_PHASE2_DONE);
    const outcome_t *outcome = state_outcome (self->state, &message->gtrid);
    int index = outcome ? outcome_find (outcome, message->rm, message->token) : -1;
    if (index < 0 || !outcome_is_unseen (outcome, (uint32_t) index))
        return;

    heur_t heur = message->phase2_done.outcome == VOTE_YES ? HEUR_COMMITTED : HEUR_ROLLED_BACK;
    if (message->phase2_done.heur)
        heur = s_reported (self, message);
    heuristic_propose (self, &message->gtrid, message->rm, message->token, heur,
                       "told by its agent, behind the operator",
                       message->phase2_done.marked ? WITNESS_MARKER : WITNESS_AGENT);
}
