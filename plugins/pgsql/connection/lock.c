/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lock.c - the agent's two advisory locks, which one session holds.
 *
 * The first lock has a number that follows from the name of the resource manager,
 * and keeps other agents away.  The second has the agent's random number, which
 * `ping` and every marker test.  Advisory locks belong to one database.
 *
 * The session of an agent can outlive the agent's machine by hours.  So the agent
 * uses this session every second, and a waiting agent ends a session that has been
 * silent for takeover_ms.  If the first agent is alive after all, its markers fail
 * from then on, and so does the `ping` of each new connection.
 */
#include <config.h>

#include "pgsql/connection/connection.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/cut.h"
#include "base/mem.h"

enum { S_WAIT_MS = 1000, S_PAUSE_MS = 100 };

/* The number of the first lock; $1 is the name of the resource manager. */
#define S_NUMBER "hashtextextended('txcoord.' || $1, 0)"

/* --- a holder that is silent --------------------------------------------------------- */

/* The holder's pid, and when the server last heard it.  A session that works, and does not wait for its
 * agent, counts as heard now. */
static const char s_last_heard[] =
    "SELECT pid, CASE WHEN state = 'active' AND wait_event_type IS DISTINCT FROM 'Client'"
    " THEN clock_timestamp() ELSE state_change END" PG_SQL_HOLDER (S_NUMBER);

/* True if the holder has been silent for too long.  Only our own clock measures this, between two looks,
 * because the server's clock may have been set meanwhile. */
static bool s_is_silent (txc_rm_conn_t *conn, char pid[PG_NUMBER_SIZE])
{
    txc_rm_t *rm = conn->rm;
    const char *params[] = {rm->name};
    PGresult *result = pg_run_in_time (conn, "*iN", s_last_heard, 1, params);
    bool known = PQntuples (result) == 1 && !PQgetisnull (result, 0, 1);
    const char *heard = known ? PQgetvalue (result, 0, 1) : "";
    copy_text (pid, PG_NUMBER_SIZE, known ? PQgetvalue (result, 0, 0) : "");

    if (!known || strcmp (heard, rm->holder_heard) != 0) {
        copy_text (rm->holder_heard, sizeof rm->holder_heard, heard);
        rm->holder_since_ms = waiting_now_ms();
    }

    PQclear (result);
    return waiting_now_ms() - rm->holder_since_ms >= rm->takeover_ms;
}

static txc_rm_status_t s_end_silent (txc_rm_conn_t *conn, txc_rm_warn_fn *warn, void *arg,
                                     txc_rm_error_t *error)
{
    char pid[PG_NUMBER_SIZE], text[256];
    if (!s_is_silent (conn, pid))
        return TXC_RM_OK;

    const char *params[] = {pid, conn->rm->holder_heard};
    txc_rm_error_t ended;
    txc_rm_status_t status =
        pg_end_sessions (conn, "pid = $1::int4 AND state_change = $2::timestamptz", 2, params, &ended);
    if (status != TXC_RM_OK)
        return pg_fail (error, status, ended.code, "cannot end the session of a silent agent: %s",
                        CUT (ended.text, 200));

    snprintf (text, sizeof text,
              "took over from another agent, whose session (pid %s) had been silent for %" PRIu64 " s", pid,
              (waiting_now_ms() - conn->rm->holder_since_ms) / 1000);
    if (warn && ended.text[0])
        warn (arg, text);
    return TXC_RM_OK;
}

txc_rm_status_t pg_evict (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    const char *params[] = {conn->rm->name};
    return pg_end_sessions (conn, "pid IN (SELECT pid" PG_SQL_HOLDER (S_NUMBER) ")", 1, params, error);
}

txc_rm_status_t pg_test_lock (txc_rm_conn_t *conn, bool *is_taken, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    const char *name = conn->rm->name;
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, "1b", "SELECT EXISTS (SELECT" PG_SQL_HOLDER (S_NUMBER) ")",
                                            1, &name, &result, error);
    *is_taken = pg_is_true (result, 0);
    PQclear (result);
    return status;
}

/* --- taking the locks ------------------------------------------------------------------ */

/* OK, HELD, RETRY, LOST.  The locks of an agent that has just died go with its session, so this tries for a
 * moment. A wait at the server would write an error into its log each second while a standby agent runs. */
static txc_rm_status_t s_take (txc_rm_conn_t *conn, const char *sql, const char *param, txc_rm_error_t *error)
{
    uint64_t until_ms = waiting_now_ms() + S_WAIT_MS;
    for (;;) {
        PGresult *result;
        txc_rm_status_t status = pg_query_rows (conn, "1b", sql, 1, &param, &result, error);
        bool taken = pg_is_true (result, 0);
        PQclear (result);

        if (status != TXC_RM_OK || taken)
            return status;
        if (waiting_now_ms() >= until_ms)
            return TXC_RM_HELD;
        pg_sleep_ms (S_PAUSE_MS);
    }
}

/* Any role can take an advisory lock, and can keep it in a prepared transaction. */
static const char s_stranger[] =
    "WITH l AS MATERIALIZED (SELECT * FROM pg_locks WHERE granted)"
    " SELECT CASE WHEN l.pid IS NULL THEN"
    " (SELECT format('a prepared transaction of role %I has the agent''s lock: find it with SELECT gid FROM"
    " pg_prepared_xacts WHERE transaction = %L, and run ROLLBACK PREPARED', owner, transaction)"
    "  FROM pg_prepared_xacts JOIN l id ON id.transactionid = transaction AND id.pid IS NULL"
    "  WHERE id.virtualtransaction = l.virtualtransaction LIMIT 1)"
    " ELSE (SELECT format('the role %I has the agent''s lock. It may belong to an agent of another"
    " cluster. If it does not, run SELECT pg_terminate_backend(%s)', usename, pid)"
    "  FROM pg_stat_activity WHERE pid = l.pid AND usename <> session_user) END"
    " FROM l WHERE locktype = 'advisory' AND objsubid = 1 AND (classid::int8 << 32 | objid::int8) = " S_NUMBER
    " AND database = (SELECT oid FROM pg_database WHERE datname = current_database()) ORDER BY 1 LIMIT 1";

/* Returns true, and sets *error, if somebody other than the recovery role has the first lock. */
static bool s_blame_stranger (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    const char *name = conn->rm->name;
    PGresult *result = pg_run_in_time (conn, "?T", s_stranger, 1, &name);
    bool is_found = PQntuples (result) == 1 && !PQgetisnull (result, 0, 0);
    if (is_found)
        pg_fail (error, TXC_RM_ERROR, TXC_ELOCKED, "%s", PQgetvalue (result, 0, 0));
    PQclear (result);
    return is_found;
}

txc_rm_status_t pg_lock (txc_rm_conn_t *conn, const char *instance, uint64_t lock, txc_rm_warn_fn *warn,
                         void *arg, txc_rm_error_t *error)
{
    char number[PG_NUMBER_SIZE];
    txc_rm_status_t status = s_end_silent (conn, warn, arg, error);
    if (status == TXC_RM_OK)
        status = s_take (conn, "SELECT pg_try_advisory_lock(" S_NUMBER ")", conn->rm->name, error);
    if (status == TXC_RM_OK)
        status = s_take (conn, "SELECT pg_try_advisory_lock($1)", pg_int8 (lock, number), error);

    if (status != TXC_RM_OK && s_blame_stranger (conn, error))
        return TXC_RM_ERROR;
    if (status == TXC_RM_HELD)
        return pg_fail (
            error, TXC_RM_ERROR, TXC_ELOCKED,
            "another agent serves this database; %s can take over when that agent ends or falls silent",
            instance);
    if (status != TXC_RM_OK)
        return status;

    conn->lock = lock;
    conn->holds_lock = true;
    return TXC_RM_OK;
}

/* --- testing the second lock ------------------------------------------------------------- */

txc_rm_status_t pg_ping (txc_rm_conn_t *conn, uint64_t lock, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    char number[PG_NUMBER_SIZE];
    const char *params[] = {pg_int8 (lock, number)};
    PGresult *result = pg_run_in_time (conn, "1b", "SELECT " PG_SQL_IS_SERVED ("$1"), 1, params);

    bool is_holder = conn->holds_lock && conn->lock == lock;
    txc_rm_status_t status = TXC_RM_OK;
    if (result == NULL)
        status = pg_fail_lost (conn, error);
    else if (!pg_ok (result))
        status = pg_fail_result (error, TXC_RM_ERROR, TXC_ERM, result);
    /* The query sees only the lock of another session.  In the holder's own session, it only shows that this
     * session lives. */
    else if (!is_holder && !pg_is_true (result, 0))
        status =
            pg_fail (error, TXC_RM_ERROR, TXC_ELOCKED,
                     "this agent does not hold its lock on the server that the connection leads to, so it "
                     "changes nothing there");
    else if (!conn->holds_lock)
        conn->lock = lock;

    PQclear (result);
    return status;
}
