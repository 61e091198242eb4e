/*
 * lock.c - one agent a database: an advisory lock, held by a session.
 *
 * The machine of an agent may die without a word, and its session live on for
 * hours.  So the agent says something on that session every second, and the
 * server notes when.  A session that says nothing for takeover_ms, by the clock
 * of the agent that waits for the lock, is ended.  Should its agent live after
 * all, it has lost every session by the time the new one looks through the
 * database (fence_all), and gets no new one that does not first ask who holds
 * the lock (holds_lock).
 */
#include <config.h>

#include "pg.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

/* Advisory locks are per database, as the RM is. */
#define S_KEY "pg_catalog.hashtextextended('txcoord', 0)"
#define S_HOLDER                                                                                             \
    " FROM pg_catalog.pg_locks l JOIN pg_catalog.pg_stat_activity a USING (pid)"                             \
    " WHERE l.locktype = 'advisory' AND l.granted AND l.objsubid = 1"                                        \
    " AND l.database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database())"          \
    " AND (l.classid::int8 << 32 | l.objid::int8) = " S_KEY

/* --- a holder that is silent --------------------------------------------------------- */

/* pid, and when the session was last heard of: one that works is heard of now.  NULL if we may not see it. */
#define S_LAST_HEARD                                                                                         \
    "SELECT a.pid, CASE WHEN a.state = 'active' AND a.wait_event IS DISTINCT FROM 'ClientWrite'"             \
    " THEN clock_timestamp() ELSE a.state_change END" S_HOLDER

/* The holder has said nothing for too long.  Only the agent's own clock counts, between two looks: the
 * server's may have been set meanwhile. */
static bool s_is_silent (txc_rm_conn_t *conn, char pid[16], char heard[PG_HEARD_SIZE])
{
    txc_rm_t *rm = conn->rm;
    PGresult *result = pg_run (conn, S_LAST_HEARD, 0, NULL);
    bool known =
        PQresultStatus (result) == PGRES_TUPLES_OK && PQntuples (result) == 1 && !PQgetisnull (result, 0, 1);
    copy_text (pid, 16, known ? PQgetvalue (result, 0, 0) : "");
    copy_text (heard, PG_HEARD_SIZE, known ? PQgetvalue (result, 0, 1) : "");
    PQclear (result);
    if (!known || strcmp (heard, rm->holder_heard) != 0) {
        copy_text (rm->holder_heard, sizeof rm->holder_heard, heard);
        rm->holder_since_ms = pg_now_ms();
        return false;
    }
    return pg_now_ms() - rm->holder_since_ms >= rm->takeover_ms;
}

/* True if its session is gone: the lock is free. */
static bool s_end_silent (txc_rm_conn_t *conn, void (*warn) (void *arg, const char *text), void *arg)
{
    char pid[16], heard[PG_HEARD_SIZE], text[256];
    if (!s_is_silent (conn, pid, heard))
        return false;
    const char *params[] = {pid, heard};
    txc_rm_error_t error;
    if (pg_end_sessions (conn, "pid = $1::int4 AND state_change = $2::timestamptz", 2, params, &error) !=
        TXC_RM_OK)
        return false;
    snprintf (text, sizeof text,
              "took over from another agent, whose session (pid %s) had been silent for %" PRIu64 " s", pid,
              (pg_now_ms() - conn->rm->holder_since_ms) / 1000);
    if (warn)
        warn (arg, text);
    return true;
}

/* --- the lock ---------------------------------------------------------------------------- */

/* One of an agent that has just died goes with its session, so the lock is waited for. */
static txc_rm_status_t s_take (txc_rm_conn_t *conn, const char *instance, txc_rm_error_t *error)
{
    char wait[16];
    snprintf (wait, sizeof wait, "%" PRIu32, conn->rm->fence_timeout_ms);
    const char *params[] = {wait};
    PQclear (pg_run (conn, "SELECT pg_catalog.set_config('lock_timeout', $1, false)", 1, params));
    PGresult *locked = pg_run (conn, "SELECT pg_catalog.pg_advisory_lock(" S_KEY ")", 0, NULL);
    PQclear (pg_run (conn, "RESET lock_timeout", 0, NULL));
    txc_rm_status_t status = TXC_RM_OK;
    if (conn->lost)
        status = pg_fail_lost (conn, error);
    else if (pg_has_state (locked, "55P03"))
        status =
            pg_fail (error, TXC_RM_ERROR, TXC_ELOCKED,
                     "another agent serves this database, so agent %s is refused: stop one of the two agents",
                     instance);
    else if (!pg_ok (locked))
        status = pg_fail_result (error, TXC_RM_ERROR, TXC_ERM, locked);
    else
        conn->holds_lock = true;
    PQclear (locked);
    /* Programs that prepare branches by themselves look for this lock: it says which resource manager this
     * database is. */
    params[0] = conn->rm->name;
    if (status == TXC_RM_OK)
        PQclear (pg_run (
            conn,
            "SELECT pg_catalog.pg_try_advisory_lock_shared(pg_catalog.hashtextextended('txcoord.' || $1, 0))",
            1, params));
    return status;
}

txc_rm_status_t pg_lock (txc_rm_conn_t *conn, const char *instance,
                         void (*warn) (void *arg, const char *text), void *arg, txc_rm_error_t *error)
{
    txc_rm_status_t status = s_take (conn, instance, error);
    if (status == TXC_RM_ERROR && error->code == TXC_ELOCKED && s_end_silent (conn, warn, arg))
        status = s_take (conn, instance, error);
    return status;
}

txc_rm_status_t pg_holds_lock (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    if (!pg_is_alive (conn))
        return pg_fail_lost (conn, error);
    const char *params[] = {pg_application()};
    PGresult *result = pg_run (conn, "SELECT a.application_name = $1" S_HOLDER, 1, params);
    if (result == NULL)
        return pg_fail_lost (conn, error);
    txc_rm_status_t status = TXC_RM_OK;
    if (PQresultStatus (result) != PGRES_TUPLES_OK)
        status = pg_fail_result (error, TXC_RM_RETRY, TXC_ERM, result);
    else if (PQntuples (result) == 0)
        status =
            pg_fail (error, TXC_RM_RETRY, TXC_ENOTREADY,
                     "the session that holds the agent's lock was lost; the agent is opening another one");
    else if (PQgetvalue (result, 0, 0)[0] != 't')
        status = pg_fail (error, TXC_RM_ERROR, TXC_ELOCKED,
                          "another agent has taken over this database; this agent changes nothing there");
    PQclear (result);
    return status;
}
