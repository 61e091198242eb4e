/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_local.h - ends the settings of PostgreSQL where psql would end them, although a load is one
 * transaction.
 *
 * A local value ends at the file's COMMIT, and any other one with the file.  The server does not tell which
 * kind a value is, so only the statement's text can.  Scripts need none of this, because their transactions
 * are real.  Each function prints its error.
 */
#ifndef TXSQL_SQL_LOCAL_H
#define TXSQL_SQL_LOCAL_H

#include "txsql/sql_database.h"

/* Runs a statement of a load as sql_database_run does, and notes what it changes. */
sql_status_t sql_local_run (sql_shell_t *shell, sql_database_t *database, const char *sql,
                            txc_result_t **result);

/* Ends the local values, and the tables with ON COMMIT DROP. */
sql_status_t sql_local_commit (sql_shell_t *shell, sql_database_t *database);

/* Does the work of RESET ALL, which would also reset the agent's settings. */
sql_status_t sql_local_reset (sql_shell_t *shell, sql_database_t *database);

void sql_local_forget (sql_database_t *database);

#endif
