/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_tokens.h - reads the tokens of SQL from left to right, in linear time and constant memory.
 *
 * The rules are those of PostgreSQL's manual ("Lexical Structure"), with standard_conforming_strings = on.
 * For MariaDB and MySQL, only their comments, quotes and backslashes differ here, as in their default modes.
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
    TOKEN_CONSTANT,   /* a number, or $tag$...$tag$ */
    TOKEN_PARAM,      /* $1 */
    TOKEN_UNFINISHED  /* a string, name or comment without an end */
};

typedef struct sql_token {
    int type;
    const char *text; /* the next token begins at or after text + size */
    size_t size;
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
