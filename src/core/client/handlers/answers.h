/*
 * answers.h - the answers of the leader and of the agents to a commit or a rollback.
 */
#ifndef CORE_CLIENT_HANDLERS_ANSWERS_H
#define CORE_CLIENT_HANDLERS_ANSWERS_H

#include "core/client/parts.h"

/* The transaction is decided, but its branches may take long to end.  The session's mark can pass it now. */
void answers_decision (client_parts_t *self, const msg_t *message);

/* Takes OUTCOME. */
void answers_outcome (client_parts_t *self, const msg_t *message);

/* The leader has answered a keepalive with a probe, and the session is open. */
void answers_probed (client_parts_t *self, const msg_t *message);

/* Takes BRANCH_ENDED. */
void answers_branch_ended (client_parts_t *self, const msg_t *message);

#endif
