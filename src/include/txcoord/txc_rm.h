/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txc_rm.h - the interface between txagent and the plugin of a resource
 * manager.
 *
 * A plugin is a shared object that exports `txc_rm_switch`.  Its functions are
 * in six groups.  The first three resemble the XA switch of X/Open, and every
 * plugin has them.  The other three are optional:
 *
 *   connection   connect, and check the server
 *   branch       run statements, and prepare or end an open branch
 *   recovery     list and finish prepared branches
 *   markers      tell how a branch has ended, from a row that it has inserted;
 *                keep the state of three-phase commits
 *   sessions     find and end the sessions of applications
 *   server       let the databases of one server share its connections
 *
 * Threads: every function may block, if its comment does not say otherwise.
 * Only one thread at a time uses a connection, but any thread may call `cancel`
 * and `cut_off` meanwhile.  Any thread may call open, close and connect.  The
 * agent gives each connection a thread, unless the plugin has `use_loop`.
 *
 * A plugin never guesses an outcome after a lost connection: it answers
 * TXC_RM_LOST.
 */
#ifndef TXC_RM_H
#define TXC_RM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <txcoord/txc_codes.h>
#include <txcoord/txc_types.h>

#ifdef __cplusplus
extern "C" {
#endif

#define TXC_RM_ABI 31

typedef struct txc_rm txc_rm_t;           /* a configured resource manager; defined by the plugin */
typedef struct txc_rm_conn txc_rm_conn_t; /* a connection; defined by the plugin */

typedef enum txc_rm_status {
    TXC_RM_OK = 0,
    TXC_RM_READ_ONLY = 1, /* the branch wrote nothing; it is still open, until `end` is called */
    TXC_RM_ERROR = 2,     /* the operation has failed; after execute, the branch can still be rolled back */
    /* the resource manager has said, on a working connection, that the branch is rolled back */
    TXC_RM_ROLLED_BACK = 3,
    TXC_RM_LOST = 4,    /* the connection was lost, or is not possible: the result is unknown */
    TXC_RM_ABSENT = 5,  /* the resource manager does not have the branch */
    TXC_RM_RETRY = 6,   /* the operation is not possible now, for example on a read-only server */
    TXC_RM_UNKNOWN = 7, /* the account may not see the answer */
    /* the resource manager itself ended the branch; error.native is its XA_HEUR* code */
    TXC_RM_HEURISTIC = 8,
    TXC_RM_HELD = 9, /* another session has the branch */
    /* like RETRY, because another session has or waits for a lock on the whole table of the markers */
    TXC_RM_BLOCKED = 10,
    TXC_RM_ALONE = 11 /* the branch has committed, and its marker is TXC_RM_MARKER_ONE_PHASE */
} txc_rm_status_t;

/* An error that the plugin reports.  text describes the failure, and for checks also the remedy. */
typedef struct txc_rm_error {
    int code;   /* TXC_ERM, TXC_ERMFAIL, TXC_EREFUSED, TXC_EBRANCH, TXC_ELIMIT, TXC_ECONFIG, ... */
    int native; /* the resource manager's own error number; 0: none */
    char sqlstate[6];
    char text[256];
    char constraint[65]; /* the name of the violated constraint, or "" */
    /* Only from `execute`: a rollback to a savepoint can undo the failure.  Until such a statement has
     * succeeded, the plugin must fail all others, and must neither prepare nor commit the branch. */
    bool is_recoverable;
    /* Only from `connect`, with TXC_EOVERLOAD: the other databases of the server can still get connections.
     */
    bool is_database_full;
} txc_rm_error_t;

/* The key of a branch's marker.  A database stores the numbers as signed integers with the same bits. */
typedef struct txc_rm_key {
    uint64_t rm; /* stands for the cluster and the name of the resource manager */
    uint64_t session, n, token;
    char mode; /* a lower-case letter; stored with the key, but not a part of it */
} txc_rm_key_t;

/* A branch.  gtrid and bqual are printable, have at most 64 bytes each, and contain neither quotes nor
 * backslashes. */
typedef struct txc_rm_xid {
    int32_t format_id;
    const char *gtrid, *bqual;
    txc_rm_key_t key;
    /* The transaction's valid traceparent of W3C Trace Context, for `start` and `finish`.  It is not a part
     * of the branch's identity.  NULL: the transaction has none, or the agent does not know it. */
    const char *traceparent;
} txc_rm_xid_t;

/* Returns a value from the resource manager's section of the configuration, or NULL if it is not set.  The
 * key "plain_text" is set if the operator has accepted a link to another machine without TLS. */
typedef const char *(txc_rm_config_fn) (void *arg, const char *key);

/* --- connection -------------------------------------------------------------------------------- */

typedef uint32_t txc_rm_account_t;
enum {
    TXC_RM_WORK,     /* runs the statements of applications, and finishes the branches that it has prepared */
    TXC_RM_RECOVERY, /* does everything else, and never runs a statement of an application */
    TXC_RM_FIRST_KEY /* plus i: takes the place of the work account for the key of the login with index i */
};

/* The account of one key name. */
typedef struct txc_rm_login {
    const char *key; /* the key's name, for messages */
    const char *user;
    const char *password_file; /* NULL: the client library uses its own mechanisms */
} txc_rm_login_t;

typedef struct txc_rm_identity {
    uint64_t database;  /* identifies the database; the same for its replicas and backups; not 0 */
    bool ends_sessions; /* the account may end the sessions of applications, or never needs to */
    bool logs_prepares; /* readers of the server's log see a branch's rows as soon as it is prepared */
    /* A crash can undo a commit in one phase, so each branch must be prepared.  This must not change while
     * the lock of `check` is held. */
    bool needs_prepare;
    bool lists_server; /* `list_prepared` also lists the branches of the server's other databases */
    /* Only with `await_replicas`: a failover could lose a prepared branch before that function has returned.
     */
    bool is_replicated;
    /* Only with needs_prepare: a commit in one phase is safe nevertheless, because the plugin and the library
     * prepare the branch and commit it at once.  This needs `roll_back_alone`. */
    bool commits_alone;
    uint32_t schema_version; /* of txcoord's tables and routines; 0: the database has none */

    uint64_t
        secret[2]; /* the routine that inserts markers checks proofs with it; 0: unknown, or there is none */
    /* Only for connections that are enlisted with TXC_DIALECT_MARIADB: */
    char schema[193]; /* the database with txcoord's procedures, in ASCII and without quotes */
    bool is_mariadb;  /* the server is not MySQL */
} txc_rm_identity_t;

enum { TXC_RM_LARGE_ROW = 1 << 20 };

typedef void (txc_rm_warn_fn) (void *arg, const char *text);

/* The part of the database that `examine` checks. */
typedef enum txc_rm_scope {
    TXC_RM_SERVER,   /* the server's settings: a few quick queries, which the agent repeats regularly */
    TXC_RM_RIGHTS,   /* whether the agent's own accounts can commit a branch now: quick, but it may connect */
    TXC_RM_ACCOUNTS, /* the accounts and their tables: this can take long, and connect with each account */
    TXC_RM_HOSTS /* the other servers of the configuration, which may not answer: only when an operator asks
                  */
} txc_rm_scope_t;

typedef enum txc_rm_result {
    TXC_RM_FINE,
    TXC_RM_NOTE,    /* an operator should know this, but need not act */
    TXC_RM_WARNING, /* an operator must repair this, or accept it */
    TXC_RM_RISK,    /* the same, and until then the cluster is not healthy, because data is at risk */
    TXC_RM_UNSAFE,  /* the same, and until then no branch may begin, because one failure could split it */
    TXC_RM_FAILURE  /* an operator must repair this */
} txc_rm_result_t;

/* The result of one check.  Its texts are valid only during the call, and all but the first two may be
 * NULL. */
typedef struct txc_rm_finding {
    const char *check; /* the name by which an operator accepts a warning: at most 31 of [a-z0-9_] */
    const char *text;  /* describes the finding */
    txc_rm_result_t result;
    const char *consequence, *remedy;
    /* A sentence that says what a failover can lose.  That of the last finding which has one counts. */
    const char *failover;
} txc_rm_finding_t;
typedef void (txc_rm_finding_fn) (void *arg, const txc_rm_finding_t *finding);

/* When cut_off ends an operation. */
typedef enum txc_rm_cut {
    TXC_RM_CUT_IF_LOST,        /* only if the server says that it no longer runs the operation */
    TXC_RM_CUT_UNLESS_WORKING, /* also if the server cannot be asked */
    TXC_RM_CUT_ALWAYS          /* without asking: the operation has ignored its cancel */
} txc_rm_cut_t;

typedef struct txc_rm_connection {
    /* Checks the configuration, and makes *rm.  Does not connect.  name: of the resource manager. */
    txc_rm_status_t (*open) (const char *name, txc_rm_config_fn *config, void *arg, txc_rm_t **rm,
                             txc_rm_error_t *error);
    void (*close) (txc_rm_t **rm_p);

    /* Gives rm the accounts of keys, before its first connection: OK, or ERROR with TXC_ECONFIG.  The logins
     * stay valid until `close`.  A client can ruin its own account, so `check` must only warn of an account
     * of a key that does not work, and `connect` must refuse it.  NULL: the plugin has no such accounts. */
    txc_rm_status_t (*set_logins) (txc_rm_t *rm, uint32_t n, const txc_rm_login_t *logins,
                                   txc_rm_error_t *error);

    /* Makes a connection: OK or LOST.  error.code is TXC_ECONFIG if the server refuses the account or has no
     * such database, and TXC_ERMFAIL if a later attempt can succeed.  TXC_EPERM: the configuration has no
     * work account.  TXC_EOVERLOAD: the server has no free connection, so the branch waits for one. */
    txc_rm_status_t (*connect) (txc_rm_t *rm, txc_rm_account_t account, txc_rm_conn_t **conn,
                                txc_rm_error_t *error);
    void (*disconnect) (txc_rm_conn_t **conn_p);

    /* Returns true as long as the connection is usable.  Must not block. */
    bool (*is_alive) (const txc_rm_conn_t *conn);

    /* Returns true if the connection has received a row or a message of more than TXC_RM_LARGE_ROW bytes.
     * Client libraries never shrink their buffers, so the agent closes it after its branch.  Must not block.
     * Can be NULL. */
    bool (*is_bloated) (const txc_rm_conn_t *conn);

    /* Checks with one round trip that an idle connection works, and that it leads to the server on which this
     * lock is held (see `check`): OK, ERROR (it is not held there), LOST.  The agent calls this before it
     * uses a new connection, so an agent that was replaced changes nothing.  The markers of later branches on
     * conn test the same lock. */
    txc_rm_status_t (*ping) (txc_rm_conn_t *conn, uint64_t lock, txc_rm_error_t *error);

    /* Cancels the operation that is running on conn.  Any thread.  Must return after a limited time. */
    void (*cancel) (txc_rm_conn_t *conn);

    /* Called when an operation on conn takes long.  Any thread.  Must return after a limited time.  Asks the
     * server on another connection.  If the session of conn is gone, or has answered long ago, the answer was
     * lost: then the operation must end with TXC_RM_LOST.  A session that still works, or waits for a
     * synchronous standby, must not be disturbed, except with TXC_RM_CUT_ALWAYS.  NULL: not supported. */
    void (*cut_off) (txc_rm_conn_t *conn, txc_rm_cut_t when);

    /* Ends the session of the lost connection `dead` at the server, and waits until it is gone: OK, RETRY,
     * LOST.  conn has the recovery account.  NULL: the resource manager has no sessions. */
    txc_rm_status_t (*fence) (txc_rm_conn_t *conn, txc_rm_conn_t *dead, txc_rm_error_t *error);

    /* Makes this agent the one that serves the database, on a connection with the recovery account.
     *
     * First checks everything that makes the server unusable: privileges, tables, settings, versions, a
     * server that is a replica.  warn gets lines for the agent's log.
     *
     * Then takes two locks, which conn holds until it is disconnected.  One keeps other agents away.  If its
     * holder has sent nothing for the configured time, that session is ended; therefore the agent uses conn
     * every second.  The other lock has the number `lock`, which `ping` and the markers test.
     *
     * Finally ends the sessions that other agents and earlier runs have for this database, and waits until
     * they are gone.
     *
     * conn may be the only connection that the server gives.  The agent then uses it for all work of the
     * recovery account.  After TXC_ELOCKED, it can call this function again on the same connection.
     *
     * instance: the agent's name.  OK, RETRY, LOST, or ERROR with TXC_ECONFIG (error.text says what to do),
     * TXC_ERMFAIL (the server is not the primary), or TXC_ELOCKED (another agent holds the lock). */
    txc_rm_status_t (*check) (txc_rm_conn_t *conn, const char *instance, uint64_t lock, txc_rm_warn_fn *warn,
                              void *arg, txc_rm_error_t *error);

    /* Ends the session that holds the first lock of `check`, and waits until it is gone: OK, also if there is
     * none; RETRY, LOST.  conn has the recovery account.  NULL: not supported. */
    txc_rm_status_t (*evict) (txc_rm_conn_t *conn, txc_rm_error_t *error);

    /* Tells which database this is, and what the recovery account may do: OK, RETRY, LOST. */
    txc_rm_status_t (*identify) (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error);

    /* Calls found for each check of the scope, also for those that pass.  Changes nothing.  conn has the
     * recovery account.  OK, RETRY, LOST.  NULL: the plugin has nothing to examine. */
    txc_rm_status_t (*examine) (txc_rm_conn_t *conn, txc_rm_scope_t scope, txc_rm_finding_fn *found,
                                void *arg, txc_rm_error_t *error);

    /* Mends what a crash of the server has left, after `check` and before the agent serves the database.  It
     * is not called for a database that is being restored to an earlier time.  OK, RETRY, LOST.  NULL: never
     * needed. */
    txc_rm_status_t (*repair) (txc_rm_conn_t *conn, txc_rm_warn_fn *warn, void *arg, txc_rm_error_t *error);
} txc_rm_connection_t;

/* --- branch ------------------------------------------------------------------------------------ */

typedef struct txc_rm_param {
    const char *value; /* size bytes, followed by a NUL byte; NULL: SQL's NULL */
    size_t size;
    txc_type_t type; /* the type that the text should have; nobody has checked this */
} txc_rm_param_t;

/* Gives a statement the data that it reads from the application, as COPY FROM STDIN does.  The agent
 * implements it. */
typedef struct txc_rm_source {
    void *arg;
    /* Waits for the next bytes, which stay valid until the next call.  Returns TXC_OK, with *size 0 at the
     * end.  After any other result the data is incomplete, so the statement must fail. */
    int (*read) (void *arg, const char **data, size_t *size);
} txc_rm_source_t;

typedef struct txc_rm_statement {
    const char *sql; /* with a NUL byte at the end */
    size_t size;     /* in bytes, without the NUL byte */
    int n_params;
    const txc_rm_param_t *params;
    const txc_rm_source_t *source; /* NULL: the application cannot send data to this statement */
} txc_rm_statement_t;

/* Checks the number of rows of a statement that has succeeded.  The agent implements it. */
typedef struct txc_rm_check {
    void *arg;
    /* Call this when the sink has the whole result, and before you wait for a later statement.  False: the
     * statement has failed with *error, so send no later one.  If the server already has some, read their
     * answers: the agent calls `cancel` if that takes long. */
    bool (*passes) (void *arg, txc_rm_error_t *error);
} txc_rm_check_t;

/* Receives the result of a statement while it is read.  The agent implements it.  Values must be valid only
 * during the call.  If a function does not return 0 (the result is too large), execute must stop, and return
 * TXC_RM_ERROR with TXC_ELIMIT.  `row` can wait for the application, until the transaction's time-out, so
 * the plugin must not call it while it holds a mutex that another connection needs. */
typedef struct txc_rm_sink {
    void *arg;
    int (*columns) (void *arg, int n, const char *const *names, const char *const *types);
    int (*row) (void *arg, int n, const char *const *values,
                const size_t *sizes);                            /* values[i] NULL: SQL's NULL */
    void (*done) (void *arg, int64_t affected, const char *tag); /* affected -1: unknown */
    /* Tells the first value that the statement has generated for a key.  The call is optional, after done. */
    void (*insert_id) (void *arg, uint64_t id);
    /* Tells how many rows an UPDATE has found, if `affected` lacks some because their values stay the same.
     * The call is optional, after done.  The function can be NULL. */
    void (*matched) (void *arg, int64_t rows);
    /* Tells that the next row may be large, before the client library reads it.  This function and `row` can
     * wait until the agent has memory.  This one returns TXC_OK, or TXC_ETIMEDOUT after wait_ms (-1: never),
     * or TXC_ECANCELED: the plugin should give the connection up.  The call is optional.  The function can be
     * NULL. */
    int (*expect_large) (void *arg, int wait_ms);
    /* Takes expect_large back, because the server has paused after `size` bytes of the row.  The call is
     * optional.  The function is NULL if expect_large is. */
    void (*stalled) (void *arg, size_t size);
    /* NULL: later statements may run after any result.  If the plugin ignores this field, the agent checks
     * the rows when all statements have ended. */
    const txc_rm_check_t *check;
} txc_rm_sink_t;

typedef struct txc_rm_branch_options {
    int isolation;            /* a txc_isolation_t of txcoord.h */
    uint32_t lock_timeout_ms; /* 0: the default of the resource manager */
    int read_only;            /* 1: the resource manager should refuse writes */
    /* The transaction is serializable across databases.  So the branch must not vote yes before all such
     * branches have committed that precede it in a conflict.  It is prepared even if it only reads.  If the
     * plugin has `validate`, it never commits in one phase.  Only a plugin with `can_keep_order` gets this
     * option. */
    bool keeps_order;
    uint32_t timeout_ms; /* what is left of the transaction's time; 0: not known */
} txc_rm_branch_options_t;

typedef enum txc_rm_end {
    TXC_RM_END_ROLLBACK,  /* roll back a branch that is active, has failed, or is read-only: OK, LOST */
    TXC_RM_END_READ_ONLY, /* commit a branch for which prepare has answered READ_ONLY: OK, LOST */
    TXC_RM_END_ONE_PHASE  /* commit an active branch, with a marker if it wrote: OK, ROLLED_BACK, LOST */
} txc_rm_end_t;

typedef enum txc_rm_snapshot {
    /* Ends an earlier snapshot of this branch, and does all slow work: cleans the session, and tests the
     * connection. */
    TXC_RM_RESERVE = 1,
    /* Fixes the snapshot, and then tests the lock of `ping`.  Commits wait meanwhile, so this must be one
     * round trip. */
    TXC_RM_TAKE,
    /* The same, and gives the sink one row of five texts: kind ("postgresql", "mariadb", "mysql"), database
     * (its name), identity (NULL: the agent fills it in), and log and position, which say where the
     * database's log ends (NULL: there is no log). */
    TXC_RM_TAKE_POSITION
} txc_rm_snapshot_t;

/* What the next branch finds on a reserved connection. */
typedef enum txc_rm_sequel {
    TXC_RM_FIRST, /* The connection is reserved from now on, and its session must be like a new one. */
    TXC_RM_NEXT,  /* The session stays as it is. */
    TXC_RM_UNDOES /* The last branch was prepared, and has been rolled back since, perhaps by another
                     connection. */
} txc_rm_sequel_t;

/* These functions work on the branch that is open on conn, which has the work account or that of a key. */
typedef struct txc_rm_branch {
    /* Begins a branch.  The plugin may send the command together with the first statement.  The branch must
     * find the session like a new one, whatever earlier branches have done, unless `reserve` was called. */
    txc_rm_status_t (*start) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                              const txc_rm_branch_options_t *options, txc_rm_error_t *error);

    /* Runs n statements (at least one) in order, with as few round trips as possible.  Statement i gives its
     * result to sinks[i]; sinks can be NULL.  *n_done receives the number of statements before the first one
     * that has not succeeded, which status and error describe.  Later statements may have run.
     *
     * If prepare_status is not NULL, these are the branch's last statements: if all succeed, the plugin also
     * prepares the branch.  A branch with a failed statement must never stay prepared. */
    txc_rm_status_t (*execute) (txc_rm_conn_t *conn, int n, const txc_rm_statement_t *statements,
                                const txc_rm_sink_t *sinks, int *n_done, txc_rm_status_t *prepare_status,
                                txc_rm_error_t *error);

    /* Prepares the branch: OK, READ_ONLY, ROLLED_BACK, LOST.  With markers, a branch is never prepared
     * without its marker.  A last resource commits the branch instead. */
    txc_rm_status_t (*prepare) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);

    /* Ends a branch that is not prepared. */
    txc_rm_status_t (*end) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_end_t how,
                            txc_rm_error_t *error);

    /* Takes the place of `start` for a branch that only reads: OK, ERROR, LOST.  After a take, `execute` sees
     * this snapshot or fails; it never begins another one.  `end` rolls the branch back.  NULL: the resource
     * manager has no snapshots. */
    txc_rm_status_t (*snapshot) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_snapshot_t step,
                                 const txc_rm_branch_options_t *options, const txc_rm_sink_t *sink,
                                 txc_rm_error_t *error);

    /* Precedes each branch on a connection that serves one client until it is closed: OK, LOST.  Such
     * branches share their session, as the transactions of the server's own client do.  The plugin never
     * resets that session: it counts the connection as lost instead, and here answers LOST with TXC_ELOST.
     * The end of a snapshot with TXC_RM_END_READ_ONLY keeps its settings.  NULL: the resource manager has no
     * sessions. */
    txc_rm_status_t (*reserve) (txc_rm_conn_t *conn, txc_rm_sequel_t sequel,
                                const txc_rm_branch_options_t *options, txc_rm_error_t *error);
} txc_rm_branch_t;

/* --- recovery ---------------------------------------------------------------------------------- */

/* A branch that the resource manager lists as prepared. */
typedef struct txc_rm_found {
    int32_t format_id;
    char gtrid[65], bqual[65];
    uint64_t age_ms; /* 0: unknown */
    const char
        *remedy; /* tells an operator who can roll it back, and how; valid during the call; can be NULL */
} txc_rm_found_t;
typedef void (txc_rm_found_fn) (void *arg, const txc_rm_found_t *branch);

/* A program to which the server sends its log. */
typedef struct txc_rm_standby {
    uint64_t id;         /* identifies its connection; not 0 */
    const char *name;    /* for operators; valid during the call */
    uint64_t flushed;    /* the position up to which it has the log on its disk */
    uint64_t lag_ms;     /* how late its latest report of that position was; 0: not known */
    bool is_server;      /* it replays the log, so it could be promoted; false for backups and subscribers */
    bool is_named;       /* the configuration names it among those that may be promoted */
    bool is_streaming;   /* it has once caught up on this connection */
    bool is_synchronous; /* its reports end the server's own waits */
} txc_rm_standby_t;
typedef void (txc_rm_standby_fn) (void *arg, const txc_rm_standby_t *standby);

typedef struct txc_rm_log {
    /* All that was prepared or committed before the call lies below this position.  It may be 0 if no program
     * gets the log. */
    uint64_t flushed;
    uint32_t n_synchronous; /* for how many standbys the server's own commits wait */
    bool has_names;         /* the configuration names the standbys that may be promoted */
} txc_rm_log_t;

typedef struct txc_rm_recovery {
    /* Calls found for each prepared branch, of any cluster: OK, RETRY, LOST. */
    txc_rm_status_t (*list_prepared) (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg,
                                      txc_rm_error_t *error);

    /* Commits or rolls back a prepared branch, on its own or any other connection: OK, ABSENT, HELD, RETRY,
     * HEURISTIC, LOST.  With the recovery account, this must work whichever account has prepared it.  ABSENT
     * can also mean that another transaction had the name. */
    txc_rm_status_t (*finish) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit,
                               txc_rm_error_t *error);

    /* Lets the resource manager forget a heuristic end, which it lists until then.  NULL: it keeps none. */
    txc_rm_status_t (*forget) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);

    /* Repeats what `prepare` checks after it has prepared a branch with keeps_order, because its answer was
     * lost.  The branch may also lack this option.  conn has the recovery account.  OK; ERROR: the branch
     * must be rolled back; LOST.  NULL: `prepare` checks nothing at that point. */
    txc_rm_status_t (*validate) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);

    /* A transaction commits only when the servers that could replace this one have its prepared branch.  A
     * plugin has at most one of these two functions for that.  conn has the recovery account.
     *
     * list_standbys fills in *log, and calls found for each program that gets the log now.  It does not wait,
     * and the agent repeats it.  OK, RETRY, LOST.
     *
     * await_replicas is for a server that cannot tell how far its replicas are.  OK: a failover keeps all
     * that was prepared or committed before the call, even if the session's own wait was cut short.  RETRY:
     * that is not certain.  LOST. */
    txc_rm_status_t (*list_standbys) (txc_rm_conn_t *conn, txc_rm_log_t *log, txc_rm_standby_fn *found,
                                      void *arg, txc_rm_error_t *error);
    txc_rm_status_t (*await_replicas) (txc_rm_conn_t *conn, txc_rm_error_t *error);
} txc_rm_recovery_t;

/* --- server ------------------------------------------------------------------------------------ */

struct txc_rm_cursor;

/* Each connection in this group has the recovery account. */
typedef struct txc_rm_server {
    /* Returns a text that is the same for resource managers whose configurations lead to the same server.  It
     * is valid until `close`.  Must not block. */
    const char *(*address) (const txc_rm_t *rm);

    /* Sets *is_taken if a session holds the first lock of `check`, and does not wait for it: OK, RETRY, LOST.
     */
    txc_rm_status_t (*test_lock) (txc_rm_conn_t *conn, bool *is_taken, txc_rm_error_t *error);

    /* Tells how many connections the branches of an agent may use together, if it serves n_databases of this
     * server: OK, RETRY, LOST. */
    txc_rm_status_t (*budget) (txc_rm_conn_t *conn, uint32_t n_databases, uint32_t *connections,
                               txc_rm_error_t *error);

    /* Calls found for each prepared branch in any database of the server: OK, RETRY, LOST. */
    txc_rm_status_t (*list_prepared) (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg,
                                      txc_rm_error_t *error);

    /* May be NULL.  Takes the place of `identify`, `list_markers` and `list_sessions` in the scan of an idle
     * database, at a part of their cost.  OK: rm has no marker, not even an uncommitted one, and so no
     * branch; *identity and *cursor are set.  UNKNOWN: the caller must use those functions.  LOST. */
    txc_rm_status_t (*glance) (txc_rm_conn_t *conn, uint64_t rm, txc_rm_identity_t *identity,
                               struct txc_rm_cursor *cursor, txc_rm_error_t *error);
} txc_rm_server_t;

/* --- markers ----------------------------------------------------------------------------------- */

/* The state of a marker in the database, or the action of a sweep for this marker. */
typedef enum txc_rm_marker_kind {
    /* The branch has committed.  Sweep: delete the marker.  If it is missing or refused, make it LOST */
    TXC_RM_MARKER_COMMITTED = 1,
    /* The session has one-phase commits; n and token are 0.  Sweep: delete their markers below n */
    TXC_RM_MARKER_ONE_PHASE = 2,
    TXC_RM_MARKER_LOST = 3, /* the database lacks a commit */
    /* The database may lack a commit.  Sweep: as COMMITTED, but make a missing marker UNSURE */
    TXC_RM_MARKER_UNSURE = 4,
    TXC_RM_MARKER_HEURISTIC = 5, /* sweep: delete the marker if it is COMMITTED */
    TXC_RM_MARKER_REPAIRED = 7   /* sweep: delete the marker in any state */
} txc_rm_marker_kind_t;

typedef struct txc_rm_marker {
    txc_rm_key_t key;
    txc_rm_marker_kind_t kind;
} txc_rm_marker_t;
typedef void (txc_rm_marker_fn) (void *arg, const txc_rm_marker_t *marker);

/* How far the markers have been swept.  The plugin only stores and compares it.  All 0: never. */
typedef struct txc_rm_cursor {
    uint64_t round, slot;
    uint32_t replica;
    bool gap;
    bool is_foreign; /* only from list_markers: this rm has no cursor, but another one has */
} txc_rm_cursor_t;

typedef enum txc_rm_direction {
    TXC_RM_UNDECIDED,
    TXC_RM_COMMIT,
    TXC_RM_ABORT,
    TXC_RM_REFUSED /* only as an outcome: aborted before the branch could vote */
} txc_rm_direction_t;

/* The state of a participant of a three-phase commit.  The plugin only stores and compares it. */
typedef struct txc_rm_participant_state {
    uint64_t elected, attempt;
    uint32_t readers;
    txc_rm_direction_t attempted, outcome;
} txc_rm_participant_state_t;

/* The row of a participant.  Its key is the name of the resource manager, and the first four numbers. */
typedef struct txc_rm_participant {
    uint64_t cluster, session, n, token;
    char mode; /* a lower-case letter */
    txc_rm_participant_state_t state;
    const char *roster; /* lines of printable ASCII, without a NUL byte at the end; it never changes */
    size_t roster_size; /* less than 64 KiB */
} txc_rm_participant_t;
typedef void (txc_rm_participant_fn) (void *arg, const txc_rm_participant_t *row);

typedef enum txc_rm_change_kind {
    TXC_RM_INSERT, /* fails if a row has this key */
    TXC_RM_UPDATE, /* fails unless the row exists in the state `before` */
    TXC_RM_DELETE  /* succeeds also if the row is missing */
} txc_rm_change_kind_t;

typedef struct txc_rm_change {
    txc_rm_change_kind_t kind;
    txc_rm_participant_t row;
    txc_rm_participant_state_t before;
} txc_rm_change_t;

/* These functions run on connections with the recovery account.  None of them waits for a branch.  If
 * another session keeps the table of the markers locked, settle, list_markers and sweep answer BLOCKED.
 *
 * The agent believes each marker, and ignores a prepared transaction whose marker is not held.  So the
 * database must let only the agent and the branch's own application insert a marker. */
typedef struct txc_rm_markers {
    /* Tells from its marker how a branch has ended.  OK: it has committed.  ALONE: it has committed in one
     * phase, and that is on disk.  HELD: the marker belongs to a transaction that is open or prepared.
     * ABSENT: it has not committed so far.  With refuse, the plugin first commits a marker that makes every
     * later commit of this branch fail.  RETRY, LOST. */
    txc_rm_status_t (*settle) (txc_rm_conn_t *conn, const txc_rm_key_t *key, bool refuse,
                               txc_rm_error_t *error);

    /* Optional; see commits_alone.  Rolls a prepared branch back if a commit in one phase has left it.  OK:
     * it is no longer prepared.  UNKNOWN: it was prepared for a vote, and stays.  HELD, RETRY, LOST.
     * `list_prepared` must not list such a branch while its session can still commit it. */
    txc_rm_status_t (*roll_back_alone) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);

    /* Reads the cursor for rm (txc_rm_key_t).  Then, if found is not NULL, calls it for at most `max` markers
     * of ended transactions, without the refused ones.  Markers of commits come before the lost ones, so that
     * `max` never hides a commit behind them.  Lost ones are in the order of their sessions.  OK, RETRY,
     * LOST. */
    txc_rm_status_t (*list_markers) (txc_rm_conn_t *conn, uint64_t rm, txc_rm_cursor_t *cursor, uint32_t max,
                                     txc_rm_marker_fn *found, void *arg, txc_rm_error_t *error);

    /* Carries out the n markers and moves the cursor, in one transaction.  OK.  RETRY: nothing was changed,
     * because the cursor is not `from`, or one of the branches is still prepared.  ERROR, LOST. */
    txc_rm_status_t (*sweep) (txc_rm_conn_t *conn, uint64_t rm, const txc_rm_cursor_t *from,
                              const txc_rm_cursor_t *to, uint32_t n, const txc_rm_marker_t *markers,
                              txc_rm_error_t *error);

    /* Calls found for each participant of this resource manager, in any cluster.  A row can be visible before
     * it is safe, so the plugin writes the rows again.  OK: they are on disk and on synchronous replicas.
     * RETRY, LOST. */
    txc_rm_status_t (*read_participants) (txc_rm_conn_t *conn, txc_rm_participant_fn *found, void *arg,
                                          txc_rm_error_t *error);

    /* Makes n changes of different rows, and then tests the lock of `ping`, in one transaction.  OK: the
     * changes are on disk and on synchronous replicas.  RETRY: a change, the test or the commit has failed.
     * LOST. */
    txc_rm_status_t (*write_participants) (txc_rm_conn_t *conn, uint32_t n, const txc_rm_change_t *changes,
                                           txc_rm_error_t *error);
} txc_rm_markers_t;

/* --- sessions ---------------------------------------------------------------------------------- */

/* A session of an application that has an enlisted branch. */
typedef struct txc_rm_session {
    /* The server's number for it.  Give 0 if another account could have faked the session's claim to the
     * branch, because the agent rolls transactions back for the waits of this number. */
    uint64_t session;
    txc_rm_key_t key;
    bool prepared;        /* the branch is prepared, and the session may still hold it */
    bool is_beyond_reach; /* end_session cannot end it, so the agent only names it to operators */
} txc_rm_session_t;
typedef void (txc_rm_session_fn) (void *arg, const txc_rm_session_t *session);

/* Describes a session to operators: its user, its program and its statement.  NULL: unknown. */
typedef struct txc_rm_party {
    const char *text;           /* only for keys that may read this database */
    const char *without_values; /* for all others */
} txc_rm_party_t;

/* A session that waits for a lock, and one that has this lock. */
typedef struct txc_rm_wait {
    uint64_t waiter, blocker;       /* the server's numbers; blocker 0: a prepared branch without a session */
    const txc_rm_found_t *prepared; /* with blocker 0: this branch; NULL: unknown */
    uint64_t waits_ms;
    txc_rm_party_t waiter_is, blocker_is;
    /* NULL if the server has named the blocker.  Otherwise the blocker is a guess, or 0 for none, and this
     * static text tells operators why, and how to find out. */
    const char *guess;
} txc_rm_wait_t;
typedef void (txc_rm_wait_fn) (void *arg, const txc_rm_wait_t *wait);

/* Except for `session`, these functions run on connections with the recovery account. */
typedef struct txc_rm_sessions {
    /* Returns the server's number for the session of conn.  Must not block. */
    uint64_t (*session) (const txc_rm_conn_t *conn);

    /* Calls found for each session of an application that has a branch of rm (txc_rm_key_t): OK, RETRY,
     * BLOCKED, LOST. */
    txc_rm_status_t (*list_sessions) (txc_rm_conn_t *conn, uint64_t rm, txc_rm_session_fn *found, void *arg,
                                      txc_rm_error_t *error);

    /* Calls found for each session of the server that waits for a lock, and each one that it waits for.
     * describe: also fill in the texts for operators.  OK, UNKNOWN, LOST. */
    txc_rm_status_t (*lock_waits) (txc_rm_conn_t *conn, bool describe, txc_rm_wait_fn *found, void *arg,
                                   txc_rm_error_t *error);

    /* Ends the session that has this branch, and waits until it is gone.  A session that has another
     * transaction by now must not be disturbed.  prepared: `finish` has just answered HELD; otherwise a
     * prepared branch is left alone.  OK: no session has the branch, and error.text names the session if one
     * was ended.  RETRY, LOST. */
    txc_rm_status_t (*end_session) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool prepared,
                                    txc_rm_error_t *error);

    /* For how long the server caches the list of waits after a query; 0: the list is always current. */
    uint32_t lock_waits_ms;

    /* An enlisted branch inserts its marker when it begins.  So without a marker, no session has the
     * branch. */
    bool marks_at_begin;
} txc_rm_sessions_t;

/* --- setup ------------------------------------------------------------------------------------- */

typedef enum txc_rm_say {
    TXC_RM_SAY_SQL,  /* a statement of a dry run, as the database's own shell reads it */
    TXC_RM_SAY_NOTE, /* something that the administrator should know */
    TXC_RM_SAY_TASK  /* something that the administrator must still do, such as a restart */
} txc_rm_say_t;

/* The two scripts of `txctl setup --script`.  For them, a plugin makes a dry run without a connection.  Each
 * script can be repeated. */
typedef enum txc_rm_script {
    TXC_RM_NO_SCRIPT,
    /* The objects inside of the database.  This script names no database and no account, and leaves the
     * session as it was, so that it fits into a migration. */
    TXC_RM_SCRIPT_SCHEMA,
    TXC_RM_SCRIPT_ROLES /* all the rest; it runs after the first script */
} txc_rm_script_t;

/* The options of `txctl setup`, which txctl(8) explains.  NULL: the option was not given. */
typedef struct txc_rm_setup {
    const char *url;      /* of the database, with the administrator's account */
    const char *password; /* of the administrator; NULL: the URL or the client library has it */
    const char *work, *recovery, *account, *group;
    const char *kill_procedure;
    /* If `work` is taken by anybody but this database, the plugin appends a number to it, from 2 on.  The
     * work account also gets a recovery account of its own. */
    bool needs_own_accounts;
    /* The next two name grants for `account`, or else for the work account.  `say` shows them. */
    bool grants_tables; /* An account that is new in this database gets its present tables, but no views. */
    const char *tables; /* TABLE or SCHEMA.TABLE, with commas between them; %HH stands for any byte */
    bool accepts_plain_text; /* The link to another machine needs no TLS. */
    bool dry_run;
    txc_rm_script_t script; /* only with dry_run */
    bool remove;            /* undo the setup */
    bool force; /* with remove: also if the tables have rows that a coordinator or an operator may need */
    /* The request comes from `txcoord dev`, which owns the agent's accounts.  The work account may use tables
     * that are created later, and the administrator may enlist its own connections. */
    bool is_development;
    bool sets_passwords;   /* Existing accounts also get the passwords that `login` returns. */
    uint32_t n_databases;  /* how many databases of this server the cluster will have; 0: not known */
    bool must_be_new;      /* fail if the database is already set up */
    const char *extra_sql; /* a repeatable statement for the administrator to run before the grants */

    void *arg;
    /* Names an account of the agent.  If is_new, the plugin will create it with the password that this
     * function returns, which has less than 256 bytes and is valid until the next call.  NULL, with error
     * set: the setup must fail. */
    const char *(*login) (void *arg, txc_rm_account_t account, const char *user, bool is_new,
                          txc_rm_error_t *error);
    void (*say) (void *arg, txc_rm_say_t kind, const char *text);
    /* Names a key of the plugin that the resource manager's section needs, besides those of the logins. */
    void (*setting) (void *arg, const char *key, const char *value);
} txc_rm_setup_t;

/* Connects as an administrator, and creates the agent's accounts, their grants, and the tables of the
 * markers. Can be repeated at any time.  OK, or ERROR with TXC_EINVAL or TXC_ECONFIG (the request), TXC_EPERM
 * (a password could help), TXC_ERMFAIL (no connection), or TXC_ERM (the server has refused a statement).
 * After these errors nothing was changed: TXC_ECONFLICT (must_be_new does not hold), and for a removal
 * TXC_ENOTREADY (a branch is open or prepared) and TXC_ELOCKED (an agent serves the database). */
typedef txc_rm_status_t (txc_rm_setup_fn) (const txc_rm_setup_t *request, txc_rm_error_t *error);

/* --- the plugin -------------------------------------------------------------------------------- */

/* The agent's loop, which runs branches as coroutines.  While one of them is in these functions, the others
 * run on the same thread.  So the caller must hold no mutex, and keep nothing in thread-local variables.
 * Outside of a coroutine, these functions simply block. */
typedef struct txc_rm_loop {
    /* Waits as poll(2) does for one descriptor.  fd -1: only pauses.  timeout_ms -1: no limit.  Returns false
     * after the time-out. */
    bool (*wait) (int fd, short events, int timeout_ms);
    /* Lets the others run if the caller has run for long.  Cheap enough for each row of a result. */
    void (*yield) (void);
    /* Calls a function that can block on another thread, and waits until it returns. */
    void (*block) (void (*call) (void *arg), void *arg);
} txc_rm_loop_t;

typedef struct txc_rm_switch {
    uint32_t abi;            /* TXC_RM_ABI */
    const char *name;        /* "pgsql" */
    const char *const *keys; /* the plugin's configuration keys; the last one is NULL */
    /* A prepared branch belongs to no connection, so the agent can use the connection for others at once. */
    bool detaches;
    /* A branch is one statement, which prepares it.  If its answer is lost, the agent rolls it back with
     * `finish`, which must also stop a statement that arrives later. */
    bool is_service;
    /* The plugin obeys the configuration key last_resource. */
    bool can_be_last;
    /* The plugin obeys the option keeps_order of a branch. */
    bool can_keep_order;

    const txc_rm_connection_t *connection;
    const txc_rm_branch_t *branch;
    const txc_rm_recovery_t *recovery;
    /* NULL: there are no markers, so a branch that is missing at its commit counts as committed. */
    const txc_rm_markers_t *markers;
    const txc_rm_sessions_t *sessions; /* NULL: the agent sees no sessions */
    const txc_rm_server_t *server;     /* NULL: each resource manager stands alone */
    txc_rm_setup_fn *setup;            /* NULL: `txctl setup` cannot prepare this kind of resource manager */

    /* Gives the plugin the agent's loop, before the first connection.  A plugin with this function promises
     * that `ping`, `finish` and the group `branch` wait only through the loop, on all connections but those
     * of the recovery account.  NULL: these functions block. */
    void (*use_loop) (const txc_rm_loop_t *loop);
} txc_rm_switch_t;

/* Returns the plugin's functions.  The structure is static. */
const txc_rm_switch_t *txc_rm_switch (void);

#ifdef __cplusplus
}
#endif

#endif
