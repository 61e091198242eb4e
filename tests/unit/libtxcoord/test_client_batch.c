/* SPDX-License-Identifier: Apache-2.0 */
/* Commits that carry statements, alone and in batches, against a peer that answers as it is told. */
#include "config.h"

#include "../test.h"

#include <unistd.h>

#include <txcoord/txc_control.h>

#include "fake_peer.h"
#include "libtxcoord/statements.h"
#include "patience.h"
#include "../../lib/last.h"

enum { LATE_MS = 600000 }; /* longer than any machine sleeps */

static const txc_tx_options_t s_batch = {.timeout_ms = LATE_MS, .grace_ms = LATE_MS, .batch = 1};

/* --- the rules -------------------------------------------------------------------- */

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
        assert_true (statements_may_share (admitted[i]));
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        assert_false (statements_may_share (others[i]));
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

/* Whether or not the callers share a batch, none of them runs again. */
static void s_assert_final (int outcome)
{
    enum { CALLERS = 4 };
    caller_t callers[CALLERS];
    fake_counts_t before = s_counts();
    fake_peer_set_outcome (s_peer, outcome, "");
    for (int i = 0; i < CALLERS; i++) {
        s_caller_init (&callers[i], s_client, &s_batch, i);
        assert_int_equal (pthread_create (&callers[i].thread, NULL, s_call, &callers[i]), 0);
    }

    for (int i = 0; i < CALLERS; i++) {
        pthread_join (callers[i].thread, NULL);
        txc_tx_t *tx = callers[i].tx;
        txc_error_info_t error = txc_tx_error (tx);
        assert_int_equal (error.code, outcome);
        assert_false (txc_error_is_retryable (&error));
        assert_memory_equal (txc_tx_gtrid (tx), "txc-", 4);
        assert_true (txc_tx_has_ended (tx));
        assert_int_equal (txc_tx_commit (tx), outcome);
        assert_int_equal (txc_tx_rollback (tx), TXC_EPROTO);
        assert_int_equal (txc_tx_cancel (tx), TXC_EPROTO);
        s_caller_fini (&callers[i], outcome);
    }
    assert_in_range (s_counts().commits - before.commits, 1, CALLERS);
}

static void test_the_outcome_of_a_batch_is_final (void **state)
{
    (void) state;
    s_assert_final (TXC_OK);
    s_assert_final (TXC_UNKNOWN);
    s_assert_final (TXC_MIXED);
    s_assert_final (TXC_HAZARD);
}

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
    assert_int_equal (txc_tx_exec_list (tx, 1, &s_good, NULL), TXC_EPROTO);
    assert_true (txc_tx_is_rollback_only (tx));
    assert_int_equal (commit_with (tx, 1, &s_good, NULL), TXC_ROLLED_BACK);
    assert_int_equal (txc_tx_error (tx).code, TXC_EPROTO);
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
    const struct CMUnitTest tests[] = {cmocka_unit_test (test_only_plain_statements_are_admitted),
                                       WITH_PEER (test_the_outcome_of_a_batch_is_final),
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
