/*
 * The last resource ("last agent" in the literature): one branch whose resource
 * manager cannot prepare.  This is the coordinator's side.
 *
 * The commit of the last resource decides the transaction.  So it is asked only
 * after all other branches have voted, and after an Intent record has been
 * applied.  From then on, only its answer can lead to an Abort.  The answer is
 * final: the branch commits a marker together with its work, or its agent
 * writes a marker "refused" with the same key.  Each new leader asks until it
 * gets an answer.
 */
#include <string.h>

#include "base/check.h"
#include "core/coordinator/private.h"

bool replica_is_last (const replica_t *self, const gtx_t *gtx, const gtx_branch_t *branch)
{
    const replica_agent_t *agent =
        protocol_of (&gtx->gtrid)->takes_last ? replica_agent_of (self, branch->ref.rm) : NULL;
    return agent && replica_agent_offer (agent, branch->ref.rm)->last_resource;
}

bool replica_last_is_open (const reg_session_t *session)
{
    LIST_EACH ((list_t *) &session->transactions, link) {
        const gtx_t *gtx = CONTAINER (link, gtx_t, link);
        if (gtx->state == GTX_INTENT_LOGGING || gtx->state == GTX_LAST_ASKED)
            return true;
    }
    return false;
}

/* --- intent ---------------------------------------------------------------------- */

static void s_propose_intent (replica_t *self, gtx_t *gtx, int place)
{
    ASSERT (gtx->last < 0 && gtx->branches[place].vote == VOTE_NONE);
    gtx->last = place;
    gtx->several = true;
    replica_pass (self, gtx);
    gtx_move (gtx, GTX_INTENT_LOGGING);
    heap_set (&self->timers, &gtx->timer, NEVER_MS);
    rec_t *record = replica_record (self, REC_INTENT);
    record->gtrid = gtx->gtrid;
    record->token = gtx->branches[place].ref.token;
    memcpy (record->rm, gtx->branches[place].ref.rm, sizeof record->rm);
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (gtx->branches[i].vote == VOTE_YES || (int) i == place)
            record->branches[record->n_branches++] = gtx_branch_recorded (&gtx->branches[i]);
    replica_propose (self, record, true);
}

bool replica_last_try (replica_t *self, gtx_t *gtx)
{
    int last = -1;
    bool two = false;
    if (gtx->state != GTX_PREPARING)
        return false;
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (replica_is_last (self, gtx, &gtx->branches[i])) {
            two = two || last >= 0;
            last = (int) i;
        }
    if (two || (last >= 0 && gtx->items)) {
        errinfo_t error;
        error_set (
            &error, two ? TXC_EINVAL : TXC_EMODE, "%s",
            two ? "two of its resource managers are last resources: a transaction can have one"
                : "a transaction with guards or nodes cannot have a last resource, which would decide it");
        gtx_blame (gtx, &error);
        replica_abort (self, gtx);
        return true;
    }
    if (last < 0 || !gtx_is_agreed_but (gtx, last))
        return false;
    gtx->branches[last].vote = VOTE_NONE;
    if (!replica_hold (self, gtx))
        s_propose_intent (self, gtx, last);
    return true;
}

void replica_intent_applied (replica_t *self, const rec_t *record, bool valid)
{
    ASSERT (record->type == REC_INTENT);
    gtx_t *gtx = replica_transaction (self, &record->gtrid);
    if (!gtx || gtx->state != GTX_INTENT_LOGGING)
        return;
    if (valid) {
        gtx_move (gtx, GTX_LAST_ASKED);
        replica_pump (self, gtx);
        return;
    }
    if (!replica_may_abort (self, gtx)) { /* an earlier leader may have asked the last resource */
        replica_unknown (self, gtx);
        return;
    }
    /* The Intent record is void, so the last resource was never asked. */
    errinfo_t error;
    error_set (&error, TXC_ESESSION, "the session was closed before the transaction was decided");
    gtx_blame (gtx, &error);
    replica_rolled_back (self, gtx);
}

void replica_resume_intents (replica_t *self)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&self->registry.intents, &cursor); node;
         node = hash_step (&self->registry.intents, &cursor)) {
        const intent_t *intent = CONTAINER (node, intent_t, node);
        reg_session_t *session = registry_session (&self->registry, intent->gtrid.session);
        ASSERT (session != NULL);
        gtx_t *gtx = gtx_new (&intent->gtrid, intent->n_branches, intent->branches, self->now_ms);
        gtx->several = true;
        gtx->last = gtx_find (gtx, intent->rm, intent->token);
        ASSERT (gtx->last >= 0);
        for (uint32_t i = 0; i < gtx->n_branches; i++)
            gtx->branches[i].vote = (int) i == gtx->last ? VOTE_NONE : VOTE_YES;
        replica_transaction_add (self, session, gtx);
        replica_pass (self, gtx);
        gtx_move (gtx, GTX_LAST_ASKED);
        replica_pump (self, gtx);
    }
}

/* the answer of the last resource */

void replica_last_vote (replica_t *self, gtx_t *gtx, const msg_t *message)
{
    ASSERT (message->type == MSG_VOTE);
    ASSERT (gtx->state == GTX_LAST_ASKED);
    gtx_branch_t *branch = &gtx->branches[gtx->last];
    switch (message->vote.vote) {
    case VOTE_YES:
    case VOTE_READ_ONLY:
        branch->vote = message->vote.vote;
        branch->ref.marked = message->vote.marked;
        replica_propose_commit (self, gtx);
        break;
    case VOTE_NO:
        if (!replica_may_abort (self, gtx))
            break; /* this log may be an older copy, and a sweep may have deleted the marker */
        branch->vote = VOTE_NO;
        gtx_blame (gtx, message->error);
        replica_abort (self, gtx);
        break;
    default: /* not known yet: the branch may have committed, so it is asked again */
        break;
    }
}

void replica_last_resolve (replica_t *self, gtx_t *gtx, bool committed)
{
    ASSERT (gtx->state == GTX_LAST_ASKED);
    gtx->branches[gtx->last].vote = committed ? VOTE_YES : VOTE_NO;
    gtx->branches[gtx->last].ref.marked = committed; /* so the sweep finds out if the operator is wrong */
    (committed ? replica_propose_commit : replica_abort) (self, gtx);
}
