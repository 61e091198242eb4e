/* SPDX-License-Identifier: Apache-2.0 */
/*
 * connection.h - the state of a resource manager and of a connection, and the running of statements.
 *
 *     conn.c             connects and disconnects
 *     hosts.c            chooses the order in which the hosts of a conninfo are tried
 *     deadline.c         waits for the server within a time limit
 *     side_connection.c  cancels and cuts off a session, over another connection
 *     pipe.c             sends commands through libpq's pipeline, and explains their errors
 *     cache.c            keeps verdicts and prepared statements, by their text
 *     sql_filter.c       refuses SQL that would end a branch by mistake
 *     session.c          resets the session after each branch
 *     lock.c             takes and tests the agent's locks
 *     fence.c            finds and ends sessions
 *
 * A connection stays in libpq's pipeline mode.  The statements of one call are
 * sent together: a branch's first ones with BEGIN, and its last ones with the
 * marker and PREPARE TRANSACTION, under one Sync.  When a command fails, the
 * server skips the rest up to the Sync.  So a branch is never prepared without
 * its marker, or after a statement has failed.
 */
#ifndef PGSQL_CONNECTION_H
#define PGSQL_CONNECTION_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include <libpq-fe.h>

#include "base/bounds.h"
#include "shared/secret.h"
#include "shared/shape.h"
#include "dialect/pg_sql.h"
#include "dialect/pg_tls.h"
#include "shared/waiting.h"
#include <txcoord/txc_rm.h>

#define PG_RM_MAGIC   0x74786331u
#define PG_CONN_MAGIC 0x74786332u

enum {
    PG_GID_SIZE = GTRID_MAX + 1 + BQUAL_MAX + 1, /* gtrid ":" bqual; PostgreSQL takes 199 bytes */
    PG_USER_SIZE = 64,                           /* NAMEDATALEN */
    PG_NUMBER_SIZE = 24,                         /* an int8 as text */
    PG_AGENT_NAME = 28,                          /* bytes of txc_rm.application */
    PG_RM_NAME = 16,    /* its first bytes, which all agents of the resource manager share */
    PG_HEARD_SIZE = 48, /* a time stamp as text */
    PG_TAKEOVER_MIN_MS = 3000,
    PG_CLOSING_MAX = 32,    /* prepared statements that wait for their DEALLOCATE */
    PG_CHANGING_MAX = 4096, /* bits of txc_rm.changing */
    PG_PIPELINE_MAX = 64,   /* statements of the application in one round trip */
    PG_EXPECT_MAX = 2 * PG_CLOSING_MAX + 2 * PG_PIPELINE_MAX + 32
};

/* The keywords of libpq that can have a list, with one item for each host. */
enum { PG_HOST, PG_HOSTADDR, PG_PORT, PG_HOST_LISTS };

#define PG_ANY_HOST UINT32_MAX /* instead of the position of a host: the primary is not known */

typedef struct pg_cache pg_cache_t;
typedef struct pg_entry pg_entry_t;

enum { PG_SETTLING = 64 }; /* the number of mutexes in txc_rm.settling */

struct txc_rm {
    uint32_t magic;
    char name[RM_NAME_MAX + 1];
    /* The application_name of all sessions: "txagent/", a digest of name, and a random number. */
    char application[PG_AGENT_NAME + 1];
    char *conninfo;
    bool accepts_plain_text; /* see dialect/link.h */
    char *database;          /* NULL: libpq finds its name */
    char *address;           /* of the server; see txc_rm_server_t */
    char *recovery_user;
    char *standbys, *never_promoted;        /* the values of these keys, or NULL */
    bool has_work_account;                  /* false: the configuration names only the recovery role */
    char *password_files[TXC_RM_FIRST_KEY]; /* by txc_rm_account_t; NULL: libpq's own mechanisms */
    const txc_rm_login_t *logins;           /* the roles of keys; borrowed */
    uint32_t n_logins;
    uint32_t statement_cache;
    uint32_t takeover_ms;
    uint32_t connections; /* 0: not configured */
    bool last_resource;   /* branches commit with their marker instead of preparing */
    shared_secret_t secret;
    pthread_mutex_t settling[PG_SETTLING]; /* by the token; see pg_settle */

    /* The hashes of texts whose result has changed its columns, after a migration or with a schema for each
     * tenant.  No connection prepares these texts any more. */
    _Atomic uint64_t changing[PG_CHANGING_MAX / 64];

    /* How often a session may have ended with changes that a synchronous standby lacks, and this count when
     * the standby last had all changes. */
    _Atomic uint32_t sessions_ended, sessions_awaited;

    char *hosts[PG_HOST_LISTS];    /* NULL: unknown, or not set */
    atomic_bool is_work_unchecked; /* pg_check has found no room for a session of the work role */
    _Atomic uint32_t first_host; /* the position of the host that new connections try first, or PG_ANY_HOST */

    /* Another agent that holds the lock.  Only `check` uses these. */
    char holder_heard[PG_HEARD_SIZE]; /* when the server last heard that agent, by the server's clock */
    uint64_t holder_since_ms;         /* since when this time has not changed, by our clock */
};

/* The plugin's own statements, which are prepared once on each connection. */
typedef enum pg_own {
    PG_BEGIN,                          /* + txc_isolation_t */
    PG_BEGIN_READ_ONLY = PG_BEGIN + 4, /* + txc_isolation_t */
    PG_OPEN = PG_BEGIN_READ_ONLY + 4,  /* sets the branch's gid and settings */
    PG_OPEN_WITH_TIMEOUT,              /* also sets lock_timeout */
    PG_OPEN_LONG,                      /* also turns tcp_user_timeout off */
    PG_OPEN_RESERVED,                  /* sets only the gid and the session's name */
    PG_OPEN_RESERVED_LONG,             /* also turns tcp_user_timeout off */
    PG_HAS_WRITTEN, /* true if the branch has written; fails if the open transaction is not the branch */
    PG_MARK,        /* inserts the marker, and makes the end of the branch durable */
    PG_MARK_SERIALIZABLE, /* the same for a branch with keeps_order */
    PG_CONSTRAINTS,       /* runs the deferred triggers */
    PG_MARK_RESERVED,     /* follows that, and does the rest of PG_MARK without resetting the settings */
    PG_MARK_RESERVED_SERIALIZABLE,
    PG_RESET,            /* resets all settings */
    PG_CLEAN,            /* resets the session (session.c) */
    PG_CLEAN_THOROUGHLY, /* also looks for statements that the application has prepared */
    PG_CLEAN_COMMITTED,  /* also looks for what only a plain COMMIT can leave behind */
    PG_SEQUENCES,        /* resets currval and lastval */
    PG_BEGIN_SNAPSHOT,
    PG_SERVED,   /* true if the agent's lock is held */
    PG_STANDBYS, /* for recovery/standbys.c */
    PG_OWNS
} pg_own_t;

typedef enum pg_phase {
    PG_IDLE,          /* no branch, or a prepared one that is no longer this connection's */
    PG_BEGIN_PENDING, /* BEGIN goes out with the first statement */
    PG_ACTIVE
} pg_phase_t;

/* A message whose answer has not been read yet. */
typedef struct pg_expected {
    uint8_t what;
    uint8_t own;       /* of a Parse: the pg_own_t, unless entry is set */
    pg_entry_t *entry; /* of a Parse: the cached statement, borrowed until the answer is read */
    const char *shape; /* of a command whose rows the plugin reads; else NULL */
} pg_expected_t;

/* The settings of a reserved connection (branch/reserved.c). */
typedef struct pg_reserved {
    char *names;       /* of custom settings, each after a comma */
    char *saved;       /* NULL: they are not known */
    bool is_exact;     /* the latest branch has begun with the saved settings */
    bool may_have_set; /* the text of that branch may have changed settings */
    bool must_undo;    /* this connection has prepared that branch, and rolled it back */
} pg_reserved_t;

struct txc_rm_conn {
    uint32_t magic;
    txc_rm_t *rm;
    PGconn *pg;
    txc_rm_account_t account;
    int wire; /* a second descriptor of the socket, which stays open until disconnect, for cut_off */
    /* The session at the server.  Its start tells it from a later session with the same pid. */
    char pid[PG_NUMBER_SIZE], started_us[PG_NUMBER_SIZE];
    char user[PG_USER_SIZE];
    bool reads_committed;     /* its default isolation level takes a snapshot for each statement */
    char owner[PG_USER_SIZE]; /* of the last prepared branch that this connection has ended for another role,
                                 or "" */
    bool lost;                /* the connection is unusable */
    bool misshapen;           /* an answer of a wrong shape has set `lost` */
    bool is_bloated;          /* see txc_rm_connection_t */
    bool pooled;              /* a pooler between the agent and the server changes the sessions */
    uint64_t lock;            /* the agent's lock, once `ping` or `check` has succeeded; else 0 */
    bool holds_lock;          /* this session holds the agent's lock */
    uint32_t host;            /* the position of its host in conninfo */
    bool set_first_host;      /* pg_prefer_host has made its host rm->first_host */

    /* The transactions whose markers can still exist (markers.c), as the parameters of a query. */
    char live_from[PG_NUMBER_SIZE]; /* all with at least this id */
    char *live_below;               /* and those in this array; NULL: all markers must be read */
    txc_rm_cursor_t cursor;         /* that was read last */

    /* The present branch: */
    pg_phase_t phase;
    int isolation;
    int refuses_writes; /* the option read_only of the branch */
    bool keeps_order;   /* see txc_rm_branch_options_t */
    uint32_t lock_timeout_ms;
    bool is_long; /* the branch's program may leave a result unread for longer than PG_AGENT_SILENCE_MS */
    bool is_snapshot;
    bool doomed; /* a result was refused, or data was incomplete, so the branch can only be rolled back */
    bool has_savepoint;   /* the branch has sent a SAVEPOINT */
    bool awaits_snapshot; /* the branch has one snapshot for all its statements, and has not taken it yet */
    char gid[PG_GID_SIZE];
    txc_rm_key_t key;
    bool unconfirmed; /* COMMIT was sent, and has not ended with the confirmation of the standbys */
    bool writes;      /* the branch has written, or has begun with a statement that writes */

    uint32_t branch;      /* counts the branches of this connection */
    bool has_untried_sql; /* the branch has run a text that is not known to be harmless (pg_entry) */

    /* What the session has on the server: */
    uint32_t own_prepared; /* one bit for each pg_own_t that is prepared */
    pg_cache_t *cache;
    bool dirty;       /* an earlier branch has left something, so DISCARD ALL precedes the next one */
    uint32_t trusted; /* so many branches in a row were cleaned with PG_CLEAN only */
    uint32_t closing[PG_CLOSING_MAX], n_closing; /* prepared statements that the cache has dropped */

    /* The session of a reserved connection is never cleaned, and prepares no text of the application.  There,
     * `dirty` means that own_prepared may be wrong, so that the plugin's statements go without names, too. */
    bool is_reserved;
    pg_reserved_t reserved;

    /* The answers that are still to be read, oldest first: */
    pg_expected_t expect[PG_EXPECT_MAX];
    uint32_t n_expect, expect_head;
    bool standby_wait_failed; /* a wait for synchronous replication was given up, since last cleared */
};

/* --- conn.c --------------------------------------------------------- */

txc_rm_status_t pg_connect (txc_rm_t *rm, txc_rm_account_t account, txc_rm_conn_t **conn,
                            txc_rm_error_t *error);
void pg_disconnect (txc_rm_conn_t **conn_p);

/* Opens a session with the plugin's settings, by calling `dial`, which is PQconnectdbParams or a function
 * like it.  first_host is the position in conninfo of the host to begin with.  Returns NULL and sets *error
 * if no connection could be tried. */
PGconn *pg_dial (txc_rm_t *rm, txc_rm_account_t account, uint32_t first_host, pg_dial_fn *dial,
                 txc_rm_error_t *error);

/* The same for the recovery role and only this host, which can be a standby.  It waits for at most 2 s. */
PGconn *pg_dial_host (txc_rm_t *rm, uint32_t host, txc_rm_error_t *error);

/* --- hosts.c -------------------------------------------------------- */

/* True if a connection must search several hosts for the primary. */
bool pg_searches_hosts (const txc_rm_t *rm, uint32_t first_host);

/* Returns the position in conninfo of the host that an open connection has reached. */
uint32_t pg_host_of (const txc_rm_t *rm, const PGconn *pg);

/* Returns a copy of one of rm->hosts that begins with the item `first`, or NULL if nothing would change. */
char *pg_rotate_hosts (const char *list, uint32_t first);

/* Returns the item of such a list for this host, which the caller frees; NULL if it has none. */
char *pg_pick_host (const char *list, uint32_t host);

/* Returns the name or else the address of this host, which the caller frees; NULL after the last host. */
char *pg_host_name (const txc_rm_t *rm, uint32_t host);

/* Makes new connections try the host of this one first. */
void pg_prefer_host (txc_rm_conn_t *conn);

/* Undoes pg_prefer_host, if that was called for this connection, which is now lost or closed. */
void pg_forget_host (txc_rm_conn_t *conn);

/* --- deadline.c -------------------------------------------------------- */

void pg_sleep_ms (uint32_t ms);

/* Waits for these events of poll on the socket.  False: the time is over. */
bool pg_wait (PGconn *pg, short events, uint64_t until_ms);

/* Waits until the next result can be read without waiting; false: not in time, or the connection is lost.
 * until_ms UINT64_MAX: no limit. */
bool pg_answers (PGconn *pg, uint64_t until_ms);

/* Takes the place of PQgetResult, which would block the agent's loop.  A failure marks conn as lost. */
PGresult *pg_next_result (txc_rm_conn_t *conn);

/* Does the same, and tells the sink, which may be NULL, if a large row is coming. */
PGresult *pg_next_row (txc_rm_conn_t *conn, const txc_rm_sink_t *sink);

/* The bytes that have come for one row. */
typedef struct pg_arrival {
    size_t size;
    bool has_begun;  /* libpq has read once */
    bool has_memory; /* the agent expects a large row */
} pg_arrival_t;

/* Waits for further bytes of a row, and gives them to libpq.  sink can be NULL.  False: the connection is
 * lost. */
bool pg_read_more (PGconn *pg, const txc_rm_sink_t *sink, pg_arrival_t *arrival);

/* Waits until libpq has sent all its bytes.  False: the connection is lost. */
bool pg_flush (PGconn *pg);

/* --- side_connection.c -------------------------------------------------- */

/* Runs a query in a new session of conn's role.  Returns the rows, which the caller clears, or NULL. */
PGresult *pg_ask_aside (const txc_rm_conn_t *conn, const char *shape, const char *sql, int n,
                        const char *const *params);

/* Asks the host at this position of conninfo, as the recovery role.  The result is that of pg_ask_aside. */
PGresult *pg_ask_host (txc_rm_t *rm, uint32_t host, const char *shape, const char *sql, int n,
                       const char *const *params);

void pg_cancel (txc_rm_conn_t *conn);
void pg_cut_off (txc_rm_conn_t *conn, txc_rm_cut_t when);

/* --- silence.c ------------------------------------------------------ */

/* Lets a connection outlive a server that does not read for a while. */
void pg_allow_pauses (PGconn *pg);

/* Shuts the socket down if the server's machine has been silent for the time of tcp_user_timeout.  waited_ms:
 * how long the plugin has been waiting for the socket. */
void pg_end_if_silent (PGconn *pg, uint64_t waited_ms);

/* After this time, the server gives up an agent that takes none of its data. */
enum { PG_AGENT_SILENCE_MS = 60000 }; /* see S_SERVER_OPTIONS in conn.c */

/* --- pipe.c --------------------------------------------------------- */

/* Each puts one command into the pipeline.  A failure marks the connection as lost; it shows when results are
 * read.  A command whose rows the caller reads must have a shape (shared/shape.h). */
void pg_send_query (txc_rm_conn_t *conn, const char *shape, const char *sql, int n,
                    const char *const *params);
void pg_send_sql (txc_rm_conn_t *conn, const char *sql, int n, const char *const *params);
void pg_send_own (txc_rm_conn_t *conn, unsigned own, int n, const char *const *params);

/* Does the same without a prepared statement, for any command but BEGIN. */
void pg_send_own_unnamed (txc_rm_conn_t *conn, unsigned own, int n, const char *const *params);

typedef struct pg_params {
    int n;
    const char **values;
    Oid *types; /* 0: the server infers it */
    int *sizes, *formats;
} pg_params_t;
void pg_send_entry (txc_rm_conn_t *conn, pg_entry_t *entry, const char *sql, const pg_params_t *params);
void pg_send_sync (txc_rm_conn_t *conn);

/* Makes the server send its answers so far, before it runs the next command of the pipeline. */
void pg_send_flush (txc_rm_conn_t *conn);

/* The result of the oldest command; NULL once the connection is lost.  The caller clears it. */
PGresult *pg_read (txc_rm_conn_t *conn);

/* Reads the results of n commands.  Returns the first that has failed, or else the last; NULL if the
 * connection is lost.  The caller clears it. */
PGresult *pg_read_all (txc_rm_conn_t *conn, int n);

/* Reads the result of the Parse that may precede the oldest command.  If the Parse has failed, this also
 * reads the command, which the server has skipped, and returns the failed result.  The caller clears it. */
PGresult *pg_read_parse (txc_rm_conn_t *conn);

/* Counts the oldest command as read, after the caller has taken its results from libpq. */
void pg_read_done (txc_rm_conn_t *conn);

/* Reads the oldest Sync.  False: the connection is lost. */
bool pg_read_sync (txc_rm_conn_t *conn);

/* Reads the result of the oldest command, and the Sync that follows it.  NULL: the connection is lost. */
PGresult *pg_read_alone (txc_rm_conn_t *conn);

/* Runs one command with a Sync of its own.  The caller ignores its rows.  NULL: the connection is lost. */
PGresult *pg_run (txc_rm_conn_t *conn, const char *sql);

/* The same for a query.  The connection counts as lost if the server does not answer within ten seconds. */
PGresult *pg_run_in_time (txc_rm_conn_t *conn, const char *shape, const char *sql, int n,
                          const char *const *params);

/* Like pg_query_rows, for a pg_own_t without parameters. */
txc_rm_status_t pg_query_own (txc_rm_conn_t *conn, unsigned own, PGresult **result, txc_rm_error_t *error);

/* Runs a query of the plugin, on a connection without a branch.  Returns OK and *result, which the caller
 * clears.  Otherwise returns LOST or RETRY, and *result is NULL. */
txc_rm_status_t pg_query_rows (txc_rm_conn_t *conn, const char *shape, const char *sql, int n,
                               const char *const *params, PGresult **result, txc_rm_error_t *error);

/* A regular expression for one word of search_path, and the schema that its match `m` names. */
#define PG_PATH_WORD "\"((?:[^\"]|\"\")*)\"|([^,[:space:]]+)"
#define PG_PATH_NAME                                                                                         \
    "coalesce(pg_catalog.replace(m[1], '\"\"', '\"'), pg_catalog.lower(m[2] COLLATE "                        \
    "pg_catalog.\"C\"))::pg_catalog.name"

bool pg_has_shape (const PGresult *result, const char *shape);

#define PG_LOCK_TIMEOUT "55P03" /* an SQLSTATE */

/* These convert a number of 64 bits to the text of an int8 with the same bits, and back. */
const char *pg_int8 (uint64_t number, char text[PG_NUMBER_SIZE]);
uint64_t pg_get_int8 (const PGresult *result, int row, int column);

/* True if this column of the first row is true. */
bool pg_is_true (const PGresult *result, int column);

bool pg_ok (const PGresult *result);
pg_sql_failure_t pg_failure (const PGresult *result);
bool pg_has_state (const PGresult *result, const char *sqlstate);

/* True if the result, which may be NULL, shows that the connection is lost.  Then it sets conn->lost. */
bool pg_is_lost (txc_rm_conn_t *conn, const PGresult *result);

/* True if result says that the server no longer has a statement as we prepared it; the session is then
 * cleaned before its next branch. */
bool pg_note_stale (txc_rm_conn_t *conn, const PGresult *result);

/* True if the result says that the columns of a prepared statement have changed.  From then on, no connection
 * prepares this text. */
bool pg_has_changed (txc_rm_conn_t *conn, const pg_entry_t *entry, const PGresult *result);

/* These fill *error, which may be NULL, and return status. */
txc_rm_status_t pg_fail (txc_rm_error_t *error, txc_rm_status_t status, int code, const char *format, ...)
    __attribute__ ((format (printf, 4, 5)));
txc_rm_status_t pg_fail_result (txc_rm_error_t *error, txc_rm_status_t status, int code,
                                const PGresult *result);

/* Is for a statement of the plugin itself.  The code is TXC_ECONFIG if an object of txctl setup is missing,
 * and otherwise TXC_ERM. */
txc_rm_status_t pg_fail_own (txc_rm_error_t *error, txc_rm_status_t status, const PGresult *result);
txc_rm_status_t pg_fail_lost (txc_rm_conn_t *conn, txc_rm_error_t *error);

bool pg_is_alive (const txc_rm_conn_t *conn);

/* Returns OK if the connection works and has no branch, and otherwise LOST or RETRY. */
txc_rm_status_t pg_require_idle (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* --- sql_filter.c --------------------------------------------------- */

typedef enum pg_kind {
    PG_READS, /* the text shows no write */
    PG_MAY_WRITE,
    PG_WRITES
} pg_kind_t;

enum { PG_PARAMS_MAX = 65535 }; /* of PostgreSQL's Bind message */

typedef enum pg_copy { PG_NO_COPY, PG_COPY_FROM_CLIENT, PG_COPY_TO_CLIENT } pg_copy_t;

typedef struct pg_verdict {
    pg_kind_t kind;
    const char *refused; /* the reason of a refusal, static; NULL: the statement may run */
    int params;          /* the highest of $1, $2, ... */
    bool needs_reserved; /* the refusal does not hold on a reserved connection */
    bool resets_all;     /* RESET ALL */
    bool may_set;        /* SET, RESET, set_config, or a statement that is there to run a routine */
    bool defines;        /* CREATE or PREPARE, whose code can change settings later */
    bool sets_savepoint;
    bool precedes_snapshot; /* LOCK or SET, with which a local transaction does not take its snapshot yet */
    bool has_wildcard;      /* an asterisk stands for all columns, which a migration can change */
    pg_copy_t copy;
} pg_verdict_t;

/* Judges a statement (sql ends with NUL).  Any thread may call it.  It needs linear time and no heap. */
pg_verdict_t pg_judge (const char *sql, size_t size);

/* --- cache.c -------------------------------------------------------- */

struct pg_entry {
    pg_verdict_t verdict;
    uint64_t hash;
    uint32_t number; /* its name on the server is txc_s<number> */
    uint32_t uses;
    uint32_t branch; /* the last one that it ran in */
    bool prepared;
    bool parsing;   /* its Parse is in the pipeline, and has not been answered */
    uint64_t types; /* prepared or parsing: a digest of its parameters' types */
    bool harmless;  /* the text has run without leaving a prepared statement */
};

pg_cache_t *pg_cache_new (uint32_t limit);
void pg_cache_destroy (pg_cache_t **self_p);

/* Returns the entry of a text, with its verdict.  This may drop the least recently used entry, so the entries
 * of the last `limit` calls are valid.  All texts that are not kept share one entry, which has the verdict of
 * the latest.  *dropped gets the number of a prepared statement that was dropped, or 0. */
pg_entry_t *pg_cache_find (pg_cache_t *self, const char *sql, size_t size, uint32_t *dropped);

/* Notes that all texts of this branch are harmless. */
void pg_cache_trust (pg_cache_t *self, uint32_t branch);

/* Notes that the server has forgotten every prepared statement. */
void pg_cache_unprepare (pg_cache_t *self);

/* --- session.c ------------------------------------------------------ */

/* Puts commands into the pipeline that remove what earlier branches have left in the session.  Each has a
 * Sync of its own.  Returns their number, for pg_read_cleanup. */
uint32_t pg_send_cleanup (txc_rm_conn_t *conn);
void pg_read_cleanup (txc_rm_conn_t *conn, uint32_t n);

/* Puts the commands that reset the session into the pipeline.  They follow the one that ends or prepares a
 * branch. */
void pg_send_clean (txc_rm_conn_t *conn, bool committed);
void pg_read_clean (txc_rm_conn_t *conn);

/* --- lock.c --------------------------------------------------------- */

/* Takes both locks of `check`.  Returns OK, RETRY or LOST; or ERROR with TXC_ELOCKED if a living agent holds
 * them. */
txc_rm_status_t pg_lock (txc_rm_conn_t *conn, const char *instance, uint64_t lock, txc_rm_warn_fn *warn,
                         void *arg, txc_rm_error_t *error);
txc_rm_status_t pg_test_lock (txc_rm_conn_t *conn, bool *is_taken, txc_rm_error_t *error);
txc_rm_status_t pg_evict (txc_rm_conn_t *conn, txc_rm_error_t *error);
txc_rm_status_t pg_ping (txc_rm_conn_t *conn, uint64_t lock, txc_rm_error_t *error);

/* --- fence.c -------------------------------------------------------- */

/* Waits until the synchronous standbys have all that this server has written: OK, RETRY, LOST. */
txc_rm_status_t pg_await_standby (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* Ends the sessions of pg_stat_activity for which `where` holds, and waits until they are gone: OK, RETRY,
 * LOST.  With OK, error.text names one of them, or is empty if there was none. */
txc_rm_status_t pg_end_sessions (txc_rm_conn_t *conn, const char *where, int n, const char *const *params,
                                 txc_rm_error_t *error);

/* Ends the sessions that other agents and earlier runs have for this resource manager. */
txc_rm_status_t pg_fence_others (txc_rm_conn_t *conn, txc_rm_error_t *error);
txc_rm_status_t pg_fence (txc_rm_conn_t *conn, txc_rm_conn_t *dead, txc_rm_error_t *error);
txc_rm_status_t pg_list_sessions (txc_rm_conn_t *conn, uint64_t rm, txc_rm_session_fn *found, void *arg,
                                  txc_rm_error_t *error);
txc_rm_status_t pg_end_session (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool prepared,
                                txc_rm_error_t *error);

/* The condition for the session of a connection, whose pid and started_us are $1 and $2. */
#define PG_IS_SESSION "pid = $1::int4 AND (extract(epoch FROM backend_start) * 1000000)::int8 = $2::int8"

#endif
