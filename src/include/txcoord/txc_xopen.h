/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_xopen.h - additional functions of txcoord for programs that use tx.h.
 *
 * Between tx_begin and tx_commit, txc_xopen_current returns the transaction for
 * txc_tx_exec.  doc/examples/tx.c is a whole program.
 *
 * A program can also work on its own connections, which tx.cfg(5) describes:
 * see txc_xopen_pg.h and txc_xopen_mysql.h.
 *
 * Threads: every function works for the calling thread.
 */
#ifndef TXC_XOPEN_H
#define TXC_XOPEN_H

#include <tx.h>

#include <txcoord/txcoord.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

/* Returns the thread's transaction, to run statements in it, or NULL outside of a transaction.  It belongs to
 * the library and is valid until the next tx_commit or tx_rollback.  Do not pass it to txc_tx_commit,
 * txc_tx_rollback or txc_tx_destroy. */
txc_tx_t *txc_xopen_current (void);

/* Returns the client of the process, for txc_client_outcome, or NULL before tx_open.  It belongs to the
 * library and is valid until tx_close. */
txc_client_t *txc_xopen_client (void);

/* Returns the reason why the thread's last call of a tx.h function did not return TX_OK, or why the last
 * txc_xopen_pg or similar function returned NULL.  "" if there was no error.  Valid until the next call. */
const char *txc_xopen_reason (void);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
