/* SPDX-License-Identifier: Apache-2.0 */
/* The connections that an agent reserves for one client. */
#include "agent_rig.h"
#include "../../test.h"

enum { ID = 0xabc, OTHER_ID = 0xdef, IDLE_MS = 3000, KEY = 9 };

static rig_t *s_serve (void **state, uint32_t connections)
{
    rig_t *rig = *state;
    rig->config.rms[0].connections = connections;
    rig->config.rms[0].reserves = rig->config.rms[0].snapshots = true;
    rig->config.idle_ms = IDLE_MS;
    rig_serve (rig);
    return rig;
}

/* Sends the first statement of a new transaction. */
static branch_id_t s_send (rig_t *rig, turn_t turn, bool last)
{
    branch_id_t id = rig_id (rig, MODE_2PC);
    msg_t exec = rig_exec (rig, &id, last);
    exec.exec.turn = turn;
    rig_deliver (rig, exec);
    return id;
}

/* Lets the waiting statement succeed on a reserved connection, and fills in its token. */
static void s_run (rig_t *rig, branch_id_t *id, sequel_t sequel)
{
    const work_t *work = rig_work (rig, WORK_EXEC);
    assert_non_null (work);
    assert_int_not_equal (work->reservation, 0);
    assert_int_equal (work->sequel, sequel);

    rig_done (rig, (work_done_t){.op = WORK_EXEC, .is_reserved = true});
    const msg_t *reply = rig_expect (rig, MSG_EXEC_REPLY);
    assert_int_equal (reply->exec_reply.code, TXC_OK);
    assert_int_equal (reply->exec_reply.reserved_ms, IDLE_MS);
    id->token = reply->token;
}

static void s_commit (rig_t *rig, const branch_id_t *id)
{
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, id));
    rig_answer (rig, WORK_COMMIT_ONE_PHASE, WORK_OK);
}

/* Leaves an idle reservation with one commit. */
static void s_reserve (rig_t *rig, uint64_t reservation)
{
    branch_id_t id = s_send (rig, (turn_t){reservation, 1, 0}, false);
    s_run (rig, &id, SEQUEL_FIRST);
    s_commit (rig, &id);
}

static void s_notify (rig_t *rig, uint64_t sender, bool ends)
{
    rig_deliver (rig, (msg_t){.type = MSG_RESERVATION_NOTICE,
                              .route = RIG_CLIENT,
                              .sender = sender,
                              .rm = "bank",
                              .reservation_notice = {ID, ends}});
}

static void s_expect_refusal (rig_t *rig, int code)
{
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.code, code);
    assert_null (rig_work (rig, WORK_EXEC));
}

static void s_expect_lost (rig_t *rig)
{
    rig_take_work (rig, WORK_UNRESERVE);
    rig_drop_messages (rig);
    s_send (rig, (turn_t){ID, 9, 1}, false);
    s_expect_refusal (rig, TXC_ELOST);
}

static void the_only_connection_serves_its_client_until_the_goodbye (void **state)
{
    rig_t *rig = s_serve (state, 1);
    s_reserve (rig, ID);
    s_send (rig, (turn_t){}, false);
    assert_null (rig_work (rig, WORK_EXEC));

    branch_id_t next = s_send (rig, (turn_t){ID, 2, 1}, false);
    s_run (rig, &next, SEQUEL_NEXT);
    s_commit (rig, &next);
    s_notify (rig, KEY, true); /* A stranger cannot end it. */
    assert_null (rig_work (rig, WORK_EXEC));

    s_notify (rig, 0, true);
    rig_take_work (rig, WORK_UNRESERVE);
    assert_int_equal (rig_take_work (rig, WORK_EXEC).reservation, 0);
}

static void a_turn_waits_for_the_end_of_a_prepared_branch (void **state)
{
    rig_t *rig = s_serve (state, 10);
    branch_id_t first = s_send (rig, (turn_t){ID, 1, 0}, true);
    s_run (rig, &first, SEQUEL_FIRST);
    branch_id_t second = s_send (rig, (turn_t){ID, 2, 1}, true);
    rig_decide (rig, &first, true);
    assert_null (rig_work (rig, WORK_EXEC));
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    s_run (rig, &second, SEQUEL_NEXT);

    branch_id_t third = s_send (rig, (turn_t){ID, 3, 1}, false);
    rig_decide (rig, &second, false);
    rig_answer (rig, WORK_ROLLBACK, WORK_OK);
    s_run (rig, &third, SEQUEL_UNDOES);
}

static void a_goodbye_waits_for_the_end_of_the_branch (void **state)
{
    rig_t *rig = s_serve (state, 10);
    branch_id_t id = s_send (rig, (turn_t){ID, 1, 0}, true);
    s_run (rig, &id, SEQUEL_FIRST);
    s_notify (rig, 0, true);
    rig_decide (rig, &id, true);
    assert_null (rig_work (rig, WORK_UNRESERVE));
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    s_expect_lost (rig);
}

static void a_client_that_is_wrong_about_a_commit_loses_its_session (void **state)
{
    rig_t *rig = s_serve (state, 10);
    s_reserve (rig, ID);
    s_send (rig, (turn_t){ID, 2, 0}, false);
    s_expect_refusal (rig, TXC_ELOST);
    s_expect_lost (rig);
}

static void a_broken_connection_is_not_replaced (void **state)
{
    rig_t *rig = s_serve (state, 10);
    s_reserve (rig, ID);
    s_send (rig, (turn_t){ID, 2, 1}, false);
    rig_answer (rig, WORK_EXEC, WORK_LOST);
    s_expect_lost (rig);
}

static void a_first_turn_without_a_connection_reserves_nothing (void **state)
{
    rig_t *rig = s_serve (state, 1);
    s_send (rig, (turn_t){ID, 1, 0}, false);
    rig_answer (rig, WORK_EXEC, WORK_LOST);
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.reserved_ms, 0);
    s_expect_lost (rig);
    s_reserve (rig, OTHER_ID);
}

static void a_late_turn_is_refused_and_a_forsaken_one_is_ended (void **state)
{
    rig_t *rig = s_serve (state, 10);
    s_reserve (rig, ID);
    branch_id_t third = s_send (rig, (turn_t){ID, 3, 1}, false);
    s_run (rig, &third, SEQUEL_NEXT);
    s_send (rig, (turn_t){ID, 2, 1}, false);
    s_expect_refusal (rig, TXC_ENOTA);

    branch_id_t fourth = s_send (rig, (turn_t){ID, 4, 1}, false);
    rig_answer (rig, WORK_END, WORK_OK);
    s_run (rig, &fourth, SEQUEL_NEXT);
}

static void the_idle_time_begins_anew_with_each_notice (void **state)
{
    rig_t *rig = s_serve (state, 10);
    s_reserve (rig, ID);
    rig_pass (rig, IDLE_MS - 1);
    s_notify (rig, 0, false);
    rig_pass (rig, IDLE_MS - 1);
    assert_null (rig_work (rig, WORK_UNRESERVE));
    rig_pass (rig, 1);
    s_expect_lost (rig);
}

static void reservations_leave_a_quarter_to_other_work (void **state)
{
    rig_t *rig = s_serve (state, 8);
    for (uint64_t i = 1; i <= 6; i++)
        s_reserve (rig, i);
    s_send (rig, (turn_t){ID, 1, 0}, false);
    assert_null (rig_work (rig, WORK_EXEC));
    rig_active (rig, MODE_2PC);
}

static void a_reservation_counts_for_the_limit_of_its_key (void **state)
{
    rig_t *rig = s_serve (state, 10);
    s_reserve (rig, ID);
    branch_id_t id = rig_id (rig, MODE_2PC);
    msg_t exec = rig_exec (rig, &id, false);
    exec.grant.branches = 1;
    rig_deliver (rig, exec);
    assert_null (rig_work (rig, WORK_EXEC));
    s_notify (rig, 0, true);
    assert_non_null (rig_work (rig, WORK_EXEC));
}

static void an_idle_reservation_does_not_delay_a_planned_stop (void **state)
{
    rig_t *rig = s_serve (state, 10);
    s_reserve (rig, ID);
    rig_event (rig, (agent_event_t){.type = AGENT_DRAIN, .drain_ms = 60000});
    rig_pass (rig, 1000);
    assert_true (agent_has_stopped (rig->agent));
}

static void a_resource_manager_without_sessions_ignores_the_turn (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    s_send (rig, (turn_t){ID, 1, 0}, false);
    assert_int_equal (rig_work (rig, WORK_EXEC)->reservation, 0);
    rig_answer (rig, WORK_EXEC, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.reserved_ms, 0);
}

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, rig_setup, rig_teardown)
    const struct CMUnitTest tests[] = {
        TEST (the_only_connection_serves_its_client_until_the_goodbye),
        TEST (a_turn_waits_for_the_end_of_a_prepared_branch),
        TEST (a_goodbye_waits_for_the_end_of_the_branch),
        TEST (a_client_that_is_wrong_about_a_commit_loses_its_session),
        TEST (a_broken_connection_is_not_replaced),
        TEST (a_first_turn_without_a_connection_reserves_nothing),
        TEST (a_late_turn_is_refused_and_a_forsaken_one_is_ended),
        TEST (the_idle_time_begins_anew_with_each_notice),
        TEST (reservations_leave_a_quarter_to_other_work),
        TEST (a_reservation_counts_for_the_limit_of_its_key),
        TEST (an_idle_reservation_does_not_delay_a_planned_stop),
        TEST (a_resource_manager_without_sessions_ignores_the_turn),
    };
    return cmocka_run_group_tests_name ("core_agent_reserved", tests, NULL, NULL);
}
