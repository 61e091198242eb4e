/* SPDX-License-Identifier: Apache-2.0 */
#include "base/buffer.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum { ROOM_FIRST = 256 };

bool buffer_reserve (buffer_t *self, size_t size)
{
    size_t need = self->size + size;
    if (need <= self->room)
        return true;

    uint8_t *bytes = realloc (self->bytes, need);
    if (!bytes)
        return false;

    self->bytes = bytes;
    self->room = need;
    return true;
}

uint8_t *buffer_extend (buffer_t *self, size_t size)
{
    size_t need = self->size + size;
    if (need > self->room) {
        self->room = need < ROOM_FIRST ? ROOM_FIRST : need + need / 2;
        self->bytes = mem_realloc (self->bytes, self->room);
    }

    uint8_t *added = self->bytes + self->size;
    self->size = need;
    return added;
}

void buffer_add (buffer_t *self, const void *bytes, size_t size)
{
    if (size > 0)
        memcpy (buffer_extend (self, size), bytes, size);
}
