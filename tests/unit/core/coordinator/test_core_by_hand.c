/* SPDX-License-Identifier: Apache-2.0 */
/* What a waiting application is told after somebody has ended its prepared branches by hand. */
#include "played.h"

static const branch_ref_t s_executed = {.count = 1};

/* Returns the code of the last step's answer to the application, or TXC_PENDING. */
static int s_told (void)
{
    for (unsigned i = 0; i < w.n_sent; i++)
        if (w.sent[i]->type == MSG_OUTCOME && w.sent[i]->route == CLIENT)
            return w.sent[i]->outcome.code;
    return TXC_PENDING;
}

static void s_vote_absent (int rm, gtrid_t gtrid)
{
    msg_t vote = s_about (MSG_VOTE, rm, gtrid);
    vote.vote = (msg_vote_t){.vote = VOTE_NO_NOT_FINAL, .lock = LOCK, .is_absent = true};
    s_send (AGENT, vote);
}

/* The only replica restarts, and A shows the marker of the transaction, for which the log has no outcome. */
static void s_restart_questioned (gtrid_t gtrid)
{
    s_restore_log (w.log_size);
    s_hello();
    s_sweep (A);
    assert_int_equal (s_show (A, gtrid)->sweep.rm_state, RM_STATE_QUESTIONED);
}

/* A has committed, and B has lost its branch.  The first answers could still be overtaken by a prepare. */
static void s_tear (gtrid_t gtrid, branch_ref_t model)
{
    epoch_t former = s_status().epoch;
    s_restart_questioned (gtrid);
    s_accept (B);
    s_ask (MSG_COMMIT, gtrid, model);

    msg_t yes = s_about (MSG_VOTE, A, gtrid);
    yes.vote = (msg_vote_t){.vote = VOTE_YES, .lock = LOCK, .marked = true, .cast = former};
    s_send (AGENT, yes);
    s_vote_absent (B, gtrid);
    assert_int_equal (s_told(), TXC_PENDING);
}

static void opposite_ends_before_the_decision_are_told_mixed (void **state)
{
    (void) state;
    const struct {
        uint8_t mode;
        branch_ref_t model;
    } cases[] = {{MODE_2PC, s_executed}, {MODE_2PC, s_yes (true)}, {MODE_3PC, s_executed}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        gtrid_t gtrid = s_gtrid (1 + i);
        gtrid.mode = cases[i].mode;
        s_tear (gtrid, cases[i].model);
        s_pass (3200);
        s_vote_absent (B, gtrid);
        assert_int_equal (s_told(), TXC_MIXED);
        assert_int_equal (w.records[REC_ABORT], 0); /* That would hide the sign of an older log. */
    }
}

static void a_missing_branch_alone_is_not_told_mixed (void **state)
{
    (void) state;
    s_restart_questioned (s_gtrid (2));
    marker_t other = marker_of (&(gtrid_t){CLUSTER, w.session, 2, MODE_2PC, false}, 77, MARKER_COMMITTED);
    s_request (A, &other, 1);
    s_accept (B);
    s_ask (MSG_COMMIT, s_gtrid (1), s_executed);
    s_pass (3200);
    s_vote_absent (B, s_gtrid (1));
    assert_int_equal (s_told(), TXC_PENDING);
}

/* Both databases question the log then, so the leader cannot record the abort. */
static void commits_against_the_participants_abort_are_told_mixed (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    s_restart_questioned (gtrid);
    s_sweep (B);
    s_show (B, gtrid);
    s_ask (MSG_COMMIT, gtrid, s_executed);
    s_pass (3200);

    msg_t aborted = s_about (MSG_PARTICIPANT_STATE, B, gtrid);
    aborted.participant = (msg_participant_t){.final = true, .vote = VOTE_NO, .is_refusal = true};
    s_send (AGENT, aborted);
    assert_int_equal (s_told(),
                      TXC_PENDING); /* The branch may have ended after a commit that the log has lost. */
    aborted.participant.is_refusal = false;
    s_send (AGENT, aborted);
    assert_int_equal (s_told(), TXC_MIXED);
}

static void a_precommit_whose_abort_cannot_be_recorded_does_not_run_for_ever (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    gtrid.mode = MODE_3PC;
    s_restart_questioned (s_gtrid (2));
    s_accept (B);
    marker_t other = marker_of (&(gtrid_t){CLUSTER, w.session, 2, MODE_2PC, false}, 77, MARKER_COMMITTED);
    s_request (A, &other, 1);
    s_ask (MSG_COMMIT, gtrid, s_executed);
    s_vote (A, gtrid, VOTE_YES, LOCK);
    s_vote (B, gtrid, VOTE_YES, LOCK);
    s_expect (MSG_PRE_DECIDE);

    msg_t aborted = s_about (MSG_PARTICIPANT_STATE, B, gtrid);
    aborted.participant = (msg_participant_t){.final = true, .vote = VOTE_NO};
    s_send (AGENT, aborted);
    s_pass (30000);
    s_pass (30000);
    assert_null (s_sent (MSG_PRE_DECIDE));
    assert_null (s_sent (MSG_TERMINATE));
}

static int s_told_after_resolve (uint64_t n, uint32_t n_shown)
{
    const branch_ref_t shown[] = {{.rm = "bank_a", .token = 10, .marked = true},
                                  {.rm = "bank_b", .token = 11}};
    s_tear (s_gtrid (n), s_executed);
    s_step ((event_t){.type = EVENT_RESOLVE,
                      .gtrid = s_gtrid (n),
                      .vote = VOTE_YES,
                      .route = 9,
                      .branches = shown,
                      .n_branches = n_shown});
    return s_told();
}

static void an_operators_commit_tells_the_application_what_is_known (void **state)
{
    (void) state;
    assert_int_equal (s_told_after_resolve (1, 1), TXC_MIXED);
    assert_int_equal (s_told_after_resolve (2, 2), TXC_HAZARD);
}

/* The rollback waits for A, which reports its commit. */
static void s_assert_awaits_a (gtrid_t gtrid)
{
    assert_int_equal (s_told(), TXC_PENDING);
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_NO, HEUR_NONE);
    assert_int_equal (s_told(), TXC_PENDING);
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_NO, HEUR_COMMITTED);
    assert_int_equal (s_told(), TXC_MIXED);
}

static void a_new_leader_that_misses_one_branch_waits_for_the_others (void **state)
{
    (void) state;
    s_restore_log (w.log_size);
    s_serve();
    s_ask (MSG_COMMIT, s_gtrid (1), s_executed);
    s_vote_absent (B, s_gtrid (1));
    s_assert_awaits_a (s_gtrid (1));
}

static void a_yes_during_the_abort_is_waited_for (void **state)
{
    (void) state;
    s_ask (MSG_COMMIT, s_gtrid (1), s_executed);
    w.disk_is_slow = true;
    s_vote_absent (B, s_gtrid (1));
    s_vote (A, s_gtrid (1), VOTE_YES, LOCK);
    w.disk_is_slow = false;
    s_step ((event_t){.type = EVENT_DURABLE, .number = w.log[w.log_size - 1].number});
    s_assert_awaits_a (s_gtrid (1));
}

static void a_yes_is_waited_for_if_the_agents_inquiry_has_caused_the_abort (void **state)
{
    (void) state;
    msg_t inquiry = s_about (MSG_INQUIRY, A, s_gtrid (1));
    inquiry.inquiry = (msg_inquiry_t){.age_ms = 2000, .timeout_ms = 1000};
    branch_ref_t sole = s_yes (true);
    copy_text (sole.rm, sizeof sole.rm, inquiry.rm);
    sole.token = inquiry.token;
    msg_t commit = {.type = MSG_COMMIT, .gtrid = s_gtrid (1), .commit = {.n_branches = 1, .branches = &sole}};

    w.disk_is_slow = true;
    s_send (AGENT, inquiry);
    s_send (CLIENT, commit);
    w.disk_is_slow = false;
    s_step ((event_t){.type = EVENT_DURABLE, .number = w.log[w.log_size - 1].number});
    assert_int_equal (w.records[REC_ABORT], 1);
    assert_int_equal (s_told(), TXC_PENDING);

    s_send (CLIENT, commit);
    assert_int_equal (s_told(), TXC_PENDING);
    s_done (MSG_PHASE2_DONE, A, s_gtrid (1), VOTE_NO, HEUR_COMMITTED);
    assert_int_equal (s_told(), TXC_MIXED);
}

static void a_rollback_waits_for_the_branches_that_an_inquirys_abort_lacks (void **state)
{
    (void) state;
    msg_t inquiry = s_about (MSG_INQUIRY, B, s_gtrid (1));
    inquiry.inquiry = (msg_inquiry_t){.age_ms = 2000, .timeout_ms = 1000};
    s_send (AGENT, inquiry);
    assert_int_equal (w.records[REC_ABORT], 1);
    s_ask (MSG_ROLLBACK, s_gtrid (1), s_yes (false));
    s_assert_awaits_a (s_gtrid (1));
}

/* The log is an older copy, whose lost part has the Commit.  The operator's Loss record is being written. */
static void s_begin_loss (void)
{
    w.disk_is_slow = true;
    assert_int_equal (s_step ((event_t){.type = EVENT_ACCEPT_LOG}), TXC_OK);
}

static void s_assert_void_and_unknown (rec_type_t record)
{
    assert_int_equal (w.log[w.log_size - 1].kind, record);
    w.disk_is_slow = false;
    s_step ((event_t){.type = EVENT_DURABLE, .number = w.log[w.log_size - 1].number});
    assert_null (s_sent (MSG_PHASE2_ROLLBACK));
    assert_int_equal (s_told(), TXC_UNKNOWN);
}

static void a_commit_that_a_loss_makes_void_is_not_rolled_back (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    s_restart_questioned (gtrid);
    s_accept (B);
    s_ask (MSG_COMMIT, gtrid, s_executed);
    s_begin_loss();
    s_vote (A, gtrid, VOTE_YES, LOCK);
    s_vote (B, gtrid, VOTE_YES, LOCK);
    s_assert_void_and_unknown (REC_COMMIT);
}

static void an_abort_that_a_loss_makes_void_is_not_carried_out (void **state)
{
    (void) state;
    s_restart_questioned (s_gtrid (2));
    s_accept (B);
    s_begin_loss();
    s_ask (MSG_ROLLBACK, s_gtrid (1), s_yes (false));
    s_assert_void_and_unknown (REC_ABORT);
}

static void an_application_without_a_session_hears_of_a_commit_by_hand (void **state)
{
    (void) state;
    s_ask (MSG_COMMIT, s_gtrid (1), s_executed);
    s_vote (A, s_gtrid (1), VOTE_YES, LOCK);
    s_close();
    s_assert_awaits_a (s_gtrid (1));

    s_ask (MSG_COMMIT, s_gtrid (2), s_executed);
    s_assert_awaits_a (s_gtrid (2));
    s_ask (MSG_ROLLBACK, s_gtrid (3), s_yes (false));
    s_assert_awaits_a (s_gtrid (3));
}

static void the_same_holds_for_a_commit_with_items (void **state)
{
    (void) state;
    s_close();
    branch_ref_t branches[RMS] = {s_yes (true), s_yes (true)};
    for (int rm = 0; rm < RMS; rm++) {
        copy_text (branches[rm].rm, sizeof branches[rm].rm, s_rms[rm]);
        branches[rm].token = 10 + (uint64_t) rm;
    }
    blob_t *items = blob_new ("", 1);
    s_send (CLIENT, (msg_t){.type = MSG_COMMIT,
                            .gtrid = s_gtrid (1),
                            .body = items,
                            .commit = {.n_branches = RMS, .branches = branches}});
    blob_destroy (&items);
    s_assert_awaits_a (s_gtrid (1));
}

static void a_closed_session_does_not_wait_for_a_silent_agent_for_ever (void **state)
{
    (void) state;
    s_close();
    s_ask (MSG_ROLLBACK, s_gtrid (1), s_yes (false));
    s_pass (5000);
    assert_int_equal (s_told(), TXC_UNKNOWN);

    s_ask (MSG_ROLLBACK, s_gtrid (2), s_yes (false));
    s_done (MSG_PHASE2_DONE, A, s_gtrid (2), VOTE_NO, HEUR_NONE);
    s_done (MSG_PHASE2_DONE, B, s_gtrid (2), VOTE_NO, HEUR_NONE);
    assert_int_equal (s_told(), TXC_ROLLED_BACK);
}

static void a_forgotten_end_of_a_prepared_branch_is_not_told_rolled_back (void **state)
{
    (void) state;
    gtrid_t gtrid = s_gtrid (1);
    s_ask (MSG_ROLLBACK, gtrid, s_yes (false));
    s_done (MSG_PHASE2_DONE, A, gtrid, VOTE_NO, HEUR_NONE);
    s_done (MSG_PHASE2_DONE, B, gtrid, VOTE_NO, HEUR_NONE);
    s_forget();

    s_ask (MSG_ROLLBACK, gtrid, s_yes (false));
    assert_int_equal (s_told(), TXC_UNKNOWN);
    s_ask (MSG_ROLLBACK, gtrid, s_executed);
    assert_int_equal (s_told(), TXC_ROLLED_BACK);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (opposite_ends_before_the_decision_are_told_mixed),
        TEST (a_missing_branch_alone_is_not_told_mixed),
        TEST (commits_against_the_participants_abort_are_told_mixed),
        TEST (a_precommit_whose_abort_cannot_be_recorded_does_not_run_for_ever),
        TEST (an_operators_commit_tells_the_application_what_is_known),
        TEST (a_new_leader_that_misses_one_branch_waits_for_the_others),
        TEST (a_yes_during_the_abort_is_waited_for),
        TEST (a_yes_is_waited_for_if_the_agents_inquiry_has_caused_the_abort),
        TEST (a_rollback_waits_for_the_branches_that_an_inquirys_abort_lacks),
        TEST (a_commit_that_a_loss_makes_void_is_not_rolled_back),
        TEST (an_abort_that_a_loss_makes_void_is_not_carried_out),
        TEST (an_application_without_a_session_hears_of_a_commit_by_hand),
        TEST (the_same_holds_for_a_commit_with_items),
        TEST (a_closed_session_does_not_wait_for_a_silent_agent_for_ever),
        TEST (a_forgotten_end_of_a_prepared_branch_is_not_told_rolled_back),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
