/* Connects the names (core/names) with sessions, transactions and the log. */
#include <string.h>

#include "base/check.h"
#include "core/coordinator/private.h"

static void s_fill (const replica_t *self, rec_t *record, const blob_t *items, uint32_t quota)
{
    ASSERT (blob_size (items) > 0 && blob_size (items) <= sizeof record->items);
    record->n_items = (uint32_t) blob_size (items);
    memcpy (record->items, blob_data (items), record->n_items);
    record->quota = quota;
    record->max_names = self->config.max_names;
}

static uint64_t s_propose (void *arg, const names_change_t *change)
{
    replica_t *self = arg;
    rec_t *record;
    if (gtrid_is_none (&change->gtrid)) {
        record = replica_record (self, REC_NAMES);
        record->session = change->session;
        record->names.number = change->number;
        record->names.low = change->low;
        record->names.lease_ms = self->config.lease_ms;
    } else {
        gtx_t *gtx = replica_transaction (self, &change->gtrid);
        if (gtx)
            gtx->waits_for_caches = false;
        /* Only the Abort of an earlier request can have decided it meanwhile. */
        record = gtx && gtx->state == GTX_COMMIT_LOGGING ? replica_commit_record (self, gtx) : NULL;
        if (!record)
            return replica_propose (self, replica_record (self, REC_NOOP), true);
    }
    s_fill (self, record, change->items, change->quota);
    return replica_propose (self, record, true);
}

void replica_names_lead (replica_t *self)
{
    ASSERT (self->leading && !self->names_server);
    names_server_config_t config = {.epoch = self->epoch,
                                    .lease_ms = self->config.lease_ms,
                                    .clock_skew = self->config.clock_skew,
                                    .arg = self,
                                    .propose = s_propose};
    self->names_server = names_server_new (self->registry.names, &config, self->update, self->now_ms);
}

void replica_names_message (replica_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_NAMES_CHANGE || message->type == MSG_NAMES_READ ||
            message->type == MSG_NAMES_RENEW);
    reg_session_t *session = registry_session (&self->registry, msg_names_session (message));
    names_session_t state = NAMES_SESSION_OPEN;
    if (!session || msg_names_cluster (message) != self->registry.cluster)
        state = NAMES_SESSION_UNKNOWN;
    else if (session->closed || names_standing (self->registry.names, session->number).lapsed)
        state = NAMES_SESSION_CLOSED;
    else if (session->closing)
        state = NAMES_SESSION_ENDING;
    else
        replica_session_renew (self, session);
    names_server_message (self->names_server, message, state, self->space_low ? TXC_ENOSPACE : TXC_OK);
}

void replica_names_applied (replica_t *self, uint64_t slot, const rec_t *record, bool valid)
{
    if (valid && (record->type == REC_SESSION_CLOSE || record->type == REC_LAPSE))
        names_server_forget (self->names_server, record->session);
    names_server_applied (self->names_server, slot);
}

void replica_names_lapse (replica_t *self, const reg_session_t *session)
{
    if (!names_server_knows (self->names_server, session->number))
        return;
    rec_t *record = replica_record (self, REC_LAPSE);
    record->session = session->number;
    replica_propose (self, record, true);
}

int replica_names_break (replica_t *self, const char *lock)
{
    if (!self->leading)
        return TXC_ENOTLEADER;
    if (!node_name_is_valid (lock))
        return TXC_EINVAL;
    if (!names_is_obstructed (self->registry.names, lock))
        return TXC_ENOTA;
    buffer_t items = {0};
    name_items_add (&items, NAME_BREAK, lock, 0, NULL, 0);
    names_change_t change = {.items = name_items_finish (&items)};
    names_server_submit (self->names_server, &change);
    blob_destroy (&change.items);
    return TXC_OK;
}

/* --- transactions that carry items ------------------------------------------------------ */

bool replica_names_admit (replica_t *self, gtx_t *gtx, const msg_t *message)
{
    ASSERT (gtx->state == GTX_PREPARING && gtx->gtrid.mode == MODE_2PC);
    errinfo_t error;
    gtx->items = blob_ref (message->body);
    gtx->quota = message->grant.quota;
    gtx->tell_client = false; /* the transaction may have no branch, so the leader answers */
    if (!message->denied)
        return true;
    error_set (&error, TXC_EPERM, "the keyring does not grant one of its nodes or locks (names=, read=)");
    gtx_blame (gtx, &error);
    replica_abort (self, gtx);
    return false;
}

void replica_names_commit (replica_t *self, gtx_t *gtx)
{
    INVARIANT (gtx->state == GTX_COMMIT_LOGGING && gtx->last < 0);
    gtx->waits_for_caches = true;
    names_server_submit (self->names_server,
                         &(names_change_t){.gtrid = gtx->gtrid, .quota = gtx->quota, .items = gtx->items});
}

void replica_names_blame (const replica_t *self, gtx_t *gtx, const blob_t *items, bool refused)
{
    errinfo_t error;
    if (names_check (self->registry.names, name_items_of (items), &error) != TXC_OK)
        gtx_blame (gtx, &error);
    else if (refused) {
        bool lapsed = names_standing (self->registry.names, gtx->gtrid.session).lapsed;
        error_set (&error, lapsed ? TXC_ESESSION : TXC_ELIMIT, "%s",
                   lapsed ? "the session's lease has ended" : NAMES_QUOTA_TEXT);
        gtx_blame (gtx, &error);
    }
}

const names_t *replica_names (const replica_t *self, names_server_counts_t *counts)
{
    if (counts)
        *counts = self->names_server ? names_server_counts (self->names_server) : (names_server_counts_t){0};
    return self->registry.names;
}

uint32_t replica_cache_waits (const replica_t *self, cache_wait_t *waits, uint32_t max)
{
    return self->names_server ? names_server_waits (self->names_server, waits, max) : 0;
}
