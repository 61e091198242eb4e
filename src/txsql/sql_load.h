/* SPDX-License-Identifier: Apache-2.0 */
/* sql_load.h - runs files that were made for psql or mariadb, such as dumps, in one transaction. */
#ifndef TXSQL_SQL_LOAD_H
#define TXSQL_SQL_LOAD_H

#include "base/bounds.h"
#include "txsql/sql_shell.h"

enum { SQL_LOAD_FILES_MAX = 256 };

typedef struct sql_load_file {
    char rm[RM_NAME_MAX + 1];
    const char *path;
} sql_load_file_t;

/* Opens a file, or standard input for "-".  Returns a descriptor, which the caller closes, and sets *name to
 * the name for errors.  Otherwise tells why not, and returns -1. */
int sql_load_open (const char *path, const char **name);

/* Runs the files in their order, commits all of them or none, and prints the outcome.  timeout_ms 0: a day.
 */
sql_status_t sql_load (sql_shell_t *shell, const sql_load_file_t *files, int n, uint32_t timeout_ms);

#endif
