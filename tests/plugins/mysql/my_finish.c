/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_finish.c - prepared branches: ended by their own connection or another;
 * held, late, refused; fencing.
 */
#include "config.h"

#include "my_fixture.h"

#include <sys/stat.h>
#include <unistd.h>

static const char s_take[] = "UPDATE acct SET bal = bal - 10 WHERE id = 0";

/* A prepared branch that has taken 10 from account 0. */
static void s_prepared (fx_branch_t *branch, txc_rm_conn_t *conn)
{
    fx_begin (branch, conn);
    assert_status (fx_exec (branch, s_take), TXC_RM_OK);
    assert_status (fx_prepare (branch), TXC_RM_OK);
}

/* --- who may end it ---------------------------------------------------------------------- */

/* MariaDB answers error 1397 (unknown XID) for a branch that another session still holds, although XA RECOVER
 * lists the branch. The plugin must report such a branch as held, not as absent. */
static void held_by_its_owner_is_not_absent (void **state)
{
    (void) state;
    fx_branch_t branch;
    txc_rm_conn_t *other = fx_recovery (fx_bank);
    s_prepared (&branch, NULL);
    if (!fx_detaches) {
        assert_status (fx_commit_from (other, &branch), TXC_RM_HELD);
        assert_status (fx_rollback_from (other, &branch), TXC_RM_HELD);
    }
    assert_true (fx_listed (&branch));
    fx_end (&branch);
    assert_status (fx_commit_detached (other, &branch), TXC_RM_OK);
    assert_balance (0, "90");
    assert_status (fx_commit_from (other, &branch), TXC_RM_ABSENT);
    assert_int_equal (branch.error.code, TXC_ENOTA);
    assert_status (fx_rollback_from (other, &branch), TXC_RM_ABSENT);
    fx_disconnect (&other);
}

/* Nor is one whose session has autocommit off and did something else before (the server would answer 1400).
 */
static void connection_with_a_branch_is_retry (void **state)
{
    (void) state;
    fx_branch_t branch, own;
    s_prepared (&branch, NULL);
    fx_end (&branch);
    fx_begin (&own, NULL);
    assert_status (fx_exec (&own, "UPDATE acct SET bal = bal + 1 WHERE id = 1"), TXC_RM_OK);
    assert_status (fx_commit_from (own.conn, &branch), TXC_RM_RETRY);
    assert_status (fx_rollback_active (&own), TXC_RM_OK);
    assert_status (fx_commit_detached (own.conn, &branch), TXC_RM_OK);
    /* And takes up branches again. */
    fx_begin (&own, own.conn);
    assert_status (fx_exec (&own, s_take), TXC_RM_OK);
    assert_status (fx_rollback_active (&own), TXC_RM_OK);
    assert_balance (0, "90");
    fx_end (&own);
}

/* Another program's XIDs hold any bytes: skipped, while ours beside them are found. */
static void foreign_branches_are_skipped (void **state)
{
    (void) state;
    fx_branch_t branch;
    static const char *const foreign[] = {"X'00ff27',X'',1", "X'61',X'0a',2", "'with space','b',3"};
    s_prepared (&branch, NULL);
    fx_admin ("USE bank");
    for (int i = 0; i < 3; i++) {
        fx_admin ("XA START %s", foreign[i]);
        fx_admin ("INSERT INTO notes VALUES (%d, 'foreign')", 100 + i);
        fx_admin ("XA END %s", foreign[i]);
        fx_admin ("XA PREPARE %s", foreign[i]);
        assert_true (fx_listed (&branch));
        fx_admin ("XA ROLLBACK %s", foreign[i]);
    }
    assert_status (fx_rollback (&branch), TXC_RM_OK);
    fx_end (&branch);
}

/* --- a server that cannot just now ------------------------------------------------------------ */

static void prepare_under_read_lock_is_rolled_back (void **state)
{
    (void) state;
    fx_branch_t branch = {.conn = fx_connect (fx_bank)};
    assert_status (fx_start (&branch, 0, 1000), TXC_RM_OK);
    assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
    fx_admin ("FLUSH TABLES WITH READ LOCK");
    assert_status (fx_prepare (&branch), TXC_RM_ROLLED_BACK);
    assert_int_equal (branch.error.native, 1205);
    assert_says (branch.error, "backup");
    fx_admin ("UNLOCK TABLES");
    assert_false (fx_listed (&branch));
    assert_balance (0, "100");
    fx_begin (&branch, branch.conn);
    assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
    assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    fx_end (&branch);
}

static void commit_under_read_lock_stays_prepared (void **state)
{
    (void) state;
    fx_branch_t branch = {.conn = fx_connect (fx_bank)};
    assert_status (fx_start (&branch, 0, 1000), TXC_RM_OK);
    assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
    assert_status (fx_prepare (&branch), TXC_RM_OK);
    fx_admin ("FLUSH TABLES WITH READ LOCK");
    assert_status (fx_commit (&branch), TXC_RM_RETRY);
    assert_int_equal (branch.error.native, 1205);
    fx_admin ("UNLOCK TABLES");
    assert_true (fx_listed (&branch));
    assert_status (fx_commit (&branch), TXC_RM_OK);
    assert_balance (0, "90");
    fx_end (&branch);
}

static void one_phase_under_read_lock_is_rolled_back (void **state)
{
    (void) state;
    fx_branch_t branch = {.conn = fx_connect (fx_bank)};
    assert_status (fx_start (&branch, 0, 1000), TXC_RM_OK);
    assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
    fx_admin ("FLUSH TABLES WITH READ LOCK");
    assert_status (fx_commit_one_phase (&branch), TXC_RM_ROLLED_BACK);
    fx_admin ("UNLOCK TABLES");
    assert_balance (0, "100");
    fx_end (&branch);
}

static const char s_waiting_prepare[] =
    "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for%lock'";

static void *s_commit_one_phase (void *arg)
{
    fx_branch_t *branch = arg;
    return (void *) (intptr_t) fx_commit_one_phase (branch);
}

/* The marker waits for the backup, and so would XA ROLLBACK. */
static void cancelled_one_phase_is_rolled_back (void **state)
{
    (void) state;
    fx_needs_mariadb();
    fx_branch_t branch = {.conn = fx_connect (fx_bank)};
    for (int i = 0; i < 2; i++) {
        fx_begin (&branch, branch.conn);
        assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
        if (i == 0)
            assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    }
    fx_admin ("FLUSH TABLES WITH READ LOCK");
    pthread_t thread;
    void *status;
    assert_int_equal (pthread_create (&thread, NULL, s_commit_one_phase, &branch), 0);
    fx_wait ("1", s_waiting_prepare);
    fx_rm->connection->cancel (branch.conn);
    assert_int_equal (pthread_join (thread, &status), 0);
    fx_admin ("UNLOCK TABLES");
    assert_status ((txc_rm_status_t) (intptr_t) status, TXC_RM_ROLLED_BACK);
    assert_int_equal (branch.error.native, 1317);
    assert_balance (0, "100");
    fx_end (&branch);
}

static void cancelled_prepare_is_rolled_back (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
    fx_admin ("FLUSH TABLES WITH READ LOCK");
    fx_thread_t thread;
    fx_thread_start (&thread, &branch, NULL);
    fx_wait ("1", s_waiting_prepare);
    fx_rm->connection->cancel (branch.conn);
    assert_status (fx_thread_join (&thread), TXC_RM_ROLLED_BACK);
    assert_int_equal (branch.error.native, 1317);
    fx_admin ("UNLOCK TABLES");
    assert_false (fx_listed (&branch));
    assert_balance (0, "100");
    fx_end (&branch);
}

/* The session waits inside the procedure that inserts the marker, where the work account cannot see it.
 * cut_off must not take the session for lost, and cancel must still reach it. */
static void marker_that_waits_for_a_backup_is_not_cut_off_but_can_be_cancelled (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_thread_t thread;
    fx_admin ("REVOKE %s ON *.* FROM txagent_recovery@localhost", FX_CONNECTION_ADMIN);
    txc_rm_status_t status[2];
    for (int cancel = 0; cancel < 2; cancel++) {
        fx_begin (&branch, NULL);
        assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
        fx_admin ("FLUSH TABLES WITH READ LOCK");
        fx_thread_start (&thread, &branch, NULL);
        fx_wait ("1", s_waiting_prepare);
        if (cancel)
            fx_rm->connection->cancel (branch.conn);
        else
            fx_rm->connection->cut_off (branch.conn, TXC_RM_CUT_UNLESS_WORKING);
        fx_admin ("UNLOCK TABLES");
        status[cancel] = fx_thread_join (&thread);
        fx_rollback (&branch);
        fx_end (&branch);
    }
    fx_admin ("GRANT %s ON *.* TO txagent_recovery@localhost", FX_CONNECTION_ADMIN);
    assert_status (status[0], TXC_RM_OK);
    assert_status (status[1], TXC_RM_LOST);
}

/* A cancel that comes when nothing runs harms no later vote. */
static void late_cancel_is_harmless (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    for (int i = 0; i < 20; i++) {
        assert_status (fx_exec (&branch, s_take), TXC_RM_OK);
        fx_rm->connection->cancel (branch.conn);
        txc_rm_status_t vote = fx_prepare (&branch);
        if (vote == TXC_RM_OK) {
            fx_rm->connection->cancel (branch.conn);
            assert_status (fx_rollback_from (branch.conn, &branch), TXC_RM_OK);
        } else {
            assert_status (vote, TXC_RM_ROLLED_BACK);
        }
        assert_false (fx_listed (&branch));
        fx_rm->connection->cancel (branch.conn);
        fx_begin (&branch, branch.conn);
    }
    assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    assert_balance (0, "100");
    fx_end (&branch);
}

static void read_only_server_is_retry (void **state)
{
    (void) state;
    fx_needs_mariadb();
    fx_branch_t branch;
    s_prepared (&branch, NULL);
    fx_admin ("SET GLOBAL read_only = 1");
    assert_status (fx_commit (&branch), TXC_RM_RETRY);
    assert_int_equal (branch.error.native, 1290);
    fx_admin ("SET GLOBAL read_only = 0");
    assert_status (fx_commit (&branch), TXC_RM_OK);
    assert_balance (0, "90");
    fx_end (&branch);
}

/* --- a late PREPARE ---------------------------------------------------------------------------- */

/* The newest socket of this process. */
static int s_newest_socket (void)
{
    int newest = -1;
    for (int fd = 0; fd < 1024; fd++) {
        struct stat st;
        if (fstat (fd, &st) == 0 && S_ISSOCK (st.st_mode))
            newest = fd;
    }
    return newest;
}

/* A branch whose connection is lost while the server still works on its PREPARE.  The client gives up after
 * three seconds; a copy of its socket keeps the server from noticing, as a cut cable would. */
typedef struct s_late {
    txc_rm_t *rm;
    fx_branch_t branch;
    int cable;
} s_late_t;

static void s_lose_prepare (s_late_t *late)
{
    late->rm = fx_open ("bank", "read_timeout", "3s");
    fx_begin (&late->branch, fx_connect (late->rm));
    late->cable = dup (s_newest_socket());
    assert_true (late->cable >= 0);
    assert_status (fx_exec (&late->branch, s_take), TXC_RM_OK);
    fx_admin ("FLUSH TABLES WITH READ LOCK");
    assert_status (fx_prepare (&late->branch), TXC_RM_LOST);
    assert_false (fx_rm->connection->is_alive (late->branch.conn));
    fx_wait ("1", s_waiting_prepare);
}

static void s_late_end (s_late_t *late)
{
    close (late->cable);
    fx_end (&late->branch);
    fx_rm->connection->close (&late->rm);
}

/* Without a fence the branch is absent first and appears later: nobody may conclude anything from its
 * absence. */
static void late_prepare_appears_after_absent (void **state)
{
    (void) state;
    fx_needs_mariadb(); /* MySQL gets XA PREPARE only after the marker, which waits for the lock instead. */
    s_late_t late;
    txc_rm_conn_t *other = fx_recovery (fx_bank);
    s_lose_prepare (&late);
    assert_status (fx_rollback_from (other, &late.branch), TXC_RM_ABSENT);
    assert_false (fx_listed (&late.branch));
    fx_admin ("UNLOCK TABLES");
    char command[96]; /* The session stops waiting for the lock before it has prepared the branch. */
    snprintf (command, sizeof command, "SELECT COMMAND FROM information_schema.PROCESSLIST WHERE ID = %lu",
              late.branch.session);
    fx_wait ("Sleep", command);
    assert_true (fx_listed (&late.branch));
    close (late.cable); /* now the server notices */
    late.cable = -1;
    assert_status (fx_rollback_detached (other, &late.branch), TXC_RM_OK);
    assert_balance (0, "100");
    s_late_end (&late);
    fx_disconnect (&other);
}

/* With the fence an absence is final. */
static void fence_ends_a_late_prepare (void **state)
{
    (void) state;
    s_late_t late;
    txc_rm_error_t error;
    txc_rm_conn_t *other = fx_recovery (fx_bank);
    s_lose_prepare (&late);
    assert_status (fx_rm->connection->fence (other, late.branch.conn, &error), TXC_RM_OK);
    assert_string_equal (fx_value ("%s", s_waiting_prepare), "0");
    assert_false (fx_listed (&late.branch));
    fx_admin ("UNLOCK TABLES");
    assert_false (fx_listed (&late.branch));
    assert_status (fx_rollback_from (other, &late.branch), TXC_RM_ABSENT);
    assert_balance (0, "100");
    s_late_end (&late);
    fx_disconnect (&other);
}

/* --- fencing --------------------------------------------------------------------------------------- */

/* The recovery account has the privilege to end sessions only if applications enlist their connections. */
static void fence_frees_a_held_branch_without_a_privilege (void **state)
{
    (void) state;
    fx_branch_t branch;
    txc_rm_error_t error;
    fx_admin ("REVOKE %s ON *.* FROM txagent_recovery@localhost", FX_CONNECTION_ADMIN);
    txc_rm_conn_t *other = fx_recovery (fx_bank);
    s_prepared (&branch, NULL);
    txc_rm_status_t status = fx_rm->connection->fence (other, branch.conn, &error);
    fx_admin ("GRANT %s ON *.* TO txagent_recovery@localhost", FX_CONNECTION_ADMIN);
    assert_status (status, TXC_RM_OK);
    fx_expect_ended (branch.session);
    assert_status (fx_commit_from (other, &branch), TXC_RM_OK);
    assert_balance (0, "90");
    assert_status (fx_rm->connection->fence (other, branch.conn, &error), TXC_RM_OK);
    assert_status (fx_commit (&branch), TXC_RM_LOST);
    assert_false (fx_rm->connection->is_alive (branch.conn));
    fx_end (&branch);
    fx_disconnect (&other);
}

int my_finish_tests (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup (held_by_its_owner_is_not_absent, fx_fresh),
        cmocka_unit_test_setup (connection_with_a_branch_is_retry, fx_fresh),
        cmocka_unit_test_setup (foreign_branches_are_skipped, fx_fresh),
        cmocka_unit_test_setup (prepare_under_read_lock_is_rolled_back, fx_fresh),
        cmocka_unit_test_setup (commit_under_read_lock_stays_prepared, fx_fresh),
        cmocka_unit_test_setup (one_phase_under_read_lock_is_rolled_back, fx_fresh),
        cmocka_unit_test_setup (cancelled_one_phase_is_rolled_back, fx_fresh),
        cmocka_unit_test_setup (cancelled_prepare_is_rolled_back, fx_fresh),
        cmocka_unit_test_setup (marker_that_waits_for_a_backup_is_not_cut_off_but_can_be_cancelled, fx_fresh),
        cmocka_unit_test_setup (late_cancel_is_harmless, fx_fresh),
        cmocka_unit_test_setup (read_only_server_is_retry, fx_fresh),
        cmocka_unit_test_setup (late_prepare_appears_after_absent, fx_fresh),
        cmocka_unit_test_setup (fence_ends_a_late_prepare, fx_fresh),
        cmocka_unit_test_setup (fence_frees_a_held_branch_without_a_privilege, fx_fresh),
    };
    return cmocka_run_group_tests_name ("prepared branches", tests, fx_setup, fx_teardown);
}
