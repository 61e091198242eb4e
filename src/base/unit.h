/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unit.h - whole numbers with a unit, as settings and options have them: "64", "16M", "500ms".
 */
#ifndef BASE_UNIT_H
#define BASE_UNIT_H

#include <stdint.h>

enum { UNIT_TEXT_SIZE = 32 };

typedef enum unit_kind {
    UNIT_NONE,
    UNIT_BYTES, /* K, M, G, or no unit */
    UNIT_MS     /* ms, s, m or h; the number is in milliseconds */
} unit_kind_t;

/* Reads digits and a unit of this kind.  Zero needs no unit.  False: the text is anything else, or the number
 * is too large. */
bool unit_parse (const char *text, unit_kind_t kind, int64_t *number);

/* Writes the number in the largest unit of which it is a whole multiple.  Returns text. */
const char *unit_format (int64_t number, unit_kind_t kind, char text[UNIT_TEXT_SIZE]);

/* Returns what a value of this kind must be, for an error: "a whole number". */
const char *unit_describe (unit_kind_t kind);

#endif
