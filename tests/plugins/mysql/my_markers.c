/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_markers.c - the markers of the agent's branches: insert, settle, list and sweep.
 */
#include "config.h"

#include "my_fixture.h"

#include <inttypes.h>

static const char s_give[] = "UPDATE acct SET bal = bal + 1 WHERE id = 0";
static const txc_rm_cursor_t s_never, s_first = {1, 10, 2, false, false},
                                      s_second = {1, UINT64_MAX, 2, true, false};

static void s_written (fx_branch_t *branch, txc_rm_conn_t *conn)
{
    fx_begin (branch, conn);
    assert_status (fx_exec (branch, s_give), TXC_RM_OK);
}

static txc_rm_key_t s_key (uint64_t n)
{
    return (txc_rm_key_t){FX_RM, 5, n, 9, 'p'};
}

static void s_insert (txc_rm_key_t key, const char *state)
{
    fx_admin ("INSERT INTO bank.txcoord_branch (rm, session, n, token, mode, state)"
              " VALUES (%" PRId64 ", %" PRId64 ", %" PRId64 ", %" PRId64 ", 'p', '%s')",
              (int64_t) key.rm, (int64_t) key.session, (int64_t) key.n, (int64_t) key.token, state);
}

/* Returns the markers as "n state,...". */
static const char *s_table (void)
{
    return fx_value ("SELECT COALESCE(GROUP_CONCAT(n, ' ', state ORDER BY rm, session, n), '')"
                     " FROM bank.txcoord_branch WHERE rm <> 0");
}

static txc_rm_status_t s_sweep (const txc_rm_cursor_t *from, const txc_rm_cursor_t *to, uint32_t n,
                                const txc_rm_marker_t *markers)
{
    txc_rm_error_t error = {0};
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    txc_rm_status_t status = fx_rm->markers->sweep (conn, FX_RM, from, to, n, markers, &error);
    if (status == TXC_RM_ERROR)
        print_error ("%s\n", error.text);
    /* A sweep that has failed must not keep locks while its connection lives on. */
    assert_int_equal (fx_admin_try ("SELECT * FROM bank.txcoord_swept FOR UPDATE NOWAIT"), 0);
    fx_disconnect (&conn);
    return status;
}

typedef struct s_listed {
    txc_rm_cursor_t cursor;
    char text[256]; /* "session.n kind," */
} s_listed_t;

static void s_found (void *arg, const txc_rm_marker_t *marker)
{
    s_listed_t *listed = arg;
    size_t at = strlen (listed->text);
    assert_int_equal (marker->key.rm, FX_RM);
    assert_int_equal (marker->key.mode, 'p');
    snprintf (listed->text + at, sizeof listed->text - at, "%" PRIu64 ".%" PRIu64 " %d,", marker->key.session,
              marker->key.n, (int) marker->kind);
}

static s_listed_t s_list (uint32_t max)
{
    s_listed_t listed = {0};
    txc_rm_error_t error;
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    assert_status (fx_rm->markers->list_markers (conn, FX_RM, &listed.cursor, max, s_found, &listed, &error),
                   TXC_RM_OK);
    fx_disconnect (&conn);
    return listed;
}

/* --- inserting and settling ----------------------------------------------------------------- */

static void marker_shares_the_fate_of_its_branch (void **state)
{
    (void) state;
    fx_branch_t branch = {0};
    for (int commit = 0; commit < 2; commit++) {
        s_written (&branch, branch.conn);
        assert_status (fx_prepare (&branch), TXC_RM_OK);
        assert_status (fx_settle (&branch.id.xid.key, false), TXC_RM_HELD);
        assert_status (fx_settle (&branch.id.xid.key, true), TXC_RM_HELD);
        assert_status (commit ? fx_commit (&branch) : fx_rollback (&branch), TXC_RM_OK);
        assert_status (fx_settle (&branch.id.xid.key, false), commit ? TXC_RM_OK : TXC_RM_ABSENT);
        assert_string_equal (fx_marker (&branch.id.xid.key), commit ? "committed" : "");
    }
    fx_end (&branch);
}

/* The function writes without a count of rows, and its result hides the server's report. */
static void one_phase_commit_has_a_marker_exactly_if_it_wrote (void **state)
{
    (void) state;
    static const char *const sqls[] = {"SELECT * FROM acct", s_give, "SELECT pay (5)"};
    fx_branch_t branch = {0};
    for (int i = 0; i < 3; i++) {
        fx_begin (&branch, branch.conn);
        assert_status (fx_exec (&branch, sqls[i]), TXC_RM_OK);
        assert_status (fx_commit_one_phase (&branch), TXC_RM_OK);
        assert_string_equal (fx_marker (&branch.id.xid.key), i == 0 ? "" : "one-phase");
    }
    assert_status (fx_settle (&branch.id.xid.key, true), TXC_RM_ALONE);
    fx_end (&branch);
}

static void s_expect_no_end (fx_branch_t *branch, bool one_phase)
{
    assert_status (one_phase ? fx_commit_one_phase (branch) : fx_prepare (branch), TXC_RM_ROLLED_BACK);
    assert_false (fx_listed (branch));
    assert_balance (0, "100");
}

/* The server would prepare or commit after the marker has failed. */
static void refused_branch_is_neither_prepared_nor_committed_later (void **state)
{
    (void) state;
    fx_branch_t branch = {0};
    fx_admin ("TRUNCATE TABLE mysql.general_log");
    fx_admin ("SET GLOBAL log_output = 'TABLE', GLOBAL general_log = 1");
    for (int one_phase = 0; one_phase < 2; one_phase++) {
        s_written (&branch, branch.conn);
        assert_status (fx_settle (&branch.id.xid.key, true), TXC_RM_ABSENT);
        s_expect_no_end (&branch, one_phase);
        assert_int_equal (branch.error.native, 1062);
        assert_status (fx_settle (&branch.id.xid.key, true), TXC_RM_ABSENT);
        assert_string_equal (fx_marker (&branch.id.xid.key), "refused");
    }
    fx_admin ("SET GLOBAL general_log = 0");
    /* A branch that is prepared only for a moment would stay so after a crash. */
    assert_string_equal (
        fx_value (
            "SELECT COUNT(*) FROM mysql.general_log WHERE thread_id = %lu AND argument LIKE 'XA PREPARE%%'",
            branch.session),
        "0");
    fx_end (&branch);
}

static void branch_does_not_end_where_the_agent_has_no_lock (void **state)
{
    (void) state;
    fx_branch_t branch;
    for (int i = 0; i < 2; i++) {
        s_written (&branch, fx_connect (fx_bank));
        fx_hold_lock (false);
        s_expect_no_end (&branch, i % 2);
        assert_int_equal (branch.error.code, TXC_ENOTREADY);
        assert_status (fx_rm->connection->ping (branch.conn, FX_LOCK, &branch.error), TXC_RM_ERROR);
        fx_hold_lock (true);
        fx_end (&branch);
    }
}

static void missing_procedure_is_a_no_that_names_the_script (void **state)
{
    (void) state;
    fx_branch_t branch;
    s_written (&branch, NULL);
    fx_admin ("DROP PROCEDURE " FX_PROCEDURES ".txcoord_mark");
    txc_rm_status_t status = fx_prepare (&branch);
    fx_end (&branch);
    fx_install ("bank");
    assert_status (status, TXC_RM_ROLLED_BACK);
    assert_int_equal (branch.error.code, TXC_ECONFIG);
    assert_says (branch.error, "txctl setup");
}

/* Without key checks, MariaDB locks an empty table for the first INSERT.  The permanent row prevents this. */
static void first_marker_does_not_lock_out_the_others (void **state)
{
    (void) state;
    fx_branch_t first, second = {.conn = fx_connect (fx_bank)};
    fx_admin ("TRUNCATE TABLE bank.txcoord_branch");
    fx_install ("bank");
    s_written (&first, NULL);
    assert_status (fx_exec (&first, "SET unique_checks = 0, foreign_key_checks = 0"), TXC_RM_OK);
    assert_status (fx_prepare (&first), TXC_RM_OK);
    assert_status (fx_start (&second, 0, 1000), TXC_RM_OK);
    assert_status (fx_exec (&second, "UPDATE acct SET bal = 1 WHERE id = 1"), TXC_RM_OK);
    assert_status (fx_commit_one_phase (&second), TXC_RM_OK);
    assert_status (fx_commit (&first), TXC_RM_OK);
    fx_end (&first);
    fx_end (&second);
}

/* --- listing and sweeping ------------------------------------------------------------------- */

static void lost_markers_do_not_hide_committed_ones (void **state)
{
    (void) state;
    static const char *const states[] = {"unsure", "lost", "refused", "committed", "one-phase", "one-phase"};
    fx_branch_t branch;
    for (uint64_t n = 0; n < 6; n++)
        s_insert (s_key (n + 1), states[n]);
    s_insert ((txc_rm_key_t){FX_RM + 1, 5, 7, 9, 'p'}, "committed");
    s_written (&branch, NULL);
    assert_status (fx_prepare (&branch), TXC_RM_OK);
    s_listed_t all = s_list (100), two = s_list (2);
    assert_string_equal (all.text, "5.0 2,5.4 1,5.2 3,5.1 4,");
    assert_string_equal (two.text, "5.0 2,5.4 1,");
    assert_status (fx_rollback (&branch), TXC_RM_OK);
    fx_end (&branch);
}

static void sweep_treats_each_kind_in_each_state (void **state)
{
    (void) state;
    static const char *const states[] = {"committed", NULL, "refused", "lost"};
    static const struct {
        txc_rm_marker_kind_t kind;
        const char *after;
    } cases[] = {{TXC_RM_MARKER_COMMITTED, "2 lost,3 lost,4 lost"},
                 {TXC_RM_MARKER_UNSURE, "2 unsure,3 unsure,4 lost"},
                 {TXC_RM_MARKER_HEURISTIC, "3 refused,4 lost"},
                 {TXC_RM_MARKER_REPAIRED, ""}};
    for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
        txc_rm_marker_t markers[4];
        fx_fresh (NULL);
        for (uint64_t i = 0; i < 4; i++) {
            markers[i] = (txc_rm_marker_t){s_key (i + 1), cases[k].kind};
            if (states[i])
                s_insert (markers[i].key, states[i]);
        }
        assert_status (s_sweep (&s_never, &s_first, 4, markers), TXC_RM_OK);
        assert_string_equal (s_table(), cases[k].after);
    }
}

/* The missing marker is in the second statement, so the first one has already deleted rows. */
static void sweep_inserts_only_if_a_marker_is_missing (void **state)
{
    (void) state;
    enum { MANY = 1002 };
    static txc_rm_marker_t markers[MANY];
    for (int missing = 0; missing < 2; missing++) {
        fx_fresh (NULL);
        fx_admin ("BEGIN");
        for (int i = 0; i < MANY; i++) {
            markers[i] = (txc_rm_marker_t){s_key ((uint64_t) i + 1), TXC_RM_MARKER_COMMITTED};
            if (i < MANY - missing)
                s_insert (markers[i].key, "committed");
        }
        fx_admin ("COMMIT");
        fx_admin ("TRUNCATE TABLE mysql.general_log");
        fx_admin ("SET GLOBAL log_output = 'TABLE', GLOBAL general_log = 1");
        assert_status (s_sweep (&s_never, &s_first, MANY, markers), TXC_RM_OK);
        fx_admin ("SET GLOBAL general_log = 0");
        assert_string_equal (s_table(), missing ? "1002 lost" : "");
        assert_string_equal (fx_value ("SELECT COUNT(*) FROM mysql.general_log"
                                       " WHERE LOCATE('INSERT INTO txcoord_branch', argument) = 1"),
                             missing ? "2" : "0");
    }
}

static void sweep_keeps_one_phase_markers_that_can_still_be_asked_for (void **state)
{
    (void) state;
    s_insert (s_key (1), "one-phase");
    s_insert (s_key (2), "committed");
    s_insert (s_key (3), "refused");
    s_insert (s_key (4), "one-phase");
    s_insert ((txc_rm_key_t){FX_RM, 6, 1, 9, 'p'}, "one-phase");
    txc_rm_marker_t below = {{FX_RM, 5, 4, 0, 'p'}, TXC_RM_MARKER_ONE_PHASE};
    assert_status (s_sweep (&s_never, &s_first, 1, &below), TXC_RM_OK);
    assert_string_equal (s_table(), "2 committed,3 refused,4 one-phase,1 one-phase");
    below.key.n = UINT64_MAX;
    assert_status (s_sweep (&s_first, &s_first, 1, &below), TXC_RM_OK);
    assert_string_equal (s_table(), "2 committed,3 refused,1 one-phase");
}

static void repeated_sweep_does_not_call_its_commits_lost (void **state)
{
    (void) state;
    txc_rm_marker_t marker = {s_key (1), TXC_RM_MARKER_COMMITTED};
    s_insert (marker.key, "committed");
    assert_status (s_sweep (&s_first, &s_second, 1, &marker), TXC_RM_RETRY);
    assert_string_equal (s_table(), "1 committed");
    assert_status (s_sweep (&s_never, &s_first, 1, &marker), TXC_RM_OK);
    assert_status (s_sweep (&s_never, &s_first, 1, &marker), TXC_RM_RETRY);
    assert_string_equal (s_table(), "");
    assert_status (s_sweep (&s_first, &s_second, 0, NULL), TXC_RM_OK);
    txc_rm_cursor_t cursor = s_list (0).cursor;
    assert_int_equal (cursor.round, s_second.round);
    assert_int_equal (cursor.replica, s_second.replica);
    assert_int_equal (cursor.slot, s_second.slot);
    assert_true (cursor.gap);
}

static void sweep_that_meets_a_prepared_branch_changes_nothing (void **state)
{
    (void) state;
    fx_branch_t branch;
    s_written (&branch, NULL);
    assert_status (fx_prepare (&branch), TXC_RM_OK);
    txc_rm_marker_t markers[] = {{s_key (1), TXC_RM_MARKER_COMMITTED},
                                 {s_key (2), TXC_RM_MARKER_COMMITTED},
                                 {branch.id.xid.key, TXC_RM_MARKER_UNSURE}};
    s_insert (markers[0].key, "committed");
    assert_status (s_sweep (&s_never, &s_first, 3, markers), TXC_RM_RETRY);
    assert_string_equal (s_table(), "1 committed");
    assert_int_equal (s_list (0).cursor.slot, 0);
    assert_status (fx_commit (&branch), TXC_RM_OK);
    assert_status (s_sweep (&s_never, &s_first, 3, markers), TXC_RM_OK);
    assert_string_equal (s_table(), "2 lost");
    fx_end (&branch);
}

/* The sweep lists nearly the whole table, so the optimizer would rather scan it. */
static void sweep_does_not_wait_for_a_prepared_neighbour (void **state)
{
    (void) state;
    enum { MANY = 1200 };
    static txc_rm_marker_t markers[MANY + 1];
    fx_branch_t branch = {.conn = fx_connect (fx_bank)};
    fx_new_xid (&branch.id);
    branch.id.xid.key = s_key (MANY + 1);
    txc_rm_branch_options_t options = {.isolation = TXC_ISOLATION_SERIALIZABLE, .lock_timeout_ms = 0};
    assert_status (fx_rm->branch->start (branch.conn, &branch.id.xid, &options, &branch.error), TXC_RM_OK);
    assert_status (fx_exec (&branch, s_give), TXC_RM_OK);
    assert_status (fx_prepare (&branch), TXC_RM_OK);
    fx_admin ("BEGIN");
    for (uint64_t i = 0; i < MANY; i++) {
        markers[i] = (txc_rm_marker_t){s_key (2 * i), TXC_RM_MARKER_COMMITTED};
        s_insert (markers[i].key, "committed");
    }
    s_insert (s_key (MANY - 1), "one-phase");
    s_insert (s_key (MANY + 3), "one-phase");
    fx_admin ("COMMIT");
    fx_admin ("ANALYZE TABLE bank.txcoord_branch");
    markers[MANY] = (txc_rm_marker_t){{FX_RM, 5, UINT64_MAX, 0, 'p'}, TXC_RM_MARKER_ONE_PHASE};
    assert_status (s_sweep (&s_never, &s_first, MANY + 1, markers), TXC_RM_OK);
    assert_string_equal (s_table(), "");
    assert_status (fx_rollback (&branch), TXC_RM_OK);
    fx_end (&branch);
}

static void s_ignore (void *arg, const txc_rm_session_t *session)
{
    (void) arg, (void) session;
}

/* With this format, InnoDB writes only at REPEATABLE READ and above, and list_sessions reads at a lower
 * level. */
static void sweep_works_with_a_binary_log_of_statements (void **state)
{
    (void) state;
    fx_branch_t branch;
    txc_rm_error_t error;
    fx_admin ("SET GLOBAL binlog_format = 'STATEMENT', GLOBAL %s = 'READ-COMMITTED'",
              fx_is_mysql ? "transaction_isolation" : "tx_isolation");
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    fx_admin ("SET GLOBAL %s = DEFAULT", fx_is_mysql ? "transaction_isolation" : "tx_isolation");
    s_written (&branch, NULL);
    fx_admin ("SET GLOBAL binlog_format = DEFAULT");
    assert_status (fx_prepare (&branch), TXC_RM_OK);
    assert_status (fx_commit (&branch), TXC_RM_OK);
    txc_rm_marker_t marker = {branch.id.xid.key, TXC_RM_MARKER_COMMITTED};
    assert_status (fx_rm->markers->sweep (conn, FX_RM, &s_never, &s_first, 1, &marker, &error), TXC_RM_OK);
    assert_status (fx_rm->sessions->list_sessions (conn, FX_RM, s_ignore, NULL, &error), TXC_RM_OK);
    assert_status (fx_rm->markers->sweep (conn, FX_RM, &s_first, &s_second, 0, NULL, &error), TXC_RM_OK);
    assert_string_equal (s_table(), "");
    fx_disconnect (&conn);
    fx_end (&branch);
}

int my_marker_tests (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup (marker_shares_the_fate_of_its_branch, fx_fresh),
        cmocka_unit_test_setup (one_phase_commit_has_a_marker_exactly_if_it_wrote, fx_fresh),
        cmocka_unit_test_setup (refused_branch_is_neither_prepared_nor_committed_later, fx_fresh),
        cmocka_unit_test_setup (branch_does_not_end_where_the_agent_has_no_lock, fx_fresh),
        cmocka_unit_test_setup (missing_procedure_is_a_no_that_names_the_script, fx_fresh),
        cmocka_unit_test_setup (first_marker_does_not_lock_out_the_others, fx_fresh),
        cmocka_unit_test_setup (lost_markers_do_not_hide_committed_ones, fx_fresh),
        cmocka_unit_test_setup (sweep_treats_each_kind_in_each_state, fx_fresh),
        cmocka_unit_test_setup (sweep_inserts_only_if_a_marker_is_missing, fx_fresh),
        cmocka_unit_test_setup (sweep_keeps_one_phase_markers_that_can_still_be_asked_for, fx_fresh),
        cmocka_unit_test_setup (repeated_sweep_does_not_call_its_commits_lost, fx_fresh),
        cmocka_unit_test_setup (sweep_that_meets_a_prepared_branch_changes_nothing, fx_fresh),
        cmocka_unit_test_setup (sweep_does_not_wait_for_a_prepared_neighbour, fx_fresh),
        cmocka_unit_test_setup (sweep_works_with_a_binary_log_of_statements, fx_fresh),
    };
    return cmocka_run_group_tests_name ("markers", tests, fx_setup, fx_teardown);
}
