/* SPDX-License-Identifier: Apache-2.0 */
/* sql_statement.h - runs a statement in the input's session at its database. */
#ifndef TXSQL_SQL_STATEMENT_H
#define TXSQL_SQL_STATEMENT_H

#include "txsql/sql_database.h"

/* Runs the statement in the open transaction, and prints its result or its error.  A COPY reads `data`, or if
 * that is NULL, the lines of the splitter's input. */
sql_status_t sql_statement_run (sql_shell_t *shell, const sql_item_t *item, sql_split_t *split,
                                sql_input_t *data);

/* Precedes each use of the database in the open transaction.  Fails if its agent has not kept the session. */
sql_status_t sql_statement_enter (sql_shell_t *shell, sql_database_t *database);

/* True if later statements may depend on this one as on a setting, in any dialect. */
bool sql_statement_is_setting (const char *sql);

#endif
