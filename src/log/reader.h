/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reader.h - reads the groups of a log, one after the other.
 *
 * The reader checks each group alone.  recover.c decides whether they follow
 * each other, and what a bad place between them means.
 */
#ifndef LOG_READER_H
#define LOG_READER_H

#include <stddef.h>
#include <stdint.h>

#include "core/protocol/message.h"
#include "log/disk.h"
#include "log/format.h"
#include "log/segment.h"

/* A place without a valid group, where one was expected. */
typedef struct bad_place {
    bool found;
    bool certain;   /* remains of a group's header show that this is not just the unused end of a segment */
    size_t segment; /* index */
    uint64_t offset;
    const char *reason; /* static */
} bad_place_t;

typedef struct reader {
    disk_t *disk;
    const segments_t *segments;
    size_t segment; /* index of the segment that is being read */
    uint64_t offset;
    uint8_t *bytes; /* the whole segment */
    uint64_t room;
    bool loaded;
    /* the first bad place since the previous group; most useful after the call that has skipped it */
    bad_place_t bad;
} reader_t;

typedef struct group {
    group_header_t header;
    const uint8_t *bytes; /* the records; valid until the next call */
    size_t size;          /* of the records */
    size_t segment;       /* index */
    uint64_t offset, end; /* in the segment, with header and padding */
} group_t;

/* Begins with the segment with this index. */
void reader_init (reader_t *self, disk_t *disk, const segments_t *segments, size_t first);
void reader_fini (reader_t *self);

/* Returns 1 and the next intact group, 0 at the end, or a negative code with *error set.  Bad places are
 * skipped and noted. */
int reader_next (reader_t *self, group_t *group, errinfo_t *error);

/* Returns the next record of an intact group.  *at must begin at 0.  False at the end. */
bool group_record (const group_t *self, size_t *at, record_header_t *header, const uint8_t **bytes,
                   uint64_t id);

#endif
