/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/sessions.h"

#include <stdlib.h>

#include "base/mem.h"

enum { LEASES_MAX = 64 };

struct leases {
    client_context_t *context;
    client_directory_t *directory;
    uint32_t count;
    lease_t *all[LEASES_MAX + 1];
};

leases_t *leases_new (client_context_t *context, client_directory_t *directory)
{
    leases_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;
    self->context = context;
    self->directory = directory;
    self->all[self->count++] = lease_new (context, directory, context->config.nonce);
    if (!self->all[0])
        leases_destroy (&self);
    return self;
}

void leases_destroy (leases_t **self_p)
{
    leases_t *self = *self_p;
    *self_p = NULL;
    for (uint32_t i = 0; self && i < self->count; i++)
        lease_destroy (&self->all[i]);
    free (self);
}

lease_t *const *leases_all (const leases_t *self)
{
    return self->all;
}

lease_t *leases_find (const leases_t *self, uint64_t session)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (lease_has_session (self->all[i]) && lease_session (self->all[i]) == session)
            return self->all[i];
    return NULL;
}

static void s_open_another (leases_t *self)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (lease_state (self->all[i]) == LEASE_OPENING)
            return;
    if (self->count == LEASES_MAX)
        return;
    lease_t *lease = lease_new (self->context, self->directory, context_secret_number (self->context));
    if (!lease)
        return;
    self->all[self->count++] = lease;
    lease_open (lease, &(session_event_t){.op = OP_OPEN});
}

lease_t *leases_choose (leases_t *self)
{
    lease_t *best = self->all[0];
    if (!lease_is_open (best))
        return best;
    for (uint32_t i = 0; i < self->count; i++) {
        lease_t *lease = self->all[i];
        if (!lease_is_open (lease) || lease_cluster (lease) != lease_cluster (best))
            continue;
        if (lease_lag (lease) < self->context->config.max_lag)
            return lease;
        if (lease_lag (lease) < lease_lag (best))
            best = lease;
    }
    s_open_another (self);
    return best;
}
