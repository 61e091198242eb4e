/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/protocols/replies.h"

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/context.h"

msg_t *replies_answer (leadership_t *self, uint64_t route, const gtrid_t *gtrid, int code,
                       const errinfo_t *error)
{
    msg_t *reply = context_answer (self->context, route, gtrid, code, error);
    if (reply)
        reply->outcome.hurry = snapshots_hurries (self->snapshots, self->context->now_ms);
    return reply;
}

static void s_add_times (const leadership_t *self, const gtx_t *gtx, msg_t *answer)
{
    const gtx_times_t *times = &gtx->times;
    answer->outcome.has_times = times->is_known;
    answer->outcome.prepare_ms = times->prepare_ms;
    answer->outcome.last_voter = times->last_voter;
    answer->outcome.commit_ms =
        times->decided_ms ? (uint32_t) (self->context->now_ms - times->decided_ms) : 0;
}

/* True if this answer is final in the transaction's state. */
static bool s_is_true (const gtx_t *gtx, int code)
{
    switch (code) {
    case TXC_OK:
        return gtx->state != GTX_ABORTING && (gtx_is_committed (gtx) || gtx_is_agreed (gtx));
    case TXC_ROLLED_BACK:
        return gtx->state == GTX_ABORTING;
    case TXC_UNKNOWN:
    case TXC_FORGOTTEN:
        return !gtx_is_committed (gtx);
    default:
        return code == TXC_MIXED || code == TXC_HAZARD;
    }
}

void replies_answer_waiting (leadership_t *self, gtx_t *gtx, int code)
{
    INVARIANT (gtx->answer == TXC_PENDING && s_is_true (gtx, code));
    gtx->answer = code;

    msg_t *answer = replies_answer (self, gtx->route, &gtx->gtrid, code, code == TXC_OK ? NULL : gtx->error);
    if (answer)
        s_add_times (self, gtx, answer);
    for (uint32_t i = 0; answer && i < gtx->n_branches; i++)
        if (gtx->branches[i].presumed)
            answer->outcome.presumed_set |= token_bit (gtx->branches[i].ref.token);
    gtx->route = 0;
}

void replies_tell_decision (leadership_t *self, const gtx_t *gtx)
{
    if (!gtx->route || !gtx_is_decided (gtx))
        return;

    int code = gtx->state == GTX_ABORTING ? TXC_ROLLED_BACK : TXC_OK;
    msg_t *message = replies_answer (self, gtx->route, &gtx->gtrid, code, NULL);
    message->type = MSG_DECISION;
    s_add_times (self, gtx, message);
}

void replies_tell_branch_ended (leadership_t *self, const gtx_t *gtx, const gtx_branch_t *branch)
{
    if (!gtx->route || gtx->state != GTX_COMMITTING || branch->ref.with_library)
        return;
    if (!branch->done || branch->heur != HEUR_NONE)
        return;

    msg_t *message = update_message (self->context->update, MSG_BRANCH_ENDED, gtx->route);
    message->gtrid = gtx->gtrid;
    message->epoch = self->context->epoch;
    message->token = branch->ref.token;
    copy_text (message->rm, sizeof message->rm, branch->ref.rm);
    message->branch_ended.code = TXC_OK;
}

int replies_result (const leadership_t *self, const gtx_t *gtx, bool commit)
{
    decision_t decision;
    if (state_recall (self->state, &gtx->gtrid, &decision) && decision.commit == commit)
        return decision.code;

    /* The log's state has no outcome, so the branches' own reports count. */
    heur_t as_decided = commit ? HEUR_COMMITTED : HEUR_ROLLED_BACK;
    int code = commit ? TXC_OK : TXC_ROLLED_BACK;
    for (uint32_t i = 0; i < gtx->n_branches; i++) {
        heur_t heur = gtx->branches[i].heur;
        if (heur == HEUR_HAZARD)
            return TXC_HAZARD;
        if (heur != HEUR_NONE && heur != as_decided)
            code = TXC_MIXED;
    }
    return code;
}
