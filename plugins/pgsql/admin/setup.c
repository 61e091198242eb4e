/* SPDX-License-Identifier: Apache-2.0 */
/*
 * setup.c - creates the roles, the grants and the tables of the markers, for txctl setup.
 *
 * The administrator needs CREATEROLE, and must own the database.  Everything happens
 * in one transaction, and keeps the markers that exist.  After the first failure, the
 * remaining steps do nothing.
 *
 * The objects belong to pg_database_owner.  So the owner of the database can dump,
 * restore and maintain them, and txcoord.mark does not run as a superuser.  The owner
 * can also make the agent run its code, so each database has its own roles.
 */
#include <config.h>

#include "administrator.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/check.h"
#include "os/embed.h"
#include "shared/refusals.h"
#include "shared/schema.h"

enum { S_CONNECTIONS = 64 }; /* the agent's default */

EMBED_FILE (pg_schema_sql, "sql/postgresql/schema.sql");

/* clang-format off */
/* Lists the statements that let the role $1 use the schemas $2 (separated by commas).  The other columns: the
 * role that may run the statement, whether the administrator has its privileges, and whether $1 can do without
 * the statement.  Tables that the present owners create later get default privileges.  If $3 is true, so do
 * the administrator's future tables.  The database's owner then cannot restore a dump with privileges. */
static const char s_grants[] =
    "WITH schemas AS (SELECT oid, nspname, nspowner FROM pg_namespace"
    "                 WHERE nspname = ANY (string_to_array($2::text, ',')) AND nspname <> 'txcoord'),"
    " grantee AS (SELECT coalesce((SELECT rolname FROM pg_roles WHERE rolname = $1::text), 'public') AS name),"
    " relations AS (SELECT c.oid, relowner, relkind = 'S' AS is_sequence"
    "               FROM pg_class c JOIN schemas s ON s.oid = relnamespace"
    "               WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'S') AND NOT EXISTS (SELECT FROM pg_depend"
    "                   WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')),"
    " creators AS (SELECT relowner AS owner FROM relations"
    "              UNION SELECT datdba FROM pg_database WHERE datname = current_database()"
    "              UNION SELECT oid FROM pg_roles WHERE rolname = current_user AND $3::bool),"
    " grants (step, sql, owner, needless) AS ("
    "  SELECT 1, format('GRANT USAGE ON SCHEMA %I', nspname), nspowner, has_schema_privilege(name, oid, 'USAGE')"
    "  FROM schemas, grantee"
    "  UNION ALL"
    "  SELECT 2, format('GRANT %s %s', CASE WHEN is_sequence THEN 'USAGE, SELECT ON SEQUENCE'"
    "                                  ELSE 'SELECT, INSERT, UPDATE, DELETE ON' END, oid::regclass), relowner,"
    "         CASE WHEN is_sequence THEN has_sequence_privilege(name, oid, 'USAGE')"
    "         ELSE has_table_privilege(name, oid, 'SELECT, INSERT, UPDATE, DELETE') END"
    "  FROM relations, grantee"
    "  UNION ALL"
    "  SELECT 3, format('ALTER DEFAULT PRIVILEGES FOR ROLE %s IN SCHEMA %I GRANT %s', owner::regrole, nspname,"
    "                   privileges), owner, true"
    "  FROM creators, schemas,"
    "       unnest(ARRAY['SELECT, INSERT, UPDATE, DELETE ON TABLES', 'USAGE, SELECT ON SEQUENCES']) privileges)"
    " SELECT format('%s TO %I', sql, $1::text), owner::regrole, pg_has_role(owner, 'USAGE'), needless"
    " FROM grants ORDER BY step, sql";
/* clang-format on */

/* --- roles ------------------------------------------------------------------------------------ */

/* The client's encoding is UTF-8, in which no other character contains the byte of a quote. */
static void s_quote (const char *name, char sql[ROLE_QUOTED_SIZE])
{
    ASSERT (strlen (name) <= ROLE_NAME_MAX);
    *sql++ = '"';
    for (; *name; name++) {
        if (*name == '"')
            *sql++ = '"';
        *sql++ = *name;
    }
    strcpy (sql, "\"");
}

static void s_name_role (administrator_t *self, role_t *role, const char *name)
{
    role->name = name;
    if (name && strlen (name) > ROLE_NAME_MAX)
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "the name \"%.80s\" has more than %d bytes", name,
                 ROLE_NAME_MAX);
    else if (name)
        s_quote (name, role->sql);
}

/* See needs_own_accounts.  The first choice is the role that may call this database's txcoord.mark, and the
 * second is one that no other database knows.  The last column is true if a restore has lost that privilege,
 * so that the agent may be configured for another role. */
static const char s_own_work_role[] =
    "SELECT name, i > 1 AND EXISTS (SELECT FROM pg_proc WHERE oid = to_regproc('txcoord.mark')"
    "                                 AND proacl IS NULL) FROM (SELECT i, name,"
    " EXISTS (SELECT FROM pg_proc, aclexplode(proacl) WHERE pronamespace = to_regnamespace('txcoord')"
    "         AND proname = 'mark' AND grantee = r.oid) AS is_here,"
    " EXISTS (SELECT FROM pg_shdepend JOIN pg_database d ON d.oid = dbid"
    "         WHERE refobjid = r.oid AND datname <> current_database()) AS is_elsewhere"
    " FROM generate_series(1, 999) i CROSS JOIN concat($1::text, nullif(i, 1)) name"
    " LEFT JOIN pg_roles r ON rolname = name) candidates ORDER BY NOT is_here, is_elsewhere, i LIMIT 1";

static void s_name_work (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    bool chooses = request->needs_own_accounts && !request->remove;
    PGresult *own = chooses ? administrator_query (self, "1tb", s_own_work_role, 1, &request->work) : NULL;
    snprintf (self->work, sizeof self->work, "%s", own ? PQgetvalue (own, 0, 0) : request->work);
    if (pg_is_true (own, 1))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "this database was set up before, but its work role is not known: give --work with the role "
                 "in txagent.cfg, or --work %s for a new one",
                 self->work);
    PQclear (own);
}

static void s_name_roles (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    s_name_work (self);
    snprintf (self->default_recovery, sizeof self->default_recovery, "%.*s_recovery", ROLE_NAME_MAX,
              self->work);
    s_name_role (self, &self->runner, request->account ? request->account : self->work);
    s_name_role (self, &self->recovery, request->recovery ? request->recovery : self->default_recovery);
    s_name_role (self, &self->app, request->app);
    if (strcmp (self->runner.name, self->recovery.name) == 0 ||
        (request->app && strcmp (request->app, self->recovery.name) == 0))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the recovery role must not run the statements of applications: give it a name of its own");
}

/* Lists the agent's roles among these grantees, unless the role $1 is one of them.  The roles of applications
 * lack the settings that s_make_role gives. */
/* clang-format off */
#define S_OTHER_ROLES(grantees)                                                                      \
    "SELECT string_agg(rolname, ', ' ORDER BY rolname) FROM pg_roles WHERE oid IN (" grantees ")"    \
    " AND (rolname = $1::text OR 'idle_in_transaction_session_timeout=0' = ANY (rolconfig))"         \
    " HAVING bool_and(rolname <> $1::text)"

static const char s_other_work_roles[] = S_OTHER_ROLES (
    "SELECT grantee FROM pg_proc, aclexplode(proacl)"
    " WHERE pronamespace = to_regnamespace('txcoord') AND proname = 'mark'");

static const char s_other_recovery_roles[] = S_OTHER_ROLES (
    "SELECT grantee FROM pg_class, aclexplode(relacl)"
    " WHERE oid = to_regclass('txcoord.swept') AND privilege_type = 'UPDATE'");
/* clang-format on */

static void s_refuse_default (administrator_t *self, const char *others_sql, const char *option,
                              const char *name)
{
    PGresult *others = administrator_query (self, "?t", others_sql, 1, &name);
    if (PQntuples (others) > 0)
        refuse_default_account (self->error, PQgetvalue (others, 0, 0), option, "");
    PQclear (others);
}

static bool s_may_mark (administrator_t *self, const char *name)
{
    return administrator_ask (self,
                              "SELECT EXISTS (SELECT FROM pg_proc p, aclexplode(proacl) a, pg_roles r"
                              " WHERE p.oid = to_regproc('txcoord.mark') AND r.oid = a.grantee"
                              " AND rolname = $1::text)",
                              name);
}

/* The owner of this database can make s_own_work_role choose the role of another database, by granting it
 * txcoord.mark.  This database's recovery role must not become a member of that role, because the owner can
 * make the recovery role run code. */
static void s_refuse_foreign_work_role (administrator_t *self)
{
    static const char is_foreign[] =
        "SELECT EXISTS (SELECT FROM pg_roles w JOIN pg_shdepend ON refobjid = w.oid"
        " JOIN pg_database d ON d.oid = dbid WHERE w.rolname = $1::text AND datname <> current_database()"
        " AND NOT EXISTS (SELECT FROM pg_auth_members JOIN pg_roles r ON r.oid = member"
        "                 WHERE roleid = w.oid AND r.rolname = $2::text))";
    const char *names[] = {self->work, self->recovery.name};
    PGresult *result = administrator_query (self, "1b", is_foreign, 2, names);
    if (pg_is_true (result, 0))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "another database uses the role %s, with another recovery role: give --work and --recovery "
                 "with the roles in txagent.cfg",
                 self->work);
    PQclear (result);
}

/* See keeps_accounts.  The setup does not reuse the roles that it finds by their rights, because the
 * database's owner can grant these rights to any role. */
static void s_refuse_defaults (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    if (request->needs_own_accounts)
        s_refuse_default (self, s_other_work_roles, "--work", self->work);
    if (!request->recovery && s_may_mark (self, self->work))
        s_refuse_default (self, s_other_recovery_roles, "--recovery", self->recovery.name);
    if (request->needs_own_accounts)
        s_refuse_foreign_work_role (self);
}

static bool s_is_superuser (administrator_t *self, const char *name)
{
    return administrator_ask (
        self, "SELECT EXISTS (SELECT FROM pg_roles WHERE rolname = $1::text AND rolsuper)", name);
}

/* As a member of a superuser's role, the recovery role could become this superuser.  But it still could not
 * end the superuser's sessions, so the library would refuse to enlist its connections. */
static void s_refuse_superuser (administrator_t *self)
{
    if (self->app.name && s_is_superuser (self, self->app.name) &&
        !s_is_superuser (self, self->recovery.name))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the agent could not end the sessions of %s, because it is a superuser: let the application "
                 "connect as a role without SUPERUSER, and give that role to --app",
                 self->app.sql);
}

static bool s_exists (administrator_t *self, const char *name)
{
    return administrator_ask (self, "SELECT EXISTS (SELECT FROM pg_roles WHERE rolname = $1::text)", name);
}

/* The server gets only a hash of the password, so that its log cannot show the password. */
static void s_set_password (administrator_t *self, const role_t *role, const char *password)
{
    if (self->request->dry_run) {
        administrator_say (self, TXC_RM_SAY_NOTE, "This SQL gives the new role %s no password.", role->sql);
        return;
    }
    char *hash = PQencryptPasswordConn (self->pg, password, role->name, "scram-sha-256");
    if (hash) /* the hash has only the characters of Base64, '$' and ':' */
        administrator_change (self, "ALTER ROLE %s PASSWORD '%s'", role->sql, hash);
    else
        pg_fail (self->error, TXC_RM_ERROR, TXC_ERM, "libpq cannot hash a password: %.150s",
                 PQerrorMessage (self->pg));
    PQfreemem (hash);
}

/* Returns the password for a new role, or NULL after a failure. */
static const char *s_login (administrator_t *self, txc_rm_account_t account, const char *name, bool is_new)
{
    return administrator_failed (self)
               ? NULL
               : self->request->login (self->request->arg, account, name, is_new, self->error);
}

/* remote_apply is stronger than on.  So a role keeps it, or takes it from the administrator's session. */
static bool s_has_remote_apply (administrator_t *self, const char *name)
{
    return administrator_ask (
        self,
        "SELECT current_setting('synchronous_commit') = 'remote_apply' OR EXISTS (SELECT FROM pg_roles"
        " WHERE rolname = $1::text AND 'synchronous_commit=remote_apply' = ANY (rolconfig))",
        name);
}

/* True if the role has no privileges, settings or comment, as when it was created by hand for the agent. */
static bool s_is_bare (administrator_t *self, const char *name)
{
    return administrator_ask (self,
                              "SELECT rolcanlogin AND NOT rolsuper AND rolconfig IS NULL"
                              " AND shobj_description(r.oid, 'pg_authid') IS NULL"
                              " AND NOT EXISTS (SELECT FROM pg_shdepend WHERE refobjid = r.oid)"
                              " AND NOT EXISTS (SELECT FROM pg_auth_members WHERE member = r.oid)"
                              " FROM pg_roles r WHERE rolname = $1::text",
                              name);
}

/* An administrator freezes a database with default_transaction_read_only.  The statements of applications
 * must obey that, so a work role loses the exemption that version 0.4 gave it.  The recovery role keeps its
 * own, because it writes txcoord's tables to end the branches that are already prepared. */
static void s_set_freeze_rule (administrator_t *self, txc_rm_account_t account, const role_t *role)
{
    if (account == TXC_RM_RECOVERY)
        administrator_change (self, "ALTER ROLE %s SET default_transaction_read_only = off", role->sql);
    else if (administrator_ask (self,
                                "SELECT EXISTS (SELECT FROM pg_roles WHERE rolname = $1::text"
                                " AND 'default_transaction_read_only=off' = ANY (rolconfig))",
                                role->name))
        administrator_change (self, "ALTER ROLE %s RESET default_transaction_read_only", role->sql);
}

/* The agent needs the settings, whatever the defaults of the server are.  A committed branch must be on disk,
 * and an open branch may wait for its next statement. */
static void s_make_role (administrator_t *self, txc_rm_account_t account, const role_t *role)
{
    bool is_new = !s_exists (self, role->name);
    bool is_bare = !is_new && s_is_bare (self, role->name);
    administrator_change (self, "%s ROLE %s LOGIN%s", is_new ? "CREATE" : "ALTER", role->sql,
                          account == TXC_RM_RECOVERY ? " INHERIT" : "");
    if (is_new || is_bare)
        administrator_change (self, "COMMENT ON ROLE %s IS %s", role->sql,
                              is_new ? ROLE_CREATED : ROLE_ADOPTED);
    const char *password = s_login (self, account, role->name, is_new);
    if (password && (is_new || self->request->is_development))
        s_set_password (self, role, password);
    administrator_change (self, "ALTER ROLE %s SET synchronous_commit = %s", role->sql,
                          s_has_remote_apply (self, role->name) ? "remote_apply" : "on");
    s_set_freeze_rule (self, account, role);
    administrator_change (self, "ALTER ROLE %s SET idle_in_transaction_session_timeout = 0", role->sql);
}

static void s_make_roles (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    /* A recovery role that a run for one key has created would not be the one that the agent uses. */
    if (request->account && !s_exists (self, self->recovery.name) && !administrator_failed (self))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the recovery role does not exist: with --account, give --work and --recovery as in the "
                 "first run");
    if (request->app && !s_exists (self, request->app) && !administrator_failed (self))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the application's role %s does not exist: create it first", self->app.sql);
    if (request->account)
        s_login (self, TXC_RM_WORK, self->work, false);
    s_make_role (self, request->account ? TXC_RM_FIRST_KEY : TXC_RM_WORK, &self->runner);
    s_make_role (self, TXC_RM_RECOVERY, &self->recovery);

    PGresult *database = administrator_query (self, "1n", "SELECT quote_ident(current_database())", 0, NULL);
    if (database)
        administrator_change (self, "GRANT CONNECT ON DATABASE %s TO %s, %s", PQgetvalue (database, 0, 0),
                              self->runner.sql, self->recovery.sql);
    PQclear (database);
}

/* --- grants ----------------------------------------------------------------------------------- */

/* Only the role that has prepared a branch can finish it.  So the recovery role is a member of every role
 * that prepares, and uses SET ROLE.  The membership also lets it end the sessions of these roles. */
static void s_let_prepare (administrator_t *self, const role_t *role)
{
    administrator_change (self, "GRANT %s TO %s", role->sql, self->recovery.sql);
    administrator_change (self, "GRANT EXECUTE ON FUNCTION txcoord.mark TO %s", role->sql);
    administrator_change (
        self, "REVOKE ALL ON txcoord.identity, txcoord.secret, txcoord.branch, txcoord.swept FROM %s",
        role->sql);
}

static void s_revoke_excess (administrator_t *self)
{
    PGresult *excess = administrator_query (self, PG_EXCESS_SHAPE, pg_excess_sql, 1, &self->recovery.name);
    for (int row = 0; row < PQntuples (excess); row++)
        administrator_change (self, "%s", PQgetvalue (excess, row, 0));
    PQclear (excess);
}

/* Often an administrator owns the database, and another role owns all its tables, and dumps them. */
static void s_let_owners_dump (administrator_t *self)
{
    PGresult *owners = administrator_query (self, "*nn", pg_dumping_owners_sql, 0, NULL);
    for (int row = 0; row < PQntuples (owners); row++) {
        const char *name = PQgetvalue (owners, row, 0);
        if (strcmp (name, self->runner.name) != 0 && strcmp (name, self->work) != 0)
            administrator_change (self, "GRANT SELECT ON ALL TABLES IN SCHEMA txcoord TO %s",
                                  PQgetvalue (owners, row, 1));
    }
    PQclear (owners);
}

/* From version 16, CREATEROLE is not enough to grant a role. */
static void s_grant_statistics (administrator_t *self)
{
    if (administrator_ask (self,
                           "SELECT pg_has_role('pg_read_all_stats', 'MEMBER WITH ADMIN OPTION')"
                           " OR current_setting('server_version_num')::int < 160000",
                           NULL))
        administrator_change (self, "GRANT pg_read_all_stats TO %s", self->recovery.sql);
    else
        administrator_say (
            self, TXC_RM_SAY_NOTE,
            "This administrator may not grant pg_read_all_stats. Unless %s has this role, \"txctl waits\" "
            "cannot show what the sessions of other programs run.",
            self->recovery.sql);
}

static void s_grant_schemas (administrator_t *self)
{
    enum { SQL, OWNER, MAY, NEEDLESS };
    const char *params[] = {self->runner.name, self->request->schemas ? self->request->schemas : "public",
                            self->request->is_development ? "true" : "false"};
    if (self->request->schemas &&
        !administrator_ask (
            self, "SELECT string_to_array($1::text, ',') <@ array_agg(nspname::text) FROM pg_namespace",
            params[1]) &&
        !administrator_failed (self))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "one of the schemas %.150s does not exist",
                 params[1]);
    PGresult *grants = administrator_query (self, "*tnBB", s_grants, 3, params);
    for (int row = 0; row < PQntuples (grants); row++) {
        if (*PQgetvalue (grants, row, MAY) == 't')
            administrator_change (self, "%s", PQgetvalue (grants, row, SQL));
        else if (*PQgetvalue (grants, row, NEEDLESS) != 't')
            administrator_say (self, TXC_RM_SAY_TASK,
                               "if transactions use this object, its owner %s must run: %s",
                               PQgetvalue (grants, row, OWNER), PQgetvalue (grants, row, SQL));
    }
    PQclear (grants);
    administrator_say (self, TXC_RM_SAY_NOTE,
                       "The agent may also use tables that the present owners create later. Because of these "
                       "grants, other roles need "
                       "pg_restore --no-acl. For tables of new owners, run the setup again with --schemas.");
}

/* A later run, for example with --app, must not undo what the administrator has revoked since the first one.
 */
static bool s_wants_schemas (administrator_t *self)
{
    return !self->request->no_grants && (self->request->schemas || !s_may_mark (self, self->runner.name));
}

/* Only a superuser can end the session of a superuser.  From version 16, no other role can grant itself. */
static void s_let_administrator_prepare (administrator_t *self)
{
    if (administrator_ask (self, "SELECT current_setting('is_superuser')::bool", NULL))
        administrator_change (self, "ALTER ROLE %s SUPERUSER", self->recovery.sql);
    else if (PQserverVersion (self->pg) < 160000) {
        PGresult *role = administrator_query (self, "1n", "SELECT quote_ident(session_user)", 0, NULL);
        if (role)
            administrator_change (self, "GRANT %s TO %s", PQgetvalue (role, 0, 0), self->recovery.sql);
        PQclear (role);
    } else
        administrator_say (
            self, TXC_RM_SAY_TASK,
            "PostgreSQL does not let this administrator enlist its own connections. Let programs connect "
            "as %s, as the example does.",
            self->runner.sql);
}

static void s_grant (administrator_t *self)
{
    if (s_wants_schemas (self))
        s_grant_schemas (self);
    administrator_change (
        self,
        "GRANT SELECT, INSERT, UPDATE, DELETE ON txcoord.branch, txcoord.swept, txcoord.participant TO %s",
        self->recovery.sql);
    administrator_change (self, "GRANT SELECT ON txcoord.secret TO %s", self->recovery.sql);
    s_grant_statistics (self);
    s_let_prepare (self, &self->runner);
    if (self->app.name)
        s_let_prepare (self, &self->app);
    if (self->request->is_development)
        s_let_administrator_prepare (self);
    s_revoke_excess (self);
    s_let_owners_dump (self);
}

/* --- what the administrator is told ----------------------------------------------------------- */

static void s_tell_jobs (administrator_t *self)
{
    PGresult *jobs = administrator_query (self, PG_JOBS_SHAPE, pg_jobs_sql, 0, NULL);
    if (jobs)
        pg_judge_jobs (jobs, &(findings_t){findings_tell_administrator, &self->request});
    PQclear (jobs);
}

static void s_tell_restart (administrator_t *self)
{
    PGresult *result = administrator_query (
        self, "1ib",
        "SELECT setting, pending_restart FROM pg_settings WHERE name = 'max_prepared_transactions'", 0, NULL);
    if (!result)
        return;
    const char *slots = PQgetvalue (result, 0, 0);
    if (atoi (slots) >= S_CONNECTIONS)
        administrator_say (self, TXC_RM_SAY_NOTE, "No setting of the server needs a restart.");
    else if (pg_is_true (result, 1))
        administrator_say (self, TXC_RM_SAY_TASK,
                           "restart PostgreSQL: max_prepared_transactions was changed, but is still %s.",
                           slots);
    else
        administrator_say (
            self, TXC_RM_SAY_TASK,
            "max_prepared_transactions is %s. Set it to at least the agent's max_branches (%d by default), "
            "with "
            "ALTER SYSTEM or in the service's parameters, and restart PostgreSQL: first the standbys, then "
            "the primary. A last resource does not need this.",
            slots, S_CONNECTIONS);
    PQclear (result);
}

/* The command txcoord dev starts its agent at once, so it cannot leave a restart for later. */
static void s_require_prepared_transactions (administrator_t *self)
{
    if (!administrator_ask (self, "SELECT current_setting('max_prepared_transactions') = '0'", NULL))
        return;
    administrator_say (
        self, TXC_RM_SAY_TASK,
        "PostgreSQL needs one setting for two-phase commit:\n"
        "  1. Run this as a superuser, or set the parameter in the console of a managed service:\n"
        "         ALTER SYSTEM SET max_prepared_transactions = %d;\n"
        "  2. Restart PostgreSQL (a reload is not enough), for example with one of these commands:\n"
        "         sudo systemctl restart postgresql\n"
        "         docker restart CONTAINER\n"
        "  3. Repeat your command, with the same URLs.",
        S_CONNECTIONS);
    pg_fail (self->error, TXC_RM_ERROR, TXC_ECONFIG, "max_prepared_transactions is 0; nothing was changed");
}

static void s_add_option (buffer_t *conninfo, const char *keyword, const char *value)
{
    buffer_add (conninfo, " ", 1);
    buffer_add (conninfo, keyword, strlen (keyword));
    buffer_add (conninfo, "=", 1);
    for (; *value; value++) {
        if (strchr (" '\\", *value))
            buffer_add (conninfo, "\\", 1);
        buffer_add (conninfo, value, 1);
    }
}

/* True if the options name several hosts, and do not say which of them is wanted. */
static bool s_lists_any_server (const PQconninfoOption *options)
{
    bool several = false, chooses = false;
    for (const PQconninfoOption *at = options; at && at->keyword; at++) {
        if (!at->val || !*at->val)
            continue;
        if (strcmp (at->keyword, "host") == 0 || strcmp (at->keyword, "hostaddr") == 0)
            several |= strchr (at->val, ',') != NULL;
        if (strcmp (at->keyword, "target_session_attrs") == 0)
            chooses = strcmp (at->val, "any") != 0;
    }
    return several && !chooses;
}

static bool s_is_default (const PQconninfoOption *option)
{
    if (!option->val || !*option->val)
        return true;
    return option->compiled && strcmp (option->val, option->compiled) == 0;
}

/* The agent reaches and verifies the server as the administrator did, but has its own credentials. */
static void s_tell_conninfo (const administrator_t *self)
{
    static const char *const shared[] = {"host",
                                         "hostaddr",
                                         "port",
                                         "dbname",
                                         "sslmode",
                                         "sslrootcert",
                                         "sslcrl",
                                         "sslcrldir",
                                         "channel_binding",
                                         "gssencmode",
                                         "target_session_attrs"};
    buffer_t conninfo = {0};
    PQconninfoOption *options = PQconninfo (self->pg);
    for (size_t i = 0; i < sizeof shared / sizeof *shared; i++)
        for (const PQconninfoOption *at = options; at && at->keyword; at++)
            if (strcmp (at->keyword, shared[i]) == 0 && !s_is_default (at))
                s_add_option (&conninfo, at->keyword, at->val);
    /* Without this option, the agent would stay with a standby that comes first in the list. */
    if (s_lists_any_server (options))
        s_add_option (&conninfo, "target_session_attrs", "read-write");
    PQconninfoFree (options);
    s_add_option (&conninfo, "user", self->work);
    buffer_add (&conninfo, "", 1);
    self->request->setting (self->request->arg, "conninfo", (const char *) conninfo.bytes + 1);
    free (conninfo.bytes);
}

/* --- the run ---------------------------------------------------------------------------------- */

/* libpq's messages quote the faulty part of a URL, or all of it, and so can show the password.  Only the name
 * of a parameter is safe to show. */
static void s_check_url (administrator_t *self)
{
    char *why = NULL;
    PQconninfoFree (PQconninfoParse (self->request->url, &why));
    bool is_safe = why && strstr (why, "invalid URI query parameter: ") == why;
    if (is_safe)
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the URL is not valid (%.*s): leave it out, or use libpq's name for it, such as sslmode",
                 (int) strcspn (why, "\n"), why);
    else if (why)
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the URL is not valid (%.*s...): write %% as %%25, and an IPv6 address in brackets",
                 (int) strcspn (why, ":\"\n"), why);
    PQfreemem (why);
}

static void s_connect (administrator_t *self)
{
    s_check_url (self);
    if (administrator_failed (self))
        return;
    const char *keywords[] = {"dbname", "password", "client_encoding", "fallback_application_name", NULL};
    const char *values[] = {self->request->url, self->request->password, "UTF8", "txctl setup", NULL};
    const char *weak = pg_tls_check_conninfo (self->request->url);
    if (!weak) {
        self->pg = PQconnectdbParams (keywords, values, 1);
        weak = pg_tls_check (self->pg);
    }
    const char *why = PQerrorMessage (self->pg);
    if (weak)
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "cannot connect: %s", weak);
    else if (PQstatus (self->pg) != CONNECTION_OK)
        pg_fail (self->error, TXC_RM_ERROR, PQconnectionNeedsPassword (self->pg) ? TXC_EPERM : TXC_ERMFAIL,
                 "cannot connect: %.*s", (int) strcspn (why, "\n"), why);
}

/* With this search_path, no user of the database can make the administrator call a function of that user.
 * With row_security off, COPY fails instead of running the code of a policy. */
static void s_begin (administrator_t *self)
{
    static const char *const statements[] = {"BEGIN", "SET LOCAL search_path = pg_catalog, pg_temp",
                                             "SET LOCAL row_security = off",
                                             "SET LOCAL client_min_messages = warning"};
    for (size_t i = 0; i < sizeof statements / sizeof *statements; i++) {
        administrator_change (self, "%s", statements[i]);
        if (self->request->dry_run)
            PQclear (administrator_query (self, NULL, statements[i], 0, NULL));
    }
}

/* The function's source is read, because a call could run the code of the database's owner. */
static void s_refuse_newer_schema (administrator_t *self)
{
    PGresult *result = administrator_query (
        self, "?I",
        "SELECT substring(prosrc FROM '[0-9]+')::int FROM pg_proc WHERE oid = to_regproc('txcoord.version')",
        0, NULL);
    if (PQntuples (result) > 0 && pg_get_int8 (result, 0, 0) > SCHEMA_VERSION)
        schema_refuse (pg_get_int8 (result, 0, 0), self->error);
    PQclear (result);
}

/* The script fills these tables only when it creates them, because plain SQL cannot read them safely. */
static void s_drop_if_empty (administrator_t *self, const char *table, const char *column)
{
    bool exists = administrator_ask (self, "SELECT to_regclass($1) IS NOT NULL", table);
    if (exists && !administrator_finds (self, table, column, (const char *const[]){NULL}))
        administrator_change (self, "DROP TABLE %s", table);
}

static void s_make_objects (administrator_t *self)
{
    s_drop_if_empty (self, "txcoord.identity", "database");
    s_drop_if_empty (self, "txcoord.secret", "only_row");
    administrator_run_script (self, pg_schema_sql);
}

static void s_set_up (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    if (request->is_development)
        s_require_prepared_transactions (self);
    if (request->keeps_accounts)
        s_refuse_defaults (self);
    s_refuse_superuser (self);
    s_make_roles (self);
    s_make_objects (self);
    if (request->extra_sql)
        administrator_change (self, "%s", request->extra_sql);
    s_grant (self);
    s_tell_jobs (self);
    if (!request->is_development)
        s_tell_restart (self);
}

txc_rm_status_t pg_setup (const txc_rm_setup_t *request, txc_rm_error_t *error)
{
    administrator_t self = {.request = request, .error = error};
    *error = (txc_rm_error_t){0};
    if (request->kill_procedure)
        pg_fail (error, TXC_RM_ERROR, TXC_EINVAL,
                 "--kill-procedure is only for MariaDB and MySQL: leave it out");
    s_connect (&self);
    s_begin (&self);
    s_refuse_newer_schema (&self);
    s_name_roles (&self);
    if (request->must_be_new)
        administrator_require_new (&self);
    if (request->remove)
        administrator_remove (&self);
    else
        s_set_up (&self);
    administrator_change (&self, "COMMIT");
    if (!administrator_failed (&self))
        s_tell_conninfo (&self);
    PQfinish (self.pg);
    return administrator_failed (&self) ? TXC_RM_ERROR : TXC_RM_OK;
}
