/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_local.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/quote.h"
#include "txsql/sql_words.h"

typedef enum s_scope { S_LASTING, S_LOCAL, S_UNKNOWN } s_scope_t;

typedef struct s_setting {
    char name[SQL_NAME_SIZE];
    s_scope_t scope; /* of its present value */
    char *end; /* the statement that ends its local value; NULL: it has had none since the last COMMIT */
    bool is_table;
    bool is_named;  /* by the running statement */
    bool is_recent; /* it has got a lasting value since the last COMMIT */
} s_setting_t;

#define SETTINGS_EACH(database, one)                                                                         \
    for (s_setting_t *one = ARRAY_OF (s_setting_t, (database)->settings);                                    \
         one && one < ARRAY_OF (s_setting_t, (database)->settings) +                                         \
                          ARRAY_COUNT (s_setting_t, (database)->settings);                                   \
         one++)

static s_setting_t *s_find (sql_database_t *database, const char *name, bool is_table)
{
    SETTINGS_EACH (database, one)
        if (one->is_table == is_table && strcmp (one->name, name) == 0)
            return one;

    s_setting_t setting = {.is_table = is_table};
    copy_text (setting.name, sizeof setting.name, name);
    buffer_add (&database->settings, &setting, sizeof setting);
    return s_find (database, setting.name, is_table);
}

void sql_local_forget (sql_database_t *database)
{
    SETTINGS_EACH (database, one)
        free (one->end);
    free (database->settings.bytes);
    database->settings = (buffer_t){};
}

/* --- the text of a statement ------------------------------------------------------------------ */

static sql_status_t s_note (sql_shell_t *shell, sql_database_t *database, const char *name, s_scope_t scope)
{
    if (words_have ("all transaction constraints characteristics seed", " ", name)) /* These have no value. */
        return SQL_OK;

    s_setting_t *one = s_find (database, name, false);
    bool hides_value = scope == S_LOCAL && one->scope != S_LOCAL;
    bool is_unclear = hides_value && (one->is_named || one->scope == S_UNKNOWN);
    one->scope = is_unclear ? S_UNKNOWN : scope;
    one->is_named = true;
    one->is_recent = one->is_recent || scope == S_LASTING;
    if (!hides_value)
        return SQL_OK;

    txc_result_t *result;
    const char *quoted = QUOTE (PG_STRING, name);
    if (sql_database_ask (shell, database, &result,
                          "SELECT pg_catalog.quote_nullable(pg_catalog.current_setting(%s, true))",
                          quoted) != SQL_OK)
        return SQL_FAILED;
    free (one->end);
    one->end = sql_format ("SELECT pg_catalog.set_config(%s, %s, false)", quoted, sql_value (result, 0));
    txc_result_destroy (&result);
    return SQL_OK;
}

/* Notes set_config ('name', value, is_local).  An agent refuses a name that is no plain string. */
static sql_status_t s_note_set_config (sql_shell_t *shell, sql_database_t *database, sql_token_t function)
{
    sql_token_t first = sql_next (sql_next (function));
    if (first.type != TOKEN_STRING)
        return SQL_OK;

    /* The last argument is a constant if it is the only token between a comma and the closing parenthesis. */
    sql_token_t before = first, last = first, at = first;
    for (long depth = 1; (at = sql_next (at)).type != TOKEN_END; before = last, last = at) {
        depth += (at.type == '(') - (at.type == ')');
        if (depth == 0 || sql_is (at, "set_config"))
            break;
    }

    s_scope_t scope = S_UNKNOWN;
    if (at.type == ')' && before.type == ',' && sql_is (sql_unquoted (last), "true t on yes"))
        scope = S_LOCAL;
    else if (at.type == ')' && before.type == ',' && sql_is (sql_unquoted (last), "false f off no"))
        scope = S_LASTING;
    char name[SQL_NAME_SIZE];
    sql_copy_name (first, name);
    return s_note (shell, database, name, scope);
}

static sql_status_t s_note_all (sql_shell_t *shell, sql_database_t *database, sql_token_t token, bool is_body)
{
    sql_status_t status = SQL_OK;
    for (sql_token_t previous = {.type = ';'}; token.type != TOKEN_END && status == SQL_OK;
         previous = token, token = sql_next (token)) {
        bool begins = previous.type == ';' || (is_body && sql_is (previous, "begin then else loop"));
        if (begins && sql_is (token, "set reset")) {
            sql_set_t set = sql_read_set (token);
            status = s_note (shell, database, set.name, set.is_local ? S_LOCAL : S_LASTING);
        } else if (sql_is (sql_unquoted (token), "set_config") && sql_next (token).type == '(') {
            status = s_note_set_config (shell, database, token);
        }
    }
    return status;
}

/* Notes CREATE TEMPORARY TABLE name ... ON COMMIT DROP. */
static void s_note_table (sql_database_t *database, sql_token_t token)
{
    while (sql_is (token, "create global local temp temporary table if not exists"))
        token = sql_next (token);
    while (sql_next (token).type == '.')
        token = sql_next (sql_next (token));

    sql_token_t name = token;
    while (token.type != TOKEN_END && !(sql_take (&token, "on") && sql_take (&token, "commit")))
        token = sql_next (token);
    if (!sql_is (token, "drop"))
        return;

    char key[SQL_NAME_SIZE];
    sql_copy_exact (name, key);
    s_setting_t *table = s_find (database, key, true);
    free (table->end);
    table->scope = S_LOCAL;
    table->end = sql_format ("DROP TABLE IF EXISTS pg_temp.%.*s CASCADE", (int) name.size, name.text);
}

/* --- the server's view -------------------------------------------------------------------------- */

/* Reads the names and values of the settings that the file may have changed.  The server lists no custom
 * ones, and the agent itself makes those that this leaves out. */
static sql_status_t s_read_all (sql_shell_t *shell, sql_database_t *database, txc_result_t **rows)
{
    buffer_t custom = {};
    SETTINGS_EACH (database, one) {
        if (one->is_table || !strchr (one->name, '.'))
            continue;
        buffer_add (&custom, one->name, strlen (one->name));
        buffer_add (&custom, ",", 1);
    }
    buffer_add (&custom, "", 1);

    char *names = quote_new (QUOTE_PG_STRING, (const char *) custom.bytes);
    sql_status_t status = sql_database_ask (
        shell, database, rows,
        "SELECT pg_catalog.lower(name), pg_catalog.current_setting(name, true) FROM (SELECT name FROM"
        " pg_catalog.pg_settings WHERE source = 'session' AND CASE name"
        " WHEN 'DateStyle' THEN setting <> 'ISO, ' || pg_catalog.split_part(reset_val, ', ', 2)"
        " WHEN 'extra_float_digits' THEN setting <> '1' ELSE name !~"
        " '^(application_name|lock_timeout|tcp_user_timeout|synchronous_commit|transaction_[idr].*)$' END"
        " UNION SELECT pg_catalog.unnest(pg_catalog.string_to_array(%s, ','))) names"
        " WHERE pg_catalog.current_setting(name, true) IS NOT NULL",
        names);
    free (names);
    free (custom.bytes);
    return status;
}

/* Notes the settings of `rows` that `others` lacks, or has with another value, as the work of a routine. */
static void s_compare (sql_database_t *database, const txc_result_t *rows, const txc_result_t *others)
{
    for (int i = 0; i < txc_result_rows (rows); i++) {
        bool is_same = false;
        for (int j = 0; j < txc_result_rows (others) && !is_same; j++)
            is_same =
                strcmp (txc_result_value (rows, i, 0, NULL), txc_result_value (others, j, 0, NULL)) == 0 &&
                strcmp (txc_result_value (rows, i, 1, NULL), txc_result_value (others, j, 1, NULL)) == 0;

        s_setting_t *one = s_find (database, txc_result_value (rows, i, 0, NULL), false);
        if (!is_same && !one->is_named)
            one->scope = S_UNKNOWN;
    }
}

/* --- statements, and their ends ----------------------------------------------------------------- */

sql_status_t sql_local_run (sql_shell_t *shell, sql_database_t *database, const char *sql,
                            txc_result_t **result)
{
    sql_token_t first = sql_database_tokens (database, sql);
    char *body = sql_is (first, "do") ? sql_body_of (first) : NULL;
    sql_status_t status = SQL_OK;
    if (sql_is (first,
                "create")) /* A definition, as of a function, does not run the code that it contains. */
        s_note_table (database, first);
    else if (!sql_is (first, "alter"))
        status = s_note_all (shell, database, body ? sql_database_tokens (database, body) : first, body);
    free (body);

    txc_result_t *before = NULL, *after = NULL;
    if (status == SQL_OK && sql_is_call (first) && !sql_is_call_of_dump (first))
        status = s_read_all (shell, database, &before);
    if (status == SQL_OK)
        status = sql_database_run (shell, database, sql, result);
    if (status == SQL_OK && before && (status = s_read_all (shell, database, &after)) == SQL_OK) {
        s_compare (database, before, after);
        s_compare (database, after, before);
    }
    txc_result_destroy (&before);
    txc_result_destroy (&after);

    SETTINGS_EACH (database, one) {
        one->is_named = false;
        if (sql_is (first, "rollback") && one->end &&
            one->is_recent) /* The savepoint may lie between them. */
            one->scope = S_UNKNOWN;
    }
    return status;
}

sql_status_t sql_local_commit (sql_shell_t *shell, sql_database_t *database)
{
    SETTINGS_EACH (database, one) {
        if (one->scope == S_UNKNOWN)
            return sql_shell_fail (
                shell, database->rm,
                "a load cannot tell whether the new value of %s would outlast the file's "
                "transaction: begin that with BEGIN, and run SET or RESET before its COMMIT",
                one->name);
        if (one->scope == S_LOCAL && sql_database_ask (shell, database, NULL, "%s", one->end) != SQL_OK)
            return SQL_FAILED;
        free (one->end);
        one->end = NULL;
        one->scope = S_LASTING;
        one->is_recent = false;
    }
    return SQL_OK;
}

sql_status_t sql_local_reset (sql_shell_t *shell, sql_database_t *database)
{
    if (database->syntax.marks_escapes)
        database->syntax.marks_escapes = database->syntax.single_escapes = false;

    txc_result_t *rows;
    sql_status_t status = s_read_all (shell, database, &rows);
    for (int i = 0; status == SQL_OK && i < txc_result_rows (rows); i++)
        s_find (database, txc_result_value (rows, i, 0, NULL), false);
    txc_result_destroy (&rows);

    SETTINGS_EACH (database, one) {
        if (one->is_table || status != SQL_OK)
            continue;
        status = sql_database_ask (shell, database, NULL, "SELECT pg_catalog.set_config(%s, NULL, false)",
                                   QUOTE (PG_STRING, one->name));
        one->scope = S_LASTING;
        one->is_recent = true;
    }
    return status;
}
