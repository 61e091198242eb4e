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

#include "base/mem.h"
#include "base/quote.h"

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

/* --- validation ------------------------------------------------------------------ */

txc_rm_status_t pg_validate_gid (txc_rm_conn_t *conn, const char *gid, bool wrote, txc_rm_error_t *error)
{
    char sql[PG_GID_SIZE + sizeof PG_SQL_VALIDATE "false"];
    snprintf (sql, sizeof sql, PG_SQL_VALIDATE, gid, wrote ? "true" : "false");
    PGresult *result = pg_run (conn, sql);

    txc_rm_status_t status = TXC_RM_OK;
    if (result == NULL)
        status = pg_fail_lost (conn, error);
    else if (!pg_ok (result))
        status = pg_fail_result (error, TXC_RM_ERROR, TXC_EBRANCH, result);
    PQclear (result);
    return status;
}

/* Only a serializable branch has written to this table.  Its locks are durable, like the branch itself. */
txc_rm_status_t pg_validate (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, txc_rm_error_t *error)
{
    char gid[PG_GID_SIZE];
    if (!pg_gid (xid, gid))
        return pg_fail (error, TXC_RM_ERROR, TXC_EINVAL, "not a valid branch id");

    const char *sql = "WITH locks AS (SELECT * FROM pg_locks WHERE pid IS NULL)"
                      " SELECT EXISTS (SELECT FROM pg_prepared_xacts p"
                      " JOIN locks own ON own.transactionid = p.transaction"
                      " JOIN locks held ON held.virtualtransaction = own.virtualtransaction"
                      " WHERE p.gid = $1 AND held.relation = to_regclass('txcoord.serializable'))";
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, "1b", sql, 1, (const char *[]){gid}, &result, error);
    bool is_serializable = pg_is_true (result, 0);
    PQclear (result);
    if (status != TXC_RM_OK)
        return status == TXC_RM_LOST ? status : TXC_RM_ERROR;

    return is_serializable ? pg_validate_gid (conn, gid, true, error) : TXC_RM_OK;
}

/* --- commit and rollback ----------------------------------------------------------- */

/* A command that is alone before its Sync runs whether the others fail or not. */
static void s_send_alone (txc_rm_conn_t *conn, const char *sql)
{
    pg_send_sql (conn, sql, 0, NULL);
    pg_send_sync (conn);
}

static void s_send_finish (txc_rm_conn_t *conn, const char *gid, bool commit)
{
    char sql[PG_GID_SIZE + 32];
    snprintf (sql, sizeof sql, "%s PREPARED '%s'", commit ? "COMMIT" : "ROLLBACK", gid);
    s_send_alone (conn, sql);
}

static txc_rm_status_t s_read_finish (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    PGresult *result = pg_read_alone (conn);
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

/* A member of the owner's group can replace a prepared branch by a transaction of its own.  So the commit is
 * followed by a look at the marker, which must not wait behind an administrator's lock. */
static void s_send_marker_test (txc_rm_conn_t *conn, const txc_rm_xid_t *xid)
{
    pg_key_text_t text;
    const char *params[PG_KEY_PARAMS];
    pg_key_params (&xid->key, &text, params);

    pg_send_sql (conn, "SELECT pg_catalog.set_config('lock_timeout', '1', true)", 0, NULL);
    pg_send_query (conn, "*i",
                   "SELECT 1 FROM txcoord.branch WHERE (rm, session, n, token) = ($1, $2, $3, $4)",
                   PG_KEY_PARAMS - 1, params);
    pg_send_sync (conn);
}

/* Returns false only if the marker is certainly missing. */
static bool s_read_marker_test (txc_rm_conn_t *conn)
{
    PGresult *result = pg_read_all (conn, 2);
    bool is_missing = pg_ok (result) && PQntuples (result) == 0;
    PQclear (result);
    pg_read_sync (conn);
    return !is_missing;
}

/* Ends the branch in one round trip, as the role that conn->owner names. */
static txc_rm_status_t s_run_as_known_owner (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *gid,
                                             bool commit, txc_rm_error_t *error)
{
    char sql[sizeof "SET ROLE " + QUOTED_SIZE (sizeof conn->owner)];
    snprintf (sql, sizeof sql, "SET ROLE %s", QUOTE (PG_NAME, conn->owner));

    s_send_alone (conn, sql);
    s_send_finish (conn, gid, commit);
    s_send_alone (conn, "RESET ROLE");
    bool tests_marker = commit && conn->account == TXC_RM_RECOVERY;
    if (tests_marker)
        s_send_marker_test (conn, xid);

    PQclear (pg_read_alone (conn)); /* Without the role, the next command fails. */
    txc_rm_status_t status = s_read_finish (conn, error);
    PGresult *reset = pg_read_alone (conn);
    conn->lost = !pg_ok (reset); /* nobody may use a session that has kept the role */
    PQclear (reset);

    bool lacks_marker = tests_marker && !conn->lost && !s_read_marker_test (conn);
    if (status == TXC_RM_OK && lacks_marker)
        return pg_fail (error, TXC_RM_ABSENT, TXC_ENOTA, "the transaction with this name had no marker");
    return status;
}

/* Tells who owns the branch, and whether the session may take that role. */
static const char s_find_owner[] = "SELECT pg_catalog.pg_has_role(owner, 'MEMBER') OR NULL, owner"
                                   " FROM pg_catalog.pg_prepared_xacts WHERE gid = $1"
                                   " AND database = current_database()";

/* Only its owner or a superuser can finish a prepared transaction: a member of the owner cannot. */
static txc_rm_status_t s_run_as_owner (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, const char *gid,
                                       bool commit, txc_rm_error_t *error)
{
    PGresult *owner;
    txc_rm_status_t status = pg_query_rows (conn, "?BN", s_find_owner, 1, &gid, &owner, error);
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
        copy_text (conn->owner, sizeof conn->owner, PQgetvalue (owner, 0, 1));
        status = s_run_as_known_owner (conn, xid, gid, commit, error);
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

    if (conn->account != TXC_RM_RECOVERY && !conn->rm->last_resource) {
        s_send_finish (conn, gid, commit);
        return s_read_finish (conn, error);
    }

    /* Nearly all branches of applications have the same owner, their group.  But the branches of a last
     * resource are not prepared, and looking first spares the server's log an error for each. */
    if (conn->owner[0] && !conn->rm->last_resource) {
        txc_rm_error_t why = {0};
        status = s_run_as_known_owner (conn, xid, gid, commit, &why);
        bool has_other_owner = status == TXC_RM_RETRY && strcmp (why.sqlstate, "42501") == 0;
        if (status != TXC_RM_OK && !has_other_owner)
            *error = why;
        if (!has_other_owner)
            return status;
    }
    return s_run_as_owner (conn, xid, gid, commit, error);
}
