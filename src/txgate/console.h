/* SPDX-License-Identifier: Apache-2.0 */
/*
 * console.h - the console: static pages, and the state of the cluster that they
 * show.
 */
#ifndef TXGATE_CONSOLE_H
#define TXGATE_CONSOLE_H

#include "admin/admin.h"

/* A file of the console, or the description of the API, which is part of the program; valid for ever. */
typedef struct console_file {
    const char *path, *type;
    const char *begin, *end;
} console_file_t;

/* Returns the file with this path, or NULL. */
const console_file_t *console_file (const char *path);

/* Returns the state that all pages show, in JSON; the caller frees it.  "error" says why no
 * leader could be asked, and "key_problem" why the key of txgate is the cause. */
char *console_state (const char *endpoints, const admin_viewer_t *viewer);

/* Does the same for a user who may read no database.  All such users can share the answer. */
char *console_state_without_values (const char *endpoints);

/* Returns the report of txctl doctor in JSON, without values, or {"error": TEXT}.  The caller frees the text.
 */
char *console_doctor (const char *endpoints);

/* Returns a lookup_t in JSON, or {"error": TEXT}.  The caller frees the text.  Without a viewer, it has no
 * values. */
char *console_transaction (const char *endpoints, const admin_viewer_t *viewer, const char *gtrid);

#endif
