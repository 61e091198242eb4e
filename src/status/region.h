/* SPDX-License-Identifier: Apache-2.0 */
/*
 * region.h - owns the lists and texts to which a status points, and frees them together.
 *
 * A zeroed struct is an empty region.  Only one thread may use a region at a time.
 */
#ifndef STATUS_REGION_H
#define STATUS_REGION_H

#include "base/buffer.h"
#include "base/id.h"

typedef struct region {
    buffer_t blocks; /* of void * */
} region_t;

/* Returns n zeroed elements of this size.  The result is never NULL, even if n is 0. */
void *region_alloc (region_t *self, size_t n, size_t size);

/* Returns a copy of the text. */
const char *region_text (region_t *self, const char *text);

const char *region_printf (region_t *self, const char *format, ...) __attribute__ ((format (printf, 2, 3)));

/* Returns the gtrid as text, or "" if the gtrid is all zero. */
const char *region_gtrid (region_t *self, const gtrid_t *gtrid);

/* Frees all that the functions above have returned. */
void region_clear (region_t *self);

#endif
