/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/tables/abandoned.h"

#include <stdlib.h>

#include "base/heap.h"
#include "base/mem.h"
#include "core/protocol/numbers.h"

enum { NOTICES = 5, NOTICE_MS = 200 }; /* how many notices name a session, and the pause between two */

typedef struct owner {
    hash_node_t node;
    list_t link; /* in the list of announced sessions, while n_notices > 0 */
    uint64_t session;
    uint64_t route; /* of the connection that is watched; 0: there is none */
    bool has_key, is_disconnected;
    uint32_t n_notices; /* that are still to be sent */
} owner_t;

struct abandoned {
    replica_context_t *context;
    const agents_t *agents;
    hash_t owners; /* by the number of the session */
    list_t announced;
    uint64_t notice_due_ms;
};

abandoned_t *abandoned_new (replica_context_t *context, const agents_t *agents)
{
    abandoned_t *self = mem_calloc (1, sizeof *self);
    self->context = context;
    self->agents = agents;
    hash_init (&self->owners);
    list_init (&self->announced);
    return self;
}

void abandoned_destroy (abandoned_t **self_p)
{
    abandoned_t *self = *self_p;
    *self_p = NULL;
    HASH_EACH (&self->owners, owner_t, owner)
        free (owner);
    hash_fini (&self->owners);
    free (self);
}

/* mix64 is a bijection, so equal hashes mean equal numbers. */
static owner_t *s_find (const abandoned_t *self, uint64_t session)
{
    hash_node_t *node = hash_first (&self->owners, mix64 (session));
    return node ? CONTAINER (node, owner_t, node) : NULL;
}

static owner_t *s_owner (abandoned_t *self, uint64_t session)
{
    owner_t *owner = s_find (self, session);
    if (owner)
        return owner;

    owner = mem_calloc (1, sizeof *owner);
    owner->session = session;
    hash_add (&self->owners, &owner->node, mix64 (session));
    return owner;
}

/* --- connections ------------------------------------------------------------------------- */

void abandoned_heard (abandoned_t *self, const state_session_t *session, uint64_t route, bool has_key)
{
    owner_t *owner = s_owner (self, session->number);
    owner->is_disconnected = false;

    /* A slow leader gets relayed requests, too.  The client's direct connection then stays open. */
    if (!route)
        return;
    owner->route = route;
    owner->has_key = has_key;
}

void abandoned_check (abandoned_t *self, connection_closed_fn *is_closed, void *net, buffer_t *found)
{
    HASH_EACH (&self->owners, owner_t, owner) {
        bool is_open = state_of_session (self->context->state, owner->session) == SESSION_OPEN;
        if (!is_open && owner->n_notices == 0) {
            hash_remove (&self->owners, &owner->node);
            free (owner);
        } else if (is_open && owner->route && is_closed (net, owner->route, owner->has_key)) {
            owner->route = 0;
            owner->is_disconnected = true;
            abandoned_announce (self, owner->session);
            buffer_add (found, &owner->session, sizeof owner->session);
        }
    }
}

bool abandoned_is_disconnected (const abandoned_t *self, uint64_t session)
{
    const owner_t *owner = s_find (self, session);
    return owner && owner->is_disconnected;
}

/* --- notices ----------------------------------------------------------------------------- */

void abandoned_announce (abandoned_t *self, uint64_t session)
{
    owner_t *owner = s_owner (self, session);
    if (owner->n_notices == 0)
        list_append (&self->announced, &owner->link);
    owner->n_notices = NOTICES;
}

uint64_t abandoned_next_ms (const abandoned_t *self)
{
    return list_is_empty (&self->announced) ? NEVER_MS
                                            : later_ms (self->notice_due_ms, self->context->now_ms);
}

void abandoned_tick (abandoned_t *self)
{
    replica_context_t *context = self->context;
    if (abandoned_next_ms (self) > context->now_ms)
        return;
    self->notice_due_ms = context->now_ms + NOTICE_MS;

    uint64_t *sessions = update_alloc (context->update, SESSIONS_NAMED * sizeof *sessions);
    size_t count = 0;
    LIST_EACH (&self->announced, link) {
        owner_t *owner = CONTAINER (link, owner_t, link);
        sessions[count++] = owner->session;
        if (--owner->n_notices == 0)
            list_remove (link);
        if (count == SESSIONS_NAMED)
            break;
    }

    AGENTS_EACH (self->agents, agent) {
        if (!agent->route)
            continue;
        msg_t *notice = update_message (context->update, MSG_ABANDONED, agent->route);
        notice->epoch = context->epoch;
        notice->body = numbers_pack (sessions, count);
    }
}
