/* SPDX-License-Identifier: Apache-2.0 */
#include "log/recover.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "log/format.h"
#include "log/reader.h"

/* Recovery reads the groups twice.  The first pass finds D (recover.h).  This is the second, which finds the
 * valid part of the log, and remembers the last gap before it. */
typedef struct s_walk {
    disk_t *disk;
    segments_t *segments;
    recovery_t *recovery;
    checkpoint_location_t pending; /* an incomplete checkpoint, whose chunks were seen up to `got` */
    uint64_t got;
    bad_place_t gap; /* the gap before recovery->first */
} s_walk_t;

int recover_first (disk_t *disk, const segments_t *segments, size_t *first, errinfo_t *error)
{
    /* The latest segment that has a group says in its header `live` which earlier ones were free by then. */
    *first = 0;
    for (size_t i = segments->count; i-- > 0;) {
        const segment_t *segment = segments->at[i];
        uint8_t bytes[GROUP_HEADER] = {0};
        group_header_t header;
        ssize_t n = disk->read (disk, segment->file, bytes, sizeof bytes, BLOCK);
        if (n < 0)
            return disk_error (disk, "read", segment->name, (int) n, error);
        if (!group_header_decode (bytes, segments->id, segment->lap, &header))
            continue;
        while (*first < i && segments->at[*first]->lap < header.live)
            (*first)++;
        return TXC_OK;
    }
    return TXC_OK;
}

int recover_durable (disk_t *disk, const segments_t *segments, size_t first, uint64_t *durable,
                     errinfo_t *error)
{
    reader_t reader;
    group_t group;
    int rc;
    *durable = 0;
    reader_init (&reader, disk, segments, first);
    while ((rc = reader_next (&reader, &group, error)) == 1)
        if (group.header.durable > *durable)
            *durable = group.header.durable;
    reader_fini (&reader);
    return rc;
}

static int s_damaged (const s_walk_t *self, const char *reason, size_t segment, uint64_t offset,
                      errinfo_t *error)
{
    return error_set (
        error, TXC_ECORRUPT,
        "%s/%s is damaged at offset %" PRIu64 ": %s, in data that was durable (group %" PRIu64 ")",
        self->disk->directory, self->segments->at[segment]->name, offset, reason, self->recovery->durable);
}

/* Handles a chunk of a checkpoint.  If the first chunk of another checkpoint comes, the incomplete one is
 * dropped. */
static void s_walk_chunk (s_walk_t *self, const group_t *group, const record_header_t *record,
                          const uint8_t *bytes)
{
    recovery_t *recovery = self->recovery;
    chunk_header_t chunk;
    chunk_header_decode (bytes, &chunk);
    if (chunk.offset == 0) {
        self->pending = (checkpoint_location_t){.number = chunk.checkpoint,
                                                .total = chunk.total,
                                                .keep = chunk.keep,
                                                .segment = group->segment,
                                                .written = recovery->written,
                                                .kind = record->kind};
        self->got = 0;
    }

    if (chunk.checkpoint > recovery->last_checkpoint)
        recovery->last_checkpoint = chunk.checkpoint;
    if (chunk.checkpoint != self->pending.number || chunk.offset != self->got)
        return;

    self->got += record->size - CHUNK_HEADER;
    if (self->got == chunk.total)
        recovery->checkpoint = self->pending;
}

static int s_walk_group (s_walk_t *self, const group_t *group, errinfo_t *error)
{
    recovery_t *recovery = self->recovery;
    segment_t *segment = self->segments->at[group->segment];
    if (segment->first_lsn == 0)
        segment->first_lsn = group->header.first_lsn;
    if (group->header.first_lsn != recovery->next_lsn)
        return s_damaged (self, "entries are out of order", group->segment, group->offset, error);

    record_header_t record;
    const uint8_t *bytes;
    size_t at = 0;
    while (group_record (group, &at, &record, &bytes, self->segments->id)) {
        if (record.lsn != recovery->next_lsn)
            return s_damaged (self, "entries are out of order", group->segment, group->offset, error);
        if (record.flags & RECORD_CHUNK)
            s_walk_chunk (self, group, &record, bytes);
        else
            recovery->next_lsn++;
    }

    recovery->last = group->header.number;
    recovery->segment = group->segment;
    recovery->offset = group->end;
    recovery->written += group->end - group->offset;
    return TXC_OK;
}

/* Groups are missing before this one.  That is normal if their segments were recycled, so the walk starts
 * anew here.  s_check refuses the log later, unless a complete checkpoint follows, with all entries that it
 * needs. */
static void s_walk_gap (s_walk_t *self, const group_t *group, const bad_place_t *bad)
{
    recovery_t *recovery = self->recovery;
    self->gap = *bad;
    if (!bad->found)
        self->gap = (bad_place_t){.segment = group->segment,
                                  .offset = group->offset,
                                  .reason = "the entries before it are missing"};

    self->pending.number = 0;
    recovery->first = group->header.number;
    recovery->first_lsn = recovery->next_lsn = group->header.first_lsn;
    recovery->written = 0;
    recovery->checkpoint.number = 0;
}

static int s_walk (s_walk_t *self, size_t first, errinfo_t *error)
{
    recovery_t *recovery = self->recovery;
    reader_t reader;
    group_t group;
    int rc;
    reader_init (&reader, self->disk, self->segments, first);
    while ((rc = reader_next (&reader, &group, error)) == 1) {
        if (group.header.number != recovery->last + 1) {
            if (recovery->last >= recovery->durable) {
                rc = 0; /* an incomplete end: the log ends before it */
                break;
            }
            s_walk_gap (self, &group, &reader.bad);
        }
        rc = s_walk_group (self, &group, error);
        if (rc != TXC_OK)
            break;
    }
    reader_fini (&reader);
    return rc;
}

/* The laps of the needed segments must have no gap.  The last segment with groups is followed by an empty
 * one, so this check also finds its loss, which would otherwise look like an incomplete end.  Free segments
 * can have a gap, because a removed file can come back after a crash. */
static int s_check_laps (const s_walk_t *self, errinfo_t *error)
{
    const segments_t *segments = self->segments;
    for (size_t i = self->recovery->needed + 1; i < segments->count; i++)
        if (segments->at[i]->lap != segments->at[i - 1]->lap + 1)
            return error_set (error, TXC_ECORRUPT,
                              "a segment is missing between %s/%s and %s (laps %" PRIu64 " and %" PRIu64 ")",
                              self->disk->directory, segments->at[i - 1]->name, segments->at[i]->name,
                              segments->at[i - 1]->lap, segments->at[i]->lap);
    return TXC_OK;
}

/* The valid part must contain the last checkpoint, and every entry that it does not cover. */
static int s_check (s_walk_t *self, errinfo_t *error)
{
    recovery_t *recovery = self->recovery;
    const checkpoint_location_t *checkpoint = &recovery->checkpoint;
    if (recovery->last == 0) {
        if (self->segments->at[0]->lap != 1)
            return s_damaged (self, "the log was in use, but has no entries", 0, BLOCK, error);
        return TXC_OK;
    }

    bool whole = checkpoint->number ? checkpoint->keep >= recovery->first_lsn : recovery->first == 1;
    if (!whole)
        return s_damaged (self, self->gap.reason, self->gap.segment, self->gap.offset, error);

    if (checkpoint->number) {
        size_t keep = segments_find_lsn (self->segments, checkpoint->keep);
        recovery->needed = keep < checkpoint->segment ? keep : checkpoint->segment;
    }
    return s_check_laps (self, error);
}

int recover (disk_t *disk, segments_t *segments, recovery_t *recovery, errinfo_t *error)
{
    ASSERT (segments->count > 0);
    size_t first;
    memset (recovery, 0, sizeof *recovery);
    recovery->first = recovery->first_lsn = recovery->next_lsn = 1;
    recovery->offset = BLOCK;
    int rc = recover_first (disk, segments, &first, error);
    if (rc == TXC_OK)
        rc = recover_durable (disk, segments, first, &recovery->durable, error);
    if (rc != TXC_OK)
        return rc;

    recovery->needed = recovery->segment = first;
    s_walk_t walk = {.disk = disk, .segments = segments, .recovery = recovery};
    rc = s_walk (&walk, first, error);
    return rc == TXC_OK ? s_check (&walk, error) : rc;
}

/* --- removing what follows the end --- */

/* Overwrites each block from offset on that could look like a group of this lap. */
static int s_wipe_segment (disk_t *disk, const segment_t *segment, uint64_t offset, uint64_t *cut)
{
    static const uint8_t zeros[BLOCK];
    bool changed = false;
    for (; offset < segment->size; offset += BLOCK) {
        uint8_t bytes[GROUP_HEADER] = {0};
        ssize_t n = disk->read (disk, segment->file, bytes, sizeof bytes, offset);
        if (n < 0)
            return (int) n;
        if (!group_header_resembles (bytes, segment->lap))
            continue;
        int rc = disk->write (disk, segment->file, zeros, sizeof zeros, offset);
        if (rc < 0)
            return rc;
        changed = true;
        *cut += BLOCK;
    }
    return changed ? disk->sync (disk, segment->file) : 0;
}

int recover_wipe (disk_t *disk, const segments_t *segments, const recovery_t *recovery, uint64_t *cut,
                  errinfo_t *error)
{
    *cut = 0;
    for (size_t i = recovery->segment; i < segments->count; i++) {
        uint64_t offset = i == recovery->segment ? recovery->offset : BLOCK;
        int rc = s_wipe_segment (disk, segments->at[i], offset, cut);
        if (rc < 0)
            return disk_error (disk, "remove the incomplete end of", segments->at[i]->name, rc, error);
        if (i > recovery->segment)
            segments->at[i]->first_lsn = 0;
    }
    return TXC_OK;
}
