/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/sessions.h"

#include <stdlib.h>

#include "base/mem.h"

enum { SESSIONS_MAX = 64 };

struct client_sessions {
    client_context_t *context;
    client_directory_t *directory;
    uint32_t count;
    session_t *all[SESSIONS_MAX + 1];
};

client_sessions_t *client_sessions_new (client_context_t *context, client_directory_t *directory)
{
    client_sessions_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;
    self->context = context;
    self->directory = directory;

    self->all[self->count++] = session_new (context, directory, context->config.nonce);
    if (!self->all[0])
        client_sessions_destroy (&self);
    return self;
}

void client_sessions_destroy (client_sessions_t **self_p)
{
    client_sessions_t *self = *self_p;
    *self_p = NULL;
    for (uint32_t i = 0; self && i < self->count; i++)
        session_destroy (&self->all[i]);
    free (self);
}

session_t *const *client_sessions_all (const client_sessions_t *self)
{
    return self->all;
}

session_t *client_sessions_find (const client_sessions_t *self, uint64_t number)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (session_is_registered (self->all[i]) && session_number (self->all[i]) == number)
            return self->all[i];
    return NULL;
}

static void s_open_another (client_sessions_t *self)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (session_state (self->all[i]) == CLIENT_SESSION_OPENING)
            return;

    if (self->count == SESSIONS_MAX)
        return;

    session_t *session = session_new (self->context, self->directory, context_secret_number (self->context));
    if (!session)
        return;
    self->all[self->count++] = session;
    session_open (session, &(client_event_t){.op = OP_OPEN});
}

session_t *client_sessions_choose (client_sessions_t *self)
{
    session_t *best = self->all[0];
    if (!session_is_open (best))
        return best;

    for (uint32_t i = 0; i < self->count; i++) {
        session_t *session = self->all[i];
        if (!session_is_open (session) || session_cluster (session) != session_cluster (best))
            continue;
        if (session_lag (session) < self->context->config.max_lag)
            return session;
        if (session_lag (session) < session_lag (best))
            best = session;
    }

    s_open_another (self);
    return best;
}
