/* SPDX-License-Identifier: Apache-2.0 */
/*
 * numbers.h - a list of numbers as the body of a message, 8 bytes each,
 * little-endian.
 */
#ifndef CORE_PROTOCOL_NUMBERS_H
#define CORE_PROTOCOL_NUMBERS_H

#include "base/blob.h"

/* Returns a new blob with these numbers.  NULL if count is 0, or if there is no memory. */
blob_t *numbers_pack (const uint64_t *numbers, size_t count);

/* Returns how many numbers the list has; 0 for NULL.  Additional bytes at the end are ignored. */
size_t numbers_count (const blob_t *self);

/* Returns the number at this index, which must exist. */
uint64_t numbers_at (const blob_t *self, size_t index);

#endif
