/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rows.h - the result of a statement: columns, rows, affected count, tag.
 *
 * The agent builds it from what a plugin's sink is fed; the library reads it.
 * Encoded as `Result` of txcoord.proto, and in a list as `Results`.
 *
 * Threads: one at a time.
 */
#ifndef WIRE_ROWS_H
#define WIRE_ROWS_H

#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"
#include "core/protocol/body.h"

enum {
    COLUMNS_MAX = 4096,
    TAG_MAX = 127 /* bytes of a command tag; a longer one is cut */
};

/* --- building ------------------------------------------------------------ */

typedef struct rows_builder rows_builder_t;

/* limit: bytes that the encoded result may take, at most BODY_MAX (wire/frame.h). */
rows_builder_t *rows_builder_new (size_t limit);
void rows_builder_destroy (rows_builder_t **self_p);

/* Lets the limit count for the results of several builders together.  *total is 0 at first, and must outlive
 * them. */
void rows_builder_share (rows_builder_t *self, size_t *total);

/* Lets the reader of a large result wait for memory. */
typedef struct rows_pacer {
    void *arg;
    /* The results grow to `size` bytes, with a row of row_size bytes.  False: the statement was canceled. */
    bool (*grow) (void *arg, size_t size, size_t row_size);
    int (*expect) (void *arg, int wait_ms); /* as expect_large of txc_rm_sink_t */
} rows_pacer_t;
void rows_builder_pace (rows_builder_t *self, rows_pacer_t pacer);

/* Lets the builder call after_row (arg) when it has added a row.  That function may take the rows away, with
 * rows_answer_finish or rows_builder_drop_rows.  If it returns false, the row fails with TXC_ECANCELED. */
void rows_builder_watch (rows_builder_t *self, bool (*after_row) (void *arg), void *arg);

/* Forgets the rows so far.  The columns stay, and so does rows_builder_count. */
void rows_builder_drop_rows (rows_builder_t *self);

/* These functions have the form of txc_rm_sink_t's members, with the builder as arg; everything is borrowed
 * during the call.  A new call of columns begins a new result in place of the old one.  columns and row
 * return 0, or an error that stays: TXC_ELIMIT (too large), TXC_ENOMEM, TXC_EINVAL (a row of another
 * width). */
int rows_builder_columns (void *self, int n, const char *const *names, const char *const *types);
int rows_builder_row (void *self, int n, const char *const *values, const size_t *sizes);
int rows_builder_expect (void *self, int wait_ms);
void rows_builder_stalled (void *self, size_t size);
void rows_builder_done (void *self, int64_t affected, const char *tag);
void rows_builder_insert_id (void *self, uint64_t id);
void rows_builder_matched (void *self, int64_t rows);

/* Returns the number of rows of a result with columns, and otherwise the matched rows; -1: not known. */
int64_t rows_builder_count (const rows_builder_t *self);

/* Encodes the result; *blob_p becomes the caller's.  The builder is empty again after it.  TXC_OK or the
 * error that a call before met. */
int rows_builder_finish (rows_builder_t *self, blob_t **blob_p);

/* Finishes n builders, and encodes the list of their results.  Returns as rows_builder_finish. */
int rows_list_finish (int n, rows_builder_t *const *builders, blob_t **blob_p);

/* Does the same with a heading, for heading->n builders from builders[heading->first] on.  With
 * PROGRESS_HAS_ROWS, the last of them keeps its columns, and takes further rows. */
int rows_answer_finish (const rows_heading_t *heading, rows_builder_t *const *builders, blob_t **blob_p);

/* --- reading --------------------------------------------------------------- */

/* Returns the result of a statement that has given none: it has no columns, and no known count.  NULL: there
 * is no memory. */
rows_t *rows_new (void);

/* Decodes and checks; *self_p becomes the caller's, and is NULL after an error.  The bytes may go afterwards.
 * TXC_OK; TXC_ECORRUPT; TXC_EVERSION; TXC_ELIMIT; TXC_ENOMEM. */
int rows_read (const void *bytes, size_t size, rows_t **self_p);
void rows_destroy (rows_t **self_p);

/* Decodes a list that must have n results, into rows[0] to rows[n - 1].  All are NULL after an error. Returns
 * as rows_read. */
int rows_list_read (const void *bytes, size_t size, int n, rows_t **rows);

/* Decodes any answer to n statements.  Statement i gets its result in rows[i], or NULL if the answer has none
 * for it.  All are NULL after an error.  With rows NULL, only the heading is read.  Returns as rows_read. */
int rows_answer_read (const void *bytes, size_t size, int n, rows_heading_t *heading, rows_t **rows);

/* Adds the next piece of the same result, which is borrowed.  TXC_OK; TXC_ECORRUPT: it has other columns;
 * TXC_ELIMIT: the result would reach 4 GiB; TXC_ENOMEM. */
int rows_append (rows_t *self, const rows_t *piece);

/* A reader can give the result a number, which is 0 at first. */
void rows_set_number (rows_t *self, uint64_t number);
uint64_t rows_number (const rows_t *self);

int rows_count (const rows_t *self);
int rows_columns (const rows_t *self);
int64_t rows_affected (const rows_t *self);             /* -1: not known */
uint64_t rows_insert_id (const rows_t *self);           /* 0: none */
const char *rows_tag (const rows_t *self);              /* "": none */
const char *rows_name (const rows_t *self, int column); /* "" out of range */
const char *rows_type (const rows_t *self, int column); /* "" out of range */
/* Valid as long as the object, with a NUL behind it; NULL for SQL's NULL and out of range.  size may be
 * NULL. */
const char *rows_value (const rows_t *self, int row, int column, size_t *size);
/* Returns the bytes of all values, as txc_result_values does. */
const char *rows_values (const rows_t *self, const uint32_t **ends);

#endif
