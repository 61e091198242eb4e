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

static const char *s_word_end (const char *at, const char *end, bool with_dollars)
{
    while (at < end && (sql_is_letter (*at) || sql_is_digit (*at) || (with_dollars && *at == '$')))
        at++;
    return at;
}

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

static void s_open_quote (sql_scan_t *self, size_t size, bool escapes)
{
    self->at += size;
    self->now.quote = self->at[-1];
    self->now.escapes = escapes;
    self->now.open_line = self->line.number;
}

/* A tag has no dollar sign inside.  So each comparison stops at the next one, and the time is linear. */
static void s_scan_dollar_quoted (sql_scan_t *self)
{
    const char *tag = (const char *) self->text.bytes + self->now.tag;
    while (self->at < self->end && (*self->at != '$' || strncmp (self->at, tag, self->now.tag_size) != 0))
        self->at++;
    if (self->at < self->end) {
        self->at += self->now.tag_size;
        self->now.quote = '\0';
    }
}

static void s_scan_dollar (sql_scan_t *self)
{
    const char *tag_end = s_word_end (self->at + 1, self->end, false);
    if (sql_is_digit (self->at[1]) || *tag_end != '$') {
        self->at++;
        return;
    }
    self->now.tag = self->text.size;
    self->now.tag_size = (size_t) (tag_end + 1 - self->at);
    s_open_quote (self, self->now.tag_size, false);
}

static void s_scan_word (sql_scan_t *self)
{
    const char *word = self->at;
    char prefix = *word | 0x20;
    if (word[1] == '\'' && prefix == 'n') {
        self->at++; /* a plain string follows; with an E between them, the server refuses it */
    } else if (word[1] == '\'' && strchr ("bex", prefix)) {
        s_open_quote (self, 2, prefix == 'e');
    } else if (prefix == 'u' && word[1] == '&' && (word[2] == '\'' || word[2] == '"')) {
        s_open_quote (self, 3, false);
    } else {
        self->at = s_word_end (word, self->end, true);
        s_note_word (&self->now, word, (size_t) (self->at - word));
    }
}

/* Letters after a number belong to it, and so cannot begin E'...'.  So does the sign of an exponent. */
static void s_scan_number (sql_scan_t *self)
{
    while (sql_is_digit (*self->at) || *self->at == '.')
        self->at++;
    if ((*self->at == 'e' || *self->at == 'E') && self->at[1] == '-')
        self->at += 2;
    else if (sql_is_letter (*self->at))
        self->at = s_word_end (self->at, self->end, true);
}

/* False if the string that begins here ends in this line, and has no backslash.  An agent needs some strings
 * without an E, such as the name for set_config. */
static bool s_may_have_backslash (const sql_scan_t *self)
{
    sql_scan_t string = {.at = self->at + 1, .end = self->end, .now = {.quote = '\'', .escapes = true}};
    sql_scan_quoted (&string);
    return string.now.quote || memchr (self->at, '\\', (size_t) (string.at - self->at));
}

static void s_scan_token (sql_scan_t *self)
{
    sql_statement_scan_t *now = &self->now;
    char c = *self->at;
    if (!now->first_line)
        now->first_line = self->line.number;

    if (c == '\'' && now->syntax.marks_escapes && s_may_have_backslash (self))
        buffer_add (&self->text, " E", 2);
    if (c == '\'' || c == '"' || (c == '`' && now->syntax.dialect == SQL_OTHER))
        s_open_quote (self, 1, c == '\'' && now->syntax.single_escapes);
    else if (c == '$')
        s_scan_dollar (self);
    else if (sql_is_letter (c))
        s_scan_word (self);
    else if (sql_is_digit (c))
        s_scan_number (self);
    else
        self->at++;

    if (c == '(')
        now->parentheses++;
    else if (c == ')' && now->parentheses > 0)
        now->parentheses--;
}

static sql_step_t s_scan_backslash (sql_scan_t *self)
{
    if (self->at[1] == ';' || self->at[1] == ':') { /* the character itself, without a meaning for psql */
        if (self->at[1] == ';')
            memset (self->now.initials, 0, sizeof self->now.initials);
        buffer_add (&self->text, self->at + 1, 1);
        self->at += 2;
        return SQL_STEP_ON;
    }
    if (!self->now.first_line)
        return SQL_STEP_COMMAND;
    if (!sql_scan_begins_word (self, "\\g") && !sql_scan_begins_word (self, "\\gx"))
        return sql_scan_refuse_command (self);

    self->at = s_word_end (self->at + 1, self->end, false);
    sql_scan_skip_blanks (self);
    if (self->at < self->end)
        return sql_scan_fail (self, "txsql cannot run \\g with a file or with options");
    return SQL_STEP_DONE;
}

/* Scans a token, a blank, or a part of a quote or a comment.  False: psql itself must look at the next byte.
 */
static bool s_scan_text (sql_scan_t *self)
{
    sql_statement_scan_t *now = &self->now;
    bool is_postgresql = now->syntax.dialect == SQL_POSTGRESQL;
    bool is_nested = is_postgresql && (now->parentheses > 0 || now->blocks > 0);
    char c = *self->at;

    if (now->comments > 0)
        sql_scan_nested_comments (self);
    else if (now->quote == '$')
        s_scan_dollar_quoted (self);
    else if (now->quote)
        sql_scan_quoted (self);
    else if ((c == ';' && !is_nested) || (c == '\\' && is_postgresql))
        return false;
    else if (c == '-' && self->at[1] == '-')
        self->at = sql_scan_line_break (self);
    else if (c == '/' && self->at[1] == '*') {
        now->comments = 1;
        now->open_line = self->line.number;
        self->at += 2;
    } else if (sql_is_blank (c))
        sql_scan_skip_blanks (self);
    else
        s_scan_token (self);
    return true;
}

sql_step_t sql_scan_psql (sql_scan_t *self)
{
    sql_statement_scan_t *now = &self->now;
    while (self->at < self->end) {
        const char *start = self->at;
        if (s_scan_text (self)) {
            /* The comments before a statement are dropped, except for a hint, as of pg_hint_plan. */
            if (now->first_line || self->text.size > 0 || strncmp (start, "/*+", 3) == 0)
                buffer_add (&self->text, start, (size_t) (self->at - start));
        } else if (*self->at == '\\') {
            sql_step_t step = s_scan_backslash (self);
            if (step != SQL_STEP_ON)
                return step;
        } else if (!now->has_syntax && (now->parentheses > 0 || now->blocks > 0)) {
            return SQL_STEP_ASK;
        } else {
            self->at++;
            return SQL_STEP_DONE;
        }
    }

    if (self->text.size > 0)
        buffer_add (&self->text, self->end, self->line.end_size);
    return SQL_STEP_ON;
}
