/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/callee.h"

#include "base/mem.h"
#include "core/client/context.h"

const char *callee_query (const client_tx_t *tx)
{
    if (tx->state == CLIENT_TX_JOINING)
        return "";
    for (uint32_t i = 0; tx->joined && i < tx->n_branches; i++)
        if (tx->branches[i].enlisted.state == ENLISTED_WAITING && !tx->branches[i].ref.token)
            return tx->branches[i].ref.rm;
    return NULL;
}

uint64_t callee_send_due (client_parts_t *self, client_tx_t *tx)
{
    const char *rm = callee_query (tx);
    if (!rm)
        return NEVER_MS;

    if (tx->retry.due_ms > self->context->now_ms)
        return tx->retry.due_ms;

    if (tx->retry.tries > 0)
        context_suspect_leader (self->context);
    tx->retry.due_ms = self->context->now_ms + context_leader_backoff (self->context, tx->retry.tries++);

    msg_t *message = update_message (self->context->update, MSG_JOIN, ROUTE_LEADER);
    message->gtrid = tx->gtrid;
    copy_text (message->rm, sizeof message->rm, rm);
    message->join = (msg_join_t){.part = tx->part, .seal = tx->joined->seal};
    return tx->retry.due_ms;
}
