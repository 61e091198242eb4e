/* SPDX-License-Identifier: Apache-2.0 */
/*
 * body.h - the bodies of EXEC and EXEC_REPLY, as far as the client's core knows them.
 *
 * The core decides which bodies are sent, and where their results belong.  It does not know their encoding:
 * wire/statement.h and wire/rows.h have that, and the caller passes their functions to the core.
 */
#ifndef CORE_PROTOCOL_BODY_H
#define CORE_PROTOCOL_BODY_H

#include "base/blob.h"
#include "base/error.h"

enum {
    STATEMENT_LIST_MAX = 1000,       /* statements of one EXEC */
    STATEMENT_LIST_BYTES = 256 << 10 /* The client begins another EXEC before a list gets larger. */
};

/* The answers that the sender of a list understands, besides a whole result and an error. */
typedef struct statement_options {
    bool takes_pieces;  /* PROGRESS_HAS_ROWS and PROGRESS_TAKES_DATA */
    bool takes_failure; /* PROGRESS_FAILED */
} statement_options_t;

/* txcoord.proto explains these. */
typedef enum piece_kind {
    PIECE_NONE,
    PIECE_STATEMENTS,
    PIECE_FETCH,
    PIECE_DATA,
    PIECE_LAST_DATA
} piece_kind_t;

typedef struct piece {
    piece_kind_t kind;
    const void *data;
    size_t size;
    uint64_t total;
} piece_t;

/* How far the statements of an EXEC have come.  txcoord.proto explains the values. */
typedef enum rows_progress {
    PROGRESS_DONE,
    PROGRESS_HAS_ROWS,
    PROGRESS_TAKES_DATA,
    PROGRESS_FAILED
} rows_progress_t;

/* The part of an answer that is not a result. */
typedef struct rows_heading {
    rows_progress_t progress;
    int first;       /* the index of the statement to which the first result belongs */
    int n;           /* results */
    errinfo_t error; /* with PROGRESS_FAILED; it names no resource manager */
} rows_heading_t;

/* The decoded result of one statement.  Programs know it as txc_result_t. */
typedef struct txc_result rows_t;

/* Each member is the function of the same name in wire/statement.h or wire/rows.h.  All of them are pure. */
typedef struct body_codec {
    blob_t *(*statement_list_join) (int n, blob_t *const *lists);
    blob_t *(*statement_options_pack) (statement_options_t options);
    blob_t *(*piece_pack) (piece_t piece);
    int (*rows_answer_read) (const void *bytes, size_t size, int n, rows_heading_t *heading, rows_t **rows);
    rows_t *(*rows_new) (void);
    int (*rows_append) (rows_t *self, const rows_t *piece);
    void (*rows_destroy) (rows_t **self_p);
} body_codec_t;

#endif
