/* SPDX-License-Identifier: Apache-2.0 */
/* bytes.h - numbers as little-endian bytes, as messages and files hold them. */
#ifndef BASE_BYTES_H
#define BASE_BYTES_H

#include <stdint.h>

/* Writes the lowest `size` bytes of the value, at most 8.  Returns the address after them. */
static inline uint8_t *bytes_put (uint8_t *bytes, uint64_t value, unsigned size)
{
    for (unsigned i = 0; i < size; i++)
        bytes[i] = (uint8_t) (value >> 8 * i);
    return bytes + size;
}

/* Reads a number of `size` bytes, at most 8. */
static inline uint64_t bytes_get (const uint8_t *bytes, unsigned size)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < size; i++)
        value |= (uint64_t) bytes[i] << 8 * i;
    return value;
}

#endif
