/*
 * txcoord.h - distributed transactions over several databases: the C API.
 *
 * A program makes one client (txc_client_new).  For each transaction it calls
 * txc_tx_begin, txc_tx_exec, txc_tx_commit and txc_tx_destroy.
 * doc/examples/transfer.c is a whole program, with the checks that it needs.
 *
 * Results (txc_codes.h): 0 is success.  A positive value is an outcome other
 * than "committed".  A negative value is an error.
 *
 * Threads: any number of threads can use a client at the same time.  Only one
 * thread at a time can use a transaction and its results.
 *
 * After fork, a child can use its parent's client, which then opens its own
 * session.  The parent's transactions give it the error TXC_EFORKED.
 *
 * The library installs no signal handler, raises no SIGPIPE, and never calls
 * exit.
 */
#ifndef TXCOORD_H
#define TXCOORD_H

#include <stddef.h>
#include <stdint.h>

#include <txcoord/txc_codes.h>
#include <txcoord/txc_types.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

#define TXC_VERSION_MAJOR 0
#define TXC_VERSION_MINOR 3

typedef struct txc_client txc_client_t; /* a session with the coordinator */
typedef struct txc_tx txc_tx_t;         /* a transaction */
typedef struct txc_result txc_result_t; /* the result of a statement */

/* Initialize options with zeros: 0 means the default, which is in brackets.  Later versions may add fields at
 * the end. */
typedef struct txc_client_options {
    uint32_t connect_timeout_ms; /* how long txc_client_new waits for a coordinator, in ms [5,000] */
    uint32_t max_transactions;   /* how many transactions can be open at the same time [10,000] */
    const char *key; /* the file of this program's secret key, for tcp [$TXCOORD_KEY; none: without keys] */
    const char *keyring; /* the file with the public keys [$TXCOORD_KEYRING, or keyring in /etc/txcoord] */
    uint32_t request_timeout_ms; /* how long a function of txc_names.h waits for a leader, in ms [30,000] */
} txc_client_options_t;

typedef enum txc_isolation {
    TXC_ISOLATION_DEFAULT = 0, /* the default of the resource manager */
    TXC_ISOLATION_READ_COMMITTED = 1,
    TXC_ISOLATION_REPEATABLE_READ = 2,
    TXC_ISOLATION_SERIALIZABLE = 3
} txc_isolation_t;

/* The commit protocol. */
typedef enum txc_mode {
    TXC_MODE_2PC = 0, /* two-phase commit */
    /* three-phase commit: agents can finish prepared transactions if every coordinator replica is lost */
    TXC_MODE_3PC = 1
} txc_mode_t;

typedef enum txc_commit_return {
    TXC_COMPLETED = 0,      /* when every branch has applied the decision */
    TXC_DECISION_LOGGED = 1 /* as soon as the decision is on disk */
} txc_commit_return_t;

typedef struct txc_tx_options {
    uint32_t timeout_ms; /* the time from begin to the decision, in ms [60,000] */
    txc_isolation_t isolation;
    txc_commit_return_t commit_return;
    txc_mode_t mode;
    int recorded; /* 1: every commit is recorded, so that other processes can ask txc_client_outcome */
    /* Both appear in logs, txctl and the console, beside the gtrid.  Services get traceparent as a header. */
    const char *name; /* the purpose of the transaction: at most 32 printable ASCII characters [none] */
    const char *traceparent; /* of the caller's trace, as W3C Trace Context writes it:
                                "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01" [none] */
    /* A transaction with one of these two runs its statements only with txc_tx_oneshot. */
    int ordered; /* 1: the resource managers work one after the other, in the order of their names */
    int batch;   /* 1: it may share a global transaction with those of other threads; see txc_tx_oneshot(3) */
} txc_tx_options_t;

/* A parameter of a statement: $1, $2, ... in PostgreSQL, ? in MariaDB and MySQL.  Make it with txc_param and
 * the functions after it, or with an initializer: {.value = "12.50", .type = TXC_DECIMAL}. */
typedef struct txc_param {
    const char *value; /* text, which must stay valid during the call; NULL: the text in `number`, or SQL's
                          NULL if that is empty */
    size_t size;       /* in bytes; 0: up to the NUL byte, but for TXC_BYTES no bytes */
    txc_type_t type;
    char number[32];
} txc_param_t;

#define TXC_NO_ROWS INT64_MIN

/* A statement of txc_tx_oneshot.  The first four fields are as the arguments of txc_tx_exec. */
typedef struct txc_statement {
    const char *rm, *sql;
    int n_params;
    const txc_param_t *params;
    int64_t rows; /* how many rows it must return or match; 0: any number; TXC_NO_ROWS: none */
} txc_statement_t;

typedef struct txc_snapshot_options {
    uint32_t wait_ms; /* how long to try, within the transaction's time-out, in ms [30,000] */
    /* the longest pause of commits, in ms [snapshot/pause]; only an operator's key may ask for more, up to
     * 2,000
     */
    uint32_t pause_ms;
    int during;    /* 1: the caller also takes snapshots of its own, see txc_tx_snapshot */
    int positions; /* 1: also read the positions of the databases' logs */
} txc_snapshot_options_t;

typedef enum txc_server { TXC_POSTGRESQL = 1, TXC_MARIADB = 2, TXC_MYSQL = 3 } txc_server_t;

/* An error of a client or a transaction. */
typedef struct txc_error_info {
    int code;
    int native;           /* the database's own error number; 0: none */
    const char *sqlstate; /* "" if there is none */
    const char *rm;       /* the resource manager that reported the error; "": none */
    const char *text;
} txc_error_info_t;

/* --- clients ------------------------------------------------------------ */

/* Connects to a coordinator and opens a session.  endpoints: the endpoints of its replicas, separated by
 * commas ("tcp://a:7400,tcp://b:7400"); one that answers is enough.  options can be NULL.  Returns the
 * client, which the caller must destroy, or NULL: then txc_last_error says why.  Any thread. */
txc_client_t *txc_client_new (const char *endpoints, const txc_client_options_t *options);

/* Rolls back open transactions, closes the session, frees the client, and sets *self_p to NULL.  First
 * destroy the client's transactions.  No other thread may use the client. */
void txc_client_destroy (txc_client_t **self_p);

/* Returns the error of this thread's last failed txc_client_new, txc_tx_begin, txc_tx_join, or function of a
 * client or a lock in txc_names.h.  Its strings are valid until the next failure of one of them in this
 * thread. */
txc_error_info_t txc_last_error (void);

/* Returns 1 if the same transaction can succeed when it runs again from its start: after serialization
 * failures, deadlocks, lock time-outs, lost connections or branches, and overload.  Otherwise 0.  Any
 * thread. */
int txc_error_is_retryable (const txc_error_info_t *error);

/* --- transactions ------------------------------------------------------- */

/* Begins a transaction, without a message to the coordinator.  options can be NULL.  Returns the transaction,
 * which the caller must destroy, or NULL: then txc_last_error says why.  Any thread. */
txc_tx_t *txc_tx_begin (txc_client_t *client, const txc_tx_options_t *options);

/* Frees the transaction, and sets *self_p to NULL.  If the transaction is still open, it is rolled back.
 * After txc_tx_commit_async the commit goes on; with enlisted connections this call waits for it, as
 * txc_tx_commit does. */
void txc_tx_destroy (txc_tx_t **self_p);

/* Returns the global identifier of the transaction.  The string is valid as long as tx.  With the option
 * batch, it is empty until txc_tx_oneshot returns, and then names the transaction that has really run. */
const char *txc_tx_gtrid (const txc_tx_t *tx);

/* Returns the error of the last call on this transaction.  Its strings are valid until the next call on
 * it. */
txc_error_info_t txc_tx_error (const txc_tx_t *tx);

/* Makes sure that the transaction never commits, and sends nothing.  Later statements fail, and txc_tx_commit
 * returns TXC_ROLLED_BACK with the reason, unless another error came first.  reason: is copied; can be NULL.
 * Returns TXC_OK, or TXC_EPROTO if txc_tx_commit or txc_tx_rollback was called before. */
int txc_tx_set_rollback_only (txc_tx_t *tx, const char *reason);

/* Returns 1 if the transaction can only be rolled back: a statement has failed, a call has found that the
 * time-out had passed, or txc_tx_set_rollback_only was called.  Otherwise 0, also in a forked child. */
int txc_tx_is_rollback_only (const txc_tx_t *tx);

/* Returns 1 if a call has returned the final outcome.  Use it after TXC_UNKNOWN.  0: txc_tx_commit can be
 * called again.  1: another call would not tell more, for example because the connection was lost while the
 * only branch was being committed. */
int txc_tx_has_ended (const txc_tx_t *tx);

/* Changes the option commit_return.  Call it before the commit.  Returns TXC_OK or an error. */
int txc_tx_set_commit_return (txc_tx_t *tx, txc_commit_return_t commit_return);

/* Makes a parameter of any type from text.  text must stay valid as long as the parameter.  NULL: SQL's
 * NULL. */
txc_param_t txc_param (txc_type_t type, const char *text);
/* Makes a parameter from a whole number. */
txc_param_t txc_param_int (int64_t value);
/* Makes a parameter from a floating-point number. */
txc_param_t txc_param_double (double value);
/* Makes a parameter from bytes, which must stay valid as long as the parameter.  If size is 0, data can be
 * NULL; this is an empty value, not SQL's NULL. */
txc_param_t txc_param_bytes (const void *data, size_t size);

/* Runs a statement at the resource manager rm, in the transaction's branch there.  The first statement begins
 * the branch.  params: n_params parameters, which must stay valid during the call.  *result receives the
 * result, which the caller must destroy; result can be NULL.  Returns TXC_OK or an error.  After an error,
 * also a wrong argument, the transaction can only be rolled back (txc_tx_is_rollback_only). */
int txc_tx_exec (txc_tx_t *tx, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                 txc_result_t **result);

/* Does the same as txc_tx_exec, and says that this is the last statement at this resource manager.  The
 * branch is then prepared together with the statement, which saves a round trip. */
int txc_tx_exec_last (txc_tx_t *tx, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                      txc_result_t **result);

/* Starts a statement without waiting for it.  The arguments can be freed afterwards.  last not 0: as
 * txc_tx_exec_last.  Statements at the same resource manager run in order, and at different ones at the same
 * time.  Returns TXC_OK, when the statement has started, or an error. */
int txc_tx_exec_async (txc_tx_t *tx, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                       int last);

/* Waits for all statements that txc_tx_exec_async has started.  Returns TXC_OK, or the first error. */
int txc_tx_wait (txc_tx_t *tx);

/* Sets a savepoint at one resource manager.  name: 1 to 63 characters of A-Z a-z 0-9 _, not beginning with a
 * digit.  Returns TXC_OK or an error, as txc_tx_exec. */
int txc_tx_savepoint (txc_tx_t *tx, const char *rm, const char *name);
/* Undoes everything since the savepoint at this resource manager.  Returns TXC_OK or an error, as
 * txc_tx_exec. */
int txc_tx_rollback_to_savepoint (txc_tx_t *tx, const char *rm, const char *name);
/* Removes a savepoint.  Returns TXC_OK or an error, as txc_tx_exec. */
int txc_tx_release_savepoint (txc_tx_t *tx, const char *rm, const char *name);

/* Commits the transaction at all resource managers or at none.  Waits until ten seconds after the
 * transaction's time-out.  Returns TXC_OK, TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD, or an error.  TXC_UNKNOWN:
 * the outcome is not known yet, and the transaction may be committed; call the function again, or ask
 * txc_client_outcome.  TXC_EATTACHED: another process still takes part, and nothing has happened. */
int txc_tx_commit (txc_tx_t *tx);

/* Does the same as txc_tx_commit, but waits for at most wait_ms, independent of the transaction's time-out.
 * 0: the same time as txc_tx_commit.  Returns the same, and TXC_EPROTO after txc_tx_commit_async. */
int txc_tx_commit_within (txc_tx_t *tx, uint32_t wait_ms);

/* Says how far the commit has come at one resource manager, for example after txc_tx_commit_within has
 * returned TXC_UNKNOWN.  TXC_OK: the branch is committed.  TXC_PENDING: the commit is decided, and the branch
 * may not have ended yet.  TXC_UNKNOWN: no commit is known to be decided, or there is no such branch.  Does
 * not wait. */
int txc_tx_progress (txc_tx_t *tx, const char *rm);

/* Rolls the transaction back.  Returns TXC_OK: it will never be committed; if it could not have been
 * committed anyway, txc_tx_error gives the reason.  TXC_MIXED, TXC_HAZARD: a part of it is committed, or may
 * be.  TXC_EPROTO: the commit was already requested.  Or another error. */
int txc_tx_rollback (txc_tx_t *tx);

/* Interrupts a call on tx by another thread, usually txc_tx_exec.  This call returns TXC_EPROTO, its
 * statement is canceled in the database, and the transaction can only be rolled back.  Returns TXC_OK, or
 * TXC_EPROTO if the commit was already requested: then nothing has happened.  This is the only function that
 * can be called while another thread uses tx.  Do not destroy tx before it has returned. */
int txc_tx_cancel (txc_tx_t *tx);

/* Begins to commit, and does not wait.  Returns TXC_OK or an error. */
int txc_tx_commit_async (txc_tx_t *tx);
/* Returns TXC_PENDING until the outcome is known.  Then it returns the same as txc_tx_commit. */
int txc_tx_commit_poll (txc_tx_t *tx);
/* Returns a file descriptor that becomes readable when txc_tx_commit_poll or txc_tx_step can go on.  It
 * belongs to tx: only wait for it, for example with poll(2), and do not read or close it. */
int txc_tx_fd (txc_tx_t *tx);

/* Returns the outcome of any transaction: TXC_OK, TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD.  TXC_PENDING: it
 * has not ended.  TXC_UNKNOWN: no answer in time, or no record.  TXC_FORGOTTEN: the outcome is no longer
 * kept.  Or an error.  Waits up to timeout_ms for the end; 0: 10,000.  Any thread. */
int txc_client_outcome (txc_client_t *client, const char *gtrid, uint32_t timeout_ms);

/* --- lists of statements -------------------------------------------------- */

/* Runs n statements (1 to 1,000) of one resource manager in order, with one round trip to its agent.  They
 * count together for the agent's statement_size.  Returns the same as txc_tx_exec.  *affected, unless NULL,
 * receives the number of rows that they have changed in all. */
int txc_tx_exec_many (txc_tx_t *tx, int n, const txc_statement_t *statements, int64_t *affected);

/* --- one-shot transactions ----------------------------------------------- */

/* Runs n statements (1 to 1,000) and commits, in a transaction that has not run a statement yet.  Returns the
 * same as txc_tx_commit.  If a statement fails, or has another number of rows than it expects (TXC_EROWS),
 * the result is TXC_ROLLED_BACK, and txc_tx_error says why.  results: NULL, or an array of n.  With TXC_OK it
 * receives the results, which the caller must destroy; otherwise all are NULL. */
int txc_tx_oneshot (txc_tx_t *tx, int n, const txc_statement_t *statements, txc_result_t **results);

/* Returns the index of the statement because of which txc_tx_oneshot has failed.  -1: it has not failed, or
 * not because of one statement, for example on a deferred constraint. */
int txc_tx_failed_statement (const txc_tx_t *tx);

/* --- snapshots ----------------------------------------------------------- */

/* Makes a new transaction read-only, and lets it see each global transaction in all of these databases or in
 * none, with all commits that were answered before the call.  rms: names, separated by commas; NULL: all
 * databases.  options can be NULL.  Returns TXC_OK, or an error, after which the transaction can only be
 * rolled back.  txc_tx_cancel interrupts the call.
 *
 * With the option `during` it also returns TXC_PENDING, while commits pause: end your snapshots of the
 * previous attempt, begin new ones at once, and call it again with the same arguments.  Your snapshots are
 * valid only after TXC_OK. */
int txc_tx_snapshot (txc_tx_t *tx, const char *rms, const txc_snapshot_options_t *options);

/* Returns the name of the snapshot's i-th resource manager, or NULL after the last one.  Call it after
 * TXC_PENDING or TXC_OK.  The string is valid as long as tx. */
const char *txc_tx_snapshot_rm (txc_tx_t *tx, int i);

/* Returns the statements that begin a snapshot on the caller's own connection to rm; the last element is
 * NULL.  The last statement returns one value: unless it is 1, the connection leads to another server or a
 * standby, and must not be used.  Call it after TXC_PENDING or TXC_OK.  The list is valid until the next call
 * on tx.  NULL: txc_tx_error says why. */
const char *const *txc_tx_snapshot_sql (txc_tx_t *tx, const char *rm, txc_server_t server);

/* Returns the position of rm after TXC_OK with the option `positions`: one row with kind, database, identity,
 * log and position.  The result belongs to tx.  NULL: there is none. */
const txc_result_t *txc_tx_snapshot_position (txc_tx_t *tx, const char *rm);

/* --- one transaction in several processes -------------------------------- */

/* Makes a ticket, with which one other process can join the transaction.  *ticket receives a text, which the
 * caller must free with free().  Returns TXC_OK or an error. */
int txc_tx_export (txc_tx_t *tx, char **ticket);
/* Joins the transaction of a ticket from txc_tx_export.  Returns the transaction, which the caller must
 * destroy, or NULL: then txc_last_error says why.  Any thread. */
txc_tx_t *txc_tx_join (txc_client_t *client, const char *ticket);
/* Ends the work of a process that has joined.  *ticket receives a text for the owner of the transaction,
 * which the caller must free with free().  Returns TXC_OK or an error. */
int txc_tx_detach (txc_tx_t *tx, char **ticket);
/* Adds the work of another process to the transaction.  ticket: from txc_tx_detach.  The owner must call this
 * for each exported ticket before it can commit.  Returns TXC_OK or an error. */
int txc_tx_reattach (txc_tx_t *tx, const char *ticket);

/* --- results ------------------------------------------------------------ */

/* Frees the result, and sets *self_p to NULL.  Does nothing if self_p or *self_p is NULL. */
void txc_result_destroy (txc_result_t **self_p);
int txc_result_rows (const txc_result_t *self);         /* the number of rows */
int txc_result_columns (const txc_result_t *self);      /* the number of columns */
int64_t txc_result_affected (const txc_result_t *self); /* the number of changed rows; -1: unknown */
/* Returns the first value that the statement has generated for an AUTO_INCREMENT column of MariaDB or MySQL.
 * 0: it has generated none, or the resource manager is another one.  In PostgreSQL, use RETURNING. */
uint64_t txc_result_insert_id (const txc_result_t *self);
const char *txc_result_name (const txc_result_t *self,
                             int column); /* the name of a column; "" if there is none */
const char *txc_result_type (const txc_result_t *self, int column); /* the database's name for its type */
/* Returns the type of a column's values, which is the same for every resource manager.  TXC_TEXT: text, and
 * all types without their own value of txc_type_t. */
txc_type_t txc_result_kind (const txc_result_t *self, int column);
/* Returns a value as text (TXC_BYTES: as bytes), followed by a NUL byte.  It belongs to the result.  NULL:
 * SQL's NULL, or there is no such row or column.  *size receives the size in bytes; size can be NULL. */
const char *txc_result_value (const txc_result_t *self, int row, int column, size_t *size);
/* Returns all values at once, for languages in which each call is expensive.  They follow each other row by
 * row, each with its NUL byte; SQL's NULL has no bytes at all.  *ends receives rows * columns numbers: the
 * offset behind each value.  Both belong to the result, and are NULL if it has no values. */
const char *txc_result_values (const txc_result_t *self, const uint32_t **ends);
int txc_result_is_null (const txc_result_t *self, int row,
                        int column);                   /* 1 if txc_result_value returns NULL */
const char *txc_result_tag (const txc_result_t *self); /* the database's command tag; "" if it has none */

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
