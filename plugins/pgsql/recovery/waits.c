/* SPDX-License-Identifier: Apache-2.0 */
/*
 * waits.c - which sessions wait for locks of which others.
 */
#include "pgsql/recovery/recovery.h"

#include <stdlib.h>

#include "base/check.h"
#include "shared/party.h"

/* The columns of the two queries, and their types (shared/shape.h). */
enum { S_WHO, S_STATEMENT, S_IS_HERE, S_PARTY_COLUMNS };
enum { S_WAITER, S_BLOCKER, S_GID, S_WAITS_MS, S_WAITER_IS, S_BLOCKER_IS = S_WAITER_IS + S_PARTY_COLUMNS };
#define S_SESSIONS_SHAPE  "*iiT"
#define S_DESCRIBED_SHAPE "*iiTITTBTTB"

/* pg_blocking_pids gives 0 for a prepared transaction.  A session that wants one of its rows waits for its
 * transaction id. */
static const char s_sessions[] =
    "SELECT DISTINCT w.pid, b.pid, gid"
    " FROM pg_locks w CROSS JOIN LATERAL unnest(pg_blocking_pids(w.pid)) b(pid)"
    " LEFT JOIN pg_prepared_xacts p ON b.pid = 0 AND p.transaction = w.transactionid WHERE NOT w.granted";

/* For operators, this also finds prepared transactions with other locks than those of rows.  pg_locks has
 * these locks under the virtual transaction that also holds the lock of the transaction id.  In the last
 * join, `own` is this lock of the transaction id, `held` is any other lock of the same prepared transaction,
 * and `wanted` is the lock that the session waits for.
 *
 * pg_locks covers the whole server.  Sessions of other databases are left out, because their own agents
 * report them, and only those know to which transaction they belong. */
/* clang-format off */
static const char s_described[] =
    "WITH locks AS MATERIALIZED (SELECT * FROM pg_locks),"
    " sessions AS MATERIALIZED (SELECT pid, concat('session ', pid, ', ', usename, ', ', application_name,"
    "     ', ' || nullif(state, 'active')) AS who, query, datname = current_database() AS is_here"
    "     FROM pg_stat_activity),"
    " waits AS (SELECT DISTINCT pid, waitstart, blocker"
    "     FROM locks CROSS JOIN LATERAL unnest(pg_blocking_pids(pid)) blocker WHERE NOT granted"
    "     AND pid IN (SELECT pid FROM pg_stat_activity WHERE datname = current_database()))"
    " SELECT waits.pid, blocker, gid,"
    "     greatest(0, extract(epoch FROM clock_timestamp() - waitstart) * 1000)::bigint,"
    "     waiting.who, waiting.query, waiting.is_here,"
    "     coalesce(blocking.who, 'prepared transaction ' || gid), blocking.query, blocking.is_here"
    " FROM waits LEFT JOIN sessions waiting USING (pid) LEFT JOIN sessions blocking ON blocking.pid = blocker"
    " LEFT JOIN LATERAL (SELECT DISTINCT gid FROM pg_prepared_xacts xact"
    "     JOIN locks own ON own.transactionid = xact.transaction AND own.granted AND own.pid IS NULL"
    "     JOIN locks held ON held.virtualtransaction = own.virtualtransaction AND held.granted AND held.pid IS NULL"
    "     JOIN locks wanted ON wanted.pid = waits.pid AND NOT wanted.granted"
    "     AND (wanted.locktype, wanted.database, wanted.relation, wanted.page, wanted.tuple, wanted.virtualxid,"
    "          wanted.transactionid, wanted.classid, wanted.objid, wanted.objsubid) IS NOT DISTINCT FROM"
    "         (held.locktype, held.database, held.relation, held.page, held.tuple, held.virtualxid,"
    "          held.transactionid, held.classid, held.objid, held.objsubid)"
    "     WHERE blocker = 0) prepared ON true WHERE " PG_SQL_HAS_OTHER_SESSIONS;
/* clang-format on */

uint64_t pg_session (const txc_rm_conn_t *conn)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    return strtoull (conn->pid, NULL, 10);
}

static const char *s_text (const PGresult *result, int row, int column)
{
    return PQgetisnull (result, row, column) ? NULL : PQgetvalue (result, row, column);
}

static txc_rm_party_t s_party (const PGresult *result, int row, int first_column, party_texts_t *texts)
{
    listed_session_t session = {.who = s_text (result, row, first_column + S_WHO),
                                .statement = s_text (result, row, first_column + S_STATEMENT),
                                .is_in_own_database =
                                    *PQgetvalue (result, row, first_column + S_IS_HERE) == 't'};
    return party_describe (session, texts);
}

txc_rm_status_t pg_lock_waits (txc_rm_conn_t *conn, bool describe, txc_rm_wait_fn *found, void *arg,
                               txc_rm_error_t *error)
{
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, describe ? S_DESCRIBED_SHAPE : S_SESSIONS_SHAPE,
                                            describe ? s_described : s_sessions, 0, NULL, &result, error);
    for (int row = 0; row < PQntuples (result); row++) {
        txc_rm_found_t prepared;
        party_texts_t waiter, blocker;
        txc_rm_wait_t wait = {.waiter = pg_get_int8 (result, row, S_WAITER),
                              .blocker = pg_get_int8 (result, row, S_BLOCKER)};

        if (pg_gid_parse (PQgetvalue (result, row, S_GID), &prepared))
            wait.prepared = &prepared;
        if (describe) {
            wait.waits_ms = pg_get_int8 (result, row, S_WAITS_MS);
            wait.waiter_is = s_party (result, row, S_WAITER_IS, &waiter);
            wait.blocker_is = s_party (result, row, S_BLOCKER_IS, &blocker);
        }
        found (arg, &wait);
    }

    PQclear (result);

    /* RETRY means that the server has refused the query, probably because the agent's role may not see the
     * waits. UNKNOWN tells the agent not to ask again soon. */
    return status == TXC_RM_RETRY ? TXC_RM_UNKNOWN : status;
}
