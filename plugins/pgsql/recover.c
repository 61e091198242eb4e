/*
 * recover.c - what is prepared, and the end of sessions that may still prepare.
 */
#include "pg.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

/* --- recover ------------------------------------------------------------- */

/* gid, age in milliseconds, xid, the next xid (NULL: xid is whole), whether the server is a standby, the
 * position of the log behind the branch; behind the branches a row without one. */
static const char s_prepared[] =
    "SELECT gid, greatest(0, extract(epoch FROM clock_timestamp() - prepared) * 1000)::bigint,"
    " transaction, pg_snapshot_xmax(pg_current_snapshot()), pg_is_in_recovery(),"
    " CASE WHEN pg_is_in_recovery() THEN NULL ELSE pg_current_wal_flush_lsn() - '0/0' END"
    " FROM pg_prepared_xacts WHERE database = current_database()"
    " UNION ALL SELECT NULL, NULL, NULL, NULL, pg_is_in_recovery(), NULL";

enum { S_GID, S_AGE, S_XID, S_NEXT_XID, S_STANDBY, S_FLUSHED };

/* gtrid ":" bqual into both; false: any other gid, nobody's that we know. */
static bool s_split (const char *gid, txc_rm_found_t *found)
{
    const char *colon = strchr (gid, ':');
    if (colon == NULL || colon == gid || colon - gid > GTRID_MAX || strlen (colon + 1) > BQUAL_MAX)
        return false;
    snprintf (found->gtrid, sizeof found->gtrid, "%.*s", (int) (colon - gid), gid);
    copy_text (found->bqual, sizeof found->bqual, colon + 1);
    return true;
}

/* `transaction` has 32 bits; its epoch is that of the next xid, or the one before. */
static uint64_t s_xid (const PGresult *result, int row)
{
    uint64_t xid = strtoull (PQgetvalue (result, row, S_XID), NULL, 10);
    if (PQgetisnull (result, row, S_NEXT_XID))
        return xid;
    uint64_t next = strtoull (PQgetvalue (result, row, S_NEXT_XID), NULL, 10);
    uint64_t epoch = next >> 32;
    if (xid > (next & UINT32_MAX) && epoch > 0)
        epoch--;
    return epoch << 32 | xid;
}

static void s_found (const txc_rm_conn_t *conn, const PGresult *result, int row,
                     void (*found) (void *arg, const txc_rm_found_t *branch), void *arg)
{
    txc_rm_found_t branch = {.format_id = FORMAT_ID};
    if (PQgetisnull (result, row, S_GID) || !s_split (PQgetvalue (result, row, S_GID), &branch))
        return;
    branch.age_ms = strtoull (PQgetvalue (result, row, S_AGE), NULL, 10);
    pg_evidence_of_listed (conn, s_xid (result, row),
                           strtoull (PQgetvalue (result, row, S_FLUSHED), NULL, 10), branch.evidence);
    found (arg, &branch);
}

txc_rm_status_t pg_recover (txc_rm_conn_t *conn, void (*found) (void *arg, const txc_rm_found_t *branch),
                            void *arg, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    if (!pg_is_alive (conn))
        return pg_fail_lost (conn, error);
    PGresult *result = pg_run (conn, conn->rm->last_resource ? pg_last_branches : s_prepared, 0, NULL);
    if (result == NULL)
        return pg_fail_lost (conn, error);
    txc_rm_status_t status = TXC_RM_OK;
    int rows = PQntuples (result);
    if (PQresultStatus (result) != PGRES_TUPLES_OK || rows == 0)
        status = pg_fail_result (error, TXC_RM_RETRY, TXC_ERM, result);
    else if (PQgetvalue (result, rows - 1, S_STANDBY)[0] == 't') /* an empty list would mean nothing */
        status = pg_fail (error, TXC_RM_RETRY, TXC_ERMFAIL,
                          "the server is now a standby, which lists no branches");
    for (int row = 0; status == TXC_RM_OK && row < rows; row++)
        s_found (conn, result, row, found, arg);
    PQclear (result);
    return status;
}

/* --- fence --------------------------------------------------------------- */

/* Ends the sessions of a query of pg_stat_activity and waits until each is gone.  The server waits for one
 * after the other; a session that it cannot name any more is gone too. */
static txc_rm_status_t s_terminate (txc_rm_conn_t *conn, const char *where, int n, const char *const *params,
                                    txc_rm_error_t *error)
{
    char sql[640];
    snprintf (
        sql, sizeof sql,
        "SELECT pg_catalog.count(*), pg_catalog.count(*) FILTER (WHERE NOT pg_terminate_backend(pid, %" PRIu32
        "))"
        " FROM pg_catalog.pg_stat_activity WHERE pid <> pg_backend_pid() AND %s",
        conn->rm->fence_timeout_ms, where);
    PGresult *result = pg_run (conn, sql, n, params);
    if (result == NULL)
        return pg_fail_lost (conn, error);
    txc_rm_status_t status = TXC_RM_OK;
    if (PQresultStatus (result) != PGRES_TUPLES_OK) {
        int code = pg_has_state (result, "42501") ? TXC_EPERM : TXC_ERM;
        status = pg_fail_result (error, TXC_RM_RETRY, code, result);
    } else if (strcmp (PQgetvalue (result, 0, 0), "0") != 0) {
        atomic_fetch_add (&conn->rm->sessions_ended, 1);
        conn->ended_any = true;
    }
    PQclear (result);
    return status;
}

/* None left of them? */
static txc_rm_status_t s_see_gone (txc_rm_conn_t *conn, const char *where, int n, const char *const *params,
                                   txc_rm_error_t *error)
{
    char sql[512];
    snprintf (
        sql, sizeof sql,
        "SELECT pg_catalog.count(*) FROM pg_catalog.pg_stat_activity WHERE pid <> pg_backend_pid() AND %s",
        where);
    PGresult *result = pg_run (conn, sql, n, params);
    if (result == NULL)
        return pg_fail_lost (conn, error);
    txc_rm_status_t status = TXC_RM_OK;
    if (PQresultStatus (result) != PGRES_TUPLES_OK)
        status = pg_fail_result (error, TXC_RM_RETRY, TXC_ERM, result);
    else if (strcmp (PQgetvalue (result, 0, 0), "0") != 0)
        status = pg_fail (error, TXC_RM_RETRY, TXC_ERM, "%s session(s) did not end within %" PRIu32 " ms",
                          PQgetvalue (result, 0, 0), conn->rm->fence_timeout_ms);
    PQclear (result);
    return status;
}

/* A session that was ended while it waited for a synchronous standby has prepared, or committed, on this
 * server only: a failover would lose it.  A commit of our own waits until the standby has all that lies
 * before it. */
static txc_rm_status_t s_await_standby (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    txc_rm_t *rm = conn->rm;
    uint32_t ended = atomic_load (&rm->sessions_ended);
    if (ended == atomic_load (&rm->sessions_awaited))
        return TXC_RM_OK;
    conn->warned = false;
    PGresult *result =
        pg_run (conn, "SELECT pg_catalog.pg_logical_emit_message(true, 'txcoord', 'fence')", 0, NULL);
    if (result == NULL)
        return pg_fail_lost (conn, error);
    txc_rm_status_t status = TXC_RM_OK;
    if (!pg_ok (result))
        status = pg_fail_result (error, TXC_RM_RETRY, TXC_ERM, result);
    else if (conn->warned)
        status = pg_fail (error, TXC_RM_RETRY, TXC_ERM,
                          "the synchronous standby may lack changes of an ended session");
    else
        atomic_store (&rm->sessions_awaited, ended);
    PQclear (result);
    return status;
}

txc_rm_status_t pg_end_sessions (txc_rm_conn_t *conn, const char *where, int n, const char *const *params,
                                 txc_rm_error_t *error)
{
    txc_rm_status_t status = s_terminate (conn, where, n, params, error);
    if (status == TXC_RM_OK)
        status = s_see_gone (conn, where, n, params, error);
    return status == TXC_RM_OK ? s_await_standby (conn, error) : status;
}

txc_rm_status_t pg_fence_all (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    if (!pg_is_alive (conn))
        return pg_fail_lost (conn, error);
    const char *params[] = {pg_application()};
    return pg_end_sessions (
        conn,
        "datname = current_database() AND usename = session_user AND application_name LIKE 'txagent/%'"
        " AND left(application_name, 24) <> $1",
        1, params, error);
}

/* The start tells a session from a later one of that pid.  It is NULL if we may not see it: then better wait
 * than miss. */
#define S_SESSION                                                                                            \
    "pid = $1::int4 AND (extract(epoch FROM backend_start) * 1000000)::int8 IS NOT DISTINCT FROM $2::int8"
#define S_STALLED " AND xact_start <= statement_timestamp() - $3::int8 * interval '1 ms'"

/* age_ms: only if its transaction is so old; 0: in any case. */
static txc_rm_status_t s_end_session (txc_rm_conn_t *conn, const pg_identity_t *who, uint32_t age_ms,
                                      txc_rm_error_t *error)
{
    /* A session of another server, or of before a failover, ended with it. */
    if (who->pid == 0 || who->system != conn->identity.system || who->timeline != conn->identity.timeline)
        return TXC_RM_OK;
    char pid[16], started[24], age[16];
    snprintf (pid, sizeof pid, "%d", who->pid);
    snprintf (started, sizeof started, "%" PRId64, who->started_us);
    snprintf (age, sizeof age, "%" PRIu32, age_ms);
    const char *params[] = {pid, started, age};
    return pg_end_sessions (conn, age_ms ? S_SESSION S_STALLED : S_SESSION, age_ms ? 3 : 2, params, error);
}

txc_rm_status_t pg_fence (txc_rm_conn_t *conn, txc_rm_conn_t *dead, const char *evidence,
                          txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    if (!pg_is_alive (conn))
        return pg_fail_lost (conn, error);
    pg_identity_t who;
    uint64_t xid;
    if (dead) {
        MAGIC_CHECK (dead, PG_CONN_MAGIC);
        who = dead->identity;
    } else if (strcmp (evidence, TXC_RM_NO_SESSION) == 0)
        return TXC_RM_OK;
    else if (evidence[0] == '\0')
        return pg_fence_all (conn, error); /* whose it was is not known, but not ours: an earlier agent's */
    else if (!pg_evidence_parse (evidence, &xid, &who))
        return pg_fail (error, TXC_RM_RETRY, TXC_EINVAL, "the evidence does not name a session");
    return s_end_session (conn, &who, 0, error);
}

txc_rm_status_t pg_end_stalled (txc_rm_conn_t *conn, const char *evidence, uint32_t age_ms,
                                txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    if (!pg_is_alive (conn))
        return pg_fail_lost (conn, error);
    pg_identity_t who;
    uint64_t xid;
    if (!pg_evidence_parse (evidence, &xid, &who))
        return TXC_RM_OK;
    conn->ended_any = false;
    txc_rm_status_t status = s_end_session (conn, &who, age_ms ? age_ms : 1, error);
    return status == TXC_RM_OK && conn->ended_any ? pg_fail (error, status, TXC_OK, "process %d", who.pid)
                                                  : status;
}
