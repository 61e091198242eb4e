/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_block.h"

#include <inttypes.h>
#include <string.h>

#include "txsql/sql_local.h"
#include "txsql/sql_words.h"

/* Checks what is deferred, as a commit would, and gives each constraint its initial mode again. */
static sql_status_t s_end_constraints (sql_shell_t *shell, sql_database_t *database)
{
    txc_result_t *deferred = NULL;
    sql_status_t status = sql_database_ask (shell, database, NULL, "SET CONSTRAINTS ALL IMMEDIATE");
    if (status == SQL_OK)
        status = sql_database_ask (
            shell, database, &deferred,
            "SELECT pg_catalog.string_agg(connamespace::pg_catalog.regnamespace || '.' ||"
            " pg_catalog.quote_ident(conname), ', ') FROM pg_catalog.pg_constraint"
            " WHERE condeferred AND pg_catalog.has_schema_privilege(connamespace, 'USAGE')");
    if (status == SQL_OK && *sql_value (deferred, 0))
        status =
            sql_database_ask (shell, database, NULL, "SET CONSTRAINTS %s DEFERRED", sql_value (deferred, 0));
    txc_result_destroy (&deferred);
    return status;
}

static sql_status_t s_commit (sql_shell_t *shell, sql_database_t *database)
{
    sql_block_t *block = &shell->block;
    bool has_set_constraints = block->has_set_constraints;
    block->begin_line = block->work_line = 0;
    block->has_set_constraints = false;
    if (has_set_constraints && s_end_constraints (shell, database) != SQL_OK)
        return SQL_FAILED;
    return sql_local_commit (shell, database);
}

/* In MariaDB and MySQL, each of these statements commits, except for an UNLOCK without locks. */
sql_status_t sql_block_skip (sql_shell_t *shell, sql_database_t *database, sql_skipped_t kind)
{
    sql_block_t *block = &shell->block;
    bool commits = kind == SQL_SKIPPED_UNLOCK
                       ? block->lock_line != 0
                       : kind == SQL_SKIPPED_COMMIT || database->syntax.dialect == SQL_MYSQL;
    sql_status_t status = commits ? s_commit (shell, database) : SQL_OK;
    if (kind == SQL_SKIPPED_BEGIN && !block->begin_line)
        block->begin_line = shell->line;
    if (kind == SQL_SKIPPED_LOCK || kind == SQL_SKIPPED_UNLOCK || kind == SQL_SKIPPED_BEGIN)
        block->lock_line = kind == SQL_SKIPPED_LOCK ? shell->line : 0;
    return status;
}

void sql_block_set_autocommit (sql_shell_t *shell, bool is_on)
{
    sql_block_t *block = &shell->block;
    if (is_on && block->is_manual)
        block->begin_line = block->work_line = 0;
    block->is_manual = !is_on;
}

/* No rollback undoes SETVAL, which a dump can have after its last COMMIT. */
static bool s_may_write (sql_token_t token)
{
    if (!sql_is (token, "select do"))
        return !sql_is (token, "set use show");
    for (; token.type != TOKEN_END; token = sql_next (token))
        if ((token.type == TOKEN_WORD || token.type == TOKEN_NAME) && sql_next (token).type == '(' &&
            !sql_is (token, "select from where in count sum min max setval"))
            return true;
    return false;
}

/* The server does not show what a commit does to a temporary table. */
static bool s_needs_real_commit (const char *sql, sql_token_t token)
{
    if (!sql_is (token, "create"))
        return sql_is (token, "do") && strcasestr (sql, "on commit");
    while (token.type != TOKEN_END && !(sql_take (&token, "on") && sql_take (&token, "commit")))
        token = sql_next (token);
    return sql_is (token, "delete");
}

sql_status_t sql_block_before (sql_shell_t *shell, sql_database_t *database, const char *sql)
{
    sql_block_t *block = &shell->block;
    sql_token_t first = sql_database_tokens (database, sql);
    if (block->is_manual && !block->work_line && s_may_write (first))
        block->work_line = shell->line;
    if (sql_is (first, "set") && sql_is (sql_next (first), "constraints"))
        block->has_set_constraints = true;

    if (database->syntax.dialect == SQL_POSTGRESQL && s_needs_real_commit (sql, first))
        return sql_shell_fail (shell, database->rm,
                               "this ON COMMIT would have no effect, because the load is one transaction: "
                               "empty or drop the table with a statement");
    return SQL_OK;
}

sql_status_t sql_block_after (sql_shell_t *shell, sql_database_t *database)
{
    return shell->block.begin_line || shell->block.is_manual ? SQL_OK : s_commit (shell, database);
}

sql_status_t sql_block_end_session (sql_shell_t *shell, const sql_database_t *database)
{
    sql_block_t block = shell->block;
    shell->block = (sql_block_t){0};
    if (block.begin_line || block.work_line)
        return sql_shell_fail (shell, database->rm,
                               "the transaction that begins in line %" PRIu64 " has no COMMIT, so the "
                               "database's own client would roll it back; is the file cut off?",
                               block.begin_line ? block.begin_line : block.work_line);
    if (block.lock_line)
        return sql_shell_fail (shell, database->rm,
                               "LOCK TABLES in line %" PRIu64 " has no UNLOCK TABLES; is the file cut off?",
                               block.lock_line);
    return SQL_OK;
}
