/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_scan.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

bool sql_scan_begins (const sql_scan_t *self, const char *text)
{
    size_t size = strlen (text);
    return (size_t) (self->end - self->at) >= size && memcmp (self->at, text, size) == 0;
}

bool sql_scan_begins_word (const sql_scan_t *self, const char *word)
{
    size_t size = strlen (word), rest = (size_t) (self->end - self->at);
    return rest >= size && strncasecmp (self->at, word, size) == 0 &&
           (rest == size || sql_is_blank (self->at[size]));
}

void sql_scan_skip_blanks (sql_scan_t *self)
{
    while (self->at < self->end && sql_is_blank (*self->at))
        self->at++;
}

const char *sql_scan_line_break (const sql_scan_t *self)
{
    const char *cr = memchr (self->at, '\r', (size_t) (self->end - self->at));
    return cr ? cr : self->end;
}

int sql_scan_lex (sql_scan_t *self)
{
    sql_statement_scan_t *now = &self->now;
    sql_lexer_t *lexer = &now->lexer;
    if (lexer->quote == '$')
        lexer->tag = (const char *) self->text.bytes + now->tag;
    else if (!lexer->quote && lexer->comments == 0) {
        now->open_line = self->line.number;
        now->tag = self->text.size;
    }
    return sql_lex (lexer, &self->at, self->end);
}

void sql_scan_add (sql_scan_t *self, const void *bytes, size_t size)
{
    if (size > self->limit - self->text.size)
        self->now.is_too_long = true;
    else
        buffer_add (&self->text, bytes, size);
}

sql_step_t sql_scan_fail (sql_scan_t *self, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    vsnprintf (self->error, sizeof self->error, format, args);
    va_end (args);
    self->at = self->end;
    return SQL_STEP_ERROR;
}

sql_step_t sql_scan_refuse_command (sql_scan_t *self)
{
    int size = 1;
    while (size < 20 && self->at + size < self->end && !sql_is_blank (self->at[size]))
        size++;
    return sql_scan_fail (self, "txsql cannot run %.*s inside a statement; is a semicolon missing before it?",
                          size, self->at);
}
