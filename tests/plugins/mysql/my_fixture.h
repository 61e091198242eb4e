/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_fixture.h - what the tests of the MariaDB plugin share: a private server,
 * the plugin loaded as the agent loads it, an administrator's connection.
 *
 * tests/plugins/mysql/test_plugin_mysql.py makes the server and sets
 *     TXC_TEST_SERVER   its directory
 *     TXC_TEST_TXCTL    the program txctl
 *     TXC_TEST_PLUGIN   the plugin's file
 */
#ifndef INTEGRATION_MY_FIXTURE_H
#define INTEGRATION_MY_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <mysql.h>
#include <pthread.h>

#include <txcoord/txc_rm.h>
#include <txcoord/txcoord.h>

/* The administrator holds the agent's lock with this number, so that the tests need not call check.  These
 * numbers are negative as signed integers. */
#define FX_LOCK UINT64_C (0xf000000000000077)
#define FX_RM   UINT64_C (0x8000000000000011) /* txc_rm_key_t.rm */

typedef struct fx_xid {
    char gtrid[65], bqual[65];
    txc_rm_xid_t xid;
} fx_xid_t;

/* A branch on a connection, with what the last call said. */
typedef struct fx_branch {
    txc_rm_conn_t *conn;
    fx_xid_t id;
    unsigned long session; /* the server's number for conn */
    char rows[4096];       /* "a,b;c,d;", NULL as NULL */
    char columns[1024];    /* "name TYPE;..." */
    int64_t affected;
    int max_rows; /* the sink refuses the one behind it; 0: none */
    txc_rm_error_t error;
} fx_branch_t;

extern const txc_rm_switch_t *fx_rm; /* the plugin's table */
extern txc_rm_t *fx_bank;            /* the resource manager "bank" */

/* Group setup and teardown: loads the plugin, makes the schema. */
int fx_setup (void **state);
int fx_teardown (void **state);
/* Before each test: the bank has three accounts with 100 each, nothing is prepared. */
int fx_fresh (void **state);

/* A resource manager with one more configuration key than the usual ones (NULL: none). */
txc_rm_t *fx_open (const char *name, const char *key, const char *value);
/* The same with several: key, value, ..., NULL. */
txc_rm_t *fx_open_with (const char *name, const char **pairs);
/* A connection with the work account, which has been pinged. */
txc_rm_conn_t *fx_connect (txc_rm_t *rm);
txc_rm_conn_t *fx_recovery (txc_rm_t *rm);
void fx_disconnect (txc_rm_conn_t **conn_p);

/* --- the administrator ------------------------------------------------------------- */

/* Runs a statement as root; its failure fails the test. */
void fx_admin (const char *format, ...) __attribute__ ((format (printf, 1, 2)));
/* Creates an object of the database bank anew: ("TABLE", "notes", "(a INT)"). */
void fx_create (const char *kind, const char *name, const char *rest);
/* The number of the error, 0: none. */
unsigned int fx_admin_try (const char *sql);
/* The first value, "NULL" or "" if there is none; valid until the next call. */
const char *fx_value (const char *format, ...) __attribute__ ((format (printf, 1, 2)));
/* Waits until the first value is this one; fails the test after 24 seconds. */
void fx_wait (const char *value, const char *sql);
/* How many wait for a row just now; INNODB_TRX would answer from memory. */
extern const char *fx_lock_waits;
/* The server is MySQL, not MariaDB. */
extern bool fx_is_mysql;
/* A prepared branch does not belong to its session (MySQL's xa_detach_on_prepare). */
extern bool fx_detaches;
/* The server's number for a row that fails a CHECK constraint. */
#define FX_CHECK_FAILED (fx_is_mysql ? 3819 : 4025)
/* The privilege to end the sessions of other accounts. */
#define FX_CONNECTION_ADMIN (fx_is_mysql ? "CONNECTION_ADMIN" : "CONNECTION ADMIN")
/* Skips a test of what only MariaDB has or does. */
#define fx_needs_mariadb()                                                                                   \
    do {                                                                                                     \
        if (fx_is_mysql)                                                                                     \
            skip();                                                                                          \
    } while (0)
/* Takes FX_LOCK for the database bank, or releases it.  Each test begins with the lock held. */
void fx_hold_lock (bool held);
/* Runs txctl setup in this database, and lets app enlist.  The work account also gets the whole
 * database, because tests create tables later. */
void fx_install (const char *database);
/* A connection of the account app, without a default database; the caller closes it. */
MYSQL *fx_app_connection (void);
MYSQL *fx_connection_of (const char *user, const char *database);
/* Runs a statement, and returns the number of its error; 0: none. */
unsigned int fx_try (MYSQL *my, const char *format, ...) __attribute__ ((format (printf, 2, 3)));
/* Waits until the server has no session with this number. */
void fx_wait_gone (unsigned long session);
/* The session must have left the process list already.  Waits until it has released its branch, too. */
void fx_expect_ended (unsigned long session);
/* Opens another administrator's connection, for use in a second thread. The caller closes it. */
MYSQL *fx_admin_connection (void);
/* Asks for "kill", "start", "restart" (a kill and a start), "freeze" or "thaw".  After a start, the
 * administrator is connected again.  "restart_with_twin" also starts a copy of the server in the same second,
 * whose directory ends in ".twin". */
void fx_server (const char *request);

/* --- branches ------------------------------------------------------------------------- */

void fx_new_xid (fx_xid_t *id);
/* Starts a branch of a new XID on a new connection of fx_bank, or on one that is given. */
void fx_begin (fx_branch_t *branch, txc_rm_conn_t *conn);
txc_rm_status_t fx_start (fx_branch_t *branch, int isolation, uint32_t lock_timeout_ms);
void fx_end (fx_branch_t *branch); /* disconnects */

txc_rm_status_t fx_exec (fx_branch_t *branch, const char *sql);
txc_rm_status_t fx_exec_last (fx_branch_t *branch, const char *sql, txc_rm_status_t *prepared);
/* Parameters are texts; NULL is NULL. */
txc_rm_status_t fx_exec_params (fx_branch_t *branch, const char *sql, int n, const char *const *params);
txc_rm_status_t fx_exec_typed (fx_branch_t *branch, const char *sql, txc_type_t type, const char *text);
txc_rm_status_t fx_snapshot (fx_branch_t *branch, txc_rm_snapshot_t step);
txc_rm_status_t fx_prepare (fx_branch_t *branch);
txc_rm_status_t fx_commit (fx_branch_t *branch);
txc_rm_status_t fx_rollback (fx_branch_t *branch);
txc_rm_status_t fx_rollback_active (fx_branch_t *branch);
txc_rm_status_t fx_commit_one_phase (fx_branch_t *branch);
txc_rm_status_t fx_commit_read_only (fx_branch_t *branch);

/* The state of the committed marker with this key; "": there is none.  Valid until the next fx_value. */
const char *fx_marker (const txc_rm_key_t *key);
/* Calls settle on a new connection. */
txc_rm_status_t fx_settle (const txc_rm_key_t *key, bool refuse);

/* On another connection. */
txc_rm_status_t fx_commit_from (txc_rm_conn_t *conn, fx_branch_t *branch);
txc_rm_status_t fx_rollback_from (txc_rm_conn_t *conn, fx_branch_t *branch);
/* The same for a branch whose connection was closed: first waits until its session is gone. */
txc_rm_status_t fx_commit_detached (txc_rm_conn_t *conn, fx_branch_t *branch);
txc_rm_status_t fx_rollback_detached (txc_rm_conn_t *conn, fx_branch_t *branch);
bool fx_listed (const fx_branch_t *branch);

/* Runs prepare or a statement on a thread of its own. */
typedef struct fx_thread {
    pthread_t thread;
    fx_branch_t *branch;
    const char *sql; /* NULL: prepare */
    txc_rm_status_t status;
} fx_thread_t;
void fx_thread_start (fx_thread_t *thread, fx_branch_t *branch, const char *sql);
txc_rm_status_t fx_thread_join (fx_thread_t *thread);

#define assert_status(expression, expected)                                                                  \
    fx_assert_status (expression, expected, #expression, __FILE__, __LINE__)
void fx_assert_status (txc_rm_status_t status, txc_rm_status_t expected, const char *what, const char *file,
                       int line);
#define assert_says(error, part)                                                                             \
    do {                                                                                                     \
        if (!strstr ((error).text, part))                                                                    \
            fail_msg ("'%s' does not say '%s'", (error).text, part);                                         \
    } while (0)
#define assert_balance(id, expected)                                                                         \
    assert_string_equal (fx_value ("SELECT bal FROM bank.acct WHERE id = %d", id), expected)

/* --- the tests ---------------------------------------------------------------------------- */

int my_vote_tests (void);
int my_result_tests (void);
int my_chain_tests (void);
int my_guard_tests (void);
int my_session_tests (void);
int my_snapshot_tests (void);
int my_finish_tests (void);
int my_crash_tests (void);
int my_check_tests (void);
int my_odd_tests (void);
int my_marker_tests (void);
int my_enlisted_tests (void);

/* The database with txcoord's procedures for the database "bank". */
#define FX_PROCEDURES "txcoord_4381dc2ab1428516"

/* Identifies the database, as an agent does before any branch begins.  fx_connect calls this. */
void fx_read_secret (txc_rm_t *rm);

#endif
