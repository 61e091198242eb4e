/* SPDX-License-Identifier: Apache-2.0 */
/*
 * table_list.h - reads the tables that an administrator names for a grant.
 *
 * A list has TABLE or SCHEMA.TABLE, with commas or blanks between them.  Each name is spelt as in the
 * catalog, without quotes.  As in a URL, %HH stands for any byte, such as %2C for a comma.
 */
#ifndef SHARED_TABLE_LIST_H
#define SHARED_TABLE_LIST_H

#include <txcoord/txc_rm.h>

enum { TABLE_NAME_SIZE = 256 };

typedef struct table_name {
    char schema[TABLE_NAME_SIZE]; /* "": the list names none */
    char table[TABLE_NAME_SIZE];
} table_name_t;

/* Reads the next name, and advances *list, which may be NULL.  False: the list has ended, or *error is set,
 * also by an earlier failure.  Any thread. */
bool table_list_next (const char **list, table_name_t *name, txc_rm_error_t *error);

/* Sets the error for a name that is no table of the application. */
void table_list_refuse (const table_name_t *name, txc_rm_error_t *error);

#endif
