/* The agent's branches as participants of three-phase commits, with a test as the other participants. */
#include "agent_rig.h"
#include "core/agent/three_phase/peers.h"
#include "core/protocol/quorum.h"
#include "../../test.h"
#include "wire/codec.h"

enum { PEER_ROUTE = 99, PEER_NUMBER = 2 * NUMBER_PARTICIPANTS + 2 };

static int s_setup (void **state)
{
    rig_setup (state);
    rig_t *rig = *state;
    rig->config.codec = &journal_codec;
    rig_serve (rig);
    return 0;
}

/* The branch and one at another agent.  Valid until the next call. */
static const branch_ref_t *s_participants (const branch_id_t *id)
{
    static branch_ref_t participants[2] = {{.rm = "bank"},
                                           {.rm = "shop", .token = 2, .endpoint = "ipc://other"}};
    participants[0].token = id->token;
    return participants;
}

static void s_prepare (rig_t *rig, const branch_id_t *id)
{
    msg_t prepare = rig_about (rig, MSG_PREPARE, id);
    prepare.prepare.branches = s_participants (id);
    prepare.prepare.n_branches = 2;
    rig_deliver (rig, prepare);
}

static branch_id_t s_voted (rig_t *rig, work_status_t prepared)
{
    branch_id_t id = rig_active (rig, MODE_3PC);
    s_prepare (rig, &id);
    rig_answer (rig, WORK_PREPARE, prepared);
    assert_null (rig_take (rig, MSG_VOTE));
    rig_sync (rig);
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

static void no_branch_begins_before_the_journal_has_its_number (void **state)
{
    rig_t *rig = *state;
    msg_t welcome = {.type = MSG_AGENT_WELCOME, .epoch = rig->epoch};
    welcome.agent_welcome.cluster = RIG_CLUSTER;
    welcome.agent_welcome.incarnation = rig->config.incarnation;
    welcome.agent_welcome.journal = 1;
    rig_deliver (rig, welcome);
    branch_id_t id = rig_id (rig, MODE_3PC);
    rig_deliver (rig, rig_exec (rig, &id, false));
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.code, TXC_ENOTREADY);
    rig_sync (rig);
    rig_active (rig, MODE_3PC);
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
    rig_checkpoint (rig); /* The checkpoint replaces the entry that is still on its way. */

    rig_serve (rig);
    s_from_peer (rig, MSG_PRE_DECIDE, &id, NUMBER_FIRST, VOTE_NO);
    assert_int_equal (rig_expect (rig, MSG_PRE_DECIDED)->participant.elected, PEER_NUMBER);
    const msg_t *answer = s_ask (rig, &id, PEER_NUMBER + NUMBER_PARTICIPANTS);
    assert_int_equal (answer->participant.attempt, PEER_NUMBER);
    assert_int_equal (answer->participant.vote, VOTE_YES);
}

static void a_branch_that_is_asked_before_its_vote_never_votes (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_active (rig, MODE_3PC);
    s_prepare (rig, &id);
    s_from_peer (rig, MSG_TERMINATE, &id, PEER_NUMBER, VOTE_NONE);
    rig_answer (rig, WORK_PREPARE, WORK_OK);
    assert_null (rig_take (rig, MSG_PARTICIPANT_STATE));
    rig_sync (rig);
    assert_null (rig_take (rig, MSG_VOTE));
    const msg_t *answer = rig_expect (rig, MSG_PARTICIPANT_STATE);
    assert_true (answer->participant.final && answer->participant.vote == VOTE_NO);
    rig_take_work (rig, WORK_ROLLBACK);

    rig_serve (rig);
    rig_find (rig, &id);
    rig_decide (rig, &id, false);
    rig_take_work (rig, WORK_ROLLBACK);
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
    rig_deliver (rig, rig_about (rig, MSG_ENDED, &id));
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

static void a_pre_committed_participant_is_never_refused (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    rig_decide (rig, &id, true);
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    rig_deliver (rig, rig_about (rig, MSG_ENDED, &id));
    s_from_peer (rig, MSG_TERMINATE, &id, PEER_NUMBER, VOTE_YES);
    rig_sync (rig);
    assert_null (rig_take (rig, MSG_PARTICIPANT_STATE));
}

/* This is the case of a standby agent, and of one that has lost its journal. */
static void an_agent_never_answers_for_another_journal (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_id (rig, MODE_3PC);
    rig_find (rig, &id);
    assert_null (s_ask (rig, &id, PEER_NUMBER));
    s_prepare (rig, &id);
    rig_done (rig, (work_done_t){.op = WORK_SETTLE, .status = WORK_PREPARED, .marked = true});
    rig_sync (rig);
    /* Without this answer, the leader would wait until the transaction's time-out, if it has one. */
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_NO_NOT_FINAL);
    rig_pass (rig, 2000);
    assert_false (rig_expect (rig, MSG_INQUIRY)->inquiry.unvoted);

    s_from_peer (rig, MSG_DECIDED, &id, PEER_NUMBER, VOTE_YES);
    rig_take_work (rig, WORK_COMMIT);
}

static void an_older_copy_of_the_journal_abstains_for_good (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    rig_start (rig);
    assert_null (s_ask (rig, &id, PEER_NUMBER)); /* No leader has compared the journal yet. */
    rig_deliver (rig, (msg_t){.type = MSG_NOT_LEADER, .not_leader.journal = 3});
    rig_sync (rig);
    rig_serve (rig);
    assert_null (s_ask (rig, &id, PEER_NUMBER));
}

/* The branch may have committed and been forgotten, before its database was restored. */
static void a_branch_without_a_vote_waits_for_a_leader_or_a_participant (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_active (rig, MODE_3PC);
    rig_serve (rig);
    rig_find (rig, &id);
    rig_pass (rig, 100000);
    assert_true (rig_expect (rig, MSG_INQUIRY)->inquiry.unvoted);
    assert_string_equal (rig_view (rig, &id).state, "prepared");
}

static void the_participants_commit_without_a_leader (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    rig_start (rig);
    rig_find (rig, &id);
    rig_pass (rig, 6000);
    rig_sync (rig);
    rig_expect (rig, MSG_TERMINATE); /* to the group */
    const msg_t *request = rig_expect (rig, MSG_TERMINATE);
    assert_string_equal (agent_peer (rig->agent, request->route), "ipc://other");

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
    rig_take_work (rig, WORK_COMMIT);
}

static void a_participant_knows_that_its_branch_had_a_marker (void **state)
{
    rig_t *rig = *state;
    branch_id_t written = s_voted (rig, WORK_OK), read = s_voted (rig, WORK_READ_ONLY);
    rig_serve (rig);
    rig_deliver (rig, rig_about (rig, MSG_PHASE2_COMMIT, &read));
    assert_int_equal (rig_expect (rig, MSG_PHASE2_DONE)->phase2_done.heur, HEUR_NONE);
    rig_deliver (rig, rig_about (rig, MSG_PHASE2_COMMIT, &written));
    rig_answer (rig, WORK_SETTLE, WORK_ABSENT);
    assert_int_equal (rig_expect (rig, MSG_PHASE2_DONE)->phase2_done.heur, HEUR_ROLLED_BACK);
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

/* The new participant would not know its earlier answers, and could abort a commit together with its peers.
 */
static void a_late_prepare_does_not_make_a_participant_again (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_READ_ONLY);
    rig_decide (rig, &id, true);
    rig_answer (rig, WORK_END, WORK_OK);
    rig_deliver (rig, rig_about (rig, MSG_ENDED, &id));
    rig_sync (rig);
    s_prepare (rig, &id);
    rig_sync (rig);
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_NO_NOT_FINAL);
}

static void a_commit_is_kept_until_the_log_has_it (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = s_voted (rig, WORK_OK);
    s_from_peer (rig, MSG_DECIDED, &id, PEER_NUMBER, VOTE_YES);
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

    rig_deliver (rig, rig_about (rig, MSG_ENDED, &id));
    rig_checkpoint (rig);
    assert_int_equal (rig->n_entries, 1); /* the journal's number */
}

static void a_participant_that_hears_abort_while_it_writes_its_vote_never_votes (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_active (rig, MODE_3PC);
    s_prepare (rig, &id);
    rig_answer (rig, WORK_PREPARE, WORK_OK);
    s_from_peer (rig, MSG_DECIDED, &id, PEER_NUMBER, VOTE_NO);
    const msg_t *answer = s_ask (rig, &id, PEER_NUMBER);
    assert_true (answer->participant.final && answer->participant.vote == VOTE_NO);
    assert_null (rig_take (rig, MSG_VOTE));
    rig_take_work (rig, WORK_ROLLBACK);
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

static void an_operators_end_of_a_branch_without_a_participant_survives_a_restart (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_id (rig, MODE_3PC);
    rig_find (rig, &id);
    rig_event (rig, (agent_event_t){.type = AGENT_OPERATOR, .id = id, .vote = VOTE_YES});
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    rig_checkpoint (rig);
    rig_serve (rig);
    rig_decide (rig, &id, false);
    rig_answer (rig, WORK_SETTLE, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_PHASE2_DONE)->phase2_done.heur, HEUR_COMMITTED);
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
    rig_pass (rig, 61000);
    assert_null (agent_peer (rig->agent, ROUTE_PEER (0)));
}

/* The leader passes the question on to agents that the terminator does not know, and that message can be
 * lost. */
static void a_terminator_without_a_majority_keeps_asking_the_group (void **state)
{
    rig_t *rig = *state;
    branch_id_t id = rig_active (rig, MODE_3PC);
    branch_ref_t participants[3] = {
        s_participants (&id)[0], s_participants (&id)[1], {.rm = "stock", .token = 3}};
    msg_t prepare = rig_about (rig, MSG_PREPARE, &id);
    prepare.prepare.branches = participants;
    prepare.prepare.n_branches = 3;
    rig_deliver (rig, prepare);
    rig_answer (rig, WORK_PREPARE, WORK_OK);
    rig_sync (rig);
    rig_pass (rig, 8000);
    rig_sync (rig);
    msg_t granted = rig_about (rig, MSG_PARTICIPANT_STATE, &id);
    granted.rm[0] = '\0';
    granted.token = 0;
    granted.participant.number = granted.participant.elected =
        rig_expect (rig, MSG_TERMINATE)->participant.number;
    rig_deliver (rig, granted);
    rig_drop_messages (rig);
    rig_pass (rig, 1000);
    assert_int_equal (rig_expect (rig, MSG_TERMINATE)->route, ROUTE_LEADER);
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

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, rig_teardown)
    const struct CMUnitTest tests[] = {
        TEST (no_branch_begins_before_the_journal_has_its_number),
        TEST (promises_are_durable_before_they_are_told_and_survive_a_restart),
        TEST (a_branch_that_is_asked_before_its_vote_never_votes),
        TEST (a_refusal_ends_only_a_running_branch),
        TEST (a_late_question_does_not_roll_back_a_commit),
        TEST (a_pre_committed_participant_is_never_refused),
        TEST (an_agent_never_answers_for_another_journal),
        TEST (an_older_copy_of_the_journal_abstains_for_good),
        TEST (a_branch_without_a_vote_waits_for_a_leader_or_a_participant),
        TEST (the_participants_commit_without_a_leader),
        TEST (a_participant_knows_that_its_branch_had_a_marker),
        TEST (a_standby_misses_no_marker_of_a_participant_that_only_read),
        TEST (a_late_prepare_does_not_make_a_participant_again),
        TEST (a_commit_is_kept_until_the_log_has_it),
        TEST (a_participant_that_hears_abort_while_it_writes_its_vote_never_votes),
        TEST (an_operators_commit_is_no_decision_for_other_participants),
        TEST (an_operators_end_of_a_branch_without_a_participant_survives_a_restart),
        TEST (a_full_table_of_peers_makes_room_for_a_new_one),
        TEST (a_peer_that_nobody_asks_is_forgotten),
        TEST (a_terminator_without_a_majority_keeps_asking_the_group),
        TEST (a_terminator_repeats_an_unanswered_attempt_before_it_begins_a_new_election),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
