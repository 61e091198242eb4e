/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/protocols/last.h"

#include <string.h>

#include "base/check.h"
#include "core/coordinator/context.h"
#include "core/coordinator/protocols/orders.h"
#include "core/coordinator/protocols/phase2.h"
#include "core/coordinator/tables/barriers.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/log_trust.h"

static void s_propose_intent (leadership_t *self, gtx_t *gtx, int index)
{
    ASSERT (gtx->last < 0 && gtx->branches[index].vote == VOTE_NONE);
    gtx->last = index;
    gtx->multi_branch = true;
    gtx_table_pass_snapshots (self->table, gtx);
    gtx_move (gtx, GTX_INTENT_LOGGING);
    gtx_table_set_timer (self->table, gtx, NEVER_MS);

    rec_t *record = context_record (self->context, REC_INTENT);
    record->gtrid = gtx->gtrid;
    record->token = gtx->branches[index].ref.token;
    memcpy (record->rm, gtx->branches[index].ref.rm, sizeof record->rm);
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (gtx->branches[i].vote == VOTE_YES || (int) i == index)
            record->branches[record->n_branches++] = gtx_branch_recorded (&gtx->branches[i]);
    context_propose (self->context, record, true);
}

bool last_resource_try (leadership_t *self, gtx_t *gtx)
{
    int last = -1;
    bool two = false;
    if (gtx->state != GTX_PREPARING)
        return false;

    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (orders_is_last_resource (self, gtx, &gtx->branches[i])) {
            if (last >= 0)
                two = true;
            last = (int) i;
        }

    if (two || (last >= 0 && gtx->items)) {
        errinfo_t error;
        if (two)
            error_set (&error, TXC_EINVAL,
                       "two of its resource managers are last resources: a transaction can have one");
        else
            error_set (
                &error, TXC_EMODE,
                "a transaction with guards or entries cannot have a last resource, which would decide it");
        gtx_set_reason (gtx, &error);
        phase2_propose_abort (self, gtx);
        return true;
    }

    if (last < 0 || !gtx_is_agreed_but (gtx, last))
        return false;

    gtx->branches[last].vote = VOTE_NONE;
    if (!gtx_table_hold_for_snapshot (self->table, gtx))
        s_propose_intent (self, gtx, last);
    return true;
}

void last_intent_applied (leadership_t *self, const rec_t *record, bool valid)
{
    ASSERT (record->type == REC_INTENT);
    gtx_t *gtx = gtx_table_find (self->table, &record->gtrid);
    if (!gtx || gtx->state != GTX_INTENT_LOGGING)
        return;

    if (valid) {
        gtx_move (gtx, GTX_LAST_ASKED);
        orders_send_due (self, gtx);
        return;
    }

    if (!log_trust_may_abort (self->trust, gtx)) { /* an earlier leader may have asked the last resource */
        phase2_unknown (self, gtx);
        return;
    }

    /* The Intent record is void, so the last resource was never asked. */
    errinfo_t error;
    error_set (&error, TXC_ESESSION, "the session was closed before the transaction was decided");
    gtx_set_reason (gtx, &error);
    phase2_rolled_back (self, gtx);
}

void last_resume_all (leadership_t *self)
{
    HASH_EACH (&self->state->intents, const intent_t, intent) {
        gtx_t *gtx = gtx_new (&intent->gtrid, intent->n_branches, intent->branches, self->context->now_ms);
        gtx->multi_branch = true;
        gtx->last = gtx_find (gtx, intent->rm, intent->token);
        ASSERT (gtx->last >= 0);
        for (uint32_t i = 0; i < gtx->n_branches; i++)
            gtx->branches[i].vote = (int) i == gtx->last ? VOTE_NONE : VOTE_YES;

        gtx_table_add (self->table, gtx);
        gtx_table_pass_snapshots (self->table, gtx);
        gtx_move (gtx, GTX_LAST_ASKED);
        orders_send_due (self, gtx);
    }
}

void last_vote (leadership_t *self, gtx_t *gtx, const msg_t *message)
{
    ASSERT (message->type == MSG_VOTE);
    ASSERT (gtx->state == GTX_LAST_ASKED);
    gtx_branch_t *branch = &gtx->branches[gtx->last];
    if (gtx_branch_awaits_standbys (branch))
        return; /* The vote is repeated.  Under another lock, the leader asks again. */

    gtx_time_vote (gtx, branch, self->context->now_ms);
    switch (message->vote.vote) {
    case VOTE_YES:
    case VOTE_READ_ONLY:
        branch->vote = message->vote.vote;
        branch->ref.marked = message->vote.marked;

        /* If a failover loses this commit, the other branches must still be able to roll back. */
        if (branch->vote == VOTE_YES)
            barriers_add (self->barriers, branch);
        if (!gtx_branch_awaits_standbys (branch))
            phase2_propose_commit (self, gtx);
        break;
    case VOTE_NO:
        if (!log_trust_may_abort (self->trust, gtx))
            break; /* this log may be an older copy, and a sweep may have deleted the marker */
        branch->vote = VOTE_NO;
        gtx_set_reason (gtx, message->error);
        phase2_propose_abort (self, gtx);
        break;
    default: /* not known yet: the branch may have committed, so it is asked again */
        break;
    }
}

void last_replicated (leadership_t *self, gtx_t *gtx)
{
    ASSERT (gtx->state == GTX_LAST_ASKED);
    phase2_propose_commit (self, gtx);
}

void last_resolve (leadership_t *self, gtx_t *gtx, bool committed)
{
    ASSERT (gtx->state == GTX_LAST_ASKED);
    gtx->branches[gtx->last].vote = committed ? VOTE_YES : VOTE_NO;
    gtx->branches[gtx->last].ref.marked = committed; /* so the sweep finds out if the operator is wrong */
    if (committed)
        phase2_propose_commit (self, gtx);
    else
        phase2_propose_abort (self, gtx);
}
