/* SPDX-License-Identifier: Apache-2.0 */
/*
 * enlist_savepoint - txc_run tries again after a deadlock of MariaDB that a failed ROLLBACK TO has hidden.
 *
 * usage: enlist_savepoint ENDPOINT CONNINFO STRANGER SOCKET USER
 */
#include <stdio.h>
#include <string.h>

#include "tests/system/clients/enlist/enlist_fixture.h"

#define PLUS_5    "UPDATE acct SET bal = bal + 5 WHERE id = 1"
#define CONTESTED "UPDATE acct SET bal = bal + 1 WHERE id = 2"

typedef struct work {
    bool has_deadlock; /* false: the savepoint has never existed */
    int tries;
    char reason[256]; /* of the first try */
} work_t;

/* InnoDB spares the rival, which has changed more rows.  Returns true if the branch was the victim. */
static bool s_lose_deadlock (void)
{
    MYSQL *rival = fixture_connect_my();
    bool has_lost = mysql_query (rival, "BEGIN") == 0 &&
                    mysql_query (rival, "UPDATE acct SET bal = bal + 1 WHERE id BETWEEN 2 AND 20") == 0 &&
                    mysql_send_query (rival, PLUS_5, strlen (PLUS_5)) == 0 &&
                    mysql_query (fixture.my, CONTESTED) != 0 && mysql_errno (fixture.my) == 1213;
    mysql_read_query_result (rival);
    mysql_query (rival, "ROLLBACK");
    mysql_close (rival);
    return has_lost;
}

static int s_work (txc_tx_t *tx, void *arg)
{
    work_t *work = arg;
    if (txc_tx_enlist_mysql (tx, "bank_my", fixture.my) != TXC_OK || !fixture_my (PLUS_5))
        return 1;
    if (++work->tries > 1)
        return TXC_OK;
    if (work->has_deadlock && !(fixture_my ("SAVEPOINT inner_work") && s_lose_deadlock()))
        return 1;
    return mysql_query (fixture.my, "ROLLBACK TO inner_work") == 0 ? TXC_OK : 1;
}

static void s_after_try (txc_tx_t *tx, void *arg)
{
    work_t *work = arg;
    if (work->tries == 1)
        snprintf (work->reason, sizeof work->reason, "%s", txc_tx_report (tx)->error.text);
}

int main (int argc, char **argv)
{
    if (!fixture_open (argc, argv))
        return 2;
    const txc_tx_options_t options = {.after_try = s_after_try};

    work_t work = {.has_deadlock = true};
    fixture_remember();
    int rc = txc_run (fixture.client, &options, s_work, &work);
    fixture_check ("the deadlock is tried again",
                   rc == TXC_OK && work.tries == 2 && fixture_moved_each (0, 5), NULL);
    fixture_check ("the reason names it", strstr (work.reason, "deadlock") != NULL, NULL);

    work = (work_t){0};
    fixture_remember();
    rc = txc_run (fixture.client, &options, s_work, &work);
    fixture_check ("a wrong name is not", rc == TXC_ROLLED_BACK && work.tries == 1 && fixture_moved (0),
                   NULL);
    return fixture_close();
}
