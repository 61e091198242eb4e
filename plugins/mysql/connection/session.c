/* SPDX-License-Identifier: Apache-2.0 */
/*
 * session.c - the settings of a session, and its cleaning after each branch.
 *
 * A session serves one branch after another, and none of them may find what an earlier one has left, such as
 * a user variable.  Resetting the session each time would be safe, but it is slow and drops the prepared
 * statements.  So the plugin sends a cleaning query behind the statement that ends a branch, and resets only
 * if that finds something.  Each branch takes the session through these states:
 *
 *   READY --a statement--> IN_USE --my_session_end_branch--> CLEANING or LEFT --my_session_renew--> READY
 *
 * In CLEANING, the answer to the cleaning query is unread; my_session_enter reads it when the state changes.
 * LEFT means that there is no such answer.
 *
 * The connection also learns which statements need no cleaning query.  my_session_note collects the digests
 * of a branch's new SQL texts in `texts`.  If the query then finds nothing, query.c copies them to
 * `harmless`.
 *
 * A reserved connection is not cleaned, so its client finds the session as it has left it.
 */
#include "config.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"

#include "mysql/connection/connection.h"

enum { S_ENDS_MAX = 2, S_CLEAN_SIZE = 384, S_TRUSTED_MAX = 64 };

/* Sets up a session for branches.  The server's idle time-outs are turned off, because they would end a
 * branch that waits for the coordinator.  max_delayed_threads=0 makes INSERT DELAYED an ordinary insert;
 * otherwise another thread would write rows that no rollback removes.  branch/bulk.c explains unique_checks.
 */
int my_session_begin (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    const char *sqls[] = {"SET NAMES utf8mb4",
                          conn->mariadb
                              ? "SET SESSION autocommit=1, completion_type=0, wait_timeout=31536000, "
                                "session_track_transaction_info='STATE', session_track_state_change=1, "
                                "session_track_system_variables='unique_checks', max_delayed_threads=0, "
                                "unique_checks=1, idle_transaction_timeout=0, "
                                "idle_readonly_transaction_timeout=0, idle_write_transaction_timeout=0"
                              : "SET SESSION autocommit=1, completion_type=0, wait_timeout=31536000, "
                                "session_track_transaction_info='STATE', session_track_state_change=1"};
    int rcs[2];

    conn->autocommit = true;
    conn->has_snapshot_isolation = false;
    conn->lock_timeout_s = MY_LOCK_TIMEOUT_UNSET;
    if (my_batch (conn, 2, sqls, rcs, error) != 0)
        return MY_LOST;

    conn->tracks_changes = true;
    conn->dirt = MY_CLEAN;

    my_session_enter (conn, MY_SESSION_READY);
    return rcs[0] ? rcs[0] : rcs[1];
}

int my_session_set (txc_rm_conn_t *conn, bool autocommit, uint32_t lock_timeout_s, txc_rm_error_t *error)
{
    ASSERT (conn->phase == MY_IDLE || conn->phase == MY_STARTED);
    if (conn->autocommit == autocommit && conn->lock_timeout_s == lock_timeout_s)
        return 0;

    /* SET autocommit=1 would commit an open transaction.  None should be open here, but roll back to be
     * sure. */
    if (my_info (conn->my).status & SERVER_STATUS_IN_TRANS) {
        int rc = my_run (conn, error, "ROLLBACK");
        if (rc != 0)
            return rc;
    }

    /* On a reserved connection, the time-outs are set once, and then belong to the client. */
    if (conn->is_reserved) {
        int rc = my_run (conn, error, "SET SESSION autocommit=%d", autocommit);
        if (rc == 0)
            conn->autocommit = autocommit;
        return rc;
    }

    char timeout[16] = "DEFAULT";
    if (lock_timeout_s != MY_LOCK_TIMEOUT_UNSET)
        snprintf (timeout, sizeof timeout, "%" PRIu32, lock_timeout_s);
    my_dirt_t dirt = conn->dirt;

    /* By default the server gives up after a minute if nobody reads its rows.  In a branch, the application
     * sets that pace, and the transaction's time-out limits it.  This is the largest value, a year. */
    const char *patience = autocommit ? "" : ", net_write_timeout=31536000";
    int rc =
        my_run (conn, error, "SET SESSION autocommit=%d, innodb_lock_wait_timeout=%s, lock_wait_timeout=%s%s",
                autocommit, timeout, timeout, patience);
    conn->dirt = dirt; /* The plugin's own change does not make the session dirty. */

    if (rc == 0) {
        conn->autocommit = autocommit;
        conn->lock_timeout_s = lock_timeout_s;
    }
    return rc;
}

/* Functions, triggers and procedures can change a session in ways that the SQL text does not show.  The
 * server reports changes of system variables, temporary tables, prepared statements and the role.  It does
 * not report named locks (GET_LOCK), LAST_INSERT_ID or user variables.  This query releases the locks and
 * clears LAST_INSERT_ID.  It fails, with EXP out of range, if there were locks, if there are user variables,
 * or if the reports were turned off.  The session's tag is also a lock, so the query takes it again.  For
 * MariaDB, the whole query is:
 *
 *   SELECT LAST_INSERT_ID(0),
 *          EXP(1000 * (ABS(RELEASE_ALL_LOCKS() - GET_LOCK('tag', 0)) + COUNT(*)
 *                      + 1 - @@session_track_state_change))
 *   FROM information_schema.USER_VARIABLES */
#define S_CLEAN                                                                                              \
    "SELECT LAST_INSERT_ID(0), EXP(1000 * (ABS(RELEASE_ALL_LOCKS() - GET_LOCK('%s', 0)) + COUNT(*)%s"
#define S_REPORTS " + 1 - @@session_track_state_change"
#define S_MARIADB ")) FROM information_schema.USER_VARIABLES"
#define S_MYSQL   " + 1 - @@performance_schema)) FROM %s." MY_OWN_VARIABLES

static const char *s_clean (const txc_rm_conn_t *conn, char sql[S_CLEAN_SIZE])
{
    const char *reports = conn->tracks_changes ? S_REPORTS : "";
    int size = conn->mariadb
                   ? snprintf (sql, S_CLEAN_SIZE, S_CLEAN S_MARIADB, conn->tag, reports)
                   : snprintf (sql, S_CLEAN_SIZE, S_CLEAN S_MYSQL, conn->tag, reports, conn->schema);
    ASSERT (size < S_CLEAN_SIZE);
    return sql;
}

/* True if S_CLEAN must run after this branch.  S_CLEAN costs as much as a statement of the branch, so it is
 * skipped if all statements have left the session clean before.  It still runs for every S_TRUSTED_MAX-th
 * branch, because the functions and triggers behind a statement can change. */
static bool s_take_turn_to_clean (txc_rm_conn_t *conn)
{
    conn->n_unchecked++;

    /* While the server's report of changes to the session is outstanding, `dirt` is out of date. */
    bool is_known_clean = conn->dirt == MY_CLEAN && !conn->awaits_report;
    if (is_known_clean && conn->n_unchecked < S_TRUSTED_MAX)
        return false;

    conn->n_unchecked = 0;
    return true;
}

bool my_session_is_harmless (const txc_rm_conn_t *conn, const txc_rm_statement_t *statement)
{
    uint64_t digest = digest64 (0, statement->sql, statement->size);
    return conn->harmless[digest % MY_TEXTS_MAX] == digest;
}

void my_session_note (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, my_kind_t kind)
{
    uint64_t digest = digest64 (0, statement->sql, statement->size);
    if (conn->is_reserved && (kind == MY_CALLS || my_contains (statement->sql, statement->size, "RELEASE_")))
        conn->may_lack_tag = true;

    bool may_set_variables = kind == MY_CALLS || memchr (statement->sql, '@', statement->size) != NULL;
    if (!may_set_variables && conn->harmless[digest % MY_TEXTS_MAX] == digest)
        return;

    my_note_dirt (conn, MY_MAYBE_DIRTY);
    for (uint32_t i = 0; i < conn->n_texts; i++)
        if (conn->texts[i] == digest)
            return;

    if (!may_set_variables && conn->n_texts < MY_NEW_TEXTS_MAX)
        conn->texts[conn->n_texts++] = digest;
}

int my_session_end_branch (txc_rm_conn_t *conn, int n, const char *const *sqls, int *rcs,
                           txc_rm_error_t *error)
{
    const char *all[S_ENDS_MAX + 1];
    ASSERT (n > 0 && n <= S_ENDS_MAX);
    memcpy (all, sqls, (size_t) n * sizeof *all);

    char clean[S_CLEAN_SIZE];
    bool cleans = MY_PIPELINE && !conn->is_reserved && s_take_turn_to_clean (conn);
    all[n] = cleans ? s_clean (conn, clean) : NULL;
    if (my_batch_ahead (conn, n, cleans, all, rcs, error) != 0)
        return MY_LOST;

    my_session_enter (conn, cleans ? MY_SESSION_CLEANING : MY_SESSION_LEFT);
    if (rcs[n - 1] != 0) {
        /* The branch has not ended, so the server has refused S_CLEAN too.  That does not make the session
         * dirty. */
        my_dirt_t dirt = conn->dirt;
        my_session_enter (conn, MY_SESSION_IN_USE);
        conn->dirt = dirt;
    }

    return conn->lost ? MY_LOST : 0;
}

void my_session_start_cleaning (txc_rm_conn_t *conn)
{
    txc_rm_error_t error;
    char sql[S_CLEAN_SIZE];
    if (conn->session_state != MY_SESSION_IN_USE || conn->lost)
        return;

    s_clean (conn, sql);
    bool is_sent = MY_PIPELINE && !conn->is_reserved && my_send (conn, sql, strlen (sql), &error) == 0;
    my_session_enter (conn, is_sent ? MY_SESSION_CLEANING : MY_SESSION_LEFT);
}

bool my_session_reset (txc_rm_conn_t *conn)
{
    txc_rm_error_t error;
    conn->n_texts = 0;
    my_cache_clear (conn->cache); /* the reset drops them at the server */

    /* The reset sets character_set_database to the server's default.  Selecting the database again corrects
     * this. */
    const char *selected = my_info (conn->my).database;
    char *database = selected ? mem_strdup (selected) : NULL;
    bool good = mysql_reset_connection (conn->my) == 0;
    if (good && database)
        good = mysql_select_db (conn->my, database) == 0;
    if (good)
        good = my_session_begin (conn, &error) == 0;
    if (good)
        good = my_run (conn, &error, "DO GET_LOCK('%s', 0)", conn->tag) == 0;

    free (database);
    if (!good || conn->is_reserved)
        conn->lost = true;
    return good;
}

void my_session_renew (txc_rm_conn_t *conn)
{
    if (conn->session_state == MY_SESSION_READY || conn->session_state == MY_SESSION_IN_USE)
        return;

    my_session_enter (conn, MY_SESSION_READY);
    conn->n_texts = 0;
    if (conn->dirt == MY_MAYBE_DIRTY)
        /* my_session_enter has read the answer of the cleaning query, and would have set MY_DIRTY if that had
         * found something. */
        conn->dirt = MY_CLEAN;

    /* Without pipelining, the cleaning query is never sent, so each branch is followed by a reset. */
    if ((conn->dirt == MY_DIRTY || !MY_PIPELINE) && !conn->lost && !conn->is_reserved)
        my_session_reset (conn);
}

/* --- reserved connections ------------------------------------------------------------------------ */

/* Takes the tag again, and reads the setting on which the next branch depends.  Returns as my_value. */
static int s_review (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    char sql[S_CLEAN_SIZE], is_on[8];
    snprintf (sql, sizeof sql,
              "SELECT @@unique_checks + 0, IF(IS_USED_LOCK('%s') IS NULL, GET_LOCK('%s', 0), 1) LIMIT 1",
              conn->tag, conn->tag);
    int rc = my_value (conn, sql, is_on, sizeof is_on, error);
    conn->skips_unique_checks = strcmp (is_on, "1") != 0;
    conn->may_lack_tag = false;
    return rc;
}

txc_rm_status_t my_reserve (txc_rm_conn_t *conn, txc_rm_sequel_t sequel,
                            const txc_rm_branch_options_t *options, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    ASSERT (conn->is_reserved == (sequel != TXC_RM_FIRST));
    int rc = 0;
    if (sequel == TXC_RM_FIRST) {
        my_session_renew (conn);
        rc = my_session_set (conn, false, my_lock_timeout_s (options), error);
        conn->is_reserved = true;
    } else if (conn->dirt == MY_DIRTY || conn->awaits_report || conn->bulk != MY_BULK_NONE ||
               conn->may_lack_tag) {
        rc = s_review (conn, error);
    }

    if (rc == 0)
        return conn->lost ? my_fail_lost (error) : TXC_RM_OK;
    conn->lost = true;
    if (sequel != TXC_RM_FIRST)
        error->code = TXC_ELOST;
    return TXC_RM_LOST;
}
