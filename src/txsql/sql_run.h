/* SPDX-License-Identifier: Apache-2.0 */
/* sql_run.h - runs the commands and statements of a script, or of the interactive shell. */
#ifndef TXSQL_SQL_RUN_H
#define TXSQL_SQL_RUN_H

#include "txsql/sql_shell.h"
#include "txsql/sql_split.h"

/* Runs an item of this splitter, and raises the shell's status.  A statement outside of a transaction gets
 * one of its own.  data: the input of a COPY, or NULL for that of the splitter. */
sql_status_t sql_run_item (sql_shell_t *shell, const sql_item_t *item, sql_split_t *split, sql_input_t *data);

/* Runs all items of the input.  Returns false if it has stopped before the end. */
bool sql_run_script (sql_shell_t *shell, sql_input_t *input, sql_input_t *data, bool keep_going);

#endif
