/* SPDX-License-Identifier: Apache-2.0 */
/* sql_words.h - questions about the tokens of a statement. */
#ifndef TXSQL_SQL_WORDS_H
#define TXSQL_SQL_WORDS_H

#include "txsql/sql_database.h"

enum { SQL_NAME_SIZE = 256 };

/* If the token is one of these keywords, steps over it and returns true. */
bool sql_take (sql_token_t *token, const char *words);

/* True if the statement has exactly this form, such as "alter table * disable|enable keys".  A word with a
 * question mark may be missing, and an asterisk stands for a name, which can be qualified. */
bool sql_has_form (sql_token_t first, const char *form);

/* Copies a word, a quoted name or a string, without its quotes. */
void sql_copy_exact (sql_token_t token, char name[SQL_NAME_SIZE]);

/* Does the same in lower case. */
void sql_copy_name (sql_token_t token, char name[SQL_NAME_SIZE]);

/* True for a name of UTF-8 in either dialect, in any case. */
bool sql_is_utf8 (const char *name);

/* True for a statement that is there to run a routine: CALL, DO, and a SELECT of only functions. */
bool sql_is_call (sql_token_t first);

/* True for the calls that a dump makes only for their effects, such as of setval. */
bool sql_is_call_of_dump (sql_token_t first);

/* Returns a text that is made as by printf.  The caller frees it. */
char *sql_format (const char *format, ...) __attribute__ ((format (printf, 1, 2)));

/* Returns the code of a DO block of PostgreSQL, which the caller frees. */
char *sql_body_of (sql_token_t first);

/* SET or RESET of PostgreSQL. */
typedef struct sql_set {
    char name[SQL_NAME_SIZE]; /* in lower case */
    bool is_local;
    sql_token_t value; /* its first token; TOKEN_END for the default */
} sql_set_t;

sql_set_t sql_read_set (sql_token_t first);

#endif
