/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_scan_psql.c - finds the end of a statement as psql does.
 *
 * A semicolon ends it, except in quotes, comments, parentheses, and between BEGIN and END in the definition
 * of a routine.  The text goes to the server as it is.
 */
#include "config.h"

#include <string.h>
#include <strings.h>

#include "txsql/sql_scan.h"

static bool s_is (const char *word, size_t size, const char *keyword)
{
    return strlen (keyword) == size && strncasecmp (word, keyword, size) == 0;
}

/* psql counts blocks only after CREATE [OR REPLACE] FUNCTION or PROCEDURE, and only outside of parentheses.
 */
static void s_note_word (sql_statement_scan_t *now, const char *word, size_t size)
{
    static const char *const keywords[] = {"create", "or", "replace", "function", "procedure"};
    char *initials = now->initials;
    size_t n = strlen (initials);
    if (n < sizeof now->initials - 1) {
        initials[n] = '-';
        for (size_t i = 0; i < sizeof keywords / sizeof *keywords; i++)
            if (s_is (word, size, keywords[i]))
                initials[n] = keywords[i][0];
    }

    char kind = strncmp (initials, "cor", 3) == 0 ? initials[3] : initials[1];
    if (initials[0] != 'c' || (kind != 'f' && kind != 'p') || now->parentheses > 0)
        return;
    if (s_is (word, size, "begin") || (now->blocks > 0 && s_is (word, size, "case")))
        now->blocks++;
    else if (now->blocks > 0 && s_is (word, size, "end"))
        now->blocks--;
}

/* False if the string that begins here ends in this line, and has no backslash.  An agent needs some strings
 * without an E, such as the name for set_config. */
static bool s_may_have_backslash (const sql_scan_t *self)
{
    const char *end = self->at;
    return sql_lex (&(sql_lexer_t){.single_escapes = true}, &end, self->end) == TOKEN_UNFINISHED ||
           memchr (self->at, '\\', (size_t) (end - self->at));
}

static sql_step_t s_scan_backslash (sql_scan_t *self)
{
    if (self->at[1] == ';' || self->at[1] == ':') { /* the character itself, without a meaning for psql */
        if (self->at[1] == ';' && self->now.parentheses == 0 && self->now.blocks == 0)
            memset (self->now.initials, 0, sizeof self->now.initials);
        sql_scan_add (self, self->at + 1, 1);
        self->at += 2;
        return SQL_STEP_ON;
    }
    if (!self->now.first_line)
        return SQL_STEP_COMMAND;
    if (!sql_scan_begins_word (self, "\\g") && !sql_scan_begins_word (self, "\\gx"))
        return sql_scan_refuse_command (self);

    self->at += self->at[2] == 'x' || self->at[2] == 'X' ? 3 : 2;
    sql_scan_skip_blanks (self);
    if (self->at < self->end)
        return sql_scan_fail (self, "txsql cannot run \\g with a file or with options");
    return SQL_STEP_DONE;
}

/* Scans a token, blanks, or a part of a quote or a comment. */
static void s_scan_piece (sql_scan_t *self, bool is_inside)
{
    sql_statement_scan_t *now = &self->now;
    const char *start = self->at;
    if (!is_inside && *start == '\'' && now->syntax.marks_escapes && s_may_have_backslash (self))
        sql_scan_add (self, " E", 2);

    int type = sql_scan_lex (self);
    if (!now->first_line && type < TOKEN_SPACE && now->lexer.comments == 0)
        now->first_line = self->line.number;

    /* The comments before a statement are dropped, except for a hint, as of pg_hint_plan. */
    size_t size = (size_t) (self->at - start);
    if (now->first_line || self->text.size > 0 || (!is_inside && strncmp (start, "/*+", 3) == 0))
        sql_scan_add (self, start, size);

    if (type == '(')
        now->parentheses++;
    else if (type == ')' && now->parentheses > 0)
        now->parentheses--;
    else if (type == TOKEN_WORD && (size > 1 || (*self->at != '\'' && strncmp (self->at, "&\"", 2) != 0)))
        s_note_word (now, start, size); /* The prefix of N'...' or U&"..." is no word for psql. */
}

sql_step_t sql_scan_psql (sql_scan_t *self)
{
    sql_statement_scan_t *now = &self->now;
    bool is_postgresql = now->syntax.dialect == SQL_POSTGRESQL;
    now->lexer.has_backticks = !is_postgresql;
    while (self->at < self->end && !now->is_too_long) {
        bool is_inside = now->lexer.quote || now->lexer.comments > 0;
        bool is_nested = now->parentheses > 0 || now->blocks > 0;
        if (!is_inside && *self->at == '\\' && is_postgresql) {
            sql_step_t step = s_scan_backslash (self);
            if (step != SQL_STEP_ON)
                return step;
        } else if (is_inside || *self->at != ';' || (is_nested && is_postgresql)) {
            s_scan_piece (self, is_inside);
        } else if (is_nested && !now->has_syntax) {
            return SQL_STEP_ASK;
        } else {
            self->at++;
            return SQL_STEP_DONE;
        }
    }

    if (self->text.size > 0)
        sql_scan_add (self, self->end, self->line.end_size);
    return SQL_STEP_ON;
}
