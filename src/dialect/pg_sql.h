/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pg_sql.h - the PostgreSQL statements that begin, mark and prepare a branch.
 *
 * The plugin and libtxcoord both use them.  The plugin builds prepared
 * statements from the macros, with parameters as arguments.  The library uses the
 * functions, which write the values into the text.
 *
 * A branch marks just before it prepares or commits, never when it begins: the
 * application's own COMMIT or ROLLBACK TO could separate an early marker from the
 * work.  The statement that marks fails unless the open transaction is still the
 * branch.  After such an error, PostgreSQL neither prepares nor commits.
 *
 * That statement calls a function of sql/postgresql/schema.sql.  A session keeps the
 * plans of a function, and planning costs more than running.
 *
 * The clients recognize BEGIN, PREPARE, COMMIT, ROLLBACK, SELECT and SHOW at the
 * start of a statement, because some drivers need other calls for them.
 *
 * All names are qualified, because a branch may have set its search_path.
 */
#ifndef DIALECT_PG_SQL_H
#define DIALECT_PG_SQL_H

#include <stdint.h>

#include <txcoord/txc_rm.h>
#include <txcoord/txc_steps.h>

#include "base/proof.h"

/* --- pieces: each argument is the text of an SQL expression -------------------------------------- */

#define PG_SQL_NOT_BRANCH                                                                                    \
    "txcoord: this is not the transaction of the branch. If the program has run COMMIT, that part stays "    \
    "committed"
#define PG_SQL_NOT_SERVED_TEXT "the agent does not serve this database now: run the transaction again"
#define PG_SQL_REFUSED_TEXT                                                                                  \
    "the commit came too late, after the agent had ruled it out: run the transaction again"

/* Fails with this text.  Plain SQL cannot raise an error, but a cast can; concat delays the cast until it is
 * run. The error has the SQLSTATE of a wrong cast, so the intended one is a part of the text. */
#define PG_SQL_RAISE(sqlstate, text) "pg_catalog.concat('" sqlstate " " text "')::pg_catalog.bool"

/* The SQLSTATE of the application's own COMMIT, which a branch has refused.  The error's text has it, too. */
#define PG_SQL_STRAY_COMMIT "TXC04"

/* True if the transaction has written, by the same test as in txcoord.mark.  READ ONLY proves nothing, since
 * it can be declared after a write. */
#define PG_SQL_WROTE                                                                                         \
    "pg_catalog.pg_current_xact_id_if_assigned() IS NOT NULL"                                                \
    " OR CASE WHEN EXISTS (SELECT FROM pg_catalog.pg_foreign_table) THEN EXISTS ("                           \
    "SELECT FROM pg_catalog.pg_lock_status() l, pg_catalog.pg_foreign_table f"                               \
    " WHERE l.pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()"                                        \
    " AND l.relation OPERATOR(pg_catalog.=) f.ftrelid"                                                       \
    " AND l.mode OPERATOR(pg_catalog.=) ANY ('{RowExclusiveLock,AccessExclusiveLock}')) ELSE false END"

/* True if another session holds the agent's lock in this database. */
#define PG_SQL_IS_SERVED(lock) "NOT pg_catalog.pg_try_advisory_xact_lock_shared(" lock ")"

/* The first query after this statement fixes the snapshot.  DEFERRABLE would wait for prepared branches. */
#define PG_SQL_BEGIN_SNAPSHOT "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY"

/* True if the open transaction has set txcoord.branch to this gid. */
#define PG_SQL_HAS_GID(gid) "pg_catalog.current_setting('txcoord.branch', true) OPERATOR(pg_catalog.=) " gid

/* True if the open transaction is an enlisted branch in which RESET ALL has emptied txcoord.branch.  Such a
 * branch still has the lock that pg_sql_begin has taken.  Reading all locks is slow, so test the gid
 * first. */
#define PG_SQL_IS_RESET_BRANCH                                                                               \
    PG_SQL_HAS_GID ("''")                                                                                    \
    " AND EXISTS (SELECT FROM pg_catalog.pg_lock_status() l"                                                 \
    " WHERE l.pid OPERATOR(pg_catalog.=) pg_catalog.pg_backend_pid()"                                        \
    " AND l.relation OPERATOR(pg_catalog.=) pg_catalog.to_regclass('txcoord.enlisted')"                      \
    " AND l.mode OPERATOR(pg_catalog.=) 'RowExclusiveLock')"

#define PG_SQL_GUARDED(is_branch, value)                                                                     \
    "CASE WHEN " is_branch " THEN " value " ELSE " PG_SQL_RAISE ("TXC03", PG_SQL_NOT_BRANCH) " END"

/* The test for a branch that the agent executes.  The role is a part of it, because only the role that has
 * prepared a branch can finish it. */
#define PG_SQL_IS_EXECUTED(gid, role) PG_SQL_HAS_GID (gid) " AND current_user OPERATOR(pg_catalog.=) " role

/* Two columns that make the transaction's end wait for the disk and for synchronous standbys.  A cancelled
 * wait shows only in a warning, so the server must send warnings. */
#define PG_SQL_DURABLE                                                                                       \
    "CASE WHEN pg_catalog.current_setting('synchronous_commit')"                                             \
    " OPERATOR(pg_catalog.<>) ALL ('{on,remote_apply}')"                                                     \
    " THEN pg_catalog.set_config('synchronous_commit', 'on', true) END,"                                     \
    " CASE WHEN pg_catalog.current_setting('client_min_messages')"                                           \
    " OPERATOR(pg_catalog.=) ANY ('{error,fatal,panic}')"                                                    \
    " THEN pg_catalog.set_config('client_min_messages', 'warning', true) END"

/* A format, for the gid. */
#define PG_SQL_PREPARE "PREPARE TRANSACTION '%s'"

/* A format, for the gid of a prepared branch, and for "true" if it may have written.  Fails with SQLSTATE
 * 40001 if the branch would not commit in the order of its conflicts.  It must run outside of a transaction.
 */
#define PG_SQL_VALIDATE "CALL txcoord.validate('%s', %s)"

/* True if all functions of txctl setup exist, and the role that has logged in may call them. */
#define PG_SQL_MAY_MARK                                                                                      \
    "(SELECT pg_catalog.count(DISTINCT proname) = 3 FROM pg_catalog.pg_proc"                                 \
    " WHERE proname IN ('mark', 'mark_executed', 'mark_enlisted_branch')"                                    \
    " AND pronamespace = pg_catalog.to_regnamespace('txcoord')"                                              \
    " AND pg_catalog.has_function_privilege(session_user, oid, 'EXECUTE')"                                   \
    " AND pg_catalog.has_schema_privilege(session_user, pronamespace, 'USAGE'))"

#define PG_SQL_TOO_LATE_TEXT                                                                                 \
    "SET TRANSACTION comes too late, because an enlisted branch has already taken its snapshot: remove it, " \
    "and give the global transaction the option isolation"

/* A regular expression for the texts with which an enlisted branch prepares or commits. */
#define PG_SQL_ENDS_BRANCH "^(PREPARE TRANSACTION|COMMIT|SELECT txcoord.mark_(enlisted|serializable))"

/* The number that identifies the database. */
#define PG_SQL_DATABASE "SELECT database FROM txcoord.identity"

/* The FROM clause of the session that holds this advisory lock: `holder` is its row of pg_stat_activity. */
#define PG_SQL_HOLDER(lock)                                                                                  \
    " FROM pg_catalog.pg_locks l JOIN pg_catalog.pg_stat_activity holder USING (pid)"                        \
    " WHERE l.locktype = 'advisory' AND l.mode = 'ExclusiveLock' AND l.granted AND l.objsubid = 1"           \
    " AND holder.datname = pg_catalog.current_database() AND (l.classid::int8 << 32 | l.objid::int8) "       \
    "= " lock

#define PG_SQL_THIS_DATABASE "(SELECT oid FROM pg_database WHERE datname = current_database())"

/* True unless the caller's session is the only one in its database.  The server tests this once, before it
 * makes the rows of all its sessions or locks.  It uses the same snapshot as pg_stat_activity. */
#define PG_SQL_HAS_OTHER_SESSIONS "pg_stat_get_db_numbackends(" PG_SQL_THIS_DATABASE ") > 1"

/* --- whole statements ---------------------------------------------------------------------------- */

enum { PG_SQL_STATEMENTS = 14, PG_SQL_STATEMENT_SIZE = 2560 };

/* A list of statements.  Begin with n = 0; each function below appends to it. */
typedef struct pg_sql {
    int n;
    char statements[PG_SQL_STATEMENTS][PG_SQL_STATEMENT_SIZE];
} pg_sql_t;

/* What the application's own COMMIT does in an enlisted branch: see txcoord.refuse_commit in the schema. */
typedef enum pg_sql_refusal {
    PG_SQL_FAILS,        /* It fails, and rolls the branch back.  The binding watches what follows. */
    PG_SQL_ENDS_SESSION, /* It also ends the session. */
    /* It fails, and after it or any other rollback, the session's transactions are READ ONLY until
     * pg_sql_allow_writes.  Behind a pooler, the session's next client would get that setting. */
    PG_SQL_STOPS_WRITES
} pg_sql_refusal_t;

/* An enlisted branch. */
typedef struct pg_sql_branch {
    const char *gid; /* gtrid ":" bqual */
    txc_rm_key_t key;
    branch_proof_t proof;
    uint64_t lock;     /* of the agent */
    uint32_t login;    /* the oid of the role that has logged in */
    const char *owner; /* the role that will own the prepared branch */
    /* The value of `role` that the library will restore with pg_sql_restore_role, or NULL.  If the session
     * has this value, marking switches it to `owner` beyond the prepare, so that it can end the prepared
     * branch itself. */
    const char *restorable;
    pg_sql_refusal_t refusal;
    bool asks_role;   /* The beginning returns the session's role. */
    bool keeps_order; /* see txc_rm_branch_options_t */
    bool read_only;   /* With keeps_order, marking fails if the branch has written. */
} pg_sql_branch_t;

typedef enum pg_sql_marker {
    PG_SQL_IF_WRITTEN, /* the caller reads the result, and prepares only a branch that has written */
    PG_SQL_ALWAYS,     /* PREPARE TRANSACTION follows in any case */
    PG_SQL_ONE_PHASE   /* COMMIT follows */
} pg_sql_marker_t;

void pg_sql_add (pg_sql_t *self, const char *format, ...) __attribute__ ((format (printf, 2, 3)));

/* Returns BEGIN with this txc_isolation_t. */
const char *pg_sql_begin_text (int isolation);

/* Asks whether the agent can finish the branches of this session, and end the session.  Returns one row. */
void pg_sql_check (pg_sql_t *self, const pg_sql_branch_t *branch);
enum {
    PG_CHECK_AGENT,   /* the agent's recovery role; NULL: the agent's lock is not held */
    PG_CHECK_VERDICT, /* one of PG_VERDICT_* */
    PG_CHECK_OWNER,   /* a role that may mark, and that the agent can take; preferably one of the session */
    /* Numbers with spaces between them: the server's process id, the oid of the role that has logged in,
     * server_version_num, 1 if default_transaction_read_only is off and RESET leaves it so, and a
     * pg_sql_roles_t.  They share a value, because a binding passes only so many values on. */
    PG_CHECK_PROCESS,
    PG_CHECK_LOGIN,
    PG_CHECK_ROLE, /* of SET ROLE, or "none" */
    PG_CHECK_HAS_IDLE_LIMIT,
    PG_CHECK_IS_DEFERRABLE,
    PG_CHECK_VALUES
};

/* The roles that a program can take with SET ROLE. */
typedef enum pg_sql_roles : uint8_t {
    PG_ROLES_SUPERUSER, /* One of them is a superuser. */
    PG_ROLES_ORDINARY,
    PG_ROLES_NONE /* There is only the owner, which is of no use to a program: it has no right on any table.
                   */
} pg_sql_roles_t;

#define PG_VERDICT_OK        "ok"
#define PG_VERDICT_STRANGER  "stranger"  /* The session cannot take the role of PG_CHECK_OWNER. */
#define PG_VERDICT_SUPERUSER "superuser" /* A superuser has logged in, who was not granted that role. */
#define PG_VERDICT_NO_SIGNAL "no signal" /* The agent lacks pg_signal_backend. */

/* Begins the branch, takes its snapshot, and names its session for the agent.  With asks_role or
 * pg_sql_has_savepoint, the last statement returns a row.  idle_ms: the server ends the session if it is idle
 * for this time in the branch; 0: the session's own limit stays. */
void pg_sql_begin (pg_sql_t *self, const pg_sql_branch_t *branch, const txc_connection_t *connection,
                   uint64_t idle_ms);
enum {
    PG_BEGIN_ROLE,   /* of SET ROLE, or "none" */
    PG_BEGIN_PROCESS /* only with pg_sql_has_savepoint: the server's process id */
};

/* True if the branch's work runs in a savepoint of the library.  Nothing stops the writes of such a session
 * after the program's own ROLLBACK, and no binding sees them.  The savepoint keeps a failed branch
 * recognizable. */
bool pg_sql_has_savepoint (pg_sql_refusal_t refusal, const txc_connection_t *connection);

/* True if pg_sql_begin first tests that the session is writable.  If it is not, the statements fail with
 * SQLSTATE 25001 inside of a savepoint of the library, and have changed nothing. */
bool pg_sql_tests_access (pg_sql_refusal_t refusal, const txc_connection_t *connection);

/* Rolls a failed transaction back if it has one of these two savepoints.  Otherwise it fails. */
void pg_sql_roll_back_own (pg_sql_t *self);

/* Returns a row if the session with this process id lives, and is in no branch.  Another session can run it.
 */
void pg_sql_find_outside (pg_sql_t *self, uint32_t process);

/* Ends the effect of PG_SQL_STOPS_WRITES.  Run it after each end of the branch but a commit or a prepare. */
void pg_sql_allow_writes (pg_sql_t *self, const pg_sql_branch_t *branch);

/* Fails with PG_SQL_IS_NOT_BRANCH unless the open transaction is the branch. */
void pg_sql_test_branch (pg_sql_t *self, const pg_sql_branch_t *branch);

/* Fails with PG_SQL_IS_NOT_BRANCH if this session has committed or prepared the branch.  Run it after the
 * branch. */
void pg_sql_test_not_committed (pg_sql_t *self, const pg_sql_branch_t *branch);

/* Returns one value: the gid of a transaction that an application has prepared in the last age_ms, or
 * NULL. */
void pg_sql_find_prepared (pg_sql_t *self, uint64_t age_ms);

/* Marks the branch, and makes its end durable.  The first value of the last statement is true if the branch
 * has written. */
void pg_sql_mark (pg_sql_t *self, const pg_sql_branch_t *branch, pg_sql_marker_t marker);

void pg_sql_prepare (pg_sql_t *self, const char *gid);

/* Gives the session the owner's role.  Returns its former value of `role`. */
void pg_sql_take_role (pg_sql_t *self, const pg_sql_branch_t *branch);

/* Gives the session this value of `role`, if it has the owner's role. */
void pg_sql_restore_role (pg_sql_t *self, const pg_sql_branch_t *branch, const char *role);

/* Gives the session this value of `role` in any case, which costs the server much less. */
void pg_sql_set_role (pg_sql_t *self, const char *role);

/* Begins a transaction that only reads, and fixes its snapshot.  The last statement returns 1 if the agent's
 * lock is held in this database, and otherwise 0, as on a standby. */
void pg_sql_snapshot (pg_sql_t *self, uint64_t lock);

/* --- errors -------------------------------------------------------------------------------------- */

typedef enum pg_sql_failure {
    PG_SQL_OTHER,           /* not an error of the marker, but for example of a deferred constraint */
    PG_SQL_IS_NOT_BRANCH,   /* the application's own SQL has ended the branch */
    PG_SQL_IS_NOT_SERVED,   /* the agent's lock is not held in this database, or the proof is wrong */
    PG_SQL_IS_REFUSED,      /* the agent has already answered that the branch can never commit */
    PG_SQL_IS_READ_ONLY,    /* PG_SQL_ALWAYS in a READ ONLY transaction that has written nothing */
    PG_SQL_IS_STRAY_COMMIT, /* the application's own COMMIT has failed, and has rolled the branch back */
    PG_SQL_IS_TOO_LATE,     /* the application's SET TRANSACTION has come after the branch's snapshot */
    PG_SQL_IS_NOT_SET_UP    /* a table, the function or a privilege of txctl setup is missing */
} pg_sql_failure_t;

/* Tells why the statements that mark have failed.  Both arguments may be NULL. */
pg_sql_failure_t pg_sql_failure (const char *sqlstate, const char *text);

/* --- the name of an enlisted branch's session ---------------------------------------------------- */

/* The name is the session's application_name, which has only 63 bytes:
 *
 *   "txc:"   the beginning of rm   a signature   the token   " "   the end of the gtrid
 *            4 characters          7 characters  11 characters
 *
 * Every role can read the name, and can give it to a session of its own.  So the signature binds the name to
 * the role that has logged in.  The token is hidden with a pad (branch_proof_t), because a role that knew it
 * could take the branch's gid. */
enum {
    PG_SQL_NAME_SIZE = 64,
    PG_SQL_NAME_SIGNATURE = 8, /* All names of one resource manager are equal up to this offset. */
    PG_SQL_NAME_BRANCH = 15    /* All names of one branch are equal from this offset on. */
};

/* login: the oid of the role that has logged in. */
void pg_sql_name (const txc_rm_key_t *key, branch_proof_t proof, uint32_t login, char name[PG_SQL_NAME_SIZE]);

/* Reads the name of a session of the role `login` into *key.  False: it is not the name of a branch of rm, or
 * it is a copy in a session of another role.  secret: of the database. */
bool pg_sql_name_parse (const char *name, uint64_t rm, proof_key_t secret, uint32_t login, txc_rm_key_t *key);

#endif
