/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rights.c - the rights of txcoord's roles.  txctl setup grants them, and the agent checks its own.
 *
 * Besides these, a recovery role is a member of the database's groups and work roles.  Only the role that has
 * prepared a branch can finish it, so the agent needs SET ROLE.
 */
#include <config.h>

#include "pgsql/admin/admin.h"

#include <stdio.h>

#include "base/check.h"

const pg_right_t pg_rights[PG_RIGHTS] = {
    {FOR_RECOVERY | FOR_WORK, "CONNECT", "DATABASE", "", NULL},
    {FOR_GROUP | FOR_WORK, "EXECUTE", "FUNCTION", "txcoord.mark", NULL},
    {FOR_RECOVERY, "SELECT, INSERT, UPDATE, DELETE", "TABLE", "txcoord.branch", NULL},
    {FOR_RECOVERY, "SELECT, INSERT, UPDATE, DELETE", "TABLE", "txcoord.swept", NULL},
    {FOR_RECOVERY, "SELECT, INSERT, UPDATE, DELETE", "TABLE", "txcoord.participant", NULL},
    {FOR_RECOVERY, "SELECT", "TABLE", "txcoord.secret", NULL},
    {FOR_RECOVERY, "pg_signal_backend", "ROLE", "", "applications cannot enlist their own connections"},
    {FOR_RECOVERY, "pg_read_all_stats", "ROLE", "", "the agent cannot see what other sessions run"},
    {FOR_RECOVERY, PG_RESERVE_ROLE, "ROLE", "", "a full server can keep the agent from ending branches"},
};

/* clang-format off */
static const char s_columns[] =
    "SELECT (CASE type"
    "  WHEN 'TABLE' THEN (SELECT bool_and(has_table_privilege($1::name, to_regclass(object), one))"
    "                     FROM unnest(string_to_array(privileges, ', ')) one)"
    "  WHEN 'FUNCTION' THEN has_function_privilege($1::name, to_regproc(object), privileges)"
    "  WHEN 'DATABASE' THEN has_database_privilege($1::name, current_database(), privileges)"
    "  ELSE pg_has_role($1::name, to_regrole(privileges), 'USAGE') END) IS TRUE,"
    " CASE type"
    "  WHEN 'TABLE' THEN to_regclass(object) IS NULL"
    "                    OR (SELECT nspacl FROM pg_namespace WHERE nspname = 'txcoord') IS NULL"
    "  WHEN 'FUNCTION' THEN (SELECT proacl FROM pg_proc WHERE oid = to_regproc(object)) IS NULL"
    "  WHEN 'DATABASE' THEN to_regnamespace('txcoord') IS NULL"
    "                    AND (SELECT datacl FROM pg_database WHERE datname = current_database()) IS NULL"
    "  ELSE false END";
/* clang-format on */

char *pg_rights_query (void)
{
    char *sql;
    size_t size;
    FILE *out = open_memstream (&sql, &size);
    ASSERT (out);

    fprintf (out, "%s FROM (VALUES ", s_columns);
    for (int i = 0; i < PG_RIGHTS; i++)
        fprintf (out, "%s(%d, '%s', '%s', '%s')", i ? ", " : "", i, pg_rights[i].privileges,
                 pg_rights[i].type, pg_rights[i].object);
    fputs (") rights (number, privileges, type, object) ORDER BY number", out);
    fclose (out);
    return sql;
}
