/* SPDX-License-Identifier: Apache-2.0 */
/*
 * finish.c - commits or rolls back a prepared branch, on its own connection or on any other.
 *
 * If another session still holds the branch, the server answers "unknown XID" (error 1397), although XA
 * RECOVER lists the branch.  The plugin then returns HELD, and not ABSENT.
 *
 * After an error of XA COMMIT or XA ROLLBACK, the branch is still prepared, with two exceptions.  A branch
 * that changed nothing is forgotten when its session ends, and the first statement for it gets error 1402.
 * And a statement that is killed in its last moment (errors 1317, 1969) has done its work.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

#include "mysql/recovery/recovery.h"

enum {
    S_ENDING_MS = 200,
    S_LOCK_WAIT_S = 5 /* for a lock on the whole server, on a connection without a time-out of its own */
};

/* Prepares the connection to end a branch of another connection.  Returns OK, RETRY or LOST. */
static txc_rm_status_t s_make_ready (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (conn->phase != MY_IDLE)
        return my_fail (error, TXC_RM_RETRY, TXC_EPROTO, "the connection is busy with its own branch");
    if (conn->account == TXC_RM_RECOVERY)
        return TXC_RM_OK;

    my_session_renew (conn);

    /* The server's own time-out may be a day, in which nobody would learn why the branch does not end.  With
     * autocommit off the server would take the session as being inside a transaction (1400). */
    uint32_t wait_s = conn->lock_timeout_s == MY_LOCK_TIMEOUT_UNSET ? S_LOCK_WAIT_S : conn->lock_timeout_s;
    int rc = my_session_set (conn, true, wait_s, error);
    if (rc == MY_LOST)
        return TXC_RM_LOST;
    return rc == 0 ? TXC_RM_OK : TXC_RM_RETRY;
}

/* Returns HELD if the branch is prepared, although this session cannot end it.  Else ABSENT, RETRY, LOST. */
static txc_rm_status_t s_held_or_absent (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    txc_rm_status_t status = my_is_listed (conn, my_xa_recover, xid, error);
    if (status == TXC_RM_OK)
        return my_fail (error, TXC_RM_HELD, TXC_ERM, "the session that prepared the branch still holds it");
    if (status == TXC_RM_ABSENT)
        return my_fail (error, TXC_RM_ABSENT, TXC_ENOTA, "the server does not list the branch as prepared");
    return status;
}

/* --- the session that has prepared the branch --------------------------------------------------- */

/* A session gives up its prepared branch in two steps.  It releases the XID when it begins to end, or
 * when it is reset, as a pool does.  It releases the transaction only at its very end.  In between, XA COMMIT
 * and XA ROLLBACK of another session answer OK and do nothing.  MariaDB then does not even list the branch
 * until it restarts.  So the plugin sends these statements only after that session is gone, and checks the
 * marker afterwards.  MySQL behaves like this only with xa_detach_on_prepare = OFF. */

static bool s_reads_markers (const txc_rm_conn_t *conn)
{
    return conn->account == TXC_RM_RECOVERY;
}

/* Tells whether the server has a session that meets the condition.  Returns 0, an error number, or
 * MY_LOST. */
static int s_has_session (txc_rm_conn_t *conn, const char *condition, bool *has, txc_rm_error_t *error)
{
    char sql[128], count[24];
    snprintf (sql, sizeof sql, "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE %s", condition);
    int rc = my_value (conn, sql, count, sizeof count, error);
    *has = strcmp (count, "0") != 0;
    return rc;
}

/* Returns OK if the session that prepared the branch, which the marker names, is gone.  Otherwise returns
 * HELD, ABSENT, RETRY, BLOCKED or LOST. */
static txc_rm_status_t s_check_holder (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    bool lives;
    int rc = my_holder_lives (conn, &xid->key, &lives, error);
    return rc == 0 && lives ? s_held_or_absent (conn, xid, error) : my_status_of_table (conn, rc, error);
}

/* If the marker cannot be read, any session that is ending may be the branch's.  The wait has a limit,
 * because the long rollback of a stranger must not stop the agent.  OK, RETRY, LOST. */
static txc_rm_status_t s_await_ending (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    uint64_t deadline = waiting_now_ms() + S_ENDING_MS;
    bool ending;
    int rc;
    do {
        rc = s_has_session (conn, "COMMAND IN ('Killed', 'Busy')", &ending, error);
        waiting_for (-1, 0, MY_LAST_MOMENT_MS);
    } while (rc == 0 && ending && waiting_now_ms() < deadline);
    return my_status (conn, rc, error);
}

/* Does the work of s_verify for an account that may not read the markers. */
static txc_rm_status_t s_verify_by_procedure (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit,
                                              txc_rm_error_t *error)
{
    my_steps_t steps = {0};
    my_sql_verify (&steps, conn->schema, &xid->key, commit);
    my_session_renew (conn);
    if (conn->lost)
        return my_fail_lost (error);

    int rc = my_run (conn, error, "%s", steps.sqls[0]);
    if (rc == 0)
        return TXC_RM_OK;

    error->code = rc == MY_NO_MARKER ? TXC_ENOTA : TXC_ERMFAIL;
    if (rc == MY_NO_MARKER)
        return TXC_RM_ABSENT;
    conn->lost = true; /* the end is as unknown as after a lost answer, so the agent asks the marker */
    return TXC_RM_LOST;
}

/* Checks by the marker that the branch has ended as ordered: OK, ABSENT, RETRY, LOST.  Any account can end a
 * branch that no session holds, and prepare another transaction under its name. */
static txc_rm_status_t s_verify (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit,
                                 txc_rm_error_t *error)
{
    if (!s_reads_markers (conn))
        return s_verify_by_procedure (conn, xid, commit, error);

    txc_rm_status_t status = my_settle (conn, &xid->key, false, error);
    if (status == TXC_RM_ALONE)
        status = TXC_RM_OK;

    /* my_settle answers OK if the marker is committed.  This test finds an outcome that is the opposite of
     * the order. */
    if (status == (commit ? TXC_RM_ABSENT : TXC_RM_OK))
        return my_fail (error, TXC_RM_ABSENT, TXC_ENOTA,
                        "the prepared transaction of this name was not the branch");
    if (status == TXC_RM_HELD)
        return my_fail (
            error, TXC_RM_RETRY, TXC_ERM,
            "the server says that it has ended the branch, but the branch's marker is still locked: "
            "restart the server if this lasts, and no other statement locks txcoord_branch");
    return status == TXC_RM_ABSENT ? TXC_RM_OK : status;
}

/* --- finishing ---------------------------------------------------------------------------------- */

/* Returns the status after an error that is no outcome, such as a read-only server or a cancel.  The branch
 * usually stays prepared.  But a commit that is killed, or times out, in its last moment has succeeded. */
static txc_rm_status_t s_refused (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit,
                                  txc_rm_error_t *error)
{
    txc_rm_error_t ignored;
    if (!commit)
        return TXC_RM_RETRY;

    txc_rm_status_t listed = my_is_listed (conn, my_xa_recover, xid, &ignored);
    if (listed == TXC_RM_ABSENT) {
        conn->lost = true; /* as if its answer had been lost */
        error->code = TXC_ERMFAIL;
    }
    return conn->lost ? TXC_RM_LOST : TXC_RM_RETRY;
}

/* Runs XA COMMIT or XA ROLLBACK.  *own says whether the branch is attached to this connection, and becomes
 * false if the server has detached it.  Returns 0, an error number, or MY_LOST. */
static int s_run (txc_rm_conn_t *conn, const char *verb, const char *text, bool *own, txc_rm_error_t *error)
{
    if (!*own)
        return my_run (conn, error, "XA %s %s", verb, text);

    char sql[MY_SQL_SIZE];
    snprintf (sql, sizeof sql, "XA %s %s", verb, text);
    const char *sqls[] = {sql};
    int rc;
    if (my_session_end_branch (conn, 1, sqls, &rc, error) != 0)
        return MY_LOST;
    if (rc != MY_XA_OUTSIDE)
        return rc;

    /* MySQL has detached the prepared branch, and ends a detached branch only with autocommit on. */
    *own = false;
    conn->phase = MY_IDLE;
    rc = my_session_set (conn, true, conn->lock_timeout_s, error);
    return rc ? rc : my_run (conn, error, "XA %s %s", verb, text);
}

txc_rm_status_t my_finish (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    if (conn->lost)
        return my_fail_lost (error);

    char text[MY_XID_SIZE];
    my_sql_xid (xid->format_id, xid->gtrid, xid->bqual, text);
    bool own = conn->phase == MY_PREPARED && strcmp (conn->xid, text) == 0;
    bool was_prepared_elsewhere = !own;
    txc_rm_status_t ready = own ? TXC_RM_OK : s_make_ready (conn, error);
    if (ready == TXC_RM_OK && was_prepared_elsewhere && !conn->detaches_on_prepare)
        ready = s_reads_markers (conn) ? s_check_holder (conn, xid, error) : s_await_ending (conn, error);

    /* An ALTER TABLE on the markers may wait for this very branch, and the query has timed out behind it.
     * Another try would never succeed, so the branch is ended without a look at its marker.  s_verify checks
     * the result in any case. */
    if (ready == TXC_RM_BLOCKED)
        ready = s_await_ending (conn, error);
    if (ready != TXC_RM_OK)
        return ready;

    int rc = s_run (conn, commit ? "COMMIT" : "ROLLBACK", text, &own, error);
    if (rc == MY_LOST)
        return TXC_RM_LOST;
    if (rc == MY_XA_NOTA)
        return s_held_or_absent (conn, xid, error);
    if (rc != 0 && rc != MY_XA_RBROLLBACK)
        return s_refused (conn, xid, commit, error);

    if (own)
        conn->phase = MY_IDLE;
    my_session_start_cleaning (conn);
    if (rc == MY_XA_RBROLLBACK && commit)
        return my_fail (error, TXC_RM_ABSENT, TXC_ENOTA, "the server has rolled the branch back");

    /* Only MariaDB keeps a prepared branch attached, so that nobody else can have ended it. */
    if (!was_prepared_elsewhere && conn->mariadb)
        return TXC_RM_OK;
    return s_verify (conn, xid, commit, error);
}
