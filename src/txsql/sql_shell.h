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

typedef struct sql_shell {
    const char *endpoints;
    txc_client_t *client;
    txc_tx_t *tx;     /* NULL: none is open */
    bool doomed;      /* a statement of it failed: only \rollback is left */
    bool is_snapshot; /* the open transaction reads a snapshot */
    bool quit;
    bool quiet; /* tells nothing but results and errors */
    tool_format_t format;
    const char *null; /* the text for NULL in a table */
    FILE *out, *errors;
    sql_status_t status; /* the highest so far */
} sql_shell_t;

/* Runs one command or statement from sql_split_next.  Prints its result on `out`, and errors on `errors`. */
sql_status_t sql_shell_run (sql_shell_t *self, const char *text);

/* Raises self->status to this status, and returns the argument. */
sql_status_t sql_shell_note (sql_shell_t *self, sql_status_t status);

/* Destroys the open transaction. */
void sql_shell_drop (sql_shell_t *self);

/* Rolls the open transaction back, and tells the user so.  A snapshot ends silently. */
void sql_shell_end (sql_shell_t *self);

/* Tells an error of the library, and returns SQL_FAILED. */
sql_status_t sql_shell_tell (sql_shell_t *self, txc_error_info_t error);

#endif
