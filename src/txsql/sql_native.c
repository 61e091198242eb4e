/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_native.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/output.h"
#include "txsql/sql_block.h"
#include "txsql/sql_dialects.h"
#include "txsql/sql_renew.h"
#include "txsql/sql_words.h"

enum { TABLE_NAME_WITHIN = 40 }; /* the first bytes of a statement of a dump */

/* --- statements ------------------------------------------------------------------------ */

/* A BEGIN with an isolation level is not among these, so the agent refuses it. */
static const struct {
    const char *form;
    sql_dialect_t dialect; /* SQL_OTHER: both */
    sql_skipped_t kind;
} s_forms[] = {
    {"begin work|transaction?", SQL_OTHER, SQL_SKIPPED_BEGIN},
    {"start transaction", SQL_OTHER, SQL_SKIPPED_BEGIN},
    {"commit work|transaction?", SQL_OTHER, SQL_SKIPPED_COMMIT},
    {"end work|transaction?", SQL_POSTGRESQL, SQL_SKIPPED_COMMIT},
    {"unlock table|tables", SQL_MYSQL, SQL_SKIPPED_UNLOCK},
    {"alter table * disable keys", SQL_MYSQL, SQL_SKIPPED_DISABLE_KEYS},
    {"alter table * enable keys", SQL_MYSQL, SQL_SKIPPED_ENABLE_KEYS},
};

/* mariadb-dump --databases writes CREATE DATABASE IF NOT EXISTS, also for only the data. */
static bool s_creates_own_database (const sql_database_t *database, sql_token_t token)
{
    static const char *const words[] = {"create", "database schema", "if", "not", "exists"};
    for (size_t i = 0; i < sizeof words / sizeof *words; i++)
        if (!sql_take (&token, words[i]))
            return false;

    char name[SQL_NAME_SIZE];
    sql_copy_exact (token, name);
    return strcmp (name, database->name) == 0;
}

/* Returns SQL_SKIPPED_KINDS for a statement that must run. */
static sql_skipped_t s_kind_of (const sql_database_t *database, sql_token_t first)
{
    sql_dialect_t dialect = database->syntax.dialect;
    for (size_t i = 0; i < sizeof s_forms / sizeof *s_forms; i++)
        if ((s_forms[i].dialect == SQL_OTHER || s_forms[i].dialect == dialect) &&
            sql_has_form (first, s_forms[i].form))
            return s_forms[i].kind;

    if (dialect == SQL_MYSQL && sql_is (first, "lock") && sql_is (sql_next (first), "table tables"))
        return SQL_SKIPPED_LOCK;
    if (dialect == SQL_MYSQL && s_creates_own_database (database, first))
        return SQL_SKIPPED_CREATE_DATABASE;
    return SQL_SKIPPED_KINDS;
}

sql_status_t sql_native_skip (sql_shell_t *shell, sql_database_t *database, const char *sql, bool *is_skipped)
{
    sql_skipped_t kind = s_kind_of (database, sql_database_tokens (database, sql));
    *is_skipped = kind != SQL_SKIPPED_KINDS;
    if (*is_skipped)
        shell->skipped[kind]++;
    return *is_skipped ? sql_block_skip (shell, database, kind) : SQL_OK;
}

void sql_native_tell_skipped (sql_shell_t *shell)
{
    static const char *const names[SQL_SKIPPED_KINDS] = {[SQL_SKIPPED_LOCK] = "LOCK TABLES",
                                                         [SQL_SKIPPED_UNLOCK] = "UNLOCK TABLES",
                                                         [SQL_SKIPPED_DISABLE_KEYS] = "DISABLE KEYS",
                                                         [SQL_SKIPPED_ENABLE_KEYS] = "ENABLE KEYS",
                                                         [SQL_SKIPPED_AUTOCOMMIT] = "SET autocommit",
                                                         [SQL_SKIPPED_BEGIN] = "BEGIN",
                                                         [SQL_SKIPPED_COMMIT] = "COMMIT",
                                                         [SQL_SKIPPED_CREATE_DATABASE] = "CREATE DATABASE"};
    bool has_told = false;
    for (int i = 0; i < SQL_SKIPPED_KINDS && !shell->quiet; i++) {
        if (shell->skipped[i] == 0)
            continue;
        tool_print (shell->errors, "%s%s %" PRIu64 " %s", has_told ? "" : shell->file,
                    has_told ? "," : ": skipped", shell->skipped[i], names[i]);
        has_told = true;
    }
    if (has_told)
        fputs (", because the load is one transaction\n", shell->errors);
    memset (shell->skipped, 0, sizeof shell->skipped);
}

void sql_native_advise (sql_shell_t *shell, const sql_database_t *database, const char *sql)
{
    sql_token_t first = sql_database_tokens (database, sql);
    bool is_mysql = database->syntax.dialect == SQL_MYSQL;
    const char *advice = NULL;
    if (is_mysql && sql_is (first, "create drop alter truncate rename"))
        advice = "MariaDB and MySQL would commit before this statement: load the definitions with their own "
                 "client, and dump the data with --no-create-info --skip-triggers";
    else if (is_mysql && sql_is (first, "set") &&
             (strcasestr (sql, "sql_log_bin") || strcasestr (sql, "gtid_")))
        advice = "make the dump with --set-gtid-purged=OFF";
    else if (sql_has_form (first, "alter table * disable trigger all"))
        advice =
            "only a superuser can turn all triggers off: make the dump without --disable-triggers, and see "
            "doc/guide/txsql.md";
    else if (!is_mysql &&
             memmem (sql, strnlen (sql, 2 * TABLE_NAME_WITHIN), "pg_restore_", strlen ("pg_restore_")))
        advice = "make the dump with --no-statistics, and run ANALYZE after the load";
    else if (memmem (sql, strnlen (sql, TABLE_NAME_WITHIN), "txcoord", strlen ("txcoord")))
        advice = is_mysql ? "leave txcoord's own tables out of the dump, with --ignore-table"
                          : "leave txcoord's own tables out of the dump, with --exclude-schema=txcoord";

    int code = txc_tx_error (shell->tx).code;
    if (advice && (code == TXC_ERM || code == TXC_EREFUSED))
        tool_print (shell->errors, "%s\n", advice);
}

/* --- commands ---------------------------------------------------------------------------- */

/* A new connection would have none of the settings. */
static sql_status_t s_connect (sql_shell_t *shell, sql_database_t *database, const char *argument)
{
    char name[SQL_NAME_SIZE];
    sql_token_t token = sql_database_tokens (database, argument);
    sql_token_t rest = sql_next (token);
    if ((rest.type == ';' ? sql_next (rest) : rest).type == TOKEN_END)
        sql_copy_exact (token, name);
    else
        copy_text (name, sizeof name, argument);

    if (sql_dialect_use (shell, database, name) != SQL_OK)
        return SQL_FAILED;
    if (database->syntax.dialect != SQL_POSTGRESQL)
        return SQL_OK;
    return sql_block_end_session (shell, database) == SQL_OK ? sql_renew (shell, database) : SQL_FAILED;
}

static sql_status_t s_run_command (sql_shell_t *shell, sql_database_t *database, const char *name,
                                   const char *argument)
{
    bool is_mysql = database->syntax.dialect == SQL_MYSQL;
    if (words_have (is_mysql ? "\\u" : "\\c \\connect", " ", name))
        return s_connect (shell, database, argument);
    if (strcmp (name, is_mysql ? "\\C" : "\\encoding") == 0 && *argument)
        return sql_dialect_encode (shell, database, argument);

    /* A second backslash would begin another command. */
    if (!is_mysql && !strchr (argument, '\\')) {
        bool stops_at_errors = strcmp (name, "\\set") == 0 && strncmp (argument, "ON_ERROR_STOP", 13) == 0;
        if (stops_at_errors || words_have ("\\restrict \\unrestrict \\timing", " ", name))
            return SQL_OK;
        if (strcmp (name, "\\echo") == 0) {
            tool_print (shell->out, "%s\n", argument);
            return SQL_OK;
        }
    }
    return sql_shell_fail (shell, database->rm, "txsql cannot run this command of %s: %.40s",
                           is_mysql ? "mariadb" : "psql", name);
}

sql_status_t sql_native_command (sql_shell_t *shell, sql_database_t *database, const char *text)
{
    size_t size = strcspn (text, " \t");
    char *name = sql_format ("%.*s", (int) size, text);
    sql_status_t status = s_run_command (shell, database, name, text + size + strspn (text + size, " \t"));
    free (name);
    return status;
}
