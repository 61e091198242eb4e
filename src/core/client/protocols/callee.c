/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/callee.h"

#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/context.h"
#include "core/client/tables/sessions.h"

enum {
    SLOW_MS = 200,   /* a caller may have given up a call that has taken so long */
    REASON_MS = 1000 /* a rollback waits this long for the reason of a lost connection */
};

const char *callee_query (const client_tx_t *tx)
{
    if (tx->state == CLIENT_TX_JOINING)
        return "";
    if (client_tx_is_over (tx))
        return NULL;
    if (tx->question == QUESTION_IS_OPEN || tx->question == QUESTION_WHY_ENDED)
        return "";

    for (uint32_t i = 0; tx->joined && i < tx->n_branches; i++)
        if (tx->branches[i].enlisted.state == ENLISTED_WAITING && !tx->branches[i].ref.token)
            return tx->branches[i].ref.rm;
    return NULL;
}

static void s_ask (client_tx_t *tx, client_question_t question)
{
    tx->question = (uint8_t) question;
    tx->question_retry = (retry_t){0};
}

/* A prepared branch that its caller has given up keeps its locks for seconds.  The calls that queue behind it
 * would be given up in turn, and a busy row would never recover. */
void callee_doubt_if_slow (client_parts_t *self, client_tx_t *tx)
{
    ASSERT (tx->joined && tx->state == CLIENT_TX_PREPARING);
    if (self->context->now_ms >= tx->joined_ms + SLOW_MS && client_tx_has_enlisted (tx, ENLISTED_OPEN))
        s_ask (tx, QUESTION_IS_OPEN);
}

/* Returns a branch of this process whose connection was lost before its vote, or NULL. */
static const client_branch_t *s_lost_branch (const client_tx_t *tx)
{
    for (uint32_t i = 0; i < tx->n_branches; i++) {
        const client_branch_t *branch = &tx->branches[i];
        bool is_lost =
            branch->enlisted.state == ENLISTED_DISCONNECTED || branch->enlisted.state == ENLISTED_IN_DOUBT;
        if (is_lost && branch->ref.vote == VOTE_NONE)
            return branch;
    }
    return NULL;
}

void callee_review_loss (client_parts_t *self, client_tx_t *tx)
{
    uint64_t now_ms = self->context->now_ms;
    if (tx->question == QUESTION_WHY_ENDED && now_ms >= tx->question_ms)
        tx->question = QUESTION_SETTLED;

    bool may_have_siblings =
        tx->joined || (tx->exported && client_sessions_find (self->sessions, tx->gtrid.session));
    if (tx->question != QUESTION_NONE || tx->state != CLIENT_TX_ROLLING_BACK || !may_have_siblings ||
        !s_lost_branch (tx))
        return;

    s_ask (tx, QUESTION_WHY_ENDED);
    tx->question_ms = now_ms + REASON_MS;
}

void callee_take_answer (client_tx_t *tx, const msg_t *reply)
{
    ASSERT (reply->type == MSG_JOIN_REPLY);
    if (tx->question == QUESTION_IS_OPEN) {
        tx->question = QUESTION_NONE;
        if (reply->join_reply.code != TXC_OK)
            client_tx_set_reason (tx, reply->join_reply.code, reply->error, NULL);
        return;
    }

    /* A late answer to an earlier request has no token. */
    const client_branch_t *branch = s_lost_branch (tx);
    if (reply->token != branch->ref.token)
        return;

    /* The driver has only seen a lost connection, which would invite another try.  So this reason replaces
     * it. */
    tx->question = QUESTION_SETTLED;
    if (reply->join_reply.waited_for_sibling && tx->callee_outcome == TXC_OK) {
        error_set (&tx->error, TXC_ECALL, "%s", WAITED_FOR_SIBLING);
        memcpy (tx->error.rm, branch->ref.rm, sizeof tx->error.rm);
    }
}

static void s_send_join (client_parts_t *self, const client_tx_t *tx, const char *rm)
{
    const session_t *session = client_sessions_find (self->sessions, tx->gtrid.session);
    if (!tx->joined && !session)
        return;

    msg_t *message = update_message (self->context->update, MSG_JOIN, ROUTE_LEADER);
    message->gtrid = tx->gtrid;
    copy_text (message->rm, sizeof message->rm, rm);
    message->join = (msg_join_t){.part = tx->part,
                                 .seal = tx->joined ? tx->joined->seal : session_seal (session, &tx->gtrid),
                                 .may_have_siblings = true};
    if (tx->question == QUESTION_WHY_ENDED)
        message->token = s_lost_branch (tx)->ref.token;
}

uint64_t callee_send_due (client_parts_t *self, client_tx_t *tx)
{
    const char *rm = callee_query (tx);
    if (!rm)
        return NEVER_MS;

    /* A root's ROLLBACK is repeated at the same time, so a question has a timer of its own. */
    retry_t *retry = tx->question == QUESTION_NONE ? &tx->retry : &tx->question_retry;
    if (retry->due_ms <= self->context->now_ms) {
        uint32_t tries = context_try_leader (self->context, retry);
        retry->due_ms = self->context->now_ms + context_leader_backoff (self->context, tries);
        s_send_join (self, tx, rm);
    }
    return tx->question == QUESTION_WHY_ENDED ? earlier_ms (retry->due_ms, tx->question_ms) : retry->due_ms;
}
