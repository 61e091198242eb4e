/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's branches that may be prepared: it asks the database, and never infers. */
#include "agent_rig.h"
#include "core/protocol/numbers.h"
#include "../../test.h"
#include "wire/codec.h"

static heur_t s_acknowledged (rig_t *rig)
{
    return (heur_t) rig_expect (rig, MSG_PHASE2_DONE)->phase2_done.heur;
}

static void s_operator (rig_t *rig, const branch_id_t *id, bool commit)
{
    agent_event_t event = {.type = AGENT_OPERATOR, .id = *id, .vote = commit ? VOTE_YES : VOTE_NO};
    assert_int_equal (rig_event (rig, event), TXC_OK);
}

static void a_commit_is_told_to_the_application_and_the_leader (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig_decide (rig, &id, true);
    assert_true (rig_work (rig, WORK_COMMIT)->own);
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->route, RIG_CLIENT);
    const msg_t *done = rig_expect (rig, MSG_PHASE2_DONE);
    assert_true (done->phase2_done.client_told && done->phase2_done.marked);
    assert_int_equal (done->phase2_done.lock, rig->lock);
    assert_null (rig_view (rig, &id).state);
}

static void a_branch_keeps_its_connection_if_the_database_needs_that (void **state)
{
    rig_t *rig = *state;
    rig->config.rms[0].detaches = false;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig_decide (rig, &id, true);
    assert_null (rig_work (rig, WORK_UNPIN));
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    rig_take_work (rig, WORK_UNPIN);
}

static void a_missing_branch_has_ended_as_its_marker_says (void **state)
{
    static const struct {
        bool commit;
        work_status_t marker;
        heur_t heur;
    } cases[] = {{true, WORK_OK, HEUR_NONE},
                 {true, WORK_ABSENT, HEUR_ROLLED_BACK},
                 {false, WORK_OK, HEUR_COMMITTED},
                 {false, WORK_ABSENT, HEUR_NONE}};
    rig_t *rig = *state;
    rig_serve (rig);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        branch_id_t id = rig_prepared (rig);
        rig_decide (rig, &id, cases[i].commit);
        rig_answer (rig, cases[i].commit ? WORK_COMMIT : WORK_ROLLBACK, WORK_ABSENT);
        assert_null (rig_take (rig, MSG_PHASE2_DONE));
        assert_false (
            rig_work (rig, WORK_SETTLE)->refuse); /* A row for each rollback would fill the table. */
        rig_answer (rig, WORK_SETTLE, cases[i].marker);
        assert_int_equal (s_acknowledged (rig), cases[i].heur);

        /* Only the leader knows whether "never" is the late answer about a commit that has been swept. */
        assert_int_equal (rig_take (rig, MSG_BRANCH_ENDED) != NULL, cases[i].commit && !cases[i].heur);
    }
}

static void late_orders_do_not_pile_up_before_a_slow_database (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_decide (rig, &id, true);
    work_t query = rig_take_work (rig, WORK_SETTLE);

    rig_deliver (rig, rig_about (rig, MSG_ENDED, &id));
    assert_int_equal (rig_take_work (rig, WORK_CANCEL).branch, query.branch);

    /* The canceled query is not repeated, unless the order is. */
    work_done_t done = {.op = WORK_SETTLE,
                        .id = id,
                        .branch = query.branch,
                        .status = WORK_ERROR,
                        .error.code = TXC_ECANCELED};
    assert_int_equal (rig_event (rig, (agent_event_t){.type = AGENT_WORK_DONE, .done = &done}), TXC_OK);
    rig_pass (rig, 250);
    assert_null (rig_work (rig, WORK_SETTLE));
    rig_decide (rig, &id, true);
    assert_non_null (rig_work (rig, WORK_SETTLE));

    /* Nobody would repeat the rollback of an open branch, so its query stays. */
    branch_id_t open = rig_id (rig, MODE_2PC);
    rig_decide (rig, &open, false);
    rig_deliver (rig, rig_about (rig, MSG_ENDED, &open));
    assert_null (rig_work (rig, WORK_CANCEL));
}

static void a_lost_connection_is_no_outcome (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig_decide (rig, &id, true);
    uint64_t number = rig_work (rig, WORK_COMMIT)->branch;
    rig_answer (rig, WORK_COMMIT, WORK_LOST);
    rig_pass (rig, 50);
    assert_int_equal (rig_work (rig, WORK_SETTLE)->branch,
                      number); /* The lost session is found by this number. */
    rig_answer (rig, WORK_SETTLE, WORK_PREPARED);
    assert_null (rig_take (rig, MSG_PHASE2_DONE));
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    assert_int_equal (s_acknowledged (rig), HEUR_NONE);
}

static void failed_work_is_repeated_less_and_less_often (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig_decide (rig, &id, true);
    unsigned tries = 0;
    for (unsigned ms = 0; ms < 10000; ms += 10, rig_pass (rig, 10))
        if (rig_work (rig, WORK_SETTLE))
            rig_answer (rig, WORK_SETTLE, WORK_PREPARED);
        else if (rig_work (rig, WORK_COMMIT)) {
            rig_done (rig, (work_done_t){.op = WORK_COMMIT,
                                         .status = WORK_RETRY,
                                         .error = {TXC_ERM, .text = "read-only"}});
            tries++;
        }
    assert_in_range (tries, 8, 12);
    rig_drop_messages (rig);
    rig_pass (rig, 1000);
    assert_string_equal (rig_expect (rig, MSG_AGENT_HELLO)->agent_hello.entries[0].last_error, "read-only");
}

static void without_markers_a_missing_branch_counts_as_committed (void **state)
{
    rig_t *rig = *state;
    rig->config.rms[0].markers = false;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_decide (rig, &id, true);
    rig_answer (rig, WORK_SETTLE, WORK_UNKNOWN);
    const msg_t *done = rig_expect (rig, MSG_PHASE2_DONE);
    assert_int_equal (done->phase2_done.heur, HEUR_NONE);
    assert_false (done->phase2_done.marked);
}

static void an_unknown_branch_votes_as_the_database_says (void **state)
{
    static const struct {
        work_status_t status;
        bool marked;
        vote_t vote;
    } cases[] = {{WORK_PREPARED, true, VOTE_YES},
                 {WORK_PREPARED, false, VOTE_NO_NOT_FINAL},
                 {WORK_OK, false, VOTE_YES},
                 {WORK_ABSENT, false, VOTE_NO_NOT_FINAL},
                 {WORK_HELD, false, VOTE_NO_NOT_FINAL}};
    rig_t *rig = *state;
    rig_serve (rig);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        branch_id_t id = rig_id (rig, MODE_2PC);
        rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
        rig_done (
            rig,
            (work_done_t){.op = WORK_SETTLE, .status = (uint8_t) cases[i].status, .marked = cases[i].marked});
        const msg_t *vote = rig_take (rig, MSG_VOTE);
        assert_int_equal (vote ? vote->vote.vote : VOTE_NONE, cases[i].vote);
        assert_int_equal (vote && vote->vote.is_absent, cases[i].status == WORK_ABSENT);
        assert_null (rig_work (rig, WORK_END_SESSION));
    }
}

static void after_a_new_lock_a_vote_is_not_given_from_memory (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_YES);

    rig_pass (rig, 1000);
    rig_answer (rig, WORK_SCAN, WORK_LOST);
    rig_find (rig, &id);
    rig_deliver (rig, rig_sweep (rig, RM_STATE_ACCEPTED));
    rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
    assert_null (rig_take (rig, MSG_VOTE));
    rig_done (rig, (work_done_t){.op = WORK_SETTLE, .status = WORK_PREPARED, .marked = true});
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.lock, rig->lock);
}

/* The database said "never" before the owner prepared and committed the branch. */
static void an_answer_from_before_the_decision_is_not_believed (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
    rig_decide (rig, &id, true);
    rig_answer (rig, WORK_SETTLE, WORK_ABSENT);
    assert_null (rig_take (rig, MSG_PHASE2_DONE));
    rig_answer (rig, WORK_SETTLE, WORK_OK);
    assert_int_equal (s_acknowledged (rig), HEUR_NONE);
}

static void a_lost_one_phase_commit_is_answered_by_the_marker (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    for (int committed = 0; committed <= 1; committed++) {
        branch_id_t id = rig_active (rig, MODE_2PC);
        msg_t commit = rig_about (rig, MSG_BRANCH_COMMIT, &id);
        commit.branch_commit.first = true;
        rig_deliver (rig, commit);
        rig_answer (rig, WORK_COMMIT_ONE_PHASE, WORK_LOST);
        assert_null (rig_take (rig, MSG_BRANCH_ENDED));
        assert_true (rig_work (rig, WORK_SETTLE)->refuse); /* The COMMIT may still be on its way. */
        rig_answer (rig, WORK_SETTLE, committed ? WORK_OK : WORK_ABSENT);
        const msg_t *answer = rig_expect (rig, MSG_BRANCH_ENDED);
        assert_int_equal (answer->branch_ended.code, committed ? TXC_OK : TXC_ROLLED_BACK);
        assert_int_equal (answer->branch_ended.unmarked, !committed);
    }
}

static void never_is_not_told_before_the_log_is_accepted (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    rig->epoch.round++;
    rig_welcome (rig, 0);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
    rig_answer (rig, WORK_SETTLE, WORK_ABSENT);
    assert_null (rig_take (rig, MSG_BRANCH_ENDED));
}

static void a_last_resource_rules_out_its_commit_before_it_says_no (void **state)
{
    rig_t *rig = *state;
    rig->config.rms[0].last_resource = true;
    rig_serve (rig);
    for (int committed = 0; committed <= 1; committed++) {
        branch_id_t id = rig_active (rig, MODE_2PC);
        msg_t prepare = rig_about (rig, MSG_PREPARE, &id);
        prepare.prepare.last_resource = true;
        rig_deliver (rig, prepare);
        rig_answer (rig, WORK_PREPARE, WORK_LOST);
        assert_null (rig_take (rig, MSG_VOTE));
        assert_true (rig_work (rig, WORK_SETTLE)->refuse);
        rig_answer (rig, WORK_SETTLE, committed ? WORK_OK : WORK_ABSENT);
        assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, committed ? VOTE_YES : VOTE_NO);
    }
}

static void a_living_owner_gets_time_before_its_session_is_ended (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    uint64_t decided_ms = rig->now_ms;
    rig_decide (rig, &id, true);
    rig_answer (rig, WORK_SETTLE, WORK_PREPARED);
    while (!rig_work (rig, WORK_END_SESSION) && rig->now_ms < decided_ms + 4000) {
        rig_pass (rig, 10);
        if (rig_work (rig, WORK_COMMIT))
            rig_answer (rig, WORK_COMMIT, WORK_HELD);
    }
    assert_in_range (rig->now_ms - decided_ms, 3000, 3300);
    assert_true (rig_work (rig, WORK_END_SESSION)->prepared);
}

static void the_session_of_a_dead_owner_is_ended_at_once (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    msg_t order = rig_about (rig, MSG_PHASE2_ROLLBACK, &id);
    order.phase2.session_closed = true;
    rig_deliver (rig, order);
    rig_answer (rig, WORK_SETTLE, WORK_HELD);
    assert_false (rig_work (rig, WORK_END_SESSION)->prepared);
    rig_answer (rig, WORK_END_SESSION, WORK_OK);
    assert_null (rig_take (rig, MSG_PHASE2_DONE)); /* The owner may have prepared or committed meanwhile. */
    rig_pass (rig, 50);
    rig_answer (rig, WORK_SETTLE, WORK_ABSENT);
    assert_int_equal (s_acknowledged (rig), HEUR_NONE);
}

static void the_session_of_a_forgotten_transaction_is_ended (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    marker_t open = marker_of (&id.gtrid, id.token, MARKER_OPEN);
    rig_scan (rig, (scan_t){.open = &open, .n_open = 1});
    msg_t pending = rig_about (rig, MSG_INQUIRY_PENDING, &id);
    pending.inquiry_pending.code = TXC_PENDING;
    rig_deliver (rig, pending);
    assert_null (rig_work (rig, WORK_END_SESSION));
    pending.inquiry_pending.code = TXC_FORGOTTEN;
    rig_deliver (rig, pending);
    assert_non_null (rig_work (rig, WORK_END_SESSION));
    assert_false (rig_work (rig, WORK_END_SESSION)->prepared);
}

static void the_commit_of_a_missing_branch_without_markers_is_only_presumed (void **state)
{
    rig_t *rig = *state;
    rig->config.rms[0].markers = false;
    rig_serve (rig);
    for (int is_missing = 0; is_missing < 2; is_missing++) {
        branch_id_t id = rig_prepared (rig);
        rig_decide (rig, &id, true);
        rig_answer (rig, WORK_COMMIT, is_missing ? WORK_ABSENT : WORK_OK);
        const msg_t *done = rig_expect (rig, MSG_PHASE2_DONE);
        assert_int_equal (done->phase2_done.heur, HEUR_NONE);
        assert_int_equal (done->phase2_done.presumed, is_missing);
    }
    branch_id_t enlisted = rig_id (rig, MODE_2PC);
    rig_decide (rig, &enlisted, true);
    rig_answer (rig, WORK_SETTLE, WORK_UNKNOWN);
    assert_true (rig_expect (rig, MSG_PHASE2_DONE)->phase2_done.presumed);
}

static void no_timer_ends_a_branch_in_doubt (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig_pass (rig, 120000);
    unsigned inquiries = 0;
    while (rig_take (rig, MSG_INQUIRY))
        inquiries++;
    assert_in_range (inquiries, 24, 27);
    assert_string_equal (rig_view (rig, &id).state, "prepared");
}

static void a_scan_that_began_before_the_commit_does_not_revive_the_branch (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig_pass (rig, 1000);
    assert_non_null (rig_work (rig, WORK_SCAN));
    rig_decide (rig, &id, true);
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    rig_find (rig, &id);
    assert_null (rig_view (rig, &id).state);

    rig_find (rig, &id); /* This scan began later, so the database has gone back. */
    assert_string_equal (rig_view (rig, &id).state, "prepared");
}

static void a_branch_that_its_owner_has_ended_is_forgotten_without_work (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_find (rig, &id);
    rig_scan (rig, (scan_t){0});
    assert_null (rig_view (rig, &id).state);
    assert_null (rig_take (rig, MSG_INQUIRY));
    assert_null (rig_work (rig, WORK_SETTLE));
}

static void the_branches_of_another_cluster_are_not_touched (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    id.gtrid.cluster++;
    rig_find (rig, &id);
    assert_null (rig_view (rig, &id).state);
}

/* With the later cursor, the leader would take a forgotten commit of the branch for a rollback. */
static void a_question_carries_the_cursor_from_before_the_branch_was_seen (void **state)
{
    rig_t *rig = *state;
    rig->cursor = (cursor_t){.epoch = rig->epoch, .slot = 10, .gap = false};
    rig_serve (rig);
    rig_prepared (rig);
    msg_t sweep = rig_sweep (rig, RM_STATE_ACCEPTED);
    sweep.sweep.to.slot = 20;
    rig_deliver (rig, sweep);
    rig_answer (rig, WORK_SWEEP, WORK_OK);
    rig_pass (rig, 2000);
    assert_int_equal (rig_expect (rig, MSG_INQUIRY)->inquiry.swept_slot, 10);
}

/* The leader's answer that the branch needs an operator may have been lost. */
static void a_gap_stays_while_an_older_branch_is_in_doubt (void **state)
{
    rig_t *rig = *state;
    rig->cursor = (cursor_t){.epoch = rig->epoch, .slot = 10, .gap = false};
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_find (rig, &id);
    msg_t sweep = rig_sweep (rig, RM_STATE_ACCEPTED);
    sweep.sweep.to.gap = true;
    rig_deliver (rig, sweep);
    rig_answer (rig, WORK_SWEEP, WORK_OK);
    assert_int_equal (rig_event (rig, (agent_event_t){.type = AGENT_REPAIRED}), TXC_EPROTO);
}

static void a_gap_stays_while_a_branch_waits_for_an_operator (void **state)
{
    rig_t *rig = *state;
    rig->cursor = (cursor_t){.epoch = rig->epoch, .slot = 10, .gap = true};
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_find (rig, &id);
    rig_pass (rig, 2000);
    assert_int_equal (rig_expect (rig, MSG_INQUIRY)->inquiry.swept_slot, 0);
    msg_t pending = rig_about (rig, MSG_INQUIRY_PENDING, &id);
    pending.inquiry_pending.code = TXC_FORGOTTEN;
    rig_deliver (rig, pending);
    assert_true (rig_view (rig, &id).quarantined);
    assert_int_equal (rig_event (rig, (agent_event_t){.type = AGENT_REPAIRED}), TXC_EPROTO);

    s_operator (rig, &id, true);
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    assert_null (rig_take (rig, MSG_PHASE2_DONE));
    msg_t judged = rig_sweep (rig, RM_STATE_ACCEPTED);
    judged.sweep.has_markers = true;
    rig_deliver (rig, judged);
    assert_int_equal (rig_event (rig, (agent_event_t){.type = AGENT_REPAIRED}), TXC_OK);
}

static void an_operators_end_without_a_marker_is_repeated_until_it_is_recorded (void **state)
{
    rig_t *rig = *state;
    rig->config.rms[0].markers = false;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    s_operator (rig, &id, false);
    rig_answer (rig, WORK_ROLLBACK, WORK_OK);
    rig_decide (rig, &id, true);
    assert_int_equal (s_acknowledged (rig), HEUR_ROLLED_BACK);
    msg_t ended = rig_about (rig, MSG_ENDED, &id);
    rig_deliver (rig, ended); /* This answer does not say that the heuristic end is recorded. */
    rig_pass (rig, 5000);
    assert_int_equal (rig_expect (rig, MSG_INQUIRY)->inquiry.heur, HEUR_ROLLED_BACK);

    ended.ended.heur = HEUR_ROLLED_BACK;
    rig_deliver (rig, ended);
    rig_drop_messages (rig);
    rig_pass (rig, 5000);
    assert_null (rig_take (rig, MSG_INQUIRY));
}

/* The leader may never record the heuristic end, for example if its log lacks the session. */
static void an_operators_end_without_a_marker_is_repeated_after_a_failover (void **state)
{
    rig_t *rig = *state;
    rig->config.rms[0].markers = false;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    s_operator (rig, &id, false);
    rig_answer (rig, WORK_ROLLBACK, WORK_OK);
    rig_find (rig, &id);
    rig_answer (rig, WORK_ROLLBACK, WORK_OK);
    rig_decide (rig, &id, true);
    assert_int_equal (s_acknowledged (rig), HEUR_ROLLED_BACK);
}

static void an_operators_command_whose_result_was_lost_is_a_hazard (void **state)
{
    rig_t *rig = *state;
    rig->config.rms[0].markers = false;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    s_operator (rig, &id, false);
    rig_answer (rig, WORK_ROLLBACK, WORK_LOST);
    rig_pass (rig, 50);
    rig_answer (rig, WORK_SETTLE, WORK_UNKNOWN);
    rig_decide (rig, &id, true);
    assert_int_equal (s_acknowledged (rig), HEUR_HAZARD);
}

static void a_heuristic_end_is_forgotten_only_after_it_is_recorded (void **state)
{
    rig_t *rig = *state;
    rig->config.rms[0].markers = false;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig_decide (rig, &id, true);
    rig_done (rig, (work_done_t){.op = WORK_COMMIT, .status = WORK_HEURISTIC, .heur = HEUR_MIXED});
    assert_int_equal (s_acknowledged (rig), HEUR_MIXED);
    rig_find (rig, &id);
    assert_null (rig_work (rig, WORK_COMMIT));
    assert_null (rig_work (rig, WORK_FORGET));

    msg_t ended = rig_about (rig, MSG_ENDED, &id);
    ended.ended.heur = HEUR_MIXED;
    rig_deliver (rig, ended);
    rig_take_work (rig, WORK_FORGET);
}

static void the_report_tells_a_heuristic_end_from_a_missing_branch (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t ended = rig_prepared (rig), missing = rig_prepared (rig);
    rig_decide (rig, &ended, true);
    rig_done (rig, (work_done_t){.op = WORK_COMMIT, .status = WORK_HEURISTIC, .heur = HEUR_ROLLED_BACK});
    assert_non_null (strstr (rig_expect (rig, MSG_PHASE2_DONE)->error->text, "ended the branch by itself"));

    rig_decide (rig, &missing, true);
    rig_answer (rig, WORK_COMMIT, WORK_ABSENT);
    rig_answer (rig, WORK_SETTLE, WORK_ABSENT);
    assert_non_null (strstr (rig_expect (rig, MSG_PHASE2_DONE)->error->text, "does not have the branch"));
}

static void a_try_whose_answer_was_lost_is_cancelled_although_it_is_not_listed (void **state)
{
    rig_t *rig = *state;
    rig->config.rms[0] = (agent_rm_t){.name = "bank", .service = true, .detaches = true};
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_deliver (rig, rig_exec (rig, &id, true));
    rig_answer (rig, WORK_EXEC, WORK_LOST);
    id.token = rig_expect (rig, MSG_EXEC_REPLY)->token;
    rig_scan (rig, (scan_t){0});
    assert_string_equal (rig_view (rig, &id).state, "prepared");
    rig_decide (rig, &id, false);
    rig_take_work (rig, WORK_ROLLBACK);
}

/* Returns a branch of a service whose try has succeeded. */
static branch_id_t s_tried (rig_t *rig, const char *label, work_t *try)
{
    rig->config.rms[0] = (agent_rm_t){.name = "bank", .service = true, .detaches = true};
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    msg_t exec = rig_exec (rig, &id, true);
    snprintf (exec.exec.label, sizeof exec.exec.label, "%s", label);
    rig_deliver (rig, exec);
    *try = *rig_work (rig, WORK_EXEC);
    rig_done (rig, (work_done_t){.op = WORK_EXEC, .status = WORK_OK, .prepare_status = WORK_OK});
    id.token = rig_expect (rig, MSG_EXEC_REPLY)->token;
    return id;
}

static void the_pause_after_a_failed_confirm_or_cancel_doubles_up_to_30_s (void **state)
{
    static const uint64_t pauses_ms[] = {50,   50,   100,   200,   400,   800,  1600,
                                         3200, 6400, 12800, 25600, 30000, 30000};
    rig_t *rig = *state;
    for (int commit = 0; commit <= 1; commit++) {
        work_t try;
        work_op_t op = commit ? WORK_COMMIT : WORK_ROLLBACK;
        branch_id_t id = s_tried (rig, "", &try);
        rig_decide (rig, &id, commit);
        for (size_t i = 0; i < sizeof pauses_ms / sizeof *pauses_ms; i++) {
            rig_answer (rig, op, i % 2 ? WORK_LOST : WORK_RETRY);
            rig_pass (rig, pauses_ms[i] - 1);
            rig_drop_messages (rig);
            rig_decide (rig, &id, commit); /* The leader's repetition does not shorten the pause. */
            assert_null (rig_work (rig, op));
            rig_pass (rig, 1);
        }
        rig_answer (rig, op, WORK_OK);
        assert_int_equal (s_acknowledged (rig), HEUR_NONE);
    }
}

/* A client in another language can send any label, and the service gets the result as a header. */
static void only_a_valid_traceparent_is_passed_on (void **state)
{
#define TRACE "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
    static const struct {
        const char *label, *passed;
    } cases[] = {{"trace=" TRACE, TRACE},
                 {"trace=checkout trace=" TRACE, TRACE},
                 {TRACE, ""},
                 {"checkout " TRACE, ""},
                 {"trace=" TRACE "0", ""},
                 {"trace=00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7; x", ""}};
    rig_t *rig = *state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        work_t try;
        branch_id_t id = s_tried (rig, cases[i].label, &try);
        assert_string_equal (try.traceparent, cases[i].passed);
        rig_decide (rig, &id, true);
        assert_string_equal (rig_work (rig, WORK_COMMIT)->traceparent, cases[i].passed);
    }
}

/* The application and its leader have died before anybody told the agent of this enlisted branch. */
static void a_found_branch_of_a_closed_session_does_not_wait_for_the_time_out (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_find (rig, &id);
    rig_drop_messages (rig);
    rig_pass (rig, 1000);
    assert_int_equal (numbers_at (rig_expect (rig, MSG_AGENT_HELLO)->body, 0), RIG_SESSION);
    assert_null (rig_take (rig, MSG_INQUIRY));
    rig_welcome (rig, RIG_SESSION);
    assert_int_equal (rig_expect (rig, MSG_INQUIRY)->token, id.token);
}

/* The owner has prepared the branch just before the agent ended the owner's session. */
static void a_branch_whose_session_was_ended_still_waits_for_an_outcome (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    marker_t open = marker_of (&id.gtrid, id.token, MARKER_OPEN);
    rig_scan (rig, (scan_t){.open = &open, .n_open = 1});
    rig_welcome (rig, RIG_SESSION);
    rig_answer (rig, WORK_END_SESSION, WORK_OK);
    rig_find (rig, &id);
    rig_welcome (rig, RIG_SESSION);
    rig_pass (rig, 120000);
    assert_null (rig_work (rig, WORK_ROLLBACK));
    assert_string_equal (rig_view (rig, &id).state, "prepared");
}

static void a_leader_that_answers_again_is_asked_at_once (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig_pass (rig, 60000);
    rig_find (rig, &id);
    rig_find (rig, &id);
    rig_drop_messages (rig);
    rig_welcome (rig, 0);
    rig_deliver (rig, rig_sweep (rig, RM_STATE_ACCEPTED));
    assert_int_equal (rig_expect (rig, MSG_INQUIRY)->token, id.token);
}

static void a_late_pending_does_not_disturb_a_commit (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    msg_t pending = rig_about (rig, MSG_INQUIRY_PENDING, &id);
    pending.inquiry_pending.code = TXC_FORGOTTEN;
    rig_decide (rig, &id, true);
    rig_answer (rig, WORK_COMMIT, WORK_RETRY);
    rig_deliver (rig, pending);
    rig_pass (rig, 50);
    rig_answer (rig, WORK_SETTLE, WORK_PREPARED);
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    assert_int_equal (s_acknowledged (rig), HEUR_NONE);
    rig_deliver (rig, pending);
    assert_null (rig_view (rig, &id).state);
}

/* An attempt to commit proves nothing: somebody can roll the branch back, or its server can be replaced. */
static void a_commit_that_was_only_tried_is_not_acknowledged (void **state)
{
    rig_t *rig = *state;
    for (int restarts = 0; restarts <= 1; restarts++) {
        rig_serve (rig);
        branch_id_t id = rig_prepared (rig);
        rig_decide (rig, &id, true);
        rig_answer (rig, WORK_COMMIT, WORK_LOST);
        if (restarts)
            rig_serve (rig);
        rig_decide (rig, &id, true);
        rig_pass (rig, 50);
        rig_answer (rig, WORK_SETTLE, WORK_ABSENT);
        assert_int_equal (s_acknowledged (rig), HEUR_ROLLED_BACK);
        assert_null (rig_take (rig, MSG_BRANCH_ENDED));
    }
}

static void a_first_order_commits_at_once_and_asks_only_after_a_failure (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    msg_t order = rig_about (rig, MSG_PHASE2_COMMIT, &id);
    order.phase2.marked = order.phase2.is_first = true;
    rig_deliver (rig, order);

    rig_answer (rig, WORK_COMMIT, WORK_ABSENT);
    rig_answer (rig, WORK_SETTLE, WORK_ABSENT);
    assert_int_equal (s_acknowledged (rig), HEUR_ROLLED_BACK);
}

static void a_one_phase_commit_is_known_to_the_next_agent (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
    rig_answer (rig, WORK_COMMIT_ONE_PHASE, WORK_OK);
    rig_serve (rig);
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
    rig_answer (rig, WORK_SETTLE, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->branch_ended.code, TXC_OK);
}

/* The plugin rolls a branch back that a commit in one phase has left prepared. */
static void a_one_phase_commit_of_a_listed_branch_asks_the_database (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_scan (rig, (scan_t){.prepared = &(found_t){.gtrid = id.gtrid, .token = id.token}, .n_prepared = 1});
    assert_string_equal (rig_view (rig, &id).state, "prepared");
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
    assert_true (rig_work (rig, WORK_SETTLE)->refuse);
    rig_answer (rig, WORK_SETTLE, WORK_ABSENT);
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->branch_ended.code, TXC_ROLLED_BACK);
}

/* The application claims a one-phase commit, but its own SQL has prepared the branch. */
static void a_one_phase_commit_of_a_prepared_branch_is_refused (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
    rig_answer (rig, WORK_SETTLE, WORK_PREPARED);
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->branch_ended.code, TXC_EPROTO);
    assert_string_equal (rig_view (rig, &id).state, "prepared");
    rig_pass (rig, 2000);
    assert_int_equal (rig_expect (rig, MSG_INQUIRY)->token, id.token);
}

/* Without a vote, the other branches would keep their locks until the time-out. */
static void a_branch_that_an_operator_has_ended_votes_as_it_has_ended (void **state)
{
    rig_t *rig = *state;
    for (int i = 0; i < 4; i++) {
        bool commit = i % 2, markers = i / 2;
        rig->config.rms[0].markers = markers;
        rig_serve (rig);
        branch_id_t id = rig_prepared (rig);
        s_operator (rig, &id, commit);
        rig_answer (rig, commit ? WORK_COMMIT : WORK_ROLLBACK, WORK_OK);
        assert_null (rig_take (rig, MSG_BRANCH_ENDED)); /* An operator's commit is no decision. */
        rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
        if (markers)
            rig_answer (rig, WORK_SETTLE, commit ? WORK_OK : WORK_ABSENT);
        assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, commit ? VOTE_YES : VOTE_NO_NOT_FINAL);
    }
}

/* The database has failed over to a standby that never saw the operator's command. */
static void an_operators_end_that_a_failover_has_undone_does_not_count (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t lost = rig_prepared (rig), prepared = rig_prepared (rig);
    s_operator (rig, &lost, true);
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    s_operator (rig, &prepared, false);
    rig_answer (rig, WORK_ROLLBACK, WORK_OK);
    rig_find (rig, &prepared);

    rig_deliver (rig, rig_about (rig, MSG_PREPARE, &lost));
    rig_answer (rig, WORK_SETTLE, WORK_ABSENT);
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_NO_NOT_FINAL);
    rig_decide (rig, &prepared, true);
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    assert_int_equal (s_acknowledged (rig), HEUR_NONE);
}

static void an_operator_cannot_end_a_branch_that_is_being_ended (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    agent_event_t event = {.type = AGENT_OPERATOR, .id = id, .vote = VOTE_NO};
    event.id.token++;
    assert_int_equal (rig_event (rig, event), TXC_ENOTA);
    rig_decide (rig, &id, true);
    rig_answer (rig, WORK_COMMIT, WORK_RETRY);
    event.id = id;
    assert_int_equal (rig_event (rig, event), TXC_ENOTA);
    assert_null (rig_work (rig, WORK_ROLLBACK));
}

static void an_operators_end_that_matches_the_decision_is_no_heuristic (void **state)
{
    rig_t *rig = *state;
    rig->config.rms[0].markers = false;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    s_operator (rig, &id, true);
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    rig_decide (rig, &id, true);
    assert_int_equal (s_acknowledged (rig), HEUR_NONE);
}

static void only_the_agent_that_has_run_a_branch_names_a_time_out (void **state)
{
    rig_t *rig = *state;
    rig->config.timeout_ms = 3000;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig_pass (rig, 2000);
    assert_int_equal (rig_expect (rig, MSG_INQUIRY)->inquiry.timeout_ms, 3000);

    rig_serve (rig);
    rig_find (rig, &id);
    rig_drop_messages (rig);
    rig_pass (rig, 2000);
    assert_int_equal (rig_expect (rig, MSG_INQUIRY)->inquiry.timeout_ms, 0);
}

static bool s_is_stuck (const rig_t *rig, const branch_id_t *id)
{
    branch_view_t view = rig_view (rig, id);
    return branch_view_is_stuck (&view);
}

static void a_decision_does_not_restart_the_time_until_a_branch_is_stuck (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t waiting = rig_prepared (rig), working = rig_prepared (rig);
    rig_pass (rig, STUCK_MS - 1000);
    msg_t pending = rig_about (rig, MSG_INQUIRY_PENDING, &working);
    pending.inquiry_pending = (msg_inquiry_pending_t){.code = TXC_PENDING, .is_open = true};
    rig_deliver (rig, pending);

    rig_decide (rig, &waiting, true);
    rig_decide (rig, &working, true);
    assert_false (s_is_stuck (rig, &waiting));
    rig_pass (rig, 1000);
    assert_true (s_is_stuck (rig, &waiting));
    assert_false (s_is_stuck (rig, &working));
}

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, rig_setup, rig_teardown)
    const struct CMUnitTest tests[] = {
        TEST (a_commit_is_told_to_the_application_and_the_leader),
        TEST (a_branch_keeps_its_connection_if_the_database_needs_that),
        TEST (a_missing_branch_has_ended_as_its_marker_says),
        TEST (late_orders_do_not_pile_up_before_a_slow_database),
        TEST (a_lost_connection_is_no_outcome),
        TEST (failed_work_is_repeated_less_and_less_often),
        TEST (without_markers_a_missing_branch_counts_as_committed),
        TEST (an_unknown_branch_votes_as_the_database_says),
        TEST (after_a_new_lock_a_vote_is_not_given_from_memory),
        TEST (an_answer_from_before_the_decision_is_not_believed),
        TEST (a_lost_one_phase_commit_is_answered_by_the_marker),
        TEST (never_is_not_told_before_the_log_is_accepted),
        TEST (a_last_resource_rules_out_its_commit_before_it_says_no),
        TEST (a_living_owner_gets_time_before_its_session_is_ended),
        TEST (the_session_of_a_dead_owner_is_ended_at_once),
        TEST (the_session_of_a_forgotten_transaction_is_ended),
        TEST (the_commit_of_a_missing_branch_without_markers_is_only_presumed),
        TEST (no_timer_ends_a_branch_in_doubt),
        TEST (a_scan_that_began_before_the_commit_does_not_revive_the_branch),
        TEST (a_branch_that_its_owner_has_ended_is_forgotten_without_work),
        TEST (the_branches_of_another_cluster_are_not_touched),
        TEST (a_question_carries_the_cursor_from_before_the_branch_was_seen),
        TEST (a_gap_stays_while_an_older_branch_is_in_doubt),
        TEST (a_gap_stays_while_a_branch_waits_for_an_operator),
        TEST (an_operators_end_without_a_marker_is_repeated_until_it_is_recorded),
        TEST (an_operators_end_without_a_marker_is_repeated_after_a_failover),
        TEST (an_operators_command_whose_result_was_lost_is_a_hazard),
        TEST (a_heuristic_end_is_forgotten_only_after_it_is_recorded),
        TEST (the_report_tells_a_heuristic_end_from_a_missing_branch),
        TEST (a_try_whose_answer_was_lost_is_cancelled_although_it_is_not_listed),
        TEST (the_pause_after_a_failed_confirm_or_cancel_doubles_up_to_30_s),
        TEST (only_a_valid_traceparent_is_passed_on),
        TEST (a_found_branch_of_a_closed_session_does_not_wait_for_the_time_out),
        TEST (a_branch_whose_session_was_ended_still_waits_for_an_outcome),
        TEST (a_leader_that_answers_again_is_asked_at_once),
        TEST (a_late_pending_does_not_disturb_a_commit),
        TEST (a_commit_that_was_only_tried_is_not_acknowledged),
        TEST (a_first_order_commits_at_once_and_asks_only_after_a_failure),
        TEST (a_one_phase_commit_is_known_to_the_next_agent),
        TEST (a_one_phase_commit_of_a_listed_branch_asks_the_database),
        TEST (a_one_phase_commit_of_a_prepared_branch_is_refused),
        TEST (a_branch_that_an_operator_has_ended_votes_as_it_has_ended),
        TEST (an_operators_end_that_a_failover_has_undone_does_not_count),
        TEST (an_operator_cannot_end_a_branch_that_is_being_ended),
        TEST (an_operators_end_that_matches_the_decision_is_no_heuristic),
        TEST (only_the_agent_that_has_run_a_branch_names_a_time_out),
        TEST (a_decision_does_not_restart_the_time_until_a_branch_is_stuck),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
