/* SPDX-License-Identifier: Apache-2.0 */
/*
 * unfinished.h - statements that have returned to the program, but are not over.
 *
 * A transaction has at most one at each resource manager, in one of these states:
 *
 *   has rows     A query has further rows for txc_tx_fetch.  Another statement or the commit drops them.
 *   all fetched  It has none, which the next txc_tx_fetch will say.  Another statement ends this state, too,
 * so that a program which mixes the two fails with few rows as it would with many. takes data   A COPY waits
 * for txc_tx_copy_data and txc_tx_copy_end. failed       A statement has failed after a savepoint.  A
 * rollback to that savepoint ends this state.
 *
 * The core knows none of this.  For it, each request of such a statement has succeeded.
 */
#ifndef LIBTXCOORD_UNFINISHED_H
#define LIBTXCOORD_UNFINISHED_H

#include "base/buffer.h"
#include "base/error.h"

typedef enum unfinished_state {
    UNFINISHED_HAS_ROWS,
    UNFINISHED_ALL_FETCHED,
    UNFINISHED_TAKES_DATA,
    UNFINISHED_FAILED
} unfinished_state_t;

/* A transaction has a list of these, with the oldest first. */
typedef struct unfinished {
    struct unfinished *next;
    char rm[RM_NAME_MAX + 1];
    unfinished_state_t state;
    uint64_t query;  /* of a query: the number that its latest piece has, see result_query */
    buffer_t data;   /* takes data: the bytes that are not sent yet */
    errinfo_t error; /* failed */
} unfinished_t;

/* Returns the statement at this resource manager, or NULL.  rm can be NULL. */
unfinished_t *unfinished_find (unfinished_t *list, const char *rm);

/* Returns the query whose latest piece has this number, or NULL. */
const unfinished_t *unfinished_find_query (const unfinished_t *list, uint64_t query);

/* Gives the statement at this resource manager a state, and adds it if necessary.  NULL: there is no memory.
 */
unfinished_t *unfinished_set (unfinished_t **list_p, const char *rm, unfinished_state_t state);

/* Removes the statement at this resource manager, if there is one. */
void unfinished_remove (unfinished_t **list_p, const char *rm);

/* Returns the oldest statement in this state, or NULL. */
const unfinished_t *unfinished_first (const unfinished_t *list, unfinished_state_t state);

void unfinished_destroy (unfinished_t **list_p);

#endif
