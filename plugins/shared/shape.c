/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "shared/shape.h"

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

size_t shape_columns (const char *shape)
{
    return strlen (shape) - 1;
}

bool shape_allows_counts (const char *shape, size_t n_rows, size_t n_columns)
{
    bool has_rows = shape[0] == '*' || n_rows == 1 || (shape[0] == '?' && n_rows == 0);
    return has_rows && n_columns >= shape_columns (shape);
}

/* Columns are signed or unsigned, so both ranges are allowed. */
static bool s_is_integer (const char *value, size_t size)
{
    bool is_negative = value[0] == '-';
    const char *digits = is_negative ? value + 1 : value;
    size_t n_digits = strspn (digits, "0123456789");
    if (n_digits == 0 || n_digits > 20 || digits + n_digits != value + size)
        return false;

    errno = 0;
    uint64_t magnitude = strtoull (digits, NULL, 10);
    return errno == 0 && (!is_negative || magnitude <= UINT64_C (1) << 63);
}

bool shape_allows_value (const char *shape, size_t column, const char *value, size_t size)
{
    char type = shape[1 + column];
    if (!value)
        return type >= 'A' && type <= 'Z';

    switch (type) {
    case 'b':
    case 'B':
        return size == 1 && (value[0] == 't' || value[0] == 'f');
    case 'i':
    case 'I':
        return s_is_integer (value, size);
    case 'n':
    case 'N':
        return size <= SHAPE_NAME_MAX;
    default:
        ASSERT (type == 't' || type == 'T');
        return true;
    }
}
