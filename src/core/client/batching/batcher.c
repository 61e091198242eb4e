/* SPDX-License-Identifier: Apache-2.0 */
/* batcher.c - txc_batcher_t: finds the queue of each call of a function. */
#include <txcoord/txc_batcher.h>

#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/heap.h"
#include "base/id.h"
#include "core/client/batching/function_queue.h"

/* An empty queue is freed after this time, and its measured latencies with it. */
enum { IDLE_MS = 10'000 };

typedef struct kind {
    hash_node_t node; /* by name */
    heap_node_t timer;
    list_t link; /* in `idle` while the queue is empty */
    function_queue_t queue;
    char name[];
} kind_t;

typedef struct entry {
    hash_node_t node; /* by the call's id */
    kind_t *kind;
    function_call_t call;
} entry_t;

struct txc_batcher {
    hash_t kinds, entries;
    heap_t timers;
    list_t idle; /* the oldest first */
    function_output_t output;
};

txc_batcher_t *txc_batcher_new (void)
{
    txc_batcher_t *self = calloc (1, sizeof *self);
    if (!self)
        return nullptr;

    hash_init (&self->kinds);
    hash_init (&self->entries);
    heap_init (&self->timers);
    list_init (&self->idle);
    list_init (&self->output.over);
    return self;
}

void txc_batcher_destroy (txc_batcher_t **self_p)
{
    if (!self_p || !*self_p)
        return;
    txc_batcher_t *self = *self_p;
    *self_p = nullptr;

    HASH_EACH (&self->kinds, kind_t, kind) {
        function_queue_fini (&kind->queue);
        free (kind);
    }
    HASH_EACH (&self->entries, entry_t, entry)
        free (entry);

    hash_fini (&self->kinds);
    hash_fini (&self->entries);
    heap_fini (&self->timers);
    free (self->output.orders.bytes);
    free (self);
}

static void s_drop_idle_kinds (txc_batcher_t *self, uint64_t now_ms)
{
    LIST_EACH (&self->idle, link) {
        kind_t *kind = CONTAINER (link, kind_t, link);
        if (now_ms < kind->queue.now_ms + IDLE_MS)
            return;
        list_remove (link);
        hash_remove (&self->kinds, &kind->node);
        free (kind);
    }
}

/* Returns the kind with this name, and adds it if necessary.  NULL: there is no memory. */
static kind_t *s_kind (txc_batcher_t *self, const char *name, uint64_t now_ms)
{
    size_t size = strlen (name) + 1;
    uint64_t hash = digest64 (0, name, size);
    for (hash_node_t *node = hash_first (&self->kinds, hash); node; node = hash_next (node))
        if (strcmp (CONTAINER (node, kind_t, node)->name, name) == 0)
            return CONTAINER (node, kind_t, node);

    if (!heap_reserve (&self->timers, self->kinds.count + 1))
        return nullptr;
    kind_t *kind = calloc (1, sizeof *kind + size);
    if (!kind)
        return nullptr;

    memcpy (kind->name, name, size);
    list_init (&kind->link);
    function_queue_init (&kind->queue, &self->output, now_ms);
    hash_add (&self->kinds, &kind->node, hash);
    return kind;
}

/* Returns the entry of an arriving call.  NULL: there is no memory. */
static entry_t *s_add_entry (txc_batcher_t *self, uint64_t id, const char *name, uint64_t now_ms)
{
    s_drop_idle_kinds (self, now_ms);
    if (!buffer_reserve (&self->output.orders, 2 * (self->entries.count + 1) * sizeof (txc_batch_order_t)))
        return nullptr;

    entry_t *entry = calloc (1, sizeof *entry);
    if (!entry || !(entry->kind = s_kind (self, name, now_ms))) {
        free (entry);
        return nullptr;
    }
    entry->call.id = id;
    hash_add (&self->entries, &entry->node, mix64 (id));
    return entry;
}

static void s_step (txc_batcher_t *self, kind_t *kind, txc_batch_event_t event, function_call_t *call,
                    uint64_t now_ms)
{
    function_queue_step (&kind->queue, event, call, now_ms);
    heap_set (&self->timers, &kind->timer, function_queue_wake_ms (&kind->queue));
    list_remove (&kind->link);
    if (kind->queue.n_present == 0)
        list_append (&self->idle, &kind->link);

    for (list_t *link; (link = list_take_first (&self->output.over)) != nullptr;) {
        entry_t *entry = CONTAINER (link, entry_t, call.link);
        hash_remove (&self->entries, &entry->node);
        free (entry);
    }
}

int txc_batcher_step (txc_batcher_t *self, txc_batch_event_t event, uint64_t call, const char *kind,
                      uint64_t now_ms)
{
    self->output.orders.size = 0;
    hash_node_t *node = hash_first (&self->entries, mix64 (call));
    entry_t *entry = node ? CONTAINER (node, entry_t, node) : nullptr;

    if (event == TXC_BATCHER_TICK) {
        for (heap_node_t *due; (due = heap_pop (&self->timers, now_ms)) != nullptr;)
            s_step (self, CONTAINER (due, kind_t, timer), event, nullptr, now_ms);
    } else if (event == TXC_CALL_ARRIVES) {
        if (entry || call == 0 || !kind)
            return TXC_EPROTO;
        if (!(entry = s_add_entry (self, call, kind, now_ms)))
            return TXC_ENOMEM;
        s_step (self, entry->kind, event, &entry->call, now_ms);
    } else if (entry && function_call_takes (&entry->call, event))
        s_step (self, entry->kind, event, &entry->call, now_ms);
    else
        return TXC_EPROTO;
    return (int) ARRAY_COUNT (txc_batch_order_t, self->output.orders);
}

const txc_batch_order_t *txc_batcher_orders (const txc_batcher_t *self)
{
    return ARRAY_OF (txc_batch_order_t, self->output.orders);
}

uint64_t txc_batcher_wake_ms (const txc_batcher_t *self)
{
    return heap_next_ms (&self->timers);
}

txc_batch_counts_t txc_batcher_counts (const txc_batcher_t *self)
{
    return self->output.counts;
}
