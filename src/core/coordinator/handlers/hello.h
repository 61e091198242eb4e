/* SPDX-License-Identifier: Apache-2.0 */
/*
 * hello.h - the leader's answer to an agent's hello, which is also its heartbeat.
 */
#ifndef CORE_COORDINATOR_HANDLERS_HELLO_H
#define CORE_COORDINATOR_HANDLERS_HELLO_H

#include "core/coordinator/leadership.h"

/* Greets all agents, because this replica now leads or the members of the group have changed. */
void hello_welcome_all (leadership_t *self);

/* Handles AGENT_HELLO.  This can destroy the leadership (context_campaign_above). */
void hello_receive (leadership_t *self, const msg_t *message);

#endif
