/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txcoord.h - distributed transactions over several databases: the C API.
 *
 * A program makes one client (txc_client_new), and calls txc_run for each
 * transaction, with a function that runs the statements (txc_tx_exec,
 * txc_tx_exec_list, txc_tx_exec_at_commit).  doc/examples/transfer.c is a whole program.
 *
 * This header has all that most programs need.  The others are:
 *
 *   txc_pg.h, txc_mysql.h  the program's own connections
 *   txc_pool.h             pools of such connections, which batches of functions need
 *   txc_async.h            event loops
 *   txc_control.h          savepoints, the state of a transaction
 *   txc_snapshot.h         read several databases at one moment
 *   txc_propagation.h      one transaction across services
 *   txc_kv.h               locks, and a key-value store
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
 * libtxcoord(3) has the rules for signals, threads and a lack of memory.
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
#define TXC_VERSION_MINOR 8

/* Returns the version of the library that is loaded, as "MAJOR.MINOR.PATCH".  Any thread. */
const char *txc_version (void);

/* The compiler warns if a program ignores the result of a commit. */
#if defined __GNUC__
#define TXC_MUST_CHECK __attribute__ ((warn_unused_result))
#else
#define TXC_MUST_CHECK
#endif

typedef struct txc_client txc_client_t; /* a session with the coordinator */
typedef struct txc_tx txc_tx_t;         /* a transaction */
typedef struct txc_result txc_result_t; /* the result of a statement */

/* Two special values for an argument wait_ms.  0 always means that the call does not wait. */
#define TXC_FOREVER      UINT32_MAX       /* no limit */
#define TXC_DEFAULT_WAIT (UINT32_MAX - 1) /* for a commit or an outcome: the function's default */

/* Initialize options with zeros: 0 means the default, which is in brackets.  Later versions may add fields at
 * the end. */
typedef struct txc_client_options {
    uint32_t connect_timeout_ms; /* how long txc_client_new waits for a coordinator, in ms [5,000] */
    uint32_t max_transactions;   /* how many transactions can be open at the same time [10,000] */
    const char *key; /* the file of this program's secret key, for tcp [$TXCOORD_KEY; none: without keys] */
    const char *keyring; /* the file with the public keys [$TXCOORD_KEYRING, or keyring in /etc/txcoord] */
    uint32_t request_timeout_ms; /* how long a function of txc_kv.h waits for a leader, in ms [30,000] */
    /* 1: an agent sends each result whole, so that its result_size limits the memory of this program.  COPY
     * FROM STDIN is then refused. */
    int whole_results;
} txc_client_options_t;

typedef enum txc_isolation {
    TXC_ISOLATION_DEFAULT = 0, /* the default of the resource manager */
    TXC_ISOLATION_READ_COMMITTED = 1,
    TXC_ISOLATION_REPEATABLE_READ = 2,
    /* Holds across databases, among the transactions that ask for it.  Only PostgreSQL, MariaDB and MySQL can
     * take part.  The other levels hold within each database. */
    TXC_ISOLATION_SERIALIZABLE = 3
} txc_isolation_t;

/* The commit protocol. */
typedef enum txc_mode {
    TXC_MODE_2PC = 0, /* two-phase commit */
    /* three-phase commit: agents can finish prepared transactions if every coordinator replica is lost */
    TXC_MODE_3PC = 1
} txc_mode_t;

typedef enum txc_commit_return {
    /* When every branch has applied the decision.  If the wait ends first, a known decision is enough. */
    TXC_COMPLETED = 0,
    TXC_DECISION_LOGGED = 1, /* as soon as the decision is on disk */
    /* As TXC_COMPLETED, but a wait that ends first gives TXC_UNKNOWN, and another commit waits on. */
    TXC_ONLY_COMPLETED = 2
} txc_commit_return_t;

/* Is called when a try of txc_run has ended, with the arg of its work.  It can read txc_tx_report and
 * txc_tx_take_result, and give the try's connections back to their pool. */
typedef void txc_after_try_fn (txc_tx_t *tx, void *arg);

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
    int refuse_commit;       /* is ignored: the program's own COMMIT always fails on an enlisted connection */
    /* 1: the work may share a transaction with that of other threads, if their options are equal.  That is
     * the list of txc_tx_exec_at_commit, or a function of txc_run that takes its connections from pools. */
    int batch;
    int nonblocking;   /* 1: a call that would wait returns TXC_PENDING; see txc_async.h */
    uint32_t grace_ms; /* how long a commit or a rollback may wait beyond the time-out, in ms [10,000] */
    uint32_t tries;    /* how often txc_run runs the transaction at most [10] */
    int parallel;      /* 1: the resource managers of a list of statements work at the same time */
    int read_only;     /* 1: PostgreSQL, MariaDB and MySQL refuse writes, also on enlisted connections */
    /* 1: called services may work in the same database.  No call then sees the changes of another one. */
    int independent_calls;
    txc_after_try_fn *after_try; /* for txc_run [none] */
    /* The gtrid of an open transaction of this client that waits for this one, or "" for none.  A nested
     * transaction does not wait behind new ones [the latest open one that this thread has begun]. */
    const char *parent;
} txc_tx_options_t;

/* A parameter of a statement: $1, $2, ... in PostgreSQL, ? in MariaDB and MySQL.  Make it with txc_param and
 * the functions after it, or with an initializer: {.value = "12.50", .type = TXC_DECIMAL}. */
typedef struct txc_param {
    const char *value; /* text, which must stay valid during the call; NULL: the text in `number`, or SQL's
                          NULL if that is empty */
    size_t size;       /* in bytes; may be left out for text that ends with a NUL byte */
    txc_type_t type;
    char number[32];
} txc_param_t;

/* The values of a statement's field `rows`.  A plain number is refused, because a computed 0 would turn the
 * check off. */
#define TXC_ANY_ROWS 0
#define TXC_ROWS(n)  ((int64_t) (n) | INT64_C (1) << 62)

/* A flag of a statement: the transaction runs no later statement at this resource manager.  The branch can
 * then be prepared at once, which saves a round trip.  A call of a service needs this flag. */
#define TXC_LAST_STATEMENT 1u

/* A statement of a list.  The first four fields are as the arguments of txc_tx_exec. */
typedef struct txc_statement {
    const char *rm, *sql;
    int n_params;
    const txc_param_t *params;
    int64_t rows;   /* TXC_ROWS (n): it must return or match exactly n rows [TXC_ANY_ROWS] */
    uint64_t flags; /* 0 or TXC_LAST_STATEMENT; txc_tx_exec_at_commit needs no flag */
} txc_statement_t;

/* An error of a client or a transaction. */
typedef struct txc_error_info {
    int code;
    int native;           /* the database's own error number; 0: none */
    const char *sqlstate; /* "" if there is none */
    const char *rm;       /* the resource manager that reported the error; "": none */
    const char *text;
    const char *gtrid;      /* the transaction's identifier; "": none */
    const char *constraint; /* the constraint that a statement of an agent has violated; "": none */
} txc_error_info_t;

/* How a transaction has ended.  A refused call does not change this.  The library owns the struct, and later
 * versions may add fields at its end. */
typedef struct txc_report {
    /* TXC_OK, TXC_ROLLED_BACK, TXC_UNKNOWN, TXC_MIXED or TXC_HAZARD.  TXC_PENDING: it has not ended. */
    int outcome;
    int may_be_committed; /* 1: any of the work is committed, or may be, so do not run it again */
    int may_retry;        /* 1: it is rolled back for a temporary reason, so another try can succeed */
    /* The index of the failed statement in its list; 0 for txc_tx_exec.  -1: none has failed, as with a
     * deferred constraint. */
    int failed_statement;
    int work_result;        /* what the work of txc_run has returned; otherwise 0 */
    txc_error_info_t error; /* why it has not committed; gtrid is set in any case */

    /* Each of these lists has names of resource managers, and ends with NULL. */
    const char *const *discard;   /* close their enlisted connections, and do not return them to a pool */
    const char *const *unapplied; /* they will commit, but a query there may not see the change yet */
} txc_report_t;

/* Where the time of a transaction has gone, in whole milliseconds.  The library owns the struct, and later
 * versions may add fields at its end. */
typedef struct txc_timings {
    /* The sum of the waits before its branches could begin: for an agent, or for one of its connections. */
    uint32_t waiting_ms;

    /* 1: the fields below divide the time since the commit was requested.  0: there was no such request, or
     * the daemons have not told their durations, as after a change of the leader, and with the option batch.
     */
    int has_phases;
    uint32_t prepare_ms;    /* until the last branch had voted */
    uint32_t decision_ms;   /* until the decision was logged and known, with all waits for a coordinator */
    uint32_t commit_ms;     /* until the branches had committed, or rolled back */
    const char *slowest_rm; /* was the last one in the longer of prepare and commit; "": not known */
} txc_timings_t;

/* --- clients ------------------------------------------------------------ */

/* Connects to a coordinator and opens a session.  endpoints: the endpoints of its replicas, separated by
 * commas ("tcp://a:7400,tcp://b:7400"); one that answers is enough.  NULL: those of the file that
 * $TXCOORD_CONFIG names, or else $TXCOORD.  That file can also name the key.  options can be NULL.
 * Returns the client, which the caller must destroy, or NULL: then txc_last_error says why.  Any thread. */
static inline txc_client_t *txc_client_new (const char *endpoints, const txc_client_options_t *options);

/* Rolls back open transactions, closes the session, frees the client, and sets *self_p to NULL.  First
 * destroy the client's transactions.  No other thread may use the client. */
void txc_client_destroy (txc_client_t **self_p);

/* Returns the counts since the client was made, or since the fork.  Any thread. */
txc_batch_counts_t txc_client_batch_counts (txc_client_t *client);

/* Returns the result of this thread's last txc_run, or the error of its last failed txc_client_new,
 * txc_tx_begin, txc_tx_join, or function of a client or a lock in txc_kv.h.  The next such event in this
 * thread overwrites its strings, so copy a gtrid that you want to keep. */
txc_error_info_t txc_last_error (void);

/* Returns 1 if the same transaction can succeed when it runs again from its start: after serialization
 * failures, deadlocks, lock time-outs, and lost connections or branches.  Otherwise 0, also for
 * TXC_ETIMEDOUT, TXC_EOVERLOAD and TXC_EDOWN, for which the library has already waited.  Any thread. */
int txc_error_is_retryable (const txc_error_info_t *error);

/* --- transactions ------------------------------------------------------- */

/* The work of txc_run.  Returns TXC_OK to commit, and any other value to roll back.  It cannot commit the
 * transaction itself, and must not destroy it. */
typedef int txc_work_fn (txc_tx_t *tx, void *arg);

/* Begins a transaction, calls work (tx, arg), commits, and destroys the transaction.  After a rollback with a
 * retryable error, it pauses and does all this again, at most options->tries times in all.  The time-out
 * covers all tries together.  It never repeats a transaction that may be committed.  options can be NULL.
 * Returns the outcome as txc_tx_commit does, or the error with which no transaction could begin.
 * txc_run_report tells the rest.  Any thread. */
static inline int txc_run (txc_client_t *client, const txc_tx_options_t *options, txc_work_fn *work,
                           void *arg) TXC_MUST_CHECK;

/* Returns the report of the last try of this thread's latest txc_run, never NULL.  It is valid until the
 * thread calls txc_run again. */
const txc_report_t *txc_run_report (void);

/* Begins a transaction, without a message to the coordinator.  options can be NULL.  Returns the transaction,
 * which the caller must destroy, or NULL: then txc_last_error says why.  Any thread. */
static inline txc_tx_t *txc_tx_begin (txc_client_t *client, const txc_tx_options_t *options);

/* Frees the transaction, and sets *self_p to NULL.  If the transaction is still open, it is rolled back.
 * A commit that has begun, or has returned TXC_UNKNOWN, may still succeed. */
void txc_tx_destroy (txc_tx_t **self_p);

/* Returns the global identifier of the transaction.  The string is valid as long as tx.  With the option
 * batch, it is empty until the commit returns, and then names the transaction that has really run.
 * A function of txc_run that reads it earlier, and uses a pool, runs again without a batch. */
const char *txc_tx_gtrid (const txc_tx_t *tx);

/* Returns the error of the last call on this transaction.  Its strings are valid until the next call on
 * it. */
txc_error_info_t txc_tx_error (const txc_tx_t *tx);

/* Returns the transaction's report as it is now, never NULL.  It is valid until the next call on the
 * transaction.  For NULL, it describes the thread's failed txc_tx_begin. */
const txc_report_t *txc_tx_report (txc_tx_t *tx);

/* Returns where the transaction's time has gone so far, never NULL.  It is valid until the next call on the
 * transaction.  With txc_run, call it in the function after_try. */
const txc_timings_t *txc_tx_timings (txc_tx_t *tx);

/* Makes sure that the transaction never commits, and sends nothing.  Later statements fail, and txc_tx_commit
 * returns TXC_ROLLED_BACK with the reason, unless another error came first.  reason: is copied; can be NULL.
 * Returns TXC_OK, or TXC_EPROTO if txc_tx_commit or txc_tx_rollback was called before. */
int txc_tx_set_rollback_only (txc_tx_t *tx, const char *reason);

/* Runs a statement at the resource manager rm, in the transaction's branch there.  The first statement begins
 * the branch.  params: n_params parameters, which must stay valid during the call.  *result receives the
 * result, which the caller must destroy; result can be NULL.  Returns TXC_OK or an error.  After an error,
 * also a wrong argument, the transaction can only be rolled back, wholly or to a savepoint (txc_control.h).
 */
int txc_tx_exec (txc_tx_t *tx, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                 txc_result_t **result);

/* Runs n statements in their order.  Neighbours with the same resource manager share round trips.  With the
 * option parallel, all statements of a resource manager do so, and the resource managers work at the same
 * time.  Returns the same as txc_tx_exec, or TXC_EROWS.  results: NULL, or an array of n.  With TXC_OK it
 * receives the results, which the caller must destroy; otherwise all are NULL. */
static inline int txc_tx_exec_list (txc_tx_t *tx, int n, const txc_statement_t *statements,
                                    txc_result_t **results);

/* Copies the transaction's last n statements, and sends nothing.  The commit runs them as a list, and
 * prepares each branch in the same round trip.  If one of them fails, or has another number of rows than it
 * expects, the commit returns TXC_ROLLED_BACK.  No statement can follow.  Returns TXC_OK or an error. */
static inline int txc_tx_exec_at_commit (txc_tx_t *tx, int n, const txc_statement_t *statements);

/* Returns the result of the statement with this index in txc_tx_exec_at_commit, which the caller must
 * destroy. NULL: the transaction is not committed, there is no such statement, or its result was taken
 * before. */
txc_result_t *txc_tx_take_result (txc_tx_t *tx, int index);

/* Runs a query whose result can have any size.  It is as txc_tx_exec, but *rows receives only the first rows,
 * and txc_tx_fetch gives the others.  Meanwhile, other resource managers can run statements.  Another
 * statement at rm, or the commit, drops the rows that were not fetched. */
int txc_tx_query (txc_tx_t *tx, const char *rm, const char *sql, int n_params, const txc_param_t *params,
                  txc_result_t **rows);

/* Frees *rows, which this function or txc_tx_query has given, and replaces it with the query's next rows.
 * These can be none.  *rows is NULL after the last ones, and after an error.  Returns as txc_tx_exec;
 * TXC_EPROTO: another statement has dropped the rows. */
int txc_tx_fetch (txc_tx_t *tx, txc_result_t **rows);

/* Gives size bytes to the COPY ... FROM STDIN that txc_tx_exec has begun at rm.  They are copied, and need
 * not be whole lines.  Waits if the database is slower than the program.  Returns as txc_tx_exec. */
int txc_tx_copy_data (txc_tx_t *tx, const char *rm, const void *data, size_t size);

/* Ends the data of that COPY, and waits for its result or its error, as txc_tx_exec does. */
int txc_tx_copy_end (txc_tx_t *tx, const char *rm, txc_result_t **result);

/* Commits the transaction at all resource managers or at none.  Waits until grace_ms after the
 * transaction's time-out.  Returns TXC_OK, TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD, or an error.  TXC_UNKNOWN:
 * the outcome is not known yet, and the transaction may be committed; ask txc_client_outcome, or call the
 * function again.  A transaction that has ended repeats its outcome.  txc_tx_report tells the rest. */
int txc_tx_commit (txc_tx_t *tx) TXC_MUST_CHECK;

/* Does the same as txc_tx_commit, but waits for at most wait_ms, independent of the transaction's time-out.
 * The limit includes the work on enlisted connections, but does not interrupt the statements of
 * txc_tx_exec_at_commit.  A transaction with the option batch ignores it. */
int txc_tx_commit_within (txc_tx_t *tx, uint32_t wait_ms) TXC_MUST_CHECK;

/* Cancels running statements, and rolls the transaction back.  Returns TXC_OK: it will never be committed; if
 * it could not have been committed anyway, txc_tx_error gives the reason.  TXC_MIXED, TXC_HAZARD: a part of
 * it is committed, or may be.  TXC_EPROTO: the commit was already requested.  TXC_ETIMEDOUT: the rollback is
 * not confirmed yet, and continues by itself.  TXC_UNKNOWN: nobody knows any more how its branches ended. */
int txc_tx_rollback (txc_tx_t *tx);

/* Interrupts a call on tx, usually txc_tx_exec.  That call returns TXC_ECANCELED, its statement is canceled
 * in the database, and the transaction can only be rolled back.  Returns TXC_OK, or TXC_EPROTO if the commit
 * was already requested, or with the option batch: then nothing has happened.  Any thread and any signal
 * handler may call this function, also during another call on tx.  Do not destroy tx before it has
 * returned. */
int txc_tx_cancel (txc_tx_t *tx);

/* Returns the outcome of any transaction: TXC_OK, TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD.  TXC_PENDING: it
 * has not ended.  TXC_UNKNOWN: no answer in time, or no record.  TXC_FORGOTTEN: the outcome is no longer
 * kept.  Or an error.  Waits up to wait_ms for the end; TXC_DEFAULT_WAIT: 10,000.  Any thread. */
int txc_client_outcome (txc_client_t *client, const char *gtrid, uint32_t wait_ms);

/* --- parameters --------------------------------------------------------- */

/* Makes a parameter of any type from text.  text must stay valid as long as the parameter.  NULL: SQL's
 * NULL. */
txc_param_t txc_param (txc_type_t type, const char *text);
/* Makes a parameter from size bytes of text, which need no NUL byte, and must stay valid as long as the
 * parameter.  NULL: SQL's NULL. */
txc_param_t txc_param_text (const char *text, size_t size);
/* Makes a parameter from a whole number. */
txc_param_t txc_param_int (int64_t value);
/* Makes a parameter from a floating-point number. */
txc_param_t txc_param_double (double value);
/* Makes a parameter from bytes, which must stay valid as long as the parameter.  If size is 0, data can be
 * NULL; this is an empty value, not SQL's NULL. */
txc_param_t txc_param_bytes (const void *data, size_t size);

/* --- results ------------------------------------------------------------ */

/* Frees the result, and sets *self_p to NULL.  Does nothing if self_p or *self_p is NULL. */
void txc_result_destroy (txc_result_t **self_p);
int txc_result_rows (const txc_result_t *self);         /* the number of rows */
int txc_result_columns (const txc_result_t *self);      /* the number of columns */
int64_t txc_result_affected (const txc_result_t *self); /* the number of changed rows; -1: unknown */
/* Returns the first value that the statement has generated for an AUTO_INCREMENT column of MariaDB or MySQL,
 * or else the last one that it has stored there, as mysql_insert_id does.  0: there is no such value, or the
 * resource manager is another one.  In PostgreSQL, use RETURNING. */
uint64_t txc_result_insert_id (const txc_result_t *self);
const char *txc_result_name (const txc_result_t *self,
                             int column); /* the name of a column; "" if there is none */
/* Returns the index of the first column with exactly this name, or -1. */
int txc_result_column (const txc_result_t *self, const char *name);
const char *txc_result_type (const txc_result_t *self, int column); /* the database's name for its type */
/* Returns the type of a column's values, which is the same for every resource manager.  TXC_TEXT: text, and
 * all types without their own value of txc_type_t. */
txc_type_t txc_result_kind (const txc_result_t *self, int column);
/* Returns a value as text (TXC_BYTES: as bytes), followed by a NUL byte.  It belongs to the result.  NULL:
 * SQL's NULL, or there is no such row or column.  *size receives the size in bytes; size can be NULL. */
const char *txc_result_value (const txc_result_t *self, int row, int column, size_t *size);
/* Reads a value as a whole number.  Returns TXC_OK, or an error, and *value is then 0.  TXC_ENULL: SQL's
 * NULL.  TXC_ETYPE: the value is not such a number, or does not fit.  TXC_EINVAL: there is no such row or
 * column. */
int txc_result_int (const txc_result_t *self, int row, int column, int64_t *value);
/* Reads a value as a floating-point number, whatever the program's locale is.  Returns as txc_result_int, or
 * TXC_ENOMEM. */
int txc_result_double (const txc_result_t *self, int row, int column, double *value);
/* Reads t or 1 as 1, and f or 0 as 0.  Returns as txc_result_int. */
int txc_result_bool (const txc_result_t *self, int row, int column, int *value);
/* Returns all values at once, for languages in which each call is expensive.  They follow each other row by
 * row, each with its NUL byte; SQL's NULL has no bytes at all.  *ends receives rows * columns numbers: the
 * offset behind each value.  Both belong to the result, and are NULL if it has no values. */
const char *txc_result_values (const txc_result_t *self, const uint32_t **ends);
/* Fills `strings`, which needs room for rows * columns pointers, with what txc_result_value returns for each
 * value, row by row.  Returns 1 if these are whole C strings, and 0 if a value contains a NUL byte. */
int txc_result_strings (const txc_result_t *self, const char **strings);
int txc_result_is_null (const txc_result_t *self, int row,
                        int column);                   /* 1 if txc_result_value returns NULL */
const char *txc_result_tag (const txc_result_t *self); /* the database's command tag; "" if it has none */

/* --- the binary interface: these functions pass the size of a struct, which can grow (libtxcoord(3)) --- */

/* Implements txc_client_new.  size: of the caller's *options, in bytes. */
txc_client_t *txc_client_new_sized (const char *endpoints, const txc_client_options_t *options, size_t size);

static inline txc_client_t *txc_client_new (const char *endpoints, const txc_client_options_t *options)
{
    return txc_client_new_sized (endpoints, options, sizeof *options);
}

/* Implements txc_run.  size: of the caller's *options, in bytes. */
int txc_run_sized (txc_client_t *client, const txc_tx_options_t *options, txc_work_fn *work, void *arg,
                   size_t size);

static inline int txc_run (txc_client_t *client, const txc_tx_options_t *options, txc_work_fn *work,
                           void *arg)
{
    return txc_run_sized (client, options, work, arg, sizeof *options);
}

/* Implements txc_tx_begin.  size: of the caller's *options, in bytes. */
txc_tx_t *txc_tx_begin_sized (txc_client_t *client, const txc_tx_options_t *options, size_t size);

static inline txc_tx_t *txc_tx_begin (txc_client_t *client, const txc_tx_options_t *options)
{
    return txc_tx_begin_sized (client, options, sizeof *options);
}

/* Implements txc_tx_exec_list.  size: of the caller's *statements, in bytes. */
int txc_tx_exec_list_sized (txc_tx_t *tx, int n, const txc_statement_t *statements, txc_result_t **results,
                            size_t size);

static inline int txc_tx_exec_list (txc_tx_t *tx, int n, const txc_statement_t *statements,
                                    txc_result_t **results)
{
    return txc_tx_exec_list_sized (tx, n, statements, results, sizeof *statements);
}

/* Implements txc_tx_exec_at_commit.  size: of the caller's *statements, in bytes. */
int txc_tx_exec_at_commit_sized (txc_tx_t *tx, int n, const txc_statement_t *statements, size_t size);

static inline int txc_tx_exec_at_commit (txc_tx_t *tx, int n, const txc_statement_t *statements)
{
    return txc_tx_exec_at_commit_sized (tx, n, statements, sizeof *statements);
}

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
