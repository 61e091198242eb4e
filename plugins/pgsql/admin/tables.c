/* SPDX-License-Identifier: Apache-2.0 */
/* tables.c - grants the application's tables that the administrator has named. */
#include <config.h>

#include "administrator.h"

#include <stdio.h>
#include <stdlib.h>

#include "shared/table_list.h"

/* clang-format off */
/* Lists the privileges with which a role can use the relations that a condition chooses: the words before the object,
 * its schema, its name, and whether the administrator may grant it.  A column's default needs its sequence. */
#define S_GRANTS(condition)                                                                                  \
    "WITH chosen AS (SELECT c.oid, relnamespace FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace" \
    "     WHERE " condition "),"                                                                             \
    " used AS (SELECT c.* FROM pg_class c WHERE oid IN (SELECT oid FROM chosen) OR relkind = 'S' AND oid IN" \
    "     (SELECT refobjid FROM pg_depend JOIN pg_attrdef d ON (classid, objid) = (d.tableoid, d.oid)"       \
    "      WHERE refclassid = c.tableoid AND adrelid IN (SELECT oid FROM chosen)))"                          \
    " SELECT 'USAGE ON SCHEMA', '', nspname, pg_has_role(nspowner, 'USAGE') FROM pg_namespace"               \
    " WHERE oid IN (SELECT relnamespace FROM chosen) AND NOT has_schema_privilege('public', oid, 'USAGE')"   \
    " UNION ALL SELECT CASE WHEN relkind <> 'S' THEN 'SELECT, INSERT, UPDATE, DELETE ON'"                    \
    "     WHEN used.oid IN (SELECT oid FROM chosen) THEN 'USAGE, SELECT ON SEQUENCE' ELSE 'USAGE ON SEQUENCE' END," \
    "     nspname, relname, pg_has_role(relowner, 'USAGE')"                                                  \
    " FROM used JOIN pg_namespace n ON n.oid = relnamespace ORDER BY 2, 3"

/* Partitions and other children are left out, because the row security of their parent does not hold for them. */
#define S_IN_PUBLIC                                                                                          \
    "nspname = 'public' AND c.oid NOT IN (SELECT inhrelid FROM pg_inherits)"                                 \
    " AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')"

static const char s_one_relation[] = S_GRANTS (
    "nspname::text = $1 AND relname::text = $2 AND relkind IN ('r', 'p', 'v', 'm', 'f', 'S')"
    " AND nspname NOT IN ('txcoord', 'information_schema') AND NOT starts_with(nspname, 'pg_')");

/* A view reads with the privileges of its owner, and so can pass the row security. */
static const char s_all_tables[] = S_GRANTS (S_IN_PUBLIC " AND relkind IN ('r', 'p')");
static const char s_all_relations[] = S_GRANTS (S_IN_PUBLIC " AND relkind IN ('r', 'p', 'v', 'm', 'f', 'S')");

/* Lists the roles whose later tables the administrator can grant. */
static const char s_creators[] =
    "SELECT rolname FROM pg_roles WHERE pg_has_role(oid, 'USAGE') AND to_regnamespace('public') IS NOT NULL"
    " AND (rolname = current_user OR oid IN (SELECT datdba FROM pg_database WHERE datname = current_database()"
    "     UNION SELECT relowner FROM pg_class WHERE relnamespace = to_regnamespace('public'))) ORDER BY 1";
/* clang-format on */

enum { S_PRIVILEGES, S_SCHEMA, S_NAME, S_MAY_GRANT };

/* Runs the grants of one of the queries above. */
static void s_grant (administrator_t *self, const account_t *role, const char *query, int n,
                     const char *const *params)
{
    PGresult *grants = administrator_query (self, "*tnnB", query, n, params);
    for (int row = 0; row < PQntuples (grants); row++) {
        const char *schema = PQgetvalue (grants, row, S_SCHEMA);
        char sql[2 * QUOTED_SIZE (255) + sizeof role->sql + 64];
        snprintf (sql, sizeof sql, "GRANT %s %s%s%s TO %s", PQgetvalue (grants, row, S_PRIVILEGES),
                  *schema ? QUOTE (PG_NAME, schema) : "", *schema ? "." : "",
                  QUOTE (PG_NAME, PQgetvalue (grants, row, S_NAME)), role->sql);
        bool may_grant = *PQgetvalue (grants, row, S_MAY_GRANT) == 't';
        if (may_grant)
            administrator_change (self, "%s", sql);

        char *shown = quote_new (QUOTE_TERMINAL, sql);
        if (may_grant)
            administrator_say (self, TXC_RM_SAY_NOTE, "Running: %s;", shown);
        else
            administrator_say (self, TXC_RM_SAY_TASK,
                               "if transactions use this object, its owner must run: %s;", shown);
        free (shown);
    }
    PQclear (grants);
}

/* The accounts of txcoord dev belong to the developer, who will also create further tables. */
static void s_grant_everything (administrator_t *self, const account_t *work)
{
    s_grant (self, work, s_all_relations, 0, NULL);
    if (administrator_ask (
            self, "SELECT NOT has_schema_privilege('public', to_regnamespace('public'), 'USAGE')", NULL))
        administrator_change (self, "GRANT USAGE ON SCHEMA public TO %s", work->sql);

    static const char *const later[] = {"SELECT, INSERT, UPDATE, DELETE ON TABLES",
                                        "USAGE, SELECT ON SEQUENCES"};
    PGresult *creators = administrator_query (self, "*n", s_creators, 0, NULL);
    for (int row = 0; row < PQntuples (creators); row++)
        for (size_t i = 0; i < sizeof later / sizeof *later; i++)
            administrator_change (self,
                                  "ALTER DEFAULT PRIVILEGES FOR ROLE %s IN SCHEMA public GRANT %s TO %s",
                                  QUOTE (PG_NAME, PQgetvalue (creators, row, 0)), later[i], work->sql);
    PQclear (creators);
}

void administrator_grant_tables (administrator_t *self, const earlier_t *earlier)
{
    const txc_rm_setup_t *request = self->request;
    const account_t *runner = accounts_runner (&self->accounts);
    if (!runner && (request->grants_tables || request->tables) && !administrator_failed (self))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, ACCOUNT_NOBODY_TO_GRANT);
    if (!runner)
        return;

    table_name_t name;
    for (const char *list = request->tables; table_list_next (&list, &name, self->error);) {
        const char *params[] = {*name.schema ? name.schema : "public", name.table};
        PGresult *grants = administrator_query (self, NULL, s_one_relation, 2, params);
        if (PQntuples (grants) == 0)
            table_list_refuse (&name, self->error);
        PQclear (grants);
    }

    bool is_first = account_is_arriving (runner) || !earlier->has_schema;
    if (request->grants_tables && is_first && request->is_development)
        s_grant_everything (self, runner);
    else if (request->grants_tables && is_first)
        s_grant (self, runner, s_all_tables, 0, NULL);

    for (const char *list = request->tables; table_list_next (&list, &name, self->error);)
        s_grant (self, runner, s_one_relation, 2,
                 (const char *[]){*name.schema ? name.schema : "public", name.table});
}
