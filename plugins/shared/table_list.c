/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "shared/table_list.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/quote.h"

#define S_SEPARATORS ", "

/* Decodes a name up to the next dot or separator.  False: it is empty or too long, or has a wrong escape. */
static bool s_decode (const char **list, char name[TABLE_NAME_SIZE])
{
    size_t size = 0;
    for (const char *at = *list; *at && !strchr ("." S_SEPARATORS, *at); *list = ++at) {
        char byte = *at;
        if (byte == '%') {
            if (!isxdigit ((unsigned char) at[1]) || !isxdigit ((unsigned char) at[2]))
                return false;
            byte = (char) strtol ((char[]){at[1], at[2], '\0'}, NULL, 16);
            at += 2;
        }
        if (byte == '\0' || size == TABLE_NAME_SIZE - 1)
            return false;
        name[size++] = byte;
    }

    name[size] = '\0';
    return size > 0;
}

bool table_list_next (const char **list, table_name_t *name, txc_rm_error_t *error)
{
    if (!*list || error->code != TXC_OK)
        return false;
    *list += strspn (*list, S_SEPARATORS);
    if (!**list)
        return false;

    *name = (table_name_t){0};
    bool is_valid = s_decode (list, name->table);
    if (is_valid && **list == '.') {
        ++*list;
        memcpy (name->schema, name->table, sizeof name->schema);
        is_valid = s_decode (list, name->table) && **list != '.';
    }
    if (is_valid)
        return true;

    error->code = TXC_EINVAL;
    snprintf (
        error->text, sizeof error->text,
        "write each table to grant as TABLE or SCHEMA.TABLE; in a name, write %% as %%25, a dot as %%2E, a "
        "comma as %%2C, and a blank as %%20");
    return false;
}

void table_list_refuse (const table_name_t *name, txc_rm_error_t *error)
{
    if (error->code != TXC_OK)
        return;

    char schema[48], table[80];
    error->code = TXC_EINVAL;
    snprintf (
        error->text, sizeof error->text,
        "cannot grant %s%s%s: the application has no such table or view in this database (capitals count); "
        "nothing was changed",
        quote_write (QUOTE_TERMINAL, name->schema, schema, sizeof schema), *name->schema ? "." : "",
        quote_write (QUOTE_TERMINAL, name->table, table, sizeof table));
}
