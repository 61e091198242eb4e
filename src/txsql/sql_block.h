/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_block.h - follows the BEGIN and COMMIT statements of a dump, which a load skips.
 *
 * A load is one transaction.  Still, each COMMIT of the file must have its usual effects, such as the check
 * of deferred constraints, and work that the file leaves without a COMMIT must not commit.  Each function
 * prints its error.
 */
#ifndef TXSQL_SQL_BLOCK_H
#define TXSQL_SQL_BLOCK_H

#include "txsql/sql_database.h"

/* Follows a statement that the load skips. */
sql_status_t sql_block_skip (sql_shell_t *shell, sql_database_t *database, sql_skipped_t kind);

/* Follows SET autocommit of MariaDB and MySQL. */
void sql_block_set_autocommit (sql_shell_t *shell, bool is_on);

/* Put these two around each other statement.  An INSERT that changes no setting needs only the first. */
sql_status_t sql_block_before (sql_shell_t *shell, sql_database_t *database, const char *sql);
sql_status_t sql_block_after (sql_shell_t *shell, sql_database_t *database);

/* Call this where the file's client would end its session.  Fails if that would roll work back. */
sql_status_t sql_block_end_session (sql_shell_t *shell, const sql_database_t *database);

#endif
