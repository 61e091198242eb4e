/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Prints the statements that txsql finds on standard input, each with a NUL byte after it.
 *
 * usage: print_statements pg|my QUOTES    QUOTES: those in which a backslash escapes
 */
#include "config.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "txsql/sql_split.h"

static sql_syntax_t s_syntax (void *arg, const char *rm, uint64_t line)
{
    (void) line;
    const char *quotes = arg;
    return (sql_syntax_t){.dialect = strcmp (rm, "my") == 0 ? SQL_MYSQL : SQL_POSTGRESQL,
                          .is_mariadb = true,
                          .version = 101100,
                          .single_escapes = strchr (quotes, '\'') != NULL,
                          .double_escapes = strchr (quotes, '"') != NULL};
}

int main (int argc, char **argv)
{
    if (argc != 3)
        return 2;

    sql_input_t *input = sql_input_of_file (STDIN_FILENO);
    sql_split_t *split = sql_split_new (input, argv[1], s_syntax, argv[2]);
    for (sql_item_t item; (item = sql_split_next (split)).kind != SQL_END;)
        fwrite (item.text, 1, item.size + 1, stdout);
    sql_split_destroy (&split);
    sql_input_destroy (&input);
    return 0;
}
