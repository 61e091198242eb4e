/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_setting_sql.h - the SQL with which sql_settings.c reads, restores and resets a setting.
 */
#ifndef TXSQL_SQL_SETTING_SQL_H
#define TXSQL_SQL_SETTING_SQL_H

#include "txsql/sql_settings.h"

/* Reads the setting in the open transaction.  *restore, which the caller frees, receives the statement that
 * gives another session the same value, or NULL if it needs none. */
sql_status_t sql_setting_read (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                               const char *name, char **restore);

/* Gives a parameter or a variable its default, or drops a temporary table of PostgreSQL. */
sql_status_t sql_setting_reset (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                                const char *name);

typedef sql_status_t sql_found_fn (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                                   const char *name);

/* Calls the function for each setting and temporary table in which the session differs from a new one, as far
 * as the server tells.  The names are in lower case. */
sql_status_t sql_setting_search (sql_shell_t *shell, sql_database_t *database, sql_found_fn *found);

#endif
