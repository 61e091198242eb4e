/* SPDX-License-Identifier: Apache-2.0 */
/* sql_copy.h - COPY FROM STDIN and COPY TO STDOUT, whose data is streamed. */
#ifndef TXSQL_SQL_COPY_H
#define TXSQL_SQL_COPY_H

#include "txsql/sql_database.h"

typedef enum sql_copy { SQL_NO_COPY, SQL_COPY_IN, SQL_COPY_OUT } sql_copy_t;

sql_copy_t sql_copy_of (sql_token_t first);

/* Runs the statement in the open transaction, with the lines of `data` up to "\." or to the end.  After an
 * error, the rest of these is read, too.  is_inline: the data follows the statement in the same file. */
sql_status_t sql_copy_in (sql_shell_t *shell, sql_database_t *database, const char *sql, sql_input_t *data,
                          bool is_inline);

/* Reads the data of a COPY that has not begun, so that it does not run as statements. */
void sql_copy_skip (sql_input_t *data);

/* Runs the statement in the open transaction, and prints its bytes. */
sql_status_t sql_copy_out (sql_shell_t *shell, sql_database_t *database, const char *sql);

#endif
