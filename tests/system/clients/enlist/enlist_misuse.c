/* SPDX-License-Identifier: Apache-2.0 */
/*
 * enlist_misuse - mistakes of applications on enlisted connections. Each case runs on real databases, through
 * libpq's and MariaDB's handles and through callbacks.
 *
 * usage: enlist_misuse ENDPOINT CONNINFO STRANGER SOCKET USER     (as enlist_calls)
 *
 * After each case the transaction must have one outcome, with a reason if it is rolled back. Only changes
 * that the application has committed by its own SQL may remain, and the connections must be usable again.
 */
#define _GNU_SOURCE
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/system/clients/enlist/enlist_driver.h"
#include "tests/system/clients/enlist/enlist_fixture.h"

/* --- enlisting ------------------------------------------------------------------------ */

static bool s_by_callbacks;
static txc_enlist_driver_t s_of_pg;
static char s_xid[256]; /* of MariaDB's branch, if callbacks have it */

static void s_run_my (void *arg, const char *sql, txc_sql_reply_t *reply)
{
    const char *start = strstr (sql, "XA START ");
    if (start)
        snprintf (s_xid, sizeof s_xid, "%.*s", (int) strcspn (start + 9, ";"), start + 9);
    enlist_driver_run_my (arg, sql, reply);
}

static int s_enlist (txc_tx_t *tx)
{
    static const txc_enlist_driver_t of_my = {.dialect = TXC_DIALECT_MARIADB, .run = s_run_my};
    int rc = s_by_callbacks ? txc_tx_enlist_cb (tx, "bank_pg", &s_of_pg, fixture.pg)
                            : txc_tx_enlist_pg (tx, "bank_pg", fixture.pg);
    if (rc == TXC_OK)
        rc = s_by_callbacks ? txc_tx_enlist_cb (tx, "bank_my", &of_my, fixture.my)
                            : txc_tx_enlist_mysql (tx, "bank_my", fixture.my);
    return rc;
}

static txc_tx_t *s_transfer (void)
{
    fixture_remember();
    txc_tx_t *tx = txc_tx_begin (fixture.client, &(txc_tx_options_t){.timeout_ms = 20000});
    if (tx && s_enlist (tx) == TXC_OK &&
        fixture_pg (fixture.pg, "UPDATE acct SET bal = bal - 5 WHERE id = 1") &&
        fixture_my ("UPDATE acct SET bal = bal + 5 WHERE id = 1"))
        return tx;
    fixture_check ("a transfer can be begun", false, tx);
    txc_tx_destroy (&tx);
    return NULL;
}

/* --- misuses ----------------------------------------------------------------------------- */

typedef struct s_misuse {
    const char *name;
    const char *pg, *my; /* statements, with | between them; XID in my: the branch's own */
    void (*act) (void);  /* a misuse that is not a statement */
    bool commits;        /* the misuse is harmless, so the transaction commits */
    bool hazard;         /* the effect of the application's own SQL is unknown: TXC_HAZARD */
    bool retryable;      /* the library cannot tell the case from a lost session or a deadlock */
    bool is_stopped;     /* with libpq's handle, the library sees the case, and rolls back cleanly instead */
    bool needs_handle;   /* only libpq's events show the case */
    bool needs_callbacks;
    long pg_stays, my_stays;
    const char *says;             /* a part of the reason; NULL: any */
    const char *says_with_handle; /* replaces `says` with libpq's handle */
    const char *clean_pg;
} s_misuse_t;

static void s_each (const char *statements, bool pg)
{
    char text[1024], *rest = text;
    snprintf (text, sizeof text, "%s", statements);
    for (char *one; (one = strsep (&rest, "|")) != NULL;) {
        char sql[1024];
        const char *xid = strstr (one, "XID");
        if (xid)
            snprintf (sql, sizeof sql, "%.*s%s%s", (int) (xid - one), one, s_xid, xid + 3);
        else
            snprintf (sql, sizeof sql, "%s", one);
        if (pg)
            fixture_pg (fixture.pg, sql);
        else if (mysql_query (fixture.my, sql) == 0)
            mysql_free_result (mysql_store_result (fixture.my));
    }
}

static void s_reset_pg (void)
{
    PQreset (fixture.pg);
}

static void s_reset_my (void)
{
    mysql_reset_connection (fixture.my);
}

static void s_change_user (void)
{
    mysql_change_user (fixture.my, fixture.user, NULL, "bank");
}

static void s_terminate_pg (void)
{
    char sql[64];
    snprintf (sql, sizeof sql, "SELECT pg_terminate_backend(%d)", PQbackendPID (fixture.pg));
    fixture_pg (fixture.pg2, sql);
}

static void s_reset_write_and_lose_pg (void)
{
    PQreset (fixture.pg);
    fixture_pg (fixture.pg, "UPDATE acct SET bal = bal - 1 WHERE id = 1");
    if (!s_by_callbacks) /* Only libpq's events can tell afterwards. */
        s_terminate_pg();
}

static void s_kill_my (void)
{
    char sql[64];
    snprintf (sql, sizeof sql, "KILL %lu", mysql_thread_id (fixture.my));
    mysql_query (fixture.my2, sql);
}

static void s_leave_unread_pg (void)
{
    PQsendQuery (fixture.pg, "SELECT generate_series (1, 10000)");
}

static void s_leave_failing_pg (void)
{
    PQsendQuery (fixture.pg, "SELECT 1 / 0");
}

static MYSQL_RES *s_unread; /* the last one that was left so */

static void s_leave_unread_my (void)
{
    if (mysql_query (fixture.my, "SELECT * FROM acct") == 0)
        s_unread = mysql_use_result (fixture.my);
}

static void s_leave_running_my (void)
{
    static const char sql[] = "DO SLEEP (0.2)";
    mysql_send_query (fixture.my, sql, sizeof sql - 1);
}

static void s_enter_pipeline (void)
{
    PQenterPipelineMode (fixture.pg);
}

static void s_set_nonblocking (void)
{
    PQsetnonblocking (fixture.pg, 1);
}

/* Commits another transaction on the connection, which is in none. */
static void s_enlist_again (void)
{
    txc_tx_t *tx = txc_tx_begin (fixture.client, NULL);
    bool ok = fixture_pg (fixture.pg, "CLOSE ALL; COMMIT") &&
              txc_tx_enlist_pg (tx, "bank_pg", fixture.pg) == TXC_OK &&
              fixture_pg (fixture.pg, "UPDATE acct SET bal = bal WHERE id = 2") &&
              txc_tx_commit (tx) == TXC_OK;
    fixture_check ("another transaction on the same connection", ok, tx);
    txc_tx_destroy (&tx);
}

#define DEBIT  "UPDATE acct SET bal = bal - 1 WHERE id = 1"
#define BLINDS "SET LOCAL default_transaction_read_only = on"
#define OWN    "own SQL"
#define ENDED  "the application has ended the enlisted branch"

static const s_misuse_t s_misuses[] = {
    {.name = "PostgreSQL: COMMIT", .pg = "COMMIT", .is_stopped = true, .hazard = true, .says = OWN},
    {.name = "PostgreSQL: COMMIT AND CHAIN",
     .pg = "COMMIT AND CHAIN",
     .is_stopped = true,
     .hazard = true,
     .says = OWN},
    {.name = "PostgreSQL: COMMIT, and a further statement",
     .pg = "COMMIT|" DEBIT,
     .is_stopped = true,
     .hazard = true,
     .pg_stays = 1,
     .says = OWN},
    {.name = "PostgreSQL: two transactions of its own",
     .pg = "BEGIN|" DEBIT "|COMMIT|BEGIN|" DEBIT "|COMMIT",
     .is_stopped = true,
     .hazard = true,
     .pg_stays = 1,
     .says = OWN},
    {.name = "PostgreSQL: ROLLBACK", .pg = "ROLLBACK", .is_stopped = true, .hazard = true, .says = OWN},
    {.name = "PostgreSQL: ROLLBACK, and a further statement",
     .pg = "ROLLBACK|" DEBIT,
     .is_stopped = true,
     .hazard = true,
     .pg_stays = 1,
     .says = OWN},
    {.name = "PostgreSQL: ROLLBACK AND CHAIN", .pg = "ROLLBACK AND CHAIN", .hazard = true, .says = OWN},
    {.name = "PostgreSQL: ROLLBACK, and a transaction that insists on writing",
     .pg = "ROLLBACK|BEGIN READ WRITE|" DEBIT "|COMMIT",
     .hazard = true,
     .pg_stays = 1,
     .says = OWN},
    {.name = "PostgreSQL: CLOSE ALL does no harm", .pg = "CLOSE ALL", .commits = true},
    {.name = "PostgreSQL: CLOSE ALL and COMMIT", .pg = "CLOSE ALL|COMMIT", .pg_stays = 5, .says = OWN},
    {.name = "PostgreSQL: the same, and a statement that commits by itself",
     .pg = "CLOSE ALL|COMMIT|" DEBIT,
     .pg_stays = 6,
     .says = "this part stays committed"},
    {.name = "PostgreSQL: the same, and a failure in a new transaction",
     .pg = "CLOSE ALL|COMMIT|BEGIN|SELECT 1 / 0",
     .pg_stays = 5,
     .says = OWN},
    {.name = "PostgreSQL: the same, and the session is reset",
     .pg = "CLOSE ALL|COMMIT|RESET ALL",
     .hazard = true,
     .pg_stays = 5,
     .says = OWN},
    {.name = "PostgreSQL: the same, and the session is reset by a pool",
     .pg = "CLOSE ALL|COMMIT|DISCARD ALL",
     .hazard = true,
     .pg_stays = 5,
     .says = OWN},
    {.name = "PostgreSQL: the same, and another global transaction follows",
     .act = s_enlist_again,
     .hazard = true,
     .pg_stays = 5,
     .says = OWN},
    {.name = "PostgreSQL: a transaction of its own in place of the branch",
     .pg = "CLOSE ALL|COMMIT|BEGIN|" DEBIT,
     .pg_stays = 5,
     .says = OWN},
    {.name = "PostgreSQL: the same, with a mark of its own",
     .pg = "ROLLBACK|BEGIN|SET LOCAL txcoord.branch = 'mine'",
     .is_stopped = true,
     .hazard = true,
     .says = OWN},
    {.name = "PostgreSQL: PREPARE TRANSACTION",
     .pg = "PREPARE TRANSACTION 'mine'",
     .is_stopped = true,
     .hazard = true,
     .says = OWN},
    {.name = "PostgreSQL: the same, a write, and a failure in a new transaction",
     .pg = "PREPARE TRANSACTION 'mine'|SET default_transaction_read_only = off|" DEBIT "|BEGIN|SELECT 1 / 0",
     .needs_handle = true,
     .hazard = true,
     .pg_stays = 1,
     .says = OWN},
    {.name = "PostgreSQL: CLOSE ALL and PREPARE TRANSACTION",
     .pg = "CLOSE ALL|PREPARE TRANSACTION 'mine'",
     .hazard = true,
     .says = "ROLLBACK PREPARED 'mine'",
     .clean_pg = "ROLLBACK PREPARED 'mine'"},
    {.name = "PostgreSQL: SET TRANSACTION",
     .pg = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE",
     .says = "failed",
     .says_with_handle = "give the global transaction the option isolation"},
    {.name = "PostgreSQL: COMMIT in a DO block", .pg = "DO $$BEGIN COMMIT; END$$", .says = "failed"},
    {.name = "PostgreSQL: a statement that failed", .pg = "SELECT 1 / 0", .says = "failed"},
    {.name = "PostgreSQL: DISCARD ALL", .pg = "DISCARD ALL", .says = "failed"},
    {.name = "PostgreSQL: a temporary table", .pg = "CREATE TEMPORARY TABLE t (i int)", .says = "temporary"},
    {.name = "PostgreSQL: LISTEN", .pg = "LISTEN something", .says = "LISTEN"},
    {.name = "PostgreSQL: COPY left open", .pg = "COPY acct FROM STDIN", .says = "failed"},
    {.name = "PostgreSQL: an answer that failed, left unread", .act = s_leave_failing_pg, .says = "failed"},
    {.name = "PostgreSQL: PQreset", .act = s_reset_pg, .needs_callbacks = true, .hazard = true, .says = OWN},
    {.name = "PostgreSQL: PQreset is only a lost connection",
     .act = s_reset_pg,
     .needs_handle = true,
     .retryable = true,
     .says = "PQreset"},
    {.name = "PostgreSQL: PQreset, a write, and the new session ended",
     .act = s_reset_write_and_lose_pg,
     .hazard = true,
     .pg_stays = 1,
     .says = OWN},
    {.name = "PostgreSQL: its session ended", .retryable = true, .act = s_terminate_pg},
    {.name = "PostgreSQL: pipeline mode", .act = s_enter_pipeline, .says = "pipeline mode"},
    {.name = "PostgreSQL: BEGIN is a warning only", .pg = "BEGIN", .commits = true},
    {.name = "PostgreSQL: RESET ALL takes the branch's mark, and does no harm",
     .pg = "RESET ALL",
     .commits = true},
    {.name = "PostgreSQL: the same, in a session whose last branch wrote",
     .pg = "RESET ALL",
     .commits = true},
    {.name = "PostgreSQL: RESET ALL, and a transaction of its own in place of the branch",
     .pg = "ROLLBACK|RESET ALL|BEGIN",
     .is_stopped = true,
     .hazard = true,
     .says = OWN},
    {.name = "PostgreSQL: what failed in a savepoint does no harm",
     .pg = "SAVEPOINT a|SELECT 1 / 0|ROLLBACK TO a",
     .commits = true},
    {.name = "PostgreSQL: a new name before a savepoint does no harm",
     .pg = "SET LOCAL application_name = a|SAVEPOINT a|ROLLBACK TO a|RELEASE a",
     .commits = true},
    {.name = "PostgreSQL: a new name after a savepoint does no harm",
     .pg = "SAVEPOINT a|ROLLBACK TO a|RESET ALL|RELEASE a",
     .commits = true},
    {.name = "PostgreSQL: a new name between savepoints, and a failure",
     .pg = "SAVEPOINT a|ROLLBACK TO a|RESET ALL|ROLLBACK TO a|RELEASE a|SELECT 1 / 0",
     .says = "failed"},
    {.name = "PostgreSQL: the watched setting before a savepoint, and a failure",
     .pg = BLINDS "|SAVEPOINT a|ROLLBACK TO a|" DEBIT "|SELECT 1 / 0",
     .says = "failed"},
    {.name = "PostgreSQL: the watched setting after a savepoint, and a failure",
     .pg = "SAVEPOINT a|ROLLBACK TO a|" DEBIT "|" BLINDS "|" DEBIT "|SELECT 1 / 0",
     .says = "failed"},
    {.name = "PostgreSQL: the watched setting, ROLLBACK, a write, and a failure in a new transaction",
     .pg =
         BLINDS "|SAVEPOINT a|ROLLBACK|SET default_transaction_read_only = off|" DEBIT "|BEGIN|SELECT 1 / 0",
     .needs_handle = true,
     .hazard = true,
     .pg_stays = 1,
     .says = OWN},
    {.name = "PostgreSQL: COPY out left unread does no harm", .pg = "COPY acct TO STDOUT", .commits = true},
    {.name = "PostgreSQL: an answer left unread does no harm", .act = s_leave_unread_pg, .commits = true},
    {.name = "PostgreSQL: a non-blocking connection does no harm", .act = s_set_nonblocking, .commits = true},
    /* The server refuses each of these statements, and the branch commits the rest. */
    {.name = "MariaDB: COMMIT", .my = "COMMIT", .commits = true},
    {.name = "MariaDB: ROLLBACK", .my = "ROLLBACK", .commits = true},
    {.name = "MariaDB: BEGIN", .my = "BEGIN", .commits = true},
    {.name = "MariaDB: DDL", .my = "ALTER TABLE acct COMMENT = 'mine'", .commits = true},
    {.name = "MariaDB: DDL that commits at the beginning",
     .my = "CREATE TABLE mine (i int)",
     .commits = true},
    {.name = "MariaDB: LOCK TABLES", .my = "LOCK TABLES acct WRITE", .commits = true},
    {.name = "MariaDB: a statement that failed",
     .my = "UPDATE acct SET bal = -1 WHERE id = 1",
     .commits = true},
    {.name = "MariaDB: XA of its own", .my = "XA START 'mine'", .commits = true},
    {.name = "MariaDB: XA ROLLBACK of another branch", .my = "XA ROLLBACK 'mine'", .commits = true},
    {.name = "MariaDB: mysql_reset_connection", .act = s_reset_my, .hazard = true, .says = ENDED},
    {.name = "MariaDB: mysql_change_user", .act = s_change_user, .hazard = true, .says = ENDED},
    {.name = "MariaDB: its session ended", .retryable = true, .act = s_kill_my},
    {.name = "MariaDB: an answer left unread", .act = s_leave_unread_my, .says = "read all its rows"},
    {.name = "MariaDB: a statement left running",
     .act = s_leave_running_my,
     .retryable = true,
     .says = "has not read the answer"},
    {.name = "MariaDB: COMMIT is refused by the server, and the branch goes on",
     .my = "COMMIT|DO 1",
     .commits = true},
    {.name = "MariaDB: a savepoint does no harm",
     .my = "SAVEPOINT a|ROLLBACK TO SAVEPOINT a",
     .commits = true},
};

/* Only callbacks see the branch's name. */
static const s_misuse_t s_misuses_of_xid[] = {
    {.name = "MariaDB: XA END", .my = "XA END XID", .retryable = true, .says = "XA END"},
    {.name = "MariaDB: XA END, XA ROLLBACK",
     .my = "XA END XID|XA ROLLBACK XID",
     .hazard = true,
     .says = ENDED},
    {.name = "MariaDB: XA END, XA COMMIT ONE PHASE",
     .my = "XA END XID|XA COMMIT XID ONE PHASE",
     .my_stays = 5,
     .hazard = true,
     .says = ENDED},
    {.name = "MariaDB: XA END, XA PREPARE",
     .my = "XA END XID|XA PREPARE XID",
     .retryable = true,
     .says = "XA END"},
    {.name = "MariaDB: XA END, XA PREPARE, XA COMMIT",
     .my = "XA END XID|XA PREPARE XID|XA COMMIT XID",
     .my_stays = 5,
     .hazard = true,
     .says = ENDED},
    {.name = "MariaDB: XA END, XA ROLLBACK, and a branch of its own",
     .my = "XA END XID|XA ROLLBACK XID|XA START 'mine'",
     .hazard = true,
     .says = ENDED},
};

/* --- running them --------------------------------------------------------------------------- */

/* Cleans up after a case, and reconnects if the case has left a connection unusable. Returns false if the
 * cleanup fails or a connection is still in a transaction. */
static bool s_recover (const s_misuse_t *misuse)
{
    bool ok = !misuse->clean_pg || fixture_pg (fixture.pg2, misuse->clean_pg);
    if (PQpipelineStatus (fixture.pg) != PQ_PIPELINE_OFF || PQstatus (fixture.pg) != CONNECTION_OK)
        PQreset (fixture.pg);
    PQsetnonblocking (fixture.pg, 0);
    if (misuse->act == s_leave_unread_my || misuse->act == s_leave_running_my ||
        mysql_ping (fixture.my) != 0 || strstr (misuse->name, "of its own")) {
        if (s_unread)
            mysql_free_result (s_unread);
        s_unread = NULL;
        mysql_close (fixture.my);
        fixture.my = fixture_connect_my();
    }
    ok = ok && fixture.my && fixture_is_idle();
    ok = ok && strcmp (PQparameterStatus (fixture.pg, "default_transaction_read_only"), "off") == 0;
    /* Reset an open transaction, so that a failure of this case does not make the next one fail. */
    if (PQtransactionStatus (fixture.pg) != PQTRANS_IDLE)
        PQreset (fixture.pg);
    return ok;
}

static bool s_has (const txc_tx_t *tx, const char *says)
{
    txc_error_info_t why = txc_tx_error (tx);
    return why.text[0] && strstr (why.text, says);
}

/* A fault of the application's comes again each time that it tries. */
static bool s_invites_more_harm (const s_misuse_t *misuse, const txc_tx_t *tx)
{
    txc_error_info_t why = txc_tx_error (tx);
    return txc_error_is_retryable (&why) != misuse->retryable;
}

static void s_try (const s_misuse_t *misuse)
{
    if (s_by_callbacks ? misuse->needs_handle : misuse->needs_callbacks)
        return;

    const s_misuse_t stopped = {.name = misuse->name, .pg = misuse->pg, .says = "remove that statement"};
    if (misuse->is_stopped && !s_by_callbacks)
        misuse = &stopped;

    txc_tx_t *tx = s_transfer();
    if (!tx)
        return;
    if (misuse->act)
        misuse->act();
    if (misuse->pg)
        s_each (misuse->pg, true);
    if (misuse->my)
        s_each (misuse->my, false);
    int outcome = TXC_PENDING;
    outcome = txc_tx_commit (tx);
    bool keeps_pg = !txc_tx_must_discard (tx, "bank_pg"), keeps_my = !txc_tx_must_discard (tx, "bank_my");
    bool is_advice_right = (keeps_pg && keeps_my) == (!s_unread && fixture_is_idle());
    bool ok = s_recover (misuse) &&
              (is_advice_right || (misuse->hazard && !keeps_my) || (misuse->act == s_reset_pg && !keeps_pg));
    const char *says = misuse->says_with_handle && !s_by_callbacks ? misuse->says_with_handle : misuse->says;
    if (misuse->commits)
        ok = ok && outcome == TXC_OK && fixture_moved (5);
    else
        ok = ok &&
             outcome == (misuse->hazard     ? TXC_HAZARD
                         : misuse->pg_stays ? TXC_MIXED
                                            : TXC_ROLLED_BACK) &&
             s_has (tx, says ? says : "") && fixture_moved_each (misuse->pg_stays, misuse->my_stays) &&
             !s_invites_more_harm (misuse, tx);
    fixture_check (misuse->name, ok, tx);
    if (!ok)
        printf ("    outcome %d, keeps %d %d\n", outcome, keeps_pg, keeps_my);
    txc_tx_destroy (&tx);
}

/* --- refused when it is to be enlisted ------------------------------------------------------------ */

static void s_refused (const char *name, int code, const char *says)
{
    txc_tx_t *tx = txc_tx_begin (fixture.client, NULL);
    int rc = tx ? s_enlist (tx) : TXC_ECONN;
    fixture_check (name, rc == code && s_has (tx, says), tx);
    txc_tx_destroy (&tx);
}

static void s_enlisting (void)
{
    static const char says[] = "in a transaction of its own: commit or roll it back first";
    fixture_pg (fixture.pg, "BEGIN");
    s_refused ("PostgreSQL: in a transaction of its own", TXC_EPROTO, says);
    fixture_pg (fixture.pg, "SELECT 1 / 0");
    s_refused ("PostgreSQL: in one that has failed", TXC_EPROTO, says);
    fixture_pg (fixture.pg, "ROLLBACK");
    fixture_my ("BEGIN");
    fixture_my ("UPDATE acct SET bal = bal WHERE id = 1");
    s_refused ("MariaDB: in a transaction of its own", TXC_EPROTO, says);
    fixture_my ("ROLLBACK");
    s_leave_unread_my();
    s_refused ("MariaDB: an answer left unread", TXC_EPROTO, "read all its rows");
    mysql_free_result (s_unread);
    s_unread = NULL;
    fixture_check ("MariaDB: the connection can be used when it is read", fixture_my ("DO 1"), NULL);
    txc_tx_t *other = s_transfer();
    s_refused ("PostgreSQL: in another transaction already", TXC_EPROTO, says);
    int rc = txc_tx_commit (other);
    fixture_check ("PostgreSQL: which goes on", rc == TXC_OK && fixture_moved (5), other);
    txc_tx_destroy (&other);
    other = s_transfer();
    txc_tx_t *tx = txc_tx_begin (fixture.client, NULL);
    rc = txc_tx_enlist_mysql (tx, "bank_my", fixture.my);
    fixture_check ("MariaDB: in another transaction already", rc == TXC_EPROTO, tx);
    txc_tx_destroy (&tx);
    rc = txc_tx_commit (other);
    fixture_check ("MariaDB: which goes on", rc == TXC_OK && fixture_moved (5), other);
    txc_tx_destroy (&other);
}

static void s_told (void)
{
    txc_tx_t *tx = s_transfer();
    bool ok = tx && txc_tx_enlist_failed (tx, "bank_my", NULL) == TXC_OK;
    int outcome = TXC_PENDING;
    outcome = txc_tx_commit (tx);
    fixture_check ("what the application calls failed is a no",
                   ok && outcome == TXC_ROLLED_BACK && s_has (tx, "failed") && fixture_moved (0), tx);
    txc_tx_destroy (&tx);
    tx = txc_tx_begin (fixture.client, NULL);
    fixture_check ("failed, of none that is enlisted",
                   txc_tx_enlist_failed (tx, "bank_my", NULL) == TXC_ENORM, tx);
    txc_tx_destroy (&tx);
}

/* A rollback inserts no marker, so it needs its own test of the branch. */
static void s_roll_back_after_own_commit (void)
{
    txc_tx_t *tx = s_transfer();
    s_each ("CLOSE ALL|COMMIT|RESET ALL", true);
    fixture_check ("PostgreSQL: COMMIT, the session is reset, and the application rolls back",
                   tx && txc_tx_rollback (tx) == TXC_HAZARD && fixture_moved_each (5, 0), tx);
    txc_tx_destroy (&tx);
}

/* Runs the cases of PostgreSQL again, with a driver that has only the extended query protocol.  A new client
 * has no greetings, so it checks the session first. */
static void s_extended_protocol (int several)
{
    printf ("extended query protocol, several = %d:\n", several);
    s_of_pg.run = enlist_driver_run_pg_extended;
    s_of_pg.several = several;
    txc_client_destroy (&fixture.client);
    fixture.client = txc_client_new (fixture.endpoint, NULL);
    for (size_t n = 0; n < sizeof s_misuses / sizeof *s_misuses; n++)
        if (s_misuses[n].pg)
            s_try (&s_misuses[n]);
    s_enlisting();
}

int main (int argc, char **argv)
{
    if (!fixture_open (argc, argv))
        return 2;
    s_of_pg = (txc_enlist_driver_t){.dialect = TXC_DIALECT_POSTGRESQL,
                                    .run = enlist_driver_run_pg,
                                    .session = enlist_driver_session_pg,
                                    .in_transaction = enlist_driver_in_transaction_pg};
    s_roll_back_after_own_commit();
    for (int i = 0; i < 2; i++) {
        s_by_callbacks = i == 1;
        printf ("%s:\n", s_by_callbacks ? "callbacks" : "handles");
        for (size_t n = 0; n < sizeof s_misuses / sizeof *s_misuses; n++)
            if (!s_by_callbacks ||
                s_misuses[n].act != s_leave_running_my) /* Only a driver can notice that. */
                s_try (&s_misuses[n]);
        s_enlisting();
        s_told();
    }
    for (size_t n = 0; n < sizeof s_misuses_of_xid / sizeof *s_misuses_of_xid; n++)
        s_try (&s_misuses_of_xid[n]);
    s_extended_protocol (0);
    s_extended_protocol (1);
    return fixture_close();
}
