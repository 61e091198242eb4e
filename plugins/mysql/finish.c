/*
 * finish.c - the ends of a prepared branch, by its own connection or by
 * any other.
 *
 * The server refuses a branch that another session still holds with "unknown
 * XID" (1397), although XA RECOVER lists it: that is RETRY, not ABSENT.  No
 * error of XA COMMIT or XA ROLLBACK ends a prepared branch, with two
 * exceptions: a branch that changed nothing is forgotten when its session ends,
 * and whoever asks first is told 1402; and a statement that is killed when it
 * is done (1317, 1969) has been done.
 */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/id.h"

#include "my.h"

enum {
    S_XA_HEURRB = 6, /* X/Open's number: rolled back heuristically */
    S_PROGRAM_MS = 3000,
    S_LAST_MOMENT_MS = 50,
    S_LOCK_WAIT_S = 5 /* for a lock on the whole server, on a connection without a time-out of its own */
};

/* Makes the connection fit to end a branch that is not its own.  OK, RETRY, LOST. */
static txc_rm_status_t s_make_ready (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    if (conn->phase != MY_IDLE)
        return my_fail (error, TXC_RM_RETRY, TXC_EPROTO, "the connection is busy with its own branch");
    my_session_renew (conn);
    /* The server's own time-out may be a day, in which nobody would learn why the branch does not end.  With
     * autocommit off the server would take the session as being inside a transaction (1400). */
    uint32_t wait_s = conn->lock_timeout_s == MY_LOCK_TIMEOUT_UNSET ? S_LOCK_WAIT_S : conn->lock_timeout_s;
    int rc = my_session_set (conn, true, wait_s, error);
    return rc == 0 ? TXC_RM_OK : rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
}

#define S_HELD "the session that prepared the branch still holds it"

/* OK, ABSENT, RETRY, LOST. */
static txc_rm_status_t s_is_listed (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    txc_rm_status_t status = my_is_listed (conn, xid, error);
    return status == TXC_RM_ABSENT
               ? my_fail (error, status, TXC_ENOTA, "the server does not list the branch as prepared")
               : status;
}

/* The server does not know the branch, or denies it. */
static txc_rm_status_t s_unknown (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    txc_rm_status_t status = s_is_listed (conn, xid, error);
    return status == TXC_RM_OK ? my_fail (error, TXC_RM_RETRY, TXC_ERM, S_HELD) : status;
}

/* How long this branch has been seen held.  If another one has its place in the table, it is counted from
 * that one's end. */
static uint64_t s_held_ms (txc_rm_t *rm, const txc_rm_xid_t *xid)
{
    uint64_t branch = digest64 (0, xid->bqual, strlen (xid->bqual));
    int rc = pthread_mutex_lock (&rm->lock);
    ASSERT (rc == 0);
    uint64_t now_ms = my_now_ms();
    my_held_t *held = &rm->held[branch % MY_HELD_MAX];
    if (held->branch != branch && now_ms - held->seen_ms > S_PROGRAM_MS)
        *held = (my_held_t){.branch = branch, .since_ms = now_ms};
    uint64_t held_ms = 0;
    if (held->branch == branch) {
        held->seen_ms = now_ms;
        held_ms = now_ms - held->since_ms;
    }
    pthread_mutex_unlock (&rm->lock);
    return held_ms;
}

/* If a session is just ending, MariaDB answers another one's XA COMMIT with OK, and leaves the branch
 * prepared but unlisted.  A session that the agent knows is therefore seen gone first.  A program that runs
 * txgate's statements is known by a lock with the branch's name.  It gets some time to commit by itself, then
 * its session is ended.  OK: no such session holds the branch; RETRY, ABSENT, LOST. */
static txc_rm_status_t s_await_program (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    char sql[MY_SQL_SIZE], holder[24];
    snprintf (sql, sizeof sql, "SELECT IS_USED_LOCK('txcoord:%s')", xid->bqual);
    int rc = my_value (conn, sql, holder, sizeof holder, error);
    if (rc != 0)
        return rc == MY_LOST ? TXC_RM_LOST : TXC_RM_RETRY;
    txc_rm_status_t status = s_is_listed (conn, xid, error);
    if (status == TXC_RM_OK && holder[0])
        status = s_held_ms (conn->rm, xid) < S_PROGRAM_MS
                     ? my_fail (error, TXC_RM_RETRY, TXC_ERM, S_HELD)
                     : my_end_session (conn, strtoul (holder, NULL, 10), error);
    if (status == TXC_RM_OK) /* the server releases the lock a moment before the branch */
        nanosleep (&(struct timespec){.tv_nsec = S_LAST_MOMENT_MS * 1000000L}, NULL);
    return status;
}

/* An error that is no outcome: read-only server, global read lock, cancelled.  The branch stays prepared as a
 * rule; but a commit that is killed, or runs out of time, in its last moment has been done all the same. */
static txc_rm_status_t s_refused (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit,
                                  txc_rm_error_t *error)
{
    txc_rm_error_t ignored;
    if (!commit)
        return TXC_RM_RETRY;
    txc_rm_status_t listed = my_is_listed (conn, xid, &ignored);
    if (listed == TXC_RM_ABSENT) {
        conn->lost = true; /* as if its answer had been lost */
        error->code = TXC_ERMFAIL;
    }
    return conn->lost ? TXC_RM_LOST : TXC_RM_RETRY;
}

/* "Rolled back" (1402): right for a branch that changed nothing, whatever the outcome. */
static txc_rm_status_t s_forgotten (bool commit, const char *evidence, txc_rm_error_t *error)
{
    uint64_t server_start;
    unsigned long session;
    bool wrote;
    if (!commit || !my_evidence_parse (evidence, &server_start, &session, &wrote) || !wrote)
        return TXC_RM_OK;
    my_fail (error, TXC_RM_HEURISTIC, TXC_ERM,
             "the server itself rolled the branch back, although the branch had changed rows");
    error->native = S_XA_HEURRB;
    return TXC_RM_HEURISTIC;
}

/* Runs the verb, for a branch of this connection as for any other.  0, a number, MY_LOST. */
static int s_run (txc_rm_conn_t *conn, const char *verb, const char *text, bool *own, txc_rm_error_t *error)
{
    if (!*own)
        return my_run (conn, error, "XA %s %s", verb, text);
    char sql[MY_SQL_SIZE];
    snprintf (sql, sizeof sql, "XA %s %s", verb, text);
    const char *sqls[] = {sql};
    int rc;
    if (my_session_end (conn, 1, sqls, &rc, error) != 0)
        return MY_LOST;
    if (rc != MY_XA_OUTSIDE)
        return rc;
    /* MySQL detached it when it was prepared: with autocommit off, it is then as if it were another's. */
    *own = false;
    conn->phase = MY_IDLE;
    rc = my_session_set (conn, true, conn->lock_timeout_s, error);
    return rc ? rc : my_run (conn, error, "XA %s %s", verb, text);
}

static txc_rm_status_t s_finish (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit,
                                 const char *evidence, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    if (conn->lost)
        return my_fail_lost (error);
    char text[MY_XID_SIZE];
    my_xid_format (xid, text);
    bool own = conn->phase == MY_PREPARED && strcmp (conn->xid, text) == 0;
    txc_rm_status_t ready = own ? TXC_RM_OK : s_make_ready (conn, error);
    if (ready == TXC_RM_OK && !own && (!*evidence || strcmp (evidence, TXC_RM_NO_SESSION) == 0))
        ready = s_await_program (conn, xid, error);
    if (ready != TXC_RM_OK)
        return ready;
    int rc = s_run (conn, commit ? "COMMIT" : "ROLLBACK", text, &own, error);
    if (rc == MY_LOST)
        return TXC_RM_LOST;
    if (rc == MY_XA_NOTA)
        return s_unknown (conn, xid, error);
    if (rc != 0 && rc != MY_XA_RBROLLBACK)
        return s_refused (conn, xid, commit, error);
    if (own)
        conn->phase = MY_IDLE;
    my_session_over (conn);
    return rc == 0 ? TXC_RM_OK : s_forgotten (commit, evidence, error);
}

txc_rm_status_t my_commit (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *evidence,
                           txc_rm_error_t *error)
{
    return s_finish (conn, xid, true, evidence, error);
}

txc_rm_status_t my_rollback (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *evidence,
                             txc_rm_error_t *error)
{
    return s_finish (conn, xid, false, evidence, error);
}

/* Nobody can list the branches that are open.  But the server refuses a second one of the same name. */
txc_rm_status_t my_end_owner (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *evidence,
                              txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    txc_rm_status_t ready = s_make_ready (conn, error);
    if (ready != TXC_RM_OK)
        return ready;
    char text[MY_XID_SIZE];
    my_xid_format (xid, text);
    int rc = my_run (conn, error, "XA START %s", text);
    if (rc == MY_XA_DUPID)
        return my_fence (conn, NULL, evidence, error);
    if (rc == 0)
        rc = my_run (conn, error, "XA END %s", text);
    if (rc == 0)
        rc = my_run (conn, error, "XA ROLLBACK %s", text);
    my_session_over (conn);
    conn->lost |= rc != 0; /* the branch that was begun here ends with its session */
    return rc == 0 ? TXC_RM_OK : TXC_RM_LOST;
}

/* The server keeps nothing of a branch that ended. */
txc_rm_status_t my_forget (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, MY_CONN_MAGIC);
    (void) xid;
    (void) error;
    return TXC_RM_OK;
}
