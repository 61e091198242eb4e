/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dump_rows.h - writes the rows of a database of MariaDB or MySQL as INSERT statements, with exact values.
 *
 * mariadb-dump and mysqldump keep six digits of a FLOAT, drop the sign of a zero, and convert text to UTF-8,
 * which changes some bytes of older character sets.  They have no option against that, and no other session
 * can share their snapshot.  So if a database has one such column, the rows of all its tables are read here,
 * in one session of the program mariadb or mysql.
 *
 * A function that returns false has lost the session or cannot write.  The reason is then on stderr.
 */
#ifndef TXCTL_DUMP_ROWS_H
#define TXCTL_DUMP_ROWS_H

#include <stdio.h>

#include "base/buffer.h"

/* In such a column of the catalog, two values have the same text. */
#define DUMP_HAS_EMPTY_MEMBER "column_type REGEXP '^(enum|set)[(](.*,)?''''[,)]'"

/* This query returns a row if the dump programs can change a value of the database, and else none. */
#define DUMP_ROWS_ARE_NEEDED                                                                                 \
    "SELECT 1 FROM information_schema.columns WHERE table_schema = DATABASE() AND (data_type IN ('float', "  \
    "'double') OR character_set_name NOT REGEXP '^(utf|ucs2|latin1|ascii|binary)' OR " DUMP_HAS_EMPTY_MEMBER \
    ") LIMIT 1"

/* The options of mariadb and mysql for lines with tabs between the values, whatever an option file says.
 * After an error the program must end, or it would skip rows, or go on at another snapshot. */
#define DUMP_SHELL_OPTIONS                                                                                   \
    "--batch", "--quick", "--unbuffered", "--binary-mode", "--skip-force", "--skip-reconnect",               \
        "--max-allowed-packet=1G", "--default-character-set=utf8mb4", "--skip-column-names", "--skip-raw",   \
        "--skip-table", "--skip-vertical", "--skip-html", "--skip-xml", "--skip-binary-as-hex",              \
        "--skip-show-warnings", "--skip-safe-updates"

/* A line of stderr begins with this text when the next table is read, as in the dump programs. */
#define DUMP_TABLE_MESSAGE "-- Retrieving table structure for table "

/* The caller owns the three streams. */
typedef struct dump_rows {
    FILE *queries, *answers; /* the input and the output of the session's program */
    FILE *dump;
} dump_rows_t;

/* Takes the session's snapshot. */
bool dump_rows_begin (const dump_rows_t *self);

/* Fills the empty buffer, which the caller frees, with the tables for dump_rows_write. */
bool dump_rows_list_tables (const dump_rows_t *self, buffer_t *tables);

/* Writes the rows that these tables have in the snapshot.  Fails if one of them is gone. */
bool dump_rows_write (const dump_rows_t *self, const buffer_t *tables);

#endif
