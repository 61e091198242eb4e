/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/handlers/snapshot.h"

#include "base/check.h"
#include "base/duration.h"
#include "core/coordinator/handlers/votes.h"
#include "core/coordinator/tables/snapshots.h"
#include "core/coordinator/tables/gtx_table.h"

/* Checks a request, and fills rms with the numbers of its resource managers. */
static int s_check (const leadership_t *self, const msg_t *request, uint32_t *rms, errinfo_t *error)
{
    char text[DURATION_SIZE];
    bool may_pause_longer = request->grant.is_operator || !request->grant.key;
    if (request->gtrid.cluster != self->state->cluster ||
        state_of_session (self->state, request->gtrid.session) != SESSION_OPEN)
        return error_set (error, TXC_ESESSION, "the session was closed before the snapshot was taken");
    if (request->snapshot.n_branches == 0 || request->snapshot.n_branches > SNAPSHOT_RMS_MAX)
        return error_set (error, TXC_EINVAL, "a snapshot names 1 to %d resource managers", SNAPSHOT_RMS_MAX);
    if (request->snapshot.pause_ms > SNAPSHOT_PAUSE_MAX_MS)
        return error_set (error, TXC_EINVAL, "commits can pause for at most %s",
                          duration_format (SNAPSHOT_PAUSE_MAX_MS, text));
    if (request->snapshot.pause_ms > self->context->config.snapshot_pause_ms && !may_pause_longer)
        return error_set (error, TXC_EPERM,
                          "only an operator's key may pause commits for more than %s (snapshot/pause)",
                          duration_format (self->context->config.snapshot_pause_ms, text));

    for (uint32_t i = 0; i < request->snapshot.n_branches; i++) {
        const char *name = request->snapshot.branches[i].rm;
        const state_rm_t *rm = state_rm (self->state, name);
        if (!rm)
            return error_set (error, TXC_ENORM, "no agent has registered %s: see txctl status", name);
        rms[i] = rm->number;
    }
    return TXC_OK;
}

void snapshot_request (leadership_t *self, const msg_t *request)
{
    ASSERT (request->type == MSG_SNAPSHOT_OPEN || request->type == MSG_SNAPSHOT_CLOSE);
    errinfo_t error;
    uint32_t rms[SNAPSHOT_RMS_MAX] = {0};
    uint32_t limit_ms =
        request->snapshot.pause_ms ? request->snapshot.pause_ms : self->context->config.snapshot_pause_ms;
    if (s_check (self, request, rms, &error) != TXC_OK)
        snapshots_refuse (self->snapshots, request, &error, self->context->update);
    else if (request->type == MSG_SNAPSHOT_OPEN)
        snapshots_open (self->snapshots, request, rms, limit_ms, self->context->now_ms,
                        self->context->update);
    else
        snapshots_close (self->snapshots, request, rms, self->context->update);
}

void snapshot_advance (leadership_t *self)
{
    if (!snapshots_advance (self->snapshots, self->context->now_ms, self->context->update))
        return;

    list_t released;
    list_init (&released);
    gtx_table_release (self->table, &released);
    for (list_t *link; (link = list_take_first (&released)) != NULL;) {
        gtx_t *gtx = CONTAINER (link, gtx_t, held_link);
        if (gtx->state == GTX_PREPARING) /* otherwise it was rolled back during the pause */
            votes_go_on (self, gtx);
    }
}
