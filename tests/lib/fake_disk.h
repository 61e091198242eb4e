/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fake_disk.h - a disk in memory that loses and tears unsynced writes in a crash.
 *
 * Written data is visible at once, as in a page cache, and durable after sync. A crash of the machine keeps a
 * random subset of the unsynced sectors of 512 bytes. It also keeps a random subset of the creations, renames
 * and removals since the last sync_directory. A failed sync behaves as in Linux: the data stays visible and
 * counts as clean, but is gone after a crash.
 *
 * Deterministic: the seeds come from the caller.  A lock inside makes it fit
 * for the threaded log.
 */
#ifndef LIB_FAKE_DISK_H
#define LIB_FAKE_DISK_H

#include <stddef.h>
#include <stdint.h>

#include "log/disk.h"

typedef struct fake_disk fake_disk_t;

/* Faults to come; all zero is none.  A countdown of n lets n - 1 calls pass and makes the n-th one fail. */
typedef struct fake_faults {
    uint32_t write_in, read_in, sync_in; /* countdowns; the call fails with -error */
    int error;                           /* a positive errno [EIO] */
    uint64_t capacity;                   /* bytes of all files together; beyond: -ENOSPC.  0: no limit */
    bool read_only;                      /* every call that would change the disk fails with -EROFS */
} fake_faults_t;

fake_disk_t *fake_disk_new (void);
void fake_disk_destroy (fake_disk_t **self_p);

/* The table to give to the log; owned by the disk, its destroy does nothing. */
disk_t *fake_disk_table (fake_disk_t *self);

/* The faults, to be changed by the test at any time when no other thread uses the disk. */
fake_faults_t *fake_disk_faults (fake_disk_t *self);
/* The fault of that name, also while one does. */
void fake_disk_set_capacity (fake_disk_t *self, uint64_t bytes);

/* The machine loses power: open files and the lock go, and what was not forced, at random. */
void fake_disk_crash (fake_disk_t *self, uint64_t seed);

/* The process is killed: open files and the lock go, all that was written stays visible, forced or not. */
void fake_disk_kill (fake_disk_t *self);

/* The visible bytes of a file, for tests that damage it (they change what is durable, too: call
 * fake_disk_settle afterwards).  NULL if there is no such file. */
uint8_t *fake_disk_bytes (fake_disk_t *self, const char *name, uint64_t *size);

/* Cuts a file to size, visibly and durably. */
void fake_disk_truncate (fake_disk_t *self, const char *name, uint64_t size);

/* Makes everything visible durable. */
void fake_disk_settle (fake_disk_t *self);

typedef struct fake_counts {
    uint64_t writes, syncs, lost_sectors, crashes, failed;
} fake_counts_t;
fake_counts_t fake_disk_counts (const fake_disk_t *self);

#endif
