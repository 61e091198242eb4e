/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mixed.h - reports a mixed outcome or a hazard that only the library knows.
 *
 * An application's own COMMIT leaves no marker, so no agent can find such a mixed outcome.  The library can
 * also notice it long after the leader has finished the transaction.  Therefore the library repeats
 * MIXED_REPORT until a leader answers that the log has the damage.  The transaction stays in the table until
 * then.
 *
 * The caller waits for this answer for a few seconds, because its process may end right after the call.
 */
#ifndef CORE_CLIENT_PROTOCOLS_MIXED_H
#define CORE_CLIENT_PROTOCOLS_MIXED_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* True if the answer to the application is "mixed" or "hazard", and the leader's latest answer is not. */
bool mixed_is_unreported (const client_tx_t *tx);

/* Sends the report of an unreported mixed outcome if that is due.  Returns the next due time. */
uint64_t mixed_send_due (client_parts_t *self, client_tx_t *tx);

/* Takes the code of an OUTCOME for a transaction with an unreported mixed outcome. */
void mixed_answered (client_tx_t *tx, int code);

/* Adds the mixed outcome of a receipt to the code of an ended transaction.  That callee reports its mixed
 * outcome itself. */
void mixed_take_from_callees (client_tx_t *tx);

/* Returns TXC_MIXED or TXC_HAZARD if an agent's error says that a write stays despite a rollback, or may
 * stay. Otherwise returns TXC_OK. */
int mixed_of_lasting_write (const errinfo_t *error);

/* Corrects the answer "rolled back" if its reason is such a write. */
void mixed_take_lasting_write (client_tx_t *tx);

#endif
