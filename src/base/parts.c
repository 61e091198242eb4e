/* SPDX-License-Identifier: Apache-2.0 */
#include "base/parts.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

void parts_add (parts_t *self, blob_t *blob)
{
    ASSERT (blob != NULL);
    if (self->n == self->room) {
        self->room = self->room ? self->room * 2 : 4;
        self->blobs = mem_realloc (self->blobs, self->room * sizeof *self->blobs);
    }

    self->blobs[self->n++] = blob;
    self->size += blob_size (blob);
}

void parts_clear (parts_t *self)
{
    for (uint32_t i = 0; i < self->n; i++)
        blob_destroy (&self->blobs[i]);
    free (self->blobs);
    memset (self, 0, sizeof *self);
}

const uint8_t *parts_at (const parts_t *self, size_t offset, size_t *size)
{
    ASSERT (offset < self->size);
    uint32_t i = 0;
    for (; offset >= blob_size (self->blobs[i]); i++)
        offset -= blob_size (self->blobs[i]);
    *size = blob_size (self->blobs[i]) - offset;
    return blob_data (self->blobs[i]) + offset;
}

void parts_read (const parts_t *self, size_t offset, uint8_t *to, size_t size)
{
    while (size > 0) {
        size_t piece;
        const uint8_t *from = parts_at (self, offset, &piece);
        piece = piece < size ? piece : size;
        memcpy (to, from, piece);
        to += piece;
        offset += piece;
        size -= piece;
    }
}
