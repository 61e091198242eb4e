/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "config/value.h"

#include <stdio.h>
#include <string.h>

#include "base/id.h"
#include "base/unit.h"
#include "base/mem.h"

bool value_duration (const char *text, uint32_t *ms)
{
    int64_t number;
    if (!unit_parse (text, UNIT_MS, &number) || number > 24 * 3600000)
        return false;
    *ms = (uint32_t) number;
    return true;
}

static const char *s_check_number (const config_key_t *key, const char *text, unit_kind_t kind,
                                   int64_t *number, char *why)
{
    char low[UNIT_TEXT_SIZE], high[UNIT_TEXT_SIZE];
    bool bounded = key->min || key->max;
    if (unit_parse (text, kind, number) && (!bounded || (*number >= key->min && *number <= key->max)))
        return NULL;

    if (bounded)
        snprintf (why, VALUE_WHY_SIZE, "must be %s from %s to %s", unit_describe (kind),
                  unit_format (key->min, kind, low), unit_format (key->max, kind, high));
    else
        snprintf (why, VALUE_WHY_SIZE, "must be %s", unit_describe (kind));
    return why;
}

const char *value_check (const config_key_t *key, const char *text, int64_t *number, char why[VALUE_WHY_SIZE])
{
    int64_t ignored;
    if (!number)
        number = &ignored;
    *number = 0;
    if (!*text)
        return "the value is missing";

    switch (key->type) {
    case KEY_STRING:
    case KEY_FREE:
        return NULL;
    case KEY_NAME:
        return name_is_valid (text) ? NULL : "must be 1 to 31 characters of a-z, 0-9, '_' and '-'";
    case KEY_INT:
        return s_check_number (key, text, UNIT_NONE, number, why);
    case KEY_SIZE:
        return s_check_number (key, text, UNIT_BYTES, number, why);
    case KEY_DURATION:
        return s_check_number (key, text, UNIT_MS, number, why);
    case KEY_BOOL:
        *number = text[0] == '1';
        return strcmp (text, "0") == 0 || strcmp (text, "1") == 0 ? NULL : "must be 0 or 1";
    case KEY_ENDPOINT:
        if ((strncmp (text, "tcp://", 6) != 0 && strncmp (text, "ipc://", 6) != 0) ||
            strlen (text) > ENDPOINT_MAX)
            return "must be tcp://HOST:PORT or ipc:///PATH, at most 127 bytes";
        return NULL;
    case KEY_CHOICE:
        if (words_have (key->help, "|", text))
            return NULL;
        snprintf (why, VALUE_WHY_SIZE, "must be one of %s", key->help);
        return why;
    }
    return "the key has no valid type";
}
