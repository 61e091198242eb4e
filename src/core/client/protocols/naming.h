/* SPDX-License-Identifier: Apache-2.0 */
/*
 * naming.h - tells the leader the name of a transaction that stays open.
 *
 * An agent learns the name from a statement, and the leader from the commit.  Neither gets one while the
 * transaction works on the program's own connections, or in called services.  Operators need it if that
 * takes long, so a NAME_NOTICE is sent then.  It is repeated, because only the leader's memory keeps it.
 */
#ifndef CORE_CLIENT_PROTOCOLS_NAMING_H
#define CORE_CLIENT_PROTOCOLS_NAMING_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* Gives a new transaction its label, which may be NULL. */
void naming_begin (const client_parts_t *self, client_tx_t *tx, const char *label);

/* Sends the notice if it is due.  Returns when the next one is, or NEVER_MS. */
uint64_t naming_send_due (client_parts_t *self, client_tx_t *tx);

#endif
