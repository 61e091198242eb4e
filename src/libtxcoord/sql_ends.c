/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_ends.c - finds the statements that would end a transaction in a text of PostgreSQL's SQL.
 *
 * A driver's status shows such an end only afterwards, when the rest of the text may have committed.  It does
 * not show ROLLBACK AND CHAIN at all.  Inside a transaction, no function or procedure can end it, so the text
 * tells all.
 */
#include "config.h"

#include <txcoord/txc_steps.h>

#include "dialect/sql_tokens.h"

/* Returns the name of the statement that begins with this token, if it ends a transaction. */
static const char *s_ending_command (sql_token_t first)
{
    static const char *const commands[] = {"COMMIT", "END", "ROLLBACK", "ABORT"};
    sql_token_t second = sql_next (first), third = sql_next (second);

    /* A prepared statement can have the name "transaction". */
    if (sql_is (first, "prepare") && sql_is (second, "transaction"))
        return third.type == '(' || sql_is (third, "as") ? nullptr : "PREPARE TRANSACTION";

    /* COMMIT PREPARED and ROLLBACK PREPARED only fail in a transaction. */
    if (sql_is (second, "prepared") || sql_is (sql_is (second, "work transaction") ? third : second, "to"))
        return nullptr;
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++)
        if (sql_is (first, commands[i]))
            return commands[i];
    return nullptr;
}

/* CREATE [OR REPLACE] FUNCTION | PROCEDURE */
static bool s_creates_routine (sql_token_t first)
{
    if (!sql_is (first, "create"))
        return false;

    sql_token_t kind = sql_next (first);
    if (sql_is (kind, "or"))
        kind = sql_next (sql_next (kind));
    return sql_is (kind, "function procedure");
}

/* Returns the next semicolon, or the end of the text. */
static sql_token_t s_skip_to_semicolon (sql_token_t token)
{
    while (token.type != ';' && token.type != TOKEN_END)
        token = sql_next (token);
    return token;
}

/* Returns the END of a routine's body.  Only this END can begin a statement there, unlike that of a CASE. */
static sql_token_t s_skip_body (sql_token_t atomic)
{
    sql_token_t token = sql_next (atomic);
    while (token.type != TOKEN_END && !sql_is (token, "end"))
        token = sql_next (s_skip_to_semicolon (token));
    return token;
}

/* Returns the semicolon after a routine's definition, or the end of the text.  In parentheses, "begin atomic"
 * is a name with its type or its alias. */
static sql_token_t s_skip_routine (sql_token_t token)
{
    for (long depth = 0; token.type != ';' && token.type != TOKEN_END; token = sql_next (token))
        if (token.type == '(')
            depth++;
        else if (token.type == ')')
            depth--;
        else if (depth == 0 && sql_is (token, "begin") && sql_is (sql_next (token), "atomic"))
            token = s_skip_body (sql_next (token));
    return token;
}

const char *txc_sql_ending_command (const char *sql, int backslashes_escape)
{
    sql_token_t token =
        sql_next ((sql_token_t){.text = sql ? sql : "", .has_old_strings = backslashes_escape});
    while (token.type != TOKEN_END) {
        const char *command = s_ending_command (token);
        if (command)
            return command;
        token = sql_next (s_creates_routine (token) ? s_skip_routine (token) : s_skip_to_semicolon (token));
    }
    return nullptr;
}
