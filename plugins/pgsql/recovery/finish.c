/* SPDX-License-Identifier: Apache-2.0 */
/*
 * finish.c - lists and finishes prepared branches, from any connection.
 *
 * An error is never an outcome.  A branch is either absent, and then its marker
 * tells how it has ended; or the agent tries again.
 */
#include "pgsql/recovery/recovery.h"

#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

/* --- the list ------------------------------------------------------------------ */

/* PostgreSQL already lists a branch while its PREPARE TRANSACTION waits for a synchronous standby.  The agent
 * must not vote yes for it, because a failover could lose it.  During this wait, its session has the
 * transaction id. */
static const char s_prepared[] =
    "SELECT gid, greatest(0, extract(epoch FROM clock_timestamp() - prepared) * 1000)::bigint,"
    " format('as its owner %s, or as a superuser, run: ROLLBACK PREPARED %L', quote_ident(owner), gid)"
    " FROM pg_catalog.pg_prepared_xacts WHERE database = current_database()"
    " AND NOT EXISTS (SELECT FROM pg_catalog.pg_stat_get_activity(NULL) WHERE backend_xid = transaction)";

bool pg_gid (const txc_rm_xid_t *xid, char gid[PG_GID_SIZE])
{
    if (strlen (xid->gtrid) > GTRID_MAX || strlen (xid->bqual) > BQUAL_MAX)
        return false;

    snprintf (gid, PG_GID_SIZE, "%s:%s", xid->gtrid, xid->bqual);
    for (const char *at = gid; *at; at++)
        if (*at <= ' ' || *at > '~' || *at == '\'' || *at == '\\')
            return false;
    return true;
}

bool pg_gid_parse (const char *gid, txc_rm_found_t *found)
{
    const char *colon = strchr (gid, ':');
    if (colon == NULL || colon == gid)
        return false;
    if (colon - gid > GTRID_MAX || strlen (colon + 1) > BQUAL_MAX)
        return false;

    *found = (txc_rm_found_t){.format_id = FORMAT_ID};
    snprintf (found->gtrid, sizeof found->gtrid, "%.*s", (int) (colon - gid), gid);
    copy_text (found->bqual, sizeof found->bqual, colon + 1);
    return true;
}

static txc_rm_status_t s_list (txc_rm_conn_t *conn, const char *sql, txc_rm_found_fn *found, void *arg,
                               txc_rm_error_t *error)
{
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, "*tit", sql, 0, NULL, &result, error);
    for (int row = 0; row < PQntuples (result); row++) {
        txc_rm_found_t branch;
        if (!pg_gid_parse (PQgetvalue (result, row, 0), &branch))
            continue;

        branch.age_ms = pg_get_int8 (result, row, 1);
        branch.remedy = PQgetvalue (result, row, 2);
        found (arg, &branch);
    }
    PQclear (result);
    return status;
}

txc_rm_status_t pg_list_prepared (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg,
                                  txc_rm_error_t *error)
{
    return s_list (conn, s_prepared, found, arg, error);
}

txc_rm_status_t pg_list_prepared_in_server (txc_rm_conn_t *conn, txc_rm_found_fn *found, void *arg,
                                            txc_rm_error_t *error)
{
    return s_list (conn, "SELECT gid, 0::bigint, ''::text FROM pg_catalog.pg_prepared_xacts", found, arg,
                   error);
}

/* --- commit and rollback ----------------------------------------------------------- */

static txc_rm_status_t s_run (txc_rm_conn_t *conn, const char *gid, bool commit, txc_rm_error_t *error)
{
    char sql[PG_GID_SIZE + 32];
    snprintf (sql, sizeof sql, "%s PREPARED '%s'", commit ? "COMMIT" : "ROLLBACK", gid);
    PGresult *result = pg_run (conn, sql, 0, NULL);

    txc_rm_status_t status = TXC_RM_OK;
    if (result == NULL)
        status = pg_fail_lost (conn, error);
    else if (pg_has_state (result, "42704"))
        status = pg_fail_result (error, TXC_RM_ABSENT, TXC_ENOTA, result);
    else if (!pg_ok (result)) /* for example, another session is preparing or finishing the branch */
        status = pg_fail_result (error, TXC_RM_RETRY, TXC_ERM, result);
    PQclear (result);
    return status;
}

/* Makes the branch's owner the role of the session, if the session may take that role. */
static const char s_become_owner[] =
    "SELECT CASE WHEN pg_catalog.pg_has_role(owner, 'MEMBER')"
    " THEN pg_catalog.set_config('role', owner, false) IS NOT NULL END, owner"
    " FROM pg_catalog.pg_prepared_xacts WHERE gid = $1"
    " AND database = current_database()";

/* Only its owner or a superuser can finish a prepared transaction: a member of the owner cannot. */
static txc_rm_status_t s_run_as_owner (txc_rm_conn_t *conn, const char *gid, bool commit,
                                       txc_rm_error_t *error)
{
    PGresult *owner;
    txc_rm_status_t status = pg_query_rows (conn, "?BN", s_become_owner, 1, &gid, &owner, error);
    if (status != TXC_RM_OK)
        return status;

    if (PQntuples (owner) == 0)
        status = pg_fail (error, TXC_RM_ABSENT, TXC_ENOTA, "the branch is not prepared");
    else if (PQgetisnull (owner, 0, 1))
        status = pg_fail (error, TXC_RM_RETRY, TXC_ECONFIG,
                          "the role of this branch was dropped: a superuser must run %s PREPARED '%s'",
                          commit ? "COMMIT" : "ROLLBACK", gid);
    else if (!pg_is_true (owner, 0))
        status = pg_fail (
            error, TXC_RM_RETRY, TXC_ECONFIG,
            "role \"%s\" may not finish this branch: as the role %s, or as a superuser, run %s PREPARED '%s'",
            conn->user, PQgetvalue (owner, 0, 1), commit ? "COMMIT" : "ROLLBACK", gid);
    else {
        status = s_run (conn, gid, commit, error);
        PGresult *reset = pg_run (conn, "RESET ROLE", 0, NULL);
        conn->lost = !pg_ok (reset); /* nobody may use a session that has kept the role */
        PQclear (reset);
    }

    PQclear (owner);
    return status;
}

txc_rm_status_t pg_finish (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool commit, txc_rm_error_t *error)
{
    txc_rm_status_t status = pg_require_idle (conn, error);
    if (status != TXC_RM_OK)
        return status;

    char gid[PG_GID_SIZE];
    if (!pg_gid (xid, gid))
        return pg_fail (error, TXC_RM_ABSENT, TXC_EINVAL, "not a valid branch id");

    /* The branches of a last resource are not prepared.  Looking first spares the server's log an error for
     * each. */
    if (conn->account == TXC_RM_RECOVERY || conn->rm->last_resource)
        return s_run_as_owner (conn, gid, commit, error);
    return s_run (conn, gid, commit, error);
}
