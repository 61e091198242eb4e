/* SPDX-License-Identifier: Apache-2.0 */
/*
 * txagent as a process: recovery after kill -9 at every crash point of a
 * transaction, limits, operators' commands, its end.
 */
#include "config.h"

#include <fcntl.h>
#include <glob.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>
#include <zmq.h>

#include <cmocka.h>

#include "agent_world.h"
#include "core/protocol/roster.h"
#include "os/system.h"

#define STATUS   "{\"command\":\"status\"}"
#define BRANCHES "{\"command\":\"branches\"}"
#define LOST     "{\"command\":\"lost\",\"rm\":\"mem1\",\"within_ms\":5000}"

/* --- a transaction ------------------------------------------------------------------ */

/* Runs "add x 1" in a new transaction; the token of its branch. */
static uint64_t s_begin (world_t *w, uint64_t n)
{
    const msg_t *reply = world_begin (w, n, "add x 1");
    assert_int_equal (reply->exec_reply.code, TXC_OK);
    assert_int_not_equal (reply->token, 0);
    return reply->token;
}

static void s_ask_prepare (world_t *w, uint64_t n, uint64_t token)
{
    msg_t prepare = world_message (w, MSG_PREPARE, n, token);
    prepare.prepare.count = 1;
    world_to_agent (w, &prepare);
}

static uint8_t s_prepare (world_t *w, uint64_t n, uint64_t token)
{
    w->count[MSG_VOTE] = 0;
    s_ask_prepare (w, n, token);
    return world_wait (w, MSG_VOTE)->vote.vote;
}

static void s_phase2 (world_t *w, msg_type_t type, uint64_t n, uint64_t token)
{
    w->count[MSG_PHASE2_DONE] = 0;
    world_decide (w, type, n, token);
    assert_int_equal (world_wait (w, MSG_PHASE2_DONE)->phase2_done.heur, HEUR_NONE);
}

static void test_commit_and_rollback (void **state)
{
    (void) state;
    world_t w;
    world_open (&w, (world_config_t){0});
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    uint64_t token = s_begin (&w, 1);
    assert_int_equal (s_prepare (&w, 1, token), VOTE_YES);
    s_phase2 (&w, MSG_PHASE2_COMMIT, 1, token);
    assert_string_equal (world_value (&w, 2, "x"), "1");
    token = s_begin (&w, 3);
    assert_int_equal (s_prepare (&w, 3, token), VOTE_YES);
    s_phase2 (&w, MSG_PHASE2_ROLLBACK, 3, token);
    assert_string_equal (world_value (&w, 4, "x"), "1");
    world_close (&w);
}

/* --- crashes ------------------------------------------------------------------------- */

/* A coordinator's part of one transaction, whatever happens to the agent: begins again until a statement was
 * answered, asks for the vote, decides commit exactly if it is yes, and repeats the decision until it is
 * done. */
typedef enum step { STEP_BEGIN, STEP_EXEC, STEP_VOTE, STEP_OUTCOME, STEP_DONE } step_t;

typedef struct drive {
    step_t step;
    uint64_t n, token, incarnation;
    bool commit;
} drive_t;

static void s_decide (world_t *w, drive_t *d, bool commit)
{
    d->commit = commit;
    d->step = STEP_OUTCOME;
    w->outcome = commit ? MSG_PHASE2_COMMIT : MSG_PHASE2_ROLLBACK;
    w->count[MSG_PHASE2_DONE] = 0;
}

static void s_advance (world_t *w, drive_t *d)
{
    const msg_t *reply = &w->got[MSG_EXEC_REPLY], *vote = &w->got[MSG_VOTE];
    switch (d->step) {
    case STEP_BEGIN:
        d->n++;
        d->incarnation = w->entry.incarnation;
        w->count[MSG_EXEC_REPLY] = 0;
        world_exec (w, d->n, 0, 1, "add x 1");
        d->step = STEP_EXEC;
        break;
    case STEP_EXEC:
        if (d->incarnation != w->entry.incarnation ||
            (w->count[MSG_EXEC_REPLY] && reply->exec_reply.code != TXC_OK))
            d->step = STEP_BEGIN; /* the agent has died since the statement */
        else if (w->count[MSG_EXEC_REPLY]) {
            d->token = reply->token;
            d->step = STEP_VOTE;
            w->count[MSG_VOTE] = 0;
        }
        break;
    case STEP_VOTE:
        if (w->count[MSG_VOTE])
            s_decide (w, d, vote->vote.vote == VOTE_YES);
        else
            s_ask_prepare (w, d->n, d->token);
        break;
    default:
        if (w->count[MSG_PHASE2_DONE])
            d->step = STEP_DONE;
        else
            world_decide (w, w->outcome, d->n, d->token);
    }
}

/* True if the agent crashed on the way. */
static bool s_drive (world_t *w, drive_t *d)
{
    bool crashed = false;
    for (uint64_t until = clock_ms() + WORLD_WAIT_MS; d->step != STEP_DONE;) {
        if (clock_ms() > until)
            fail_msg ("the transaction never ended (step %d)", d->step);
        if (!w->pid) {
            assert_true (WIFSIGNALED (w->status) && WTERMSIG (w->status) == SIGKILL);
            crashed = true;
            world_start (w, NULL);
        }
        if (world_ready (w)) {
            s_advance (w, d);
            world_turn (w);
        }
    }
    return crashed;
}

static void s_crash_once (const char *point)
{
    world_t w;
    drive_t d = {.step = STEP_BEGIN};
    world_open (&w, (world_config_t){0});
    world_start (&w, point);
    if (!s_drive (&w, &d)) { /* a point that the agent comes to by itself */
        for (uint64_t until = clock_ms() + WORLD_WAIT_MS; world_turn (&w);)
            if (clock_ms() > until)
                fail_msg ("the crash point %s was not reached", point);
        assert_true (WIFSIGNALED (w.status) && WTERMSIG (w.status) == SIGKILL);
        world_start (&w, NULL);
        assert_true (world_ready (&w));
    }
    assert_int_equal (w.got[MSG_PHASE2_DONE].phase2_done.heur, HEUR_NONE);
    assert_string_equal (world_value (&w, d.n + 1, "x"), d.commit ? "1" : "");
    world_await_answer (&w, BRANCHES, "\"branches\":[]");
    world_close (&w);
}

static void test_crash_at_every_point (void **state)
{
    (void) state;
    static const char *const points[] = {
        "work.before.SWEEP",        "work.after.SWEEP",       "send.before.SWEEP_REQUEST",
        "send.after.SWEEP_REQUEST", "work.before.RECOVER",    "work.after.RECOVER",
        "work.before.EXEC",         "work.after.EXEC",        "work.before.PREPARE",
        "work.after.PREPARE",       "work.before.COMMIT",     "work.after.COMMIT",
        "work.before.SCAN",         "work.after.SCAN",        "send.before.AGENT_HELLO",
        "send.after.AGENT_HELLO",   "send.before.EXEC_REPLY", "send.after.EXEC_REPLY",
        "send.before.VOTE",         "send.after.VOTE",        "send.before.PHASE2_DONE",
        "send.after.PHASE2_DONE"};
    for (size_t i = 0; i < sizeof points / sizeof *points; i++)
        s_crash_once (points[i]);
}

/* The agent is killed while a branch is in doubt, and asks for the outcome when it is back. */
static void test_in_doubt_after_kill (void **state)
{
    (void) state;
    world_t w;
    world_open (&w, (world_config_t){0});
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    uint64_t token = s_begin (&w, 1);
    assert_int_equal (s_prepare (&w, 1, token), VOTE_YES);
    world_kill (&w, SIGKILL);
    world_start (&w, NULL);
    const msg_t *inquiry = world_wait (&w, MSG_INQUIRY);
    assert_true (inquiry->token == token && inquiry->gtrid.n == 1);
    assert_true (world_ready (&w));
    assert_non_null (strstr (world_admin (&w, BRANCHES), "\"state\":\"prepared\""));
    w.outcome = MSG_PHASE2_COMMIT;
    w.count[MSG_PHASE2_DONE] = 0;
    world_wait (&w, MSG_PHASE2_DONE);
    assert_string_equal (world_value (&w, 2, "x"), "1");
    world_close (&w);
}

/* --- peers that do what they should not ------------------------------------------------------ */

/* The agent accepts the leader's messages only on the connections that it has made to the coordinator. */
static void test_client_cannot_lead (void **state)
{
    (void) state;
    world_t w;
    world_open (&w, (world_config_t){0});
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    uint64_t token = s_begin (&w, 1);
    assert_int_equal (s_prepare (&w, 1, token), VOTE_YES);
    w.count[MSG_PHASE2_DONE] = 0;
    msg_t forged = world_message (&w, MSG_PHASE2_ROLLBACK, 1, token);
    world_to_client_side (&w, &forged);
    assert_non_null (strstr (world_admin (&w, BRANCHES), "\"state\":\"prepared\""));
    assert_int_equal (w.count[MSG_PHASE2_DONE], 0);
    s_phase2 (&w, MSG_PHASE2_COMMIT, 1, token);
    assert_string_equal (world_value (&w, 2, "x"), "1");
    world_close (&w);
}

/* --- operators --------------------------------------------------------------------------------- */

enum { COMMAND = 256 };

/* Prints the command that ends the branch of transaction 1. */
static void s_resolve (char command[COMMAND], uint64_t token, const char *verdict)
{
    snprintf (command, COMMAND,
              "{\"command\":\"resolve\",\"gtrid\":\"txc-00000000000007ab.5.1p\",\"rm\":\"mem1\","
              "\"token\":\"%016lx\",\"verdict\":\"%s\"}",
              (unsigned long) token, verdict);
}

static void test_admin (void **state)
{
    (void) state;
    world_t w;
    char command[COMMAND];
    world_open (&w, (world_config_t){0});
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    const char *answer = world_admin (&w, STATUS);
    assert_non_null (strstr (answer, "\"ok\":true"));
    assert_non_null (strstr (answer, "\"role\":\"txagent\""));
    assert_non_null (strstr (answer, "\"rm\":\"mem1\""));
    assert_non_null (strstr (answer, "\"registered\":true"));
    static const char *const bad[] = {
        "", "x", "[]", "{\"command\":\"format-disk\"}", "{\"command\":\"resolve\"}",
        // the parentheses tell the compiler that no comma is missing
        ("{\"command\":\"resolve\",\"gtrid\":\"txc-00000000000007ab.5.1p\",\"rm\":\"mem1\","
         "\"token\":\"1\",\"verdict\":\"commit\"}")};
    for (size_t i = 1; i < sizeof bad / sizeof *bad; i++)
        assert_non_null (strstr (world_admin (&w, bad[i]), "\"ok\":false"));

    uint64_t token = s_begin (&w, 1);
    s_resolve (command, token, "commit");
    assert_non_null (strstr (world_admin (&w, command), "\"ok\":false")); /* not in doubt */
    assert_int_equal (s_prepare (&w, 1, token), VOTE_YES);
    assert_non_null (strstr (world_admin (&w, command), "\"ok\":true"));
    while (!w.count[MSG_PHASE2_DONE]) { /* the leader decides otherwise: a heuristic, told to it */
        world_decide (&w, MSG_PHASE2_ROLLBACK, 1, token);
        assert_true (world_turn (&w));
    }
    assert_int_equal (w.got[MSG_PHASE2_DONE].phase2_done.heur, HEUR_COMMITTED);
    assert_string_equal (world_value (&w, 2, "x"), "1");
    world_close (&w);
}

/* A read-only branch holds locks too.  An operator can end it, and this is no heuristic decision. */
static void test_an_operator_ends_what_only_read (void **state)
{
    (void) state;
    world_t w;
    char command[COMMAND];
    world_open (&w, (world_config_t){0});
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    uint64_t token = world_begin (&w, 1, "get x")->token;
    assert_int_equal (s_prepare (&w, 1, token), VOTE_READ_ONLY);
    assert_non_null (strstr (world_admin (&w, BRANCHES), "\"read-only\""));
    s_resolve (command, token, "rollback");
    assert_non_null (strstr (world_admin (&w, command), "\"ok\":true"));
    while (strstr (world_admin (&w, BRANCHES), "\"mem1\""))
        assert_true (world_turn (&w));
    s_phase2 (&w, MSG_PHASE2_COMMIT, 1, token);
    assert_int_equal (w.got[MSG_PHASE2_DONE].phase2_done.heur, HEUR_NONE);
    world_close (&w);
}

static void test_a_rejected_log_is_told_once (void **state)
{
    (void) state;
    world_t w;
    world_open (&w, (world_config_t){0});
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    w.rm_state = RM_STATE_REJECTED;
    world_await_answer (&w, STATUS, "\"rm_state\":\"rejected\",\"last_error\":\"the test says so\"");
    assert_int_equal (world_begin (&w, 1, "nop")->exec_reply.code, TXC_ELOGLOSS);
    w.rm_state = RM_STATE_ACCEPTED;
    world_await_answer (&w, STATUS, "\"rm_state\":\"accepted\"");
    s_begin (&w, 2);
    assert_int_equal (world_logged (&w, "mem1 rejects the coordinator's log: the test says so"), 1);
    world_close (&w);
}

static void test_a_lost_commit_is_listed_until_it_is_repaired (void **state)
{
    (void) state;
    world_t w;
    world_open (&w, (world_config_t){0});
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    world_await_answer (&w, LOST, "\"looking\":false,\"truncated\":false,\"lost\":[]");
    w.due =
        (marker_t){.session = WORLD_SESSION, .n = 9, .token = 0xabc, .letter = 'p', .kind = MARKER_COMMITTED};
    w.to = (cursor_t){.slot = 10, .gap = true};
    world_await_log (&w, "mem1 lacks 1 committed transactions");
    world_await_log (&w, "mem1 is older than the coordinator's history");

    world_kill (&w, SIGKILL); /* the list is in the database */
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    world_await_answer (&w, LOST,
                        "\"lost\":[{\"gtrid\":\"txc-00000000000007ab.5.9p\",\"token\":\"0000000000000abc\"");
    assert_non_null (strstr (w.body, "\"gap\":true,\"swept_slot\":10,\"n_lost\":1"));
    /* The agent shows the list before the leader has checked the markers, and refuses a repair until then. */
    world_await_answer (&w, "{\"command\":\"repaired\",\"rm\":\"mem1\"}", "\"ok\":true");
    world_await_answer (&w, LOST, "\"looking\":false,\"truncated\":false,\"lost\":[]");
    world_await_answer (&w, LOST, "\"gap\":false");
    world_close (&w);
}

/* txcoord is installed anew while a branch is prepared. */
static void test_a_branch_of_another_cluster_is_told_and_can_be_ended (void **state)
{
    (void) state;
    world_t w;
    char command[COMMAND];
    world_open (&w, (world_config_t){0});
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    uint64_t token = s_begin (&w, 1);
    assert_int_equal (s_prepare (&w, 1, token), VOTE_YES);
    world_kill (&w, SIGKILL);
    w.cluster++;
    w.outcome = MSG_PHASE2_ROLLBACK; /* the answer if the agent asked the wrong cluster */
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    world_await_log (&w, "resolve txc-00000000000007ab.5.1p");
    assert_non_null (
        strstr (world_admin (&w, BRANCHES), "\"foreign\":[{\"gtrid\":\"txc-00000000000007ab.5.1p\""));
    s_resolve (command, token, "commit");
    assert_non_null (strstr (world_admin (&w, command), "is committed by hand"));
    world_await_answer (&w, BRANCHES, "\"foreign\":[]");
    assert_string_equal (world_value (&w, 2, "x"), "1");
    assert_int_equal (world_logged (&w, "prepared branches of another cluster"), 1);
    world_close (&w);
}

static void test_a_database_without_markers_refuses_three_phase_commit (void **state)
{
    (void) state;
    for (int markers = 0; markers < 2; markers++) {
        world_t w;
        world_open (&w, (world_config_t){.plugin = markers ? "mem" : "unmarked"});
        world_start (&w, NULL);
        assert_true (world_ready (&w));
        w.mode = MODE_3PC;
        assert_int_equal (world_begin (&w, 1, "nop")->exec_reply.code, markers ? TXC_OK : TXC_EMODE);
        world_close (&w);
    }
}

/* --- start and end -------------------------------------------------------------------------------- */

static void s_wait_end (world_t *w)
{
    while (world_turn (w))
        ;
}

static void test_sigterm_drains (void **state)
{
    (void) state;
    world_t w;
    world_open (&w, (world_config_t){0});
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    uint64_t token = s_begin (&w, 1);
    kill (w.pid, SIGTERM);
    assert_int_equal (s_prepare (&w, 1, token), VOTE_YES); /* the open one may end */
    w.outcome = MSG_PHASE2_COMMIT;
    s_wait_end (&w);
    assert_true (WIFEXITED (w.status) && WEXITSTATUS (w.status) == 0);
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    assert_string_equal (world_value (&w, 100, "x"), "1");
    world_close (&w);
}

static void test_a_standby_says_so_once_and_takes_over (void **state)
{
    (void) state;
    world_t w;
    char path[96];
    world_open (&w, (world_config_t){0});
    snprintf (path, sizeof path, "%s/store.lock", w.folder);
    int lock = open (path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    assert_true (lock >= 0 && flock (lock, LOCK_EX | LOCK_NB) == 0);
    world_start (&w, NULL);
    world_wait (&w, MSG_AGENT_HELLO);
    w.client_route = net_connect (w.net, w.entry.endpoint, NULL);
    while (!strstr (world_admin (&w, STATUS), "in use by another agent"))
        assert_true (world_turn (&w));
    assert_non_null (strstr (w.body, "\"up\":false"));
    assert_false (w.entry.up);
    assert_non_null (strstr (world_admin (&w, BRANCHES), "\"standby\":true"));
    while (w.count[MSG_AGENT_HELLO] < 20) /* a second, in which the agent tries several times */
        assert_true (world_turn (&w));
    close (lock);
    assert_true (world_ready (&w));
    assert_int_equal (world_logged (&w, "waits as a standby"), 1);
    assert_int_equal (world_logged (&w, "error"), 0);
    s_begin (&w, 1);
    world_close (&w);
}

/* A three-phase commit has more members than an agent has coordinators, and all are silent.  The agent
 * connects to all of them, and still hears its clients. */
static void test_who_calls_many_peers_hears_its_clients (void **state)
{
    (void) state;
    enum { PEERS = 24 };
    world_t w;
    world_open (&w, (world_config_t){0});
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    w.mode = MODE_3PC;
    uint64_t token = s_begin (&w, 1);
    buffer_t roster = {0};
    roster_add (&roster, &(roster_entry_t){.rm = "mem1", .token = token});
    for (unsigned i = 1; i <= PEERS; i++) {
        roster_entry_t peer = {.token = i, .n_endpoints = 1};
        snprintf (peer.rm, sizeof peer.rm, "other%u", i);
        snprintf (peer.endpoints[0], sizeof peer.endpoints[0], "ipc://%s/nobody-%u", w.folder, i);
        if (i == PEERS)
            snprintf (peer.endpoints[0], sizeof peer.endpoints[0], "%s", net_endpoint (w.net, 0));
        roster_add (&roster, &peer);
    }
    msg_t prepare = world_message (&w, MSG_PREPARE, 1, token);
    prepare.prepare.count = 1;
    prepare.body = roster_finish (&roster);

    /* A leader repeats its request, which the agent drops until it has read the participants' rows. */
    for (uint64_t until = clock_ms() + WORLD_WAIT_MS; !w.count[MSG_VOTE] && clock_ms() < until;) {
        world_to_agent (&w, &prepare);
        assert_true (world_turn (&w));
    }
    blob_destroy (&prepare.body);
    assert_int_equal (w.got[MSG_VOTE].vote.vote, VOTE_YES);
    w.silent = true;
    world_wait (&w, MSG_TERMINATE); /* the last one is called, too */
    assert_non_null (strstr (world_admin (&w, STATUS), "\"ok\":true"));
    world_close (&w);
}

/* A database's error can have any encoding, and can be cut anywhere.  Operators must still see it. */
static void test_an_error_in_any_encoding_is_shown (void **state)
{
    (void) state;
    world_t w;
    world_open (&w, (world_config_t){
                        .rm = "    mem2\n        plugin = mem\n        file = /nowhere/\xe4\xf6/store\n"});
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    uint64_t until = clock_ms() + 20000;
    while (!strstr (world_admin (&w, STATUS), "store file /nowhere/?\?/store"))
        if (clock_ms() > until)
            fail_msg ("the status lacks it: %s", w.body);
    assert_non_null (strstr (w.body, "\"rm\":\"mem2\""));
    world_close (&w);
}

/* The agent reads neither a long command, nor a frame that is larger than any valid message. */
static void test_what_is_too_long_is_not_read (void **state)
{
    (void) state;
    enum { LONG = 5000, HUGE = PEER_FRAME_MAX + (1 << 20) };
    world_t w;
    world_open (&w, (world_config_t){0});
    world_start (&w, NULL);
    assert_true (world_ready (&w));
    char *text = calloc (1, LONG + 1);
    memset (text, ' ', LONG);
    memcpy (text, "{\"command\":\"status\"}", 20);
    assert_non_null (strstr (world_admin (&w, text), "longer than"));
    free (text);
    void *context = zmq_ctx_new(), *socket = zmq_socket (context, ZMQ_DEALER),
         *monitor = zmq_socket (context, ZMQ_PAIR);
    assert_true (socket && monitor);
    assert_int_equal (zmq_socket_monitor (socket, "inproc://monitor", ZMQ_EVENT_DISCONNECTED), 0);
    assert_int_equal (zmq_connect (monitor, "inproc://monitor"), 0);
    assert_int_equal (zmq_connect (socket, w.entry.endpoint), 0);
    char *frame = calloc (1, HUGE);
    assert_int_equal (zmq_send (socket, frame, HUGE, 0), HUGE);
    free (frame);
    zmq_pollitem_t item = {.socket = monitor, .events = ZMQ_POLLIN};
    assert_int_equal (zmq_poll (&item, 1, 20000), 1); /* the agent closes the connection */
    assert_non_null (strstr (world_admin (&w, STATUS), "\"malformed\":0"));
    int linger = 0;
    zmq_setsockopt (socket, ZMQ_LINGER, &linger, sizeof linger);
    zmq_close (socket);
    zmq_close (monitor);
    zmq_ctx_term (context);
    world_close (&w);
}

static void test_bad_configuration (void **state)
{
    (void) state;
    static const char *const bad[] = {"        fiel = x\n", "        fault_commit = explode\n",
                                      "        connections = 0\n", "    other\n        plugin = nosuch\n",
                                      "    other\n        file = x\n"};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        world_t w;
        world_open (&w, (world_config_t){.rm = bad[i]});
        world_start (&w, NULL);
        s_wait_end (&w);
        assert_true (WIFEXITED (w.status) && WEXITSTATUS (w.status) == 78);
        world_close (&w);
    }
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (test_commit_and_rollback),
        cmocka_unit_test (test_crash_at_every_point),
        cmocka_unit_test (test_in_doubt_after_kill),
        cmocka_unit_test (test_client_cannot_lead),
        cmocka_unit_test (test_admin),
        cmocka_unit_test (test_an_operator_ends_what_only_read),
        cmocka_unit_test (test_a_rejected_log_is_told_once),
        cmocka_unit_test (test_a_lost_commit_is_listed_until_it_is_repaired),
        cmocka_unit_test (test_a_branch_of_another_cluster_is_told_and_can_be_ended),
        cmocka_unit_test (test_a_database_without_markers_refuses_three_phase_commit),
        cmocka_unit_test (test_sigterm_drains),
        cmocka_unit_test (test_a_standby_says_so_once_and_takes_over),
        cmocka_unit_test (test_who_calls_many_peers_hears_its_clients),
        cmocka_unit_test (test_an_error_in_any_encoding_is_shown),
        cmocka_unit_test (test_what_is_too_long_is_not_read),
        cmocka_unit_test (test_bad_configuration),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
