/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_setting_sql.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/quote.h"
#include "txsql/sql_scan.h"
#include "txsql/sql_words.h"

/* --- PostgreSQL --------------------------------------------------------------------------- */

/* Adds the text as a quoted name or string, and a separator before it unless it is the first. */
static void s_add_quoted (buffer_t *sql, const char *separator, quote_target_t target, const char *text)
{
    char *quoted = quote_new (target, text);
    if (sql->size > 0)
        buffer_add (sql, separator, strlen (separator));
    buffer_add (sql, quoted, strlen (quoted));
    free (quoted);
}

static char *s_finish (buffer_t *sql)
{
    buffer_add (sql, "", 1);
    return (char *) sql->bytes;
}

/* Each part of a custom name, such as app.tenant, is an identifier. */
static char *s_pg_name (const char *name)
{
    buffer_t sql = {0};
    char *copy = mem_strdup (name), *rest = copy;
    for (const char *part; (part = strsep (&rest, ".")) != NULL;)
        s_add_quoted (&sql, ".", QUOTE_PG_NAME, part);
    free (copy);
    return s_finish (&sql);
}

/* Copies the next name of a list such as `"$user", Public`, as the server reads it.  Returns the rest. */
static const char *s_read_element (const char *at, char *name)
{
    at += strspn (at, " \t\r\n");
    if (*at == '"') {
        for (at++; *at && (*at != '"' || *++at == '"'); at++)
            *name++ = *at;
    } else {
        for (; *at && *at != ',' && !sql_is_blank (*at); at++)
            *name++ = *at >= 'A' && *at <= 'Z' ? (char) (*at | 0x20) : *at;
    }
    *name = '\0';
    return at + strcspn (at, ",");
}

/* SET would take one string with commas for one name. */
static char *s_pg_list (const char *value)
{
    buffer_t sql = {0};
    char *name = mem_alloc (strlen (value) + 1);
    do {
        value = s_read_element (value, name);
        s_add_quoted (&sql, ", ", QUOTE_PG_STRING, name);
    } while (*value++);
    free (name);
    return s_finish (&sql);
}

/* set_config would be simpler than SET, but would take the snapshot before a first LOCK TABLE. */
static sql_status_t s_read_pg (sql_shell_t *shell, sql_database_t *database, const char *name, char **restore)
{
    txc_result_t *result;
    if (sql_database_ask (shell, database, &result, "SELECT pg_catalog.current_setting(%s, true)",
                          QUOTE (PG_STRING, name)) != SQL_OK)
        return SQL_FAILED;

    const char *value = txc_result_value (result, 0, 0, NULL);
    if (value) {
        bool is_list = words_have ("search_path temp_tablespaces", " ", name);
        char *left = s_pg_name (name),
             *right = is_list ? s_pg_list (value) : quote_new (QUOTE_PG_STRING, value);
        *restore = sql_format ("SET %s = %s", left, right);
        free (left);
        free (right);
    }
    txc_result_destroy (&result);
    return SQL_OK;
}

#define S_PG_TEMPORARY                                                                                       \
    " FROM pg_catalog.pg_class WHERE pg_catalog.pg_my_temp_schema() <> 0"                                    \
    " AND relnamespace = pg_catalog.pg_my_temp_schema() AND relkind IN ('r', 'p', 'v', 'S')"

static sql_status_t s_drop_pg_table (sql_shell_t *shell, sql_database_t *database, const char *name)
{
    txc_result_t *result;
    sql_status_t status = sql_database_ask (
        shell, database, &result, "SELECT relname" S_PG_TEMPORARY " AND pg_catalog.lower(relname) = %s",
        QUOTE (PG_STRING, name));
    if (status == SQL_OK && txc_result_rows (result) > 0)
        status = sql_database_ask (shell, database, NULL, "DROP TABLE pg_temp.%s CASCADE",
                                   QUOTE (PG_NAME, sql_value (result, 0)));
    txc_result_destroy (&result);
    return status;
}

/* --- MariaDB and MySQL ---------------------------------------------------------------------- */

/* Returns the first value as a constant of its type, or NULL if it is a string. */
static char *s_my_number (const txc_result_t *result)
{
    const char *value = txc_result_value (result, 0, 0, NULL);
    txc_type_t type = txc_result_kind (result, 0);
    if (!value)
        return mem_strdup ("NULL");
    if (type != TXC_INTEGER && type != TXC_DECIMAL && type != TXC_DOUBLE)
        return NULL;
    return sql_format ("%s%s", value, type == TXC_DOUBLE && !strpbrk (value, "eE") ? "e0" : "");
}

/* Each query has a LIMIT, because the script can have set sql_select_limit. */
static sql_status_t s_read_my_parameter (sql_shell_t *shell, sql_database_t *database, const char *name,
                                         char **restore)
{
    txc_result_t *result;
    if (sql_database_ask (shell, database, &result, "SELECT @@SESSION.%s LIMIT 1", QUOTE (MY_NAME, name)) !=
        SQL_OK)
        return SQL_FAILED;

    char *value = s_my_number (result);
    if (!value)
        value = quote_new (QUOTE_MY_STRING, sql_value (result, 0));
    *restore = sql_format ("SET SESSION %s = %s", QUOTE (MY_NAME, name), value);
    if (strcmp (name, "sql_mode") == 0)
        sql_database_set_mode (database, sql_value (result, 0));
    free (value);
    txc_result_destroy (&result);
    return SQL_OK;
}

/* A clock that runs has another value each time, and SET would stop it. */
static sql_status_t s_read_my_clock (sql_shell_t *shell, sql_database_t *database, char **restore)
{
    char *again = NULL;
    sql_status_t status = s_read_my_parameter (shell, database, "timestamp", restore);
    if (status == SQL_OK)
        status = s_read_my_parameter (shell, database, "timestamp", &again);
    if (status != SQL_OK || strcmp (*restore, again) != 0) {
        free (*restore);
        *restore = NULL;
    }
    free (again);
    return status;
}

/* A snapshot runs SELECT, but not SET. */
static sql_status_t s_read_my_variable (sql_shell_t *shell, sql_database_t *database, const char *name,
                                        char **restore)
{
    txc_result_t *result;
    const char *quoted = QUOTE (MY_NAME, name);
    if (sql_database_ask (shell, database, &result,
                          "SELECT @%s, HEX(@%s), CHARSET(@%s), COLLATION(@%s) LIMIT 1", quoted, quoted,
                          quoted, quoted) != SQL_OK)
        return SQL_FAILED;

    char *value = s_my_number (result);
    if (!value)
        value = sql_format ("_%s X'%s' COLLATE %s", sql_value (result, 2), sql_value (result, 1),
                            QUOTE (MY_NAME, sql_value (result, 3)));
    *restore = sql_format ("SELECT %s LIMIT 1 INTO @%s", value, quoted);
    free (value);
    txc_result_destroy (&result);
    return SQL_OK;
}

static sql_status_t s_read_insert_id (sql_shell_t *shell, sql_database_t *database, char **restore)
{
    txc_result_t *result;
    if (sql_database_ask (shell, database, &result, "SELECT LAST_INSERT_ID() LIMIT 1") != SQL_OK)
        return SQL_FAILED;
    *restore = sql_format ("SELECT LAST_INSERT_ID(%s) LIMIT 1", sql_value (result, 0));
    txc_result_destroy (&result);
    return SQL_OK;
}

/* --- both ------------------------------------------------------------------------------------ */

sql_status_t sql_setting_read (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                               const char *name, char **restore)
{
    *restore = NULL;
    if (kind == SQL_INSERT_ID)
        return s_read_insert_id (shell, database, restore);
    if (kind == SQL_VARIABLE)
        return s_read_my_variable (shell, database, name, restore);
    if (database->syntax.dialect == SQL_MYSQL && strcmp (name, "timestamp") == 0)
        return s_read_my_clock (shell, database, restore);
    if (database->syntax.dialect == SQL_MYSQL)
        return s_read_my_parameter (shell, database, name, restore);
    return s_read_pg (shell, database, name, restore);
}

sql_status_t sql_setting_reset (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                                const char *name)
{
    if (kind == SQL_TEMPORARY)
        return s_drop_pg_table (shell, database, name);
    if (kind == SQL_VARIABLE)
        return sql_database_ask (shell, database, NULL, "SELECT NULL LIMIT 1 INTO @%s",
                                 QUOTE (MY_NAME, name));
    if (database->syntax.dialect == SQL_POSTGRESQL) {
        char *quoted = s_pg_name (name);
        sql_status_t status = sql_database_ask (shell, database, NULL, "RESET %s", quoted);
        free (quoted);
        return status;
    }

    /* The default of the collation is the server's, which can be one of another character set. */
    const char *value = strcmp (name, "collation_connection") == 0 ? "COLLATION(_utf8mb4'')" : "DEFAULT";
    if (strcmp (name, "unique_checks") == 0 || strcmp (name, "foreign_key_checks") == 0)
        value = "1"; /* DEFAULT turns these off in some versions of MariaDB. */
    if (sql_database_ask (shell, database, NULL, "SET SESSION %s = %s", QUOTE (MY_NAME, name), value) !=
        SQL_OK)
        return SQL_FAILED;

    char *restore = NULL;
    sql_status_t status =
        strcmp (name, "sql_mode") == 0 ? s_read_my_parameter (shell, database, name, &restore) : SQL_OK;
    free (restore);
    return status;
}

/* --- the search -------------------------------------------------------------------------------- */

/* Each row of a search has a name, and its kind: p for a parameter, v for a variable, t for a temporary
 * table, s for one that has the name of a permanent one, and h if the session may have some that the server
 * does not list. */

/* The agent itself makes the settings that this leaves out. */
static const char s_pg_search[] =
    "SELECT name, 'p' FROM pg_catalog.pg_settings WHERE source = 'session' AND CASE name"
    " WHEN 'DateStyle' THEN setting <> 'ISO, ' || pg_catalog.split_part(reset_val, ', ', 2)"
    " WHEN 'extra_float_digits' THEN setting <> '1'"
    " ELSE name !~ '^(application_name|lock_timeout|tcp_user_timeout|synchronous_commit|transaction_.*)$' END"
    " UNION ALL SELECT relname::pg_catalog.text, CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_class other"
    " WHERE other.relname = pg_class.relname AND other.relpersistence <> 't') THEN 's' ELSE 't' "
    "END" S_PG_TEMPORARY;

/* These change what statements do.  A comparison of all variables would cost much more. */
#define S_MY(name) "SELECT '" name "', 'p' FROM DUAL WHERE @@" name " <> @@GLOBAL." name
#define S_OR(name) " UNION ALL " S_MY (name)
/* clang-format off */
#define S_MY_PARAMETERS                                                                                      \
    S_MY ("time_zone") S_OR ("sql_safe_updates") S_OR ("foreign_key_checks") S_OR ("sql_select_limit")       \
    S_OR ("auto_increment_increment") S_OR ("auto_increment_offset") S_OR ("div_precision_increment")        \
    S_OR ("group_concat_max_len") S_OR ("lc_time_names") S_OR ("default_week_format")                        \
    S_OR ("sql_auto_is_null") S_OR ("max_join_size")
/* clang-format on */

/* MySQL shows variables only with a right on those of all sessions. */
static const char s_mysql_search[] = S_MY_PARAMETERS " LIMIT 100";
static const char s_mariadb_search[] = S_MY_PARAMETERS
    " UNION ALL SELECT LOWER(VARIABLE_NAME), 'v' FROM information_schema.USER_VARIABLES"
    " UNION ALL SELECT 'tables', 'h' FROM information_schema.SESSION_STATUS"
    " WHERE VARIABLE_NAME = 'COM_CREATE_TEMPORARY_TABLE' AND VARIABLE_VALUE <> '0' LIMIT 100000";

static sql_status_t s_tell_found (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                                  const char *text, sql_found_fn *found)
{
    char name[SQL_NAME_SIZE];
    sql_copy_name ((sql_token_t){.type = TOKEN_WORD, .text = text, .size = strlen (text)}, name);
    return found (shell, database, kind, name);
}

/* Finds the temporary tables that hide permanent ones.  A use of any other fails by itself after its end. */
static sql_status_t s_search_my_tables (sql_shell_t *shell, sql_database_t *database, sql_found_fn *found)
{
    txc_result_t *tables, *shown = NULL;
    sql_status_t status = sql_database_ask (
        shell, database, &tables,
        "SELECT TABLE_NAME FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE() AND TABLE_TYPE IN"
        " ('BASE TABLE', 'SYSTEM VERSIONED') AND TABLE_NAME NOT LIKE 'txcoord%%' LIMIT 1000000");
    for (int row = 0; status == SQL_OK && row < txc_result_rows (tables); row++) {
        const char *name = txc_result_value (tables, row, 0, NULL);
        status = sql_database_ask (shell, database, &shown, "SHOW CREATE TABLE %s", QUOTE (MY_NAME, name));
        if (status == SQL_OK && sql_is (sql_next (sql_first (sql_value (shown, 1), true)), "temporary"))
            status = s_tell_found (shell, database, SQL_HIDING, name, found);
        txc_result_destroy (&shown);
    }
    txc_result_destroy (&tables);
    return status;
}

sql_status_t sql_setting_search (sql_shell_t *shell, sql_database_t *database, sql_found_fn *found)
{
    const char *query = database->syntax.dialect == SQL_POSTGRESQL ? s_pg_search
                        : database->syntax.is_mariadb              ? s_mariadb_search
                                                                   : s_mysql_search;
    txc_result_t *rows;
    sql_status_t status = sql_database_ask (shell, database, &rows, "%s", query);
    for (int row = 0; status == SQL_OK && row < txc_result_rows (rows); row++) {
        char letter = *txc_result_value (rows, row, 1, NULL);
        sql_setting_kind_t kind = letter == 'p'   ? SQL_PARAMETER
                                  : letter == 'v' ? SQL_VARIABLE
                                  : letter == 's' ? SQL_HIDING
                                                  : SQL_TEMPORARY;
        status = letter == 'h'
                     ? s_search_my_tables (shell, database, found)
                     : s_tell_found (shell, database, kind, txc_result_value (rows, row, 0, NULL), found);
    }
    txc_result_destroy (&rows);
    return status;
}
