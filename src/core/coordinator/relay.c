/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/relay.h"

#include "base/check.h"

/* A relayed route has a flag, the number of the follower, and the follower's name for its own route. */
enum { NAME_BITS = 40, REPLICA_BITS = 21 };
#define NAME_MASK    ((UINT64_C (1) << NAME_BITS) - 1)
#define RELAYED_FLAG (UINT64_C (1) << ROUTE_RELAYED_BIT)
static_assert (ROUTE_RELAYED_BIT == NAME_BITS + REPLICA_BITS);

/* A restarted follower gives its route numbers to other peers.  So each run adds another random number to
 * them, and a late answer for the former run leads to no route. */
static uint64_t s_offset (const replica_context_t *context)
{
    return mix64 (context->config.seed);
}

/* True if clients or agents send this type of message to the leader. */
static bool s_is_request (msg_type_t type)
{
    return (msg_senders (type) & (PROCESS_CLIENT | PROCESS_AGENT)) &&
           (msg_receivers (type) & PROCESS_REPLICA);
}

bool relay_is_possible (const replica_context_t *context)
{
    return paxos_relay_target (context->paxos) != 0 && context->config.id >> REPLICA_BITS == 0;
}

void relay_forward (replica_context_t *context, const msg_t *request)
{
    ASSERT (request->relay.step == RELAY_REQUESTED);
    if (!relay_is_possible (context) || !s_is_request (request->type))
        return;

    msg_t *copy =
        update_pass_on (context->update, request, ROUTE_REPLICA (paxos_relay_target (context->paxos)));
    copy->relay = (relay_t){.step = RELAY_FORWARDED,
                            .replica = context->config.id,
                            .route = (request->route + s_offset (context)) & NAME_MASK,
                            .key = request->grant.key,
                            .peer = request->peer};
}

int relay_return (replica_context_t *context, const msg_t *answer)
{
    ASSERT (answer->relay.step == RELAY_RETURNING);
    if (!(msg_senders (answer->type) & PROCESS_REPLICA) ||
        !(msg_receivers (answer->type) & (PROCESS_CLIENT | PROCESS_AGENT))) {
        context_reject (context, answer, "a leader does not send it to clients or agents");
        return TXC_EPROTO;
    }

    uint64_t route = (answer->relay.route - s_offset (context)) & NAME_MASK;
    update_pass_on (context->update, answer, route)->relay = (relay_t){.step = RELAY_RETURNED};
    return TXC_OK;
}

bool relay_unwrap (const msg_t *forwarded, msg_t *request)
{
    const relay_t *relay = &forwarded->relay;
    ASSERT (relay->step == RELAY_FORWARDED);
    if (!s_is_request (forwarded->type) || relay->replica >> REPLICA_BITS != 0 || relay->route > NAME_MASK)
        return false;

    *request = *forwarded;
    request->route = RELAYED_FLAG | (uint64_t) relay->replica << NAME_BITS | relay->route;
    request->peer = relay->peer;
    request->relay = (relay_t){0};
    return true;
}

void relay_wrap_answers (update_t *update)
{
    for (uint32_t i = 0; i < update->n_messages; i++) {
        msg_t *message = &update->messages[i];
        if (!route_is_relayed (message->route))
            continue;

        message->relay = (relay_t){.step = RELAY_RETURNING, .route = message->route & NAME_MASK};
        message->route = ROUTE_REPLICA ((message->route & ~RELAYED_FLAG) >> NAME_BITS);
    }
}
