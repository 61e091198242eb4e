/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_xa.h - use resource managers with an XA switch in a transaction.  Link
 * with -ltxcoord-xa.
 *
 * The switch is a `struct xa_switch_t` of the XA specification (X/Open C193).
 * It is linked into the program, or loaded from its vendor's shared object.
 * The agent of the resource manager loads the same one (plugin = xa), and ends
 * branches that the application has left behind.
 *
 * XA binds work to the calling thread.  So the thread that has enlisted the
 * resource manager must do the work, with the resource manager's own interface,
 * and must call txc_tx_commit or txc_tx_rollback.  The application calls
 * xa_open and xa_close itself, in every thread that works with the resource
 * manager.
 *
 * This library also has ax_reg and ax_unreg, for resource managers that
 * register themselves (TMREGISTER).  If such a resource manager does not call
 * ax_reg before the transaction ends, it has not taken part.
 *
 * If the switch returns a heuristic end or XA_RETRY, the agent continues.  It
 * reports the heuristic end, and calls xa_forget after the end is recorded.
 */
#ifndef TXC_XA_H
#define TXC_XA_H

#include <xa.h>

#include <txcoord/txc_enlist.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

/* Loads a shared object, and finds the switch with this name in it.  The object is never unloaded.  Returns
 * the switch, or NULL: then error, of size bytes, receives the reason (size can be 0).  Any thread. */
const struct xa_switch_t *txc_xa_load (const char *file, const char *symbol, char *error, size_t size);

/* Makes this thread's work with the resource manager rmid a branch of tx at rm: it calls xa_start, or answers
 * the next ax_reg.  The thread must have opened rmid (xa_open).  The switch must stay valid until the branch
 * has ended.  Returns the same as txc_tx_enlist_cb.  TXC_EINVAL also: the switch is not complete, or not
 * version 0.  TXC_EPROTO also: the thread is in a local transaction there (XAER_OUTSIDE).  TXC_ERMFAIL: the
 * resource manager is not available (XAER_RMFAIL).  TXC_EBRANCH: the switch refused to begin a branch for
 * another reason. */
int txc_tx_enlist_xa (txc_tx_t *tx, const char *rm, const struct xa_switch_t *xa, int rmid);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
