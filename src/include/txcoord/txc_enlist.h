/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_enlist.h - use the application's own database connections in a
 * transaction.
 *
 * An enlisted connection is a branch of the transaction.  Until txc_tx_commit
 * or txc_tx_rollback, the application runs its SQL on it, with its own driver.
 * The library begins the branch, prepares it during txc_tx_commit together with
 * all others, and ends it.  A branch that writes also inserts a row, its marker,
 * into a table of txcoord.  If the application dies, stops or loses the
 * connection, the agent of the resource manager ends the branch, or learns from
 * the marker how it has ended.  Only two-phase commit allows enlisted branches.
 *
 * For libpq use txc_pg.h, for the C library of MariaDB and MySQL txc_mysql.h.
 * This file is for any other driver, which the library calls back.  txc_steps.h
 * does the same without callbacks.
 *
 * A failed statement follows the rule of its database, as in a local transaction.
 * PostgreSQL then commits only after ROLLBACK TO.  MariaDB and MySQL undo this
 * statement, and commit the others.
 *
 * The application must not run COMMIT, ROLLBACK, PREPARE TRANSACTION or XA on
 * an enlisted connection.  A COMMIT fails, and in PostgreSQL it rolls the transaction
 * back.  If work may have committed nevertheless, the outcome is TXC_MIXED or TXC_HAZARD.
 *
 * The connection must stay open until txc_tx_commit or txc_tx_rollback has
 * returned an outcome, or the transaction was destroyed.  Then the application
 * can use it for anything, unless txc_tx_must_discard says otherwise.
 * After TXC_UNKNOWN it still belongs to the transaction.  If txc_tx_destroy must
 * leave a branch on the connection, it shuts the socket down.
 * If the application does not commit within the transaction's
 * time-out, the agent ends the session at the server.  It cannot find the session
 * of a READ ONLY branch in MariaDB or MySQL, so give those a wait_timeout.
 *
 * Threads: only one thread at a time, as for the transaction.  The library uses
 * the connection only during calls of this thread.
 */
#ifndef TXC_ENLIST_H
#define TXC_ENLIST_H

#include <txcoord/txc_steps.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

typedef struct txc_enlist_driver {
    txc_dialect_t dialect;
    /* Runs one statement without parameters, and waits until it has ended.  The driver must add nothing: no
     * other transaction (autocommit is on), and no prepared statement. */
    void (*run) (void *arg, const char *sql, txc_sql_reply_t *reply);
    /* The same as `run` in two parts that do not wait, so that connections work at the same time and limits
     * are kept.  Each returns 0 when its part is done, and -1 if the connection is lost.  Or it returns
     * events of poll(2): the library waits for them on the descriptor that `socket` returns, and calls again
     * with the same arguments, sometimes earlier.  Give all three or none. */
    int (*send) (void *arg, const char *sql);
    int (*receive) (void *arg, txc_sql_reply_t *reply);
    int (*socket) (void *arg);
    /* Called when the branch has begun.  Can be NULL. */
    void (*begun) (void *arg);
    /* Called when the library no longer needs arg.  Can be NULL. */
    void (*release) (void *arg);
    /* Only for PostgreSQL.  1: `run` accepts several statements, separated by semicolons, and stops at the
     * first one that fails, as libpq does.  The reply is that of the failed statement, or of the last one;
     * its values are those of the last statement that returned a row.  0: the library passes one statement at
     * a time. */
    int several;
    /* Returns the `session` of txc_connection_t.  Can be NULL. */
    unsigned long long (*session) (void *arg);
    /* Makes the step's call of XA, and fills in its reply.  The dialects of XA need only this and
     * `release`. */
    void (*call) (void *arg, txc_step_t *step);
    /* Returns 1 if the connection has an open or failed transaction.  Can be NULL.  PostgreSQL then notices
     * an open transaction only if it has run a query, and makes it fail. */
    int (*in_transaction) (void *arg);
    /* Describes the failure of the program's own statement, without asking the server: sets `lost`, or
     * sqlstate, native and text.  If nothing has failed, it leaves the reply as it is.  Can be NULL.
     * It reports the SQLSTATEs TXC03 and TXC04 only with the meanings that txc_steps.h gives them. */
    void (*last_error) (void *arg, txc_sql_reply_t *reply);
    /* Only for PostgreSQL.  As `send` and `receive`, for n statements that go out as separate commands with
     * one Sync.  The reply is as with `several`.  These save a round trip in each commit.  Give both or none.
     */
    int (*send_pipeline) (void *arg, int n, const char *const *sqls);
    int (*receive_pipeline) (void *arg, txc_sql_reply_t *reply);
    /* Returns `is_writable` of txc_connection_t.  Can be NULL. */
    int (*is_writable) (void *arg);
    /* For a driver that sees the program's savepoints, but not their names.  The first says that a call of a
     * service begins.  The second returns 1 if a later rollback may have gone to a savepoint from before such
     * a call (txc_tx_check_savepoints).  Give both or none. */
    void (*call_begins) (void *arg);
    int (*may_have_kept_call) (void *arg);
} txc_enlist_driver_t;

/* Makes the connection that driver and arg stand for a branch of tx at the resource manager rm, and begins
 * the branch with the transaction's isolation level (XA: with the driver's own).  This needs
 * no message to the agent or the coordinator, but it waits while the coordinator says that no agent serves
 * rm. The connection must not be in a transaction.
 *
 * driver is copied.  arg must stay valid until `release` is called, which also happens after an error.
 *
 * Returns TXC_OK or an error.  TXC_EINVAL: the connection cannot be used, or leads to another database than
 * rm.  TXC_EPROTO: there is already a branch at rm; or this process has only joined the transaction; or the
 * connection is in a transaction, or has a result that was not read.  TXC_EMODE: the transaction's mode is
 * not two-phase commit.  TXC_EPERM: the agent could not finish branches of this role.  TXC_ECONFIG: the
 * database lacks a table or a grant of txctl setup, or the driver cannot insert markers.  TXC_ERMFAIL:
 * the connection is lost, or leads to a copy of the database that the agent does not serve.  TXC_ERM, and
 * the errors of txc_tx_exec.  After an error, the transaction can only be rolled back. */
static inline int txc_tx_enlist_cb (txc_tx_t *tx, const char *rm, const txc_enlist_driver_t *driver,
                                    void *arg);

/* For a driver that finds a connection unusable before txc_tx_enlist_cb.  Makes code, which must be negative,
 * and a copy of text the transaction's error, and returns code.  The transaction can only be rolled back. */
int txc_tx_enlist_refuse (txc_tx_t *tx, int code, const char *text);

/* Says that a statement of the enlisted branch has failed, so the transaction must not commit.  cause, unless
 * NULL, has the driver's sqlstate, native and text, which are copied.  txc_run needs them to try again after
 * a deadlock, if the driver has no last_error.  Returns TXC_OK, or TXC_ENORM: no connection is enlisted for
 * rm; the transaction can only be rolled back then, too. */
int txc_tx_enlist_failed (txc_tx_t *tx, const char *rm, const txc_error_info_t *cause);

/* Says that a statement of the enlisted branch has changed rows.  This is optional: it saves a called service
 * the queries by which the library would ask MariaDB or MySQL.  The branch is then prepared in any case.
 * Sends nothing.  Returns TXC_OK, also if no connection is enlisted for rm; or TXC_EPROTO if the transaction
 * is not open. */
int txc_tx_enlist_wrote (txc_tx_t *tx, const char *rm);

/* --- the binary interface: these functions pass the size of a struct, which can grow (libtxcoord(3)) --- */

/* Implements txc_tx_enlist_cb.  size: of the caller's *driver, in bytes. */
int txc_tx_enlist_cb_sized (txc_tx_t *tx, const char *rm, const txc_enlist_driver_t *driver, void *arg,
                            size_t size);

static inline int txc_tx_enlist_cb (txc_tx_t *tx, const char *rm, const txc_enlist_driver_t *driver,
                                    void *arg)
{
    return txc_tx_enlist_cb_sized (tx, rm, driver, arg, sizeof *driver);
}

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
