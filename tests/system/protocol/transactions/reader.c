/* SPDX-License-Identifier: Apache-2.0 */
/*
 * reader ENDPOINT - makes the calls of a snapshot for test_snapshot_in_c.py.
 *
 * Each line of input is a JSON object that names a call and its arguments, and each line of output is its
 * answer.  SIGUSR1 lets another thread cancel the transaction.
 */
#include "config.h"

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <jansson.h>

#include <txcoord/txc_steps.h>
#include <txcoord/txc_control.h>
#include <txcoord/txc_snapshot.h>

#include "../../../lib/last.h"

static txc_client_t *s_client;
static txc_tx_t *_Atomic s_tx;
static json_t *s_request;

static const char *s_text (const char *name)
{
    return json_string_value (json_object_get (s_request, name));
}

static int s_number (const char *name)
{
    return (int) json_integer_value (json_object_get (s_request, name));
}

static bool s_is (const char *call)
{
    return strcmp (s_text ("call"), call) == 0;
}

static void s_add_row (json_t *values, const txc_result_t *result)
{
    for (int i = 0; i < txc_result_columns (result); i++)
        json_array_append_new (values, json_pack ("s?", txc_result_value (result, 0, i, NULL)));
}

static int s_begin (void)
{
    txc_tx_t *old = s_tx;
    txc_tx_destroy (&old);
    s_tx = txc_tx_begin (s_client, &(txc_tx_options_t){.timeout_ms = 300000,
                                                       .isolation = (txc_isolation_t) s_number ("isolation"),
                                                       .batch = s_number ("batch")});
    return s_tx ? TXC_OK : txc_last_error().code;
}

static int s_snapshot (json_t *values)
{
    txc_snapshot_options_t options = {.wait_ms = (uint32_t) s_number ("wait_ms"),
                                      .pause_ms = (uint32_t) s_number ("pause_ms"),
                                      .during = s_number ("during"),
                                      .positions = s_number ("positions")};
    int rc = txc_tx_snapshot (s_tx, s_text ("rms"), &options);
    for (int i = 0; txc_tx_snapshot_rm (s_tx, i); i++)
        json_array_append_new (values, json_string (txc_tx_snapshot_rm (s_tx, i)));
    return rc;
}

static int s_exec (json_t *values)
{
    txc_result_t *result;
    int rc =
        (s_number ("last") ? exec_last : txc_tx_exec) (s_tx, s_text ("rm"), s_text ("sql"), 0, NULL, &result);
    s_add_row (values, result);
    txc_result_destroy (&result);
    return rc;
}

static int s_sql (json_t *values)
{
    const char *const *sql = txc_tx_snapshot_sql (s_tx, s_text ("rm"), (txc_server_t) s_number ("server"));
    for (int i = 0; sql && sql[i]; i++)
        json_array_append_new (values, json_string (sql[i]));
    return sql ? TXC_OK : txc_tx_error (s_tx).code;
}

/* Returns TXC_EFORKED if a child is refused, and can free the transaction. */
static int s_fork (void)
{
    pid_t child = fork();
    if (child == 0) {
        txc_tx_t *tx = s_tx;
        bool is_refused = txc_tx_snapshot (tx, NULL, NULL) == TXC_EFORKED &&
                          !txc_tx_snapshot_sql (tx, "bank_pg", TXC_POSTGRESQL);
        txc_tx_destroy (&tx);
        _exit (is_refused ? 0 : 1);
    }
    int status;
    return waitpid (child, &status, 0) == child && status == 0 ? TXC_EFORKED : TXC_EIO;
}

static int s_call (json_t *values)
{
    if (s_is ("begin"))
        return s_begin();
    if (s_is ("snapshot"))
        return s_snapshot (values);
    if (s_is ("exec"))
        return s_exec (values);
    if (s_is ("sql"))
        return s_sql (values);
    if (s_is ("fork"))
        return s_fork();
    if (s_is ("oneshot"))
        return commit_with (s_tx, 1, &(txc_statement_t){.rm = "bank_pg", .sql = "SELECT 1"}, NULL);
    if (s_is ("commit_start"))
        return txc_tx_commit_start (s_tx, TXC_DEFAULT_WAIT);
    if (s_is ("poll"))
        return txc_tx_poll (s_tx);
    if (s_is ("commit"))
        return txc_tx_commit (s_tx);
    if (!s_is ("position"))
        abort();
    s_add_row (values, txc_tx_snapshot_position (s_tx, s_text ("rm")));
    return TXC_OK;
}

static void *s_cancel (void *signals)
{
    for (int number; sigwait (signals, &number) == 0 && number == SIGUSR1;)
        txc_tx_cancel (s_tx);
    return NULL;
}

int main (int argc, char **argv)
{
    sigset_t signals;
    sigemptyset (&signals);
    sigaddset (&signals, SIGUSR1);
    sigaddset (&signals, SIGUSR2);
    pthread_sigmask (SIG_BLOCK, &signals, NULL);
    s_client = txc_client_new (argv[argc - 1], &(txc_client_options_t){.connect_timeout_ms = 60000});
    pthread_t canceler;
    if (!s_client || pthread_create (&canceler, NULL, s_cancel, &signals) != 0)
        return 1;
    for (char line[1024]; fgets (line, sizeof line, stdin); json_decref (s_request)) {
        s_request = json_loads (line, 0, NULL);
        json_t *values = json_array();
        int rc = s_call (values);
        txc_error_info_t error = txc_tx_error (s_tx);
        json_t *answer = json_pack ("{ss ss sb so}", "code", txc_code_name (rc), "text", error.text,
                                    "retryable", txc_error_is_retryable (&error), "values", values);
        json_dumpf (answer, stdout, 0);
        json_decref (answer);
        puts ("");
        fflush (stdout);
    }
    pthread_kill (canceler, SIGUSR2);
    pthread_join (canceler, NULL);
    txc_tx_t *tx = s_tx;
    txc_tx_destroy (&tx);
    txc_client_destroy (&s_client);
    return 0;
}
