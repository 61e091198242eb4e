/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connection.h - the state of a resource manager and of a connection, and the running of statements.
 *
 *     config.c      the values of the resource manager's section in txagent.cfg
 *     conn.c        connect, ping, cancel and cut off
 *     session.c     cleans the session after each branch
 *     deadline.c    a time limit for a connection's first statements, and for a ping
 *     query.c       statements of our own, pipelined; errors
 *     stmt.c        prepared statements, cached by text
 *     sql_filter.c  refuses SQL that would end a branch by mistake
 *     lock.c        the locks that let only one agent serve a database
 *     kill.c        ends the session of another account
 *     facts.c       shares readings of the whole server among its databases
 *     param.c       parameters of a statement
 *
 * All calls of the client library block, so the agent gives each connection a thread.
 *
 * A branch runs with autocommit off.  XA START and the first statement are sent together.  If XA START fails,
 * the statement has run in an ordinary transaction.  The plugin rolls this back, so nothing is committed.
 * For MariaDB, the plugin can also send several statements as one request, which it calls a chain
 * (branch/chain.c).  A chain can reach from XA START to XA PREPARE.
 */
#ifndef MYSQL_CONNECTION_H
#define MYSQL_CONNECTION_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include <mysql.h>

#include "base/bounds.h"
#include "base/buffer.h"
#include "shared/secret.h"
#include "shared/shape.h"
#include "dialect/my_info.h"
#include "dialect/my_sql.h"
#include "dialect/my_tls.h"
#include "shared/waiting.h"
#include <txcoord/txc_rm.h>

/* MariaDB's client sends a statement while the answers to earlier ones are still to come; MySQL's own does
 * not. */
#ifndef MY_PIPELINE
#ifdef MARIADB_PACKAGE_VERSION
#define MY_PIPELINE 1
#else
#define MY_PIPELINE 0
#endif
#endif

/* MySQL 8 dropped my_bool. */
#if defined(MARIADB_PACKAGE_VERSION) || MYSQL_VERSION_ID < 80000
typedef my_bool my_bool_t;
#else
typedef bool my_bool_t;
#endif

#define MY_RM_MAGIC   0x74786d31u
#define MY_CONN_MAGIC 0x74786d32u

enum {
    MY_SQL_SIZE = MY_XID_SIZE + 64,
    MY_GUARD_SIZE = 24,
    MY_LOCK_NAME_SIZE = 65,
    MY_LOCK_TIMEOUT_UNSET = 0,
    MY_TEXTS_MAX = 256,
    MY_NEW_TEXTS_MAX = 16,
    MY_VETTED_MAX = 2048,
    MY_BULK_FORMS_MAX = 256
};

/* The server's error numbers that the plugin handles.  They are listed here, because mysqld_error.h differs
 * between MariaDB and MySQL. */
enum {
    MY_ACCESS_DENIED = 1045,
    MY_NO_SUCH_THREAD = 1094,
    MY_KILL_DENIED = 1095,
    MY_TABLE_DENIED = 1142,
    MY_UNKNOWN_VARIABLE = 1193,
    MY_LOCK_WAIT_TIMEOUT = 1205,
    MY_DEADLOCK = 1213,
    MY_PRIVILEGE_DENIED = 1227,
    MY_ROUTINE_DENIED = 1370,
    MY_XA_NOTA = 1397,
    MY_XA_OUTSIDE = 1400,
    MY_XA_RMERR = 1401,
    MY_XA_RBROLLBACK = 1402,
    MY_XA_RBTIMEOUT = 1613,
    MY_XA_RBDEADLOCK = 1614,
    MY_TLS_REQUIRED = 3159,
    MY_LOCK_NOWAIT = 3572 /* MySQL */
};

#define MY_REPORTS_ON "SET SESSION session_track_state_change=1"

/* These two statements ask whether the branch has opened tables for writing.  A change of
 * session_track_transaction_info makes the server report the transaction's state, including the writes of
 * statements that returned rows.  The first statement also turns session_track_state_change off, so that it
 * does not count as a change of the session; a pending report still arrives with its answer.  It fails (2 is
 * not a valid value) if a function has already turned these reports off. */
#define MY_ASK_FIRST                                                                                         \
    "SET SESSION session_track_state_change=IF(@@session_track_state_change, 0, 2),"                         \
    " session_track_transaction_info='CHARACTERISTICS'"
#define MY_ASK_THEN "SET SESSION session_track_transaction_info='STATE'"

/* Functions that run a statement return 0, the server's error number, or MY_LOST if the connection is
 * lost. */
enum { MY_LOST = -1 };

/* The facts about a whole server that its databases share (facts.c). */
typedef enum my_fact : uint8_t {
    MY_FACT_IS_REPLICA,
    MY_FACT_MAY_KILL,          /* for my_identify */
    MY_FACT_MAY_KILL_EXAMINED, /* the same for a finding */
    MY_FACT_AGENTS,
    MY_FACT_REPLICATION,
    MY_FACT_HAS_SLOW_INSERT,
    MY_FACT_KEYLESS_TABLES,
    MY_FACT_SCHEMA_CHANGES,
    MY_FACT_GHOSTS,
    MY_FACTS
} my_fact_t;

struct txc_rm {
    uint32_t magic;
    char name[RM_NAME_MAX + 1];
    char *host, *socket, *user, *password_file, *database; /* NULL: the client library's own */
    char *address;                                         /* of the server; see txc_rm_server_t */
    char *recovery_user, *recovery_password_file;
    bool has_work_account;        /* false: the configuration names only the recovery account */
    const txc_rm_login_t *logins; /* the accounts of keys; borrowed */
    uint32_t n_logins;
    char *kill_procedure; /* ends the session of another account; NULL: there is none */
    char *default_file, *default_group;
    char *ssl_ca, *ssl_cert, *ssl_key;
    my_tls_t tls;
    uint32_t port;
    uint32_t connect_timeout_ms, read_timeout_ms, takeover_ms;
    uint32_t statement_cache;

    bool is_administrator; /* `setup` has opened it, so `user` is not an account of the agent */
    const char *password;  /* of this administrator; borrowed */

    atomic_bool needs_prepare;   /* as my_identify has last found it */
    atomic_bool has_seen_gh_ost; /* the last examination has found it at work in the server */

    uint64_t fact_ms[MY_FACTS]; /* when the readings began that it has last taken; facts.c has the lock */

    shared_secret_t secret;     /* for the proofs of markers */
    shared_secret_t row_secret; /* for the proofs of the participants' rows */

    /* The digests of the latest statements that have set unique_checks (branch/bulk.c). */
    _Atomic uint64_t bulk_forms[MY_BULK_FORMS_MAX];
    atomic_uint n_bulk_forms;

    pthread_mutex_t lock;
    txc_rm_conn_t *conns; /* the open connections; protected by lock */
};

typedef enum my_phase {
    MY_IDLE,    /* no branch */
    MY_STARTED, /* XA START goes out with the first statement */
    MY_ACTIVE,
    MY_SNAPSHOT, /* an ordinary transaction that only reads */
    MY_PREPARED, /* attached to this connection until it ends */
    MY_BROKEN    /* XA START failed: only the session is to be cleaned */
} my_phase_t;

/* Each branch takes its session once through these states.  Only my_session_enter changes the state. */
typedef enum my_session_state {
    MY_SESSION_READY,    /* nothing of an earlier branch is left */
    MY_SESSION_IN_USE,   /* the current branch has run a statement */
    MY_SESSION_CLEANING, /* the branch has ended; the answer to the cleaning query is unread */
    MY_SESSION_LEFT      /* the branch has ended, and no answer is unread; my_session_renew is due */
} my_session_state_t;

/* Whether the application's statements have changed the session, for example with a variable or a temporary
 * table.  Within a branch, the value rises. */
typedef enum my_dirt {
    MY_CLEAN,       /* all statements are known to leave the session as it was */
    MY_MAYBE_DIRTY, /* a statement may have made a change that the server does not report; a query must check
                     */
    MY_DIRTY        /* the session has changed, and must be reset before the next branch */
} my_dirt_t;

/* What the server has reported about the writes of a branch.  From MY_WROTE_MAYBE on, the value only
 * rises. */
typedef enum my_writes {
    MY_WROTE_UNKNOWN, /* the server has not reported the state of the branch's transaction */
    MY_WROTE_NOTHING, /* the last report showed no table that was opened for writing */
    MY_WROTE_MAYBE,   /* a table was opened for writing */
    MY_WROTE_ROWS     /* a statement has changed rows */
} my_writes_t;

/* Whether a branch may have written to a table without transactions (branch/engines.c). */
typedef enum my_engines {
    MY_ENGINES_SAFE,    /* the server has not reported that such a table was opened for writing */
    MY_ENGINES_SUSPECT, /* it has, so my_check_engines is due */
    MY_ENGINES_CHECKED  /* that check has run since the application's last statement */
} my_engines_t;

/* Whether the server can undo a branch without an error (branch/bulk.c). */
typedef enum my_bulk : uint8_t {
    MY_BULK_NONE,       /* The server has reported no change of unique_checks. */
    MY_BULK_WITNESSED,  /* The branch has inserted its witness in time. */
    MY_BULK_UNWITNESSED /* The report has come first, so the branch may have lost its work. */
} my_bulk_t;

/* The kind of an application's statement, as sql_filter.c sees it. */
typedef enum my_kind {
    MY_REFUSED,
    MY_READS,    /* only a stored function in it could write */
    MY_WRITES,   /* changes rows, and may return them */
    MY_CONTROLS, /* all else: savepoints, session state, temporary tables, ANALYZE */
    MY_CALLS     /* runs a stored procedure, which may try to end the branch */
} my_kind_t;

typedef struct my_cache my_cache_t;

/* Each marker has a stamp, which is a rising number.  This struct says which stamps the markers in the table
 * can have, so that a query can skip the deleted ones (live.c). */
typedef struct my_live {
    uint64_t floor;         /* any stamp from this one on can exist; 0: any stamp at all */
    buffer_t below;         /* the lower stamps that can still exist, as uint64_t */
    uint64_t next_floor;    /* the stamp that becomes the floor after a few rounds */
    uint32_t rounds;        /* calls of my_live_advance, about a second apart, since next_floor was drawn */
    uint64_t round_ms;      /* the time of the last round */
    txc_rm_cursor_t cursor; /* the sweep's cursor, as it was last read */
    bool seems_idle;        /* the last list of sessions has found no marker, and nor has a glance since */
} my_live_t;

/* The last answer of my_identify on this connection (check.c). */
typedef struct my_identified {
    uint64_t until_ms; /* after this time, everything is read again; 0: nothing is known */
    uint32_t rules;    /* one bit for each rule whose query the server can answer */
    uint64_t version;  /* that txcoord's schema requires */
    txc_rm_identity_t identity;
} my_identified_t;

/* A reading of the server's semi-synchronous replication (recovery/replicas.c). */
typedef struct my_semi_sync {
    uint64_t read_ms; /* just before the query */
    bool is_on;       /* it is enabled, and has not become asynchronous */
    bool is_after_sync;
    bool says_source; /* the server's names have "source" in place of "master" */
    uint64_t n_replicas;
    uint64_t n_acknowledged, n_unacknowledged; /* waits that have ended */
    uint64_t n_times_off;
} my_semi_sync_t;

/* A transaction of InnoDB for which others have waited (recovery/blockers.c). */
typedef struct my_blocker {
    uint64_t transaction;
    uint64_t first_ms, last_ms; /* when it was seen */
    txc_rm_found_t branch;      /* the prepared branch that it is; empty while that is not known */
} my_blocker_t;

enum { MY_BLOCKERS_MAX = 16 };

struct txc_rm_conn {
    uint32_t magic;
    txc_rm_t *rm;
    txc_rm_conn_t *next; /* in rm->conns */
    txc_rm_account_t account;
    MYSQL *my;
    int wire; /* a duplicate of the socket that stays open until disconnect, so that any thread can shut it
                 down */
    /* The server's id of the session; constant, because cancel reads it from other threads. */
    unsigned long session;
    uint64_t server_start; /* when the server was started, by its own clock */
    uint64_t server_run;   /* identifies the server and this start; other runs use the same ids of sessions */
    bool mariadb;          /* false: the server is MySQL */
    char database[256];
    char user[400];              /* NAME@HOST, as in the grants; "" for the recovery account */
    char schema[SCHEMA_MAX + 1]; /* the database with the procedures; its name needs no quotes */
    uint32_t schema_version;     /* as it was last read; 0: it is not known */
    my_live_t live;
    my_identified_t identified;
    my_semi_sync_t proven; /* with which my_await_replicas has last succeeded; all 0 after a failure */
    my_blocker_t blockers[MY_BLOCKERS_MAX];
    uint64_t
        save_binlog_ms; /* when the position in the binary log is saved next; 0: never by this connection */
    bool detaches_on_prepare;  /* XA PREPARE detaches the branch from the session (MySQL's
                                  xa_detach_on_prepare) */
    bool lost;                 /* the connection is unusable */
    bool is_bloated;           /* see txc_rm_connection_t */
    bool allows_chains;        /* the server accepts several statements in one request */
    char guard[MY_GUARD_SIZE]; /* name of the savepoint around a CALL */

    /* `scope` and `tag` are the names of user locks.  `lock` is the random number in the names of the agent's
     * lock (lock.c). */
    char scope[MY_LOCK_NAME_SIZE]; /* the name of the lock that keeps other agents away */
    char tag[MY_LOCK_NAME_SIZE];   /* the name of the lock that shows this session to the next agent */
    uint64_t lock;                 /* the number of the agent's lock, from ping or check */
    bool owes_order_lock; /* this session holds the agent's lock, but not yet that of my_sql_order_lock */
    bool knows_neighbours;
    buffer_t neighbours; /* the prepared branches of other databases that keep it from that lock
                            (recovery/neighbours.c) */

    /* The session, and the settings that the plugin has given it. */
    my_session_state_t session_state;
    my_dirt_t dirt;
    bool autocommit;
    uint32_t lock_timeout_s;     /* MY_LOCK_TIMEOUT_UNSET: the server's default */
    bool tracks_changes;         /* session_track_state_change is on */
    bool has_snapshot_isolation; /* innodb_snapshot_isolation is on */

    /* The session of a reserved connection is never cleaned. */
    bool is_reserved;
    bool may_lack_tag;        /* a statement since the last my_reserve may have released the lock `tag` */
    bool skips_unique_checks; /* the branch has begun with unique_checks off (branch/bulk.c) */

    /* Digests of the SQL texts that have left the session clean, and of this branch's new texts. */
    uint64_t harmless[MY_TEXTS_MAX];
    uint64_t texts[MY_NEW_TEXTS_MAX];
    uint32_t n_texts;
    uint32_t n_unchecked; /* branches since the cleaning query last ran */
    /* Digests of the changed tables and of the queries that have opened no table without transactions. */
    uint32_t vetted[MY_VETTED_MAX];
    my_cache_t *cache;

    /* Another thread counts the calls of my_cancel.  A branch may have been hit by every cancel that had not
     * ended when the branch was started. */
    atomic_uint n_cancels_begun, n_cancels_ended;
    unsigned n_cancels_before_branch;

    /* the branch */
    my_phase_t phase;
    char xid[MY_XID_SIZE];
    txc_rm_key_t key;
    int isolation;
    int refuses_writes; /* the option read_only of the branch */
    bool keeps_order;   /* see txc_rm_branch_options_t */
    uint32_t wanted_lock_timeout_s;
    uint64_t began_ms;
    my_writes_t writes;
    my_engines_t engines;
    my_bulk_t bulk;
    bool has_called;       /* the application's last statement was a CALL */
    bool failed;           /* a statement has failed, so the branch votes no */
    bool can_undo_failure; /* the branch has a savepoint, and the server has undone each failed statement */
    /* The server appends a report of the session's state to each OK packet, but not to an answer with rows.
     * So after rows, `dirt` and `writes` are out of date until a later answer brings the next report. */
    bool awaits_report;
    uint64_t first_unreported; /* the form of the first query that this report will cover, or 0 */
};

/* --- deadline.c ------------------------------------------------------- */

/* Ends a connection whose statements, which wait for no lock, take longer than connect_timeout. */
typedef struct my_deadline {
    txc_rm_conn_t *conn;
    pthread_t thread;
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    bool is_done; /* the statements have returned */
    bool has_passed;
} my_deadline_t;

/* Returns false, with error, if the system gives no thread.  Otherwise the caller must call
 * my_deadline_end. */
bool my_deadline_begin (my_deadline_t *self, txc_rm_conn_t *conn, txc_rm_error_t *error);
/* Returns false, with error, if the deadline has passed.  The connection is then lost. */
bool my_deadline_end (my_deadline_t *self, txc_rm_error_t *error);

/* --- query.c ---------------------------------------------------------- */

/* Fills error; code may be one of TXC_E*.  Returns status, so that a failure is one line. */
txc_rm_status_t my_fail (txc_rm_error_t *error, txc_rm_status_t status, int code, const char *format, ...)
    __attribute__ ((format (printf, 4, 5)));
txc_rm_status_t my_fail_lost (txc_rm_error_t *error);

/* Returns the status of an operation of the recovery account whose statements have answered rc: OK, LOST, or
 * RETRY.  If something of txctl setup is missing, error gets TXC_ECONFIG and says so. */
txc_rm_status_t my_status (const txc_rm_conn_t *conn, int rc, txc_rm_error_t *error);

/* Like my_status, for statements that wait for no row.  A lock time-out then means a table, and is
 * BLOCKED. */
txc_rm_status_t my_status_of_table (const txc_rm_conn_t *conn, int rc, txc_rm_error_t *error);

/* Fills error from the client library's last error, and notes a lost connection.  context names the failed
 * action.  Returns the server's error number, or MY_LOST. */
int my_take_error (txc_rm_conn_t *conn, unsigned int number, const char *sqlstate, const char *text,
                   const char *context, txc_rm_error_t *error);
int my_error (txc_rm_conn_t *conn, const char *context, txc_rm_error_t *error);

/* Sends a statement without waiting for its answer, which my_read or result.c reads.  Returns 0 or
 * MY_LOST. */
int my_send (txc_rm_conn_t *conn, const char *sql, size_t size, txc_rm_error_t *error);
/* Reads the answer to the oldest statement that was sent, and drops its rows.  Returns 0, an error number, or
 * MY_LOST. */
int my_read (txc_rm_conn_t *conn, const char *context, txc_rm_error_t *error);
/* Reads the answers to n statements that were sent.  rcs, error and the result are those of my_batch. */
int my_read_all (txc_rm_conn_t *conn, int n, const char *const *sqls, int *rcs, txc_rm_error_t *error);
/* Sends a statement and reads its answer. */
int my_run (txc_rm_conn_t *conn, txc_rm_error_t *error, const char *format, ...)
    __attribute__ ((format (printf, 3, 4)));

/* Runs n statements, in one round trip if the client library can.  rcs[i] gets the result of statement i.  A
 * statement that was not sent, because an earlier one failed, gets the earlier one's result.  error describes
 * the first failure.  Returns MY_LOST if the connection was lost, and otherwise 0. */
int my_batch (txc_rm_conn_t *conn, int n, const char *const *sqls, int *rcs, txc_rm_error_t *error);

/* Like my_batch.  With `ahead`, sqls[n] is sent too, and the caller reads its answer later. */
int my_batch_ahead (txc_rm_conn_t *conn, int n, bool ahead, const char *const *sqls, int *rcs,
                    txc_rm_error_t *error);

typedef void (my_row_fn) (void *arg, char **values, const unsigned long *sizes);
/* Hands each of these stored rows to row, if the result has this shape (shared/shape.h).  0, MY_LOST. */
int my_take_rows (txc_rm_conn_t *conn, MYSQL_RES *rows, const char *shape, my_row_fn *row, void *arg,
                  txc_rm_error_t *error);
/* Runs a query, and passes its result to my_take_rows.  0, an error number, MY_LOST. */
int my_query (txc_rm_conn_t *conn, const char *sql, const char *shape, my_row_fn *row, void *arg,
              txc_rm_error_t *error);
/* Like my_query, with the statement given as a format. */
int my_queryf (txc_rm_conn_t *conn, const char *shape, my_row_fn *row, void *arg, txc_rm_error_t *error,
               const char *format, ...) __attribute__ ((format (printf, 6, 7)));
/* Adds to a statement that is being built.  sql->bytes is always a string; the caller frees it. */
void my_append (buffer_t *sql, const char *format, ...) __attribute__ ((format (printf, 2, 3)));
/* Like my_append, for a text of any length, and for bytes, which are written as X'...'. */
void my_append_text (buffer_t *sql, const char *text);
void my_append_hex (buffer_t *sql, const char *bytes, size_t size);
/* Runs a query, and copies the first column of its first row.  NULL, or no row, gives "". */
int my_value (txc_rm_conn_t *conn, const char *sql, char *value, size_t size, txc_rm_error_t *error);

/* Updates conn->dirt and conn->writes from the reports that came with the server's last answer. */
void my_note_state (txc_rm_conn_t *conn);
/* These two raise conn->dirt and conn->writes to at least the given value. */
void my_note_dirt (txc_rm_conn_t *conn, my_dirt_t dirt);
void my_note_writes (txc_rm_conn_t *conn, my_writes_t writes);

/* Registers the calling thread with the client library.  Call this before any other use of the library. */
void my_thread_begin (void);

/* Returns the login of a key's account, or NULL for the agent's two accounts. */
const txc_rm_login_t *my_login (const txc_rm_t *rm, txc_rm_account_t account);

/* In MySQL, the first table of performance_schema has the user variables of all sessions.  The second name is
 * a view in txcoord's own database, with one row for each variable of the session that reads it. */
#define MY_ALL_VARIABLES "user_variables_by_thread"
#define MY_OWN_VARIABLES "txcoord_own_variables"

/* Changes the state of the session.  Reads the unread answer first, if the state was MY_SESSION_CLEANING. */
void my_session_enter (txc_rm_conn_t *conn, my_session_state_t state);

/* --- config.c ----------------------------------------------------------- */

txc_rm_status_t my_open (const char *name, txc_rm_config_fn *config, void *arg, txc_rm_t **rm_p,
                         txc_rm_error_t *error);
void my_close (txc_rm_t **rm_p);
txc_rm_status_t my_set_logins (txc_rm_t *rm, uint32_t n, const txc_rm_login_t *logins, txc_rm_error_t *error);

/* --- conn.c ----------------------------------------------------------- */

txc_rm_status_t my_connect (txc_rm_t *rm, txc_rm_account_t account, txc_rm_conn_t **conn,
                            txc_rm_error_t *error);
void my_disconnect (txc_rm_conn_t **conn_p);

/* Writes the name of the database that has the procedures for this database. */
void my_name_schema (char schema[SCHEMA_MAX + 1], const char *database);
txc_rm_status_t my_ping (txc_rm_conn_t *conn, uint64_t lock, txc_rm_error_t *error);
void my_cancel (txc_rm_conn_t *conn);
void my_cut_off (txc_rm_conn_t *conn, txc_rm_cut_t when);
bool my_is_alive (const txc_rm_conn_t *conn);
/* Returns the version as one number: 101119 for 10.11.19. */
unsigned long my_server_version (const txc_rm_conn_t *conn);

/* True if this session of conn's server belongs to a connection of conn's resource manager. */
bool my_is_own_session (const txc_rm_conn_t *conn, unsigned long session);

/* --- session.c ---------------------------------------------------------- */

/* The server counts a lock time-out in whole seconds. */
static inline uint32_t my_lock_timeout_s (const txc_rm_branch_options_t *options)
{
    return options->lock_timeout_ms / 1000 + (options->lock_timeout_ms % 1000 != 0);
}

/* Gives a new or a reset session the settings for branches.  0, an error number, or MY_LOST. */
int my_session_begin (txc_rm_conn_t *conn, txc_rm_error_t *error);
/* Sets autocommit and the lock time-out where they differ from what the session has.  0, number, MY_LOST. */
int my_session_set (txc_rm_conn_t *conn, bool autocommit, uint32_t lock_timeout_s, txc_rm_error_t *error);
/* Like my_batch, for the statements that end a branch.  The result of the last one tells whether the branch
 * has ended.  If the session may be dirty, the cleaning query is sent in the same round trip. */
int my_session_end_branch (txc_rm_conn_t *conn, int n, const char *const *sqls, int *rcs,
                           txc_rm_error_t *error);
/* True if this text has run on the connection before, has succeeded, and has left the session clean. */
bool my_session_is_harmless (const txc_rm_conn_t *conn, const txc_rm_statement_t *statement);
/* Records that the application's statement was sent.  A text that is not known to be harmless makes the
 * session MY_MAYBE_DIRTY. */
void my_session_note (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, my_kind_t kind);
/* Starts the cleaning of the session, if its branch has ended without my_session_end_branch. */
void my_session_start_cleaning (txc_rm_conn_t *conn);
/* Resets the session, which rolls back a branch that is not prepared.  False: that has failed.  The
 * connection is then lost, as a reserved one is in any case. */
bool my_session_reset (txc_rm_conn_t *conn);
/* Completes the cleaning after the last branch, with a reset if necessary.  Call this before the next use. */
void my_session_renew (txc_rm_conn_t *conn);

txc_rm_status_t my_reserve (txc_rm_conn_t *conn, txc_rm_sequel_t sequel,
                            const txc_rm_branch_options_t *options, txc_rm_error_t *error);

/* --- sql_filter.c ---------------------------------------------------------- */

typedef struct my_verdict {
    my_kind_t kind;
    const char *why;       /* refused: static text */
    bool updates;          /* the statement is an UPDATE, or begins with WITH and so can be one */
    bool is_query;         /* the statement is a SELECT, SHOW or similar */
    bool is_plain_setting; /* the statement is a SET without parentheses, and so runs no routine */
    enum { MY_NO_SAVEPOINT, MY_SETS_SAVEPOINT, MY_ROLLS_BACK_TO_SAVEPOINT } savepoint;
} my_verdict_t;

/* Classifies a statement by the text alone.  A statement of an unknown kind is refused. */
my_verdict_t my_sql_filter (const char *sql, size_t size);

enum { MY_NAME_SIZE = 200 };

/* The table that a statement changes. */
typedef struct my_target {
    char table[MY_NAME_SIZE];                /* as SQL */
    char empty_write[2 * MY_NAME_SIZE + 48]; /* a statement of the same kind, for EXPLAIN */
} my_target_t;

/* False unless the text is an INSERT, REPLACE, UPDATE or DELETE of one table with a plain name. */
bool my_find_target (const char *sql, size_t size, my_target_t *target);
/* Returns a digest of the text's words, which is the same for texts that differ only in their values. */
uint64_t my_form_digest (const char *sql, size_t size);
/* True for a query that locks no rows.  Other statements could end a snapshot, or read newer rows. */
bool my_fits_snapshot (const char *sql, size_t size);
/* True if an asterisk in the text may stand for all columns of a table. */
bool my_has_wildcard (const char *sql, size_t size);
/* True if the word is anywhere in the text, in any case, also as a part of another word. */
bool my_contains (const char *text, size_t size, const char *word);

/* --- stmt.c ------------------------------------------------------------ */

my_cache_t *my_cache_new (uint32_t capacity);
/* Closes every statement. */
void my_cache_clear (my_cache_t *self);
void my_cache_destroy (my_cache_t **self_p);
/* Returns the prepared statement for this text, which belongs to the cache.  Returns NULL, with *rc and
 * error, if the server refuses the text. */
MYSQL_STMT *my_cache_get (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, int *rc,
                          txc_rm_error_t *error);
/* Gives up a statement that has failed, or must not be used again. */
void my_cache_drop (my_cache_t *self, MYSQL_STMT *stmt);
/* Returns the number in the name by which a chain executes this text.  *is_new: the chain must PREPARE it. */
int my_cache_name (my_cache_t *self, const char *sql, size_t size, bool *is_new);
/* Call this if the server may have other texts under these names. */
void my_cache_forget_names (my_cache_t *self);

/* --- param.c ------------------------------------------------------------ */

/* Holds a parameter's converted value, for a MYSQL_BIND that cannot point to the parameter's text. */
typedef union my_value {
    long long integer;
    double real;
    signed char boolean;
    MYSQL_TIME time;
} my_value_t;

/* Makes bind, which is zeroed, the parameter with the index i; both value and param must last until the
 * statement was sent.  The function may query the server.  Returns 0, an error number, or MY_LOST. */
int my_bind_param (txc_rm_conn_t *conn, int i, const txc_rm_param_t *param, MYSQL_BIND *bind,
                   my_value_t *value, txc_rm_error_t *error);
/* Returns the type with which the server gets the parameter: an integer beyond 64 bits is a TXC_DECIMAL. */
txc_type_t my_bound_type (const txc_rm_param_t *param);
/* Appends a literal that gives EXECUTE ... USING the same type and value.  False if there is none, or if the
 * parameter is wrong. */
bool my_print_param (buffer_t *sql, const txc_rm_param_t *param);

/* --- facts.c -------------------------------------------------------------- */

/* How old a neighbour's reading may be: for a fact that stops transactions, and for a warning. */
enum { MY_URGENT_FACT_MS = 200, MY_WARNING_FACT_MS = 1000 };

/* Asks the server, and appends the answer.  Returns 0, an error number, or MY_LOST. */
typedef int (my_read_fn) (txc_rm_conn_t *conn, const char *sql, buffer_t *answer, txc_rm_error_t *error);

typedef struct my_question {
    my_fact_t fact;
    my_read_fn *read;
    const char *sql;   /* for `read` */
    uint64_t since_ms; /* no earlier reading will do; afterwards: when the reading of the answer began */
} my_question_t;

/* Fills the empty buffer, which the caller frees, with a neighbour's reading or with a new one.  It can
 * block for a moment, so it must not run on the agent's loop.  Returns 0, an error number, or MY_LOST. */
int my_read_fact (txc_rm_conn_t *conn, my_question_t *question, buffer_t *answer, txc_rm_error_t *error);
/* The same for an answer of at most `size` bytes.  The rest of the value is 0, after an error all of it. */
int my_read_fixed_fact (txc_rm_conn_t *conn, my_question_t *question, void *value, size_t size,
                        txc_rm_error_t *error);
/* The answer has the only value of each row, with a zero byte behind it. */
my_read_fn my_read_texts;
/* Returns a value for since_ms. */
uint64_t my_ms_ago (uint64_t age_ms);
/* Call this before a resource manager is freed. */
void my_forget_facts (const txc_rm_t *rm);

/* --- lock.c --------------------------------------------------------------- */

/* The sessions that hold the lock of an agent, in any database of the server. */
#define MY_AGENTS   "information_schema.PROCESSLIST WHERE " MY_IS_AGENT
#define MY_IS_AGENT "IS_USED_LOCK(CONCAT('txcoord.agent.', ID)) = ID"

/* Lists the sessions, with their numbers in the first column.  information_schema.PROCESSLIST costs MariaDB
 * nine times as much, because each query of it creates a temporary table on disk. */
#define MY_LIST_SESSIONS "SHOW PROCESSLIST"
/* The types of the columns, in the notation of shared/shape.h. */
#define MY_SESSIONS_SHAPE "*iTTTTTTT"
enum { MY_SESSION_SECONDS = 5, MY_SESSION_STATE, MY_SESSION_STATEMENT }; /* further columns */

/* Reads the server's max_connections, and how many agents it has.  Returns 0, an error number, or MY_LOST. */
int my_count_agents (txc_rm_conn_t *conn, uint64_t *max_connections, uint64_t *n_agents,
                     txc_rm_error_t *error);

/* Sets conn->scope and conn->tag.  database: the name of the session's default database. */
void my_name_locks (txc_rm_conn_t *conn, const char *database);

/* Takes the agent's locks, for as long as conn lives: OK, ERROR (TXC_ELOCKED: another agent has them), RETRY,
 * LOST. */
txc_rm_status_t my_lock (txc_rm_conn_t *conn, const char *instance, uint64_t lock, txc_rm_error_t *error);

/* Tags the session, and tests that the agent's lock is held: OK, ERROR, LOST. */
txc_rm_status_t my_test_lock (txc_rm_conn_t *conn, uint64_t lock, txc_rm_error_t *error);

txc_rm_status_t my_test_scope (txc_rm_conn_t *conn, bool *is_taken, txc_rm_error_t *error);
txc_rm_status_t my_evict (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* --- kill.c ---------------------------------------------------------------- */

/* A longer idle limit does not count as a way to end a session. */
enum { MY_IDLE_LIMIT_MAX_S = 600 };

/* How the session of a stopped application ends. */
typedef struct my_kill_method {
    enum { MY_ENDS_BY_KILL, MY_ENDS_BY_PROCEDURE, MY_ENDS_BY_IDLE_LIMIT, MY_ENDS_NEVER } way;
    uint32_t idle_s; /* the server's idle limit; only for the last two ways */
} my_kill_method_t;

/* These three return 0, an error number, or MY_LOST.  fact and *since_ms are those of my_question_t. */
int my_find_kill_method (txc_rm_conn_t *conn, my_fact_t fact, uint64_t *since_ms, my_kill_method_t *ending,
                         txc_rm_error_t *error);
/* Reads after how many seconds the server ends a session that is idle in a branch. */
int my_read_idle_limit (txc_rm_conn_t *conn, uint32_t *idle_s, txc_rm_error_t *error);
/* An account sees a procedure only if it has a privilege for it.  name must pass my_is_procedure_name. */
int my_sees_procedure (txc_rm_conn_t *conn, const char *name, bool *sees, txc_rm_error_t *error);

/* True if name is DATABASE.PROCEDURE, and needs no quotes. */
bool my_is_procedure_name (const char *name);
/* A my_row_fn for SHOW GRANTS.  Sets the bool at arg if the row has a privilege to end the sessions of other
 * accounts. */
void my_kill_grant_row (void *arg, char **values, const unsigned long *sizes);

/* Ends a session, and waits until it is gone: OK, RETRY, LOST.  ABSENT: there was no such session. */
txc_rm_status_t my_kill (txc_rm_conn_t *conn, unsigned long session, txc_rm_error_t *error);

#endif
