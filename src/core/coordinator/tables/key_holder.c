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

bool key_holder_keepalive (key_holder_t *self, const replica_context_t *context, const msg_t *keepalive)
{
    ASSERT (keepalive->type == MSG_SESSION_KEEPALIVE);
    self->keeps_lease = keepalive->session_keepalive.sent_ms != 0;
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
    return context->now_ms < self->until_ms || (is_open && !self->keeps_lease);
}
