/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "shared/numbers.h"

#include <stdio.h>

static void s_refuse (const number_key_t *key, const char *text, txc_rm_error_t *error)
{
    char low[UNIT_TEXT_SIZE], high[UNIT_TEXT_SIZE];
    *error = (txc_rm_error_t){.code = TXC_ECONFIG};
    snprintf (error->text, sizeof error->text, "%s = '%.64s': must be %s from %s to %s", key->name, text,
              unit_describe (key->kind), unit_format (key->low, key->kind, low),
              unit_format (key->high, key->kind, high));
}

bool numbers_read (const number_key_t *keys, txc_rm_config_fn *config, void *arg, txc_rm_error_t *error)
{
    for (const number_key_t *key = keys; key->name; key++) {
        const char *text = config (arg, key->name);
        int64_t number;
        if (!text)
            continue;

        if (!unit_parse (text, key->kind, &number) || number < key->low || number > key->high) {
            s_refuse (key, text, error);
            return false;
        }

        *key->value = (uint32_t) number;
    }
    return true;
}
