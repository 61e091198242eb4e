/* SPDX-License-Identifier: Apache-2.0 */
/*
 * store_checkpoint.c - writes a checkpoint in chunks, between the entries.
 *
 * Chunks are not counted as entries.  Each chunk has the number of its
 * checkpoint, the total size, its position, and the LSN from which on entries
 * are still needed.  The checkpoint becomes valid when its last chunk is
 * durable.
 */
#include "log/store_impl.h"

enum {
    SLICE_MIN = 32 << 10,
    SLICE_MAX = 320 << 10,
    CHUNK_OVERHEAD = RECORD_HEADER + CHUNK_HEADER,
    STEP_COST = 3 * BLOCK /* padding of the groups that a step completes or begins */
};

/* Returns the largest number of bytes that one step appends, with headers and padding.  This is small
 * compared with a segment. */
static uint64_t store_slice (const store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    uint64_t slice = self->options.segment_size / 32;
    if (slice < SLICE_MIN)
        return SLICE_MIN;
    return slice > SLICE_MAX ? SLICE_MAX : slice;
}

bool store_is_checkpointing (const store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    return self->checkpoint.active;
}

bool store_is_stepping (const store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    return self->checkpoint.active && !checkpointing_is_complete (&self->checkpoint);
}

int store_checkpoint (store_t *self, uint32_t kind, const parts_t *parts, uint64_t keep)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    if (self->error.code != TXC_OK)
        return self->error.code;
    if (self->checkpoint.active)
        return TXC_PENDING;
    if (keep > self->next_lsn || keep < self->keep)
        return TXC_EINVAL;

    self->checkpoint = (checkpointing_t){.active = true,
                                         .number = ++self->last_checkpoint,
                                         .keep = keep,
                                         .kind = kind,
                                         .parts = parts,
                                         .size = parts->size};
    return TXC_OK;
}

uint64_t store_spare (const store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    return store_slice (self) + store_segment (self)->size / 8;
}

/* Space for the rest of the checkpoint.  Padding adds less than 1/4, even with the smallest slices. */
static uint64_t s_rest_cost (const checkpointing_t *checkpoint)
{
    uint64_t rest = checkpoint->size - checkpoint->done;
    return rest + rest / 4 + 2 * STEP_COST;
}

/* Checks the space for a chunk.  Either all remaining chunks fit, or this chunk fits and the spare remains.
 * Otherwise the checkpoint could use up a full disk without becoming complete. */
static int s_find_space (store_t *self, size_t size)
{
    uint64_t for_rest = s_rest_cost (&self->checkpoint);
    uint64_t for_chunk = store_spare (self) + size + CHUNK_OVERHEAD + STEP_COST;
    uint64_t needed = for_rest < for_chunk ? for_rest : for_chunk;

    while (store_free_bytes (self) < needed) {
        int rc = store_prepare (self, false);
        if (rc == TXC_OK)
            /* store_prepare readies only one segment ahead, so no more bytes can become free now.  With this
             * segment, the chunk certainly fits. */
            return store_has_next_segment (self) ? TXC_OK : TXC_ENOSPACE;
        if (rc != TXC_PENDING)
            return rc;
    }
    return TXC_OK;
}

/* Appends a chunk of at most *left bytes, headers included, and subtracts its size from *left. */
static int s_put_chunk (store_t *self, uint64_t *left)
{
    checkpointing_t *checkpoint = &self->checkpoint;

    /* The chunk ends with the checkpoint, with the slice, at the largest record, or with its part in memory.
     */
    size_t size = checkpoint->size - checkpoint->done;
    if (size > *left - CHUNK_OVERHEAD)
        size = (size_t) (*left - CHUNK_OVERHEAD);
    if (size > LOG_ENTRY_MAX - CHUNK_HEADER)
        size = LOG_ENTRY_MAX - CHUNK_HEADER;

    size_t contiguous = 0;
    const uint8_t *bytes = size > 0 ? parts_at (checkpoint->parts, checkpoint->done, &contiguous) : NULL;
    if (size > contiguous)
        size = contiguous;

    uint8_t head[CHUNK_HEADER];
    chunk_header_t chunk = {.checkpoint = checkpoint->number,
                            .total = checkpoint->size,
                            .offset = checkpoint->done,
                            .keep = checkpoint->keep};
    int rc = s_find_space (self, size);
    if (rc != TXC_OK)
        return rc;

    chunk_header_encode (&chunk, head);
    rc = store_put (self, checkpoint->kind, RECORD_CHUNK, head, sizeof head, bytes, size);
    if (rc != TXC_OK)
        return rc;

    if (!checkpoint->started) {
        checkpoint->lap = store_segment (self)->lap;
        checkpoint->written = self->written;
        checkpoint->started = true;
    }

    checkpoint->done += size;
    *left -= size + CHUNK_OVERHEAD;
    return TXC_OK;
}

int store_checkpoint_step (store_t *self)
{
    MAGIC_CHECK (self, STORE_MAGIC);
    if (self->error.code != TXC_OK)
        return self->error.code;
    int rc = TXC_OK;
    uint64_t left = store_slice (self) - STEP_COST;
    while (left > CHUNK_OVERHEAD && rc == TXC_OK && store_is_stepping (self))
        rc = s_put_chunk (self, &left);
    return rc;
}

/* Returns the index of the used segment with this lap. */
static size_t s_find_lap (const store_t *self, uint64_t lap)
{
    size_t i = self->live;
    while (self->segments.at[i]->lap != lap) {
        ASSERT (i < self->current);
        i++;
    }
    return i;
}

void store_checkpoint_synced (store_t *self)
{
    checkpointing_t *checkpoint = &self->checkpoint;
    if (!checkpoint->sealed || checkpoint->last_group > self->durable_number)
        return;

    size_t first = s_find_lap (self, checkpoint->lap);
    size_t keep = segments_find_lsn (&self->segments, checkpoint->keep);
    store_cut (self, first < keep ? first : keep);
    self->keep = checkpoint->keep;
    self->checkpoint_written = checkpoint->written;
    self->stats.checkpoints++;
    *checkpoint = (checkpointing_t){.active = false};
}
