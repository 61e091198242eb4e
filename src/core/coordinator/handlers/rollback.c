/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/rollback.h"

#include "base/check.h"
#include "core/coordinator/handlers/callees.h"
#include "core/coordinator/protocols/presumed_abort.h"
#include "core/coordinator/protocols/phase2.h"
#include "core/coordinator/protocols/protocol.h"
#include "core/coordinator/protocols/replies.h"
#include "core/coordinator/tables/gtx_table.h"

static bool s_has_prepared (const msg_t *message)
{
    for (uint32_t i = 0; i < message->rollback.n_branches; i++)
        if (message->rollback.branches[i].vote == VOTE_YES)
            return true;
    return false;
}

/* Asks the branches that were prepared how they have ended, although the rollback is final already: somebody
 * may have committed one by hand.  False: there is no such branch. */
static bool s_roll_back_again (leadership_t *self, const msg_t *message)
{
    if (!s_has_prepared (message))
        return false;

    gtx_t *gtx = phase2_begin_again (self, message, message->rollback.branches, message->rollback.n_branches);
    if (gtx)
        phase2_rolled_back (self, gtx);
    return state_session (self->state, message->gtrid.session) != NULL;
}

/* A prepare can be answered after the first ROLLBACK was sent.  The answer to the application must then wait
 * for that branch, too, because somebody may have committed it by hand. */
static void s_note_prepared (leadership_t *self, const msg_t *message)
{
    gtx_t *gtx = gtx_table_find (self->table, &message->gtrid);
    if (!gtx || (gtx->state != GTX_ABORT_LOGGING && gtx->state != GTX_ABORTING) || gtx->answer != TXC_PENDING)
        return;

    for (uint32_t i = 0; i < message->rollback.n_branches; i++) {
        const branch_ref_t *ref = &message->rollback.branches[i];
        int index = gtx_find (gtx, ref->rm, ref->token);
        if (index >= 0 && ref->vote == VOTE_YES)
            /* This is no vote that counts.  It only makes the rollback wait for the report of the prepared
             * branch. */
            gtx->branches[index].ref.vote = VOTE_YES;
    }
}

static void s_abort (leadership_t *self, const msg_t *message)
{
    const state_session_t *session = state_session (self->state, message->gtrid.session);
    if (!gtx_table_has_room_for (self->table, session->number) || state_is_beyond (session, message->gtrid.n))
        replies_answer (self, message->route, &message->gtrid, TXC_EOVERLOAD, NULL);
    else
        phase2_begin_abort (self, session, &message->gtrid, message->rollback.n_branches,
                            message->rollback.branches, message->route);
}

/* The log may have had the report that somebody has committed a prepared branch by hand.  Its marker was then
 * swept, so no database can tell any more. */
static void s_answer_forgotten (leadership_t *self, const msg_t *message)
{
    errinfo_t error;
    error_set (&error, TXC_UNKNOWN,
               "txcoord has not committed the transaction, but no longer knows whether somebody has "
               "committed a prepared branch by hand: see txctl damage");
    if (s_has_prepared (message))
        replies_answer (self, message->route, &message->gtrid, TXC_UNKNOWN, &error);
    else
        replies_answer (self, message->route, &message->gtrid, TXC_ROLLED_BACK, NULL);
}

/* A library sends ROLLBACK only if it has never asked for the commit.  So no branch has become a participant,
 * and no forgotten or lost record can be a Commit. */
static void s_answer_missing (leadership_t *self, const msg_t *message)
{
    switch (presumed_abort_meaning (self, &message->gtrid, (evidence_t){.has_no_participants = true})) {
    case ABSENCE_FOREIGN:
        replies_answer (self, message->route, &message->gtrid, TXC_EFOREIGN, NULL);
        break;
    case ABSENCE_OPEN:
        s_abort (self, message);
        break;
    case ABSENCE_FORGOTTEN:
    case ABSENCE_LOST:
        s_answer_forgotten (self, message);
        break;
    case ABSENCE_UNCHECKED:
    case ABSENCE_ABORTED:
        if (!s_roll_back_again (self, message))
            replies_answer (self, message->route, &message->gtrid, TXC_ROLLED_BACK, NULL);
        break;
    case ABSENCE_PARTICIPANTS_DECIDE:
    case ABSENCE_UNREPORTED:
        NEVER();
    }
}

static void s_roll_back (leadership_t *self, const msg_t *message)
{
    gtx_t *gtx = gtx_table_find (self->table, &message->gtrid);
    decision_t decision;
    if (gtx) {
        if (gtx->answer != TXC_PENDING)
            replies_answer (self, message->route, &gtx->gtrid, gtx->answer, gtx->error);
        else
            gtx->route = message->route;

        phase2_take_enlisted (gtx, message->rollback.branches, message->rollback.n_branches);
        if (gtx_is_with_library (gtx))
            replies_tell_decision (self, gtx);
        if (gtx->state == GTX_PREPARING)
            protocol_of (self, &gtx->gtrid)->give_up (self, gtx);
        else if (gtx->state == GTX_ABORTING)
            phase2_go_on (self, gtx);
        return;
    }

    bool decided = state_recall (self->state, &message->gtrid, &decision);
    if (decided && !decision.commit && s_roll_back_again (self, message))
        return;
    if (decided)
        replies_answer (self, message->route, &message->gtrid, decision.code, NULL);
    else
        s_answer_missing (self, message);
}

void rollback_request (leadership_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_ROLLBACK);
    vouched_t vouched;
    callees_check (self, message, &vouched);
    msg_t checked = *message;
    checked.rollback.branches = vouched.branches;
    checked.rollback.n_branches = vouched.n;

    /* A branch that cannot be included yet is left out.  The other branches end now, but the client
     * gets no answer, so that it repeats its request. */
    s_note_prepared (self, &checked);
    if (!phase2_admit_request (self, &message->gtrid, vouched.branches, vouched.n) ||
        vouched.code == TXC_ENOTREADY)
        checked.route = 0;
    s_roll_back (self, &checked);
}
