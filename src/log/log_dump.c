/* SPDX-License-Identifier: Apache-2.0 */
#include "log/log_dump.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/txc_codes.h"
#include "log/disk.h"
#include "log/reader.h"
#include "log/recover.h"

typedef struct s_dump {
    disk_t *disk;
    segments_t segments;
    const log_dump_visitor_t *visitor;
    void *arg;
    errinfo_t *error;
    uint64_t durable; /* the highest number that a group reports as durable, see recover.h */
    uint64_t last;    /* number of the previous group */
    bool damaged;
    uint64_t checkpoint, got, total; /* the chunks of this checkpoint that were seen */
    uint8_t *bytes;
} s_dump_t;

/* True if the log is in use, and the segment was used again since it was opened. */
static bool s_was_recycled (s_dump_t *self, const segment_t *segment)
{
    uint8_t bytes[SEGMENT_HEADER] = {0};
    segment_header_t header;
    ssize_t n = self->disk->read (self->disk, segment->file, bytes, sizeof bytes, 0);
    return n == sizeof bytes && segment_header_decode (bytes, &header) == TXC_OK &&
           header.lap != segment->lap;
}

/* Reports a place without a valid group, before a group or at the end. */
static void s_note_gap (s_dump_t *self, const bad_place_t *bad, const char *before)
{
    char text[256];
    const segment_t *segment = self->segments.at[bad->segment];
    bool recycled = s_was_recycled (self, segment);
    bool is_incomplete_end = !recycled && self->last >= self->durable;

    const char *what = "damaged";
    if (recycled)
        what = "was reused in the meantime";
    else if (is_incomplete_end)
        what = "incomplete record at the end, never durable";
    snprintf (text, sizeof text, "%s/%s, offset %" PRIu64 ": %s: %s%s", self->disk->directory, segment->name,
              bad->offset, what, bad->reason, before);
    if (self->visitor->note)
        self->visitor->note (self->arg, text);

    if (recycled || is_incomplete_end || self->damaged)
        return;
    self->damaged = true;
    error_set (self->error, TXC_ECORRUPT, "%s", text);
}

static int s_visit_entry (s_dump_t *self, const group_t *group, log_dump_entry_t *entry)
{
    entry->file = self->segments.at[group->segment]->name;
    entry->offset = group->offset;
    return self->visitor->entry (self->arg, entry);
}

/* Collects the chunks of a checkpoint.  An incomplete checkpoint is not shown. */
static int s_collect_chunk (s_dump_t *self, const group_t *group, const record_header_t *record,
                            const uint8_t *bytes)
{
    chunk_header_t chunk;
    chunk_header_decode (bytes, &chunk);
    size_t size = record->size - CHUNK_HEADER;
    if (chunk.offset == 0) {
        free (self->bytes);
        self->bytes = malloc (chunk.total + 1);
        if (!self->bytes)
            return error_set (self->error, TXC_ENOMEM,
                              "not enough memory for a checkpoint of %" PRIu64 " bytes", chunk.total);
        self->checkpoint = chunk.checkpoint;
        self->total = chunk.total;
        self->got = 0;
    }
    if (!self->bytes || chunk.checkpoint != self->checkpoint || chunk.offset != self->got ||
        size > self->total - self->got)
        return TXC_OK;

    memcpy (self->bytes + self->got, bytes + CHUNK_HEADER, size);
    self->got += size;
    if (self->got < self->total)
        return TXC_OK;

    log_dump_entry_t entry = {
        .lsn = chunk.keep, .is_checkpoint = true, .bytes = self->bytes, .size = self->total};
    return s_visit_entry (self, group, &entry);
}

static int s_dump_group (s_dump_t *self, const group_t *group)
{
    record_header_t record;
    const uint8_t *bytes;
    size_t at = 0;
    int rc = TXC_OK;
    while (rc == TXC_OK && group_record (group, &at, &record, &bytes, self->segments.id)) {
        if (record.flags & RECORD_CHUNK) {
            rc = s_collect_chunk (self, group, &record, bytes);
            continue;
        }
        log_dump_entry_t entry = {.lsn = record.lsn, .bytes = bytes, .size = record.size};
        rc = s_visit_entry (self, group, &entry);
    }
    return rc;
}

static int s_dump_groups (s_dump_t *self, size_t first)
{
    reader_t reader;
    group_t group;
    int rc;
    reader_init (&reader, self->disk, &self->segments, first);
    while ((rc = reader_next (&reader, &group, self->error)) == 1) {
        if (self->last != 0 && group.header.number != self->last + 1 && reader.bad.found) {
            char before[64];
            snprintf (before, sizeof before, "; group %" PRIu64 " follows %" PRIu64, group.header.number,
                      self->last);
            s_note_gap (self, &reader.bad, before);
        }
        self->last = group.header.number;
        rc = s_dump_group (self, &group);
        if (rc != TXC_OK)
            break;
    }

    if (rc == 0 && reader.bad.found && reader.bad.certain)
        s_note_gap (self, &reader.bad, "; the log ends here");
    reader_fini (&reader);
    return rc;
}

static int s_dump (s_dump_t *self)
{
    size_t first = 0;
    int rc = segments_load (&self->segments, self->disk, DISK_READ, self->error);
    if (rc == TXC_OK && self->segments.count == 0)
        rc = error_set (self->error, TXC_EINVAL, "%s has no log", self->disk->directory);
    if (rc == TXC_OK)
        rc = recover_first (self->disk, &self->segments, &first, self->error);
    if (rc == TXC_OK)
        rc = recover_durable (self->disk, &self->segments, first, &self->durable, self->error);
    if (rc == TXC_OK)
        rc = s_dump_groups (self, first);
    return rc == TXC_OK && self->damaged ? TXC_ECORRUPT : rc;
}

int log_dump (const char *directory, const log_dump_visitor_t *visitor, void *arg, errinfo_t *error)
{
    int error_number;
    disk_t *disk = disk_posix_new (directory, 0, &error_number);
    if (!disk) {
        disk_t named = {.directory = directory};
        return disk_error (&named, "open the log's directory", "", -error_number, error);
    }

    s_dump_t self = {.disk = disk, .visitor = visitor, .arg = arg, .error = error};
    int rc = s_dump (&self);
    free (self.bytes);
    segments_close (&self.segments, disk);
    disk->destroy (&disk);
    return rc;
}
