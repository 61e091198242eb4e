/* SPDX-License-Identifier: Apache-2.0 */
/*
 * enlist_steps - a host of txc_steps.h on real databases, which also loses and abandons its steps.
 *
 * usage: enlist_steps ENDPOINT CONNINFO STRANGER SOCKET USER GROUP     (as enlist_calls; see s_groups)
 *
 * Also here: libpq's notices, lists of statements, and a burst of transactions.
 */
#include "config.h"

#include <sys/socket.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_control.h>

#include "tests/system/clients/enlist/enlist_driver.h"
#include "tests/system/clients/enlist/enlist_fixture.h"

#define DEBIT  "UPDATE acct SET bal = bal - 5 WHERE id = 1"
#define CREDIT "UPDATE acct SET bal = bal + 5 WHERE id = 1"

enum { PG = 1, MY = 2, BOTH = 3 };

static txc_tx_t *s_tx;
static txc_tx_options_t s_options;
static char s_gtrid[128];

#define MUST(condition) s_must (condition, #condition, __LINE__)

static void s_must (bool holds, const char *condition, int line)
{
    if (holds)
        return;
    printf ("line %d: ", line);
    fixture_check (condition, false, s_tx);
    exit (1);
}

/* --- the host ---------------------------------------------------------------------------------- */

/* The host gives no reply to this database's steps in this phase. */
static struct fault {
    int database;
    txc_phase_t phase;
    bool runs; /* the step reaches the server */
} s_fault;

static int s_seen[TXC_PHASE_ROLLBACK + 1]; /* the databases that have had a step in each phase */

static const char *s_rm (int database)
{
    return database == PG ? "bank_pg" : "bank_my";
}

/* Returns true if the step has succeeded. */
static bool s_run (txc_step_t *step)
{
    int database = strcmp (step->rm, "bank_pg") == 0 ? PG : MY;
    bool is_lost = database == s_fault.database && step->phase == s_fault.phase;
    txc_sql_reply_t reply = step->reply;
    s_seen[step->phase] |= database;
    for (int i = 0; i < step->n_sqls && !reply.sqlstate[0] && (!is_lost || s_fault.runs); i++) {
        if (database == PG)
            enlist_driver_run_pg (fixture.pg, step->sqls[i], &reply);
        else
            enlist_driver_run_my (fixture.my, step->sqls[i], &reply);
    }
    if (is_lost)
        shutdown (database == PG ? PQsocket (fixture.pg) : fixture.my->net.fd, SHUT_RDWR);
    else
        step->reply = reply;
    return !is_lost && !reply.sqlstate[0];
}

static int s_next (txc_step_t **steps)
{
    int rc;
    while ((rc = txc_tx_step (s_tx, steps)) == TXC_PENDING && !*steps)
        MUST (poll (&(struct pollfd){.fd = txc_client_fd (fixture.client), .events = POLLIN}, 1, 60000) == 1);
    return rc;
}

/* Runs the operation to its result, and checks the promise of is_last. */
static int s_finish (void)
{
    int rc;
    bool is_promised = false;
    for (txc_step_t *steps; (rc = s_next (&steps)) == TXC_PENDING;) {
        MUST (!is_promised);
        is_promised = true;
        for (txc_step_t *step = steps; step; step = step->next)
            is_promised &= s_run (step) && step->is_last;
    }
    MUST (!is_promised || rc == TXC_OK);
    return rc;
}

/* Runs the operation until it hands out steps of this phase, and returns them. */
static txc_step_t *s_run_until (txc_phase_t phase)
{
    for (txc_step_t *steps;;) {
        MUST (s_next (&steps) == TXC_PENDING);
        if (steps->phase == phase)
            return steps;
        for (; steps; steps = steps->next)
            s_run (steps);
    }
}

static int s_start_enlist (int database, bool read_only)
{
    txc_connection_t connection = {.dialect = database == PG ? TXC_DIALECT_POSTGRESQL : TXC_DIALECT_MARIADB,
                                   .read_only = read_only};
    static uint32_t n_sessions; /* Each enlist counts as a new session, so the library remembers nothing. */
    connection.session = (uint64_t) PQbackendPID (fixture.pg) << 32 | ++n_sessions;
    return txc_tx_enlist_start (s_tx, s_rm (database), &connection);
}

static int s_commit (void)
{
    MUST (txc_tx_commit_start (s_tx, TXC_DEFAULT_WAIT) == TXC_OK);
    return s_finish();
}

static void s_begin (void)
{
    txc_tx_destroy (&s_tx);
    fixture_remember();
    s_fault = (struct fault){0};
    memset (s_seen, 0, sizeof s_seen);
    MUST ((s_tx = txc_tx_begin (fixture.client, &s_options)) != NULL);
    snprintf (s_gtrid, sizeof s_gtrid, "%s", txc_tx_gtrid (s_tx));
}

/* Enlists both databases.  A database that does not write is declared read-only. */
static void s_work (int writers)
{
    s_begin();
    for (int database = PG; database <= MY; database++)
        MUST (s_start_enlist (database, !(writers & database)) == TXC_OK && s_finish() == TXC_OK);
    MUST (fixture_pg (fixture.pg, writers & PG ? DEBIT : "SELECT bal FROM acct"));
    MUST (fixture_my (writers & MY ? CREDIT : "SELECT MAX(bal) INTO @balance FROM acct"));
}

static int s_discarded (void)
{
    return PG * txc_tx_must_discard (s_tx, "bank_pg") + MY * txc_tx_must_discard (s_tx, "bank_my");
}

/* Waits until no branch holds the account.  Returns true if exactly these databases have changed. */
static bool s_changed (int databases)
{
    static const char lock[] = "SELECT id FROM acct WHERE id = 1 FOR UPDATE";
    MUST (fixture_pg (fixture.pg2, "SET lock_timeout = '50s'"));
    MUST (fixture_pg_number (lock) == 1 && fixture_my_number (lock) == 1);
    for (int i = 0; i < 3000 && fixture_pg_number ("SELECT count(*) FROM pg_prepared_xacts") > 0; i++)
        poll (NULL, 0, 10);
    return fixture_moved_each (databases & PG ? 5 : 0, databases & MY ? 5 : 0);
}

static void s_connect_again (void)
{
    txc_tx_destroy (&s_tx);
    PQreset (fixture.pg);
    mysql_close (fixture.my);
    MUST ((fixture.my = fixture_connect_my()) != NULL);
}

/* --- steps ------------------------------------------------------------------------------------- */

static void s_endings (void)
{
    for (int i = 0; i < 8; i++) {
        int writers = i / 2;
        s_options.recorded = i % 2;
        printf ("writers %d, recorded %d\n", writers, i % 2);
        s_work (writers);
        MUST (s_commit() == TXC_OK && s_discarded() == 0 && fixture_is_idle() && s_changed (writers));
        if (writers == BOTH || s_options.recorded)
            MUST (s_seen[TXC_PHASE_PREPARE] == BOTH && s_seen[TXC_PHASE_ONE_PHASE] == 0);
        else if (writers)
            MUST (s_seen[TXC_PHASE_PREPARE] == BOTH - writers && s_seen[TXC_PHASE_ONE_PHASE] == writers);
        s_work (writers);
        MUST (txc_tx_rollback_start (s_tx) == TXC_OK && s_finish() == TXC_OK);
        MUST (s_discarded() == 0 && fixture_is_idle() && s_changed (0));
    }
}

static void s_beside_callbacks (void)
{
    s_begin();
    MUST (txc_tx_enlist_pg (s_tx, "bank_pg", fixture.pg) == TXC_OK && fixture_pg (fixture.pg, DEBIT));
    MUST (s_start_enlist (MY, false) == TXC_OK && s_finish() == TXC_OK && fixture_my (CREDIT));
    MUST (txc_tx_commit_start (s_tx, TXC_DEFAULT_WAIT) == TXC_OK);
    int rc;
    for (txc_step_t *steps; (rc = txc_tx_step_wait (s_tx, &steps)) == TXC_PENDING;)
        MUST (steps && !steps->next && s_run (steps));
    MUST (rc == TXC_OK && s_seen[TXC_PHASE_COMMIT] == MY && s_changed (BOTH));
}

/* Commits with this fault, checks that the answer is true, and returns it. */
static int s_commit_with (int writers, struct fault fault)
{
    printf ("writers %d, lost %d in phase %d, runs %d\n", writers, fault.database, fault.phase, fault.runs);
    s_work (writers);
    s_fault = fault;
    int rc = s_commit();
    MUST (rc == TXC_OK || rc == TXC_ROLLED_BACK);
    MUST (s_discarded() == fault.database && s_changed (rc == TXC_OK ? writers : 0));
    s_connect_again();
    return rc;
}

static void s_unanswered (void)
{
    for (int database = PG; database <= MY; database++) {
        s_begin();
        s_fault = (struct fault){database, TXC_PHASE_BEGIN, true};
        MUST (s_start_enlist (database, false) == TXC_OK && s_finish() == TXC_ERMFAIL);
        MUST (s_discarded() == database && s_commit() == TXC_ROLLED_BACK);
        s_connect_again();
        MUST (s_commit_with (BOTH, (struct fault){database, TXC_PHASE_PREPARE, false}) == TXC_ROLLED_BACK);
        s_commit_with (BOTH, (struct fault){database, TXC_PHASE_PREPARE, true});
        for (int runs = 0; runs < 2; runs++)
            MUST (s_commit_with (BOTH, (struct fault){database, TXC_PHASE_COMMIT, runs}) == TXC_OK);
    }
}

/* The blocking calls cannot run the host's steps.  The agents must end the sessions, which stay connected. */
static void s_without_host (void)
{
    for (int commits = 0; commits < 2; commits++) {
        s_work (BOTH);
        MUST (commits ? txc_tx_commit (s_tx) == TXC_ROLLED_BACK : txc_tx_rollback (s_tx) == TXC_OK);
        MUST (s_discarded() == BOTH && s_changed (0));
        s_connect_again();
    }
}

static void s_one_writer (void)
{
    for (int writer = PG; writer <= MY; writer++) {
        int reader = BOTH - writer;
        MUST (s_commit_with (writer, (struct fault){writer, TXC_PHASE_ONE_PHASE, false}) == TXC_ROLLED_BACK);
        MUST (s_commit_with (writer, (struct fault){writer, TXC_PHASE_ONE_PHASE, true}) == TXC_OK);
        MUST (txc_client_outcome (fixture.client, s_gtrid, TXC_DEFAULT_WAIT) != TXC_ROLLED_BACK);
        MUST (s_commit_with (writer, (struct fault){reader, TXC_PHASE_PREPARE, false}) == TXC_ROLLED_BACK);
        MUST (s_commit_with (writer, (struct fault){reader, TXC_PHASE_COMMIT, false}) == TXC_OK);
        MUST (txc_client_outcome (fixture.client, s_gtrid, TXC_DEFAULT_WAIT) != TXC_ROLLED_BACK);
    }
}

/* Destroys the transaction while the host has the steps of this phase. */
static void s_abandon (txc_phase_t phase, bool runs)
{
    printf ("destroyed in phase %d, runs %d\n", phase, runs);
    for (txc_step_t *step = s_run_until (phase); step && runs; step = step->next)
        s_run (step);
    s_connect_again();
}

static void s_destroyed (void)
{
    for (int runs = 0; runs < 2; runs++) {
        s_begin();
        MUST (s_start_enlist (MY, false) == TXC_OK);
        s_abandon (TXC_PHASE_BEGIN, runs);
        s_work (BOTH);
        MUST (txc_tx_rollback_start (s_tx) == TXC_OK);
        s_abandon (TXC_PHASE_ROLLBACK, runs);
        MUST (s_changed (0));
        for (txc_phase_t phase = TXC_PHASE_PREPARE; phase <= TXC_PHASE_COMMIT; phase++) {
            bool is_decided = phase == TXC_PHASE_COMMIT;
            s_work (BOTH);
            MUST (txc_tx_commit_start (s_tx, TXC_DEFAULT_WAIT) == TXC_OK);
            s_abandon (phase, runs);
            MUST (s_changed (is_decided ? BOTH : 0));
            MUST (txc_client_two_phase_outcome (fixture.client, s_gtrid, 30000) ==
                  (is_decided ? TXC_OK : TXC_ROLLED_BACK));
        }
        s_work (MY);
        MUST (txc_tx_commit_start (s_tx, TXC_DEFAULT_WAIT) == TXC_OK);
        s_abandon (TXC_PHASE_ONE_PHASE, runs);
        MUST (s_changed (runs ? MY : 0));
        MUST (txc_client_outcome (fixture.client, s_gtrid, TXC_DEFAULT_WAIT) !=
              (runs ? TXC_ROLLED_BACK : TXC_OK));
    }
}

/* The transaction is canceled while the host has the steps of each phase. */
static void s_canceled (void)
{
    for (txc_phase_t phase = TXC_PHASE_PREPARE; phase <= TXC_PHASE_ONE_PHASE; phase++) {
        int writers = phase == TXC_PHASE_ONE_PHASE ? PG : BOTH;
        s_work (writers);
        MUST (txc_tx_commit_start (s_tx, TXC_DEFAULT_WAIT) == TXC_OK);
        txc_step_t *steps = s_run_until (phase);
        txc_tx_cancel (s_tx);
        for (; steps; steps = steps->next)
            s_run (steps);
        int rc = s_finish();
        MUST (rc == TXC_OK || (rc == TXC_ROLLED_BACK && phase == TXC_PHASE_PREPARE));
        MUST (s_discarded() == 0 && fixture_is_idle() && s_changed (rc == TXC_OK ? writers : 0));
    }
}

/* The host stalls past the time-out with the writer's commit, which it has run or not.  The agent frees the
 * writer's locks.  No agent can find a reader in MariaDB, so the host must still get its rollback. */
static void s_stalled (void)
{
    s_options.timeout_ms = 3000;
    for (int runs = 0; runs < 2; runs++) {
        s_work (PG);
        MUST (txc_tx_commit_start (s_tx, TXC_DEFAULT_WAIT) == TXC_OK);
        txc_step_t *step = s_run_until (TXC_PHASE_ONE_PHASE);
        MUST (!runs || s_run (step));
        int outcome = runs ? TXC_OK : TXC_ROLLED_BACK;
        MUST (txc_client_outcome (fixture.client, s_gtrid, 30000) == outcome && s_changed (runs ? PG : 0));
        MUST (runs || !s_run (step));
        MUST (s_finish() == outcome && s_discarded() == (runs ? 0 : PG) && fixture_my ("COMMIT"));
        s_connect_again();
    }
}

/* The end of one session wakes the host just when the other agent is about to end the second session.  The
 * host's rollback can be first, and the kill would then hit the next user of the connection.  Here the
 * rollback is always first, because the second branch only reads. */
static void s_overdue (void)
{
    s_options.timeout_ms = 3000;
    s_work (PG);
    MUST (!fixture_pg (fixture.pg, "SELECT pg_sleep(50)"));
    MUST (txc_tx_rollback_start (s_tx) == TXC_OK && s_finish() == TXC_OK);
    MUST (s_discarded() == BOTH && s_changed (0));
    s_connect_again();
}

static bool s_starts_nothing (void)
{
    return s_start_enlist (MY, false) == TXC_EPROTO &&
           txc_tx_commit_start (s_tx, TXC_DEFAULT_WAIT) == TXC_EPROTO &&
           txc_tx_rollback_start (s_tx) == TXC_EPROTO;
}

static void s_misuse (void)
{
    txc_step_t *steps;
    MUST (txc_tx_step (NULL, &steps) == TXC_EINVAL && txc_tx_rollback_start (NULL) == TXC_EINVAL);
    s_begin();
    MUST (txc_tx_step (s_tx, NULL) == TXC_EINVAL && txc_tx_step_wait (s_tx, &steps) == TXC_EPROTO && !steps);
    MUST (!txc_tx_must_discard (NULL, "bank_pg") && !txc_tx_must_discard (s_tx, NULL) && !s_discarded());
    MUST (s_start_enlist (PG, false) == TXC_OK && s_finish() == TXC_OK);
    MUST (fixture_pg (fixture.pg, DEBIT) && txc_tx_commit_start (s_tx, TXC_DEFAULT_WAIT) == TXC_OK &&
          s_starts_nothing());
    MUST (s_finish() == TXC_OK && s_changed (PG));
    MUST (s_start_enlist (MY, false) == TXC_EPROTO && txc_tx_rollback_start (s_tx) == TXC_EPROTO);
    MUST (txc_tx_commit_start (s_tx, TXC_DEFAULT_WAIT) == TXC_OK && txc_tx_step (s_tx, &steps) == TXC_OK &&
          !steps);

    static const txc_connection_t wrong[] = {
        {0}, {.dialect = TXC_DIALECT_MARIADB, .isolation = (txc_isolation_t) 99}};
    for (int i = 0; i < 3; i++) {
        s_begin();
        MUST (txc_tx_enlist_start (s_tx, "bank_my", i < 2 ? &wrong[i] : NULL) == TXC_EINVAL);
        MUST (s_commit() == TXC_ROLLED_BACK);
    }
    s_begin();
    txc_connection_t busy = {.dialect = TXC_DIALECT_POSTGRESQL, .in_transaction = 1};
    MUST (txc_tx_enlist_start (s_tx, "bank_pg", &busy) == TXC_OK && s_next (&steps) == TXC_EPROTO);
    MUST (s_start_enlist (PG, false) != TXC_OK || s_finish() != TXC_OK);
    MUST (s_commit() == TXC_ROLLED_BACK && !s_discarded());
    s_work (BOTH);
    MUST (s_start_enlist (PG, false) == TXC_EPROTO && s_commit() == TXC_ROLLED_BACK && fixture_is_idle());
}

/* A program that ignores a refused call must not commit without that part of its work. */
static void s_refused_while_enlisting (void)
{
    for (int executes = 0; executes < 2; executes++) {
        s_begin();
        MUST (s_start_enlist (PG, false) == TXC_OK);
        MUST ((executes ? txc_tx_exec (s_tx, "bank_my", CREDIT, 0, NULL, NULL)
                        : s_start_enlist (MY, false)) == TXC_EPROTO);
        MUST (txc_tx_commit_start (s_tx, TXC_DEFAULT_WAIT) == TXC_EPROTO &&
              txc_tx_rollback_start (s_tx) == TXC_EPROTO);
        MUST (s_finish() != TXC_OK || fixture_pg (fixture.pg, DEBIT));
        MUST (s_commit() == TXC_ROLLED_BACK && s_changed (0) && fixture_is_idle());
    }
}

/* --- notices ----------------------------------------------------------------------------------- */

static void s_receive (void *count, const PGresult *notice)
{
    txc_pg_notice (notice);
    MUST (count != NULL);
    ++*(int *) count;
}

static void s_process (void *count, const char *text)
{
    *(int *) count += strstr (text, "WARNING") != NULL;
}

static int s_transfer_with (const char *sql)
{
    s_begin();
    MUST (txc_tx_enlist_pg (s_tx, "bank_pg", fixture.pg) == TXC_OK && fixture_pg (fixture.pg, sql));
    MUST (txc_tx_enlist_mysql (s_tx, "bank_my", fixture.my) == TXC_OK && fixture_my (CREDIT));
    return txc_tx_commit (s_tx);
}

/* The table `noisy` has a deferred trigger that warns. */
static void s_notices (void)
{
    static int counts[2];
    PQsetNoticeProcessor (fixture.pg, s_process, &counts[0]);
    for (int i = 0; i < 2; i++) {
        MUST (s_transfer_with (DEBIT "; INSERT INTO noisy VALUES (1)") == TXC_OK && counts[i] == 1);
        MUST (fixture_pg (fixture.pg, "INSERT INTO noisy VALUES (1)") && counts[i] == 2);
        PQsetNoticeReceiver (fixture.pg, s_receive, &counts[1]);
    }
}

/* The test cancels each wait for the standby.  The first transfer has libpq's default receiver. */
static void s_standby (void)
{
    static int count;
    for (int i = 0; i < 2; i++) {
        MUST (s_transfer_with (DEBIT) == TXC_ROLLED_BACK && strstr (txc_tx_error (s_tx).text, "standby"));
        MUST (fixture_moved (0));
        PQsetNoticeReceiver (fixture.pg, s_receive, &count);
    }
    MUST (count > 0);
}

/* --- many transactions ------------------------------------------------------------------------- */

/* These transactions send no message, so they use up the client's window between two keepalives. */
static void s_burst (void)
{
    for (int i = 0; i < 70000; i++) {
        MUST ((s_tx = txc_tx_begin (fixture.client, NULL)) != NULL && txc_tx_commit (s_tx) == TXC_OK);
        txc_tx_destroy (&s_tx);
    }
    MUST (s_transfer_with (DEBIT) == TXC_OK && s_changed (BOTH));
}

static const struct {
    const char *name;
    void (*run) (void);
} s_groups[] = {{"endings", s_endings},       {"beside_callbacks", s_beside_callbacks},
                {"unanswered", s_unanswered}, {"without_host", s_without_host},
                {"one_writer", s_one_writer}, {"destroyed", s_destroyed},
                {"canceled", s_canceled},     {"stalled", s_stalled},
                {"misuse", s_misuse},         {"refused_while_enlisting", s_refused_while_enlisting},
                {"notices", s_notices},       {"standby", s_standby},
                {"burst", s_burst},           {"overdue", s_overdue}};

int main (int argc, char **argv)
{
    setvbuf (stdout, NULL, _IOLBF, 0);
    for (size_t i = 0; i < sizeof s_groups / sizeof *s_groups; i++) {
        if (strcmp (argv[argc - 1], s_groups[i].name) != 0)
            continue;
        if (!fixture_open (argc - 1, argv))
            return 2;
        s_groups[i].run();
        txc_tx_destroy (&s_tx);
        return fixture_close();
    }
    fprintf (stderr, "%s: the last argument must name a group of cases\n", argv[0]);
    return 2;
}
