/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/key_holder.h"

#include "base/check.h"
#include "base/heap.h"
#include "core/protocol/agent_lease.h"

/* A new session has no agent lease, and begins by asking for the directory. */
key_holder_t key_holder_opened (const replica_context_t *context)
{
    return (key_holder_t){.keys = context->agent_keys};
}

key_holder_t key_holder_inherited (const replica_context_t *context)
{
    return (key_holder_t){.until_ms = context->now_ms + AGENT_LEASE_MAX_MS};
}

/* A library of 0.6 confirms nothing.  But the answer to a keepalive makes it fetch the directory, so its next
 * keepalive on the same connection counts as a confirmation. */
static void s_take_keepalive_of_0_6 (key_holder_t *self, const replica_context_t *context, uint64_t route)
{
    self->library = LIBRARY_OF_0_6;
    if (self->told_keys == context->agent_keys && self->told_route == route)
        self->keys = context->agent_keys;
    self->told_keys = context->agent_keys;
    self->told_route = route;
}

bool key_holder_keepalive (key_holder_t *self, const replica_context_t *context, const msg_t *keepalive)
{
    ASSERT (keepalive->type == MSG_SESSION_KEEPALIVE);
    if (keepalive->session_keepalive.sent_ms == 0) {
        s_take_keepalive_of_0_6 (self, context, keepalive->route);
        return false;
    }

    self->library = LIBRARY_KEEPS_LEASE;
    self->keys = keepalive->session_keepalive.agent_keys;
    if (self->keys != context->agent_keys)
        return false;

    self->until_ms = later_ms (self->until_ms, context->now_ms + agent_lease_ms (context->config.lease_ms));
    return true;
}

bool key_holder_is_behind (const key_holder_t *self, const replica_context_t *context, bool is_open)
{
    if (self->keys == context->agent_keys)
        return false;
    return context->now_ms < self->until_ms || (is_open && self->library != LIBRARY_KEEPS_LEASE);
}

bool key_holder_is_of_0_6 (const key_holder_t *self, const replica_context_t *context, bool is_open)
{
    return self->library == LIBRARY_OF_0_6 && (is_open || self->keys != context->agent_keys);
}
