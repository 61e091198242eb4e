/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_scan_mariadb.c - finds the end of a statement as the client mariadb does.
 *
 * The delimiter ends it, also within a word, but not in quotes or plain comments.  As that client does, the
 * scan removes plain comments, and turns CRLF into LF.  It also resolves executable comments as the server
 * would, because an agent refuses a statement whose first words depend on the server's version.
 */
#include "config.h"

#include <string.h>

#include "txsql/sql_scan.h"

/* Adds the line up to this place to the text. */
static void s_take (sql_scan_t *self, const char *start)
{
    if (!self->now.first_line)
        self->now.first_line = self->line.number;
    sql_scan_add (self, start, (size_t) (self->at - start));
}

static void s_add_blank (sql_scan_t *self, char blank)
{
    if (self->text.size > 0)
        sql_scan_add (self, &blank, 1);
}

/* --- comments ----------------------------------------------------------------------- */

static void s_scan_comment (sql_scan_t *self)
{
    const char *start = self->at;
    if (self->now.lexer.comments == 0)
        self->now.is_hint = self->now.first_line && start[2] == '+';

    int type = sql_scan_lex (self);
    if (self->now.is_hint)
        s_take (self, start);
    else if (type == TOKEN_COMMENT)
        s_add_blank (self, ' ');
}

/* A version has five or six digits.  MariaDB ignores those of MySQL 5.7 and later, and MySQL ignores "M!". */
static void s_open_executable (sql_scan_t *self)
{
    sql_statement_scan_t *now = &self->now;
    bool is_for_mariadb = self->at[2] == 'M';
    self->at += is_for_mariadb ? 4 : 3;

    uint32_t version = 0;
    int digits = 0;
    for (; digits < 6 && sql_is_digit (self->at[digits]); digits++)
        version = version * 10 + (uint32_t) (self->at[digits] - '0');
    if (digits < 5)
        version = 0;
    else
        self->at += digits;

    bool is_for_mysql = !is_for_mariadb && version >= 50700 && version <= 99999;
    bool is_foreign = now->syntax.is_mariadb ? is_for_mysql : is_for_mariadb;
    now->executable = is_foreign || version > now->syntax.version ? SQL_IGNORED : SQL_EXECUTED;
    now->executable_start = self->text.size;
    now->open_line = self->line.number;
    s_add_blank (self, ' ');
}

static void s_close_executable (sql_scan_t *self)
{
    self->at += 2;
    if (self->now.executable == SQL_IGNORED)
        self->text.size = self->now.executable_start;
    if (self->text.size == 0)
        self->now.first_line = 0;
    self->now.executable = SQL_OUTSIDE;
    s_add_blank (self, ' ');
}

/* Before a statement, the client needs no blank after two dashes. */
static bool s_at_line_comment (const sql_scan_t *self)
{
    const char *at = self->at;
    if (!self->now.first_line && sql_scan_begins (self, "--"))
        return true;
    return sql_lex (&(sql_lexer_t){.is_mysql = true}, &at, self->end - at < 3 ? self->end : at + 3) ==
           TOKEN_LINE_COMMENT;
}

static sql_step_t s_skip_line_comment (sql_scan_t *self)
{
    self->at = sql_scan_line_break (self);
    sql_scan_skip_blanks (self);
    if (self->at < self->end)
        return sql_scan_fail (self, "a comment has a CR, after which an editor shows a new line, and mariadb "
                                    "does not: give all lines the same end");
    return SQL_STEP_ON;
}

/* --- the client's commands ------------------------------------------------------------ */

sql_step_t sql_scan_delimiter (sql_scan_t *self)
{
    sql_scan_skip_blanks (self);
    char quote = self->at < self->end && strchr ("'\"`", *self->at) ? *self->at++ : '\0';
    const char *start = self->at;
    while (self->at < self->end && (quote ? *self->at != quote : !sql_is_blank (*self->at)))
        self->at++;

    size_t size = (size_t) (self->at - start);
    if (size == 0 || size > SQL_DELIMITER_MAX || memchr (start, '\\', size))
        return sql_scan_fail (self, "DELIMITER needs 1 to %d characters, without a backslash",
                              SQL_DELIMITER_MAX);
    memcpy (self->delimiter, start, size);
    self->delimiter[size] = '\0';
    self->at = sql_scan_line_break (self);
    return SQL_STEP_DONE;
}

/* True for a command of the client that needs no delimiter, because its line has none. */
static bool s_at_line_command (const sql_scan_t *self)
{
    static const char *const names[] = {"use", "source", "connect", "charset", "system", "exit", "quit"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (!sql_scan_begins_word (self, names[i]))
            continue;
        for (sql_scan_t rest = *self; rest.at < rest.end && *rest.at != '\r'; rest.at++)
            if (*rest.at == '\\' || sql_scan_begins (&rest, self->delimiter))
                return false;
        return true;
    }
    return false;
}

static sql_step_t s_scan_backslash (sql_scan_t *self)
{
    char command = self->at[1];
    if (command == 'N') { /* NULL */
        self->at += 2;
        s_take (self, self->at - 2);
        return SQL_STEP_ON;
    }

    /* In a script of txsql, \commit and \guard must not count as \c and \g. */
    bool is_known =
        command != '\0' && strchr ("gGcd-", command) && (self->is_native || !sql_is_letter (self->at[2]));
    if (!is_known)
        return self->now.first_line ? sql_scan_refuse_command (self) : SQL_STEP_COMMAND;
    if (command == 'd' && self->now.first_line)
        return sql_scan_refuse_command (self);

    self->at += 2;
    if (command == 'd')
        return sql_scan_delimiter (self);
    if (command == 'c')
        self->now.first_line = 0;
    return command == '-' ? SQL_STEP_ON : SQL_STEP_DONE; /* \- forbids commands that txsql does not have */
}

/* --- statements ------------------------------------------------------------------------- */

/* Scans a quote, or code up to a place where the client must look. */
static void s_scan_code (sql_scan_t *self)
{
    const char *start = self->at;
    if (self->now.lexer.quote || *start == '\'' || *start == '"' || *start == '`')
        sql_scan_lex (self);
    else
        self->at = sql_skip_plain (start + 1, self->end, *self->delimiter);
    s_take (self, start);
}

/* Scans what stands in the place of a statement's first word. */
static sql_step_t s_scan_start (sql_scan_t *self)
{
    if (sql_is_blank (*self->at)) {
        sql_scan_skip_blanks (self);
        return SQL_STEP_ON;
    }
    if (sql_scan_begins_word (self, "delimiter")) {
        self->at += strlen ("delimiter");
        return sql_scan_delimiter (self);
    }
    if (self->now.executable != SQL_OUTSIDE || !s_at_line_command (self)) {
        s_scan_code (self);
        return SQL_STEP_ON;
    }

    const char *start = self->at;
    self->at = sql_scan_line_break (self);
    s_take (self, start);
    return SQL_STEP_DONE;
}

static sql_step_t s_scan_unquoted (sql_scan_t *self)
{
    sql_statement_scan_t *now = &self->now;
    char c = *self->at;
    if (c == '\\')
        return s_scan_backslash (self);
    if (c == *self->delimiter && sql_scan_begins (self, self->delimiter)) {
        self->at += strlen (self->delimiter);
        return SQL_STEP_DONE;
    }
    if ((c == '#' || c == '-') && s_at_line_comment (self))
        return s_skip_line_comment (self);

    if (c == '/' && self->at[1] == '*') {
        if (!sql_at_executable (self->at, self->end))
            s_scan_comment (self);
        else if (now->executable == SQL_OUTSIDE)
            s_open_executable (self);
        else
            return sql_scan_fail (self, "an executable comment begins inside another one");
    } else if (c == '*' && self->at[1] == '/' && now->executable != SQL_OUTSIDE)
        s_close_executable (self);
    else if (now->first_line)
        s_scan_code (self);
    else
        return s_scan_start (self);
    return SQL_STEP_ON;
}

sql_step_t sql_scan_mariadb (sql_scan_t *self)
{
    sql_statement_scan_t *now = &self->now;
    sql_step_t step = SQL_STEP_ON;
    while (self->at < self->end && step == SQL_STEP_ON && !now->is_too_long) {
        if (now->lexer.comments > 0)
            s_scan_comment (self);
        else if (now->lexer.quote)
            s_scan_code (self);
        else
            step = s_scan_unquoted (self);
    }

    if (step == SQL_STEP_DONE && now->executable != SQL_OUTSIDE)
        return sql_scan_fail (self, "the statement ends inside an executable comment");
    if (step == SQL_STEP_ON && self->line.end_size > 0 && (now->lexer.comments == 0 || now->is_hint))
        s_add_blank (self, now->lexer.quote ? self->end[self->line.end_size - 1] : '\n');
    return step;
}
