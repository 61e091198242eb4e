/* SPDX-License-Identifier: Apache-2.0 */
/*
 * enlist_commands - runs transactions on enlisted connections, and ignores the errors of their statements.
 *
 * usage: enlist_commands ENDPOINT CONNINFO STRANGER SOCKET USER     (as enlist_calls)
 *
 * Each line of the input gets one line of output:
 *
 *   begin                        1 if both connections are enlisted, and else the error
 *   bank_pg SQL, bank_my SQL     1 if the statement has succeeded, and else 0
 *   commit, rollback             the outcome, 1 if it is retryable, and its reason
 */
#include <stdio.h>
#include <string.h>

#include "tests/system/clients/enlist/enlist_fixture.h"

static txc_tx_t *s_begin (void)
{
    txc_tx_t *tx = txc_tx_begin (fixture.client, &(txc_tx_options_t){.timeout_ms = 60000});
    bool has_begun = tx && txc_tx_enlist_pg (tx, "bank_pg", fixture.pg) == TXC_OK &&
                     txc_tx_enlist_mysql (tx, "bank_my", fixture.my) == TXC_OK;
    puts (has_begun ? "1" : txc_tx_error (tx).text);
    return tx;
}

static const char *s_name (int outcome)
{
    switch (outcome) {
    case TXC_OK:
        return "committed";
    case TXC_ROLLED_BACK:
        return "rolled_back";
    case TXC_MIXED:
        return "mixed";
    case TXC_HAZARD:
        return "hazard";
    default:
        return "unknown";
    }
}

/* A connection serves the next transaction unless the library says otherwise. */
static void s_end (txc_tx_t *tx, bool commit)
{
    int outcome = commit ? txc_tx_commit (tx) : txc_tx_rollback (tx);
    txc_error_info_t why = txc_tx_error (tx);
    printf ("%s %d %.*s\n", s_name (!commit && outcome == TXC_OK ? TXC_ROLLED_BACK : outcome),
            txc_error_is_retryable (&why), (int) strcspn (why.text, "\n"), why.text);

    bool discards_pg = txc_tx_must_discard (tx, "bank_pg"), discards_my = txc_tx_must_discard (tx, "bank_my");
    txc_tx_destroy (&tx);
    if (discards_pg)
        PQreset (fixture.pg);
    if (discards_my) {
        mysql_close (fixture.my);
        fixture.my = fixture_connect_my();
    }
}

int main (int argc, char **argv)
{
    if (!fixture_open (argc, argv))
        return 2;

    txc_tx_t *tx = NULL;
    for (char line[1024]; fgets (line, sizeof line, stdin); fflush (stdout)) {
        if (strcmp (line, "begin\n") == 0)
            tx = s_begin();
        else if (strncmp (line, "bank_pg ", 8) == 0)
            printf ("%d\n", fixture_pg (fixture.pg, line + 8));
        else if (strncmp (line, "bank_my ", 8) == 0)
            printf ("%d\n", fixture_my (line + 8));
        else
            s_end (tx, strcmp (line, "commit\n") == 0);
    }
    return fixture_close();
}
