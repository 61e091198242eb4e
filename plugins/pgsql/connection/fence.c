/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fence.c - finds and ends sessions: those of earlier agents, of lost connections,
 * and of applications with enlisted branches.
 */
#include "pgsql/connection/connection.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/check.h"

enum { S_SQL_SIZE = 1024, S_PAUSE_MAX_MS = 64 };

/* --- ending sessions --------------------------------------------------------------- */

/* A commit of our own waits until the standby has everything before it. */
txc_rm_status_t pg_await_standby (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    conn->standby_wait_failed = false;
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (
        conn, NULL, "SELECT pg_logical_emit_message(true, 'txcoord', 'fence'), " PG_SQL_DURABLE, 0, NULL,
        &result, error);

    PQclear (result);
    if (status == TXC_RM_OK && conn->standby_wait_failed)
        return pg_fail (error, TXC_RM_RETRY, TXC_ERM, "the wait for the synchronous standby was cancelled");
    return status;
}

/* A session that was ended while it waited for a synchronous standby has prepared, or committed, on this
 * server only, and a failover would lose that. */
static txc_rm_status_t s_await_ended (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    txc_rm_t *rm = conn->rm;
    uint32_t ended = atomic_load (&rm->sessions_ended);
    if (ended == atomic_load (&rm->sessions_awaited))
        return TXC_RM_OK;

    txc_rm_status_t status = pg_await_standby (conn, error);
    if (status == TXC_RM_OK)
        atomic_store (&rm->sessions_awaited, ended);
    return status;
}

/* pg_terminate_backend can wait by itself.  But it waits for one session after the other, and at least 100 ms
 * for each, so this function polls instead. */
txc_rm_status_t pg_end_sessions (txc_rm_conn_t *conn, const char *where, int n, const char *const *params,
                                 txc_rm_error_t *error)
{
    char sql[S_SQL_SIZE];
    int size = snprintf (sql, sizeof sql,
                         "SELECT pid, pg_terminate_backend(pid) FROM pg_stat_activity"
                         " WHERE datname = current_database() AND pid <> pg_backend_pid() AND %s",
                         where);
    ASSERT (size < S_SQL_SIZE);

    /* On success, the text names the last session that was ended, or is empty. */
    pg_fail (error, TXC_RM_OK, TXC_OK, "%s", "");
    uint64_t until_ms = waiting_now_ms() + WAITING_FENCE_MS;
    for (uint32_t pause_ms = 1;; pause_ms = pause_ms < S_PAUSE_MAX_MS ? 2 * pause_ms : pause_ms) {
        PGresult *result;
        txc_rm_status_t status = pg_query_rows (conn, "*i", sql, n, params, &result, error);
        uint64_t pid = PQntuples (result) > 0 ? pg_get_int8 (result, 0, 0) : 0;
        PQclear (result);

        if (status != TXC_RM_OK)
            return status;
        if (pid == 0)
            return s_await_ended (conn, error);

        atomic_fetch_add (&conn->rm->sessions_ended, 1);
        if (waiting_now_ms() >= until_ms)
            return pg_fail (error, TXC_RM_RETRY, TXC_ERM, "process %" PRIu64 " did not end within %d ms", pid,
                            WAITING_FENCE_MS);
        pg_fail (error, TXC_RM_OK, TXC_OK, "process %" PRIu64, pid);
        pg_sleep_ms (pause_ms);
    }
}

/* --- the sessions of agents ---------------------------------------------------------- */

/* Any program can choose the name of an agent.  So only the sessions of the agent's own roles are ended. */
txc_rm_status_t pg_fence_others (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    char shared[PG_RM_NAME + 1];
    snprintf (shared, sizeof shared, "%.*s", PG_RM_NAME, conn->rm->application);
    const char *params[] = {shared, conn->rm->application};
    return pg_end_sessions (conn,
                            "starts_with(application_name, $1) AND NOT starts_with(application_name, $2)"
                            " AND pg_has_role(usesysid, 'USAGE')",
                            2, params, error);
}

txc_rm_status_t pg_fence (txc_rm_conn_t *conn, txc_rm_conn_t *dead, txc_rm_error_t *error)
{
    MAGIC_CHECK (dead, PG_CONN_MAGIC);

    /* The answer to a commit was lost, so the commit may exist only on the primary.  The counter makes
     * s_await_ended wait for the standby, even if a crash or an administrator has ended the session
     * already. */
    if (dead->unconfirmed)
        atomic_fetch_add (&conn->rm->sessions_ended, 1);

    const char *params[] = {dead->pid, dead->started_us};
    return pg_end_sessions (conn, PG_IS_SESSION, 2, params, error);
}

/* --- the sessions of applications ----------------------------------------------------- */

/* True for a session that the agent can end, and whose role may enlist or was dropped.  Other roles can copy
 * the name of a branch, and must not delay the agent with it. */
/* clang-format off */
#define S_MAY_ENLIST                                                                                    \
    "(pg_has_role(usesysid, 'USAGE') OR (pg_has_role('pg_signal_backend', 'USAGE')"                     \
    " AND NOT EXISTS (SELECT FROM pg_roles r WHERE r.oid = usesysid AND (rolsuper OR NOT EXISTS ("      \
    "     SELECT FROM pg_proc p, aclexplode(proacl) WHERE p.oid = to_regproc('txcoord.mark')"           \
    "     AND pg_has_role(r.oid, grantee, 'MEMBER'))))))"
/* clang-format on */

/* True if the session's name begins with $1 and ends with $2.  The signature lies between these parts. */
#define S_HAS_NAME "starts_with(application_name, $1) AND right(application_name, length($2::text)) = $2"

/* A session has the name of a branch until the branch is prepared or has ended.  This query runs every
 * second, so it avoids the joins of pg_stat_activity, and makes no rows in an idle database. */
static const char s_named[] =
    "SELECT pid, application_name, usesysid::int8, " S_MAY_ENLIST " IS TRUE"
    " FROM pg_stat_get_activity(NULL)"
    " WHERE " PG_SQL_HAS_OTHER_SESSIONS " AND " S_HAS_NAME " AND datid = " PG_SQL_THIS_DATABASE;
enum { S_NAMED_PID, S_NAMED_NAME, S_NAMED_LOGIN, S_NAMED_MAY_ENLIST };
#define S_NAMED_SHAPE "*inIB"

static bool s_is_beyond_reach (const PGresult *named, int row)
{
    return *PQgetvalue (named, row, S_NAMED_MAY_ENLIST) != 't';
}

/* Reads the name in a row of s_named into *key.  False: the name is not valid for the role of that session.
 */
static bool s_read_name (const txc_rm_conn_t *conn, const PGresult *named, int row, uint64_t rm,
                         txc_rm_key_t *key)
{
    return pg_sql_name_parse (PQgetvalue (named, row, S_NAMED_NAME), rm,
                              shared_secret_get (&conn->rm->secret),
                              (uint32_t) pg_get_int8 (named, row, S_NAMED_LOGIN), key);
}

txc_rm_status_t pg_list_sessions (txc_rm_conn_t *conn, uint64_t rm, txc_rm_session_fn *found, void *arg,
                                  txc_rm_error_t *error)
{
    char prefix[PG_SQL_NAME_SIZE];
    pg_sql_name (&(txc_rm_key_t){.rm = rm}, (branch_proof_t){0}, 0, prefix);
    prefix[PG_SQL_NAME_SIGNATURE] = '\0';
    const char *params[] = {prefix, ""};

    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, S_NAMED_SHAPE, s_named, 2, params, &result, error);

    for (int row = 0; row < PQntuples (result); row++) {
        txc_rm_session_t session = {.session = pg_get_int8 (result, row, S_NAMED_PID),
                                    .is_beyond_reach = s_is_beyond_reach (result, row)};
        if (s_read_name (conn, result, row, rm, &session.key))
            found (arg, &session);
    }
    PQclear (result);
    return status;
}

/* The session is preparing or committing its branch.  Ending it would lose the answer, and would cut short
 * the wait for a synchronous standby.  But a deferred trigger that waits for a lock can be a part of a
 * deadlock. */
#define S_IS_ENDING                                                                                          \
    "(state = 'active' AND wait_event_type IS DISTINCT FROM 'Lock' AND query ~* '" PG_SQL_ENDS_BRANCH "')"

static txc_rm_status_t s_end_named (txc_rm_conn_t *conn, const txc_rm_key_t *key, uint64_t pad,
                                    txc_rm_error_t *error)
{
    char name[PG_SQL_NAME_SIZE];
    pg_sql_name (key, (branch_proof_t){.pad = pad}, 0, name);

    /* The signature is left out, so a session with a copy of the name is ended together with the branch. */
    name[PG_SQL_NAME_SIGNATURE] = '\0';
    const char *params[] = {name, name + PG_SQL_NAME_BRANCH};
    txc_rm_status_t status = pg_end_sessions (
        conn, S_HAS_NAME " AND " S_MAY_ENLIST " AND " S_IS_ENDING " IS NOT TRUE", 2, params, error);
    if (status != TXC_RM_OK)
        return status;

    PGresult *left;
    status = pg_query_rows (conn, S_NAMED_SHAPE, s_named, 2, params, &left, error);
    for (int row = 0; row < PQntuples (left); row++) {
        txc_rm_key_t claimed;
        if (!s_is_beyond_reach (left, row) && s_read_name (conn, left, row, key->rm, &claimed))
            status =
                pg_fail (error, TXC_RM_RETRY, TXC_ERM, "process %s is preparing or committing the branch",
                         PQgetvalue (left, row, S_NAMED_PID));
    }
    PQclear (left);
    return status;
}

txc_rm_status_t pg_end_session (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, bool prepared,
                                txc_rm_error_t *error)
{
    (void) prepared; /* a prepared branch has no session */
    const txc_rm_key_t *key = &xid->key;
    proof_key_t session_key = shared_secret_session_key (&conn->rm->secret, key);

    /* The token does not tell whether the branch is that of a called service, which has another kind of pad.
     * After a success, the error's text names the sessions that were ended. */
    txc_rm_status_t status = s_end_named (conn, key, proof_pad (session_key, key->n), error);
    if (status != TXC_RM_OK || error->text[0])
        return status;
    return s_end_named (conn, key, proof_callee_pad (session_key, key->n, key->token), error);
}
