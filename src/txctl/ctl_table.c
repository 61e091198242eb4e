/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_table.c - the tables that txctl prints. */
#include "config.h"

#include <inttypes.h>
#include <stdarg.h>

#include "base/duration.h"
#include "txctl/ctl.h"
#include "cli/table.h"

tool_table_t *ctl_table_new (const char *heading, ...)
{
    va_list args;
    int n_columns = 1;
    va_start (args, heading);
    while (va_arg (args, const char *))
        n_columns++;
    va_end (args);

    tool_table_t *table = tool_table_new (n_columns);
    va_start (args, heading);
    for (const char *text = heading; text; text = va_arg (args, const char *))
        tool_table_add (table, text);
    va_end (args);
    return table;
}

void ctl_table_add_count (tool_table_t *table, uint64_t count)
{
    tool_table_addf (table, "%" PRIu64, count);
}

void ctl_table_add_hex (tool_table_t *table, uint64_t number)
{
    tool_table_addf (table, "%016" PRIx64, number);
}

void ctl_table_add_duration (tool_table_t *table, uint64_t ms)
{
    char text[DURATION_SIZE];
    tool_table_add (table, duration_format (ms, text));
}

void ctl_table_add_flag (tool_table_t *table, bool flag)
{
    tool_table_add (table, flag ? "yes" : "no");
}

void ctl_table_print (tool_table_t **table_p)
{
    tool_table_print (*table_p, TOOL_ALIGNED, "", stdout);
    tool_table_destroy (table_p);
}
