/*
 * coordinator.c - the real coordinator daemon: start and stop, bad input, kill -9, what operators ask.
 *
 * The test itself plays application and agent.
 */
#include "config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <zmq.h>

#include "tests/system/coordinator/coordinator_harness.h"

enum { EXIT_IO = 74, EXIT_CONFIG = 78 };

static world_t w;

static int s_set_up (void **state)
{
    (void) state;
    world_init (&w);
    return 0;
}

static int s_tear_down (void **state)
{
    (void) state;
    world_fini (&w);
    return 0;
}

/* --- application and agent ----------------------------------------------------------- */

static uint64_t s_open_session (peer_t *peer, uint64_t nonce)
{
    peer_call (peer, &(msg_t){.type = MSG_SESSION_OPEN, .session_open.nonce = nonce}, MSG_SESSION_OPENED);
    assert_int_equal (peer->reply.session_opened.code, TXC_OK);
    return peer->reply.session_opened.session;
}

static const branch_ref_t s_branches[] = {{.rm = "bank_a", .token = 11, .count = 1},
                                          {.rm = "bank_b", .token = 12, .count = 1}};

static msg_t s_commit (const peer_t *client, uint64_t n)
{
    return (msg_t){.type = MSG_COMMIT,
                   .gtrid = {.cluster = client->reply.session_opened.cluster,
                             .session = client->reply.session_opened.session,
                             .n = n,
                             .mode = MODE_2PC},
                   .commit = {.n_branches = 2, .branches = s_branches, .low = 1}};
}

enum { LOCK = 7 };

/* Registers an agent for two resource managers without markers, and waits until the leader has accepted both.
 */
static void s_register (peer_t *agent)
{
    rm_entry_t entries[] = {
        {.rm = "bank_a", .endpoint = "tcp://127.0.0.1:7411", .up = true, .lock = LOCK, .database = 1},
        {.rm = "bank_b", .endpoint = "tcp://127.0.0.1:7411", .up = true, .lock = LOCK, .database = 2}};
    msg_t hello = {.type = MSG_AGENT_HELLO,
                   .agent_hello = {.agent = "agent1", .incarnation = 5, .n_entries = 2, .entries = entries}};
    peer_call (agent, &hello, MSG_AGENT_WELCOME);
    for (int i = 0; i < 2; i++) {
        msg_t request = {.type = MSG_SWEEP_REQUEST, .sweep_request.lock = LOCK};
        memcpy (request.rm, entries[i].rm, sizeof request.rm);
        for (int tries = 0;; tries++) {
            assert_true (tries < 100000);
            peer_call (agent, &request, MSG_SWEEP);
            if (agent->reply.sweep.standing == STANDING_ACCEPTED && strcmp (agent->reply.rm, request.rm) == 0)
                break;
        }
    }
}

/* Answers the PREPARE or PHASE2 message in agent->reply. */
static void s_answer (peer_t *agent, msg_type_t type)
{
    const msg_t *request = &agent->reply;
    msg_t answer = {
        .type = (uint8_t) type, .epoch = request->epoch, .gtrid = request->gtrid, .token = request->token};
    memcpy (answer.rm, request->rm, sizeof answer.rm);
    if (type == MSG_VOTE) {
        answer.vote.vote = VOTE_YES;
        answer.vote.lock = LOCK;
    } else {
        answer.phase2_done.outcome = VOTE_YES;
        answer.phase2_done.lock = LOCK;
    }
    peer_send (agent, &answer);
}

/* Waits for a message of this type for each of both branches and answers it. */
static void s_answer_both (peer_t *agent, msg_type_t request, msg_type_t answer)
{
    uint64_t first = 0;
    for (int n = 0; n < 2;) {
        peer_await (agent, request);
        s_answer (agent, answer);
        if (agent->reply.token != first)
            n++;
        first = agent->reply.token;
    }
}

/* --- start and stop ---------------------------------------------------------------------- */

static void test_an_empty_log_is_no_group (void **state)
{
    (void) state;
    world_expect_failure (&w, NULL, EXIT_CONFIG, "txcoord --init");
    world_expect_failure (&w, "--init", 0, "created a new log");
    world_expect_failure (&w, "--init", EXIT_CONFIG, "already belongs to a group");
    world_start (&w, NULL, NULL, NULL);
    world_await_ready (&w);
}

static void test_an_empty_log_with_the_key (void **state)
{
    (void) state;
    strcpy (w.options, "group\n    init = 1\n");
    world_start (&w, NULL, NULL, NULL);
    world_await_ready (&w);
    world_signal (&w, SIGTERM);
    assert_int_equal (world_await_exit (&w), 0);
    world_start (&w, NULL, NULL, NULL);
    world_await_ready (&w);
}

static void test_a_second_daemon_on_the_log (void **state)
{
    (void) state;
    world_serve (&w);
    pid_t first = w.pid;
    w.pid = 0;
    strcat (w.endpoint, "2");
    world_expect_failure (&w, NULL, EXIT_IO, "in use by process");
    w.pid = first;
}

static void test_a_second_daemon_on_the_endpoint (void **state)
{
    (void) state;
    world_serve (&w);
    pid_t first = w.pid;
    w.pid = 0;
    strcat (w.log, "2");
    strcpy (w.options, "group\n    init = 1\n");
    world_expect_failure (&w, NULL, EXIT_IO, "another process is listening there");
    w.pid = first;
    peer_t peer;
    peer_init (&peer, &w);
    assert_true (json_is_true (json_object_get (peer_admin (&peer, "{\"command\":\"status\"}"), "ok")));
    peer_fini (&peer);
}

static void test_a_folder_that_cannot_be_written (void **state)
{
    (void) state;
    if (getuid() == 0)
        w.uid = 65534; /* root may write everywhere */
    else
        chmod (w.folder, 0555);
    world_expect_failure (&w, "--init", EXIT_IO, "Permission denied");
    chmod (w.folder, 0755);
}

static void test_wrong_configurations (void **state)
{
    (void) state;
    static const struct {
        const char *options, *says;
    } cases[] = {
        {"session\n    leese = 5s\n", "session/leese: unknown key"},
        {"session\n    lease = 5\n", "session/lease = 5"},
        {"session\n    lease = 5s\n    lease = 6s\n", "in line 9"},
        {"agent\n    retry = 10s\n    retry_max = 1s\n", "agent/retry must not be longer"},
        {"report\n    level = loud\n", "error|warning|notice|info|debug"},
        {"group\n    init = yes\n", "group/init = yes"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        strcpy (w.options, cases[i].options);
        world_expect_failure (&w, NULL, EXIT_CONFIG, cases[i].says);
        world_expect_failure (&w, "--check-config", EXIT_CONFIG, cases[i].says);
    }
    w.options[0] = 0;
    world_expect_failure (&w, "--check-config", 0, "");
    strcpy (w.endpoint, "tcp://0.0.0.0:0");
    world_expect_failure (&w, "--check-config", EXIT_CONFIG, "port from 1 to 65535");
    strcpy (w.endpoint, "tcp://0.0.0.0:*");
    strcpy (w.options, "group\n    init = 1\n");
    world_expect_failure (&w, NULL, EXIT_CONFIG, "keyring");
    world_expect_failure (&w, "--nonsense", 2, "");
    world_expect_failure (&w, "--crash-at=append.before.NOTHING", 2, "not a crash point");
}

/* A disk with no room for one segment, then one with no room for the second. */
static void test_a_full_disk (void **state)
{
    (void) state;
    char command[256];
    if (getuid() != 0)
        skip(); /* needs a mount */
    w.prepare = command;
    snprintf (command, sizeof command, "mkdir -p %s && mount -t tmpfs -o size=512k tmpfs %s", w.log, w.log);
    world_expect_failure (&w, "--init", EXIT_IO, "space");

    snprintf (command, sizeof command, "mkdir -p %s && mount -t tmpfs -o size=1536k tmpfs %s", w.log, w.log);
    strcpy (w.options, "group\n    init = 1\n");
    world_start (&w, NULL, NULL, NULL);
    world_await_ready (&w);
    world_await_said (&w, "almost full");
    peer_t peer;
    peer_init (&peer, &w);
    peer_call (&peer, &(msg_t){.type = MSG_SESSION_OPEN, .session_open.nonce = 1}, MSG_SESSION_OPENED);
    assert_int_equal (peer.reply.session_opened.code, TXC_ENOSPACE);
    const json_t *answer = peer_admin (&peer, "{\"command\":\"status\"}");
    assert_true (json_is_true (json_object_get (answer, "space_low")));
    /* snapshots that free nothing would use up what is left for those under way */
    for (int i = 0; i < 200; i++)
        answer = peer_admin (&peer, "{\"command\":\"status\"}");
    assert_int_equal (json_integer_value (json_object_get (json_object_get (answer, "log"), "checkpoints")),
                      0);
    peer_fini (&peer);
}

static void test_sigterm_and_sighup (void **state)
{
    (void) state;
    world_serve (&w);
    strcpy (w.options, "session\n    lease = 20s\nreport\n    level = debug\n");
    FILE *file = fopen (w.config, "a");
    fputs (w.options, file);
    fclose (file);
    world_signal (&w, SIGHUP);
    world_await_notice (&w, "RELOADING=1\nMONOTONIC_USEC=");
    world_await_said (&w, "report/level: new value active");
    world_await_said (&w, "session/lease: changed, but the new value needs a restart");

    file = fopen (w.config, "a");
    fputs ("nonsense = 1\n", file);
    fclose (file);
    world_signal (&w, SIGHUP);
    world_await_said (&w, "the configuration was not changed");
    world_await_said (&w, "nonsense: unknown key");

    world_signal (&w, SIGTERM);
    world_await_notice (&w, "STOPPING=1");
    assert_int_equal (world_await_exit (&w), 0);
}

/* A transaction that cannot end keeps the daemon only for drain_timeout; new ones are refused meanwhile. */
static void test_drain_is_bounded (void **state)
{
    (void) state;
    w.drain = "4s"; /* within which it is asked for another one */
    world_serve (&w);
    peer_t client;
    peer_init (&client, &w);
    s_open_session (&client, 7);
    msg_t commit = s_commit (&client, 1), another = s_commit (&client, 2);
    peer_send (&client, &commit);
    uint64_t transactions = 0;
    while (transactions == 0) {
        const json_t *answer = peer_admin (&client, "{\"command\":\"status\"}");
        transactions = (uint64_t) json_integer_value (json_object_get (answer, "transactions"));
    }
    world_signal (&w, SIGTERM);
    world_await_notice (&w, "STOPPING=1");
    peer_call (&client, &another, MSG_OUTCOME);
    assert_int_equal (client.reply.outcome.code, TXC_EOVERLOAD);
    assert_int_equal (world_await_exit (&w), 0);
    world_await_said (&w, "stopped with 1 running transactions");
    peer_fini (&client);
}

/* --- kill -9 ----------------------------------------------------------------------------- */

static const char s_long_lease[] = "session\n    lease = 1h\n";

static void s_kill_and_restart (void)
{
    world_signal (&w, SIGKILL);
    assert_int_equal (world_await_exit (&w), -SIGKILL);
    world_start (&w, NULL, NULL, NULL);
    world_await_ready (&w);
}

static void test_sessions_survive_kill_9 (void **state)
{
    (void) state;
    strcpy (w.options, s_long_lease);
    world_serve (&w);
    peer_t client;
    peer_init (&client, &w);
    uint64_t a = s_open_session (&client, 7), b = s_open_session (&client, 8);
    uint64_t cluster = client.reply.session_opened.cluster;
    assert_int_not_equal (a, b);
    s_kill_and_restart();
    assert_int_equal (s_open_session (&client, 7), a);
    assert_int_equal (client.reply.session_opened.cluster, cluster);
    msg_t close = {.type = MSG_SESSION_CLOSE, .session_close = {.session = b, .cluster = cluster}};
    peer_call (&client, &close, MSG_SESSION_ALIVE);
    assert_int_equal (client.reply.session_alive.code, TXC_ESESSION);
    s_kill_and_restart();
    msg_t keep = {.type = MSG_SESSION_KEEPALIVE, .session_keepalive = {.session = b, .cluster = cluster}};
    peer_call (&client, &keep, MSG_SESSION_ALIVE);
    assert_int_equal (client.reply.session_alive.code, TXC_ESESSION);
    keep.session_keepalive.session = a;
    peer_call (&client, &keep, MSG_SESSION_ALIVE);
    assert_int_equal (client.reply.session_alive.code, TXC_OK);
    peer_fini (&client);
}

/* Committed, told to one branch, killed: the next start tells the agent again, and the client hears the same.
 */
/* Returns the standing of bank_a, as the command "status" tells it. */
static const char *s_standing (peer_t *client)
{
    const json_t *rms = json_object_get (peer_admin (client, "{\"command\":\"status\"}"), "rms");
    return json_string_value (json_object_get (json_array_get (rms, 0), "standing"));
}

static void test_an_operator_accepts_a_rejected_log (void **state)
{
    static const char accept[] = "{\"command\":\"accept-log\",\"operator\":\"ann\"}";
    (void) state;
    world_serve (&w);
    peer_t client, agent;
    peer_init (&client, &w);
    peer_init (&agent, &w);
    s_register (&agent);
    assert_string_equal (s_standing (&client), "accepted");
    assert_int_equal (json_integer_value (json_object_get (peer_admin (&client, accept), "code")), TXC_ENOTA);

    /* This log never had the cursor's epoch. */
    msg_t request = {.type = MSG_SWEEP_REQUEST,
                     .rm = "bank_a",
                     .sweep_request = {.lock = LOCK, .cursor = {.epoch = {1, 7}, .slot = 99}}};
    peer_send (&agent, &request);
    world_await_said (&w, "txctl accept-log");
    assert_string_equal (s_standing (&client), "rejected");
    assert_true (json_is_true (json_object_get (peer_admin (&client, accept), "ok")));
    world_await_said (&w, "operator ann accepts");
    s_register (&agent);
    peer_call (&agent, &request, MSG_SWEEP);
    assert_string_equal (s_standing (&client), "accepted");
    peer_fini (&agent);
    peer_fini (&client);
}

static void test_an_outcome_survives_kill_9 (void **state)
{
    (void) state;
    strcpy (w.options, s_long_lease);
    world_serve (&w);
    peer_t client, agent;
    peer_init (&client, &w);
    peer_init (&agent, &w);
    s_register (&agent);
    s_open_session (&client, 7);
    msg_t commit = s_commit (&client, 1);
    commit.commit.decision_logged = true;
    peer_send (&client, &commit);
    s_answer_both (&agent, MSG_PREPARE, MSG_VOTE);
    peer_await (&client, MSG_OUTCOME);
    assert_int_equal (client.reply.outcome.code, TXC_OK);
    s_kill_and_restart();

    msg_t query = {.type = MSG_OUTCOME_QUERY, .gtrid = commit.gtrid};
    peer_call (&client, &query, MSG_OUTCOME);
    assert_int_equal (client.reply.outcome.code, TXC_OK);
    s_register (&agent);
    s_answer_both (&agent, MSG_PHASE2_COMMIT, MSG_PHASE2_DONE);
    int64_t open = 1;
    while (open) {
        const json_t *answer = peer_admin (&client, "{\"command\":\"in-doubt\"}");
        open = (int64_t) json_array_size (json_object_get (answer, "transactions"));
    }
    world_signal (&w, SIGTERM);
    assert_int_equal (world_await_exit (&w), 0);
    world_start (&w, NULL, NULL, NULL); /* from the snapshot now */
    world_await_ready (&w);
    peer_call (&client, &query, MSG_OUTCOME);
    assert_int_equal (client.reply.outcome.code, TXC_OK);
    peer_fini (&agent);
    peer_fini (&client);
}

/* The coordinator reports a session only after its record is durable. After a restart, the same request gets
 * the same session if the record was durable, and a new one otherwise. */
static void test_crash_points_around_a_session (void **state)
{
    (void) state;
    static const struct {
        const char *point;
        bool durable;
    } cases[] = {{"--crash-at=append.before.SESSION_OPEN", false},
                 {"--crash-at=append.after.SESSION_OPEN", true},
                 {"--crash-at=send.before.SESSION_OPENED", true},
                 {"--crash-at=send.after.SESSION_OPENED", true}};
    strcpy (w.options, s_long_lease);
    world_start (&w, "--init", NULL, NULL);
    assert_int_equal (world_await_exit (&w), 0);
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        peer_t client;
        world_start (&w, cases[i].point, NULL, NULL);
        world_await_ready (&w);
        peer_init (&client, &w);
        peer_send (&client, &(msg_t){.type = MSG_SESSION_OPEN, .session_open.nonce = 100 + i});
        assert_int_equal (world_await_exit (&w), -SIGKILL);
        world_start (&w, NULL, NULL, NULL);
        world_await_ready (&w);
        const json_t *answer = peer_admin (&client, "{\"command\":\"status\"}");
        uint64_t before = (uint64_t) json_integer_value (json_object_get (answer, "applied_slot"));
        uint64_t slot = s_open_session (&client, 100 + i) & ((UINT64_C (1) << 28) - 1); /* registry_number */
        assert_true (cases[i].durable ? slot <= before : slot > before);
        world_signal (&w, SIGTERM);
        assert_int_equal (world_await_exit (&w), 0);
        peer_fini (&client);
    }
}

/* --- what peers send ------------------------------------------------------------------------ */

static void test_random_bytes_do_not_kill_it (void **state)
{
    (void) state;
    world_serve (&w);
    void *context = zmq_ctx_new(), *socket = zmq_socket (context, ZMQ_DEALER);
    int linger = 0;
    zmq_setsockopt (socket, ZMQ_LINGER, &linger, sizeof linger);
    assert_int_equal (zmq_connect (socket, w.endpoint), 0);
    unsigned random = 4711;
    for (int i = 0; i < 5000; i++) {
        uint8_t bytes[300];
        size_t size = (random >> 8) % sizeof bytes + 1;
        for (size_t k = 0; k < size; k++)
            bytes[k] = (uint8_t) ((random = random * 1103515245 + 12345) >> 16);
        if (i % 3 == 0)
            memcpy (bytes, (uint8_t[]){8, 1, 18}, size < 3 ? size : 3); /* begins as a frame does */
        zmq_send (socket, bytes, size, i % 50 == 0 ? ZMQ_SNDMORE : 0);
    }
    peer_t peer;
    peer_init (&peer, &w);
    const json_t *answer = peer_admin (&peer, "{\"command\":\"status\"}");
    assert_true (json_is_true (json_object_get (answer, "ok")));
    world_await_said (&w, "ignored a frame");
    zmq_close (socket);
    zmq_ctx_term (context);
    world_signal (&w, SIGTERM);
    assert_int_equal (world_await_exit (&w), 0);
    peer_fini (&peer);
}

/* --- operators ------------------------------------------------------------------------------- */

static void s_expect_error (peer_t *peer, const char *request, int code)
{
    const json_t *answer = peer_admin (peer, request);
    assert_true (json_is_false (json_object_get (answer, "ok")));
    assert_int_equal (json_integer_value (json_object_get (answer, "code")), code);
    assert_true (json_string_length (json_object_get (answer, "error")) > 0);
}

static void test_what_operators_ask (void **state)
{
    (void) state;
    strcpy (w.options, s_long_lease);
    world_serve (&w);
    peer_t client, agent;
    peer_init (&client, &w);
    peer_init (&agent, &w);
    s_register (&agent);
    s_open_session (&client, 7);
    msg_t commit = s_commit (&client, 1);
    peer_send (&client, &commit);
    peer_await (&agent, MSG_PREPARE);
    char gtrid[GTRID_MAX + 1], request[256];
    gtrid_format (&commit.gtrid, gtrid);

    const json_t *answer = peer_admin (&client, "{\"command\":\"status\"}");
    const char *role;
    int leading, up;
    json_int_t sessions, transactions, pid;
    const char *rm;
    assert_int_equal (json_unpack ((json_t *) (uintptr_t) answer,
                                   "{s:s, s:b, s:I, s:I, s:I, s:[{s:s, s:b}, {}]}", "role", &role, "leading",
                                   &leading, "sessions", &sessions, "transactions", &transactions, "pid",
                                   &pid, "rms", "rm", &rm, "up", &up),
                      0);
    assert_string_equal (role, "txcoord");
    assert_true (leading && up && sessions == 1 && transactions == 1 && pid == w.pid);

    snprintf (request, sizeof request, "{\"command\":\"show\",\"gtrid\":\"%s\"}", gtrid);
    const char *state_name, *branch, *waits;
    answer = peer_admin (&client, request);
    assert_int_equal (json_unpack ((json_t *) (uintptr_t) answer, "{s:[{s:s, s:[{s:s, s:s}, {}]}]}",
                                   "transactions", "state", &state_name, "branches", "rm", &branch, "waits",
                                   &waits),
                      0);
    assert_string_equal (state_name, "preparing");
    assert_string_equal (branch, "bank_a");
    assert_memory_equal (waits, "its vote, from ", 15);
    answer = peer_admin (&client, "{\"command\":\"list\"}");
    assert_int_equal (json_array_size (json_object_get (answer, "transactions")), 1);

    snprintf (request, sizeof request,
              "{\"command\":\"resolve\",\"gtrid\":\"%s\",\"verdict\":\"commit\",\"operator\":\"ann\"}",
              gtrid);
    /* A branch has not voted, so not even an operator may commit the transaction. */
    s_expect_error (&client, request, TXC_EPROTO);
    snprintf (request, sizeof request,
              "{\"command\":\"resolve\",\"gtrid\":\"%s\",\"verdict\":\"rollback\",\"operator\":\"ann\"}",
              gtrid);
    answer = peer_admin (&client, request);
    assert_true (json_is_true (json_object_get (answer, "ok")));
    s_kill_and_restart(); /* The operator got an answer, so the rollback must survive a crash. */
    msg_t query = {.type = MSG_OUTCOME_QUERY, .gtrid = commit.gtrid, .outcome_query.several = true};
    peer_call (&client, &query, MSG_OUTCOME);
    assert_int_equal (client.reply.outcome.code, TXC_ROLLED_BACK);
    peer_fini (&agent);
    peer_fini (&client);
}

static void test_requests_that_make_no_sense (void **state)
{
    (void) state;
    world_serve (&w);
    peer_t peer;
    peer_init (&peer, &w);
    s_expect_error (&peer, "status", TXC_EINVAL);
    s_expect_error (&peer, "", TXC_EINVAL);
    s_expect_error (&peer, "[]", TXC_EINVAL);
    s_expect_error (&peer, "{\"command\":7}", TXC_EINVAL);
    s_expect_error (&peer, "{\"command\":\"dance\"}", TXC_EINVAL);
    s_expect_error (&peer, "{\"command\":\"show\"}", TXC_EINVAL);
    s_expect_error (&peer, "{\"command\":\"show\",\"gtrid\":\"x\"}", TXC_EINVAL);
    s_expect_error (&peer, "{\"command\":\"show\",\"gtrid\":\"txc-00000000000000aa.1.1p\"}", TXC_ENOTA);
    s_expect_error (&peer, "{\"command\":\"resolve\",\"gtrid\":\"txc-00000000000000aa.1.1p\"}", TXC_EINVAL);
    s_expect_error (
        &peer, "{\"command\":\"resolve\",\"gtrid\":\"txc-00000000000000aa.1.1p\",\"verdict\":\"rollback\"}",
        TXC_ENOTA);
    char large[8192] = "{\"command\":\"";
    memset (large + 12, 'x', 8000);
    strcpy (large + 8012, "\"}");
    s_expect_error (&peer, large, TXC_EINVAL);
    peer_fini (&peer);
}

#define DAEMON_TEST(test) cmocka_unit_test_setup_teardown (test, s_set_up, s_tear_down)

int main (void)
{
    const struct CMUnitTest tests[] = {
        DAEMON_TEST (test_an_empty_log_is_no_group),
        DAEMON_TEST (test_an_empty_log_with_the_key),
        DAEMON_TEST (test_a_second_daemon_on_the_log),
        DAEMON_TEST (test_a_second_daemon_on_the_endpoint),
        DAEMON_TEST (test_a_folder_that_cannot_be_written),
        DAEMON_TEST (test_wrong_configurations),
        DAEMON_TEST (test_a_full_disk),
        DAEMON_TEST (test_sigterm_and_sighup),
        DAEMON_TEST (test_drain_is_bounded),
        DAEMON_TEST (test_sessions_survive_kill_9),
        DAEMON_TEST (test_an_outcome_survives_kill_9),
        DAEMON_TEST (test_an_operator_accepts_a_rejected_log),
        DAEMON_TEST (test_crash_points_around_a_session),
        DAEMON_TEST (test_random_bytes_do_not_kill_it),
        DAEMON_TEST (test_what_operators_ask),
        DAEMON_TEST (test_requests_that_make_no_sense),
    };
    return cmocka_run_group_tests_name ("coordinator", tests, NULL, NULL);
}
