/*
 * setup.c - creates the roles, the grants and the tables of the markers, for txctl setup.
 *
 * The administrator needs CREATEROLE, and must own the database.  Everything happens
 * in one transaction, and keeps the markers that exist.  After the first failure, the
 * remaining steps do nothing.
 */
#include <config.h>

#include "pg.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/check.h"

enum {
    S_NAME_MAX = 63,    /* the server would cut a longer name */
    S_CONNECTIONS = 64, /* the agent's default */
    S_QUOTED_SIZE = 2 * S_NAME_MAX + 3
};

typedef struct s_role {
    const char *name;
    char sql[S_QUOTED_SIZE];
} s_role_t;

typedef struct s_setup {
    const txc_rm_setup_t *request;
    PGconn *pg;
    s_role_t runner; /* the work role, or the role of a key */
    s_role_t recovery, app;
    char default_recovery[S_NAME_MAX + 16];
    txc_rm_error_t *error; /* its code is TXC_OK until a step fails */
} s_setup_t;

/* --- the objects ---------------------------------------------------------------------------- */

/* clang-format off */
#define S_RAISE_NOT_BRANCH "RAISE '" PG_SQL_NOT_BRANCH "' USING ERRCODE = 'TXC03';\n"

/* PL/pgSQL sets each expression up again in each transaction, but only if it runs.  So the usual case has only one.
 * The parentheses hide a THEN in the condition from IF. */
#define S_MAKE_DURABLE(sync)                                              \
    "    IF (" PG_SQL_IS_HASTY (sync) " OR " PG_SQL_IS_SILENT ") THEN\n"  \
    "        PERFORM " PG_SQL_DURABLE (PG_SQL_SYNC_NOW) ";\n"             \
    "    END IF;\n"

static const char *const s_objects[] = {
    "CREATE SCHEMA IF NOT EXISTS txcoord",

    /* The owner of a table can attach code to it, which the statements below and the function mark would run
     * as the administrator.  So every owner must have the administrator's privileges already. */
    "DO $$\n"
    "DECLARE\n"
    "    stranger regrole := min(owner) FROM (\n"
    "        SELECT nspowner FROM pg_namespace WHERE nspname = 'txcoord'\n"
    "        UNION SELECT relowner FROM pg_class WHERE relnamespace = 'txcoord'::regnamespace\n"
    "        UNION SELECT proowner FROM pg_proc WHERE pronamespace = 'txcoord'::regnamespace) owners (owner)\n"
    "        WHERE NOT pg_has_role(owner, current_user, 'MEMBER');\n"
    "BEGIN\n"
    "    IF stranger IS NOT NULL THEN\n"
    "        RAISE 'role % owns the schema txcoord or a part of it, and could take your privileges: '\n"
    "              'run txctl setup as that role', stranger;\n"
    "    END IF;\n"
    "END\n"
    "$$",
    "GRANT USAGE ON SCHEMA txcoord TO PUBLIC",

    /* A random number identifies the database.  Its replicas and backups have the same number. */
    "CREATE TABLE IF NOT EXISTS txcoord.identity (\n"
    "    only_row bool PRIMARY KEY DEFAULT true CHECK (only_row),\n"
    "    database int8 NOT NULL CHECK (database <> 0)\n"
    ")",
    "INSERT INTO txcoord.identity (database)\n"
    "VALUES (('x' || left(md5(gen_random_uuid()::text), 16))::bit(64)::int8 | 1) ON CONFLICT DO NOTHING",

    /* A branch that writes also inserts a row here: its marker.  So a copy of the database has the marker
     * exactly if it has the branch's work.  The agent deletes it soon after the transaction has ended. */
    "CREATE TABLE IF NOT EXISTS txcoord.branch (\n"
    "    rm      int8,\n"                /* stands for the cluster and the name of the resource manager */
    "    session int8,\n"                /* session, n and mode are the parts of the gtrid */
    "    n       int8,\n"
    "    token   int8,\n"                /* the end of the bqual */
    "    mode    varchar(1) NOT NULL,\n" /* any caller of mark chooses it, and the agent reads all rows */
    "    state   text NOT NULL,\n"       /* committed, one-phase, refused, lost, unsure */
    "    CONSTRAINT txcoord_marker PRIMARY KEY (rm, session, n, token)\n"
    ")",

    /* The position in the coordinator's log up to which the agent has deleted the markers. */
    "CREATE TABLE IF NOT EXISTS txcoord.swept (\n"
    "    rm      int8 PRIMARY KEY,\n"
    "    round   int8 NOT NULL DEFAULT 0,\n"
    "    replica int8 NOT NULL DEFAULT 0,\n"
    "    slot    int8 NOT NULL DEFAULT 0,\n"
    "    gap     bool NOT NULL DEFAULT false\n" /* the log had forgotten commits that were never checked */
    ")",

    /* Each enlisted branch locks this view, and is recognized by that lock after RESET ALL.  No reader takes
     * a lock of that mode, and VACUUM FULL skips views.  The privilege INSERT allows this lock, but no stronger one.
     * CREATE OR REPLACE would wait for all branches. */
    "DO $$BEGIN\n"
    "    IF to_regclass('txcoord.enlisted') IS NULL THEN\n"
    "        CREATE VIEW txcoord.enlisted AS SELECT true AS unused;\n"
    "    END IF;\n"
    "END$$",
    "GRANT SELECT, INSERT ON txcoord.enlisted TO PUBLIC",

    /* Rows live for about a second.  So autovacuum must come at every opportunity, clean the index each time,
     * and not pause. */
    "ALTER TABLE txcoord.branch SET (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000,\n"
    "                                autovacuum_vacuum_cost_delay = 0, vacuum_index_cleanup = on)",
    "ALTER TABLE txcoord.swept SET (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000)",

    /* A branch calls this function just before PREPARE TRANSACTION or COMMIT.  It returns true if the branch
     * has written.  A branch that has not written gets a marker only with `always`, which means that it will
     * be prepared in any case.
     *
     * The agent holds the advisory lock `agent_lock` on the server that it serves.  The test of this lock
     * keeps a branch from committing in a clone or in a former primary, where the agent would never look.
     * A branch that has only read there fails, too, because its data may be old.
     *
     * The function runs with the administrator's privileges and the caller's search_path, because setting the
     * path would cost as much as the INSERT.  So it MUST name the schema of each function, type and operator. */
    "CREATE OR REPLACE FUNCTION txcoord.mark(agent_lock int8, rm int8, session int8, n int8, token int8,\n"
    "                                        mode text, one_phase bool, always bool) RETURNS bool\n"
    "    LANGUAGE plpgsql SECURITY DEFINER\n"
    "    AS $$\n"
    "DECLARE\n"
    "    wrote pg_catalog.bool := " PG_SQL_WROTE ";\n"
    "BEGIN\n"
    "    IF pg_catalog.pg_try_advisory_xact_lock_shared(agent_lock) THEN\n"
    "        RAISE '" PG_SQL_NOT_SERVED "' USING ERRCODE = 'TXC01';\n"
    "    END IF;\n"
    "    IF NOT wrote THEN\n"
    "        IF NOT always THEN\n"
    "            RETURN false;\n"
    "        ELSIF pg_catalog.current_setting('transaction_read_only')::pg_catalog.bool THEN\n"
    "            RAISE 'txcoord: a READ ONLY transaction cannot be prepared as a branch' USING ERRCODE = 'TXC02';\n"
    "        END IF;\n"
    "    END IF;\n"
    "    INSERT INTO txcoord.branch\n"
    "    VALUES (rm, session, n, token, mode, CASE WHEN one_phase THEN 'one-phase' ELSE 'committed' END);\n"
    "    RETURN wrote;\n"
    "END\n"
    "$$",
    "REVOKE ALL ON FUNCTION txcoord.mark FROM PUBLIC",

    /* Each of the next two functions does all that a branch needs before PREPARE TRANSACTION or COMMIT.  They run
     * the application's deferred triggers, so they must have only the privileges of their caller.  This one is for
     * the agent's own sessions: see s_send_marker. */
    "CREATE OR REPLACE FUNCTION txcoord.mark_executed(gid text, owner name, agent_lock int8,\n"
    "    rm int8, session int8, n int8, token int8, mode text, one_phase bool) RETURNS bool\n"
    "    LANGUAGE plpgsql\n"
    "    AS $$\n"
    "DECLARE\n"
    "    wrote pg_catalog.bool;\n"
    "BEGIN\n"
    "    " PG_SQL_RUN_DEFERRED ";\n"
    "    IF (" PG_SQL_IS_EXECUTED ("gid", "owner") ") IS NOT TRUE THEN\n"
    "        " S_RAISE_NOT_BRANCH
    "    END IF;\n"
    "    wrote := txcoord.mark(agent_lock, rm, session, n, token, mode, one_phase, NOT one_phase);\n"
    "    RESET ALL;\n"
    S_MAKE_DURABLE (PG_SQL_SYNC_NOW)
    "    RETURN wrote;\n"
    "END\n"
    "$$",

    /* This one is for the sessions of applications.  The arguments are those of pg_sql_branch_t.  Version 0.3
     * has made other functions for this.  They are not dropped, because its programs may still run. */
    "CREATE OR REPLACE FUNCTION txcoord.mark_enlisted_branch(gid text, owner name, agent_lock int8,\n"
    "    rm int8, session int8, n int8, token int8, mode text, one_phase bool, always bool) RETURNS bool\n"
    "    LANGUAGE plpgsql\n"
    "    AS $$\n"
    "DECLARE\n"
    "    wrote pg_catalog.bool;\n"
    "BEGIN\n"
    "    IF (" PG_SQL_HAS_GID ("gid") ") IS NOT TRUE THEN\n"
    "        IF (" PG_SQL_IS_RESET_BRANCH ") IS NOT TRUE THEN\n"
    "            " S_RAISE_NOT_BRANCH
    "        END IF;\n"
    "    END IF;\n"
    "    " PG_SQL_RUN_DEFERRED ";\n"
    "    IF current_user OPERATOR(pg_catalog.<>) session_user THEN\n"
    "        " PG_SQL_LOGIN_ROLE ";\n"
    "    END IF;\n"
    "    wrote := txcoord.mark(agent_lock, rm, session, n, token, mode, one_phase, always);\n"
    S_MAKE_DURABLE (PG_SQL_SYNC_RESTORED)
    "    IF current_user OPERATOR(pg_catalog.<>) owner THEN\n"
    "        PERFORM pg_catalog.set_config('role', owner::pg_catalog.text, true);\n"
    "    END IF;\n"
    "    RETURN wrote;\n"
    "END\n"
    "$$",

    "GRANT EXECUTE ON FUNCTION txcoord.mark_executed, txcoord.mark_enlisted_branch TO PUBLIC",
    "REVOKE ALL ON txcoord.identity, txcoord.branch, txcoord.swept FROM PUBLIC",
    "GRANT SELECT ON txcoord.identity TO PUBLIC",
};

/* Lists the statements that let the role $1 use the schemas $2 (separated by commas).  The other columns: the
 * role that may run the statement, whether the administrator has its privileges, and whether $1 can do without
 * the statement.  Tables that the present owners create later get default privileges. */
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
    "              UNION SELECT oid FROM pg_roles WHERE rolname = current_user),"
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

/* --- running statements ----------------------------------------------------------------------- */

static bool s_failed (const s_setup_t *self)
{
    return self->error->code != TXC_OK;
}

/* Returns the text, which the caller frees. */
__attribute__ ((format (printf, 1, 0))) static char *s_print (const char *format, va_list args)
{
    char *text;
    if (vasprintf (&text, format, args) < 0)
        NEVER();
    return text;
}

__attribute__ ((format (printf, 3, 4))) static void s_say (const s_setup_t *self, txc_rm_say_t kind,
                                                           const char *format, ...)
{
    va_list args;
    va_start (args, format);
    char *text = s_print (format, args);
    va_end (args);
    if (!s_failed (self))
        self->request->say (self->request->arg, kind, text);
    free (text);
}

/* Returns the rows, which the caller clears; NULL after a failure.  libpq's functions accept NULL. */
static PGresult *s_query (s_setup_t *self, const char *sql, int n, const char *const *params)
{
    if (s_failed (self))
        return NULL;
    PGresult *result = PQexecParams (self->pg, sql, n, NULL, params, NULL, NULL, 0);
    if (pg_ok (result))
        return result;
    const char *text = PQresultErrorField (result, PG_DIAG_MESSAGE_PRIMARY);
    const char *detail = PQresultErrorField (result, PG_DIAG_MESSAGE_DETAIL);
    if (!text) /* the connection may have been lost during COMMIT */
        pg_fail (self->error, TXC_RM_ERROR, TXC_ERMFAIL, "the connection was lost: run the command again");
    else if (detail &&
             pg_has_state (result, "42501")) /* from version 16, the detail names the missing right */
        pg_fail (self->error, TXC_RM_ERROR, TXC_ERM, "%.80s; nothing was changed. %.150s", text, detail);
    else
        pg_fail (self->error, TXC_RM_ERROR, TXC_ERM, "%.150s; nothing was changed%s", text,
                 pg_has_state (result, "42501") ? ": use a role that has CREATEROLE and owns the database"
                                                : "");
    PQclear (result);
    return NULL;
}

/* Runs a statement that changes something.  A dry run prints it instead. */
__attribute__ ((format (printf, 2, 3))) static void s_change (s_setup_t *self, const char *format, ...)
{
    va_list args;
    va_start (args, format);
    char *sql = s_print (format, args);
    va_end (args);
    if (self->request->dry_run)
        s_say (self, TXC_RM_SAY_SQL, "%s;", sql);
    else
        PQclear (s_query (self, sql, 0, NULL));
    free (sql);
}

static bool s_ask (s_setup_t *self, const char *sql, const char *param)
{
    PGresult *result = s_query (self, sql, param != NULL, &param);
    bool yes = pg_is_true (result, 0);
    PQclear (result);
    return yes;
}

/* --- roles ------------------------------------------------------------------------------------ */

/* The client's encoding is UTF-8, in which no other character contains the byte of a quote. */
static void s_quote (const char *name, char sql[S_QUOTED_SIZE])
{
    ASSERT (strlen (name) <= S_NAME_MAX);
    *sql++ = '"';
    for (; *name; name++) {
        if (*name == '"')
            *sql++ = '"';
        *sql++ = *name;
    }
    strcpy (sql, "\"");
}

static void s_name_role (s_setup_t *self, s_role_t *role, const char *name)
{
    role->name = name;
    if (name && strlen (name) > S_NAME_MAX)
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "the name \"%.80s\" has more than %d bytes", name,
                 S_NAME_MAX);
    else if (name)
        s_quote (name, role->sql);
}

static void s_name_roles (s_setup_t *self)
{
    const txc_rm_setup_t *request = self->request;
    snprintf (self->default_recovery, sizeof self->default_recovery, "%.*s_recovery", S_NAME_MAX,
              request->work);
    s_name_role (self, &self->runner, request->account ? request->account : request->work);
    s_name_role (self, &self->recovery, request->recovery ? request->recovery : self->default_recovery);
    s_name_role (self, &self->app, request->app);
    if (strcmp (self->runner.name, self->recovery.name) == 0 ||
        (request->app && strcmp (request->app, self->recovery.name) == 0))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the recovery role must not run the statements of applications: give it a name of its own");
}

static bool s_exists (s_setup_t *self, const char *name)
{
    return s_ask (self, "SELECT EXISTS (SELECT FROM pg_roles WHERE rolname = $1::text)", name);
}

/* The server gets only a hash of the password, so that its log cannot show the password. */
static void s_set_password (s_setup_t *self, const s_role_t *role, const char *password)
{
    if (self->request->dry_run) {
        s_say (self, TXC_RM_SAY_NOTE, "This SQL gives the new role %s no password.", role->sql);
        return;
    }
    char *hash = PQencryptPasswordConn (self->pg, password, role->name, "scram-sha-256");
    if (hash) /* the hash has only the characters of Base64, '$' and ':' */
        s_change (self, "ALTER ROLE %s PASSWORD '%s'", role->sql, hash);
    else
        pg_fail (self->error, TXC_RM_ERROR, TXC_ERM, "libpq cannot hash a password: %.150s",
                 PQerrorMessage (self->pg));
    PQfreemem (hash);
}

/* Returns the password for a new role, or NULL after a failure. */
static const char *s_login (s_setup_t *self, txc_rm_account_t account, const char *name, bool is_new)
{
    return s_failed (self) ? NULL
                           : self->request->login (self->request->arg, account, name, is_new, self->error);
}

/* remote_apply is stronger than on.  So a role keeps it, or takes it from the administrator's session. */
static bool s_has_remote_apply (s_setup_t *self, const char *name)
{
    return s_ask (
        self,
        "SELECT current_setting('synchronous_commit') = 'remote_apply' OR EXISTS (SELECT FROM pg_roles"
        " WHERE rolname = $1::text AND 'synchronous_commit=remote_apply' = ANY (rolconfig))",
        name);
}

/* The agent needs the settings, whatever the defaults of the server are.  A committed branch must be on disk,
 * and an open branch may wait for its next statement. */
static void s_make_role (s_setup_t *self, txc_rm_account_t account, const s_role_t *role)
{
    bool is_new = !s_exists (self, role->name);
    s_change (self, "%s ROLE %s LOGIN%s", is_new ? "CREATE" : "ALTER", role->sql,
              account == TXC_RM_RECOVERY ? " INHERIT" : "");
    const char *password = s_login (self, account, role->name, is_new);
    if (password && (is_new || self->request->is_development))
        s_set_password (self, role, password);
    s_change (self, "ALTER ROLE %s SET synchronous_commit = %s", role->sql,
              s_has_remote_apply (self, role->name) ? "remote_apply" : "on");
    s_change (self, "ALTER ROLE %s SET default_transaction_read_only = off", role->sql);
    s_change (self, "ALTER ROLE %s SET idle_in_transaction_session_timeout = 0", role->sql);
}

static void s_make_roles (s_setup_t *self)
{
    const txc_rm_setup_t *request = self->request;
    /* A recovery role that a run for one key has created would not be the one that the agent uses. */
    if (request->account && !s_exists (self, self->recovery.name) && !s_failed (self))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the recovery role does not exist: with --account, give --work and --recovery as in the "
                 "first run");
    if (request->app && !s_exists (self, request->app) && !s_failed (self))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the application's role %s does not exist: create it first", self->app.sql);
    if (request->account)
        s_login (self, TXC_RM_WORK, request->work, false);
    s_make_role (self, request->account ? TXC_RM_FIRST_KEY : TXC_RM_WORK, &self->runner);
    s_make_role (self, TXC_RM_RECOVERY, &self->recovery);

    PGresult *database = s_query (self, "SELECT quote_ident(current_database())", 0, NULL);
    if (database)
        s_change (self, "GRANT CONNECT ON DATABASE %s TO %s, %s", PQgetvalue (database, 0, 0),
                  self->runner.sql, self->recovery.sql);
    PQclear (database);
}

/* --- grants ----------------------------------------------------------------------------------- */

/* Only the role that has prepared a branch can finish it.  So the recovery role is a member of every role
 * that prepares, and uses SET ROLE.  The membership also lets it end the sessions of these roles. */
static void s_let_prepare (s_setup_t *self, const s_role_t *role)
{
    s_change (self, "GRANT %s TO %s", role->sql, self->recovery.sql);
    s_change (self, "GRANT EXECUTE ON FUNCTION txcoord.mark TO %s", role->sql);
    s_change (self, "REVOKE ALL ON txcoord.identity, txcoord.branch, txcoord.swept FROM %s", role->sql);
}

/* From version 16, CREATEROLE is not enough to grant a role. */
static void s_grant_statistics (s_setup_t *self)
{
    if (s_ask (self,
               "SELECT pg_has_role('pg_read_all_stats', 'MEMBER WITH ADMIN OPTION')"
               " OR current_setting('server_version_num')::int < 160000",
               NULL))
        s_change (self, "GRANT pg_read_all_stats TO %s", self->recovery.sql);
    else
        s_say (self, TXC_RM_SAY_NOTE,
               "This administrator may not grant pg_read_all_stats. Unless %s has this role, \"txctl waits\" "
               "cannot show what the sessions of other programs run.",
               self->recovery.sql);
}

static void s_grant_schemas (s_setup_t *self)
{
    enum { SQL, OWNER, MAY, NEEDLESS };
    const char *params[] = {self->runner.name, self->request->schemas ? self->request->schemas : "public"};
    if (self->request->schemas &&
        !s_ask (self, "SELECT string_to_array($1::text, ',') <@ array_agg(nspname::text) FROM pg_namespace",
                params[1]) &&
        !s_failed (self))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "one of the schemas %.150s does not exist",
                 params[1]);
    PGresult *grants = s_query (self, s_grants, 2, params);
    for (int row = 0; row < PQntuples (grants); row++) {
        if (*PQgetvalue (grants, row, MAY) == 't')
            s_change (self, "%s", PQgetvalue (grants, row, SQL));
        else if (*PQgetvalue (grants, row, NEEDLESS) != 't')
            s_say (self, TXC_RM_SAY_TASK, "if transactions use this object, its owner %s must run: %s",
                   PQgetvalue (grants, row, OWNER), PQgetvalue (grants, row, SQL));
    }
    PQclear (grants);
}

/* A later run, for example with --app, must not undo what the administrator has revoked since the first one.
 */
static bool s_wants_schemas (s_setup_t *self)
{
    static const char has_mark[] = "SELECT EXISTS (SELECT FROM pg_proc p, aclexplode(proacl) a, pg_roles r"
                                   " WHERE p.oid = to_regproc('txcoord.mark') AND r.oid = a.grantee"
                                   " AND rolname = $1::text)";
    return !self->request->no_grants &&
           (self->request->schemas || !s_ask (self, has_mark, self->runner.name));
}

/* Only a superuser can end the session of a superuser.  From version 16, no other role can grant itself. */
static void s_let_administrator_prepare (s_setup_t *self)
{
    if (s_ask (self, "SELECT current_setting('is_superuser')::bool", NULL))
        s_change (self, "ALTER ROLE %s SUPERUSER", self->recovery.sql);
    else if (PQserverVersion (self->pg) < 160000) {
        PGresult *role = s_query (self, "SELECT quote_ident(session_user)", 0, NULL);
        if (role)
            s_change (self, "GRANT %s TO %s", PQgetvalue (role, 0, 0), self->recovery.sql);
        PQclear (role);
    } else
        s_say (self, TXC_RM_SAY_TASK,
               "PostgreSQL does not let this administrator enlist its own connections. Let programs connect "
               "as %s, as the example does.",
               self->runner.sql);
}

static void s_grant (s_setup_t *self)
{
    if (s_wants_schemas (self))
        s_grant_schemas (self);
    s_change (self, "GRANT SELECT, INSERT, UPDATE, DELETE ON txcoord.branch, txcoord.swept TO %s",
              self->recovery.sql);
    s_grant_statistics (self);
    s_let_prepare (self, &self->runner);
    if (self->app.name)
        s_let_prepare (self, &self->app);
    if (self->request->is_development)
        s_let_administrator_prepare (self);
}

/* --- what the administrator is told ----------------------------------------------------------- */

static void s_tell_restart (s_setup_t *self)
{
    PGresult *result = s_query (
        self, "SELECT setting, pending_restart FROM pg_settings WHERE name = 'max_prepared_transactions'", 0,
        NULL);
    if (!result)
        return;
    const char *slots = PQgetvalue (result, 0, 0);
    if (atoi (slots) >= S_CONNECTIONS)
        s_say (self, TXC_RM_SAY_NOTE, "No setting of the server needs a restart.");
    else if (pg_is_true (result, 1))
        s_say (self, TXC_RM_SAY_TASK,
               "restart PostgreSQL: max_prepared_transactions was changed, but is still %s.", slots);
    else
        s_say (
            self, TXC_RM_SAY_TASK,
            "max_prepared_transactions is %s. Set it to at least the agent's max_branches (%d by default), "
            "with "
            "ALTER SYSTEM or in the service's parameters, and restart PostgreSQL: first the standbys, then "
            "the primary. A last resource does not need this.",
            slots, S_CONNECTIONS);
    PQclear (result);
}

/* The command txcoord dev starts its agent at once, so it cannot leave a restart for later. */
static void s_require_prepared_transactions (s_setup_t *self)
{
    if (!s_ask (self, "SELECT current_setting('max_prepared_transactions') = '0'", NULL))
        return;
    s_say (self, TXC_RM_SAY_TASK,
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

/* The agent reaches and verifies the server as the administrator did, but has its own credentials. */
static void s_tell_conninfo (const s_setup_t *self)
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
            if (strcmp (at->keyword, shared[i]) == 0 && at->val && *at->val &&
                !(at->compiled && strcmp (at->val, at->compiled) == 0))
                s_add_option (&conninfo, at->keyword, at->val);
    /* Without this option, the agent would stay with a standby that comes first in the list. */
    if (s_lists_any_server (options))
        s_add_option (&conninfo, "target_session_attrs", "read-write");
    PQconninfoFree (options);
    s_add_option (&conninfo, "user", self->request->work);
    buffer_add (&conninfo, "", 1);
    self->request->setting (self->request->arg, "conninfo", (const char *) conninfo.bytes + 1);
    free (conninfo.bytes);
}

/* --- the run ---------------------------------------------------------------------------------- */

/* libpq's messages quote the faulty part of a URL, or all of it, and so can show the password.  Only the name
 * of a parameter is safe to show. */
static void s_check_url (s_setup_t *self)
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

static void s_connect (s_setup_t *self)
{
    s_check_url (self);
    if (s_failed (self))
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

/* With this search_path, no user of the database can make the administrator call a function of that user. */
static void s_begin (s_setup_t *self)
{
    static const char *const statements[] = {"BEGIN", "SET LOCAL search_path = pg_catalog, pg_temp",
                                             "SET LOCAL client_min_messages = warning"};
    for (size_t i = 0; i < sizeof statements / sizeof *statements; i++) {
        s_change (self, "%s", statements[i]);
        if (self->request->dry_run)
            PQclear (s_query (self, statements[i], 0, NULL));
    }
}

txc_rm_status_t pg_setup (const txc_rm_setup_t *request, txc_rm_error_t *error)
{
    s_setup_t self = {.request = request, .error = error};
    *error = (txc_rm_error_t){0};
    s_name_roles (&self);
    if (request->kill_procedure)
        pg_fail (error, TXC_RM_ERROR, TXC_EINVAL,
                 "--kill-procedure is only for MariaDB and MySQL: leave it out");
    s_connect (&self);
    s_begin (&self);
    if (request->is_development)
        s_require_prepared_transactions (&self);
    s_make_roles (&self);
    for (size_t i = 0; i < sizeof s_objects / sizeof *s_objects; i++)
        s_change (&self, "%s", s_objects[i]);
    if (request->extra_sql)
        s_change (&self, "%s", request->extra_sql);
    s_grant (&self);
    if (!request->is_development)
        s_tell_restart (&self);
    s_change (&self, "COMMIT");
    if (!s_failed (&self))
        s_tell_conninfo (&self);
    PQfinish (self.pg);
    return s_failed (&self) ? TXC_RM_ERROR : TXC_RM_OK;
}
