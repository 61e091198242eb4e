/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_control.h - savepoints, and the state of a transaction.  The rules of txcoord.h apply.
 */
#ifndef TXC_CONTROL_H
#define TXC_CONTROL_H

#include <txcoord/txcoord.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

/* Sets a savepoint at one resource manager.  name: 1 to 63 characters of A-Z a-z 0-9 _, not beginning with a
 * digit.  Returns TXC_OK or an error, as txc_tx_exec. */
int txc_tx_savepoint (txc_tx_t *tx, const char *rm, const char *name);
/* Undoes everything since the savepoint at this resource manager.  Returns TXC_OK or an error, as
 * txc_tx_exec. */
int txc_tx_rollback_to_savepoint (txc_tx_t *tx, const char *rm, const char *name);
/* Removes a savepoint.  Returns TXC_OK or an error, as txc_tx_exec. */
int txc_tx_release_savepoint (txc_tx_t *tx, const char *rm, const char *name);

/* Returns the random pause before another try of a transaction, in ms, as txc_run chooses it; or -1 if too
 * little time would be left for that try.  tries: how many have failed, from 1.  left_ms: the time that is
 * left for all further tries.  Any thread. */
int txc_retry_pause_ms (uint32_t tries, uint32_t left_ms);

/* Returns 1 if the transaction can only be rolled back: a statement has failed that no savepoint can undo, a
 * call has found that the time-out had passed, or txc_tx_set_rollback_only was called.  Otherwise 0, also in
 * a forked child. */
int txc_tx_is_rollback_only (const txc_tx_t *tx);

/* Tells operators why the program is about to roll back, if the library cannot see that error.  The console
 * shows code, native, sqlstate, rm and text; the strings are copied, and may be NULL.  Name rm only if it is
 * certain, because the readers of that database see the text.  The call is ignored if the transaction already
 * has an error.  It never changes the outcome, or the errors that the program gets. */
void txc_tx_explain (txc_tx_t *tx, const txc_error_info_t *error);

/* Returns 1 if a call has returned the final outcome.  Use it after TXC_UNKNOWN.  0: txc_tx_commit can be
 * called again.  1: another call would not tell more, for example because the connection was lost while the
 * only branch was being committed. */
int txc_tx_has_ended (const txc_tx_t *tx);

/* Returns the transaction's option `isolation`.  The part of a called service is serializable also if only
 * its caller has asked for that. */
txc_isolation_t txc_tx_isolation (const txc_tx_t *tx);

/* Changes the option commit_return.  Call it before the commit.  Returns TXC_OK or an error. */
int txc_tx_set_commit_return (txc_tx_t *tx, txc_commit_return_t commit_return);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
