/* SPDX-License-Identifier: Apache-2.0 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "log/store_impl.h"

int store_fail (store_t *self, const char *what, const char *name, int rc)
{
    if (self->error.code == TXC_OK)
        disk_error (self->disk, what, name, rc, &self->error);
    return self->error.code;
}

int store_error (const store_t *self, errinfo_t *error)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    if (error)
        *error = self->error;
    return self->error.code;
}

/* --- groups ------------------------------------------------------------------- */

/* A segment is forced once, even if several groups were written to it. */
static void s_mark_dirty (store_t *self, segment_t *segment)
{
    if (segment->dirty)
        return;
    segment->dirty = true;
    self->dirty[self->n_dirty++] = segment;
}

static void s_begin_group (store_t *self)
{
    self->used = GROUP_HEADER;
    self->records = 0;
    self->first_lsn = self->next_lsn;
}

int store_seal (store_t *self)
{
    segment_t *segment = store_segment (self);
    size_t padded = (size_t) block_round (self->used);
    ASSERT (self->used >= GROUP_HEADER && padded <= GROUP_MAX && padded <= store_room (self));
    memset (self->group + self->used, 0, padded - self->used);
    group_header_t header = {.bytes = (uint32_t) self->used,
                             .records = self->records,
                             .lap = segment->lap,
                             .number = self->number,
                             .first_lsn = self->first_lsn,
                             .durable = self->durable_number,
                             .live = self->segments.at[self->live]->lap};
    group_header_encode (&header, self->segments.id, self->group);
    int rc = self->disk->write (self->disk, segment->file, self->group, padded, self->offset);
    if (rc < 0)
        return store_fail (self, "write", segment->name, rc);
    if (segment->first_lsn == 0)
        segment->first_lsn = self->first_lsn;
    s_mark_dirty (self, segment);
    self->offset += padded;
    self->number++;
    self->used = 0;
    self->written += padded;
    self->stats.groups++;
    self->stats.group_bytes += padded;
    store_checkpoint_sealed (self);
    return TXC_OK;
}

/* Makes sure that a record of this size fits into the group.  If necessary, writes the group and begins
 * another one, possibly in the next segment. */
static int s_make_room (store_t *self, size_t size)
{
    if (self->used > 0) {
        uint64_t room = store_room (self);
        if (self->used + size <= (room < GROUP_MAX ? room : GROUP_MAX))
            return TXC_OK;
        int rc = store_seal (self);
        if (rc != TXC_OK)
            return rc;
    }
    if (GROUP_HEADER + size > store_room (self)) {
        int rc = store_switch (self);
        if (rc != TXC_OK)
            return rc;
    }
    s_begin_group (self);
    return TXC_OK;
}

int store_put (store_t *self, uint32_t kind, uint32_t flags, const void *head, size_t head_size,
               const void *tail, size_t tail_size)
{
    size_t size = head_size + tail_size;
    ASSERT (size <= LOG_ENTRY_MAX);
    int rc = s_make_room (self, RECORD_HEADER + size);
    if (rc != TXC_OK)
        return rc;
    uint8_t *bytes = self->group + self->used;
    if (head_size > 0)
        memcpy (bytes + RECORD_HEADER, head, head_size);
    if (tail_size > 0)
        memcpy (bytes + RECORD_HEADER + head_size, tail, tail_size);
    record_header_t header = {.size = (uint32_t) size,
                              .lsn = self->next_lsn,
                              .lap = store_segment (self)->lap,
                              .kind = kind,
                              .flags = flags};
    record_header_encode (&header, self->segments.id, bytes);
    self->used += RECORD_HEADER + size;
    self->records++;
    return TXC_OK;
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

/* state */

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
