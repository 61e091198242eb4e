/* SPDX-License-Identifier: Apache-2.0 */
/*
 * denial.c - finds the GRANT that a denied statement lacks.
 *
 * The server's message has only the object's kind and its name without the schema.  So the name is looked up
 * in the catalog, over another connection of the same role, because the branch's own transaction has failed.
 * The advice names an object only if no other one fits.
 */
#include <config.h>

#include "pgsql/branch/branch.h"

#include <stdio.h>
#include <string.h>

#include "base/quote.h"
#include "shared/denial.h"

/* clang-format off */
/* Each query has the columns schema, name, arguments, privileges, and whether the search path leads to the object.  $1
 * is the name, $2 the schema or '', and $3 the privileges that the statement needs. */
#define S_IN_SCHEMA                                                                                          \
    " AND nspname NOT IN ('txcoord', 'information_schema') AND nspname NOT LIKE 'pg\\_%' AND $2::name IN ('', nspname)"

/* A statement that has all privileges that its text shows can only lack SELECT. */
static const char s_tables[] =
    "SELECT nspname, relname, '', coalesce(pg_catalog.string_agg(what, ', ') FILTER (WHERE is_needed), 'SELECT'),"
    " pg_catalog.pg_table_is_visible(c.oid)"
    " FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace,"
    " (SELECT pg_catalog.unnest(pg_catalog.string_to_array($3, ', ')), true UNION ALL SELECT 'SELECT', false)"
    "     p (what, is_needed)"
    " WHERE relname = $1 AND relkind IN ('r', 'p', 'v', 'm', 'f')" S_IN_SCHEMA
    " AND NOT pg_catalog.has_table_privilege(c.oid, what) GROUP BY nspname, relname, c.oid";

static const char s_sequences[] =
    "SELECT nspname, relname, '', $3::text, pg_catalog.pg_table_is_visible(c.oid)"
    " FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = relnamespace WHERE relname = $1" S_IN_SCHEMA
    " AND CASE relkind WHEN 'S' THEN NOT pg_catalog.has_sequence_privilege(c.oid, $3::text) END";

static const char s_schemas[] =
    "SELECT '', nspname, '', $3::text, true FROM pg_catalog.pg_namespace WHERE nspname = $1" S_IN_SCHEMA
    " AND NOT pg_catalog.has_schema_privilege(oid, $3::text)";

static const char s_routines[] =
    "SELECT nspname, proname, '(' || pg_catalog.oidvectortypes(proargtypes) || ')', $3::text,"
    " pg_catalog.pg_function_is_visible(p.oid)"
    " FROM pg_catalog.pg_proc p JOIN pg_catalog.pg_namespace n ON n.oid = pronamespace WHERE proname = $1" S_IN_SCHEMA
    " AND NOT pg_catalog.has_function_privilege(p.oid, $3::text)";
/* clang-format on */

enum { S_SCHEMA, S_NAME, S_ARGUMENTS, S_PRIVILEGES, S_IS_VISIBLE };

typedef struct s_kind {
    const char *word;       /* in the server's message */
    const char *keyword;    /* in the GRANT */
    const char *privileges; /* NULL: they depend on the statement */
    const char *query;
} s_kind_t;

static const s_kind_t s_kinds[] = {{"table ", "", NULL, s_tables},
                                   {"view ", "", NULL, s_tables},
                                   {"materialized view ", "", NULL, s_tables},
                                   {"foreign table ", "", NULL, s_tables},
                                   {"sequence ", "SEQUENCE ", "USAGE", s_sequences},
                                   {"schema ", "SCHEMA ", "USAGE", s_schemas},
                                   {"function ", "FUNCTION ", "EXECUTE", s_routines},
                                   {"procedure ", "PROCEDURE ", "EXECUTE", s_routines}};

static const char *s_after (const char *text, const char *beginning)
{
    return text && strncmp (text, beginning, strlen (beginning)) == 0 ? text + strlen (beginning) : NULL;
}

/* Returns the only row, or else the only one that the search path leads to.  -1: there is no such row. */
static int s_choose (const PGresult *objects)
{
    if (PQntuples (objects) == 1)
        return 0;

    int chosen = -1, n_visible = 0;
    for (int row = 0; row < PQntuples (objects); row++)
        if (*PQgetvalue (objects, row, S_IS_VISIBLE) == 't') {
            chosen = row;
            n_visible++;
        }
    return n_visible == 1 ? chosen : -1;
}

/* False: no single object fits. */
static bool s_write_grant (const txc_rm_conn_t *conn, const s_kind_t *kind, const char *name, const char *sql,
                           char *grant, size_t size)
{
    /* A table that the statement does not name may be denied to the owner of a view. */
    char privileges[DENIAL_PRIVILEGES_SIZE];
    denial_use_t use = denial_find_use (sql, false, name);
    if (!kind->privileges && !use.privileges)
        return false;

    const char *params[] = {name, use.schema,
                            kind->privileges ? kind->privileges : denial_spell (use.privileges, privileges)};
    if (kind->query == s_sequences && strcasestr (sql, "setval"))
        params[2] = "UPDATE";
    PGresult *objects = pg_ask_aside (conn, "*nnttb", kind->query, 3, params);
    int row = s_choose (objects);
    if (row >= 0) {
        const char *schema = PQgetvalue (objects, row, S_SCHEMA);
        snprintf (grant, size, "GRANT %s ON %s%s%s%s%s TO %s;", PQgetvalue (objects, row, S_PRIVILEGES),
                  kind->keyword, *schema ? QUOTE (PG_NAME, schema) : "", *schema ? "." : "",
                  QUOTE (PG_NAME, PQgetvalue (objects, row, S_NAME)), PQgetvalue (objects, row, S_ARGUMENTS),
                  QUOTE (PG_NAME, conn->user));
    }
    PQclear (objects);
    return row >= 0;
}

void pg_explain_denial (const txc_rm_conn_t *conn, const PGresult *result, const char *sql,
                        txc_rm_error_t *error)
{
    /* RAISE and the row security use the same SQLSTATE, but come from other files of the server. */
    const char *file = PQresultErrorField (result, PG_DIAG_SOURCE_FILE);
    bool is_privilege_check = file && (strcmp (file, "aclchk.c") == 0 || strcmp (file, "sequence.c") == 0);
    if (!error || !pg_has_state (result, "42501") || !is_privilege_check)
        return;

    /* The context has the statement of a trigger or a function. */
    const char *inner = s_after (PQresultErrorField (result, PG_DIAG_CONTEXT), "SQL statement \"");
    const char *object =
        s_after (PQresultErrorField (result, PG_DIAG_MESSAGE_PRIMARY), "permission denied for ");
    char grant[2 * sizeof error->text];
    bool is_known = false;
    for (size_t i = 0; i < sizeof s_kinds / sizeof *s_kinds; i++) {
        const char *name = s_after (object, s_kinds[i].word);
        if (name)
            is_known = s_write_grant (conn, &s_kinds[i], name, inner ? inner : sql, grant, sizeof grant);
    }
    denial_advise (error, "an administrator can run", is_known ? grant : NULL);
}
