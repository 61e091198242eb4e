/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_result.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/utf8.h"
#include "cli/output.h"

/* True if the value can be printed as it is.  Bytes may be text, too: MariaDB calls CONCAT (@@time_zone, 1)
 * binary.  But in CSV and JSON, a program could not tell such text from the hexadecimal form. */
static bool s_is_text (tool_format_t format, txc_type_t type, const char *value, size_t size)
{
    if ((format == TOOL_CSV || format == TOOL_JSON) && type == TXC_BYTES)
        return false;
    if (format == TOOL_JSON && !utf8_is_valid (value, size))
        return false;
    for (size_t i = 0; i < size && type == TXC_BYTES; i++)
        if (!isprint ((unsigned char) value[i]) && !isspace ((unsigned char) value[i]))
            return false;
    return !memchr (value, 0, size);
}

/* Adds a cell with a value.  A value that is no text is shown as PostgreSQL shows bytes: "\\x00ff". */
static void s_add_value (tool_table_t *table, tool_format_t format, const txc_result_t *result, int row,
                         int column, txc_type_t type)
{
    size_t size;
    const char *value = txc_result_value (result, row, column, &size);
    if (!value || s_is_text (format, type, value, size)) {
        tool_table_add (table, value);
        return;
    }

    char *hex = mem_alloc (2 * size + 3), *at = hex + sprintf (hex, "\\x");
    for (size_t i = 0; i < size; i++)
        at += sprintf (at, "%02x", (unsigned) (unsigned char) value[i]);
    tool_table_add (table, hex);
    free (hex);
}

static void s_print_rows (const sql_shell_t *self, const txc_result_t *result)
{
    int n_columns = txc_result_columns (result), n_rows = txc_result_rows (result);
    tool_table_t *table = tool_table_new (n_columns);
    txc_type_t *types = mem_calloc ((size_t) n_columns, sizeof *types);
    for (int column = 0; column < n_columns; column++) {
        types[column] = txc_result_kind (result, column);
        tool_table_add (table, txc_result_name (result, column));
        if (types[column] == TXC_BOOLEAN)
            tool_table_set_boolean (table, column);
    }

    for (int row = 0; row < n_rows; row++)
        for (int column = 0; column < n_columns; column++)
            s_add_value (table, self->format, result, row, column, types[column]);
    free (types);
    tool_table_print (table, self->format, self->null, self->out);
    tool_table_destroy (&table);
    if (self->format == TOOL_ALIGNED)
        tool_print (self->out, "(%d row%s)\n", n_rows, n_rows == 1 ? "" : "s");
}

void sql_result_print (const sql_shell_t *self, const txc_result_t *result)
{
    if (txc_result_columns (result) > 0) {
        s_print_rows (self, result);
        return;
    }

    const char *tag = txc_result_tag (result);
    int64_t affected = txc_result_affected (result);
    char text[64] = "OK";
    if (affected >= 0)
        snprintf (text, sizeof text, "OK, %" PRId64 " row%s affected", affected, affected == 1 ? "" : "s");
    sql_result_print_tag (self, *tag ? tag : text);
}

void sql_result_print_tag (const sql_shell_t *self, const char *tag)
{
    if (self->format == TOOL_ALIGNED && !self->quiet && !self->is_loading)
        tool_print (self->out, "%s\n", tag);
}
