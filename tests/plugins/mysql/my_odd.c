/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_odd.c - what a server, an administrator or an option file does that
 * nobody expects: statements that are killed when they are done, time-outs of
 * idle sessions, client libraries that connect anew by themselves.
 */
#include "config.h"

#include "my_fixture.h"

#include <errno.h>
#include <sched.h>
#include <stdatomic.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

static const char s_give[] = "UPDATE acct SET bal = bal + 1 WHERE id = 0";

/* --- KILL QUERY at any moment ------------------------------------------------------ */

/* A thread that sends KILL QUERY for one session again and again, as long as `at_it` is set. */
typedef struct s_killer {
    pthread_t thread;
    MYSQL *my;
    atomic_ulong session; /* 0 ends the thread */
    atomic_int at_it;
    atomic_uint rests; /* counts the rounds in which the thread found at_it cleared */
} s_killer_t;

static void *s_kill (void *arg)
{
    s_killer_t *self = arg;
    unsigned long session;
    unsigned n = 0;
    mysql_thread_init();
    while ((session = atomic_load (&self->session)) != 0) {
        char sql[64];
        int size = snprintf (sql, sizeof sql, "KILL QUERY %lu", session);
        if (atomic_load (&self->at_it)) {
            mysql_real_query (self->my, sql, (unsigned long) size);
            continue;
        }
        atomic_fetch_add (&self->rests, 1);
        nanosleep (&(struct timespec){.tv_nsec = 10000 + 7000 * (long) (n++ % 16)}, NULL);
    }
    mysql_thread_end();
    return NULL;
}

static long s_balance (void)
{
    return atol (fx_value ("SELECT bal FROM bank.acct WHERE id = 0"));
}

static void s_killer_start (s_killer_t *self)
{
    *self = (s_killer_t){.my = fx_admin_connection()};
    atomic_store (&self->session, 1);
    assert_int_equal (pthread_create (&self->thread, NULL, s_kill, self), 0);
}

static void s_killer_stop (s_killer_t *self)
{
    atomic_store (&self->session, 0);
    assert_int_equal (pthread_join (self->thread, NULL), 0);
    mysql_close (self->my);
}

/* No shot is under way behind this. */
static void s_cease (s_killer_t *self)
{
    atomic_store (&self->at_it, 0);
    for (unsigned rests = atomic_load (&self->rests); atomic_load (&self->rests) == rests;)
        sched_yield();
}

/* Brings a branch up to the point where it wrote, and lets the killer loose. */
static void s_attack (s_killer_t *killer, fx_branch_t *branch, bool prepare)
{
    txc_rm_status_t status;
    do { /* the last shot may still count */
        if (branch->conn && !fx_rm->connection->is_alive (branch->conn))
            fx_end (branch);
        fx_begin (branch, branch->conn);
        status = fx_exec (branch, s_give);
        if (status != TXC_RM_OK)
            fx_rollback_active (branch);
        else if (prepare)
            status = fx_prepare (branch);
    } while (status != TXC_RM_OK);
    atomic_store (&killer->session, branch->session);
    atomic_store (&killer->at_it, 1);
}

/* KILL QUERY can hit a one-phase commit at any moment. Unless the plugin answers "lost", its answer must
 * agree with the table.  In the first round the commit waits for a lock, so a KILL is sure to hit it. */
static void killed_one_phase_commit_is_never_a_false_no (void **state)
{
    (void) state;
    s_killer_t killer;
    fx_branch_t branch = {0};
    int told[2] = {0};
    s_killer_start (&killer);
    for (int i = 0; i < 150; i++) {
        long before = s_balance();
        s_attack (&killer, &branch, false);
        if (i == 0)
            fx_admin ("FLUSH TABLES WITH READ LOCK");
        txc_rm_status_t status = fx_commit_one_phase (&branch);
        s_cease (&killer);
        if (i == 0) {
            fx_admin ("UNLOCK TABLES");
            assert_int_not_equal (status, TXC_RM_OK);
        }
        long given = s_balance() - before;
        told[status == TXC_RM_OK]++;
        if (status != TXC_RM_LOST && given != (status == TXC_RM_OK))
            fail_msg ("round %d: told %d, given %ld (%s)", i, (int) status, given, branch.error.text);
        assert_string_equal (fx_marker (&branch.id.xid.key), given ? "one-phase" : "");
    }
    print_message ("  committed %d, not %d\n", told[1], told[0]);
    s_killer_stop (&killer);
    fx_end (&branch);
}

static void killed_prepare_is_yes_or_nothing (void **state)
{
    (void) state;
    s_killer_t killer;
    fx_branch_t branch = {0};
    s_killer_start (&killer);
    for (int i = 0; i < 100; i++) {
        s_attack (&killer, &branch, false);
        txc_rm_status_t status = fx_prepare (&branch);
        s_cease (&killer);
        if (status == TXC_RM_LOST)
            continue;
        if (fx_listed (&branch) != (status == TXC_RM_OK))
            fail_msg ("round %d: told %d (%s)", i, (int) status, branch.error.text);
        if (status != TXC_RM_OK)
            continue;
        assert_status (fx_settle (&branch.id.xid.key, false), TXC_RM_HELD);
        assert_status (fx_rollback (&branch), TXC_RM_OK);
    }
    s_killer_stop (&killer);
    fx_end (&branch);
}

/* "Absent" after a commit that was refused says that somebody else ended the branch: a heuristic. */
static void killed_commit_is_never_absent (void **state)
{
    (void) state;
    s_killer_t killer;
    fx_branch_t branch = {0};
    int lost = 0;
    s_killer_start (&killer);
    for (int i = 0; i < 150; i++) {
        long before = s_balance();
        s_attack (&killer, &branch, true);
        txc_rm_status_t status = fx_commit (&branch);
        s_cease (&killer);
        for (int k = 0; k < 100 && status == TXC_RM_RETRY; k++)
            status = fx_commit (&branch);
        if (status == TXC_RM_LOST) {
            lost++;
            assert_false (fx_listed (&branch));
        } else
            assert_status (status, TXC_RM_OK);
        assert_int_equal (s_balance(), before + 1);
    }
    print_message ("  %d were killed when they were done\n", lost);
    s_killer_stop (&killer);
    fx_end (&branch);
}

typedef struct s_watch {
    txc_rm_conn_t *conn;
    atomic_bool is_over;
} s_watch_t;

/* Does what the agent does for an operation that takes long. */
static void *s_watch (void *arg)
{
    s_watch_t *self = arg;
    for (int i = 1; !atomic_load (&self->is_over); i++) {
        nanosleep (&(struct timespec){.tv_nsec = 1000000}, NULL);
        if (i % 500 == 0)
            fx_rm->connection->cut_off (self->conn, TXC_RM_CUT_IF_LOST);
    }
    return NULL;
}

static void s_count_skipped (void *arg, int64_t affected, const char *tag)
{
    (void) tag;
    int *n_skipped = arg;
    *n_skipped += affected == 0;
}

/* A KILL QUERY between two statements of a chain can leave the plugin without an answer, until it is cut off.
 * MariaDB 11.8 can also skip a killed UPDATE, and answer that it has found no row.  The plugin cannot know of
 * another session's KILL, so it must pass that count on. */
static void killed_list_is_prepared_as_it_was_answered (void **state)
{
    (void) state;
    const txc_rm_statement_t one = {s_give, sizeof s_give - 1, 0, NULL, NULL}, list[] = {one, one, one};
    txc_rm_conn_t *recovery = fx_recovery (fx_bank);
    s_killer_t killer;
    s_killer_start (&killer);
    for (int i = 0; i < 40; i++) {
        fx_branch_t branch;
        fx_begin (&branch, NULL);
        assert_status (fx_exec (&branch, s_give), TXC_RM_OK); /* so that a chain can prepare this text */
        assert_status (fx_commit_one_phase (&branch), TXC_RM_OK);
        fx_begin (&branch, branch.conn);
        long before = s_balance();

        s_watch_t watch = {branch.conn, false};
        pthread_t watcher;
        txc_rm_status_t vote;
        int n_skipped = 0;
        const txc_rm_sink_t sink = {.arg = &n_skipped, .done = s_count_skipped}, sinks[] = {sink, sink, sink};
        assert_int_equal (pthread_create (&watcher, NULL, s_watch, &watch), 0);
        atomic_store (&killer.session, branch.session);
        atomic_store (&killer.at_it, 1);
        txc_rm_status_t status =
            fx_rm->branch->execute (branch.conn, 3, list, sinks, &(int){0}, &vote, &branch.error);
        s_cease (&killer);
        atomic_store (&watch.is_over, true);
        assert_int_equal (pthread_join (watcher, NULL), 0);
        fx_end (&branch);
        fx_wait_gone (branch.session);

        bool listed = fx_listed (&branch);
        if (status == TXC_RM_ERROR || vote != TXC_RM_LOST)
            assert_int_equal (listed, vote == TXC_RM_OK);
        if (listed)
            assert_status (fx_commit_from (recovery, &branch), TXC_RM_OK);
        assert_int_equal (s_balance(), before + (listed ? 3 - n_skipped : 0));
    }
    s_killer_stop (&killer);
    fx_disconnect (&recovery);
}

/* The plugin's own cancel must never make a branch commit without one of its statements.  The server's answer
 * to a skipped UPDATE is the same as to one that is given here, which can match no row. */
static void write_without_rows_is_not_believed_after_a_cancel (void **state)
{
    (void) state;
    static const char nothing[] = "UPDATE acct SET bal = bal + 1 WHERE 1 = 0";
    const txc_rm_statement_t list[] = {{s_give, sizeof s_give - 1, 0, NULL, NULL},
                                       {nothing, sizeof nothing - 1, 0, NULL, NULL},
                                       {s_give, sizeof s_give - 1, 0, NULL, NULL}};
    fx_branch_t branch = {0};
    txc_rm_status_t vote;
    int n_done;

    /* In the second round the texts are known, so that one chain also prepares the branch. */
    for (int round = 0; round < 2; round++) {
        long before = s_balance();
        fx_begin (&branch, branch.conn);
        fx_rm->connection->cancel (branch.conn);
        assert_status (fx_rm->branch->execute (branch.conn, 3, list, NULL, &n_done, &vote, &branch.error),
                       TXC_RM_ERROR);
        assert_int_equal (branch.error.code, TXC_ECANCELED);
        assert_int_equal (n_done, 1);
        assert_false (fx_listed (&branch));
        fx_rollback_active (&branch);

        /* The cancel does not concern the next branch. */
        fx_begin (&branch, branch.conn);
        assert_status (fx_exec (&branch, s_give), TXC_RM_OK);
        assert_status (fx_exec (&branch, nothing), TXC_RM_OK);
        assert_status (fx_commit_one_phase (&branch), TXC_RM_OK);
        assert_int_equal (s_balance(), before + 1);
    }
    fx_end (&branch);
}

/* MariaDB lists an idle session as "Killed", and not as "Sleep", from a KILL QUERY until its next request. */
static void idle_session_is_cut_off_also_after_kill_query (void **state)
{
    (void) state;
    fx_branch_t branch;
    char is_old[96];
    fx_begin (&branch, NULL);
    assert_status (fx_exec (&branch, s_give), TXC_RM_OK);
    snprintf (is_old, sizeof is_old, "SELECT TIME > 2 FROM information_schema.PROCESSLIST WHERE ID = %lu",
              branch.session);
    fx_wait ("1", is_old);
    fx_admin ("KILL QUERY %lu", branch.session);
    fx_rm->connection->cut_off (branch.conn, TXC_RM_CUT_IF_LOST);
    txc_rm_status_t status = fx_exec (&branch, s_give);
    fx_end (&branch);
    assert_status (status, TXC_RM_LOST);
}

/* --- procedures ----------------------------------------------------------------------- */

/* A branch whose name is as long as names may be. */
static void s_begin_long (fx_branch_t *branch)
{
    fx_begin (branch, NULL);
    assert_status (fx_rollback_active (branch), TXC_RM_OK);
    memset (branch->id.gtrid, 'g', 64);
    memset (branch->id.bqual, 'b', 64);
    txc_rm_branch_options_t options = {0};
    assert_status (fx_rm->branch->start (branch->conn, &branch->id.xid, &options, &branch->error), TXC_RM_OK);
}

/* Outside of a branch its COMMIT would be one. */
static void procedure_does_not_run_when_its_branch_did_not_start (void **state)
{
    (void) state;
    fx_branch_t first, second;
    fx_create ("PROCEDURE", "pays_and_commits",
               "(amount INT) BEGIN "
               "UPDATE bank.acct SET bal = bal + amount WHERE id = 1; COMMIT; END");
    s_begin_long (&first);
    assert_status (fx_exec (&first, s_give), TXC_RM_OK);
    assert_status (fx_prepare (&first), TXC_RM_OK);
    for (int params = 0; params < 2; params++) {
        const char *param = "50";
        s_begin_long (&second); /* there is one of that name: XA START fails */
        assert_status (params ? fx_exec_params (&second, "CALL pays_and_commits(?)", 1, &param)
                              : fx_exec (&second, "CALL pays_and_commits(50)"),
                       TXC_RM_ERROR);
        assert_int_equal (second.error.native, 1440);
        assert_non_null (strstr (second.error.text, "XID already exists")); /* the name leaves room for it */
        assert_status (fx_prepare (&second), TXC_RM_ROLLED_BACK);
        fx_end (&second);
        assert_balance (1, "100");
    }
    assert_true (fx_listed (&first));
    assert_status (fx_rollback (&first), TXC_RM_OK);
    fx_end (&first);
}

/* A function that a SELECT calls writes to a table without transactions. The server reveals this only in a
 * later answer that has no rows, so the statement may succeed. The vote must still be no. */
static void function_that_writes_for_good_votes_no (void **state)
{
    (void) state;
    static const char *const pay[] = {"SELECT bank.jot(1)", "SELECT bank.jot(1), ?"};
    const char *param = "7";
    fx_branch_t branch;
    fx_create ("FUNCTION", "jot",
               "(a INT) RETURNS INT MODIFIES SQL DATA "
               "BEGIN INSERT INTO bank.plain VALUES (a); RETURN a; END");
    for (int params = 0; params < 2; params++) {
        fx_begin (&branch, NULL);
        assert_status (fx_exec (&branch, s_give), TXC_RM_OK);
        txc_rm_status_t status =
            params ? fx_exec_params (&branch, pay[1], 1, &param) : fx_exec (&branch, pay[0]);
        assert_true (status == TXC_RM_OK || status == TXC_RM_ERROR);
        assert_status (fx_prepare (&branch), TXC_RM_ROLLED_BACK);
        assert_false (fx_listed (&branch));
        fx_end (&branch);
    }
    assert_balance (0, "100");
}

/* --- sessions ---------------------------------------------------------------------------- */

/* A branch may have to wait long for its application or its coordinator, so the plugin overrides the server's
 * wait_timeout. */
static void idle_session_is_not_ended_by_the_server (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_admin ("SET GLOBAL wait_timeout = 10");
    fx_begin (&branch, NULL);
    fx_admin ("SET GLOBAL wait_timeout = DEFAULT");
    for (int i = 0; i < 2; i++) {
        /* This makes the plugin reset the session after the branch. */
        assert_status (fx_exec (&branch, "SET @dirty = 1"), TXC_RM_OK);
        assert_status (fx_exec (&branch, "SELECT @@wait_timeout >= 86400"), TXC_RM_OK);
        assert_string_equal (branch.rows, "1;");
        assert_status (fx_rollback_active (&branch), TXC_RM_OK);
        fx_begin (&branch, branch.conn);
    }
    fx_end (&branch);
}

static txc_rm_t *s_open_with_file (const char *line)
{
    char path[256];
    snprintf (path, sizeof path, "%s/odd.cnf", getenv ("TXC_TEST_SERVER"));
    FILE *file = fopen (path, "w");
    assert_non_null (file);
    fprintf (file, "[client]\n%s\n", line);
    fclose (file);
    assert_int_equal (chmod (path, 0600), 0);
    return fx_open ("bank", "default_file", path);
}

/* Otherwise the agent would end another session than the one that has the branch. */
static void client_library_does_not_connect_anew_by_itself (void **state)
{
    (void) state;
    fx_branch_t branch;
    txc_rm_error_t error;
    txc_rm_t *rm = s_open_with_file ("reconnect=1");
    for (int wrote = 0; wrote < 2; wrote++) {
        fx_begin (&branch, fx_connect (rm));
        assert_status (fx_exec (&branch, wrote ? s_give : "SELECT 1"), TXC_RM_OK);
        unsigned long session = branch.session;
        if (!wrote) { /* In this round the connection is killed between two branches. */
            assert_status (fx_rollback_active (&branch), TXC_RM_OK);
            fx_begin (&branch, branch.conn);
        }
        fx_admin ("KILL CONNECTION %lu", session);
        fx_wait ("0", "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'txagent'");
        assert_status (fx_exec (&branch, s_give), TXC_RM_LOST);
        assert_status (fx_rm->connection->ping (branch.conn, FX_LOCK, &error), TXC_RM_LOST);
        assert_balance (0, "100");
        fx_end (&branch);
    }
    fx_rm->connection->close (&rm);
}

static void option_that_hides_what_was_changed_is_refused (void **state)
{
    (void) state;
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t error = {0};
    txc_rm_t *rm = s_open_with_file ("return-found-rows=1");
    assert_status (fx_rm->connection->connect (rm, TXC_RM_WORK, &conn, &error), TXC_RM_LOST);
    assert_non_null (strstr (error.text, "return-found-rows"));
    assert_int_equal (error.code, TXC_ECONFIG);
    fx_rm->connection->close (&rm);
}

/* --- servers that do not answer -------------------------------------------------------------- */

static void *s_dial (void *rm)
{
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t error;
    txc_rm_status_t status = fx_rm->connection->connect (rm, TXC_RM_WORK, &conn, &error);
    return status == TXC_RM_LOST && !conn ? NULL : rm;
}

/* A process that is stopped takes connections all the same, and never greets. */
static void server_that_does_not_greet_is_lost_in_time (void **state)
{
    (void) state;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf (address.sun_path, sizeof address.sun_path, "%.90s/silent", getenv ("TXC_TEST_SERVER"));
    int silent = socket (AF_UNIX, SOCK_STREAM, 0);
    assert_true (silent >= 0);
    assert_int_equal (bind (silent, (struct sockaddr *) &address, sizeof address), 0);
    assert_int_equal (listen (silent, 8), 0);
    txc_rm_t *rm = fx_open ("bank", "socket", address.sun_path);
    pthread_t thread;
    struct timespec until;
    void *result = rm;
    assert_int_equal (pthread_create (&thread, NULL, s_dial, rm), 0);
    clock_gettime (CLOCK_REALTIME, &until);
    until.tv_sec += 20; /* connect_timeout is 5s */
    int late = pthread_timedjoin_np (thread, &result, &until);
    close (silent); /* Closing the socket ends a connect that still hangs, so the thread can be joined. */
    if (late)
        pthread_join (thread, &result);
    unlink (address.sun_path);
    assert_int_equal (late, 0);
    assert_null (result);
    fx_rm->connection->close (&rm);
}

/* The ping must not wait for read_timeout, which is an hour by default. */
static void ping_of_a_silent_server_ends_after_connect_timeout (void **state)
{
    (void) state;
    txc_rm_t *rm = fx_open ("bank", "connect_timeout", "3s");
    txc_rm_conn_t *conn;
    txc_rm_error_t error;
    assert_int_equal (fx_rm->connection->connect (rm, TXC_RM_WORK, &conn, &error), TXC_RM_OK);
    fx_server ("freeze");
    txc_rm_status_t status = fx_rm->connection->ping (conn, 1, &error);
    bool is_alive = fx_rm->connection->is_alive (conn);
    fx_rm->connection->disconnect (&conn);
    fx_server ("thaw");
    assert_int_equal (status, TXC_RM_LOST);
    assert_false (is_alive);
    assert_non_null (strstr (error.text, "connect_timeout"));
    fx_rm->connection->close (&rm);
}

/* A number means another session behind a restart. */
static void cancel_spares_sessions_of_another_run (void **state)
{
    (void) state;
    fx_branch_t old, branch;
    fx_server ("restart"); /* numbers are small */
    for (int i = 0; i < 20; i++)
        mysql_close (fx_admin_connection());
    fx_begin (&old, NULL);
    assert_status (fx_exec (&old, "SELECT 1"), TXC_RM_OK);
    unsigned long number = old.session;
    fx_server ("restart");
    txc_rm_conn_t *conn = NULL;
    for (;;) { /* until a session of this run has that number */
        fx_begin (&branch, NULL);
        assert_status (fx_exec (&branch, "SELECT 1"), TXC_RM_OK);
        conn = branch.conn;
        if (branch.session >= number)
            break;
        fx_disconnect (&conn);
    }
    assert_int_equal (branch.session, number);
    assert_string_equal (fx_value ("SELECT GET_LOCK('gate', 0)"), "1");
    fx_thread_t thread;
    fx_thread_start (&thread, &branch, "SELECT GET_LOCK('gate', 600)");
    fx_wait (
        "1",
        "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'txagent' AND STATE = 'User lock'");
    fx_rm->connection->cancel (old.conn);
    assert_string_equal (fx_value ("SELECT RELEASE_LOCK('gate')"), "1");
    assert_status (fx_thread_join (&thread), TXC_RM_OK);
    /* The statement got the lock, so the cancel has spared this session. */
    assert_string_equal (branch.rows, "1;");
    fx_end (&branch);
    fx_end (&old);
}

/* --- columns that come and go ------------------------------------------------------------------ */

static void cached_statement_follows_its_table (void **state)
{
    (void) state;
    static const char wide[] = "SELECT * FROM wide WHERE id = ?";
    const char *param = "1";
    fx_branch_t branch;
    fx_create ("TABLE", "wide", "(id INT PRIMARY KEY, a INT) ENGINE=InnoDB");
    fx_admin ("INSERT INTO bank.wide VALUES (1, 10)");
    fx_begin (&branch, NULL);
    static const char *const changes[] = {"", "ADD COLUMN b VARCHAR(300) DEFAULT 'x'", "DROP COLUMN a",
                                          "MODIFY b INT DEFAULT 5"};
    static const char *const rows[] = {"1,10;", "1,10,x;", "1,x;", "1,5;"};
    for (int i = 0; i < 4; i++) {
        if (i == 3)
            fx_admin ("UPDATE bank.wide SET b = '5'");
        if (*changes[i])
            fx_admin ("ALTER TABLE bank.wide %s", changes[i]);
        if (fx_exec_params (&branch, wide, 1, &param) == TXC_RM_LOST) {
            assert_true (i == 1 ||
                         i == 2); /* the client library does not get over another number of columns */
            assert_non_null (strstr (branch.error.text, "run the transaction again"));
            fx_end (&branch);
            fx_begin (&branch, NULL);
            assert_status (fx_exec_params (&branch, wide, 1, &param), TXC_RM_OK);
        }
        assert_string_equal (branch.rows, rows[i]);
        assert_status (fx_rollback_active (&branch), TXC_RM_OK);
        fx_begin (&branch, branch.conn);
    }
    fx_end (&branch);
    fx_admin ("DROP TABLE bank.wide");
}

int my_odd_tests (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup (killed_one_phase_commit_is_never_a_false_no, fx_fresh),
        cmocka_unit_test_setup (killed_prepare_is_yes_or_nothing, fx_fresh),
        cmocka_unit_test_setup (killed_commit_is_never_absent, fx_fresh),
        cmocka_unit_test_setup (killed_list_is_prepared_as_it_was_answered, fx_fresh),
        cmocka_unit_test_setup (write_without_rows_is_not_believed_after_a_cancel, fx_fresh),
        cmocka_unit_test_setup (idle_session_is_cut_off_also_after_kill_query, fx_fresh),
        cmocka_unit_test_setup (procedure_does_not_run_when_its_branch_did_not_start, fx_fresh),
        cmocka_unit_test_setup (function_that_writes_for_good_votes_no, fx_fresh),
        cmocka_unit_test_setup (idle_session_is_not_ended_by_the_server, fx_fresh),
        cmocka_unit_test_setup (client_library_does_not_connect_anew_by_itself, fx_fresh),
        cmocka_unit_test_setup (option_that_hides_what_was_changed_is_refused, fx_fresh),
        cmocka_unit_test_setup (server_that_does_not_greet_is_lost_in_time, fx_fresh),
        cmocka_unit_test_setup (ping_of_a_silent_server_ends_after_connect_timeout, fx_fresh),
        cmocka_unit_test_setup (cached_statement_follows_its_table, fx_fresh),
        cmocka_unit_test_setup (cancel_spares_sessions_of_another_run, fx_fresh),
    };
    return cmocka_run_group_tests_name ("odd servers", tests, fx_setup, fx_teardown);
}
