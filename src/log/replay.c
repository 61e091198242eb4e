/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replay.c - the last step of recovery: visits the contents of the log.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "log/format.h"
#include "log/reader.h"
#include "log/recover.h"

typedef struct s_replay {
    disk_t *disk;
    const segments_t *segments;
    const recovery_t *recovery;
    log_visit_t *visit;
    void *arg;
    uint64_t *entries;
    uint8_t *checkpoint; /* its bytes, collected */
    uint64_t got;
} s_replay_t;

/* Handles one record.  If it does not return 0, the pass ends. */
typedef int (s_record_t) (s_replay_t *self, const record_header_t *record, const uint8_t *bytes);

static int s_collect (s_replay_t *self, const record_header_t *record, const uint8_t *bytes)
{
    const checkpoint_location_t *checkpoint = &self->recovery->checkpoint;
    chunk_header_t chunk;
    if (!(record->flags & RECORD_CHUNK))
        return TXC_OK;

    chunk_header_decode (bytes, &chunk);
    size_t size = record->size - CHUNK_HEADER;
    if (chunk.checkpoint != checkpoint->number || chunk.offset != self->got ||
        size > checkpoint->total - self->got)
        return TXC_OK;

    memcpy (self->checkpoint + self->got, bytes + CHUNK_HEADER, size);
    self->got += size;
    return TXC_OK;
}

static int s_visit_entry (s_replay_t *self, const record_header_t *record, const uint8_t *bytes)
{
    if ((record->flags & RECORD_CHUNK) || record->lsn < self->recovery->checkpoint.keep)
        return TXC_OK;
    (*self->entries)++;
    return self->visit (self->arg, record->lsn, record->kind, bytes, record->size);
}

static int s_visit_group (s_replay_t *self, const group_t *group, s_record_t *visit_record)
{
    record_header_t record;
    const uint8_t *bytes;
    size_t at = 0;
    int rc = TXC_OK;
    while (rc == TXC_OK && group_record (group, &at, &record, &bytes, self->segments->id))
        rc = visit_record (self, &record, bytes);
    return rc;
}

/* Visits the records of all valid groups. */
static int s_pass (s_replay_t *self, s_record_t *visit_record, errinfo_t *error)
{
    reader_t reader;
    group_t group;
    uint64_t last = 0;
    int rc;
    reader_init (&reader, self->disk, self->segments, self->recovery->needed);
    while ((rc = reader_next (&reader, &group, error)) == 1) {
        rc = TXC_OK;
        if (group.header.number < self->recovery->first)
            continue;
        if (group.header.number > self->recovery->last)
            break;
        if (last != 0 && group.header.number != last + 1)
            rc = error_set (error, TXC_ECORRUPT, "%s/%s changed while it was being read",
                            self->disk->directory, self->segments->at[group.segment]->name);
        last = group.header.number;
        if (rc == TXC_OK)
            rc = s_visit_group (self, &group, visit_record);
        if (rc != TXC_OK)
            break;
    }
    reader_fini (&reader);
    return rc;
}

static int s_replay_checkpoint (s_replay_t *self, errinfo_t *error)
{
    const checkpoint_location_t *checkpoint = &self->recovery->checkpoint;
    self->checkpoint = malloc (checkpoint->total);
    if (!self->checkpoint)
        return error_set (error, TXC_ENOMEM, "not enough memory for a checkpoint of %" PRIu64 " bytes",
                          checkpoint->total);

    int rc = s_pass (self, s_collect, error);
    if (rc == TXC_OK && self->got != checkpoint->total)
        rc = error_set (error, TXC_ECORRUPT, "%s: the checkpoint changed while it was being read",
                        self->disk->directory);
    if (rc == TXC_OK)
        rc = self->visit (self->arg, checkpoint->keep, checkpoint->kind, self->checkpoint, checkpoint->total);
    free (self->checkpoint);
    self->checkpoint = NULL;
    return rc;
}

int recover_replay (disk_t *disk, const segments_t *segments, const recovery_t *recovery, log_visit_t *visit,
                    void *arg, uint64_t *entries, errinfo_t *error)
{
    s_replay_t self = {.disk = disk,
                       .segments = segments,
                       .recovery = recovery,
                       .visit = visit,
                       .arg = arg,
                       .entries = entries};
    *entries = 0;
    int rc = TXC_OK;
    if (recovery->checkpoint.number != 0 && recovery->checkpoint.total > 0)
        rc = s_replay_checkpoint (&self, error);
    if (rc == TXC_OK && recovery->last != 0)
        rc = s_pass (&self, s_visit_entry, error);
    return rc;
}
