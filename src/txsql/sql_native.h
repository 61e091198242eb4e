/* SPDX-License-Identifier: Apache-2.0 */
/* sql_native.h - what a file for psql or mariadb has for a session of its own, and a load must treat apart.
 */
#ifndef TXSQL_SQL_NATIVE_H
#define TXSQL_SQL_NATIVE_H

#include "txsql/sql_database.h"

/* If the global transaction makes the statement unnecessary, counts it in shell->skipped, and sets
 * *is_skipped. */
sql_status_t sql_native_skip (sql_shell_t *shell, sql_database_t *database, const char *sql,
                              bool *is_skipped);

/* Tells what was skipped in the shell's file, and begins to count anew. */
void sql_native_tell_skipped (sql_shell_t *shell);

/* Runs a command of the file's client, or refuses it. */
sql_status_t sql_native_command (sql_shell_t *shell, sql_database_t *database, const char *text);

/* After a statement has failed, tells how to make a dump that works, if that is known. */
void sql_native_advise (sql_shell_t *shell, const sql_database_t *database, const char *sql);

#endif
