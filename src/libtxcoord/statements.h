/* SPDX-License-Identifier: Apache-2.0 */
/*
 * statements.h - checks and encodes the program's statements, and makes their results.
 *
 * A list of statements is divided into parts, each of which is one message to one agent.  A part ends where
 * the list changes the resource manager, or where the message is full.  So a list takes its locks in the same
 * order as single statements would, whether it runs at once or with the commit.
 *
 * A statement that is too large for a message has several parts.  All but the last have no statement of their
 * own, and so no result.
 *
 * A list can also be grouped.  Each resource manager then has one part with all its statements, and these
 * parts are in the order in which the list first names their resource managers.
 */
#ifndef LIBTXCOORD_STATEMENTS_H
#define LIBTXCOORD_STATEMENTS_H

#include <stdbool.h>

#include <txcoord/txcoord.h>

#include "base/blob.h"
#include "base/error.h"
#include "wire/rows.h"
#include "wire/statement.h"

typedef struct encoded_statement {
    blob_t *body;
    uint8_t rm;   /* an index in statement_set_t.rms */
    bool is_last; /* TXC_LAST_STATEMENT */
} encoded_statement_t;

/* The statements of one resource manager among the statements `first` to `end` - 1. */
typedef struct statement_part {
    int rm; /* an index in statement_set_t.rms */
    int first, end;
    int n;
    bool has_last_flag; /* the program has given its last statement TXC_LAST_STATEMENT */
    bool is_last_of_rm; /* no later part has this resource manager */
    blob_t *body;       /* of its EXEC */
} statement_part_t;

/* A copy of a list of statements. */
typedef struct statement_set {
    int n;
    encoded_statement_t *all;
    size_t size; /* of all bodies, in bytes */
    int failed;  /* the index of the statement that was refused or has failed; -1: none */

    int n_rms;
    const char *rms[BRANCHES_MAX]; /* in the order of their first statements; they point into `names` */
    char names[BRANCHES_MAX][RM_NAME_MAX + 1];

    int n_parts;
    statement_part_t *parts;
    bool is_grouped; /* part i has all statements of resource manager i */
    statement_options_t options;
} statement_set_t;

/* How a list is sent. */
typedef struct statement_form {
    bool may_group; /* the list is grouped, unless it is too large for that */
    statement_options_t options;
} statement_form_t;

/* Reads the program's array, whose elements have item_size bytes.  statement_set_fini must follow, also after
 * an error. */
int statement_set_init (statement_set_t *self, int n, const txc_statement_t *statements, size_t item_size,
                        statement_form_t form, errinfo_t *error);

/* Makes a set that continues one unfinished statement, with a copy of the piece.  rm must be a valid name. */
int statement_set_init_piece (statement_set_t *self, const char *rm, piece_t piece, errinfo_t *error);

void statement_set_fini (statement_set_t *self);

/* Returns the index in the list of a part's statement with this number, which counts from 1, or -1. */
int statement_set_index (const statement_set_t *self, const statement_part_t *part, uint32_t number);

/* Moves the results of a part's statements to their places in an array for the whole list. */
void statement_set_place (const statement_set_t *self, const statement_part_t *part,
                          txc_result_t *const *of_part, txc_result_t **of_list);

/* result.c: makes handles for the n results in the body of a reply.  All are NULL after an error. */
int results_new (const blob_t *body, int n, txc_result_t **results);

/* Does the same for a reply that can be a piece or a failure.  A statement without a result in it gets NULL.
 * With results NULL, only the heading is read. */
int results_read (const blob_t *body, int n, rows_heading_t *heading, txc_result_t **results);

/* Notes that this result is a piece of a query.  Returns a number that no other result of the process has. */
uint64_t result_mark_as_piece (txc_result_t *self);

/* Returns that number, or 0 for any other result. */
uint64_t result_query (const txc_result_t *self);

/* Adds the next piece of a result, and frees that.  Returns as rows_append. */
int result_append (txc_result_t *self, txc_result_t **piece_p);

#endif
