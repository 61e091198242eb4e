/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/protocols/two_phase.h"

#include "core/coordinator/context.h"
#include "core/coordinator/protocols/orders.h"
#include "core/coordinator/protocols/phase2.h"
#include "core/coordinator/protocols/replies.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/sessions.h"

/* Rolls the transaction back without waiting for the Abort record, which only serves to answer later
 * queries. */
static void s_refused (leadership_t *self, gtx_t *gtx)
{
    const state_session_t *session = state_session (self->state, gtx->gtrid.session);
    rec_t *record = context_record (self->context, REC_ABORT);
    record->gtrid = gtx->gtrid;
    record->abort.multi_branch = gtx->multi_branch;
    context_propose (self->context, record, false);
    phase2_rolled_back (self, gtx);
    if (session)
        sessions_resume_close (self->sessions, session);
}

static void s_agreed (leadership_t *self, gtx_t *gtx)
{
    if (!gtx_is_read_only (gtx) || gtx->gtrid.recorded || gtx->items) {
        if (!gtx_table_hold_for_snapshot (self->table, gtx))
            phase2_propose_commit (self, gtx);
        return;
    }

    replies_answer_waiting (self, gtx, TXC_OK);
    gtx_move (gtx, GTX_TOLD);
    orders_send_due (self, gtx);
}

const protocol_t protocol_2pc = {
    .votes_travel = true,
    .may_be_unknown = true,
    .takes_last = true,
    .agreed = s_agreed,
    .refused = s_refused,
    .give_up = phase2_propose_abort,
};
