/* SPDX-License-Identifier: Apache-2.0 */
/* Non-blocking transactions and txc_run, against a peer that answers as it is told. */
#include "config.h"

#include "../test.h"

#include <poll.h>
#include <unistd.h>

#include <txcoord/txc_async.h>
#include <txcoord/txc_control.h>

#include "fake_peer.h"
#include "../../lib/last.h"

enum { LATE_MS = 600000, MANY = 200 };

static const txc_tx_options_t s_options = {.timeout_ms = LATE_MS, .nonblocking = 1};
static const txc_statement_t s_both[] = {{.rm = "b", .sql = "SELECT 1"}, {.rm = "a", .sql = "SELECT 2"}};
static char s_folder[] = "/tmp/txc-async-XXXXXX", s_endpoint[64];
static fake_peer_t *s_peer;
static txc_client_t *s_client;

static int s_setup (void **state)
{
    (void) state;
    s_peer = fake_peer_new (s_endpoint);
    s_client = txc_client_new (s_endpoint, &(txc_client_options_t){.connect_timeout_ms = LATE_MS});
    return s_client ? 0 : -1;
}

static int s_teardown (void **state)
{
    (void) state;
    txc_client_destroy (&s_client);
    fake_peer_destroy (&s_peer);
    return 0;
}

static bool s_is_readable (int wait_ms)
{
    return poll (&(struct pollfd){.fd = txc_client_fd (s_client), .events = POLLIN}, 1, wait_ms) == 1;
}

/* Runs the event loop until *rc is known.  The data of each transaction is the variable for its code. */
static void s_loop_until (const int *rc)
{
    while (*rc == TXC_PENDING) {
        assert_true (s_is_readable (LATE_MS));
        txc_tx_t *tx = txc_client_ready (s_client);
        *(int *) txc_tx_data (tx) = txc_tx_poll (tx);
    }
}

static int s_await (txc_tx_t *tx, int rc)
{
    txc_tx_set_data (tx, &rc);
    s_loop_until (&rc);
    return rc;
}

static void s_assert_result (txc_result_t **result, const char *text)
{
    assert_non_null (*result);
    assert_string_equal (txc_result_value (*result, 0, 0, NULL), text);
    txc_result_destroy (result);
}

static void test_statements_make_the_descriptor_readable (void **state)
{
    (void) state;
    txc_result_t *results[3];
    txc_tx_t *tx = txc_tx_begin (s_client, &s_options);
    assert_int_equal (txc_tx_poll (tx), TXC_EPROTO);
    assert_int_equal (s_await (tx, txc_tx_exec (tx, "a", "x", 0, NULL, &results[0])), TXC_OK);
    txc_statement_t list[] = {{.rm = "b", .sql = "y"}, {.rm = "a", .sql = "z", .flags = TXC_LAST_STATEMENT}};
    assert_int_equal (s_await (tx, txc_tx_exec_list (tx, 2, list, &results[1])), TXC_OK);
    assert_int_equal (s_await (tx, txc_tx_commit (tx)), TXC_OK);
    s_assert_result (&results[0], "x");
    s_assert_result (&results[1], "y");
    s_assert_result (&results[2], "z");
    assert_false (s_is_readable (0));
    txc_tx_destroy (&tx);
}

static void test_a_pending_statement_can_be_given_up (void **state)
{
    (void) state;
    for (int way = 0; way < 3; way++) {
        txc_tx_t *tx = txc_tx_begin (s_client, &s_options);
        txc_statement_t list[] = {{.rm = "a", .sql = "SILENT"}, {.rm = "b", .sql = "y"}};
        assert_int_equal (txc_tx_exec_list (tx, 2, list, NULL), TXC_PENDING);
        if (way == 0)
            assert_int_equal (s_await (tx, txc_tx_rollback (tx)), TXC_OK);
        if (way == 1) {
            assert_int_equal (txc_tx_cancel (tx), TXC_OK);
            assert_int_equal (s_await (tx, TXC_PENDING), TXC_ECANCELED);
        }
        txc_tx_destroy (&tx);
        assert_null (txc_client_ready (s_client));
    }
}

/* Every third transaction is destroyed while it waits, leads or runs. */
static void s_run_many (txc_tx_options_t options)
{
    txc_tx_t *txs[MANY];
    txc_result_t *results[MANY][2];
    int codes[MANY];
    char sql[32];
    for (int i = 0; i < MANY; i++) {
        sprintf (sql, "SELECT %d", i);
        txs[i] = txc_tx_begin (s_client, &options);
        txc_tx_set_data (txs[i], &codes[i]);
        codes[i] =
            commit_with (txs[i], 2, (txc_statement_t[]){{.rm = "b", .sql = sql}, s_both[1]}, results[i]);
    }
    for (int i = 0; i < MANY; i++) {
        txc_tx_destroy (&txs[(i * 3) % (MANY - MANY % 3)]);
        sprintf (sql, "SELECT %d", i);
        if (txs[i]) {
            s_loop_until (&codes[i]);
            assert_int_equal (codes[i], TXC_OK);
            results[i][0] = results[i][0] ? results[i][0] : txc_tx_take_result (txs[i], 0);
            s_assert_result (&results[i][0], sql);
        }
        txc_result_destroy (&results[i][0]);
        txc_result_destroy (&results[i][1]);
        txc_tx_destroy (&txs[i]);
    }
}

static void test_many_shots_get_their_own_results (void **state)
{
    (void) state;
    s_run_many (s_options);
    s_run_many ((txc_tx_options_t){.timeout_ms = LATE_MS, .nonblocking = 1, .parallel = 1});
    s_run_many ((txc_tx_options_t){.timeout_ms = LATE_MS, .nonblocking = 1, .batch = 1});
}

/* ZeroMQ's own thread releases a large frame.  ThreadSanitizer runs this test, and so checks that path. */
static void test_a_large_statement_gets_its_large_result (void **state)
{
    (void) state;
    static char sql[64 << 10];
    memset (sql, 'x', sizeof sql - 1);
    txc_result_t *result;
    txc_tx_t *tx = txc_tx_begin (s_client, &s_options);
    assert_int_equal (s_await (tx, txc_tx_exec (tx, "a", sql, 0, NULL, &result)), TXC_OK);
    s_assert_result (&result, sql);
    assert_int_equal (s_await (tx, txc_tx_commit (tx)), TXC_OK);
    txc_tx_destroy (&tx);
}

/* --- txc_run -------------------------------------------------------------------------- */

typedef struct job {
    const char *sql;
    int returns, outcome, tries; /* the last two are expected */
    bool commits, cancels;
} job_t;

static int s_work (txc_tx_t *tx, void *arg)
{
    job_t *job = arg;
    job->tries--;
    txc_tx_exec (tx, "a", "x", 0, NULL, NULL);
    txc_tx_exec (tx, "b", job->sql, 0, NULL, NULL);
    if (job->cancels)
        txc_tx_cancel (tx);
    if (job->commits)
        (void) !txc_tx_commit (tx);
    return job->returns;
}

static void test_run_repeats_only_a_retryable_rollback (void **state)
{
    (void) state;
    static const char deadlock[] = "FAIL -9 40001 0";
    job_t jobs[] = {{"y", .outcome = TXC_OK, .tries = 1},
                    {"y", .returns = TXC_ETIMEDOUT, .commits = true, .outcome = TXC_ROLLED_BACK, .tries = 1},
                    {"y", .returns = TXC_ETIMEDOUT, .outcome = TXC_ROLLED_BACK, .tries = 1},
                    {"y", .outcome = TXC_UNKNOWN, .tries = 1},
                    {"y", .outcome = TXC_MIXED, .tries = 1},
                    {"y", .outcome = TXC_HAZARD, .tries = 1},
                    {"FAIL -9 23505 0", .outcome = TXC_ROLLED_BACK, .tries = 1},
                    {deadlock, .outcome = TXC_ROLLED_BACK, .tries = 3},
                    {deadlock, .returns = TXC_ERM, .outcome = TXC_ROLLED_BACK, .tries = 3},
                    {deadlock, .commits = true, .outcome = TXC_ROLLED_BACK, .tries = 3},
                    {deadlock, .cancels = true, .outcome = TXC_ROLLED_BACK, .tries = 1}};
    for (size_t i = 0; i < sizeof jobs / sizeof *jobs; i++) {
        fake_peer_set_outcome (s_peer, jobs[i].outcome, "");
        assert_int_equal (txc_run (s_client, &(txc_tx_options_t){.tries = 3}, s_work, &jobs[i]),
                          jobs[i].outcome);
        assert_int_equal (jobs[i].tries, 0);
        assert_memory_equal (txc_last_error().gtrid, "txc-", 4);
    }
    assert_int_equal (txc_run (s_client, &s_options, s_work, NULL), TXC_EINVAL);
    assert_int_equal (txc_run (s_client, NULL, NULL, NULL), TXC_EINVAL);
    assert_int_equal (txc_run (NULL, NULL, s_work, NULL), TXC_EINVAL);
}

#define WITH_PEER(test) cmocka_unit_test_setup_teardown (test, s_setup, s_teardown)

int main (void)
{
    const struct CMUnitTest tests[] = {WITH_PEER (test_statements_make_the_descriptor_readable),
                                       WITH_PEER (test_a_pending_statement_can_be_given_up),
                                       WITH_PEER (test_many_shots_get_their_own_results),
                                       WITH_PEER (test_a_large_statement_gets_its_large_result),
                                       WITH_PEER (test_run_repeats_only_a_retryable_rollback)};
    if (!mkdtemp (s_folder))
        return 1;
    snprintf (s_endpoint, sizeof s_endpoint, "ipc://%s/peer", s_folder);
    alarm (300); /* a failure can be an endless wait */
    int failed = cmocka_run_group_tests (tests, NULL, NULL);
    unlink (s_endpoint + strlen ("ipc://"));
    rmdir (s_folder);
    return failed;
}
