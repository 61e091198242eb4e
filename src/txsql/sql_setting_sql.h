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

/* Gives a parameter or a variable its default. */
sql_status_t sql_setting_reset (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                                const char *name);

/* Returns a query for the settings that a routine may have changed: the name, and 1 for a variable. */
const char *sql_setting_search (const sql_database_t *database);

#endif
