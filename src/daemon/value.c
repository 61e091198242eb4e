#include "config.h"

#include "daemon/value.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/id.h"

enum { ROOM = 160 };

/* A unit behind a number. */
typedef struct s_unit {
    const char *name;
    int64_t factor;
} s_unit_t;

static const s_unit_t s_none[] = {{"", 1}, {NULL, 0}};
static const s_unit_t s_sizes[] = {{"G", 1 << 30}, {"M", 1 << 20}, {"K", 1 << 10}, {"", 1}, {NULL, 0}};
static const s_unit_t s_times[] = {{"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}, {NULL, 0}};

/* Digits and a unit.  False if it is anything else or too large. */
static bool s_parse (const char *text, const s_unit_t *units, int64_t *number)
{
    size_t digits = strspn (text, "0123456789");
    if (digits == 0 || digits > 15)
        return false;
    *number = 0;
    for (size_t i = 0; i < digits; i++)
        *number = *number * 10 + (text[i] - '0');
    const char *unit = text + digits;
    if (*number == 0 && *unit == 0)
        return true; /* zero needs no unit */
    if (*unit == ' ' && unit[1])
        unit++;
    for (; units->name; units++)
        if (strcmp (unit, units->name) == 0)
            return !__builtin_mul_overflow (*number, units->factor, number);
    return false;
}

bool value_duration (const char *text, uint32_t *ms)
{
    int64_t number;
    if (!s_parse (text, s_times, &number) || number > 24 * 3600000)
        return false;
    *ms = (uint32_t) number;
    return true;
}

/* A number in the largest unit that it is a whole multiple of. */
static const char *s_print (int64_t number, const s_unit_t *units, char room[32])
{
    while (units[1].name && (number == 0 || number % units->factor))
        units++;
    snprintf (room, 32, "%lld%s", (long long) (number / units->factor), number ? units->name : "");
    return room;
}

static const char *s_check_number (const config_key_t *key, const char *text, const char *form,
                                   const s_unit_t *units, int64_t *number, char *room)
{
    char low[32], high[32];
    bool bounded = key->min || key->max;
    if (s_parse (text, units, number) && (!bounded || (*number >= key->min && *number <= key->max)))
        return NULL;
    if (bounded)
        snprintf (room, ROOM, "%s from %s to %s", form, s_print (key->min, units, low),
                  s_print (key->max, units, high));
    else
        snprintf (room, ROOM, "%s", form);
    return room;
}

static bool s_is_choice (const char *choices, const char *text)
{
    size_t size = strcspn (text, "|");
    if (text[size])
        return false;
    for (const char *word = choices; word; word = strchr (word, '|')) {
        word += *word == '|';
        if (strncmp (word, text, size) == 0 && (word[size] == '|' || word[size] == 0))
            return true;
    }
    return false;
}

const char *value_check (const config_key_t *key, const char *text, int64_t *number, char room[160])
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
        return s_check_number (key, text, "must be a whole number", s_none, number, room);
    case KEY_SIZE:
        return s_check_number (key, text, "must be a number of bytes, with K, M or G,", s_sizes, number,
                               room);
    case KEY_DURATION:
        return s_check_number (key, text, "must be a time with its unit (ms, s, m or h)", s_times, number,
                               room);
    case KEY_BOOL:
        *number = text[0] == '1';
        return strcmp (text, "0") == 0 || strcmp (text, "1") == 0 ? NULL : "must be 0 or 1";
    case KEY_ENDPOINT:
        if ((strncmp (text, "tcp://", 6) != 0 && strncmp (text, "ipc://", 6) != 0) ||
            strlen (text) > ENDPOINT_MAX)
            return "must be tcp://HOST:PORT or ipc:///PATH, at most 127 bytes";
        return NULL;
    case KEY_CHOICE:
        if (s_is_choice (key->help, text))
            return NULL;
        snprintf (room, ROOM, "must be one of %s", key->help);
        return room;
    }
    return "the key has no valid type";
}
