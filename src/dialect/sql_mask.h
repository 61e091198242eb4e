/* SPDX-License-Identifier: Apache-2.0 */
/* sql_mask.h - shows a statement without its values. */
#ifndef DIALECT_SQL_MASK_H
#define DIALECT_SQL_MASK_H

#include <stddef.h>

/* Copies a statement into `out`, with "?" for each constant, and without its comments.  The statement may
 * have been cut.  The session's modes are not known, so the copy ends with "..." at the first place that a
 * server can read in two ways.  `size` is at least 1.  Any thread may call it. */
void sql_mask (const char *sql, bool is_mysql, char *out, size_t size);

#endif
