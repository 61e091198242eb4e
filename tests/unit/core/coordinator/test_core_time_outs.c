/* SPDX-License-Identifier: Apache-2.0 */
/* When the leader aborts the transaction of a prepared branch whose agent does not know the time-out. */
#include "played.h"

enum { DEFAULT_MS = 60000, OLD_MS = DEFAULT_MS + 1, LIMIT_MS = 600000 };

/* The client has begun the transactions 1 to 8.  Bit n - 1 is set if transaction n still has time. */
static void s_tell (uint8_t in_time)
{
    msg_t keepalive = {.type = MSG_SESSION_KEEPALIVE,
                       .grant.timeout_ms = LIMIT_MS,
                       .body = blob_new (&in_time, 1),
                       .session_keepalive = {.session = w.session, .cluster = CLUSTER, .low = 1, .next = 9}};
    s_send (CLIENT, keepalive);
    blob_destroy (&keepalive.body);
}

/* True if the question about a branch of this age rolls it back. */
static bool s_aborts (uint64_t n, uint64_t age_ms, uint32_t timeout_ms)
{
    msg_t inquiry = s_about (MSG_INQUIRY, A, s_gtrid (n));
    inquiry.inquiry.age_ms = age_ms;
    inquiry.inquiry.timeout_ms = timeout_ms;
    s_send (AGENT, inquiry);
    return s_sent (MSG_PHASE2_ROLLBACK) != NULL;
}

static void a_branch_lives_as_long_as_its_client_says (void **state)
{
    (void) state;
    s_tell (1 << 2);
    assert_false (s_aborts (3, OLD_MS, 0));
    assert_true (s_expect (MSG_INQUIRY_PENDING)->inquiry_pending.is_open);
    assert_false (s_aborts (9, OLD_MS, 0)); /* It has begun after the keepalive. */
    assert_false (s_aborts (2, 0, 0));      /* The branch may be a forgery. */
    assert_true (s_aborts (2, 1, 0));

    s_tell (0);
    assert_true (s_aborts (3, OLD_MS, 0));
}

static void the_key_and_a_known_time_out_limit_that (void **state)
{
    (void) state;
    s_tell (3);
    assert_false (s_aborts (1, LIMIT_MS, 0));
    assert_true (s_aborts (1, LIMIT_MS + 1, 0));
    assert_false (s_aborts (2, 500, 500));
    assert_true (s_aborts (2, 501, 500));
}

static void a_client_that_lists_nothing_gets_the_default (void **state)
{
    (void) state;
    s_keep_alive (w.session, 1);
    assert_false (s_aborts (1, DEFAULT_MS, 0));
    assert_true (s_aborts (1, OLD_MS, 0));
}

static void a_new_leader_waits_for_the_first_keepalive (void **state)
{
    (void) state;
    s_restore_log (w.log_size);
    s_serve();
    assert_false (s_aborts (1, OLD_MS, 0));
    s_tell (0);
    assert_true (s_aborts (1, OLD_MS, 0));
}

/* The commit does not list the branch, as after a dropped call. */
static void a_commit_that_waits_for_votes_keeps_its_time (void **state)
{
    (void) state;
    s_tell (1);
    s_ask (MSG_COMMIT, s_gtrid (1), (branch_ref_t){.count = 1});
    msg_t inquiry = s_about (MSG_INQUIRY, A, s_gtrid (1));
    inquiry.token = 99;
    inquiry.inquiry.age_ms = OLD_MS;
    s_send (AGENT, inquiry);
    s_pass (1000);
    assert_int_equal (w.records[REC_ABORT], 0);

    inquiry.inquiry.age_ms = LIMIT_MS + 1;
    s_send (AGENT, inquiry);
    s_pass (1000);
    assert_int_equal (w.records[REC_ABORT], 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, s_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_branch_lives_as_long_as_its_client_says),
        TEST (the_key_and_a_known_time_out_limit_that),
        TEST (a_client_that_lists_nothing_gets_the_default),
        TEST (a_new_leader_waits_for_the_first_keepalive),
        TEST (a_commit_that_waits_for_votes_keeps_its_time),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
