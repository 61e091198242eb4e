/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_xopen_pg.h - connections of libpq for programs that use tx.h. Link with
 * -ltxcoord-tx-pg.  See txc_xopen_driver.h for the rules.
 */
#ifndef TXC_TX_PG_H
#define TXC_TX_PG_H

#include <libpq-fe.h>

#include <txcoord/txc_xopen_driver.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

/* Returns the thread's connection to the resource manager rm, of kind pgsql in tx.cfg, enlisted in the
 * thread's transaction, if there is one.  It belongs to the library, and stays the same until tx_close closes
 * it.  The program must not call PQfinish, or run COMMIT, ROLLBACK and the like on it.  NULL:
 * txc_xopen_reason says why. */
PGconn *txc_xopen_pg (const char *rm);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
