/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_split.h - divides an input into commands and statements, in linear time.
 *
 * A statement ends where the client of its database would end it: psql or mariadb.  In a script of txsql,
 * each statement begins with "@rm".  A native file, such as a dump, is for one database and has no such
 * names. A splitter belongs to one thread.
 */
#ifndef TXSQL_SQL_SPLIT_H
#define TXSQL_SQL_SPLIT_H

#include "txsql/sql_input.h"

typedef enum sql_dialect {
    SQL_OTHER, /* no SQL database, or not known yet */
    SQL_POSTGRESQL,
    SQL_MYSQL /* also MariaDB */
} sql_dialect_t;

/* How a server reads SQL. */
typedef struct sql_syntax {
    sql_dialect_t dialect;
    bool is_mariadb;
    uint32_t version;    /* as in an executable comment: 101119 for 10.11.19; 170000 for PostgreSQL 17 */
    bool single_escapes; /* a backslash escapes the next character in '...' */
    bool double_escapes; /* and in "..." */
    bool marks_escapes;  /* PostgreSQL itself does not know of single_escapes, so '\n' becomes E'\n' */
} sql_syntax_t;

/* Returns the syntax of this resource manager.  It is called at most once for a statement, and only if the
 * dialects could differ about it.  line: in which the statement begins. */
typedef sql_syntax_t sql_syntax_fn (void *arg, const char *rm, uint64_t line);

typedef enum sql_item_kind {
    SQL_END,       /* of the input */
    SQL_STATEMENT, /* without its "@rm" and its end; for MySQL, with the executable comments resolved */
    SQL_COMMAND,   /* with its backslash */
    SQL_UNREADABLE /* the text says why; nothing tells where the next statement begins */
} sql_item_kind_t;

/* The strings are valid until the next item is read. */
typedef struct sql_item {
    sql_item_kind_t kind;
    const char *rm; /* of a statement; "": it names none */
    const char *text;
    size_t size;
    uint64_t line; /* in which it begins */
} sql_item_t;

typedef struct sql_split sql_split_t;

/* Returns a splitter, which the caller destroys before the input.  rm: the resource manager of a native file,
 * or NULL for a script of txsql. */
sql_split_t *sql_split_new (sql_input_t *input, const char *rm, sql_syntax_fn *syntax_of, void *arg);
void sql_split_destroy (sql_split_t **self_p);

/* Reads the next item.  The end of a file also ends a statement, but that of a terminal drops it.  A dump
 * that is cut off ends with SQL_UNREADABLE. */
sql_item_t sql_split_next (sql_split_t *self);

/* True if it is known without a wait that no item follows. */
bool sql_split_is_exhausted (const sql_split_t *self);

/* Returns the input, from which the caller may read the data of a COPY.  As in psql, the rest of the
 * statement's line comes after the data. */
sql_input_t *sql_split_lend_input (sql_split_t *self);

/* Drops the rest of the current line. */
void sql_split_drop_line (sql_split_t *self);

#endif
