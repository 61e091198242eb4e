/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_command.h - the commands that begin with a backslash.
 */
#ifndef TXSQL_SQL_COMMAND_H
#define TXSQL_SQL_COMMAND_H

#include "txsql/sql_shell.h"

/* Runs one command.  The text begins with the backslash. */
sql_status_t sql_command_run (sql_shell_t *shell, const char *text);

/* Commits the open transaction, and prints the outcome. */
sql_status_t sql_command_commit (sql_shell_t *shell);

/* Destroys the open transaction, which rolls it back unless it has ended. */
void sql_command_drop (sql_shell_t *shell);

/* Rolls a transaction back that is still open, and tells the user so.  A snapshot ends silently. */
void sql_command_end (sql_shell_t *shell);

/* Returns the name of the command with this index, with its backslash, or NULL after the last one. */
const char *sql_command_name (size_t index);

#endif
