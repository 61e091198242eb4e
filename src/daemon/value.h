/*
 * value.h - a configuration value: its text checked and turned into a number.
 */
#ifndef DAEMON_VALUE_H
#define DAEMON_VALUE_H

#include <stdbool.h>
#include <stdint.h>

#include "daemon/settings.h"

/* Checks text as a value of key.  number, if not NULL, takes what it means (0 for text).  NULL if it is
 * valid, otherwise what is allowed; room is for that text. */
const char *value_check (const config_key_t *key, const char *text, int64_t *number, char room[160]);

/* Reads a number with its unit, such as "500ms", "10s", "5m" or "1h", or "0".  False: the text is anything
 * else, or more than a day. */
bool value_duration (const char *text, uint32_t *ms);

#endif
