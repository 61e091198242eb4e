/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_renew.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/quote.h"
#include "txsql/sql_dialects.h"
#include "txsql/sql_local.h"
#include "txsql/sql_words.h"

/* Finds what routines have changed: the variables that change results, and in MariaDB all user variables.  A
 * comparison of all variables would cost much more.  Each query has a LIMIT, because of sql_select_limit. */
#define S_ONE(name) "SELECT '" name "', 0 FROM DUAL WHERE @@" name " <> @@GLOBAL." name
#define S_OR(name)  " UNION ALL " S_ONE (name)
/* clang-format off */
#define S_CHANGED                                                                                            \
    S_ONE ("time_zone") S_OR ("sql_safe_updates") S_OR ("foreign_key_checks") S_OR ("sql_select_limit")      \
    S_OR ("auto_increment_increment") S_OR ("auto_increment_offset") S_OR ("div_precision_increment")        \
    S_OR ("group_concat_max_len") S_OR ("lc_time_names") S_OR ("default_week_format")                        \
    S_OR ("sql_auto_is_null") S_OR ("max_join_size")
/* clang-format on */
#define S_USER_VARIABLES " UNION ALL SELECT VARIABLE_NAME, 1 FROM information_schema.USER_VARIABLES"

void sql_renew_note (sql_shell_t *shell, sql_database_t *database, const char *name, bool is_user_variable)
{
    if (!shell->is_loading)
        return;

    const char *value = strcmp (name, "collation_connection") == 0 ? SQL_DEFAULT_COLLATION : "DEFAULT";
    if (words_have ("unique_checks foreign_key_checks", " ", name))
        value = "1"; /* DEFAULT turns these off in some versions of MariaDB. */
    char *sql = is_user_variable ? sql_format ("SELECT NULL LIMIT 1 INTO @%s", QUOTE (MY_NAME, name))
                                 : sql_format ("SET SESSION %s = %s", QUOTE (MY_NAME, name), value);

    size_t size = strlen (sql) + 1;
    buffer_t *resets = &database->resets;
    size_t recent = resets->size < (64 << 10) ? resets->size : 64 << 10; /* A repetition does no harm. */
    if (recent == 0 || !memmem (resets->bytes + resets->size - recent, recent, sql, size))
        buffer_add (resets, sql, size);
    free (sql);
}

/* The server lists no temporary tables.  Only those matter that hide a permanent one. */
static sql_status_t s_drop_tables (sql_shell_t *shell, sql_database_t *database)
{
    txc_result_t *tables, *shown = NULL;
    sql_status_t status = sql_database_ask (
        shell, database, &tables,
        "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_TYPE IN"
        " ('BASE TABLE', 'SYSTEM VERSIONED') AND TABLE_NAME NOT LIKE 'txcoord%%' LIMIT 1000000");
    for (int row = 0; status == SQL_OK && row < txc_result_rows (tables); row++) {
        const char *name = QUOTE (MY_NAME, txc_result_value (tables, row, 0, NULL));
        status = sql_database_ask (shell, database, &shown, "SHOW CREATE TABLE %s", name);
        if (status == SQL_OK && sql_is (sql_next (sql_first (sql_value (shown, 1), true)), "temporary"))
            status = sql_database_ask (shell, database, NULL, "DROP TEMPORARY TABLE %s", name);
        txc_result_destroy (&shown);
    }
    txc_result_destroy (&tables);
    return status;
}

static sql_status_t s_renew_mysql (sql_shell_t *shell, sql_database_t *database)
{
    txc_result_t *rows;
    sql_status_t status = sql_database_ask (shell, database, &rows, S_CHANGED "%s LIMIT 1000000",
                                            database->syntax.is_mariadb ? S_USER_VARIABLES : "");
    for (int row = 0; status == SQL_OK && row < txc_result_rows (rows); row++)
        sql_renew_note (shell, database, txc_result_value (rows, row, 0, NULL),
                        *txc_result_value (rows, row, 1, NULL) == '1');
    txc_result_destroy (&rows);

    const char *resets = (const char *) database->resets.bytes;
    for (size_t at = 0; status == SQL_OK && at < database->resets.size; at += strlen (resets + at) + 1)
        status = sql_database_ask (shell, database, NULL, "%s", resets + at);
    database->resets.size = 0;

    if (status == SQL_OK && database->may_have_tables)
        status = s_drop_tables (shell, database);
    database->may_have_tables = false;
    return status == SQL_OK ? sql_database_read_mode (shell, database) : status;
}

sql_status_t sql_renew (sql_shell_t *shell, sql_database_t *database)
{
    if (!database->has_branch)
        return SQL_OK;
    if (database->syntax.dialect == SQL_MYSQL)
        return s_renew_mysql (shell, database);
    if (sql_local_reset (shell, database) != SQL_OK)
        return SQL_FAILED;
    return sql_database_ask (shell, database, NULL, "DISCARD TEMP");
}
