/* SPDX-License-Identifier: Apache-2.0 */
/*
 * report.h - what a caller of COMMIT, DETACH or ROLLBACK is told.
 *
 * commit.c finds the outcome, which stays in the transaction.  The answer also depends on what the caller has
 * asked for, and on what it was told before.
 */
#ifndef CORE_CLIENT_PROTOCOLS_REPORT_H
#define CORE_CLIENT_PROTOCOLS_REPORT_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* Completes an operation with the outcome of a transaction that is over. */
void report_end (client_parts_t *self, const client_tx_t *tx, uint64_t operation, client_request_t request);

/* True if the decision to commit is known, and is enough for the caller whose wait has ended. */
bool report_settles (const client_tx_t *tx);

/* Completes the waiting operation, whose time is up before the transaction is over.  why can be NULL. */
void report_unfinished (client_parts_t *self, client_tx_t *tx, const errinfo_t *why);

/* Completes the waiting commit, whose time is up while the caller's own connection to rm is silent. */
void report_silent_connection (client_parts_t *self, client_tx_t *tx, const char *rm);

/* See client_report.  tx may be NULL. */
client_report_t report_facts (const client_tx_t *tx);

#endif
