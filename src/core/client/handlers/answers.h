/* SPDX-License-Identifier: Apache-2.0 */
/*
 * answers.h - the answers of the leader and of the agents to a commit or a rollback.
 */
#ifndef CORE_CLIENT_HANDLERS_ANSWERS_H
#define CORE_CLIENT_HANDLERS_ANSWERS_H

#include "core/client/parts.h"

/* Takes DECISION: the transaction is decided, but its branches may take long to end.  The session's
 * low-water mark can pass the transaction now. */
void answers_decision (client_parts_t *self, const msg_t *message);

/* Takes OUTCOME. */
void answers_outcome (client_parts_t *self, const msg_t *message);

/* Takes SESSION_ALIVE of an open session.  Ends the one-phase commits whose agent has found no marker, and
 * that wait for this answer (client_tx_t.probe). */
void answers_probed (client_parts_t *self, const msg_t *message);

/* Takes BRANCH_ENDED. */
void answers_branch_ended (client_parts_t *self, const msg_t *message);

#endif
