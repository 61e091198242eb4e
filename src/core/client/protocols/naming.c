/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/protocols/naming.h"

#include <string.h>

#include "base/mem.h"
#include "core/client/context.h"
#include "core/client/protocols/enlisted.h"

enum { FIRST_MS = 1000, REPEAT_MS = 4000 };

void naming_begin (const client_parts_t *self, client_tx_t *tx, const char *label)
{
    copy_text (tx->label, sizeof tx->label, label);
    tx->name_due_ms = self->context->now_ms + FIRST_MS;
}

uint64_t naming_send_due (client_parts_t *self, client_tx_t *tx)
{
    if (!tx->label[0] || tx->state != CLIENT_TX_ACTIVE || tx->joined ||
        !(enlisted_holds (tx) || tx->exported))
        return NEVER_MS;

    if (tx->name_due_ms <= self->context->now_ms) {
        msg_t *notice = update_message (self->context->update, MSG_NAME_NOTICE, ROUTE_LEADER);
        notice->gtrid = tx->gtrid;
        memcpy (notice->name_notice.label, tx->label, sizeof notice->name_notice.label);
        tx->name_due_ms = self->context->now_ms + REPEAT_MS;
    }
    return tx->name_due_ms;
}
