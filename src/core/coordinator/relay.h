/* SPDX-License-Identifier: Apache-2.0 */
/*
 * relay.h - lets a client or an agent talk to the leader through a follower.
 *
 *     sender              follower              leader
 *       | -- REQUESTED ----> | -- FORWARDED ----> |
 *       | <-- RETURNED ----- | <-- RETURNING ---- |
 *
 * Neither replica keeps anything for this.  The leader's handlers see an ordinary route, whose number names
 * the follower and the follower's own route.  To the protocols, a relayed message is only a slower one.
 *
 * The sender decides when it needs a relay, and when it no longer does (core/protocol/leader.h).  The
 * leader's shell checks the rights of the first sender, and not those of the follower (net/net.c).
 */
#ifndef CORE_COORDINATOR_RELAY_H
#define CORE_COORDINATOR_RELAY_H

#include "core/coordinator/context.h"

/* True if this replica follows a leader that takes relayed requests. */
bool relay_is_possible (const replica_context_t *context);

/* On a follower: passes a message with RELAY_REQUESTED on to the leader, if that is possible. */
void relay_forward (replica_context_t *context, const msg_t *request);

/* On a follower: passes a message with RELAY_RETURNING on to its receiver.  TXC_OK or TXC_EPROTO. */
int relay_return (replica_context_t *context, const msg_t *answer);

/* On the leader: turns a message with RELAY_FORWARDED into a request on a route of its own, which borrows
 * from the message.  False: no follower would forward this message. */
bool relay_unwrap (const msg_t *forwarded, msg_t *request);

/* On the leader, after each step: addresses the messages for such routes to their followers. */
void relay_wrap_answers (update_t *update);

#endif
