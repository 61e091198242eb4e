/* SPDX-License-Identifier: Apache-2.0 */
/* What the leader does when a connection closes, or another process gives a transaction up. */
#include "played.h"

#include "base/version.h"

enum { OTHER = 7, TOKEN = 10 /* of the branch in bank_a */, MARKERS_KEPT_MS = 60000 /* as in sessions.c */ };

static bool s_is_client (void *, uint64_t route, bool)
{
    return route == CLIENT;
}

static void s_disconnect (void)
{
    s_step ((event_t){.type = EVENT_CONNECTIONS, .is_closed = s_is_client});
}

static void s_ask_about_vote (gtrid_t gtrid)
{
    msg_t inquiry = s_about (MSG_INQUIRY, A, gtrid);
    inquiry.inquiry.age_ms = 1;
    s_send (AGENT, inquiry);
}

/* Another process gives the transaction up, and names its branch in bank_a. */
static void s_give_up (gtrid_t gtrid)
{
    msg_t query = s_about (MSG_OUTCOME_QUERY, A, gtrid);
    query.outcome_query.settles = true;
    s_send (OTHER, query);
}

/* The agent finds no marker of the branch.  Returns what the other process is told. */
static int s_fence_unmarked (gtrid_t gtrid)
{
    s_give_up (gtrid);
    s_give_up (gtrid);
    assert_int_equal (s_expect (MSG_FENCE)->token, TOKEN);

    msg_t answer = s_about (MSG_FENCED, A, gtrid);
    answer.branch_ended.code = TXC_ROLLED_BACK;
    answer.branch_ended.unmarked = true;
    s_send (AGENT, answer);
    return s_expect (MSG_OUTCOME)->outcome.code;
}

static void s_share (gtrid_t gtrid, int code)
{
    msg_t notice = s_about (MSG_OUTCOME_NOTICE, A, gtrid);
    notice.outcome_notice.code = code;
    s_send (CLIENT, notice);
}

static void s_skip (uint64_t ms)
{
    w.now_ms += ms;
    s_step ((event_t){.type = EVENT_TICK});
}

static void a_closed_connection_aborts_a_vote_but_keeps_the_session (void **)
{
    s_keep_alive (w.session, 1);
    s_disconnect();
    s_ask_about_vote (s_gtrid (1));
    assert_int_equal (w.records[REC_ABORT], 1);
    s_commit (2);
}

static void a_later_request_ends_the_suspicion (void **)
{
    s_keep_alive (w.session, 1);
    s_disconnect();
    s_keep_alive (w.session, 1);
    s_ask_about_vote (s_gtrid (1));
    assert_int_equal (w.records[REC_ABORT], 0);
}

static void a_log_that_may_be_an_older_copy_aborts_nothing (void **)
{
    s_restore_log (w.log_size);
    s_hello();
    s_keep_alive (w.session, 1);
    s_disconnect();
    s_ask_about_vote (s_gtrid (1));
    s_give_up (s_gtrid (1));
    assert_int_equal (w.records[REC_ABORT], 0);

    s_serve();
    s_give_up (s_gtrid (1));
    assert_int_equal (w.records[REC_ABORT], 1);
}

static void the_owner_s_notice_answers_a_question (void **)
{
    s_share (s_gtrid (1), TXC_OK);
    s_keep_alive (w.session, 2);
    assert_int_equal (s_outcome (s_gtrid (1)), TXC_OK);
}

static void a_missing_marker_counts_for_a_minute_after_the_lease (void **)
{
    s_share (s_gtrid (1), TXC_PENDING);
    s_skip (w.config.lease_ms);
    assert_int_equal (s_fence_unmarked (s_gtrid (1)), TXC_ROLLED_BACK);
}

static void a_marker_that_may_be_swept_proves_nothing (void **)
{
    s_share (s_gtrid (1), TXC_PENDING);
    s_skip (w.config.lease_ms);
    s_skip (MARKERS_KEPT_MS);
    assert_int_equal (s_fence_unmarked (s_gtrid (1)), TXC_UNKNOWN);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_closed_connection_aborts_a_vote_but_keeps_the_session),
        TEST (a_later_request_ends_the_suspicion),
        TEST (a_log_that_may_be_an_older_copy_aborts_nothing),
        TEST (the_owner_s_notice_answers_a_question),
        TEST (a_missing_marker_counts_for_a_minute_after_the_lease),
        TEST (a_marker_that_may_be_swept_proves_nothing),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
