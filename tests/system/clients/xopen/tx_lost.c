/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tx_lost.c - a program of tx.h with one database, whose session is lost before tx_commit, or in it: the
 * thread is told what became of the transaction, and goes on.
 *
 * usage: tx_lost
 *
 * with TXCOORD_TX_CONFIG (bank_pg and bank_my), ADMIN_CONNINFO and ADMIN_SOCKET set; the banks of sql/, empty
 * of work.
 */
#include "config.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <tx.h>

#include <txcoord/txc_xopen_mysql.h>
#include <txcoord/txc_xopen_pg.h>

#define CHECK(condition) ((condition) ? (void) 0 : s_fail (__func__, __LINE__, #condition))

[[noreturn]] static void s_fail (const char *function, int line, const char *what)
{
    printf ("%s, line %d: %s\n  reason: %s\n", function, line, what, txc_xopen_reason());
    fflush (stdout);
    _exit (1);
}

/* Asks every 10 ms, and fails after a minute. */
#define AWAIT(condition)                                                                                     \
    for (int tries = 0; !(condition); usleep (10000))                                                        \
        if (++tries > 6000)                                                                                  \
    s_fail (__func__, __LINE__, #condition)

/* --- both databases, from outside --------------------------------------------------------- */

static PGconn *s_admin_pg;
static MYSQL *s_admin_my;

/* The first value of the result; -1: it has none. */
static long s_at_pg (PGconn *pg, const char *sql)
{
    PGresult *result = PQexec (pg, sql);
    long value = PQntuples (result) > 0 ? atol (PQgetvalue (result, 0, 0)) : -1;
    ExecStatusType status = PQresultStatus (result);
    PQclear (result);
    CHECK (status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK);
    return value;
}

static long s_at_my (MYSQL *my, const char *sql)
{
    CHECK (mysql_query (my, sql) == 0);
    MYSQL_RES *result = mysql_store_result (my);
    MYSQL_ROW row = result ? mysql_fetch_row (result) : NULL;
    long value = row && row[0] ? atol (row[0]) : -1;
    mysql_free_result (result);
    return value;
}

/* --- a thread that works with one of them ---------------------------------------------------- */

typedef struct work {
    bool pg;
    const char *more; /* a statement of the transaction, or NULL */
    int committed;    /* the result of tx_commit */
    pthread_barrier_t begun, go_on;
    char session[32];
} work_t;

static void s_write (const work_t *work)
{
    if (work->pg)
        s_at_pg (txc_xopen_pg ("bank_pg"), "UPDATE acct SET bal = bal + 1 WHERE id = 20");
    else
        s_at_my (txc_xopen_mysql ("bank_my"), "UPDATE acct SET bal = bal + 1 WHERE id = 20");
}

static void *s_work (void *arg)
{
    work_t *work = arg;
    CHECK (tx_open() == TX_OK);
    CHECK (work->pg ? txc_xopen_pg ("bank_pg") != NULL : txc_xopen_mysql ("bank_my") != NULL);
    CHECK (tx_begin() == TX_OK);
    s_write (work);
    if (work->more)
        s_at_pg (txc_xopen_pg ("bank_pg"), work->more);
    long session = work->pg ? PQbackendPID (txc_xopen_pg ("bank_pg"))
                            : (long) mysql_thread_id (txc_xopen_mysql ("bank_my"));
    snprintf (work->session, sizeof work->session, "%ld", session);
    pthread_barrier_wait (&work->begun);
    pthread_barrier_wait (&work->go_on);
    work->committed = tx_commit();
    printf ("  %d: %s\n", work->committed, txc_xopen_reason());
    CHECK (tx_info (NULL) == 0); /* With either outcome, the thread has left the transaction. */
    CHECK (tx_begin() == TX_OK);
    s_write (work);
    CHECK (tx_commit() == TX_OK && tx_close() == TX_OK);
    return NULL;
}

static pthread_t s_begin (work_t *work)
{
    pthread_t thread;
    CHECK (pthread_barrier_init (&work->begun, NULL, 2) == 0 &&
           pthread_barrier_init (&work->go_on, NULL, 2) == 0);
    CHECK (pthread_create (&thread, NULL, s_work, work) == 0);
    pthread_barrier_wait (&work->begun);
    return thread;
}

static void s_end_session (const work_t *work)
{
    char sql[100];
    snprintf (sql, sizeof sql, work->pg ? "SELECT pg_terminate_backend(%s, 10000)" : "KILL %s",
              work->session);
    if (work->pg)
        s_at_pg (s_admin_pg, sql);
    else
        s_at_my (s_admin_my, sql);
}

static long s_balance (bool pg)
{
    static const char sql[] = "SELECT bal FROM acct WHERE id = 20";
    return pg ? s_at_pg (s_admin_pg, sql) : s_at_my (s_admin_my, sql);
}

/* --- cases ------------------------------------------------------------------------------------- */

static void a_session_lost_before_the_commit (bool pg)
{
    work_t work = {.pg = pg};
    long before = s_balance (pg);
    pthread_t thread = s_begin (&work);
    s_end_session (&work);
    pthread_barrier_wait (&work.go_on);
    CHECK (pthread_join (thread, NULL) == 0);
    CHECK (work.committed == TX_ROLLBACK && s_balance (pg) == before + 1);
}

/* In both databases, the missing marker tells that the commit was not done. */
static void a_session_of_postgresql_lost_in_the_commit (void)
{
    s_at_pg (s_admin_pg, "CREATE TABLE slow (id int); GRANT ALL ON slow TO PUBLIC;"
                         "CREATE FUNCTION slowly() RETURNS trigger LANGUAGE plpgsql AS"
                         " 'BEGIN PERFORM pg_sleep(600); RETURN NULL; END';"
                         "CREATE CONSTRAINT TRIGGER slow AFTER INSERT ON slow DEFERRABLE INITIALLY DEFERRED"
                         " FOR EACH ROW EXECUTE FUNCTION slowly()");
    work_t work = {.pg = true, .more = "INSERT INTO slow VALUES (1)"};
    long before = s_balance (true);
    pthread_t thread = s_begin (&work);
    pthread_barrier_wait (&work.go_on);
    AWAIT (s_at_pg (s_admin_pg, "SELECT count(*) FROM pg_stat_activity WHERE query LIKE '%COMMIT' AND"
                                " wait_event = 'PgSleep'") == 1);
    s_end_session (&work);
    CHECK (pthread_join (thread, NULL) == 0);
    CHECK (work.committed == TX_ROLLBACK && s_balance (true) == before + 1);
    s_at_pg (s_admin_pg, "DROP TABLE slow; DROP FUNCTION slowly()");
}

static void a_session_of_mariadb_lost_in_the_commit (void)
{
    work_t work = {.pg = false};
    long before = s_balance (false);
    pthread_t thread = s_begin (&work);
    s_at_my (s_admin_my, "BACKUP STAGE START");
    s_at_my (s_admin_my, "BACKUP STAGE BLOCK_COMMIT");
    pthread_barrier_wait (&work.go_on);
    AWAIT (s_at_my (s_admin_my,
                    "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE INFO LIKE '%XA COMMIT%' AND"
                    " STATE LIKE 'Waiting%'") == 1);
    s_end_session (&work);
    /* KILL does not wait.  If the backup ended first, the session could still commit. */
    char alive[160];
    snprintf (
        alive, sizeof alive,
        "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID = %s AND INFO LIKE '%%XA COMMIT%%'",
        work.session);
    AWAIT (s_at_my (s_admin_my, alive) == 0);
    s_at_my (s_admin_my, "BACKUP STAGE END");
    CHECK (pthread_join (thread, NULL) == 0);
    CHECK (work.committed == TX_ROLLBACK && s_balance (false) == before + 1);
}

int main (void)
{
    s_admin_pg = PQconnectdb (getenv ("ADMIN_CONNINFO"));
    s_admin_my = mysql_init (NULL);
    CHECK (PQstatus (s_admin_pg) == CONNECTION_OK);
    CHECK (mysql_real_connect (s_admin_my, NULL, "root", NULL, "bank", 0, getenv ("ADMIN_SOCKET"), 0));
    a_session_lost_before_the_commit (true);
    a_session_lost_before_the_commit (false);
    a_session_of_postgresql_lost_in_the_commit();
    a_session_of_mariadb_lost_in_the_commit();
    PQfinish (s_admin_pg);
    mysql_close (s_admin_my);
    printf ("ok\n");
    return 0;
}
