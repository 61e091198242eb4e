/* SPDX-License-Identifier: Apache-2.0 */
/*
 * administrator.h - the session in which txctl setup changes a database.
 *
 * After the first failure, all functions do nothing.
 *
 * The owner of the database can attach code to txcoord's tables, which a query would run with the
 * administrator's privileges.  So this session reads these tables only with COPY, as pg_dump does, and writes
 * only to a table that it has just created.
 */
#ifndef PGSQL_ADMINISTRATOR_H
#define PGSQL_ADMINISTRATOR_H

#include "pgsql/admin/admin.h"

typedef struct administrator {
    const txc_rm_setup_t *request;
    PGconn *pg; /* NULL: the request is for a script, and no query finds anything */
    char database[ACCOUNT_NAME_SIZE];
    accounts_t accounts;
    txc_rm_error_t *error; /* its code is TXC_OK until a step fails */
} administrator_t;

bool administrator_failed (const administrator_t *self);

void administrator_say (const administrator_t *self, txc_rm_say_t kind, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));

/* Returns the rows, which the caller clears; NULL after a failure.  libpq's functions accept NULL.  shape
 * is NULL if the caller ignores the rows. */
PGresult *administrator_query (administrator_t *self, const char *shape, const char *sql, int n,
                               const char *const *params);

/* Returns the boolean that the query selects.  param may be NULL. */
bool administrator_ask (administrator_t *self, const char *sql, const char *param);

/* In a dry run, prints a comment of one line. */
void administrator_comment (const administrator_t *self, const char *text);

/* Runs a statement that changes something.  A dry run prints it instead. */
void administrator_change (administrator_t *self, const char *format, ...)
    __attribute__ ((format (printf, 2, 3)));

/* The same for several statements, each with its semicolon. */
void administrator_run_script (administrator_t *self, const char *script);

/* True if one of txcoord's tables exists, and has a row in which the column has none of the `harmless`
 * values. That list ends with NULL. */
bool administrator_finds (administrator_t *self, const char *table, const char *column,
                          const char *const *harmless);

/* Chooses the roles, and creates those that are new (logins.c). */
void administrator_make_logins (administrator_t *self);

/* Adds this database to the role's label, or takes it out. */
void administrator_label (administrator_t *self, const char *role, const char *kind, bool adds);

/* What the database was like before this run has created the schema. */
typedef struct earlier {
    bool has_schema;
    bool is_undecided[PG_RIGHTS]; /* see PG_RIGHT_IS_UNDECIDED */
} earlier_t;

/* These two are in grants.c. */
earlier_t administrator_read_earlier (administrator_t *self);
void administrator_grant (administrator_t *self, const earlier_t *earlier);

/* Grants the application's tables that the request names (tables.c). */
void administrator_grant_tables (administrator_t *self, const earlier_t *earlier);

/* Undoes the setup, in the open transaction (remove.c). */
void administrator_remove (administrator_t *self);

/* Fails if the database is already set up. */
void administrator_require_new (administrator_t *self);

#endif
