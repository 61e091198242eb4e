/* SPDX-License-Identifier: Apache-2.0 */
/* A client with a key sends statements only under an agent lease (doc/internals/replicated-log.md). */
#include "../../test.h"

#include "app_rig.h"
#include "core/protocol/agent_lease.h"

static const char s_old[] = "KEY agent thief", s_new[] = "KEY agent east";

static uint64_t s_digest (const char *lines)
{
    blob_t *body = blob_new (lines, strlen (lines));
    uint64_t digest = agent_keys_digest (body);
    blob_destroy (&body);
    return digest;
}

static void s_list (app_t *self, const char *lines)
{
    msg_t keys = {.type = MSG_AGENT_KEYS, .body = blob_new (lines, strlen (lines))};
    app_hear (self, keys);
    blob_destroy (&keys.body);
}

/* The leader has these lines; NULL: it has no keyring. */
static void s_alive (app_t *self, const char *lines, uint64_t sent_ms)
{
    app_hear (self, (msg_t){.type = MSG_SESSION_ALIVE,
                            .session_alive = {.session = SESSION,
                                              .cluster = CLUSTER,
                                              .directory = self->version,
                                              .agent_keys = lines ? s_digest (lines) : 0,
                                              .sent_ms = sent_ms}});
}

static void s_grant (app_t *self, const char *lines)
{
    const msg_session_keepalive_t *keepalive = &app_last (self, MSG_SESSION_KEEPALIVE)->session_keepalive;
    assert_true (keepalive->agent_keys == s_digest (lines));
    s_alive (self, lines, keepalive->sent_ms);
}

static int s_setup (void **state)
{
    app_setup_with (state, (client_config_t){.key = 7});
    app_t *self = *state;
    strcpy (self->entries[PG].endpoint, "tcp://east:1");
    app_send_directory (self);
    s_list (self, s_old);
    return 0;
}

static unsigned s_exec (app_t *self, unsigned rm)
{
    statement_set_t *set =
        statement_set_new ((set_form_t){.codec = &statement_codec, .kind = SET_AT_COMMIT}, 1);
    statement_set_add (set, app_rms[rm], blob_new ("x", 1), false, NULL);
    statement_set_divide (set);
    return app_start (self, (client_event_t){.op = OP_EXEC, .set = set});
}

/* True if the statement of a new transaction leaves at once. */
static bool s_sends (app_t *self, unsigned rm)
{
    app_begin (self, (client_event_t){0});
    unsigned before = app_count (self, MSG_EXEC);
    s_exec (self, rm);
    return app_count (self, MSG_EXEC) > before;
}

static void a_statement_waits_for_the_lease_and_leaves_with_it (void **state)
{
    app_t *self = *state;
    assert_false (s_sends (self, PG));
    s_grant (self, s_old);
    assert_int_equal (app_count (self, MSG_EXEC), 1);
}

static void the_lease_outlasts_an_election_but_not_the_session (void **state)
{
    app_t *self = *state;
    s_grant (self, s_old);
    app_pass (self, LEASE_MS * 8 / 10);
    assert_true (s_sends (self, PG));

    app_pass (self, LEASE_MS / 5);
    app_forget_sent (self);
    assert_false (s_sends (self, PG));
    app_pass (self, TIMEOUT_MS);
    assert_int_equal (app_count (self, MSG_EXEC), 0); /* The first statement is not repeated, either. */
    assert_int_equal (self->codes[self->n_operations], TXC_ETIMEDOUT);
    assert_non_null (strstr (self->errors[self->n_operations].text, "no coordinator confirmed the key"));
}

static void an_answer_that_has_waited_in_a_paused_process_gives_no_lease (void **state)
{
    app_t *self = *state;
    self->now_ms += LEASE_MS;
    s_grant (self, s_old);
    assert_false (s_sends (self, PG));

    app_forget_sent (self);
    app_pass (self, 200);
    s_grant (self, s_old);
    assert_int_equal (app_count (self, MSG_EXEC), 1);
}

static void a_leader_with_another_list_gives_no_lease_and_is_asked_for_it (void **state)
{
    app_t *self = *state;
    s_alive (self, s_new, 0);
    assert_int_equal (app_count (self, MSG_DIRECTORY), 1);
    assert_false (s_sends (self, PG));

    s_list (self, s_new);
    s_grant (self, s_new);
    assert_int_equal (app_count (self, MSG_EXEC), 1);
}

static void an_old_list_that_comes_late_is_not_used (void **state)
{
    app_t *self = *state;
    uint64_t early_ms = self->now_ms;
    app_pass (self, 10);
    s_list (self, s_new);
    s_grant (self, s_new);
    assert_true (s_sends (self, PG));

    s_list (self, s_old);
    assert_false (s_sends (self, PG));
    s_alive (self, s_old, early_ms);
    s_alive (self, s_new, self->now_ms);
    assert_false (s_sends (self, PG));
}

static void a_leader_without_a_keyring_gives_a_lease_with_each_answer (void **state)
{
    app_t *self = *state;
    s_alive (self, NULL, 0);
    assert_true (s_sends (self, PG));
    app_pass (self, LEASE_MS);
    assert_false (s_sends (self, PG));
}

static void an_agent_on_a_unix_socket_needs_no_lease (void **state)
{
    assert_true (s_sends (*state, MY));
}

static void a_transaction_ends_without_a_lease (void **state)
{
    app_t *self = *state;
    s_grant (self, s_old);
    s_exec (self, PG);
    app_hear (self, (msg_t){.type = MSG_EXEC_REPLY,
                            .route = app_last (self, MSG_EXEC)->route,
                            .gtrid = client_gtrid (self->session, self->tx),
                            .rm = "bank_pg",
                            .token = 33,
                            .exec_reply.seq = 1});
    app_pass (self, LEASE_MS);
    app_end (self, OP_COMMIT);
    assert_int_equal (app_count (self, MSG_BRANCH_COMMIT), 1);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup, app_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_statement_waits_for_the_lease_and_leaves_with_it),
        TEST (the_lease_outlasts_an_election_but_not_the_session),
        TEST (an_answer_that_has_waited_in_a_paused_process_gives_no_lease),
        TEST (a_leader_with_another_list_gives_no_lease_and_is_asked_for_it),
        TEST (an_old_list_that_comes_late_is_not_used),
        TEST (a_leader_without_a_keyring_gives_a_lease_with_each_answer),
        TEST (an_agent_on_a_unix_socket_needs_no_lease),
        TEST (a_transaction_ends_without_a_lease),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
