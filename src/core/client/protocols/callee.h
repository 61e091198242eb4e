/* SPDX-License-Identifier: Apache-2.0 */
/*
 * callee.h - sends the requests JOIN of a called service: one for its ticket, and one for each branch.
 *
 * handlers/join.h describes the whole call.
 */
#ifndef CORE_CLIENT_PROTOCOLS_CALLEE_H
#define CORE_CLIENT_PROTOCOLS_CALLEE_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* Returns the resource manager for which the callee needs the leader's answer; "" for the ticket itself.
 * NULL: the transaction needs no such answer. */
const char *callee_query (const client_tx_t *tx);

/* Sends JOIN if it is due.  Returns the next due time. */
uint64_t callee_send_due (client_parts_t *self, client_tx_t *tx);

#endif
