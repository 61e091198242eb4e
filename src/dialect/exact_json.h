/* SPDX-License-Identifier: Apache-2.0 */
/*
 * exact_json.h - JSON text whose numbers keep their value, and look as people wrote them.
 */
#ifndef DIALECT_EXACT_JSON_H
#define DIALECT_EXACT_JSON_H

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

/* Returns the text, which the caller frees.  jansson by itself writes 19.99 as 19.989999999999998. */
static inline char *exact_json (const json_t *json)
{
    char *exact = json_dumps (json, JSON_COMPACT | JSON_ENCODE_ANY);
    char *plain = json_dumps (json, JSON_COMPACT | JSON_ENCODE_ANY | JSON_REAL_PRECISION (15));
    json_t *again = strcmp (exact, plain) ? json_loads (plain, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL) : NULL;
    int is_same = json_equal (json, again);
    json_decref (again);
    free (is_same ? exact : plain);
    return is_same ? plain : exact;
}

#endif
