/* SPDX-License-Identifier: Apache-2.0 */
/*
 * budget.c - counts the memory of large results.
 *
 * The client libraries read each row whole.  So the agent can exceed its budget by one row for each
 * connection: if a large row follows another row in MariaDB or MySQL, or if PostgreSQL pauses in the
 * middle of a large row.
 *
 * A row or a statement of more than 1 MiB keeps its memory until its transaction ends.  While open
 * transactions keep a quarter of the budget in this way in one database, or half of it in all, other rows
 * that may be large wait there.
 */
#include "config.h"

#include "txagent/budget.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/list.h"
#include "base/mem.h"
#include "net/send_quota.h"
#include "os/system.h"
#include "txagent/fiber.h"

enum {
    SMALL = 128 << 10, /* bytes of a result that never waits */
    /* Finished results may take so many times result_size.  The rest of the budget is for two results that
     * are being read, each of which has up to four copies on its way from the database to the network. */
    FINISHED_FACTOR = 3,
    POLL_MS = 2
};

/* A client that has asked for a pause. */
typedef struct hold {
    list_t link;
    uint64_t route;
} hold_t;

struct budget {
    pthread_mutex_t lock;
    size_t result_size;
    list_t readers; /* those that count, in the order in which their results became large */
    list_t holds;
    size_t unsent; /* bytes that wait for all clients */
};

struct reader {
    budget_t *budget;
    list_t link;
    atomic_bool is_canceled;
    _Atomic uint64_t paused_ms; /* since when; 0: the reader does not pause */

    /* The budget's lock protects these fields. */
    branch_id_t id;
    uint64_t route;
    size_t reading;  /* bytes of the running item, or result_size while a large row arrives; 0: it is small */
    size_t buffered; /* bytes of the largest row of this connection, if that was large */
    size_t unsent;   /* bytes that wait for the item's client */
    bool has_large_row; /* the running item has read such a row, or expects one */
};

budget_t *budget_new (size_t result_size)
{
    budget_t *self = mem_calloc (1, sizeof *self);
    int rc = pthread_mutex_init (&self->lock, NULL);
    ASSERT (rc == 0);
    self->result_size = result_size;
    list_init (&self->readers);
    list_init (&self->holds);
    return self;
}

void budget_destroy (budget_t **self_p)
{
    budget_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    ASSERT (list_is_empty (&self->readers));
    LIST_EACH (&self->holds, link)
        free (CONTAINER (link, hold_t, link));
    pthread_mutex_destroy (&self->lock);
    free (self);
}

static hold_t *s_find_hold (const budget_t *self, uint64_t route)
{
    LIST_EACH (&self->holds, link)
        if (CONTAINER (link, hold_t, link)->route == route)
            return CONTAINER (link, hold_t, link);
    return NULL;
}

void budget_hold_back (budget_t *self, uint64_t route, bool holds)
{
    hold_t *hold = s_find_hold (self, route); /* Only this thread changes the list. */
    if (holds == (hold != NULL))
        return;

    pthread_mutex_lock (&self->lock);
    if (holds) {
        hold = mem_alloc (sizeof *hold);
        hold->route = route;
        list_append (&self->holds, &hold->link);
    } else {
        list_remove (&hold->link);
        free (hold);
    }
    pthread_mutex_unlock (&self->lock);
}

bool budget_review (budget_t *self, net_t *net)
{
    LIST_EACH (&self->holds, link) {
        uint64_t route = CONTAINER (link, hold_t, link)->route;
        if (!net_has_route (net, route))
            budget_hold_back (self, route, false);
    }

    bool has_reader = false;
    pthread_mutex_lock (&self->lock);
    self->unsent = send_quota_all();
    LIST_EACH (&self->readers, link) {
        reader_t *reader = CONTAINER (link, reader_t, link);
        reader->unsent = net_unsent (net, reader->route);
        if (reader->reading > 0)
            has_reader = true;
    }
    pthread_mutex_unlock (&self->lock);
    return has_reader;
}

/* --- the rule ------------------------------------------------------------------------------------ */

/* The memory that readers occupy, as one of them sees it. */
typedef struct usage {
    size_t buffered;        /* the large buffers of connections, as far as they count for this reader */
    size_t held_back;       /* the half-read results whose clients have asked for a pause */
    size_t reading;         /* results of the other readers */
    size_t running;         /* the part of `reading` whose readers do not pause */
    const reader_t *widest; /* has the largest of those buffers; may be NULL */
    const reader_t *runner; /* one of those that do not pause */
} usage_t;

/* Adds up the large buffers of the reader's database, or of all databases. */
static usage_t s_buffers (const reader_t *self, bool of_all)
{
    usage_t usage = {0};
    LIST_EACH (&self->budget->readers, link) {
        const reader_t *other = CONTAINER (link, reader_t, link);
        if (!of_all && other->id.rm != self->id.rm)
            continue;

        usage.buffered += other->buffered;
        if (other->buffered > (usage.widest ? usage.widest->buffered : 0))
            usage.widest = other;
    }
    return usage;
}

static usage_t s_usage (const reader_t *self)
{
    /* All databases together may keep twice as much as one, so that one cannot stop the others. */
    usage_t usage = s_buffers (self, false), of_all = s_buffers (self, true);
    size_t second_share = FINISHED_FACTOR * self->budget->result_size;
    if (of_all.buffered > usage.buffered + second_share)
        usage = (usage_t){.buffered = of_all.buffered - second_share, .widest = of_all.widest};

    LIST_EACH (&self->budget->readers, link) {
        const reader_t *other = CONTAINER (link, reader_t, link);
        if (s_find_hold (self->budget, other->route))
            usage.held_back += other->reading;
        if (other == self || other->reading == 0)
            continue;

        usage.reading += other->reading;
        if (other->paused_ms == 0) {
            usage.running += other->reading;
            usage.runner = other;
        }
    }
    return usage;
}

/* True if the finished results leave room for this one.  The bytes for its own client are a part of the
 * total, and are added once more.  So a client that does not read stops at half of the room.  The large
 * buffers of other connections count, too, except for the reader with the largest one, because all others
 * wait for that reader. */
static bool s_has_room (const reader_t *reader, const usage_t *usage)
{
    const budget_t *budget = reader->budget;
    if (s_find_hold (budget, reader->route))
        return false;
    size_t unsent = budget->unsent + reader->unsent;
    if (unsent >= SEND_QUOTA_BYTES / 2) /* The network could drop the result. */
        return false;

    /* A result of small rows leaves no buffer behind, and so need not wait for the buffers of others. */
    size_t kept_by_others = usage->held_back;
    if (reader->has_large_row)
        kept_by_others += usage->buffered - reader->buffered;
    if (reader == usage->widest)
        kept_by_others = 0;
    return unsent + kept_by_others < FINISHED_FACTOR * budget->result_size;
}

/* Returns NULL if the reader may go on.  Otherwise returns the reader for which it waits, or the reader
 * itself if it waits for a client. */
static const reader_t *s_blocker (const reader_t *self)
{
    const budget_t *budget = self->budget;
    usage_t usage = s_usage (self);
    if (!s_has_room (self, &usage)) {
        /* With itself as the widest reader, the buffers of the others do not count. */
        bool lacks_room_only_for_buffers = usage.widest && s_has_room (self, &(usage_t){.widest = self});
        return lacks_room_only_for_buffers ? usage.widest : self;
    }

    if (usage.reading < budget->result_size)
        return NULL;
    if (usage.running >= budget->result_size)
        return usage.runner;

    /* The other readers have used the budget up, and some of them pause.  The oldest that has room goes on.
     */
    for (list_t *link = budget->readers.next; link != &self->link; link = link->next) {
        const reader_t *older = CONTAINER (link, reader_t, link);
        if (older->reading == 0)
            continue;

        usage_t of_older = s_usage (older);
        if (s_has_room (older, &of_older))
            return older;
    }
    return NULL;
}

void budget_list_paused (budget_t *self, uint8_t rm, uint64_t since_ms, buffer_t *pairs)
{
    pthread_mutex_lock (&self->lock);
    LIST_EACH (&self->readers, link) {
        const reader_t *reader = CONTAINER (link, reader_t, link);
        bool has_paused = reader->paused_ms != 0 && reader->paused_ms < since_ms;
        const reader_t *blocker = has_paused && reader->id.rm == rm ? s_blocker (reader) : NULL;
        if (blocker && blocker != reader)
            buffer_add (pairs, &(wait_pair_t){reader->id, blocker->id}, sizeof (wait_pair_t));
    }
    pthread_mutex_unlock (&self->lock);
}

/* --- readers ------------------------------------------------------------------------------------- */

/* The caller holds the lock. */
static void s_set_reading (reader_t *self, size_t reading)
{
    if (reading > 0 && self->reading == 0) {
        list_remove (&self->link);
        list_append (&self->budget->readers, &self->link);
    }
    self->reading = reading;
    if (reading == 0 && self->buffered == 0)
        list_remove (&self->link);
}

/* A reader polls, because it may be a fiber or a thread, and ZeroMQ's threads free memory, too.  The caller
 * holds the lock. */
static bool s_await_turn (reader_t *self, uint64_t until_ms)
{
    bool must_wait;
    while ((must_wait = s_blocker (self) != NULL) && !self->is_canceled) {
        if (self->paused_ms == 0)
            self->paused_ms = clock_ms();
        if (clock_ms() >= until_ms)
            break;
        pthread_mutex_unlock (&self->budget->lock);
        fiber_waiting.wait (-1, 0, POLL_MS);
        pthread_mutex_lock (&self->budget->lock);
    }
    self->paused_ms = 0;
    return !must_wait;
}

reader_t *reader_new (budget_t *budget)
{
    reader_t *self = mem_calloc (1, sizeof *self);
    self->budget = budget;
    list_init (&self->link);
    return self;
}

void reader_destroy (reader_t **self_p)
{
    reader_end (*self_p, 0, false);
    free (*self_p);
    *self_p = NULL;
}

void reader_begin (reader_t *self, const work_t *work)
{
    pthread_mutex_lock (&self->budget->lock);
    self->is_canceled = false;
    if (work->op == WORK_EXEC) {
        self->id = work->id;
        self->route = work->route;
        self->unsent = 0;
        self->has_large_row = false;
    }
    pthread_mutex_unlock (&self->budget->lock);
}

bool reader_grow (void *arg, size_t size, size_t row_size)
{
    reader_t *self = arg;

    /* Only this thread changes `reading` now, so it needs no lock to see that the result has grown little. */
    if (size >= self->reading && size - self->reading < SMALL)
        return true;

    pthread_mutex_lock (&self->budget->lock);
    bool was_expected = size < self->reading;
    if (row_size > TXC_RM_LARGE_ROW)
        self->has_large_row = true;
    if (row_size > TXC_RM_LARGE_ROW && row_size > self->buffered)
        self->buffered = row_size;
    s_set_reading (self, size < SMALL ? 0 : size);
    bool goes_on = was_expected || s_await_turn (self, UINT64_MAX);
    pthread_mutex_unlock (&self->budget->lock);
    return goes_on;
}

int reader_expect (void *arg, int wait_ms)
{
    reader_t *self = arg;
    pthread_mutex_lock (&self->budget->lock);
    size_t before = self->reading;
    bool had_large_row = self->has_large_row;
    self->has_large_row = true;

    /* One byte keeps the reader in the list while it waits. */
    s_set_reading (self, before + 1);
    bool goes_on = s_await_turn (self, wait_ms < 0 ? UINT64_MAX : clock_ms() + (uint64_t) wait_ms);
    s_set_reading (self, goes_on ? self->budget->result_size : before);
    self->has_large_row = had_large_row;
    pthread_mutex_unlock (&self->budget->lock);

    if (goes_on)
        return TXC_OK;
    return self->is_canceled ? TXC_ECANCELED : TXC_ETIMEDOUT;
}

void reader_cancel (reader_t *self)
{
    self->is_canceled = true;
}

bool reader_is_canceled (const reader_t *self)
{
    return self->is_canceled;
}

bool reader_is_paused (const reader_t *self)
{
    return self->paused_ms != 0;
}

void reader_end (reader_t *self, size_t size, bool is_bloated)
{
    pthread_mutex_lock (&self->budget->lock);
    self->budget->unsent += size; /* until the next review finds it in the network */
    if (!is_bloated)
        self->buffered = 0;
    s_set_reading (self, 0);
    pthread_mutex_unlock (&self->budget->lock);
}
