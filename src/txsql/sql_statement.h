/* SPDX-License-Identifier: Apache-2.0 */
/* sql_statement.h - runs a statement as if all statements of the input shared one session. */
#ifndef TXSQL_SQL_STATEMENT_H
#define TXSQL_SQL_STATEMENT_H

#include "txsql/sql_database.h"

/* Runs the statement in the open transaction, and prints its result or its error.  A COPY reads `data`, or if
 * that is NULL, the lines of the splitter's input. */
sql_status_t sql_statement_run (sql_shell_t *shell, const sql_item_t *item, sql_split_t *split,
                                sql_input_t *data);

/* True if later statements may depend on this one as on a setting, in any dialect. */
bool sql_statement_is_setting (const char *sql);

#endif
