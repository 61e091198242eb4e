/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/replicated.h"

#include "core/coordinator/handlers/votes.h"
#include "core/coordinator/protocols/last.h"
#include "core/coordinator/tables/barriers.h"

/* Takes the first wait off the list, and returns its branch; NULL if the list is empty.  A transaction that
 * moves on takes its other waits off the list. */
static gtx_branch_t *s_take_branch (list_t *waits)
{
    list_t *link = list_take_first (waits);
    return link ? CONTAINER (link, gtx_branch_t, barrier.link) : NULL;
}

void replicated_reply (leadership_t *self, const msg_t *reply)
{
    list_t answered;
    list_init (&answered);
    barriers_reply (self->barriers, reply, &answered);

    for (gtx_branch_t *branch; (branch = s_take_branch (&answered)) != NULL;) {
        gtx_t *gtx = branch->barrier.gtx;
        if (gtx->state == GTX_LAST_ASKED)
            last_replicated (self, gtx);
        else
            votes_go_on (self, gtx);
    }
}

void replicated_tick (leadership_t *self)
{
    list_t stale;
    list_init (&stale);
    barriers_tick (self->barriers, &stale);

    for (gtx_branch_t *branch; (branch = s_take_branch (&stale)) != NULL;)
        votes_void (self, branch->barrier.gtx, branch);
}
