/* SPDX-License-Identifier: Apache-2.0 */
/* The library's public functions, against a coordinator and an agent that answer as they are told. */
#include "config.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include <txcoord/txc_steps.h>
#include <txcoord/txc_control.h>
#include <txcoord/txc_propagation.h>

#include "../../lib/last.h"

#include "base/bounds.h"
#include "fake_peer.h"
#include "patience.h"

static char s_folder[] = "/tmp/txc-client-XXXXXX";
static char s_endpoint[64];
static fake_peer_t *s_peer;
static txc_client_t *s_client;

/* Longer than any machine sleeps. */
enum { LATE_MS = 60000 };

static const txc_client_options_t s_options = {.connect_timeout_ms = LATE_MS};

static int s_setup_asking (void **state)
{
    (void) state;
    s_peer = fake_peer_new (s_endpoint);
    s_client = txc_client_new (s_endpoint, &s_options);
    return s_client ? 0 : -1;
}

/* Sets up a client that never repeats a request, so that the peer's counts equal the test's calls. */
static int s_setup (void **state)
{
    patience_ms = LATE_MS;
    int rc = s_setup_asking (state);
    patience_ms = 0;
    return rc;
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

static txc_tx_t *s_begin (void)
{
    txc_tx_t *tx = txc_tx_begin (s_client, NULL);
    assert_non_null (tx);
    return tx;
}

/* A transaction with a branch at both. */
static txc_tx_t *s_begin_two (void)
{
    txc_tx_t *tx = s_begin();
    assert_int_equal (txc_tx_exec (tx, "a", "x", 0, NULL, NULL), TXC_OK);
    assert_int_equal (txc_tx_exec (tx, "b", "y", 0, NULL, NULL), TXC_OK);
    return tx;
}

/* --- what goes well --------------------------------------------------------------- */

static void test_transfer (void **state)
{
    (void) state;
    txc_tx_t *tx = s_begin();
    assert_int_equal (strncmp (txc_tx_gtrid (tx), "txc-", 4), 0);
    txc_result_t *result;
    assert_int_equal (txc_tx_exec (tx, "a", "debit", 0, NULL, &result), TXC_OK);
    assert_int_equal (txc_result_rows (result), 1);
    assert_int_equal (txc_result_columns (result), 1);
    assert_string_equal (txc_result_name (result, 0), "sql");
    assert_int_equal (txc_result_column (result, "sql"), 0);
    assert_int_equal (txc_result_column (result, "sq"), -1);
    assert_string_equal (txc_result_type (result, 0), "text");
    size_t size;
    assert_string_equal (txc_result_value (result, 0, 0, &size), "debit");
    assert_int_equal (size, 5);
    const char *strings[1];
    assert_int_equal (txc_result_strings (result, strings), 1);
    assert_string_equal (strings[0], "debit");
    assert_true (txc_result_is_null (result, 1, 0));
    assert_int_equal (txc_result_affected (result), 1);
    assert_string_equal (txc_result_tag (result), "FAKE 1");
    txc_result_destroy (&result);
    assert_null (result);
    assert_int_equal (exec_last (tx, "b", "credit", 0, NULL, NULL), TXC_OK);
    assert_int_equal (txc_tx_commit (tx), TXC_OK);
    assert_int_equal (txc_tx_error (tx).code, TXC_OK);
    txc_tx_destroy (&tx);
    assert_null (tx);
    assert_int_equal (s_counts().commits, 1);
}

static void test_one_branch (void **state)
{
    (void) state;
    txc_tx_t *tx = s_begin();
    assert_int_equal (txc_tx_exec (tx, "a", "x", 0, NULL, NULL), TXC_OK);
    assert_int_equal (txc_tx_commit (tx), TXC_OK);
    txc_tx_destroy (&tx);
    assert_int_equal (s_counts().one_phase, 1);
    assert_int_equal (s_counts().commits, 0);
}

static void test_parameters (void **state)
{
    (void) state;
    txc_tx_t *tx = s_begin();
    txc_param_t params[40] = {{.value = "text"}, {.value = NULL}, {.value = "a\0b", .size = 3}};
    assert_int_equal (txc_tx_exec (tx, "a", "x", 3, params, NULL), TXC_OK);
    assert_int_equal (txc_tx_exec (tx, "a", "x", 40, params, NULL), TXC_OK);
    txc_tx_destroy (&tx);
}

static void test_a_failed_list_gives_no_results (void **state)
{
    (void) state;
    const struct {
        txc_statement_t second;
        int code, index;
    } cases[] = {{{.rm = "b", .sql = "y", .flags = 2}, TXC_EINVAL, 1},
                 {{.rm = "a", .sql = "y"}, TXC_EINVAL, 1},
                 {{.rm = "nobody", .sql = "y"}, TXC_ENORM, -1}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        txc_statement_t list[] = {{.rm = "a", .sql = "x", .flags = TXC_LAST_STATEMENT}, cases[i].second};
        txc_result_t *results[2];
        txc_tx_t *tx = s_begin();
        assert_int_equal (txc_tx_exec_list (tx, 2, list, results), cases[i].code);
        assert_int_equal (txc_tx_report (tx)->failed_statement, cases[i].index);
        assert_true (!results[0] && !results[1]);
        assert_true (txc_tx_is_rollback_only (tx));
        txc_tx_destroy (&tx);
    }
}

static void test_savepoints (void **state)
{
    (void) state;
    txc_tx_t *tx = s_begin();
    assert_int_equal (txc_tx_savepoint (tx, "a", "one"), TXC_OK);
    assert_int_equal (txc_tx_rollback_to_savepoint (tx, "a", "one"), TXC_OK);
    assert_int_equal (txc_tx_release_savepoint (tx, "a", "one"), TXC_OK);
    char name[65];
    memset (name, 'x', 64);
    name[64] = '\0';
    assert_int_equal (txc_tx_savepoint (tx, "a", name + 1), TXC_OK);
    static const char *const wrong[] = {"", "1a", "a b", "a;", "a'", "\xc3\xa9"};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        assert_int_equal (txc_tx_savepoint (tx, "a", wrong[i]), TXC_EINVAL);
    assert_int_equal (txc_tx_savepoint (tx, "a", name), TXC_EINVAL);
    assert_int_equal (txc_tx_savepoint (tx, "a", NULL), TXC_EINVAL);
    assert_true (txc_tx_is_rollback_only (tx));
    txc_tx_destroy (&tx);
}

static void test_outcomes (void **state)
{
    (void) state;
    static const int codes[] = {TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD};
    for (size_t i = 0; i < 3; i++) {
        fake_peer_set_outcome (s_peer, codes[i], "why");
        txc_tx_t *tx = s_begin_two();
        assert_int_equal (txc_tx_commit (tx), codes[i]);
        txc_error_info_t error = txc_tx_error (tx);
        assert_string_equal (error.text, "why");
        assert_int_equal (txc_error_is_retryable (&error), codes[i] == TXC_ROLLED_BACK);
        assert_int_equal (txc_tx_rollback (tx), codes[i] == TXC_ROLLED_BACK ? TXC_OK : TXC_EPROTO);
        txc_tx_destroy (&tx);
    }
}

/* --- what goes wrong ------------------------------------------------------------------ */

static void test_statement_fails (void **state)
{
    (void) state;
    txc_tx_t *tx = s_begin();
    txc_result_t *result = (txc_result_t *) &state;
    assert_int_equal (txc_tx_exec (tx, "a", "FAIL -9 40001 1213", 0, NULL, &result), TXC_ERM);
    assert_null (result);
    txc_error_info_t error = txc_tx_error (tx);
    assert_int_equal (error.code, TXC_ERM);
    assert_int_equal (error.native, 1213);
    assert_string_equal (error.sqlstate, "40001");
    assert_string_equal (error.text, "as it was asked to");
    assert_true (txc_error_is_retryable (&error));
    /* The refusal of what comes after tells the first cause. */
    assert_int_equal (txc_tx_exec (tx, "a", "x", 0, NULL, NULL), TXC_EBRANCH);
    assert_string_equal (txc_tx_error (tx).sqlstate, "40001");
    assert_int_equal (txc_tx_commit (tx), TXC_ROLLED_BACK);
    assert_string_equal (txc_tx_error (tx).sqlstate, "40001");
    txc_tx_destroy (&tx);

    tx = s_begin();
    assert_int_equal (txc_tx_exec (tx, "a", "FAIL -9 23505 1062", 0, NULL, NULL), TXC_ERM);
    assert_int_equal (txc_tx_exec (tx, "b", "x", 0, NULL, NULL), TXC_EBRANCH);
    error = txc_tx_error (tx);
    assert_false (txc_error_is_retryable (&error));
    assert_int_equal (txc_tx_rollback (tx), TXC_OK);
    assert_int_equal (txc_tx_rollback (tx), TXC_OK);
    txc_tx_destroy (&tx);
}

static void test_unknown_rm (void **state)
{
    (void) state;
    txc_tx_t *tx = s_begin();
    assert_int_equal (txc_tx_exec (tx, "nobody", "x", 0, NULL, NULL), TXC_ENORM);
    txc_tx_destroy (&tx);
}

static void test_time_out (void **state)
{
    (void) state;
    txc_tx_t *tx = txc_tx_begin (s_client, &(txc_tx_options_t){.timeout_ms = 100});
    assert_int_equal (txc_tx_exec (tx, "a", "SILENT", 0, NULL, NULL), TXC_ETIMEDOUT);
    txc_error_info_t error = txc_tx_error (tx);
    assert_false (txc_error_is_retryable (&error));
    assert_int_equal (txc_tx_commit (tx), TXC_ROLLED_BACK);
    txc_tx_destroy (&tx);
}

static void *s_exec_silent (void *tx)
{
    return (void *) (intptr_t) txc_tx_exec (tx, "a", "SILENT", 0, NULL, NULL);
}

static void test_cancel (void **state)
{
    (void) state;
    txc_tx_t *tx = s_begin();
    pthread_t thread;
    void *rc;
    assert_int_equal (pthread_create (&thread, NULL, s_exec_silent, tx), 0);
    while (s_counts().statements == 0)
        sched_yield();
    assert_int_equal (txc_tx_cancel (tx), TXC_OK);
    assert_int_equal (pthread_join (thread, &rc), 0);
    assert_int_equal ((intptr_t) rc, TXC_ECANCELED);
    assert_int_equal (txc_tx_cancel (tx), TXC_OK); /* again */
    assert_int_equal (txc_tx_exec (tx, "a", "x", 0, NULL, NULL), TXC_ECANCELED);
    assert_int_equal (txc_tx_rollback (tx), TXC_OK);
    assert_int_equal (s_counts().rollbacks, 1);
    txc_tx_destroy (&tx);

    tx = s_begin_two();
    assert_int_equal (txc_tx_commit (tx), TXC_OK);
    assert_int_equal (txc_tx_cancel (tx), TXC_EPROTO);
    txc_tx_destroy (&tx);
    assert_int_equal (txc_tx_cancel (NULL), TXC_EINVAL);
}

/* A commit that gets no answer is asked again, and is never told as rolled back meanwhile. */
static void test_lost_answer (void **state)
{
    (void) state;
    fake_peer_set_outcome (s_peer, TXC_PENDING, "");
    txc_tx_t *tx = s_begin_two();
    assert_int_equal (txc_tx_commit_start (tx, TXC_DEFAULT_WAIT), TXC_OK);
    assert_int_equal (txc_tx_commit_within (tx, 1), TXC_EPROTO); /* The commit is already running. */
    while (s_counts().commits < 2)
        assert_int_equal (txc_tx_poll (tx), TXC_PENDING);
    fake_peer_set_outcome (s_peer, TXC_OK, "");
    assert_int_equal (txc_tx_commit (tx), TXC_OK);
    txc_tx_destroy (&tx);
}

/* Although the transaction has a minute left. */
static void test_commit_within (void **state)
{
    (void) state;
    fake_peer_set_outcome (s_peer, TXC_PENDING, "");
    txc_tx_t *tx = s_begin_two();
    assert_int_equal (txc_tx_commit_within (tx, 50), TXC_UNKNOWN);
    assert_int_equal (txc_tx_commit_within (tx, 50), TXC_UNKNOWN);
    fake_peer_set_outcome (s_peer, TXC_OK, "");
    assert_int_equal (txc_tx_commit_within (tx, LATE_MS), TXC_OK); /* waits on */
    assert_int_equal (txc_tx_commit_within (NULL, 50), TXC_EINVAL);
    txc_tx_destroy (&tx);
}

static void test_ask_for_outcome (void **state)
{
    (void) state;
    static const char other[] = "txc-000000000000fa4e.99.1p";
    fake_peer_set_outcome (s_peer, TXC_PENDING, "");
    assert_int_equal (txc_client_outcome (s_client, other, 50), TXC_UNKNOWN);
    fake_peer_set_outcome (s_peer, TXC_HAZARD, "");
    assert_int_equal (txc_client_outcome (s_client, other, LATE_MS), TXC_HAZARD);
    txc_tx_t *tx = s_begin();
    char gtrid[GTRID_MAX + 1];
    strcpy (gtrid, txc_tx_gtrid (tx));
    txc_tx_destroy (&tx);
    assert_int_equal (txc_client_outcome (s_client, gtrid, LATE_MS), TXC_ROLLED_BACK);
}

static void test_no_coordinator (void **state)
{
    (void) state;
    fake_peer_set_silent (s_peer, true);
    txc_client_options_t options = {.connect_timeout_ms = 50};
    assert_null (txc_client_new (s_endpoint, &options));
    assert_int_equal (txc_last_error().code, TXC_ECONN);
    assert_non_null (strstr (txc_last_error().text, s_endpoint));
    fake_peer_set_silent (s_peer, false);
}

/* The session was closed behind the application's back: the next transaction is in a new one. */
static void test_session_closed (void **state)
{
    (void) state;
    txc_tx_t *tx = s_begin_two();
    fake_peer_close_sessions (s_peer);
    while (s_counts().opened < 2) /* the keeper finds out with its next keepalive */
        poll (NULL, 0, 5);
    txc_tx_t *next = s_begin_two();
    assert_string_not_equal (txc_tx_gtrid (tx), txc_tx_gtrid (next));
    int rc = txc_tx_exec (tx, "a", "x", 0, NULL, NULL);
    assert_true (rc == TXC_ESESSION || rc == TXC_EBRANCH);
    assert_int_equal (txc_tx_commit (next), TXC_OK);
    txc_tx_destroy (&next);
    txc_tx_destroy (&tx);
}

static void test_the_version_is_that_of_the_package (void **state)
{
    (void) state;
    assert_string_equal (txc_version(), PACKAGE_VERSION);
}

static void test_an_ended_transaction_repeats_its_outcome (void **state)
{
    (void) state;
    static const int outcomes[] = {TXC_OK, TXC_ROLLED_BACK, TXC_MIXED};
    for (size_t i = 0; i < sizeof outcomes / sizeof *outcomes; i++) {
        fake_peer_set_outcome (s_peer, outcomes[i], "");
        txc_tx_t *tx = s_begin_two();
        assert_int_equal (txc_tx_report (tx)->outcome, TXC_PENDING);
        assert_int_equal (txc_tx_commit (tx), outcomes[i]);
        assert_int_equal (txc_tx_exec (tx, "a", "x", 0, NULL, NULL), TXC_EPROTO);
        assert_int_equal (txc_tx_report (tx)->outcome, outcomes[i]);
        assert_int_equal (txc_tx_report (tx)->may_be_committed, outcomes[i] != TXC_ROLLED_BACK);
        assert_int_equal (txc_tx_commit (tx), outcomes[i]);
        txc_tx_destroy (&tx);
    }
}

static const txc_statement_t s_both[] = {{.rm = "a", .sql = "x"}, {.rm = "b", .sql = "y"}};

static int s_add_a_statement (txc_tx_t *tx, void *unused)
{
    (void) unused;
    txc_tx_exec_at_commit (tx, 2, s_both);
    return txc_tx_exec (tx, "a", "z", 0, NULL, NULL);
}

static int s_commit_and_fail (txc_tx_t *tx, void *unused)
{
    (void) unused;
    txc_tx_exec_list (tx, 2, s_both, NULL);
    assert_int_equal (txc_tx_commit (tx), TXC_EPROTO);
    return TXC_OK;
}

static void test_the_work_of_run_cannot_commit_behind_its_back (void **state)
{
    (void) state;
    assert_int_equal (txc_run (s_client, NULL, s_add_a_statement, NULL), TXC_ROLLED_BACK);
    assert_non_null (strstr (txc_run_report()->error.text, "no statement can follow"));
    assert_int_equal (txc_run (s_client, NULL, s_commit_and_fail, NULL), TXC_ROLLED_BACK);
    assert_non_null (strstr (txc_run_report()->error.text, "must not commit"));
    assert_int_equal (s_counts().commits, 0);
}

static int s_fail_in_second_statement (txc_tx_t *tx, void *unused)
{
    (void) unused;
    txc_statement_t list[] = {{.rm = "a", .sql = "x"}, {.rm = "b", .sql = "y", .flags = 2}};
    txc_tx_exec_list (tx, 2, list, NULL);
    txc_tx_exec (tx, "a", "z", 0, NULL, NULL);
    return 42;
}

static void test_run_reports_the_first_failure_and_the_code_of_its_work (void **state)
{
    (void) state;
    assert_int_equal (txc_run (s_client, NULL, s_fail_in_second_statement, NULL), TXC_ROLLED_BACK);
    const txc_report_t *report = txc_run_report();
    assert_int_equal (report->work_result, 42);
    assert_int_equal (report->failed_statement, 1);
    assert_int_equal (report->error.code, TXC_EINVAL);
    assert_false (report->may_be_committed || report->may_retry);
}

static void test_a_long_list_travels_in_several_messages (void **state)
{
    (void) state;
    enum { N = 2001 };
    static txc_statement_t list[N];
    for (int i = 0; i < N; i++)
        list[i] = s_both[0];

    txc_tx_t *tx = s_begin();
    assert_int_equal (txc_tx_exec_list (tx, N, list, NULL), TXC_OK);
    assert_int_equal (txc_tx_exec_at_commit (tx, N, list), TXC_OK);
    assert_int_equal (txc_tx_commit (tx), TXC_OK);
    txc_result_t *last = txc_tx_take_result (tx, N - 1);
    assert_true (last && !txc_tx_take_result (tx, N - 1) && !txc_tx_take_result (tx, N));
    txc_result_destroy (&last);
    txc_tx_destroy (&tx);
}

static void test_the_environment_names_the_coordinator (void **state)
{
    (void) state;
    setenv ("TXCOORD", s_endpoint, 1);
    txc_client_t *client = txc_client_new (NULL, NULL);
    unsetenv ("TXCOORD");
    assert_non_null (client);
    txc_client_destroy (&client);
}

/* --- misuse ----------------------------------------------------------------------------- */

static void test_misuse (void **state)
{
    (void) state;
    assert_null (txc_client_new (NULL, NULL));
    assert_int_equal (txc_last_error().code, TXC_EINVAL);
    static const char *const wrong[] = {
        "", ",", "tcp://", "nonsense", "tcp://127.0.0.1:1,", "tcp://a:1;tcp://b:2"};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        assert_null (txc_client_new (wrong[i], &(txc_client_options_t){.connect_timeout_ms = 1}));
        assert_true (txc_last_error().code < 0);
        assert_true (*txc_last_error().text);
    }
    assert_null (txc_tx_begin (NULL, NULL));
    assert_null (txc_tx_begin (s_client, &(txc_tx_options_t){.mode = (txc_mode_t) 3}));
    assert_int_equal (txc_last_error().code, TXC_EINVAL);
    assert_null (txc_tx_begin (s_client, &(txc_tx_options_t){.mode = (txc_mode_t) 2}));
    assert_int_equal (txc_last_error().code, TXC_EINVAL);
    assert_non_null (strstr (txc_last_error().text, "txc_mode_t"));
    assert_null (txc_tx_begin (s_client, &(txc_tx_options_t){.isolation = (txc_isolation_t) 9}));
    assert_null (txc_tx_begin (s_client, &(txc_tx_options_t){.commit_return = (txc_commit_return_t) 9}));
    assert_null (txc_tx_join (s_client, "no ticket", NULL));
    assert_null (txc_tx_join (s_client, NULL, NULL));
    assert_int_equal (txc_tx_exec (NULL, "a", "x", 0, NULL, NULL), TXC_EINVAL);
    assert_int_equal (txc_tx_commit (NULL), TXC_EINVAL);
    assert_int_equal (txc_tx_poll (NULL), TXC_EINVAL);
    assert_int_equal (txc_client_fd (NULL), TXC_EINVAL);
    assert_int_equal (txc_tx_rollback (NULL), TXC_EINVAL);
    assert_int_equal (txc_client_outcome (s_client, "nonsense", 1), TXC_EINVAL);
    assert_int_equal (txc_client_outcome (s_client, NULL, 1), TXC_EINVAL);
    assert_int_equal (txc_tx_error (NULL).code, TXC_EINVAL);
    txc_tx_t *tx = s_begin();
    assert_int_equal (txc_tx_exec (tx, NULL, "x", 0, NULL, NULL), TXC_EINVAL);
    assert_int_equal (txc_tx_exec (tx, "Not A Name", "x", 0, NULL, NULL), TXC_EINVAL);
    assert_int_equal (txc_tx_exec (tx, "a", NULL, 0, NULL, NULL), TXC_EINVAL);
    assert_int_equal (txc_tx_exec (tx, "a", "", 0, NULL, NULL), TXC_EINVAL);
    assert_int_equal (txc_tx_exec (tx, "a", "x", 1, NULL, NULL), TXC_EINVAL);
    assert_int_equal (txc_tx_exec (tx, "a", "x", -1, NULL, NULL), TXC_EINVAL);
    assert_int_equal (txc_tx_export (tx, NULL), TXC_EINVAL);
    assert_int_equal (txc_tx_reattach (tx, "txct1."), TXC_EINVAL);
    assert_int_equal (txc_tx_commit (tx), TXC_ROLLED_BACK);
    assert_int_equal (txc_tx_commit (tx), TXC_ROLLED_BACK);
    txc_tx_destroy (&tx);
    txc_tx_destroy (&tx);
    txc_tx_destroy (NULL);
    txc_result_destroy (NULL);
    assert_null (txc_result_value (NULL, 0, 0, NULL));
    assert_int_equal (txc_result_column (NULL, "a"), -1);
}

/* Transactions may outlive the client, if only to be destroyed. */
static void test_client_goes_first (void **state)
{
    (void) state;
    patience_ms = LATE_MS;
    txc_client_t *client = txc_client_new (s_endpoint, &s_options);
    patience_ms = 0;
    txc_tx_t *tx = txc_tx_begin (client, NULL);
    assert_int_equal (txc_tx_exec (tx, "a", "x", 0, NULL, NULL), TXC_OK);
    txc_client_destroy (&client);
    assert_null (client);
    /* The rollback goes to the agent on a separate socket, and txc_client_destroy does not wait for the
     * answer. */
    while (s_counts().rollbacks == 0)
        poll (NULL, 0, 5);
    assert_int_equal (s_counts().rollbacks, 1);
    assert_int_equal (s_counts().closed, 1);
    assert_true (txc_tx_exec (tx, "a", "x", 0, NULL, NULL) < 0);
    assert_int_not_equal (txc_tx_commit (tx), TXC_OK);
    txc_tx_destroy (&tx);
}

/* --- processes and threads ------------------------------------------------------------------ */

enum { THREADS = 12, TRANSFERS = 20 };

static void *s_transfers (void *arg)
{
    (void) arg;
    for (intptr_t i = 0; i < TRANSFERS; i++) {
        txc_tx_t *tx = txc_tx_begin (s_client, NULL);
        int rc = tx ? TXC_OK : TXC_ENOMEM;
        if (rc == TXC_OK && i % 2) {
            rc = txc_tx_exec (tx, "a", "x", 0, NULL, NULL);
            rc = rc ? rc : txc_tx_exec (tx, "b", "y", 0, NULL, NULL);
        } else if (rc == TXC_OK) {
            txc_statement_t list[] = {{.rm = "a", .sql = "x"},
                                      {.rm = "b", .sql = "y", .flags = TXC_LAST_STATEMENT}};
            rc = txc_tx_exec_list (tx, 2, list, NULL);
        }
        rc = rc ? rc : txc_tx_commit (tx);
        txc_tx_destroy (&tx);
        if (rc != TXC_OK)
            return (void *) (i + 1);
    }
    return NULL;
}

static void test_threads (void **state)
{
    (void) state;
    pthread_t threads[THREADS];
    for (int i = 0; i < THREADS; i++)
        pthread_create (&threads[i], NULL, s_transfers, NULL);
    for (int i = 0; i < THREADS; i++) {
        void *failed;
        pthread_join (threads[i], &failed);
        assert_null (failed);
    }
    assert_true (s_counts().commits >= THREADS * TRANSFERS);
}

int main (void)
{
    if (!mkdtemp (s_folder))
        return 1;
    snprintf (s_endpoint, sizeof s_endpoint, "ipc://%s/peer", s_folder);
#define TEST(function)   cmocka_unit_test_setup_teardown (function, s_setup, s_teardown)
#define ASKING(function) cmocka_unit_test_setup_teardown (function, s_setup_asking, s_teardown)
    const struct CMUnitTest tests[] = {
        TEST (test_the_version_is_that_of_the_package),
        TEST (test_an_ended_transaction_repeats_its_outcome),
        TEST (test_the_work_of_run_cannot_commit_behind_its_back),
        TEST (test_run_reports_the_first_failure_and_the_code_of_its_work),
        TEST (test_a_long_list_travels_in_several_messages),
        TEST (test_the_environment_names_the_coordinator),
        TEST (test_transfer),
        TEST (test_one_branch),
        TEST (test_parameters),
        TEST (test_a_failed_list_gives_no_results),

        TEST (test_savepoints),
        TEST (test_outcomes),
        TEST (test_statement_fails),
        TEST (test_unknown_rm),
        TEST (test_time_out),
        TEST (test_cancel),
        ASKING (test_lost_answer),
        ASKING (test_commit_within),
        TEST (test_ask_for_outcome),
        TEST (test_no_coordinator),
        TEST (test_session_closed),
        TEST (test_misuse),
        TEST (test_client_goes_first),
        TEST (test_threads),
    };
    int failed = cmocka_run_group_tests (tests, NULL, NULL);
    char path[80];
    snprintf (path, sizeof path, "%s/peer", s_folder);
    unlink (path);
    rmdir (s_folder);
    return failed;
}
