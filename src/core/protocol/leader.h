/* SPDX-License-Identifier: Apache-2.0 */
/*
 * leader.h - finds the leading replica of the coordinator, for a client or an
 * agent.
 *
 * At first, only the configured endpoints are known.  Any replica that answers names the members of the
 * group. Configured endpoints that belong to no member are tried last.  They are never forgotten, because the
 * members may have moved in the meantime.
 *
 * If the leader is silent, the process turns to another replica, and asks it to relay its messages
 * (core/coordinator/relay.h).  Meanwhile it sends probes to the leader, and returns there at the first
 * answer.
 */
#ifndef CORE_PROTOCOL_LEADER_H
#define CORE_PROTOCOL_LEADER_H

#include "core/protocol/update.h"

#include "core/protocol/message.h"

typedef struct leader {
    uint32_t n, n_members; /* of the candidates */
    uint32_t current;      /* the index of the candidate that is being asked */
    bool asks_for_relay;   /* the current candidate was chosen because the leader was silent */
    member_t
        candidates[2 * REPLICAS_MAX]; /* first the members, then the other configured endpoints, with id 0 */
    uint32_t n_configured;
    char configured[REPLICAS_MAX][ENDPOINT_MAX + 1];
} leader_t;

/* Without endpoints, the caller knows where the only replica is. */
void leader_init (leader_t *self, const char endpoints[][ENDPOINT_MAX + 1], uint32_t n);

/* Returns the endpoint for messages with ROUTE_LEADER, or NULL: the caller knows it. */
const char *leader_endpoint (const leader_t *self);

/* Returns the i-th known endpoint, or NULL after the last one.  The members come first. */
const char *leader_nth (const leader_t *self, uint32_t i);

/* Takes the members that a replica named.  The replica that is being asked does not change. */
void leader_learn (leader_t *self, const member_t *members, uint32_t n);

/* True if these members are probably from before the known ones.  A replica that knows no leader may have
 * been removed, and then names former members.  Each new member gets a higher id than all before it. */
bool leader_knows_newer (const leader_t *self, const member_t *members, uint32_t n);

/* Records that the replica with this id leads.  Returns true if another replica was being asked until now. */
bool leader_switch_to (leader_t *self, uint32_t id);

/* Records the endpoint at which a group of one has answered.  Such a replica does not name its own
 * endpoint. */
void leader_is_at (leader_t *self, const char *endpoint);

/* Moves on to the next candidate, because the current one is silent.  That one is asked to relay. */
void leader_next (leader_t *self);

/* Chooses this member as the relay. */
void leader_relay_through (leader_t *self, uint32_t id);

/* Returns the endpoint of the member with this id, or NULL. */
const char *leader_endpoint_of (const leader_t *self, uint32_t id);

/* Adds the wish for a relay, if there is one, to the update's messages for the leader. */
void leader_mark_messages (const leader_t *self, update_t *update);

#endif
