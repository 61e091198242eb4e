/* SPDX-License-Identifier: Apache-2.0 */
/* The application's side of a cut: its states, its attempts, and what its errors say. */
#include "../../test.h"

#include "app_rig.h"
#include "core/branch/script.h"

enum { ERA = 4, NUMBER = 70, WAIT_MS = 5000, REPEAT_MS = 250 };

/* --- the caller, the agents and the leader ---------------------------------------------- */

static int s_request (app_t *app, const char *rms, uint32_t flags)
{
    client_event_t event = {
        .op = OP_SNAPSHOT, .rm = rms, .flags = flags, .timeout_ms = WAIT_MS, .pause_ms = 7};
    app->end = app_start (app, event);
    return app_told (app);
}

static int s_exec (app_t *app, const char *rm, uint32_t flags)
{
    return app_do (app, (client_event_t){.op = OP_EXEC, .set = one_statement (rm, flags & FLAG_LAST)});
}

static void s_assert_error (const app_t *app, int code, const char *text)
{
    assert_int_equal (app_told (app), code);
    if (!strstr (app->errors[app->end].text, text))
        fail_msg ("\"%s\" lacks \"%s\"", app->errors[app->end].text, text);
    assert_true (client_report (app->session, app->tx).is_rollback_only);
}

/* Returns the successful answer to the latest EXEC for rm, which must be this step. */
static msg_t s_answer_to (const app_t *app, int rm, snapshot_step_t step)
{
    unsigned i = app->n_sent;
    while (i > 0 && (app->sent[i - 1]->type != MSG_EXEC || strcmp (app->sent[i - 1]->rm, app_rms[rm]) != 0))
        i--;
    assert_true (i > 0);
    const msg_t *exec = app->sent[i - 1];
    assert_int_equal (exec->exec.snapshot, step);
    msg_t reply = {
        .type = MSG_EXEC_REPLY, .gtrid = exec->gtrid, .token = 100, .exec_reply = {.seq = exec->exec.seq}};
    memcpy (reply.rm, exec->rm, sizeof reply.rm);
    if (step == SNAPSHOT_RESERVE) {
        reply.epoch = app->epoch;
        reply.exec_reply.era = ERA;
        reply.exec_reply.lock = app->entries[rm].lock;
    }
    return reply;
}

static void s_agents_answer (app_t *app, snapshot_step_t step)
{
    for (int rm = 0; rm < RMS; rm++)
        app_hear (app, s_answer_to (app, rm, step));
}

static void s_agent_refuses (app_t *app, int rm, snapshot_step_t step, int code)
{
    errinfo_t error;
    msg_t reply = s_answer_to (app, rm, step);
    reply.exec_reply.code = error_set (&error, code, "the agent's reason");
    reply.error = &error;
    app_hear (app, reply);
}

static void s_leader_says (app_t *app, msg_type_t type, uint32_t attempt, int code)
{
    errinfo_t error;
    error_set (&error, code, "the leader's reason");
    app_hear (app, (msg_t){.type = (uint8_t) type,
                           .gtrid = client_gtrid (app->session, app->tx),
                           .epoch = app->epoch,
                           .error = code == TXC_OK ? NULL : &error,
                           .snapshot_reply = {.attempt = attempt, .code = code, .number = NUMBER + attempt}});
}

typedef enum stage { RESERVING, OPENING, TAKING, CLOSING, READING } stage_t;

/* Leads an attempt whose reserves were sent to this stage. */
static void s_go (app_t *app, uint32_t attempt, stage_t stage)
{
    if (stage >= OPENING)
        s_agents_answer (app, SNAPSHOT_RESERVE);
    if (stage >= TAKING)
        s_leader_says (app, MSG_SNAPSHOT_READY, attempt, TXC_OK);
    if (stage >= CLOSING)
        s_agents_answer (app, SNAPSHOT_TAKE);
    if (stage >= READING)
        s_leader_says (app, MSG_SNAPSHOT_CLOSED, attempt, TXC_OK);
}

/* Begins a new transaction, and leads its first attempt to this stage. */
static void s_reach (app_t *app, stage_t stage, uint32_t flags)
{
    app_do (app, (client_event_t){.op = OP_FORGET});
    app_begin (app, (client_event_t){0});
    app_forget_sent (app);
    assert_int_equal (s_request (app, "bank_pg,bank_my", flags), TXC_PENDING);
    s_go (app, 1, stage);
}

/* --- attempts ------------------------------------------------------------------------------ */

/* No time passes in this test, so no step needs a timer. */
static void each_answer_is_followed_by_the_next_request_at_once (void **state)
{
    app_t *app = *state;
    s_reach (app, RESERVING, 0);
    app_hear (app, s_answer_to (app, MY, SNAPSHOT_RESERVE));
    assert_int_equal (app->n_sent, 2);
    app_hear (app, s_answer_to (app, PG, SNAPSHOT_RESERVE));
    const msg_t *open = app_last (app, MSG_SNAPSHOT_OPEN);
    assert_int_equal (epoch_compare (open->epoch, app->epoch), 0);
    assert_true (open->snapshot.era == ERA && open->snapshot.attempt == 1 && open->snapshot.pause_ms == 7);
    assert_int_equal (open->snapshot.n_branches, RMS);
    for (int rm = 0; rm < RMS; rm++) {
        assert_string_equal (open->snapshot.branches[rm].rm, app_rms[rm]);
        assert_int_equal (open->snapshot.branches[rm].lock, app->entries[rm].lock);
    }
    assert_int_equal (app->n_sent, 3);

    s_leader_says (app, MSG_SNAPSHOT_READY, 1, TXC_OK);
    app_hear (app, s_answer_to (app, PG, SNAPSHOT_TAKE));
    assert_int_equal (app->n_sent, 5);
    app_hear (app, s_answer_to (app, MY, SNAPSHOT_TAKE));
    const msg_t *close = app_last (app, MSG_SNAPSHOT_CLOSE);
    assert_int_equal (close->snapshot.number, NUMBER + 1);
    assert_int_equal (epoch_compare (close->epoch, app->epoch), 0);
    assert_false (close->may_wait);
    assert_int_equal (app_told (app), TXC_PENDING);

    s_leader_says (app, MSG_SNAPSHOT_CLOSED, 1, TXC_OK);
    assert_int_equal (app_told (app), TXC_OK);
    assert_int_equal (app->n_sent, 6);
    app_pass (app, 2 * WAIT_MS);
    assert_false (client_report (app->session, app->tx).is_rollback_only);
    assert_int_equal (app_count (app, MSG_SNAPSHOT_CLOSE), 1);
}

static void a_late_answer_of_an_earlier_attempt_is_ignored (void **state)
{
    app_t *app = *state;
    s_reach (app, CLOSING, 0);
    s_leader_says (app, MSG_SNAPSHOT_CLOSED, 1, TXC_ESTALE);
    s_go (app, 2, OPENING);
    assert_int_equal (app_last (app, MSG_SNAPSHOT_OPEN)->snapshot.attempt, 2);
    s_leader_says (app, MSG_SNAPSHOT_READY, 1, TXC_OK);
    s_leader_says (app, MSG_SNAPSHOT_CLOSED, 2, TXC_OK);
    assert_int_equal (app_count (app, MSG_EXEC), 6);
    s_leader_says (app, MSG_SNAPSHOT_READY, 2, TXC_OK);
    s_agents_answer (app, SNAPSHOT_TAKE);
    s_leader_says (app, MSG_SNAPSHOT_READY, 2, TXC_OK);
    s_leader_says (app, MSG_SNAPSHOT_CLOSED, 1, TXC_OK);
    assert_int_equal (app_count (app, MSG_EXEC), 8);
    assert_int_equal (app_told (app), TXC_PENDING);
    assert_int_equal (app_last (app, MSG_SNAPSHOT_CLOSE)->snapshot.number, NUMBER + 2);
    s_leader_says (app, MSG_SNAPSHOT_CLOSED, 2, TXC_OK);
    assert_int_equal (app_told (app), TXC_OK);
}

static void agents_that_differ_in_epoch_or_era_are_asked_again (void **state)
{
    app_t *app = *state;
    s_reach (app, RESERVING, 0);
    for (int differs_in_era = 0; differs_in_era < 2; differs_in_era++) {
        msg_t other = s_answer_to (app, MY, SNAPSHOT_RESERVE);
        if (differs_in_era)
            other.exec_reply.era++;
        else
            other.epoch = (epoch_t){2, 1};
        app_hear (app, s_answer_to (app, PG, SNAPSHOT_RESERVE));
        app_hear (app, other);
        app_pass (app, REPEAT_MS);
        assert_int_equal (app_count (app, MSG_SNAPSHOT_OPEN), 0);
    }
    s_go (app, 3, READING);
    assert_int_equal (app_told (app), TXC_OK);
}

static void the_leaders_refusal_is_final_or_begins_a_new_attempt (void **state)
{
    app_t *app = *state;
    static const int passing[] = {TXC_ESTALE, TXC_EOVERLOAD};
    for (size_t i = 0; i < sizeof passing / sizeof *passing; i++) {
        s_reach (app, OPENING, 0);
        s_leader_says (app, MSG_SNAPSHOT_READY, 1, passing[i]);
        s_go (app, 2, READING);
        assert_int_equal (app_told (app), TXC_OK);
    }
    s_reach (app, OPENING, 0);
    s_leader_says (app, MSG_SNAPSHOT_READY, 1, TXC_EPERM);
    s_assert_error (app, TXC_EPERM, "the leader's reason");
}

static void requests_are_repeated_steadily_and_at_once_to_a_new_leader (void **state)
{
    app_t *app = *state;
    static const member_t members[] = {{.id = 1, .endpoint = "ipc:///1"}, {.id = 2, .endpoint = "ipc:///2"}};
    msg_t redirect = {.type = MSG_NOT_LEADER,
                      .not_leader = {.replica = 2, .n_members = 2, .members = members}};
    s_reach (app, OPENING, 0);
    app_hear (app, redirect);
    app_pass (app, 0);
    assert_int_equal (app_count (app, MSG_SNAPSHOT_OPEN), 2);
    for (unsigned i = 1; i <= 8; i++) {
        s_leader_says (app, MSG_SNAPSHOT_READY, 1, TXC_PENDING);
        app_pass (app, REPEAT_MS);
        assert_int_equal (app_count (app, MSG_SNAPSHOT_OPEN), 2 + i);
        assert_string_equal (client_leader (app->session), "ipc:///2");
    }
    app_pass (app, REPEAT_MS);
    assert_string_equal (client_leader (app->session), "ipc:///1"); /* the leader is silent */
    s_leader_says (app, MSG_SNAPSHOT_READY, 1, TXC_OK);
    s_agents_answer (app, SNAPSHOT_TAKE);
    app_pass (app, REPEAT_MS);
    assert_int_equal (app_count (app, MSG_SNAPSHOT_CLOSE), 2);
}

static void the_cut_closes_only_after_the_callers_own_snapshots (void **state)
{
    app_t *app = *state;
    s_reach (app, CLOSING, FLAG_DURING);
    assert_int_equal (app_told (app), CLIENT_COMMITS_PAUSE);
    assert_int_equal (client_tx_snapshot_lock (app->session, app->tx, "bank_my"), app->entries[MY].lock);
    app_pass (app, 1000);
    assert_int_equal (app_count (app, MSG_SNAPSHOT_CLOSE), 0);
    s_request (app, NULL, 0);
    assert_int_equal (app_count (app, MSG_SNAPSHOT_CLOSE), 1);

    /* In the second attempt, the caller is faster than the agents. */
    s_leader_says (app, MSG_SNAPSHOT_CLOSED, 1, TXC_ESTALE);
    s_go (app, 2, TAKING);
    assert_int_equal (app_told (app), CLIENT_COMMITS_PAUSE);
    s_request (app, NULL, 0);
    assert_int_equal (app_count (app, MSG_SNAPSHOT_CLOSE), 1);
    s_agents_answer (app, SNAPSHOT_TAKE);
    s_leader_says (app, MSG_SNAPSHOT_CLOSED, 2, TXC_OK);
    assert_int_equal (app_told (app), TXC_OK);
}

static void positions_are_those_of_the_whole_attempt (void **state)
{
    app_t *app = *state;
    s_reach (app, RESERVING, FLAG_POSITIONS);
    for (uint32_t attempt = 1; attempt <= 2; attempt++) {
        s_go (app, attempt, TAKING);
        for (int rm = 0; rm < RMS; rm++) {
            msg_t reply = s_answer_to (app, rm, SNAPSHOT_TAKE_POSITION);
            reply.exec_reply.has_result = true;
            reply.body = blob_new ("position", attempt + 2 * (unsigned) rm);
            app_hear (app, reply);
            blob_destroy (&reply.body);
        }
        assert_null (client_tx_snapshot_position (app->session, app->tx, "bank_pg"));
        s_leader_says (app, MSG_SNAPSHOT_CLOSED, attempt, attempt == 1 ? TXC_ESTALE : TXC_OK);
    }
    assert_int_equal (blob_size (client_tx_snapshot_position (app->session, app->tx, "bank_pg")), 2);
    assert_int_equal (blob_size (client_tx_snapshot_position (app->session, app->tx, "bank_my")), 4);
}

/* --- all databases --------------------------------------------------------------------------- */

static void s_hear_directory (app_t *app, uint32_t n, const rm_entry_t *entries)
{
    app_hear (app,
              (msg_t){.type = MSG_DIRECTORY_REPLY,
                      .epoch = app->epoch,
                      .directory_reply = {.version = ++app->version, .n_entries = n, .entries = entries}});
}

static void all_databases_are_chosen_when_each_agent_was_heard (void **state)
{
    app_t *app = *state;
    rm_entry_t entries[] = {app->entries[PG], {.rm = "bank_my"}, {.rm = "pay"}};
    s_hear_directory (app, 3, entries);
    s_request (app, NULL, 0);
    app_pass (app, WAIT_MS);
    s_assert_error (app, TXC_ETIMEDOUT, "the agent of \"bank_my\" has not registered");

    app_begin (app, (client_event_t){0});
    s_request (app, NULL, 0);
    entries[MY] = app->entries[MY];
    s_hear_directory (app, 3, entries);
    assert_int_equal (app_count (app, MSG_EXEC), 0);
    entries[2] = (rm_entry_t){.rm = "pay", .endpoint = "ipc:///pay", .no_snapshots = true};
    s_hear_directory (app, 3, entries);
    s_go (app, 1, READING);
    assert_int_equal (app_told (app), TXC_OK);
    assert_string_equal (client_tx_snapshot_rm (app->session, app->tx, 1), "bank_my");
    assert_null (client_tx_snapshot_rm (app->session, app->tx, 2));
}

static void all_databases_are_those_of_the_latest_directory (void **state)
{
    app_t *app = *state;
    s_hear_directory (app, 1, &app->entries[MY]);
    s_request (app, NULL, 0);
    assert_int_equal (app_count (app, MSG_EXEC), 1);
    assert_string_equal (client_tx_snapshot_rm (app->session, app->tx, 0), "bank_my");

    app_begin (app, (client_event_t){0});
    s_hear_directory (app, 0, NULL);
    assert_int_equal (s_request (app, NULL, 0), TXC_ENORM);

    rm_entry_t entries[SNAPSHOT_RMS_MAX + 1];
    for (int i = 0; i <= SNAPSHOT_RMS_MAX; i++) {
        entries[i] = app->entries[PG];
        snprintf (entries[i].rm, sizeof entries[i].rm, "db%d", i);
    }
    app_begin (app, (client_event_t){0});
    s_hear_directory (app, SNAPSHOT_RMS_MAX + 1, entries);
    assert_int_equal (s_request (app, NULL, 0), TXC_ELIMIT);
    assert_int_equal (app_count (app, MSG_EXEC), 1);
}

/* --- failures ---------------------------------------------------------------------------------- */

static void a_reader_that_gives_up_ends_the_pause (void **state)
{
    app_t *app = *state;
    static const op_t ways[] = {OP_CANCEL, OP_ROLLBACK, OP_COMMIT, OP_FORGET};
    for (size_t i = 0; i < sizeof ways / sizeof *ways; i++)
        for (stage_t stage = RESERVING; stage <= CLOSING; stage++) {
            s_reach (app, stage, 0);
            app_forget_sent (app);
            app_do (app, (client_event_t){.op = (uint8_t) ways[i]});
            assert_int_equal (app_told (app), ways[i] == OP_CANCEL ? TXC_ECANCELED : TXC_EPROTO);
            assert_int_equal (app_count (app, MSG_BRANCH_ROLLBACK), RMS);
            app_pass (app, 2 * REPEAT_MS);
            assert_int_equal (app_count (app, MSG_SNAPSHOT_OPEN), 0);
            assert_int_equal (app_count (app, MSG_SNAPSHOT_CLOSE), stage != RESERVING);
            if (stage != RESERVING)
                assert_int_equal (app_last (app, MSG_SNAPSHOT_CLOSE)->snapshot.number, 0);
        }
}

static void a_failed_step_fails_the_transaction (void **state)
{
    app_t *app = *state;
    s_reach (app, RESERVING, 0);
    s_agent_refuses (app, MY, SNAPSHOT_RESERVE, TXC_EMODE);
    s_assert_error (app, TXC_EMODE, "the agent's reason");

    /* The caller hears of the failure when it comes back from its own snapshots. */
    s_reach (app, TAKING, FLAG_DURING);
    s_agent_refuses (app, PG, SNAPSHOT_TAKE, TXC_ERMFAIL);
    assert_int_equal (app_last (app, MSG_SNAPSHOT_CLOSE)->snapshot.number, 0);
    s_request (app, NULL, 0);
    s_assert_error (app, TXC_ERMFAIL, "the agent's reason");

    s_reach (app, OPENING, 0);
    app_hear (app, (msg_t){.type = MSG_SESSION_ALIVE,
                           .session_alive = {.session = SESSION, .cluster = CLUSTER, .code = TXC_ESESSION}});
    s_assert_error (app, TXC_ESESSION, "closed the session");
}

static void a_time_out_says_what_the_reader_waited_for (void **state)
{
    app_t *app = *state;
    s_reach (app, RESERVING, 0);
    app_hear (app, s_answer_to (app, PG, SNAPSHOT_RESERVE));
    app_pass (app, WAIT_MS - 1);
    assert_int_equal (app_told (app), TXC_PENDING);
    app_pass (app, 1);
    s_assert_error (app, TXC_ETIMEDOUT,
                    "no snapshot within 5.0 s: the agent of \"bank_my\" has not answered");

    s_reach (app, RESERVING, 0);
    app_hear (app, s_answer_to (app, PG, SNAPSHOT_RESERVE));
    s_agent_refuses (app, MY, SNAPSHOT_RESERVE, TXC_ENOTREADY);
    app_pass (app, WAIT_MS);
    s_assert_error (app, TXC_ETIMEDOUT, "the agent's reason");

    s_reach (app, OPENING, 0);
    for (int i = 0; i < WAIT_MS / REPEAT_MS; i++) {
        s_leader_says (app, MSG_SNAPSHOT_READY, 1, TXC_PENDING);
        app_pass (app, REPEAT_MS);
    }
    s_assert_error (app, TXC_ETIMEDOUT, "the leader's reason");
    assert_int_equal (app_last (app, MSG_SNAPSHOT_CLOSE)->snapshot.number, 0);

    s_reach (app, OPENING, 0);
    s_leader_says (app, MSG_SNAPSHOT_READY, 1, TXC_PENDING);
    app_pass (app, WAIT_MS);
    s_assert_error (app, TXC_ETIMEDOUT, "the coordinator has not answered");

    /* The agents of the second attempt are not to blame, because they were asked only a moment ago. */
    s_reach (app, CLOSING, 0);
    app_pass (app, WAIT_MS - 1);
    s_leader_says (app, MSG_SNAPSHOT_CLOSED, 1, TXC_ESTALE);
    app_pass (app, 1);
    s_assert_error (app, TXC_ETIMEDOUT, "within 5.0 s and 2 attempts: the leader's reason");

    s_reach (app, CLOSING, FLAG_DURING);
    app_pass (app, WAIT_MS);
    s_request (app, NULL, 0);
    s_assert_error (app, TXC_ETIMEDOUT, "still taking its own snapshots");
}

static void the_transactions_time_out_limits_the_wait (void **state)
{
    app_t *app = *state;
    app_pass (app, TIMEOUT_MS - 1000);
    s_request (app, "bank_pg,bank_my", 0);
    s_go (app, 1, OPENING);
    app_pass (app, 1000);
    s_assert_error (app, TXC_ETIMEDOUT, "no snapshot within 1.0 s");
}

/* --- misuse ------------------------------------------------------------------------------------- */

static void a_snapshot_only_reads_and_never_reaches_the_commit (void **state)
{
    app_t *app = *state;
    s_reach (app, READING, 0);
    s_exec (app, "bank_pg", FLAG_LAST);
    assert_false (app_last (app, MSG_EXEC)->exec.last);
    app_hear (app, s_answer_to (app, PG, SNAPSHOT_NONE));
    assert_int_equal (app_do (app, (client_event_t){.op = OP_EXPORT}), TXC_EPROTO);
    app_forget_sent (app);
    app_end (app, OP_COMMIT);
    assert_int_equal (app_count (app, MSG_BRANCH_ROLLBACK), RMS);
    assert_int_equal (app->n_sent, RMS);

    s_reach (app, CLOSING, FLAG_DURING);
    assert_int_equal (s_exec (app, "bank_pg", 0), TXC_EPROTO);
    assert_int_equal (s_request (app, NULL, 0), TXC_EPROTO);
    assert_int_equal (app_last (app, MSG_SNAPSHOT_CLOSE)->snapshot.number, 0);
    s_reach (app, READING, 0);
    assert_int_equal (s_exec (app, "other", 0), TXC_ENORM);
    s_reach (app, READING, 0);
    script_t script = {.rm = "other"};
    assert_int_equal (app_do (app, (client_event_t){.op = OP_ENLIST, .enlist.script = &script}), TXC_EPROTO);
    s_reach (app, READING, 0);
    kv_item_t item = {.name = "/node"};
    assert_int_equal (app_do (app, (client_event_t){.op = OP_TX_ITEM, .item = &item}), TXC_EPROTO);
    s_reach (app, READING, 0);
    assert_int_equal (s_request (app, NULL, 0), TXC_EPROTO);
}

static void a_refused_snapshot_cannot_be_read (void **state)
{
    app_t *app = *state;
    static const char *const names[] = {"", "bank_pg,", ",bank_pg", "bank_pg, bank_my",
                                        "a_name_of_thirty_two_characters_"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        app_begin (app, (client_event_t){0});
        assert_int_equal (s_request (app, names[i], 0), TXC_EINVAL);
        assert_int_equal (s_exec (app, "bank_pg", 0), TXC_EBRANCH);
    }
    app_begin (app, (client_event_t){.mode = MODE_3PC});
    assert_int_equal (s_request (app, NULL, 0), TXC_EINVAL);
    app_begin (app, (client_event_t){.flags = FLAG_RECORDED});
    assert_int_equal (s_request (app, NULL, 0), TXC_EINVAL);
    assert_int_equal (app->n_sent, 0);

    app_begin (app, (client_event_t){0});
    s_exec (app, "bank_pg", 0);
    assert_int_equal (s_request (app, NULL, 0), TXC_EPROTO);
    assert_int_equal (s_exec (app, "bank_pg", 0), TXC_EBRANCH);

    app_begin (app, (client_event_t){0});
    s_request (app, "bank_pg,bank_pg,nobody", 0);
    app_send_directory (app);
    s_assert_error (app, TXC_ENORM, "\"nobody\"");
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, app_setup, app_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (each_answer_is_followed_by_the_next_request_at_once),
        TEST (a_late_answer_of_an_earlier_attempt_is_ignored),
        TEST (agents_that_differ_in_epoch_or_era_are_asked_again),
        TEST (the_leaders_refusal_is_final_or_begins_a_new_attempt),
        TEST (requests_are_repeated_steadily_and_at_once_to_a_new_leader),
        TEST (the_cut_closes_only_after_the_callers_own_snapshots),
        TEST (positions_are_those_of_the_whole_attempt),
        TEST (all_databases_are_chosen_when_each_agent_was_heard),
        TEST (all_databases_are_those_of_the_latest_directory),
        TEST (a_reader_that_gives_up_ends_the_pause),
        TEST (a_failed_step_fails_the_transaction),
        TEST (a_time_out_says_what_the_reader_waited_for),
        TEST (the_transactions_time_out_limits_the_wait),
        TEST (a_snapshot_only_reads_and_never_reaches_the_commit),
        TEST (a_refused_snapshot_cannot_be_read),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
