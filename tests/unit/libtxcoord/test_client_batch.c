/* SPDX-License-Identifier: Apache-2.0 */
/* One-shot transactions and batches: the rules of batch.c, and threads against a peer that answers as it is
 * told. */
#include "config.h"

#include "../test.h"

#include <unistd.h>

#include <txcoord/txc_control.h>

#include "fake_peer.h"
#include "libtxcoord/client.h"
#include "libtxcoord/transaction.h"
#include "patience.h"
#include "../../lib/last.h"

enum { LATE_MS = 600000 }; /* longer than any machine sleeps */

static const char *const s_rms[] = {"a", "b", "c"};
static const txc_tx_options_t s_batch = {.timeout_ms = LATE_MS, .grace_ms = LATE_MS, .batch = 1};

/* --- the rules -------------------------------------------------------------------- */

static batch_call_t s_member (void)
{
    return (batch_call_t){
        .options = &s_batch, .n_rms = 2, .rms = s_rms, .n_statements = 2, .size = 100, .deadline_ms = 1000};
}

/* Lets n members arrive at the time 0, and runs all batches at now_ms.  Returns their sizes, as "1 3 2". */
static const char *s_sizes (int n, batch_call_t *members, uint64_t now_ms)
{
    static char text[256];
    batches_t batches;
    batch_call_t *batch[BATCH_CALLS], *leader = members;
    batches_init (&batches);
    batches_arrive (&batches, leader, 0);
    int size = sprintf (text, "%d", batches_gather (&batches, leader, 0, batch));
    for (int i = 1; i < n; i++)
        batches_arrive (&batches, &members[i], 0);
    while ((leader = batches_pass (&batches, leader, now_ms)) != NULL)
        size += sprintf (text + size, " %d", batches_gather (&batches, leader, now_ms, batch));
    assert_true (list_is_empty (&batches.lanes));
    assert_int_equal (batches.n_waiting, 0);
    return text;
}

static void test_a_batch_has_limits (void **state)
{
    (void) state;
    batch_call_t members[40];
    for (int i = 0; i < 40; i++)
        members[i] = s_member();
    assert_string_equal (s_sizes (1, members, 0), "1");
    assert_string_equal (s_sizes (40, members, 0), "1 32 7");
    members[3].n_statements = BATCH_STATEMENTS - 2;
    assert_string_equal (s_sizes (6, members, 0), "1 2 2 1");
    members[3] = s_member();
    members[3].size = BATCH_BYTES + 1;
    assert_string_equal (s_sizes (6, members, 0), "1 2 1 2");
    members[3] = s_member();
    members[1].is_alone = members[3].is_alone = true;
    assert_string_equal (s_sizes (6, members, 0), "1 1 3 1");
    members[1] = members[3] = s_member();
    members[1].deadline_ms = members[3].deadline_ms = 10; /* these two would take the time of the others */
    assert_string_equal (s_sizes (6, members, 10), "1 1 3 1");
}

static bool s_meet (batch_call_t other)
{
    batches_t batches;
    batch_call_t first = s_member();
    batches_init (&batches);
    batches_arrive (&batches, &first, 0);
    batches_arrive (&batches, &other, 0);
    bool waits = other.state == BATCH_WAITS;
    batches_pass (&batches, &first, 0);
    batches_pass (&batches, &other, 0);
    return waits;
}

static void test_only_equal_kinds_meet (void **state)
{
    (void) state;
    /* A new option belongs into s_options_are_equal, and into this list.  after_try does not, because it
     * concerns only its own caller. */
    _Static_assert(offsetof (txc_tx_options_t, parent) + sizeof (void *) == sizeof (txc_tx_options_t), "");
    txc_tx_options_t options[] = {s_batch, s_batch, s_batch, s_batch, s_batch, s_batch,
                                  s_batch, s_batch, s_batch, s_batch, s_batch, s_batch};
    options[1].timeout_ms++;
    options[2].isolation = TXC_ISOLATION_SERIALIZABLE;
    options[3].commit_return = TXC_DECISION_LOGGED;
    options[4].mode = TXC_MODE_3PC;
    options[5].name = "other";
    options[6].traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    options[7].parallel = 1;
    options[8].nonblocking = 1;
    options[9].grace_ms++;
    options[10].read_only = 1;
    options[11].parent = "txc-0000000000000001.1.1p";
    batch_call_t other = s_member();
    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        other.options = &options[i];
        assert_int_equal (s_meet (other), i == 0);
    }
    other = s_member();
    other.n_rms = 3;
    assert_false (s_meet (other));
    other.n_rms = 2;
    other.rms = s_rms + 1;
    assert_false (s_meet (other));
}

static void test_a_slow_batch_loses_the_turn (void **state)
{
    (void) state;
    batches_t batches;
    batch_call_t members[] = {s_member(), s_member(), s_member(), s_member(), s_member()},
                 *batch[BATCH_CALLS];
    members[3].deadline_ms = 20;
    batches_init (&batches);
    for (int i = 0; i < 4; i++)
        batches_arrive (&batches, &members[i], 0);
    assert_int_equal (batches_review (&batches, &members[3], 19), 20);
    batches_review (&batches, &members[3], 20);
    assert_int_equal (members[3].state, BATCH_EXPIRED);
    assert_int_equal (batches_review (&batches, &members[2], BATCH_PATIENCE_MS - 1), BATCH_PATIENCE_MS);
    assert_int_equal (members[2].state, BATCH_WAITS);
    batches_review (&batches, &members[2], BATCH_PATIENCE_MS);
    assert_int_equal (batches_review (&batches, &members[1], BATCH_PATIENCE_MS), 2 * BATCH_PATIENCE_MS);
    assert_int_equal (batches_gather (&batches, &members[2], BATCH_PATIENCE_MS, batch), 2);
    batches_arrive (&batches, &members[4], 60);
    assert_null (batches_pass (&batches, &members[0], 60));
    assert_ptr_equal (batches_pass (&batches, &members[2], 60), &members[4]);
    assert_null (batches_pass (&batches, &members[4], 60));
}

static void test_a_leader_waits_briefly_for_the_previous_callers (void **state)
{
    (void) state;
    batches_t batches;
    batch_call_t members[] = {s_member(), s_member(), s_member()}, *batch[BATCH_CALLS];
    batches_init (&batches);
    batches_expect (&batches, 3, 10);
    for (int i = 0; i < 3; i++) {
        batches_arrive (&batches, &members[i], 10);
        assert_int_equal (batches_linger_ms (&batches, members, 10), i < 2 ? 10 + BATCH_LINGER_MS : 0);
        assert_int_equal (batches_linger_ms (&batches, members, 10 + BATCH_LINGER_MS), 0);
    }
    assert_int_equal (batches_gather (&batches, members, 10, batch), 3);
    assert_null (batches_pass (&batches, members, 10));

    batches_expect (&batches, 1, 20); /* a single caller never waits for itself */
    members[0] = s_member();
    batches_arrive (&batches, members, 20);
    assert_int_equal (batches_linger_ms (&batches, members, 20), 0);
    assert_null (batches_pass (&batches, members, 20));
}

static void test_batches_overlap_only_if_waiting_gains_nothing (void **state)
{
    (void) state;
    for (txc_isolation_t level = TXC_ISOLATION_DEFAULT; level <= TXC_ISOLATION_SERIALIZABLE; level++) {
        bool has_snapshot = level >= TXC_ISOLATION_REPEATABLE_READ;
        txc_tx_options_t options = {.isolation = level};
        batch_call_t members[1 + BATCH_CALLS];
        batches_t batches;
        batches_init (&batches);
        for (int i = 0; i <= BATCH_CALLS; i++) {
            members[i] = s_member();
            members[i].options = &options;
            batches_arrive (&batches, &members[i], 0);
            assert_int_equal (batch_may_overlap (members, 0), !has_snapshot && i == BATCH_CALLS);
            assert_int_equal (batch_may_overlap (members, BATCH_SLOW_MS), !has_snapshot);
        }
        for (batch_call_t *leader = members; leader;)
            leader = batches_pass (&batches, leader, 0);
    }
}

static void test_only_plain_statements_are_admitted (void **state)
{
    (void) state;
    static const char *const admitted[] = {"UPDATE t SET a = 1", "\n  insert\tinto t VALUES (1)",
                                           "(SELECT 1)", "WITH x AS (SELECT 1) DELETE FROM t"};
    static const char *const others[] = {"SAVEPOINT s",
                                         "ROLLBACK TO s",
                                         "SET LOCAL search_path = x",
                                         "CALL p()",
                                         "SELECT Set_Config('a.b', 'c', true)",
                                         "/*! SET a = 1, */ SELECT 1",
                                         "update_order x",
                                         "update",
                                         ""};
    for (size_t i = 0; i < sizeof admitted / sizeof *admitted; i++)
        assert_true (batch_admits (admitted[i]));
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        assert_false (batch_admits (others[i]));
}

static void test_only_a_rollback_runs_again (void **state)
{
    (void) state;
    for (int outcome = TXC_EROWS; outcome <= TXC_FORGOTTEN; outcome++) {
        assert_int_equal (batch_runs_again (2, outcome, NULL), outcome == TXC_ROLLED_BACK);
        assert_false (batch_runs_again (1, outcome, NULL));
    }
}

/* --- threads ------------------------------------------------------------------------ */

static char s_folder[] = "/tmp/txc-batch-XXXXXX", s_endpoint[64];
static fake_peer_t *s_peer;
static txc_client_t *s_client;

static txc_client_t *s_client_new (void)
{
    txc_client_t *client =
        txc_client_new (s_endpoint, &(txc_client_options_t){.connect_timeout_ms = LATE_MS});
    assert_non_null (client);
    return client;
}

static int s_setup (void **state)
{
    (void) state;
    s_peer = fake_peer_new (s_endpoint);
    s_client = s_client_new();
    return 0;
}

static int s_teardown (void **state)
{
    (void) state;
    txc_client_destroy (&s_client);
    fake_peer_destroy (&s_peer);
    return 0;
}

static fake_counts_t s_counts (void)
{
    fake_counts_t counts;
    fake_peer_counts (s_peer, &counts);
    return counts;
}

typedef struct caller {
    txc_tx_t *tx;
    char sql[3][24];
    txc_result_t *results[3];
    int outcome;
    pthread_t thread;
} caller_t;

static void *s_call (void *arg)
{
    caller_t *self = arg;
    txc_statement_t statements[] = {
        {.rm = "a", .sql = self->sql[0]}, {.rm = "b", .sql = self->sql[1]}, {.rm = "a", .sql = self->sql[2]}};
    self->outcome = commit_with (self->tx, 3, statements, self->results);
    return NULL;
}

static void s_caller_init (caller_t *self, txc_client_t *client, const txc_tx_options_t *options, int number)
{
    self->tx = txc_tx_begin (client, options);
    assert_non_null (self->tx);
    for (int i = 0; i < 3; i++)
        snprintf (self->sql[i], sizeof self->sql[i], "SELECT %d", (number & 0xff) * 10 + i);
}

/* The peer answers a statement with its text. */
static void s_caller_fini (caller_t *self, int outcome)
{
    assert_int_equal (self->outcome, outcome);
    assert_int_equal (txc_tx_report (self->tx)->failed_statement, -1);
    for (int i = 0; i < 3; i++) {
        if (outcome == TXC_OK)
            assert_string_equal (txc_result_value (self->results[i], 0, 0, NULL), self->sql[i]);
        else
            assert_null (self->results[i]);
        txc_result_destroy (&self->results[i]);
    }
    txc_tx_destroy (&self->tx);
}

/* The test plays a leader that keeps the turn of this kind for as long as the test likes. */
typedef struct turn {
    shot_t shot;
    engine_t *engine;
} turn_t;

static batches_t *s_lock (turn_t *self)
{
    loop_lock (&self->engine->loop);
    return &self->engine->shots.batches;
}

static void s_unlock (turn_t *self)
{
    loop_unlock (&self->engine->loop);
}

static void s_take_turn (turn_t *self, const txc_tx_options_t *options, uint32_t patience)
{
    *self = (turn_t){{.state = SHOT_RUNS, .batch = s_member()}, client_engine (s_client)};
    self->shot.batch.options = options;
    s_lock (self)->patience_ms = patience;
    batches_arrive (&self->engine->shots.batches, &self->shot.batch, shell_now_ms());
    s_unlock (self);
}

/* Returns the member that leads now, or NULL. */
static batch_call_t *s_drop_turn (turn_t *self)
{
    batch_call_t *next = batches_pass (s_lock (self), &self->shot.batch, shell_now_ms());
    if (next)
        loop_wake (&self->engine->loop, CONTAINER (next, shot_t, batch)->caller->waiter);
    s_unlock (self);
    engine_unref (&self->engine);
    return next;
}

enum { CALLERS = 4 };

/* Runs the callers as one batch. */
static void s_run_together (caller_t callers[CALLERS])
{
    turn_t turn;
    s_take_turn (&turn, &s_batch, LATE_MS);
    for (int i = 0; i < CALLERS; i++) {
        s_caller_init (&callers[i], s_client, &s_batch, i);
        assert_int_equal (pthread_create (&callers[i].thread, NULL, s_call, &callers[i]), 0);
    }
    for (uint32_t n = 0; n < CALLERS; usleep (1000)) {
        n = s_lock (&turn)->n_waiting;
        s_unlock (&turn);
    }
    s_drop_turn (&turn);
    for (int i = 0; i < CALLERS; i++)
        pthread_join (callers[i].thread, NULL);
}

static void s_assert_shared (int outcome)
{
    caller_t callers[CALLERS];
    fake_counts_t before = s_counts();
    fake_peer_set_outcome (s_peer, outcome, "about another caller");
    s_run_together (callers);
    assert_int_equal (s_counts().statements - before.statements, 2);
    assert_int_equal (s_counts().commits - before.commits, 1);
    for (int i = CALLERS - 1; i >= 0; i--) {
        txc_tx_t *tx = callers[i].tx;
        txc_error_info_t error = txc_tx_error (tx);
        assert_int_equal (error.code, outcome);
        assert_false (txc_error_is_retryable (&error));
        assert_null (strstr (error.text, "another caller"));
        assert_memory_equal (txc_tx_gtrid (tx), "txc-", 4);
        assert_string_equal (txc_tx_gtrid (tx), txc_tx_gtrid (callers[0].tx));
        /* The handle must not answer for an empty transaction of its own. */
        assert_true (txc_tx_has_ended (tx));
        assert_int_equal (txc_tx_commit (tx), outcome);
        assert_int_equal (txc_tx_rollback (tx), TXC_EPROTO);
        assert_int_equal (txc_tx_cancel (tx), TXC_EPROTO);
        s_caller_fini (&callers[i], outcome);
    }
}

static void test_calls_share_a_commit_and_get_their_own_results (void **state)
{
    (void) state;
    s_assert_shared (TXC_OK);
}

static void test_nothing_runs_again_after_an_unknown_outcome (void **state)
{
    (void) state;
    s_assert_shared (TXC_UNKNOWN);
    s_assert_shared (TXC_MIXED);
    s_assert_shared (TXC_HAZARD);
}

static void test_each_runs_alone_once_after_a_rollback (void **state)
{
    (void) state;
    caller_t callers[CALLERS];
    fake_counts_t before = s_counts();
    fake_peer_set_outcome (s_peer, TXC_ROLLED_BACK, "no");
    s_run_together (callers);
    assert_int_equal (s_counts().commits - before.commits, 1 + CALLERS);
    for (int i = 1; i < CALLERS; i++)
        assert_string_not_equal (txc_tx_gtrid (callers[i].tx), txc_tx_gtrid (callers[i - 1].tx));
    for (int i = 0; i < CALLERS; i++)
        s_caller_fini (&callers[i], TXC_ROLLED_BACK);
}

/* One member may wait for a lock until the batch's time-out.  The others then need time to run alone. */
static void test_a_batch_leaves_its_calls_half_of_their_time (void **state)
{
    (void) state;
    s_assert_shared (TXC_OK);
    assert_in_range (s_counts().timeout_ms, 1, LATE_MS / 2);
    test_each_runs_alone_once_after_a_rollback (state);
    assert_in_range (s_counts().timeout_ms, LATE_MS / 2 + 1, LATE_MS);
}

/* Runs one caller while the test keeps the turn. */
static void s_run_beside (txc_client_t *client, uint32_t timeout_ms, uint32_t patience, const char *sql,
                          int outcome)
{
    txc_tx_options_t options = {.timeout_ms = timeout_ms, .grace_ms = LATE_MS, .batch = 1};
    turn_t turn;
    caller_t caller;
    s_take_turn (&turn, &options, patience);
    s_caller_init (&caller, client, &options, 0);
    strcpy (caller.sql[2], sql);
    s_call (&caller);
    assert_int_equal (txc_tx_error (caller.tx).code, outcome == TXC_OK ? TXC_OK : TXC_ETIMEDOUT);
    s_caller_fini (&caller, outcome);
    assert_null (s_drop_turn (&turn));
}

/* A client has one key.  If the other client's caller joined this client's queue, it would never return. */
static void test_another_key_shares_no_batch (void **state)
{
    (void) state;
    txc_client_t *other = s_client_new();
    s_run_beside (other, LATE_MS, LATE_MS, "SELECT 1", TXC_OK);
    txc_client_destroy (&other);
}

static void test_a_blocked_batch_holds_nobody_for_long (void **state)
{
    (void) state;
    s_run_beside (s_client, 20, LATE_MS, "SELECT 1", TXC_ROLLED_BACK);
    assert_int_equal (s_counts().statements, 0);
    s_run_beside (s_client, LATE_MS, BATCH_PATIENCE_MS, "SELECT 1", TXC_OK);
    s_run_beside (s_client, LATE_MS, LATE_MS, "SAVEPOINT s", TXC_OK);
}

/* With little patience, turns are also taken away while members time out of their sleep. */
static void *s_call_often (void *arg)
{
    for (int i = 0; i < 50; i++) {
        caller_t caller;
        s_caller_init (&caller, s_client, &s_batch, *(int *) arg);
        s_call (&caller);
        s_caller_fini (&caller, TXC_OK);
    }
    return NULL;
}

static void test_many_threads (void **state)
{
    (void) state;
    pthread_t threads[16];
    int numbers[16];
    turn_t turn;
    s_take_turn (&turn, &s_batch, 1);
    s_drop_turn (&turn);
    for (int i = 0; i < 16; i++) {
        numbers[i] = i;
        assert_int_equal (pthread_create (&threads[i], NULL, s_call_often, &numbers[i]), 0);
    }
    for (int i = 0; i < 16; i++)
        pthread_join (threads[i], NULL);
}

/* --- single calls -------------------------------------------------------------------- */

static const txc_statement_t s_good = {.rm = "a", .sql = "SELECT 1"};

static void *s_call_without_results (void *arg)
{
    bool fails = *(const bool *) arg;
    txc_statement_t statements[] = {s_good, {.rm = "b", .sql = fails ? "FAIL -9 40001 0" : "SELECT 1"}};
    for (int i = 0; i < 20; i++) {
        txc_tx_t *tx = txc_tx_begin (s_client, &(txc_tx_options_t){.parallel = i % 2});
        assert_int_equal (commit_with (tx, 2, statements, NULL), fails ? TXC_ROLLED_BACK : TXC_OK);
        txc_tx_destroy (&tx);
    }
    return NULL;
}

static void s_run_without_results (bool fails)
{
    pthread_t threads[16];
    for (int i = 0; i < 16; i++)
        assert_int_equal (pthread_create (&threads[i], NULL, s_call_without_results, &fails), 0);
    for (int i = 0; i < 16; i++)
        pthread_join (threads[i], NULL);
}

/* The polling thread begins the commits of the others, but never after a failed statement. */
static void test_many_threads_without_results (void **state)
{
    (void) state;
    fake_peer_set_outcome (s_peer, TXC_ROLLED_BACK, "");
    s_run_without_results (true);
    assert_int_equal (s_counts().commits, 0);
    fake_peer_set_outcome (s_peer, TXC_OK, "");
    s_run_without_results (false);
    assert_true (s_counts().commits >= 16 * 20);
}

static void test_one_resource_manager_commits_in_one_phase (void **state)
{
    (void) state;
    txc_tx_t *tx = txc_tx_begin (s_client, NULL);
    assert_int_equal (commit_with (tx, 2, (txc_statement_t[]){s_good, s_good}, NULL), TXC_OK);
    assert_int_equal (txc_tx_exec_at_commit (tx, 1, &s_good), TXC_EPROTO);
    fake_counts_t counts = s_counts();
    assert_true (counts.statements == 1 && counts.one_phase == 1 && counts.commits == 0);
    txc_tx_destroy (&tx);
}

static void s_assert_refused (int n, const txc_statement_t *statements, int code, int index)
{
    for (int batch = 0; batch < 2; batch++) {
        txc_tx_t *tx = txc_tx_begin (s_client, &(txc_tx_options_t){.batch = batch});
        assert_int_equal (commit_with (tx, n, statements, NULL), code);
        assert_int_equal (txc_tx_error (tx).code, code);
        assert_int_equal (txc_tx_report (tx)->failed_statement, index);
        assert_int_equal (txc_tx_commit (tx), TXC_ROLLED_BACK);
        txc_tx_destroy (&tx);
    }
}

static void test_wrong_arguments_send_nothing (void **state)
{
    (void) state;
    static const txc_statement_t wrong[] = {{.sql = "x"},
                                            {.rm = "A!", .sql = "x"},
                                            {.rm = "a"},
                                            {.rm = "a", .sql = ""},
                                            {.rm = "a", .sql = "x", .n_params = 1},
                                            {.rm = "a", .sql = "x", .rows = 1},
                                            {.rm = "a", .sql = "x", .rows = TXC_ROWS (-1)}};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        s_assert_refused (2, (txc_statement_t[]){s_good, wrong[i]}, TXC_EINVAL, 1);
    s_assert_refused (-1, &s_good, TXC_EINVAL, -1);
    s_assert_refused (1, NULL, TXC_EINVAL, -1);

    static txc_statement_t many[BRANCHES_MAX + 1];
    static char names[BRANCHES_MAX + 1][16];
    for (int i = 0; i <= BRANCHES_MAX; i++) {
        snprintf (names[i], sizeof names[i], "r%d", i);
        many[i] = (txc_statement_t){.rm = names[i], .sql = "x"};
    }
    s_assert_refused (BRANCHES_MAX + 1, many, TXC_ELIMIT, BRANCHES_MAX);
    assert_int_equal (commit_with (NULL, 1, &s_good, NULL), TXC_EINVAL);
    assert_null (txc_tx_begin (s_client, &(txc_tx_options_t){.recorded = 1, .batch = 1}));
    assert_int_equal (s_counts().statements, 0);
}

static void test_no_option_is_silently_ignored (void **state)
{
    (void) state;
    txc_tx_t *tx = txc_tx_begin (s_client, &s_batch);
    assert_string_equal (txc_tx_gtrid (tx), "");
    assert_int_equal (txc_tx_set_rollback_only (tx, NULL), TXC_EPROTO);
    assert_int_equal (commit_with (tx, 1, &s_good, NULL), TXC_EPROTO);
    txc_tx_destroy (&tx);
    assert_int_equal (s_counts().statements, 0);
}

/* The first call's commit must not pass for the outcome of the second call's statements. */
static void test_a_second_call_is_refused_after_an_unknown_outcome (void **state)
{
    (void) state;
    txc_tx_t *tx = txc_tx_begin (s_client, &(txc_tx_options_t){.recorded = 1});
    fake_peer_set_outcome (s_peer, TXC_PENDING, NULL);
    assert_int_equal (txc_tx_commit_within (tx, 1), TXC_UNKNOWN);
    assert_int_equal (commit_with (tx, 1, &s_good, NULL), TXC_EPROTO);
    txc_tx_destroy (&tx);
    fake_peer_set_outcome (s_peer, TXC_OK, NULL);
}

#define WITH_PEER(test) cmocka_unit_test_setup_teardown (test, s_setup, s_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (test_a_batch_has_limits),
        cmocka_unit_test (test_only_equal_kinds_meet),
        cmocka_unit_test (test_a_slow_batch_loses_the_turn),
        cmocka_unit_test (test_a_leader_waits_briefly_for_the_previous_callers),
        cmocka_unit_test (test_batches_overlap_only_if_waiting_gains_nothing),
        cmocka_unit_test (test_only_plain_statements_are_admitted),
        cmocka_unit_test (test_only_a_rollback_runs_again),
        WITH_PEER (test_calls_share_a_commit_and_get_their_own_results),
        WITH_PEER (test_nothing_runs_again_after_an_unknown_outcome),
        WITH_PEER (test_each_runs_alone_once_after_a_rollback),
        WITH_PEER (test_a_batch_leaves_its_calls_half_of_their_time),
        WITH_PEER (test_another_key_shares_no_batch),
        WITH_PEER (test_a_blocked_batch_holds_nobody_for_long),
        WITH_PEER (test_many_threads),
        WITH_PEER (test_many_threads_without_results),
        WITH_PEER (test_one_resource_manager_commits_in_one_phase),
        WITH_PEER (test_wrong_arguments_send_nothing),
        WITH_PEER (test_no_option_is_silently_ignored),
        WITH_PEER (test_a_second_call_is_refused_after_an_unknown_outcome)};
    if (!mkdtemp (s_folder))
        return 1;
    snprintf (s_endpoint, sizeof s_endpoint, "ipc://%s/peer", s_folder);
    patience_ms = LATE_MS; /* no request is repeated, so the peer's counts equal the test's calls */
    alarm (300);           /* a failure can be an endless wait */
    int failed = cmocka_run_group_tests (tests, NULL, NULL);
    unlink (s_endpoint + strlen ("ipc://"));
    rmdir (s_folder);
    return failed;
}
