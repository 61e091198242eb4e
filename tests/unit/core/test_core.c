/* SPDX-License-Identifier: Apache-2.0 */
/* Single flows through the three machines, without faults of the network. */
#include "../test.h"

#include "core_world.h"

/* The golden trace of a commit: all messages, records and work items, in order. */
static void commit_takes_one_record_and_two_rounds (void **state)
{
    world_t *world = *state;
    uint64_t tx = world_transfer (world);
    world->trace[0] = '\0';
    assert_int_equal (world_commit (world, tx), TXC_OK);
    assert_string_equal (world->trace, "COMMIT PREPARE PREPARE *PREPARE VOTE *UNPIN *PREPARE VOTE +COMMIT "
                                       "PHASE2_COMMIT PHASE2_COMMIT *COMMIT BRANCH_ENDED PHASE2_DONE "
                                       "*COMMIT BRANCH_ENDED PHASE2_DONE *UNPIN +END ");
}

static void client_that_missed_what_its_agents_said_asks_the_leader (void **state)
{
    world_t *world = *state;
    uint64_t tx = world_transfer (world);
    world->drop = MSG_BRANCH_ENDED;
    assert_int_equal (world_commit (world, tx), TXC_PENDING);
    uint64_t commit = world->operation;
    assert_int_equal (world_count (world, "PHASE2_DONE"), 2);
    assert_int_equal (world_count (world, "OUTCOME"), 0);
    world_pass (world, 1000);
    assert_int_equal (world->codes[commit], TXC_OK);
    assert_int_equal (world_count (world, "OUTCOME"), 1);
}

static void last_statement_hint_saves_the_prepare_round (void **state)
{
    world_t *world = *state;
    uint64_t tx = world_begin (world);
    assert_int_equal (world_exec (world, tx, "bank_pg", FLAG_LAST), TXC_OK);
    assert_int_equal (world_exec (world, tx, "bank_my", FLAG_LAST), TXC_OK);
    world->trace[0] = '\0';
    assert_int_equal (world_commit (world, tx), TXC_OK);
    assert_int_equal (world_count (world, "PREPARE"), 0);
    assert_int_equal (world_count (world, "+COMMIT"), 1);
}

static void one_branch_commits_in_one_phase_without_the_coordinator (void **state)
{
    world_t *world = *state;
    uint64_t tx = world_begin (world);
    assert_int_equal (world_exec (world, tx, "bank_pg", 0), TXC_OK);
    world->trace[0] = '\0';
    assert_int_equal (world_commit (world, tx), TXC_OK);
    assert_string_equal (world->trace, "BRANCH_COMMIT *COMMIT_ONE_PHASE BRANCH_ENDED *UNPIN ");
}

static void one_branch_goes_on_record_if_the_application_says_so (void **state)
{
    world_t *world = *state;
    uint64_t tx =
        world_do (world, (client_event_t){.op = OP_BEGIN, .timeout_ms = 5000, .flags = FLAG_RECORDED});
    assert_int_equal (world_exec (world, tx, "bank_pg", 0), TXC_OK);
    world->trace[0] = '\0';
    assert_int_equal (world_commit (world, tx), TXC_OK);
    assert_int_equal (world_count (world, "+COMMIT"), 1);
}

static void read_only_transaction_logs_nothing (void **state)
{
    world_t *world = *state;
    world->status[WORK_PREPARE][0] = world->status[WORK_PREPARE][1] = WORK_READ_ONLY;
    uint64_t tx = world_transfer (world);
    world->trace[0] = '\0';
    assert_int_equal (world_commit (world, tx), TXC_OK);
    assert_null (strchr (world->trace, '+'));
    assert_int_equal (world_count (world, "*END"), 2); /* ended, after all votes were in */
}

static void read_only_branch_of_a_rollback_is_rolled_back (void **state)
{
    world_t *world = *state;
    world->status[WORK_PREPARE][0] = WORK_READ_ONLY;
    world->status[WORK_PREPARE][1] = WORK_ROLLED_BACK;
    uint64_t tx = world_transfer (world);
    assert_int_equal (world_commit (world, tx), TXC_ROLLED_BACK);
    assert_int_equal (world_count (world, "*END"), 1);
    assert_int_equal (world_count (world, "*COMMIT"), 0);
}

static void a_final_no_is_recorded_for_those_who_ask_later (void **state)
{
    world_t *world = *state;
    world->status[WORK_PREPARE][1] = WORK_ROLLED_BACK;
    uint64_t tx = world_transfer (world);
    world->trace[0] = '\0';
    assert_int_equal (world_commit (world, tx), TXC_ROLLED_BACK);
    assert_int_equal (world->errors[world->operation].code, TXC_ERM); /* the resource manager's own */
    assert_int_equal (world_count (world, "*ROLLBACK"), 1);
    assert_int_equal (world_count (world, "+ABORT"), 1);
}

static void absence_after_a_lost_prepare_is_no_final_no (void **state)
{
    world_t *world = *state;
    world->status[WORK_PREPARE][1] = WORK_LOST;
    uint64_t tx = world_transfer (world);
    world->trace[0] = '\0';
    assert_int_equal (world_commit (world, tx), TXC_ROLLED_BACK);
    assert_int_equal (world_count (world, "+ABORT"), 1);
}

/* The connection is lost during a prepare that takes effect. The prepare may have been waiting for a
 * synchronous standby, which then lacks the branch. So the branch must not count as a yes-vote. */
static void prepared_behind_a_lost_connection_is_rolled_back (void **state)
{
    world_t *world = *state;
    world->status[WORK_PREPARE][1] = WORK_LOST;
    world->lost_is_done = true;
    uint64_t tx = world_transfer (world);
    assert_int_equal (world_commit (world, tx), TXC_ROLLED_BACK);
    world_pass (world, 100);
    assert_int_equal (db_count (&world->db[1], DB_PREPARED), 0);
}

static void failed_statement_leaves_only_rollback (void **state)
{
    world_t *world = *state;
    uint64_t tx = world_begin (world);
    assert_int_equal (world_exec (world, tx, "bank_pg", 0), TXC_OK);
    world->status[WORK_EXEC][1] = WORK_ERROR;
    assert_int_equal (world_exec (world, tx, "bank_my", 0), TXC_ERM);
    world->status[WORK_EXEC][1] = WORK_OK;
    assert_int_equal (world_exec (world, tx, "bank_my", 0), TXC_EBRANCH);
    assert_int_equal (world->errors[world->operation].code, TXC_ERM); /* the cause */
    assert_int_equal (world_commit (world, tx), TXC_ROLLED_BACK);
    assert_int_equal (world_count (world, "COMMIT"), 0);
}

static void unknown_resource_manager_is_an_error_of_its_own (void **state)
{
    world_t *world = *state;
    uint64_t tx = world_begin (world);
    assert_int_equal (world_exec (world, tx, "nowhere", 0), TXC_ENORM);
}

static void coordinator_that_dies_after_the_record_commits (void **state)
{
    world_t *world = *state;
    uint64_t tx = world_transfer (world);
    world->drop = MSG_PHASE2_COMMIT;
    assert_int_equal (world_commit (world, tx), TXC_PENDING);
    world->drop = 0;
    world_restart_replica (world);
    world_pass (world, 6000);
    assert_int_equal (world->codes[world->operation], TXC_OK);
}

static void coordinator_that_dies_before_the_record_asks_again (void **state)
{
    world_t *world = *state;
    uint64_t tx = world_transfer (world);
    world->drop = MSG_VOTE;
    assert_int_equal (world_commit (world, tx), TXC_PENDING);
    world->drop = 0;
    world_restart_replica (world);
    world_pass (world, 6000);
    assert_int_equal (world->codes[world->operation], TXC_OK);
}

static void votes_that_never_come_are_timed_out_by_a_record (void **state)
{
    world_t *world = *state;
    uint64_t tx = world_transfer (world);
    world->drop = MSG_VOTE;
    assert_int_equal (world_commit (world, tx), TXC_PENDING);
    world_pass (world, 6000);
    assert_int_equal (world->codes[world->operation], TXC_ROLLED_BACK);
    assert_true (world_count (world, "+ABORT") == 1);
    assert_int_equal (world_count (world, "*ROLLBACK"), 2);
}

static void lost_commit_answer_is_proved_by_the_marker (void **state)
{
    world_t *world = *state;
    world->status[WORK_COMMIT][1] = WORK_LOST;
    world->lost_is_done = true;
    uint64_t tx = world_transfer (world);
    assert_int_equal (world_commit (world, tx), TXC_PENDING);
    world->status[WORK_COMMIT][1] = WORK_OK;
    world_pass (world, 1000);
    assert_int_equal (world->codes[world->operation], TXC_OK);
}

static void branch_that_was_rolled_back_by_hand_is_mixed (void **state)
{
    world_t *world = *state;
    uint64_t tx = world_transfer (world);
    gtrid_t gtrid = world_gtrid (world, tx);
    uint64_t token = world->last[MSG_EXEC_REPLY].token;
    world->drop = MSG_PHASE2_COMMIT;
    assert_int_equal (world_commit (world, tx), TXC_PENDING);
    db_set (&world->db[1], &gtrid, token, DB_NONE);
    world->drop = 0;
    world_pass (world, 1000);
    assert_int_equal (world->codes[world->operation], TXC_MIXED);
    assert_int_equal (world_count (world, "+HEURISTIC"), 1);
}

/* The leader's answer to the report is lost once, and an older transaction holds the low-water mark back. */
static void heuristic_end_is_released_although_an_answer_was_lost (void **state)
{
    world_t *world = *state;
    world->db[1].markers = false;
    world_restart_agent (world);
    world_pass (world, 3000);
    assert_int_not_equal (world_do (world, (client_event_t){.op = OP_BEGIN, .timeout_ms = 3600000}), 0);
    uint64_t tx = world_transfer (world);
    branch_id_t id = {world_gtrid (world, tx), world->last[MSG_EXEC_REPLY].token, 1};
    world->status[WORK_PREPARE][0] = WORLD_HOLD;
    assert_int_equal (world_commit (world, tx), TXC_PENDING);
    world_agent_event (world, (agent_event_t){.type = AGENT_OPERATOR, .id = id, .vote = VOTE_YES});
    world->drop = MSG_ENDED;
    world_answer (world, WORK_ROLLED_BACK);
    world_pass (world, 10000);
    assert_int_equal (world_count (world, "+HEURISTIC"), 1);
    assert_int_equal (world_count (world, "*FORGET"), 0);
    world->drop = 0;
    world_pass (world, 6000);
    assert_int_equal (world_count (world, "*FORGET"), 1);
}

static void cause_of_a_slow_commit_reaches_the_application (void **state)
{
    world_t *world = *state;
    rm_entry_t entries[WORLD_RMS];
    uint64_t tx = world_transfer (world);
    world->status[WORK_COMMIT][1] = WORLD_HOLD;
    uint64_t commit = world_do (world, (client_event_t){.op = OP_COMMIT, .tx = tx, .timeout_ms = 12000});
    world_pass (world, 13000);
    assert_int_equal (replica_directory (world->replica, entries, WORLD_RMS), WORLD_RMS);
    assert_string_equal (entries[0].last_error, "");
    assert_non_null (strstr (entries[1].last_error, "has not answered"));
    assert_int_equal (world->codes[commit], TXC_UNKNOWN);
    assert_non_null (strstr (world->errors[commit].text, "has not answered"));
    world_answer (world, WORK_OK);
    world_pass (world, 5000);
    replica_directory (world->replica, entries, WORLD_RMS);
    assert_string_equal (entries[1].last_error, "");
}

static void abandoned_transaction_is_rolled_back_by_the_agent (void **state)
{
    world_t *world = *state;
    world_transfer (world);
    world->trace[0] = '\0';
    world_pass (world, 6000);
    assert_int_equal (world_count (world, "*END"), 2);
}

static void update_frees_the_arrays_of_a_burst (void **state)
{
    (void) state;
    update_t update;
    update_init (&update);
    for (uint64_t number = 1; number <= 10000; number++) {
        update_message (&update, MSG_PREPARE, 1);
        update_work (&update, WORK_PREPARE);
        update_complete (&update, 1, TXC_OK);
        update_entry (&update, number, false, 0, "x", 1);
    }
    update_clear (&update);
    assert_true (!update.messages && !update.work && !update.completions && !update.entries);

    const msg_t *first = update_message (&update, MSG_PREPARE, 1);
    update_clear (&update);
    assert_ptr_equal (update.messages, first);
    update_fini (&update);
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (update_frees_the_arrays_of_a_burst),
        cmocka_unit_test_setup_teardown (commit_takes_one_record_and_two_rounds, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (client_that_missed_what_its_agents_said_asks_the_leader, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (last_statement_hint_saves_the_prepare_round, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (one_branch_goes_on_record_if_the_application_says_so, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (one_branch_commits_in_one_phase_without_the_coordinator, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (read_only_transaction_logs_nothing, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (read_only_branch_of_a_rollback_is_rolled_back, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (a_final_no_is_recorded_for_those_who_ask_later, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (absence_after_a_lost_prepare_is_no_final_no, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (prepared_behind_a_lost_connection_is_rolled_back, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (failed_statement_leaves_only_rollback, world_setup, world_teardown),
        cmocka_unit_test_setup_teardown (heuristic_end_is_released_although_an_answer_was_lost, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (cause_of_a_slow_commit_reaches_the_application, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (unknown_resource_manager_is_an_error_of_its_own, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (coordinator_that_dies_after_the_record_commits, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (coordinator_that_dies_before_the_record_asks_again, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (votes_that_never_come_are_timed_out_by_a_record, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (lost_commit_answer_is_proved_by_the_marker, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (branch_that_was_rolled_back_by_hand_is_mixed, world_setup,
                                         world_teardown),
        cmocka_unit_test_setup_teardown (abandoned_transaction_is_rolled_back_by_the_agent, world_setup,
                                         world_teardown),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
