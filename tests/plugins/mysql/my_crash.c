/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_crash.c - kill -9 of the server in each phase of a branch.
 */
#include "config.h"

#include "my_fixture.h"

#include <signal.h>

static const char s_take[] = "UPDATE acct SET bal = bal - 10 WHERE id = 0";

/* The default action of SIGPIPE would end this very program. */
static void s_crash (void)
{
    assert_true (signal (SIGPIPE, SIG_DFL) != SIG_ERR);
    fx_server ("restart");
}

static void active_branch_is_lost (void **state)
{
    (void) state;
    txc_rm_error_t error;
    fx_branch_t branch[5];
    for (int i = 0; i < 5; i++) {
        fx_begin (&branch[i], NULL);
        if (i > 0)
            assert_status (
                fx_exec (&branch[i], i < 4 ? "UPDATE notes SET text = 'x' WHERE id = 1" : "SELECT 1"),
                TXC_RM_OK);
    }
    s_crash();
    assert_status (fx_exec (&branch[0], s_take), TXC_RM_LOST); /* started */
    assert_status (fx_exec (&branch[1], s_take), TXC_RM_LOST);
    assert_status (fx_prepare (&branch[2]), TXC_RM_LOST);
    assert_status (fx_commit_one_phase (&branch[3]), TXC_RM_LOST);
    assert_status (fx_commit_read_only (&branch[4]), TXC_RM_LOST);
    for (int i = 0; i < 5; i++) {
        assert_false (fx_rm->connection->is_alive (branch[i].conn));
        assert_status (fx_prepare (&branch[i]), TXC_RM_LOST);
        assert_status (fx_rollback_active (&branch[i]), TXC_RM_LOST);
        assert_status (fx_rm->connection->ping (branch[i].conn, FX_LOCK, &error), TXC_RM_LOST);
        assert_false (fx_listed (&branch[i]));
        fx_end (&branch[i]);
    }
    assert_balance (0, "100");
}

static void prepared_branch_survives (void **state)
{
    (void) state;
    fx_branch_t branch, other;
    txc_rm_error_t error;
    for (int commit = 0; commit < 2; commit++) {
        fx_begin (&branch, NULL);
        assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
        assert_status (fx_prepare (&branch), TXC_RM_OK);
        s_crash();
        assert_true (fx_listed (&branch));
        assert_status (commit ? fx_commit (&branch) : fx_rollback (&branch), TXC_RM_LOST);
        other = branch;
        other.conn = fx_recovery (fx_bank);
        assert_status (fx_settle (&branch.id.xid.key, false), TXC_RM_HELD);
        /* Its session went with the server. */
        assert_status (fx_rm->connection->fence (other.conn, branch.conn, &error), TXC_RM_OK);
        assert_status (commit ? fx_commit (&other) : fx_rollback (&other), TXC_RM_OK);
        assert_balance (0, commit ? "90" : "100");
        assert_status (fx_settle (&branch.id.xid.key, false), commit ? TXC_RM_OK : TXC_RM_ABSENT);
        assert_false (fx_listed (&branch));
        fx_end (&branch);
        fx_end (&other);
    }
}

/* After a crash of the server, a prepared branch still locks the rows that it has changed. */
static void prepared_branch_keeps_its_rows (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
    assert_status (fx_prepare (&branch), TXC_RM_OK);
    fx_end (&branch);
    s_crash();
    fx_admin ("SET innodb_lock_wait_timeout = 1");
    assert_int_equal (fx_admin_try ("UPDATE bank.acct SET bal = 0 WHERE id = 0"), 1205);
    txc_rm_conn_t *other = fx_recovery (fx_bank);
    assert_status (fx_commit_from (other, &branch), TXC_RM_OK);
    fx_disconnect (&other);
    assert_balance (0, "90");
}

static void committed_branch_is_durable (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
    assert_status (fx_prepare (&branch), TXC_RM_OK);
    assert_status (fx_commit (&branch), TXC_RM_OK);
    s_crash();
    assert_false (fx_listed (&branch));
    assert_balance (0, "90");
    fx_end (&branch);
}

/* From now until its next crash, MariaDB writes its log only if a statement forces it.  The server has three
 * other reasons to write it:
 *
 *   - A timer flushes the log when the server starts, and then as often as innodb_flush_log_at_timeout says.
 *   - A thread commits new statistics of tables.  The restart empties its queue.
 *   - The page cleaner moves the checkpoint to the oldest changed page, one second after a start.  Then the
 *     checkpoint stays, because an idle server does not write the pages that its recovery has changed. */
static void s_stop_background_log_writes (void)
{
    s_crash();
    fx_admin ("SET GLOBAL innodb_flush_log_at_timeout = 2700, GLOBAL innodb_stats_auto_recalc = OFF");
    fx_wait ("1", "SELECT VARIABLE_VALUE > 0 FROM information_schema.GLOBAL_STATUS"
                  " WHERE VARIABLE_NAME = 'Innodb_background_log_sync'");
    fx_admin ("SET GLOBAL innodb_monitor_enable = 'log_lsn_%%'");
    fx_wait ("1", "SELECT COUNT(*) = 2 AND MIN(`COUNT`) > 0 AND MIN(`COUNT`) = MAX(`COUNT`)"
                  " FROM information_schema.INNODB_METRICS"
                  " WHERE NAME IN ('log_lsn_last_checkpoint', 'log_lsn_buf_pool_oldest')");
}

/* MariaDB does not fsync XA ROLLBACK, so a crash just after it brings the branch back as prepared. An agent
 * must therefore be able to roll back the same branch again at any later time. */
static void rolled_back_branch_reappears (void **state)
{
    (void) state;
    fx_needs_mariadb();
    s_stop_background_log_writes();
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
    assert_status (fx_prepare (&branch), TXC_RM_OK);
    assert_status (fx_rollback (&branch), TXC_RM_OK);
    s_crash();
    txc_rm_conn_t *other = fx_recovery (fx_bank);
    assert_true (fx_listed (&branch));
    assert_status (fx_rollback_from (other, &branch), TXC_RM_OK);
    assert_false (fx_listed (&branch));
    assert_balance (0, "100");
    fx_disconnect (&other);
    fx_end (&branch);
}

static void unreachable_server_is_lost (void **state)
{
    (void) state;
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t error = {0};
    fx_server ("kill");
    assert_status (fx_rm->connection->connect (fx_bank, TXC_RM_WORK, &conn, &error), TXC_RM_LOST);
    assert_int_equal (error.code, TXC_ERMFAIL);
    assert_non_null (strstr (error.text, "cannot connect"));
    fx_server ("start");
    conn = fx_connect (fx_bank);
    assert_status (fx_rm->connection->ping (conn, FX_LOCK, &error), TXC_RM_OK);
    fx_disconnect (&conn);
}

/* Returns a new connection of an application whose session has this number, in a transaction. */
static MYSQL *s_stranger (unsigned long session)
{
    MYSQL *my = fx_app_connection();
    while (mysql_thread_id (my) < session) {
        mysql_close (my);
        my = fx_app_connection();
    }
    assert_int_equal (mysql_thread_id (my), session);
    assert_int_equal (fx_try (my, "BEGIN"), 0);
    return my;
}

static void s_no_session (void *arg, const txc_rm_session_t *session)
{
    (void) arg;
    fail_msg ("session %d is listed", (int) session->session);
}

/* The server tells its start in whole seconds, so both runs should start in the same second. */
static void stranger_is_not_killed_for_a_branch_from_before_the_restart (void **state)
{
    (void) state;
    fx_branch_t branch;
    txc_rm_error_t error;
    struct timespec now;
    clock_gettime (CLOCK_REALTIME, &now);
    now = (struct timespec){.tv_sec = now.tv_sec + 1};
    assert_int_equal (clock_nanosleep (CLOCK_REALTIME, TIMER_ABSTIME, &now, NULL), 0);
    s_crash();
    for (int i = 0; i < 50; i++)
        mysql_close (fx_admin_connection());
    fx_begin (&branch, NULL);
    assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
    assert_status (fx_prepare (&branch), TXC_RM_OK);
    s_crash();

    txc_rm_conn_t *other = fx_recovery (fx_bank);
    MYSQL *stranger = s_stranger (branch.session);
    assert_status (fx_rm->connection->fence (other, branch.conn, &error), TXC_RM_OK);
    assert_status (fx_rm->sessions->list_sessions (other, FX_RM, s_no_session, NULL, &error), TXC_RM_OK);
    assert_status (fx_rm->sessions->end_session (other, &branch.id.xid, false, &error), TXC_RM_OK);
    assert_status (fx_rm->sessions->end_session (other, &branch.id.xid, true, &error), TXC_RM_OK);
    assert_int_equal (fx_try (stranger, "COMMIT"), 0);
    assert_status (fx_commit_from (other, &branch), TXC_RM_OK);
    mysql_close (stranger);
    fx_disconnect (&other);
    fx_end (&branch);
}

/* A failover leads the agent to another server, whose sessions have the same numbers. */
static void stranger_is_not_killed_on_another_server_that_started_in_the_same_second (void **state)
{
    (void) state;
    txc_rm_error_t error;
    char socket[256];
    snprintf (socket, sizeof socket, "%s.twin/sock", getenv ("TXC_TEST_SERVER"));
    fx_server ("restart_with_twin");

    /* Each connection raises the number of the twin's next session. */
    txc_rm_t *twin = fx_open ("bank", "socket", socket);
    txc_rm_conn_t *other = fx_recovery (fx_bank), *dead = NULL;
    MYSQL *stranger = fx_app_connection();
    do {
        if (dead)
            fx_disconnect (&dead);
        assert_status (fx_rm->connection->connect (twin, TXC_RM_WORK, &dead, &error), TXC_RM_OK);
    } while (fx_rm->sessions->session (dead) <= mysql_thread_id (stranger));
    mysql_close (stranger);

    stranger = s_stranger ((unsigned long) fx_rm->sessions->session (dead));
    assert_status (fx_rm->connection->fence (other, dead, &error), TXC_RM_OK);
    assert_int_equal (fx_try (stranger, "COMMIT"), 0);

    mysql_close (stranger);
    fx_disconnect (&dead);
    fx_disconnect (&other);
    fx_rm->connection->close (&twin);
}

int my_crash_tests (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup (active_branch_is_lost, fx_fresh),
        cmocka_unit_test_setup (prepared_branch_survives, fx_fresh),
        cmocka_unit_test_setup (prepared_branch_keeps_its_rows, fx_fresh),
        cmocka_unit_test_setup (committed_branch_is_durable, fx_fresh),
        cmocka_unit_test_setup (rolled_back_branch_reappears, fx_fresh),
        cmocka_unit_test_setup (unreachable_server_is_lost, fx_fresh),
        cmocka_unit_test_setup (stranger_is_not_killed_for_a_branch_from_before_the_restart, fx_fresh),
        cmocka_unit_test_setup (stranger_is_not_killed_on_another_server_that_started_in_the_same_second,
                                fx_fresh),
    };
    return cmocka_run_group_tests_name ("crashes", tests, fx_setup, fx_teardown);
}
