/* SPDX-License-Identifier: Apache-2.0 */
/*
 * param.c - parameters of statements.
 */
#include "config.h"

#include <inttypes.h>
#include <locale.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txcoord.h>

txc_param_t txc_param (txc_type_t type, const char *text)
{
    return (txc_param_t){.value = text, .size = text && type == TXC_BYTES ? strlen (text) : 0, .type = type};
}

txc_param_t txc_param_text (const char *text, size_t size)
{
    return (txc_param_t){.value = text && size == 0 ? "" : text, .size = text ? size : 0};
}

txc_param_t txc_param_int (int64_t value)
{
    txc_param_t self = {.type = TXC_INTEGER};
    snprintf (self.number, sizeof self.number, "%" PRId64, value);
    return self;
}

/* Writes the shortest text that reads as the same number: 0.1, and not 0.10000000000000001, which a decimal
 * column would store exactly. */
txc_param_t txc_param_double (double value)
{
    txc_param_t self = {.type = TXC_DOUBLE};
    locale_t plain = newlocale (LC_NUMERIC_MASK, "C", (locale_t) 0);
    locale_t own = uselocale (plain);

    for (int digits = 15; digits <= 17; digits++) {
        snprintf (self.number, sizeof self.number, "%.*g", digits, value);
        if (strtod (self.number, NULL) == value)
            break;
    }

    uselocale (own);
    if (plain)
        freelocale (plain);
    return self;
}

txc_param_t txc_param_bytes (const void *data, size_t size)
{
    return (txc_param_t){.value = data ? data : "", .size = data ? size : 0, .type = TXC_BYTES};
}
