/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "log/log.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/random.h>
#include <unistd.h>

#include "base/mem.h"
#include "log/format.h"
#include "log/log_impl.h"
#include "log/log_private.h"

#define LOG_MAGIC 0x7c010601u

enum {
    CLAIMED_MAX = 64 << 20, /* limit of bytes that are not written yet */
    BATCH_COST = 2 * BLOCK  /* the header of a batch's group and its padding */
};

/* --- the producer's thread --- */

/* Moves `pending` to the queue, whose lock is held. */
static void s_hand_over (log_t *self)
{
    if (self->pending.used > 0)
        batch_move (&self->queue, &self->pending);
}

void log_flush (log_t *self)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    if (self->pending.used == 0)
        return;
    bool urgent = self->pending.forced;
    log_lock (&self->queue_lock);
    s_hand_over (self);

    /* A sleeping thread must be woken for the first urgent entry, and for the first lazy one to start its
     * timer. */
    bool wake = !self->urgent && (urgent || !self->lazy);
    if (urgent)
        self->urgent = true;
    self->lazy = true;
    log_unlock (&self->queue_lock);

    /* The signal comes last, because the thread would otherwise wake up only to wait for the lock. */
    if (wake)
        pthread_cond_signal (&self->wake);
}

/* Reserves space for an entry.  The header and the padding of a full group are less than 1/32 of it.  Those
 * of the last group, which is not full, are in BATCH_COST. */
static int s_claim (log_t *self, size_t size)
{
    int failed = atomic_load (&self->failed);
    if (failed != TXC_OK)
        return failed;
    if (size > LOG_ENTRY_MAX)
        return TXC_EINVAL;

    uint64_t cost = RECORD_HEADER + size;
    cost += cost / 32 + 1;
    if (self->pending.used == 0)
        cost += BATCH_COST;

    uint64_t claimed = atomic_fetch_add (&self->claimed, cost) + cost;
    if (claimed > atomic_load (&self->free_bytes) || claimed > CLAIMED_MAX) {
        atomic_fetch_sub (&self->claimed, cost);
        return atomic_load (&self->low) ? TXC_ENOSPACE : TXC_EOVERLOAD;
    }
    self->pending.cost += cost;
    return TXC_OK;
}

int log_append (log_t *self, uint32_t kind, const void *bytes, size_t size, bool forced, uint64_t *lsn)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    int rc = s_claim (self, size);
    if (rc != TXC_OK)
        return rc;

    batch_item_t item = {.lsn = self->next_lsn++, .kind = kind, .size = (uint32_t) size};
    batch_add (&self->pending, &item, bytes);
    if (forced)
        self->pending.forced = true;
    if (lsn)
        *lsn = item.lsn;
    return TXC_OK;
}

int log_checkpoint (log_t *self, uint32_t kind, parts_t *parts, uint64_t keep)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    int failed = atomic_load (&self->failed);
    if (failed != TXC_OK)
        return failed;
    if (log_is_checkpointing (self))
        return TXC_PENDING;
    if (keep > self->next_lsn || keep < self->keep)
        return TXC_EINVAL;

    self->keep = keep;
    self->checkpoints++;
    log_lock (&self->queue_lock);
    s_hand_over (self);
    self->request = (log_request_t){.waiting = true, .kind = kind, .keep = keep};
    if (parts) {
        self->request.parts = *parts;
        *parts = (parts_t){0};
    }
    self->urgent = true;
    pthread_cond_signal (&self->wake);
    log_unlock (&self->queue_lock);
    return TXC_OK;
}

bool log_is_checkpointing (const log_t *self)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    return self->checkpoints != atomic_load (&self->checkpointed);
}

uint64_t log_next (const log_t *self)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    return self->next_lsn;
}

uint64_t log_size (const log_t *self)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    return atomic_load (&self->size);
}

bool log_is_low (const log_t *self)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    return atomic_load (&self->low);
}

bool log_can_shrink (const log_t *self)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    return atomic_load (&self->can_shrink);
}

int log_fd (const log_t *self)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    return self->fd;
}

uint64_t log_durable (log_t *self)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    uint64_t count;
    ssize_t n;
    do
        n = read (self->fd, &count, sizeof count);
    while (n < 0 && errno == EINTR);
    return atomic_load (&self->durable);
}

int log_error (log_t *self, errinfo_t *error)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    if (error)
        *error = (errinfo_t){.code = TXC_OK};

    /* The caller asks in every round, so it must not wait for the lock while a segment is filled with zeros.
     */
    if (atomic_load (&self->failed) == TXC_OK)
        return TXC_OK;

    log_lock (&self->store_lock);
    int code = store_error (self->store, error);
    log_unlock (&self->store_lock);
    return code;
}

void log_stats (log_t *self, log_stats_t *stats)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    log_lock (&self->queue_lock);
    *stats = self->stats;
    log_unlock (&self->queue_lock);
}

int log_replay (log_t *self, log_visit_t *visit, void *arg, errinfo_t *error)
{
    MAGIC_CHECK (self, LOG_MAGIC);
    log_lock (&self->store_lock);
    int rc = store_replay (self->store, visit, arg, error);
    log_publish (self);
    log_unlock (&self->store_lock);
    return rc;
}

/* --- opening and closing ---------------------------------------------------------------- */

static void s_init_sync (log_t *self)
{
    pthread_condattr_t attributes;
    int rc = pthread_mutex_init (&self->queue_lock, NULL);
    ASSERT (rc == 0);
    rc = pthread_mutex_init (&self->store_lock, NULL);
    ASSERT (rc == 0);
    rc = pthread_condattr_init (&attributes);
    ASSERT (rc == 0);
    rc = pthread_condattr_setclock (&attributes, CLOCK_MONOTONIC);
    ASSERT (rc == 0);
    rc = pthread_cond_init (&self->wake, &attributes);
    ASSERT (rc == 0);
    pthread_condattr_destroy (&attributes);
}

static int s_open_store (log_t *self, errinfo_t *error)
{
    uint64_t id = 0;
    if (getrandom (&id, sizeof id, 0) != sizeof id || id == 0)
        return error_set (error, TXC_EIO, "cannot get a random number from the system");

    store_options_t options = {
        .segment_size = self->options.segment_size, .max_segments = self->options.max_segments, .new_id = id};
    self->store = store_open (self->disk, &options, error);
    if (!self->store)
        return error ? error->code : TXC_EIO;

    int rc;
    do
        rc = store_prepare (self->store, false);
    while (rc == TXC_PENDING);

    if (rc != TXC_OK)
        return store_error (self->store, error);
    self->next_lsn = store_next (self->store);
    self->keep = store_keep_lsn (self->store);
    return TXC_OK;
}

/* The log's thread must not receive the daemon's signals. */
static int s_start (log_t *self, errinfo_t *error)
{
    sigset_t all, old;
    self->fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (self->fd < 0)
        return error_set (error, TXC_EIO, "cannot create an eventfd: %s", strerror (errno));

    log_publish (self);
    (void) log_durable (self);
    sigfillset (&all);
    pthread_sigmask (SIG_SETMASK, &all, &old);
    int rc = pthread_create (&self->thread, NULL, log_run, self);
    pthread_sigmask (SIG_SETMASK, &old, NULL);
    if (rc != 0)
        return error_set (error, TXC_ENOMEM, "cannot start the log's thread: %s", strerror (rc));
    self->running = true;
    return TXC_OK;
}

log_t *log_open_on (disk_t *disk, const log_options_t *options, errinfo_t *error)
{
    errinfo_t ignored;
    log_t *self = mem_calloc (1, sizeof *self);
    MAGIC_SET (self, LOG_MAGIC);
    self->disk = disk;
    self->fd = -1;

    if (options)
        self->options = *options;
    if (self->options.segment_size == 0)
        self->options.segment_size = 16 << 20;
    self->options.segment_size = block_round (self->options.segment_size);
    if (self->options.max_segments == 0)
        self->options.max_segments = 64;
    if (self->options.lazy_ms == 0)
        self->options.lazy_ms = 50;

    s_init_sync (self);
    int rc = s_open_store (self, error ? error : &ignored);
    if (rc == TXC_OK)
        rc = s_start (self, error);
    if (rc != TXC_OK)
        log_close (&self);
    return self;
}

log_t *log_open (const char *directory, const log_options_t *options, errinfo_t *error)
{
    int error_number;
    disk_t *disk = disk_posix_new (directory, 1, &error_number);
    if (!disk) {
        disk_t named = {.directory = directory};
        disk_error (&named, "open the log's directory", "", -error_number, error);
        return NULL;
    }
    return log_open_on (disk, options, error);
}

static void s_stop (log_t *self)
{
    log_lock (&self->queue_lock);
    s_hand_over (self);
    self->stop = true;
    pthread_cond_signal (&self->wake);
    log_unlock (&self->queue_lock);
    int rc = pthread_join (self->thread, NULL);
    ASSERT (rc == 0);
}

int log_close (log_t **self_p)
{
    log_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return TXC_OK;

    MAGIC_CHECK (self, LOG_MAGIC);
    if (self->running)
        s_stop (self);
    int rc = store_close (&self->store);
    MAGIC_CLEAR (self, LOG_MAGIC);
    parts_clear (&self->checkpoint);
    if (self->request.waiting)
        parts_clear (&self->request.parts);
    batch_fini (&self->pending);
    batch_fini (&self->queue);
    batch_fini (&self->draining);
    pthread_cond_destroy (&self->wake);
    pthread_mutex_destroy (&self->queue_lock);
    pthread_mutex_destroy (&self->store_lock);
    if (self->fd >= 0)
        close (self->fd);
    self->disk->destroy (&self->disk);
    free (self);
    return rc;
}
