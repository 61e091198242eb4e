/* SPDX-License-Identifier: Apache-2.0 */
/*
 * logins.c - creates the agent's roles and the groups.
 *
 * A role gets its attributes and settings only once, so that later changes of the administrator stay.
 */
#include <config.h>

#include "administrator.h"

#include <string.h>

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

/* An offline run cannot ask the server to quote.  The database's name is an element of an array, which is
 * inside an escape string.  So its special characters need two levels of backslashes. */
static void s_label_new (administrator_t *self, const account_t *role)
{
    char database[4 * ACCOUNT_NAME_SIZE], *to = database;
    for (const char *at = self->database; *at; at++) {
        if (*at == '"' || *at == '\\')
            to = stpcpy (to, "\\\\");
        if (*at == '\'' || *at == '\\')
            *to++ = *at;
        *to++ = *at;
    }

    *to = '\0';
    administrator_change (self, "COMMENT ON ROLE %s IS E'" PG_LABEL_PREFIX "%s {\"%s\"}'", role->sql,
                          account_kind_name (role->kind), database);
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
static void s_give_settings (administrator_t *self, const account_t *role)
{
    bool applies =
        administrator_ask (self, "SELECT current_setting('synchronous_commit') = 'remote_apply'", NULL);
    administrator_change (self, "ALTER ROLE %s SET synchronous_commit = %s", role->sql,
                          applies ? "remote_apply" : "on");
    administrator_change (self, "ALTER ROLE %s SET idle_in_transaction_session_timeout = 0", role->sql);
    if (role->kind == ACCOUNT_RECOVERY)
        administrator_change (self, "ALTER ROLE %s SET default_transaction_read_only = off", role->sql);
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

    if (is_new) {
        administrator_comment (self, account_purpose (role->kind));
        administrator_change (self, "CREATE ROLE %s %s", role->sql,
                              role->kind == ACCOUNT_GROUP ? "NOLOGIN" : "LOGIN");
        s_label_new (self, role);
    } else if (account_is_arriving (role))
        administrator_label (self, role->name, account_kind_name (role->kind), true);

    if (role->kind == ACCOUNT_GROUP || administrator_failed (self))
        return;

    const char *password =
        request->login (request->arg, (txc_rm_account_t) role->kind, role->name, is_new, self->error);
    if (password && (is_new || request->sets_passwords))
        s_set_password (self, role, password);
    if (is_new)
        s_give_settings (self, role);
}

void administrator_make_logins (administrator_t *self)
{
    self->accounts = (accounts_t){.quote = '"', .host = "", .group_host = ""};
    s_read_roles (self);

    if (!administrator_failed (self))
        accounts_choose (&self->accounts, self->request, self->database, self->error);

    for (int kind = 0; kind < ACCOUNT_KINDS && !administrator_failed (self); kind++)
        if (self->accounts.chosen[kind])
            s_make_role (self, self->accounts.chosen[kind]);
}
