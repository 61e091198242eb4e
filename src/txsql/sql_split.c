/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txsql/sql_split.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/bounds.h"
#include "base/mem.h"
#include "txsql/sql_dump.h"
#include "txsql/sql_scan.h"

struct sql_split {
    sql_input_t *input;
    sql_syntax_fn *syntax_of;
    void *arg;
    sql_scan_t scan;
    sql_dump_t dump;
    bool is_line_neutral; /* the current line has no quote or comment about which the dialects differ */
    char *kept_line;      /* the rest of a line, while the data of a COPY is read */
    char rm[RM_NAME_MAX + 1];
};

sql_split_t *sql_split_new (sql_input_t *input, const char *rm, sql_syntax_fn *syntax_of, void *arg)
{
    sql_split_t *self = mem_alloc (sizeof *self);
    *self = (sql_split_t){.input = input, .syntax_of = syntax_of, .arg = arg};
    self->scan = (sql_scan_t){.is_native = rm != NULL, .delimiter = ";"};
    self->scan.at = self->scan.end = "";
    copy_text (self->rm, sizeof self->rm, rm);
    return self;
}

void sql_split_destroy (sql_split_t **self_p)
{
    if (!*self_p)
        return;
    free ((*self_p)->scan.text.bytes);
    free ((*self_p)->kept_line);
    free (*self_p);
    *self_p = NULL;
}

/* --- lines ----------------------------------------------------------------------------- */

static bool s_is_neutral (const sql_line_t *line)
{
    for (const char *at = line->text; at < line->text + line->size; at++) {
        bool is_comment = *at == '#' || (*at == '-' && at[1] == '-') || (*at == '/' && at[1] == '*');
        if (is_comment || *at == '\\' || *at == '`' || *at == '$')
            return false;
    }
    return line->end_size < 2;
}

static bool s_read_line (sql_split_t *self, sql_purpose_t purpose)
{
    sql_scan_t *scan = &self->scan;
    if (!sql_input_read (self->input, purpose, &scan->line)) {
        sql_split_drop_line (self);
        return false;
    }

    if (scan->is_native && !scan->now.first_line && scan->now.lexer.comments == 0)
        sql_dump_see (&self->dump, &scan->line);
    free (self->kept_line);
    self->kept_line = NULL;
    scan->at = scan->line.text;
    scan->end = scan->at + scan->line.size;
    self->is_line_neutral = !scan->is_native && s_is_neutral (&scan->line);
    return true;
}

void sql_split_drop_line (sql_split_t *self)
{
    self->scan.at = self->scan.end = "";
    self->scan.line.end_size = 0;
}

bool sql_split_is_exhausted (const sql_split_t *self)
{
    sql_scan_t rest = self->scan;
    sql_scan_skip_blanks (&rest);
    return rest.at == rest.end && sql_input_is_exhausted (self->input);
}

sql_input_t *sql_split_lend_input (sql_split_t *self)
{
    sql_scan_t *scan = &self->scan;
    size_t size = (size_t) (scan->end - scan->at);
    if (!self->kept_line) {
        self->kept_line = mem_calloc (size + scan->line.end_size + 1, 1);
        scan->at = memcpy (self->kept_line, scan->at, size + scan->line.end_size);
        scan->end = scan->at + size;
    }
    return self->input;
}

/* --- between the statements of a script ---------------------------------------------------- */

/* An executable comment is a statement, which here lacks its "@rm". */
static bool s_at_plain_comment (const sql_scan_t *scan)
{
    return sql_scan_begins (scan, "/*") && !sql_at_executable (scan->at, scan->end);
}

/* Skips blanks, stray semicolons and comments.  False: the input has ended. */
static bool s_skip_to_item (sql_split_t *self)
{
    sql_scan_t *scan = &self->scan;
    for (;;) {
        if (scan->at == scan->end) {
            if (!s_read_line (self, scan->now.lexer.comments > 0 ? SQL_FOR_REST : SQL_FOR_START))
                return false;
        } else if (scan->now.lexer.comments > 0 || s_at_plain_comment (scan)) {
            sql_scan_lex (scan);
        } else if (sql_is_blank (*scan->at) || *scan->at == ';') {
            scan->at++;
        } else if (*scan->at == '#' || sql_scan_begins (scan, "--")) {
            scan->at = sql_scan_line_break (scan);
        } else {
            return true;
        }
    }
}

/* Reads "@rm".  Without a name, the statement is scanned as SQL_OTHER, so that it can be refused as a whole.
 */
static void s_read_rm (sql_split_t *self)
{
    sql_scan_t *scan = &self->scan;
    size_t size = 0;
    if (*scan->at == '@')
        while (size <= RM_NAME_MAX && scan->at + 1 + size < scan->end && scan->at[1 + size] != ';' &&
               !sql_is_blank (scan->at[1 + size]))
            size++;
    if (size > RM_NAME_MAX)
        size = 0;

    memcpy (self->rm, scan->at + 1, size);
    self->rm[size] = '\0';
    if (size > 0) {
        scan->at += 1 + size;
        sql_scan_skip_blanks (scan);
        return;
    }

    scan->now.has_syntax = true;
    scan->now.first_line = scan->line.number;
}

/* --- statements ------------------------------------------------------------------------------ */

static bool s_needs_syntax (sql_split_t *self)
{
    sql_scan_t *scan = &self->scan;
    if (!self->is_line_neutral || strcmp (scan->delimiter, ";") != 0)
        return true;
    if (scan->now.first_line)
        return false;

    sql_scan_skip_blanks (scan);
    return sql_scan_begins_word (scan, "delimiter") || sql_scan_begins_word (scan, "use");
}

static sql_step_t s_scan_line (sql_split_t *self)
{
    sql_statement_scan_t *now = &self->scan.now;
    if (!now->has_syntax) {
        sql_step_t step = s_needs_syntax (self) ? SQL_STEP_ASK : sql_scan_psql (&self->scan);
        if (step != SQL_STEP_ASK)
            return step;

        now->syntax =
            self->syntax_of (self->arg, self->rm, now->first_line ? now->first_line : self->scan.line.number);
        now->has_syntax = true;

        sql_lexer_t *lexer = &now->lexer;
        lexer->is_mysql = now->syntax.dialect == SQL_MYSQL;
        lexer->single_escapes = now->syntax.single_escapes;
        lexer->double_escapes = now->syntax.double_escapes;
        if (lexer->is_mysql || !lexer->escapes) /* A quote may be open already. */
            lexer->escapes = lexer->quote == '"' ? lexer->double_escapes : lexer->single_escapes;
    }
    return now->syntax.dialect == SQL_MYSQL ? sql_scan_mariadb (&self->scan) : sql_scan_psql (&self->scan);
}

/* An unfinished statement must not run, because its WHERE clause may be in the part that is missing. */
static sql_step_t s_end_input (sql_split_t *self)
{
    sql_scan_t *scan = &self->scan;
    const char *failure = sql_input_failure (self->input);
    if (failure) {
        scan->line.number++;
        scan->now.first_line = 0;
        return sql_scan_fail (scan, "cannot read the input: %s", failure);
    }

    if (sql_input_is_terminal (self->input))
        scan->now.first_line = 0;
    else if (scan->now.lexer.quote || scan->now.lexer.comments > 0 || scan->now.executable != SQL_OUTSIDE) {
        if (!scan->now.first_line)
            scan->now.first_line = scan->now.open_line;
        return sql_scan_fail (scan, "the %s that begins in line %" PRIu64 " has no end",
                              scan->now.lexer.quote ? "quote" : "comment", scan->now.open_line);
    }

    sql_dump_t dump = self->dump;
    self->dump = (sql_dump_t){0};
    if (sql_dump_missing (&dump))
        return sql_scan_fail (scan, "the dump lacks its closing line \"%s...\"; is the file cut off?",
                              sql_dump_missing (&dump));
    if (dump.is_dump && scan->now.first_line)
        return sql_scan_fail (scan, "the last statement of the dump has no delimiter; is the file cut off?");
    return SQL_STEP_DONE;
}

static sql_step_t s_refuse_size (sql_scan_t *scan)
{
    const sql_lexer_t *lexer = &scan->now.lexer;
    if (!lexer->quote && lexer->comments == 0)
        return sql_scan_fail (
            scan, "the statement has more than %zu bytes: divide it, or raise statement_size", scan->limit);
    return sql_scan_fail (
        scan, "the statement has more than %zu bytes; does the %s in line %" PRIu64 " lack its end?",
        scan->limit, lexer->quote ? "quote" : "comment", scan->now.open_line);
}

static sql_step_t s_scan_statement (sql_split_t *self, bool *has_ended)
{
    sql_scan_t *scan = &self->scan;
    for (;;) {
        sql_step_t step = s_scan_line (self);
        if (scan->now.is_too_long)
            return s_refuse_size (scan);
        if (step != SQL_STEP_ON)
            return step;

        *has_ended = !s_read_line (self, SQL_FOR_REST);
        if (*has_ended)
            return s_end_input (self);
    }
}

/* Scans the next statement of a script.  *line receives the line of its "@rm". */
static sql_step_t s_scan_script (sql_split_t *self, uint64_t *line, bool *has_ended)
{
    sql_scan_t *scan = &self->scan;
    *has_ended = !s_skip_to_item (self);
    if (*has_ended)
        return s_end_input (self);

    *line = scan->line.number;
    if (*scan->at == '\\')
        return SQL_STEP_COMMAND;
    if (sql_scan_begins_word (scan, "delimiter")) {
        scan->at += strlen ("delimiter");
        return sql_scan_delimiter (scan);
    }

    s_read_rm (self);
    sql_step_t step = s_scan_statement (self, has_ended);
    return step == SQL_STEP_COMMAND ? sql_scan_refuse_command (scan) : step;
}

static sql_item_t s_item (sql_split_t *self, sql_item_kind_t kind, uint64_t line)
{
    buffer_t *text = &self->scan.text;
    while (text->size > 0 && sql_is_blank ((char) text->bytes[text->size - 1]))
        text->size--;
    buffer_add (text, "", 1);
    return (sql_item_t){kind, self->rm, (const char *) text->bytes, text->size - 1, line};
}

sql_item_t sql_split_next (sql_split_t *self)
{
    sql_scan_t *scan = &self->scan;
    for (bool has_ended = false; !has_ended;) {
        scan->text.size = 0;
        scan->limit = sql_input_limit (self->input);
        scan->now = (sql_statement_scan_t){0};
        uint64_t line = 0;
        sql_step_t step =
            scan->is_native ? s_scan_statement (self, &has_ended) : s_scan_script (self, &line, &has_ended);
        if (!line || sql_input_failure (self->input))
            line = scan->now.first_line ? scan->now.first_line : scan->line.number;

        if (step == SQL_STEP_ERROR)
            return (sql_item_t){SQL_UNREADABLE, "", scan->error, strlen (scan->error), line};
        if (step == SQL_STEP_COMMAND) {
            const char *start = scan->at;
            scan->at = sql_scan_line_break (scan);
            scan->text.size = 0;
            buffer_add (&scan->text, start, (size_t) (scan->at - start));
            return s_item (self, SQL_COMMAND, line);
        }
        if (scan->now.first_line)
            return s_item (self, SQL_STATEMENT, line);
    }
    return (sql_item_t){SQL_END, "", "", 0, scan->line.number};
}
