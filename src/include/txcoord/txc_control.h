/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_control.h - savepoints, reserved connections, and the state of a transaction.  The rules of txcoord.h
 * apply.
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

/* The flags of txc_tx_reserve. */
#define TXC_REUSE    1u /* use the client's reserved connections, and ordinary ones elsewhere */
#define TXC_RESERVE  2u /* use them, and reserve a connection wherever the client has none yet */
#define TXC_QUESTION 4u /* the transaction only asks about the server: no metric counts its rollback */

/* Lets the transaction's statements run on connections that the agents of PostgreSQL, MariaDB and MySQL keep
 * for this client.  Settings, variables and temporary tables then last from one transaction to the next, as
 * in the database's own client.  Only one transaction at a time can use such a connection.  If it is lost,
 * the next statement fails with TXC_ELOST, and a later transaction reserves a new one.  Call this before the
 * first statement.  Returns TXC_OK, TXC_EINVAL or TXC_EPROTO. */
int txc_tx_reserve (txc_tx_t *tx, unsigned flags);

/* Returns 1 if the client has a reserved connection at this resource manager, and knows of no loss. Otherwise
 * 0, also after a statement at an agent that reserves none.  Any thread. */
int txc_client_has_reserved (txc_client_t *client, const char *rm);

/* Lets the agent close the reserved connection at this resource manager, or all of them for NULL, as
 * txc_client_destroy does.  It does not wait for that.  Returns TXC_OK or an error.  Any thread. */
int txc_client_unreserve (txc_client_t *client, const char *rm);

/* Returns the largest statement_size of any agent in bytes, or 0 if the client knows none.  Any thread. */
uint64_t txc_client_statement_size (txc_client_t *client);

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
