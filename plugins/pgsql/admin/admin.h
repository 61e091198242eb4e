/* SPDX-License-Identifier: Apache-2.0 */
/*
 * admin.h - checks, sets up and removes what txcoord needs in the database.
 *
 *     check.c          checks the server and the roles, and identifies the database
 *     examine.c        reports the settings that can lose data
 *     failover.c       reports what a failover can lose
 *     jobs.c           reports the administrator's jobs that txcoord's tables affect
 *     rights.c         lists the rights that txcoord's roles need
 *     setup.c          runs txctl setup, and creates the schema
 *     logins.c         creates the roles
 *     grants.c         grants the rights
 *     remove.c         removes all that again
 *     administrator.c  runs the statements of these four files
 */
#ifndef PGSQL_ADMIN_H
#define PGSQL_ADMIN_H

#include "pgsql/connection/connection.h"
#include "shared/accounts.h"
#include "shared/findings.h"

enum { PG_DEFAULT_CONNECTIONS = 64 }; /* the default of the agent's key connections */

/* The objects of sql/postgresql/schema.sql, as lists in SQL. */
#define PG_RELATIONS                                                                                         \
    "'identity', 'secret', 'branch', 'branch_xid', 'swept', 'participant', 'enlisted', 'serializable'"
#define PG_ROUTINES                                                                                          \
    "'version', 'settle', 'mark', 'mark_executed', 'mark_enlisted_branch', 'mark_serializable',"             \
    " 'is_overtaken', 'check_order', 'validate', 'refuse_commit', 'check_table_locks'"

/* The last number in the text of txcoord.version.  It is the schema's true version, or 1 before 0.7. */
#define PG_SQL_STATED_VERSION                                                                                \
    "SELECT substring(prosrc FROM '([0-9]+)[^0-9]*$')::int FROM pg_proc"                                     \
    " WHERE oid = to_regproc('txcoord.version')"

/* --- rights.c ------------------------------------------------------- */

/* A role's label (accounts.h) is its comment, such as: txctl setup --recovery {bank} */
#define PG_LABEL_PREFIX "txctl setup --"

/* These two expressions read the label of the row r of pg_roles.  For a role without one, they are NULL. */
#define PG_LABEL_PART(pattern)                                                                               \
    "substring(shobj_description(r.oid, 'pg_authid') FROM '^" PG_LABEL_PREFIX pattern "$')"
#define PG_LABEL_KIND      PG_LABEL_PART ("([a-z]+) [{].*[}]")
#define PG_LABEL_DATABASES PG_LABEL_PART ("[a-z]+ ([{].*[}])") "::name[]"

typedef struct pg_right {
    unsigned kinds;         /* FOR_RECOVERY and so on */
    const char *privileges; /* or the name of a predefined role */
    const char *type;       /* TABLE, FUNCTION, DATABASE or ROLE */
    const char *object;     /* only for a table and a function */
    const char *loss;       /* what happens without this right; NULL: the agent cannot work */
} pg_right_t;

/* PostgreSQL has this role from version 16. */
#define PG_RESERVE_ROLE "pg_use_reserved_connections"

enum { PG_RIGHTS = 9 };
extern const pg_right_t pg_rights[PG_RIGHTS];

/* Returns a query with one row for each of pg_rights, which the caller frees.  $1 is an existing role. */
char *pg_rights_query (void);
#define PG_RIGHTS_SHAPE "*bb"
enum {
    PG_RIGHT_IS_HELD,
    PG_RIGHT_IS_UNDECIDED /* The object is missing, or was restored without privileges. */
};

/* --- check.c -------------------------------------------------------- */

txc_rm_status_t pg_budget (txc_rm_conn_t *conn, uint32_t n_databases, uint32_t *connections,
                           txc_rm_error_t *error);
txc_rm_status_t pg_check (txc_rm_conn_t *conn, const char *instance, uint64_t lock, txc_rm_warn_fn *warn,
                          void *arg, txc_rm_error_t *error);

/* Does what pg_connect does.  For the role of a key, it also checks the settings and the privileges of the
 * new session. */
txc_rm_status_t pg_connect_checked (txc_rm_t *rm, txc_rm_account_t account, txc_rm_conn_t **conn,
                                    txc_rm_error_t *error);

/* `examine` for TXC_RM_ACCOUNTS. */
txc_rm_status_t pg_examine_roles (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error);

/* Lists the dangerous rights that txctl setup does not give.  The columns are a statement
 * that removes one, and its description.  $1 is the recovery role. */
extern const char pg_excess_sql[];
#define PG_EXCESS_SHAPE "*tt"

txc_rm_status_t pg_examine_rights (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error);
txc_rm_status_t pg_identify (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error);

/* --- examine.c ------------------------------------------------------ */

txc_rm_status_t pg_examine (txc_rm_conn_t *conn, txc_rm_scope_t scope, txc_rm_finding_fn *found, void *arg,
                            txc_rm_error_t *error);

/* Reports the checks "fsync" and "full_page_writes". */
void pg_judge_durability (bool lacks_fsync, bool lacks_full_pages, const findings_t *findings);

/* The columns: max_connections, and how many databases agents use.  Any session can take the name of an
 * agent, but only an administrator can label a role. */
#define PG_CONNECTIONS                                                                                       \
    "current_setting('max_connections')::int, (SELECT count(DISTINCT datid) FROM "                           \
    "pg_stat_get_activity(NULL) WHERE starts_with(application_name, 'txagent/') AND usesysid = ANY (ARRAY("  \
    "SELECT objoid FROM pg_shdescription WHERE classoid = 'pg_authid'::regclass AND "                        \
    "starts_with(description, '" PG_LABEL_PREFIX "recovery'))))"

/* --- failover.c ----------------------------------------------------- */

/* A part of `examine` for TXC_RM_SERVER.  sender_timeout_ms is the server's wal_sender_timeout. */
txc_rm_status_t pg_examine_standbys (txc_rm_conn_t *conn, uint64_t sender_timeout_ms,
                                     const findings_t *findings, txc_rm_error_t *error);

/* `examine` for TXC_RM_HOSTS. */
txc_rm_status_t pg_examine_hosts (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error);

/* --- jobs.c --------------------------------------------------------- */

/* A query that works before and after the setup.  pg_judge_jobs reports its result. */
extern const char pg_jobs_sql[];
#define PG_JOBS_SHAPE "1TT"
void pg_judge_jobs (const PGresult *jobs, const findings_t *findings);

/* --- setup.c -------------------------------------------------------- */

txc_rm_setup_fn pg_setup;

#endif
