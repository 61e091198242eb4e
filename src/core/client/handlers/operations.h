/* SPDX-License-Identifier: Apache-2.0 */
/*
 * operations.h - the application's calls that begin and end a transaction.  events.h describes each
 * operation.
 */
#ifndef CORE_CLIENT_HANDLERS_OPERATIONS_H
#define CORE_CLIENT_HANDLERS_OPERATIONS_H

#include "core/client/parts.h"

/* Returns the handle of the new transaction, or 0. */
uint64_t operations_begin (client_parts_t *self, const client_event_t *event);

void operations_reserve (client_parts_t *self, const client_event_t *event);
void operations_exec (client_parts_t *self, const client_event_t *event);

/* Handles OP_TX_ITEM. */
void operations_add_item (client_parts_t *self, const client_event_t *event);

void operations_commit (client_parts_t *self, const client_event_t *event);

void operations_replies (client_parts_t *self, const client_event_t *event);

void operations_stop_waiting (client_parts_t *self, const client_event_t *event);

void operations_rollback (client_parts_t *self, const client_event_t *event);

void operations_cancel (client_parts_t *self, const client_event_t *event);

void operations_set_rollback_only (client_parts_t *self, const client_event_t *event);

void operations_forget (client_parts_t *self, const client_event_t *event);

#endif
