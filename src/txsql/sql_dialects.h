/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_dialects.h - runs the statements of each dialect that an agent would refuse as they are.
 *
 * An agent refuses to change some settings, such as the character set.  A statement that only confirms the
 * agent's value succeeds without being sent, because each dump begins with such statements.
 */
#ifndef TXSQL_SQL_DIALECTS_H
#define TXSQL_SQL_DIALECTS_H

#include "txsql/sql_database.h"

/* The DEFAULT of collation_connection is the server's, which can be one of another character set. */
#define SQL_DEFAULT_COLLATION "COLLATION(_utf8mb4'')"

/* Each runs the statement in the open transaction, and tells its error.  *result, which the caller destroys,
 * receives its result.  It stays NULL if nothing had to be sent. */
sql_status_t sql_postgresql_run (sql_shell_t *shell, sql_database_t *database, const char *sql,
                                 txc_result_t **result);
sql_status_t sql_mysql_run (sql_shell_t *shell, sql_database_t *database, const char *sql,
                            txc_result_t **result);

/* Fails unless this is the name of the database in which the agent works. */
sql_status_t sql_dialect_use (sql_shell_t *shell, const sql_database_t *database, const char *name);

/* Fails unless this character set is UTF-8. */
sql_status_t sql_dialect_encode (sql_shell_t *shell, const sql_database_t *database, const char *name);

/* Tells that this default for new transactions cannot take effect in a load, and returns SQL_FAILED. */
sql_status_t sql_dialect_refuse_default (sql_shell_t *shell, const sql_database_t *database,
                                         const char *name);

/* If the transaction was begun for one statement, fails because this setting would end with it. */
sql_status_t sql_dialect_need_transaction (sql_shell_t *shell, const sql_database_t *database,
                                           const char *what);

#endif
