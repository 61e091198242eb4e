/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Lost connections, dead servers, and what can be known afterwards.
 */
#include "config.h"

#include "pgsql_harness.h"

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

static int s_pid (const branch_t *b)
{
    return (int) plugin->sessions->session (b->conn);
}

static void s_kill_session (const branch_t *b)
{
    assert_string_equal (admin_value ("SELECT pg_terminate_backend(%d, 10000)", s_pid (b)), "t");
}

/* Finishes a branch on a new connection of the recovery role. */
static txc_rm_status_t s_finish (const txc_rm_xid_t *xid, bool commit, txc_rm_error_t *error)
{
    txc_rm_conn_t *conn = recovering();
    txc_rm_status_t status = plugin->recovery->finish (conn, xid, commit, error);
    plugin->connection->disconnect (&conn);
    return status;
}

/* --- scans --------------------------------------------------------------- */

typedef struct scan {
    int n;
    txc_rm_found_t last;
} scan_t;

static void s_found (void *arg, const txc_rm_found_t *branch)
{
    scan_t *scan = arg;
    scan->n++;
    scan->last = *branch;
}

static scan_t s_scan (void)
{
    txc_rm_conn_t *conn = recovering();
    scan_t scan = {0};
    txc_rm_error_t error;
    assert_status (plugin->recovery->list_prepared (conn, s_found, &scan, &error), TXC_RM_OK);
    plugin->connection->disconnect (&conn);
    return scan;
}

static void test_a_scan_lists_what_is_prepared_in_this_database_only (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    assert_status (run (&b, DEBIT), TXC_RM_OK);
    assert_status (vote (&b), TXC_RM_OK);
    admin ("BEGIN", "SELECT pg_current_xact_id()", "PREPARE TRANSACTION 'no colon: but a space'", NULL);
    admin ("BEGIN", "SELECT pg_current_xact_id()", "PREPARE TRANSACTION 'foreign'", NULL);
    server ("sql BEGIN; SELECT pg_current_xact_id(); PREPARE TRANSACTION 'elsewhere:x'");
    scan_t scan = s_scan();
    assert_int_equal (scan.n, 2); /* ours, and one that happens to have a colon; core tells them apart */
    admin ("ROLLBACK PREPARED 'no colon: but a space'", "ROLLBACK PREPARED 'foreign'", NULL);
    scan = s_scan();
    assert_int_equal (scan.n, 1);
    assert_string_equal (scan.last.gtrid, b.gtrid);
    assert_string_equal (scan.last.bqual, b.bqual);
    assert_int_equal (scan.last.format_id, 0x54584331);
    assert_status (commit_prepared (&b), TXC_RM_OK);
    server ("sql ROLLBACK PREPARED 'elsewhere:x'");
    done (&b);
}

/* --- lost in each phase ------------------------------------------------------ */

static void test_a_connection_lost_before_the_statement_is_no_outcome (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    assert_status (run (&b, DEBIT), TXC_RM_OK);
    s_kill_session (&b);
    assert_status (run (&b, DEBIT), TXC_RM_LOST);
    assert_int_equal (b.error.code, TXC_ERMFAIL);
    assert_false (plugin->connection->is_alive (b.conn));
    txc_rm_status_t answer;
    assert_status (run_last (&b, DEBIT, &answer), TXC_RM_LOST);
    assert_status (answer, TXC_RM_LOST);
    assert_status (vote (&b), TXC_RM_LOST);
    assert_status (end (&b, TXC_RM_END_ONE_PHASE), TXC_RM_LOST);
    assert_status (end (&b, TXC_RM_END_ROLLBACK), TXC_RM_LOST);
    assert_status (commit_prepared (&b), TXC_RM_LOST);
    assert_status (plugin->connection->ping (b.conn, AGENT_LOCK, &b.error), TXC_RM_LOST);
    done (&b);
}

static void test_a_connection_lost_at_prepare_is_no_vote (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    assert_status (run (&b, DEBIT), TXC_RM_OK);
    s_kill_session (&b);
    assert_status (vote (&b), TXC_RM_LOST);
    assert_int_equal (prepared(), 0);
    done (&b);
}

static void *s_kill_when_waiting (void *arg)
{
    (void) arg;
    admin_wait ("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'", "1");
    server ("kill");
    return NULL;
}

/* The server is killed during a prepare or a commit. After the restart, the scan or the marker must show
 * whether the operation took effect. */
static void test_a_server_killed_in_the_middle_of_a_phase_is_asked_afterwards (void **state)
{
    (void) state;
    static const char *const phases[] = {"prepare", "last", "commit", "one phase"};
    for (int phase = 0; phase < 4; phase++) {
        fresh_bank (NULL);
        branch_t b;
        begin (&b);
        txc_rm_status_t answer = TXC_RM_UNKNOWN;
        if (phase != 1)
            assert_status (run (&b, DEBIT), TXC_RM_OK);
        if (phase == 2)
            assert_status (vote (&b), TXC_RM_OK);
        await_standby (true);
        pthread_t thread;
        assert_int_equal (pthread_create (&thread, NULL, s_kill_when_waiting, NULL), 0);
        if (phase == 0)
            answer = vote (&b);
        else if (phase == 1)
            assert_status (run_last (&b, DEBIT, &answer), TXC_RM_LOST); /* one flush, one answer: none came */
        else if (phase == 2)
            answer = commit_prepared (&b);
        else
            answer = end (&b, TXC_RM_END_ONE_PHASE);
        assert_int_equal (pthread_join (thread, NULL), 0);
        if (answer != TXC_RM_LOST)
            fail_msg ("%s answered %d", phases[phase], (int) answer);
        done (&b);

        server ("start");
        await_standby (false);
        assert_int_equal (s_scan().n, phase < 2 ? 1 : 0);
        txc_rm_status_t committed = phase == 3 ? TXC_RM_ALONE : TXC_RM_OK;
        assert_status (settle (&b, false), phase < 2 ? TXC_RM_HELD : committed);
        assert_status (s_finish (&b.xid, true, &b.error), phase < 2 ? TXC_RM_OK : TXC_RM_ABSENT);
        assert_status (settle (&b, false), committed);
        assert_balance ("995");
    }
}

static void *s_vote (void *arg)
{
    assert_status (vote (arg), TXC_RM_OK);
    return NULL;
}

/* The agent would vote yes for a listed branch, and a failover would lose it. */
static void test_a_branch_that_its_synchronous_standby_lacks_is_not_listed (void **state)
{
    (void) state;
    branch_t b;
    pthread_t thread;
    begin (&b);
    assert_status (run (&b, DEBIT), TXC_RM_OK);
    await_standby (true);
    assert_int_equal (pthread_create (&thread, NULL, s_vote, &b), 0);
    admin_wait ("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'", "1");
    assert_int_equal (prepared(), 1);
    assert_int_equal (s_scan().n, 0);
    await_standby (false);
    assert_int_equal (pthread_join (thread, NULL), 0);
    assert_int_equal (s_scan().n, 1);
    assert_status (roll_back_prepared (&b), TXC_RM_OK);
    done (&b);
}

static void test_a_prepared_branch_survives_kill_9_with_its_locks (void **state)
{
    (void) state;
    branch_t b, other;
    begin (&b);
    assert_status (run (&b, DEBIT), TXC_RM_OK);
    assert_status (vote (&b), TXC_RM_OK);
    server ("kill");
    assert_status (commit_prepared (&b), TXC_RM_LOST);
    done (&b);
    txc_rm_error_t error;
    assert_status (plugin->connection->connect (rm, TXC_RM_WORK, &b.conn, &error), TXC_RM_LOST);
    assert_int_equal (error.code, TXC_ERMFAIL);
    server ("start");
    begin_with (&other, TXC_ISOLATION_DEFAULT, 100);
    assert_status (run (&other, DEBIT), TXC_RM_ERROR);
    assert_error (other, TXC_ERM, "55P03");
    assert_status (end (&other, TXC_RM_END_ROLLBACK), TXC_RM_OK);
    assert_int_equal (s_scan().n, 1);
    assert_status (s_finish (&b.xid, true, &b.error), TXC_RM_OK);
    assert_string_equal (admin_value ("SELECT bal FROM acct WHERE id = 1"), "995");
    done (&other);
}

static void test_an_end_by_hand_is_told_by_the_marker (void **state)
{
    (void) state;
    branch_t b = {.conn = connected()};
    for (int commit = 0; commit < 2; commit++) {
        begin_again (&b, TXC_ISOLATION_DEFAULT, 0);
        assert_status (run (&b, DEBIT), TXC_RM_OK);
        assert_status (vote (&b), TXC_RM_OK);
        char sql[2 * 65 + 32];
        snprintf (sql, sizeof sql, "%s PREPARED '%s:%s'", commit ? "COMMIT" : "ROLLBACK", b.gtrid, b.bqual);
        admin (sql, NULL);
        assert_status (commit_prepared (&b), TXC_RM_ABSENT);
        assert_status (s_finish (&b.xid, false, &b.error), TXC_RM_ABSENT);
        assert_status (settle (&b, false), commit ? TXC_RM_OK : TXC_RM_ABSENT);
    }
    done (&b);
}

/* --- fences -------------------------------------------------------------- */

static void *s_vote_anyhow (void *arg)
{
    vote (arg);
    return NULL;
}

/* The session is stopped, so a PREPARE that is sent to it can still be carried out later. */
static void test_a_fence_does_not_succeed_while_a_late_prepare_is_possible (void **state)
{
    (void) state;
    branch_t b, other;
    pthread_t thread;
    txc_rm_error_t error;
    txc_rm_conn_t *conn = recovering();
    begin (&other);
    begin (&b);
    assert_status (run (&b, DEBIT), TXC_RM_OK);
    assert_int_equal (kill (s_pid (&b), SIGSTOP), 0);
    assert_int_equal (pthread_create (&thread, NULL, s_vote_anyhow, &b), 0);
    txc_rm_status_t status = plugin->connection->fence (conn, b.conn, &error);
    assert_int_equal (kill (s_pid (&b), SIGCONT), 0);
    assert_status (status, TXC_RM_RETRY);
    while ((status = plugin->connection->fence (conn, b.conn, &error)) == TXC_RM_RETRY)
        ;
    assert_status (status, TXC_RM_OK);
    assert_string_equal (admin_value ("SELECT count(*) FROM pg_stat_activity WHERE pid = %d", s_pid (&b)),
                         "0");
    assert_int_equal (pthread_join (thread, NULL), 0);
    txc_rm_status_t wanted = prepared() ? TXC_RM_OK : TXC_RM_ABSENT;
    assert_status (s_finish (&b.xid, false, &error), wanted);
    assert_status (run (&other, DEBIT), TXC_RM_OK);
    plugin->connection->disconnect (&conn);
    done (&b);
    done (&other);
}

/* --- branches that cannot be finished now ---------------------------------------- */

static void *s_commit_behind_a_standby (void *arg)
{
    char sql[200];
    snprintf (sql, sizeof sql, "COMMIT PREPARED '%s'", (const char *) arg);
    PGconn *pg = admin_connect();
    PQclear (PQexec (pg, "SET synchronous_commit = on"));
    PGresult *result = PQexec (pg, sql);
    assert_int_equal (PQresultStatus (result), PGRES_COMMAND_OK);
    PQclear (result);
    PQfinish (pg);
    return NULL;
}

static void test_a_busy_branch_is_tried_again (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    assert_status (run (&b, DEBIT), TXC_RM_OK);
    assert_status (vote (&b), TXC_RM_OK);
    await_standby (true);
    char gid[140];
    snprintf (gid, sizeof gid, "%s:%s", b.gtrid, b.bqual);
    pthread_t thread;
    assert_int_equal (pthread_create (&thread, NULL, s_commit_behind_a_standby, gid), 0);
    admin_wait ("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'", "1");
    assert_status (commit_prepared (&b), TXC_RM_RETRY);
    assert_error (b, TXC_ERM, "55000");
    assert_status (roll_back_prepared (&b), TXC_RM_RETRY);
    await_standby (false);
    assert_int_equal (pthread_join (thread, NULL), 0);
    assert_status (commit_prepared (&b), TXC_RM_ABSENT);
    assert_status (settle (&b, false), TXC_RM_OK);
    done (&b);
}

static void test_a_branch_of_another_role_is_not_taken_for_absent (void **state)
{
    (void) state;
    txc_rm_xid_t xid = {.gtrid = "txc-x", .bqual = "foreign"};
    txc_rm_error_t error = {0};
    admin ("BEGIN", "SELECT pg_current_xact_id()", "PREPARE TRANSACTION 'txc-x:foreign'", NULL);
    assert_status (s_finish (&xid, true, &error), TXC_RM_RETRY);
    assert_int_equal (error.code, TXC_ECONFIG);
    assert_non_null (strstr (error.text, "as the role postgres"));
    admin ("ROLLBACK PREPARED 'txc-x:foreign'", NULL);
    assert_status (s_finish (&xid, true, &error), TXC_RM_ABSENT);
}

static void test_the_recovery_role_finishes_as_the_owner_and_does_not_keep_that_role (void **state)
{
    (void) state;
    txc_rm_conn_t *conn = recovering();
    txc_rm_xid_t xid = {.gtrid = "txc-x", .bqual = "shop", .key.mode = 'p'};
    txc_rm_error_t error = {0};
    install ("bank", "postgres", "--group 'the Shop'");
    for (int commit = 0; commit < 2; commit++) {
        admin ("SET ROLE \"the Shop\"", "BEGIN", "SELECT pg_current_xact_id()",
               "PREPARE TRANSACTION 'txc-x:shop'", NULL);
        /* This transaction has no marker, so its commit does not count as that of the branch. */
        assert_status (plugin->recovery->finish (conn, &xid, commit, &error),
                       commit ? TXC_RM_ABSENT : TXC_RM_OK);
        assert_int_equal (prepared(), 0);
        assert_status (plugin->markers->settle (conn, &xid.key, false, &error), TXC_RM_ABSENT);
    }
    plugin->connection->disconnect (&conn);
    admin ("DROP OWNED BY \"the Shop\"", "DROP ROLE \"the Shop\"", NULL);
}

static void test_the_recovery_role_runs_no_branch (void **state)
{
    (void) state;
    branch_t b = {.conn = recovering()};
    identify (&b);
    assert_status (plugin->branch->start (b.conn, &b.xid, &(txc_rm_branch_options_t){0}, &b.error),
                   TXC_RM_ERROR);
    assert_status (run (&b, DEBIT), TXC_RM_ERROR);
    assert_balance ("1000");
    done (&b);
}

/* --- failover ------------------------------------------------------------ */

static void test_a_promoted_standby_has_the_marker_exactly_if_it_has_the_commit (void **state)
{
    (void) state;
    char standby[256], conninfo[512];
    snprintf (standby, sizeof standby, "%s-standby", cluster());
    branch_t kept, lost;
    txc_rm_identity_t before, after;
    txc_rm_error_t error;
    txc_rm_conn_t *conn = recovering();
    assert_status (plugin->connection->identify (conn, &before, &error), TXC_RM_OK);
    plugin->connection->disconnect (&conn);
    for (int i = 0; i < 2; i++) {
        branch_t *b = i ? &lost : &kept;
        if (b == &lost)
            server ("start-standby %s", standby);
        begin (b);
        assert_status (run (b, DEBIT), TXC_RM_OK);
        assert_status (vote (b), TXC_RM_OK);
        assert_status (commit_prepared (b), TXC_RM_OK);
        done (b);
    }
    snprintf (conninfo, sizeof conninfo, "host=%s user=txagent dbname=bank", standby);
    configure ((config_t[]){{"conninfo", conninfo}, {NULL, NULL}});
    assert_status (plugin->connection->connect (rm, TXC_RM_RECOVERY, &conn, &error), TXC_RM_LOST);
    assert_non_null (strstr (error.text, "standby"));
    server ("promote-standby");
    conn = recovering();
    assert_status (plugin->connection->ping (conn, AGENT_LOCK, &error), TXC_RM_ERROR);
    assert_status (plugin->connection->identify (conn, &after, &error), TXC_RM_OK);
    assert_int_equal (after.database, before.database);
    assert_status (settle (&kept, false), TXC_RM_OK);
    assert_status (settle (&lost, false), TXC_RM_ABSENT);
    plugin->connection->disconnect (&conn);
}

const struct CMUnitTest pgsql_recovery_tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown (name, fresh_bank, nothing_left)
    TEST (test_a_scan_lists_what_is_prepared_in_this_database_only),
    TEST (test_a_connection_lost_before_the_statement_is_no_outcome),
    TEST (test_a_connection_lost_at_prepare_is_no_vote),
    TEST (test_a_server_killed_in_the_middle_of_a_phase_is_asked_afterwards),
    TEST (test_a_branch_that_its_synchronous_standby_lacks_is_not_listed),
    TEST (test_a_prepared_branch_survives_kill_9_with_its_locks),
    TEST (test_an_end_by_hand_is_told_by_the_marker),
    TEST (test_a_fence_does_not_succeed_while_a_late_prepare_is_possible),
    TEST (test_a_busy_branch_is_tried_again),
    TEST (test_a_branch_of_another_role_is_not_taken_for_absent),
    TEST (test_the_recovery_role_finishes_as_the_owner_and_does_not_keep_that_role),
    TEST (test_the_recovery_role_runs_no_branch),
    TEST (test_a_promoted_standby_has_the_marker_exactly_if_it_has_the_commit),
};
const size_t pgsql_recovery_count = sizeof pgsql_recovery_tests / sizeof pgsql_recovery_tests[0];
