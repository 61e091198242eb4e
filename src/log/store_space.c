/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store_space.c - the segments of a store.
 *
 * The next segment is prepared before it is needed.  If there is a free one, it
 * gets a new lap, which is one small write.  Otherwise a new file is filled
 * with zeros, slice by slice.  It has a temporary name until it is complete.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "log/store_impl.h"

enum { ZERO_SLICE = 1 << 20 };

int store_fail (store_t *self, const char *what, const char *name, int rc)
{
    if (self->error.code == TXC_OK)
        disk_error (self->disk, what, name, rc, &self->error);
    return self->error.code;
}

void store_drop_making (store_t *self)
{
    char name[SEGMENT_NAME];
    if (!self->making.segment)
        return;
    segment_temporary_name (self->making.segment->file_number, name);
    segment_destroy (&self->making.segment, self->disk);

    /* If the removal fails, the next open removes the file. */
    (void) self->disk->remove (self->disk, name);
}

/* The disk is full, or the process has no file descriptor left (other peers may use them all).  This is not a
 * failure: the log continues with the existing segments. */
static int s_make_failed (store_t *self, const char *what, const char *name, int rc)
{
    if (rc != -ENOSPC && rc != -EDQUOT && rc != -EMFILE && rc != -ENFILE)
        return store_fail (self, what, name, rc);
    store_drop_making (self);

    /* `low` says that there is no next segment.  no_space adds that creating one has failed, so that the next
     * try waits for a second. */
    self->no_space = self->low = true;
    return TXC_OK;
}

static int s_make_begin (store_t *self)
{
    char name[SEGMENT_NAME];
    segment_t *segment = mem_calloc (1, sizeof *segment);
    segment_set_name (segment, segments_free_file_number (&self->segments));
    segment_temporary_name (segment->file_number, name);
    int rc = self->disk->open (self->disk, name, DISK_CREATE, &segment->file);
    if (rc < 0) {
        free (segment);
        return s_make_failed (self, "create", name, rc);
    }

    segment->size = self->options.segment_size;
    self->making = (making_t){.segment = segment};
    return TXC_PENDING;
}

/* Fills the next slice with zeros, and forces it, so that no later fdatasync has to write all of them.
 * The zeros then leave the kernel's cache.  Linux can keep a slice there as one large folio, and would visit
 * all its blocks at each later write and fdatasync of a single one. */
static int s_make_fill (store_t *self)
{
    static const uint8_t zeros[ZERO_SLICE];
    making_t *making = &self->making;
    segment_t *segment = making->segment;
    uint64_t left = segment->size - making->filled;
    size_t size = left < ZERO_SLICE ? (size_t) left : ZERO_SLICE;
    int rc = self->disk->write (self->disk, segment->file, zeros, size, making->filled);
    if (rc == 0)
        rc = self->disk->sync (self->disk, segment->file);
    if (rc == 0)
        rc = self->disk->forget (self->disk, segment->file);
    if (rc < 0)
        return s_make_failed (self, "fill", segment->name, rc);
    making->filled += size;
    return TXC_PENDING;
}

static uint64_t s_next_lap (const store_t *self)
{
    return self->segments.count > 0 ? self->segments.at[self->segments.count - 1]->lap + 1 : 1;
}

static int s_make_end (store_t *self)
{
    char name[SEGMENT_NAME];
    segment_t *segment = self->making.segment;
    segment_temporary_name (segment->file_number, name);
    segment->lap = s_next_lap (self);
    int rc = segment_write_header (segment, self->disk, self->segments.id);
    if (rc < 0)
        return s_make_failed (self, "fill", segment->name, rc);

    rc = self->disk->rename (self->disk, name, segment->name);
    if (rc == 0)
        rc = self->disk->sync_directory (self->disk);
    if (rc < 0) /* a failure, even if the disk is full: the file may have either name now */
        return store_fail (self, "rename", segment->name, rc);

    self->making.segment = NULL;
    segments_add (&self->segments, segment);
    self->low = false;
    return TXC_OK;
}

/* Gives a free segment the next lap, so that it can be used again. */
static int s_recycle (store_t *self)
{
    segment_t *segment = segments_shift (&self->segments);
    self->live--;
    self->current--;
    segment->lap = s_next_lap (self);
    segment->first_lsn = 0;
    segments_add (&self->segments, segment);
    int rc = segment_write_header (segment, self->disk, self->segments.id);
    if (rc < 0)
        return store_fail (self, "recycle", segment->name, rc);
    self->low = false;
    return TXC_OK;
}

/* Removes files above the limit, which a checkpoint may have needed. */
static int s_remove_surplus (store_t *self)
{
    segment_t *segment = segments_shift (&self->segments);
    self->live--;
    self->current--;
    int rc = self->disk->remove (self->disk, segment->name);
    if (rc < 0)
        store_fail (self, "remove", segment->name, rc);
    segment_destroy (&segment, self->disk);
    return rc < 0 ? self->error.code : TXC_PENDING;
}

int store_prepare (store_t *self, bool retry)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    if (self->error.code != TXC_OK)
        return self->error.code;

    if (self->making.segment)
        return self->making.filled < self->making.segment->size ? s_make_fill (self) : s_make_end (self);

    if (self->segments.count > 0 && store_has_next_segment (self)) {
        bool surplus = self->segments.count > self->options.max_segments && self->live > 0;
        return surplus ? s_remove_surplus (self) : TXC_OK;
    }
    if (self->live > 0)
        return s_recycle (self);

    /* There is no free segment, so a new one is needed.  A running checkpoint may exceed the limit. */
    bool full = self->segments.count >= self->options.max_segments && !self->checkpoint.active;
    bool is_disk_full = self->no_space && !retry;
    if (full || is_disk_full || self->segments.count >= SEGMENTS_MAX) {
        self->low = true;
        return TXC_OK;
    }
    self->no_space = false;
    return s_make_begin (self);
}

int store_switch (store_t *self)
{
    while (!store_has_next_segment (self)) {
        int rc = store_prepare (self, false);
        if (rc != TXC_OK && rc != TXC_PENDING)
            return rc;
        if (rc == TXC_OK && !store_has_next_segment (self))
            return TXC_ENOSPACE;
    }

    self->current++;
    self->offset = BLOCK;
    return TXC_OK;
}

void store_cut (store_t *self, size_t live)
{
    ASSERT (live >= self->live && live <= self->current);
    self->live = live;
}

bool store_is_low (const store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    return self->low;
}

bool store_can_shrink (const store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    return self->live < self->current;
}

uint64_t store_free_bytes (const store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);

    /* The end of each segment may stay unused, if the largest entry does not fit there. */
    uint64_t room = store_room (self), pending = block_round (self->used) + LEFT_OVER_MAX;
    uint64_t bytes = room > pending ? room - pending : 0;
    for (size_t i = 0; i < self->segments.count; i++)
        if (i < self->live || i > self->current)
            bytes += self->segments.at[i]->size - BLOCK - LEFT_OVER_MAX;
    return bytes;
}
