/* SPDX-License-Identifier: Apache-2.0 */
/*
 * zpl.h - a ZPL file as a list of lines with paths.
 *
 * The reader is stricter than czmq's zconfig, which silently cuts a long line, ends a password at a '#', and
 * tells no line numbers.
 *
 * In a value, ${NAME} stands for a variable of the environment, ${CONFIG_DIR}
 * for the directory of the file, and $${ for "${".  Variables are replaced
 * after the file is parsed, so their text cannot add a key or end a value.
 */
#ifndef CONFIG_ZPL_H
#define CONFIG_ZPL_H

#include <stddef.h>

#include "base/error.h"

enum { ZPL_LINE_MAX = 1000, ZPL_INDENT = 4 }; /* in bytes */

typedef struct zpl_item {
    char *path;  /* "log/directory" */
    char *value; /* "" for a section */
    unsigned line;
    unsigned children;
    char *written; /* the value as the file has it, for errors: a variable may hold a secret */
} zpl_item_t;

typedef enum zpl_order { ZPL_BY_PATH, ZPL_BY_SECTION, ZPL_ORDERS } zpl_order_t;

typedef struct zpl {
    zpl_item_t *items; /* in the order of the file */
    size_t n_items;
    const zpl_item_t **sorted[ZPL_ORDERS];
} zpl_t;

/* Reads a file.  TXC_OK, TXC_EIO, TXC_ECONFIG; error names file and line.  After an error self is empty. */
int zpl_read (zpl_t *self, const char *file, errinfo_t *error);

/* Appends a copy of an item. */
void zpl_append (zpl_t *self, const zpl_item_t *item);

/* Prepares zpl_find.  Call it once, after the last zpl_append.  zpl_read calls it itself. */
void zpl_sort (zpl_t *self);

/* Returns the index-th item that has this path, or that is directly in this section; NULL if there is none.
 */
const zpl_item_t *zpl_find (const zpl_t *self, zpl_order_t order, const char *key, size_t index);

void zpl_fini (zpl_t *self);

/* Sets error to "FILE:LINE: " and the text; a long file name is cut at its beginning.  line 0: none.  Returns
 * code. */
int zpl_error (errinfo_t *error, int code, const char *file, unsigned line, const char *format, ...)
    __attribute__ ((format (printf, 5, 6)));

#endif
