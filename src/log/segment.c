/* SPDX-License-Identifier: Apache-2.0 */
#include "log/segment.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/version.h"
#include "log/format.h"

void segment_set_name (segment_t *self, uint32_t file_number)
{
    ASSERT (file_number < SEGMENTS_MAX);
    self->file_number = file_number;
    snprintf (self->name, sizeof self->name, "%03" PRIu32 ".seg", file_number % SEGMENTS_MAX);
}

void segment_temporary_name (uint32_t file_number, char *name)
{
    snprintf (name, SEGMENT_NAME, "%03" PRIu32 ".tmp", file_number % SEGMENTS_MAX);
}

void segment_destroy (segment_t **self_p, disk_t *disk)
{
    segment_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    disk->close (disk, self->file);
    free (self);
}

int segment_write_header (const segment_t *self, disk_t *disk, uint64_t id)
{
    uint8_t bytes[SEGMENT_HEADER];
    segment_header_t header = {.version = VERSION_WRITES, .id = id, .lap = self->lap, .size = self->size};
    segment_header_encode (&header, bytes);
    int rc = disk->write (disk, self->file, bytes, sizeof bytes, 0);
    return rc == 0 ? disk->sync (disk, self->file) : rc;
}

void segments_add (segments_t *self, segment_t *segment)
{
    ASSERT (self->count < SEGMENTS_MAX);
    ASSERT (self->count == 0 || self->at[self->count - 1]->lap < segment->lap);
    self->at[self->count++] = segment;
}

segment_t *segments_shift (segments_t *self)
{
    ASSERT (self->count > 0);
    segment_t *segment = self->at[0];
    memmove (self->at, self->at + 1, --self->count * sizeof *self->at);
    return segment;
}

uint32_t segments_free_file_number (const segments_t *self)
{
    bool used[SEGMENTS_MAX] = {false};
    for (size_t i = 0; i < self->count; i++)
        used[self->at[i]->file_number] = true;
    uint32_t file_number = 0;
    while (file_number < SEGMENTS_MAX && used[file_number])
        file_number++;
    return file_number;
}

size_t segments_find_lsn (const segments_t *self, uint64_t lsn)
{
    size_t found = 0;
    for (size_t i = 0; i < self->count; i++)
        if (self->at[i]->first_lsn != 0 && self->at[i]->first_lsn <= lsn)
            found = i;
    return found;
}

void segments_close (segments_t *self, disk_t *disk)
{
    for (size_t i = 0; i < self->count; i++)
        segment_destroy (&self->at[i], disk);
    self->count = 0;
}

/* --- loading ----------------------------------------------------------------- */

typedef struct s_names {
    bool segment[SEGMENTS_MAX];
    bool temporary[SEGMENTS_MAX];
} s_names_t;

static void s_visit_name (void *arg, const char *name)
{
    s_names_t *names = arg;
    if (strlen (name) != 7 || strspn (name, "0123456789") != 3)
        return;
    unsigned long file_number = strtoul (name, NULL, 10);
    if (strcmp (name + 3, ".seg") == 0)
        names->segment[file_number] = true;
    else if (strcmp (name + 3, ".tmp") == 0)
        names->temporary[file_number] = true;
}

static int s_check_header (segments_t *self, segment_t *segment, disk_t *disk, const uint8_t *bytes,
                           errinfo_t *error)
{
    segment_header_t header;
    int rc = segment_header_decode (bytes, &header);
    if (rc == TXC_EVERSION)
        return error_set (error, rc, "%s/%s has the log format %" PRIu32 ", but this program reads format %d",
                          disk->directory, segment->name, header.version, VERSION_READS);
    if (rc != TXC_OK)
        return error_set (error, rc, "%s/%s is damaged at offset 0: the segment header is not valid",
                          disk->directory, segment->name);
    if (self->id != 0 && header.id != self->id)
        return error_set (error, TXC_ECORRUPT, "%s/%s belongs to another log than the other files",
                          disk->directory, segment->name);

    self->id = header.id;
    segment->lap = header.lap;
    segment->size = header.size;
    return TXC_OK;
}

static int s_load_one (segments_t *self, segment_t *segment, disk_t *disk, disk_mode_t mode, errinfo_t *error)
{
    int rc = disk->open (disk, segment->name, mode, &segment->file);
    if (rc < 0)
        return disk_error (disk, "open", segment->name, rc, error);

    /* Recovery takes all that it reads as durable.  But a killed process may have left groups only in the
     * kernel's cache, so the file is forced first.  After a failed fdatasync, the cache can have data that
     * never reached the disk, so it is dropped, too. */
    if (mode == DISK_WRITE) {
        rc = disk->sync (disk, segment->file);
        if (rc == 0)
            rc = disk->forget (disk, segment->file);
        if (rc < 0)
            return disk_error (disk, "force", segment->name, rc, error);
    }

    uint8_t bytes[SEGMENT_HEADER] = {0};
    uint64_t size = 0;
    ssize_t n = disk->read (disk, segment->file, bytes, sizeof bytes, 0);
    rc = n < 0 ? (int) n : disk->size (disk, segment->file, &size);
    if (rc < 0)
        return disk_error (disk, "read", segment->name, rc, error);

    rc = s_check_header (self, segment, disk, bytes, error);
    if (rc == TXC_OK && size < segment->size)
        rc = error_set (error, TXC_ECORRUPT,
                        "%s/%s is damaged at offset %" PRIu64 ": the file is truncated, and had %" PRIu64
                        " bytes",
                        disk->directory, segment->name, size, segment->size);
    return rc;
}

static int s_compare (const void *a, const void *b)
{
    const segment_t *x = *(segment_t *const *) a, *y = *(segment_t *const *) b;
    return (x->lap > y->lap) - (x->lap < y->lap);
}

static int s_load_all (segments_t *self, const s_names_t *names, disk_t *disk, disk_mode_t mode,
                       errinfo_t *error)
{
    for (uint32_t file_number = 0; file_number < SEGMENTS_MAX; file_number++) {
        if (!names->segment[file_number])
            continue;
        segment_t *segment = mem_calloc (1, sizeof *segment);
        segment_set_name (segment, file_number);
        self->at[self->count++] = segment;
        int rc = s_load_one (self, segment, disk, mode, error);
        if (rc != TXC_OK)
            return rc;
    }

    if (self->count > 0)
        qsort (self->at, self->count, sizeof *self->at, s_compare);
    for (size_t i = 1; i < self->count; i++)
        if (self->at[i]->lap == self->at[i - 1]->lap)
            return error_set (error, TXC_ECORRUPT,
                              "%s/%s and %s have the same lap %" PRIu64 ": one of them is a copy",
                              disk->directory, self->at[i - 1]->name, self->at[i]->name, self->at[i]->lap);
    return TXC_OK;
}

static int s_remove_temporary (const s_names_t *names, disk_t *disk, errinfo_t *error)
{
    for (uint32_t file_number = 0; file_number < SEGMENTS_MAX; file_number++) {
        char name[SEGMENT_NAME];
        if (!names->temporary[file_number])
            continue;
        segment_temporary_name (file_number, name);
        int rc = disk->remove (disk, name);
        if (rc < 0)
            return disk_error (disk, "remove", name, rc, error);
    }
    return TXC_OK;
}

int segments_load (segments_t *self, disk_t *disk, disk_mode_t mode, errinfo_t *error)
{
    s_names_t names = {0};
    memset (self, 0, sizeof *self);
    int rc = disk->list (disk, s_visit_name, &names);
    if (rc < 0)
        return disk_error (disk, "list", "", rc, error);

    rc = s_load_all (self, &names, disk, mode, error);
    if (rc == TXC_OK && mode == DISK_WRITE)
        rc = s_remove_temporary (&names, disk, error);
    if (rc == TXC_OK && mode == DISK_WRITE) {
        /* A process that has renamed a file may have been killed before it forced the directory. */
        int forced = disk->sync_directory (disk);
        rc = forced < 0 ? disk_error (disk, "force", "", forced, error) : TXC_OK;
    }

    if (rc != TXC_OK)
        segments_close (self, disk);
    return rc;
}
