/* SPDX-License-Identifier: Apache-2.0 */
/*
 * leader.h - finds the leading replica of the coordinator, for a client or an
 * agent.
 *
 * At first it knows the configured endpoints.  It learns the members from any
 * replica that answers.  Configured endpoints that belong to no member are
 * tried last, but never forgotten, because the members may have moved without
 * its knowledge.
 */
#ifndef CORE_PROTOCOL_LEADER_H
#define CORE_PROTOCOL_LEADER_H

#include "core/protocol/message.h"

typedef struct leader {
    uint32_t n, n_members, current;
    member_t places[2 * REPLICAS_MAX]; /* first the members, then the others, with id 0 */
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

/* This replica leads.  True if this was not known. */
bool leader_is (leader_t *self, uint32_t id);

/* The only replica, which does not name its endpoint, was found at this one. */
void leader_is_at (leader_t *self, const char *endpoint);

/* The replica that was asked is silent: asks the next one. */
void leader_next (leader_t *self);

#endif
