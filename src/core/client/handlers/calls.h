/* SPDX-License-Identifier: Apache-2.0 */
/*
 * calls.h - the caller's side of a call between services.  join.h describes the protocol.
 *
 * The rules of calls over HTTP are here for all languages:
 *
 *   - A call succeeds only if both its status (tables/http_status.h) and its receipt say so.
 *   - A call that has ended otherwise is dropped at once if it is optional, or later by a request that
 * repeats it.
 *   - A status of success without a receipt makes the outcome a hazard, because the service may have
 * committed alone.
 */
#ifndef CORE_CLIENT_HANDLERS_CALLS_H
#define CORE_CLIENT_HANDLERS_CALLS_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* These handle OP_EXPORT, OP_REATTACH, OP_DROP, OP_RESPONSE and OP_SAVEPOINT. */
void calls_export (client_parts_t *self, const client_event_t *event);
void calls_reattach (client_parts_t *self, const client_event_t *event);
void calls_drop (client_parts_t *self, const client_event_t *event);
void calls_take_response (client_parts_t *self, const client_event_t *event);
void calls_check_savepoint (client_parts_t *self, const client_event_t *event);

/* Fails the operation.  The work of a call is missing then, so tx can only be rolled back.  tx can be NULL.
 */
void calls_refuse (client_parts_t *self, client_tx_t *tx, const client_event_t *event,
                   const errinfo_t *error);

/* Completes the operation with a ticket or a receipt.  text NULL: there was no memory for it. */
void calls_give_text (client_parts_t *self, client_tx_t *tx, const client_event_t *event, blob_t *text);

#endif
