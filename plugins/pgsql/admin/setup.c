/* SPDX-License-Identifier: Apache-2.0 */
/*
 * setup.c - runs txctl setup, and creates the schema.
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

#include "base/mem.h"
#include "os/embed.h"
#include "shared/schema.h"

EMBED_FILE (pg_schema_sql, "sql/postgresql/schema.sql");

/* --- what the administrator is told ----------------------------------------------------------- */

static void s_tell_jobs (administrator_t *self)
{
    PGresult *jobs = administrator_query (self, PG_JOBS_SHAPE, pg_jobs_sql, 0, NULL);
    if (jobs)
        pg_judge_jobs (jobs, &(findings_t){findings_tell_administrator, &self->request});
    PQclear (jobs);
}

static void s_tell_durability (administrator_t *self)
{
    static const char is_off[] = "SELECT NOT current_setting($1)::bool";
    bool lacks_fsync = administrator_ask (self, is_off, "fsync");
    bool lacks_full_pages = administrator_ask (self, is_off, "full_page_writes");
    pg_judge_durability (lacks_fsync, lacks_full_pages,
                         &(findings_t){findings_tell_administrator, &self->request});
}

static void s_tell_connections (administrator_t *self)
{
    if (self->request->n_databases < 2)
        return;

    PGresult *result =
        administrator_query (self, "1i", "SELECT current_setting('max_connections')::int", 0, NULL);
    if (result)
        findings_connections (&(findings_t){findings_tell_administrator, &self->request},
                              pg_get_int8 (result, 0, 0), self->request->n_databases);
    PQclear (result);
}

static void s_tell_restart (administrator_t *self)
{
    PGresult *result = administrator_query (
        self, "1ib",
        "SELECT setting, pending_restart FROM pg_settings WHERE name = 'max_prepared_transactions'", 0, NULL);
    if (!result)
        return;

    const char *slots = PQgetvalue (result, 0, 0);
    if (atoi (slots) >= PG_DEFAULT_CONNECTIONS)
        administrator_say (self, TXC_RM_SAY_NOTE, "No setting of the server needs a restart.");
    else if (pg_is_true (result, 1))
        administrator_say (self, TXC_RM_SAY_TASK,
                           "restart PostgreSQL: max_prepared_transactions was changed, but is still %s.",
                           slots);
    else
        administrator_say (
            self, TXC_RM_SAY_TASK,
            "max_prepared_transactions is %s. Set it to at least the agent's connections (%d by default), "
            "with ALTER SYSTEM or in the service's parameters, and restart PostgreSQL: first the standbys, "
            "then the primary. A last resource does not need this.",
            slots, PG_DEFAULT_CONNECTIONS);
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
        PG_DEFAULT_CONNECTIONS);
    pg_fail (self->error, TXC_RM_ERROR, TXC_ECONFIG, "max_prepared_transactions is 0; nothing was changed");
}

/* --- the run ---------------------------------------------------------------------------------- */

static void s_connect (administrator_t *self)
{
    administrator_check_url (self);
    if (administrator_failed (self) || self->request->script)
        return;

    const txc_rm_setup_t *request = self->request;
    pg_tls_t tls = pg_tls_choose (request->url, request->accepts_plain_text);
    const char *keywords[] = {"dbname", "password", "client_encoding", "fallback_application_name", NULL};
    const char *values[] = {request->url, request->password, "UTF8", "txctl setup", NULL};
    if (!*tls.refusal)
        self->pg = pg_tls_dial (&tls, PQconnectdbParams, keywords, values);

    const char *why = PQerrorMessage (self->pg);
    if (*tls.refusal)
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "cannot connect: %s", tls.refusal);
    else if (pg_tls_refusal (self->pg))
        pg_fail (self->error, TXC_RM_ERROR, TXC_ECONFIG, "cannot connect: %s in the URL",
                 pg_tls_refusal (self->pg));
    else if (PQstatus (self->pg) != CONNECTION_OK)
        pg_fail (self->error, TXC_RM_ERROR, PQconnectionNeedsPassword (self->pg) ? TXC_EPERM : TXC_ERMFAIL,
                 "cannot connect: %.*s", (int) strcspn (why, "\n"), why);
}

/* A pooler can give a database another name than the server has for it. */
static void s_name_database (administrator_t *self)
{
    PGresult *name = administrator_query (self, "1n", "SELECT current_database()", 0, NULL);
    PQconninfoOption *options = administrator_parameters (self);
    for (const PQconninfoOption *at = options; at && at->keyword; at++)
        if (strcmp (at->keyword, "dbname") == 0 && at->val)
            copy_text (self->database, sizeof self->database, name ? PQgetvalue (name, 0, 0) : at->val);
    PQconninfoFree (options);
    PQclear (name);

    if (!self->database[0] && !administrator_failed (self))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the URL must name the database, as in postgres:///bank");
}

/* With row_security off, COPY fails instead of running the code of a policy. */
static void s_begin (administrator_t *self)
{
    static const char *const statements[] = {"BEGIN", ADMINISTRATOR_SAFE_PATH, "SET LOCAL row_security = off",
                                             "SET LOCAL client_min_messages = warning"};
    for (size_t i = 0; i < sizeof statements / sizeof *statements; i++) {
        administrator_change (self, "%s", statements[i]);
        if (self->request->dry_run)
            PQclear (administrator_query (self, NULL, statements[i], 0, NULL));
    }
}

/* The labels name the database, so printed SQL must not run in another one. */
static void s_print_guard (administrator_t *self)
{
    char hex[2 * ACCOUNT_NAME_SIZE] = "";
    for (size_t i = 0; self->database[i]; i++)
        snprintf (hex + 2 * i, 3, "%02x", (unsigned char) self->database[i]);

    administrator_comment (self, "Run this script with: psql -v ON_ERROR_STOP=1 -d DATABASE -f FILE");
    administrator_change (self,
                          "DO $$\nBEGIN\n"
                          "    IF encode(convert_to(current_database(), 'UTF8'), 'hex') <> '%s' THEN\n"
                          "        RAISE 'this script was printed for another database';\n"
                          "    END IF;\nEND\n$$",
                          hex);
}

static void s_print_schema_guard (administrator_t *self)
{
    administrator_change (self, "DO $$\nBEGIN\n"
                                "    IF to_regproc('txcoord.mark') IS NULL THEN\n"
                                "        RAISE 'first run the script of: txctl setup --script schema';\n"
                                "    END IF;\nEND\n$$");
}

/* The function's source is read, because a call could run the code of the database's owner. */
static void s_refuse_unknown_schema (administrator_t *self)
{
    PGresult *result = administrator_query (self, "?I", PG_SQL_STATED_VERSION, 0, NULL);
    if (PQntuples (result) > 0 && pg_get_int8 (result, 0, 0) > SCHEMA_VERSION)
        schema_refuse (pg_get_int8 (result, 0, 0), self->error);
    PQclear (result);

    /* Schemas before 0.5 have no version.  So the name or the parameters of a function identify them. */
    static const char is_too_old[] =
        "SELECT count(*) > 0 FROM pg_proc WHERE pronamespace = to_regnamespace('txcoord')"
        " AND (proname = 'mark_enlisted' OR proname = 'mark_enlisted_branch' AND pronargs = 11)";
    if (administrator_ask (self, is_too_old, NULL))
        pg_fail (self->error, TXC_RM_ERROR, TXC_ERM,
                 "this database was set up by a version before 0.5: upgrade the cluster to 0.5 first");
}

/* Drops a table that has lost its row, so that the script creates and fills it again.  The script cannot test
 * for the row itself, because plain SQL could run the code of the table's owner. */
static void s_drop_if_empty (administrator_t *self, const char *table, const char *column, earlier_t *earlier)
{
    bool is_ours = administrator_ask (self,
                                      "SELECT pg_has_role(relowner, 'pg_database_owner', 'MEMBER') FROM "
                                      "pg_class WHERE oid = to_regclass($1)",
                                      table);
    if (!is_ours || administrator_finds (self, table, column, (const char *const[]){NULL}))
        return;

    administrator_change (self, "DROP TABLE %s", table);
    for (int i = 0; i < PG_RIGHTS; i++)
        if (strcmp (pg_rights[i].object, table) == 0)
            earlier->is_undecided[i] = true;
}

static void s_set_up (administrator_t *self)
{
    const txc_rm_setup_t *request = self->request;
    administrator_make_conninfo (self);
    if (request->is_development)
        s_require_prepared_transactions (self);
    if (request->script)
        s_print_schema_guard (self);

    administrator_make_logins (self);
    if (administrator_failed (self))
        return;

    earlier_t earlier = administrator_read_earlier (self);
    s_drop_if_empty (self, "txcoord.identity", "database", &earlier);
    s_drop_if_empty (self, "txcoord.secret", "only_row", &earlier);
    if (!request->script)
        administrator_run_script (self, pg_schema_sql);

    if (request->extra_sql)
        administrator_change_in_path (self, request->extra_sql);
    administrator_grant (self, &earlier);

    s_tell_jobs (self);
    s_tell_durability (self);
    s_tell_connections (self);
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

    if (request->script == TXC_RM_SCRIPT_SCHEMA) {
        administrator_say (&self, TXC_RM_SAY_SQL, "%s", pg_schema_sql);
        return administrator_failed (&self) ? TXC_RM_ERROR : TXC_RM_OK;
    }

    s_connect (&self);
    s_begin (&self);
    s_refuse_unknown_schema (&self);
    s_name_database (&self);

    if (request->dry_run)
        s_print_guard (&self);
    if (request->must_be_new)
        administrator_require_new (&self);
    if (request->remove)
        administrator_remove (&self);
    else
        s_set_up (&self);

    administrator_change (&self, "COMMIT");
    if (!administrator_failed (&self) && !request->remove)
        administrator_tell_conninfo (&self);

    free (self.conninfo.bytes);
    PQclear (self.path);
    accounts_fini (&self.accounts);
    PQfinish (self.pg);
    return administrator_failed (&self) ? TXC_RM_ERROR : TXC_RM_OK;
}
