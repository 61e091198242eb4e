/* SPDX-License-Identifier: Apache-2.0 */
#include "base/heap.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"

void heap_init (heap_t *self)
{
    self->nodes = NULL;
    self->count = self->room = 0;
}

void heap_fini (heap_t *self)
{
    free (self->nodes);
    heap_init (self);
}

static void s_put (heap_t *self, size_t index, heap_node_t *node)
{
    self->nodes[index] = node;
    node->index = index + 1;
}

static void s_up (heap_t *self, size_t index)
{
    heap_node_t *node = self->nodes[index];
    while (index > 0 && self->nodes[(index - 1) / 2]->due_ms > node->due_ms) {
        s_put (self, index, self->nodes[(index - 1) / 2]);
        index = (index - 1) / 2;
    }
    s_put (self, index, node);
}

static void s_down (heap_t *self, size_t index)
{
    heap_node_t *node = self->nodes[index];
    for (size_t child; (child = index * 2 + 1) < self->count; index = child) {
        if (child + 1 < self->count && self->nodes[child + 1]->due_ms < self->nodes[child]->due_ms)
            child++;
        if (self->nodes[child]->due_ms >= node->due_ms)
            break;
        s_put (self, index, self->nodes[child]);
    }
    s_put (self, index, node);
}

static void s_take (heap_t *self, heap_node_t *node)
{
    size_t index = node->index - 1;
    ASSERT (index < self->count && self->nodes[index] == node);

    heap_node_t *last = self->nodes[--self->count];
    node->index = 0;
    if (last == node)
        return;

    s_put (self, index, last);
    s_up (self, index);
    s_down (self, last->index - 1);
}

bool heap_reserve (heap_t *self, size_t count)
{
    if (count <= self->room)
        return true;

    heap_node_t **nodes = realloc (self->nodes, 2 * count * sizeof *nodes);
    if (!nodes)
        return false;

    self->nodes = nodes;
    self->room = 2 * count;
    return true;
}

void heap_set (heap_t *self, heap_node_t *node, uint64_t due_ms)
{
    if (node->index)
        s_take (self, node);

    node->due_ms = due_ms;
    if (due_ms == NEVER_MS)
        return;

    if (self->count == self->room) {
        self->room = self->room ? self->room * 2 : 16;
        self->nodes = mem_realloc (self->nodes, self->room * sizeof *self->nodes);
    }

    s_put (self, self->count++, node);
    s_up (self, node->index - 1);
}

uint64_t heap_next_ms (const heap_t *self)
{
    return self->count ? self->nodes[0]->due_ms : NEVER_MS;
}

heap_node_t *heap_pop (heap_t *self, uint64_t now_ms)
{
    if (!self->count || self->nodes[0]->due_ms > now_ms)
        return NULL;

    heap_node_t *node = self->nodes[0];
    s_take (self, node);
    return node;
}
