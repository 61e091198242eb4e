/* SPDX-License-Identifier: Apache-2.0 */
/*
 * value.h - a configuration value: its text checked and turned into a number.
 */
#ifndef CONFIG_VALUE_H
#define CONFIG_VALUE_H

#include <stdint.h>

#include "config/settings.h"

enum { VALUE_WHY_SIZE = 160 };

/* Checks text as a value of key.  Returns NULL if the value is valid, or else a description of the allowed
 * values, which may be stored in `why`.  Unless number is NULL, *number receives the numeric value (0 for a
 * text). */
const char *value_check (const config_key_t *key, const char *text, int64_t *number,
                         char why[VALUE_WHY_SIZE]);

/* Reads a number with its unit, such as "500ms", "10s", "5m" or "1h", or "0".  False: the text is anything
 * else, or more than a day. */
bool value_duration (const char *text, uint32_t *ms);

#endif
