/* SPDX-License-Identifier: Apache-2.0 */
/*
 * recovery.h - prepared branches and their markers, from any connection.
 *
 *     finish.c        commits or rolls back a prepared branch
 *     recover.c       lists prepared branches, and ends the sessions of agents
 *     holders.c       the session that has inserted a marker
 *     alone.c         branches that are prepared as a step of their commit in one phase
 *     markers.c       settles branches by their markers, lists and sweeps markers
 *     live.c          finds the markers that exist, without reading the deleted ones
 *     participants.c  the rows of three-phase commits
 *     proof.c         tells the markers of the agent's branches from forged ones
 *     sessions.c      the sessions of applications, and lock waits
 *     binlog.c        makes MariaDB agree with its binary log after a crash
 *     replicas.c      makes sure that a replica has all that is prepared or committed
 *     blockers.c      tells which prepared branch a session waits for
 */
#ifndef MYSQL_RECOVERY_H
#define MYSQL_RECOVERY_H

#include "mysql/connection/connection.h"

/* --- finish.c ------------------------------------------------------------- */

txc_rm_status_t my_finish (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit, txc_rm_error_t *error);

/* --- holders.c ------------------------------------------------------------- */

enum { MY_LAST_MOMENT_MS = 20 }; /* in which a session that has left the list releases its transaction */

/* The condition for the markers that this run of the server has inserted so far.  It is a format for the
 * second of the server's start.  The query must also read from MY_RUN, which calls UUID_SHORT only once.
 * UUID_SHORT has the server's id above bit 56, the second of its start above bit 24, and a counter below. */
#define MY_OF_THIMY_RUN "stamp BETWEEN (run.now >> 56 << 56) + (%" PRIu64 " << 24) AND run.now"
#define MY_RUN          "(SELECT UUID_SHORT() AS now) run"

/* Finds the session that has inserted this marker, committed or not.  *holder is 0 if there is no such
 * marker, or if it was inserted on another server or before a restart.  Returns 0, an error number, or
 * MY_LOST. */
int my_find_holder (txc_rm_conn_t *conn, const txc_rm_key_t *key, unsigned long *holder,
                    txc_rm_error_t *error);

/* Tells whether the session that has inserted this marker still exists, or has not yet released its
 * transaction.  Returns 0, an error number, or MY_LOST. */
int my_holder_lives (txc_rm_conn_t *conn, const txc_rm_key_t *key, bool *lives, txc_rm_error_t *error);

/* --- alone.c --------------------------------------------------------------- */

/* Sets identity->commits_alone from its other fields.  Returns 0, or MY_LOST. */
int my_can_commit_alone (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error);

/* As my_xa_recover, without the branches whose sessions are committing them in one phase. */
txc_rm_status_t my_list_prepared (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg,
                                  txc_rm_error_t *error);

txc_rm_status_t my_roll_back_alone (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error);

/* --- recover.c ------------------------------------------------------------- */

/* Calls found for each branch that XA RECOVER lists, also on a read-only server: OK, RETRY, LOST. */
txc_rm_status_t my_xa_recover (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg, txc_rm_error_t *error);

typedef txc_rm_status_t (my_list_fn) (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg,
                                      txc_rm_error_t *error);

/* Tells whether my_xa_recover or my_list_prepared has the branch: OK, ABSENT, RETRY, LOST. */
txc_rm_status_t my_is_listed (txc_rm_conn_t *conn, my_list_fn *list, const txc_rm_xid_t *xid,
                              txc_rm_error_t *error);

txc_rm_status_t my_fence (txc_rm_conn_t *conn, txc_rm_conn_t *dead, txc_rm_error_t *error);

/* Ends the sessions of other agents for this resource manager, as far as conn's account sees them: OK, RETRY,
 * LOST. */
txc_rm_status_t my_end_other_agents (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* --- markers.c --------------------------------------------------------------- */

/* The tables of txcoord, as a list in SQL. */
#define MY_TABLES "('txcoord_branch', 'txcoord_swept', 'txcoord_participant', 'txcoord_database')"

/* The condition for one marker, and its arguments. */
#define MY_KEY_IS   "rm = %" PRId64 " AND session = %" PRId64 " AND n = %" PRId64 " AND token = %" PRId64
#define MY_KEY(key) (int64_t) (key)->rm, (int64_t) (key)->session, (int64_t) (key)->n, (int64_t) (key)->token

/* Reads a key from the columns session, n, token and mode. */
txc_rm_key_t my_key_of_row (uint64_t rm, char **values);

txc_rm_status_t my_settle (txc_rm_conn_t *conn, const txc_rm_key_t *key, bool refuse, txc_rm_error_t *error);
txc_rm_status_t my_list_markers (txc_rm_conn_t *conn, uint64_t rm, txc_rm_cursor_t *cursor, uint32_t max,
                                 txc_rm_marker_fn *found, void *arg, txc_rm_error_t *error);
txc_rm_status_t my_sweep (txc_rm_conn_t *conn, uint64_t rm, const txc_rm_cursor_t *from,
                          const txc_rm_cursor_t *to, uint32_t n, const txc_rm_marker_t *markers,
                          txc_rm_error_t *error);

/* Commits a small change, and thereby waits until all earlier commits are on disk: OK, RETRY, LOST. */
txc_rm_status_t my_await_disk (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* Runs a statement that was built with my_append, and frees it.  mysql_affected_rows then has its count.
 * what: names the statement in an error. */
int my_run_built (txc_rm_conn_t *conn, buffer_t *sql, const char *what, txc_rm_error_t *error);

/* Rolls a transaction of the plugin itself back, if status says that it has failed.  Returns status, or
 * LOST. */
txc_rm_status_t my_end_own (txc_rm_conn_t *conn, txc_rm_status_t status);

/* --- live.c --------------------------------------------------------------------- */

/* Appends "txcoord_branch WHERE ...", with a condition that all markers of this resource manager meet. */
void my_live_append (const txc_rm_conn_t *conn, buffer_t *sql, uint64_t rm);

/* Narrows that condition from time to time.  Call this before each use.  0, an error number, or MY_LOST. */
int my_live_advance (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* Call this with each cursor that was read. */
void my_live_take_cursor (txc_rm_conn_t *conn, const txc_rm_cursor_t *cursor);

/* As my_query, but the query also sees the rows of open and prepared transactions. */
int my_query_uncommitted (txc_rm_conn_t *conn, const char *sql, const char *shape, my_row_fn *row, void *arg,
                          txc_rm_error_t *error);

/* The same as my_value, for a query that reads a table of InnoDB whenever it finds a row. */
int my_value_uncommitted (txc_rm_conn_t *conn, const char *sql, char *value, size_t size,
                          txc_rm_error_t *error);

/* --- participants.c ------------------------------------------------------------- */

txc_rm_status_t my_read_participants (txc_rm_conn_t *conn, txc_rm_participant_fn *found, void *arg,
                                      txc_rm_error_t *error);
txc_rm_status_t my_write_participants (txc_rm_conn_t *conn, uint32_t n, const txc_rm_change_t *changes,
                                       txc_rm_error_t *error);

/* --- proof.c -------------------------------------------------------------------- */

/* Returns the proof for a participant's row in this state.  Any thread. */
uint64_t my_participant_proof (const txc_rm_t *rm, const txc_rm_participant_t *row,
                               const txc_rm_participant_state_t *state);

/* These read rm->row_secret and rm->secret, with the recovery account.  They return 0, an error number, or
 * MY_LOST. */
int my_read_row_secret (txc_rm_conn_t *conn, txc_rm_error_t *error);
int my_read_secret (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* --- binlog.c ------------------------------------------------------------------- */

enum { MY_BINLOG_PROBLEM_SIZE = 700 };

typedef struct my_binlog {
    enum {
        MY_BINLOG_NONE,      /* the server is MySQL, or has no binary log */
        MY_BINLOG_IN_ENGINE, /* binlog_storage_engine of MariaDB 12.3 */
        MY_BINLOG_UNWATCHED, /* the procedures are missing, or this account may not call them */
        MY_BINLOG_WATCHED
    } kind;

    /* The remaining fields are zero until an agent has saved a position on this server. */
    bool is_repair_due;
    uint64_t saved_file, saved_offset, last_file; /* files by their numbers */
    char problem[MY_BINLOG_PROBLEM_SIZE];         /* what an earlier repair has left, or "" */
} my_binlog_t;

/* Changes nothing.  Returns 0, an error number, or MY_LOST. */
int my_binlog_read_state (txc_rm_conn_t *conn, my_binlog_t *binlog, txc_rm_error_t *error);

/* Repairs what a crash has left, if the server has restarted.  conn must hold the agent's lock.  What cannot
 * be repaired goes to warn and into my_binlog_t.problem, and the result is still OK.  RETRY: a lock, such as
 * that of a backup, is in the way. */
txc_rm_status_t my_binlog_repair (txc_rm_conn_t *conn, txc_rm_warn_fn *warn, void *arg,
                                  txc_rm_error_t *error);

/* Call this regularly.  It moves the position at which the next repair begins.  Returns 0, or MY_LOST. */
int my_binlog_advance (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* --- replicas.c ----------------------------------------------------------------- */

/* True if a server of MySQL is configured for Group Replication.  Without that plugin, the query fails. */
#define MY_IN_GROUP "LENGTH(@@group_replication_group_name) > 0"

/* Tells whether a server with a binary log needs my_await_replicas.  Returns 0, or MY_LOST. */
int my_needs_barrier (txc_rm_conn_t *conn, bool *needs, txc_rm_error_t *error);

txc_rm_status_t my_await_replicas (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* --- blockers.c ----------------------------------------------------------------- */

/* Notes that a session waits for the transaction with this number of InnoDB.  Returns the prepared branch
 * that this transaction is known to be, or NULL.  Runs no query. */
const txc_rm_found_t *my_note_blocker (txc_rm_conn_t *conn, uint64_t transaction);

/* Tries to find out which prepared branches have been noted for a while.  This can take 110 ms for each
 * prepared branch, and opens a second connection meanwhile. */
void my_name_blockers (txc_rm_conn_t *conn);

/* --- sessions.c ----------------------------------------------------------------- */

/* Sets conn->neighbours, and waits a moment until it is empty.  Returns 0, an error number, or MY_LOST. */
int my_await_neighbours (txc_rm_conn_t *conn, txc_rm_error_t *error);

/* On the connection with the agent's lock, takes the lock of my_sql_order_lock if that is due.  Returns 0,
 * the server's error number, or MY_LOST. */
int my_admit_serializable (txc_rm_conn_t *conn, txc_rm_error_t *error);

uint64_t my_session (const txc_rm_conn_t *conn);
txc_rm_status_t my_list_sessions (txc_rm_conn_t *conn, uint64_t rm, txc_rm_session_fn *found, void *arg,
                                  txc_rm_error_t *error);
txc_rm_status_t my_lock_waits (txc_rm_conn_t *conn, bool describe, txc_rm_wait_fn *found, void *arg,
                               txc_rm_error_t *error);
txc_rm_status_t my_end_session (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool prepared,
                                txc_rm_error_t *error);

#endif
