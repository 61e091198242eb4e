/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_pg.h - use connections of libpq in a transaction.  Link with
 * -ltxcoord-pg.  See txc_enlist.h for the rules.
 */
#ifndef TXC_PG_ENLIST_H
#define TXC_PG_ENLIST_H

#include <libpq-fe.h>

#include <txcoord/txc_enlist.h>
#include <txcoord/txc_pool.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

/* Makes conn a branch of tx at the resource manager rm.  conn must be neither in a transaction
 * nor in pipeline mode.  It still belongs to the caller, who may close it when tx has an outcome or is
 * destroyed.  Returns the same as txc_tx_enlist_cb. */
int txc_tx_enlist_pg (txc_tx_t *tx, const char *rm, PGconn *conn);

/* A program with its own PQsetNoticeReceiver must pass each notice to this function, because the library
 * leaves that receiver in place.  Otherwise the library does not see when PostgreSQL stops waiting for a
 * synchronous standby.  A PQsetNoticeProcessor needs nothing.  Any thread. */
void txc_pg_notice (const PGresult *notice);

/* Opens a connection for a pool, as PQconnectdb does.  The pool takes it, also after a failure.  Several
 * threads can call it at once. */
typedef PGconn *txc_pg_connect_fn (void *arg);

/* Makes a pool of at most `size` connections to the resource manager rm, which connect (arg) opens when they
 * are needed.  Returns the pool, which the caller must free with txc_pool_destroy, or NULL: then
 * txc_last_error says why.  Any thread. */
txc_pool_t *txc_pg_pool_new (const char *rm, uint32_t size, txc_pg_connect_fn *connect, void *arg);

/* Returns the transaction's enlisted connection from this pool, or NULL, by the rules of txc_tx_borrow. */
PGconn *txc_tx_pg (txc_tx_t *tx, txc_pool_t *pool);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
