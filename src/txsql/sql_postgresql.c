/* SPDX-License-Identifier: Apache-2.0 */
/* sql_postgresql.c - the settings of PostgreSQL that an agent or a load cannot simply run. */
#include "config.h"

#include <string.h>

#include "base/mem.h"
#include "txsql/sql_dialects.h"
#include "txsql/sql_local.h"
#include "txsql/sql_words.h"

static bool s_is_named (const sql_set_t *set, const char *names)
{
    return words_have (names, " ", set->name);
}

/* True if the statement gives a setting of the agent the value that it has. */
static bool s_only_confirms (const sql_set_t *set)
{
    if (set->value.type == TOKEN_END)
        return s_is_named (set, "client_encoding role session_authorization");
    return s_is_named (set, "role") && sql_has_form (set->value, "none");
}

/* An agent cannot change standard_conforming_strings, which old dumps turn off.  The splitter can do that in
 * its place, but only in a load, where no rollback must undo it.  Returns false if the value cannot be had.
 */
static bool s_set_strings (const sql_shell_t *shell, sql_database_t *database, const sql_set_t *set)
{
    sql_syntax_t *syntax = &database->syntax;
    sql_token_t value = sql_unquoted (set->value);
    bool server_escapes = syntax->single_escapes && !syntax->marks_escapes;
    bool escapes = value.type == TOKEN_END ? server_escapes : sql_is (value, "off false no");
    bool is_valid = (escapes || value.type == TOKEN_END || sql_is (value, "on true yes")) &&
                    sql_next (set->value).type == TOKEN_END;
    if (!is_valid ||
        (escapes != syntax->single_escapes && (server_escapes || set->is_local || !shell->is_loading)))
        return false;

    syntax->single_escapes = escapes;
    syntax->marks_escapes = escapes && !server_escapes;
    return true;
}

/* pg_dump has turned this time-out off since version 17.  An older server has none, and refuses the name. */
static bool s_lacks_timeout (const sql_database_t *database, const sql_set_t *set)
{
    bool is_off = set->value.type == TOKEN_END || (set->value.size == 1 && *set->value.text == '0');
    return is_off && s_is_named (set, "transaction_timeout") && database->syntax.version < 170000;
}

static sql_status_t s_run (sql_shell_t *shell, sql_database_t *database, const char *sql,
                           txc_result_t **result)
{
    return (shell->is_loading ? sql_local_run : sql_database_run) (shell, database, sql, result);
}

static sql_status_t s_run_set (sql_shell_t *shell, sql_database_t *database, const char *sql,
                               txc_result_t **result)
{
    sql_token_t first = sql_database_tokens (database, sql);
    sql_set_t set = sql_read_set (first);
    if (shell->is_loading && sql_has_form (first, "reset all"))
        return sql_local_reset (shell, database);
    if (s_only_confirms (&set) || s_lacks_timeout (database, &set))
        return SQL_OK;
    if (s_is_named (&set, "standard_conforming_strings") && s_set_strings (shell, database, &set))
        return SQL_OK;
    if (s_is_named (&set, "client_encoding") && sql_next (set.value).type == TOKEN_END) {
        sql_copy_exact (set.value, set.name);
        return sql_dialect_encode (shell, database, set.name);
    }

    bool is_off = set.value.type == TOKEN_END || sql_is (sql_unquoted (set.value), "off false no 0");
    if (shell->is_loading && strstr (set.name, "default_transaction_") == set.name && !is_off)
        return sql_dialect_refuse_default (shell, database, set.name);

    bool is_local = set.is_local || s_is_named (&set, "transaction constraints");
    if (is_local && shell->is_loading && !shell->block.begin_line)
        return sql_shell_fail (
            shell, database->rm,
            "this setting lasts only for a transaction, so psql would ignore it here: put it "
            "between BEGIN and COMMIT");
    if (is_local && sql_dialect_need_transaction (shell, database, "this setting") != SQL_OK)
        return SQL_FAILED;
    return s_run (shell, database, sql, result);
}

sql_status_t sql_postgresql_run (sql_shell_t *shell, sql_database_t *database, const char *sql,
                                 txc_result_t **result)
{
    sql_token_t first = sql_database_tokens (database, sql);
    if (sql_is (first, "set reset"))
        return s_run_set (shell, database, sql, result);

    if (database->syntax.marks_escapes && sql_is (first, "do") && strchr (sql, '\\'))
        return sql_shell_fail (shell, database->rm,
                               "a DO block cannot have a backslash while standard_conforming_strings is off");
    return s_run (shell, database, sql, result);
}
