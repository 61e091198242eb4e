/* SPDX-License-Identifier: Apache-2.0 */
/* sql_postgresql.c - the statements that change settings in PostgreSQL: SET, RESET and set_config, also in
 * DO. */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "txsql/sql_dialects.h"
#include "txsql/sql_words.h"

typedef struct s_set {
    char name[SQL_NAME_SIZE];
    bool is_local;
    sql_token_t value; /* its first token; TOKEN_END for the default */
} s_set_t;

/* Reads the name, and returns the token after it. */
static sql_token_t s_read_name (sql_token_t token, char name[SQL_NAME_SIZE])
{
    char part[SQL_NAME_SIZE];
    sql_copy_name (token, name);
    while ((token = sql_next (token)).type == '.') {
        token = sql_next (token);
        sql_copy_name (token, part);
        char *longer = sql_format ("%s.%s", name, part);
        copy_text (name, SQL_NAME_SIZE, longer);
        free (longer);
    }
    return token;
}

/* Reads SET or RESET.  Some settings have keywords in the place of their names. */
static s_set_t s_read_set (sql_token_t first)
{
    static const struct {
        const char *keyword, *second, *name;
    } spellings[] = {{"time", "zone", "timezone"},
                     {"xml", "option", "xmloption"},
                     {"schema", "", "search_path"},
                     {"names", "", "client_encoding"},
                     {"authorization", "", "session_authorization"}};

    s_set_t set = {0};
    sql_token_t token = sql_next (first);
    for (; sql_is (token, "session local") && sql_next (token).type != '.'; token = sql_next (token))
        set.is_local = set.is_local || sql_is (token, "local");

    token = s_read_name (token, set.name);
    for (size_t i = 0; i < sizeof spellings / sizeof *spellings; i++) {
        if (strcmp (set.name, spellings[i].keyword) == 0) {
            copy_text (set.name, sizeof set.name, spellings[i].name);
            sql_take (&token, spellings[i].second);
        }
    }

    if (token.type == '=' || sql_is (token, "to"))
        token = sql_next (token);
    sql_take (&token, "default");
    set.value = token;
    return set;
}

static bool s_is_named (const s_set_t *set, const char *names)
{
    return words_have (names, " ", set->name);
}

/* These have no value that could be read. */
static bool s_is_for_transaction (const s_set_t *set)
{
    return s_is_named (set, "transaction constraints seed");
}

static sql_status_t s_note (sql_shell_t *shell, sql_database_t *database, const s_set_t *set)
{
    bool is_off = set->value.type == TOKEN_END || sql_is (sql_unquoted (set->value), "off false no 0");
    if (strncmp (set->name, "default_transaction_", strlen ("default_transaction_")) == 0 && !is_off)
        return sql_dialect_refuse_default (shell, database, set->name);
    if (s_is_for_transaction (set) || s_is_named (set, "all characteristics"))
        return SQL_OK;
    if (set->is_local)
        return sql_settings_note_local (shell, database, set->name);
    return sql_settings_note (shell, database, SQL_PARAMETER, set->name);
}

/* True if the statement gives a setting of the agent the value that it has. */
static bool s_only_confirms (const s_set_t *set)
{
    if (set->value.type == TOKEN_END)
        return s_is_named (set, "client_encoding role session_authorization");
    return s_is_named (set, "role") && sql_has_form (set->value, "none");
}

/* An agent cannot change standard_conforming_strings, which old dumps turn off.  The splitter can do that in
 * its place, but only in a load, where no rollback must undo it.  Returns false if the value cannot be had.
 */
static bool s_set_strings (const sql_shell_t *shell, sql_database_t *database, const s_set_t *set)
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

static sql_status_t s_run_set (sql_shell_t *shell, sql_database_t *database, const char *sql,
                               txc_result_t **result)
{
    sql_token_t first = sql_database_tokens (database, sql);
    s_set_t set = s_read_set (first);
    if (sql_has_form (first, "reset all"))
        return sql_settings_reset (shell, database);
    if (s_only_confirms (&set))
        return SQL_OK;
    if (s_is_named (&set, "standard_conforming_strings") && s_set_strings (shell, database, &set))
        return SQL_OK;
    if (s_is_named (&set, "client_encoding") && sql_next (set.value).type == TOKEN_END) {
        sql_copy_exact (set.value, set.name);
        return sql_dialect_encode (shell, database, set.name);
    }

    bool is_local = set.is_local || s_is_named (&set, "transaction constraints");
    if (is_local && shell->is_loading && !shell->block.begin_line)
        return sql_shell_fail (
            shell, database->rm,
            "this setting lasts only for a transaction, so psql would ignore it here: put it "
            "between BEGIN and COMMIT");
    if ((set.is_local || s_is_for_transaction (&set)) &&
        sql_dialect_need_transaction (shell, database, "this setting") != SQL_OK)
        return SQL_FAILED;
    if (s_note (shell, database, &set) != SQL_OK)
        return SQL_FAILED;
    return sql_database_run (shell, database, sql, result);
}

/* Notes set_config ('name', value, is_local).  An agent refuses a name that is no plain string. */
static sql_status_t s_note_set_config (sql_shell_t *shell, sql_database_t *database, sql_token_t function)
{
    s_set_t set = {0};
    sql_token_t name = sql_next (sql_next (function));
    if (name.type != TOKEN_STRING)
        return SQL_OK;
    sql_copy_name (name, set.name);
    set.value = sql_next (sql_next (name));

    /* The last argument is a constant if it is the only token between a comma and the closing parenthesis. */
    sql_token_t before = name, last = name, at = name;
    for (long depth = 1; (at = sql_next (at)).type != TOKEN_END; before = last, last = at) {
        depth += (at.type == '(') - (at.type == ')');
        if (depth == 0 || sql_is (at, "set_config"))
            break;
    }

    set.is_local = sql_is (sql_unquoted (last), "true t on yes");
    bool is_constant = set.is_local || sql_is (sql_unquoted (last), "false f off no");
    if (at.type == ')' && before.type == ',' && is_constant)
        return s_note (shell, database, &set);
    return sql_settings_note_doubt (shell, database, set.name);
}

/* Notes the settings that the statement names.  is_body: it is the code of a DO block. */
static sql_status_t s_note_all (sql_shell_t *shell, sql_database_t *database, sql_token_t token, bool is_body)
{
    sql_status_t status = SQL_OK;
    for (sql_token_t previous = {}; token.type != TOKEN_END && status == SQL_OK;
         previous = token, token = sql_next (token)) {
        bool begins = is_body && (previous.type == ';' || sql_is (previous, "begin then else loop"));
        if (begins && sql_is (token, "set reset")) {
            s_set_t set = s_read_set (token);
            status = s_note (shell, database, &set);
        } else if (sql_is (sql_unquoted (token), "set_config") && sql_next (token).type == '(') {
            status = s_note_set_config (shell, database, token);
        } else if (!is_body && sql_is (token, "setseed") && sql_next (token).type == '(') {
            status = sql_dialect_need_transaction (shell, database, "the seed");
        }
    }
    return status;
}

static sql_status_t s_note_block (sql_shell_t *shell, sql_database_t *database, sql_token_t token)
{
    char *body = sql_body_of (token);
    sql_status_t status = s_note_all (shell, database, sql_database_tokens (database, body), true);
    free (body);
    return status;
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

    /* A definition, as of a function, does not run the set_config that it contains. */
    sql_status_t status = SQL_OK;
    if (sql_is (first, "do"))
        status = s_note_block (shell, database, first);
    else if (!sql_is (first, "create alter"))
        status = s_note_all (shell, database, first, false);

    if (status == SQL_OK)
        status = sql_database_run (shell, database, sql, result);
    if (status == SQL_OK && sql_is (first, "rollback"))
        sql_settings_rewind (database);
    return status;
}
