/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_settings.h - carries the settings of a script from each of its transactions to the next.
 *
 * An agent resets its session after each branch.  So txsql notes which settings a statement names, reads
 * their values before the transaction ends, and sets these at the start of each later branch.  To repeat the
 * statements would be wrong, because SET @id = (SELECT ...) can give another value.
 *
 * A setting that cannot be carried is lost.  A statement that may depend on a lost setting must not run.
 */
#ifndef TXSQL_SQL_SETTINGS_H
#define TXSQL_SQL_SETTINGS_H

#include "txsql/sql_database.h"

enum { SQL_SETTINGS_MAX = 1000, SQL_NAME_SIZE = 256 };

typedef enum sql_setting_kind {
    SQL_PARAMETER, /* of the server; each statement may depend on it */
    SQL_VARIABLE,  /* @name of MariaDB and MySQL */
    SQL_INSERT_ID, /* their LAST_INSERT_ID(); its name is "" */
    SQL_TEMPORARY, /* a table, which is always lost */
    SQL_HIDING /* in a search and in sql_settings_require: such a table with the name of a permanent one */
} sql_setting_kind_t;

/* Notes that a statement of the open transaction has changed this setting, or may have.  Fails if the script
 * has too many. */
sql_status_t sql_settings_note (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                                const char *name);

/* Call this before a statement that changes a parameter of PostgreSQL only until the transaction ends. */
sql_status_t sql_settings_note_local (sql_shell_t *shell, sql_database_t *database, const char *name);

/* Notes a temporary table with ON COMMIT DROP, whose end the script expects. */
sql_status_t sql_settings_note_local_table (sql_shell_t *shell, sql_database_t *database, const char *name);

/* Notes a change of such a parameter that may be local or not. */
sql_status_t sql_settings_note_doubt (sql_shell_t *shell, sql_database_t *database, const char *name);

/* Notes that the setting is gone, or has its default. */
void sql_settings_forget (sql_database_t *database, sql_setting_kind_t kind, const char *name);

/* Notes a rollback to a savepoint. */
void sql_settings_rewind (sql_database_t *database);

/* Fails with the reason if this setting is lost.  name NULL: if any of this kind is. */
sql_status_t sql_settings_require (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                                   const char *name);

/* True if the script has ever changed this setting. */
bool sql_settings_has (const sql_database_t *database, sql_setting_kind_t kind, const char *name);

/* True if any setting is lost. */
bool sql_settings_are_lost (const sql_database_t *database);

/* Reads the values that have changed. */
sql_status_t sql_settings_read (sql_shell_t *shell, sql_database_t *database);

/* Does so also in a load, so that sql_settings_search can compare them. */
sql_status_t sql_settings_read_each (sql_shell_t *shell, sql_database_t *database);

/* Asks the server for the settings and temporary tables that no statement has named, and notes them. */
sql_status_t sql_settings_search (sql_shell_t *shell, sql_database_t *database);

/* Searches and reads in all databases where it is still possible, before the transaction ends.  An error is
 * told. */
void sql_settings_read_all (sql_shell_t *shell, bool is_commit);

/* Keeps or loses what was read, after the transaction has ended with this outcome. */
void sql_settings_end (sql_shell_t *shell, int outcome);

/* Call this before each statement.  If the open transaction has no branch in the database yet, it gets the
 * settings. */
sql_status_t sql_settings_restore (sql_shell_t *shell, sql_database_t *database);

/* Gives this parameter its default, if the script has changed it. */
sql_status_t sql_settings_reset_one (sql_shell_t *shell, sql_database_t *database, const char *name);

/* Gives all parameters and variables their defaults. */
sql_status_t sql_settings_reset (sql_shell_t *shell, sql_database_t *database);

/* Does the same where a native client would begin a session.  Fails if a temporary table is left. */
sql_status_t sql_settings_renew (sql_shell_t *shell, sql_database_t *database);

/* Ends the local values and tables, as a COMMIT would. */
sql_status_t sql_settings_end_local (sql_shell_t *shell, sql_database_t *database);

/* Frees the shell's databases with their settings. */
void sql_settings_destroy_all (sql_shell_t *shell);

#endif
