/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_xopen_mysql.h - connections of the C library of MariaDB and MySQL for
 * programs that use tx.h. Link with -ltxcoord-tx-mysql.  See txc_xopen_driver.h
 * for the rules.
 */
#ifndef TXC_TX_MYSQL_H
#define TXC_TX_MYSQL_H

#include <mysql.h>

#include <txcoord/txc_xopen_driver.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

/* Returns the thread's connection to the resource manager rm, of kind mysql in tx.cfg, enlisted in the
 * thread's transaction, if there is one.  It belongs to the library, and stays the same until tx_close closes
 * it.  The program must not call mysql_close, or run COMMIT, ROLLBACK, XA and the like on it.  NULL:
 * txc_xopen_reason says why.
 *
 * The server would also prepare a branch in which a statement has failed.  The library can see only whether
 * the last statement on the connection has failed.  A program that continues after an error must roll back,
 * or call txc_tx_enlist_failed (txc_xopen_current (), rm). */
MYSQL *txc_xopen_mysql (const char *rm);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
