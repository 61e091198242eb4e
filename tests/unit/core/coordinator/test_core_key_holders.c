/* SPDX-License-Identifier: Apache-2.0 */
/* When the leader knows that no session uses a revoked agent's key (doc/internals/replicated-log.md). */
#include "played.h"

#include "core/protocol/agent_lease.h"

enum { OLD = 0x01d, NEW = 0x0e3, AGENT_KEY = 0xa9, PRINCIPAL = 0x5409, SENT_MS = 4711 };

/* A keyring is the list of the resource managers that AGENT_KEY may serve. */
static bool s_grants (const void *keyring, uint64_t key, const char *rm)
{
    return key == AGENT_KEY && strstr (keyring, rm);
}

static void s_keyring (uint64_t digest, const char *rms)
{
    s_step ((event_t){.type = EVENT_KEYRING, .number = digest, .grants = s_grants, .keyring = rms});
}

static void s_open_with_key (void)
{
    s_send (CLIENT,
            (msg_t){.type = MSG_SESSION_OPEN, .sender = PRINCIPAL, .session_open.nonce = test_random() | 1});
    w.session = s_expect (MSG_SESSION_OPENED)->session_opened.session;
}

/* Returns true if the answer grants an agent lease. */
static bool s_confirm (uint64_t digest)
{
    msg_session_keepalive_t keepalive = {
        .session = w.session, .cluster = CLUSTER, .low = 1, .agent_keys = digest, .sent_ms = SENT_MS};
    s_send (CLIENT, (msg_t){.type = MSG_SESSION_KEEPALIVE, .session_keepalive = keepalive});
    return s_expect (MSG_SESSION_ALIVE)->session_alive.sent_ms == SENT_MS;
}

static void s_note (void *arg, const key_holder_view_t *view)
{
    assert_true (view->session == w.session); /* The session without a key never counts. */
    *(bool *) arg = true;
}

static bool s_is_behind (void)
{
    bool is_behind = false;
    replica_each_key_holder (w.replica, s_note, &is_behind);
    return is_behind;
}

static int s_setup_with_keys (void **state)
{
    s_setup (state);
    s_keyring (OLD, "");
    s_open_with_key();
    return 0;
}

static void a_session_is_behind_until_it_confirms_the_list (void **state)
{
    (void) state;
    assert_true (s_confirm (OLD));
    assert_false (s_is_behind());
    s_keyring (NEW, "");
    assert_true (s_is_behind());
    assert_true (s_confirm (NEW));
    assert_false (s_is_behind());
}

static void keepalives_with_the_old_list_do_not_extend_its_lease (void **state)
{
    (void) state;
    assert_true (s_confirm (OLD));
    s_keyring (NEW, "");
    s_pass (AGENT_LEASE_MAX_MS - 1);
    assert_false (s_confirm (OLD));
    assert_true (s_is_behind());
    s_pass (1);
    assert_false (s_is_behind());
}

static void sessions_that_come_and_go_hold_nothing_up (void **state)
{
    (void) state;
    assert_true (s_confirm (OLD));
    s_keyring (NEW, "");
    s_close();
    assert_false (s_is_behind());
    s_open_with_key();
    assert_false (s_is_behind());
    assert_false (s_confirm (0));
    assert_false (s_is_behind());
}

static void a_new_leader_with_a_shorter_lease_waits_out_the_longest_one (void **state)
{
    (void) state;
    assert_true (s_confirm (OLD));
    w.config.lease_ms = 1000;
    s_restore_log (w.log_size);
    s_keyring (NEW, "");
    s_pass (AGENT_LEASE_MAX_MS - 1);
    assert_int_equal (s_status().sessions, 1); /* A third leader would not wait for a closed session. */
    assert_true (s_is_behind());
    s_pass (1);
    assert_false (s_is_behind());
}

static int s_open_on (uint64_t route)
{
    s_send (route,
            (msg_t){.type = MSG_SESSION_OPEN, .sender = PRINCIPAL, .session_open.nonce = test_random() | 1});
    return s_expect (MSG_SESSION_OPENED)->session_opened.code;
}

static void a_library_of_0_6_loses_its_session_and_gets_no_other (void **)
{
    s_send (CLIENT, (msg_t){.type = MSG_SESSION_KEEPALIVE,
                            .sender = PRINCIPAL,
                            .session_keepalive = {.session = w.session, .cluster = CLUSTER, .low = 1}});
    s_pass (1);
    assert_int_equal (s_keep_alive (w.session, 1)->session_alive.code, TXC_ESESSION);
    assert_int_equal (s_open_on (CLIENT), TXC_EVERSION);
    assert_int_equal (s_open_on (CLIENT + 100), TXC_OK);
}

static void a_client_that_keeps_no_lease_stays_behind (void **)
{
    s_keyring (NEW, "");
    for (int i = 0; i < 2; i++)
        s_keep_alive (w.session, 1);
    assert_true (s_is_behind());
}

static bool s_is_offered (int rm)
{
    const msg_directory_reply_t *directory = &s_expect (MSG_DIRECTORY_REPLY)->directory_reply;
    for (uint32_t i = 0; i < directory->n_entries; i++)
        if (strcmp (directory->entries[i].rm, s_rms[rm]) == 0)
            return directory->entries[i].up;
    return false;
}

static void the_directory_drops_at_once_what_the_keyring_does_not_grant (void **state)
{
    (void) state;
    s_send (AGENT, (msg_t){.type = MSG_AGENT_HELLO,
                           .grant.key = AGENT_KEY,
                           .agent_hello = {.version = CLUSTER_VERSION,
                                           .agent = "agent",
                                           .incarnation = 1,
                                           .n_entries = RMS,
                                           .entries = w.offers}});
    s_keyring (OLD, "bank_a,bank_b");
    assert_true (s_is_offered (A) && s_is_offered (B));
    s_keyring (NEW, "bank_b");
    assert_true (!s_is_offered (A) && s_is_offered (B));
    s_keyring (NEW + 2, "");
    assert_false (s_is_offered (B));
    assert_int_equal (s_status().agents, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown (name, s_setup_with_keys, s_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        TEST (a_library_of_0_6_loses_its_session_and_gets_no_other),
        TEST (a_client_that_keeps_no_lease_stays_behind),
        TEST (a_session_is_behind_until_it_confirms_the_list),
        TEST (keepalives_with_the_old_list_do_not_extend_its_lease),
        TEST (sessions_that_come_and_go_hold_nothing_up),
        TEST (a_new_leader_with_a_shorter_lease_waits_out_the_longest_one),
        TEST (the_directory_drops_at_once_what_the_keyring_does_not_grant),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
