/* SPDX-License-Identifier: Apache-2.0 */
/* buffer.h - a byte array that grows at its end.
 *
 * A zeroed struct is an empty buffer.  There is no destructor: the owner takes `bytes` and frees it. */
#ifndef BASE_BUFFER_H
#define BASE_BUFFER_H

#include <stddef.h>
#include <stdint.h>

typedef struct buffer {
    uint8_t *bytes;
    size_t size, room;
} buffer_t;

/* Makes room for size more bytes, so that appending them needs no memory.  False: there is no memory. */
bool buffer_reserve (buffer_t *self, size_t size);

/* Appends size bytes for the caller to fill in.  The pointer is valid until the buffer grows again. */
uint8_t *buffer_extend (buffer_t *self, size_t size);

void buffer_add (buffer_t *self, const void *bytes, size_t size);

/* A buffer that is used as an array of this type. */
#define ARRAY_OF(type, buffer)    ((type *) (void *) (buffer).bytes)
#define ARRAY_COUNT(type, buffer) ((uint32_t) ((buffer).size / sizeof (type)))

#endif
