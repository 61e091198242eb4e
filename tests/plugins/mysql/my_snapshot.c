/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_snapshot.c - snapshots, as far as they differ from those of other plugins (rm_contract.c).
 */
#include "config.h"

#include "my_fixture.h"

#define READ  "SELECT bal FROM acct WHERE id = 1"
#define DEBIT "UPDATE bank.acct SET bal = bal - 5 WHERE id = 1"

static void s_connect (fx_branch_t *branch)
{
    *branch = (fx_branch_t){.conn = fx_connect (fx_bank)};
    fx_new_xid (&branch->id);
}

static void s_take (fx_branch_t *branch, txc_rm_snapshot_t step)
{
    assert_status (fx_snapshot (branch, TXC_RM_RESERVE), TXC_RM_OK);
    assert_status (fx_snapshot (branch, step), TXC_RM_OK);
}

static void s_finish (fx_branch_t *branch)
{
    assert_status (fx_rollback_active (branch), TXC_RM_OK);
    fx_end (branch);
}

static bool s_can_isolate (void)
{
    return fx_value ("SHOW VARIABLES LIKE 'innodb_snapshot_isolation'")[0] != '\0';
}

static void a_snapshot_refuses_what_could_end_it_or_read_newer_rows (void **state)
{
    (void) state;
    static const char *const sqls[] = {
        "CALL commits()",      READ " LOCK IN SHARE MODE", READ " for /* all */ share",
        "SET @x = (" READ ")", "DO @x := (" READ ")",      "CREATE TEMPORARY TABLE copy " READ,
        "SELECT 1; COMMIT",    READ " FOR UPDATE"};
    fx_branch_t branch;
    fx_create ("PROCEDURE", "commits", "() BEGIN COMMIT; START TRANSACTION; END");
    s_connect (&branch);
    for (size_t i = 0; i < sizeof sqls / sizeof *sqls; i++) {
        s_take (&branch, TXC_RM_TAKE);
        if (fx_exec (&branch, sqls[i]) != TXC_RM_ERROR)
            fail_msg ("%s has run", sqls[i]);
        if (i < 6)
            assert_int_equal (branch.error.code, TXC_EREFUSED);
    }
    s_take (&branch, TXC_RM_TAKE);
    assert_status (fx_exec (&branch, "SELECT 'FOR SHARE' /* LOCK IN SHARE MODE */"), TXC_RM_OK);
    s_finish (&branch);
}

static void a_snapshot_refuses_a_locking_read_behind_a_parameter (void **state)
{
    (void) state;
    static const char *const sqls[] = {"SELECT bal FROM acct WHERE id = ? LOCK IN SHARE MODE",
                                       "SELECT bal FROM acct /*! WHERE id = ? LOCK IN SHARE MODE */"};
    fx_branch_t branch;
    s_connect (&branch);
    for (size_t i = 0; i < sizeof sqls / sizeof *sqls; i++) {
        s_take (&branch, TXC_RM_TAKE);
        assert_status (fx_exec_params (&branch, sqls[i], 1, (const char *[]){"1"}), TXC_RM_ERROR);
        assert_int_equal (branch.error.code, TXC_EREFUSED);
    }
    s_finish (&branch);
}

static void functions_read_from_the_snapshot_in_any_default_isolation (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_create ("FUNCTION", "balance", "() RETURNS INT READS SQL DATA RETURN (" READ ")");
    fx_admin ("SET GLOBAL TRANSACTION ISOLATION LEVEL READ COMMITTED");
    s_connect (&branch);
    fx_admin ("SET GLOBAL TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    s_take (&branch, TXC_RM_TAKE);
    fx_admin (DEBIT);
    assert_status (
        fx_exec_params (&branch, "SELECT bal, balance() FROM acct WHERE id = ?", 1, (const char *[]){"1"}),
        TXC_RM_OK);
    assert_string_equal (branch.rows, "100,100;");
    s_finish (&branch);
}

static void a_hidden_locking_read_fails_instead_of_leaving_the_snapshot (void **state)
{
    (void) state;
    if (!s_can_isolate())
        skip();
    fx_branch_t branch;
    fx_create ("FUNCTION", "locking", "() RETURNS INT READS SQL DATA RETURN (" READ " LOCK IN SHARE MODE)");
    s_connect (&branch);
    for (int i = 0; i < 2; i++) { /* the variable makes the plugin reset the session in between */
        s_take (&branch, TXC_RM_TAKE);
        fx_admin (DEBIT);
        assert_status (fx_exec (&branch, "SELECT @x := 1"), TXC_RM_OK);
        assert_status (fx_exec (&branch, "SELECT locking()"), TXC_RM_ERROR);
        assert_int_equal (branch.error.native, 1020);
    }
    s_finish (&branch);
}

static void a_table_that_is_rebuilt_after_the_snapshot_cannot_be_read (void **state)
{
    (void) state;
    static const char *const sqls[] = {"TRUNCATE bank.rebuilt", "ALTER TABLE bank.rebuilt MODIFY n BIGINT"};
    for (size_t i = 0; i < sizeof sqls / sizeof *sqls; i++) {
        fx_branch_t branch;
        fx_create ("TABLE", "rebuilt", "(n INT) SELECT 1 AS n");
        s_connect (&branch);
        s_take (&branch, TXC_RM_TAKE);
        fx_admin ("%s", sqls[i]);
        assert_status (fx_exec (&branch, "SELECT n FROM rebuilt"), TXC_RM_ERROR);
        assert_int_equal (branch.error.native, 1412);
        s_finish (&branch);
    }
}

/* A reset would cost the next writer four round trips, and its prepared statements. */
static void a_snapshot_leaves_the_session_as_new_without_a_reset (void **state)
{
    (void) state;
    const char *count = "SHOW GLOBAL STATUS LIKE 'Com_change_db'";
    const char *settings = "SHOW SESSION VARIABLES WHERE Variable_name IN ('innodb_snapshot_isolation',"
                           " 'tx_read_only', 'transaction_read_only', 'session_track_state_change')";
    fx_branch_t branch;
    char expected[sizeof branch.rows], resets[sizeof branch.rows];
    fx_begin (&branch, NULL);
    assert_status (fx_exec (&branch, settings), TXC_RM_OK);
    strcpy (expected, branch.rows);
    assert_status (fx_prepare (&branch), TXC_RM_READ_ONLY);
    assert_status (fx_commit_read_only (&branch), TXC_RM_OK);

    s_take (&branch, TXC_RM_TAKE);
    assert_status (fx_exec (&branch, count), TXC_RM_OK);
    strcpy (resets, branch.rows);
    assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    assert_status (fx_start (&branch, 0, 0), TXC_RM_OK);
    assert_status (fx_exec (&branch, settings), TXC_RM_OK);
    assert_string_equal (branch.rows, expected);
#ifdef MARIADB_PACKAGE_VERSION /* with MySQL's library, the plugin resets the session after each branch */
    assert_status (fx_exec (&branch, count), TXC_RM_OK);
    assert_string_equal (branch.rows, resets);
#endif
    s_finish (&branch);
}

/* MySQL tells a snapshot's position only as a set of GTIDs, which are off by default. */
static void s_check_set_of_gtids (void)
{
    static const char *const modes[] = {"OFF", "OFF_PERMISSIVE", "ON_PERMISSIVE", "ON"};
    fx_branch_t branch;
    char expected[256];
    fx_admin ("SET GLOBAL enforce_gtid_consistency = ON");
    for (int i = 1; i <= 3; i++)
        fx_admin ("SET GLOBAL gtid_mode = %s", modes[i]);
    fx_admin (DEBIT);
    s_connect (&branch);
    s_take (&branch, TXC_RM_TAKE_POSITION);
    snprintf (expected, sizeof expected, "mysql,bank,NULL,NULL,%.200s;", fx_value ("SELECT @@gtid_executed"));
    for (int i = 2; i >= 0; i--)
        fx_admin ("SET GLOBAL gtid_mode = %s", modes[i]);
    fx_admin ("SET GLOBAL enforce_gtid_consistency = OFF");
    assert_string_equal (branch.rows, expected);
    s_finish (&branch);
}

static void the_snapshots_position_is_where_the_binary_log_ends (void **state)
{
    (void) state;
    fx_branch_t branch;
    char expected[256];
    snprintf (expected, sizeof expected, "%s,bank,NULL,NULL,NULL;", fx_is_mysql ? "mysql" : "mariadb");
    fx_admin (DEBIT);
    s_connect (&branch);
    s_take (&branch, TXC_RM_TAKE_POSITION);

    /* MySQL 9.6 has GTIDs by default, and 8.4 does not. */
    bool has_binlog = atoi (fx_value ("SELECT @@log_bin")) != 0;
    bool has_gtids = fx_is_mysql && has_binlog && strcmp (fx_value ("SELECT @@gtid_mode"), "ON") == 0;
    if (has_gtids)
        snprintf (expected, sizeof expected, "mysql,bank,NULL,NULL,%.200s;",
                  fx_value ("SELECT @@gtid_executed"));
    else if (!fx_is_mysql && has_binlog)
        snprintf (expected, sizeof expected, "mariadb,bank,NULL,%.200s;",
                  fx_value ("SELECT GROUP_CONCAT(VARIABLE_VALUE ORDER BY VARIABLE_NAME) FROM "
                            "information_schema.SESSION_STATUS WHERE VARIABLE_NAME IN "
                            "('binlog_snapshot_file', 'binlog_snapshot_position')"));
    assert_string_equal (branch.rows, expected);
    s_finish (&branch);
    if (fx_is_mysql && has_binlog && !has_gtids)
        s_check_set_of_gtids();
}

int my_snapshot_tests (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup (a_snapshot_refuses_what_could_end_it_or_read_newer_rows, fx_fresh),
        cmocka_unit_test_setup (a_snapshot_refuses_a_locking_read_behind_a_parameter, fx_fresh),
        cmocka_unit_test_setup (functions_read_from_the_snapshot_in_any_default_isolation, fx_fresh),
        cmocka_unit_test_setup (a_hidden_locking_read_fails_instead_of_leaving_the_snapshot, fx_fresh),
        cmocka_unit_test_setup (a_table_that_is_rebuilt_after_the_snapshot_cannot_be_read, fx_fresh),
        cmocka_unit_test_setup (a_snapshot_leaves_the_session_as_new_without_a_reset, fx_fresh),
        cmocka_unit_test_setup (the_snapshots_position_is_where_the_binary_log_ends, fx_fresh),
    };
    return cmocka_run_group_tests_name ("snapshots", tests, fx_setup, fx_teardown);
}
