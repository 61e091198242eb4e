/* SPDX-License-Identifier: Apache-2.0 */
/*
 * logins.c - creates the agent's roles and the groups.
 *
 * A role gets its attributes and settings only once, so that later changes of the administrator stay.
 */
#include <config.h>

#include "administrator.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"

enum { S_NAME_MAX = 63 }; /* The server would cut a longer name. */

/* --- labels ----------------------------------------------------------------------------------- */

/* clang-format off */
/* Lists all roles with their labels.  Suppose that "bank" was set up and renamed, and a new "bank" was
 * created.  The labels still name "bank", but belong to the old one.  The last column is true in this case:
 * this database has no trace of a setup, and the role has rights in a database that its label does not name.
 * The PG_LABEL macros need the alias r, so the subquery uses it again. */
static const char s_roles[] =
    "SELECT rolname, " PG_LABEL_KIND ", current_database() = ANY (" PG_LABEL_DATABASES "),"
    " current_database() = ANY (" PG_LABEL_DATABASES ") AND to_regnamespace('txcoord') IS NULL"
    " AND NOT EXISTS (SELECT FROM pg_database, aclexplode(datacl) JOIN pg_roles r ON r.oid = grantee"
    "                 WHERE datname = current_database() AND " PG_LABEL_KIND " IS NOT NULL)"
    " AND EXISTS (SELECT FROM pg_shdepend JOIN pg_database d ON d.oid = dbid"
    "             WHERE refobjid = r.oid AND datname <> ALL (" PG_LABEL_DATABASES "))"
    " FROM pg_roles r ORDER BY oid";
/* clang-format on */

static void s_read_roles (administrator_t *self)
{
    enum { NAME, KIND, IS_HERE, HAS_MOVED };
    PGresult *roles = administrator_query (self, "*nTBB", s_roles, 0, NULL);

    for (int row = 0; row < PQntuples (roles); row++) {
        const char *name = PQgetvalue (roles, row, NAME), *kind = PQgetvalue (roles, row, KIND);
        account_state_t state = *kind ? ACCOUNT_ELSEWHERE : ACCOUNT_FOREIGN;
        if (*PQgetvalue (roles, row, HAS_MOVED) == 't')
            administrator_label (self, name, kind, false);
        else if (*PQgetvalue (roles, row, IS_HERE) == 't')
            state = ACCOUNT_HERE;
        accounts_add (&self->accounts, name, "", kind, state);
    }
    PQclear (roles);
}

void administrator_label (administrator_t *self, const char *role, const char *kind, bool adds)
{
    static const char sql[] =
        "SELECT format('COMMENT ON ROLE %I IS %L', rolname, format('" PG_LABEL_PREFIX "%s %s', $2::text,"
        " array_remove(" PG_LABEL_DATABASES ", current_database())"
        " || ARRAY(SELECT current_database() WHERE $3::bool))) FROM pg_roles r WHERE rolname = $1::text";

    const char *params[] = {role, kind, adds ? "true" : "false"};
    PGresult *statement = administrator_query (self, "1t", sql, 3, params);
    if (statement)
        administrator_change (self, "%s", PQgetvalue (statement, 0, 0));
    PQclear (statement);
}

static void s_print_constant (FILE *out, const char *text)
{
    char *constant = quote_new (QUOTE_PG_STRING, text);
    fputs (constant, out);
    free (constant);
}

/* For a script, the server cannot be asked to write the array that has the database's name. */
static void s_print_label (const administrator_t *self, FILE *out, const account_t *role)
{
    char label[2 * sizeof self->database + 64];
    char *to = label + sprintf (label, PG_LABEL_PREFIX "%s {\"", account_kind_name (role->kind));
    for (const char *at = self->database; *at; at++) {
        if (*at == '"' || *at == '\\')
            *to++ = '\\';
        *to++ = *at;
    }
    strcpy (to, "\"}");
    s_print_constant (out, label);
}

/* --- roles ------------------------------------------------------------------------------------ */

/* The server gets only a hash of the password, so that its log cannot show the password. */
static void s_set_password (administrator_t *self, const account_t *role, const char *password)
{
    if (self->request->dry_run) {
        administrator_say (self, TXC_RM_SAY_NOTE, "This SQL sets no password. In psql, run: \\password %s",
                           role->sql);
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

/* A committed branch must be on disk, and an open branch may wait for its next statement.  remote_apply is
 * stronger than on, so the role takes it from the administrator's session.
 *
 * An administrator freezes a database with default_transaction_read_only.  The recovery role is exempt,
 * because it writes txcoord's tables to end the branches that are already prepared. */
static void s_print_settings (administrator_t *self, FILE *out, const char *indent, const account_t *role)
{
    bool applies =
        administrator_ask (self, "SELECT current_setting('synchronous_commit') = 'remote_apply'", NULL);
    fprintf (out, "%sALTER ROLE %s SET synchronous_commit = %s;", indent, role->sql,
             applies ? "remote_apply" : "on");
    fprintf (out, "%sALTER ROLE %s SET idle_in_transaction_session_timeout = 0;", indent, role->sql);
    if (role->kind == ACCOUNT_RECOVERY)
        fprintf (out, "%sALTER ROLE %s SET default_transaction_read_only = off;", indent, role->sql);
}

/* Each statement follows `indent`, which begins a new line. */
static void s_print_creation (administrator_t *self, FILE *out, const char *indent, const account_t *role)
{
    fprintf (out, "%sCREATE ROLE %s %s;", indent, role->sql,
             role->kind == ACCOUNT_GROUP ? "NOLOGIN" : "LOGIN");
    fprintf (out, "%sCOMMENT ON ROLE %s IS ", indent, role->sql);
    s_print_label (self, out, role);
    fputc (';', out);
    if (role->kind != ACCOUNT_GROUP)
        s_print_settings (self, out, indent, role);
}

#define S_QUOTE "$role$"

/* A script must be repeatable, also after the database was dropped and its roles have stayed.  So it accepts
 * an existing role, but only one that has the label of this kind and this database. */
static void s_print_repeatable_creation (administrator_t *self, FILE *out, const account_t *role)
{
    fputs ("DO " S_QUOTE "\nDECLARE\n    existing oid := to_regrole(", out);
    s_print_constant (out, role->sql);
    fputs (");\nBEGIN\n    IF existing IS NULL THEN", out);
    s_print_creation (self, out, "\n        ", role);

    const char *kind = account_kind_name (role->kind);
    fprintf (out,
             "\n    ELSIF NOT EXISTS (SELECT FROM pg_roles r WHERE r.oid = existing\n"
             "        AND %s = '%s'\n        AND current_database() = ANY (%s))\n"
             "    THEN\n        RAISE 'the name %% is taken: give --%s another one', existing::regrole;\n"
             "    END IF;\nEND\n" S_QUOTE ";",
             PG_LABEL_KIND, kind, PG_LABEL_DATABASES, kind);
}

static void s_create_role (administrator_t *self, const account_t *role)
{
    bool is_script = self->request->script != TXC_RM_NO_SCRIPT;
    if (is_script && (strstr (role->name, S_QUOTE) || strstr (self->database, S_QUOTE))) {
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "a script cannot have a name that contains " S_QUOTE ": use --dry-run");
        return;
    }

    char *sql;
    size_t size;
    FILE *out = open_memstream (&sql, &size);
    ASSERT (out);
    fprintf (out, "-- %s%s", account_purpose (role->kind), is_script ? "\n" : "");
    if (is_script)
        s_print_repeatable_creation (self, out, role);
    else
        s_print_creation (self, out, "\n", role);
    fclose (out);

    administrator_run_script (self, sql);
    free (sql);
}

static void s_make_role (administrator_t *self, const account_t *role)
{
    const txc_rm_setup_t *request = self->request;
    bool is_new = role->state == ACCOUNT_NEW;

    if (strlen (role->name) > S_NAME_MAX) {
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, "the name \"%.80s\" has more than %d bytes",
                 role->name, S_NAME_MAX);
        return;
    }

    if (is_new)
        s_create_role (self, role);
    else if (account_is_arriving (role))
        administrator_label (self, role->name, account_kind_name (role->kind), true);

    if (role->kind == ACCOUNT_GROUP || administrator_failed (self))
        return;

    const char *password =
        request->login (request->arg, (txc_rm_account_t) role->kind, role->name, is_new, self->error);
    if (password && (is_new || request->sets_passwords))
        s_set_password (self, role, password);
}

void administrator_make_logins (administrator_t *self)
{
    self->accounts = (accounts_t){.quoting = QUOTE_PG_NAME, .host = "", .group_host = ""};
    s_read_roles (self);

    if (!administrator_failed (self))
        accounts_choose (&self->accounts, self->request, self->database, self->error);

    for (int kind = 0; kind < ACCOUNT_KINDS && !administrator_failed (self); kind++)
        if (self->accounts.chosen[kind])
            s_make_role (self, self->accounts.chosen[kind]);
}
