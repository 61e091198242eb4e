/* SPDX-License-Identifier: Apache-2.0 */
/*
 * waits.c - which sessions wait for locks of which others.
 */
#include "pgsql/recovery/recovery.h"

#include <stdlib.h>

#include "base/check.h"

enum { S_WAITER, S_BLOCKER, S_GID, S_WAITS_MS, S_WAITER_IS, S_BLOCKER_IS };

/* pg_blocking_pids gives 0 for a prepared transaction.  A session that wants one of its rows waits for its
 * transaction id. */
static const char s_sessions[] =
    "SELECT DISTINCT w.pid, b.pid, gid"
    " FROM pg_locks w CROSS JOIN LATERAL unnest(pg_blocking_pids(w.pid)) b(pid)"
    " LEFT JOIN pg_prepared_xacts p ON b.pid = 0 AND p.transaction = w.transactionid WHERE NOT w.granted";

/* For operators, this also finds prepared transactions with other locks than those of rows.  pg_locks has
 * these locks under the virtual transaction that also holds the lock of the transaction id. */
static const char s_described[] =
    "WITH l AS MATERIALIZED (SELECT * FROM pg_locks),"
    " a AS MATERIALIZED (SELECT pid, concat('session ', pid, ', ', usename, ', ', application_name,"
    " ', ' || nullif(state, 'active'), ': ', query) AS text FROM pg_stat_activity),"
    " b AS (SELECT DISTINCT w.pid, w.waitstart, x.pid AS blocker"
    " FROM l w CROSS JOIN LATERAL unnest(pg_blocking_pids(w.pid)) x(pid) WHERE NOT w.granted)"
    " SELECT b.pid, b.blocker, gid,"
    " greatest(0, extract(epoch FROM clock_timestamp() - b.waitstart) * 1000)::bigint,"
    " (SELECT text FROM a WHERE a.pid = b.pid),"
    " coalesce((SELECT text FROM a WHERE a.pid = b.blocker), 'prepared transaction ' || p.gid)"
    " FROM b LEFT JOIN LATERAL (SELECT DISTINCT p.gid FROM pg_prepared_xacts p"
    " JOIN l id ON id.transactionid = p.transaction AND id.granted AND id.pid IS NULL"
    " JOIN l h ON h.virtualtransaction = id.virtualtransaction AND h.granted AND h.pid IS NULL"
    " JOIN l m ON m.pid = b.pid AND NOT m.granted"
    " AND (m.locktype, m.database, m.relation, m.page, m.tuple,"
    " m.virtualxid, m.transactionid, m.classid, m.objid, m.objsubid) IS NOT DISTINCT FROM"
    " (h.locktype, h.database, h.relation, h.page, h.tuple,"
    " h.virtualxid, h.transactionid, h.classid, h.objid, h.objsubid) WHERE b.blocker = 0) p ON true";

uint64_t pg_session (const txc_rm_conn_t *conn)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    return strtoull (conn->pid, NULL, 10);
}

static const char *s_text (const PGresult *result, int row, int column)
{
    return PQgetisnull (result, row, column) ? NULL : PQgetvalue (result, row, column);
}

txc_rm_status_t pg_lock_waits (txc_rm_conn_t *conn, bool describe, txc_rm_wait_fn *found, void *arg,
                               txc_rm_error_t *error)
{
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, describe ? "*iiTITT" : "*iiT",
                                            describe ? s_described : s_sessions, 0, NULL, &result, error);
    for (int row = 0; row < PQntuples (result); row++) {
        txc_rm_found_t prepared;
        txc_rm_wait_t wait = {.waiter = pg_get_int8 (result, row, S_WAITER),
                              .blocker = pg_get_int8 (result, row, S_BLOCKER)};

        if (pg_gid_parse (PQgetvalue (result, row, S_GID), &prepared))
            wait.prepared = &prepared;
        if (describe) {
            wait.waits_ms = pg_get_int8 (result, row, S_WAITS_MS);
            wait.waiter_is = s_text (result, row, S_WAITER_IS);
            wait.blocker_is = s_text (result, row, S_BLOCKER_IS);
        }
        found (arg, &wait);
    }

    PQclear (result);
    return status == TXC_RM_RETRY ? TXC_RM_UNKNOWN : status;
}
