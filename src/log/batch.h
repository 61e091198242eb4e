/* SPDX-License-Identifier: Apache-2.0 */
/*
 * batch.h - entries on their way from the producer to the log's thread.
 */
#ifndef LOG_BATCH_H
#define LOG_BATCH_H

#include <stddef.h>
#include <stdint.h>

/* A list of items: a batch_item_t, followed by its bytes, padded to 8.  A batch of zeros is empty. */
typedef struct batch {
    uint8_t *bytes;
    size_t used, room;
    uint64_t cost; /* space in the log that is reserved for them */
    bool forced;   /* one of them must be forced */
} batch_t;

typedef struct batch_item {
    uint64_t lsn;
    uint32_t kind, size;
} batch_item_t;

/* Copies the bytes. */
void batch_add (batch_t *self, const batch_item_t *item, const void *bytes);

/* Appends all items of `from`, and empties it. */
void batch_move (batch_t *self, batch_t *from);

/* Returns the next item, or NULL at the end.  *at must begin at 0.  The bytes are valid until the batch
 * changes. */
const uint8_t *batch_next (const batch_t *self, size_t *at, batch_item_t *item);

/* Empties the batch.  Its memory is kept for reuse, unless a burst of entries has made it grow. */
void batch_clear (batch_t *self);
void batch_fini (batch_t *self);

static inline void batch_swap (batch_t *a, batch_t *b)
{
    batch_t swap = *a;
    *a = *b;
    *b = swap;
}

#endif
