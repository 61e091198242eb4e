/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store.h - the engine of the log: segments, groups, recovery.
 *
 * It is synchronous, single-threaded and deterministic: it uses files through a
 * disk_t, and reads no clock.  log.h adds a thread.  format.h explains the
 * format, and recover.h the recovery.
 *
 * append puts an entry into the current group.  write completes the group and
 * gives it to the operating system.  sync makes everything durable.  After an
 * error other than TXC_ENOSPACE, the store has failed for good.
 */
#ifndef LOG_STORE_H
#define LOG_STORE_H

#include <stddef.h>
#include <stdint.h>

#include "core/protocol/message.h"
#include "log/disk.h"
#include "log/log.h"

typedef struct store store_t;

typedef struct store_options {
    uint64_t segment_size; /* as in log_options_t */
    uint32_t max_segments;
    uint64_t new_id; /* a random number, used if the log is new */
} store_options_t;

/* Opens or creates the log on this disk, which must exist longer than the store.  Errors as in log_open. */
store_t *store_open (disk_t *disk, const store_options_t *options, errinfo_t *error);

/* Forces everything that was appended, records that it is durable (so that later damage is detected), and
 * frees the store.  A failed store is only freed. */
int store_close (store_t **self_p);

/* Frees the store without writing anything, as if the process had been killed. */
void store_abandon (store_t **self_p);

/* Like log_replay. */
int store_replay (store_t *self, log_visit_t *visit, void *arg, errinfo_t *error);

/* TXC_OK; TXC_EINVAL or TXC_ENOSPACE: nothing was appended; or the code of the failure. */
int store_append (store_t *self, uint32_t kind, const void *bytes, size_t size, uint64_t *lsn);

/* Completes the group and writes it.  TXC_OK also if there is nothing to write. */
int store_write (store_t *self);

/* write, then fdatasync. */
int store_sync (store_t *self);

/* sync in three parts, for a caller with a lock.  begin writes, and lists what must be forced.  force may run
 * while other calls are made, except sync_begin, sync_end, prepare and close.  end handles the result. */
struct segment;
typedef struct store_ticket {
    struct segment **segments; /* owned by the store */
    size_t count;
    uint64_t number, lsn; /* groups and entries up to these numbers are durable afterwards */
    size_t failed;        /* the index of the segment for which force failed */
} store_ticket_t;
int store_sync_begin (store_t *self, store_ticket_t *ticket);
int store_force (disk_t *disk, store_ticket_t *ticket); /* 0 or a negative errno */
int store_sync_end (store_t *self, const store_ticket_t *ticket, int forced);

/* Begins a checkpoint, like log_checkpoint.  But the parts still belong to the caller, and must not change
 * until is_checkpointing is false.  Each step appends one slice.  After the last one and a sync, the space
 * before the checkpoint is free.  step returns TXC_OK, TXC_ENOSPACE (the rest must wait for space), or the
 * code of the failure. */
int store_checkpoint (store_t *self, uint32_t kind, const parts_t *parts, uint64_t keep);
int store_checkpoint_step (store_t *self);
bool store_is_checkpointing (const store_t *self); /* true until it is durable */
bool store_is_stepping (const store_t *self);      /* true while there are slices to append */

/* Returns the number of bytes that entries should leave free.  A checkpoint of about this size then still
 * fits into a full log, and frees the rest. */
uint64_t store_spare (const store_t *self);

/* One step to prepare the next segment before it is needed.  TXC_PENDING: more steps are left; TXC_OK:
 * nothing is left to do; or the code of the failure.  retry: try again although the disk was full the last
 * time. */
int store_prepare (store_t *self, bool retry);

/* True if the next segment is not ready, and there is no space for it. */
bool store_is_low (const store_t *self);

/* True if a checkpoint that begins now would free a segment. */
bool store_can_shrink (const store_t *self);

uint64_t store_next (const store_t *self);     /* the LSN of the next entry */
uint64_t store_durable (const store_t *self);  /* entries up to this LSN are durable */
uint64_t store_keep_lsn (const store_t *self); /* keep of the last durable checkpoint, or 1 */
uint64_t store_size (const store_t *self);     /* as log_size */
bool store_is_dirty (const store_t *self);     /* there are entries that are not durable */

/* Returns the bytes that can certainly be appended, with headers and padding. */
uint64_t store_free_bytes (const store_t *self);

/* TXC_OK, or the reason why the store failed. */
int store_error (const store_t *self, errinfo_t *error);

void store_stats (const store_t *self, log_stats_t *stats);

#endif
