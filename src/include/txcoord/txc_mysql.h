/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_mysql.h - use connections of the C library of MariaDB and MySQL in a
 * transaction.  Link with -ltxcoord-mysql.  See txc_enlist.h for the rules.
 */
#ifndef TXC_MYSQL_ENLIST_H
#define TXC_MYSQL_ENLIST_H

#include <mysql.h>

#include <txcoord/txc_enlist.h>
#include <txcoord/txc_pool.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

/* Makes conn a branch of tx at the resource manager rm.  conn must not be in a transaction.  It still belongs
 * to the caller, who may close it when tx has an outcome or is destroyed.  Returns the same as
 * txc_tx_enlist_cb.  MYSQL_OPT_RECONNECT is off until the commit or the rollback.
 * TXC_ECONFIG: the program uses another client library than the one that txcoord was built with.
 *
 * Read the answers to all statements before the commit or the rollback.  Otherwise the library shuts the
 * connection down, and the transaction is rolled back.  If several statements were sent at once, and only
 * some answers were read, the library may not notice that, and the outcome can be wrong.
 *
 * As in a local transaction, a failed statement does not stop the commit of the others.  To stop it, roll
 * back, or call txc_tx_set_rollback_only. */
int txc_tx_enlist_mysql (txc_tx_t *tx, const char *rm, MYSQL *conn);

/* Opens a connection for a pool, with mysql_init and mysql_real_connect.  Returns the handle also after a
 * failure, so that the pool can report the error.  The pool takes it.  Several threads can call it at once.
 */
typedef MYSQL *txc_mysql_connect_fn (void *arg);

/* Makes a pool of at most `size` connections to the resource manager rm, which connect (arg) opens when they
 * are needed.  Returns the pool, which the caller must free with txc_pool_destroy, or NULL: then
 * txc_last_error says why.  Any thread. */
txc_pool_t *txc_mysql_pool_new (const char *rm, uint32_t size, txc_mysql_connect_fn *connect, void *arg);

/* Returns the transaction's enlisted connection from this pool, or NULL, by the rules of txc_tx_borrow. */
MYSQL *txc_tx_mysql (txc_tx_t *tx, txc_pool_t *pool);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
