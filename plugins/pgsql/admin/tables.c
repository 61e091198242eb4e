/* SPDX-License-Identifier: Apache-2.0 */
/* tables.c - grants the application's tables that the administrator has named, with their schemas. */
#include <config.h>

#include "administrator.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "shared/table_list.h"

/* clang-format off */
/* Lists the privileges with which a role can use the relations that a condition chooses: the words before the object,
 * its schema, its name, and whether the administrator may grant it.  A column's default needs its sequence. */
#define S_GRANTS(on_sequence, condition)                                                                     \
    "WITH chosen AS (SELECT c.oid, relnamespace FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace" \
    "     WHERE " condition "),"                                                                             \
    " used AS (SELECT c.* FROM pg_class c WHERE oid IN (SELECT oid FROM chosen) OR relkind = 'S' AND oid IN" \
    "     (SELECT refobjid FROM pg_depend JOIN pg_attrdef d ON (classid, objid) = (d.tableoid, d.oid)"       \
    "      WHERE refclassid = c.tableoid AND adrelid IN (SELECT oid FROM chosen)))"                          \
    " SELECT 'USAGE ON SCHEMA', '', nspname, pg_has_role(nspowner, 'USAGE') FROM pg_namespace"               \
    " WHERE oid IN (SELECT relnamespace FROM chosen) AND NOT has_schema_privilege('public', oid, 'USAGE')"   \
    " UNION ALL SELECT CASE WHEN relkind <> 'S' THEN 'SELECT, INSERT, UPDATE, DELETE ON'"                    \
    "     WHEN used.oid IN (SELECT oid FROM chosen) THEN '" on_sequence " ON SEQUENCE'"                       \
    "     ELSE 'USAGE ON SEQUENCE' END,"                                                                     \
    "     nspname, relname, pg_has_role(relowner, 'USAGE')"                                                  \
    " FROM used JOIN pg_namespace n ON n.oid = relnamespace ORDER BY 2, 3"

/* Partitions and other children are left out, because the row security of their parent does not hold for them. */
#define S_IN_SCHEMAS                                                                                         \
    "nspname = ANY ($1::name[]) AND c.oid NOT IN (SELECT inhrelid FROM pg_inherits)"                         \
    " AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')"

static const char s_one_relation[] = S_GRANTS ("USAGE, SELECT",
    "nspname::text = $1 AND relname::text = $2 AND relkind IN ('r', 'p', 'v', 'm', 'f', 'S')"
    " AND nspname NOT IN ('txcoord', 'information_schema') AND NOT starts_with(nspname, 'pg_')");

/* A view reads with the privileges of its owner, and so can pass the row security. */
static const char s_all_tables[] = S_GRANTS ("USAGE, SELECT", S_IN_SCHEMAS " AND relkind IN ('r', 'p')");

/* A developer also loads dumps, which set their sequences. */
static const char s_all_relations[] =
    S_GRANTS ("USAGE, SELECT, UPDATE", S_IN_SCHEMAS " AND relkind IN ('r', 'p', 'v', 'm', 'f', 'S')");

/* The server skips a schema of the path that a role may not use, and would take a table of the next one.  Nothing follows
 * the last schema, so a last `public` is left as the administrator has set it. */
static const char s_path_usage[] =
    "SELECT 'USAGE ON SCHEMA', '', nspname, pg_has_role(nspowner, 'USAGE') FROM pg_namespace"
    " WHERE nspname = ANY ($1::name[]) AND (nspname <> 'public' OR nspname <> ($1)[cardinality($1)])"
    " AND NOT has_schema_privilege(coalesce((SELECT rolname FROM pg_roles WHERE rolname = $2), 'public'), oid, 'USAGE')";

/* Finds the schema of a table as the server would. */
static const char s_schema_of_table[] =
    "SELECT nspname FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace"
    " WHERE nspname = ANY ($1::name[]) AND relname::text = $2 ORDER BY array_position($1, nspname) LIMIT 1";

/* Lists `public` if $3, and the other schemas of the path in which the role $2 gets no later tables yet. */
static const char s_new_schemas[] =
    "SELECT nspname, ARRAY[nspname]::text, has_schema_privilege('public', n.oid, 'USAGE') FROM pg_namespace n"
    " WHERE CASE nspname WHEN 'public' THEN $3::bool ELSE nspname = ANY ($1::name[]) AND NOT EXISTS"
    "     (SELECT FROM pg_default_acl, aclexplode(defaclacl) JOIN pg_roles r ON r.oid = grantee"
    "      WHERE defaclnamespace = n.oid AND rolname = $2) END ORDER BY 1";

/* Lists the roles whose later tables in a schema the administrator can grant. */
static const char s_creators[] =
    "SELECT rolname FROM pg_roles WHERE pg_has_role(oid, 'USAGE')"
    " AND (rolname = current_user OR oid IN (SELECT datdba FROM pg_database WHERE datname = current_database()"
    "     UNION SELECT relowner FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = $1)) ORDER BY 1";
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

static void s_grant_later_tables (administrator_t *self, const account_t *work, const char *schema)
{
    static const char *const later[] = {"SELECT, INSERT, UPDATE, DELETE ON TABLES",
                                        "USAGE, SELECT, UPDATE ON SEQUENCES"};
    PGresult *creators = administrator_query (self, "*n", s_creators, 1, &schema);
    for (int row = 0; row < PQntuples (creators); row++) {
        const char *creator = QUOTE (PG_NAME, PQgetvalue (creators, row, 0));
        for (size_t i = 0; i < sizeof later / sizeof *later; i++)
            administrator_change (self, "ALTER DEFAULT PRIVILEGES FOR ROLE %s IN SCHEMA %s GRANT %s TO %s",
                                  creator, QUOTE (PG_NAME, schema), later[i], work->sql);

        /* If the developer drops this schema and creates it again, the agent's sessions must not skip it. */
        if (strcmp (schema, "public") != 0)
            administrator_change (self, "ALTER DEFAULT PRIVILEGES FOR ROLE %s GRANT USAGE ON SCHEMAS TO %s",
                                  creator, work->sql);
    }
    PQclear (creators);
}

/* The accounts of txcoord dev belong to the developer, who will also create further tables, and can change
 * the path of the URL. */
static void s_grant_everything (administrator_t *self, const account_t *work, bool is_first)
{
    enum { NAME, AS_ARRAY, IS_OPEN_TO_ALL };
    const char *params[] = {administrator_schemas (self), work->name, is_first ? "t" : "f"};
    PGresult *schemas = administrator_query (self, "*ntb", s_new_schemas, 3, params);
    for (int row = 0; row < PQntuples (schemas); row++) {
        const char *schema = PQgetvalue (schemas, row, NAME);
        s_grant (self, work, s_all_relations, 1, (const char *[]){PQgetvalue (schemas, row, AS_ARRAY)});
        if (*PQgetvalue (schemas, row, IS_OPEN_TO_ALL) != 't')
            administrator_change (self, "GRANT USAGE ON SCHEMA %s TO %s", QUOTE (PG_NAME, schema), work->sql);
        s_grant_later_tables (self, work, schema);
    }
    PQclear (schemas);
}

/* Like table_list_next.  A name without a schema gets that of the table which the path finds, if there is
 * one. */
static bool s_next_table (administrator_t *self, const char **list, table_name_t *name)
{
    if (!table_list_next (list, name, self->error))
        return false;
    if (*name->schema)
        return true;

    const char *params[] = {administrator_schemas (self), name->table};
    PGresult *found = administrator_query (self, "?n", s_schema_of_table, 2, params);
    if (PQntuples (found) > 0)
        copy_text (name->schema, sizeof name->schema, PQgetvalue (found, 0, 0));
    PQclear (found);
    return true;
}

void administrator_grant_tables (administrator_t *self, const earlier_t *earlier)
{
    const txc_rm_setup_t *request = self->request;
    const account_t *runner = accounts_runner (&self->accounts), *work = self->accounts.chosen[ACCOUNT_WORK];
    if (!runner && (request->grants_tables || request->tables) && !administrator_failed (self))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL, ACCOUNT_NOBODY_TO_GRANT);
    if (!runner)
        return;

    table_name_t name;
    for (const char *list = request->tables; s_next_table (self, &list, &name);) {
        const char *params[] = {name.schema, name.table};
        PGresult *grants = administrator_query (self, NULL, s_one_relation, 2, params);
        if (PQntuples (grants) == 0)
            table_list_refuse (&name, self->error);
        PQclear (grants);
    }

    const char *schemas = administrator_schemas (self);
    s_grant (self, runner, s_path_usage, 2, (const char *[]){schemas, runner->name});
    if (work && work != runner)
        s_grant (self, work, s_path_usage, 2, (const char *[]){schemas, work->name});

    bool is_first = account_is_arriving (runner) || !earlier->has_schema;
    if (request->grants_tables && request->is_development)
        s_grant_everything (self, runner, is_first);
    else if (request->grants_tables && is_first)
        s_grant (self, runner, s_all_tables, 1, &schemas);

    for (const char *list = request->tables; s_next_table (self, &list, &name);)
        s_grant (self, runner, s_one_relation, 2, (const char *[]){name.schema, name.table});
}
