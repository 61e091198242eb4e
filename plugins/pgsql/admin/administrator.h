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

enum {
    ROLE_NAME_MAX = 63, /* the server would cut a longer name */
    ROLE_QUOTED_SIZE = 2 * ROLE_NAME_MAX + 3
};

/* The comments by which a removal knows the roles whose privileges all come from txctl setup. */
#define ROLE_CREATED "'txctl setup has created this role'"
#define ROLE_ADOPTED "'txctl setup has found this role without privileges'"

typedef struct role {
    const char *name;
    char sql[ROLE_QUOTED_SIZE];
} role_t;

typedef struct administrator {
    const txc_rm_setup_t *request;
    PGconn *pg;
    role_t runner; /* the work role, or the role of a key */
    role_t recovery, app;
    char work[ROLE_NAME_MAX + 8];
    char default_recovery[ROLE_NAME_MAX + 16];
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

/* Runs a statement that changes something.  A dry run prints it instead. */
void administrator_change (administrator_t *self, const char *format, ...)
    __attribute__ ((format (printf, 2, 3)));

/* The same for several statements, each with its semicolon. */
void administrator_run_script (administrator_t *self, const char *script);

/* True if one of txcoord's tables exists, and has a row in which the column has none of the `harmless`
 * values. That list ends with NULL. */
bool administrator_finds (administrator_t *self, const char *table, const char *column,
                          const char *const *harmless);

/* Undoes the setup, in the open transaction (remove.c). */
void administrator_remove (administrator_t *self);

/* Fails if the database is already set up. */
void administrator_require_new (administrator_t *self);

#endif
