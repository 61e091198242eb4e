/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The whole traces of some commits.  Each test has a short script, and the events that follow from it:
 *
 *     client -> leader: COMMIT     a message is sent; the messages arrive in this order
 *     leader logs COMMIT           a record goes to the log
 *     bank_pg runs PREPARE: ok     a database has carried out an item of work for the agent
 *     the call returns TXC_OK      the application gets its answer
 *
 * One agent serves both databases.  The traces omit the events that concern no transaction, such as
 * heartbeats.
 */
#include "../test.h"

#include "core_world.h"

/* Returns the number of the first line that differs, from 1.  Returns 0 if the texts are equal. */
static int s_first_difference (const char *actual, const char *expected)
{
    int line = 1;
    for (; *actual == *expected; actual++, expected++) {
        if (*actual == '\0')
            return 0;
        if (*actual == '\n')
            line++;
    }
    return line;
}

/* Compares the events since the previous call, and then forgets them. */
static void s_expect (world_t *world, const char *expected)
{
    int line = s_first_difference (world->lines, expected);
    if (line != 0) {
        fprintf (stderr, "--- expected\n%s--- actual\n%s", expected, world->lines);
        fail_msg ("the trace differs in line %d", line);
    }
    world->lines[0] = '\0';
}

/* Returns a transaction that has run a statement in each database.  The trace begins after them. */
static uint64_t s_transfer (world_t *world, uint8_t mode)
{
    uint64_t tx = world_do (world, (client_event_t){.op = OP_BEGIN, .timeout_ms = 60000, .mode = mode});
    assert_int_equal (world_exec (world, tx, "bank_pg", 0), TXC_OK);
    assert_int_equal (world_exec (world, tx, "bank_my", 0), TXC_OK);
    world->lines[0] = '\0';
    return tx;
}

/* The decision costs one fsync.  The agent tells the client directly, so the leader sends it no answer. */
static void two_phase_commit (void **state)
{
    world_t *world = *state;
    world_commit (world, s_transfer (world, MODE_2PC));
    s_expect (world, "client -> leader: COMMIT\n"
                     "leader -> agent: PREPARE bank_pg\n"
                     "leader -> agent: PREPARE bank_my\n"
                     "bank_pg runs PREPARE: ok\n"
                     "agent -> leader: VOTE bank_pg yes\n"
                     "bank_my runs PREPARE: ok\n"
                     "agent -> leader: VOTE bank_my yes\n"
                     "leader logs COMMIT with an fsync\n"
                     "leader -> agent: PHASE2_COMMIT bank_pg\n"
                     "leader -> agent: PHASE2_COMMIT bank_my\n"
                     "bank_pg runs COMMIT: ok\n"
                     "agent -> client: BRANCH_ENDED bank_pg TXC_OK\n"
                     "agent -> leader: PHASE2_DONE bank_pg\n"
                     "bank_my runs COMMIT: ok\n"
                     "agent -> client: BRANCH_ENDED bank_my TXC_OK\n"
                     "agent -> leader: PHASE2_DONE bank_my\n"
                     "the call returns TXC_OK\n"
                     "leader logs END\n");
}

/* A transaction in one database needs neither the leader nor the log. */
static void one_phase_commit (void **state)
{
    world_t *world = *state;
    uint64_t tx = world_begin (world);
    assert_int_equal (world_exec (world, tx, "bank_pg", 0), TXC_OK);
    world->lines[0] = '\0';

    world_commit (world, tx);
    s_expect (world, "client -> agent: BRANCH_COMMIT bank_pg\n"
                     "bank_pg runs COMMIT_ONE_PHASE: ok\n"
                     "agent -> client: BRANCH_ENDED bank_pg TXC_OK\n"
                     "the call returns TXC_OK\n");
}

/* The ABORT record needs no fsync, because a transaction without a record counts as rolled back. */
static void a_no_vote_rolls_the_prepared_branch_back (void **state)
{
    world_t *world = *state;
    world->status[WORK_PREPARE][1] = WORK_ROLLED_BACK;
    world_commit (world, s_transfer (world, MODE_2PC));
    s_expect (world, "client -> leader: COMMIT\n"
                     "leader -> agent: PREPARE bank_pg\n"
                     "leader -> agent: PREPARE bank_my\n"
                     "bank_pg runs PREPARE: ok\n"
                     "agent -> leader: VOTE bank_pg yes\n"
                     "bank_my runs PREPARE: rolled back\n"
                     "agent -> leader: VOTE bank_my no\n"
                     "leader logs ABORT\n"
                     "leader -> agent: PHASE2_ROLLBACK bank_pg\n"
                     "bank_pg runs ROLLBACK: ok\n"
                     "agent -> leader: PHASE2_DONE bank_pg\n"
                     "leader -> client: OUTCOME TXC_ROLLED_BACK\n"
                     "the call returns TXC_ROLLED_BACK\n");
}

static void the_leader_repeats_a_lost_prepare (void **state)
{
    world_t *world = *state;
    world->drop = MSG_PREPARE;
    world_commit (world, s_transfer (world, MODE_2PC));
    s_expect (world, "client -> leader: COMMIT\n"
                     "leader -> agent: PREPARE bank_pg (lost)\n"
                     "leader -> agent: PREPARE bank_my (lost)\n");

    world->drop = 0;
    world_pass (world, 1000);
    s_expect (world, "leader -> agent: PREPARE bank_pg\n"
                     "leader -> agent: PREPARE bank_my\n"
                     "bank_pg runs PREPARE: ok\n"
                     "agent -> leader: VOTE bank_pg yes\n"
                     "bank_my runs PREPARE: ok\n"
                     "agent -> leader: VOTE bank_my yes\n"
                     "leader logs COMMIT with an fsync\n"
                     "leader -> agent: PHASE2_COMMIT bank_pg\n"
                     "leader -> agent: PHASE2_COMMIT bank_my\n"
                     "bank_pg runs COMMIT: ok\n"
                     "agent -> client: BRANCH_ENDED bank_pg TXC_OK\n"
                     "agent -> leader: PHASE2_DONE bank_pg\n"
                     "bank_my runs COMMIT: ok\n"
                     "agent -> client: BRANCH_ENDED bank_my TXC_OK\n"
                     "agent -> leader: PHASE2_DONE bank_my\n"
                     "the call returns TXC_OK\n"
                     "leader logs END\n");
}

/* The agent has no disk, so its next run learns from the databases which branches are prepared.  Its
 * inquiries cross the leader's orders, so some orders are repeated.  The agent answers those from the markers
 * (SETTLE).  The new run does not know the client, which therefore gets its answer from the leader. */
static void a_restarted_agent_finishes_the_decided_commit (void **state)
{
    world_t *world = *state;
    world->drop = MSG_PHASE2_COMMIT;
    world_commit (world, s_transfer (world, MODE_2PC));
    s_expect (world, "client -> leader: COMMIT\n"
                     "leader -> agent: PREPARE bank_pg\n"
                     "leader -> agent: PREPARE bank_my\n"
                     "bank_pg runs PREPARE: ok\n"
                     "agent -> leader: VOTE bank_pg yes\n"
                     "bank_my runs PREPARE: ok\n"
                     "agent -> leader: VOTE bank_my yes\n"
                     "leader logs COMMIT with an fsync\n"
                     "leader -> agent: PHASE2_COMMIT bank_pg (lost)\n"
                     "leader -> agent: PHASE2_COMMIT bank_my (lost)\n");

    world->drop = 0;
    world_restart_agent (world);
    s_expect (world, "agent -> leader: INQUIRY bank_pg\n"
                     "agent -> leader: INQUIRY bank_my\n"
                     "leader -> agent: PHASE2_COMMIT bank_pg\n"
                     "leader -> agent: PHASE2_COMMIT bank_my\n"
                     "leader -> agent: PHASE2_COMMIT bank_pg\n"
                     "leader -> agent: PHASE2_COMMIT bank_my\n"
                     "agent -> leader: INQUIRY bank_pg\n"
                     "bank_pg runs COMMIT: ok\n"
                     "agent -> leader: PHASE2_DONE bank_pg\n"
                     "agent -> leader: INQUIRY bank_my\n"
                     "bank_my runs COMMIT: ok\n"
                     "agent -> leader: PHASE2_DONE bank_my\n"
                     "bank_pg runs SETTLE: ok\n"
                     "agent -> leader: PHASE2_DONE bank_pg\n"
                     "bank_my runs SETTLE: ok\n"
                     "agent -> leader: PHASE2_DONE bank_my\n"
                     "leader -> agent: PHASE2_COMMIT bank_pg\n"
                     "leader -> agent: PHASE2_COMMIT bank_my\n"
                     "leader logs END\n"
                     "leader -> client: OUTCOME TXC_OK\n"
                     "bank_pg runs SETTLE: ok\n"
                     "agent -> leader: PHASE2_DONE bank_pg\n"
                     "bank_my runs SETTLE: ok\n"
                     "agent -> leader: PHASE2_DONE bank_my\n"
                     "the call returns TXC_OK\n");
}

/* Each participant stores its state in its database, before it votes and before it confirms the direction. */
static void three_phase_commit (void **state)
{
    world_t *world = *state;
    world_commit (world, s_transfer (world, MODE_3PC));
    s_expect (world, "client -> leader: COMMIT\n"
                     "leader -> agent: PREPARE bank_pg\n"
                     "leader -> agent: PREPARE bank_my\n"
                     "bank_pg runs WRITE_ROWS: ok\n"
                     "bank_pg runs PREPARE: ok\n"
                     "agent -> leader: VOTE bank_pg yes\n"
                     "bank_my runs WRITE_ROWS: ok\n"
                     "bank_my runs PREPARE: ok\n"
                     "agent -> leader: VOTE bank_my yes\n"
                     "leader -> agent: PRE_DECIDE bank_pg yes\n"
                     "leader -> agent: PRE_DECIDE bank_my yes\n"
                     "bank_pg runs WRITE_ROWS: ok\n"
                     "agent -> leader: PRE_DECIDED bank_pg yes\n"
                     "bank_my runs WRITE_ROWS: ok\n"
                     "agent -> leader: PRE_DECIDED bank_my yes\n"
                     "leader logs COMMIT with an fsync\n"
                     "leader -> agent: PHASE2_COMMIT bank_pg\n"
                     "leader -> agent: PHASE2_COMMIT bank_my\n"
                     "bank_pg runs COMMIT: ok\n"
                     "agent -> client: BRANCH_ENDED bank_pg TXC_OK\n"
                     "agent -> leader: PHASE2_DONE bank_pg\n"
                     "bank_my runs COMMIT: ok\n"
                     "agent -> client: BRANCH_ENDED bank_my TXC_OK\n"
                     "agent -> leader: PHASE2_DONE bank_my\n"
                     "the call returns TXC_OK\n"
                     "leader logs END\n"
                     "leader -> agent: ENDED bank_pg\n"
                     "leader -> agent: ENDED bank_my\n");
}

static void control_a_changed_missing_or_added_line_is_found (void **state)
{
    (void) state;
    assert_int_equal (s_first_difference ("a\nb\n", "a\nb\n"), 0);
    assert_int_equal (s_first_difference ("a\nc\n", "a\nb\n"), 2);
    assert_int_equal (s_first_difference ("a\n", "a\nb\n"), 2);
    assert_int_equal (s_first_difference ("a\nb\nc\n", "a\nb\n"), 3);
}

#define TRACE_TEST(name) cmocka_unit_test_setup_teardown (name, world_setup, world_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TRACE_TEST (two_phase_commit),
        TRACE_TEST (one_phase_commit),
        TRACE_TEST (a_no_vote_rolls_the_prepared_branch_back),
        TRACE_TEST (the_leader_repeats_a_lost_prepare),
        TRACE_TEST (a_restarted_agent_finishes_the_decided_commit),
        TRACE_TEST (three_phase_commit),
        cmocka_unit_test (control_a_changed_missing_or_added_line_is_found),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
