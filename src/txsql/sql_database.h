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
    enum {
        SQL_UNUSED,    /* no statement of SQL has run there since the start, or since \disconnect */
        SQL_FORGETFUL, /* one has run, but the agent has not reserved a connection */
        SQL_KEPT       /* the agent reserves connections, and the library tells of their loss */
    } session;
    bool has_lost_counts; /* ROW_COUNT() would not be that of the script's last statement here */
    bool has_collation;   /* the input may have changed collation_connection */

    /* These are about the open transaction. */
    bool has_branch;
    bool has_failed; /* the last statement has */

    /* These are about a load. */
    bool has_held_sequences; /* it has yet to run some calls of setval */
    bool may_have_tables;    /* see sql_renew.c */
    buffer_t resets;         /* the same */
    buffer_t settings;       /* see sql_local.c */
};

/* Returns the shell's record of this resource manager, which is made if necessary. */
sql_database_t *sql_database_find (sql_shell_t *shell, const char *rm);

void sql_database_destroy_all (sql_shell_t *shell);

/* Asks the database for its syntax and its name, unless that is done.  Tells an error. */
sql_status_t sql_database_learn (sql_shell_t *shell, sql_database_t *self);

/* Does the same as a sql_syntax_fn, whose arg is the shell. */
sql_syntax_t sql_database_syntax (void *arg, const char *rm, uint64_t line);

/* Reads the sql_mode of MariaDB or MySQL in the open transaction, and changes the syntax to it. */
sql_status_t sql_database_read_mode (sql_shell_t *shell, sql_database_t *self);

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

#endif
