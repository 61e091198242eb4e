/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dump_losses.h - finds what mariadb-dump or mysqldump would leave out of a dump without an error.
 *
 * Each function that returns false or NULL has told the reason on stderr.
 */
#ifndef TXCTL_DUMP_LOSSES_H
#define TXCTL_DUMP_LOSSES_H

#include "txctl/dumper.h"

/* Checks that the URL's account sees all tables, triggers and routines of the database. */
bool dump_sees_all (const dumper_t *dumper);

/* Returns the list of the tables for dump_has_same_tables, which the caller frees.  Call it before the dump.
 */
char *dump_list_tables (const dumper_t *dumper);

/* Checks that no table of the list has been replaced.  The dump would have read the new one at the old
 * snapshot, at which it may have been empty. */
bool dump_has_same_tables (const dumper_t *dumper, const char *before);

#endif
