/* SPDX-License-Identifier: Apache-2.0 */
/*
 * admin.h - checks, sets up and removes what txcoord needs in the database.
 *
 *     check.c          checks the server and the roles, and identifies the database
 *     examine.c        reports the settings that can lose data
 *     jobs.c           reports the administrator's jobs that txcoord's tables affect
 *     setup.c          creates the roles, the grants and the markers' tables
 *     remove.c         removes them again
 *     administrator.c  runs the statements of setup.c and remove.c
 */
#ifndef PGSQL_ADMIN_H
#define PGSQL_ADMIN_H

#include "pgsql/connection/connection.h"
#include "shared/findings.h"

/* --- check.c -------------------------------------------------------- */

txc_rm_status_t pg_check (txc_rm_conn_t *conn, const char *instance, uint64_t lock, txc_rm_warn_fn *warn,
                          void *arg, txc_rm_error_t *error);
/* Does what pg_connect does.  For the role of a key, also checks the new session's settings and privileges.
 */
txc_rm_status_t pg_connect_checked (txc_rm_t *rm, txc_rm_account_t account, txc_rm_conn_t **conn,
                                    txc_rm_error_t *error);
/* `examine` for TXC_RM_ACCOUNTS. */
txc_rm_status_t pg_examine_roles (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error);

/* Lists the ways to change txcoord's objects that txctl setup does not give.  The columns are a statement
 * that removes one, and its description.  $1 is the recovery role. */
extern const char pg_excess_sql[];
#define PG_EXCESS_SHAPE "*tt"
txc_rm_status_t pg_examine_rights (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error);
txc_rm_status_t pg_identify (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error);

/* --- examine.c ------------------------------------------------------ */

txc_rm_status_t pg_examine (txc_rm_conn_t *conn, txc_rm_scope_t scope, txc_rm_finding_fn *found, void *arg,
                            txc_rm_error_t *error);

/* The columns: max_connections, and how many databases agents use. */
#define PG_CONNECTIONS                                                                                       \
    "current_setting('max_connections')::int, (SELECT count(DISTINCT datid) FROM "                           \
    "pg_stat_get_activity(NULL) WHERE starts_with(application_name, 'txagent/'))"

/* --- jobs.c --------------------------------------------------------- */

/* A query that works before and after the setup.  pg_judge_jobs reports its result. */
extern const char pg_jobs_sql[];
#define PG_JOBS_SHAPE "1TT"
void pg_judge_jobs (const PGresult *jobs, const findings_t *findings);

/* Lists the roles that own a table, and could dump the database without txcoord's tables, but not with them.
 */
extern const char pg_dumping_owners_sql[];

/* --- setup.c -------------------------------------------------------- */

txc_rm_setup_fn pg_setup;

#endif
