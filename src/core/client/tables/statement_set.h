/* SPDX-License-Identifier: Apache-2.0 */
/*
 * statement_set.h - a list of encoded statements, its division into messages, and the places of its results.
 *
 * A list is divided into parts, each of which is one message to one agent.  A part ends where the list
 * changes the resource manager, or where the message is full.  So a list takes its locks in the same order as
 * single statements would, whether it runs at once or with the commit.
 *
 * A statement that is too large for a message has several parts.  All but the last have no statement of their
 * own, and so no result.
 *
 * A list can also be grouped.  Each resource manager then has one part with all its statements, and these
 * parts are in the order in which the list first names their resource managers.
 *
 * These functions need no client, so a caller can make a set without holding its lock.  protocols/lists.h
 * runs it.
 */
#ifndef CORE_CLIENT_TABLES_STATEMENT_SET_H
#define CORE_CLIENT_TABLES_STATEMENT_SET_H

#include "base/id.h"
#include "core/protocol/body.h"

typedef enum set_kind {
    SET_LIST,      /* The pieces of each result are fetched, and put together. */
    SET_WHOLE,     /* Each result must arrive in one piece. */
    SET_QUERY,     /* The set ends with the first piece of its result. */
    SET_AT_COMMIT, /* The commit follows at once, so the last parts also prepare their branches. */
    SET_FETCH,     /* The set has no statement, and asks for the next piece of a query. */
    SET_DATA       /* The set has no statement, and gives data to a COPY. */
} set_kind_t;

/* How a set is sent. */
typedef struct set_form {
    const body_codec_t *codec;
    set_kind_t kind;
    bool wants_results;
    bool may_group;   /* the list is grouped, unless it is too large for that */
    bool is_parallel; /* all parts of a grouped list are sent at once */
    bool may_share;   /* SET_AT_COMMIT: the statements may share a batch with those of other callers */
    uint64_t piece; /* SET_QUERY, SET_FETCH: a new number for the piece of rows that the set gets; never 0 */
} set_form_t;

typedef struct encoded_statement {
    blob_t *body; /* NULL once it is in a part */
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

typedef struct statement_set {
    set_form_t form;
    int n;
    encoded_statement_t *all;
    size_t size;      /* of all bodies, in bytes */
    rows_t **results; /* one for each statement, which the caller may take; NULL without wants_results */
    gtrid_t
        batch; /* the transaction of the batch that has run the set, once its commit has completed; or none */

    int n_parts;
    statement_part_t *parts;
    bool is_grouped;  /* part i has all statements of resource manager i */
    uint64_t follows; /* SET_FETCH: the number of the query's previous piece */

    int n_rms;
    char rms[BRANCHES_MAX][RM_NAME_MAX + 1]; /* in the order of their first statements */
    bool has_ended[BRANCHES_MAX]; /* a statement for this resource manager is marked as the last one */
} statement_set_t;

/* Returns an empty set with room for `room` statements, or NULL if there is no memory. */
statement_set_t *statement_set_new (set_form_t form, int room);

/* Frees a set with the results that it still has.  *self_p can be NULL. */
void statement_set_destroy (statement_set_t **self_p);

/* Appends a statement, and takes its body also on failure.  rm must be a valid name.  TXC_OK, TXC_EINVAL or
 * TXC_ELIMIT. */
int statement_set_add (statement_set_t *self, const char *rm, blob_t *body, bool is_last, errinfo_t *error);

/* Divides the statements into parts, after the last one was added.  False: there is no memory. */
bool statement_set_divide (statement_set_t *self);

/* Returns a divided set of the kind SET_FETCH or SET_DATA, with a copy of the piece.  rm must be a valid
 * name, or "" for a fetch.  NULL: there is no memory. */
statement_set_t *statement_set_new_piece (set_form_t form, const char *rm, piece_t piece);

/* Returns one set with the statements of n divided sets, in this order.  Several sets must be grouped, and
 * have the same resource managers in the same order.  NULL: there is no memory. */
statement_set_t *statement_set_merge (int n, statement_set_t *const *sets);

/* Returns the index in the list of a part's statement with this number, which counts from 1, or -1. */
int statement_set_index (const statement_set_t *self, const statement_part_t *part, uint32_t number);

#endif
