/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_setting_sql.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/quote.h"
#include "txsql/sql_scan.h"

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
    if (database->syntax.dialect == SQL_MYSQL)
        return s_read_my_parameter (shell, database, name, restore);
    return s_read_pg (shell, database, name, restore);
}

sql_status_t sql_setting_reset (sql_shell_t *shell, sql_database_t *database, sql_setting_kind_t kind,
                                const char *name)
{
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

#define S_MY_PARAMETERS "SELECT 'time_zone', 0 FROM DUAL WHERE @@time_zone <> @@GLOBAL.time_zone"

const char *sql_setting_search (const sql_database_t *database)
{
    if (database->syntax.dialect == SQL_POSTGRESQL) /* The agent itself makes the settings of this list. */
        return "SELECT pg_catalog.lower(name), 0 FROM pg_catalog.pg_settings WHERE source = 'session'"
               " AND name !~ '^(DateStyle|extra_float_digits|application_name|lock_timeout|tcp_user_timeout"
               "|synchronous_commit|transaction_.*)$'";
    if (!database->syntax.is_mariadb) /* MySQL shows variables only with a right on those of all sessions. */
        return S_MY_PARAMETERS " LIMIT 1";
    return S_MY_PARAMETERS " UNION ALL SELECT LOWER(VARIABLE_NAME), 1 FROM information_schema.USER_VARIABLES"
                           " LIMIT 100000";
}
