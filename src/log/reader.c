/* SPDX-License-Identifier: Apache-2.0 */
#include "log/reader.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/txc_codes.h"

void reader_init (reader_t *self, disk_t *disk, const segments_t *segments, size_t first)
{
    memset (self, 0, sizeof *self);
    self->disk = disk;
    self->segments = segments;
    self->segment = first;
}

void reader_fini (reader_t *self)
{
    free (self->bytes);
    self->bytes = NULL;
}

static int s_load (reader_t *self, errinfo_t *error)
{
    const segment_t *segment = self->segments->at[self->segment];
    if (self->room < segment->size) {
        free (self->bytes);
        self->room = 0;
        self->bytes = malloc (segment->size);
        if (!self->bytes)
            return error_set (error, TXC_ENOMEM, "not enough memory to read %s/%s", self->disk->directory,
                              segment->name);
        self->room = segment->size;
    }

    ssize_t n = self->disk->read (self->disk, segment->file, self->bytes, segment->size, 0);
    if (n < 0)
        return disk_error (self->disk, "read", segment->name, (int) n, error);

    memset (self->bytes + n, 0, segment->size - (uint64_t) n);
    self->loaded = true;
    self->offset = BLOCK;
    return TXC_OK;
}

/* Notes a bad place, unless a more useful one is known.  Remains of a header are more useful than none, and
 * the beginning of a segment is more useful than the unused end of the previous one. */
static void s_note_bad (reader_t *self, uint64_t offset, bool certain, const char *reason)
{
    bad_place_t *bad = &self->bad;
    bool left_over = bad->found && bad->segment < self->segment &&
                     self->segments->at[bad->segment]->size - bad->offset <= LEFT_OVER_MAX;

    bool is_more_useful = !bad->found || (!bad->certain && (certain || left_over));
    if (!is_more_useful)
        return;
    *bad = (bad_place_t){
        .found = true, .certain = certain, .segment = self->segment, .offset = offset, .reason = reason};
}

/* Reads the group at the reader's offset.  False if there is no intact group. */
static bool s_parse (reader_t *self, group_t *group)
{
    const segment_t *segment = self->segments->at[self->segment];
    const uint8_t *bytes = self->bytes + self->offset;
    uint64_t id = self->segments->id, room = segment->size - self->offset;

    group_header_t *header = &group->header;
    if (!group_header_decode (bytes, id, segment->lap, header)) {
        bool certain = group_header_resembles (bytes, segment->lap);
        s_note_bad (self, self->offset, certain,
                    certain ? "wrong checksum of a group header" : "missing group header");
        return false;
    }
    if (header->bytes > room) {
        s_note_bad (self, self->offset, true, "a group is larger than its segment");
        return false;
    }

    size_t at = GROUP_HEADER;
    for (uint32_t i = 0; i < header->records; i++) {
        record_header_t record;
        if (!record_header_decode (bytes + at, header->bytes - at, id, segment->lap, &record)) {
            s_note_bad (self, self->offset + at, true, "wrong checksum of a record");
            return false;
        }
        at += (size_t) RECORD_HEADER + record.size;
    }

    if (at != header->bytes) {
        s_note_bad (self, self->offset, true, "wrong length of a group");
        return false;
    }

    group->bytes = bytes + GROUP_HEADER;
    group->size = header->bytes - GROUP_HEADER;
    group->segment = self->segment;
    group->offset = self->offset;
    group->end = self->offset + block_round (header->bytes);
    return true;
}

int reader_next (reader_t *self, group_t *group, errinfo_t *error)
{
    self->bad.found = false;
    for (; self->segment < self->segments->count; self->segment++, self->loaded = false) {
        int rc = self->loaded ? TXC_OK : s_load (self, error);
        if (rc != TXC_OK)
            return rc;
        for (; self->offset < self->segments->at[self->segment]->size; self->offset += BLOCK) {
            if (s_parse (self, group)) {
                self->offset = group->end;
                return 1;
            }
        }
    }
    return 0;
}

bool group_record (const group_t *self, size_t *at, record_header_t *header, const uint8_t **bytes,
                   uint64_t id)
{
    if (*at == self->size)
        return false;
    bool intact = record_header_decode (self->bytes + *at, self->size - *at, id, self->header.lap, header);
    ASSERT (intact);
    *bytes = self->bytes + *at + RECORD_HEADER;
    *at += (size_t) RECORD_HEADER + header->size;
    return true;
}
