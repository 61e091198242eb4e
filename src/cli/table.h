/* SPDX-License-Identifier: Apache-2.0 */
/*
 * table.h - text tables of the tools.
 *
 * Aligned by the width that a terminal gives the text, which the process's
 * locale decides.  If a table is too wide for the terminal, its texts are wrapped between words; if that is
 * not enough, each value gets a line of its own.  A table in a pipe or a file has one line for each row.
 */
#ifndef CLI_TABLE_H
#define CLI_TABLE_H

#include <stdio.h>

typedef enum tool_format {
    TOOL_ALIGNED, /* with a header, for people */
    TOOL_CSV,     /* RFC 4180 with a header; NULL is an empty field, an empty text "" */
    TOOL_JSON,    /* an array on one line, with an object for each row; the cells must be UTF-8 */
    TOOL_TUPLES   /* values only, separated by tabs; \t \n \r \\ escaped, NULL is \N */
} tool_format_t;

typedef struct tool_table tool_table_t;

tool_table_t *tool_table_new (int n_columns);
void tool_table_destroy (tool_table_t **self_p);

/* Adds a cell, row by row from the left; the first row is the header.  Copies the text; NULL is SQL's
 * NULL. */
void tool_table_add (tool_table_t *self, const char *text);
void tool_table_addf (tool_table_t *self, const char *format, ...) __attribute__ ((format (printf, 2, 3)));

/* Makes JSON print the values of this column as true ("t" or "1") and false, not as strings. */
void tool_table_set_boolean (tool_table_t *self, int column);

/* Prints the table.  `null` is the text that TOOL_ALIGNED shows for SQL's NULL. */
void tool_table_print (const tool_table_t *self, tool_format_t format, const char *null, FILE *out);

#endif
