/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dumper.h - runs pg_dump, mariadb-dump or mysqldump for one database, and follows its progress.
 *
 * Each function that returns false has told the reason on stderr.
 */
#ifndef TXCTL_DUMPER_H
#define TXCTL_DUMPER_H

#include <stddef.h>
#include <stdint.h>

typedef struct dumper dumper_t;

typedef struct dumper_view {
    const char *rm;
    const char *database; /* of MariaDB or MySQL; NULL for PostgreSQL */
    const char *path;     /* of the dump */
    const char *table;    /* that the program reads now; "" before the first one */
    uint64_t bytes;       /* that the program has written */
    bool is_running;
} dumper_view_t;

/* Reads "NAME=URL", which must stay valid.  Creates no file yet.  NULL: stderr says what is wrong. */
dumper_t *dumper_new (const char *word, const char *directory);

/* Chooses the programs of the server's own maker, and checks that they are installed.  The other maker's
 * program would succeed, but write a dump that cannot be loaded.  Call this before dumper_start. */
bool dumper_choose (dumper_t *self, bool is_mysql);

/* For MariaDB and MySQL: finds out whether the dump program would change values, so that the rows must be
 * read in another way (dump_rows.h).  Call this between dumper_choose and dumper_start. */
bool dumper_plan_rows (dumper_t *self);

/* Checks after the dump that no new column has made this plan wrong. */
bool dumper_has_exact_rows (const dumper_t *self);

/* Ends a program that still runs.  Deletes the dump, unless `keeps`. */
void dumper_destroy (dumper_t **self_p, bool keeps);

/* The texts are valid until the next call on self. */
dumper_view_t dumper_view (const dumper_t *self);

/* Starts the program, in place of an earlier run.  snapshot: the result of pg_export_snapshot(); NULL for
 * MariaDB, whose program begins its own snapshot before it names the first table. */
bool dumper_start (dumper_t *self, const char *snapshot);

/* Waits for at most timeout_ms, until one of these programs reports something or ends.  Passes their errors
 * and warnings on.  The file of a program that has ended is on disk.  False: a program has failed. */
bool dumper_follow (dumper_t *const *dumpers, size_t n, int timeout_ms);

/* Runs SQL on a new connection to the database of MariaDB or MySQL.  Returns a line for each row, with tabs
 * between its values; the caller frees the text.  NULL: the program has failed. */
char *dumper_ask (const dumper_t *self, const char *sql);

#endif
