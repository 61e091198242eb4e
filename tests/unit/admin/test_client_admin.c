/* SPDX-License-Identifier: Apache-2.0 */
/* How txctl finds a daemon that answers, and the replica that leads. */
#include "config.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "fake_peer.h"
#include "net/net.h"
#include "admin/admin.h"

enum { REPLICAS = 3, SOON_MS = 1000, LATE_MS = 20000 };

#define DONE    "{\"ok\": true, \"text\": \"done\"}"
#define NOBODY  "{\"ok\": false, \"code\": -18, \"error\": \"not me\", \"leader\": null}"
#define PATIENT "{\"ok\": false, \"code\": -27, \"error\": \"in a moment\"}"

static char s_folder[] = "/tmp/txc-admin-XXXXXX";
static char s_endpoints[REPLICAS][64];
static char s_named[REPLICAS][320]; /* s_named[i]: an answer that names replica i as the leader */
static fake_peer_t *s_peers[REPLICAS];
static errinfo_t s_error;
static region_t s_region;

static int s_setup (void **state)
{
    (void) state;
    for (int i = 0; i < REPLICAS; i++)
        s_peers[i] = fake_peer_new (s_endpoints[i]);
    return 0;
}

static int s_teardown (void **state)
{
    (void) state;
    for (int i = 0; i < REPLICAS; i++)
        if (s_peers[i])
            fake_peer_destroy (&s_peers[i]);
    region_clear (&s_region);
    return 0;
}

static unsigned s_asked (int index)
{
    fake_counts_t counts;
    fake_peer_counts (s_peers[index], &counts);
    return counts.admin;
}

/* Asks the first n; the code. */
static int s_ask (int n, uint32_t timeout_ms)
{
    char list[256] = "";
    for (int i = 0; i < n; i++) {
        strcat (list, i ? "," : "");
        strcat (list, s_endpoints[i]);
    }
    const answer_change_t *answer = admin_ask (list, admin_request ("leader-transfer"),
                                               answer_change_fields(), timeout_ms, &s_region, &s_error);
    if (!answer)
        return s_error.code;
    assert_string_equal (answer->text, "done");
    return TXC_OK;
}

/* The same, for answers that come when the time is over: with more of it until a busy machine has given them.
 */
static unsigned s_rounds; /* that it took */

static int s_ask_soon (int n, int expected)
{
    uint32_t timeout_ms = SOON_MS;
    int code;
    s_rounds = 0;
    do {
        code = s_ask (n, timeout_ms);
        timeout_ms *= 2;
        s_rounds++;
    } while (code != expected && timeout_ms <= LATE_MS);
    return code;
}

static void dead_endpoint_is_passed_over (void **state)
{
    (void) state;
    fake_peer_destroy (&s_peers[0]);
    fake_peer_set_admin (s_peers[1], DONE);
    assert_int_equal (s_ask (2, LATE_MS), TXC_OK);
}

static void leader_is_followed_wherever_it_is (void **state)
{
    (void) state;
    fake_peer_set_admin (s_peers[0], s_named[2]);
    fake_peer_set_admin (s_peers[2], DONE);
    assert_int_equal (s_ask (2, LATE_MS), TXC_OK);
    assert_int_equal (s_asked (0), 1);
    assert_int_equal (s_asked (1), 0);
    assert_int_equal (s_asked (2), 1);
}

static void group_without_leader_is_told (void **state)
{
    (void) state;
    fake_peer_destroy (&s_peers[0]);
    fake_peer_set_admin (s_peers[1], NOBODY);
    assert_int_equal (s_ask_soon (2, TXC_ENOTLEADER), TXC_ENOTLEADER);
    assert_non_null (strstr (s_error.text, "a majority of its replicas"));
}

/* The followers have not noticed yet that their leader is dead. */
static void leader_that_is_dead_is_named (void **state)
{
    (void) state;
    fake_peer_destroy (&s_peers[2]);
    fake_peer_set_admin (s_peers[0], s_named[2]);
    assert_int_equal (s_ask_soon (1, TXC_ENOTLEADER), TXC_ENOTLEADER);
    assert_non_null (strstr (s_error.text, s_endpoints[2]));
}

static void two_that_point_at_each_other_are_not_flooded (void **state)
{
    (void) state;
    fake_peer_set_admin (s_peers[0], s_named[1]);
    fake_peer_set_admin (s_peers[1], s_named[0]);
    assert_int_equal (s_ask_soon (2, TXC_ENOTLEADER), TXC_ENOTLEADER);
    assert_true (s_asked (0) > 1 && s_asked (0) + s_asked (1) < 200 * ((1u << s_rounds) - 1));
}

/* A command that takes its time is not given twice. */
static void slow_leader_is_asked_once (void **state)
{
    (void) state;
    fake_peer_set_admin (s_peers[1], s_named[0]);
    fake_peer_set_admin (s_peers[2], s_named[0]);
    assert_int_equal (s_ask_soon (3, TXC_ENOTLEADER), TXC_ENOTLEADER);
    assert_int_equal (s_asked (0), s_rounds);
    assert_true (s_asked (1) > 0);
}

static void who_is_not_ready_is_asked_again (void **state)
{
    (void) state;
    fake_peer_set_admin (s_peers[0], PATIENT);
    fake_peer_set_admin (s_peers[1], s_named[0]);
    unsigned others;
    uint32_t timeout_ms = SOON_MS;
    int code;
    /* On a slow machine, the first replica can stay silent for so long that the tool turns to the second. The
     * loop then tries a longer time-out. */
    do {
        others = s_asked (1);
        code = s_ask (2, timeout_ms);
        timeout_ms *= 2;
    } while ((code != TXC_ENOTREADY || s_asked (1) > others) && timeout_ms <= LATE_MS);
    assert_int_equal (code, TXC_ENOTREADY);
    assert_string_equal (s_error.text, "in a moment");
    assert_true (s_asked (0) > 1);
    assert_int_equal (s_asked (1), others);
}

static void other_refusals_are_final (void **state)
{
    (void) state;
    fake_peer_set_admin (s_peers[0], "{\"ok\": false, \"code\": -2, \"error\": \"never\"}");
    fake_peer_set_admin (s_peers[1], DONE);
    assert_int_equal (s_ask (2, LATE_MS), -2);
    assert_string_equal (s_error.text, "never");
    fake_peer_set_admin (s_peers[0], "nonsense");
    assert_int_equal (s_ask (2, LATE_MS), TXC_EPROTO);
    assert_int_equal (s_asked (1), 0);
}

static void silence_is_told (void **state)
{
    (void) state;
    assert_int_equal (s_ask (2, SOON_MS), TXC_ECONN);
    assert_non_null (strstr (s_error.text, s_endpoints[0]));
    assert_null (admin_ask_json ("nonsense", admin_request ("status"), SOON_MS, &s_region, &s_error));
    assert_int_equal (s_error.code, TXC_ECONFIG);
}

static void all_are_asked_at_once (void **state)
{
    (void) state;
    const char *endpoints[] = {s_endpoints[0], s_endpoints[1], "nonsense", s_endpoints[2], s_endpoints[1]};
    enum { LIST = sizeof endpoints / sizeof *endpoints };
    fake_peer_set_admin (s_peers[0], "{\"ok\": true}");
    fake_peer_set_admin (s_peers[1], DONE);
    fake_peer_set_admin (s_peers[2], NOBODY);

    const admin_reply_t *replies = admin_ask_all ((field_texts_t){endpoints, LIST}, admin_request ("status"),
                                                  answer_change_fields(), LATE_MS, &s_region);
    for (size_t i = 0; i < LIST; i++)
        assert_int_equal (replies[i].answer != NULL, endpoints[i] == s_endpoints[1]);
    assert_string_equal (replies[0].wrong_field, "text");
    assert_string_equal (replies[3].refusal, "not me");
}

/* --- connections with keys, which are made anew after a failed handshake --------------------- */

enum { OPERATOR, DAEMON, FORMER, KEYS, KEYRING = KEYS, DAEMONS_KEYRING, FILES };

static char s_files[FILES][64];
static key_pair_t s_keys[KEYS];

/* A daemon with a key.  The test's thread serves it, while another thread asks. */
typedef struct s_keyed {
    net_t *net;
    bool answers;
    bool cuts;        /* after a request, the daemon refuses the operator's key once */
    unsigned asked;   /* requests that the daemon has read */
    unsigned refused; /* handshakes */
    field_texts_t list;
    const admin_reply_t *heard;
    uint32_t timeout_ms;
    atomic_bool is_over;
} s_keyed_t;

static s_keyed_t s_keyed;

static void s_admit (bool admits)
{
    FILE *file = fopen (s_files[DAEMONS_KEYRING], "w");
    assert_non_null (file);
    if (admits)
        fprintf (file, "%s operator anna\n", s_keys[OPERATOR].public_key);
    fclose (file);
    assert_int_equal (net_reload_keyring (s_keyed.net, &s_error), TXC_OK);
}

/* Adds a key for the daemon's endpoint to the operator's keyring.  The last key is tried first. */
static void s_expect (int key)
{
    FILE *file = fopen (s_files[KEYRING], "a");
    assert_non_null (file);
    fprintf (file, "%s replica 1 at=%s\n", s_keys[key].public_key, net_endpoint (s_keyed.net, 0));
    fclose (file);
}

static void s_count_refusal (void *arg, const char *text)
{
    (void) arg, (void) text;
    s_keyed.refused++;
}

static int s_setup_keyed (void **state)
{
    for (int i = 0; i < FILES; i++)
        snprintf (s_files[i], sizeof s_files[i], "%s/file%d", s_folder, i);
    for (int i = 0; i < KEYS; i++)
        assert_int_equal (key_create (s_files[i], "a test", &s_keys[i], &s_error), TXC_OK);
    s_keyed = (s_keyed_t){.net = net_new (&(net_config_t){.report = s_count_refusal})};
    s_admit (true);
    assert_int_equal (net_use_keys (s_keyed.net, s_files[DAEMON], s_files[DAEMONS_KEYRING], false, &s_error),
                      TXC_OK);
    assert_int_equal (net_bind (s_keyed.net, "tcp://127.0.0.1:*", false, &s_error), TXC_OK);
    field_texts_add (&s_keyed.list, net_endpoint (s_keyed.net, 0), &s_region);
    setenv ("TXCOORD_KEY", s_files[OPERATOR], 1);
    setenv ("TXCOORD_KEYRING", s_files[KEYRING], 1);
    return s_setup (state);
}

static int s_teardown_keyed (void **state)
{
    s_teardown (state);
    net_destroy (&s_keyed.net);
    unsetenv ("TXCOORD_KEY");
    unsetenv ("TXCOORD_KEYRING");
    for (int i = 0; i < FILES; i++)
        unlink (s_files[i]);
    return 0;
}

static void *s_hear_all (void *arg)
{
    s_keyed.heard = admin_ask_all (s_keyed.list, admin_request ("resolve"), answer_change_fields(),
                                   s_keyed.timeout_ms, &s_region);
    s_keyed.is_over = true;
    return arg;
}

static void s_visit_keyed (void *arg, const msg_t *request)
{
    (void) arg;
    s_keyed.asked++;
    if (!s_keyed.answers)
        return;
    msg_t reply = {.type = MSG_ADMIN_REPLY, .body = blob_new (DONE, strlen (DONE))};
    net_send (s_keyed.net, request->route, &reply);
    blob_destroy (&reply.body);
}

/* Sends one command to all daemons of s_keyed.list, and serves the keyed one until the tool returns. */
static void s_command (uint32_t timeout_ms)
{
    pthread_t thread;
    s_keyed.timeout_ms = timeout_ms;
    s_keyed.is_over = false;
    assert_int_equal (pthread_create (&thread, NULL, s_hear_all, NULL), 0);
    while (!s_keyed.is_over) {
        unsigned asked = s_keyed.asked, refused = s_keyed.refused;
        net_poll (s_keyed.net, NULL, NULL, 0, 10);
        net_receive (s_keyed.net, s_visit_keyed, NULL, 16);
        net_flush (s_keyed.net);
        if (s_keyed.cuts && (s_keyed.asked > asked || s_keyed.refused > refused))
            s_admit (s_keyed.refused > 0);
    }
    assert_int_equal (pthread_join (thread, NULL), 0);
}

static void second_key_of_a_daemon_carries_the_command_once (void **state)
{
    (void) state;
    s_expect (DAEMON);
    s_expect (FORMER);
    s_keyed.answers = true;
    s_command (LATE_MS);
    assert_int_equal (s_keyed.heard[0].kind, REPLY_VALID);
    assert_int_equal (s_keyed.asked, 1);
}

static void failed_handshake_with_another_daemon_repeats_no_command (void **state)
{
    (void) state;
    s_expect (FORMER);
    field_texts_add (&s_keyed.list, s_endpoints[0], &s_region);
    s_command (SOON_MS);
    assert_in_range (s_asked (0), 0, 1); /* 0: a busy machine has not delivered it in time */
}

static void failed_handshake_after_the_delivery_repeats_no_command (void **state)
{
    (void) state;
    s_expect (DAEMON);
    s_keyed.cuts = true;
    s_command (2 * SOON_MS);
    assert_in_range (s_keyed.asked, 0, 1);
}

int main (void)
{
    if (!mkdtemp (s_folder))
        return 1;
    for (int i = 0; i < REPLICAS; i++) {
        snprintf (s_endpoints[i], sizeof s_endpoints[i], "ipc://%s/%d", s_folder, i + 1);
        snprintf (s_named[i], sizeof s_named[i],
                  "{\"ok\": false, \"code\": -18, \"error\": \"not me\", \"leader\": {\"replica\": %d, "
                  "\"endpoint\": \"%s\"}}",
                  i + 1, s_endpoints[i]);
    }
#define TEST(function)  cmocka_unit_test_setup_teardown (function, s_setup, s_teardown)
#define KEYED(function) cmocka_unit_test_setup_teardown (function, s_setup_keyed, s_teardown_keyed)
    const struct CMUnitTest tests[] = {
        TEST (dead_endpoint_is_passed_over),
        TEST (leader_is_followed_wherever_it_is),
        TEST (group_without_leader_is_told),
        TEST (leader_that_is_dead_is_named),
        TEST (two_that_point_at_each_other_are_not_flooded),
        TEST (slow_leader_is_asked_once),
        TEST (who_is_not_ready_is_asked_again),
        TEST (other_refusals_are_final),
        TEST (silence_is_told),
        TEST (all_are_asked_at_once),
        KEYED (second_key_of_a_daemon_carries_the_command_once),
        KEYED (failed_handshake_with_another_daemon_repeats_no_command),
        KEYED (failed_handshake_after_the_delivery_repeats_no_command),
    };
    int failed = cmocka_run_group_tests (tests, NULL, NULL);
    for (int i = 0; i < REPLICAS; i++)
        unlink (s_endpoints[i] + strlen ("ipc://"));
    rmdir (s_folder);
    return failed;
}
