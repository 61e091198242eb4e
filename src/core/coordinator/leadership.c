/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/leadership.h"

#include <stdlib.h>

#include "base/mem.h"
#include "core/coordinator/tables/abandoned.h"
#include "core/coordinator/tables/barriers.h"
#include "core/coordinator/tables/databases.h"
#include "core/coordinator/tables/deadlock.h"
#include "core/coordinator/tables/directory.h"
#include "core/coordinator/tables/gtx_table.h"
#include "core/coordinator/tables/log_trust.h"
#include "core/coordinator/tables/read_index.h"
#include "core/coordinator/tables/sessions.h"
#include "core/coordinator/tables/mixed_reports.h"
#include "core/coordinator/tables/unrecorded.h"

leadership_t *leadership_new (replica_context_t *context, struct agents *agents, struct snapshots *snapshots,
                              const leadership_hooks_t *hooks)
{
    leadership_t *self = mem_alloc (sizeof *self);
    *self = (leadership_t){.context = context,
                           .state = context->state,
                           .agents = agents,
                           .snapshots = snapshots,
                           .two_phase = hooks->two_phase,
                           .three_phase = hooks->three_phase};

    kv_server_config_t config = {.epoch = context->epoch,
                                 .lease_ms = context->config.lease_ms,
                                 .clock_skew = context->config.clock_skew,
                                 .arg = self,
                                 .propose = hooks->propose_items};

    snapshots_reset (snapshots, context->epoch, context->now_ms);
    self->databases = databases_new (context, agents, snapshots);
    self->trust = log_trust_new (context, self->databases);
    self->barriers = barriers_new (context, agents, self->databases);
    self->table = gtx_table_new (context, snapshots);
    self->directory = directory_new (context, agents, self->databases);
    self->kv_server = kv_server_new (self->state->kv, &config, context->update, context->now_ms);
    self->sessions = sessions_new (context, self->trust, self->table, self->directory, self->kv_server);
    self->deadlock = deadlock_new (context, agents);
    self->read_index = read_index_new (context);
    self->mixed_reports = mixed_reports_new();
    self->abandoned = abandoned_new (context, agents);
    self->unrecorded = unrecorded_new();
    return self;
}

void leadership_destroy (leadership_t **self_p)
{
    leadership_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    unrecorded_destroy (&self->unrecorded);
    abandoned_destroy (&self->abandoned);
    mixed_reports_destroy (&self->mixed_reports);
    read_index_destroy (&self->read_index);
    deadlock_destroy (&self->deadlock);
    sessions_destroy (&self->sessions);
    kv_server_destroy (&self->kv_server);
    directory_destroy (&self->directory);
    gtx_table_destroy (&self->table);
    barriers_destroy (&self->barriers);
    log_trust_destroy (&self->trust);
    databases_destroy (&self->databases);
    snapshots_reset (self->snapshots, EPOCH_NONE, self->context->now_ms);
    free (self);
}
