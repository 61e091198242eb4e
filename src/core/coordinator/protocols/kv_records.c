/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/protocols/kv_records.h"

#include <string.h>

#include "base/check.h"
#include "core/coordinator/context.h"
#include "core/coordinator/tables/gtx_table.h"

static void s_fill (const leadership_t *self, rec_t *record, const blob_t *items, uint32_t quota)
{
    ASSERT (blob_size (items) > 0 && blob_size (items) <= sizeof record->items);

    /* n_items is a size in bytes. */
    record->n_items = (uint32_t) blob_size (items);
    memcpy (record->items, blob_data (items), record->n_items);
    record->quota = quota;
    record->max_kv = self->context->config.max_kv;
}

uint64_t kv_records_propose (void *arg, const kv_change_t *change)
{
    leadership_t *self = arg;
    rec_t *record;
    if (gtrid_is_none (&change->gtrid)) {
        record = context_record (self->context, REC_KV);
        record->session = change->session;
        record->kv.number = change->number;
        record->kv.low = change->low;
        record->kv.lease_ms = self->context->config.lease_ms;
    } else {
        gtx_t *gtx = gtx_table_find (self->table, &change->gtrid);
        if (gtx)
            gtx->waits_for_caches = false;

        /* An Abort of an earlier request may have decided the transaction meanwhile.  The caller still needs
         * a slot. */
        if (!gtx || gtx->state != GTX_COMMIT_LOGGING)
            return context_propose (self->context, context_record (self->context, REC_NOOP), true);
        record = gtx_fill_commit (gtx, context_record (self->context, REC_COMMIT));
    }

    s_fill (self, record, change->items, change->quota);
    return context_propose (self->context, record, true);
}

void kv_records_submit (leadership_t *self, gtx_t *gtx)
{
    INVARIANT (gtx->state == GTX_COMMIT_LOGGING && gtx->last < 0);
    gtx->waits_for_caches = true;
    kv_server_submit (self->kv_server,
                      &(kv_change_t){.gtrid = gtx->gtrid, .quota = gtx->quota, .items = gtx->items});
}

void kv_records_set_reason (const leadership_t *self, gtx_t *gtx, const blob_t *items, bool refused)
{
    errinfo_t error;
    if (kv_check (self->state->kv, kv_items_of (items), &error) != TXC_OK)
        gtx_set_reason (gtx, &error);
    else if (refused) {
        bool lapsed = kv_session_info (self->state->kv, gtx->gtrid.session).lapsed;
        error_set (&error, lapsed ? TXC_ESESSION : TXC_ELIMIT, "%s",
                   lapsed ? "the session's lease has ended" : KV_QUOTA_TEXT);
        gtx_set_reason (gtx, &error);
    }
}
