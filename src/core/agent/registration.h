/* SPDX-License-Identifier: Apache-2.0 */
/*
 * registration.h - the agent's registration with the leader of the coordinator.
 *
 * The agent sends a heartbeat to every replica, and the leader welcomes it.
 * From then on the agent obeys this leader's epoch, and no lower one.
 *
 *   unregistered   No leader has answered yet, a higher epoch was seen, or the
 *                  leader is not of the configured cluster.  The agent obeys
 *                  nobody, and begins no branches.
 *   registered     The agent obeys the messages of one epoch.
 *
 * The epoch is kept only in memory.  An order of a former leader is still true,
 * because a decision never changes.  A log that was restored from an older copy
 * is noticed by the cursors and markers in the databases (database.h).
 */
#ifndef CORE_AGENT_REGISTRATION_H
#define CORE_AGENT_REGISTRATION_H

#include "core/agent/context.h"

typedef struct registration registration_t;

typedef enum welcome {
    WELCOME_IGNORED,    /* the leader refuses the agent, or the message is stale */
    WELCOME_AGAIN,      /* the same leader has answered another heartbeat */
    WELCOME_NEW_LEADER, /* a new leader has answered, or the same one after a long silence */
    WELCOME_NEW_CLUSTER /* the leader is of another cluster than the one before, or it is the first leader */
} welcome_t;

registration_t *registration_new (context_t *context);
void registration_destroy (registration_t **self_p);

/* Returns when the next heartbeat is due. */
uint64_t registration_next_ms (const registration_t *self);

/* Makes the next heartbeat due now, because its contents have changed. */
void registration_hurry (registration_t *self);

/* True if a leader has answered one of the last few heartbeats. */
bool registration_has_leader (const registration_t *self);

/* Sends a heartbeat.  entries: one for each resource manager, allocated in the update.  sessions: the numbers
 * of the sessions that have branches here, which this function reorders. */
void registration_hello (registration_t *self, rm_entry_t *entries, buffer_t *sessions);

/* from: the endpoint through which the message came, or NULL. */
welcome_t registration_welcome (registration_t *self, const msg_t *message, const char *from);
void registration_not_leader (registration_t *self, const msg_t *message);

/* True if the message comes from the leader that the agent obeys.  Otherwise it is dropped. */
bool registration_obeys (registration_t *self, const msg_t *message);

/* Call this at the end of each step.  It marks the messages for the leader if they need a relay. */
void registration_mark_messages (const registration_t *self);

/* See agent_leader, agent_coordinator_nth, agent_silent_ms and agent_refusal. */
const char *registration_leader (const registration_t *self);
const char *registration_coordinator_nth (const registration_t *self, uint32_t i);
uint64_t registration_silent_ms (const registration_t *self);
const char *registration_refusal (const registration_t *self);

#endif
