/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sharing.h - tells the leader what other processes need to learn an outcome that gets no record.
 *
 * Each notice is sent once, and nobody waits for it.  Without it, those processes may only hear "unknown".
 */
#ifndef CORE_CLIENT_PROTOCOLS_SHARING_H
#define CORE_CLIENT_PROTOCOLS_SHARING_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* Handles OP_SHARE_OUTCOME. */
void sharing_begin (client_parts_t *self, const client_event_t *event);

/* Returns the only branch that can commit in one phase, or NULL if that is not known or not needed. */
const client_branch_t *sharing_deciding_branch (const client_tx_t *tx);

/* Names the deciding branch to the leader, once it is known. */
void sharing_advance (client_parts_t *self, client_tx_t *tx);

/* Tells the leader how the transaction has ended, unless the leader has decided that. */
void sharing_end (client_parts_t *self, const client_tx_t *tx);

#endif
