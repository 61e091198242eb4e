/* SPDX-License-Identifier: Apache-2.0 */
/*
 * queues.h - ends the statements that wait in the queues of branches.  exec.c sends them.
 */
#ifndef CORE_CLIENT_PROTOCOLS_QUEUES_H
#define CORE_CLIENT_PROTOCOLS_QUEUES_H

#include "core/client/parts.h"
#include "core/client/tables/transaction.h"

/* Completes the first statement of the queue with this answer, and frees the statement. */
void queues_answer_first (client_parts_t *self, client_branch_t *branch, int code, const errinfo_t *error,
                          blob_t *body);

/* Completes all statements, and an ENLIST that waits, with this error. */
void queues_fail (client_parts_t *self, client_tx_t *tx, int code, const errinfo_t *error);

#endif
