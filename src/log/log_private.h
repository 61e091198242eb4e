/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_private.h - internal interface of the log, shared by its source files.
 *
 *   log.c          the producer's side; opening and closing
 *   log_thread.c   the log's thread
 *
 *   producer    append: into `pending`                   no lock
 *               flush:  move `pending` to `queue`        queue_lock
 *   log thread  `queue` into the store, write the group  store_lock (and queue_lock inside)
 *               fdatasync                                no lock
 *               note what is durable, recycle, prepare   store_lock
 *
 * An entry gets its LSN in append.  Entries enter the store in this order, because only the log's thread
 * empties the queue.  The producer takes store_lock only for the replay, and to read the text of a failure.
 *
 * The producer reserves space before an entry gets its LSN.  So the log's
 * thread never finds the log full.  After the thread has taken a batch, it
 * first publishes the free space, and then releases the batch's reservation.
 */
#ifndef LOG_LOG_PRIVATE_H
#define LOG_LOG_PRIVATE_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/check.h"
#include "log/batch.h"
#include "log/log.h"
#include "log/store.h"

typedef struct log_request {
    bool waiting; /* given to the thread, but not yet in the store */
    uint32_t kind;
    parts_t parts;
    uint64_t keep;
} log_request_t;

struct log {
    uint32_t magic;
    disk_t *disk;
    log_options_t options;
    int fd;
    pthread_t thread;
    bool running;
    uint64_t retry_ms; /* only for the thread: when to try a full disk again (CLOCK_MONOTONIC) */

    /* only for the producer */
    batch_t pending;
    uint64_t next_lsn, keep, checkpoints;

    pthread_mutex_t queue_lock; /* for everything that the producer gives to the thread: */
    pthread_cond_t wake;
    batch_t queue;
    log_request_t request;
    bool urgent; /* something must be forced at once */
    bool lazy;   /* something must be forced within lazy_ms */
    bool stop;
    log_stats_t stats; /* a copy, because store_lock is held during writes */

    pthread_mutex_t store_lock; /* for the following: */
    store_t *store;
    uint64_t forced_us;
    batch_t draining;   /* swapped with the queue, so that its memory is used again */
    parts_t checkpoint; /* the store reads it */

    atomic_uint_least64_t durable, free_bytes, claimed, size, checkpointed;
    atomic_bool low, can_shrink;
    atomic_int failed; /* the code of the error, or 0 */
};

static inline void log_lock (pthread_mutex_t *mutex)
{
    int rc = pthread_mutex_lock (mutex);
    ASSERT (rc == 0);
}

static inline void log_unlock (pthread_mutex_t *mutex)
{
    int rc = pthread_mutex_unlock (mutex);
    ASSERT (rc == 0);
}

/* --- with store_lock held */
/* Publishes the state of the log for the producer, and wakes it if something has changed. */
void log_publish (log_t *self);

/* The main function of the log's thread.  arg is the log. */
void *log_run (void *arg);

#endif
