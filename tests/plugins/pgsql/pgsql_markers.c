/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Markers: a copy of the database has a branch's marker exactly if it has the branch's work.
 */
#include "config.h"

#include "pgsql_harness.h"

#include <stdlib.h>

/* Prepares a branch. The branch inserts a new row, so that it never waits for the locks of another branch. */
static void s_prepare (branch_t *b)
{
    begin (b);
    const char *params[] = {b->gtrid};
    assert_status (run_params (b, "INSERT INTO ledger VALUES ($1, 1, 2, 5)", 1, params), TXC_RM_OK);
    assert_status (vote (b), TXC_RM_OK);
}

static void s_commit (branch_t *b)
{
    s_prepare (b);
    assert_status (commit_prepared (b), TXC_RM_OK);
    done (b);
}

/* --- marking --------------------------------------------------------------------- */

static void test_the_marker_follows_its_branch (void **state)
{
    (void) state;
    branch_t b;
    for (int commit = 0; commit < 2; commit++) {
        s_prepare (&b);
        assert_status (settle (&b, false), TXC_RM_HELD);
        assert_status (settle (&b, true), TXC_RM_HELD);
        assert_status (commit ? commit_prepared (&b) : roll_back_prepared (&b), TXC_RM_OK);
        assert_status (settle (&b, false), commit ? TXC_RM_OK : TXC_RM_ABSENT);
        done (&b);
    }
    assert_status (settle (&b, true), TXC_RM_OK);
    assert_string_equal (markers(), "committed");
}

static void test_a_rollback_to_a_savepoint_does_not_separate_work_and_marker (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    assert_status (run (&b, "SAVEPOINT s"), TXC_RM_OK);
    assert_status (run (&b, DEBIT), TXC_RM_OK);
    assert_status (run (&b, "ROLLBACK TO s"), TXC_RM_OK);
    assert_status (run (&b, DEBIT), TXC_RM_OK);
    assert_status (vote (&b), TXC_RM_OK);
    assert_status (commit_prepared (&b), TXC_RM_OK);
    assert_status (settle (&b, false), TXC_RM_OK);
    assert_balance ("995");
    done (&b);
}

static void test_a_write_before_read_only_is_not_lost_by_a_read_only_vote (void **state)
{
    (void) state;
    admin ("CREATE OR REPLACE FUNCTION debit (who int) RETURNS bigint LANGUAGE sql AS"
           " 'UPDATE acct SET bal = bal - 5 WHERE id = who RETURNING bal'",
           "CREATE OR REPLACE VIEW debiting AS SELECT debit(1) AS bal", "GRANT SELECT ON debiting TO txagent",
           NULL);
    branch_t b;
    begin (&b);
    assert_status (run (&b, "TABLE debiting"), TXC_RM_OK);
    assert_status (run (&b, "SET TRANSACTION READ ONLY"), TXC_RM_OK);
    assert_status (vote (&b), TXC_RM_ROLLED_BACK);
    assert_error (b, TXC_EBRANCH, "25006");
    begin_again (&b, TXC_ISOLATION_DEFAULT, 0);
    assert_status (run (&b, "SET TRANSACTION READ ONLY"), TXC_RM_OK);
    assert_status (vote (&b), TXC_RM_READ_ONLY);
    assert_status (end (&b, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
    assert_string_equal (markers(), "");
    done (&b);
}

/* The plugin prepares such a branch without asking whether it has written. */
static void test_an_update_of_no_row_is_not_prepared_without_a_marker (void **state)
{
    (void) state;
    branch_t b;
    txc_rm_status_t answer;
    begin (&b);
    assert_status (run_last (&b, "UPDATE acct SET bal = 0 WHERE false", &answer), TXC_RM_OK);
    assert_status (answer, TXC_RM_OK);
    assert_status (commit_prepared (&b), TXC_RM_OK);
    assert_status (settle (&b, false), TXC_RM_OK);
    done (&b);
}

static void test_the_sql_of_a_branch_cannot_keep_its_marker_out (void **state)
{
    (void) state;
    admin ("DROP SCHEMA IF EXISTS decoy CASCADE", "CREATE SCHEMA decoy AUTHORIZATION txagent",
           "CREATE FUNCTION decoy.pg_current_xact_id_if_assigned () RETURNS xid8 RETURN NULL::xid8", NULL);
    branch_t b;
    begin (&b);
    assert_status (run (&b, "SAVEPOINT s"), TXC_RM_OK);
    assert_status (run (&b, "DELETE FROM txcoord.branch"), TXC_RM_ERROR);
    assert_error (b, TXC_ERM, "42501");
    assert_status (run (&b, "ROLLBACK TO s"), TXC_RM_OK);
    assert_status (run (&b, "SET search_path = decoy, pg_catalog, public"), TXC_RM_OK);
    assert_status (run (&b, "SET row_security = off"), TXC_RM_OK);
    assert_status (run (&b, "DO $$BEGIN " DEBIT "; END$$"), TXC_RM_OK);
    assert_status (end (&b, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
    assert_string_equal (markers(), "one-phase");
    done (&b);
}

/* The agent reads all markers at once, so a few huge ones would use up its memory, also after each restart.
 */
static void test_the_sql_of_a_branch_cannot_insert_a_huge_marker (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    char sql[256];
    snprintf (sql, sizeof sql,
              "SELECT txcoord.mark(classid::int8 << 32 | objid::int8, 1, 1, 1, 1, repeat('p', 1000), %lld,"
              " false, true) FROM pg_locks WHERE locktype = 'advisory' LIMIT 1",
              (long long) proof_of_marker (session_key_of (&(txc_rm_key_t){.rm = 1, .session = 1}), 1, 1));
    assert_status (run (&b, sql), TXC_RM_ERROR);
    assert_error (b, TXC_ERM, "22001");
    assert_status (end (&b, TXC_RM_END_ROLLBACK), TXC_RM_OK);
    done (&b);
}

static void test_no_branch_commits_where_its_agent_has_lost_the_lock (void **state)
{
    (void) state;
    static const config_t settings[][2] = {{{"last_resource", "0"}}, {{"last_resource", "1"}}};
    for (size_t i = 0; i < 2 * sizeof settings / sizeof *settings; i++) {
        configure (settings[i / 2]);
        branch_t b;
        begin (&b);
        assert_status (run (&b, DEBIT), TXC_RM_OK);
        serve (false);
        assert_status (i % 2 ? vote (&b) : end (&b, TXC_RM_END_ONE_PHASE), TXC_RM_ROLLED_BACK);
        assert_error (b, TXC_EBRANCH, ""); /* retryable */
        assert_non_null (strstr (b.error.text, "does not serve"));
        assert_status (plugin->connection->ping (b.conn, AGENT_LOCK, &b.error), TXC_RM_ERROR);
        done (&b);
    }
    assert_balance ("1000");
}

static void test_a_marker_that_cannot_be_inserted_names_the_script (void **state)
{
    (void) state;
    static const char *const spoilers[] = {"REVOKE EXECUTE ON FUNCTION txcoord.mark FROM txagent",
                                           "DROP FUNCTION txcoord.mark", "DROP TABLE txcoord.branch"};
    for (size_t i = 0; i < sizeof spoilers / sizeof *spoilers; i++) {
        branch_t b;
        begin (&b);
        assert_status (run (&b, DEBIT), TXC_RM_OK);
        admin (spoilers[i], NULL);
        txc_rm_status_t answer = vote (&b);
        install ("bank", "postgres", "");
        assert_status (answer, TXC_RM_ROLLED_BACK);
        assert_int_equal (b.error.code, TXC_ECONFIG);
        assert_non_null (strstr (b.error.text, "txctl setup"));
        done (&b);
    }
}

/* --- refusing ---------------------------------------------------------------------- */

static void test_a_late_commit_cannot_follow_a_refusal (void **state)
{
    (void) state;
    for (int last = 0; last < 2; last++) {
        configure ((config_t[]){{"last_resource", last ? "1" : "0"}, {NULL, NULL}});
        branch_t b;
        begin (&b);
        assert_status (run (&b, DEBIT), TXC_RM_OK);
        assert_status (settle (&b, true), TXC_RM_ABSENT);
        assert_status (last ? vote (&b) : end (&b, TXC_RM_END_ONE_PHASE), TXC_RM_ROLLED_BACK);
        assert_error (b, TXC_EBRANCH, "");
        assert_status (settle (&b, false), TXC_RM_ABSENT);
        done (&b);
    }
    assert_balance ("1000");
    assert_string_equal (markers(), "refused refused");
}

static void test_a_mere_question_leaves_no_row_and_stops_no_branch (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    assert_status (run (&b, DEBIT), TXC_RM_OK);
    assert_status (settle (&b, false), TXC_RM_ABSENT);
    assert_string_equal (markers(), "");
    assert_status (end (&b, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
    assert_status (settle (&b, true), TXC_RM_ALONE);
    done (&b);
}

/* --- sweeping ----------------------------------------------------------------------- */

static txc_rm_marker_t s_entry (const branch_t *b, txc_rm_marker_kind_t kind)
{
    return (txc_rm_marker_t){b->xid.key, kind};
}

/* The cursor at this slot; slot 0 stands for a database that was never swept. */
static txc_rm_cursor_t s_cursor (uint64_t slot)
{
    return slot ? (txc_rm_cursor_t){.round = UINT64_MAX, .replica = UINT32_MAX, .slot = slot, .gap = slot % 2}
                : (txc_rm_cursor_t){0};
}

static txc_rm_status_t s_sweep (uint64_t from_slot, uint32_t n, const txc_rm_marker_t *entries)
{
    txc_rm_conn_t *conn = recovering();
    txc_rm_cursor_t from = s_cursor (from_slot), to = s_cursor (from_slot + 1);
    txc_rm_error_t error = {0};
    txc_rm_status_t status = plugin->markers->sweep (conn, RM_KEY, &from, &to, n, entries, &error);
    if (status != TXC_RM_OK && status != TXC_RM_RETRY)
        fail_msg ("sweep: %s", error.text);
    plugin->connection->disconnect (&conn);
    return status;
}

typedef struct listed {
    txc_rm_cursor_t cursor;
    int n;
    txc_rm_marker_t markers[8];
} listed_t;

static void s_found (void *arg, const txc_rm_marker_t *marker)
{
    listed_t *listed = arg;
    assert_true (listed->n < 8);
    listed->markers[listed->n++] = *marker;
}

static listed_t s_list (uint32_t max)
{
    txc_rm_conn_t *conn = recovering();
    txc_rm_error_t error;
    listed_t listed = {0};
    assert_status (
        plugin->markers->list_markers (conn, RM_KEY, &listed.cursor, max, s_found, &listed, &error),
        TXC_RM_OK);
    plugin->connection->disconnect (&conn);
    return listed;
}

static void s_assert_cursor (uint64_t slot)
{
    txc_rm_cursor_t got = s_list (0).cursor, wanted = s_cursor (slot);
    assert_int_equal (got.round, wanted.round);
    assert_int_equal (got.replica, wanted.replica);
    assert_int_equal (got.slot, wanted.slot);
    assert_int_equal (got.gap, wanted.gap);
}

static void test_a_commit_keeps_its_marker_until_a_sweep_lists_it (void **state)
{
    (void) state;
    branch_t b, other;
    s_commit (&b);
    s_commit (&other);
    assert_status (s_sweep (0, 0, NULL), TXC_RM_OK);
    assert_status (settle (&b, false), TXC_RM_OK);
    assert_status (s_sweep (1, 1, (txc_rm_marker_t[]){s_entry (&b, TXC_RM_MARKER_COMMITTED)}), TXC_RM_OK);
    assert_status (settle (&b, false), TXC_RM_ABSENT);
    assert_status (settle (&other, false), TXC_RM_OK);
    assert_string_equal (markers(), "committed");
    s_assert_cursor (2);
}

static void test_a_repeated_sweep_does_not_call_its_commits_lost (void **state)
{
    (void) state;
    for (uint64_t slot = 0; slot < 2; slot++) {
        branch_t b;
        s_commit (&b);
        txc_rm_marker_t entry = s_entry (&b, TXC_RM_MARKER_COMMITTED);
        assert_status (s_sweep (slot, 1, &entry), TXC_RM_OK);
        assert_status (s_sweep (slot, 1, &entry), TXC_RM_RETRY);
        assert_string_equal (markers(), "");
        s_assert_cursor (slot + 1);
    }
}

static void test_a_sweep_that_lists_a_prepared_branch_changes_nothing (void **state)
{
    (void) state;
    branch_t first, held, missing, neighbour;
    s_commit (&first);
    identify (&missing);
    s_prepare (&held);
    s_prepare (&neighbour);
    txc_rm_marker_t entries[] = {s_entry (&first, TXC_RM_MARKER_COMMITTED),
                                 s_entry (&missing, TXC_RM_MARKER_COMMITTED),
                                 s_entry (&held, TXC_RM_MARKER_COMMITTED)};
    assert_status (s_sweep (0, 3, entries), TXC_RM_RETRY);
    assert_string_equal (markers(), "committed");
    s_assert_cursor (0);
    assert_status (commit_prepared (&held), TXC_RM_OK);
    assert_status (s_sweep (0, 3, entries), TXC_RM_OK);
    assert_string_equal (markers(), "lost");
    assert_status (roll_back_prepared (&neighbour), TXC_RM_OK);
    done (&held);
    done (&neighbour);
}

/* A new leader ends no branch before a sweep.  If VACUUM FULL waits for such a branch, all three wait for
 * ever.
 */
static void test_a_sweep_does_not_wait_silently_for_a_locked_table (void **state)
{
    (void) state;
    PGconn *other = admin_connect();
    PQclear (PQexec (other, "BEGIN; LOCK txcoord.branch"));
    txc_rm_conn_t *conn = recovering();
    txc_rm_cursor_t from = s_cursor (0), to = s_cursor (1);
    txc_rm_error_t error = {0};
    txc_rm_status_t status = plugin->markers->sweep (conn, RM_KEY, &from, &to, 0, NULL, &error);
    PQfinish (other);
    plugin->connection->disconnect (&conn);
    assert_status (status, TXC_RM_BLOCKED);
    assert_non_null (strstr (error.text, "VACUUM FULL"));
}

static void test_a_lost_commit_is_listed_until_it_is_repaired (void **state)
{
    (void) state;
    branch_t missing, refused, unsure, heuristic;
    identify (&missing);
    identify (&refused);
    identify (&unsure);
    identify (&heuristic);
    assert_status (settle (&missing, false), TXC_RM_ABSENT);
    assert_status (settle (&refused, true), TXC_RM_ABSENT);
    assert_int_equal (s_list (8).n, 0);
    txc_rm_marker_t entries[] = {
        s_entry (&missing, TXC_RM_MARKER_COMMITTED), s_entry (&refused, TXC_RM_MARKER_COMMITTED),
        s_entry (&unsure, TXC_RM_MARKER_UNSURE), s_entry (&heuristic, TXC_RM_MARKER_HEURISTIC)};
    assert_status (s_sweep (0, 4, entries), TXC_RM_OK);
    assert_string_equal (markers(), "lost lost unsure");
    assert_status (settle (&missing, false), TXC_RM_ABSENT);
    listed_t listed = s_list (8);
    assert_int_equal (listed.n, 3);
    assert_int_equal (listed.markers[2].kind, TXC_RM_MARKER_UNSURE);
    assert_int_equal (listed.markers[2].key.token, unsure.xid.key.token);
    assert_int_equal (listed.markers[2].key.mode, 'p');
    for (int i = 0; i < 4; i++)
        entries[i].kind = TXC_RM_MARKER_HEURISTIC;
    assert_status (s_sweep (1, 4, entries), TXC_RM_OK);
    assert_string_equal (markers(), "lost lost unsure");
    for (int i = 0; i < 4; i++)
        entries[i].kind = TXC_RM_MARKER_REPAIRED;
    assert_status (s_sweep (2, 4, entries), TXC_RM_OK);
    assert_string_equal (markers(), "");
}

static void test_a_one_phase_marker_stays_until_its_session_has_passed_it (void **state)
{
    (void) state;
    branch_t b = {.conn = connected()}, two_phase;
    s_commit (&two_phase);
    for (int i = 0; i < 2; i++) {
        begin_again (&b, TXC_ISOLATION_DEFAULT, 0);
        assert_status (run (&b, DEBIT), TXC_RM_OK);
        assert_status (end (&b, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
    }
    listed_t listed = s_list (8);
    assert_int_equal (listed.n, 2);
    txc_rm_marker_t entry = listed.markers[1];
    assert_int_equal (entry.kind, TXC_RM_MARKER_ONE_PHASE);
    assert_int_equal (entry.key.session, b.xid.key.session);
    entry.key.n = b.xid.key.n;
    assert_status (s_sweep (0, 1, &entry), TXC_RM_OK);
    assert_string_equal (markers(), "committed one-phase");
    assert_status (settle (&b, false), TXC_RM_ALONE);
    entry.key.n = UINT64_MAX; /* the session is closed */
    assert_status (s_sweep (1, 1, &entry), TXC_RM_OK);
    assert_string_equal (markers(), "committed");
    done (&b);
}

static void test_many_lost_markers_do_not_hide_a_committed_one (void **state)
{
    (void) state;
    enum { MANY = 1000 };
    txc_rm_marker_t *entries = calloc (MANY, sizeof *entries);
    for (uint64_t i = 0; i < MANY; i++)
        entries[i] = (txc_rm_marker_t){{RM_KEY, 1, i, UINT64_C (1) << 63, 'p'}, TXC_RM_MARKER_COMMITTED};
    assert_status (s_sweep (0, MANY, entries), TXC_RM_OK);
    free (entries);
    branch_t b;
    s_commit (&b);
    admin ("INSERT INTO txcoord.branch VALUES (7, 1, 1, 1, 'p', 'committed')", NULL); /* of another cluster */
    listed_t listed = s_list (2);
    assert_int_equal (listed.n, 2);
    assert_int_equal (listed.markers[0].key.n, b.xid.key.n);
    assert_int_equal (listed.markers[1].kind, TXC_RM_MARKER_LOST);
}

const struct CMUnitTest pgsql_markers_tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown (name, fresh_bank, nothing_left)
    TEST (test_the_marker_follows_its_branch),
    TEST (test_a_rollback_to_a_savepoint_does_not_separate_work_and_marker),
    TEST (test_a_write_before_read_only_is_not_lost_by_a_read_only_vote),
    TEST (test_an_update_of_no_row_is_not_prepared_without_a_marker),
    TEST (test_the_sql_of_a_branch_cannot_keep_its_marker_out),
    TEST (test_the_sql_of_a_branch_cannot_insert_a_huge_marker),
    TEST (test_no_branch_commits_where_its_agent_has_lost_the_lock),
    TEST (test_a_marker_that_cannot_be_inserted_names_the_script),
    TEST (test_a_late_commit_cannot_follow_a_refusal),
    TEST (test_a_mere_question_leaves_no_row_and_stops_no_branch),
    TEST (test_a_commit_keeps_its_marker_until_a_sweep_lists_it),
    TEST (test_a_repeated_sweep_does_not_call_its_commits_lost),
    TEST (test_a_sweep_that_lists_a_prepared_branch_changes_nothing),
    TEST (test_a_sweep_does_not_wait_silently_for_a_locked_table),
    TEST (test_a_lost_commit_is_listed_until_it_is_repaired),
    TEST (test_a_one_phase_marker_stays_until_its_session_has_passed_it),
    TEST (test_many_lost_markers_do_not_hide_a_committed_one),
};
const size_t pgsql_markers_count = sizeof pgsql_markers_tests / sizeof pgsql_markers_tests[0];
