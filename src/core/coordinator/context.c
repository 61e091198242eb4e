/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/context.h"

#include <string.h>

#include "base/check.h"

rec_t *context_record (replica_context_t *self, rec_type_t type)
{
    rec_t *record = &self->scratch;
    rec_clear (record);
    record->type = (uint8_t) type;
    return record;
}

uint64_t context_propose (replica_context_t *self, const rec_t *record, bool forced)
{
    ASSERT (record == &self->scratch);
    self->scratch.epoch = self->epoch;
    self->scratch.time_ms = self->wall_ms;
    self->scratch.clock = ++self->update->clock;
    return paxos_propose (self->paxos, record, forced);
}

void context_reject (replica_context_t *self, const msg_t *message, const char *why)
{
    self->dropped++;
    update_refuse (self->update, message, TXC_OK, why);
}

msg_t *context_answer (replica_context_t *self, uint64_t route, const gtrid_t *gtrid, int code,
                       const errinfo_t *error)
{
    if (!route)
        return NULL;

    msg_t *reply = update_message (self->update, MSG_OUTCOME, route);
    reply->gtrid = *gtrid;
    reply->epoch = self->epoch;
    reply->outcome.code = code;
    const state_session_t *session = state_session (self->state, gtrid->session);
    reply->outcome.low = session ? session->low : 0;

    if (error) {
        errinfo_t *copy = update_alloc (self->update, sizeof *copy);
        *copy = *error;
        reply->error = copy;
    }
    return reply;
}

uint32_t context_members (replica_context_t *self, const member_t **copy_p)
{
    uint32_t n;
    const member_t *members = paxos_members (self->paxos, &n);
    if (n < 2)
        n = 0;
    member_t *copy = update_alloc (self->update, (n + 1) * sizeof *copy);
    memcpy (copy, members, n * sizeof *copy);
    *copy_p = copy;
    return n;
}

void context_campaign_above (replica_context_t *self, const msg_t *message, epoch_t epoch)
{
    if (epoch.round >= ROUND_MAX / 2) { /* no higher epoch would be left for later leaders */
        context_reject (self, message, "its epoch leaves none above it");
        return;
    }
    self->log_is_suspect = true;
    paxos_campaign (self->paxos, epoch.round);
}
