/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's part in a cut: the steps of a snapshot, and the leftovers for which a reservation waits. */
#include "agent_rig.h"
#include "core/protocol/roster.h"
#include "../../test.h"
#include "wire/codec.h"

typedef struct reader {
    branch_id_t id;
    uint32_t seq; /* of the last step that was admitted */
} reader_t;

static int s_setup (void **state)
{
    rig_setup (state);
    rig_t *rig = *state;
    rig->config.rms[0].snapshots = true;
    rig_serve (rig);
    return 0;
}

static reader_t s_reader (rig_t *rig)
{
    reader_t reader = {.id = rig_id (rig, MODE_2PC)};
    reader.id.token = 0;
    return reader;
}

static msg_t s_next (const rig_t *rig, const reader_t *reader, snapshot_step_t step)
{
    msg_t exec = rig_exec (rig, &reader->id, false);
    exec.token = reader->id.token;
    exec.exec.seq = reader->seq + 1;
    exec.exec.acked = reader->seq;
    exec.exec.snapshot = (uint8_t) step;
    return exec;
}

/* Sends the step, and lets it succeed if the agent runs it.  Returns the code of the answer, which is in
 * rig->taken. */
static int s_step (rig_t *rig, reader_t *reader, snapshot_step_t step)
{
    rig_deliver (rig, s_next (rig, reader, step));
    const work_t *work = rig_work (rig, WORK_EXEC);
    if (work) {
        assert_int_equal (work->snapshot, step);
        assert_int_equal (work->first, reader->seq++ == 0);
        rig_answer (rig, WORK_EXEC, WORK_OK);
    }
    const msg_t *reply = rig_expect (rig, MSG_EXEC_REPLY);
    reader->id.token = reply->token;
    return reply->exec_reply.code;
}

static int s_reserve (rig_t *rig)
{
    reader_t reader = s_reader (rig);
    return s_step (rig, &reader, SNAPSHOT_RESERVE);
}

static reader_t s_taken (rig_t *rig)
{
    reader_t reader = s_reader (rig);
    assert_int_equal (s_step (rig, &reader, SNAPSHOT_RESERVE), TXC_OK);
    assert_int_equal (s_step (rig, &reader, SNAPSHOT_TAKE), TXC_OK);
    return reader;
}

static void s_accept (rig_t *rig, uint64_t era)
{
    msg_t sweep = rig_sweep (rig, RM_STATE_ACCEPTED);
    sweep.sweep.era = era;
    rig_deliver (rig, sweep);
}

static void s_new_leader (rig_t *rig)
{
    rig->epoch.round++;
    rig_welcome (rig, 0);
}

/* --- steps --------------------------------------------------------------------------------------- */

static void a_snapshot_is_reserved_then_taken_and_then_read (void **state)
{
    rig_t *rig = *state;
    reader_t reader = s_reader (rig);
    assert_int_equal (s_step (rig, &reader, SNAPSHOT_TAKE), TXC_EPROTO);
    for (int attempt = 0; attempt < 2; attempt++) {
        assert_int_equal (s_step (rig, &reader, SNAPSHOT_RESERVE), TXC_OK);
        assert_int_equal (s_step (rig, &reader, SNAPSHOT_RESERVE), TXC_OK);
        assert_int_equal (s_step (rig, &reader, SNAPSHOT_NONE), TXC_EPROTO);
        assert_int_equal (s_step (rig, &reader, SNAPSHOT_TAKE_POSITION + 1), TXC_EPROTO);
        assert_int_equal (s_step (rig, &reader, attempt ? SNAPSHOT_TAKE_POSITION : SNAPSHOT_TAKE), TXC_OK);
        assert_int_equal (s_step (rig, &reader, SNAPSHOT_TAKE), TXC_EPROTO);
        assert_int_equal (s_step (rig, &reader, SNAPSHOT_NONE), TXC_OK);
        assert_int_equal (s_step (rig, &reader, SNAPSHOT_TAKE), TXC_EPROTO);
    }
    assert_string_equal (rig_view (rig, &reader.id).state, "snapshot");

    reader_t writer = {rig_active (rig, MODE_2PC), 1};
    assert_int_equal (s_step (rig, &writer, SNAPSHOT_RESERVE), TXC_EPROTO);
    assert_int_equal (s_step (rig, &writer, SNAPSHOT_TAKE), TXC_EPROTO);
}

static void a_late_copy_of_a_take_does_not_take_again (void **state)
{
    rig_t *rig = *state;
    reader_t reader = s_reader (rig);
    assert_int_equal (s_step (rig, &reader, SNAPSHOT_RESERVE), TXC_OK);
    msg_t late = s_next (rig, &reader, SNAPSHOT_TAKE);
    assert_int_equal (s_step (rig, &reader, SNAPSHOT_TAKE), TXC_OK);
    assert_int_equal (s_step (rig, &reader, SNAPSHOT_RESERVE), TXC_OK);
    rig_deliver (rig, late);
    assert_null (rig_work (rig, WORK_EXEC));
    assert_null (rig_take (rig, MSG_EXEC_REPLY));
}

static void a_snapshot_never_votes_yes_or_commits (void **state)
{
    rig_t *rig = *state;
    reader_t reader = s_taken (rig);
    msg_t last = s_next (rig, &reader, SNAPSHOT_NONE);
    last.exec.last = true;
    rig_deliver (rig, last);
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.code, TXC_EPROTO);

    msg_t prepare = rig_about (rig, MSG_PREPARE, &reader.id);
    prepare.prepare.count = reader.seq;
    rig_deliver (rig, prepare);
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_NO);
    assert_false (rig_take_work (rig, WORK_END).commit);

    reader = s_taken (rig);
    msg_t commit = rig_about (rig, MSG_BRANCH_COMMIT, &reader.id);
    commit.branch_commit.count = reader.seq;
    rig_deliver (rig, commit);
    rig_answer (rig, WORK_END, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->branch_ended.code, TXC_ROLLED_BACK);
}

static void the_end_of_a_snapshot_is_not_counted_as_a_rollback (void **state)
{
    rig_t *rig = *state;
    branch_id_t ids[] = {s_taken (rig).id, rig_active (rig, MODE_2PC)};
    for (unsigned i = 0; i < 2; i++) {
        agent_status_t status;
        rig_deliver (rig, rig_about (rig, MSG_BRANCH_ROLLBACK, &ids[i]));
        rig_answer (rig, WORK_END, WORK_OK);
        agent_status (rig->agent, &status);
        assert_int_equal (status.rollbacks, i);
        assert_int_equal (agent_is_uncounted (rig->agent, &ids[i].gtrid), i == 0);
    }
}

static void a_resource_manager_without_snapshots_says_so (void **state)
{
    rig_t *rig = *state;
    for (int has = 1; has >= 0; has--) {
        rig->config.rms[0].snapshots = has;
        rig_serve (rig);
        assert_int_equal (s_reserve (rig), has ? TXC_OK : TXC_EMODE);
        rig_pass (rig, 1000);
        assert_int_equal (rig_expect (rig, MSG_AGENT_HELLO)->agent_hello.entries[0].no_snapshots, !has);
    }
}

/* --- leftovers ----------------------------------------------------------------------------------- */

/* The basis has just changed.  A branch is prepared from before, and another one is prepared later. */
static void s_expect_wait_for_leftover (rig_t *rig)
{
    found_t found[] = {{rig_id (rig, MODE_2PC).gtrid, 1, 0, false},
                       {rig_id (rig, MODE_2PC).gtrid, 2, 0, false}};
    char name[GTRID_MAX + 1];
    assert_int_equal (s_reserve (rig), TXC_ENOTREADY);
    rig_scan (rig, (scan_t){.prepared = found, .n_prepared = 1});
    rig_scan (rig, (scan_t){.prepared = found, .n_prepared = 2});
    assert_int_equal (s_reserve (rig), TXC_ENOTREADY);
    assert_non_null (strstr (rig->taken->error->text, gtrid_format (&found[0].gtrid, name)));
    rig_scan (rig, (scan_t){.prepared = found + 1, .n_prepared = 1});
    assert_int_equal (s_reserve (rig), TXC_OK);
}

static void a_new_leader_makes_readers_wait_for_leftovers (void **state)
{
    rig_t *rig = *state;
    s_accept (rig, 3);
    s_new_leader (rig);
    s_accept (rig, 0);
    s_expect_wait_for_leftover (rig);
    assert_int_equal (rig->taken->epoch.round, rig->epoch.round);
    assert_int_equal (rig->taken->exec_reply.era, 0);
}

static void a_new_era_makes_readers_wait_for_leftovers (void **state)
{
    rig_t *rig = *state;
    s_accept (rig, 3);
    s_accept (rig, 2); /* an older answer that was overtaken */
    s_expect_wait_for_leftover (rig);
    assert_int_equal (rig->taken->exec_reply.era, 3);
}

static void a_new_lock_makes_readers_wait_for_leftovers (void **state)
{
    rig_t *rig = *state;
    branch_id_t again = rig_id (rig, MODE_2PC);
    rig_pass (rig, 1000);
    rig_answer (rig, WORK_SCAN, WORK_LOST);
    rig_find (rig, &again);
    s_accept (rig, 0);
    assert_int_equal (s_reserve (rig), TXC_ENOTREADY);
    rig_scan (rig, (scan_t){0});
    assert_int_equal (s_reserve (rig), TXC_OK);
    assert_int_equal (rig->taken->exec_reply.lock, rig->lock);
}

static void a_scan_that_began_under_the_former_leader_does_not_count (void **state)
{
    rig_t *rig = *state;
    rig_pass (rig, 1000);
    assert_non_null (rig_work (rig, WORK_SCAN));
    s_new_leader (rig);
    s_accept (rig, 0);
    rig_scan (rig, (scan_t){0});
    s_expect_wait_for_leftover (rig);
}

static void readers_wait_until_the_leader_has_accepted_the_database (void **state)
{
    rig_t *rig = *state;
    s_new_leader (rig);
    rig_scan (rig, (scan_t){0});
    assert_int_equal (s_reserve (rig), TXC_ENOTREADY);
    s_accept (rig, 0);
    assert_int_equal (s_reserve (rig), TXC_OK);
}

static void each_attempt_is_checked_and_answered_with_its_own_basis (void **state)
{
    rig_t *rig = *state;
    reader_t reader = s_taken (rig);
    uint64_t round = rig->epoch.round;
    rig_deliver (rig, s_next (rig, &reader, SNAPSHOT_RESERVE));
    reader.seq++;
    s_new_leader (rig);
    s_accept (rig, 1);
    rig_answer (rig, WORK_EXEC, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->epoch.round, round);
    assert_int_equal (rig->taken->exec_reply.era, 0);

    assert_int_equal (s_step (rig, &reader, SNAPSHOT_RESERVE), TXC_ENOTREADY);
    rig_scan (rig, (scan_t){0});
    assert_int_equal (s_step (rig, &reader, SNAPSHOT_RESERVE), TXC_OK);
    assert_int_equal (rig->taken->epoch.round, round + 1);
}

static void only_a_reader_that_waits_causes_scans (void **state)
{
    rig_t *rig = *state;
    assert_int_equal (s_reserve (rig), TXC_OK);
    s_accept (rig, 1);
    rig_pass (rig, 500);
    assert_null (rig_work (rig, WORK_SCAN));
    assert_int_equal (s_reserve (rig), TXC_ENOTREADY);
    assert_non_null (rig_work (rig, WORK_SCAN));

    branch_id_t leftover = rig_id (rig, MODE_2PC);
    rig_find (rig, &leftover);
    assert_int_equal (s_reserve (rig), TXC_ENOTREADY);
    assert_null (rig_work (rig, WORK_SCAN));
    rig_pass (rig, 50);
    assert_non_null (rig_work (rig, WORK_SCAN));
}

/* --- writers ------------------------------------------------------------------------------------- */

static void s_prepare_participant (rig_t *rig, const branch_id_t *id)
{
    buffer_t roster = {0};
    roster_add (&roster, &(roster_entry_t){.rm = "bank", .token = id->token});
    msg_t prepare = rig_about (rig, MSG_PREPARE, id);
    prepare.body = roster_finish (&roster);
    rig_deliver (rig, prepare);
    rig_sync (rig);
}

static void a_participant_does_not_vote_yes_to_a_former_leader (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_active (rig, MODE_3PC);
    s_prepare_participant (rig, &id);
    s_new_leader (rig);
    s_accept (rig, 0);
    rig_scan (rig, (scan_t){0});
    rig_answer (rig, WORK_PREPARE, WORK_OK);
    rig_sync (rig);
    assert_null (rig_take (rig, MSG_VOTE));

    s_prepare_participant (rig, &id);
    rig_sync (rig);
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_YES);
    assert_int_equal (rig->taken->epoch.round, rig->epoch.round);
}

static void a_commit_in_a_hurry_is_acknowledged_at_once (void **state)
{
    rig_t *rig = *state;
    for (int hurry = 0; hurry <= 1; hurry++) {
        branch_id_t id = rig_prepared (rig);
        msg_t order = rig_about (rig, MSG_PHASE2_COMMIT, &id);
        order.phase2.tell_client = true;
        order.phase2.hurry = hurry;
        rig_deliver (rig, order);
        rig_answer (rig, WORK_COMMIT, WORK_OK);
        assert_int_equal (rig_expect (rig, MSG_PHASE2_DONE)->may_wait, !hurry);
    }
}

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, rig_teardown)
    const struct CMUnitTest tests[] = {
        TEST (a_snapshot_is_reserved_then_taken_and_then_read),
        TEST (a_late_copy_of_a_take_does_not_take_again),
        TEST (a_snapshot_never_votes_yes_or_commits),
        TEST (the_end_of_a_snapshot_is_not_counted_as_a_rollback),
        TEST (a_resource_manager_without_snapshots_says_so),
        TEST (a_new_leader_makes_readers_wait_for_leftovers),
        TEST (a_new_era_makes_readers_wait_for_leftovers),
        TEST (a_new_lock_makes_readers_wait_for_leftovers),
        TEST (a_scan_that_began_under_the_former_leader_does_not_count),
        TEST (readers_wait_until_the_leader_has_accepted_the_database),
        TEST (each_attempt_is_checked_and_answered_with_its_own_basis),
        TEST (only_a_reader_that_waits_causes_scans),
        TEST (a_participant_does_not_vote_yes_to_a_former_leader),
        TEST (a_commit_in_a_hurry_is_acknowledged_at_once),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
