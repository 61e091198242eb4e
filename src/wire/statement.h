/* SPDX-License-Identifier: Apache-2.0 */
/*
 * statement.h - statements on their way to a resource manager.
 *
 * The body of an EXEC message: a list of SQL texts with their parameters,
 * encoded as `Statements` of txcoord.proto.  wire/rows.h has the results.
 */
#ifndef WIRE_STATEMENT_H
#define WIRE_STATEMENT_H

#include <stddef.h>
#include <stdint.h>

#include "base/blob.h"
#include "base/bounds.h"
#include "base/txc_types.h"
#include "core/protocol/body.h"

enum {
    PARAMS_MAX = 65535,
    ANY_ROWS = -1 /* a statement expects no particular number of rows */
};

/* A statement of more than STATEMENT_MAX bytes travels in pieces.  No database takes more than this. */
enum { LARGE_STATEMENT_MAX = 1 << 30 };

/* A value as text, with a NUL behind its size bytes when it was unpacked; data NULL is SQL's NULL. */
typedef struct value {
    const char *data;
    size_t size;
    txc_type_t type; /* of a parameter */
} value_t;

/* Encodes a list of one statement; *blob_p becomes the caller's.  sql need not end with NUL.  rows: the
 * expected number, or ANY_ROWS.  TXC_OK; TXC_EINVAL: no SQL, or a NUL within it; TXC_ELIMIT: more than
 * LARGE_STATEMENT_MAX bytes or PARAMS_MAX parameters; TXC_ENOMEM. */
int statement_pack (const char *sql, size_t size, uint32_t n_params, const value_t *params, int64_t rows,
                    blob_t **blob_p);

/* Makes one encoded list of n encoded lists, which are borrowed.  The caller keeps the sum within
 * STATEMENT_LIST_MAX statements.  NULL: no memory. */
blob_t *statement_list_join (int n, blob_t *const *lists);

/* Encodes a list that has only options.  They apply to the lists with which it is joined.  NULL: no memory.
 */
blob_t *statement_options_pack (statement_options_t options);

/* Encodes the body of an EXEC that has a piece in the place of statements.  NULL: no memory. */
blob_t *piece_pack (piece_t piece);

typedef struct statement {
    const char *sql; /* ends with NUL, holds none */
    size_t size;     /* without that NUL */
    uint32_t n_params;
    const value_t *params;
    int64_t rows; /* the expected number, or ANY_ROWS */
} statement_t;

/* A decoded list.  statement_list_destroy also frees the SQL and the parameters. */
typedef struct statement_list {
    int n; /* 0 with a piece, and otherwise at least 1 */
    const statement_t *statements;
    statement_options_t options;
    piece_t piece;
} statement_list_t;

/* Decodes and checks; *self_p becomes the caller's, and is NULL after an error.  TXC_OK; TXC_ECORRUPT;
 * TXC_ELIMIT; TXC_ENOMEM. */
int statement_list_unpack (const void *bytes, size_t size, statement_list_t **self_p);
void statement_list_destroy (statement_list_t **self_p);

/* The functions of this file and of rows.h that the client's core needs. */
extern const body_codec_t statement_codec;

#endif
