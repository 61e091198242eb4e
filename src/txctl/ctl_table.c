/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_table.c - prints JSON objects as the lines of a table. */
#include "config.h"

#include <string.h>

#include "base/duration.h"
#include "txctl/ctl.h"
#include "cli/table.h"

/* A value of any type as text. */
static void s_add_value (tool_table_t *table, const json_t *value)
{
    if (json_is_string (value))
        tool_table_add (table, json_string_value (value));
    else if (json_is_integer (value))
        tool_table_addf (table, "%lld", json_integer_value (value));
    else if (json_is_boolean (value))
        tool_table_add (table, json_is_true (value) ? "yes" : "no");
    else
        tool_table_add (table, "");
}

static void s_add_age (tool_table_t *table, const json_t *value)
{
    char text[DURATION_SIZE];
    tool_table_add (table, duration_format ((uint64_t) json_integer_value (value), text));
}

void ctl_table_add (tool_table_t *table, const json_t *object, const char *key)
{
    const json_t *value = json_object_get (object, key);
    size_t size = strlen (key);
    bool is_time = size > 3 && strcmp (key + size - 3, "_ms") == 0;
    if (is_time && json_is_integer (value))
        s_add_age (table, value);
    else
        s_add_value (table, value);
}

tool_table_t *ctl_table_new (const ctl_column_t *columns, int n)
{
    tool_table_t *table = tool_table_new (n);
    for (int i = 0; i < n; i++)
        tool_table_add (table, columns[i].heading);
    return table;
}

void ctl_table_print (tool_table_t **table_p)
{
    tool_table_print (*table_p, TOOL_ALIGNED, "", stdout);
    tool_table_destroy (table_p);
}

void ctl_print_list (const json_t *list, const ctl_column_t *columns, int n)
{
    tool_table_t *table = ctl_table_new (columns, n);
    size_t index;
    json_t *element;
    json_array_foreach (list, index, element)
    {
        for (int i = 0; i < n; i++)
            ctl_table_add (table, element, columns[i].key);
    }
    ctl_table_print (&table);
}
