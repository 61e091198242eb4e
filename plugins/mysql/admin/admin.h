/* SPDX-License-Identifier: Apache-2.0 */
/*
 * admin.h - checks, sets up and removes what txcoord needs in the database.
 *
 *     check.c          checks the server and the accounts, and identifies the database
 *     examine.c        reports the settings that can lose data
 *     jobs.c           reports the administrator's jobs that two-phase commit affects
 *     schema.c         tells the version of the schema, and which of its objects are missing
 *     rights.c         lists the rights that txcoord's accounts need
 *     setup.c          runs txctl setup, and creates the tables and the procedures
 *     logins.c         creates the accounts
 *     grants.c         grants the rights
 *     remove.c         removes all that again
 *     administrator.c  runs the statements of these four files
 */
#ifndef MYSQL_ADMIN_H
#define MYSQL_ADMIN_H

#include "mysql/connection/connection.h"
#include "shared/accounts.h"
#include "shared/findings.h"

/* --- rights.c ------------------------------------------------------------------ */

typedef enum my_level {
    MY_ON_DATABASE,    /* the application's */
    MY_ON_TABLE,       /* of that database */
    MY_ON_PROCEDURE,   /* of txcoord's own database */
    MY_ON_VIEW,        /* of that database, too */
    MY_ON_OWN_TABLE,   /* of that database, too */
    MY_ON_PERFORMANCE, /* a table of performance_schema, or "*" */
    MY_ON_SERVER
} my_level_t;

typedef struct my_right {
    unsigned kinds; /* FOR_RECOVERY and so on */
    const char *privileges;
    my_level_t level;
    const char *object;
    bool is_mysql_only;
    bool is_for_repair; /* the object is part of sql/mariadb/binlog.sql, which a database may lack as a whole
                         */
    uint32_t since;     /* the version of the schema that has added the right; 0: all have it */
    /* The agent prepares these statements to test the right, because it may not read the grants. */
    const char *probes[4];
} my_right_t;

/* The last element has no kinds. */
extern const my_right_t my_rights[];

/* True for a right on an object of txcoord's own database. */
static inline bool my_is_on_own_object (const my_right_t *right)
{
    return right->level == MY_ON_PROCEDURE || right->level == MY_ON_VIEW || right->level == MY_ON_OWN_TABLE;
}

/* --- schema.c ------------------------------------------------------------------ */

/* A procedure with this name and a number states the true version of the schema. */
#define MY_VERSION_PREFIX "txcoord_version_"

/* Tells the true version of the schema, or 0 if it states none.  conn has the recovery
 * account, and *version is the previous answer, or 0.  Returns 0, an error number, or MY_LOST. */
int my_tell_schema_version (txc_rm_conn_t *conn, uint32_t *version, txc_rm_error_t *error);

/* Reports the check "schema".  conn has the recovery account.  Returns 0, an error number, or MY_LOST. */
int my_examine_schema (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error);

/* --- setup.c ------------------------------------------------------------------- */

txc_rm_setup_fn my_setup;

/* --- jobs.c --------------------------------------------------------------------- */

/* Works before and after the setup, with the privilege PROCESS.  Returns 0, an error number, or MY_LOST. */
int my_examine_jobs (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error);
/* The same for the check "gh_ost", which belongs to TXC_RM_SERVER, because it must be noticed at once.
 * has_readers: of the binary log. */
int my_examine_gh_ost (txc_rm_conn_t *conn, bool has_readers, const findings_t *findings,
                       txc_rm_error_t *error);

/* --- check.c ---------------------------------------------------------------- */

txc_rm_status_t my_budget (txc_rm_conn_t *conn, uint32_t n_databases, uint32_t *connections,
                           txc_rm_error_t *error);
txc_rm_status_t my_check (txc_rm_conn_t *conn, const char *instance, uint64_t lock, txc_rm_warn_fn *warn,
                          void *arg, txc_rm_error_t *error);
txc_rm_status_t my_identify (txc_rm_conn_t *conn, txc_rm_identity_t *identity, txc_rm_error_t *error);
txc_rm_status_t my_glance (txc_rm_conn_t *conn, uint64_t rm, txc_rm_identity_t *identity,
                           txc_rm_cursor_t *cursor, txc_rm_error_t *error);
/* `examine` for TXC_RM_ACCOUNTS. */
txc_rm_status_t my_examine_accounts (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error);
txc_rm_status_t my_examine_rights (txc_rm_conn_t *conn, const findings_t *findings, txc_rm_error_t *error);

/* --- examine.c -------------------------------------------------------------- */

txc_rm_status_t my_examine (txc_rm_conn_t *conn, txc_rm_scope_t scope, txc_rm_finding_fn *found, void *arg,
                            txc_rm_error_t *error);

#endif
