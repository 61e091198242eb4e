/* SPDX-License-Identifier: Apache-2.0 */
/*
 * administrator.h - the session in which txctl setup changes a database.
 *
 * After the first failure, all functions do nothing.
 */
#ifndef MYSQL_ADMINISTRATOR_H
#define MYSQL_ADMINISTRATOR_H

#include "mysql/admin/admin.h"
#include "base/unit.h"
#include "dialect/my_options.h"
#include "dialect/my_url.h"

/* The arguments of a CONCAT that quotes the value of a column. */
#define SQL_QUOTED(column) "'`', REPLACE(" column ", '`', '``'), '`'"

/* The account in a row of a table of grants, as in `sql` of account_t. */
#define SQL_ACCOUNT "CONCAT(" SQL_QUOTED ("User") ", IF(Host = '', '', CONCAT('@', " SQL_QUOTED ("Host") ")))"

/* The definer of the procedures for the binary log has the name of their database, with this suffix. */
#define BINLOG_DEFINER_SUFFIX "_binlog"

typedef struct administrator {
    const txc_rm_setup_t *request;
    my_url_t url;
    char connect_timeout[UNIT_TEXT_SIZE]; /* of the URL, with its unit; "": it has none */
    my_options_t options;                 /* of the URL's option files */
    txc_rm_conn_t *conn;                  /* NULL: the request is for a script, and no query finds anything */
    bool is_mariadb;
    char database[ACCOUNT_NAME_SIZE];

    /* The name of the procedures' database, and of the locked account that runs them. */
    char schema[SCHEMA_MAX + 1];

    uint32_t former_version; /* the stored version before this run; 0: there was none, or it is not known */
    accounts_t accounts;
    bool may_name_definer;      /* the administrator may create a procedure for another account */
    account_t *definer;         /* the locked account, or NULL */
    bool runs_as_administrator; /* at least one procedure has the administrator as its definer */
    txc_rm_error_t *error;      /* its code is TXC_OK until a step fails */
} administrator_t;

/* A name as a constant of SQL.  Hexadecimal digits mean the same in every sql_mode. */
typedef struct literal {
    char sql[4 * ACCOUNT_QUOTED_SIZE + 4];
} literal_t;

literal_t administrator_literal (const char *name);

/* True if queries can be run. */
bool administrator_is_online (const administrator_t *self);

bool administrator_failed (const administrator_t *self);

void administrator_say (const administrator_t *self, txc_rm_say_t kind, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));

/* In a dry run, prints a comment of one line. */
void administrator_comment (const administrator_t *self, const char *text);

/* Runs a statement that changes something.  A dry run prints it instead. */
void administrator_change (administrator_t *self, const char *format, ...)
    __attribute__ ((format (printf, 2, 3)));

/* The same for a statement with a password.  An error names it by `shown`. */
void administrator_send (administrator_t *self, const char *sql, const char *shown);

/* True if the query selects 1. */
bool administrator_ask (administrator_t *self, const char *format, ...)
    __attribute__ ((format (printf, 2, 3)));

/* True if the application's database has this table. */
bool administrator_has_table (administrator_t *self, const char *name);

/* Runs a query, and calls `row` with self for each of its rows. */
void administrator_each (administrator_t *self, const char *shape, my_row_fn *row, const char *format, ...)
    __attribute__ ((format (printf, 4, 5)));

/* For administrator_each: the first column is a statement for administrator_change. */
my_row_fn administrator_change_row;

/* --- logins.c --- */

/* Fills self->accounts with the server's accounts. */
void administrator_read_accounts (administrator_t *self);

/* Creates the account NAME@localhost, which nobody can log in to, unless it exists. */
void administrator_make_locked_account (administrator_t *self, const char *name);

/* Chooses the accounts, and creates those that are new. */
void administrator_make_logins (administrator_t *self);

/* --- grants.c --- */

/* Grants the rights on one object of txcoord's own database.  is_new: it did not exist before this run. */
void administrator_grant_object (administrator_t *self, const char *name, bool is_new);

/* Grants all other rights. */
void administrator_grant (administrator_t *self);

/* --- tables.c --- */

/* Fails if the request names a table that the application lacks.  It changes nothing. */
void administrator_check_tables (administrator_t *self);

/* Grants the application's tables that the request names. */
void administrator_grant_tables (administrator_t *self);

/* --- remove.c --- */

/* Undoes the setup. */
void administrator_remove (administrator_t *self);

/* Fails if the database is already set up. */
void administrator_require_new (administrator_t *self);

/* Parses the URL, and fails if the agent cannot obey a part of it.  It needs no connection (settings.c). */
void administrator_read_url (administrator_t *self);

/* Gives the agent's keys to the caller of the setup (settings.c). */
void administrator_tell_settings (administrator_t *self);

#endif
