/* SPDX-License-Identifier: Apache-2.0 */
#include "core/protocol/numbers.h"

#include "base/bytes.h"
#include "base/check.h"

enum { SIZE = 8 };

blob_t *numbers_pack (const uint64_t *numbers, size_t count)
{
    if (count == 0)
        return NULL;
    blob_t *self = blob_new (NULL, count * SIZE);
    if (!self)
        return NULL;

    uint8_t *bytes = blob_edit (self);
    for (size_t i = 0; i < count; i++)
        bytes = bytes_put (bytes, numbers[i], SIZE);
    return self;
}

size_t numbers_count (const blob_t *self)
{
    return blob_size (self) / SIZE;
}

uint64_t numbers_at (const blob_t *self, size_t index)
{
    ASSERT (index < numbers_count (self));
    return bytes_get (blob_data (self) + index * SIZE, SIZE);
}
