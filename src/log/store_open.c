/* SPDX-License-Identifier: Apache-2.0 */
/* store_open.c - opens a log's files, replays their entries, and closes them. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "log/store_impl.h"

static int s_check_options (const store_options_t *options, errinfo_t *error)
{
    if (options->segment_size < SEGMENT_MIN || options->segment_size > 1u << 30 ||
        options->segment_size % BLOCK != 0)
        return error_set (error, TXC_EINVAL,
                          "the segment size is %" PRIu64
                          " bytes, but must be a multiple of %d from %d to 1 GiB",
                          options->segment_size, BLOCK, SEGMENT_MIN);
    if (options->max_segments < 3 || options->max_segments > SEGMENTS_MAX)
        return error_set (error, TXC_EINVAL, "the number of segments is %" PRIu32 ", but must be 3 to %d",
                          options->max_segments, SEGMENTS_MAX);
    return TXC_OK;
}

static int s_lock (store_t *self, errinfo_t *error)
{
    long pid;
    int rc = self->disk->lock (self->disk, "lock", &self->lock, &pid);
    if (rc == -EWOULDBLOCK && pid != 0)
        return error_set (error, TXC_ELOCKED, "the log %s is in use by process %ld", self->disk->directory,
                          pid);
    if (rc == -EWOULDBLOCK)
        return error_set (error, TXC_ELOCKED, "the log %s is in use by another process",
                          self->disk->directory);
    return rc < 0 ? disk_error (self->disk, "lock", "lock", rc, error) : TXC_OK;
}

/* Creates the first segment of a new log. */
static int s_format (store_t *self, errinfo_t *error)
{
    self->segments.id = self->options.new_id ? self->options.new_id : 1;
    int rc = TXC_PENDING;
    while (rc == TXC_PENDING)
        rc = store_prepare (self, false);

    if (rc == TXC_OK && self->segments.count == 0)
        rc = error_set (&self->error, TXC_ENOSPACE,
                        "no space for the first segment of the log %s (%" PRIu64 " bytes)",
                        self->disk->directory, self->options.segment_size);

    if (rc != TXC_OK && error)
        *error = self->error;
    return rc;
}

/* Finds the end of the log, wipes the remains behind the end, and sets the store up to append there. */
static int s_recover (store_t *self, errinfo_t *error)
{
    recovery_t *recovery = self->recovery = mem_calloc (1, sizeof *recovery);
    int rc = recover (self->disk, &self->segments, recovery, error);
    if (rc == TXC_OK)
        rc = recover_wipe (self->disk, &self->segments, recovery, &self->stats.cut_bytes, error);
    if (rc != TXC_OK)
        return rc;

    self->live = recovery->needed;
    self->current = recovery->segment;
    self->offset = recovery->offset;
    self->number = recovery->last + 1;
    self->next_lsn = recovery->next_lsn;

    /* All that was found is durable, because segments_load has forced all files. */
    self->durable_number = recovery->last;
    self->durable_lsn = recovery->next_lsn - 1;
    self->written = recovery->written;
    self->last_checkpoint = recovery->last_checkpoint;
    self->keep = recovery->checkpoint.number ? recovery->checkpoint.keep : 1;
    self->checkpoint_written = recovery->checkpoint.written;
    return TXC_OK;
}

static int s_open (store_t *self, errinfo_t *error)
{
    int rc = s_check_options (&self->options, error);
    if (rc == TXC_OK)
        rc = s_lock (self, error);
    if (rc == TXC_OK)
        rc = segments_load (&self->segments, self->disk, DISK_WRITE, error);
    if (rc == TXC_OK && self->segments.count == 0)
        rc = s_format (self, error);
    return rc == TXC_OK ? s_recover (self, error) : rc;
}

store_t *store_open (disk_t *disk, const store_options_t *options, errinfo_t *error)
{
    store_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, STORE_MAGIC);
    self->disk = disk;
    self->options = *options;
    self->group = mem_alloc (GROUP_MAX);
    self->dirty = mem_calloc (SEGMENTS_MAX, sizeof (segment_t *));
    self->forcing = mem_calloc (SEGMENTS_MAX, sizeof (segment_t *));
    if (s_open (self, error) != TXC_OK)
        store_abandon (&self);
    return self;
}

int store_replay (store_t *self, log_visit_t *visit, void *arg, errinfo_t *error)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    ASSERT (self->recovery->next_lsn == self->next_lsn); /* allowed only before the first append */

    /* recovery->needed is an index into the list of segments, which has shifted if free ones were used again.
     * `live` began with the same value, and has followed these shifts. */
    self->recovery->needed = self->live;
    int rc = recover_replay (self->disk, &self->segments, self->recovery, visit, arg, &self->stats.replayed,
                             error);

    /* Reading has filled the kernel's cache with large folios, which make writes slower (store_space.c). */
    for (size_t i = 0; i < self->segments.count; i++)
        (void) self->disk->forget (self->disk, self->segments.at[i]->file);
    return rc;
}

void store_abandon (store_t **self_p)
{
    store_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    MAGIC_CLEAR (self, STORE_MAGIC);
    segment_destroy (&self->making.segment, self->disk);
    segments_close (&self->segments, self->disk);
    if (self->lock)
        self->disk->close (self->disk, self->lock);
    free (self->recovery);
    free (self->group);
    free (self->dirty);
    free (self->forcing);
    free (self);
}

/* Writes a group without records, which reports all earlier groups as durable.  Does nothing if there is no
 * space, or if no group was written since the store was opened. */
static int s_vouch (store_t *self)
{
    if (self->number == self->recovery->last + 1 || store_room (self) == 0)
        return TXC_OK;
    self->used = GROUP_HEADER;
    self->records = 0;
    self->first_lsn = self->next_lsn;
    int rc = store_seal (self);
    return rc == TXC_OK ? store_sync (self) : rc;
}

int store_close (store_t **self_p)
{
    store_t *self = *self_p;
    if (!self)
        return TXC_OK;

    MAGIC_CHECK (self, STORE_MAGIC);
    int rc = store_sync (self);
    if (rc == TXC_OK)
        rc = s_vouch (self);
    store_drop_making (self);
    store_abandon (self_p);
    return rc;
}
