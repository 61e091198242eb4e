/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_pool.h - pools of the program's own connections.
 *
 * A function asks its transaction for the connection to a resource manager, and the transaction takes it from
 * a pool, enlists it, and gives it back at the end.  With txc_run and the option batch, several functions can
 * then share one transaction.
 *
 * For libpq use txc_pg_pool_new and txc_tx_pg, and for the C library of MariaDB and MySQL txc_mysql_pool_new
 * and txc_tx_mysql.  The rest of this file, except for txc_pool_destroy, is for other drivers.
 *
 * Threads: any number of threads can use a pool at the same time.  After fork, the child opens its own
 * connections.
 */
#ifndef TXC_POOL_H
#define TXC_POOL_H

#include <txcoord/txcoord.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

typedef struct txc_pool txc_pool_t;

/* Closes the pool's connections, frees it, and sets *self_p to NULL.  First destroy the transactions that
 * have used it. */
void txc_pool_destroy (txc_pool_t **self_p);

/* A connection of a pool. */
typedef struct txc_pooled {
    void *connection; /* the driver's handle, which the program gets */
    void *data;       /* for the functions of txc_pool_driver_t */
    int socket;
} txc_pooled_t;

typedef struct txc_pool_driver {
    /* Connects, and fills in *pooled.  Returns 1, or 0 with a text of at most `size` bytes in why.  Several
     * threads can call it at once. */
    int (*open) (void *arg, txc_pooled_t *pooled, char *why, size_t size);
    void (*close) (txc_pooled_t *pooled);
    /* Calls txc_tx_enlist_cb with a driver that has `send`, and returns its result. */
    int (*enlist) (txc_tx_t *tx, const char *rm, void *connection);
    /* Returns 1 if the connection is surely in a sound transaction, and has no result that was not read. */
    int (*is_ready) (void *connection);
    /* Stops the statement that the server may be running for a connection whose socket was shut down. Another
     * thread may be using the connection meanwhile. */
    void (*interrupt) (void *arg, const txc_pooled_t *pooled);
    /* Called when the pool no longer needs arg. */
    void (*release) (void *arg);
} txc_pool_driver_t;

/* Makes a pool of at most `size` connections to the resource manager rm, and opens none yet.  rm is copied.
 * driver must stay valid as long as the pool.  Returns the pool, which the caller must destroy, or NULL: then
 * txc_last_error says why, and `release` was called. */
txc_pool_t *txc_pool_new (const char *rm, uint32_t size, const txc_pool_driver_t *driver, void *arg);

/* Returns the transaction's connection from this pool.  The first call takes and enlists it, and waits for a
 * free one until the transaction's time-out.  The connection belongs to the pool, and is valid until the
 * transaction ends, or until the function of txc_run returns.  NULL: txc_tx_error says why, and the
 * transaction can only be rolled back.  driver: the one that the pool must have.  Not with the option
 * nonblocking. */
void *txc_tx_borrow (txc_tx_t *tx, txc_pool_t *pool, const txc_pool_driver_t *driver);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
