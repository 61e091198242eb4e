/* SPDX-License-Identifier: Apache-2.0 */
/*
 * region.h - owns the lists and texts to which an answer points, and frees them together.
 *
 * A zeroed struct is an empty region.  Only one thread may use a region at a time.
 */
#ifndef STATUS_REGION_H
#define STATUS_REGION_H

#include <stdarg.h>

#include "base/buffer.h"
#include "base/id.h"

struct json_t;

typedef struct region {
    buffer_t blocks; /* of region.c's block_t */
} region_t;

/* Returns n zeroed elements of this size.  The result is never NULL, even if n is 0. */
void *region_alloc (region_t *self, size_t n, size_t size);

/* Returns an array with the n elements of `items`, and a zeroed one after them.  `items` must be the previous
 * result of this function, unless n is 0. */
void *region_extend (region_t *self, void *items, size_t n, size_t size);

/* Returns a copy of the text. */
const char *region_text (region_t *self, const char *text);

const char *region_printf (region_t *self, const char *format, ...) __attribute__ ((format (printf, 2, 3)));
const char *region_vprintf (region_t *self, const char *format, va_list args)
    __attribute__ ((format (printf, 2, 0)));

/* Returns the gtrid as text, or "" if the gtrid is all zero. */
const char *region_gtrid (region_t *self, const gtrid_t *gtrid);

/* Takes over the caller's reference to a JSON value, and returns the value.  json may be NULL. */
struct json_t *region_keep_json (region_t *self, struct json_t *json);

/* region_release frees all that was added to the region after region_mark returned this mark.  A loop that
 * asks a daemon repeatedly uses them to drop its earlier answers. */
size_t region_mark (const region_t *self);
void region_release (region_t *self, size_t mark);

/* Frees all that the functions above have returned. */
void region_clear (region_t *self);

#endif
