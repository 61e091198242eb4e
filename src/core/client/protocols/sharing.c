/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/sharing.h"

#include <string.h>

#include "core/client/context.h"
#include "core/client/tables/tx_table.h"

void sharing_begin (client_parts_t *self, const client_event_t *event)
{
    client_tx_t *tx = tx_table_by_handle (self->table, event->tx);
    bool is_active = tx && tx->state == CLIENT_TX_ACTIVE;
    if (is_active)
        tx->shares_outcome = !tx->gtrid.recorded && !tx->joined;
    context_complete (self->context, event->operation, is_active ? TXC_OK : TXC_EPROTO, NULL);
}

/* A branch at an agent commits in one phase only if it is the only one.  An enlisted writer can also do so
 * beside enlisted readers, so it is known only when its commit begins. */
const client_branch_t *sharing_deciding_branch (const client_tx_t *tx)
{
    if (!tx->shares_outcome || tx->snapshot)
        return NULL;
    if (tx->state == CLIENT_TX_ONE_PHASE)
        return client_tx_writer (tx);

    for (uint32_t i = 0; tx->state == CLIENT_TX_ACTIVE && i < tx->n_branches; i++)
        if (tx->branches[i].enlisted.state == ENLISTED_NONE && tx->branches[i].ref.count > 0)
            return &tx->branches[i];
    return NULL;
}

static msg_t *s_notice (client_parts_t *self, const client_tx_t *tx, int code)
{
    msg_t *notice = update_message (self->context->update, MSG_OUTCOME_NOTICE, ROUTE_LEADER);
    notice->gtrid = tx->gtrid;
    notice->outcome_notice.code = code;
    return notice;
}

void sharing_advance (client_parts_t *self, client_tx_t *tx)
{
    const client_branch_t *branch = tx->has_shared_branch ? NULL : sharing_deciding_branch (tx);
    if (!branch)
        return;

    tx->has_shared_branch = true;
    msg_t *notice = s_notice (self, tx, TXC_PENDING);
    notice->token = branch->ref.token;
    memcpy (notice->rm, branch->ref.rm, sizeof notice->rm);
}

void sharing_end (client_parts_t *self, const client_tx_t *tx)
{
    /* An Abort in the log need not prove a rollback to others, because it bars no commit in one phase. */
    bool is_news = tx->code == TXC_ROLLED_BACK || (tx->code == TXC_OK && tx->decision == TXC_PENDING);
    if (tx->shares_outcome && !tx->snapshot && is_news)
        s_notice (self, tx, tx->code)->may_wait = true;
}
