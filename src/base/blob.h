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

/* A copy of data (or size bytes to fill in, if data is NULL), with one reference.  NULL if there is no
 * memory. */
blob_t *blob_new (const void *data, size_t size);

/* One more reference; returns self.  NULL stays NULL. */
blob_t *blob_ref (blob_t *self);

/* Gives up one reference and nulls the caller's pointer. */
void blob_destroy (blob_t **self_p);

const uint8_t *blob_data (const blob_t *self);
uint8_t *blob_edit (blob_t *self);     /* the caller must hold the only reference */
size_t blob_size (const blob_t *self); /* 0 for NULL */

#endif
