/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The application's side: invalid calls, and answers that match no request. Each is refused
 * with its own code, and leaves the transaction unchanged.
 */
#include "../../test.h"

#include "../../../lib/one_statement.h"
#include "../core_world.h"

static int s_op (world_t *w, op_t op, uint64_t tx)
{
    return world_code (w, (client_event_t){.op = (uint8_t) op, .tx = tx});
}

/* --- calls out of order ---------------------------------------------------------- */

static void a_handle_that_is_none_is_refused (void **state)
{
    world_t *w = *state;
    static const op_t ops[] = {OP_COMMIT,   OP_ROLLBACK, OP_EXPORT, OP_DETACH,
                               OP_REATTACH, OP_CANCEL,   OP_FORGET};
    for (size_t i = 0; i < sizeof ops / sizeof *ops; i++)
        assert_int_equal (s_op (w, ops[i], 99), TXC_EPROTO);
    assert_int_equal (world_exec (w, 99, "bank_pg", 0), TXC_EPROTO);
    assert_int_equal (s_op (w, OP_EXPORT, 0), TXC_EPROTO);
}

static void names_and_hints_are_checked (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    assert_int_equal (world_exec (w, tx, "Bank PG", 0), TXC_ENORM);
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
    tx = world_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_pg", FLAG_LAST), TXC_OK);
    assert_int_equal (world_exec (w, tx, "bank_my", 0), TXC_OK);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_EPROTO); /* that was the last one */
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
}

static void an_ended_transaction_answers_with_its_outcome (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    assert_int_equal (s_op (w, OP_ROLLBACK, tx), TXC_OK);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_EPROTO);
    assert_int_equal (s_op (w, OP_EXPORT, tx), TXC_EPROTO);
    tx = world_transfer (w);
    assert_int_equal (s_op (w, OP_ROLLBACK, tx), TXC_ROLLED_BACK);
    assert_int_equal (s_op (w, OP_ROLLBACK, tx), TXC_ROLLED_BACK);
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
    assert_int_equal (s_op (w, OP_FORGET, tx), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_EPROTO); /* given up */
}

/* Begin need not know it yet. */
static void a_commit_says_when_it_is_to_return (void **state)
{
    world_t *w = *state;
    w->drop = MSG_PHASE2_COMMIT;
    uint64_t tx = world_transfer (w);
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t completed = w->operation;
    tx = world_transfer (w);
    client_event_t logged = {.op = OP_COMMIT, .tx = tx, .flags = FLAG_DECISION_LOGGED};
    assert_int_equal (world_code (w, logged), TXC_OK);
    assert_int_equal (w->codes[completed], TXC_PENDING);
    w->drop = 0;
    world_pass (w, 1000);
    assert_int_equal (w->codes[completed], TXC_OK);
}

static void only_the_outcome_is_left_once_commit_was_called (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    assert_int_equal (world_commit (w, tx), TXC_EPROTO);
    assert_int_equal (s_op (w, OP_ROLLBACK, tx), TXC_EPROTO);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_EPROTO);
    assert_int_equal (s_op (w, OP_EXPORT, tx), TXC_EPROTO);
    w->drop = 0;
    world_pass (w, 1000);
    assert_int_equal (w->codes[commit], TXC_OK);
}

static void a_rollback_under_way_is_not_begun_again_nor_committed (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_BRANCH_ENDED;
    assert_int_equal (s_op (w, OP_ROLLBACK, tx), TXC_PENDING);
    uint64_t rollback = w->operation;
    assert_int_equal (s_op (w, OP_ROLLBACK, tx), TXC_EPROTO);
    assert_int_equal (world_commit (w, tx), TXC_EPROTO);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_EPROTO);
    /* No branch confirms the rollback. The outcome is certain anyway, because no branch was asked to
     * prepare. */
    world_pass (w, 60000);
    assert_int_equal (w->codes[rollback], TXC_ROLLED_BACK);
}

static void a_rollback_in_the_background_can_be_waited_for_but_not_committed (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    assert_int_equal (world_exec (w, tx, "bank_pg", FLAG_LAST), TXC_OK);
    w->drop = MSG_OUTCOME; /* The coordinator rolls a prepared branch back. */
    assert_int_equal (world_code (w, (client_event_t){.op = OP_ROLLBACK, .tx = tx, .timeout_ms = 100}),
                      TXC_PENDING);
    uint64_t rollback = w->operation;
    world_pass (w, 200);
    assert_int_equal (w->codes[rollback], TXC_UNKNOWN);
    assert_int_equal (world_commit (w, tx), TXC_EPROTO);
    w->drop = 0;
    assert_int_equal (s_op (w, OP_ROLLBACK, tx), TXC_PENDING); /* waits on */
    rollback = w->operation;
    world_pass (w, 6000);
    assert_int_equal (w->codes[rollback], TXC_ROLLED_BACK);
}

static void a_transaction_is_canceled_until_commit_is_called (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_EXEC_REPLY;
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_PENDING);
    uint64_t statement = w->operation;
    assert_int_equal (s_op (w, OP_CANCEL, tx), TXC_OK);
    assert_int_equal (w->codes[statement], TXC_ECANCELED);
    assert_int_equal (s_op (w, OP_CANCEL, tx), TXC_OK);
    assert_int_equal (s_op (w, OP_ROLLBACK, tx), TXC_ROLLED_BACK);
    assert_int_equal (s_op (w, OP_CANCEL, tx), TXC_OK);

    w->drop = MSG_BRANCH_ENDED;
    tx = world_transfer (w);
    assert_int_equal (s_op (w, OP_CANCEL, tx), TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_PENDING); /* of no use, but it waits for the end */
    uint64_t commit = w->operation;
    w->drop = 0;
    world_pass (w, 1000);
    assert_int_equal (w->codes[commit], TXC_ROLLED_BACK);

    tx = world_transfer (w);
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    commit = w->operation;
    assert_int_equal (s_op (w, OP_CANCEL, tx), TXC_EPROTO);
    w->drop = 0;
    world_pass (w, 1000);
    assert_int_equal (w->codes[commit], TXC_OK);
    assert_int_equal (s_op (w, OP_CANCEL, tx), TXC_EPROTO);
}

static void a_closed_client_sends_nothing_after_a_late_not_leader (void **state)
{
    world_t *w = *state;
    assert_int_equal (s_op (w, OP_CLOSE, 0), TXC_OK);
    msg_t late = {.type = MSG_NOT_LEADER};
    update_t update;
    update_init (&update);
    client_step (w->session, &(client_event_t){.op = OP_MESSAGE, .message = &late, .now_ms = w->now_ms}, NULL,
                 &update);
    assert_int_equal (update.n_messages, 0);
    assert_int_equal (client_next_ms (w->session), UINT64_MAX);
    client_step (w->session, &(client_event_t){.op = OP_TICK, .now_ms = w->now_ms + 60000}, NULL, &update);
    assert_int_equal (update.n_messages, 0);
    update_fini (&update);
}

static void nothing_begins_while_the_session_closes (void **state)
{
    world_t *w = *state;
    w->drop = MSG_SESSION_ALIVE;
    assert_int_equal (s_op (w, OP_CLOSE, 0), TXC_PENDING);
    assert_int_equal (world_begin (w), 0);
    assert_int_equal (w->codes[w->operation], TXC_ESESSION);
    w->drop = 0;
    world_pass (w, 3000);
    assert_int_equal (world_begin (w), 0);
    assert_int_equal (w->codes[w->operation], TXC_ESESSION);
}

static void a_statement_under_way_holds_up_commit (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_EXEC_REPLY;
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_PENDING);
    uint64_t statement = w->operation;
    assert_int_equal (world_commit (w, tx), TXC_EPROTO);
    w->drop = 0;
    world_pass (w, 2000);
    assert_int_equal (w->codes[statement], TXC_OK);
    assert_int_equal (world_commit (w, tx), TXC_OK);
}

static void a_branch_whose_first_statement_failed_is_rolled_back_by_its_token (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    w->status[WORK_EXEC][0] = WORK_ERROR;
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_ERM);
    assert_int_not_equal (w->last[MSG_EXEC_REPLY].token, 0);
    assert_int_equal (s_op (w, OP_ROLLBACK, tx), TXC_ROLLED_BACK);
    assert_int_equal (w->last[MSG_BRANCH_ROLLBACK].token, w->last[MSG_EXEC_REPLY].token);
}

static void a_statement_that_nobody_answers_names_whom_it_waited_for (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_OK);
    w->drop = MSG_EXEC;
    assert_int_equal (world_exec (w, tx, "bank_my", 0), TXC_PENDING);
    uint64_t statement = w->operation;
    world_pass (w, 120000);
    assert_int_equal (w->codes[statement], TXC_ETIMEDOUT);
    assert_string_equal (w->errors[statement].rm, "bank_my");
    assert_non_null (strstr (w->errors[statement].text, "has not answered"));
    w->drop = 0;
    assert_int_equal (world_commit (w, tx), TXC_ROLLED_BACK);
}

/* --- agents that are somewhere else ------------------------------------------------ */

/* The directory names another agent while a first statement has no answer. */
static uint64_t s_move_below_a_statement (world_t *w, uint32_t flags)
{
    uint64_t tx = world_begin (w);
    w->status[WORK_EXEC][0] = WORLD_HOLD;
    w->drop = MSG_DIRECTORY_REPLY;
    w->last[MSG_DIRECTORY] = (msg_t){0};
    assert_int_equal (world_exec (w, tx, "bank_pg", flags), TXC_PENDING);
    uint64_t statement = w->operation;
    world_pass (w, 1000);
    /* The library asks the leader where the agent is now. */
    assert_int_equal (w->last[MSG_DIRECTORY].type, MSG_DIRECTORY);
    rm_entry_t entry = {.rm = "bank_pg", .agent = "other", .endpoint = "ipc:///elsewhere", .incarnation = 77};
    w->drop = MSG_EXEC; /* The world has only one agent, which would answer for the other one. */
    world_forge (
        w, 'C', (msg_t){.type = MSG_DIRECTORY_REPLY, .directory_reply = {.entries = &entry, .n_entries = 1}});
    return statement;
}

static void a_first_statement_follows_its_agent (void **state)
{
    world_t *w = *state;
    uint64_t statement = s_move_below_a_statement (w, 0);
    const msg_t *sent = &w->last[MSG_EXEC];
    assert_string_equal (client_endpoint (w->session, sent->route), "ipc:///elsewhere");
    assert_int_equal (sent->exec.incarnation, 77);
    msg_t late = {.type = MSG_EXEC_REPLY, .gtrid = sent->gtrid, .exec_reply = {.seq = 1}, .token = 5};
    strcpy (late.rm, "bank_pg");
    /* A late answer of the previous agent, which has begun a branch after all. The library must ignore it. */
    late.exec_reply.incarnation = 76;
    world_forge (w, 'C', late);
    assert_int_equal (w->codes[statement], TXC_PENDING);
    late.exec_reply.incarnation = 77;
    world_forge (w, 'C', late);
    assert_int_equal (w->codes[statement], TXC_OK);
}

static void a_statement_that_may_have_prepared_goes_to_no_other_agent (void **state)
{
    world_t *w = *state;
    uint64_t statement = s_move_below_a_statement (w, FLAG_LAST);
    assert_int_equal (w->codes[statement], TXC_EBRANCH);
    assert_non_null (strstr (w->errors[statement].text, "has moved"));
}

static void an_agent_that_does_not_serve_it_is_asked_once (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    w->drop = MSG_EXEC;
    w->trace[0] = '\0';
    assert_int_equal (
        world_code (w, (client_event_t){.op = OP_EXEC, .tx = tx, .set = one_statement ("bank_pg", false)}),
        TXC_PENDING);
    uint64_t statement = w->operation;
    const msg_t *sent = &w->last[MSG_EXEC];
    msg_t refusal = {
        .type = MSG_EXEC_REPLY, .gtrid = sent->gtrid, .exec_reply = {.seq = 1, .code = TXC_ENORM}};
    strcpy (refusal.rm, "bank_pg");
    world_forge (w, 'C', refusal);
    /* After the first refusal, the library sends the statement again, to the agent now in the directory. */
    assert_int_equal (w->codes[statement], TXC_PENDING);
    world_forge (w, 'C', refusal);
    assert_int_equal (w->codes[statement], TXC_ENORM);
}

/* A restarted agent refuses each copy that names its earlier incarnation.  Only a further refusal is about
 * the new copy. */
static void a_first_statement_survives_one_refusal_for_each_copy_sent_before_a_restart (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    w->drop = MSG_EXEC;
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_PENDING);
    uint64_t statement = w->operation;
    world_pass (w, 1000);
    int copies = w->dropped;
    assert_true (copies > 1);
    const msg_t *sent = &w->last[MSG_EXEC];
    msg_t refusal = {.type = MSG_EXEC_REPLY,
                     .gtrid = sent->gtrid,
                     .rm = "bank_pg",
                     .exec_reply = {.seq = 1, .code = TXC_ENOTA, .incarnation = 77}};
    for (int i = 0; i < copies; i++)
        world_forge (w, 'C', refusal);
    assert_int_equal (w->codes[statement], TXC_PENDING);
    assert_int_equal (sent->exec.incarnation, 77);
    world_forge (w, 'C', refusal);
    assert_int_equal (w->codes[statement], TXC_EBRANCH);
}

/* --- answers that fit nothing ------------------------------------------------------ */

static void a_reply_of_another_statement_or_branch_is_dropped (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_EXEC_REPLY;
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_PENDING);
    uint64_t statement = w->operation;
    msg_t real = w->last[MSG_EXEC_REPLY], forged = real;
    forged.token++;
    world_forge (w, 'C', forged);
    forged = real;
    forged.exec_reply.seq++;
    world_forge (w, 'C', forged);
    forged = real;
    forged.gtrid.n++;
    world_forge (w, 'C', forged);
    forged = real;
    strcpy (forged.rm, "bank_xy");
    world_forge (w, 'C', forged);
    assert_int_equal (w->codes[statement], TXC_PENDING);
    world_forge (w, 'C', real);
    assert_int_equal (w->codes[statement], TXC_OK);
    world_forge (w, 'C', real); /* once more: nothing waits for it */
    w->drop = 0;
    assert_int_equal (world_commit (w, tx), TXC_OK);
}

static void an_agent_that_cannot_tell_leaves_a_one_phase_commit_unknown (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_OK);
    w->drop = MSG_BRANCH_ENDED;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    msg_t forged = w->last[MSG_BRANCH_ENDED];
    forged.token++;
    world_forge (w, 'C', forged);
    forged.token--;
    forged.branch_ended.code = TXC_EOVERLOAD; /* no answer: asked again */
    world_forge (w, 'C', forged);
    assert_int_equal (w->codes[commit], TXC_PENDING);
    forged.branch_ended.code = TXC_EPROTO;
    world_forge (w, 'C', forged);
    assert_int_equal (w->codes[commit], TXC_UNKNOWN);
}

static void an_outcome_that_is_none_is_not_believed (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    msg_t outcome = {.type = MSG_OUTCOME, .gtrid = world_gtrid (w, tx), .outcome.code = TXC_ROLLED_BACK};
    world_forge (w, 'C', outcome); /* nobody asked */
    w->drop = MSG_VOTE;
    assert_int_equal (world_commit (w, tx), TXC_PENDING);
    uint64_t commit = w->operation;
    static const int codes[] = {TXC_PENDING, TXC_EOVERLOAD, TXC_ENOSPACE, TXC_EPROTO, TXC_ENOTREADY};
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        outcome.outcome.code = codes[i];
        world_forge (w, 'C', outcome);
        assert_int_equal (w->codes[commit], TXC_PENDING);
    }
    w->drop = 0;
    world_pass (w, 6000);
    assert_int_equal (w->codes[commit], TXC_OK);
}

static void a_commit_that_the_group_refuses_ends_with_its_code (void **state)
{
    world_t *w = *state;
    static const int codes[] = {TXC_MIXED, TXC_HAZARD, TXC_FORGOTTEN, TXC_EINVAL, TXC_EFOREIGN, TXC_UNKNOWN};
    for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
        uint64_t tx = world_transfer (w);
        w->drop = MSG_COMMIT;
        assert_int_equal (world_commit (w, tx), TXC_PENDING);
        uint64_t commit = w->operation;
        world_forge (w, 'C',
                     (msg_t){.type = MSG_OUTCOME, .gtrid = world_gtrid (w, tx), .outcome.code = codes[i]});
        /* a log that does not know the session may have lost it, with the decision */
        assert_int_equal (w->codes[commit], codes[i] == TXC_EFOREIGN ? TXC_UNKNOWN : codes[i]);
        w->drop = 0;
        world_pass (w, 6000); /* the branches end by themselves */
    }
}

static void the_groups_rollback_of_what_it_never_heard_of_is_a_rollback (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    world_do (w, (client_event_t){.op = OP_EXPORT, .tx = tx});
    w->drop = MSG_ROLLBACK;
    assert_int_equal (s_op (w, OP_ROLLBACK, tx), TXC_PENDING);
    uint64_t rollback = w->operation;
    msg_t outcome = {.type = MSG_OUTCOME, .gtrid = world_gtrid (w, tx), .outcome.code = TXC_FORGOTTEN};
    world_forge (w, 'C', outcome); /* tells nothing */
    assert_int_equal (w->codes[rollback], TXC_PENDING);
    outcome.outcome.code = TXC_EFOREIGN;
    world_forge (w, 'C', outcome);
    assert_int_equal (w->codes[rollback], TXC_ROLLED_BACK);
}

/* --- the session --------------------------------------------------------------------- */

static void only_the_own_session_can_be_lost (void **state)
{
    world_t *w = *state;
    client_status_t status;
    client_status (w->session, &status);
    msg_t lost = {
        .type = MSG_SESSION_ALIVE,
        .session_alive = {.code = TXC_ESESSION, .session = status.session, .cluster = status.cluster}};
    msg_t forged = lost;
    forged.session_alive.session++;
    world_forge (w, 'C', forged);
    forged = lost;
    forged.session_alive.cluster++;
    world_forge (w, 'C', forged);
    uint64_t tx = world_transfer (w);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    tx = world_transfer (w);
    w->drop = MSG_SESSION_OPENED;
    world_forge (w, 'C', lost);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_EBRANCH);
    assert_int_equal (world_begin (w), 0);
    assert_int_equal (w->codes[w->operation], TXC_ESESSION);
}

static void a_refused_renewal_ends_only_the_session_that_it_names (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_begin (w), own = world_gtrid (w, tx).session;
    msg_t refusal = {.type = MSG_KV_RENEWED, .kv_renewed = {.code = TXC_ESESSION, .session = own + 1}};
    world_forge (w, 'C', refusal);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_OK);
    refusal.kv_renewed.session = own;
    world_forge (w, 'C', refusal);
    assert_int_equal (world_exec (w, tx, "bank_pg", 0), TXC_EBRANCH);
}

/* A commit gets no answer.  The session tries another replica only if the leader sends nothing else either.
 */
static void a_session_stays_with_a_leader_that_answers_about_kv (void **state)
{
    world_t *w = *state;
    client_destroy (&w->session);
    client_config_t config = {
        .nonce = 0x77, .seed = 6, .n_coordinators = 2, .coordinators = {"ipc:///a", "ipc:///b"}};
    w->session = client_new (&config);
    assert_int_equal (s_op (w, OP_OPEN, 0), TXC_OK);
    w->drop = MSG_COMMIT;
    static const msg_t answers[] = {{.type = MSG_KV_REPLY}, {.type = MSG_KV_RENEWED}};
    for (size_t i = 0; i < sizeof answers / sizeof *answers; i++) {
        assert_int_equal (world_commit (w, world_transfer (w)), TXC_PENDING);
        for (int step = 0; step < 10; step++) {
            world_forge (w, 'C', answers[i]);
            world_pass (w, 100);
            assert_string_equal (client_leader (w->session), "ipc:///a");
        }
    }
    for (int step = 0; step < 50 && strcmp (client_leader (w->session), "ipc:///a") == 0; step++)
        world_pass (w, 100);
    assert_string_equal (client_leader (w->session), "ipc:///b");
}

static void a_session_opens_by_a_whole_answer_to_its_own_request (void **state)
{
    world_t *w = *state;
    client_status_t status;
    client_status (w->session, &status);
    w->drop = MSG_SESSION_OPENED;
    world_forge (w, 'C',
                 (msg_t){.type = MSG_SESSION_ALIVE,
                         .session_alive = {
                             .code = TXC_ESESSION, .session = status.session, .cluster = status.cluster}});
    msg_t real = w->last[MSG_SESSION_OPENED];
    assert_int_equal (real.session_opened.code, TXC_OK);
    msg_t forged[5] = {real, real, real, real, real};
    forged[0].session_opened.nonce++;
    forged[1].session_opened.session = 0;
    forged[2].session_opened.cluster = 0;
    forged[3].session_opened.code = TXC_EOVERLOAD;
    forged[4].session_opened.session = 0, forged[4].session_opened.cluster = 0;
    for (size_t i = 0; i < sizeof forged / sizeof *forged; i++) {
        world_forge (w, 'C', forged[i]);
        assert_int_equal (world_begin (w), 0);
    }
    world_forge (w, 'C', real);
    w->drop = 0;
    assert_int_equal (world_commit (w, world_transfer (w)), TXC_OK);
    uint64_t tx = world_transfer (w);
    forged[0] = real;
    forged[0].session_opened.session++;
    world_forge (w, 'C', forged[0]); /* The session is already open, so this answer must be ignored. */
    assert_int_equal (world_commit (w, tx), TXC_OK);
}

static void requests_are_repeated_less_and_less_often (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    w->drop = MSG_COMMIT;
    assert_int_equal (world_code (w, (client_event_t){.op = OP_COMMIT, .tx = tx, .timeout_ms = 100000}),
                      TXC_PENDING);
    w->trace[0] = '\0';
    world_pass (w, 1000);
    unsigned first = world_count (w, "COMMIT");
    assert_in_range (first, 2, 5);
    w->trace[0] = '\0';
    world_pass (w, 30000);
    assert_in_range (world_count (w, "COMMIT"), 5, 15);
}

static void only_so_many_transactions_are_open_at_once (void **state)
{
    world_t *w = *state;
    client_destroy (&w->session);
    client_config_t config = {.nonce = 0x77, .seed = 6, .max_transactions = 2};
    w->session = client_new (&config);
    assert_int_equal (s_op (w, OP_OPEN, 0), TXC_OK);
    uint64_t first = world_begin (w), second = world_begin (w);
    assert_true (first && second);
    assert_int_equal (world_begin (w), 0);
    assert_int_equal (w->codes[w->operation], TXC_ELIMIT);
    assert_int_equal (s_op (w, OP_ROLLBACK, first), TXC_ROLLED_BACK);
    assert_int_equal (s_op (w, OP_FORGET, first), TXC_OK);
    assert_int_not_equal (world_begin (w), 0);
}

/* --- questions ------------------------------------------------------------------------- */

static int s_ask (world_t *w, gtrid_t gtrid)
{
    return world_code (w, (client_event_t){.op = OP_OUTCOME, .gtrid = gtrid});
}

static void outcomes_are_told_as_far_as_they_are_known (void **state)
{
    world_t *w = *state;
    uint64_t tx = world_transfer (w);
    gtrid_t gtrid = world_gtrid (w, tx), other = gtrid;
    assert_int_equal (s_ask (w, gtrid), TXC_PENDING);
    assert_int_equal (world_commit (w, tx), TXC_OK);
    assert_int_equal (s_ask (w, gtrid), TXC_OK);
    assert_int_equal (s_op (w, OP_FORGET, tx), TXC_OK);
    assert_int_equal (s_ask (w, gtrid), TXC_OK);
    other.cluster++;
    assert_int_equal (s_ask (w, other), TXC_EFOREIGN);
    other = gtrid;
    other.session += 1000;
    assert_int_equal (s_ask (w, other), TXC_EFOREIGN);
    other = gtrid;
    other.n += 5; /* not begun, or in a process that has not asked to commit */
    uint64_t query = world_do (w, (client_event_t){.op = OP_OUTCOME, .gtrid = other, .timeout_ms = 500});
    assert_int_equal (w->codes[query], TXC_PENDING);
    world_pass (w, 1000);
    assert_int_equal (w->codes[query], TXC_PENDING);
}

/* An answer to a question that was given up is late; meanwhile an outcome may have been told to somebody. */
static void pending_is_no_answer_to_a_later_question (void **state)
{
    world_t *w = *state;
    gtrid_t gtrid = world_gtrid (w, world_transfer (w));
    gtrid.n += 5;
    client_event_t ask = {.op = OP_OUTCOME, .gtrid = gtrid, .timeout_ms = 500};
    msg_t late = {.type = MSG_OUTCOME, .gtrid = gtrid, .outcome = {.code = TXC_PENDING, .query = 1}};
    w->drop = MSG_OUTCOME_QUERY;
    uint64_t first = world_do (w, ask);
    world_pass (w, 1000);
    assert_int_equal (w->codes[first], TXC_UNKNOWN);
    uint64_t second = world_do (w, ask);
    world_forge (w, 'C', late);
    world_pass (w, 1000);
    assert_int_equal (w->codes[second], TXC_UNKNOWN);
    uint64_t third = world_do (w, ask);
    late.outcome.query = 3;
    world_forge (w, 'C', late);
    world_pass (w, 1000);
    assert_int_equal (w->codes[third], TXC_PENDING);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, world_setup, world_teardown)

/* The leader did not know the outcome at the time of the commit. A later query must get the real outcome. */
static void who_was_told_unknown_may_ask_again (void **state)
{
    world_t *w = *state;
    for (int forgotten = 0; forgotten < 2; forgotten++) {
        uint64_t tx = world_transfer (w);
        gtrid_t gtrid = world_gtrid (w, tx);
        w->status[WORK_PREPARE][0] = WORLD_HOLD;
        assert_int_equal (world_commit (w, tx), TXC_PENDING);
        uint64_t commit = w->operation;
        world_forge (w, 'C', (msg_t){.type = MSG_OUTCOME, .gtrid = gtrid, .outcome.code = TXC_UNKNOWN});
        assert_int_equal (w->codes[commit], TXC_UNKNOWN);
        assert_int_equal (world_commit (w, tx), TXC_UNKNOWN);
        world_answer (w, WORK_OK);
        if (forgotten)
            world_do (w, (client_event_t){.op = OP_FORGET, .tx = tx});
        assert_int_equal (world_code (w, (client_event_t){.op = OP_OUTCOME, .gtrid = gtrid}), TXC_OK);
    }
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_handle_that_is_none_is_refused),
        TEST (names_and_hints_are_checked),
        TEST (an_ended_transaction_answers_with_its_outcome),
        TEST (a_commit_says_when_it_is_to_return),
        TEST (only_the_outcome_is_left_once_commit_was_called),
        TEST (a_rollback_under_way_is_not_begun_again_nor_committed),
        TEST (a_rollback_in_the_background_can_be_waited_for_but_not_committed),
        TEST (a_transaction_is_canceled_until_commit_is_called),
        TEST (a_closed_client_sends_nothing_after_a_late_not_leader),
        TEST (nothing_begins_while_the_session_closes),
        TEST (a_statement_under_way_holds_up_commit),
        TEST (a_branch_whose_first_statement_failed_is_rolled_back_by_its_token),
        TEST (a_statement_that_nobody_answers_names_whom_it_waited_for),
        TEST (a_first_statement_follows_its_agent),
        TEST (a_statement_that_may_have_prepared_goes_to_no_other_agent),
        TEST (an_agent_that_does_not_serve_it_is_asked_once),
        TEST (a_first_statement_survives_one_refusal_for_each_copy_sent_before_a_restart),
        TEST (a_reply_of_another_statement_or_branch_is_dropped),
        TEST (an_agent_that_cannot_tell_leaves_a_one_phase_commit_unknown),
        TEST (an_outcome_that_is_none_is_not_believed),
        TEST (a_commit_that_the_group_refuses_ends_with_its_code),
        TEST (the_groups_rollback_of_what_it_never_heard_of_is_a_rollback),
        TEST (only_the_own_session_can_be_lost),
        TEST (a_refused_renewal_ends_only_the_session_that_it_names),
        TEST (a_session_stays_with_a_leader_that_answers_about_kv),
        TEST (a_session_opens_by_a_whole_answer_to_its_own_request),
        TEST (requests_are_repeated_less_and_less_often),
        TEST (only_so_many_transactions_are_open_at_once),
        TEST (outcomes_are_told_as_far_as_they_are_known),
        TEST (pending_is_no_answer_to_a_later_question),
        TEST (who_was_told_unknown_may_ask_again),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
