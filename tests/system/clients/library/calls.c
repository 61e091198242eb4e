/* SPDX-License-Identifier: Apache-2.0 */
/*
 * calls [blocking | nonblocking] - makes the call that each line of its input names.
 *
 * A line has a word and a number.  The answer is a line with the name of the call's code, and its time in ms.
 */
#include <time.h>

#include <txcoord/txc_kv.h>
#include <txcoord/txc_snapshot.h>

#include "../../../lib/last.h"

#include "program.h"

static txc_tx_options_t s_options;
static char s_word[32];

static bool s_is (const char *word)
{
    return strcmp (s_word, word) == 0;
}

/* The first try fails as after a deadlock. */
static int s_work (txc_tx_t *tx, void *tries)
{
    MUST (txc_tx_enlist_pg (tx, "bank_pg", s_pg) == TXC_OK && s_pg_run (DEBIT));
    if (++*(int *) tries > 1)
        return txc_tx_exec (tx, "bank_my", CREDIT, 0, NULL, NULL);
    PGresult *result = PQexec (s_pg, "DO $$BEGIN RAISE deadlock_detected; END$$");
    txc_tx_enlist_failed (tx, "bank_pg",
                          &(txc_error_info_t){.sqlstate = PQresultErrorField (result, PG_DIAG_SQLSTATE)});
    PQclear (result);
    return TXC_ERM;
}

/* The first try fails in the statements of its commit. */
static int s_work_in_one_shot (txc_tx_t *tx, void *tries)
{
    static const txc_statement_t deadlock = {.rm = "bank_pg",
                                             .sql = "DO $$BEGIN RAISE deadlock_detected; END$$"};
    bool fails = ++*(int *) tries == 1;
    return fails ? txc_tx_exec_at_commit (tx, 1, &deadlock) : txc_tx_exec_at_commit (tx, 2, s_transfer);
}

static int s_use_connections (void)
{
    if (s_is ("enlist_pg"))
        return txc_tx_enlist_pg (s_tx, "bank_pg", s_pg);
    if (s_is ("enlist_my"))
        return txc_tx_enlist_mysql (s_tx, "bank_my", s_my);
    if (s_is ("debit"))
        return s_pg_run (DEBIT) ? TXC_OK : TXC_ERM;
    if (s_is ("credit"))
        return mysql_query (s_my, CREDIT) == 0 ? TXC_OK : TXC_ERM;
    if (s_is ("are_reusable"))
        return txc_tx_must_discard (s_tx, "bank_pg") || txc_tx_must_discard (s_tx, "bank_my") ? TXC_ERM
                                                                                              : TXC_OK;
    if (s_is ("run"))
        return txc_run (s_client, NULL, s_work, &(int){0});
    if (s_is ("run_shot"))
        return txc_run (s_client, NULL, s_work_in_one_shot, &(int){0});
    MUST (s_is ("reconnect"));
    PQfinish (s_pg);
    mysql_close (s_my);
    s_connect();
    return TXC_OK;
}

static int s_call (uint32_t ms)
{
    txc_lock_t *lock;
    txc_entries_t *entries;
    if (s_is ("begin") || s_is ("begin_batch")) {
        s_options.timeout_ms = s_options.grace_ms = ms;
        s_options.batch = s_is ("begin_batch");
        return (s_tx = txc_tx_begin (s_client, &s_options)) ? TXC_OK : txc_last_error().code;
    }
    if (s_is ("destroy")) {
        txc_tx_destroy (&s_tx);
        return TXC_OK;
    }
    if (s_is ("exec_pg"))
        return txc_tx_exec_list (s_tx, 1, s_transfer, NULL);
    if (s_is ("exec_my"))
        return txc_tx_exec (s_tx, "bank_my", CREDIT, 0, NULL, NULL);
    if (s_is ("list"))
        return txc_tx_exec_list (s_tx, 2, s_transfer, NULL);
    if (s_is ("oneshot"))
        return commit_with (s_tx, 2, s_transfer, NULL);
    if (s_is ("commit"))
        return txc_tx_commit_within (s_tx, ms);
    if (s_is ("last_pg"))
        return exec_last (s_tx, "bank_pg", DEBIT, 0, NULL, NULL);
    if (s_is ("poll"))
        return txc_tx_poll (s_tx);
    if (s_is ("error"))
        return txc_tx_error (s_tx).code;
    if (s_is ("rollback"))
        return txc_tx_rollback (s_tx);
    if (s_is ("snapshot"))
        return txc_tx_snapshot (s_tx, NULL, &(txc_snapshot_options_t){.wait_ms = ms});
    if (s_is ("outcome"))
        return txc_client_outcome (s_client, "txc-000000000000fa4e.99.1p", ms);
    if (s_is ("lock"))
        return txc_lock_acquire (s_client, "/lock", 0, ms, &lock);
    if (s_is ("watch"))
        return txc_entry_watch (s_client, "/", 1, ms, &entries);
    if (!s_is ("connect"))
        return s_use_connections();
    MUST (!txc_client_new (getenv ("TXCOORD"), &(txc_client_options_t){.connect_timeout_ms = ms}));
    return txc_last_error().code;
}

static long s_now_ms (void)
{
    struct timespec now;
    clock_gettime (CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int main (int argc, char **argv)
{
    s_options.nonblocking = argc > 1 && strcmp (argv[1], "nonblocking") == 0;
    MUST ((s_client = s_client_new()) != NULL);
    s_connect();
    PQsetnonblocking (s_pg, s_options.nonblocking);
    for (uint32_t ms; scanf ("%31s %u", s_word, &ms) == 2;) {
        alarm (120);
        long began_ms = s_now_ms();
        /* A call whose word begins with "&" is left pending, until the word "await". */
        bool is_left = s_word[0] == '&';
        memmove (s_word, s_word + is_left, sizeof s_word - 1);
        int rc = s_is ("await") ? TXC_PENDING : s_call (ms);
        if (!is_left)
            rc = s_await (rc);
        printf ("%s %ld\n", txc_code_name (rc), s_now_ms() - began_ms);
        fflush (stdout);
    }
    txc_tx_destroy (&s_tx);
    txc_client_destroy (&s_client);
    return 0;
}
