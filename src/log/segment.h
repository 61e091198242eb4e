/* SPDX-License-Identifier: Apache-2.0 */
/*
 * segment.h - a segment file, and the table of all of them.
 *
 * A segment consists of groups, each of which is the data of one write.  format.h describes the bytes.
 */
#ifndef LOG_SEGMENT_H
#define LOG_SEGMENT_H

#include <stddef.h>
#include <stdint.h>

#include "core/protocol/message.h"
#include "log/disk.h"
#include "log/format.h"
#include "log/log.h"

enum {
    SEGMENTS_MAX = LOG_SEGMENTS_MAX, /* files 000 to 999 */
    SEGMENT_NAME = 16,
    /* the largest unused space at the end of a segment, where a group with the largest entry did not fit */
    LEFT_OVER_MAX = LOG_ENTRY_MAX + 2 * BLOCK
};

typedef struct segment {
    uint64_t lap; /* orders the segments: each use of a file gets the next number */
    uint64_t size;
    /* The LSN of the segment's first entry, or of the next entry; 0: the segment has no group. */
    uint64_t first_lsn;
    uint32_t file_number;
    bool dirty; /* written since the last sync */
    disk_file_t *file;
    char name[SEGMENT_NAME];
} segment_t;

/* The segments in the order of their laps. */
typedef struct segments {
    segment_t *at[SEGMENTS_MAX];
    size_t count;
    uint64_t id; /* of the log; 0: there is no segment yet */
} segments_t;

/* Opens all segment files and checks their headers.  With mode DISK_WRITE it also removes unfinished files,
 * and makes sure that the contents and the names of all files are durable.  TXC_OK, or a code with *error
 * set; then all files are closed. */
int segments_load (segments_t *self, disk_t *disk, disk_mode_t mode, errinfo_t *error);

void segments_close (segments_t *self, disk_t *disk);

/* Returns the lowest free file number, or SEGMENTS_MAX if there is none. */
uint32_t segments_free_file_number (const segments_t *self);

/* Appends a new segment, which then belongs to the table. */
void segments_add (segments_t *self, segment_t *segment);

/* Removes the first segment, which then belongs to the caller. */
segment_t *segments_shift (segments_t *self);

/* Returns the index of the segment with this entry: the last one that begins at or before it. */
size_t segments_find_lsn (const segments_t *self, uint64_t lsn);

/* Writes the header and makes it durable.  0 or a negative errno. */
int segment_write_header (const segment_t *self, disk_t *disk, uint64_t id);

/* Closes the file and frees the object. */
void segment_destroy (segment_t **self_p, disk_t *disk);

/* Sets the name "007.seg", and the temporary name that the file has until it is complete. */
void segment_set_name (segment_t *self, uint32_t file_number);
void segment_temporary_name (uint32_t file_number, char *name);

#endif
