/* SPDX-License-Identifier: Apache-2.0 */
/*
 * administrator.h - the session in which txctl setup changes a database.
 *
 * After the first failure, all functions do nothing.
 */
#ifndef MYSQL_ADMINISTRATOR_H
#define MYSQL_ADMINISTRATOR_H

#include "mysql/admin/admin.h"
#include "dialect/my_url.h"

enum { ACCOUNT_NAME_SIZE = 272, ACCOUNT_QUOTED_SIZE = 2 * ACCOUNT_NAME_SIZE + 2 };

/* The arguments of a CONCAT that quotes the value of a column, or the account in a row of a table of grants.
 */
#define SQL_QUOTED(column) "'`', REPLACE(" column ", '`', '``'), '`'"
#define SQL_ACCOUNT        SQL_QUOTED ("User") ", '@', " SQL_QUOTED ("Host")

#define SQL_MARKING "('txcoord_mark')"

typedef struct account {
    char user[ACCOUNT_NAME_SIZE], host[ACCOUNT_NAME_SIZE];
    char sql[2 * ACCOUNT_QUOTED_SIZE];
} account_t;

typedef struct administrator {
    const txc_rm_setup_t *request;
    my_url_t url;
    txc_rm_conn_t *conn;
    account_t work, recovery, app;
    account_t runner;           /* the work account, or the account of a key */
    account_t definer;          /* the locked account as which the procedures run */
    bool may_name_definer;      /* the administrator may create a procedure for another account */
    bool has_definer;           /* the locked account exists, from this run or an earlier one */
    bool runs_as_administrator; /* at least one procedure has the administrator as its definer */
    txc_rm_error_t *error;      /* its code is TXC_OK until a step fails */
} administrator_t;

bool administrator_failed (const administrator_t *self);

void administrator_say (const administrator_t *self, txc_rm_say_t kind, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));

/* Runs a statement that changes something.  A dry run prints it instead. */
void administrator_change (administrator_t *self, const char *format, ...)
    __attribute__ ((format (printf, 2, 3)));

/* The same for a statement with a password.  An error names it by `shown`. */
void administrator_send (administrator_t *self, const char *sql, const char *shown);

/* True if the query selects 1. */
bool administrator_ask (administrator_t *self, const char *sql);

/* True if the application's database has this table. */
bool administrator_has_table (administrator_t *self, const char *name);

/* True if the database of txcoord's procedures has this table. */
bool administrator_has_own_table (administrator_t *self, const char *name);

/* Runs a query, and calls `row` with self for each of its rows. */
void administrator_each (administrator_t *self, const char *shape, my_row_fn *row, const char *format, ...)
    __attribute__ ((format (printf, 4, 5)));

/* For administrator_each: the first column is a statement for administrator_change. */
my_row_fn administrator_change_row;

/* Undoes the setup (remove.c). */
void administrator_remove (administrator_t *self);

/* Fails if the database is already set up. */
void administrator_require_new (administrator_t *self);

#endif
