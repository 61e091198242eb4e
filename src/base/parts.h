/* SPDX-License-Identifier: Apache-2.0 */
/* parts.h - one sequence of bytes that is stored in several blobs.
 *
 * A large state, such as a checkpoint, is passed on in this form to avoid a copy: the writer and the readers
 * share the blobs, also across threads.  A zeroed struct is an empty sequence. */
#ifndef BASE_PARTS_H
#define BASE_PARTS_H

#include "base/blob.h"

typedef struct parts {
    blob_t **blobs;
    uint32_t n, room;
    size_t size; /* total bytes in all blobs */
} parts_t;

/* Adds a blob, and takes the caller's reference. */
void parts_add (parts_t *self, blob_t *blob);

/* Releases all blobs, and leaves the sequence empty. */
void parts_clear (parts_t *self);

/* Returns a pointer to the byte at offset, which must be below self->size.  Sets *size to the number of bytes
 * from there to the end of the same blob. */
const uint8_t *parts_at (const parts_t *self, size_t offset, size_t *size);

/* Copies size bytes from offset on. */
void parts_read (const parts_t *self, size_t offset, uint8_t *to, size_t size);

#endif
