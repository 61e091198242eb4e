/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_steps.h - enlist connections without callbacks.  This is the interface for
 * other languages.  A C program with an event loop needs only txc_async.h.
 *
 * The library never sees the connection.  It hands out steps, and the caller, which
 * is called the binding, runs them and fills in the replies:
 *
 *     int rc = txc_tx_commit_start (tx, TXC_DEFAULT_WAIT);
 *     txc_step_t *steps;
 *     if (rc == TXC_OK)
 *         while ((rc = txc_tx_step_wait (tx, &steps)) == TXC_PENDING)
 *             for (txc_step_t *step = steps; step; step = step->next)
 *                 run (step);
 *
 * The binding passes the codes of its driver on as they are.  Only the library decides
 * what they mean, so that all languages have the same rules (txc_enlist.h).
 *
 * A binding that has seen the program's own SQL end a branch of PostgreSQL does not run
 * the next step.  It replies with a text that begins with "txcoord:", and one of these
 * values of sqlstate:
 *
 *     TXC04  The branch is rolled back, and nothing has committed on the connection since.
 *     TXC03  Something may have committed.
 *
 * txc_tx_commit, txc_tx_rollback and txc_tx_destroy cannot run a binding's steps, and
 * count its connections as lost.
 *
 * Threads: one thread at a time may call the functions for a transaction.  Any
 * thread may run a step.
 */
#ifndef TXC_STEPS_H
#define TXC_STEPS_H

#include <txcoord/txc_async.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined __GNUC__
#pragma GCC visibility push(default)
#endif

typedef enum txc_dialect {
    TXC_DIALECT_POSTGRESQL = 1,
    TXC_DIALECT_MARIADB = 2, /* also MySQL */
    /* The steps are calls of XA.  They insert no marker, so only the plugin xa can serve such a branch. */
    TXC_DIALECT_XA = 3,
    /* The same for Java's XAResource, where XAER_RMERR can stand for any failure. */
    TXC_DIALECT_JTA = 4
} txc_dialect_t;

/* Facts about a connection that the binding knows without asking its server.  Except for the dialect, 0 is
 * always allowed. */
typedef struct txc_connection {
    txc_dialect_t dialect;
    int in_transaction; /* 1: the driver knows of an open transaction, so the connection is refused */
    /* The driver would begin a local transaction with these three.  The isolation level of the global
     * transaction, if it has one, replaces the driver's. */
    txc_isolation_t isolation;
    int read_only;
    int deferrable;
    /* Only for PostgreSQL.  1: the binding sends the statements of a step as separate commands with one Sync,
     * as JDBC does.  COMMIT PREPARED can then be followed by another statement, which saves a round trip. */
    int pipelines;
    /* Identifies the session among those of this client, and changes with a new session or user.  It saves a
     * round trip to PostgreSQL, because the library then remembers its check of the session.
     *
     * The upper 32 bits should be the pid that the driver got at its login (PQbackendPID), never one from a
     * query.  The library then sees that no pooler is in between, and commits the prepared branch itself.
     * Otherwise the agent does that, which is slower. */
    uint64_t session;
    /* Only for PostgreSQL.  1: the server has reported that default_transaction_read_only is off.  If no
     * pooler is in between, the library then lets writes fail after the program has rolled the branch back.
     */
    int is_writable;
    /* Only for PostgreSQL.  1: the binding sees neither the program's SQL nor the session's settings, so
     * is_writable is only a guess.  The branch then begins with one or two more statements, by which the
     * library finds out for itself. */
    int is_unwatched;
} txc_connection_t;

enum { TXC_SQL_VALUES = 8, TXC_SQL_VALUE_SIZE = 96 };

/* The result of a step.  The library sets `lost` to 1 and all else to 0, so a step that the binding does not
 * run counts as a lost connection. */
typedef struct txc_sql_reply {
    int lost;         /* 0: the server has answered, with a result or an error */
    int native;       /* the error number of MariaDB or MySQL, or the return code of XA; 0: success */
    char sqlstate[8]; /* of the error; "": success */
    char tag[64];     /* PostgreSQL's command tag of the last statement; "" if the driver hides it */
    char text[256];   /* of the error */
    int warned;       /* 1: PostgreSQL has warned that it no longer waits for a synchronous standby */
    /* The first row of the last statement that has returned one, as text; SQL's NULL is "", and PostgreSQL's
     * booleans are t and f.  The binding may leave it out if the step has several statements. */
    int n_values;
    char values[TXC_SQL_VALUES][TXC_SQL_VALUE_SIZE];
} txc_sql_reply_t;

/* The purpose of a step.  If a phase fails, the steps that roll the branch back still have this phase. */
typedef enum txc_phase {
    TXC_PHASE_BEGIN = 1,
    TXC_PHASE_PREPARE = 2,
    TXC_PHASE_COMMIT = 3,
    TXC_PHASE_ONE_PHASE = 4,
    TXC_PHASE_ROLLBACK = 5
} txc_phase_t;

typedef enum txc_xa_call {
    TXC_XA_START = 1,
    TXC_XA_END = 2,
    TXC_XA_PREPARE = 3,
    TXC_XA_COMMIT = 4,
    TXC_XA_ROLLBACK = 5,
    TXC_XA_FORGET = 6
} txc_xa_call_t;

/* Work for one connection: either statements or a call of XA.  The library owns the step, which is valid
 * until the next call for the transaction.  The binding writes only the reply. */
typedef struct txc_step {
    txc_sql_reply_t reply;
    txc_phase_t phase;
    /* 1: if all steps of this list succeed without a warning, the operation's result is TXC_OK.  A remote
     * binding can then go on, and send the replies later. */
    int is_last;
    /* 1: the driver must not begin a transaction of its own before these statements.  No work of the program
     * is open on the connection.  Only PostgreSQL's steps have this. */
    int needs_autocommit;
    int n_sqls;
    txc_xa_call_t call; /* 0: the step has statements */
    int flags;          /* of the call: TMSUCCESS, TMFAIL, TMONEPHASE or TMNOFLAGS */
    int format_id;      /* with gtrid and bqual, this is the branch's XID */
    const char *gtrid, *bqual;
    /* Run these in order, without parameters, and stop at the first error.  For PostgreSQL, they may be
     * joined with semicolons. */
    const char *const *sqls;
    const char *rm;
    struct txc_step *next; /* for another connection; the steps of a list may run at the same time */
    int is_pipeline; /* 1: the statements must not be joined.  Only for a connection with `pipelines`. */
} txc_step_t;

/* Each of these three starts an operation, and does not block.  After TXC_OK, the binding must call
 * txc_tx_step or txc_tx_step_wait until it has the operation's result.  These results are those of
 * txc_tx_enlist_cb, txc_tx_commit_within and txc_tx_rollback.  TXC_EPROTO: the transaction has ended, or
 * another operation runs. */
static inline int txc_tx_enlist_start (txc_tx_t *tx, const char *rm, const txc_connection_t *connection);
/* Starts a commit.  wait_ms is that of txc_tx_commit_within. */
int txc_tx_commit_start (txc_tx_t *tx, uint32_t wait_ms);
/* Starts a rollback. */
int txc_tx_rollback_start (txc_tx_t *tx);
/* Starts the detach of a called service.  When it has ended, txc_tx_detach gives the receipt. */
int txc_tx_detach_start (txc_tx_t *tx);

/* Takes the replies to the last steps, and continues the operation.  Returns its result, or TXC_PENDING.
 * With TXC_PENDING, either run the list *steps, or, if that is NULL, wait until txc_client_ready returns tx.
 * Then call again.  Blocks only where txc_tx_poll does. */
int txc_tx_step (txc_tx_t *tx, txc_step_t **steps);

/* Does the same, but waits for the coordinator by itself.  So TXC_PENDING always comes with steps. */
int txc_tx_step_wait (txc_tx_t *tx, txc_step_t **steps);

/* Ask this after the last commit or rollback, or after a failed enlist.  Returns 1 if the connection for rm
 * is lost, leads to a server that the agent does not serve, may still have a transaction, or was rolled back
 * so late that the agent may be ending its session. Then close the connection after txc_tx_destroy, and do
 * not return it to a pool. Returns 0 if the connection is as it was before, or if none was enlisted. */
int txc_tx_must_discard (const txc_tx_t *tx, const char *rm);

/* Does the same as txc_client_outcome, for a binding that has lost its handle.  The binding promises that the
 * commit was never started, or that the transaction has enlisted connections on which no step of
 * TXC_PHASE_ONE_PHASE has run or will run.  A missing record then proves a rollback, even if the transaction
 * is not `recorded`. */
int txc_client_two_phase_outcome (txc_client_t *client, const char *gtrid, uint32_t wait_ms);

/* Finds the first statement in a text of PostgreSQL's SQL that would end the open transaction, so that a
 * binding can refuse the text before it is sent.  Returns "COMMIT", "END", "ROLLBACK", "ABORT" or "PREPARE
 * TRANSACTION", which is static, or NULL.  backslashes_escape is 1 if the server has reported that
 * standard_conforming_strings is off.  The text ends at its first NUL, as it does for the server.  The time
 * is linear.  Any thread may call this. */
const char *txc_sql_ending_command (const char *sql, int backslashes_escape);

/* --- settling: for a binding whose transactions must outlive the process that has the library ---
 *
 * A commit in one phase leaves no record.  Only the marker of its deciding branch tells the outcome. */

/* Lets other processes learn the outcome of a transaction that is not `recorded`.  Call it before the first
 * work.  It costs two messages to the leader, for which nobody waits.  TXC_OK; TXC_EPROTO: tx is not open. */
int txc_tx_share_outcome (txc_tx_t *tx);

/* After txc_tx_share_outcome: returns a name for the only branch that can commit in one phase, or NULL.  The
 * name is known after a statement at an agent, or with a step of TXC_PHASE_ONE_PHASE.  The transaction owns
 * the text.  Only the thread that uses tx may call this. */
const char *txc_tx_deciding_branch (txc_tx_t *tx);

/* Rolls a transaction of another process back unless it is decided, and returns its outcome as
 * txc_client_outcome does.  If the client's key has another name than that process's, it only asks.  branch
 * is the text of txc_tx_deciding_branch, or NULL.  is_two_phase makes the promise of
 * txc_client_two_phase_outcome.  Any thread may call this. */
int txc_client_settle (txc_client_t *client, const char *gtrid, const char *branch, int is_two_phase,
                       uint32_t wait_ms);

/* --- offers: for a binding whose calls of the library cross a network ---
 *
 * With an offer, a binding begins and prepares a branch without a call in between.  It need not know yet
 * which connection its pool will choose, or whether the program will use that database at all. */

/* Returns the kind of the connection for rm, once the last step of its enlist is known.  The same steps are
 * right for all connections of one kind.  Keep the kind with its connection for at most 30 s, and then enlist
 * that as usual, which checks the session again.  0: the connection has no kind. */
uint64_t txc_tx_connection_kind (txc_tx_t *tx, const char *rm);

/* Offers a branch in rm for a connection of this kind, without waiting.  Returns the step that begins the
 * branch.  Its `next` is the first step of the prepare, or NULL if that cannot be told in advance.  The
 * library owns both until txc_tx_offer_end.  The binding must obey `is_pipeline` in later steps.
 *
 * NULL: no offer is possible now, and nothing has changed.  Enlist as usual, which waits or tells the reason.
 */
const txc_step_t *txc_tx_offer (txc_tx_t *tx, const char *rm, uint64_t kind, int read_only);

/* Tells the replies to the offered steps; NULL stands for a step that has not run, and never will.  Run the
 * prepare only when the program's work in all databases is done.  It rules out a commit in one phase.
 *
 *   TXC_OK        the branch is enlisted, or is dropped because it has not begun
 *   TXC_PENDING   its beginning has failed: continue this enlist with txc_tx_step
 *   TXC_EPROTO    these steps were not offered; the transaction can only roll back
 *
 * An offer without this call counts as a lost connection when the transaction ends. */
int txc_tx_offer_end (txc_tx_t *tx, const char *rm, const txc_sql_reply_t *begin,
                      const txc_sql_reply_t *prepare);

/* --- the binary interface: these functions pass the size of a struct, which can grow (libtxcoord(3)) --- */

/* Implements txc_tx_enlist_start.  size: of the caller's *connection, in bytes. */
int txc_tx_enlist_start_sized (txc_tx_t *tx, const char *rm, const txc_connection_t *connection, size_t size);

static inline int txc_tx_enlist_start (txc_tx_t *tx, const char *rm_name, const txc_connection_t *connection)
{
    return txc_tx_enlist_start_sized (tx, rm_name, connection, sizeof *connection);
}

#if defined __GNUC__
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
