/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queues.h - ends the statements that wait for their agents.  exec.c sends them.
 *
 * An answer is only noted in the transaction, so the caller must advance that.
 */
#ifndef CORE_CLIENT_PROTOCOLS_QUEUES_H
#define CORE_CLIENT_PROTOCOLS_QUEUES_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* Notes the answer to the branch's statement, and frees the statement. */
void queues_answer (client_tx_t *tx, client_branch_t *branch, int code, const errinfo_t *error, blob_t *body);

/* Ends all statements, and an ENLIST that waits, with this error. */
void queues_fail (client_parts_t *self, client_tx_t *tx, int code, const errinfo_t *error);

#endif
