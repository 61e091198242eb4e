/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_sql.h - the statements that begin, mark and prepare a branch in MariaDB and
 * MySQL.  The plugin and the library both use them.
 *
 * The procedures and their error numbers are defined in mysql/setup.c.
 *
 * Both servers prepare a branch in which a statement has failed.  So a
 * caller must see that the marker was inserted before it sends XA PREPARE or
 * XA COMMIT, or must join the statements with my_sql_join (MariaDB only).
 */
#ifndef DIALECT_MY_SQL_H
#define DIALECT_MY_SQL_H

#include <inttypes.h>

#include <txcoord/txc_rm.h>

#include "base/proof.h"

enum {
    MY_XID_SIZE = 288,    /* X'gtrid',X'bqual',format */
    MY_QUOTED_SIZE = 195, /* the name of a database, with its quotes */
    MY_STEP_SIZE = 456,   /* one statement */
    MY_STEPS_MAX = 5,
    MY_JOINED_SIZE = MY_STEPS_MAX * (MY_STEP_SIZE + 2) + 32
};

/* The errors that the procedures raise. */
enum {
    MY_NOT_SERVED = 31001, /* the agent's lock is not held for this database here, or the proof is wrong */
    MY_OTHER_DATABASE = 31002, /* the same, and the database has another identity */
    MY_NOT_LOGGED = 31003,     /* the session has sql_log_bin = 0, or skip_replication = 1 */
    MY_NO_MARKER = 31004,      /* the marker shows that the transaction is not the branch */
    MY_UNDONE = 31005,         /* the server has undone the branch's work, and left the branch active */
    MY_LASTING_WRITE = 31006,  /* the branch has written to a table without transactions */
    MY_POSSIBLE_LASTING_WRITE = 31007
};

/* In MySQL, this view has a row for each table that the session's transaction has opened for writing. */
#define MY_OWN_WRITES "txcoord_own_writes"

enum { MY_INCOMPLETE_ROLLBACK = 1196 }; /* the server's warning about a table without transactions */

#define MY_SQL_ENGINES_TEXT "a table without transactions (MyISAM, Aria, MEMORY, CSV)"
#define MY_SQL_LASTING_TEXT(verb)                                                                            \
    "the branch " verb " written to " MY_SQL_ENGINES_TEXT ". Such a write stays, and all else is rolled "    \
    "back: repair the data, and run ALTER TABLE ... ENGINE=InnoDB"
#define MY_SQL_UNDONE_TEXT                                                                                   \
    "the server has undone the whole branch, as it does after any error in a bulk insert into an empty "     \
    "table, with unique_checks = 0 and foreign_key_checks = 0: turn one of them on"

/* The names of the user locks that have the number of the agent's lock, as SQL.  The first one says that the
 * agent serves this server.  User locks belong to the whole server, so the second one adds the database: a
 * copy under another name has the same identity, but the agent does not serve it.  Both are formats for an
 * int64_t. */
#define MY_SERVER_LOCK           "'txcoord.%" PRId64 "'"
#define MY_DATABASE_LOCK(schema) "CONCAT('txcoord.%" PRId64 ".', CRC32(" schema "))"

/* Returns the number that a serializable branch gives to the marker's procedure, in place of the agent's
 * lock. The agent takes a lock with this number, too, as soon as no branch is left from before the server's
 * last start or promotion.  Such a branch has lost the locks of what it has read, so a writer could overtake
 * it. */
static inline uint64_t my_sql_order_lock (uint64_t lock)
{
    return ~lock;
}

#define MY_SQL_NO_ORDER_TEXT                                                                                 \
    "the database takes no serializable branch now, because those from before its restart have not ended, "  \
    "or its agent is restarting: run the transaction again"
#define MY_SQL_HAS_WRITTEN_TEXT "the transaction was begun as read-only, but has written"

/* The arguments of the procedures that insert and change a branch's marker. */
typedef struct my_marking {
    const char *schema; /* the database of the procedures, as SQL */
    uint64_t database;  /* the identity of the agent's database */
    uint64_t lock;      /* the number of the agent's lock */
    txc_rm_key_t key;
    uint64_t proof; /* proof_of_marker */
} my_marking_t;

/* Statements that must run in this order, each only if the previous one has succeeded.  Begin with n = 0. */
typedef struct my_steps {
    int n;
    char sqls[MY_STEPS_MAX][MY_STEP_SIZE];
} my_steps_t;

/* Prints a branch's XID as the XA statements want it. */
void my_sql_xid (int32_t format_id, const char *gtrid, const char *bqual, char xid[MY_XID_SIZE]);

/* These add the statement that makes the next transaction READ ONLY, or READ WRITE. */
void my_sql_read_only (my_steps_t *steps);
void my_sql_read_write (my_steps_t *steps);

/* Adds the statements that begin a branch.  isolation: a txc_isolation_t. */
void my_sql_start (my_steps_t *steps, const char *xid, int isolation);

/* Adds the statement that a serializable branch needs first, unless it begins with its marker. */
void my_sql_begin_serializable (my_steps_t *steps, const char *schema);

/* Adds the statement that tests the agent's lock, and inserts the marker. */
void my_sql_mark (my_steps_t *steps, const my_marking_t *marking, bool one_phase);

/* Adds the statements that test the agent's lock, change an inserted marker to one-phase, and check the
 * branch as my_sql_check_branch does.  prepares: see my_sql_commit_one_phase. */
void my_sql_mark_alone (my_steps_t *steps, const my_marking_t *marking, bool prepares);

/* Adds the statement that fails with MY_UNDONE or MY_LASTING_WRITE if the open branch must not vote yes.
 * key: of its marker; NULL: it has none yet. */
void my_sql_check_branch (my_steps_t *steps, const char *schema, const txc_rm_key_t *key);

/* Adds the statement that fails with MY_LASTING_WRITE or MY_POSSIBLE_LASTING_WRITE if a rollback was
 * incomplete.  has_warned: it has given MY_INCOMPLETE_ROLLBACK; false: its warnings are lost.  age_ms: since
 * the branch began.  If my_sql_check_branch had this token, or 0 for no key, its finding about Aria counts,
 * so no statement of the application may have followed it. */
void my_sql_check_rollback (my_steps_t *steps, const char *schema, bool has_warned, uint64_t token,
                            uint64_t age_ms);

/* True for the errors with which InnoDB can roll a whole transaction back. */
bool my_sql_may_roll_back (int error);

/* Adds XA END. */
void my_sql_end (my_steps_t *steps, const char *xid);

/* Adds XA END and XA PREPARE. */
void my_sql_prepare (my_steps_t *steps, const char *xid);

/* Adds XA END and XA COMMIT ... ONE PHASE.  prepares: adds XA PREPARE and a plain XA COMMIT instead, as a
 * branch with a marker needs in MariaDB with a binary log. */
void my_sql_commit_one_phase (my_steps_t *steps, const char *xid, bool prepares);

/* Adds the statement that follows XA COMMIT or XA ROLLBACK of a prepared branch in MySQL.  There no session
 * holds a prepared branch, so any account can end it, and prepare another transaction under its name.  The
 * statement fails with MY_NO_MARKER unless the marker is committed exactly if `commit` is true. */
void my_sql_verify (my_steps_t *steps, const char *schema, const txc_rm_key_t *key, bool commit);

/* Adds the statements that begin a transaction that only reads, and fix its snapshot.  The last one returns 1
 * if the agent's lock is held on this server, and otherwise 0, as on a replica. */
void my_sql_snapshot (my_steps_t *steps, uint64_t lock);

/* Joins the steps into one statement of MariaDB, which stops at the first error.  MySQL has no such
 * statement. */
void my_sql_join (const my_steps_t *steps, char sql[MY_JOINED_SIZE]);

/* True if the server's error means that a table, a procedure or a privilege of txctl setup is missing. */
bool my_sql_lacks_setup (int error);

#endif
