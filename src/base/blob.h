/* SPDX-License-Identifier: Apache-2.0 */
/*
 * blob.h - immutable bytes with a reference count.
 *
 * The count is atomic, so that a blob may be handed to another thread; its
 * bytes are written before it is shared and never after.
 */
#ifndef BASE_BLOB_H
#define BASE_BLOB_H

#include <stddef.h>
#include <stdint.h>

typedef struct blob blob_t;

/* Returns a blob with one reference, or NULL if there is no memory.  It has a copy of data; if data is NULL,
 * it has `size` bytes for the caller to fill in. */
blob_t *blob_new (const void *data, size_t size);

/* Takes one more reference, and returns self, which may be NULL. */
blob_t *blob_ref (blob_t *self);

/* Gives up one reference and nulls the caller's pointer. */
void blob_destroy (blob_t **self_p);

const uint8_t *blob_data (const blob_t *self);
uint8_t *blob_edit (blob_t *self);     /* the caller must hold the only reference */
size_t blob_size (const blob_t *self); /* 0 for NULL */

#endif
