/* SPDX-License-Identifier: Apache-2.0 */
/*
 * enlist_calls - what programs do with enlisted connections, right and wrong, on real databases.
 *
 * usage: enlist_calls ENDPOINT CONNINFO STRANGER SOCKET USER
 *
 * CONNINFO connects as a role whose branches the agent can finish, STRANGER as one whose it cannot.  Prints a
 * line for each case; the exit status is 0 if all are as they should be.
 */
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <txcoord/txc_async.h>
#include <txcoord/txc_control.h>
#include <txcoord/txc_mysql.h>
#include <txcoord/txc_pg.h>

#include "../../../lib/last.h"

#include "tests/system/clients/enlist/enlist_driver.h"
#include "tests/system/clients/enlist/enlist_fixture.h"

static txc_tx_t *s_begin (txc_commit_return_t commit_return)
{
    fixture_remember();
    txc_tx_options_t options = {.timeout_ms = 20000, .commit_return = commit_return};
    return txc_tx_begin (fixture.client, &options);
}

static int s_transfer (txc_tx_t *tx)
{
    int rc = txc_tx_enlist_pg (tx, "bank_pg", fixture.pg);
    if (rc == TXC_OK)
        rc = txc_tx_enlist_mysql (tx, "bank_my", fixture.my);
    if (rc == TXC_OK && !(fixture_pg (fixture.pg, "UPDATE acct SET bal = bal - 5 WHERE id = 1") &&
                          fixture_my ("UPDATE acct SET bal = bal + 5 WHERE id = 1")))
        rc = TXC_ERM;
    return rc;
}

/* --- a driver of one's own --------------------------------------------------------------- */

static struct {
    int statements, released;
} s_driver;

static void s_run_pg (void *arg, const char *sql, txc_sql_reply_t *reply)
{
    s_driver.statements++;
    enlist_driver_run_pg (arg, sql, reply);
}

static void s_run_my (void *arg, const char *sql, txc_sql_reply_t *reply)
{
    s_driver.statements++;
    enlist_driver_run_my (arg, sql, reply);
}

static void s_release (void *arg)
{
    (void) arg;
    s_driver.released++;
}

static const txc_enlist_driver_t s_of_pg = {
    .dialect = TXC_DIALECT_POSTGRESQL, .run = s_run_pg, .release = s_release};
static const txc_enlist_driver_t s_of_my = {
    .dialect = TXC_DIALECT_MARIADB, .run = s_run_my, .release = s_release};

static void s_callbacks (bool commit)
{
    memset (&s_driver, 0, sizeof s_driver);
    txc_tx_t *tx = s_begin (TXC_COMPLETED);
    bool ok = txc_tx_enlist_cb (tx, "bank_pg", &s_of_pg, fixture.pg) == TXC_OK &&
              txc_tx_enlist_cb (tx, "bank_my", &s_of_my, fixture.my) == TXC_OK &&
              fixture_pg (fixture.pg, "UPDATE acct SET bal = bal - 5 WHERE id = 1") &&
              fixture_my ("UPDATE acct SET bal = bal + 5 WHERE id = 1");
    ok = ok && s_driver.statements >= 4 && s_driver.released == 0;
    ok = ok && (commit ? txc_tx_commit (tx) : txc_tx_rollback (tx)) == TXC_OK;
    ok = ok && fixture_moved (commit ? 5 : 0) && s_driver.released == 2 && fixture_is_idle();
    fixture_check (commit ? "callbacks: committed" : "callbacks: rolled back", ok, tx);
    txc_tx_destroy (&tx);
}

/* The other half is missing. */
static int s_send_nothing (void *arg, const char *sql)
{
    (void) arg, (void) sql;
    return 0;
}

static void s_bad_drivers (void)
{
    memset (&s_driver, 0, sizeof s_driver);
    txc_tx_t *tx = s_begin (TXC_COMPLETED);
    txc_enlist_driver_t half = {
        .dialect = TXC_DIALECT_POSTGRESQL, .send = s_send_nothing, .release = s_release};
    fixture_check (
        "callbacks: a driver without functions is refused, and released",
        txc_tx_enlist_cb (tx, "bank_pg", &half, fixture.pg) == TXC_EINVAL && s_driver.released == 1, tx);
    txc_enlist_driver_t none = s_of_pg;
    none.dialect = (txc_dialect_t) 7;
    fixture_check (
        "callbacks: an unknown dialect is refused",
        txc_tx_enlist_cb (tx, "bank_pg", &none, fixture.pg) == TXC_EINVAL && s_driver.released == 2, tx);
    fixture_check (
        "callbacks: a name that is none is refused",
        txc_tx_enlist_cb (tx, "Bank PG", &s_of_pg, fixture.pg) == TXC_EINVAL && s_driver.released == 3, tx);
    fixture_check ("callbacks: only the rollback is left", txc_tx_commit (tx) == TXC_ROLLED_BACK, tx);
    txc_tx_destroy (&tx);
    tx = s_begin (TXC_COMPLETED);
    fixture_check (
        "callbacks: an unknown resource manager is refused",
        txc_tx_enlist_cb (tx, "bank_xy", &s_of_pg, fixture.pg) == TXC_ENORM && s_driver.released == 4, tx);
    fixture_check ("no driver at all is refused", txc_tx_enlist_cb (tx, "bank_pg", NULL, NULL) == TXC_EINVAL,
                   tx);
    fixture_check ("no connection at all is refused", txc_tx_enlist_pg (tx, "bank_pg", NULL) == TXC_EINVAL,
                   tx);
    txc_tx_destroy (&tx);
}

/* --- commits ---------------------------------------------------------------------------------- */

static void s_commits (txc_commit_return_t commit_return)
{
    txc_tx_t *tx = s_begin (commit_return);
    bool ok =
        s_transfer (tx) == TXC_OK && txc_tx_commit (tx) == TXC_OK && fixture_moved (5) && fixture_is_idle();
    fixture_check (commit_return == TXC_COMPLETED ? "committed, completed"
                                                  : "committed, decision logged: both connections are free",
                   ok, tx);
    txc_tx_destroy (&tx);
}

static void s_async (bool wait)
{
    txc_tx_t *tx = s_begin (TXC_COMPLETED);
    bool ok = s_transfer (tx) == TXC_OK && txc_tx_commit_start (tx, TXC_DEFAULT_WAIT) == TXC_OK;
    int rc = TXC_PENDING;
    if (wait)
        rc = txc_tx_commit (tx);
    struct pollfd fd = {.fd = txc_client_fd (fixture.client), .events = POLLIN};
    for (int i = 0; ok && !wait && i < 100 && (rc = txc_tx_poll (tx)) == TXC_PENDING; i++)
        ok = poll (&fd, 1, 10000) == 1;
    ok = ok && rc == TXC_OK && fixture_moved (5) && fixture_is_idle();
    fixture_check (wait ? "asynchronous, waited for with txc_tx_commit"
                        : "asynchronous, polled through its descriptor",
                   ok, tx);
    txc_tx_destroy (&tx);
}

/* The application destroys its handle during the commit. That call must finish the commit. */
static void s_abandoned (void)
{
    txc_tx_t *tx = s_begin (TXC_COMPLETED);
    char gtrid[128];
    snprintf (gtrid, sizeof gtrid, "%s", txc_tx_gtrid (tx));
    bool ok = s_transfer (tx) == TXC_OK && txc_tx_commit_start (tx, TXC_DEFAULT_WAIT) == TXC_OK;
    ok = ok && txc_tx_poll (tx) <= TXC_PENDING;
    txc_tx_destroy (&tx);
    ok = ok && fixture_moved (5) && fixture_is_idle();
    fixture_check ("asynchronous, given up: ends as it was decided",
                   ok && txc_client_outcome (fixture.client, gtrid, 30000) == TXC_OK, NULL);
}

/* --- fork ----------------------------------------------------------------------------------------- */

/* Runs in a forked child. The child must not be able to use the parent's transaction, but it can commit a
 * transaction of its own on new connections. Returns 0 on success. */
static int s_child (txc_tx_t *tx)
{
    if (txc_tx_enlist_failed (tx, "bank_pg", NULL) != TXC_EFORKED || txc_tx_commit (tx) != TXC_EFORKED)
        return 1;
    txc_tx_destroy (&tx);
    fixture.pg = PQconnectdb (fixture.conninfo);
    fixture.my = mysql_init (NULL);
    if (!mysql_real_connect (fixture.my, NULL, fixture.user, NULL, "bank", 0, fixture.socket, 0))
        return 2;
    txc_tx_t *own = txc_tx_begin (fixture.client, NULL);
    bool ok = own && txc_tx_enlist_pg (own, "bank_pg", fixture.pg) == TXC_OK &&
              txc_tx_enlist_mysql (own, "bank_my", fixture.my) == TXC_OK &&
              fixture_pg (fixture.pg, "UPDATE acct SET bal = bal - 7 WHERE id = 2") &&
              fixture_my ("UPDATE acct SET bal = bal + 7 WHERE id = 2") && txc_tx_commit (own) == TXC_OK;
    txc_tx_destroy (&own);
    txc_client_destroy (&fixture.client);
    return ok ? 0 : 3;
}

static void s_fork (void)
{
    long before = fixture_pg_number ("SELECT bal FROM acct WHERE id = 2");
    txc_tx_t *tx = s_begin (TXC_COMPLETED);
    bool ok = s_transfer (tx) == TXC_OK;
    int status = -1;
    fflush (stdout);
    pid_t child = fork();
    if (child == 0)
        _exit (s_child (tx));
    ok = ok && child > 0 && waitpid (child, &status, 0) == child && status == 0;
    fixture_check ("fork: the child's own transaction commits, its parent's is refused there",
                   ok && fixture_pg_number ("SELECT bal FROM acct WHERE id = 2") == before - 7, tx);
    fixture_check ("fork: the parent's goes on and commits",
                   txc_tx_commit (tx) == TXC_OK && fixture_moved (5), tx);
    txc_tx_destroy (&tx);
}

/* --- what is refused ----------------------------------------------------------------------------------- */

/* Returns a transaction with an enlisted branch in PostgreSQL and an agent's branch in MariaDB, or NULL. */
static txc_tx_t *s_begin_both_ways (void)
{
    txc_tx_t *tx = s_begin (TXC_COMPLETED);
    if (txc_tx_enlist_pg (tx, "bank_pg", fixture.pg) != TXC_OK ||
        txc_tx_exec (tx, "bank_my", "UPDATE acct SET bal = bal WHERE id = 1", 0, NULL, NULL) != TXC_OK)
        txc_tx_destroy (&tx);
    return tx;
}

/* rc: the result of the call that must be refused.  Destroys tx. */
static void s_check_refused (const char *name, txc_tx_t *tx, int rc)
{
    fixture_check (name, rc == TXC_EPROTO && txc_tx_commit (tx) == TXC_ROLLED_BACK && fixture_is_idle(), tx);
    txc_tx_destroy (&tx);
}

static void s_one_way_each (void)
{
    txc_tx_t *tx = s_begin_both_ways();
    s_check_refused ("twice at one resource manager is refused", tx,
                     txc_tx_enlist_pg (tx, "bank_pg", fixture.pg2));
    tx = s_begin_both_ways();
    s_check_refused ("beside an agent's branch there it is refused", tx,
                     txc_tx_enlist_mysql (tx, "bank_my", fixture.my));
    tx = s_begin_both_ways();
    s_check_refused ("txc_tx_exec beside an enlisted branch is refused", tx,
                     txc_tx_exec (tx, "bank_pg", "SELECT 1", 0, NULL, NULL));
}

/* In three-phase commit only agents vote and end branches. */
static void s_other_modes (void)
{
    fixture_remember();
    txc_tx_options_t options = {.mode = TXC_MODE_3PC};
    txc_tx_t *tx = txc_tx_begin (fixture.client, &options);
    fixture_check ("in a three-phase commit it is refused",
                   tx && txc_tx_enlist_pg (tx, "bank_pg", fixture.pg) == TXC_EMODE && fixture_is_idle(), tx);
    txc_tx_destroy (&tx);
}

static void s_strangers (void)
{
    PGconn *conn = PQconnectdb (fixture.stranger);
    txc_tx_t *tx = s_begin (TXC_COMPLETED);
    int rc = txc_tx_enlist_pg (tx, "bank_pg", conn);
    fixture_check ("a role whose branches the agent could not finish is refused",
                   rc == TXC_ECONFIG && strstr (txc_tx_error (tx).text, "GRANT") != NULL, tx);
    txc_tx_destroy (&tx);
    fixture_check ("and keeps its connection as it was",
                   PQtransactionStatus (conn) == PQTRANS_IDLE && fixture_pg (conn, "SELECT 1"), NULL);
    PQfinish (conn);
}

/* Its session is a superuser's still, which the agent could not end if the program stopped. */
static void s_superusers_in_disguise (void)
{
    char conninfo[256], sql[100];
    snprintf (conninfo, sizeof conninfo, "%s user=postgres", fixture.conninfo);
    snprintf (sql, sizeof sql, "SET SESSION AUTHORIZATION %s", PQuser (fixture.pg));
    PGconn *conn = PQconnectdb (conninfo);
    txc_tx_t *tx = s_begin (TXC_COMPLETED);
    bool ok = fixture_pg (conn, sql);
    fixture_check ("SET SESSION AUTHORIZATION of a superuser's session is refused",
                   ok && txc_tx_enlist_pg (tx, "bank_pg", conn) == TXC_EPERM &&
                       strstr (txc_tx_error (tx).text, "a superuser has opened it"),
                   tx);
    txc_tx_destroy (&tx);
    PQfinish (conn);
}

/* The branch marks as the role that has logged in, for this transaction only. */
static void s_roles (void)
{
    txc_tx_t *tx = s_begin (TXC_COMPLETED);
    bool ok = s_transfer (tx) == TXC_OK && txc_tx_commit (tx) == TXC_OK;
    PGresult *result = PQexec (fixture.pg, "SELECT current_user");
    ok = ok && strcmp (PQgetvalue (result, 0, 0), PQuser (fixture.pg)) == 0;
    PQclear (result);
    fixture_check ("the connection's role is its own again", ok && fixture_moved (5), tx);
    txc_tx_destroy (&tx);
}

/* True if the PostgreSQL session has this current_user and this value of the setting `role`. */
static bool s_works_as (const char *user, const char *role)
{
    PGresult *result = PQexec (fixture.pg, "SELECT current_user, current_setting('role')");
    bool ok = PQntuples (result) == 1 && strcmp (PQgetvalue (result, 0, 0), user) == 0 &&
              strcmp (PQgetvalue (result, 0, 1), role) == 0;
    PQclear (result);
    return ok;
}

static void s_taken_roles (void)
{
    const char *user = PQuser (fixture.pg);
    for (int local = 0; local < 2; local++) {
        txc_tx_t *tx = s_begin (local ? TXC_DECISION_LOGGED : TXC_COMPLETED);
        bool ok = s_transfer (tx) == TXC_OK &&
                  fixture_pg (fixture.pg, local ? "SET LOCAL ROLE tenant" : "SET ROLE tenant") &&
                  txc_tx_commit (tx) == TXC_OK && fixture_moved (5);
        ok = ok && (local ? s_works_as (user, "none") : s_works_as ("tenant", "tenant"));
        fixture_check (local ? "SET LOCAL ROLE in the branch: finished at once, and the role is gone with it"
                             : "SET ROLE in the branch: committed, and the role is kept",
                       ok && fixture_is_idle(), tx);
        txc_tx_destroy (&tx);
        fixture_pg (fixture.pg, "RESET ROLE");
    }
    fixture_pg (fixture.pg, "SET ROLE tenant"); /* behind the greeting of a moment ago */
    txc_tx_t *tx = s_begin (TXC_DECISION_LOGGED);
    bool ok = s_transfer (tx) == TXC_OK && txc_tx_commit (tx) == TXC_OK && fixture_moved (5);
    fixture_check ("SET ROLE before the branch: finished at once", ok && s_works_as ("tenant", "tenant"), tx);
    txc_tx_destroy (&tx);
    fixture_pg (fixture.pg, "RESET ROLE");
}

/* Both levels that are no session's default. */
static void s_isolation (void)
{
    txc_tx_options_t options = {.timeout_ms = 20000, .isolation = TXC_ISOLATION_SERIALIZABLE};
    txc_tx_t *tx = txc_tx_begin (fixture.client, &options);
    bool ok = s_transfer (tx) == TXC_OK;
    PGresult *result = PQexec (fixture.pg, "SHOW transaction_isolation");
    ok = ok && strcmp (PQgetvalue (result, 0, 0), "serializable") == 0;
    PQclear (result);
    /* In MariaDB a serializable SELECT locks the rows that it reads, so another session's UPDATE must
     * wait. */
    ok = ok && fixture_my ("SELECT bal FROM acct WHERE id = 3");
    mysql_free_result (mysql_store_result (fixture.my));
    ok = ok && mysql_query (fixture.my2, "SET innodb_lock_wait_timeout = 1") == 0 &&
         mysql_query (fixture.my2, "UPDATE acct SET bal = bal WHERE id = 3") != 0 &&
         mysql_errno (fixture.my2) == 1205;
    fixture_check ("enlisted branches have the transaction's isolation",
                   txc_tx_rollback (tx) == TXC_OK && ok && fixture_is_idle(), tx);
    txc_tx_destroy (&tx);
    tx = s_begin (TXC_COMPLETED);
    ok = s_transfer (tx) == TXC_OK;
    result = PQexec (fixture.pg, "SHOW transaction_isolation");
    ok = ok && strcmp (PQgetvalue (result, 0, 0), "read committed") == 0;
    PQclear (result);
    fixture_check ("and the next ones the session's own", ok && txc_tx_rollback (tx) == TXC_OK, tx);
    txc_tx_destroy (&tx);
}

/* In milliseconds; 0: none. */
static long s_idle_limit (void)
{
    PGresult *result = PQexec (
        fixture.pg, "SELECT setting FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout'");
    long limit = PQntuples (result) == 1 ? strtol (PQgetvalue (result, 0, 0), NULL, 10) : -1;
    PQclear (result);
    return limit;
}

/* PostgreSQL ends the session of an application that has stopped, though no agent is there. */
static void s_idle_limits (void)
{
    txc_tx_t *tx = s_begin (TXC_COMPLETED); /* whose time is 20 s */
    bool ok = s_transfer (tx) == TXC_OK && s_idle_limit() > 20000 && s_idle_limit() <= 30000;
    ok = ok && txc_tx_commit (tx) == TXC_OK && s_idle_limit() == 0;
    fixture_check ("an idle session ends soon after its transaction's time-out", ok, tx);
    txc_tx_destroy (&tx);
    for (long own = 7000; own <= 7000000; own *= 1000) {
        char set[80];
        snprintf (set, sizeof set, "SET idle_in_transaction_session_timeout = %ld", own);
        /* Start a new session, because the library caches the settings of a session for 30 s. */
        PQreset (fixture.pg);
        fixture_pg (fixture.pg, set);
        tx = s_begin (TXC_COMPLETED);
        ok = s_transfer (tx) == TXC_OK && s_idle_limit() == own;
        ok = ok && txc_tx_rollback (tx) == TXC_OK && s_idle_limit() == own;
        fixture_check ("the application's own idle limit stays", ok, tx);
        txc_tx_destroy (&tx);
    }
    PQreset (fixture.pg);
}

static void s_alone (void)
{
    txc_tx_t *tx = s_begin (TXC_COMPLETED);
    bool ok = txc_tx_enlist_pg (tx, "bank_pg", fixture.pg) == TXC_OK &&
              fixture_pg (fixture.pg, "UPDATE acct SET bal = bal - 5 WHERE id = 1") &&
              txc_tx_commit (tx) == TXC_OK;
    fixture_check ("one alone in PostgreSQL",
                   ok && fixture_pg_number ("SELECT bal FROM acct WHERE id = 1") == fixture.balance_pg - 5,
                   tx);
    txc_tx_destroy (&tx);
    tx = s_begin (TXC_COMPLETED);
    ok = txc_tx_enlist_mysql (tx, "bank_my", fixture.my) == TXC_OK &&
         fixture_my ("UPDATE acct SET bal = bal + 5 WHERE id = 1") && txc_tx_commit (tx) == TXC_OK;
    fixture_check ("one alone in MariaDB",
                   ok && fixture_my_number ("SELECT bal FROM acct WHERE id = 1") == fixture.balance_my + 5,
                   tx);
    txc_tx_destroy (&tx);
    tx = s_begin (TXC_COMPLETED);
    ok = s_transfer (tx) == TXC_OK;
    txc_tx_destroy (&tx); /* rolls back */
    fixture_check ("a destroyed handle rolls back on the connections",
                   ok && fixture_moved (0) && fixture_is_idle(), NULL);
    tx = s_begin (TXC_COMPLETED);
    ok = txc_tx_enlist_pg (tx, "bank_pg", fixture.pg) == TXC_OK &&
         txc_tx_enlist_mysql (tx, "bank_my", fixture.my) == TXC_OK &&
         fixture_pg (fixture.pg, "SELECT bal FROM acct WHERE id = 1") && txc_tx_commit (tx) == TXC_OK;
    fixture_check ("both only read", ok && fixture_moved (0) && fixture_is_idle(), tx);
    txc_tx_destroy (&tx);
}

/* The coordinator has rolled it back before the application comes to ask: the branch on its connection is
 * open still, and would be committed with its next transaction there. */
static void s_canceled (void)
{
    fixture_remember();
    txc_client_t *other = txc_client_new (fixture.endpoint, NULL);
    txc_tx_t *tx = txc_tx_begin (fixture.client, &(txc_tx_options_t){.timeout_ms = 20000, .recorded = 1});
    bool ok =
        txc_tx_enlist_pg (tx, "bank_pg", fixture.pg) == TXC_OK &&
        fixture_pg (fixture.pg, "UPDATE acct SET bal = bal - 5 WHERE id = 1") &&
        exec_last (tx, "bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 1", 0, NULL, NULL) == TXC_OK &&
        txc_tx_cancel (tx) == TXC_OK &&
        txc_client_outcome (other, txc_tx_gtrid (tx), 20000) == TXC_ROLLED_BACK;
    int rc = txc_tx_commit (tx);
    ok = ok && rc == TXC_ROLLED_BACK && fixture_pg (fixture.pg, "BEGIN") &&
         fixture_pg (fixture.pg, "COMMIT") && fixture_moved (0);
    fixture_check ("canceled: rolled back on its own connection, too", ok, tx);
    txc_tx_destroy (&tx);
    txc_client_destroy (&other);
}

/* --- a pool that many threads share ------------------------------------------------------ */

enum { POOL_SIZE = 4, POOL_THREADS = 200 };

typedef struct s_pooled {
    pthread_mutex_t mutex;
    PGconn *conn;
} s_pooled_t;

static _Thread_local PGconn *s_borrowed;
static atomic_int s_greetings, s_pool_commits;

static void s_run_borrowed (void *arg, const char *sql, txc_sql_reply_t *reply)
{
    (void) arg;
    if (strstr (sql, "login.rolsuper"))
        s_greetings++;
    enlist_driver_run_pg (s_borrowed, sql, reply);
}

static unsigned long long s_session_borrowed (void *arg)
{
    (void) arg;
    return enlist_driver_session_pg (s_borrowed);
}

/* As in the Java binding, all connections have the same arg, and only `session` tells them apart. */
static void *s_borrow (void *arg)
{
    static const txc_enlist_driver_t driver = {.dialect = TXC_DIALECT_POSTGRESQL,
                                               .run = s_run_borrowed,
                                               .several = 1,
                                               .session = s_session_borrowed};
    s_pooled_t *pooled = arg;
    pthread_mutex_lock (&pooled->mutex);
    s_borrowed = pooled->conn;
    txc_tx_t *tx = txc_tx_begin (fixture.client, NULL);
    if (txc_tx_enlist_cb (tx, "bank_pg", &driver, NULL) == TXC_OK && txc_tx_commit (tx) == TXC_OK)
        s_pool_commits++;
    txc_tx_destroy (&tx);
    pthread_mutex_unlock (&pooled->mutex);
    return NULL;
}

static void s_pool (void)
{
    s_pooled_t pool[POOL_SIZE];
    for (int i = 0; i < POOL_SIZE; i++)
        pool[i] = (s_pooled_t){PTHREAD_MUTEX_INITIALIZER, PQconnectdb (fixture.conninfo)};
    pthread_t threads[POOL_THREADS];
    int n = 0;
    while (n < POOL_THREADS && pthread_create (&threads[n], NULL, s_borrow, &pool[n % POOL_SIZE]) == 0)
        n++;
    while (n > 0)
        pthread_join (threads[--n], NULL);
    for (int i = 0; i < POOL_SIZE; i++)
        PQfinish (pool[i].conn);
    fixture_check ("200 threads greet each session of a pool once",
                   s_pool_commits == POOL_THREADS && s_greetings == POOL_SIZE, NULL);
}

int main (int argc, char **argv)
{
    if (!fixture_open (argc, argv))
        return 2;
    s_commits (TXC_COMPLETED);
    s_commits (TXC_DECISION_LOGGED);
    s_alone();
    s_callbacks (true);
    s_callbacks (false);
    s_bad_drivers();
    s_pool();
    s_async (false);
    s_async (true);
    s_roles();
    s_taken_roles();
    s_isolation();
    s_idle_limits();
    s_strangers();
    s_superusers_in_disguise();
    s_other_modes();
    s_one_way_each();
    s_fork();
    s_canceled();
    s_abandoned();
    return fixture_close();
}
