/* SPDX-License-Identifier: Apache-2.0 */
/* sql_dump.h - tells from the lines that pg_dump, mariadb-dump and mysqldump write whether a dump is whole.
 */
#ifndef TXSQL_SQL_DUMP_H
#define TXSQL_SQL_DUMP_H

#include "txsql/sql_input.h"

/* Begins with zeros. */
typedef struct sql_dump {
    bool is_dump;        /* a program has written the file, so each statement has its delimiter */
    unsigned open;       /* a bit for each kind of header whose trailer is still to come */
    const char *missing; /* a trailer that had not come before the next header */
} sql_dump_t;

/* Call this with each line that begins outside of statements, comments and data. */
void sql_dump_see (sql_dump_t *self, const sql_line_t *line);

/* At the end of the file, returns the start of a line that is missing, or NULL.  The text is static. */
const char *sql_dump_missing (const sql_dump_t *self);

#endif
