/* SPDX-License-Identifier: Apache-2.0 */
/* values.c - parameters and results in JSON.  Numbers are strings: many programs read a JSON number as a
 * double. */
#include "config.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "txgate/api.h"

static const char *const s_types[TXC_TYPE_LAST + 1] = {
    [TXC_TEXT] = "text",     [TXC_INTEGER] = "integer", [TXC_DECIMAL] = "decimal",
    [TXC_DOUBLE] = "double", [TXC_BOOLEAN] = "boolean", [TXC_BYTES] = "bytes",
    [TXC_DATE] = "date",     [TXC_TIME] = "time",       [TXC_DATETIME] = "datetime",
    [TXC_JSON] = "json",     [TXC_ARRAY] = "array"};

static const char s_digits[] = "0123456789abcdef";

bool values_have_fraction (const json_t *json)
{
    json_t *object = (json_t *) (uintptr_t) json; /* jansson's iterators take no const */
    for (size_t i = 0; i < json_array_size (json); i++)
        if (values_have_fraction (json_array_get (json, i)))
            return true;
    for (void *at = json_object_iter (object); at; at = json_object_iter_next (object, at))
        if (values_have_fraction (json_object_iter_value (at)))
            return true;
    return json_is_real (json);
}

static bool s_bytes (const char *hex, txc_param_t *param, char **owned)
{
    size_t size = strlen (hex) / 2;
    if (strspn (hex, "0123456789abcdefABCDEF") != 2 * size || hex[2 * size])
        return false;
    *owned = mem_alloc (size + 1);
    for (size_t i = 0; i < size; i++)
        (*owned)[i] = (char) strtol ((char[]){hex[2 * i], hex[2 * i + 1], '\0'}, NULL, 16);
    *param = txc_param_bytes (*owned, size);
    return true;
}

bool values_param (const json_t *json, txc_param_t *param, char **owned)
{
    if (json_is_integer (json))
        *param = txc_param_int (json_integer_value (json));
    else if (json_is_boolean (json))
        *param = txc_param (TXC_BOOLEAN, json_is_true (json) ? "1" : "0");
    else
        *param = txc_param (TXC_TEXT, json_string_value (json));

    /* An object with one member names the type, as in {"decimal": "5.10"}. */
    for (int type = 0; type <= TXC_TYPE_LAST && json_object_size (json) == 1; type++) {
        const char *text = json_string_value (json_object_get (json, s_types[type]));
        if (text) {
            *param = txc_param ((txc_type_t) type, text);
            return type != TXC_BYTES || s_bytes (text, param, owned);
        }
    }
    return !json_is_object (json) && !json_is_array (json);
}

static json_t *s_hex (const unsigned char *bytes, size_t size)
{
    char *hex = mem_alloc (2 * size + 1);
    for (size_t i = 0; i < size; i++) {
        hex[2 * i] = s_digits[bytes[i] >> 4];
        hex[2 * i + 1] = s_digits[bytes[i] & 15];
    }
    json_t *json = json_stringn (hex, 2 * size);
    free (hex);
    return json;
}

static json_t *s_value (const txc_result_t *result, int row, int column, txc_type_t type)
{
    size_t size;
    const char *value = txc_result_value (result, row, column, &size);
    if (!value)
        return json_null();
    if (type == TXC_BOOLEAN)
        return json_boolean (value[0] == 't' || value[0] == '1');
    return type == TXC_BYTES ? s_hex ((const unsigned char *) value, size) : json_stringn (value, size);
}

size_t values_size (const txc_result_t *result)
{
    enum { VALUE_OVERHEAD = 100 };
    const uint32_t *ends;
    size_t n = (size_t) txc_result_rows (result) * (size_t) txc_result_columns (result);
    txc_result_values (result, &ends);
    return n * VALUE_OVERHEAD + (ends ? ends[n - 1] : 0);
}

json_t *values_result (const txc_result_t *result)
{
    json_t *columns = json_array(), *rows = json_array();
    int n_columns = txc_result_columns (result);
    int failed = 0; /* becomes -1 if jansson refuses a text that is not UTF-8 */
    txc_type_t *types = mem_calloc ((size_t) n_columns + 1, sizeof *types);
    for (int i = 0; i < n_columns; i++) {
        types[i] = txc_result_kind (result, i);
        failed |= json_array_append_new (
            columns, json_pack ("{ss ss}", "name", txc_result_name (result, i), "type", s_types[types[i]]));
    }

    for (int i = 0; i < txc_result_rows (result); i++) {
        json_t *row = json_array();
        for (int k = 0; k < n_columns; k++)
            failed |= json_array_append_new (row, s_value (result, i, k, types[k]));
        json_array_append_new (rows, row);
    }

    free (types);
    int64_t affected = txc_result_affected (result);
    json_t *json = json_pack ("{so so so}", "affected", affected < 0 ? json_null() : json_integer (affected),
                              "columns", columns, "rows", rows);
    if (txc_result_insert_id (result) != 0)
        failed |=
            json_object_set_new (json, "insert_id", json_sprintf ("%" PRIu64, txc_result_insert_id (result)));
    if (!failed)
        return json;
    json_decref (json);
    return NULL;
}
