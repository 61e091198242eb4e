/* SPDX-License-Identifier: Apache-2.0 */
/*
 * log_thread.c - the thread that writes the waiting entries as one group, and forces them to disk.
 *
 * log_private.h explains the two locks, and which thread does what.
 */
#include "config.h"

#include <errno.h>
#include <time.h>
#include <unistd.h>

#include "log/log_private.h"

#define NOT_DUE UINT64_MAX

enum { RETRY_MS = 1000 /* how often it tries to get space on a full disk */ };

/* Makes the eventfd readable. */
static void s_notify (log_t *self)
{
    uint64_t one = 1;
    ssize_t n;
    do
        n = write (self->fd, &one, sizeof one);
    while (n < 0 && errno == EINTR);
    ASSERT (n == sizeof one || errno == EAGAIN);
}

static uint64_t s_now_us (void)
{
    struct timespec now;
    int rc = clock_gettime (CLOCK_MONOTONIC, &now);
    ASSERT (rc == 0);
    return (uint64_t) now.tv_sec * 1000000 + (uint64_t) now.tv_nsec / 1000;
}

static uint64_t s_now_ms (void)
{
    return s_now_us() / 1000;
}

/* --- with store_lock held -------------------------------------------------------- */

static void s_publish_space (log_t *self)
{
    uint64_t bytes = store_free_bytes (self->store), spare = store_spare (self->store);

    /* The spare bytes do not count as free, because a step of a checkpoint may use them after the producer
     * has read this number. */
    atomic_store (&self->free_bytes, bytes > spare ? bytes - spare : 0);
}

void log_publish (log_t *self)
{
    log_stats_t stats;
    store_stats (self->store, &stats);
    stats.forced_us = self->forced_us;
    log_lock (&self->queue_lock);
    self->stats = stats;
    log_unlock (&self->queue_lock);

    uint64_t durable = store_durable (self->store);
    bool low = store_is_low (self->store);
    int failed = store_error (self->store, NULL);
    s_publish_space (self);
    atomic_store (&self->size, store_size (self->store));
    atomic_store (&self->can_shrink, store_can_shrink (self->store));

    bool news = atomic_exchange (&self->durable, durable) != durable;
    if (atomic_exchange (&self->low, low) != low)
        news = true;
    if (atomic_exchange (&self->failed, failed) != failed)
        news = true;
    if (atomic_exchange (&self->checkpointed, stats.checkpoints) != stats.checkpoints)
        news = true;
    if (news)
        s_notify (self);
}

/* Puts a batch into the store, and empties it.  If the log has failed, the batch is dropped. */
static void s_store_batch (log_t *self, batch_t *batch)
{
    batch_item_t item;
    const uint8_t *bytes;
    size_t at = 0;
    int rc = TXC_OK;
    while (rc == TXC_OK && (bytes = batch_next (batch, &at, &item)) != NULL) {
        uint64_t lsn = item.lsn;
        rc = store_append (self->store, item.kind, bytes, item.size, &lsn);
        ASSERT (lsn == item.lsn);

        /* Size and space were checked before the entry got its LSN, so only a failure of the disk can refuse
         * it. */
        ASSERT (rc == TXC_OK || store_error (self->store, NULL) != TXC_OK);
    }

    s_publish_space (self);
    atomic_fetch_sub (&self->claimed, batch->cost);
    batch_clear (batch);
}

/* Puts the producer's entries into the store. */
static void s_drain (log_t *self)
{
    log_lock (&self->queue_lock);
    batch_swap (&self->queue, &self->draining);
    log_request_t request = self->request;
    self->request.waiting = false;
    log_unlock (&self->queue_lock);

    s_store_batch (self, &self->draining);
    if (request.waiting) {
        self->checkpoint = request.parts;
        int rc = store_checkpoint (self->store, request.kind, &self->checkpoint, request.keep);
        ASSERT (rc == TXC_OK || store_error (self->store, NULL) != TXC_OK);
    }
}

/* Appends the next slice of a checkpoint, if this leaves enough space for the producer's reservations. */
static bool s_step_checkpoint (log_t *self)
{
    if (!store_is_stepping (self->store))
        return false;
    s_publish_space (self);
    if (atomic_load (&self->claimed) > atomic_load (&self->free_bytes))
        return false; /* another round will follow for the reserved entries */
    return store_checkpoint_step (self->store) == TXC_OK && store_is_stepping (self->store);
}

static void s_end_checkpoint (log_t *self)
{
    if (!store_is_checkpointing (self->store))
        parts_clear (&self->checkpoint);
}

/* --- the log's thread --- */

/* Makes all waiting entries durable.  True if there is more to do in the background. */
static bool s_round (log_t *self, bool retry)
{
    store_ticket_t ticket;
    log_lock (&self->store_lock);
    s_drain (self);
    bool more = s_step_checkpoint (self);
    int rc = store_sync_begin (self->store, &ticket);
    log_unlock (&self->store_lock);

    uint64_t began_us = s_now_us();
    int forced = rc == TXC_OK ? store_force (self->disk, &ticket) : 0;

    log_lock (&self->store_lock);
    self->forced_us += s_now_us() - began_us;
    if (rc == TXC_OK)
        rc = store_sync_end (self->store, &ticket, forced);
    if (rc == TXC_OK && store_prepare (self->store, retry) == TXC_PENDING)
        more = true;
    s_end_checkpoint (self);
    log_publish (self);
    log_unlock (&self->store_lock);
    return more;
}

/* Waits for news until this time, or without limit (NOT_DUE).  The queue's lock is held.  False: there was no
 * news. */
static bool s_wait_until (log_t *self, uint64_t due_ms)
{
    if (due_ms == NOT_DUE)
        return pthread_cond_wait (&self->wake, &self->queue_lock) == 0;
    struct timespec due = {.tv_sec = (time_t) (due_ms / 1000), .tv_nsec = (long) (due_ms % 1000) * 1000000};
    return pthread_cond_timedwait (&self->wake, &self->queue_lock, &due) != ETIMEDOUT;
}

/* Waits until there is something to do, unless `more` says that there is.  Returns false if the next round is
 * the last. */
static bool s_wait (log_t *self, bool more)
{
    uint64_t lazy_ms = NOT_DUE;
    log_lock (&self->queue_lock);
    while (!more && !self->urgent && !self->stop) {
        if (self->lazy && lazy_ms == NOT_DUE)
            lazy_ms = s_now_ms() + self->options.lazy_ms;
        uint64_t retry_ms = atomic_load (&self->low) ? self->retry_ms : NOT_DUE;
        if (!s_wait_until (self, retry_ms < lazy_ms ? retry_ms : lazy_ms))
            break;
    }

    self->urgent = self->lazy = false;
    bool stop = self->stop;
    log_unlock (&self->queue_lock);
    return !stop;
}

/* True if it is time to try a full disk again. */
static bool s_retries (log_t *self)
{
    uint64_t now_ms = s_now_ms();
    if (!atomic_load (&self->low) || now_ms < self->retry_ms)
        return false;
    self->retry_ms = now_ms + RETRY_MS;
    return true;
}

void *log_run (void *arg)
{
    log_t *self = arg;
    bool more = false, go_on = true;
    while (go_on) {
        go_on = s_wait (self, more);
        more = s_round (self, s_retries (self));
        if (atomic_load (&self->failed) != TXC_OK)
            break;
    }
    return NULL;
}
