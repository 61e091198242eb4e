/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's queue for connections, its planned stop, and the results that it keeps. */
#include "agent_rig.h"
#include "../../test.h"

enum { TIMEOUT_MS = 4000, NEWCOMER = 0, HOLDER = 1 };

static rig_t *s_serve (void **state, uint32_t connections)
{
    rig_t *rig = *state;
    rig->config.rms[0].connections = connections;
    rig_serve (rig);
    return rig;
}

/* Returns the first statement of a new transaction, which has had a branch elsewhere for held_ms. */
static msg_t s_statement (rig_t *rig, uint32_t held_ms)
{
    branch_id_t id = rig_id (rig, MODE_2PC);
    msg_t exec = rig_exec (rig, &id, false);
    exec.exec.held_ms = held_ms;
    exec.exec.timeout_ms = TIMEOUT_MS;
    return exec;
}

/* Answers all statements that have got a connection, and returns their number. */
static int s_run_all (rig_t *rig)
{
    int n = 0;
    for (; rig_work (rig, WORK_EXEC); n++)
        rig_answer (rig, WORK_EXEC, WORK_OK);
    rig_drop_messages (rig);
    return n;
}

/* Sends n first statements.  Returns how many of them run. */
static int s_burst (rig_t *rig, int n, uint32_t held_ms, uint32_t databases)
{
    for (int i = 0; i < n; i++) {
        msg_t exec = s_statement (rig, held_ms);
        exec.exec.databases = databases;
        rig_deliver (rig, exec);
    }
    assert_null (rig_take (rig, MSG_EXEC_REPLY));
    return s_run_all (rig);
}

static void s_roll_back (rig_t *rig, const branch_id_t *id)
{
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_ROLLBACK, id));
    rig_answer (rig, WORK_END, WORK_OK);
}

static void newcomers_leave_places_for_other_groups_and_for_holders (void **state)
{
    rig_t *rig = s_serve (state, 16);
    assert_int_equal (s_burst (rig, 20, NEWCOMER, 1), 12);
    assert_int_equal (s_burst (rig, 20, NEWCOMER, 2), 3);
    assert_int_equal (s_burst (rig, 20, NEWCOMER, 3), 0);
    assert_int_equal (s_burst (rig, 20, HOLDER, 1), 1);
}

static void a_prepared_branch_keeps_its_place (void **state)
{
    rig_t *rig = s_serve (state, 1);
    branch_id_t prepared = rig_prepared (rig);
    assert_int_equal (s_burst (rig, 2, HOLDER, 0), 0);
    rig_decide (rig, &prepared, true);
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    assert_int_equal (s_run_all (rig), 1);
}

static void the_oldest_transaction_goes_first (void **state)
{
    rig_t *rig = s_serve (state, 1);
    branch_id_t occupant = rig_active (rig, MODE_2PC);
    rig_pass (rig, 100);
    msg_t old = s_statement (rig, 50);
    rig_deliver (rig, s_statement (rig, 10));
    rig_deliver (rig, old);
    s_roll_back (rig, &occupant);
    assert_int_equal (rig_work (rig, WORK_EXEC)->id.gtrid.n, old.gtrid.n);
}

static void a_refusal_after_half_of_the_time_is_remembered (void **state)
{
    rig_t *rig = s_serve (state, 1);
    branch_id_t occupant = rig_active (rig, MODE_2PC);
    msg_t exec = s_statement (rig, NEWCOMER);
    rig_deliver (rig, exec);
    rig_pass (rig, TIMEOUT_MS / 2 - 1);
    assert_null (rig_take (rig, MSG_EXEC_REPLY));
    rig_pass (rig, 1);
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.code, TXC_EOVERLOAD);

    s_roll_back (rig, &occupant);
    rig_deliver (rig, exec);
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.code, TXC_EOVERLOAD);
    assert_int_equal (s_run_all (rig), 0);
}

static void a_closed_session_leaves_the_queue (void **state)
{
    rig_t *rig = s_serve (state, 1);
    assert_int_equal (s_burst (rig, 3, NEWCOMER, 0), 1);
    rig_welcome (rig, RIG_SESSION);
    rig_answer (rig, WORK_END, WORK_OK);
    assert_int_equal (s_run_all (rig), 0);
}

static void a_full_server_sends_the_statement_back_into_the_queue (void **state)
{
    rig_t *rig = s_serve (state, 16);
    branch_id_t occupant = rig_active (rig, MODE_2PC);
    rig_deliver (rig, s_statement (rig, NEWCOMER));
    rig_done (rig, (work_done_t){.op = WORK_EXEC, .status = WORK_LOST, .is_server_full = true});
    assert_int_equal (s_burst (rig, 2, NEWCOMER, 0), 0);
    s_roll_back (rig, &occupant);
    assert_int_equal (s_run_all (rig), 1);
}

static void a_pause_admits_only_holders_that_are_older (void **state)
{
    rig_t *rig = s_serve (state, 16);
    rig_active (rig, MODE_2PC);
    rig_event (rig, (agent_event_t){.type = AGENT_DRAIN, .drain_ms = 60000});
    rig_pass (rig, 100);
    assert_int_equal (s_burst (rig, 1, NEWCOMER, 0), 0);
    assert_int_equal (s_burst (rig, 1, 99, 0), 0);
    assert_int_equal (s_burst (rig, 1, 100, 0), 1);

    rig_pass (rig, 2000); /* The first branch has turned out to be long, so the pause ends. */
    assert_int_equal (s_run_all (rig), 2);
}

static void a_large_result_is_sent_once_and_never_repeated_as_empty (void **state)
{
    static const char rows[1 << 20];
    rig_t *rig = s_serve (state, 1);
    msg_t exec = s_statement (rig, NEWCOMER);
    rig_deliver (rig, exec);
    rig_done (rig, (work_done_t){.op = WORK_EXEC, .status = WORK_OK, .body = blob_new (rows, sizeof rows)});
    assert_int_equal (blob_size (rig_expect (rig, MSG_EXEC_REPLY)->body), sizeof rows);
    rig_deliver (rig, exec);
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.code, TXC_EBRANCH);
}

static void a_pause_lets_a_holder_begin_for_which_the_stop_waits (void **state)
{
    rig_t *rig = s_serve (state, 16);
    branch_id_t oldest = rig_active (rig, MODE_2PC);
    rig_event (rig, (agent_event_t){.type = AGENT_DRAIN, .drain_ms = 60000});
    rig_pass (rig, 100);
    assert_int_equal (s_burst (rig, 1, HOLDER, 0), 0);
    rig_pass (rig, 400);

    const msg_t *report = rig_expect (rig, MSG_LOCK_WAITS);
    lock_wait_t wait = report->lock_waits.waits[0];
    assert_true (wait.is_paused);
    assert_int_equal (wait.blocker.token, oldest.token);

    msg_t order = rig_about (rig, MSG_DEADLOCK, &(branch_id_t){wait.waiter.gtrid, wait.waiter.token, 0});
    order.deadlock.ends_pause = true;
    rig_deliver (rig, order);
    assert_int_equal (s_run_all (rig), 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, rig_setup, rig_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (newcomers_leave_places_for_other_groups_and_for_holders),
        TEST (a_prepared_branch_keeps_its_place),
        TEST (the_oldest_transaction_goes_first),
        TEST (a_refusal_after_half_of_the_time_is_remembered),
        TEST (a_closed_session_leaves_the_queue),
        TEST (a_full_server_sends_the_statement_back_into_the_queue),
        TEST (a_pause_admits_only_holders_that_are_older),
        TEST (a_large_result_is_sent_once_and_never_repeated_as_empty),
        TEST (a_pause_lets_a_holder_begin_for_which_the_stop_waits),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
