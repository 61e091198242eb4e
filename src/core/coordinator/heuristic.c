/*
 * Heuristic ends: branches that an operator or the resource manager ended
 * differently from their transaction.
 *
 * In a database with markers, the marker is the lasting trace of such an end.
 * Otherwise the agent or the resource manager remembers it until the coordinator
 * has recorded it, as in X/Open's specification.  The end is recorded even if
 * the outcome of the transaction is no longer kept, so that operators see it.
 */
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/private.h"

void replica_propose_heuristic (replica_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token,
                                heur_t heur, const char *text, witness_t witness)
{
    ASSERT (heur != HEUR_NONE);
    rec_t *record = replica_record (self, REC_HEURISTIC);
    record->gtrid = *gtrid;
    record->token = token;
    copy_text (record->rm, sizeof record->rm, rm);
    record->heuristic.heur = (uint8_t) heur;
    record->heuristic.unseen = witness == WITNESS_OPERATOR;
    record->heuristic.marked = witness == WITNESS_MARKER;
    copy_text (record->heuristic.text, sizeof record->heuristic.text, text);
    replica_propose (self, record, true);
}

/* Returns the heuristic end that a report of phase 2 means.  After a Loss, a missing marker of an older
 * session proves no rollback: a sweep that the lost part of the log has ordered may have deleted it. */
static heur_t s_reported (const replica_t *self, const msg_t *message)
{
    bool is_missing =
        message->phase2_done.outcome == VOTE_YES && message->phase2_done.heur == HEUR_ROLLED_BACK;
    return is_missing && message->gtrid.session < self->registry.lost ? HEUR_HAZARD
                                                                      : (heur_t) message->phase2_done.heur;
}

/* The heuristic counts as the branch's acknowledgement once it is recorded.  It needs a recorded outcome, so
 * a presumed abort is recorded first. */
void replica_heuristic (replica_t *self, const gtx_t *gtx, gtx_branch_t *branch, const msg_t *message)
{
    decision_t decision;
    ASSERT (!branch->done && branch->heur == HEUR_NONE);
    branch->heur = (uint8_t) s_reported (self, message);
    if (gtx->state != GTX_COMMITTING && !registry_recall (&self->registry, &gtx->gtrid, &decision)) {
        rec_t *record = replica_record (self, REC_ABORT);
        record->gtrid = gtx->gtrid;
        record->abort.several = gtx->several;
        replica_propose (self, record, true);
    }
    replica_propose_heuristic (self, &gtx->gtrid, branch->ref.rm, branch->ref.token, (heur_t) branch->heur,
                               message->error ? message->error->text : "", WITNESS_AGENT);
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
    replica_propose_heuristic (
        self, &question->gtrid, question->rm, question->token, (heur_t) question->inquiry.heur,
        decision ? "told after the transaction was over" : "how its transaction ended is off the record",
        WITNESS_AGENT);
    return true; /* the answer follows when the record is applied */
}

/* The agent's own report replaces what an operator had said about the branch. */
void replica_heuristic_seen (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_PHASE2_DONE);
    const outcome_t *outcome = registry_outcome (&self->registry, &message->gtrid);
    int place = outcome ? outcome_find (outcome, message->rm, message->token) : -1;
    if (place < 0 || !outcome_is_unseen (outcome, (uint32_t) place))
        return;
    heur_t heur = message->phase2_done.heur                  ? s_reported (self, message)
                  : message->phase2_done.outcome == VOTE_YES ? HEUR_COMMITTED
                                                             : HEUR_ROLLED_BACK;
    replica_propose_heuristic (self, &message->gtrid, message->rm, message->token, heur,
                               "told by its agent, behind the operator",
                               message->phase2_done.marked ? WITNESS_MARKER : WITNESS_AGENT);
}

/* An agent knows nothing of a branch that is no longer prepared, so it would never report it by itself. */
void replica_ask_unseen (replica_t *self, const char *rm)
{
    const replica_agent_t *agent = replica_server_of (self, rm);
    if (!agent || !agent->route || self->registry.heuristics == 0)
        return;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->registry.outcomes, &cursor); node;
         node = hash_step (&self->registry.outcomes, &cursor)) {
        const outcome_t *outcome = CONTAINER (node, outcome_t, node);
        for (uint32_t i = 0; outcome->unseen && i < outcome->n_branches; i++) {
            const branch_ref_t *branch = &outcome->branches[i];
            if (!outcome_is_unseen (outcome, i) || strcmp (branch->rm, rm) != 0)
                continue;
            bool commit = outcome->heur[i] == HEUR_COMMITTED;
            msg_t *order = replica_order_end (self, agent->route, &outcome->gtrid, rm, branch->token, commit);
            order->phase2.marked = branch->marked;
            order->phase2.read_only = branch->read_only;
        }
    }
}

void replica_heuristic_applied (replica_t *self, const rec_t *record)
{
    ASSERT (record->type == REC_HEURISTIC);
    if (!self->leading)
        return;
    if (record->heuristic.unseen) /* an operator has answered for a branch that may still be prepared */
        cut_new_era (self->cut);
    gtx_t *gtx = replica_transaction (self, &record->gtrid);
    int place = gtx ? gtx_find (gtx, record->rm, record->token) : -1;
    if (!gtx || gtx->state == GTX_ABORTING ||
        gtx->state == GTX_TOLD) /* otherwise the End record will answer the agent */
        replica_tell_ended (self, &record->gtrid, record->rm, record->token, (heur_t) record->heuristic.heur);
    if (place < 0)
        return;
    gtx->branches[place].heur = record->heuristic.heur;
    replica_branch_done (self, gtx, &gtx->branches[place]);
}
