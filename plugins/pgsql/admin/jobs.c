/* SPDX-License-Identifier: Apache-2.0 */
/*
 * jobs.c - reports the administrator's jobs that txcoord's tables affect (doc/operations/databases.md). txctl
 * setup says the same beforehand.
 *
 * These jobs are logical replication of all tables, and dumps by a role that cannot read txcoord's tables.
 */
#include "pgsql/admin/admin.h"

enum { S_PUBLICATIONS, S_DUMPERS };

/* clang-format off */
#define S_TABLES                                                                                                \
    "WITH tables AS MATERIALIZED (SELECT c.oid, relowner FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace" \
    " WHERE relkind IN ('r', 'p') AND nspname !~ '^(pg_.*|information_schema|txcoord)$'"                        \
    " AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e'))"

/* The roles that can read all of the user's tables, but not those of txcoord. */
#define S_READERS                                                                                               \
    " FROM pg_roles r WHERE EXISTS (SELECT FROM tables)"                                                        \
    " AND NOT pg_has_role(r.oid, 'pg_database_owner', 'USAGE') AND NOT pg_has_role(r.oid, 'pg_read_all_data', 'USAGE')" \
    " AND has_table_privilege(r.oid, to_regclass('txcoord.secret'), 'SELECT') IS NOT TRUE"                      \
    " AND NOT EXISTS (SELECT FROM tables t WHERE NOT has_table_privilege(r.oid, t.oid, 'SELECT'))"

/* A role that may call txcoord.mark belongs to an application.  It is expected to make dumps only if it owns tables. */
const char pg_jobs_sql[] =
    S_TABLES " SELECT"
    " (SELECT 'these publications are FOR ALL TABLES, and so include the schema txcoord: '"
    "         || string_agg(pubname, ', ' ORDER BY pubname) FROM pg_publication WHERE puballtables),"
    " (SELECT 'these roles can read all tables but those of txcoord: ' || string_agg(rolname, ', ' ORDER BY rolname)"
    S_READERS " AND rolcanlogin AND (r.oid IN (SELECT relowner FROM tables)"
    " OR has_function_privilege(r.oid, to_regproc('txcoord.mark'), 'EXECUTE') IS NOT TRUE))";
/* clang-format on */

void pg_judge_jobs (const PGresult *jobs, const findings_t *findings)
{
    findings_judge (
        findings, !PQgetisnull (jobs, 0, S_PUBLICATIONS), "no publication is FOR ALL TABLES",
        &(txc_rm_finding_t){.check = "publication",
                            .result = TXC_RM_WARNING,
                            .text = PQgetvalue (jobs, 0, S_PUBLICATIONS),
                            .consequence = "each subscriber stops until it has txcoord's tables, too",
                            .remedy = "after the setup, run for each one: pg_dump --schema-only "
                                      "--schema=txcoord --no-acl DATABASE | psql SUBSCRIBER"});
    findings_judge (findings, !PQgetisnull (jobs, 0, S_DUMPERS),
                    "txcoord's tables keep no role from dumping the database",
                    &(txc_rm_finding_t){.check = "dump_roles",
                                        .result = TXC_RM_NOTE,
                                        .text = PQgetvalue (jobs, 0, S_DUMPERS),
                                        .consequence = "pg_dump fails for them",
                                        .remedy =
                                            "take backups with a role that no application uses, and run: "
                                            "GRANT SELECT ON ALL TABLES IN SCHEMA txcoord TO role"});
}
