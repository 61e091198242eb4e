/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.c - branches that only read, from a snapshot that the agent times.
 *
 * A reservation leaves the connection idle.  A take makes the branch PG_ACTIVE, so
 * no statement is its first one: branch.c would repeat that in a new transaction.
 *
 * That matters because branch.c repeats a first statement after a new BEGIN if its prepared form has become
 * stale. The repetition would silently have another snapshot.
 */
#include "pgsql/branch/branch.h"

#include <stdlib.h>

#include "base/check.h"
#include "shared/position.h"

/* Reads the position in the WAL that is reported with a snapshot.  It is the flush position, which all
 * commits of branches have reached, because they wait for the disk.  The insert position would not do,
 * because a crash can take it back.  The name of a WAL file begins with the timeline, in hexadecimal
 * digits. */
#define S_POSITION                                                                                           \
    "SELECT pg_catalog.current_database(), pg_catalog.left(pg_catalog.pg_walfile_name(lsn), 8), lsn"         \
    " FROM pg_catalog.pg_current_wal_flush_lsn() AS lsn"

static txc_rm_status_t s_fail_not_served (txc_rm_error_t *error)
{
    return pg_fail (error, TXC_RM_ERROR, TXC_EBRANCH, "%s", PG_SQL_NOT_SERVED_TEXT);
}

static txc_rm_status_t s_reserve (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    txc_rm_status_t status = pg_end (conn, NULL, TXC_RM_END_ROLLBACK, error);
    if (status != TXC_RM_OK)
        return status;

    pg_read_cleanup (conn, pg_send_cleanup (conn));
    status = pg_ping (conn, conn->lock, error);
    return status == TXC_RM_ERROR && error->code == TXC_ELOCKED ? s_fail_not_served (error) : status;
}

static txc_rm_status_t s_tell_position (const PGresult *row, const txc_rm_sink_t *sink, txc_rm_error_t *error)
{
    if (!pg_ok (row))
        return pg_fail_result (error, TXC_RM_ERROR, TXC_ERM, row);

    char timeline[PG_NUMBER_SIZE];
    pg_int8 (strtoul (PQgetvalue (row, 0, 1), NULL, 16), timeline);
    position_tell (sink, "postgresql", PQgetvalue (row, 0, 0), timeline, PQgetvalue (row, 0, 2));
    return TXC_RM_OK;
}

/* sink NULL: the position is not wanted. */
static txc_rm_status_t s_take (txc_rm_conn_t *conn, const txc_rm_sink_t *sink, txc_rm_error_t *error)
{
    char lock[PG_NUMBER_SIZE];
    const char *params[] = {pg_int8 (conn->lock, lock)};

    pg_send_open (conn, PG_BEGIN_SNAPSHOT);
    pg_send_own (conn, PG_SERVED, 1, params);
    if (sink)
        pg_send_query (conn, "1nnn", S_POSITION, 0, NULL);
    pg_send_sync (conn);
    conn->phase = PG_ACTIVE;
    conn->is_snapshot = true;

    PGresult *served = pg_read_all (conn, 3);
    PGresult *position = sink ? pg_read (conn) : NULL;

    txc_rm_status_t status = TXC_RM_OK;
    if (!pg_read_sync (conn))
        status = pg_fail_lost (conn, error);
    else if (!pg_ok (served))
        status = pg_fail_result (error, TXC_RM_ERROR, pg_note_stale (conn, served) ? TXC_EBRANCH : TXC_ERM,
                                 served);
    else if (!pg_is_true (served, 0))
        status = s_fail_not_served (error);
    else if (sink)
        status = s_tell_position (position, sink, error);

    conn->doomed = status != TXC_RM_OK;
    PQclear (served);
    PQclear (position);
    return status;
}

txc_rm_status_t pg_snapshot (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_snapshot_t step,
                             const txc_rm_branch_options_t *options, const txc_rm_sink_t *sink,
                             txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    if (step == TXC_RM_RESERVE)
        return s_reserve (conn, error);
    txc_rm_status_t status = pg_start (conn, xid, options, error);
    if (status != TXC_RM_OK)
        return status;
    return s_take (conn, step == TXC_RM_TAKE_POSITION ? sink : NULL, error);
}
