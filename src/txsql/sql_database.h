/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_database.h - what txsql knows about a resource manager that its input has named.
 *
 * No message tells a client the kind of a resource manager.  So txsql asks the database itself, once, and
 * only when a statement depends on the answer.
 */
#ifndef TXSQL_SQL_DATABASE_H
#define TXSQL_SQL_DATABASE_H

#include "base/bounds.h"
#include "base/buffer.h"
#include "dialect/sql_tokens.h"
#include "txsql/sql_shell.h"
#include "txsql/sql_split.h"

struct sql_database {
    sql_database_t *next;
    char rm[RM_NAME_MAX + 1];
    enum {
        SQL_UNASKED,
        SQL_UNANSWERED, /* the error has been told, and the statement that has needed the answer must fail */
        SQL_ANSWERED
    } knowledge;
    sql_syntax_t syntax;
    char name[SCHEMA_MAX + 1]; /* of the database in its server */
    buffer_t settings;         /* see sql_settings.h */
    bool has_got_sql;          /* the script takes it for a database of SQL */
    bool has_lost_counts;      /* ROW_COUNT() would not be that of the script's last statement here */
    bool has_hidden_variables; /* a procedure may have set variables that txsql could not find */

    /* These are about the open transaction. */
    bool has_branch;
    bool has_failed; /* the last statement has */
    /* A routine may have changed settings that no statement names. */
    enum { SQL_NO_CALL, SQL_FUNCTION_CALL, SQL_PROCEDURE_CALL } call;
    bool has_held_sequences; /* a load has yet to run some calls of setval */
};

/* Returns the shell's record of this resource manager, which is made if necessary. */
sql_database_t *sql_database_find (sql_shell_t *shell, const char *rm);

/* Asks the database for its syntax and its name, unless that is done.  Tells an error. */
sql_status_t sql_database_learn (sql_shell_t *shell, sql_database_t *self);

/* Does the same as a sql_syntax_fn, whose arg is the shell. */
sql_syntax_t sql_database_syntax (void *arg, const char *rm, uint64_t line);

/* Changes the syntax to that of this sql_mode of MariaDB or MySQL. */
void sql_database_set_mode (sql_database_t *self, const char *mode);

/* Returns the first token of a statement for this database. */
sql_token_t sql_database_tokens (const sql_database_t *self, const char *sql);

/* Runs a statement of the input in the open transaction, and tells its error.  *result, which the caller
 * destroys, receives the result, or NULL after an error. */
sql_status_t sql_database_run (sql_shell_t *shell, sql_database_t *self, const char *sql,
                               txc_result_t **result);

/* Does the same with a statement of txsql itself, which is made as by printf.  result can be NULL. */
sql_status_t sql_database_ask (sql_shell_t *shell, sql_database_t *self, txc_result_t **result,
                               const char *format, ...) __attribute__ ((format (printf, 4, 5)));

/* Returns a value of the first row, or "" for NULL.  It belongs to the result. */
const char *sql_value (const txc_result_t *result, int column);

/* Returns a text that is made as by printf.  The caller frees it. */
char *sql_format (const char *format, ...) __attribute__ ((format (printf, 1, 2)));

#endif
