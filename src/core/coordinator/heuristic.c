/*
 * Heuristic ends: branches that an operator or the resource manager ended
 * differently from their transaction.
 *
 * As in X/Open's specification, an agent remembers such an end until the
 * coordinator has recorded it.  The end is recorded even if the outcome of the
 * transaction is no longer kept: operators can then see it, and the agent can
 * forget it.
 */
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/private.h"

void replica_propose_heuristic (replica_t *self, const gtrid_t *gtrid, const branch_ref_t *branch,
                                heur_t heur, const char *text, bool seen)
{
    ASSERT (heur != HEUR_NONE);
    rec_t *record = replica_record (self, REC_HEURISTIC);
    record->gtrid = *gtrid;
    record->heur = (uint8_t) heur;
    record->token = branch->token;
    record->count = !seen;
    memcpy (record->rm, branch->rm, sizeof record->rm);
    copy_text (record->text, sizeof record->text, text);
    replica_propose (self, record, true);
}

/* The heuristic counts as the branch's acknowledgement once it is recorded.  It needs a recorded outcome, so
 * a presumed abort is recorded first. */
void replica_heuristic (replica_t *self, const gtx_t *gtx, gtx_branch_t *branch, const msg_t *message)
{
    ASSERT (message->type == MSG_PHASE2_DONE);
    decision_t decision;
    ASSERT (!branch->done && branch->heur == HEUR_NONE);
    branch->heur = message->phase2_done.heur;
    if (gtx->state != GTX_COMMITTING && !registry_recall (&self->registry, &gtx->gtrid, &decision)) {
        rec_t *record = replica_record (self, REC_ABORT);
        record->gtrid = gtx->gtrid;
        record->count = gtx->several ? 2 : 1;
        replica_propose (self, record, true);
    }
    replica_propose_heuristic (self, &gtx->gtrid, &branch->ref, (heur_t) branch->heur,
                               message->error ? message->error->text : "", true);
}

/* The branch ended differently from its transaction, and this is not recorded yet. */
static bool s_heuristic_is_news (const msg_t *question, const decision_t *decision)
{
    const outcome_t *outcome = decision ? decision->outcome : NULL;
    int place = outcome ? outcome_find (outcome, question->rm, question->token) : -1;
    bool commit = decision && decision_commits (decision, question->rm, question->token);
    if (question->inquiry.heur == (commit ? HEUR_COMMITTED : HEUR_ROLLED_BACK))
        return false;
    if (decision && !outcome) /* the history knows only that the transaction did not end in one way */
        return decision->code != TXC_MIXED && decision->code != TXC_HAZARD;
    return place < 0 || outcome->heur[place] != question->inquiry.heur;
}

bool replica_inquiry_heuristic (replica_t *self, const msg_t *question, const reg_session_t *session,
                                const decision_t *decision)
{
    ASSERT (question->type == MSG_INQUIRY);
    if (question->inquiry.heur == HEUR_NONE)
        return false;
    if (!decision && session && !session->closed && question->gtrid.n >= session->low) {
        replica_inquiry_pending (self, question); /* the transaction may still be decided */
        return true;
    }
    if (!s_heuristic_is_news (question, decision))
        return false;
    branch_ref_t branch = {.token = question->token};
    copy_text (branch.rm, sizeof branch.rm, question->rm);
    replica_propose_heuristic (self, &question->gtrid, &branch, (heur_t) question->inquiry.heur,
                               decision ? "told after the transaction was over"
                                        : "how its transaction ended is off the record",
                               true);
    return true; /* the answer follows when the record is applied */
}

/* The agent's own report replaces what an operator had said about the branch. */
void replica_heuristic_seen (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_PHASE2_DONE);
    const outcome_t *outcome = registry_outcome (&self->registry, &message->gtrid);
    int place = outcome ? outcome_find (outcome, message->rm, message->token) : -1;
    if (place < 0 || !(outcome->unseen >> place & 1))
        return;
    heur_t heur = message->phase2_done.heur                  ? (heur_t) message->phase2_done.heur
                  : message->phase2_done.outcome == VOTE_YES ? HEUR_COMMITTED
                                                             : HEUR_ROLLED_BACK;
    replica_propose_heuristic (self, &message->gtrid, &outcome->branches[place], heur,
                               "told by its agent, behind the operator", true);
}

void replica_heuristic_applied (replica_t *self, const rec_t *record)
{
    ASSERT (record->type == REC_HEURISTIC);
    if (!self->leading)
        return;
    gtx_t *gtx = replica_transaction (self, &record->gtrid);
    int place = gtx ? gtx_find (gtx, record->rm, record->token) : -1;
    if (!gtx || gtx->state == GTX_ABORTING ||
        gtx->state == GTX_TOLD) /* otherwise the End record will answer the agent */
        replica_tell_ended (self, &record->gtrid, record->rm, record->token, (heur_t) record->heur);
    if (place < 0)
        return;
    gtx->branches[place].heur = record->heur;
    replica_branch_done (self, gtx, &gtx->branches[place]);
}
