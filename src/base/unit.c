/* SPDX-License-Identifier: Apache-2.0 */
#include "base/unit.h"

#include <stdckdint.h>
#include <stdio.h>
#include <string.h>

typedef struct s_unit {
    const char *name;
    int64_t factor;
} s_unit_t;

/* The largest unit comes first, and a NULL name ends the list. */
static const struct {
    const char *description;
    s_unit_t units[5];
} s_kinds[] = {
    [UNIT_NONE] = {"a whole number", {{"", 1}}},
    [UNIT_BYTES] = {"a number of bytes, with K, M or G,",
                    {{"G", 1 << 30}, {"M", 1 << 20}, {"K", 1 << 10}, {"", 1}}},
    [UNIT_MS] = {"a time with its unit (ms, s, m or h)",
                 {{"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}}},
};

bool unit_parse (const char *text, unit_kind_t kind, int64_t *number)
{
    size_t digits = strspn (text, "0123456789");
    if (digits == 0 || digits > 15)
        return false;

    *number = 0;
    for (size_t i = 0; i < digits; i++)
        *number = *number * 10 + (text[i] - '0');

    const char *name = text + digits;
    if (*number == 0 && *name == 0)
        return true;
    if (*name == ' ' && name[1])
        name++;

    for (const s_unit_t *unit = s_kinds[kind].units; unit->name; unit++)
        if (strcmp (name, unit->name) == 0)
            return !ckd_mul (number, *number, unit->factor);
    return false;
}

const char *unit_format (int64_t number, unit_kind_t kind, char text[UNIT_TEXT_SIZE])
{
    const s_unit_t *unit = s_kinds[kind].units;
    while (unit[1].name && (number == 0 || number % unit->factor))
        unit++;
    snprintf (text, UNIT_TEXT_SIZE, "%lld%s", (long long) (number / unit->factor), number ? unit->name : "");
    return text;
}

const char *unit_describe (unit_kind_t kind)
{
    return s_kinds[kind].description;
}
