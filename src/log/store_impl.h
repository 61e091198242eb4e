/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store_impl.h - internal interface of the store, shared by its source files.
 *
 *   store.c             entries: append, write, sync
 *   store_group.c       groups of records
 *   store_open.c        open, replay, close
 *   store_space.c       segments: reserve, switch, recycle, free space
 *   store_checkpoint.c  checkpoints
 */
#ifndef LOG_STORE_IMPL_H
#define LOG_STORE_IMPL_H

#include <stdint.h>

#include "base/check.h"
#include "log/format.h"
#include "log/recover.h"
#include "log/segment.h"
#include "log/store.h"

#define STORE_MAGIC 0x7c05704eu

enum {
    GROUP_MAX = 256 << 10 /* the largest group in bytes */
};

/* A new segment that is being filled with zeros. */
typedef struct making {
    segment_t *segment; /* NULL: none */
    uint64_t filled;    /* filled with zeros up to here */
} making_t;

typedef struct checkpointing {
    bool active;
    bool sealed; /* its last chunk was written in the group last_group */
    uint64_t number, keep, written;
    uint32_t kind;
    const parts_t *parts;
    size_t size, done;
    bool started; /* necessary because done can be 0 after the first chunk, if size is 0 */
    uint64_t lap; /* of the segment with its first chunk; 0: not written yet */
    uint64_t last_group;
} checkpointing_t;

struct store {
    uint32_t magic;
    disk_t *disk;
    disk_file_t *lock;
    store_options_t options;
    segments_t segments; /* [0, live) are free, [live, current] are in use, the others are reserves */
    size_t live, current;
    uint64_t offset; /* of the next group in the current segment */
    uint64_t number; /* of the next group */
    uint64_t next_lsn;
    uint64_t durable_number, durable_lsn;
    uint64_t written; /* bytes of all groups since the first valid one at the start */
    uint8_t *group;   /* the group that is being built */
    size_t used;      /* the bytes in `group` so far; 0: the group is empty */
    uint32_t records;
    uint64_t first_lsn;           /* of the group */
    segment_t **dirty, **forcing; /* segments that must be forced, and those that are being forced */
    size_t n_dirty;
    making_t making;
    bool no_space; /* the disk was too full for another segment */
    bool low;
    checkpointing_t checkpoint;
    /* number, keep and position of the last durable checkpoint */
    uint64_t last_checkpoint, keep, checkpoint_written;
    recovery_t *recovery; /* needed until the first append */
    errinfo_t error;      /* code 0: no error */
    log_stats_t stats;
};

/* Marks the store as failed for good, because an operation on a file failed.  Returns the code. */
int store_fail (store_t *self, const char *what, const char *name, int rc);

/* Continues in the next segment, and creates it if necessary.  TXC_ENOSPACE: nothing has changed. */
int store_switch (store_t *self);

/* Frees the segments before the last durable checkpoint. */
void store_cut (store_t *self, size_t live);

/* Removes the segment that is being created. */
void store_drop_making (store_t *self);

/* Puts a record into the group: head, then tail.  TXC_OK, TXC_ENOSPACE, or the code of the failure. */
int store_put (store_t *self, uint32_t kind, uint32_t flags, const void *head, size_t head_size,
               const void *tail, size_t tail_size);

/* Completes the current group and writes it, even if the group has no records. */
int store_seal (store_t *self);

/* Called after a sync: the running checkpoint may have become durable. */
void store_checkpoint_synced (store_t *self);

static inline segment_t *store_segment (const store_t *self)
{
    return self->segments.at[self->current];
}

static inline uint64_t store_room (const store_t *self)
{
    return store_segment (self)->size - self->offset;
}

static inline bool store_has_next_segment (const store_t *self)
{
    return self->current + 1 < self->segments.count;
}

static inline bool checkpointing_is_complete (const checkpointing_t *checkpoint)
{
    return checkpoint->started && checkpoint->done == checkpoint->size;
}

#endif
