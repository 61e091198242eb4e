/* SPDX-License-Identifier: Apache-2.0 */
/* The agent's open branches: statements, prepare, one-phase commit, time-outs. */
#include "agent_rig.h"
#include "../../test.h"

static int s_refusal (rig_t *rig, msg_t exec)
{
    rig_deliver (rig, exec);
    assert_null (rig_work (rig, WORK_EXEC));
    return rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.code;
}

static vote_t s_vote (rig_t *rig, const branch_id_t *id)
{
    rig_deliver (rig, rig_about (rig, MSG_PREPARE, id));
    return (vote_t) rig_expect (rig, MSG_VOTE)->vote.vote;
}

static void a_first_statement_is_refused_with_its_reason (void **state)
{
    rig_t *rig = *state;
    rig_start (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    assert_int_equal (s_refusal (rig, rig_exec (rig, &id, false)), TXC_ENOTREADY);

    rig_serve (rig);
    msg_t exec = rig_exec (rig, &id, false), wrong = exec;
    wrong.exec.incarnation--;
    assert_int_equal (s_refusal (rig, wrong), TXC_ENOTA);
    wrong = exec;
    wrong.exec.seq = 2;
    assert_int_equal (s_refusal (rig, wrong), TXC_ENOTA);
    wrong = exec;
    wrong.token = 9;
    assert_int_equal (s_refusal (rig, wrong), TXC_ENOTA);
    wrong = exec;
    wrong.gtrid.cluster++;
    assert_int_equal (s_refusal (rig, wrong), TXC_EFOREIGN);
    wrong = exec;
    wrong.rm[0] = 't';
    assert_int_equal (s_refusal (rig, wrong), TXC_ENORM);
}

static void a_session_belongs_to_the_key_that_the_leader_names (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    msg_t exec = rig_exec (rig, &id, false);
    for (exec.sender = 2; exec.sender > 0; exec.sender--)
        rig_deliver (rig, exec);
    assert_null (rig_work (rig, WORK_EXEC));
    uint64_t session = rig_expect (rig, MSG_PRINCIPAL_QUERY)->principal_query.session;
    rig_deliver (
        rig, (msg_t){.type = MSG_PRINCIPAL_REPLY,
                     .principal_reply = {.session = session, .cluster = id.gtrid.cluster, .principal = 1}});
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.code, TXC_EPERM);
    assert_int_equal (rig_work (rig, WORK_EXEC)->sender, 1);
    id.token = rig_work (rig, WORK_EXEC)->id.token;
    rig_answer (rig, WORK_EXEC, WORK_OK);

    msg_t rollback = rig_about (rig, MSG_BRANCH_ROLLBACK, &id);
    rollback.sender = 2;
    assert_int_equal (rig_deliver (rig, rollback), TXC_EPERM);
    assert_null (rig_work (rig, WORK_END));
    rollback.sender = 1;
    assert_int_equal (rig_deliver (rig, rollback), TXC_OK);
    assert_non_null (rig_work (rig, WORK_END));
}

static void a_repeated_statement_is_answered_and_not_run_again (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    rig_deliver (rig, rig_exec (rig, &id, true));
    assert_null (rig_work (rig, WORK_EXEC));
    const msg_t *reply = rig_expect (rig, MSG_EXEC_REPLY);
    assert_int_equal (reply->exec_reply.vote, VOTE_YES);
    assert_true (reply->exec_reply.marked);
    assert_int_equal (reply->exec_reply.lock, rig->lock);
}

static void a_forgotten_branch_does_not_begin_again (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t first = rig_prepared (rig), second = rig_id (rig, MODE_2PC);
    msg_t exec = rig_exec (rig, &second, false);
    exec.exec.low = second.gtrid.n;
    rig_deliver (rig, exec);
    rig_answer (rig, WORK_EXEC, WORK_OK);
    rig_drop_messages (rig);

    exec = rig_exec (rig, &first, true);
    exec.route++; /* The mark alone shuts out only the process that has sent it. */
    assert_int_equal (s_refusal (rig, exec), TXC_ENOTA);
}

static void the_database_gets_the_time_that_the_transaction_has_left (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    msg_t exec = rig_exec (rig, &id, false);
    exec.exec.timeout_ms = 800;
    rig_deliver (rig, exec);
    assert_int_equal (rig_work (rig, WORK_EXEC)->timeout_ms, 800);
    rig_answer (rig, WORK_EXEC, WORK_OK);
    id.token = rig_expect (rig, MSG_EXEC_REPLY)->token;

    rig_pass (rig, 300);
    rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
    assert_int_equal (rig_take_work (rig, WORK_PREPARE).timeout_ms, 500);
}

static void statements_wait_in_order_up_to_a_limit (void **state)
{
    rig_t *rig = *state;
    rig->config.max_queued = 3;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    msg_t exec = rig_exec (rig, &id, false);
    exec.token = id.token;
    for (exec.exec.seq = 2; exec.exec.seq <= 4; exec.exec.seq++)
        rig_deliver (rig, exec);
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.code, TXC_ELIMIT);
    for (uint32_t seq = 2; seq <= 3; seq++) {
        assert_false (rig_work (rig, WORK_EXEC)->first);
        rig_answer (rig, WORK_EXEC, WORK_OK);
        assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.seq, seq);
    }
    assert_null (rig_work (rig, WORK_EXEC));
}

static void a_failed_statement_is_a_final_no (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_deliver (rig, rig_exec (rig, &id, true));
    rig_answer (rig, WORK_EXEC, WORK_ERROR);
    id.token = rig_expect (rig, MSG_EXEC_REPLY)->token;
    assert_false (rig_work (rig, WORK_END)->commit);
    assert_int_equal (s_vote (rig, &id), VOTE_NO);
    rig_answer (rig, WORK_END, WORK_OK);
    assert_non_null (rig_work (rig, WORK_UNPIN));
    assert_int_equal (s_vote (rig, &id), VOTE_NO);
}

static void a_commit_that_names_another_count_is_refused (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t active = rig_active (rig, MODE_2PC), prepared = rig_prepared (rig);
    msg_t prepare = rig_about (rig, MSG_PREPARE, &active);
    prepare.prepare.count = 2;
    rig_deliver (rig, prepare);
    assert_null (rig_work (rig, WORK_PREPARE));
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_NO);

    prepare = rig_about (rig, MSG_PREPARE, &prepared);
    prepare.prepare.count = 2;
    rig_deliver (rig, prepare);
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_NO_NOT_FINAL);

    active = rig_active (rig, MODE_2PC);
    msg_t commit = rig_about (rig, MSG_BRANCH_COMMIT, &active);
    commit.branch_commit.count = 2;
    rig_deliver (rig, commit);
    assert_null (rig_work (rig, WORK_COMMIT_ONE_PHASE));
}

/* The branch may be prepared on the primary only, if its session was waiting for a synchronous standby. */
static void a_prepare_whose_answer_was_lost_never_votes_yes (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
    rig_answer (rig, WORK_PREPARE, WORK_LOST);
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_NO_NOT_FINAL);

    rig_done (rig, (work_done_t){.op = WORK_SETTLE, .status = WORK_PREPARED, .marked = true});
    assert_int_equal (s_vote (rig, &id), VOTE_NO_NOT_FINAL);
    assert_null (rig_work (rig, WORK_ROLLBACK)); /* Only the leader decides about a prepared branch. */
}

/* Its application has long been told of the failure, and may wait for the rows of this branch. */
static void a_lost_prepare_that_shows_up_after_an_outage_is_asked_about_at_once (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
    rig_answer (rig, WORK_PREPARE, WORK_LOST);
    rig_pass (rig, 6000);
    rig_drop_messages (rig);
    rig_done (rig, (work_done_t){.op = WORK_SETTLE, .status = WORK_PREPARED, .marked = true});
    rig_pass (rig, 1);
    rig_expect (rig, MSG_INQUIRY);
}

static void a_vote_answers_in_the_epoch_of_its_request (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
    rig->epoch.round++;
    rig_welcome (rig, 0);
    rig_answer (rig, WORK_PREPARE, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_VOTE)->epoch.round, rig->epoch.round - 1);
}

static void a_read_only_branch_stays_open_until_the_decision (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
    rig_answer (rig, WORK_PREPARE, WORK_READ_ONLY);
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_READ_ONLY);
    rig_pass (rig, 61000);
    assert_null (rig_work (rig, WORK_END));
    assert_true (rig_expect (rig, MSG_INQUIRY)->inquiry.read_only);

    rig_decide (rig, &id, true);
    assert_true (rig_work (rig, WORK_END)->commit);
    rig_answer (rig, WORK_END, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->branch_ended.code, TXC_OK);
    assert_int_equal (rig_expect (rig, MSG_PHASE2_DONE)->phase2_done.heur, HEUR_NONE);
}

/* Its read locks are gone, and other branches of the transaction may not be prepared yet. */
static void a_read_only_branch_that_was_released_takes_its_vote_back (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
    rig_answer (rig, WORK_PREPARE, WORK_READ_ONLY);
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_READ_ONLY);
    rig_decide (rig, &id, false);
    rig_answer (rig, WORK_END, WORK_OK);
    rig_deliver (rig, rig_about (rig, MSG_PREPARE, &id));
    assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, VOTE_NO_NOT_FINAL);
}

static void an_open_branch_of_a_forgotten_transaction_is_rolled_back (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    msg_t pending = rig_about (rig, MSG_INQUIRY_PENDING, &id);
    pending.inquiry_pending.code = TXC_FORGOTTEN;
    rig_deliver (rig, pending);
    assert_false (rig_work (rig, WORK_END)->commit);
}

static void a_branch_that_has_not_voted_is_never_committed (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    rig_decide (rig, &id, true);
    assert_string_equal (rig_view (rig, &id).state, "active");
    assert_null (rig_take (rig, MSG_PHASE2_DONE));
}

static void a_time_out_cancels_the_statement_and_says_why (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    msg_t exec = rig_exec (rig, &id, false);
    exec.exec.timeout_ms = 500;
    rig_deliver (rig, exec);
    rig_pass (rig, 499);
    assert_null (rig_work (rig, WORK_CANCEL));
    rig_pass (rig, 1);
    rig_take_work (rig, WORK_CANCEL);
    rig_answer (rig, WORK_EXEC, WORK_ERROR);
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.code, TXC_ETIMEDOUT);
    assert_non_null (rig_work (rig, WORK_END));
}

static void a_closed_session_loses_its_open_branches_at_once (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t prepared = rig_prepared (rig);
    rig_active (rig, MODE_2PC);
    rig_welcome (rig, RIG_SESSION + 1);
    assert_null (rig_work (rig, WORK_END));
    rig_welcome (rig, RIG_SESSION);
    rig_take_work (rig, WORK_END);
    assert_null (rig_work (rig, WORK_ROLLBACK));
    assert_int_equal (rig_expect (rig, MSG_INQUIRY)->token, prepared.token);
}

/* The application does not know the token yet, and its other branch has failed. */
static void a_rollback_that_overtakes_a_last_statement_learns_the_token (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_deliver (rig, rig_exec (rig, &id, true));
    id.token = 0;
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_ROLLBACK, &id));
    id.token = rig_take_work (rig, WORK_CANCEL).id.token;
    rig_answer (rig, WORK_EXEC, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_EXEC_REPLY)->exec_reply.vote, VOTE_NONE);
    const msg_t *answer = rig_expect (rig, MSG_BRANCH_ENDED);
    assert_int_equal (answer->branch_ended.code, TXC_PENDING);
    assert_int_equal (answer->token, id.token);
}

static void a_rollback_without_a_token_ends_the_prepared_branch (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig), unnamed = id;
    unnamed.token = 0;
    rig_decide (rig, &unnamed, true);
    assert_null (rig_work (rig, WORK_COMMIT));
    rig_decide (rig, &unnamed, false);
    assert_int_equal (rig_take_work (rig, WORK_ROLLBACK).id.token, id.token);
}

static void a_one_phase_commit_runs_once (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
    rig_answer (rig, WORK_COMMIT_ONE_PHASE, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->branch_ended.code, TXC_OK);
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->branch_ended.code, TXC_OK);
    assert_null (rig_work (rig, WORK_COMMIT_ONE_PHASE));
}

static void a_first_commit_request_proves_that_a_lost_branch_is_rolled_back (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    rig_serve (rig);
    msg_t commit = rig_about (rig, MSG_BRANCH_COMMIT, &id);
    commit.branch_commit.first = true;
    rig_deliver (rig, commit);
    const msg_t *answer = rig_expect (rig, MSG_BRANCH_ENDED);
    assert_int_equal (answer->branch_ended.code, TXC_ENOTA);
    assert_false (answer->branch_ended.unmarked);
}

static void an_agent_that_was_replaced_commits_nothing_in_one_phase (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    rig_deliver (rig, rig_sweep (rig, RM_STATE_STANDBY));
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
    assert_null (rig_work (rig, WORK_COMMIT_ONE_PHASE));
    rig_answer (rig, WORK_END, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->branch_ended.code, TXC_ROLLED_BACK);
}

static void a_database_that_needs_prepare_commits_nothing_in_one_phase (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    rig_scan (rig, (scan_t){.needs_prepare = true});
    branch_id_t id = rig_active (rig, MODE_2PC);
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
    assert_null (rig_work (rig, WORK_COMMIT_ONE_PHASE));
    rig_answer (rig, WORK_END, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->error->code, TXC_EMODE);
}

static void a_sole_branch_commits_alone_unless_replicas_are_awaited (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    for (int may_split = 0; may_split < 2; may_split++) {
        rig_scan (rig, (scan_t){.needs_prepare = true,
                                .commits_alone = true,
                                .is_replicated = true,
                                .may_split = may_split});
        branch_id_t id = rig_active (rig, MODE_2PC);
        rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
        rig_answer (rig, may_split ? WORK_COMMIT_ONE_PHASE : WORK_END, WORK_OK);
        assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->branch_ended.code,
                          may_split ? TXC_OK : TXC_ROLLED_BACK);
    }
}

/* Nobody could end such a branch if a crash left it prepared: it has no participants, and no presumed abort.
 */
static void a_sole_branch_of_a_three_phase_commit_is_not_prepared_alone (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    rig_scan (rig, (scan_t){.needs_prepare = true, .commits_alone = true});
    branch_id_t id = rig_active (rig, MODE_3PC);
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
    assert_null (rig_work (rig, WORK_COMMIT_ONE_PHASE));
    rig_answer (rig, WORK_END, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->error->code, TXC_EMODE);
}

static void the_victim_of_a_deadlock_is_told_after_a_pause (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_id (rig, MODE_2PC);
    rig_deliver (rig, rig_exec (rig, &id, false));
    id.token = rig_work (rig, WORK_EXEC)->id.token;
    msg_t deadlock = rig_about (rig, MSG_DEADLOCK, &id);
    deadlock.deadlock.other = rig_id (rig, MODE_2PC).gtrid;
    deadlock.deadlock.statement = 1; /* The report was about another statement. */
    rig_deliver (rig, deadlock);
    assert_null (rig_work (rig, WORK_CANCEL));

    deadlock.deadlock.statement = 0;
    rig_deliver (rig, deadlock);
    rig_take_work (rig, WORK_CANCEL);
    rig_answer (rig, WORK_EXEC, WORK_ERROR);
    rig_answer (rig, WORK_END, WORK_OK);
    rig_pass (rig, 99);
    assert_null (rig_take (rig, MSG_EXEC_REPLY));
    rig_pass (rig, 201);
    assert_string_equal (rig_expect (rig, MSG_EXEC_REPLY)->error->sqlstate, "40P01");
}

static void a_statement_below_the_low_water_mark_begins_no_branch (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t passed = rig_id (rig, MODE_2PC), oldest = rig_id (rig, MODE_2PC), id = rig_id (rig, MODE_2PC);
    msg_t exec = rig_exec (rig, &id, false);
    exec.exec.low = oldest.gtrid.n;
    rig_deliver (rig, exec);
    rig_take_work (rig, WORK_EXEC);
    assert_int_equal (s_refusal (rig, rig_exec (rig, &passed, false)), TXC_ENOTA);
    rig_deliver (rig, rig_exec (rig, &oldest, false));
    rig_take_work (rig, WORK_EXEC);
}

static void a_branch_that_is_being_rolled_back_takes_no_statement (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    msg_t exec = rig_exec (rig, &id, false);
    exec.token = id.token;
    exec.exec.seq = 2;
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_ROLLBACK, &id));
    assert_int_equal (s_refusal (rig, exec), TXC_EBRANCH);
    assert_null (rig_take (rig, MSG_BRANCH_ENDED));
    rig_answer (rig, WORK_END, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->branch_ended.code, TXC_ROLLED_BACK);
    assert_int_equal (s_refusal (rig, exec), TXC_EBRANCH);
}

/* The application can run its transaction again after TXC_ENOTA. */
static void a_last_statement_is_not_run_again_after_a_restart (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_prepared (rig);
    msg_t exec = rig_exec (rig, &id, true);
    rig_serve (rig);
    rig_find (rig, &id);
    assert_int_equal (s_refusal (rig, exec), TXC_ENOTA);
    exec.token = id.token;
    assert_int_equal (s_refusal (rig, exec), TXC_ENOTA);
}

static void a_branch_whose_statement_is_running_votes_no (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    msg_t exec = rig_exec (rig, &id, false);
    exec.token = id.token;
    exec.exec.seq = 2;
    rig_deliver (rig, exec);
    assert_int_equal (s_vote (rig, &id), VOTE_NO);
    rig_answer (rig, WORK_EXEC, WORK_OK);
    assert_null (rig_work (rig, WORK_PREPARE));
    assert_false (rig_work (rig, WORK_END)->commit);
}

static void a_vote_that_has_waited_for_the_last_statement_counts_it (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    for (uint32_t count = 0; count <= 1; count++) {
        branch_id_t id = rig_id (rig, MODE_2PC);
        rig_deliver (rig, rig_exec (rig, &id, true));
        id.token = rig_work (rig, WORK_EXEC)->id.token;
        msg_t prepare = rig_about (rig, MSG_PREPARE, &id);
        prepare.prepare.count = count;
        rig_deliver (rig, prepare);
        assert_null (rig_take (rig, MSG_VOTE));
        rig_answer (rig, WORK_EXEC, WORK_OK);
        assert_int_equal (rig_expect (rig, MSG_VOTE)->vote.vote, count == 1 ? VOTE_YES : VOTE_NO_NOT_FINAL);
    }
}

static void a_rollback_after_a_one_phase_commit_is_told_committed (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    branch_id_t id = rig_active (rig, MODE_2PC);
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_COMMIT, &id));
    rig_deliver (rig, rig_about (rig, MSG_BRANCH_ROLLBACK, &id));
    assert_null (rig_take (rig, MSG_BRANCH_ENDED));
    rig_answer (rig, WORK_COMMIT_ONE_PHASE, WORK_OK);
    assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->branch_ended.code, TXC_OK);
}

static void the_status_counts_active_and_prepared_branches (void **state)
{
    rig_t *rig = *state;
    rig_serve (rig);
    rig_active (rig, MODE_2PC);
    rig_prepared (rig);
    branch_id_t id = rig_prepared (rig);
    agent_status_t status;
    rig_decide (rig, &id, true);
    agent_status (rig->agent, &status);
    assert_int_equal (status.active, 1);
    assert_int_equal (status.prepared, 2);
    rig_answer (rig, WORK_COMMIT, WORK_OK);
    agent_status (rig->agent, &status);
    assert_int_equal (status.prepared, 1);
    assert_int_equal (status.commits, 1);
}

static void a_lasting_write_replaces_the_reason_of_a_rollback (void **state)
{
    rig_t *rig = *state;
    const errinfo_t lasting = {.code = TXC_EBRANCH, .native = 1196};
    rig_serve (rig);
    for (int is_at_end = 0; is_at_end <= 1; is_at_end++) {
        branch_id_t id = rig_id (rig, MODE_2PC);
        rig_deliver (rig, rig_exec (rig, &id, false));
        id.token = rig_work (rig, WORK_EXEC)->id.token;
        rig_deliver (rig, rig_about (rig, MSG_BRANCH_ROLLBACK, &id));

        work_done_t exec = {.op = WORK_EXEC, .status = WORK_ERROR}, end = {.op = WORK_END, .status = WORK_OK};
        (is_at_end ? &end : &exec)->error = lasting;
        rig_done (rig, exec);
        rig_done (rig, end);
        assert_int_equal (rig_expect (rig, MSG_BRANCH_ENDED)->error->native, 1196);
    }
}

int main (void)
{
#define TEST(name) cmocka_unit_test_setup_teardown (name, rig_setup, rig_teardown)
    const struct CMUnitTest tests[] = {
        TEST (a_first_statement_is_refused_with_its_reason),
        TEST (a_session_belongs_to_the_key_that_the_leader_names),
        TEST (a_repeated_statement_is_answered_and_not_run_again),
        TEST (a_forgotten_branch_does_not_begin_again),
        TEST (the_database_gets_the_time_that_the_transaction_has_left),
        TEST (statements_wait_in_order_up_to_a_limit),
        TEST (a_failed_statement_is_a_final_no),
        TEST (a_commit_that_names_another_count_is_refused),
        TEST (a_prepare_whose_answer_was_lost_never_votes_yes),
        TEST (a_lost_prepare_that_shows_up_after_an_outage_is_asked_about_at_once),
        TEST (a_vote_answers_in_the_epoch_of_its_request),
        TEST (a_read_only_branch_stays_open_until_the_decision),
        TEST (a_read_only_branch_that_was_released_takes_its_vote_back),
        TEST (an_open_branch_of_a_forgotten_transaction_is_rolled_back),
        TEST (a_branch_that_has_not_voted_is_never_committed),
        TEST (a_time_out_cancels_the_statement_and_says_why),
        TEST (a_closed_session_loses_its_open_branches_at_once),
        TEST (a_rollback_that_overtakes_a_last_statement_learns_the_token),
        TEST (a_rollback_without_a_token_ends_the_prepared_branch),
        TEST (a_one_phase_commit_runs_once),
        TEST (a_first_commit_request_proves_that_a_lost_branch_is_rolled_back),
        TEST (an_agent_that_was_replaced_commits_nothing_in_one_phase),
        TEST (a_database_that_needs_prepare_commits_nothing_in_one_phase),
        TEST (a_sole_branch_commits_alone_unless_replicas_are_awaited),
        TEST (a_sole_branch_of_a_three_phase_commit_is_not_prepared_alone),
        TEST (the_victim_of_a_deadlock_is_told_after_a_pause),
        TEST (a_statement_below_the_low_water_mark_begins_no_branch),
        TEST (a_branch_that_is_being_rolled_back_takes_no_statement),
        TEST (a_last_statement_is_not_run_again_after_a_restart),
        TEST (a_branch_whose_statement_is_running_votes_no),
        TEST (a_vote_that_has_waited_for_the_last_statement_counts_it),
        TEST (a_rollback_after_a_one_phase_commit_is_told_committed),
        TEST (the_status_counts_active_and_prepared_branches),
        TEST (a_lasting_write_replaces_the_reason_of_a_rollback),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
