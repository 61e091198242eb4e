/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pgsql_harness.h - the PostgreSQL plugin under test, as the agent would hold it, and its private server.
 *
 * The server's folder comes from TXC_TEST_CLUSTER, the plugin's path from
 * TXC_TEST_PLUGIN (see test_plugin_pgsql.py).
 */
#ifndef INTEGRATION_PGSQL_HARNESS_H
#define INTEGRATION_PGSQL_HARNESS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include <libpq-fe.h>

#include <txcoord/txc_rm.h>

#include "base/proof.h"
#include <txcoord/txcoord.h>

/* The columns and rows that a statement has passed to its sink, as text. */
typedef struct output {
    int n_columns, n_rows, limit; /* limit: rows taken before the sink refuses, 0: none */
    char names[256], types[256];
    char cells[1024]; /* values separated by '|', rows by ';', NULL as ~ */
    int64_t affected;
    char tag[64];
} output_t;

/* One branch on a connection of its own. */
typedef struct branch {
    txc_rm_conn_t *conn;
    char gtrid[65], bqual[65];
    txc_rm_xid_t xid;
    txc_rm_error_t error;
    output_t output;
} branch_t;

typedef struct config {
    const char *key, *value;
} config_t;

/* Both have their highest bit set, which makes them negative in the database. */
#define AGENT_LOCK UINT64_C (0x8000000000000077)
#define RM_KEY     UINT64_C (0xfedcba9876543210)

#define DEBIT "UPDATE acct SET bal = bal - 5 WHERE id = 1"

extern const txc_rm_switch_t *plugin;
extern txc_rm_t *rm; /* opened with the role txagent on the database bank */

/* --- the server ---------------------------------------------------------- */

const char *cluster (void);
/* Asks for one of the actions of verbs_of in test_plugin_pgsql.py, and waits for it. */
void server (const char *format, ...) __attribute__ ((format (printf, 1, 2)));
/* Statements as the superuser in the bank, one after the other; NULL ends them. */
void admin (const char *sql, ...);
/* One value as text; static, valid until the next call. */
const char *admin_value (const char *format, ...) __attribute__ ((format (printf, 1, 2)));
PGconn *admin_connect (void);
/* Waits until the query's value is `value`; fails the test after 30 s. */
void admin_wait (const char *query, const char *value);
/* How many branches are prepared. */
int prepared (void);
void assert_balance (const char *wanted); /* of the account that DEBIT changes */
/* The states of all markers, in the order of n, separated by spaces; static, as for admin_value. */
const char *markers (void);
/* Runs txctl setup in this database as this role, with these options. */
void install (const char *database, const char *user, const char *arguments);
/* Makes commits wait for a synchronous standby that never comes, or no longer. */
void await_standby (bool wait);
/* Waits until one session waits for that standby, and cancels this wait. */
void cancel_wait_for_standby (void);
/* Makes a session of the recovery role hold AGENT_LOCK, as that of a running agent does; or ends that
 * session. */
void serve (bool held);

/* --- the plugin -------------------------------------------------------------- */

/* A resource manager with these settings in front of the usual ones. */
txc_rm_status_t open_rm (const config_t *settings, txc_rm_t **opened, txc_rm_error_t *error);
/* A connection of rm with the work role, which has seen AGENT_LOCK; and one with the recovery role. */
txc_rm_conn_t *connected (void);
txc_rm_conn_t *recovering (void);
/* Makes rm one with these settings, until the end of the test. */
void configure (const config_t *settings);

/* Gives the branch an id of its own. */
void identify (branch_t *branch);

/* Returns the key that the leader would give to the session of this marker. */
proof_key_t session_key_of (const txc_rm_key_t *key);

/* Starts a branch with a gtrid of its own on a fresh connection. */
void begin (branch_t *branch);
void begin_with (branch_t *branch, int isolation, uint32_t lock_timeout_ms);
/* Starts another one on the same connection. */
void begin_again (branch_t *branch, int isolation, uint32_t lock_timeout_ms);
txc_rm_status_t run (branch_t *branch, const char *sql);
txc_rm_status_t run_params (branch_t *branch, const char *sql, int n, const char *const *params);
/* As the branch's last statement. */
txc_rm_status_t run_last (branch_t *branch, const char *sql, txc_rm_status_t *vote);
/* Runs n statements in one call.  Each gives its result to its own output.  vote can be NULL. */
txc_rm_status_t run_list (branch_t *branch, int n, const char *const *sqls, output_t *outputs, int *n_done,
                          txc_rm_status_t *vote);
txc_rm_status_t snapshot (branch_t *branch, txc_rm_snapshot_t step);
txc_rm_status_t vote (branch_t *branch);
txc_rm_status_t end (branch_t *branch, txc_rm_end_t how);
txc_rm_status_t commit_prepared (branch_t *branch);
txc_rm_status_t roll_back_prepared (branch_t *branch);
/* Asks the branch's marker, on a new connection of the recovery role. */
txc_rm_status_t settle (branch_t *branch, bool refuse);
void done (branch_t *branch);

/* The fixture of every test: the bank as it was, nothing prepared. */
int fresh_bank (void **state);
int nothing_left (void **state);

#define assert_status(status, wanted) assert_int_equal ((status), (wanted))
/* The branch did not succeed, and said why. */
#define assert_error(branch, wanted_code, wanted_state)                                                      \
    do {                                                                                                     \
        assert_int_equal ((branch).error.code, (wanted_code));                                               \
        assert_string_equal ((branch).error.sqlstate, (wanted_state));                                       \
        assert_int_not_equal (strlen ((branch).error.text), 0);                                              \
    } while (0)

extern const struct CMUnitTest pgsql_vote_tests[], pgsql_sql_tests[], pgsql_statement_tests[],
    pgsql_recovery_tests[], pgsql_session_tests[], pgsql_setup_tests[], pgsql_markers_tests[],
    pgsql_enlisted_tests[], pgsql_snapshot_tests[];
extern const size_t pgsql_vote_count, pgsql_sql_count, pgsql_statement_count, pgsql_recovery_count,
    pgsql_session_count, pgsql_setup_count, pgsql_markers_count, pgsql_enlisted_count, pgsql_snapshot_count;

#endif
