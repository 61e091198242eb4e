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

#include "base/buffer.h"
#include "pgsql/admin/admin.h"

/* With this path, no user of the database can make the administrator call a function of that user. */
#define ADMINISTRATOR_SAFE_PATH "SET LOCAL search_path = pg_catalog, pg_temp"

typedef struct administrator {
    const txc_rm_setup_t *request;
    PGconn *pg; /* NULL: the request is for a script, and no query finds anything */
    char database[ACCOUNT_NAME_SIZE];
    accounts_t accounts;
    buffer_t conninfo;     /* the agent's, with a blank before each parameter */
    PGresult *path;        /* what search_path.c has read; NULL: nothing */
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

/* --- conninfo.c --- */

/* Fails if libpq or the agent cannot use the URL.  It needs no connection. */
void administrator_check_url (administrator_t *self);

/* Returns the parameters of the connection, or else those of the URL, for PQconninfoFree. */
PQconninfoOption *administrator_parameters (const administrator_t *self);

/* Makes the agent's connection string, or fails.  Call it before the first change. */
void administrator_make_conninfo (administrator_t *self);

/* Adds the work role to that string, and gives it to the caller of the setup. */
void administrator_tell_conninfo (administrator_t *self);

/* --- search_path.c --- */

/* Reads the search_path with which the session has begun.  Returns the path that the agent must set to find
 * the same schemas, which self owns; or NULL if the agent has it anyway. */
const char *administrator_read_path (administrator_t *self, bool is_in_options);

/* Returns the application's schemas in that path, in their order, as the text of an array. */
const char *administrator_schemas (const administrator_t *self);

/* Like administrator_change, but with these schemas as the path.  The statement must qualify its functions.
 */
void administrator_change_in_path (administrator_t *self, const char *sql);

/* --- the other parts --- */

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
