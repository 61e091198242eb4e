/* SPDX-License-Identifier: Apache-2.0 */
/*
 * setting.h - one row for each numeric setting, from which its field, its default and its key follow.
 *
 * A table is a macro with rows X (type, field, key, kind, default, least, most).  The kind is INT, SIZE or
 * DURATION.  The default is written as in a configuration file, and the bounds are in bytes or milliseconds.
 * The macros here, and CONFIG_KEY and CONFIG_READ of config/settings.h, expand such a table.
 */
#ifndef BASE_SETTING_H
#define BASE_SETTING_H

#include "base/check.h"
#include "base/unit.h"

#define SECOND_MS INT64_C (1000)
#define HOUR_MS   INT64_C (3600000)

#define SETTING_UNIT_INT      UNIT_NONE
#define SETTING_UNIT_SIZE     UNIT_BYTES
#define SETTING_UNIT_DURATION UNIT_MS

#define SETTING_FIELD(type, field, ...) type field;

/* Replaces 0 in a field of *settings with the default, unless the setting allows 0. */
#define SETTING_DEFAULT(type, field, key, kind, fallback, least, most)                                       \
    if (settings->field == 0 && (least) > 0)                                                                 \
        settings->field = (type) setting_number (fallback, SETTING_UNIT_##kind);

static inline int64_t setting_number (const char *text, unit_kind_t kind)
{
    int64_t number = 0;
    bool is_valid = unit_parse (text, kind, &number);
    ASSERT (is_valid);
    return number;
}

#endif
