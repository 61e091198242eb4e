/*
 * pg.h - the PostgreSQL resource manager: what its files share.
 *
 *     switch.c   the ABI's table, configuration
 *     conn.c     connections: connect, greet, ping
 *     aside.c    about a session over another connection: cancel, cut off
 *     pipe.c     commands through libpq's pipeline, errors
 *     sql.c      which SQL a branch may run, by PostgreSQL's own parser
 *     cache.c    verdicts and prepared statements by text
 *     result.c   a statement's result into the agent's sink
 *     branch.c   start and execute
 *     prepare.c  the vote, and the ends of a branch that is not prepared
 *     session.c  the session as new behind each branch
 *     finish.c   the ends of a prepared branch
 *     last.c     a database that takes part as the last resource
 *     lock.c     one agent a database
 *     recover.c  recover, fence
 *     evidence.c identity, and what proves that a branch committed
 *     timeline.c what of an earlier timeline this copy of the data has
 *     waits.c    which sessions wait for locks of which others
 *     check.c    what would lose data later
 *
 * A connection stays in libpq's pipeline mode.  Everything of a branch's first
 * statement (BEGIN, the branch's mark, the statement, and with the last-
 * statement hint the guard and PREPARE TRANSACTION) leaves in one flush under
 * one Sync: when one command fails the server skips the rest up to the Sync,
 * so that PREPARE runs only behind a guard that held.
 */
#ifndef PGSQL_PG_H
#define PGSQL_PG_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include <libpq-fe.h>

#include "base/bounds.h"
#include <txcoord/txc_rm.h>

#define PG_RM_MAGIC   0x74786331u
#define PG_CONN_MAGIC 0x74786332u

enum {
    PG_GID_SIZE = GTRID_MAX + 1 + BQUAL_MAX + 1, /* gtrid ":" bqual; PostgreSQL takes 199 bytes */
    PG_USER_SIZE = 64,                           /* NAMEDATALEN */
    PG_XID_SIZE = 24,
    PG_HEARD_SIZE = 48, /* a time stamp as text */
    PG_TAKEOVER_MIN_MS = 3000,
    PG_CLOSING_MAX = 32,
    PG_CHANGING_MAX = 4096,
    PG_EXPECT_MAX = 2 * PG_CLOSING_MAX + 32
};

enum { XA_HEURCOM = 7 }; /* X/Open's number: committed by somebody else */

typedef struct pg_cache pg_cache_t;
typedef struct pg_entry pg_entry_t;

struct txc_rm {
    uint32_t magic;
    char name[RM_NAME_MAX + 1];
    char *conninfo;
    char *password_file; /* NULL: libpq's own mechanisms */
    uint32_t statement_cache;
    uint32_t fence_timeout_ms;
    uint32_t takeover_ms;
    uint32_t max_branches; /* 0: not told */
    bool last_resource;    /* branches commit with a marker instead of preparing */

    /* Texts whose result has changed its columns, by their hash: a migration, or a schema for each tenant. No
     * connection prepares them any more. */
    _Atomic uint64_t changing[PG_CHANGING_MAX / 64];

    /* Sessions that were ended, and how many of them when a synchronous standby was last seen to have all. */
    _Atomic uint32_t sessions_ended, sessions_awaited;

    /* Of the server: the latest run that a connection has met, and shifted by 32 bits the one before. */
    _Atomic uint64_t runs;
    /* Its run, shifted by 40 bits, and the first transaction id that this run gave out; 0: not seen. */
    _Atomic uint64_t first;

    /* Another agent that holds the lock; only the connection that check runs on uses these. */
    char holder_heard[PG_HEARD_SIZE]; /* when the server last heard of it, by the server's clock */
    uint64_t holder_since_ms;         /* since when that has not changed, by ours */
};

/* What tells this server, and this session of it, from any other. */
typedef struct pg_identity {
    uint64_t system;
    uint32_t timeline;
    int pid;
    int64_t
        started_us;   /* of the backend, Unix time: a pid may be given again; without a pid: of the server */
    uint32_t run;     /* with a pid: which run of the server the session belongs to; 0: not known */
    uint64_t flushed; /* position of the write-ahead log on disk when the branch was prepared; 0: not known */
} pg_identity_t;

/* Statements of our own, prepared once a connection. */
typedef enum pg_own {
    PG_BEGIN,                    /* + txc_isolation_t */
    PG_OPEN = PG_BEGIN + 4,      /* + PG_WITH_LOCK_TIMEOUT + PG_WITH_XID */
    PG_CHECK_LATE = PG_OPEN + 4, /* runs the triggers that were deferred */
    PG_ASK,                      /* xid or NULL, isolation; fails outside of our branch */
    PG_GUARD,                    /* xid; likewise */
    PG_FLUSHED,                  /* position up to which the log is on disk */
    PG_DURABLE,                  /* the commit is to wait for the disk */
    PG_RESET,                    /* all settings */
    PG_CLEAN,                    /* see session.c */
    PG_CLEAN_DOUBTFUL,
    PG_CLEAN_COMMITTED,
    PG_SEQUENCES, /* currval, lastval */
    PG_OWNS
} pg_own_t;

enum { PG_WITH_LOCK_TIMEOUT = 1, PG_WITH_XID = 2 };

typedef enum pg_phase {
    PG_IDLE,    /* no branch, or a prepared one that is no longer this connection's */
    PG_STARTED, /* BEGIN goes out with the first statement */
    PG_ACTIVE
} pg_phase_t;

/* A message whose answer has not been read yet. */
typedef struct pg_expected {
    uint8_t what;
    uint8_t own;       /* of a Parse: which statement of ours, */
    pg_entry_t *entry; /* or, not NULL, which of the cache; borrowed until it is read */
} pg_expected_t;

struct txc_rm_conn {
    uint32_t magic;
    txc_rm_t *rm;
    PGconn *pg;
    int wire; /* of its socket, a descriptor that stays open until disconnect: cut_off uses it from any thread
               */
    pg_identity_t identity; /* fixed while connected, likewise */
    int64_t server_started_us;
    uint32_t run_before;  /* of the server; 0: no connection has met it */
    uint64_t first_xid;   /* the next one to be given out at the server's start, if some connection of ours */
    bool first_is_of_run; /* has come before the next checkpoint; else at the latest one */
    uint32_t database;    /* its oid */
    int version;
    char user[PG_USER_SIZE];
    bool lost;       /* nothing more can be learnt through it */
    bool holds_lock; /* the agent's lock: see check */
    bool pooled;     /* something between us and the server changes backends */

    /* the branch */
    pg_phase_t phase;
    int isolation;
    uint32_t lock_timeout_ms;
    bool doomed; /* a result was cut off: may only be rolled back */
    char gid[PG_GID_SIZE];
    char xid[PG_XID_SIZE]; /* its xid8, "" while none is known */

    uint32_t branch; /* a number for it */
    bool doubtful;   /* a text of it is not known to be harmless */

    /* statements prepared on the server */
    uint32_t own_prepared; /* bits by pg_own_t */
    pg_cache_t *cache;
    bool dirty; /* the session has something of an earlier branch still: DISCARD ALL before the next one */
    uint32_t trusted;                            /* so many branches were not asked about */
    uint32_t closing[PG_CLOSING_MAX], n_closing; /* statements that the cache gave up */

    /* results to come, oldest first */
    pg_expected_t expect[PG_EXPECT_MAX];
    uint32_t n_expect, expect_head;
    bool warned;    /* a wait for synchronous replication was given up, since last cleared */
    bool ended_any; /* it has ended another session */
};

/* --- conn.c --------------------------------------------------------- */

/* "txagent/<16 digits>", drawn once a process: tells our sessions from those of an earlier agent. */
const char *pg_application (void);

txc_rm_status_t pg_connect (txc_rm_t *rm, txc_rm_conn_t **conn, txc_rm_error_t *error);
void pg_disconnect (txc_rm_conn_t **conn_p);
txc_rm_status_t pg_ping (txc_rm_conn_t *conn, txc_rm_error_t *error);
int pg_is_alive (const txc_rm_conn_t *conn);
/* If libpq has closed a lost connection the server is to notice, though we still have a descriptor. */
void pg_let_go (txc_rm_conn_t *conn);
/* A session with our settings, made by PQconnectdbParams, or begun by PQconnectStartParams.  NULL with error:
 * it was not tried. */
typedef PGconn *(pg_dial_fn) (const char *const *keys, const char *const *values, int expand);
PGconn *pg_dial (txc_rm_t *rm, pg_dial_fn *dial, txc_rm_error_t *error);

/* --- aside.c -------------------------------------------------------- */

uint64_t pg_now_ms (void);
/* Waits until the next result can be read without waiting; false: not in time, or the connection is lost. */
bool pg_answers (PGconn *pg, uint64_t until_ms);
void pg_cancel (txc_rm_conn_t *conn);
void pg_cut_off (txc_rm_conn_t *conn, int anyway);

/* --- pipe.c --------------------------------------------------------- */

/* Each puts one command into the pipeline.  A failure marks the connection as lost; it shows when results are
 * read. */
void pg_send_sql (txc_rm_conn_t *conn, const char *sql, int n, const char *const *params);
void pg_send_own (txc_rm_conn_t *conn, unsigned own, int n, const char *const *params);
typedef struct pg_params {
    int n;
    const char **values;
    Oid *types; /* 0: the server infers it */
    int *sizes, *formats;
} pg_params_t;
void pg_send_entry (txc_rm_conn_t *conn, pg_entry_t *entry, const char *sql, const pg_params_t *params);
void pg_send_sync (txc_rm_conn_t *conn);

/* The result of the oldest command; NULL once the connection is lost.  The caller clears it. */
PGresult *pg_read (txc_rm_conn_t *conn);
/* Reads over the Parse in front of the oldest command.  If it failed its result is returned (the caller
 * clears it), and the command itself, which the server skipped, is read over too. */
PGresult *pg_read_parse (txc_rm_conn_t *conn);
/* Counts the oldest command as read; its results were taken from libpq directly. */
void pg_read_done (txc_rm_conn_t *conn);
/* Reads over the oldest Sync.  False: the connection is lost. */
bool pg_read_sync (txc_rm_conn_t *conn);

/* One command in a Sync of its own.  NULL if the connection is lost. */
PGresult *pg_run (txc_rm_conn_t *conn, const char *sql, int n, const char *const *params);

bool pg_ok (const PGresult *result);
bool pg_has_state (const PGresult *result, const char *sqlstate);
/* True if result (may be NULL) means that the connection is gone or going; marks it. */
bool pg_is_lost (txc_rm_conn_t *conn, const PGresult *result);

/* True if result says that the server no longer has a statement as we prepared it; the session is then
 * cleaned before its next branch. */
bool pg_is_stale (txc_rm_conn_t *conn, const PGresult *result);
/* True if result says that the columns of a prepared statement's result are others than before; from then on
 * nobody prepares it. */
bool pg_has_changed (txc_rm_conn_t *conn, const pg_entry_t *entry, const PGresult *result);

/* Fill error (may be NULL); each returns status. */
txc_rm_status_t pg_fail (txc_rm_error_t *error, txc_rm_status_t status, int code, const char *format, ...)
    __attribute__ ((format (printf, 4, 5)));
txc_rm_status_t pg_fail_result (txc_rm_error_t *error, txc_rm_status_t status, int code,
                                const PGresult *result);
txc_rm_status_t pg_fail_lost (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* --- sql.c ---------------------------------------------------------- */

typedef enum pg_kind {
    PG_READS, /* surely writes nothing that it shows in its text */
    PG_MAY_WRITE,
    PG_WRITES
} pg_kind_t;

enum { PG_PARAMS_MAX = 65535 }; /* of PostgreSQL's Bind message */

typedef struct pg_verdict {
    pg_kind_t kind;
    const char *refused; /* why it may not run, static; NULL: it may */
    int params; /* the highest of $1, $2, ...; of a text too long to be scanned the most there can be */
} pg_verdict_t;

/* Judges a statement (sql ends with NUL).  Any thread; bounded stack whatever the text is. */
pg_verdict_t pg_judge (const char *sql, size_t size);

/* --- cache.c -------------------------------------------------------- */

struct pg_entry {
    pg_verdict_t verdict;
    uint64_t hash;
    uint32_t number; /* its name on the server is txc_s<number> */
    uint32_t uses;
    uint32_t branch; /* the last one that it ran in */
    bool prepared;
    uint64_t types; /* prepared: a digest of its parameters' types */
    bool harmless;  /* it has left no prepared statement when it was looked for */
};

pg_cache_t *pg_cache_new (uint32_t limit);
void pg_cache_destroy (pg_cache_t **self_p);
/* The entry of a text, judged; it may push out the one used longest ago.  Valid until the next call. dropped:
 * the number of a prepared statement that was pushed out, 0: none. */
pg_entry_t *pg_cache_find (pg_cache_t *self, const char *sql, size_t size, uint32_t *dropped);
/* What ran in the branch is harmless. */
void pg_cache_trust (pg_cache_t *self, uint32_t branch);
/* The server has forgotten every prepared statement. */
void pg_cache_unprepare (pg_cache_t *self);

/* --- result.c ------------------------------------------------------- */

typedef struct pg_streamed {
    bool started; /* the sink was given something */
    bool refused; /* the sink took no more */
} pg_streamed_t;

/* Reads the oldest command's result into sink.  OK, ERROR (error is filled), LOST.  *failed takes a result
 * that the caller clears, or NULL. */
txc_rm_status_t pg_stream (txc_rm_conn_t *conn, const txc_rm_sink_t *sink, pg_streamed_t *streamed,
                           PGresult **failed, txc_rm_error_t *error);

/* --- branch.c ------------------------------------------------------- */

txc_rm_status_t pg_start (txc_rm_conn_t *conn, const txc_rm_xid_t *xid,
                          const txc_rm_branch_options_t *options, txc_rm_error_t *error);
txc_rm_status_t pg_execute (txc_rm_conn_t *conn, const txc_rm_statement_t *statement,
                            const txc_rm_sink_t *sink, char evidence[TXC_RM_EVIDENCE_SIZE],
                            txc_rm_status_t *prepare_status, txc_rm_error_t *error);
/* gtrid ":" bqual.  False if they are not as the ABI says. */
bool pg_gid (const txc_rm_xid_t *xid, char gid[PG_GID_SIZE]);
/* Keeps the xid of a branch from a result's column; a NULL leaves it. */
void pg_save_xid (txc_rm_conn_t *conn, const PGresult *result, int column);

/* --- prepare.c ------------------------------------------------------ */

txc_rm_status_t pg_prepare (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, char evidence[TXC_RM_EVIDENCE_SIZE],
                            txc_rm_error_t *error);
/* The guard and PREPARE TRANSACTION, into the pipeline; then, with the results of both and of the Sync behind
 * them, the vote: OK, ROLLED_BACK, LOST, or ERROR if an earlier command failed, so that the branch waits for
 * its rollback. */
void pg_send_prepare (txc_rm_conn_t *conn);
txc_rm_status_t pg_read_vote (txc_rm_conn_t *conn, txc_rm_error_t *error);
/* Rolls back the branch that this connection has just prepared: OK, LOST. */
txc_rm_status_t pg_undo_prepared (txc_rm_conn_t *conn, txc_rm_error_t *error);
/* Rolls back what is open, if anything is. */
void pg_roll_back (txc_rm_conn_t *conn);
/* From the result of PG_ASK: true if the branch needs no PREPARE. */
bool pg_wrote_nothing (const PGresult *asked);
txc_rm_status_t pg_commit_one_phase (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);
txc_rm_status_t pg_commit_read_only (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);
txc_rm_status_t pg_rollback_active (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);

/* --- session.c ------------------------------------------------------ */

/* Into the pipeline, behind the command that ends a branch or prepares it: what makes the session as new. */
void pg_send_clean (txc_rm_conn_t *conn, bool committed);
/* Position up to which the log was on disk then; 0 if a command in front had failed. */
uint64_t pg_read_clean (txc_rm_conn_t *conn);

/* --- finish.c ------------------------------------------------------- */

txc_rm_status_t pg_commit (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *evidence,
                           txc_rm_error_t *error);
txc_rm_status_t pg_rollback (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *evidence,
                             txc_rm_error_t *error);
txc_rm_status_t pg_forget (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);

/* --- recover.c ------------------------------------------------------ */

txc_rm_status_t pg_recover (txc_rm_conn_t *conn, void (*found) (void *arg, const txc_rm_found_t *branch),
                            void *arg, txc_rm_error_t *error);
txc_rm_status_t pg_fence (txc_rm_conn_t *conn, txc_rm_conn_t *dead, const char *evidence,
                          txc_rm_error_t *error);
txc_rm_status_t pg_end_stalled (txc_rm_conn_t *conn, const char *evidence, uint32_t age_ms,
                                txc_rm_error_t *error);
txc_rm_status_t pg_fence_all (txc_rm_conn_t *conn, txc_rm_error_t *error);
/* Ends the sessions of pg_stat_activity for which `where` holds, and sees them gone: OK, RETRY, LOST. */
txc_rm_status_t pg_end_sessions (txc_rm_conn_t *conn, const char *where, int n, const char *const *params,
                                 txc_rm_error_t *error);

/* --- lock.c --------------------------------------------------------- */

/* Takes the lock that keeps other agents away, for as long as conn lives: OK, ERROR (TXC_ELOCKED: another
 * agent holds it, and lives), LOST. */
txc_rm_status_t pg_lock (txc_rm_conn_t *conn, const char *instance,
                         void (*warn) (void *arg, const char *text), void *arg, txc_rm_error_t *error);
txc_rm_status_t pg_holds_lock (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* --- last.c --------------------------------------------------------- */

/* The marker and COMMIT, into the pipeline. */
void pg_send_last (txc_rm_conn_t *conn);
/* From the results of both: the branch has committed. */
bool pg_is_last_yes (txc_rm_conn_t *conn, PGresult *marked, PGresult *committed);
txc_rm_status_t pg_refuse (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, char evidence[TXC_RM_EVIDENCE_SIZE],
                           txc_rm_error_t *error);
/* Phase 2: commit takes the marker away; a rollback comes too late (HEURISTIC), or finds nothing (ABSENT). */
txc_rm_status_t pg_end_last (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit,
                             txc_rm_error_t *error);
/* What recover asks for: those that have committed, with the columns that it wants. */
extern const char pg_last_branches[];
/* The table of markers is there and may be used; old aborted ones go. */
txc_rm_status_t pg_check_last (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* --- evidence.c ----------------------------------------------------- */

/* xid8 "/" system identifier "/" timeline "/" pid "/" start of the backend "/" flushed position; xid8 is "-"
 * while none is known.  A prepared branch is no session's any more, since that session serves others by then:
 * pid 0, and the start of the server.  Only of a prepared one the position is known; else it is 0. */
void pg_evidence_format (const txc_rm_conn_t *conn, bool prepared, char evidence[TXC_RM_EVIDENCE_SIZE]);
/* The same of a branch that is listed as prepared. */
void pg_evidence_of_listed (const txc_rm_conn_t *conn, uint64_t xid, uint64_t flushed,
                            char evidence[TXC_RM_EVIDENCE_SIZE]);
/* Reads it; *xid is 0 if none is known.  False if it is none of ours. */
bool pg_evidence_parse (const char *evidence, uint64_t *xid, pg_identity_t *identity);
txc_rm_status_t pg_evidence (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *evidence,
                             txc_rm_error_t *error);
txc_rm_status_t pg_identity (txc_rm_conn_t *conn, char identity[TXC_RM_EVIDENCE_SIZE], txc_rm_error_t *error);

/* --- timeline.c ----------------------------------------------------- */

typedef enum pg_part {
    PG_HAS,      /* what was done there up to the position is part of this copy */
    PG_LACKS,    /* it is not */
    PG_IS_UNSURE /* error says why it cannot be told */
} pg_part_t;

/* One row with the history of this copy's timeline, which the caller clears; NULL: error says why not. */
PGresult *pg_timeline_history (txc_rm_conn_t *conn, txc_rm_error_t *error);
/* Whether this copy, by that history, has what was done at `then` up to its flushed position. */
pg_part_t pg_timeline_has (const txc_rm_conn_t *conn, const char *history, const pg_identity_t *then,
                           txc_rm_error_t *error);
txc_rm_status_t pg_position (txc_rm_conn_t *conn, uint64_t *position, txc_rm_error_t *error);
txc_rm_status_t pg_compare (txc_rm_conn_t *conn, const char *before, uint32_t n, txc_rm_commit_t *commits,
                            txc_rm_error_t *error);

/* --- waits.c -------------------------------------------------------- */

uint64_t pg_session (const txc_rm_conn_t *conn, const char *evidence);
txc_rm_status_t pg_lock_waits (txc_rm_conn_t *conn, int describe, txc_rm_wait_fn *found, void *arg,
                               txc_rm_error_t *error);

/* --- check.c -------------------------------------------------------- */

txc_rm_status_t pg_check (txc_rm_conn_t *conn, const char *instance,
                          void (*warn) (void *arg, const char *text), void *arg, txc_rm_error_t *error);

#endif
