/* SPDX-License-Identifier: Apache-2.0 */
/*
 * heap.h - an intrusive binary heap of due times: the timers of a state machine.
 *
 * The node lies inside its object.  Equal times come out in a fixed order that
 * depends on the history of the heap only.
 */
#ifndef BASE_HEAP_H
#define BASE_HEAP_H

#include <stddef.h>
#include <stdint.h>

#define NEVER_MS UINT64_MAX

/* These return the earlier or the later of two times, or the shorter or longer of two durations. */
static inline uint64_t earlier_ms (uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t later_ms (uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

typedef struct heap_node {
    uint64_t due_ms;
    size_t index; /* the index in heap.nodes, plus 1; 0: the node is in no heap */
} heap_node_t;

typedef struct heap {
    heap_node_t **nodes;
    size_t count, room;
} heap_t;

void heap_init (heap_t *self);
void heap_fini (heap_t *self); /* does not free the nodes */

/* Makes room for so many nodes, so that heap_set needs no memory.  False: there is no memory. */
bool heap_reserve (heap_t *self, size_t count);

/* Sets the node's due time, and inserts or moves the node.  NEVER_MS removes the node from the heap. */
void heap_set (heap_t *self, heap_node_t *node, uint64_t due_ms);

/* Returns the earliest due time, or NEVER_MS if the heap is empty. */
uint64_t heap_next_ms (const heap_t *self);

/* Takes out and returns the earliest node that is due; NULL if none is. */
heap_node_t *heap_pop (heap_t *self, uint64_t now_ms);

#endif
