/* SPDX-License-Identifier: Apache-2.0 */
/*
 * grants.c - grants the rights of rights.c, and tells the administrator which grants are left.
 *
 * A right is granted only if its role or its object is new.  Otherwise the administrator may have revoked it
 * on purpose, so a missing right is only reported.
 */
#include <config.h>

#include "administrator.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* --- the rights of txcoord's roles ------------------------------------------------------------ */

static PGresult *s_read_rights (administrator_t *self, const char *role)
{
    char *sql = pg_rights_query();
    PGresult *rights = administrator_query (self, PG_RIGHTS_SHAPE, sql, 1, &role);
    free (sql);
    return rights;
}

static bool s_is_true (const PGresult *rights, int row, int column)
{
    return row < PQntuples (rights) && *PQgetvalue (rights, row, column) == 't';
}

earlier_t administrator_read_earlier (administrator_t *self)
{
    earlier_t earlier = {.has_schema =
                             administrator_ask (self, "SELECT to_regnamespace('txcoord') IS NOT NULL", NULL)};

    /* Any role will do here, because the column PG_RIGHT_IS_UNDECIDED does not depend on it.  It is true if
     * the object is missing or has no grants at all, so that nobody can have revoked the right on purpose. */
    PGresult *rights = s_read_rights (self, "pg_database_owner");
    for (int i = 0; i < PG_RIGHTS; i++)
        earlier.is_undecided[i] = s_is_true (rights, i, PG_RIGHT_IS_UNDECIDED);
    PQclear (rights);
    return earlier;
}

/* From version 16, CREATEROLE is not enough to grant a predefined role. */
static bool s_may_grant (administrator_t *self, const pg_right_t *right)
{
    static const char is_denied[] = "SELECT current_setting('server_version_num')::int >= 160000"
                                    " AND NOT pg_has_role($1::name, 'MEMBER WITH ADMIN OPTION')";
    return strcmp (right->type, "ROLE") != 0 || !administrator_ask (self, is_denied, right->privileges);
}

/* From version 16, a membership has options, and a plain GRANT leaves those of an existing one as they are.
 */
static bool s_has_membership_options (administrator_t *self)
{
    return administrator_ask (self, "SELECT current_setting('server_version_num')::int >= 160000", NULL);
}

static bool s_exists (administrator_t *self, const pg_right_t *right)
{
    return strcmp (right->privileges, PG_RESERVE_ROLE) != 0 ||
           administrator_ask (self, "SELECT to_regrole($1) IS NOT NULL", right->privileges);
}

static void s_tell_missing (administrator_t *self, const char *what, bool is_membership,
                            const account_t *role, const char *loss)
{
    char grantee[sizeof role->sql + 32];
    snprintf (grantee, sizeof grantee, "%s%s", role->sql,
              is_membership && s_has_membership_options (self) ? " WITH INHERIT TRUE, SET TRUE" : "");

    if (loss)
        administrator_say (self, TXC_RM_SAY_NOTE, "Without the next grant, %s:\n    GRANT %s TO %s;", loss,
                           what, grantee);
    else
        administrator_say (self, TXC_RM_SAY_TASK, ACCOUNT_LACKS_RIGHT, QUOTE (TERMINAL, what), grantee);
}

static void s_grant_rights (administrator_t *self, const account_t *role, const earlier_t *earlier)
{
    char database[ACCOUNT_QUOTED_SIZE], what[ACCOUNT_QUOTED_SIZE + 64];
    quote_write (QUOTE_PG_NAME, self->database, database, sizeof database);

    PGresult *held = role->state == ACCOUNT_NEW ? NULL : s_read_rights (self, role->name);
    for (int i = 0; i < PG_RIGHTS; i++) {
        const pg_right_t *right = &pg_rights[i];
        if (!account_is_among (role, right->kinds) || !s_exists (self, right))
            continue;

        bool is_role = strcmp (right->type, "ROLE") == 0;
        if (is_role)
            snprintf (what, sizeof what, "%s", right->privileges);
        else
            snprintf (what, sizeof what, "%s ON %s %s", right->privileges, right->type,
                      *right->object ? right->object : database);

        bool is_new = account_is_arriving (role) || earlier->is_undecided[i];
        if (is_role)
            is_new = role->state == ACCOUNT_NEW;
        if (is_new && s_may_grant (self, right))
            administrator_change (self, "GRANT %s TO %s", what, role->sql);
        else if (!s_is_true (held, i, PG_RIGHT_IS_HELD))
            s_tell_missing (self, what, is_role, role, right->loss);
    }
    PQclear (held);
}

static bool s_is_member (administrator_t *self, const account_t *member, const account_t *role)
{
    const char *params[] = {member->name, role->name, s_has_membership_options (self) ? "SET" : "MEMBER"};
    PGresult *result = administrator_query (
        self, "1b",
        "SELECT pg_has_role($1::name, $2::name, 'USAGE') AND pg_has_role($1::name, $2::name, $3::text)", 3,
        params);
    bool is_member = pg_is_true (result, 0);
    PQclear (result);
    return is_member;
}

static void s_grant_memberships (administrator_t *self, const account_t *recovery)
{
    for (const account_t *role = self->accounts.all; role; role = role->next) {
        if (!account_is_among (role, FOR_GROUP | FOR_WORK))
            continue;

        /* The membership is granted if this run brings the two roles together.  If both were here before, or
         * both come from another database, the administrator may have revoked it on purpose. */
        if (recovery->state == ACCOUNT_NEW || recovery->state != role->state)
            administrator_change (self, "GRANT %s TO %s", role->sql, recovery->sql);
        else if (!s_is_member (self, recovery, role))
            s_tell_missing (self, role->sql, true, recovery, NULL);
    }
}

/* schema.sql grants these rights to PUBLIC.  A restore with default privileges can lose them. */
static void s_tell_missing_public (administrator_t *self)
{
    /* clang-format off */
    static const char sql[] =
        "SELECT what FROM (VALUES"
        " ('USAGE ON SCHEMA txcoord', has_schema_privilege('public', to_regnamespace('txcoord'), 'USAGE')),"
        " ('SELECT ON txcoord.identity', has_table_privilege('public', to_regclass('txcoord.identity'), 'SELECT')),"
        " ('SELECT, INSERT ON txcoord.enlisted',"
        "  has_table_privilege('public', to_regclass('txcoord.enlisted'), 'INSERT'))"
        " UNION ALL SELECT format('EXECUTE ON %s txcoord.%I',"
        "                         CASE prokind WHEN 'p' THEN 'PROCEDURE' ELSE 'FUNCTION' END, proname),"
        "     has_function_privilege('public', oid, 'EXECUTE')"
        " FROM pg_proc WHERE pronamespace = to_regnamespace('txcoord')"
        " AND proname IN (" PG_ROUTINES ") AND proname <> 'mark'"
        ") rights (what, is_held) WHERE NOT is_held";
    /* clang-format on */
    PGresult *missing = administrator_query (self, "*t", sql, 0, NULL);
    for (int row = 0; row < PQntuples (missing); row++)
        administrator_say (self, TXC_RM_SAY_TASK, ACCOUNT_LACKS_RIGHT, PQgetvalue (missing, row, 0),
                           "PUBLIC");
    PQclear (missing);
}

static void s_tell_excess (administrator_t *self)
{
    const char *recovery = self->accounts.chosen[ACCOUNT_RECOVERY]->name;
    PGresult *excess = administrator_query (self, PG_EXCESS_SHAPE, pg_excess_sql, 1, &recovery);
    for (int row = 0; row < PQntuples (excess); row++)
        administrator_say (self, TXC_RM_SAY_NOTE, "Warning: %s. Unless you want that, run:\n    %s;",
                           QUOTE (TERMINAL, PQgetvalue (excess, row, 1)),
                           QUOTE (TERMINAL, PQgetvalue (excess, row, 0)));
    PQclear (excess);
}

/* --- the application's roles ------------------------------------------------------------------ */

static void s_tell_grants (const administrator_t *self)
{
    account_t *const *chosen = self->accounts.chosen;
    const account_t *runner = accounts_runner (&self->accounts);
    administrator_say (self, TXC_RM_SAY_NOTE, ACCOUNT_GRANT_GROUP "\n    GRANT %s TO your_application;",
                       chosen[ACCOUNT_GROUP]->sql);

    if (runner)
        administrator_say (self, TXC_RM_SAY_NOTE,
                           ACCOUNT_GRANT_TABLES "\n    GRANT USAGE ON SEQUENCE your_sequence TO %s;",
                           runner->sql, runner->sql);
    else
        administrator_say (self, TXC_RM_SAY_NOTE, ACCOUNT_NO_WORK);
}

void administrator_grant (administrator_t *self, const earlier_t *earlier)
{
    administrator_comment (
        self, "The rights of txcoord's roles.  Only the role that has prepared a branch can end it.");

    for (const account_t *role = self->accounts.all; role; role = role->next) {
        if (account_is_among (role, FOR_RECOVERY | FOR_WORK | FOR_GROUP))
            s_grant_rights (self, role, earlier);
        if (account_is_among (role, FOR_RECOVERY))
            s_grant_memberships (self, role);
    }

    administrator_grant_tables (self, earlier);
    if (self->request->is_development)
        administrator_change (self, "GRANT %s TO SESSION_USER", self->accounts.chosen[ACCOUNT_GROUP]->sql);

    s_tell_missing_public (self);
    s_tell_excess (self);
    s_tell_grants (self);
}
