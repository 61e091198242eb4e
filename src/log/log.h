/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log.h - the durable log of a replica.
 *
 * A log is a directory of segment files.  Its entries are bytes with a small
 * number, their kind.  Both come from the caller and mean nothing to the log.
 * Entries are numbered from 1 without gaps; this number is the LSN.  The log
 * has its own thread, which forces all waiting entries with one write (group
 * commit).
 *
 * Only one thread, the producer, may call these functions.  log_fd becomes
 * readable when entries have become durable, when the log gets low on space or
 * has space again, and when it has failed.
 *
 * Order of calls: open, replay once, then append, checkpoint, close.
 *
 * A failed write or fdatasync is final.  The kernel may have dropped the data,
 * so nothing is tried again.  From then on, append returns the error,
 * nothing more becomes durable, and the daemon must end.
 */
#ifndef LOG_LOG_H
#define LOG_LOG_H

#include <stddef.h>
#include <stdint.h>

#include "base/parts.h"
#include "core/protocol/message.h"

enum {
    LOG_ENTRY_MAX = 32768,  /* the largest entry in bytes; a checkpoint can have any size */
    LOG_SEGMENTS_MAX = 1000 /* the largest number of files */
};

typedef struct log log_t;

typedef struct log_options {
    /* The size of a new segment file: 131,072 bytes to 1 GiB, rounded up to a multiple of 4,096 [16 MiB]. */
    uint64_t segment_size;

    /* The largest number of files, 3 to 1,000.  A running checkpoint can use more [64]. */
    uint32_t max_segments;

    uint32_t lazy_ms; /* an entry that is not forced is durable after this time at the latest [50] */
} log_options_t;

typedef struct log_stats {
    uint64_t entries, bytes; /* that were appended, without headers and padding */
    uint64_t groups;         /* that were written */
    uint64_t forced;         /* number of fdatasync calls for groups */
    uint64_t forced_us;      /* the time that these calls have taken */
    uint64_t checkpoints;    /* that became durable */
    uint64_t segments;       /* number of files */
    uint64_t free_bytes;     /* in existing files */
    /* at open: the entries that were found, and the bytes that were removed at the end */
    uint64_t replayed, cut_bytes;
} log_stats_t;

/* Opens the log in this directory.  The directory is created with mode 0700 if its parent exists.  options:
 * NULL or fields with 0 mean the default values.  Locks the log against other processes, finds its end,
 * removes an incomplete end, and makes sure that everything before it is durable.  On failure NULL, with
 * *error set: TXC_ELOCKED (the text names the process), TXC_ECORRUPT (durable data is damaged; the text names
 * file and offset), TXC_EVERSION, TXC_ENOSPACE, TXC_EPERM, TXC_EINVAL, TXC_EIO. */
log_t *log_open (const char *directory, const log_options_t *options, errinfo_t *error);

/* Forces everything that was appended, stops the thread, and sets the caller's pointer to NULL.  Returns
 * TXC_OK, or the code of log_error. */
int log_close (log_t **self_p);

/* bytes are valid only during the call.  If the function does not return 0, the replay ends and returns this
 * value. */
typedef int (log_visit_t) (void *arg, uint64_t lsn, uint32_t kind, const void *bytes, size_t size);

/* Visits the last checkpoint, unless it is empty (its lsn is that of the first entry after it).  Then visits
 * in order every entry that the checkpoint does not cover.  Can be called once, before the first append.
 * Without this call, nothing is visited.  TXC_OK, TXC_ENOMEM, TXC_EIO, TXC_ECORRUPT, or the value that visit
 * returned. */
int log_replay (log_t *self, log_visit_t *visit, void *arg, errinfo_t *error);

/* Returns the LSN of the next entry. */
uint64_t log_next (const log_t *self);

/* Appends an entry.  The bytes are copied.  *lsn (may be NULL) is its number.  The thread gets it after
 * log_flush.  forced: it must be durable at once, with everything before it.  Otherwise it is written with
 * the next forced one, or after lazy_ms.  TXC_OK; TXC_EINVAL: larger than LOG_ENTRY_MAX; TXC_ENOSPACE: the
 * log is full; TXC_EOVERLOAD: the disk is too slow; or the code of log_error.  After an error nothing was
 * appended. */
int log_append (log_t *self, uint32_t kind, const void *bytes, size_t size, bool forced, uint64_t *lsn);

/* Gives the appended entries to the thread.  Call it once in each round of the daemon's loop. */
void log_flush (log_t *self);

/* Begins a checkpoint: the state that results from all entries before LSN keep, so that these can be deleted.
 * Entries from keep on are replayed after it.  keep can be at most log_next.  The log takes the parts from
 * the caller.  They can be large, because they are written in slices between the entries.  Old segments are
 * used again when the checkpoint is durable; until then, the previous checkpoint counts.  parts NULL: there
 * is no state, because the caller has appended it as entries from keep on.  Includes log_flush.  TXC_OK.
 * After any other result the parts still belong to the caller: TXC_PENDING: a checkpoint is running;
 * TXC_EINVAL: keep is too high, or lower than that of the last one; or the code of log_error. */
int log_checkpoint (log_t *self, uint32_t kind, parts_t *parts, uint64_t keep);

/* True while a checkpoint is running. */
bool log_is_checkpointing (const log_t *self);

/* Returns the bytes of the log since the start of the last durable checkpoint.  If there are many, a new
 * checkpoint is useful. */
uint64_t log_size (const log_t *self);

/* True if there is no space for another segment: begin nothing new, finish what is running, and make a
 * checkpoint if log_can_shrink.  When this becomes true, there is still space for most of a segment. */
bool log_is_low (const log_t *self);

/* True if a checkpoint that begins now would free a segment.  Otherwise it would only use up the remaining
 * space. */
bool log_can_shrink (const log_t *self);

/* Returns an eventfd for poll, which belongs to the log.  log_durable clears it. */
int log_fd (const log_t *self);

/* Clears the eventfd.  Returns the LSN up to which every entry is durable. */
uint64_t log_durable (log_t *self);

/* TXC_OK, or the reason why the log failed.  *error (may be NULL) names the file and errno.  A failed log
 * never recovers, so the daemon must end. */
int log_error (log_t *self, errinfo_t *error);

/* Gives the numbers as of the last finished write.  Never waits for the disk. */
void log_stats (log_t *self, log_stats_t *stats);

#endif
