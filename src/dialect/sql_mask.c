/* SPDX-License-Identifier: Apache-2.0 */
#include "dialect/sql_mask.h"

#include <stdio.h>
#include <string.h>

#include "base/utf8.h"
#include "dialect/sql_tokens.h"

static bool s_is_value (sql_token_t token)
{
    if (token.type == TOKEN_NAME) /* By default, MariaDB and MySQL take double quotes for a string. */
        return token.is_mysql && token.text[0] == '"';
    return token.type == TOKEN_STRING || token.type == TOKEN_ESCAPED || token.type == TOKEN_CONSTANT ||
           sql_is (token, "true false");
}

/* True if a mode of the session decides where this token ends. */
static bool s_is_ambiguous (sql_token_t token)
{
    if (token.type == '$' ||
        (token.is_mysql && token.text[0] == '$')) /* MySQL has dollar quotes in routines. */
        return true;

    for (size_t i = 0; s_is_value (token) && i + 1 < token.size; i++)
        if (token.text[i] == '\\' && strchr ("'\"", token.text[i + 1]))
            return true;
    return false;
}

/* True if MariaDB and MySQL may find SQL in what the scanner has skipped as comments, or end these later. */
static bool s_hides_sql (const char *skipped, const char *end)
{
    for (const char *at = skipped; at < end; at++) {
        bool is_executed = strncmp (at, "/*!", 3) == 0 || strncmp (at, "/*M!", 4) == 0;
        bool is_subtraction = strncmp (at, "--", 2) == 0 && !strchr (" \t\n", at[2]);
        if (is_executed || is_subtraction || (at[0] == '\r' && at[1] != '\n'))
            return true;
    }
    return false;
}

void sql_mask (const char *sql, bool is_mysql, char *out, size_t size)
{
    size_t used = 0;
    out[0] = '\0';

    sql_token_t token = {.text = sql, .is_mysql = is_mysql};
    for (bool goes_on = true; goes_on && used < size;) {
        const char *previous_end = token.text + token.size;
        token = sql_next (token);
        if (token.type == TOKEN_END)
            break;

        goes_on = token.type != TOKEN_UNFINISHED && !s_is_ambiguous (token) &&
                  !(is_mysql && s_hides_sql (previous_end, token.text));
        const char *blank = used > 0 && (!goes_on || token.text > previous_end) ? " " : "";
        if (!goes_on)
            used += (size_t) snprintf (out + used, size - used, "%s...", blank);
        else if (s_is_value (token))
            used += (size_t) snprintf (out + used, size - used, "%s?", blank);
        else
            used +=
                (size_t) snprintf (out + used, size - used, "%s%.*s", blank, (int) token.size, token.text);
    }
    out[utf8_whole_size (out, strlen (out))] = '\0';
}
