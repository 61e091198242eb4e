/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's branches as participants of three-phase commits, with a test as the other participants. */
#include "agent_rig.h"
#include "core/agent/three_phase/peers.h"
#include "core/protocol/quorum.h"
#include "core/protocol/roster.h"
#include "../../test.h"

enum { PEER_ROUTE = 99, PEER_NUMBER = 2 * NUMBER_PARTICIPANTS + 2 };

static int s_setup (void **state)
{
    rig_setup (state);
    rig_t *rig = *state;
    rig_serve (rig);
    return 0;
}

/* The branch and one at another agent.  Valid until the next call. */
static const branch_ref_t *s_participants (const branch_id_t *id)
{
    static branch_ref_t participants[2] = {{.rm = "bank"}, {.rm = "shop", .token = 2}};
    participants[0].token = id->token;
    return participants;
}

/* The other database has a standby agent. */
static void s_prepare (rig_t *rig, const branch_id_t *id)
{
    buffer_t roster = {0};
    roster_add (&roster, &(roster_entry_t){.rm = "bank", .token = id->token, .database = RIG_DATABASE});
    roster_add (&roster, &(roster_entry_t){"shop", 2, 0x5809, 2, {"ipc://other", "ipc://standby"}});
    msg_t prepare = rig_about (rig, MSG_PREPARE, id);
    prepare.body = roster_finish (&roster);
    rig_deliver (rig, prepare);
}

static branch_id_t s_voted (rig_t *rig, work_status_t prepared)
{
    branch_id_t id = rig_active (rig, MODE_3PC);
    s_prepare (rig, &id);
    assert_null (rig_work (rig, WORK_PREPARE)); /* The row comes first. */
    rig_sync (rig);
    rig_answer (rig, WORK_PREPARE, prepared);
    const msg_t *vote = rig_expect (rig, MSG_VOTE);
    assert_int_equal (vote->vote.vote, VOTE_YES);
    assert_int_equal (vote->vote.marked, prepared == WORK_OK);
    return id;
}

/* Delivers a request of the other agent. */
static void s_from_peer (rig_t *rig, msg_type_t type, const branch_id_t *id, uint64_t number, vote_t vote)
{
    msg_t request = rig_about (rig, type, id);
    request.epoch = EPOCH_NONE;
    request.route = PEER_ROUTE;
    request.participant.database = RIG_DATABASE;
    request.participant.number = number;
    request.participant.vote = (uint8_t) vote;
    request.participant.branches = s_participants (id);
    request.participant.n_branches = 2;
    rig_deliver (rig, request);
}

/* Returns the participant's answer to a terminator, or NULL. */
static const msg_t *s_ask (rig_t *rig, const branch_id_t *id, uint64_t number)
{
    s_from_peer (rig, MSG_TERMINATE, id, number, VOTE_NONE);
    rig_sync (rig);
    return rig_take (rig, MSG_PARTICIPANT_STATE);
}

/* Tells the agent that the log has the outcome, and waits for the deletion of the row. */
static void s_release (rig_t *rig, const branch_id_t *id)
{
    rig_deliver (rig, rig_about (rig, MSG_ENDED, id));
    rig_pass (rig, 1000);
    rig_sync (rig);
}

static bool s_is_abort (const msg_t *answer)
{
    return answer && answer->participant.final && answer->participant.vote == VOTE_NO;
}

static void promises_are_durable_before_they_are_told_and_survive_a_restart (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    s_from_peer (rig, MSG_TERMINATE, &id, PEER_NUMBER, VOTE_NONE);
    assert_null (rig_take (rig, MSG_PARTICIPANT_STATE));
    rig_sync (rig);
    assert_int_equal (rig_expect (rig, MSG_PARTICIPANT_STATE)->route, PEER_ROUTE);
    s_from_peer (rig, MSG_PRE_DECIDE, &id, PEER_NUMBER, VOTE_YES);
    assert_null (rig_take (rig, MSG_PRE_DECIDED));
    rig_sync (rig);

    rig_serve (rig);
    s_from_peer (rig, MSG_PRE_DECIDE, &id, NUMBER_FIRST, VOTE_NO);
    assert_int_equal (rig_expect (rig, MSG_PRE_DECIDED)->participant.elected, PEER_NUMBER);
    const msg_t *answer = s_ask (rig, &id, PEER_NUMBER + NUMBER_PARTICIPANTS);
    assert_int_equal (answer->participant.attempt, PEER_NUMBER);
    assert_int_equal (answer->participant.vote, VOTE_YES);
}

static void a_branch_that_is_asked_before_it_has_a_row_never_votes (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_active (rig, MODE_3PC);
    s_from_peer (rig, MSG_TERMINATE, &id, PEER_NUMBER, VOTE_NONE);
    s_prepare (rig, &id);
    assert_null (rig_take (rig, MSG_PARTICIPANT_STATE));
    rig_sync (rig);
    assert_true (s_is_abort (rig_take (rig, MSG_PARTICIPANT_STATE)));
    s_prepare (rig, &id);
    assert_null (rig_work (rig, WORK_PREPARE));
    assert_null (rig_take (rig, MSG_VOTE));
}

/* A standby that has taken over meanwhile has inserted a refusal. */
static void a_branch_whose_row_exists_is_not_prepared (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_active (rig, MODE_3PC);
    s_prepare (rig, &id);
    rig->db.participants[0] = (db_participant_t){
        id.gtrid, id.token, {.elected = NUMBER_FIRST, .outcome = VOTE_NO, .refused = true}, ""};
    rig_sync (rig);
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_NO_NOT_FINAL);
    assert_null (rig_work (rig, WORK_PREPARE));
}

static void a_promise_whose_answer_was_lost_is_read_again (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    s_from_peer (rig, MSG_TERMINATE, &id, PEER_NUMBER, VOTE_NONE);
    db_run (&rig->db, rig_work (rig, WORK_WRITE_ROWS), &(work_done_t){0});
    rig_answer (rig, WORK_WRITE_ROWS, WORK_LOST);
    assert_null (rig_take (rig, MSG_PARTICIPANT_STATE));
    rig_pass (rig, 100);
    s_from_peer (rig, MSG_PRE_DECIDE, &id, NUMBER_FIRST, VOTE_YES);
    assert_int_equal (rig_expect (rig, MSG_PRE_DECIDED)->participant.elected, PEER_NUMBER);
}

/* The row of an abort may be deleted while another participant is still pre-committed. */
static void a_pre_committed_terminator_is_refused_too (void **state)
{
    rig_t *rig = *state;
    for (int is_attempt = 0; is_attempt <= 1; is_attempt++) {
        branch_id_t id = rig_id (rig, MODE_3PC);
        s_from_peer (rig, is_attempt ? MSG_PRE_DECIDE : MSG_TERMINATE, &id, PEER_NUMBER, VOTE_YES);
        rig_sync (rig);
        assert_true (s_is_abort (rig_take (rig, MSG_PARTICIPANT_STATE)));
    }
}

static void a_standby_answers_for_the_database_but_does_not_vote_again (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    rig_serve (rig);
    rig_find (rig, &id);
    s_prepare (rig, &id);
    rig_done (rig, (work_done_t){.op = WORK_SETTLE, .status = WORK_PREPARED, .marked = true});
    /* Without this answer, the leader would wait until the transaction's time-out, if it has one. */
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_NO_NOT_FINAL);
    assert_int_equal (s_ask (rig, &id, PEER_NUMBER)->participant.elected, PEER_NUMBER);

    s_from_peer (rig, MSG_DECIDED, &id, PEER_NUMBER, VOTE_YES);
    rig_sync (rig);
    rig_take_work (rig, WORK_COMMIT);
}

/* That database has no row of the transaction, so its refusal could abort a commit. */
static void an_agent_with_another_database_stays_silent (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_id (rig, MODE_3PC);
    msg_t request = rig_about (rig, MSG_TERMINATE, &id);
    request.epoch = EPOCH_NONE;
    request.participant = (msg_participant_t){.number = PEER_NUMBER,
                                              .database = RIG_DATABASE + 1,
                                              .branches = s_participants (&id),
                                              .n_branches = 2};
    rig_deliver (rig, request);
    assert_null (rig_work (rig, WORK_WRITE_ROWS));
    assert_true (s_is_abort (s_ask (rig, &id, PEER_NUMBER)));
}

/* Without its row, the branch could insert a new one, and vote yes after a refusal. */
static void the_row_of_a_running_branch_is_not_deleted (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_active (rig, MODE_3PC);
    s_prepare (rig, &id);
    rig_sync (rig);
    s_from_peer (rig, MSG_DECIDED, &id, PEER_NUMBER, VOTE_NO);
    rig_sync (rig);
    s_release (rig, &id);
    assert_int_equal (db_count_participants (&rig->db), 1);

    rig_answer (rig, WORK_PREPARE, WORK_OK);
    assert_null (rig_take (rig, MSG_VOTE));
    rig_answer (rig, WORK_ROLLBACK, WORK_OK);
    s_release (rig, &id);
    assert_int_equal (db_count_participants (&rig->db), 0);
}

static void a_pre_commit_tells_a_standby_whether_the_branch_has_a_marker (void **state)
{
    rig_t *rig = *state;
    branch_id_t written = s_voted (rig, WORK_OK), read = s_voted (rig, WORK_READ_ONLY);
    s_from_peer (rig, MSG_PRE_DECIDE, &written, NUMBER_FIRST, VOTE_YES);
    s_from_peer (rig, MSG_PRE_DECIDE, &read, NUMBER_FIRST, VOTE_YES);
    rig_sync (rig);
    rig_serve (rig);
    rig_deliver (rig, rig_about (rig, MSG_PHASE2_COMMIT, &read));
    assert_int_equal (rig_expect (rig, MSG_PHASE2_DONE)->phase2_done.heur, HEUR_NONE);
    rig_deliver (rig, rig_about (rig, MSG_PHASE2_COMMIT, &written));
    rig_answer (rig, WORK_SETTLE, WORK_ABSENT);
    assert_int_equal (rig_expect (rig, MSG_PHASE2_DONE)->phase2_done.heur, HEUR_ROLLED_BACK);
}

/* This holds even if no leader answers, because the branch may belong to a commit that has ended. */
static void a_refusal_ends_only_a_running_branch (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_active (rig, MODE_3PC);
    s_from_peer (rig, MSG_TERMINATE, &id, PEER_NUMBER, VOTE_NONE);
    rig_sync (rig);
    rig_take_work (rig, WORK_END); /* an open branch does not wait */
    rig_start (rig);
    rig_find (rig, &id);
    assert_null (rig_work (rig, WORK_ROLLBACK));
    rig_pass (rig, 6000);
    rig_find (rig, &id);
    assert_null (rig_work (rig, WORK_ROLLBACK));
}

/* The participant has committed and is forgotten.  Then its database fails over, and has the branch prepared.
 */
static void a_late_question_does_not_roll_back_a_commit (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    rig_decide (rig, &id, true);
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    s_release (rig, &id);
    s_from_peer (rig, MSG_TERMINATE, &id, PEER_NUMBER, VOTE_NONE);
    rig_sync (rig);
    rig_find (rig, &id);
    /* This decision only results from the participant's own refusal above, so it must not cause a rollback.
     */
    s_from_peer (rig, MSG_DECIDED, &id, PEER_NUMBER, VOTE_NO);
    assert_null (rig_work (rig, WORK_ROLLBACK));

    rig_decide (rig, &id, true);
    rig_take_work (rig, WORK_COMMIT);
}

static void the_participants_commit_without_a_leader (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    rig_start (rig);
    rig_find (rig, &id);
    rig_find (rig, &id); /* Without a leader, only the row makes this branch the agent's. */
    rig_pass (rig, 5000);
    rig_sync (rig);
    rig_expect (rig, MSG_TERMINATE); /* to the group */
    const msg_t *request = rig_expect (rig, MSG_TERMINATE);
    assert_string_equal (agent_peer (rig->agent, request->route), "ipc://other");
    request = rig_expect (rig, MSG_TERMINATE);
    assert_string_equal (agent_peer (rig->agent, request->route), "ipc://standby");
    assert_int_equal (request->participant.database, 0x5809);

    msg_t answer = {.type = MSG_PARTICIPANT_STATE, .gtrid = id.gtrid, .rm = "shop", .token = 2};
    answer.participant.number = answer.participant.elected = request->participant.number;
    answer.participant.attempt = NUMBER_FIRST;
    answer.participant.vote = VOTE_YES;
    rig_deliver (rig, answer);
    rig_sync (rig);
    assert_int_equal (rig_expect (rig, MSG_PRE_DECIDE)->participant.vote, VOTE_YES);
    assert_null (rig_work (rig, WORK_COMMIT));
    answer.type = MSG_PRE_DECIDED;
    rig_deliver (rig, answer);
    assert_int_equal (rig_expect (rig, MSG_DECIDED)->participant.vote, VOTE_YES);
    assert_null (rig_work (rig, WORK_COMMIT)); /* The row gets the outcome first. */
    rig_sync (rig);
    rig_take_work (rig, WORK_COMMIT);
}

/* A new leader has asked this standby for the vote, so it is already asking the database. */
static void a_standby_misses_no_marker_of_a_participant_that_only_read (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_id (rig, MODE_3PC);
    s_prepare (rig, &id);
    msg_t commit = rig_about (rig, MSG_PHASE2_COMMIT, &id);
    commit.phase2.read_only = true;
    rig_deliver (rig, commit);
    while (rig_work (rig, WORK_SETTLE))
        rig_answer (rig, WORK_SETTLE, WORK_ABSENT);
    assert_int_equal (rig_expect (rig, MSG_PHASE2_DONE)->phase2_done.heur, HEUR_NONE);
}

/* Neither the order nor the row says whether the branch wrote, so a missing marker proves no rollback. */
static void a_standby_that_missed_the_precommit_reports_only_a_hazard (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_READ_ONLY);
    rig_serve (rig);
    rig_deliver (rig, rig_about (rig, MSG_PHASE2_COMMIT, &id));
    while (rig_work (rig, WORK_SETTLE))
        rig_answer (rig, WORK_SETTLE, WORK_ABSENT);
    assert_int_equal (rig_expect (rig, MSG_PHASE2_DONE)->phase2_done.heur, HEUR_HAZARD);
}

/* The new participant would not know its earlier answers, and could abort a commit together with its peers.
 */
static void a_late_prepare_does_not_make_a_participant_again (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_READ_ONLY);
    rig_decide (rig, &id, true);
    rig_answer (rig, WORK_END, WORK_OK);
    s_release (rig, &id);
    s_prepare (rig, &id);
    rig_sync (rig);
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_NO_NOT_FINAL);
}

static void a_commit_is_kept_until_the_log_has_it (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    s_from_peer (rig, MSG_DECIDED, &id, PEER_NUMBER, VOTE_YES);
    rig_sync (rig);
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    msg_t ended = rig_about (rig, MSG_ENDED, &id);
    ended.ended.code = TXC_FORGOTTEN;
    rig_deliver (rig, ended);
    rig_pass (rig, 2000);
    assert_int_equal (rig_expect (rig, MSG_DECIDED)->participant.vote, VOTE_YES);

    /* So long, the leader is told that the marker is that of a participant. */
    marker_t marker = marker_of (&id.gtrid, id.token, MARKER_COMMITTED);
    rig_scan (rig, (scan_t){0});
    rig_scan (rig, (scan_t){0});
    rig_deliver (rig, rig_sweep (rig, RM_STATE_CHECKING));
    rig_drop_messages (rig);
    rig_scan (rig, (scan_t){.markers = &marker, .n_markers = 1});
    const msg_t *request = rig_expect (rig, MSG_SWEEP_REQUEST);
    assert_true (request->sweep_request.has_markers);
    assert_int_equal (markers_at (request->body, 0).kind, MARKER_PARTICIPANT);

    assert_int_equal (db_count_participants (&rig->db), 1);
    s_release (rig, &id);
    assert_int_equal (db_count_participants (&rig->db), 0);
}

static void an_operators_commit_is_no_decision_for_other_participants (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    rig_event (rig, (agent_event_t){.type = AGENT_OPERATOR, .id = id, .vote = VOTE_YES});
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    rig_serve (rig);
    const msg_t *answer = s_ask (rig, &id, PEER_NUMBER);
    assert_false (answer->participant.final);
    assert_int_equal (answer->participant.vote, VOTE_NONE);
}

/* Agents may listen at another endpoint after each start. */
static void a_full_table_of_peers_makes_room_for_a_new_one (void **state)
{
    (void) state;
    peers_t peers = {0};
    for (unsigned i = 0; i < 2 * AGENTS_MAX; i++) {
        char endpoint[ENDPOINT_MAX + 1];
        snprintf (endpoint, sizeof endpoint, "tcp://10.0.0.1:%u", 1000 + i);
        uint64_t route = peers_route (&peers, endpoint, i);
        assert_int_not_equal (route, 0);
        assert_string_equal (peers_endpoint (&peers, route), endpoint);
    }
    peers_fini (&peers);
}

static void a_peer_that_nobody_asks_is_forgotten (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    rig_pass (rig, 6000);
    rig_sync (rig);
    assert_string_equal (agent_peer (rig->agent, ROUTE_PEER (0)), "ipc://other");
    s_from_peer (rig, MSG_DECIDED, &id, PEER_NUMBER, VOTE_NO);
    rig_sync (rig);
    rig_pass (rig, 61000);
    assert_null (agent_peer (rig->agent, ROUTE_PEER (0)));
}

static void a_terminator_repeats_an_unanswered_attempt_before_it_begins_a_new_election (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    rig_pass (rig, 6000);
    rig_sync (rig);
    msg_t answer = {.type = MSG_PARTICIPANT_STATE, .gtrid = id.gtrid, .rm = "shop", .token = 2};
    answer.participant.number = answer.participant.elected =
        rig_expect (rig, MSG_TERMINATE)->participant.number;
    answer.participant.attempt = NUMBER_FIRST;
    answer.participant.vote = VOTE_YES;
    rig_deliver (rig, answer);
    rig_sync (rig);
    rig_expect (rig, MSG_PRE_DECIDE);
    rig_drop_messages (rig);

    rig_pass (rig, 500);
    rig_sync (rig);
    assert_int_equal (rig_expect (rig, MSG_PRE_DECIDE)->participant.number, answer.participant.number);
    assert_null (rig_take (rig, MSG_TERMINATE));
    rig_pass (rig, 5000);
    rig_sync (rig);
    assert_true (rig_expect (rig, MSG_TERMINATE)->participant.number > answer.participant.number);
}

static void a_slow_prepare_has_the_time_of_its_transaction (void **state)
{
    rig_t *rig = *state;
    rig->config.timeout_ms = 3000;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_3PC);
    msg_t exec = rig_exec (rig, &id, false);
    exec.exec.timeout_ms = 60000;
    rig_deliver (rig, exec);
    rig_answer (rig, WORK_EXEC, WORK_OK);
    id.token = rig_expect (rig, MSG_EXEC_REPLY)->token;
    s_prepare (rig, &id);

    for (int second = 0; second < 15; second++) {
        rig_sync (rig);
        rig_welcome (rig, 0);
        rig_pass (rig, 1000);
    }
    assert_null (rig_take (rig, MSG_TERMINATE));
    rig_answer (rig, WORK_PREPARE, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_YES);
}

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, rig_teardown)
    const struct CMUnitTest tests[] = {
        TEST (promises_are_durable_before_they_are_told_and_survive_a_restart),
        TEST (a_branch_that_is_asked_before_it_has_a_row_never_votes),
        TEST (a_branch_whose_row_exists_is_not_prepared),
        TEST (a_promise_whose_answer_was_lost_is_read_again),
        TEST (a_pre_committed_terminator_is_refused_too),
        TEST (a_standby_answers_for_the_database_but_does_not_vote_again),
        TEST (an_agent_with_another_database_stays_silent),
        TEST (the_row_of_a_running_branch_is_not_deleted),
        TEST (a_pre_commit_tells_a_standby_whether_the_branch_has_a_marker),
        TEST (a_refusal_ends_only_a_running_branch),
        TEST (a_late_question_does_not_roll_back_a_commit),
        TEST (the_participants_commit_without_a_leader),
        TEST (a_standby_misses_no_marker_of_a_participant_that_only_read),
        TEST (a_standby_that_missed_the_precommit_reports_only_a_hazard),
        TEST (a_late_prepare_does_not_make_a_participant_again),
        TEST (a_commit_is_kept_until_the_log_has_it),
        TEST (an_operators_commit_is_no_decision_for_other_participants),
        TEST (a_full_table_of_peers_makes_room_for_a_new_one),
        TEST (a_peer_that_nobody_asks_is_forgotten),
        TEST (a_terminator_repeats_an_unanswered_attempt_before_it_begins_a_new_election),
        TEST (a_slow_prepare_has_the_time_of_its_transaction),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
