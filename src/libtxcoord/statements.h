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

/* A copy of a list of statements, grouped by resource manager. */
typedef struct statement_set {
    int n;
    uint8_t *rm_of; /* for each statement, the index of its resource manager */
    size_t size;    /* of all bodies, in bytes */
    bool may_share; /* each statement may be in a batch */
    int failed;     /* the index of the statement that was refused or has failed; -1: none */
    int n_rms;
    const char *rms[BRANCHES_MAX]; /* sorted; they point into `names` */
    int counts[BRANCHES_MAX];      /* of the statements of each resource manager */
    blob_t *bodies[BRANCHES_MAX];  /* these statements, as the body of an EXEC */
    char names[BRANCHES_MAX][RM_NAME_MAX + 1];
} statement_set_t;

/* Checks and encodes one statement.  *body becomes the caller's. */
int statement_encode (const txc_statement_t *statement, blob_t **body, errinfo_t *error);

/* Reads the program's array, whose elements have item_size bytes.  statement_set_fini must follow, also after
 * an error. */
int statement_set_init (statement_set_t *self, int n, const txc_statement_t *statements, size_t item_size,
                        errinfo_t *error);
void statement_set_fini (statement_set_t *self);

/* result.c: makes handles for the n results in the body of a reply.  All are NULL after an error. */
int results_new (const blob_t *body, int n, txc_result_t **results);

#endif
