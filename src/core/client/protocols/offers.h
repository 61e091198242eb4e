/* SPDX-License-Identifier: Apache-2.0 */
/*
 * offers.h - tells a remote binding in advance how to begin and prepare a branch.
 *
 * Scripts do no I/O, so the steps of a branch in which nothing fails can be computed before any of them runs.
 * The binding runs those that it needs, and reports the replies later.  The real script then makes the same
 * steps again, reads these replies, and goes on as usual.
 *
 * The steps for PostgreSQL depend on facts about the session, and a pool chooses the session only later.  So
 * an offer is for a kind: a digest of these facts, under which the session cache keeps them.
 */
#ifndef CORE_CLIENT_PROTOCOLS_OFFERS_H
#define CORE_CLIENT_PROTOCOLS_OFFERS_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* Handles OP_KIND. */
void offers_tell_kind (client_parts_t *self, const client_event_t *event);

/* These two handle OP_OFFER and OP_OFFER_END.  They return the transaction, or NULL if there is none. */
client_tx_t *offers_begin (client_parts_t *self, const client_event_t *event);
client_tx_t *offers_end (client_parts_t *self, const client_event_t *event);

/* Gives up the offers of which the caller has told nothing.  The transaction can then only roll back. */
void offers_abandon (client_parts_t *self, client_tx_t *tx);

#endif
