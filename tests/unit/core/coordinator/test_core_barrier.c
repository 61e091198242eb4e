/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's replication barrier, and the version of the cluster. */
#include "played.h"

#include "base/version.h"

static void s_hello_with (uint32_t version)
{
    s_send (AGENT, (msg_t){.type = MSG_AGENT_HELLO,
                           .agent_hello = {.agent = "agent",
                                           .incarnation = 1,
                                           .version = version,
                                           .n_entries = RMS,
                                           .entries = w.offers}});
}

static int s_setup_with_standby (void **state)
{
    s_setup (state);
    w.offers[A].is_replicated = true;
    s_hello_with (CLUSTER_VERSION);
    return 0;
}

/* A query leaves with the next tick, so that it covers all votes that arrive together. */
static uint64_t s_query (void)
{
    s_pass (1);
    return s_expect (MSG_REPLICATION_QUERY)->replication_query.number;
}

static void s_reply (uint64_t number, int code)
{
    msg_t reply = s_about (MSG_REPLICATION_REPLY, A, (gtrid_t){0});
    reply.replication_reply =
        (msg_replication_reply_t){.code = code, .lock = w.offers[A].lock, .number = number};
    s_send (AGENT, reply);
}

static void a_database_without_standbys_is_not_asked (void **state)
{
    (void) state;
    w.offers[A].is_replicated = false;
    s_hello();
    s_decide (1);
    s_pass (1);
    assert_null (s_sent (MSG_REPLICATION_QUERY));
}

static void one_query_serves_all_votes_that_came_before_it (void **state)
{
    (void) state;
    s_ask (MSG_COMMIT, s_gtrid (1), s_yes (false));
    uint64_t first = s_query();
    s_ask (MSG_COMMIT, s_gtrid (2), s_yes (false));
    s_ask (MSG_COMMIT, s_gtrid (3), s_yes (true));
    s_pass (1);
    assert_null (s_sent (MSG_REPLICATION_QUERY));
    assert_int_equal (s_outcome (s_gtrid (1)), TXC_PENDING);

    s_reply (first, TXC_OK);
    uint64_t second = s_query();
    s_reply (first, TXC_OK);
    assert_int_equal (s_status().commits, 1);
    s_reply (second, TXC_OK);
    assert_int_equal (s_status().commits, 3);
}

static void a_query_without_success_is_repeated (void **state)
{
    (void) state;
    s_ask (MSG_COMMIT, s_gtrid (1), s_yes (false));
    s_reply (s_query(), TXC_ERMFAIL);
    assert_int_equal (s_outcome (s_gtrid (1)), TXC_PENDING);

    s_pass (1000);
    s_reply (s_expect (MSG_REPLICATION_QUERY)->replication_query.number, TXC_OK);
    s_expect (MSG_PHASE2_COMMIT);
}

static void the_version_of_the_cluster_is_stored (void **state)
{
    (void) state;
    assert_int_equal (s_status().version, CLUSTER_VERSION);
    s_restore_log (w.log_size);
    assert_int_equal (s_status().version, CLUSTER_VERSION);
    s_restart_from_checkpoint();
    assert_int_equal (s_status().version, CLUSTER_VERSION);
}

static void an_agent_of_0_6_is_refused (void **)
{
    s_hello_with (0);
    const msg_t *welcome = s_expect (MSG_AGENT_WELCOME);
    assert_int_equal (welcome->agent_welcome.code, TXC_EVERSION);
    assert_non_null (strstr (welcome->error->text, "upgrade"));
    assert_int_equal (s_status().version, CLUSTER_VERSION);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup_with_standby, s_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_database_without_standbys_is_not_asked),
        TEST (one_query_serves_all_votes_that_came_before_it),
        TEST (a_query_without_success_is_repeated),
        TEST (the_version_of_the_cluster_is_stored),
        TEST (an_agent_of_0_6_is_refused),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
