#include "config.h"

#include "txagent/item.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem.h"

item_t *item_new (struct pool *pool, work_t *work)
{
    item_t *self = mem_calloc (1, sizeof *self);
    list_init (&self->node);
    self->pool = pool;
    self->work = *work;
    work->body = NULL;
    self->done.op = work->op;
    self->done.id = work->id;
    self->done.branch = work->branch;
    self->done.lock = work->lock;
    return self;
}

void item_destroy (item_t **self_p)
{
    item_t *self = *self_p;
    *self_p = NULL;
    ASSERT (self->dead == NULL);
    blob_destroy (&self->work.body);
    blob_destroy (&self->done.body);
    free (self->prepared.bytes);
    free (self->open.bytes);
    free (self->markers.bytes);
    free (self->foreign.bytes);
    free (self->sessions.bytes);
    free (self->waits.bytes);
    free (self->texts.bytes);
    for (int scope = 0; scope < SCOPES; scope++)
        free (self->findings[scope].bytes);
    free (self);
}

void array_move (buffer_t *to, buffer_t *from)
{
    free (to->bytes);
    *to = *from;
    *from = (buffer_t){0};
}

bool done_queue_init (done_queue_t *self)
{
    atomic_init (&self->top, NULL);
    self->take_in = NULL;
    self->fd = eventfd (0, EFD_CLOEXEC | EFD_NONBLOCK);
    return self->fd >= 0;
}

void done_queue_fini (done_queue_t *self)
{
    ASSERT (atomic_load (&self->top) == NULL);
    close (self->fd);
    self->fd = -1;
}

/* Returns true if the queue was empty. */
static bool s_push (done_queue_t *self, item_t *item)
{
    item_t *top = atomic_load_explicit (&self->top, memory_order_relaxed);
    do
        item->next = top;
    while (!atomic_compare_exchange_weak_explicit (&self->top, &top, item, memory_order_release,
                                                   memory_order_relaxed));
    return !top;
}

void done_queue_wake (const done_queue_t *self)
{
    uint64_t one = 1;
    while (write (self->fd, &one, sizeof one) < 0 && errno == EINTR)
        ;
}

/* Only the thread that finds the queue empty wakes the loop, which then takes the later items too. */
void done_queue_push (done_queue_t *self, item_t *item)
{
    if (s_push (self, item))
        done_queue_wake (self);
}

void done_queue_hand_in (done_queue_t *self, item_t *item)
{
    bool first = s_push (self, item);
    bool taken = self->take_in && self->take_in (self->arg);
    if (first && !taken)
        done_queue_wake (self);
}

item_t *done_queue_take (done_queue_t *self)
{
    item_t *item = atomic_exchange_explicit (&self->top, NULL, memory_order_acquire), *ordered = NULL;
    while (item) {
        item_t *next = item->next;
        item->next = ordered;
        ordered = item;
        item = next;
    }
    return ordered;
}

void done_queue_clear (done_queue_t *self)
{
    uint64_t count;
    while (read (self->fd, &count, sizeof count) < 0 && errno == EINTR)
        ;
}
