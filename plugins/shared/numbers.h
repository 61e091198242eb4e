/* SPDX-License-Identifier: Apache-2.0 */
/*
 * numbers.h - reads the numbers and durations among a plugin's settings.
 */
#ifndef SHARED_NUMBERS_H
#define SHARED_NUMBERS_H

#include <txcoord/txc_rm.h>

#include "base/unit.h"

typedef struct number_key {
    const char *name; /* NULL ends a list of keys */
    unit_kind_t kind;
    uint32_t low, high;
    uint32_t *value; /* keeps its default if the key is not set */
} number_key_t;

/* Reads the keys in their order.  False: a value is wrong, and `error` says what it must be. */
bool numbers_read (const number_key_t *keys, txc_rm_config_fn *config, void *arg, txc_rm_error_t *error);

#endif
