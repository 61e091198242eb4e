/* SPDX-License-Identifier: Apache-2.0 */
#include <stdlib.h>

#include "log/store_impl.h"

int store_error (const store_t *self, errinfo_t *error)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    if (error)
        *error = self->error;
    return self->error.code;
}

/* --- entries ------------------------------------------------------------------- */

int store_append (store_t *self, uint32_t kind, const void *bytes, size_t size, uint64_t *lsn)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    if (self->error.code != TXC_OK)
        return self->error.code;
    if (size > LOG_ENTRY_MAX)
        return TXC_EINVAL;

    int rc = store_put (self, kind, 0, NULL, 0, bytes, size);
    if (rc != TXC_OK)
        return rc;

    if (lsn)
        *lsn = self->next_lsn;
    self->next_lsn++;
    self->stats.entries++;
    self->stats.bytes += size;
    return TXC_OK;
}

int store_write (store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    if (self->error.code != TXC_OK)
        return self->error.code;
    return self->used > 0 ? store_seal (self) : TXC_OK;
}

int store_sync_begin (store_t *self, store_ticket_t *ticket)
{
    int rc = store_write (self);
    if (rc != TXC_OK)
        return rc;

    /* The list of dirty segments becomes the ticket's, so that later writes can begin a new one. */
    segment_t **swap = self->forcing;
    self->forcing = self->dirty;
    self->dirty = swap;
    *ticket = (store_ticket_t){.segments = self->forcing,
                               .count = self->n_dirty,
                               .number = self->number - 1,
                               .lsn = self->next_lsn - 1};
    for (size_t i = 0; i < ticket->count; i++)
        ticket->segments[i]->dirty = false;
    self->n_dirty = 0;
    return TXC_OK;
}

int store_force (disk_t *disk, store_ticket_t *ticket)
{
    for (size_t i = 0; i < ticket->count; i++) {
        int rc = disk->sync (disk, ticket->segments[i]->file);
        if (rc < 0) {
            ticket->failed = i;
            return rc;
        }
    }
    return 0;
}

int store_sync_end (store_t *self, const store_ticket_t *ticket, int forced)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    if (forced < 0)
        return store_fail (self, "force", ticket->segments[ticket->failed]->name, forced);
    if (self->error.code != TXC_OK)
        return self->error.code;

    ASSERT (ticket->number >= self->durable_number && ticket->lsn >= self->durable_lsn);
    self->durable_number = ticket->number;
    self->durable_lsn = ticket->lsn;
    self->stats.forced += ticket->count;
    store_checkpoint_synced (self);
    return TXC_OK;
}

int store_sync (store_t *self)
{
    store_ticket_t ticket;
    int rc = store_sync_begin (self, &ticket);
    if (rc != TXC_OK)
        return rc;
    return store_sync_end (self, &ticket, store_force (self->disk, &ticket));
}

/* --- queries --- */

uint64_t store_next (const store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    return self->next_lsn;
}

uint64_t store_durable (const store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    return self->durable_lsn;
}

uint64_t store_keep_lsn (const store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    return self->keep;
}

uint64_t store_size (const store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    return self->written - self->checkpoint_written;
}

bool store_is_dirty (const store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    return self->used > 0 || self->durable_number + 1 < self->number;
}

void store_stats (const store_t *self, log_stats_t *stats)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    *stats = self->stats;
    stats->segments = self->segments.count;
    stats->free_bytes = store_free_bytes (self);
}
