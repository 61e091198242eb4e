/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pgsql_snapshot.c - snapshots, as far as they differ from those of other plugins (rm_contract.c).
 */
#include "pgsql_harness.h"

#include <stdio.h>

#define READ "SELECT bal FROM acct WHERE id = 1"

static void s_take (branch_t *b, txc_rm_snapshot_t step)
{
    assert_status (snapshot (b, TXC_RM_RESERVE), TXC_RM_OK);
    assert_status (snapshot (b, step), TXC_RM_OK);
}

static void s_connect (branch_t *b)
{
    *b = (branch_t){.conn = connected()};
    identify (b);
}

static void s_finish (branch_t *b)
{
    assert_status (end (b, TXC_RM_END_ROLLBACK), TXC_RM_OK);
    done (b);
}

/* An ordinary branch repeats such a first statement in a new transaction. */
static void test_a_stale_statement_does_not_begin_another_snapshot (void **state)
{
    (void) state;
    branch_t b;
    admin ("ALTER TABLE acct ADD COLUMN note varchar(10)", NULL);
    s_connect (&b);
    s_take (&b, TXC_RM_TAKE);
    for (int i = 0; i < 3; i++)
        assert_status (run (&b, "SELECT note FROM acct WHERE id = 1"), TXC_RM_OK);
    s_take (&b, TXC_RM_TAKE);
    admin (DEBIT, "ALTER TABLE acct ALTER note TYPE text", NULL);
    txc_rm_status_t status = run (&b, "SELECT note FROM acct WHERE id = 1");
    txc_rm_error_t error = b.error;
    s_finish (&b);
    admin ("ALTER TABLE acct DROP COLUMN note", NULL);
    assert_status (status, TXC_RM_ERROR);
    assert_int_equal (error.code, TXC_EBRANCH);
}

static void test_a_snapshot_cannot_be_changed_or_lock_rows (void **state)
{
    (void) state;
    static const char *const sqls[] = {READ " FOR SHARE", "SET TRANSACTION READ WRITE",
                                       "SET TRANSACTION ISOLATION LEVEL READ COMMITTED",
                                       "DO 'BEGIN COMMIT; END'", "COMMIT AND CHAIN"};
    branch_t b;
    s_connect (&b);
    for (size_t i = 0; i < sizeof sqls / sizeof *sqls; i++) {
        s_take (&b, TXC_RM_TAKE);
        if (run (&b, sqls[i]) != TXC_RM_ERROR)
            fail_msg ("%s has run", sqls[i]);
    }
    s_finish (&b);
}

/* Before version 16, the server obeys these statements at any time. */
static void test_a_snapshot_cannot_be_reset (void **state)
{
    (void) state;
    static const char *const sqls[] = {"RESET transaction_isolation", "RESET TRANSACTION ISOLATION LEVEL",
                                       "SET transaction_read_only TO DEFAULT",
                                       "SELECT set_config('transaction_isolation', NULL, true)"};
    branch_t b;
    s_connect (&b);
    for (size_t i = 0; i < sizeof sqls / sizeof *sqls; i++) {
        s_take (&b, TXC_RM_TAKE);
        if (run (&b, sqls[i]) != TXC_RM_ERROR)
            fail_msg ("%s has run", sqls[i]);
    }
    s_finish (&b);
}

/* The server itself would answer that the table is empty. */
static void test_a_table_that_is_rewritten_after_the_snapshot_is_an_error (void **state)
{
    (void) state;
    static const char *const sqls[] = {"TRUNCATE rewritten", "ALTER TABLE rewritten ALTER n TYPE int8"};
    for (size_t i = 0; i < sizeof sqls / sizeof *sqls; i++) {
        branch_t b;
        admin ("CREATE TABLE rewritten AS SELECT 1 AS n", "GRANT SELECT ON rewritten TO txagent", NULL);
        s_connect (&b);
        s_take (&b, TXC_RM_TAKE);
        admin (sqls[i], NULL);
        assert_status (run (&b, "SELECT count(*) FROM rewritten"), TXC_RM_ERROR);
        assert_string_equal (b.error.sqlstate, "40001");
        s_finish (&b);
        admin ("DROP TABLE rewritten", NULL);
    }
}

static void test_a_snapshot_gets_a_clean_session_and_leaves_one (void **state)
{
    (void) state;
    branch_t b;
    s_connect (&b);
    for (int i = 0; i < 2; i++) {
        s_take (&b, TXC_RM_TAKE);
        assert_status (run (&b, "SELECT current_setting('work_mem') = '7MB'"), TXC_RM_OK);
        assert_string_equal (b.output.cells, "f");
        assert_status (run (&b, "PREPARE mine AS SELECT 1"), TXC_RM_OK);
        assert_status (run (&b, "SET work_mem = '7MB'"), TXC_RM_OK);
    }
    assert_status (end (&b, TXC_RM_END_ROLLBACK), TXC_RM_OK);
    begin_again (&b, TXC_ISOLATION_DEFAULT, 0);
    assert_status (run (&b, "PREPARE mine AS SELECT 1"), TXC_RM_OK);
    assert_status (run (&b, "SHOW transaction_isolation"), TXC_RM_OK);
    assert_string_equal (b.output.cells, "read committed");
    s_finish (&b);
}

/* The open transaction has written to the log, but nothing has flushed that yet. */
static void test_the_snapshots_position_is_on_disk_and_behind_all_commits (void **state)
{
    (void) state;
    branch_t writer, b;
    char before[32], position[32];
    admin (DEBIT, NULL);
    snprintf (before, sizeof before, "%.31s", admin_value ("SELECT pg_current_wal_flush_lsn()"));
    s_connect (&b);
    begin (&writer);
    assert_status (run (&writer, DEBIT), TXC_RM_OK);
    s_take (&b, TXC_RM_TAKE_POSITION);
    assert_string_equal (b.output.names, "kind|database|identity|log|position");
    assert_int_equal (sscanf (b.output.cells, "postgresql|bank|~|1|%31s", position), 1);
    assert_string_equal (
        admin_value ("SELECT '%s'::pg_lsn BETWEEN '%s' AND pg_current_wal_flush_lsn()", position, before),
        "t");
    s_finish (&writer);
    s_finish (&b);
}

const struct CMUnitTest pgsql_snapshot_tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown (name, fresh_bank, nothing_left)
    TEST (test_a_stale_statement_does_not_begin_another_snapshot),
    TEST (test_a_snapshot_cannot_be_changed_or_lock_rows),
    TEST (test_a_snapshot_cannot_be_reset),
    TEST (test_a_table_that_is_rewritten_after_the_snapshot_is_an_error),
    TEST (test_a_snapshot_gets_a_clean_session_and_leaves_one),
    TEST (test_the_snapshots_position_is_on_disk_and_behind_all_commits),
};
const size_t pgsql_snapshot_count = sizeof pgsql_snapshot_tests / sizeof pgsql_snapshot_tests[0];
