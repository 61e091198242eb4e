/* SPDX-License-Identifier: Apache-2.0 */
/*
 * search_path.c - finds the schemas in which a program with the administrator's URL looks for its tables.
 *
 * The agent has other roles than the URL.  So it lacks a path that was set for the URL's role, and "$user"
 * means another schema for it.  In these cases the agent gets the path among its options.
 */
#include <config.h>

#include "administrator.h"

#include <stdlib.h>

#include "base/quote.h"

enum { S_SCHEMAS, S_SCHEMAS_SQL, S_WHOLE_SQL, S_UNUSABLE, S_DEPENDS_ON_USER, S_IS_SET_FOR_ROLE, S_PID };

/* reset_val is the path with which this session has begun.  The server skips a schema that is missing, or
 * that the role may not use. */
static const char s_path[] =
    "WITH written AS (SELECT n, " PG_PATH_NAME " AS word"
    "  FROM pg_settings, regexp_matches(reset_val, '" PG_PATH_WORD "', 'g')"
    "  WITH ORDINALITY AS found (m, n) WHERE name = 'search_path'),"
    " path AS (SELECT n, name, word = '$user' AS is_user, has_schema_privilege(s.oid, 'USAGE') AS is_usable,"
    "  starts_with(name, 'pg_') OR name IN ('', 'txcoord', 'information_schema') AS is_special"
    "  FROM written CROSS JOIN coalesce(nullif(word, '$user'), current_user) AS name"
    "  LEFT JOIN pg_namespace s ON nspname = name)"
    " SELECT coalesce(array_agg(name ORDER BY n) FILTER (WHERE is_usable AND NOT is_special), '{}')::text,"
    " coalesce(string_agg(quote_ident(name), ',' ORDER BY n) FILTER (WHERE is_usable AND NOT is_special), "
    "'\"\"'),"
    " coalesce(string_agg(quote_ident(name), ',' ORDER BY n) FILTER (WHERE coalesce(is_usable, NOT "
    "is_user)), ''),"
    " min(name::text) FILTER (WHERE is_usable IS NOT TRUE AND NOT is_user AND NOT is_special AND name <> "
    "'public'),"
    " count(*) FILTER (WHERE is_user AND is_usable) > 0,"
    " EXISTS (SELECT FROM pg_db_role_setting JOIN pg_roles r ON r.oid = setrole, unnest(setconfig) AS setting"
    "  WHERE rolname = session_user AND starts_with(setting, 'search_path=')"
    "  AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))),"
    " pg_backend_pid() FROM path";

const char *administrator_read_path (administrator_t *self, bool is_in_options)
{
    PGresult *path = self->path = administrator_query (self, "1tttNbbi", s_path, 0, NULL);
    if (!path)
        return NULL;

    /* Nobody could grant the agent the use of this schema now, so the agent would later skip it. */
    if (is_in_options && !PQgetisnull (path, 0, S_UNUSABLE))
        pg_fail (
            self->error, TXC_RM_ERROR, TXC_EINVAL,
            "the search_path in the options has the schema %.80s, which does not exist, or which this role "
            "may not use: create it first; nothing was changed",
            QUOTE (TERMINAL, PQgetvalue (path, 0, S_UNUSABLE)));

    bool is_set_for_role = pg_is_true (path, S_IS_SET_FOR_ROLE) && !is_in_options;
    if (!is_set_for_role && !pg_is_true (path, S_DEPENDS_ON_USER))
        return NULL;

    if (pg_get_int8 (path, 0, S_PID) != (uint64_t) PQbackendPID (self->pg))
        pg_fail (self->error, TXC_RM_ERROR, TXC_EINVAL,
                 "the search_path depends on the URL's role, and a pooler may not pass it on for the agent: "
                 "name the server itself in the URL; nothing was changed");
    return PQgetvalue (path, 0, S_WHOLE_SQL);
}

const char *administrator_schemas (const administrator_t *self)
{
    return self->path ? PQgetvalue (self->path, 0, S_SCHEMAS) : "{public}";
}

void administrator_change_in_path (administrator_t *self, const char *sql)
{
    administrator_change (self, "SET LOCAL search_path = %s",
                          self->path ? PQgetvalue (self->path, 0, S_SCHEMAS_SQL) : "public");
    administrator_change (self, "%s", sql);
    administrator_change (self, ADMINISTRATOR_SAFE_PATH);
}
