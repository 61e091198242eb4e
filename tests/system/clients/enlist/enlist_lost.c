/* SPDX-License-Identifier: Apache-2.0 */
/*
 * enlist_lost - a transaction's only branch is on the application's connection, which is lost before the
 * commit, or in it.
 *
 * usage: enlist_lost ENDPOINT CONNINFO STRANGER SOCKET USER
 *
 * The branch's marker tells the agent how the commit has ended, so the application always hears the truth.
 * Also here: prepared branches that somebody ends by hand.
 */
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include <txcoord/txc_control.h>
#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>

#include "tests/system/clients/enlist/enlist_driver.h"
#include "tests/system/clients/enlist/enlist_fixture.h"

#define PLUS_5 "UPDATE acct SET bal = bal + 5 WHERE id = 1"

/* --- drivers that lose the connection around the commit --------------------------------- */

static enum { IN_FRONT, BEHIND } s_moment;

/* The statement gets there, and its answer does not; or neither does. */
static bool s_is_lost (const char *sql, int socket, txc_sql_reply_t *reply)
{
    bool commits = strcmp (sql, "COMMIT") == 0 || strstr (sql, "XA COMMIT") != NULL;
    if (!commits)
        return false;
    memset (reply, 0, sizeof *reply);
    reply->lost = 1;
    return shutdown (socket, SHUT_RDWR) == 0;
}

static void s_run_pg (void *arg, const char *sql, txc_sql_reply_t *reply)
{
    if (s_moment == IN_FRONT && s_is_lost (sql, PQsocket (arg), reply))
        return;
    enlist_driver_run_pg (arg, sql, reply);
    s_is_lost (sql, PQsocket (arg), reply);
}

static void s_run_my (void *arg, const char *sql, txc_sql_reply_t *reply)
{
    int socket = (int) mysql_get_socket (arg);
    if (s_moment == IN_FRONT && s_is_lost (sql, socket, reply))
        return;
    enlist_driver_run_my (arg, sql, reply);
    s_is_lost (sql, socket, reply);
}

static const txc_enlist_driver_t s_losing_pg = {
    .dialect = TXC_DIALECT_POSTGRESQL, .run = s_run_pg, .session = enlist_driver_session_pg};
static const txc_enlist_driver_t s_losing_my = {.dialect = TXC_DIALECT_MARIADB, .run = s_run_my};

/* --- pieces ----------------------------------------------------------------------------- */

static txc_tx_t *s_begin (void)
{
    fixture_remember();
    return txc_tx_begin (fixture.client, &(txc_tx_options_t){.timeout_ms = 20000});
}

static void s_connect_again (void)
{
    PQreset (fixture.pg);
    mysql_close (fixture.my);
    fixture.my = fixture_connect_my();
}

/* From other sessions of the same account. */
static void s_end_session (bool pg)
{
    char sql[100];
    if (pg) {
        snprintf (sql, sizeof sql, "SELECT pg_terminate_backend(%d, 10000)", PQbackendPID (fixture.pg));
        fixture_pg (fixture.pg2, sql);
    } else {
        snprintf (sql, sizeof sql, "KILL %lu", mysql_thread_id (fixture.my));
        mysql_query (fixture.my2, sql);
    }
}

static bool s_write (bool pg)
{
    return pg ? fixture_pg (fixture.pg, PLUS_5) : fixture_my (PLUS_5);
}

/* True if the transaction is finally rolled back, its error says correctly whether to retry, and the same
 * work then commits on new connections. */
static bool s_is_rolled_back (txc_tx_t *tx, int rc, bool pg)
{
    txc_error_info_t error = txc_tx_error (tx);
    bool killed = error.native == 1317; /* KILL QUERY is deliberate, so its error is not retryable. */
    bool ok = rc == TXC_ROLLED_BACK && txc_tx_has_ended (tx) && txc_error_is_retryable (&error) == !killed &&
              fixture_moved (0);
    s_connect_again();
    txc_tx_t *again = s_begin();
    ok = ok && (pg ? txc_tx_enlist_pg (again, "bank_pg", fixture.pg)
                   : txc_tx_enlist_mysql (again, "bank_my", fixture.my)) == TXC_OK;
    ok =
        ok && s_write (pg) && txc_tx_commit (again) == TXC_OK && fixture_moved_each (pg ? -5 : 0, pg ? 0 : 5);
    txc_tx_destroy (&again);
    return ok;
}

/* --- before the commit -------------------------------------------------------------------- */

static void s_lost_before (bool pg, bool noticed)
{
    char name[80];
    txc_tx_t *tx = s_begin();
    bool ok = (pg ? txc_tx_enlist_pg (tx, "bank_pg", fixture.pg)
                  : txc_tx_enlist_mysql (tx, "bank_my", fixture.my)) == TXC_OK;
    ok = ok && s_write (pg);
    s_end_session (pg);
    ok = ok && (!noticed || !s_write (pg));
    int rc = txc_tx_commit (tx);
    snprintf (name, sizeof name, "lost before the commit, %s%s: rolled back", pg ? "PostgreSQL" : "MariaDB",
              noticed ? ", and noticed" : "");
    fixture_check (name, ok && s_is_rolled_back (tx, rc, pg), tx);
    txc_tx_destroy (&tx);
}

/* Each time that it is tried: the client library notices the loss only once. */
static void s_lost_before_it_is_enlisted (bool pg)
{
    char name[80];
    s_end_session (pg);
    for (int i = 1; i <= 2; i++) {
        txc_tx_t *tx = s_begin();
        int rc = pg ? txc_tx_enlist_pg (tx, "bank_pg", fixture.pg)
                    : txc_tx_enlist_mysql (tx, "bank_my", fixture.my);
        txc_error_info_t error = txc_tx_error (tx);
        snprintf (name, sizeof name, "lost before it is enlisted, %s, try %d: told, and retryable",
                  pg ? "PostgreSQL" : "MariaDB", i);
        fixture_check (name,
                       rc == TXC_ERMFAIL && txc_error_is_retryable (&error) &&
                           strstr (error.text, "open a new one"),
                       tx);
        txc_tx_destroy (&tx);
    }
    s_connect_again();
}

/* --- a time-out ------------------------------------------------------------------------- */

/* The transaction times out while its statement waits for a lock, so the agent ends the session. The library
 * must report the time-out as the reason, and not the server's message about the ended session. */
static void s_time_out (bool pg, bool commit)
{
    char name[100];
    fixture_remember();
    bool ok = pg ? fixture_pg (fixture.pg2, "BEGIN") && fixture_pg (fixture.pg2, PLUS_5)
                 : mysql_query (fixture.my2, "BEGIN") == 0 && mysql_query (fixture.my2, PLUS_5) == 0;
    txc_tx_t *tx = txc_tx_begin (fixture.client, &(txc_tx_options_t){.timeout_ms = 2000});
    ok = ok && (pg ? txc_tx_enlist_pg (tx, "bank_pg", fixture.pg)
                   : txc_tx_enlist_mysql (tx, "bank_my", fixture.my)) == TXC_OK;
    ok = ok && !s_write (pg);
    int rc = commit ? txc_tx_commit (tx) : txc_tx_rollback (tx);
    txc_error_info_t error = txc_tx_error (tx);
    ok = ok && rc == (commit ? TXC_ROLLED_BACK : TXC_OK) && error.code == TXC_ETIMEDOUT &&
         strstr (error.text, "time-out") && !txc_error_is_retryable (&error);
    ok = ok && (pg ? fixture_pg (fixture.pg2, "ROLLBACK") : mysql_query (fixture.my2, "ROLLBACK") == 0);
    snprintf (name, sizeof name, "%s tells that the time-out ended the session, %s",
              commit ? "txc_tx_commit" : "txc_tx_rollback", pg ? "PostgreSQL" : "MariaDB");
    fixture_check (name, ok && fixture_moved (0), tx);
    txc_tx_destroy (&tx);
    s_connect_again();
}

/* --- in the commit ------------------------------------------------------------------------ */

static void s_lost_in_commit (bool pg)
{
    char name[80];
    for (s_moment = IN_FRONT; s_moment <= BEHIND; s_moment++) {
        txc_tx_t *tx = s_begin();
        bool ok = (pg ? txc_tx_enlist_cb (tx, "bank_pg", &s_losing_pg, fixture.pg)
                      : txc_tx_enlist_cb (tx, "bank_my", &s_losing_my, fixture.my)) == TXC_OK;
        ok = ok && s_write (pg);
        int rc = txc_tx_commit (tx);
        if (s_moment == IN_FRONT)
            ok = ok && s_is_rolled_back (tx, rc, pg);
        else
            ok = ok && rc == TXC_OK && fixture_moved_each (pg ? -5 : 0, pg ? 0 : 5);
        snprintf (name, sizeof name, "lost %s the commit, %s: %s",
                  s_moment == IN_FRONT ? "in front of" : "behind", pg ? "PostgreSQL" : "MariaDB",
                  s_moment == IN_FRONT ? "rolled back" : "committed");
        fixture_check (name, ok, tx);
        txc_tx_destroy (&tx);
        s_connect_again();
    }
}

/* --- prepared branches that are ended by hand ------------------------------------------------- */

/* Just before the library finishes its prepared branch, another session does the opposite. */
static void s_run_contradicted_pg (void *arg, const char *sql, txc_sql_reply_t *reply)
{
    char opposite[300];
    const char *rest = strstr (sql, " PREPARED '");
    if (rest) {
        snprintf (opposite, sizeof opposite, "%s%s", sql[0] == 'C' ? "ROLLBACK" : "COMMIT", rest);
        fixture_pg (arg, opposite); /* This session has the role of the branch's owner. */
    }
    enlist_driver_run_pg (arg, sql, reply);
}

/* A killed session leaves the process list before it releases its prepared branch.  MariaDB loses a branch
 * that is finished in between, and only InnoDB's status shows the session then. */
static void s_await_release (unsigned long session)
{
    char words[40];
    snprintf (words, sizeof words, " thread id %lu,", session);
    MYSQL *root = mysql_init (NULL);
    bool holds = mysql_real_connect (root, NULL, "root", NULL, NULL, 0, fixture.socket, 0);
    while (holds && mysql_query (root, "SHOW ENGINE INNODB STATUS") == 0) {
        MYSQL_RES *status = mysql_store_result (root);
        holds = strstr (mysql_fetch_row (status)[2], words);
        mysql_free_result (status);
        poll (NULL, 0, 1);
    }
    mysql_close (root);
}

/* Just before the library commits its prepared branch, an administrator ends the session and rolls back. */
static void s_run_contradicted_my (void *arg, const char *sql, txc_sql_reply_t *reply)
{
    char opposite[400];
    if (strncmp (sql, "XA COMMIT ", 10) == 0) {
        snprintf (opposite, sizeof opposite, "XA ROLLBACK %s", sql + 10);
        s_end_session (false);
        s_await_release (mysql_thread_id (arg));
        mysql_query (fixture.my2, opposite);
    }
    enlist_driver_run_my (arg, sql, reply);
}

static const txc_enlist_driver_t s_contradicted_pg = {
    .dialect = TXC_DIALECT_POSTGRESQL, .run = s_run_contradicted_pg, .session = enlist_driver_session_pg};
static const txc_enlist_driver_t s_contradicted_my = {.dialect = TXC_DIALECT_MARIADB,
                                                      .run = s_run_contradicted_my};

static void s_rolled_back_by_hand (bool pg)
{
    txc_tx_t *tx = s_begin();
    bool ok = pg ? txc_tx_enlist_cb (tx, "bank_pg", &s_contradicted_pg, fixture.pg) == TXC_OK &&
                       txc_tx_enlist_mysql (tx, "bank_my", fixture.my) == TXC_OK
                 : txc_tx_enlist_pg (tx, "bank_pg", fixture.pg) == TXC_OK &&
                       txc_tx_enlist_cb (tx, "bank_my", &s_contradicted_my, fixture.my) == TXC_OK;
    ok = ok && s_write (true) && s_write (false) && txc_tx_commit (tx) == TXC_MIXED;
    fixture_check (pg ? "ROLLBACK PREPARED by hand, against the decision: mixed"
                      : "KILL and XA ROLLBACK by hand, against the decision: mixed",
                   ok && fixture_moved_each (pg ? 0 : -5, pg ? 5 : 0), tx);
    txc_tx_destroy (&tx);
    s_connect_again();
}

/* Lets the prepare fail, and leaves the branch open. */
static void s_run_refusing_my (void *arg, const char *sql, txc_sql_reply_t *reply)
{
    enlist_driver_run_my (arg, strstr (sql, "XA PREPARE") ? "DO no_such_column" : sql, reply);
}

static const txc_enlist_driver_t s_refusing_my = {.dialect = TXC_DIALECT_MARIADB, .run = s_run_refusing_my};

/* MariaDB's branch votes no by itself, or its connection is lost, so that the leader decides. */
static void s_committed_by_hand (bool lost)
{
    txc_tx_t *tx = s_begin();
    bool ok = txc_tx_enlist_cb (tx, "bank_pg", &s_contradicted_pg, fixture.pg) == TXC_OK &&
              txc_tx_enlist_cb (tx, "bank_my", &s_refusing_my, fixture.my) == TXC_OK && s_write (true) &&
              s_write (false);
    if (lost)
        s_end_session (false);
    ok = ok && txc_tx_commit (tx) == TXC_MIXED;
    fixture_check (lost ? "COMMIT PREPARED by hand, while the other connection is lost: mixed"
                        : "COMMIT PREPARED by hand, while the other branch fails: mixed",
                   ok && fixture_moved_each (-5, 0), tx);
    txc_tx_destroy (&tx);
    s_connect_again();
}

/* A global read lock stops the marker's update, and the rollback after it, but the commit is never reached.
 */
static void s_locked_out (void)
{
    MYSQL *root = mysql_init (NULL);
    txc_tx_t *tx = s_begin();
    bool ok = mysql_real_connect (root, NULL, "root", NULL, NULL, 0, fixture.socket, 0) &&
              txc_tx_enlist_mysql (tx, "bank_my", fixture.my) == TXC_OK;
    ok = ok && fixture_my ("SET lock_wait_timeout = 1") && s_write (false);
    ok = ok && mysql_query (root, "FLUSH TABLES WITH READ LOCK") == 0;
    int rc = txc_tx_commit (tx);
    mysql_close (root);
    fixture_check ("FLUSH TABLES WITH READ LOCK before the commit: rolled back",
                   ok && s_is_rolled_back (tx, rc, false), tx);
    txc_tx_destroy (&tx);
}

/* --- a commit that is interrupted -------------------------------------------------------------- */

static void *s_commit (void *tx)
{
    return (void *) (intptr_t) txc_tx_commit (tx);
}

/* The commit waits for a lock that a backup holds, until its time is over or it is killed. */
static void s_interrupted (const char *how)
{
    char name[80], sql[200];
    MYSQL *root = mysql_init (NULL);
    txc_tx_t *tx = s_begin();
    bool ok = mysql_real_connect (root, NULL, "root", NULL, NULL, 0, fixture.socket, 0) &&
              txc_tx_enlist_mysql (tx, "bank_my", fixture.my) == TXC_OK;
    ok = ok && (*how || fixture_my ("SET lock_wait_timeout = 1")) && s_write (false);
    unsigned long id = mysql_thread_id (fixture.my);
    ok = ok && mysql_query (root, "BACKUP STAGE START") == 0 &&
         mysql_query (root, "BACKUP STAGE BLOCK_COMMIT") == 0;
    pthread_t thread;
    ok = ok && pthread_create (&thread, NULL, s_commit, tx) == 0;
    snprintf (sql, sizeof sql,
              "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID = %lu AND INFO LIKE '%%XA "
              "COMMIT%%' AND "
              "STATE LIKE 'Waiting%%'",
              id);
    while (ok && *how && fixture_my_number (sql) != 1)
        poll (NULL, 0, 10);
    snprintf (sql, sizeof sql, "%s %lu", how, id);
    ok = ok && (!*how || mysql_query (root, sql) == 0);
    void *rc = NULL;
    ok = ok && pthread_join (thread, &rc) == 0 && mysql_query (root, "BACKUP STAGE END") == 0;
    snprintf (name, sizeof name, "XA COMMIT is interrupted, %s: rolled back",
              *how ? how : "lock_wait_timeout");
    fixture_check (name, ok && s_is_rolled_back (tx, (int) (intptr_t) rc, false), tx);
    txc_tx_destroy (&tx);
    mysql_close (root);
}

int main (int argc, char **argv)
{
    if (!fixture_open (argc, argv))
        return 2;
    for (int noticed = 0; noticed < 2; noticed++) {
        s_lost_before (true, noticed);
        s_lost_before (false, noticed);
    }
    for (int pg = 0; pg < 2; pg++) {
        s_lost_before_it_is_enlisted (pg);
        s_time_out (pg, true);
        s_time_out (pg, false);
    }
    for (int pg = 0; pg < 2; pg++) {
        s_lost_in_commit (pg);
        s_rolled_back_by_hand (pg);
    }
    s_committed_by_hand (false);
    s_committed_by_hand (true);
    s_locked_out();
    s_interrupted ("");
    s_interrupted ("KILL QUERY");
    return fixture_close();
}
