/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_statement.h"

#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>

#include "txsql/sql_copy.h"
#include "txsql/sql_dialects.h"
#include "txsql/sql_result.h"
#include "txsql/sql_words.h"

/* A resource manager without SQL can have a command "set" of its own. */
static bool s_is_sql_set (sql_token_t first)
{
    sql_token_t second = sql_next (first), third = sql_next (second);
    return sql_is (first, "set") &&
           (second.type == '@' || second.type == '`' || third.type == '=' || third.type == ':' ||
            third.type == '.' || sql_is (third, "to from") ||
            sql_is (second,
                    "session local global names charset character char time xml schema role transaction "
                    "constraints"));
}

bool sql_statement_is_setting (const char *sql)
{
    sql_token_t first = sql_first (sql, false);
    if (s_is_sql_set (first) || sql_is (first, "reset use discard") || strncmp (sql, "/*", 2) == 0)
        return true;

    /* Without its temporary table, a later statement would use a permanent one with the same name. */
    bool may_create = sql_is (first, "create") || (sql_is (first, "select with") && strcasestr (sql, "into"));
    for (sql_token_t token = first; may_create && token.type != TOKEN_END; token = sql_next (token))
        if (sql_is (token, "temp temporary pg_temp"))
            return true;
    return strcasestr (sql, "set_config") || strcasestr (sql, "setseed");
}

static sql_status_t s_run_plain (sql_shell_t *shell, sql_database_t *database, const char *sql)
{
    txc_result_t *result = NULL;
    sql_status_t status;
    if (database->syntax.dialect == SQL_POSTGRESQL)
        status = sql_postgresql_run (shell, database, sql, &result);
    else if (database->syntax.dialect == SQL_MYSQL)
        status = sql_mysql_run (shell, database, sql, &result);
    else
        status = sql_database_run (shell, database, sql, &result);

    sql_token_t first = sql_database_tokens (database, sql);
    bool is_noise = shell->is_loading && sql_is_call_of_dump (first);
    if (status == SQL_OK && !result)
        sql_result_print_tag (shell, "OK");
    else if (status == SQL_OK && !is_noise)
        sql_result_print (shell, result);
    txc_result_destroy (&result);
    return status;
}

static sql_status_t s_learn (sql_shell_t *shell, sql_database_t *database, bool is_needed)
{
    if (is_needed)
        sql_database_learn (shell, database);
    if (database->knowledge != SQL_UNANSWERED)
        return SQL_OK;
    database->knowledge = SQL_UNASKED;
    return SQL_FAILED;
}

sql_status_t sql_statement_enter (sql_shell_t *shell, sql_database_t *database)
{
    bool misses_session = database->session == SQL_FORGETFUL && !database->has_branch;
    if (s_learn (shell, database, misses_session) != SQL_OK)
        return SQL_FAILED;
    if (!misses_session || database->syntax.dialect == SQL_OTHER) {
        database->has_branch = true;
        return SQL_OK;
    }

    shell->is_astray = true;
    txc_tx_set_rollback_only (shell->tx, "the agent keeps no session");
    return sql_shell_fail (
        shell, database->rm,
        "this agent keeps no session from one transaction to the next: upgrade the agent, or "
        "run \\disconnect between the transactions");
}

sql_status_t sql_statement_run (sql_shell_t *shell, const sql_item_t *item, sql_split_t *split,
                                sql_input_t *data)
{
    sql_database_t *database = sql_database_find (shell, item->rm);

    /* The splitter has already asked for the dialect if the tokens depend on it. */
    bool needs_dialect =
        database->knowledge == SQL_UNASKED &&
        (sql_statement_is_setting (item->text) || sql_is (sql_first (item->text, false), "copy") ||
         strcasestr (item->text, "row_count") || strcasestr (item->text, "found_rows") ||
         strcasestr (item->text, "warning"));
    sql_status_t status = s_learn (shell, database, needs_dialect);
    if (status == SQL_OK)
        status = sql_statement_enter (shell, database);
    sql_copy_t copy =
        database->syntax.dialect == SQL_MYSQL ? SQL_NO_COPY : sql_copy_of (sql_first (item->text, false));

    if (copy == SQL_COPY_IN) {
        sql_input_t *input = data ? data : sql_split_lend_input (split);
        if (status == SQL_OK)
            status = sql_copy_in (shell, database, item->text, input, !data);
        else
            sql_copy_skip (input);
    } else if (status == SQL_OK) {
        status = copy == SQL_COPY_OUT ? sql_copy_out (shell, database, item->text)
                                      : s_run_plain (shell, database, item->text);
    }

    /* The next statement may delete the rows that this one was to export. */
    if (status == SQL_OK && (fflush (shell->out) != 0 || ferror (shell->out))) {
        shell->is_astray = true;
        status = sql_shell_fail (shell, NULL, "cannot write the output, so the transaction cannot commit");
    }

    /* After an error of the database, the library decides whether a savepoint can undo it. */
    if (status != SQL_OK && !database->has_failed)
        txc_tx_set_rollback_only (shell->tx, "txsql has refused a statement");
    shell->doomed = shell->doomed || txc_tx_is_rollback_only (shell->tx);
    return status;
}
