/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_scan.h - the scan of one statement, which sql_split.c continues line by line with a client's rules.
 *
 * dialect/sql_tokens.h finds the words, quotes and comments.  These files add what only the clients know.
 */
#ifndef TXSQL_SQL_SCAN_H
#define TXSQL_SQL_SCAN_H

#include "base/buffer.h"
#include "dialect/sql_tokens.h"
#include "txsql/sql_split.h"

enum { SQL_DELIMITER_MAX = 15 }; /* bytes, as in the client mariadb */

typedef enum sql_step {
    SQL_STEP_ON,      /* the statement has not ended */
    SQL_STEP_DONE,    /* it has ended, and can be empty */
    SQL_STEP_COMMAND, /* a backslash stands in the place of a statement */
    SQL_STEP_ASK,     /* the scan cannot go on without the syntax */
    SQL_STEP_ERROR
} sql_step_t;

typedef struct sql_statement_scan {
    sql_syntax_t syntax;
    bool has_syntax;
    uint64_t first_line; /* 0: there were only blanks and comments */
    sql_lexer_t lexer;   /* has the quote or the comments that are open */
    uint64_t open_line;  /* of that quote or the outermost comment */
    bool is_too_long;

    /* Only for psql. */
    size_t tag; /* the place of the dollar quote's tag in the text */
    size_t parentheses, blocks;
    char initials[5]; /* of the first words, if they can begin the definition of a routine */

    /* Only for mariadb. */
    enum { SQL_OUTSIDE, SQL_EXECUTED, SQL_IGNORED } executable; /* the executable comment that is open */
    size_t executable_start;                                    /* its place in the text */
    bool is_hint;                                               /* the open comment is for the optimizer */
} sql_statement_scan_t;

typedef struct sql_scan {
    sql_line_t line;
    const char *at, *end; /* the rest of the line, without its end; *end can be read */
    bool is_native;
    char delimiter[SQL_DELIMITER_MAX + 1];
    buffer_t text;
    size_t limit; /* of the text, in bytes */
    sql_statement_scan_t now;
    char error[160];
} sql_scan_t;

/* Each scans the rest of the line, or up to the statement's end, and adds it to the text.  psql's rules also
 * serve if the syntax is not known, or is SQL_OTHER. */
sql_step_t sql_scan_psql (sql_scan_t *self);
sql_step_t sql_scan_mariadb (sql_scan_t *self);

/* Takes the rest of the line as the argument of DELIMITER. */
sql_step_t sql_scan_delimiter (sql_scan_t *self);

/* Steps over the next piece of the line with the statement's rules, and returns its type, as sql_lex does. */
int sql_scan_lex (sql_scan_t *self);

/* Adds bytes to the text, unless that would exceed the limit. */
void sql_scan_add (sql_scan_t *self, const void *bytes, size_t size);

/* True if the rest of the line begins with this text. */
bool sql_scan_begins (const sql_scan_t *self, const char *text);

/* True if the rest of the line begins with this word, in any case, and a blank or the line's end follows. */
bool sql_scan_begins_word (const sql_scan_t *self, const char *word);

void sql_scan_skip_blanks (sql_scan_t *self);

/* Returns the next CR of the line, or its end.  That ends a comment of psql and a command. */
const char *sql_scan_line_break (const sql_scan_t *self);

/* Sets the error, drops the rest of the line, and returns SQL_STEP_ERROR. */
sql_step_t sql_scan_fail (sql_scan_t *self, const char *format, ...) __attribute__ ((format (printf, 2, 3)));

/* Fails because of the command at the rest of the line. */
sql_step_t sql_scan_refuse_command (sql_scan_t *self);

#endif
