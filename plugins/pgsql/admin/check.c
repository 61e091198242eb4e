/* SPDX-License-Identifier: Apache-2.0 */
/*
 * check.c - refuses a server or a role with which the agent cannot work, examines the roles, and identifies
 * the database.
 */
#include "pgsql/admin/admin.h"
#include "pgsql/recovery/recovery.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "shared/schema.h"

/* The two numbers of shared/schema.h: the required version and the true one. */
#define S_VERSIONS "txcoord.version(), coalesce((" PG_SQL_STATED_VERSION "), 0)"

/* --- settings and privileges -------------------------------------------------------- */

enum {
    S_MAX_PREPARED,
    S_READ_ONLY,
    S_NO_SYNC_COMMIT,
    S_IDLE_TIMEOUT,
    S_RECOVERY_IS_MEMBER,
    S_MAY_MARK,
    S_HAS_RECOVERY_RIGHTS,
    S_IGNORES_FREEZE
};

/* Each role has its own settings.  $1 is the recovery role. */
static const char s_settings[] =
    "SELECT current_setting('max_prepared_transactions'), current_setting('transaction_read_only')::bool,"
    " current_setting('synchronous_commit') = 'off',"
    " current_setting('idle_in_transaction_session_timeout') <> '0',"
    " pg_has_role($1::name, session_user, 'USAGE'), " PG_SQL_MAY_MARK
    ", pg_has_role(session_user, $1::name, 'MEMBER') OR (to_regnamespace('txcoord') IS NOT NULL AND "
    "pg_has_role(session_user, 'pg_database_owner', 'MEMBER')),"
    " (SELECT setting = 'off' AND source IN ('user', 'database user', 'client') FROM pg_settings"
    " WHERE name = 'default_transaction_read_only')";

/* Refuses the settings of a session with which the agent cannot work. */
static txc_rm_status_t s_refuse_session (const txc_rm_conn_t *conn, const PGresult *settings,
                                         txc_rm_error_t *error)
{
    if (conn->pooled)
        return pg_fail (
            error, TXC_RM_ERROR, TXC_ECONFIG,
            "there is a connection pooler between the agent and PostgreSQL: connect to PostgreSQL "
            "directly");
    if (pg_get_int8 (settings, 0, S_MAX_PREPARED) == 0 && !conn->rm->last_resource)
        return pg_fail (
            error, TXC_RM_ERROR, TXC_ECONFIG,
            "max_prepared_transactions is 0: set it to at least the agent's connections, and restart "
            "PostgreSQL; or use this database as the last resource (last_resource = 1)");
    if (conn->account == TXC_RM_RECOVERY && pg_is_true (settings, S_READ_ONLY))
        return pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                        "default_transaction_read_only is on for the recovery role: run ALTER ROLE %s "
                        "SET default_transaction_read_only = off",
                        QUOTE (PG_NAME, conn->user));

    if (pg_is_true (settings, S_NO_SYNC_COMMIT))
        return pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                        "synchronous_commit is off, so a commit could be lost: run ALTER ROLE %s SET "
                        "synchronous_commit = on",
                        QUOTE (PG_NAME, conn->user));
    return TXC_RM_OK;
}

static txc_rm_status_t s_refuse_work (const txc_rm_conn_t *work, const PGresult *settings,
                                      txc_rm_error_t *error)
{
    const txc_rm_t *rm = work->rm;
    if (strcmp (work->user, rm->recovery_user) == 0)
        return pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                        "the statements of applications would run as the recovery role: create two roles "
                        "with txctl setup, and correct conninfo or recovery_user");
    if (!pg_is_true (settings, S_RECOVERY_IS_MEMBER))
        return pg_fail (
            error, TXC_RM_ERROR, TXC_ECONFIG,
            "the recovery role could not finish the branches of the work role: run GRANT %s TO %s",
            QUOTE (PG_NAME, work->user), QUOTE (PG_NAME, rm->recovery_user));
    if (!pg_is_true (settings, S_MAY_MARK))
        return pg_fail (
            error, TXC_RM_ERROR, TXC_ECONFIG,
            "txcoord.mark or another function is missing, as after an upgrade, or is not granted: run "
            "txctl setup in this database with --%s %s",
            work->account == TXC_RM_WORK ? "work" : "account", QUOTE (SHELL, work->user));
    return TXC_RM_OK;
}

static void s_examine_freeze (const txc_rm_conn_t *work, const PGresult *settings, const findings_t *findings)
{
    char fine[128], wrong[160], remedy[256];
    snprintf (fine, sizeof fine, "role \"%s\" obeys default_transaction_read_only", work->user);
    snprintf (wrong, sizeof wrong, "role \"%s\" has its own default_transaction_read_only = off", work->user);
    snprintf (remedy, sizeof remedy,
              "ALTER ROLE %s RESET default_transaction_read_only; also remove the setting IN DATABASE, "
              "and from conninfo",
              QUOTE (PG_NAME, work->user));

    findings_judge (
        findings, pg_is_true (settings, S_IGNORES_FREEZE), fine,
        &(txc_rm_finding_t){.check = "freeze",
                            .result = TXC_RM_WARNING,
                            .text = wrong,
                            .consequence = "the agent would write through a freeze of the database",
                            .remedy = remedy});

    if (work->account != TXC_RM_WORK)
        return;

    findings_judge (
        findings, pg_is_true (settings, S_READ_ONLY), "new transactions may write",
        &(txc_rm_finding_t){.check = "read_only",
                            .result = TXC_RM_WARNING,
                            .text = "the work role is read-only (default_transaction_read_only)",
                            .consequence = "statements that write fail; prepared branches still end",
                            .remedy = "to end the freeze, reset this setting, and end the role's sessions"});
}

/* PostgreSQL counts a superuser as a member of every role. */
static void s_examine_role (const txc_rm_conn_t *work, const PGresult *settings, const findings_t *findings)
{
    char fine[128], wrong[160];
    snprintf (fine, sizeof fine, "role \"%s\" lacks the privileges of the recovery role", work->user);
    snprintf (wrong, sizeof wrong,
              "role \"%s\" is a superuser or a member of the recovery role, or owns the database",
              work->user);

    findings_judge (findings, pg_is_true (settings, S_HAS_RECOVERY_RIGHTS), fine,
                    &(txc_rm_finding_t){.check = "work_account",
                                        .result = TXC_RM_WARNING,
                                        .text = wrong,
                                        .consequence = "clients can harm each other",
                                        .remedy = "use a role with fewer privileges"});

    s_examine_freeze (work, settings, findings);
    if (work->account != TXC_RM_WORK)
        return;

    findings_judge (findings, pg_is_true (settings, S_IDLE_TIMEOUT), "the server lets branches wait",
                    &(txc_rm_finding_t){
                        .check = "idle_timeout",
                        .result = TXC_RM_WARNING,
                        .text = "idle_in_transaction_session_timeout is set for the work role",
                        .consequence = "the server rolls back branches that wait for their next statement",
                        .remedy = "set it to 0 with ALTER ROLE"});
}

/* findings may be NULL. */
static txc_rm_status_t s_check_session (txc_rm_conn_t *conn, const findings_t *findings,
                                        txc_rm_error_t *error)
{
    PGresult *settings;
    const char *recovery_user = conn->rm->recovery_user;
    txc_rm_status_t status =
        pg_query_rows (conn, "1ibbbbbbb", s_settings, 1, &recovery_user, &settings, error);

    if (status == TXC_RM_OK)
        status = s_refuse_session (conn, settings, error);
    if (status == TXC_RM_OK && conn->account != TXC_RM_RECOVERY)
        status = s_refuse_work (conn, settings, error);
    if (status == TXC_RM_OK && conn->account != TXC_RM_RECOVERY && findings)
        s_examine_role (conn, settings, findings);

    PQclear (settings);
    return status;
}

/* Only a session of a role shows which settings that role gets. */
static txc_rm_status_t s_check_role (txc_rm_t *rm, txc_rm_account_t account, const findings_t *findings,
                                     txc_rm_error_t *error)
{
    if (account == TXC_RM_WORK && !rm->has_work_account)
        return TXC_RM_OK;

    txc_rm_conn_t *work;
    txc_rm_status_t status = pg_connect (rm, account, &work, error);
    if (status == TXC_RM_OK)
        status = s_check_session (work, findings, error);

    pg_disconnect (&work);
    return status == TXC_RM_LOST ? TXC_RM_RETRY : status; /* the caller's connection is not lost */
}

txc_rm_status_t pg_connect_checked (txc_rm_t *rm, txc_rm_account_t account, txc_rm_conn_t **conn,
                                    txc_rm_error_t *error)
{
    txc_rm_error_t ignored;
    txc_rm_status_t status = pg_connect (rm, account, conn, error);

    bool needs_check =
        account == TXC_RM_WORK ? atomic_load (&rm->is_work_unchecked) : account >= TXC_RM_FIRST_KEY;
    if (status != TXC_RM_OK || !needs_check)
        return status;

    if (s_check_session (*conn, NULL, error ? error : &ignored) == TXC_RM_OK)
        return TXC_RM_OK;
    pg_disconnect (conn);
    return TXC_RM_LOST;
}

static txc_rm_status_t s_check_tables (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    static const char sql[] =
        "SELECT bool_and(to_regclass('txcoord.' || name) IS NOT NULL) AND EXISTS (" PG_SQL_DATABASE ")"
        " AND to_regproc('txcoord.settle') IS NOT NULL"
        " FROM unnest('{branch,branch_xid,swept,participant,secret}'::text[]) name";
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, "1B", sql, 0, NULL, &result, error);

    if (status == TXC_RM_OK && !pg_is_true (result, 0))
        status = pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                          "the schema txcoord is incomplete, or txcoord.identity is empty: run txctl setup "
                          "in this database");
    PQclear (result);
    return status;
}

static txc_rm_status_t s_check_table_rights (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    char *sql = pg_rights_query();
    const char *user = conn->user;
    PGresult *held;
    txc_rm_status_t status = pg_query_rows (conn, PG_RIGHTS_SHAPE, sql, 1, &user, &held, error);

    for (int i = 0; status == TXC_RM_OK && i < PG_RIGHTS && i < PQntuples (held); i++) {
        const pg_right_t *right = &pg_rights[i];
        if (strcmp (right->type, "TABLE") == 0 && *PQgetvalue (held, i, PG_RIGHT_IS_HELD) != 't')
            status = pg_fail (error, TXC_RM_ERROR, TXC_ECONFIG,
                              "the recovery role lacks a right: run GRANT %s ON %s TO %s; txctl setup "
                              "lists all that are missing",
                              right->privileges, right->object, QUOTE (PG_NAME, user));
    }

    PQclear (held);
    free (sql);
    return status == TXC_RM_OK ? pg_read_secret (conn, error) : status;
}

static txc_rm_status_t s_check_schema_version (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, "1II", "SELECT " S_VERSIONS, 0, NULL, &result, error);
    if (status == TXC_RM_OK &&
        !schema_is_served (pg_get_int8 (result, 0, 0), pg_get_int8 (result, 0, 1), error))
        status = TXC_RM_ERROR;
    PQclear (result);
    return status;
}

/* Checks the agent's own roles. */
static txc_rm_status_t s_check_rights (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    ASSERT (conn->account == TXC_RM_RECOVERY);
    txc_rm_status_t status = s_check_session (conn, NULL, error);

    if (status == TXC_RM_OK)
        status = s_check_schema_version (conn, error);
    if (status == TXC_RM_OK)
        status = s_check_tables (conn, error);
    if (status == TXC_RM_OK)
        status = s_check_table_rights (conn, error);
    return status == TXC_RM_OK ? s_check_role (conn->rm, TXC_RM_WORK, NULL, error) : status;
}

txc_rm_status_t pg_check (txc_rm_conn_t *conn, const char *instance, uint64_t lock, txc_rm_warn_fn *warn,
                          void *arg, txc_rm_error_t *error)
{
    MAGIC_CHECK (conn, PG_CONN_MAGIC);
    pg_prefer_host (conn);
    txc_rm_status_t status = s_check_rights (conn, error);

    /* A full server has refused the second session, for the work role.  The agent takes its lock
     * nevertheless, so that it can end prepared branches.  Each later work connection is checked instead. */
    bool is_full = status == TXC_RM_RETRY && error->code == TXC_EOVERLOAD;
    atomic_store (&conn->rm->is_work_unchecked, is_full);
    if (status == TXC_RM_OK || is_full)
        status = pg_lock (conn, instance, lock, warn, arg, error);

    if (status != TXC_RM_OK)
        pg_forget_host (conn);
    if (status == TXC_RM_OK)
        status = pg_fence_others (conn, error);
    return status == TXC_RM_RETRY && error->code == TXC_ECONFIG ? TXC_RM_ERROR : status;
}

static txc_rm_status_t s_examine_unlogged (txc_rm_conn_t *conn, const findings_t *findings,
                                           txc_rm_error_t *error)
{
    static const char sql[] =
        "SELECT 'these tables are unlogged: ' || string_agg(relname, ', ' ORDER BY relname)"
        " FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r'";
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, "1T", sql, 0, NULL, &result, error);
    if (status == TXC_RM_OK)
        findings_judge (
            findings, !PQgetisnull (result, 0, 0), "no table is unlogged",
            &(txc_rm_finding_t){.check = "tables",
                                .result = TXC_RM_WARNING,
                                .text = PQgetvalue (result, 0, 0),
                                .consequence = "a crash or a failover empties them, and txctl lost "
                                               "does not list this",
                                .remedy = "ALTER TABLE ... SET LOGGED, if transactions write there",
                                .failover = "A failover empties the unlogged tables; the check replication "
                                            "says whether it can also lose the latest branches."});
    PQclear (result);
    return status;
}

static txc_rm_status_t s_examine_schema (txc_rm_conn_t *conn, const findings_t *findings,
                                         txc_rm_error_t *error)
{
    static const char sql[] =
        "SELECT string_agg(name, ', ') FROM unnest(ARRAY[" PG_RELATIONS ", " PG_ROUTINES "]) name"
        " WHERE to_regclass('txcoord.' || name) IS NULL AND NOT EXISTS"
        " (SELECT FROM pg_proc WHERE pronamespace = to_regnamespace('txcoord') AND proname = name)";
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, "1T", sql, 0, NULL, &result, error);
    if (status == TXC_RM_OK)
        schema_report (findings, PQgetvalue (result, 0, 0));
    PQclear (result);
    return status == TXC_RM_LOST ? status : TXC_RM_OK;
}

/* A burst can fill all of max_prepared_transactions for a moment, so only old prepared transactions count. */
static txc_rm_status_t s_examine_room (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error)
{
    static const char sql[] = "SELECT count(*) >= current_setting('max_prepared_transactions')::int"
                              " FROM pg_prepared_xacts WHERE prepared < now() - interval '5 s'";
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, "1b", sql, 0, NULL, &result, error);
    if (status == TXC_RM_OK)
        findings_judge (
            findings, pg_is_true (result, 0), "there is room for further prepared transactions",
            &(txc_rm_finding_t){.check = "prepared_room",
                                .result = TXC_RM_FAILURE,
                                .text = "old prepared transactions use up max_prepared_transactions",
                                .consequence = "no branch can be prepared",
                                .remedy = "have their owners end them: SELECT * FROM pg_prepared_xacts"});
    PQclear (result);
    return status;
}

txc_rm_status_t pg_examine_rights (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error)
{
    txc_rm_status_t status = s_check_rights (conn, error);
    if (status == TXC_RM_LOST || (status != TXC_RM_OK && error->code != TXC_ECONFIG))
        return status;

    findings_rights (findings, status == TXC_RM_OK ? NULL : error->text);
    if (conn->rm->last_resource || status != TXC_RM_OK)
        return TXC_RM_OK;
    return s_examine_room (conn, findings, error);
}

/* clang-format off */
/* The agent of another resource manager in this database can have another recovery role than $1. */
#define S_RECOVERY_ROLES                                                           \
    " recovery AS (SELECT r.oid, rolsuper FROM pg_roles r WHERE rolname = $1::text" \
    " OR (" PG_LABEL_KIND " = 'recovery' AND current_database() = ANY (" PG_LABEL_DATABASES ")))"

/* Names the login roles that can write the table of the markers, or that can call txcoord.mark and get others'
 * proofs.  The second column is true if all of them own tables: such roles often read the secret because they
 * take dumps. */
static const char s_forgers[] =
    "WITH" S_RECOVERY_ROLES
    " SELECT 'these roles can forge markers: ' || string_agg(rolname, ', ' ORDER BY rolname),"
    " bool_and(EXISTS (SELECT FROM pg_class WHERE relpersistence = 'p' AND pg_has_role(r.oid, relowner, 'USAGE')))"
    " FROM pg_roles r WHERE rolcanlogin AND NOT pg_has_role(oid, 'pg_database_owner', 'MEMBER')"
    " AND NOT EXISTS (SELECT FROM recovery WHERE pg_has_role(r.oid, recovery.oid, 'MEMBER'))"
    " AND (has_any_column_privilege(oid, to_regclass('txcoord.branch'), 'INSERT, UPDATE')"
    "  OR (has_function_privilege(oid, to_regproc('txcoord.mark'), 'EXECUTE')"
    "      AND (has_any_column_privilege(oid, to_regclass('txcoord.secret'), 'SELECT')"
    "           OR pg_has_role(oid, 'pg_read_all_stats', 'MEMBER'))))";

/* The five parts of the query find: needless grants on txcoord's schema and tables; roles that may mark, but
 * whose branches no recovery role can end; other roles than txcoord's that a recovery role can take; a
 * recovery role that is a superuser; and triggers on txcoord's tables that run a stranger's code. */
const char pg_excess_sql[] =
    "WITH grants (object, owner, acl, allowed) AS ("
    " SELECT oid::regclass::text, relowner, relacl, CASE relkind WHEN 'v' THEN '{SELECT,INSERT}' ELSE '{SELECT}' END"
    " FROM pg_class WHERE relnamespace = to_regnamespace('txcoord')"
    " UNION ALL SELECT 'SCHEMA txcoord', nspowner, nspacl, '{USAGE}' FROM pg_namespace WHERE nspname = 'txcoord'),"
    S_RECOVERY_ROLES
    " SELECT format('REVOKE %s ON %s FROM %s CASCADE', privilege_type, object, name),"
    "        format('%s has %s on %s', name, privilege_type, object)"
    " FROM grants, aclexplode(acl), coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC') name"
    " WHERE grantee <> owner AND privilege_type <> ALL (allowed::text[])"
    " AND NOT (grantee IN (SELECT oid FROM recovery) AND privilege_type IN ('INSERT', 'UPDATE', 'DELETE'))"
    " UNION SELECT format('REVOKE ALL ON FUNCTION %s FROM %s CASCADE', p.oid::regprocedure, name),"
    "              format('%s may call txcoord.mark, but is no group or work role of this agent', name)"
    " FROM pg_proc p, aclexplode(coalesce(proacl, acldefault('f', proowner))),"
    " coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC') name"
    " WHERE pronamespace = to_regnamespace('txcoord') AND proname = 'mark' AND grantee <> proowner"
    " AND NOT EXISTS (SELECT FROM recovery r WHERE pg_has_role(r.oid, nullif(grantee, 0), 'MEMBER'))"
    /* From version 16, REVOKE removes only the membership that one grantor has given. */
    " UNION SELECT format('REVOKE %s FROM %s', roleid::regrole, member::regrole)"
    "     || CASE WHEN current_setting('server_version_num')::int >= 160000"
    "             THEN format(' GRANTED BY %s', grantor::regrole) ELSE '' END,"
    "              format('the agent has all rights of %s', roleid::regrole)"
    " FROM pg_auth_members JOIN pg_roles r ON r.oid = roleid WHERE " PG_LABEL_KIND " IS NULL"
    " AND EXISTS (SELECT FROM recovery WHERE NOT rolsuper AND pg_has_role(recovery.oid, member, 'MEMBER'))"
    " AND (has_function_privilege(roleid, to_regproc('txcoord.mark'), 'EXECUTE')"
    "      OR roleid IN (SELECT relowner FROM pg_class))"
    " UNION SELECT format('ALTER ROLE %s NOSUPERUSER', oid::regrole),"
    "              format('%s is a superuser, and runs code of the database''s owner', oid::regrole)"
    " FROM recovery WHERE rolsuper"
    " UNION SELECT format('DROP TRIGGER %I ON %s', tgname, tgrelid::regclass),"
    "              format('a trigger on %s can run the code of another role', tgrelid::regclass)"
    " FROM pg_trigger JOIN pg_class c ON c.oid = tgrelid JOIN pg_proc p ON p.oid = tgfoid"
    " WHERE relnamespace = to_regnamespace('txcoord')"
    " AND (tgqual IS NOT NULL OR NOT pg_has_role(proowner, 'pg_database_owner', 'MEMBER'))"
    " ORDER BY 1";
/* clang-format on */

static txc_rm_status_t s_examine_privileges (txc_rm_conn_t *conn, const findings_t *findings,
                                             txc_rm_error_t *error)
{
    PGresult *excess;
    const char *user = conn->user;
    txc_rm_status_t status = pg_query_rows (conn, PG_EXCESS_SHAPE, pg_excess_sql, 1, &user, &excess, error);

    bool is_wrong = PQntuples (excess) > 0;
    if (status == TXC_RM_OK)
        findings_judge (
            findings, is_wrong, "no role has a dangerous right that txctl setup does not give",
            &(txc_rm_finding_t){.check = "privileges",
                                .result = TXC_RM_WARNING,
                                .text = is_wrong ? PQgetvalue (excess, 0, 1) : "",
                                .consequence =
                                    "this right can be used to make outcomes wrong, or to reach other data",
                                .remedy = is_wrong ? PQgetvalue (excess, 0, 0) : ""});
    PQclear (excess);
    return status;
}

static txc_rm_status_t s_examine_forgers (txc_rm_conn_t *conn, const findings_t *findings,
                                          txc_rm_error_t *error)
{
    PGresult *roles;
    const char *user = conn->user;
    txc_rm_status_t status = pg_query_rows (conn, "1TB", s_forgers, 1, &user, &roles, error);
    if (status == TXC_RM_OK)
        findings_judge (
            findings, !PQgetisnull (roles, 0, 0), "only the database's owner and the agent can forge markers",
            &(txc_rm_finding_t){
                .check = "trusted_roles",
                .result = pg_is_true (roles, 1) ? TXC_RM_NOTE : TXC_RM_WARNING,
                .text = PQgetvalue (roles, 0, 0),
                .consequence = "such a role can make outcomes wrong",
                .remedy = "unless you trust them, revoke their rights on txcoord.branch and txcoord.secret, "
                          "and the roles pg_write_all_data, pg_read_all_data and pg_read_all_stats"});
    PQclear (roles);
    return status;
}

static txc_rm_status_t s_examine_reserve (txc_rm_conn_t *conn, const findings_t *findings,
                                          txc_rm_error_t *error)
{
    static const char sql[] = "SELECT current_setting('reserved_connections') <> '0'"
                              " AND pg_has_role('" PG_RESERVE_ROLE "', 'USAGE')";
    if (PQserverVersion (conn->pg) < 160000)
        return TXC_RM_OK;

    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, "1b", sql, 0, NULL, &result, error);
    if (status == TXC_RM_OK)
        findings_judge (findings, !pg_is_true (result, 0), "the agent may use reserved connections",
                        &(txc_rm_finding_t){
                            .check = "reserved_connections",
                            .result = TXC_RM_NOTE,
                            .text = "no connection is reserved for the agent",
                            .consequence = "sessions that wait for a prepared branch can fill the server, "
                                           "and keep a restarted agent from ending it",
                            .remedy =
                                "set reserved_connections to 5 more than there are served databases, restart "
                                "PostgreSQL, and GRANT " PG_RESERVE_ROLE " TO the recovery role"});
    PQclear (result);
    return status;
}

txc_rm_status_t pg_examine_roles (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error)
{
    txc_rm_t *rm = conn->rm;
    txc_rm_status_t status = s_check_role (rm, TXC_RM_WORK, findings, error);
    if (status == TXC_RM_LOST || (status != TXC_RM_OK && error->code != TXC_ECONFIG))
        return status;

    /* A client can change the password and the settings of its role.  That must not stop other clients. */
    for (uint32_t i = 0; i < rm->n_logins; i++) {
        txc_rm_error_t own = {0};
        status = s_check_role (rm, TXC_RM_FIRST_KEY + i, findings, &own);
        findings_key (findings, rm->logins[i].key, status == TXC_RM_OK ? NULL : own.text);
    }

    PGresult *jobs;
    status = pg_query_rows (conn, PG_JOBS_SHAPE, pg_jobs_sql, 0, NULL, &jobs, error);
    if (status == TXC_RM_OK)
        pg_judge_jobs (jobs, findings);
    PQclear (jobs);

    if (status == TXC_RM_OK)
        status = s_examine_schema (conn, findings, error);
    if (status == TXC_RM_OK)
        status = s_examine_privileges (conn, findings, error);
    if (status == TXC_RM_OK)
        status = s_examine_forgers (conn, findings, error);
    if (status == TXC_RM_OK)
        status = s_examine_reserve (conn, findings, error);
    return status == TXC_RM_OK ? s_examine_unlogged (conn, findings, error) : status;
}

/* --- identity ------------------------------------------------------------------------- */

static const char s_identify[] =
    "SELECT (" PG_SQL_DATABASE "), current_setting('transaction_read_only')::bool, " S_VERSIONS;

txc_rm_status_t pg_identify (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error)
{
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, "1IbII", s_identify, 0, NULL, &result, error);
    if (status != TXC_RM_OK)
        return status;

    /* The right to end a session depends on its role, so the library checks it for each connection. */
    *identity = (txc_rm_identity_t){.database = pg_get_int8 (result, 0, 0),
                                    .ends_sessions = true,
                                    .schema_version = (uint32_t) pg_get_int8 (result, 0, 3)};

    if (!schema_is_served (pg_get_int8 (result, 0, 2), identity->schema_version, error))
        status = TXC_RM_RETRY;
    else if (identity->database == 0)
        status = pg_fail (error, TXC_RM_RETRY, TXC_ECONFIG,
                          "the table txcoord.identity is empty: run txctl setup in this database");
    else if (pg_is_true (result, 1))
        status = pg_fail (error, TXC_RM_RETRY, TXC_ERMFAIL, "the database has become read-only");

    PQclear (result);

    /* The agent can end branches without the secret.  So only the check "rights" reports an error here. */
    if (status == TXC_RM_OK && pg_read_secret (conn, error) == TXC_RM_LOST)
        return TXC_RM_LOST;

    shared_secret_tell (&conn->rm->secret, identity);
    return status;
}

txc_rm_status_t pg_budget (txc_rm_conn_t *conn, uint32_t n_databases, uint32_t *connections,
                           txc_rm_error_t *error)
{
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, "1ii", "SELECT " PG_CONNECTIONS, 0, NULL, &result, error);
    if (status != TXC_RM_OK)
        return status;

    *connections =
        findings_connection_budget (pg_get_int8 (result, 0, 0), n_databases, pg_get_int8 (result, 0, 1));
    PQclear (result);
    return TXC_RM_OK;
}
