/* SPDX-License-Identifier: Apache-2.0 */
/*
 * settle.h - ends the transactions whose owner is gone, and finds out how they have ended.
 *
 * doc/internals/recovery.md has the rules.
 */
#ifndef CORE_COORDINATOR_HANDLERS_SETTLE_H
#define CORE_COORDINATOR_HANDLERS_SETTLE_H

#include "core/coordinator/leadership.h"

/* Handles EVENT_CONNECTIONS. */
void settle_disconnected (leadership_t *self, connection_closed_fn *is_closed, void *net);

/* Begins the rollback that an OUTCOME_QUERY asks for, if it does, and if its sender may. */
void settle_request (leadership_t *self, const msg_t *query);

/* Returns the answer to an OUTCOME_QUERY.  code: what the log and the running transactions say.
 * TXC_ENOTREADY: an agent is being asked.  "Pending" would be false then, because an earlier leader may have
 * told the outcome. */
int settle_answer (leadership_t *self, const msg_t *query, int code);

/* Handles OUTCOME_NOTICE. */
void settle_notice (leadership_t *self, const msg_t *notice);

/* Handles FENCED. */
void settle_fenced (leadership_t *self, const msg_t *answer);

#endif
