/*
 * txc_rm.h - the interface between txagent and the plugin of a resource
 * manager.
 *
 * It is similar to the XA switch of X/Open.  Additional functions execute
 * statements, end old sessions, and say how a branch has ended.  A plugin is a
 * shared object that exports `const txc_rm_switch_t *txc_rm_switch (void)`.
 *
 * Threads: every function may block, if its comment does not say otherwise.
 * Only one thread at a time uses a connection, but any thread may call `cancel`
 * and `cut_off` meanwhile.  Any thread may call open, close, and the functions
 * with a `txc_rm_t`.
 *
 * A plugin never guesses an outcome after a lost connection: it answers
 * TXC_RM_LOST.
 */
#ifndef TXC_RM_H
#define TXC_RM_H

#include <stddef.h>
#include <stdint.h>

#include <txcoord/txc_codes.h>
#include <txcoord/txc_types.h>

#ifdef __cplusplus
extern "C" {
#endif

#define TXC_RM_ABI 7

typedef struct txc_rm txc_rm_t;           /* a configured resource manager; defined by the plugin */
typedef struct txc_rm_conn txc_rm_conn_t; /* a connection; defined by the plugin */

typedef enum txc_rm_status {
    TXC_RM_OK = 0,
    TXC_RM_READ_ONLY =
        1, /* prepare: the branch wrote nothing; it is still open, and ends with commit or rollback */
    /* execute: the statement was refused or has failed; the branch can still be rolled back */
    TXC_RM_ERROR = 2,
    /* the resource manager has said, on a working connection, that the branch is rolled back */
    TXC_RM_ROLLED_BACK = 3,
    TXC_RM_LOST = 4,   /* the connection was lost, or is not possible: the result is unknown */
    TXC_RM_ABSENT = 5, /* the resource manager does not list the branch */
    /* the branch is listed, but cannot be ended now (held, busy, read-only server): try again */
    TXC_RM_RETRY = 6,
    TXC_RM_UNKNOWN = 7,  /* evidence: there is no proof */
    TXC_RM_HEURISTIC = 8 /* the resource manager itself ended the branch; error.native is its XA_HEUR* code */
} txc_rm_status_t;

/* A commit at another copy of the data, and whether this copy has it. */
typedef enum txc_rm_part {
    TXC_RM_PART_HERE = 0,  /* it has the commit, or still lists the branch as prepared */
    TXC_RM_PART_LOST = 1,  /* it does not have the commit */
    TXC_RM_PART_UNSURE = 2 /* unknown */
} txc_rm_part_t;
typedef struct txc_rm_commit {
    const char *evidence; /* as returned by prepare */
    uint64_t behind;      /* a position of the database's log (see `position`) after the commit; 0: unknown */
    int elsewhere;        /* not 0: it was committed at a copy that had another identity */
    int lacked;  /* not 0: a copy has lacked it since, so its position may belong to something else by now */
    int retried; /* not 0: not committed at the first attempt, so perhaps after the server's last start */
    txc_rm_part_t part; /* the answer of the plugin */
} txc_rm_commit_t;

/* Filled in by the plugin.  text says what happened, and for checks also what to do. */
typedef struct txc_rm_error {
    int code;   /* TXC_ERM, TXC_ERMFAIL, TXC_EREFUSED, TXC_EBRANCH, TXC_ELIMIT, TXC_ECONFIG, ... */
    int native; /* the resource manager's own error number; 0: none */
    char sqlstate[6];
    char text[256];
} txc_rm_error_t;

/* A branch.  gtrid and bqual are printable, have at most 64 bytes each, and contain neither quotes nor
 * backslashes. */
typedef struct txc_rm_xid {
    int32_t format_id;
    const char *gtrid, *bqual;
} txc_rm_xid_t;

/* Evidence is a printable text, with which the plugin can later find out how a branch has ended, and end its
 * session. */
#define TXC_RM_EVIDENCE_SIZE 96
/* The evidence of an enlisted branch whose session the library does not know (TXC_DIALECT_CALLS). */
#define TXC_RM_NO_SESSION "calls"

typedef struct txc_rm_param {
    const char *value; /* size bytes, followed by a NUL byte; NULL: SQL's NULL */
    size_t size;
    txc_type_t type; /* the type that the text should have; nobody has checked this */
} txc_rm_param_t;

typedef struct txc_rm_statement {
    const char *sql; /* with a NUL byte at the end */
    size_t size;     /* in bytes, without the NUL byte */
    int n_params;
    const txc_rm_param_t *params;
} txc_rm_statement_t;

/* Receives the result of a statement while it is read.  The agent implements it.  Values must be valid only
 * during the call.  If a function does not return 0 (the result is too large), execute must stop, and return
 * TXC_RM_ERROR with TXC_ELIMIT. */
typedef struct txc_rm_sink {
    void *arg;
    int (*columns) (void *arg, int n, const char *const *names, const char *const *types);
    int (*row) (void *arg, int n, const char *const *values,
                const size_t *sizes);                            /* values[i] NULL: SQL's NULL */
    void (*done) (void *arg, int64_t affected, const char *tag); /* affected -1: unknown */
} txc_rm_sink_t;

typedef struct txc_rm_branch_options {
    int isolation;            /* a txc_isolation_t of txcoord.h */
    uint32_t lock_timeout_ms; /* 0: the default of the resource manager */
} txc_rm_branch_options_t;

/* A branch that the resource manager lists as prepared. */
typedef struct txc_rm_found {
    int32_t format_id;
    char gtrid[65], bqual[65];
    uint64_t age_ms; /* 0: unknown */
    char evidence[TXC_RM_EVIDENCE_SIZE];
} txc_rm_found_t;

/* A session that waits for a lock, and one that has it. */
typedef struct txc_rm_wait {
    uint64_t waiter, blocker; /* as `session` numbers them; blocker 0: a prepared branch */
    uint64_t waits_ms;
    const char *waiter_is, *blocker_is; /* for operators: user, program, statement; NULL: unknown */
} txc_rm_wait_t;
typedef void (txc_rm_wait_fn) (void *arg, const txc_rm_wait_t *wait);

/* Returns a value from the resource manager's section of the configuration, or NULL if it is not set. */
typedef const char *(txc_rm_config_fn) (void *arg, const char *key);

typedef struct txc_rm_switch {
    uint32_t abi;     /* TXC_RM_ABI */
    const char *name; /* "pgsql" */
    /* not 0: the resource manager cannot prove that a branch has committed, so the agent writes it to its
     * journal */
    uint32_t needs_journal;
    /* not 0: a prepared branch belongs to no connection, and its evidence names no session; so the agent can
     * use the connection for other branches at once */
    uint32_t detaches;
    uint32_t forgets; /* not 0: a branch that ended heuristically is listed until `forget` is called */
    /* not 0: a branch is one statement, which prepares it.  If its answer is lost, the agent calls rollback,
     * which must also stop a statement that arrives later. */
    uint32_t is_service;
    const char *const
        *keys; /* the configuration keys that the agent accepts for this plugin; the last one is NULL */

    /* Checks the configuration, and makes *rm.  Does not connect.  name: of the resource manager. */
    txc_rm_status_t (*open) (const char *name, txc_rm_config_fn *config, void *arg, txc_rm_t **rm,
                             txc_rm_error_t *error);
    void (*close) (txc_rm_t **rm_p);

    /* Makes a connection that is ready for a branch.  TXC_RM_LOST: it is not possible (error.code
     * TXC_ERMFAIL: a later attempt can succeed). */
    txc_rm_status_t (*connect) (txc_rm_t *rm, txc_rm_conn_t **conn, txc_rm_error_t *error);
    void (*disconnect) (txc_rm_conn_t **conn_p);
    /* Checks the connection, with one round trip. */
    txc_rm_status_t (*ping) (txc_rm_conn_t *conn, txc_rm_error_t *error);
    /* Cancels the operation that is running on conn.  Any thread.  Must return after a limited time. */
    void (*cancel) (txc_rm_conn_t *conn);
    /* Called when an operation on conn takes long.  Any thread.  Must return after a limited time.  Asks the
     * server on another connection.  If the session of conn is gone, or has answered long ago, the answer was
     * lost: then the operation must end with TXC_RM_LOST.  A session that still works, or waits for a
     * synchronous standby, must not be disturbed.  anyway: end the operation also if the server cannot be
     * asked.  NULL: not supported. */
    void (*cut_off) (txc_rm_conn_t *conn, int anyway);

    /* Checks for everything that could lose data later: privileges, settings, versions, storage engines, a
     * server that is a replica.  TXC_RM_ERROR refuses the resource manager, with the reason in error.text.
     * Warnings go to warn, one line each.
     *
     * Also takes the lock that keeps a second agent away.  conn holds it until it is disconnected.  instance:
     * the agent's name.  If the session of another holder has sent nothing for the configured time, it is
     * ended, and the lock is taken.  Therefore the agent pings conn every second. */
    txc_rm_status_t (*check) (txc_rm_conn_t *conn, const char *instance,
                              void (*warn) (void *arg, const char *text), void *arg, txc_rm_error_t *error);
    /* Says whether this process holds the lock.  The agent asks on each new connection, before anything else,
     * so that an agent that was replaced changes nothing.  OK: yes; RETRY: nobody holds it; ERROR: another
     * agent does; LOST.  NULL: check takes no lock. */
    txc_rm_status_t (*holds_lock) (txc_rm_conn_t *conn, txc_rm_error_t *error);
    /* Returns a printable text that identifies this copy of the data and this resource manager: system id,
     * timeline, database.  A later version may append "/" and more.  The agent compares it with the text of
     * each new connection, and of connections that applications enlist. */
    txc_rm_status_t (*identity) (txc_rm_conn_t *conn, char identity[TXC_RM_EVIDENCE_SIZE],
                                 txc_rm_error_t *error);

    /* Begins a branch.  The plugin may send the command together with the first statement.  The branch must
     * find the session like a new one, whatever earlier branches have done. */
    txc_rm_status_t (*start) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                              const txc_rm_branch_options_t *options, txc_rm_error_t *error);
    /* Runs a statement in the branch.  If prepare_status is not NULL, this is the branch's last statement: if
     * it succeeds, the plugin also prepares the branch, with as few round trips as possible.  evidence
     * receives what is known so far. */
    txc_rm_status_t (*execute) (txc_rm_conn_t *conn, const txc_rm_statement_t *statement,
                                const txc_rm_sink_t *sink, char evidence[TXC_RM_EVIDENCE_SIZE],
                                txc_rm_status_t *prepare_status, txc_rm_error_t *error);
    /* Ends the work of the branch, and prepares it: OK, READ_ONLY, ROLLED_BACK, LOST. */
    txc_rm_status_t (*prepare) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                                char evidence[TXC_RM_EVIDENCE_SIZE], txc_rm_error_t *error);
    /* Commits the branch of this connection, which is not prepared: OK, ROLLED_BACK, LOST. */
    txc_rm_status_t (*commit_one_phase) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);
    /* These end the branch of this connection, which is not prepared (active, failed or read-only): OK,
     * LOST. */
    txc_rm_status_t (*commit_read_only) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);
    txc_rm_status_t (*rollback_active) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);

    /* These end a prepared branch, from its own or any other connection: OK, ABSENT, RETRY, LOST, HEURISTIC.
     * evidence: from prepare or recover, or "". */
    txc_rm_status_t (*commit) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *evidence,
                               txc_rm_error_t *error);
    txc_rm_status_t (*rollback) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *evidence,
                                 txc_rm_error_t *error);
    txc_rm_status_t (*forget) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);

    /* Calls found for each branch that is listed as prepared, of any cluster. */
    txc_rm_status_t (*recover) (txc_rm_conn_t *conn, void (*found) (void *arg, const txc_rm_found_t *branch),
                                void *arg, txc_rm_error_t *error);
    /* Ends the session that evidence names, or, if dead is not NULL, the session of this lost connection, and
     * waits until it is gone: OK, RETRY, LOST. */
    txc_rm_status_t (*fence) (txc_rm_conn_t *conn, txc_rm_conn_t *dead, const char *evidence,
                              txc_rm_error_t *error);
    /* evidence: names the session in which an application began the branch.  If the branch is open or
     * prepared, ends this session, and waits until it is gone; otherwise the session must not be disturbed,
     * since it may have another branch by now.  OK, RETRY, LOST.  NULL: the resource manager ends such a
     * session by itself. */
    txc_rm_status_t (*end_owner) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *evidence,
                                  txc_rm_error_t *error);
    /* Ends all sessions of the agent's own account, except those of this process: OK, RETRY, LOST. */
    txc_rm_status_t (*fence_all) (txc_rm_conn_t *conn, txc_rm_error_t *error);
    /* Has the branch committed?  OK: yes; ROLLED_BACK: no; RETRY: it has not ended; UNKNOWN: there is no
     * proof; LOST.  The plugin must never guess. */
    txc_rm_status_t (*evidence) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *evidence,
                                 txc_rm_error_t *error);
    /* Only for a last resource (NULL: the plugin does not support it).  Makes sure that the branch can never
     * commit, unless it already has.  OK: it has committed, and evidence is the same as from recover; ABSENT:
     * it never will; RETRY, LOST. */
    txc_rm_status_t (*refuse) (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                               char evidence[TXC_RM_EVIDENCE_SIZE], txc_rm_error_t *error);
    /* Returns a value other than 0 as long as the connection is usable.  Needs no round trip. */
    int (*is_alive) (const txc_rm_conn_t *conn);
    /* May this account end sessions of other accounts?  This is necessary if an application that has enlisted
     * a connection stops.  OK: yes; ERROR: no; LOST.  The agent asks at each scan.  NULL: no privilege is
     * necessary. */
    txc_rm_status_t (*may_end_sessions) (txc_rm_conn_t *conn, txc_rm_error_t *error);
    /* Returns the position of the server's log.  It decreases only if an earlier state of the data was
     * restored.  OK, RETRY, LOST.  NULL: not supported. */
    txc_rm_status_t (*position) (txc_rm_conn_t *conn, uint64_t *position, txc_rm_error_t *error);
    /* Another copy of the data has replaced the one with the identity `before`, or an earlier state of that
     * one was restored.  Does the present copy have these n commits?  OK: error->text says what happened to
     * the data; UNKNOWN, RETRY, LOST.  NULL: not supported. */
    txc_rm_status_t (*compare) (txc_rm_conn_t *conn, const char *before, uint32_t n, txc_rm_commit_t *commits,
                                txc_rm_error_t *error);
    /* Returns the number by which the server knows the session of conn, or, if conn is NULL, the one that
     * evidence names; 0: none.  Needs no round trip. */
    uint64_t (*session) (const txc_rm_conn_t *conn, const char *evidence);
    /* Calls found for each session that waits for a lock, and for each one that it waits for.  Sees all
     * sessions of the server.  describe 0: only the numbers.  OK, UNKNOWN (no
     * privilege), LOST. NULL: not supported. */
    txc_rm_status_t (*lock_waits) (txc_rm_conn_t *conn, int describe, txc_rm_wait_fn *found, void *arg,
                                   txc_rm_error_t *error);
    /* The server shows no new waits for so long after it was asked; 0: always. */
    uint32_t lock_waits_ms;
    /* evidence: names the session of an application that may have stopped.  If it has been in one transaction
     * for age_ms or longer, ends it, and waits until it is gone; otherwise it must not be disturbed.  OK:
     * error->text names the session if it was ended; RETRY, LOST.  NULL: the agent cannot end sessions of
     * applications. */
    txc_rm_status_t (*end_stalled) (txc_rm_conn_t *conn, const char *evidence, uint32_t age_ms,
                                    txc_rm_error_t *error);
} txc_rm_switch_t;

/* Returns the plugin's functions.  The structure is static. */
const txc_rm_switch_t *txc_rm_switch (void);

#ifdef __cplusplus
}
#endif

#endif
