/* SPDX-License-Identifier: Apache-2.0 */
/*
 * remove.c - txctl setup --remove.
 *
 * Roles belong to the whole server, so a role stays while another database uses it.  Nothing is dropped with
 * CASCADE or DROP OWNED, which could take objects of the user along.
 */
#include <config.h>

#include "administrator.h"

#include "shared/removal.h"

/* clang-format off */
#define S_DATABASE "(SELECT oid FROM pg_database WHERE datname = current_database())"

static const char s_has_branch[] =
    "SELECT EXISTS (SELECT FROM pg_prepared_xacts WHERE database = current_database()"
    "               AND starts_with(gid, 'txc-'))"
    " OR EXISTS (SELECT FROM pg_locks WHERE database = " S_DATABASE " AND relation = to_regclass('txcoord.enlisted')"
    "            AND mode = 'RowExclusiveLock')";

/* Any session can take the name of an agent, so its role must also have the rights of one. */
static const char s_has_agent[] =
    "SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database()"
    " AND starts_with(application_name, 'txagent/')"
    " AND has_table_privilege(usesysid, to_regclass('txcoord.swept'), 'UPDATE') IS NOT FALSE)";

/* A row d of pg_shdepend that stands for a privilege in this database, of a kind that s_revokes can revoke. */
#define S_IS_PRIVILEGE_HERE                                                                                     \
    "(deptype = 'a' AND ((classid = 'pg_database'::regclass AND objid = " S_DATABASE ") OR (dbid = " S_DATABASE \
    " AND classid = ANY ('{pg_class,pg_namespace,pg_proc,pg_default_acl}'::regclass[]))))"

enum { S_OID, S_NAME, S_SQL, S_KIND, S_IS_USED };

/* Lists the roles whose label names this database.  In a clone, it lists those of the original. */
static const char s_roles[] =
    "SELECT r.oid, rolname, quote_ident(rolname), " PG_LABEL_KIND ","
    " EXISTS (SELECT FROM pg_shdepend d WHERE refobjid = r.oid AND NOT " S_IS_PRIVILEGE_HERE ")"
    " OR r.oid IN (SELECT member FROM pg_auth_members JOIN pg_roles r ON r.oid = roleid"
    "     WHERE " PG_LABEL_KIND " IS NULL"
    "     AND rolname NOT IN ('pg_signal_backend', 'pg_read_all_stats', 'pg_monitor', '" PG_RESERVE_ROLE "'))"
    " OR EXISTS (SELECT FROM pg_database WHERE datname <> current_database()"
    "            AND datname = ANY (" PG_LABEL_DATABASES "))"
    " FROM pg_roles r WHERE " PG_LABEL_KIND " IS NOT NULL AND (current_database() = ANY (" PG_LABEL_DATABASES ")"
    "     OR EXISTS (SELECT FROM pg_shdepend WHERE refobjid = r.oid AND dbid = " S_DATABASE
    "                AND objid IN (to_regproc('txcoord.mark')::oid, to_regclass('txcoord.swept')::oid)))"
    " ORDER BY rolname";

/* Lists the statements that revoke the privileges of the role $1 in this database. */
static const char s_revokes[] =
    "SELECT DISTINCT CASE WHEN a.oid IS NULL THEN format('REVOKE ALL ON %s %s',"
    "     CASE classid WHEN 'pg_class'::regclass THEN 'TABLE' WHEN 'pg_proc'::regclass THEN 'ROUTINE'"
    "     ELSE upper(type) END, identity)"
    " ELSE format('ALTER DEFAULT PRIVILEGES FOR ROLE %s%s REVOKE ALL ON %s', defaclrole::regrole,"
    "     ' IN SCHEMA ' || nullif(defaclnamespace, 0)::regnamespace,"
    "     CASE defaclobjtype WHEN 'r' THEN 'TABLES' WHEN 'S' THEN 'SEQUENCES' WHEN 'f' THEN 'ROUTINES'"
    "     WHEN 'T' THEN 'TYPES' ELSE 'SCHEMAS' END) END"
    " FROM (SELECT * FROM pg_shdepend d WHERE refobjid = $1::oid AND " S_IS_PRIVILEGE_HERE " OFFSET 0) d"
    " LEFT JOIN pg_default_acl a ON (a.tableoid, a.oid) = (classid, objid), pg_identify_object(classid, objid, 0)"
    " WHERE schema IS DISTINCT FROM 'txcoord' ORDER BY 1";
/* clang-format on */

static void s_refuse_if (administrator_t *self, bool is_refused, int code, const char *why)
{
    if (is_refused && !administrator_failed (self))
        pg_fail (self->error, TXC_RM_ERROR, code, "%s", why);
}

/* True if the tables have a row that recovery or an operator may still need.  The lists have the values that
 * do not count.  For example, no other database has to agree with the marker of a one-phase commit. */
static bool s_has_evidence (administrator_t *self)
{
    return administrator_finds (self, "txcoord.branch", "state",
                                (const char *const[]){"one-phase", "refused", NULL}) ||
           administrator_finds (self, "txcoord.participant", "rm", (const char *const[]){NULL}) ||
           administrator_finds (self, "txcoord.swept", "gap", (const char *const[]){"f", NULL});
}

/* Runs each statement that the query lists.  from: the role for its FROM clause, or "". */
static void s_change_each (administrator_t *self, const char *sql, const char *param, const char *from)
{
    PGresult *statements = administrator_query (self, "*t", sql, param != NULL, &param);
    for (int row = 0; row < PQntuples (statements); row++)
        administrator_change (self, "%s%s%s", PQgetvalue (statements, row, 0), *from ? " FROM " : "", from);
    PQclear (statements);
}

static void s_drop_objects (administrator_t *self)
{
    s_change_each (self,
                   "SELECT 'DROP ROUTINE ' || oid::regprocedure FROM pg_proc"
                   " WHERE pronamespace = to_regnamespace('txcoord')"
                   " AND proname IN (" PG_ROUTINES ") ORDER BY 1",
                   NULL, "");

    administrator_change (self, "DROP VIEW IF EXISTS txcoord.enlisted");
    administrator_change (self, "DROP TABLE IF EXISTS txcoord.identity, txcoord.secret, txcoord.branch, "
                                "txcoord.swept, txcoord.participant, txcoord.serializable");
    administrator_change (self, "DROP SCHEMA IF EXISTS txcoord");
}

static void s_remove_role (administrator_t *self, const PGresult *roles, int row)
{
    const char *role = PQgetvalue (roles, row, S_SQL);
    s_change_each (self, s_revokes, PQgetvalue (roles, row, S_OID), role);

    if (*PQgetvalue (roles, row, S_IS_USED) != 't') {
        administrator_change (self, "DROP ROLE %s", role);
        return;
    }

    administrator_say (self, TXC_RM_SAY_NOTE,
                       "The role %s stays, because it owns something, or has privileges elsewhere.", role);
    administrator_label (self, PQgetvalue (roles, row, S_NAME), PQgetvalue (roles, row, S_KIND), false);
}

/* Of two setups that start together, the lock lets only one find the database new. */
void administrator_require_new (administrator_t *self)
{
    administrator_ask (self, "SELECT true FROM pg_advisory_xact_lock(hashtextextended('txcoord setup', 0))",
                       NULL);
    bool is_set_up =
        administrator_ask (self, "SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'txcoord')", NULL);
    s_refuse_if (self, is_set_up, TXC_ECONFLICT, REMOVAL_IS_NEEDED);
}

/* An agent must read the identity before it serves the database, so the lock keeps a starting agent away. */
void administrator_remove (administrator_t *self)
{
    s_refuse_if (self, administrator_ask (self, s_has_branch, NULL), TXC_ENOTREADY, REMOVAL_HAS_BRANCH);

    administrator_change (self, "SET LOCAL lock_timeout = '5s'");
    if (administrator_ask (self, "SELECT to_regclass('txcoord.identity') IS NOT NULL", NULL))
        administrator_change (self, "LOCK txcoord.identity");

    s_refuse_if (self, administrator_ask (self, s_has_agent, NULL), TXC_ELOCKED, REMOVAL_HAS_AGENT);
    s_refuse_if (self, !self->request->force && s_has_evidence (self), TXC_ERM, REMOVAL_HAS_EVIDENCE);

    PGresult *roles = administrator_query (self, "*inttb", s_roles, 0, NULL);
    s_drop_objects (self);
    for (int row = 0; row < PQntuples (roles); row++)
        s_remove_role (self, roles, row);
    PQclear (roles);
}
