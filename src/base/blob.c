/* SPDX-License-Identifier: Apache-2.0 */
#include "base/blob.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

#define BLOB_MAGIC 0x7c0b10b5u

struct blob {
    uint32_t magic;
    atomic_uint references;
    size_t size;
    uint8_t bytes[];
};

blob_t *blob_new (const void *data, size_t size)
{
    if (size > SIZE_MAX - sizeof (blob_t))
        return NULL;
    blob_t *self = malloc (sizeof *self + size);
    if (!self)
        return NULL;

    MAGIC_SET (self, BLOB_MAGIC);
    atomic_init (&self->references, 1);
    self->size = size;
    if (data && size)
        memcpy (self->bytes, data, size);
    return self;
}

blob_t *blob_ref (blob_t *self)
{
    if (!self)
        return NULL;
    MAGIC_CHECK (self, BLOB_MAGIC);
    atomic_fetch_add_explicit (&self->references, 1, memory_order_relaxed);
    return self;
}

void blob_destroy (blob_t **self_p)
{
    blob_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    MAGIC_CHECK (self, BLOB_MAGIC);
    if (atomic_fetch_sub_explicit (&self->references, 1, memory_order_acq_rel) == 1) {
        MAGIC_CLEAR (self, BLOB_MAGIC);
        free (self);
    }
}

const uint8_t *blob_data (const blob_t *self)
{
    MAGIC_CHECK (self, BLOB_MAGIC);
    return self->bytes;
}

uint8_t *blob_edit (blob_t *self)
{
    MAGIC_CHECK (self, BLOB_MAGIC);
    ASSERT (atomic_load_explicit (&self->references, memory_order_relaxed) == 1);
    return self->bytes;
}

size_t blob_size (const blob_t *self)
{
    return self ? self->size : 0;
}
