/* SPDX-License-Identifier: Apache-2.0 */
/*
 * statements.h - checks and encodes the program's statements, and makes their results.
 */
#ifndef LIBTXCOORD_STATEMENTS_H
#define LIBTXCOORD_STATEMENTS_H

#include <stdbool.h>

#include <txcoord/txcoord.h>

#include "base/blob.h"
#include "base/error.h"

typedef struct encoded_statement {
    blob_t *body;
    uint8_t rm;   /* an index in statement_set_t.rms */
    bool is_last; /* TXC_LAST_STATEMENT */
} encoded_statement_t;

/* A copy of a list of statements. */
typedef struct statement_set {
    int n;
    encoded_statement_t *all;
    size_t size; /* of all bodies, in bytes */
    int failed;  /* the index of the statement that was refused or has failed; -1: none */
    int n_rms;
    const char *rms[BRANCHES_MAX]; /* sorted; they point into `names` */
    char names[BRANCHES_MAX][RM_NAME_MAX + 1];
} statement_set_t;

/* Statements of one resource manager that travel together. */
typedef struct statement_group {
    blob_t *body; /* of their EXEC; NULL: n is 0, or there is no memory */
    int n;
    bool has_last;
} statement_group_t;

/* Reads the program's array, whose elements have item_size bytes.  statement_set_fini must follow, also after
 * an error. */
int statement_set_init (statement_set_t *self, int n, const txc_statement_t *statements, size_t item_size,
                        errinfo_t *error);
void statement_set_fini (statement_set_t *self);

/* Joins the statements first to end - 1 that have this resource manager.  The caller owns the body. */
statement_group_t statement_set_group (const statement_set_t *self, int rm, int first, int end);

/* result.c: makes handles for the n results in the body of a reply.  All are NULL after an error. */
int results_new (const blob_t *body, int n, txc_result_t **results);

#endif
