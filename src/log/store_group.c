/* SPDX-License-Identifier: Apache-2.0 */
/* store_group.c - collects records in a group, and writes the group to a segment. */
#include <string.h>

#include "log/store_impl.h"

static void s_note_checkpoint_sealed (store_t *self)
{
    checkpointing_t *checkpoint = &self->checkpoint;
    if (!checkpoint->active || checkpoint->sealed || !checkpointing_is_complete (checkpoint))
        return;
    checkpoint->sealed = true;
    checkpoint->last_group = self->number - 1;
}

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
    s_note_checkpoint_sealed (self);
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
