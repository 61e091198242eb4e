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
    char name[SQL_NAME_SIZE];
    sql_token_t first = sql_first (sql, false);
    if (s_is_sql_set (first) || sql_is (first, "reset use discard") || sql_creates_temporary (first, name))
        return true;
    return strncmp (sql, "/*", 2) == 0 || strcasestr (sql, "set_config") || strcasestr (sql, "setseed");
}

/* The splitter has already asked for the dialect if the tokens depend on it. */
static bool s_needs_dialect (const char *sql)
{
    sql_token_t token = sql_first (sql, false);
    if (sql_statement_is_setting (sql) || sql_is (token, "copy") || sql_is_call (token))
        return true;
    for (; token.type != TOKEN_END; token = sql_next (token))
        if (token.type == '@' || sql_is (token, "last_insert_id row_count found_rows returning"))
            return true;
    return false;
}

/* Without its temporary table, a statement would use a permanent one with the same name. */
static sql_status_t s_require_tables (sql_shell_t *shell, sql_database_t *database, sql_token_t token)
{
    if (sql_is (token, "drop") && sql_is (sql_next (token), "temporary"))
        return SQL_OK;

    char created[SQL_NAME_SIZE], name[SQL_NAME_SIZE];
    if (!sql_creates_temporary (token, created))
        *created = '\0';
    for (int previous = 0; token.type != TOKEN_END; previous = token.type, token = sql_next (token)) {
        bool is_qualified = previous == '.' && database->syntax.dialect == SQL_POSTGRESQL;
        if (is_qualified || (token.type != TOKEN_WORD && token.type != TOKEN_NAME))
            continue;
        sql_copy_name (token, name);
        if (strcmp (name, created) != 0 &&
            sql_settings_require (shell, database, SQL_TEMPORARY, name) != SQL_OK)
            return SQL_FAILED;
    }
    return SQL_OK;
}

static sql_status_t s_require_settings (sql_shell_t *shell, sql_database_t *database, sql_token_t token)
{
    bool is_set = sql_is (token, "set reset");
    if (!sql_settings_are_lost (database) || (is_set && database->syntax.dialect == SQL_POSTGRESQL))
        return SQL_OK;
    if (!s_is_sql_set (token) && sql_settings_require (shell, database, SQL_PARAMETER, NULL) != SQL_OK)
        return SQL_FAILED;
    if (sql_is_call (token) && sql_settings_require (shell, database, SQL_HIDING, NULL) != SQL_OK)
        return SQL_FAILED; /* The routine can name any table. */
    if (database->syntax.dialect != SQL_POSTGRESQL || !sql_is (token, "do"))
        return s_require_tables (shell, database, token);

    char *body = sql_body_of (token);
    sql_status_t status = s_require_tables (shell, database, sql_database_tokens (database, body));
    free (body);
    return status;
}

static sql_status_t s_note_tables (sql_shell_t *shell, sql_database_t *database, sql_token_t token)
{
    char name[SQL_NAME_SIZE];
    if (sql_creates_temporary (token, name)) {
        while (token.type != TOKEN_END && !sql_take (&token, "commit"))
            token = sql_next (token);
        return sql_is (token, "drop") ? sql_settings_note_local_table (shell, database, name)
                                      : sql_settings_note (shell, database, SQL_TEMPORARY, name);
    }
    if (sql_is (token, "drop")) {
        for (; token.type != TOKEN_END; token = sql_next (token)) {
            if (database->syntax.dialect == SQL_POSTGRESQL && sql_next (token).type == '.' &&
                !sql_is (token, "pg_temp")) {
                token = sql_next (sql_next (token)); /* That one is permanent. */
                continue;
            }
            sql_copy_name (token, name);
            sql_settings_forget (database, SQL_TEMPORARY, name);
        }
    }
    return SQL_OK;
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

    if (status == SQL_OK && result && txc_result_insert_id (result) != 0)
        status = sql_settings_note (shell, database, SQL_INSERT_ID, "");
    txc_result_destroy (&result);
    if (status != SQL_OK || database->syntax.dialect == SQL_OTHER)
        return status;

    if (sql_is (first, "call"))
        database->call = SQL_PROCEDURE_CALL;
    else if (database->call == SQL_NO_CALL && sql_is_call (first))
        database->call = SQL_FUNCTION_CALL;
    return s_note_tables (shell, database, first);
}

static sql_status_t s_prepare (sql_shell_t *shell, sql_database_t *database, const char *sql)
{
    if (sql_is (sql_first (sql, false), "select insert update delete replace merge with values table create "
                                        "alter truncate explain execute"))
        database->has_got_sql = true;

    /* The search before the commit needs the dialect, and by then the question would need a second
     * connection. */
    bool will_search = database->has_got_sql && shell->is_alone && !shell->is_last;
    if (database->knowledge == SQL_UNASKED && (will_search || s_needs_dialect (sql)))
        sql_database_learn (shell, database);
    if (database->knowledge == SQL_UNANSWERED) {
        database->knowledge = SQL_UNASKED;
        return SQL_FAILED;
    }
    if (s_require_settings (shell, database, sql_database_tokens (database, sql)) != SQL_OK)
        return SQL_FAILED;
    return sql_settings_restore (shell, database);
}

sql_status_t sql_statement_run (sql_shell_t *shell, const sql_item_t *item, sql_split_t *split,
                                sql_input_t *data)
{
    sql_database_t *database = sql_database_find (shell, item->rm);
    sql_status_t status = s_prepare (shell, database, item->text);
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
