/* SPDX-License-Identifier: Apache-2.0 */
/* arena.h - memory with a budget, for decoding data from a peer.
 *
 * Allocations come first from a buffer that the owner provides, and then from chunks on the heap.  All are
 * freed together.  When the budget or the heap is exhausted, an allocation returns NULL, and protobuf-c stops
 * decoding cleanly. */
#ifndef WIRE_ARENA_H
#define WIRE_ARENA_H

#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

typedef struct arena_chunk arena_chunk_t;

typedef struct arena {
    uint8_t *first; /* borrowed; aligned as for malloc */
    size_t first_size;
    uint8_t *at, *end;     /* the free part of the current buffer or chunk */
    arena_chunk_t *chunks; /* on the heap */
    size_t budget;         /* bytes that the heap may still give */
    int refused;           /* TXC_ELIMIT, TXC_ENOMEM: why an allocation was refused; 0: none was */
    ProtobufCAllocator allocator;
} arena_t;

/* Begins with first_size bytes at first; the heap gives nothing until reset grants a budget. */
void arena_init (arena_t *self, void *first, size_t first_size);

/* Frees all allocations, and allows `budget` bytes from the heap from now on. */
void arena_reset (arena_t *self, size_t budget);

/* Gives the chunks back to the heap. */
void arena_fini (arena_t *self);

/* Returns size bytes, not zeroed and aligned for any type, or NULL if the budget or the heap is exhausted. */
void *arena_alloc (arena_t *self, size_t size);

/* Returns why decoding into this arena failed: TXC_ELIMIT, TXC_ENOMEM, or TXC_ECORRUPT if no allocation
 * failed. */
int arena_why (const arena_t *self);

/* Returns the budget for decoding size bytes.  A short message needs many times its encoded size for structs,
 * but a large one is mostly text and body.  So the budget is twice the size, plus a part that grows with the
 * size up to about 23 MiB. */
size_t arena_budget (size_t size);

#endif
