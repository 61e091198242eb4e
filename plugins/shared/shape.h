/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shape.h - checks a database's answer to a plugin's own query, before anything reads it.
 *
 * A client's SQL can replace a prepared statement, and an account can put a view in the place of a table.  So
 * each query names the shape of its answer.  An answer of another shape counts as a lost connection, which is
 * safe in every state of a branch.
 *
 * A shape is a string.  Its first character gives the number of rows:
 *
 *     1  exactly one      ?  at most one      *  any number
 *
 * One letter follows for each column.  A capital letter also allows NULL:
 *
 *     b  "t" or "f"                  n  a name of at most SHAPE_NAME_MAX bytes
 *     i  an integer of 64 bits       t  any text
 *
 * Further columns are allowed, because new versions of a server add some to SHOW.  They must not be read.
 */
#ifndef SHARED_SHAPE_H
#define SHARED_SHAPE_H

#include <stddef.h>

enum { SHAPE_NAME_MAX = 256 };

/* The error of a statement whose sink has refused a row. */
#define SINK_REFUSED_TEXT "a row, or a result that must travel whole, is larger than the agent's result_size"

#define SHAPE_WRONG_TEXT "the database has given an unexpected answer to a query of txcoord"

size_t shape_columns (const char *shape);

bool shape_allows_counts (const char *shape, size_t n_rows, size_t n_columns);

/* column is below shape_columns.  value is NULL, or has `size` bytes and then a NUL byte. */
bool shape_allows_value (const char *shape, size_t column, const char *value, size_t size);

#endif
