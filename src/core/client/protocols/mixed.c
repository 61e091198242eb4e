/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/mixed.h"

#include <string.h>

#include "base/check.h"
#include "core/client/protocols/enlisted.h"

static bool s_is_torn (int code)
{
    return code == TXC_MIXED || code == TXC_HAZARD;
}

bool client_tear_is_unreported (const client_tx_t *tx)
{
    return s_is_torn (tx->code) && !s_is_torn (tx->outcome);
}

void client_tear_take_callees (client_tx_t *tx)
{
    if (tx->callee_tear == TXC_OK)
        return;
    if (!s_is_torn (tx->code))
        tx->outcome = tx->callee_tear;
    if (tx->code != TXC_MIXED)
        tx->code = tx->callee_tear;
}

uint64_t client_tear_send_due (client_parts_t *self, client_tx_t *tx)
{
    ASSERT (client_tear_is_unreported (tx));
    if (tx->retry.due_ms > self->context->now_ms)
        return tx->retry.due_ms;
    if (tx->retry.tries > 0)
        context_doubt_leader (self->context);
    tx->retry.due_ms = self->context->now_ms + context_backoff (self->context, tx->retry.tries++);

    const client_branch_t *branch = enlisted_torn_branch (tx);
    errinfo_t *why = update_alloc (self->context->update, sizeof *why);
    *why = tx->error;
    msg_t *message = update_message (self->context->update, MSG_TEAR, ROUTE_LEADER);
    message->gtrid = tx->gtrid;
    message->token = branch->ref.token;
    memcpy (message->rm, branch->ref.rm, sizeof message->rm);
    message->error = why;
    message->tear.is_hazard = tx->code == TXC_HAZARD;
    message->tear.voucher = branch->ref.voucher;
    return tx->retry.due_ms;
}

void client_tear_answered (client_tx_t *tx, int code)
{
    ASSERT (client_tear_is_unreported (tx));
    /* A log that lacks the session can never accept the report. */
    if (s_is_torn (code) || code == TXC_EFOREIGN)
        tx->outcome = tx->code;
}
