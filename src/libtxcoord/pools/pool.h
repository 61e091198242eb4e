/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pool.h - lends the connections of a txc_pool_t to transactions.
 */
#ifndef LIBTXCOORD_POOLS_POOL_H
#define LIBTXCOORD_POOLS_POOL_H

#include <txcoord/txc_pool.h>

#include "base/id.h"

/* A connection, which is idle in its pool, or in the list of one transaction. */
typedef struct loan {
    struct loan *next;
    txc_pool_t *pool;
    char rm[RM_NAME_MAX + 1];
    const txc_pool_driver_t *driver;
    txc_pooled_t pooled; /* its socket is a duplicate, because the driver can close its own at any time */
    unsigned generation; /* of the process that has opened it */
    bool must_close;
    bool is_in_turn; /* the running call of a batch has asked for it */
} loan_t;

/* True if the pool was made with this driver. */
bool pool_has_driver (const txc_pool_t *self, const txc_pool_driver_t *driver);

/* Takes a connection, and enlists it.  NULL: tx has the error, and can only be rolled back. */
loan_t *pool_lend (txc_pool_t *self, txc_tx_t *tx);

/* Returns the connection of this pool in a list, or NULL. */
loan_t *loans_find (loan_t *list, const txc_pool_t *pool);

/* Marks the connections that their transaction has left unusable. */
void loans_review (loan_t *list, const txc_tx_t *tx);

/* Gives all connections back to their pools, and empties the list. */
void loans_return (loan_t **list);

/* Makes all further statements of the connection fail.  Any thread can call this while another one uses it.
 */
void loan_cut (loan_t *self);

/* Stops the statement that a connection was running when it was cut.  This can wait for the server. */
void loan_interrupt (const loan_t *self);

#endif
