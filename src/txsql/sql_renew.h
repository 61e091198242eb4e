/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_renew.h - gives a load's branch a fresh session where the database's own client would connect anew.
 */
#ifndef TXSQL_SQL_RENEW_H
#define TXSQL_SQL_RENEW_H

#include "txsql/sql_database.h"

/* Notes that the load changes this system variable or user variable of MariaDB or MySQL. */
void sql_renew_note (sql_shell_t *shell, sql_database_t *database, const char *name, bool is_user_variable);

/* Removes the settings, variables and temporary tables of the statements so far.  Prints its error. */
sql_status_t sql_renew (sql_shell_t *shell, sql_database_t *database);

#endif
