/* SPDX-License-Identifier: Apache-2.0 */
/* sql_shell.h - the state on which commands and statements work: a client and the current transaction. */
#ifndef TXSQL_SQL_SHELL_H
#define TXSQL_SQL_SHELL_H

#include <stdio.h>

#include <txcoord/txcoord.h>

#include "cli/table.h"

/* The exit statuses.  If several apply, the highest one counts. */
typedef enum sql_status {
    SQL_OK = 0,
    SQL_USAGE = 1,       /* wrong usage, or no connection */
    SQL_FAILED = 2,      /* a statement or command failed */
    SQL_ROLLED_BACK = 3, /* a commit ended with a rollback, or a transaction was still open at the end */
    SQL_UNKNOWN = 4      /* an outcome is unknown, or heuristic */
} sql_status_t;

/* The statements that a load skips. */
typedef enum sql_skipped {
    SQL_SKIPPED_LOCK,
    SQL_SKIPPED_UNLOCK,
    SQL_SKIPPED_DISABLE_KEYS,
    SQL_SKIPPED_ENABLE_KEYS,
    SQL_SKIPPED_AUTOCOMMIT,
    SQL_SKIPPED_BEGIN,
    SQL_SKIPPED_COMMIT,
    SQL_SKIPPED_CREATE_DATABASE,
    SQL_SKIPPED_KINDS
} sql_skipped_t;

/* The transaction that a native file would have in a session of its own.  A line 0 means none. */
typedef struct sql_block {
    uint64_t begin_line;      /* of the open BEGIN */
    uint64_t work_line;       /* of the first write that has no COMMIT yet, while autocommit is off */
    uint64_t lock_line;       /* of the open LOCK TABLES */
    bool is_manual;           /* autocommit is off */
    bool has_set_constraints; /* since the BEGIN */
} sql_block_t;

typedef struct sql_database sql_database_t;

typedef struct sql_shell {
    const char *endpoints;
    txc_client_t *client;
    txc_tx_t *tx;     /* NULL: none is open */
    bool doomed;      /* a statement of it failed: only \rollback is left */
    bool is_snapshot; /* the open transaction reads a snapshot */
    bool is_alone;    /* the open transaction was begun for one statement */
    bool is_loading;  /* the open transaction runs native files */
    bool quit;
    bool has_next_script; /* another --command follows */
    bool is_last;         /* nothing follows the current statement or command */
    bool is_astray; /* a session, a setting or a statement's end is missing, so the rest of a script must not
                       run */
    bool quiet;     /* tells nothing but results and errors */
    tool_format_t format;
    const char *null; /* the text for NULL in a table */
    FILE *out, *errors;
    sql_status_t status; /* the highest so far */
    const char *file;    /* the place that errors name; NULL: none */
    uint64_t line;
    sql_database_t *databases;           /* those that the input has named */
    uint64_t skipped[SQL_SKIPPED_KINDS]; /* in the file that is being loaded */
    sql_block_t block;                   /* of that file */
} sql_shell_t;

/* Raises self->status to this status, and returns the argument. */
sql_status_t sql_shell_note (sql_shell_t *self, sql_status_t status);

/* Begins a transaction with these flags of txc_tx_reserve.  Returns NULL after it has told an error. */
txc_tx_t *sql_shell_begin (sql_shell_t *self, const txc_tx_options_t *options, unsigned flags);

/* Tells an error of the library, and returns SQL_FAILED. */
sql_status_t sql_shell_tell (sql_shell_t *self, txc_error_info_t error);

/* Tells an error of txsql itself, and returns SQL_FAILED.  rm can be NULL. */
sql_status_t sql_shell_fail (sql_shell_t *self, const char *rm, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));

/* Put these two around a call of the library that runs SQL in the open transaction.  They show progress, and
 * let an interrupt cancel the call.  The second one takes the call's result, and tells its error. */
void sql_shell_wait (sql_shell_t *self);
sql_status_t sql_shell_check (sql_shell_t *self, int rc);

/* Tells that an interrupt has canceled the open transaction, and returns SQL_FAILED. */
sql_status_t sql_shell_tell_canceled (sql_shell_t *self);

#endif
