/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "status/region.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

static void *s_keep (region_t *self, void *block)
{
    buffer_add (&self->blocks, &block, sizeof block);
    return block;
}

void *region_alloc (region_t *self, size_t n, size_t size)
{
    return s_keep (self, mem_calloc (n ? n : 1, size));
}

const char *region_text (region_t *self, const char *text)
{
    return s_keep (self, mem_strdup (text));
}

const char *region_printf (region_t *self, const char *format, ...)
{
    char *text;
    va_list args;
    va_start (args, format);
    int size = vasprintf (&text, format, args);
    va_end (args);
    ASSERT (size >= 0);
    return s_keep (self, text);
}

const char *region_gtrid (region_t *self, const gtrid_t *gtrid)
{
    return gtrid_is_none (gtrid) ? "" : gtrid_format (gtrid, region_alloc (self, GTRID_MAX + 1, 1));
}

void region_clear (region_t *self)
{
    void *block;
    for (size_t at = 0; at < self->blocks.size; at += sizeof block) {
        memcpy (&block, self->blocks.bytes + at, sizeof block);
        free (block);
    }
    free (self->blocks.bytes);
    *self = (region_t){0};
}
