/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/replicated.h"

#include "core/coordinator/handlers/votes.h"
#include "core/coordinator/protocols/last.h"
#include "core/coordinator/protocols/orders.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/tables/barriers.h"
#include "core/coordinator/tables/log_trust.h"

/* Takes the first wait off the list, and returns its branch; NULL if the list is empty.  A transaction that
 * moves on takes its other waits off the list. */
static gtx_branch_t *s_take_branch (list_t *waits)
{
    list_t *link = list_take_first (waits);
    return link ? CONTAINER (link, gtx_branch_t, barrier.link) : NULL;
}

/* True if the transaction can still be rolled back everywhere. */
static bool s_may_roll_back (const leadership_t *self, const gtx_t *gtx)
{
    for (uint32_t i = 0; i < gtx->n_branches; i++)
        if (gtx->branches[i].has_committed)
            return false;
    return gtx->state == GTX_PREPARING && log_trust_may_abort (self->trust, gtx);
}

static void s_passed (leadership_t *self, gtx_t *gtx)
{
    if (gtx->state == GTX_LAST_ASKED)
        last_replicated (self, gtx);
    else
        votes_go_on (self, gtx);
}

/* Meanwhile the database may have lost its standbys, or the operator may have accepted their losses. */
static void s_wait_again (leadership_t *self, gtx_branch_t *branch)
{
    barriers_add (self->barriers, branch);
    if (!gtx_branch_awaits_standbys (branch))
        s_passed (self, branch->barrier.gtx);
}

void replicated_reply (leadership_t *self, const msg_t *reply)
{
    list_t answered;
    list_init (&answered);
    barriers_reply (self->barriers, reply, &answered);

    for (gtx_branch_t *branch; (branch = s_take_branch (&answered)) != NULL;) {
        gtx_t *gtx = branch->barrier.gtx;
        if (reply->replication_reply.code == TXC_OK)
            s_passed (self, gtx);
        else if (!s_may_roll_back (self, gtx))
            s_wait_again (self, branch);
        else {
            gtx_set_reason (gtx, reply->error);
            protocol_of (self, &gtx->gtrid)->give_up (self, gtx);
        }
    }
}

void replicated_tick (leadership_t *self)
{
    list_t stale;
    list_init (&stale);
    barriers_tick (self->barriers, &stale);

    /* The new lock can be on a promoted standby, which may lack the branch.  Only that server can tell. */
    for (gtx_branch_t *branch; (branch = s_take_branch (&stale)) != NULL;) {
        branch->ref.vote = VOTE_YES;
        branch->vote = VOTE_NONE;
        branch->has_committed = false;
        branch->retry = (retry_t){0};
        orders_send_due (self, branch->barrier.gtx);
    }
}
