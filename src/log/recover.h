/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recover.h - finds the valid contents of a log after any kind of stop.
 *
 * After a crash, groups that were written but not forced may be missing or
 * damaged, in any combination.  Groups that were forced are there.  So a bad
 * place is an incomplete end if no later group was ever durable, and damage
 * otherwise.  To distinguish the two, each group has the number up to which all
 * groups were durable when it was written.  Let D be the highest such number in
 * any intact group.  Then:
 *
 *   - A missing group with a number <= D was durable.  The log is damaged, and
 *     is refused, unless the last durable checkpoint no longer needs this
 *     group.
 *   - The first missing group with a number > D is the end of the log.  Nobody
 *     was told that it or any later group is durable, because a sync forces
 *     everything that was written before.  The remains are overwritten, so that
 *     they can never come back.
 *
 * No later group reports the last groups before a crash as durable, so damage
 * to them looks like an incomplete end.  When a store is closed normally, it
 * writes one more group, which reports all others as durable.
 */
#ifndef LOG_RECOVER_H
#define LOG_RECOVER_H

#include <stdint.h>

#include "core/protocol/message.h"
#include "log/disk.h"
#include "log/segment.h"
#include "log/store.h"

/* A complete checkpoint. */
typedef struct checkpoint_location {
    uint64_t number;  /* of the checkpoint; 0: there is none */
    uint64_t total;   /* size in bytes */
    uint64_t keep;    /* the first LSN that the checkpoint does not cover */
    size_t segment;   /* index of the segment that has the group with its first chunk */
    uint64_t written; /* bytes of the groups before that group */
    uint32_t kind;
} checkpoint_location_t;

typedef struct recovery {
    uint64_t durable;         /* D, see above */
    uint64_t first, last;     /* numbers of the valid groups; last 0: there is none */
    uint64_t first_lsn;       /* of the first of them */
    uint64_t next_lsn;        /* of the next entry */
    uint64_t last_checkpoint; /* the highest number of any checkpoint, complete or not */
    uint64_t written;         /* bytes of the valid groups */
    size_t segment;           /* where the next group goes: index and offset */
    uint64_t offset;
    checkpoint_location_t checkpoint; /* the last complete one */
    size_t needed;                    /* index of the first segment that is still needed */
} recovery_t;

/* Reads the segments, of which there must be at least one, and sets their first_lsn.  Changes nothing on
 * disk.  TXC_OK, TXC_ECORRUPT, TXC_EIO, TXC_ENOMEM. */
int recover (disk_t *disk, segments_t *segments, recovery_t *recovery, errinfo_t *error);

/* Overwrites durably what follows the end.  *cut: how many bytes there were. */
int recover_wipe (disk_t *disk, const segments_t *segments, const recovery_t *recovery, uint64_t *cut,
                  errinfo_t *error);

/* Visits the checkpoint and the entries, like log_replay.  *entries: the number of entries. */
int recover_replay (disk_t *disk, const segments_t *segments, const recovery_t *recovery, log_visit_t *visit,
                    void *arg, uint64_t *entries, errinfo_t *error);

/* Finds the first segment whose groups must be read.  All earlier ones were free when a later group was
 * written. */
int recover_first (disk_t *disk, const segments_t *segments, size_t *first, errinfo_t *error);

/* Finds D in the groups from this segment on. */
int recover_durable (disk_t *disk, const segments_t *segments, size_t first, uint64_t *durable,
                     errinfo_t *error);

#endif
