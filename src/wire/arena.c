/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/arena.h"

#include <stdlib.h>

#include "base/txc_codes.h"

struct arena_chunk {
    arena_chunk_t *next;
    _Alignas(max_align_t) uint8_t bytes[];
};

enum { ALIGN = _Alignof(max_align_t), CHUNK = 64 << 10 };

static void *s_alloc (void *arena, size_t size)
{
    return arena_alloc (arena, size);
}

/* Does nothing, because arena_reset frees all allocations together. */
static void s_free (void *arena, void *memory)
{
    (void) arena;
    (void) memory;
}

void arena_init (arena_t *self, void *first, size_t first_size)
{
    *self = (arena_t){
        .first = first,
        .first_size = first_size,
        .at = first,
        .end = (uint8_t *) first + first_size,
        .allocator = {.alloc = s_alloc, .free = s_free, .allocator_data = self},
    };
}

void arena_reset (arena_t *self, size_t budget)
{
    arena_fini (self);
    self->at = self->first;
    self->end = self->first + self->first_size;
    self->budget = budget;
    self->refused = 0;
}

void arena_fini (arena_t *self)
{
    while (self->chunks) {
        arena_chunk_t *chunk = self->chunks;
        self->chunks = chunk->next;
        free (chunk);
    }
    self->at = self->end = NULL;
}

/* Takes a chunk from the heap, within the budget.  Returns NULL, and notes why, if that is not possible. */
static uint8_t *s_chunk (arena_t *self, size_t size)
{
    if (size > self->budget) {
        self->refused = TXC_ELIMIT;
        return NULL;
    }

    arena_chunk_t *chunk = malloc (sizeof *chunk + size);
    if (!chunk) {
        self->refused = TXC_ENOMEM;
        return NULL;
    }

    chunk->next = self->chunks;
    self->chunks = chunk;
    self->budget -= size;
    return chunk->bytes;
}

void *arena_alloc (arena_t *self, size_t size)
{
    if (size > SIZE_MAX / 2) {
        self->refused = TXC_ELIMIT;
        return NULL;
    }

    size = (size + ALIGN - 1) & ~(size_t) (ALIGN - 1);
    if (size > (size_t) (self->end - self->at)) {
        /* A large allocation gets a separate chunk, so that the rest of the current chunk stays usable. */
        if (size > CHUNK / 4)
            return s_chunk (self, size);
        uint8_t *bytes = s_chunk (self, CHUNK);
        if (!bytes)
            return NULL;
        self->at = bytes;
        self->end = bytes + CHUNK;
    }

    uint8_t *memory = self->at;
    self->at += size;
    return memory;
}

int arena_why (const arena_t *self)
{
    return self->refused ? self->refused : TXC_ECORRUPT;
}

size_t arena_budget (size_t size)
{
    /* The first RATIO_ENDS bytes may be small fields, whose structs take RATIO times as much memory. */
    enum { FIXED = 256 << 10, RATIO = 80, RATIO_ENDS = 288 << 10 };
    size_t small_fields = size < RATIO_ENDS ? size : RATIO_ENDS;
    return FIXED + RATIO * small_fields + 2 * size;
}
