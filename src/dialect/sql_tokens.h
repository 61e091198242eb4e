/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_tokens.h - the scanner of SQL, which reads from left to right, in linear time and constant memory.
 *
 * The rules are those of PostgreSQL's manual ("Lexical Structure"), or those of MariaDB and MySQL.  sql_lex
 * reads one piece of text, and can go on in a quote or a comment that an earlier line has opened.  sql_next
 * reads the tokens of a whole statement with it.  Any thread may call these functions.
 */
#ifndef DIALECT_SQL_TOKENS_H
#define DIALECT_SQL_TOKENS_H

#include <stddef.h>

/* The type of any other token is its only character. */
enum {
    TOKEN_END = 0,
    TOKEN_WORD = 256, /* a keyword, or a name without quotes */
    TOKEN_NAME,       /* "..." */
    TOKEN_STRING,     /* '...' */
    TOKEN_ESCAPED,    /* E'...' */
    TOKEN_CONSTANT,   /* a number, $tag$...$tag$, B'...', X'...' or U&'...' */
    TOKEN_PARAM,      /* $1 */
    TOKEN_UNFINISHED, /* a string, name or comment without an end */

    /* sql_next skips these. */
    TOKEN_SPACE,
    TOKEN_LINE_COMMENT, /* without the end of its line */
    TOKEN_COMMENT
};

static inline bool sql_is_blank (char c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

static inline bool sql_is_digit (char c)
{
    return c >= '0' && c <= '9';
}

static inline bool sql_is_letter (char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' || (unsigned char) c >= 0x80;
}

/* --- pieces of text --- */

typedef struct sql_lexer {
    bool is_mysql;
    bool has_backticks;  /* `...` is a name; that always holds in MariaDB and MySQL */
    bool single_escapes; /* a backslash escapes the next character in '...' */
    bool double_escapes; /* and in "..." */

    /* The quote or the comments that are open at the end of the text so far */
    char quote;   /* '$' for a dollar quote */
    bool escapes; /* in this quote */
    size_t comments;
    const char *tag; /* of the dollar quote; a caller that moves the text sets it anew */
    size_t tag_size;
} sql_lexer_t;

/* Steps over the piece at *at, which is before `end`, and returns its type.  TOKEN_UNFINISHED: the text has
 * ended in a quote or a comment.  The next call continues that, and its type is then TOKEN_STRING or
 * TOKEN_COMMENT. */
int sql_lex (sql_lexer_t *self, const char **at, const char *end);

/* For MariaDB and MySQL: returns the first byte from `at` on that can begin a quote or a comment, or end a
 * comment, or is a backslash or `stop`.  This is much faster than sql_lex. */
const char *sql_skip_plain (const char *at, const char *end, char stop);

/* True if a comment begins here that MariaDB or MySQL runs, depending on its version. */
bool sql_at_executable (const char *at, const char *end);

/* --- the tokens of a statement --- */

typedef struct sql_token {
    int type;
    const char *text; /* the next token begins at or after text + size */
    size_t size;
    const char *end; /* of the statement; NULL: its first NUL byte */
    bool is_mysql;
    bool has_plain_backslashes; /* MySQL's mode NO_BACKSLASH_ESCAPES */
    bool has_old_strings;       /* PostgreSQL's standard_conforming_strings = off */
} sql_token_t;

/* Returns the first token that is no semicolon. */
sql_token_t sql_first (const char *sql, bool is_mysql);

/* Returns the token after this one.  TOKEN_END follows TOKEN_END and TOKEN_UNFINISHED. */
sql_token_t sql_next (sql_token_t previous);

/* True if the token is one of these keywords, which are separated by single spaces. */
bool sql_is (sql_token_t token, const char *words);

/* Returns a quoted name or a plain string as a word without its quotes, for comparisons only. */
sql_token_t sql_unquoted (sql_token_t token);

#endif
