/* SPDX-License-Identifier: Apache-2.0 */
/* Damage stays in the log's state until an operator acknowledges it. */
#include "played.h"

static uint32_t s_count_damage (void)
{
    uint32_t n;
    replica_damage (w.replica, &n);
    return n;
}

static damage_t s_last_damage (void)
{
    uint32_t n;
    const damage_t *damage = replica_damage (w.replica, &n);
    assert_true (n > 0);
    return damage[n - 1];
}

static int s_acknowledge (uint64_t number)
{
    return s_step ((event_t){.type = EVENT_ACKNOWLEDGE, .number = number});
}

static gtrid_t s_tear (uint64_t n)
{
    gtrid_t gtrid = s_decide (n);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_ROLLED_BACK);
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_YES, HEUR_NONE);
    return gtrid;
}

static void a_mixed_outcome_outlives_the_history_and_the_leader (void **state)
{
    (void) state;
    s_commit (1);
    assert_int_equal (s_count_damage(), 0);
    gtrid_t gtrid = s_tear (2);
    s_sweep (A);
    s_sweep (B);
    s_close();
    s_pass (2 * KEEP_MS);
    s_restart_from_checkpoint();
    damage_t damage = s_last_damage();
    assert_true (damage.kind == DAMAGE_MIXED && gtrid_equal (&damage.gtrid, &gtrid));
    assert_string_equal (damage.rm, "bank_a");
    assert_int_equal (s_acknowledge (damage.number), TXC_OK);
    s_restart_from_checkpoint();
    assert_int_equal (s_count_damage(), 0);
}

static void damage_that_the_operator_has_not_seen_stays (void **state)
{
    (void) state;
    s_tear (1);
    uint64_t seen = s_last_damage().number;
    assert_int_equal (s_acknowledge (seen + 1000), TXC_EINVAL);
    gtrid_t later = s_tear (2);
    assert_int_equal (s_acknowledge (seen), TXC_OK);
    damage_t damage = s_last_damage();
    assert_true (s_count_damage() == 1 && gtrid_equal (&damage.gtrid, &later));
}

static void a_long_list_ends_with_one_entry_for_the_rest (void **state)
{
    (void) state;
    for (uint64_t n = 1; n <= 1010; n++)
        s_tear (n);
    assert_int_equal (s_count_damage(), 1001);
    assert_int_equal (s_last_damage().kind, DAMAGE_UNLISTED);
}

static void an_accepted_log_names_the_span_that_it_lacks (void **state)
{
    (void) state;
    s_pass (500);
    s_commit (1);
    unsigned copy = w.log_size;
    uint64_t copied_ms = w.now_ms;
    s_pass (3000);
    s_commit (2);
    s_sweep (A);
    s_restore_log (copy);
    s_hello();
    s_sweep (A);
    assert_int_equal (s_step ((event_t){.type = EVENT_ACCEPT_LOG}), TXC_OK);
    s_restart_from_checkpoint();
    damage_t damage = s_last_damage();
    assert_int_equal (damage.kind, DAMAGE_OLD_LOG);
    assert_int_equal (damage.since_ms, copied_ms);
    assert_int_equal (damage.time_ms, w.now_ms);
}

/* The branch in bank_a was committed by hand while no coordinator ran.  Returns its transaction. */
static gtrid_t s_commit_by_hand (void)
{
    gtrid_t gtrid = s_gtrid (1);
    s_close();
    s_restore_log (w.log_size);
    s_hello();
    s_sweep (A);
    s_accept (B);
    assert_int_equal (s_show (A, gtrid)->sweep.rm_state, RM_STATE_QUESTIONED);
    return gtrid;
}

static void a_questioned_database_still_commits (void **state)
{
    (void) state;
    gtrid_t gtrid = s_commit_by_hand();
    s_open();
    s_commit (1);
    assert_int_equal (s_inquire (B, gtrid, w.cursors[B].slot), TXC_PENDING);
}

static void a_rollback_that_comes_after_the_last_vote_does_nothing (void **state)
{
    (void) state;
    gtrid_t gtrid = s_decide (1);
    s_step (
        (event_t){.type = EVENT_RESOLVE, .gtrid = gtrid, .vote = VOTE_NO, .route = 9, .if_undecided = true});
    assert_int_equal (s_expect (MSG_OUTCOME)->outcome.code, TXC_ESTALE);
    assert_int_equal (w.records[REC_HEURISTIC], 0);
}

static void an_operator_commits_the_rest_after_the_session_is_closed (void **state)
{
    (void) state;
    const branch_ref_t branches[] = {{.rm = "bank_a", .token = 10, .marked = true},
                                     {.rm = "bank_b", .token = 11}};
    gtrid_t gtrid = s_commit_by_hand();
    assert_int_equal (s_resolve (gtrid, VOTE_YES), TXC_ENOTA); /* No committed branch is named. */
    s_step ((event_t){
        .type = EVENT_RESOLVE, .gtrid = gtrid, .vote = VOTE_YES, .branches = branches, .n_branches = RMS});
    assert_int_equal (s_inquire (B, gtrid, w.cursors[B].slot), TXC_OK);
    assert_int_equal (s_show (A, gtrid)->sweep.rm_state, RM_STATE_ACCEPTED);

    /* The leader dies before any record after the Commit is durable. */
    unsigned size = w.log_size;
    while (w.log[size - 1].kind != REC_COMMIT)
        size--;
    s_restore_log (size);
    assert_int_equal (s_last_damage().kind, DAMAGE_HAZARD);
}

/* Returns a transaction whose application has asked for the commit, and which the vote of bank_b has aborted.
 */
static gtrid_t s_abort_by_vote (void)
{
    gtrid_t gtrid = s_gtrid (1);
    s_ask (MSG_COMMIT, gtrid, (branch_ref_t){.count = 1});
    s_vote (A, gtrid, VOTE_YES, LOCK);
    s_vote (B, gtrid, VOTE_NO_NOT_FINAL, LOCK);
    assert_int_equal (w.records[REC_ABORT], 1);
    return gtrid;
}

static void an_operator_cannot_commit_even_after_the_log_has_dropped_the_abort (void **state)
{
    (void) state;
    const branch_ref_t branches[] = {{.rm = "bank_a", .token = 10, .marked = true},
                                     {.rm = "bank_b", .token = 11}};
    gtrid_t gtrid = s_abort_by_vote();
    event_t commit = {
        .type = EVENT_RESOLVE, .gtrid = gtrid, .vote = VOTE_YES, .branches = branches, .n_branches = RMS};
    s_step (commit);
    assert_int_equal (w.records[REC_COMMIT], 0);

    s_forget();
    s_step (commit);
    assert_int_equal (w.records[REC_COMMIT], 0);
    assert_int_equal (s_outcome (gtrid), TXC_FORGOTTEN);
}

static void a_restored_log_that_lacks_the_abort_does_not_commit (void **state)
{
    (void) state;
    unsigned copy = w.log_size;
    gtrid_t gtrid = s_abort_by_vote();
    s_restore_log (copy);
    s_serve();

    /* The session is still open, so the branch waits.  Only the end of the session presumes the abort. */
    assert_int_equal (s_inquire (A, gtrid, w.cursors[A].slot), TXC_PENDING);
    s_close();
    assert_int_equal (s_inquire (A, gtrid, w.cursors[A].slot), TXC_ROLLED_BACK);
    assert_int_equal (w.records[REC_COMMIT], 0);
}

static void a_rollback_by_an_operator_does_not_deny_a_one_phase_commit (void **state)
{
    (void) state;
    const branch_ref_t prepared = {.rm = "bank_a", .token = 10};
    for (uint32_t n_prepared = 0; n_prepared <= 1; n_prepared++) {
        gtrid_t gtrid = s_gtrid (1 + n_prepared);
        s_step ((event_t){.type = EVENT_RESOLVE,
                          .gtrid = gtrid,
                          .vote = VOTE_NO,
                          .branches = &prepared,
                          .n_branches = n_prepared});
        s_send (CLIENT, (msg_t){.type = MSG_OUTCOME_QUERY, .gtrid = gtrid});
        assert_int_equal (s_expect (MSG_OUTCOME)->outcome.code, n_prepared ? TXC_ROLLED_BACK : TXC_UNKNOWN);
    }
}

static void s_block (int rm)
{
    msg_t request = s_about (MSG_SWEEP_REQUEST, rm, (gtrid_t){0});
    request.sweep_request.lock = w.offers[rm].lock;
    request.sweep_request.cursor = w.cursors[rm];
    request.sweep_request.is_blocked = true;
    s_send (AGENT, request);
    assert_int_equal (s_expect (MSG_SWEEP)->sweep.rm_state, RM_STATE_BLOCKED);
}

static void a_blocked_database_ends_only_its_own_branch (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    s_close();
    s_restore_log (w.log_size);
    s_hello();
    s_block (A);
    assert_int_equal (s_inquire (A, gtrid, w.cursors[A].slot),
                      TXC_PENDING); /* B may have the committed half. */
    s_accept (B);
    assert_int_equal (s_inquire (B, gtrid, w.cursors[B].slot), TXC_PENDING); /* So may A. */
    assert_int_equal (s_inquire (A, gtrid, w.cursors[A].slot), TXC_ROLLED_BACK);
    s_accept (A);
    assert_int_equal (s_inquire (B, gtrid, w.cursors[B].slot), TXC_ROLLED_BACK);
}

/* Sends the library's report of a tear.  Returns the leader's answer, or TXC_PENDING if there is none. */
static int s_report_tear (gtrid_t gtrid, uint64_t other_token)
{
    msg_t tear = s_about (MSG_MIXED_REPORT, A, gtrid);
    tear.token += other_token;
    s_send (CLIENT, tear);
    return s_sent (MSG_OUTCOME) ? s_sent (MSG_OUTCOME)->outcome.code : TXC_PENDING;
}

static void a_reported_tear_first_gets_an_abort (void **state)
{
    (void) state;
    assert_int_equal (s_report_tear (s_gtrid (1), 0), TXC_PENDING);
    assert_int_equal (s_report_tear (s_gtrid (1), 0), TXC_MIXED);
    assert_int_equal (s_outcome (s_gtrid (1)), TXC_MIXED);
    assert_int_equal (s_count_damage(), 1);
}

static void a_tear_of_a_closed_session_is_recorded (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    s_close();
    assert_int_equal (s_report_tear (gtrid, 0), TXC_MIXED);
    assert_int_equal (s_outcome (gtrid), TXC_MIXED);
    gtrid.session += 1000;
    assert_int_equal (s_report_tear (gtrid, 0), TXC_EFOREIGN);
    assert_int_equal (s_count_damage(), 1);
}

static void a_reported_tear_does_not_stop_a_commit (void **state)
{
    (void) state;
    gtrid_t gtrid = s_decide (1);
    assert_int_equal (s_report_tear (gtrid, 0), TXC_PENDING);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_YES, HEUR_NONE);
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_YES, HEUR_NONE);
    assert_int_equal (s_report_tear (gtrid, 0), TXC_MIXED);
}

static void a_repeated_report_of_a_tear_gets_no_second_record (void **state)
{
    (void) state;
    gtrid_t gtrid = s_commit (1);
    assert_int_equal (s_report_tear (gtrid, 1000), TXC_MIXED);
    uint64_t number = s_last_damage().number;
    assert_int_equal (s_report_tear (gtrid, 1000), TXC_MIXED);
    assert_int_equal (s_last_damage().number, number);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_mixed_outcome_outlives_the_history_and_the_leader),
        TEST (damage_that_the_operator_has_not_seen_stays),
        TEST (a_long_list_ends_with_one_entry_for_the_rest),
        TEST (an_accepted_log_names_the_span_that_it_lacks),
        TEST (a_reported_tear_first_gets_an_abort),
        TEST (a_tear_of_a_closed_session_is_recorded),
        TEST (a_reported_tear_does_not_stop_a_commit),
        TEST (a_repeated_report_of_a_tear_gets_no_second_record),
        TEST (a_questioned_database_still_commits),
        TEST (a_rollback_that_comes_after_the_last_vote_does_nothing),
        TEST (a_rollback_by_an_operator_does_not_deny_a_one_phase_commit),
        TEST (an_operator_cannot_commit_even_after_the_log_has_dropped_the_abort),
        TEST (a_restored_log_that_lacks_the_abort_does_not_commit),
        TEST (a_blocked_database_ends_only_its_own_branch),
        TEST (an_operator_commits_the_rest_after_the_session_is_closed),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
