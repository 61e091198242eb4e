/* SPDX-License-Identifier: Apache-2.0 */
/*
 * denial.h - the advice for a statement that lacks a privilege.  Any thread.
 *
 * PostgreSQL names neither the privilege nor the schema of a table that it denies, and MariaDB and MySQL name
 * only the first privilege.  So the statement's text must tell the rest.
 */
#ifndef SHARED_DENIAL_H
#define SHARED_DENIAL_H

#include <txcoord/txc_rm.h>

enum { DENIAL_NAME_SIZE = 256, DENIAL_PRIVILEGES_SIZE = sizeof "SELECT, INSERT, UPDATE, DELETE, TRUNCATE" };

typedef enum privilege {
    PRIVILEGE_SELECT = 1,
    PRIVILEGE_INSERT = 2,
    PRIVILEGE_UPDATE = 4,
    PRIVILEGE_DELETE = 8,
    PRIVILEGE_TRUNCATE = 16
} privilege_t;

/* How a statement uses an object. */
typedef struct denial_use {
    unsigned privileges; /* that it needs, if the object is a table; 0: it does not name the object */
    char schema[DENIAL_NAME_SIZE]; /* "": it names none, or several */
    bool is_called;                /* with CALL */
} denial_use_t;

denial_use_t denial_find_use (const char *sql, bool is_mysql, const char *object);

/* Writes a set of privilege_t as in a GRANT, and returns `text`. */
const char *denial_spell (unsigned privileges, char text[DENIAL_PRIVILEGES_SIZE]);

/* Returns the set of the privileges that a text names, such as "SELECT,UPDATE". */
unsigned denial_read (const char *text);

/* Appends `advice` and a statement to the error's text, which is cut to make room.  A cut GRANT could name
 * another account.  So if the statement is too long or is NULL, the error gets general advice instead. */
void denial_advise (txc_rm_error_t *error, const char *advice, const char *grant);

#endif
