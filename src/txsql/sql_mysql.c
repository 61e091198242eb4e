/* SPDX-License-Identifier: Apache-2.0 */
/* sql_mysql.c - the settings of MariaDB and MySQL that an agent or a load cannot simply run. */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/quote.h"
#include "txsql/sql_block.h"
#include "txsql/sql_dialects.h"
#include "txsql/sql_renew.h"
#include "txsql/sql_words.h"

/* --- variables ----------------------------------------------------------------------- */

/* If *token begins @name, copies the name, steps over it, and returns true. */
static bool s_take_variable (sql_token_t *token, char name[SQL_NAME_SIZE])
{
    if (token->type != '@' || token->text[1] == '@')
        return false;

    sql_token_t word = sql_next (*token);
    if (word.type != TOKEN_NAME && word.type != TOKEN_STRING) { /* Such a name can have dots. */
        word.text = token->text + 1;
        for (word.size = 0; sql_is_letter (word.text[word.size]) || sql_is_digit (word.text[word.size]) ||
                            word.text[word.size] == '.' || word.text[word.size] == '$';)
            word.size++;
    }
    sql_copy_name (word, name);
    *token = sql_next (word);
    return true;
}

/* Steps over "@@", "@@SESSION.", SESSION or LOCAL.  Returns true if there was one of these. */
static bool s_take_scope (sql_token_t *token)
{
    if (token->type != '@' || token->text[1] != '@')
        return sql_take (token, "session local");
    *token = sql_next (sql_next (*token));
    if (sql_is (*token, "session local") && sql_next (*token).type == '.')
        *token = sql_next (sql_next (*token));
    return true;
}

/* The agent's own statements stand between two transactions. */
static sql_status_t s_check_counts (sql_shell_t *shell, const sql_database_t *database, sql_token_t token)
{
    bool reads_counts = sql_is (token, "show") && sql_is (sql_next (token), "warnings errors");
    for (; database->has_lost_counts && !reads_counts && token.type != TOKEN_END; token = sql_next (token))
        reads_counts = sql_is (token, "row_count found_rows") && sql_next (token).type == '(';
    if (!database->has_lost_counts || !reads_counts)
        return SQL_OK;
    return sql_shell_fail (
        shell, database->rm,
        "ROW_COUNT(), FOUND_ROWS() and SHOW WARNINGS must directly follow their statement, "
        "after the same \\begin");
}

/* Notes what the next file of a load must not find. */
static void s_note_for_renewal (sql_shell_t *shell, sql_database_t *database, sql_token_t token)
{
    if (sql_is (token, "create call"))
        database->may_have_tables = true;
    while (token.type != TOKEN_END) {
        char name[SQL_NAME_SIZE];
        if (!s_take_variable (&token, name))
            token = token.type == '@' ? sql_next (sql_next (token)) : sql_next (token);
        else if (*name)
            sql_renew_note (shell, database, name, true);
    }
}

/* --- SET ------------------------------------------------------------------------------- */

/* One of the assignments between the commas of a SET. */
typedef struct s_assignment {
    const char *text;
    int size;
    char name[SQL_NAME_SIZE]; /* "names" for a character set */
    bool is_variable;
    sql_token_t value; /* the first token */
    sql_token_t end;   /* the comma, or the statement's end */
} s_assignment_t;

static s_assignment_t s_read_assignment (sql_token_t token)
{
    s_assignment_t self = {.text = token.text};
    self.is_variable = s_take_variable (&token, self.name);
    if (!self.is_variable) {
        s_take_scope (&token);
        sql_copy_name (token, self.name);
        if (sql_is (token, "character char charset")) {
            strcpy (self.name, "names");
            if (sql_is (sql_next (token), "set"))
                token = sql_next (token);
        }
        token = sql_next (token);
    }
    while (token.type == ':' || token.type == '=')
        token = sql_next (token);

    self.value = token;
    const char *end = token.text;
    for (long depth = 0; token.type != TOKEN_END && (depth > 0 || token.type != ',');
         token = sql_next (token)) {
        depth += (token.type == '(') - (token.type == ')');
        end = token.type == TOKEN_UNFINISHED ? self.text + strlen (self.text) : token.text + token.size;
    }
    self.end = token;
    self.size = self.value.type == TOKEN_END || self.value.type == TOKEN_UNFINISHED ? (int) strlen (self.text)
                                                                                    : (int) (end - self.text);
    return self;
}

static bool s_is_named (const s_assignment_t *self, const char *names)
{
    return !self->is_variable && words_have (names, " ", self->name);
}

static bool s_is_end (sql_token_t token)
{
    return token.type == TOKEN_END || token.type == ',';
}

/* Returns the size of the value's text. */
static int s_value_size (const s_assignment_t *self)
{
    return s_is_end (self->value) || !*self->value.text ? 0
                                                        : (int) (self->text + self->size - self->value.text);
}

/* True for @saved = @@name, with which a dump saves a setting, if an agent refuses each SET with that name.
 */
static bool s_saves (const s_assignment_t *self)
{
    sql_token_t token = self->value;
    return self->is_variable && token.type == '@' && s_take_scope (&token) && s_is_end (sql_next (token)) &&
           sql_is (token, "character_set_client character_set_results character_set_connection autocommit "
                          "sql_log_bin");
}

static bool s_is_character_set (const s_assignment_t *self)
{
    return s_is_named (self, "names character_set_client character_set_results character_set_connection");
}

/* Copies a value that is one word, or a variable.  *rest receives the token after it. */
static sql_status_t s_copy_value (sql_shell_t *shell, sql_database_t *database, const s_assignment_t *self,
                                  char value[SQL_NAME_SIZE], sql_token_t *rest)
{
    sql_copy_exact (self->value, value);
    *rest = sql_next (self->value);
    if (self->value.type != '@')
        return SQL_OK;

    txc_result_t *result;
    if (sql_database_ask (shell, database, &result, "SELECT %.*s LIMIT 1", s_value_size (self),
                          self->value.text) != SQL_OK)
        return SQL_FAILED;
    copy_text (value, SQL_NAME_SIZE, txc_result_is_null (result, 0, 0) ? "NULL" : sql_value (result, 0));
    txc_result_destroy (&result);
    *rest = self->end;
    return SQL_OK;
}

static sql_status_t s_skip_autocommit (sql_shell_t *shell, sql_database_t *database,
                                       const s_assignment_t *self)
{
    char value[SQL_NAME_SIZE];
    sql_token_t rest;
    if (s_copy_value (shell, database, self, value, &rest) != SQL_OK)
        return SQL_FAILED;

    sql_token_t word = {.type = TOKEN_WORD, .text = value, .size = strlen (value)};
    if (!s_is_end (rest) || !sql_is (word, "0 off false 1 on true default"))
        return sql_shell_fail (shell, database->rm,
                               "autocommit must be 0, 1, or a variable with such a value");
    sql_block_set_autocommit (shell, !sql_is (word, "0 off false"));
    shell->skipped[SQL_SKIPPED_AUTOCOMMIT]++;
    return SQL_OK;
}

static sql_status_t s_set_character_set (sql_shell_t *shell, sql_database_t *database,
                                         const s_assignment_t *self)
{
    char name[SQL_NAME_SIZE];
    sql_token_t rest;
    if (s_copy_value (shell, database, self, name, &rest) != SQL_OK)
        return SQL_FAILED;
    if (sql_dialect_encode (shell, database, name) != SQL_OK)
        return SQL_FAILED;

    bool has_collation = sql_take (&rest, "collate") && !sql_take (&rest, "default");
    if (!s_is_end (has_collation ? sql_next (rest) : rest))
        return sql_shell_fail (shell, database->rm, "the character set must be a name or a variable");
    if (!s_is_named (self, "names"))
        return SQL_OK;
    if (!has_collation && !database->has_collation)
        return SQL_OK;

    sql_copy_name (rest, name);
    database->has_collation = has_collation;
    sql_renew_note (shell, database, "collation_connection", false);
    return sql_database_ask (shell, database, NULL, "SET collation_connection = %s",
                             has_collation ? QUOTE (MY_STRING, name) : SQL_DEFAULT_COLLATION);
}

/* Runs the assignment by itself if it must not be a part of the statement, and sets *is_done. */
static sql_status_t s_run_apart (sql_shell_t *shell, sql_database_t *database, const s_assignment_t *self,
                                 bool *is_done)
{
    *is_done = true;
    sql_token_t saved = self->value;
    if (s_saves (self) && shell->is_loading && s_take_scope (&saved) && sql_is (saved, "autocommit"))
        return sql_database_ask (shell, database, NULL, "SELECT %d LIMIT 1 INTO @%s", !shell->block.is_manual,
                                 QUOTE (MY_NAME, self->name));
    if (s_saves (self))
        return sql_database_ask (shell, database, NULL, "SELECT %.*s LIMIT 1 INTO @%s", s_value_size (self),
                                 self->value.text, QUOTE (MY_NAME, self->name));
    if (s_is_character_set (self))
        return s_set_character_set (shell, database, self);
    if (s_is_named (self, "autocommit") && shell->is_loading)
        return s_skip_autocommit (shell, database, self);

    *is_done = false;
    bool is_off = sql_is (self->value, "off false default") || *self->value.text == '0';
    if (shell->is_loading && s_is_named (self, "tx_read_only transaction_read_only") && !is_off)
        return sql_dialect_refuse_default (shell, database, self->name);
    if (s_is_named (self, "insert_id")) /* The agent's marker could use it up. */
        return sql_dialect_need_transaction (shell, database, self->name);

    if (s_is_named (self, "collation_connection"))
        database->has_collation = true;
    if (!self->is_variable && !s_is_named (self, "rand_seed1 rand_seed2 last_insert_id identity"))
        sql_renew_note (shell, database, self->name, false);
    return SQL_OK;
}

/* The other assignments stay one statement, because the server computes all values before it assigns any. */
static sql_status_t s_run_set (sql_shell_t *shell, sql_database_t *database, sql_token_t first,
                               txc_result_t **result)
{
    buffer_t rest = {0};
    sql_status_t status = SQL_OK;
    s_assignment_t one = {.end = first};
    bool sets_mode = false;
    while (status == SQL_OK && one.end.type != TOKEN_END) {
        bool is_done;
        one = s_read_assignment (sql_next (one.end));
        status = s_run_apart (shell, database, &one, &is_done);
        sets_mode = sets_mode || s_is_named (&one, "sql_mode");
        if (!is_done) {
            buffer_add (&rest, rest.size ? " ,  " : "SET ", 4);
            buffer_add (&rest, one.text, (size_t) one.size);
        }
    }

    buffer_add (&rest, "", 1);
    if (status == SQL_OK && rest.size > 1)
        status = sql_database_run (shell, database, (const char *) rest.bytes, result);
    free (rest.bytes);
    return status == SQL_OK && sets_mode ? sql_database_read_mode (shell, database) : status;
}

sql_status_t sql_mysql_run (sql_shell_t *shell, sql_database_t *database, const char *sql,
                            txc_result_t **result)
{
    sql_token_t first = sql_database_tokens (database, sql);
    if (sql_has_form (first, "use *")) {
        char name[SQL_NAME_SIZE];
        sql_copy_exact (sql_next (first), name);
        return sql_dialect_use (shell, database, name);
    }

    if (s_check_counts (shell, database, first) != SQL_OK)
        return SQL_FAILED;
    if (shell->is_loading)
        s_note_for_renewal (shell, database, first);
    if (sql_is (first, "set") && !sql_is (sql_next (first), "statement"))
        return s_run_set (shell, database, first, result);
    return sql_database_run (shell, database, sql, result);
}
