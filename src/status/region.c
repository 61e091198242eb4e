/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "status/region.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

/* One of the two members is set. */
typedef struct block {
    void *memory;
    json_t *json;
} block_t;

static void *s_keep (region_t *self, void *memory)
{
    buffer_add (&self->blocks, &(block_t){.memory = memory}, sizeof (block_t));
    return memory;
}

void *region_alloc (region_t *self, size_t n, size_t size)
{
    return s_keep (self, mem_calloc (n ? n : 1, size));
}

/* The capacity is always the next power of two, so it need not be stored. */
void *region_extend (region_t *self, void *items, size_t n, size_t size)
{
    if (n == 0)
        return region_alloc (self, 1, size);

    bool is_full = (n & (n - 1)) == 0;
    if (!is_full)
        return items;
    return memcpy (region_alloc (self, 2 * n, size), items, n * size);
}

const char *region_text (region_t *self, const char *text)
{
    return s_keep (self, mem_strdup (text));
}

const char *region_vprintf (region_t *self, const char *format, va_list args)
{
    char *text;
    int size = vasprintf (&text, format, args);
    ASSERT (size >= 0);
    return s_keep (self, text);
}

const char *region_printf (region_t *self, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    const char *text = region_vprintf (self, format, args);
    va_end (args);
    return text;
}

const char *region_gtrid (region_t *self, const gtrid_t *gtrid)
{
    return gtrid_is_none (gtrid) ? "" : gtrid_format (gtrid, region_alloc (self, GTRID_MAX + 1, 1));
}

json_t *region_keep_json (region_t *self, json_t *json)
{
    buffer_add (&self->blocks, &(block_t){.json = json}, sizeof (block_t));
    return json;
}

size_t region_mark (const region_t *self)
{
    return self->blocks.size;
}

void region_release (region_t *self, size_t mark)
{
    while (self->blocks.size > mark) {
        block_t block;
        self->blocks.size -= sizeof block;
        memcpy (&block, self->blocks.bytes + self->blocks.size, sizeof block);
        free (block.memory);
        json_decref (block.json);
    }
}

void region_clear (region_t *self)
{
    region_release (self, 0);
    free (self->blocks.bytes);
    *self = (region_t){0};
}
