/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_enlisted.c - enlisted branches: the library's SQL on an application's
 * connection, and how the plugin finds and ends their sessions.
 */
#include "config.h"

#include "my_fixture.h"

#include "core/branch/script.h"

/* An application with a branch.  It has no default database. */
typedef struct s_app {
    MYSQL *my;
    fx_branch_t branch; /* only the fields id and error are used */
    script_t script;
    int requests; /* of the last script */
} s_app_t;

static void s_ask (MYSQL *my, const char *sql, txc_sql_reply_t *reply)
{
    MYSQL_RES *rows = mysql_query (my, sql) == 0 ? mysql_store_result (my) : NULL;
    MYSQL_ROW row = rows ? mysql_fetch_row (rows) : NULL;
    *reply = (txc_sql_reply_t){.native = (int) mysql_errno (my),
                               .n_values = row ? (int) mysql_num_fields (rows) : 0};
    snprintf (reply->text, sizeof reply->text, "%s", mysql_error (my));
    for (int i = 0; i < reply->n_values; i++)
        snprintf (reply->values[i], sizeof reply->values[i], "%s", row[i] ? row[i] : "");
    mysql_free_result (rows);
}

static work_status_t s_script (s_app_t *app, int op, bool prepared)
{
    script_start (&app->script, (uint8_t) op, prepared);
    txc_step_t *step = &app->script.step;
    for (app->requests = 0; app->script.turn == TURN_STEP; script_next (&app->script))
        for (int i = 0; i < step->n_sqls && script_ok (&step->reply); i++, app->requests++)
            s_ask (app->my, step->sqls[i], &step->reply);
    return (work_status_t) app->script.done.status;
}

static proof_key_t s_secret (void)
{
    fx_admin ("CALL " FX_PROCEDURES ".txcoord_secret (@secret)");
    proof_key_t secret = {.high = strtoull (fx_value ("SELECT LEFT(@secret, 16)"), NULL, 16)};
    secret.low = strtoull (fx_value ("SELECT RIGHT(@secret, 16)"), NULL, 16);
    return secret;
}

/* Names a new branch on the application's connection. */
static void s_name (s_app_t *app, MYSQL *my)
{
    *app = (s_app_t){.my = my};
    fx_new_xid (&app->branch.id);
    const txc_rm_xid_t *xid = &app->branch.id.xid;
    app->branch.session = mysql_thread_id (my);
    app->script =
        (script_t){.connection.dialect = TXC_DIALECT_MARIADB,
                   .key = xid->key,
                   .proof = proof_of_branch (proof_session_key (s_secret(), xid->key.rm, xid->key.session),
                                             xid->key.n, xid->key.token),
                   .lock = FX_LOCK,
                   .database = strtoull (fx_value ("SELECT id FROM bank.txcoord_database"), NULL, 10),
                   .markers = true,
                   .my = {.schema = "`" FX_PROCEDURES "`", .is_mariadb = !fx_is_mysql}};
    snprintf (app->script.my.xid, sizeof app->script.my.xid, "'%s','%s',%d", xid->gtrid, xid->bqual,
              xid->format_id);
}

static void s_written (s_app_t *app, MYSQL *my, int account)
{
    s_name (app, my);
    if (s_script (app, SCRIPT_BEGIN, false) != WORK_OK)
        fail_msg ("%s", app->script.done.error.text);
    assert_int_equal (fx_try (my, "UPDATE bank.acct SET bal = bal + 1 WHERE id = %d", account), 0);
}

/* The beginning fails with this code, and leaves no branch open. */
static void s_expect_no_begin (s_app_t *app, int code)
{
    assert_int_equal (s_script (app, SCRIPT_BEGIN, false), WORK_ERROR);
    assert_int_equal (app->script.done.error.code, code);
    assert_int_equal (fx_try (app->my, "COMMIT"), 0);
}

/* Makes a database with the identity of bank, as a dump does that is loaded under another name. */
static void s_copy_bank (const char *name)
{
    fx_admin ("CREATE DATABASE %s", name);
    fx_install (name);
    fx_admin ("GRANT SELECT ON %s.* TO app@localhost", name);
    fx_admin ("UPDATE %s.txcoord_database SET id = (SELECT id FROM bank.txcoord_database)", name);
}

/* --- the library's SQL ------------------------------------------------------------------------ */

static void first_branch_costs_no_more_requests (void **state)
{
    (void) state;
    s_app_t app;
    MYSQL *my = fx_app_connection();
    for (int i = 0; i < 2; i++) {
        s_written (&app, my, 0);
        assert_int_equal (app.requests, 1 + fx_is_mysql);
        assert_int_equal (s_script (&app, WORK_PREPARE, false), WORK_OK);
        assert_int_equal (app.requests, fx_is_mysql ? 3 : 1);
        assert_true (app.script.done.marked);
        assert_int_equal (app.script.done.lock, FX_LOCK);
        assert_int_equal (s_script (&app, WORK_COMMIT, true), WORK_OK);
        assert_string_equal (fx_marker (&app.script.key), "committed");
    }
    assert_balance (0, "102");
    mysql_close (my);
}

static bool s_needs_prepare (void)
{
    return !fx_is_mysql && atoi (fx_value ("SELECT @@log_bin"));
}

/* Commits the only branch of a transaction, as the library does on this server. */
static work_status_t s_commit_alone (s_app_t *app)
{
    if (!s_needs_prepare())
        return s_script (app, WORK_COMMIT_ONE_PHASE, false);
    assert_int_equal (s_script (app, WORK_PREPARE, false), WORK_OK);
    return s_script (app, WORK_COMMIT, true);
}

static void one_phase_marker_is_not_taken_for_a_commit_of_the_log (void **state)
{
    (void) state;
    s_app_t app;
    s_written (&app, fx_app_connection(), 0);
    work_status_t status = s_script (&app, WORK_COMMIT_ONE_PHASE, false);
    if (s_needs_prepare()) {
        assert_int_equal (status, WORK_ROLLED_BACK);
        assert_says (app.script.done.error, "upgrade the library");
        assert_balance (0, "100");
    } else {
        assert_int_equal (status, WORK_OK);
        assert_string_equal (fx_marker (&app.script.key), "one-phase");
        assert_balance (0, "101");
    }
    mysql_close (app.my);
}

static void marker_does_not_go_to_a_copy_on_the_same_server (void **state)
{
    (void) state;
    s_app_t app;
    MYSQL *my = fx_app_connection();
    s_copy_bank ("a_copy");
    assert_int_equal (fx_try (my, "USE a_copy"), 0);
    assert_int_equal (fx_try (my, "SET autocommit = 0"), 0);
    for (int i = 0; i < 2; i++) {
        s_written (&app, my, 0);
        assert_int_equal (s_commit_alone (&app), WORK_OK);
        const char *expected = s_needs_prepare() ? "committed" : "one-phase";
        assert_string_equal (fx_marker (&app.script.key), expected);
    }
    const char *procedures = fx_value ("SELECT CONCAT('txcoord_', LEFT(SHA2('a_copy', 256), 16))");
    assert_int_equal (fx_try (my, "CALL %s.txcoord_mark(%lld, %lld, 1, 1, 1, 1, 1, 'p', 0)", procedures,
                              (long long) app.script.database, (long long) FX_LOCK),
                      31001);
    mysql_close (my);
    fx_admin ("DROP DATABASE a_copy");
}

static void branch_does_not_begin_or_commit_without_the_agents_lock (void **state)
{
    (void) state;
    s_app_t app;
    fx_admin ("CREATE DATABASE another");
    fx_install ("another");
    s_written (&app, fx_app_connection(), 0);
    fx_hold_lock (false);
    assert_int_equal (s_script (&app, WORK_COMMIT_ONE_PHASE, false), WORK_ROLLED_BACK);
    assert_int_equal (app.script.done.error.code, TXC_ENOTREADY);
    assert_balance (0, "100");
    s_name (&app, app.my);
    s_expect_no_begin (&app, TXC_ENOTREADY);
    app.script.connection.read_only = 1;
    s_expect_no_begin (&app, TXC_ENOTREADY);
    app.script.connection.read_only = 0;
    app.script.database++;
    s_expect_no_begin (&app, TXC_EINVAL);
    fx_hold_lock (true);
    mysql_close (app.my);
    fx_admin ("DROP DATABASE another");
}

static void account_without_the_grant_is_told_the_script (void **state)
{
    (void) state;
    s_app_t app;
    fx_admin ("REVOKE EXECUTE ON PROCEDURE " FX_PROCEDURES ".txcoord_mark FROM txcoord_bank");
    s_name (&app, fx_app_connection());
    work_status_t status = s_script (&app, SCRIPT_BEGIN, false);
    mysql_close (app.my);
    fx_install ("bank");
    assert_int_equal (status, WORK_ERROR);
    assert_int_equal (app.script.done.error.code, TXC_ECONFIG);
    assert_says (app.script.done.error, "txctl setup");
}

/* Enlists a new connection of this account, and closes it.  Returns the error of the enlisting. */
static errinfo_t s_try_to_enlist (const char *user, const char *database)
{
    s_app_t app;
    s_name (&app, fx_connection_of (user, database));
    s_script (&app, SCRIPT_BEGIN, false);
    mysql_close (app.my);
    return app.script.done.error;
}

static void new_account_can_enlist_after_the_statements_of_its_error (void **state)
{
    (void) state;
    fx_admin ("CREATE USER 'new@shop'@localhost");
    fx_admin ("GRANT SELECT ON bank.acct TO 'new@shop'@localhost");
    errinfo_t error = s_try_to_enlist ("new@shop", "bank");
    char grant[TEXT_MAX + 1], set_default[TEXT_MAX + 1];
    assert_says (error, "run: ");
    assert_int_equal (sscanf (strstr (error.text, "run: "), "run: %[^;]; %[^;]", grant, set_default), 2);
    fx_admin ("%s", grant);
    fx_admin ("%s", set_default);
    assert_int_equal (s_try_to_enlist ("new@shop", "bank").code, TXC_OK);
    fx_admin ("DROP USER 'new@shop'@localhost");
}

/* SET DEFAULT ROLE would take the account's present role away. */
static void account_with_a_role_is_not_told_to_replace_it (void **state)
{
    (void) state;
    fx_admin ("CREATE USER clerk@localhost");
    fx_admin ("CREATE ROLE clerks");
    fx_admin ("GRANT SELECT ON bank.acct TO clerk@localhost");
    fx_admin ("GRANT clerks TO clerk@localhost");
    fx_admin ("SET DEFAULT ROLE clerks %s clerk@localhost", fx_is_mysql ? "TO" : "FOR");
    errinfo_t error = s_try_to_enlist ("clerk", "bank");
    assert_says (error, "run txctl setup");
    fx_admin ("DROP USER clerk@localhost");
    fx_admin ("DROP ROLE clerks");
}

static void group_is_not_named_after_another_database (void **state)
{
    (void) state;
    fx_admin ("CREATE USER visitor@localhost");
    errinfo_t error = s_try_to_enlist ("visitor", "information_schema");
    assert_says (error, "run txctl setup");
    fx_admin ("DROP USER visitor@localhost");
}

static void application_cannot_change_markers (void **state)
{
    (void) state;
    s_app_t app;
    s_written (&app, fx_app_connection(), 0);
    assert_int_equal (s_script (&app, WORK_PREPARE, false), WORK_OK);
    assert_int_equal (s_script (&app, WORK_COMMIT, true), WORK_OK);
    MYSQL *other = fx_app_connection();
    const txc_rm_key_t *key = &app.script.key;
    assert_int_equal (fx_try (other, "DELETE FROM bank.txcoord_branch"), 1142);
    uint64_t proof = app.script.proof.marker;
    for (uint64_t wrong = 0; wrong < 2; wrong++)
        assert_int_equal (
            fx_try (other, "CALL " FX_PROCEDURES ".txcoord_alone(0, %lld, %lld, %lld, %lld, %lld, %lld, 0)",
                    (long long) FX_LOCK, (long long) key->rm, (long long) key->session, (long long) key->n,
                    (long long) key->token, (long long) (proof ^ wrong)),
            wrong ? 31001 : 31004);
    assert_string_equal (fx_marker (key), "committed");
    mysql_close (other);
    mysql_close (app.my);
}

static void read_only_branch_is_not_prepared_without_a_marker (void **state)
{
    (void) state;
    s_app_t app;
    MYSQL *my = fx_app_connection();
    for (int i = 0; i < 2; i++) {
        s_name (&app, my);
        app.script.connection.read_only = i;
        if (!app.script.connection.read_only)
            assert_int_equal (fx_try (my, "SET TRANSACTION READ ONLY"), 0);
        assert_int_equal (s_script (&app, SCRIPT_BEGIN, false), WORK_OK);
        assert_int_equal (s_script (&app, WORK_PREPARE, false), WORK_READ_ONLY);
        assert_false (fx_listed (&app.branch));
        assert_int_equal (s_script (&app, i == 0 ? WORK_COMMIT : WORK_ROLLBACK, false), WORK_OK);
        assert_int_equal (fx_try (my, "COMMIT"), 0);
    }
    mysql_close (my);
}

/* A replica can be told to filter such transactions out. */
static void branch_that_skips_replication_is_refused (void **state)
{
    (void) state;
    fx_needs_mariadb();
    s_app_t app;
    s_name (&app, fx_admin_connection());
    assert_int_equal (fx_try (app.my, "SET skip_replication = 1"), 0);
    if (atoi (fx_value ("SELECT @@log_bin"))) {
        s_expect_no_begin (&app, TXC_EINVAL);
        assert_says (app.script.done.error, "skip_replication");
    } else
        assert_int_equal (s_script (&app, SCRIPT_BEGIN, false), WORK_OK);
    mysql_close (app.my);
}

/* A replica would get the sweep's DELETE, but not the row. */
static void branch_that_escapes_the_binary_log_is_refused (void **state)
{
    (void) state;
    s_app_t app;
    s_name (&app, fx_admin_connection());
    assert_int_equal (fx_try (app.my, "SET sql_log_bin = 0"), 0);
    if (atoi (fx_value ("SELECT @@log_bin"))) {
        s_expect_no_begin (&app, TXC_EINVAL);
        assert_says (app.script.done.error, "sql_log_bin");
    } else /* Without a binary log, there is no replica that could miss the marker. */
        assert_int_equal (s_script (&app, SCRIPT_BEGIN, false), WORK_OK);
    mysql_close (app.my);
}

static void branch_that_its_application_ended_is_a_hazard (void **state)
{
    (void) state;
    s_app_t app;
    MYSQL *my = fx_app_connection();
    for (int i = 0; i < 4; i++) {
        s_written (&app, my, 0);
        assert_int_equal (fx_try (my, "XA END %s", app.script.my.xid), 0);
        assert_int_equal (fx_try (my, i < 2 ? "XA COMMIT %s ONE PHASE" : "XA ROLLBACK %s", app.script.my.xid),
                          0);
        assert_int_equal (
            s_script (&app, i % 2 || s_needs_prepare() ? WORK_PREPARE : WORK_COMMIT_ONE_PHASE, false),
            WORK_HEURISTIC);
        assert_int_equal (app.script.done.heur, HEUR_HAZARD);
        assert_int_equal (app.script.done.error.code, TXC_EREFUSED);
    }
    mysql_close (my);
}

/* --- the agent's view of their sessions ---------------------------------------------------------- */

typedef struct s_seen {
    int n;
    txc_rm_session_t last;
} s_seen_t;

static void s_see (void *arg, const txc_rm_session_t *session)
{
    s_seen_t *seen = arg;
    seen->n++;
    seen->last = *session;
}

static s_seen_t s_sessions (uint64_t rm)
{
    s_seen_t seen = {0};
    txc_rm_error_t error;
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    assert_status (fx_rm->sessions->list_sessions (conn, rm, s_see, &seen, &error), TXC_RM_OK);
    fx_disconnect (&conn);
    return seen;
}

static txc_rm_status_t s_end_session (s_app_t *app, bool prepared)
{
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    txc_rm_status_t status =
        fx_rm->sessions->end_session (conn, &app->branch.id.xid, prepared, &app->branch.error);
    fx_disconnect (&conn);
    return status;
}

static void session_is_listed_only_while_it_has_its_branch (void **state)
{
    (void) state;
    s_app_t app;
    fx_branch_t own;
    fx_begin (&own, NULL);
    assert_status (fx_exec (&own, "UPDATE acct SET bal = 1 WHERE id = 2"), TXC_RM_OK);
    assert_status (fx_prepare (&own), TXC_RM_OK);
    s_written (&app, fx_app_connection(), 0);
    assert_int_equal (s_commit_alone (&app), WORK_OK);
    assert_int_equal (s_sessions (FX_RM).n, 0);

    s_written (&app, app.my, 0);
    s_seen_t seen = s_sessions (FX_RM);
    assert_int_equal (seen.n, 1);
    assert_int_equal (seen.last.session, app.branch.session);
    assert_int_equal (seen.last.key.n, app.script.key.n);
    assert_int_equal (seen.last.key.token, app.script.key.token);
    assert_false (seen.last.prepared);
    assert_int_equal (s_sessions (FX_RM + 1).n, 0);

    assert_int_equal (s_script (&app, WORK_PREPARE, false), WORK_OK);
    assert_true (s_sessions (FX_RM).last.prepared);
    mysql_close (app.my);
    fx_wait_gone (app.branch.session);
    assert_int_equal (s_sessions (FX_RM).n, 0);
    assert_status (fx_rollback (&own), TXC_RM_OK);
    fx_end (&own);
}

static void session_with_another_transaction_is_not_ended (void **state)
{
    (void) state;
    s_app_t committed, rolled_back, open;
    MYSQL *my = fx_app_connection();
    s_written (&committed, my, 0);
    assert_int_equal (s_commit_alone (&committed), WORK_OK);
    s_written (&rolled_back, my, 0);
    assert_int_equal (s_script (&rolled_back, WORK_ROLLBACK, false), WORK_OK);
    s_written (&open, my, 0);
    for (int prepared = 0; prepared < 2; prepared++) {
        assert_status (s_end_session (&committed, prepared), TXC_RM_OK);
        assert_string_equal (committed.branch.error.text, "");
        assert_status (s_end_session (&rolled_back, prepared), TXC_RM_OK);
    }
    assert_int_equal (fx_try (my, "DO 0"), 0);
    assert_status (s_end_session (&open, false), TXC_RM_OK);
    assert_says (open.branch.error, "connection");
    assert_status (fx_settle (&open.script.key, false), TXC_RM_ABSENT);
    assert_int_not_equal (fx_try (my, "DO 0"), 0);
    mysql_close (my);
}

/* A pool resets a connection that it gets back.  If the session holds a prepared branch, the server then
 * answers the XA COMMIT of another session with OK, and does nothing. */
static void branch_of_a_reset_session_is_really_committed (void **state)
{
    (void) state;
    s_app_t app;
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    s_written (&app, fx_app_connection(), 0);
    assert_int_equal (s_script (&app, WORK_PREPARE, false), WORK_OK);
    assert_int_equal (mysql_reset_connection (app.my), 0);
    assert_status (s_end_session (&app, false), TXC_RM_OK);
    assert_int_equal (fx_try (app.my, "DO 0"), 0);
    if (!fx_detaches) {
        assert_status (fx_commit_from (conn, &app.branch), TXC_RM_HELD);
        assert_status (s_end_session (&app, true), TXC_RM_OK);
        fx_expect_ended (app.branch.session);
    }
    assert_status (fx_commit_from (conn, &app.branch), TXC_RM_OK);
    assert_balance (0, "101");
    mysql_close (app.my);
    fx_disconnect (&conn);
}

static void held_branch_is_finished_after_its_session_was_ended (void **state)
{
    (void) state;
    s_app_t app;
    if (fx_detaches)
        skip();
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    s_written (&app, fx_app_connection(), 0);
    assert_int_equal (s_script (&app, WORK_PREPARE, false), WORK_OK);
    assert_status (fx_commit_from (conn, &app.branch), TXC_RM_HELD);
    assert_status (s_end_session (&app, true), TXC_RM_OK);
    fx_expect_ended (app.branch.session);
    assert_status (fx_commit_from (conn, &app.branch), TXC_RM_OK);
    assert_balance (0, "101");
    mysql_close (app.my);
    fx_disconnect (&conn);
}

typedef struct s_step {
    s_app_t *app;
    int op;
} s_step_t;

static void *s_run_step (void *arg)
{
    const s_step_t *step = arg;
    mysql_thread_init();
    s_script (step->app, step->op, step->op == WORK_COMMIT);
    mysql_thread_end();
    return NULL;
}

static void session_that_is_ending_its_branch_is_not_killed (void **state)
{
    (void) state;
    s_app_t app;
    s_written (&app, fx_app_connection(), 0);
    for (int prepared = 0; prepared < 2; prepared++) {
        pthread_t thread;
        s_step_t step = {&app, prepared ? WORK_COMMIT : WORK_PREPARE};
        fx_admin ("FLUSH TABLES WITH READ LOCK");
        assert_int_equal (pthread_create (&thread, NULL, s_run_step, &step), 0);
        fx_wait ("1", "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = 'app' AND STATE LIKE "
                      "'Waiting for%lock'");
        txc_rm_status_t status = s_end_session (&app, prepared);
        fx_admin ("UNLOCK TABLES");
        assert_int_equal (pthread_join (thread, NULL), 0);
        assert_status (status, TXC_RM_RETRY);
        assert_int_equal (app.script.done.status, WORK_OK);
    }
    assert_balance (0, "101");
    mysql_close (app.my);
}

static void session_is_not_taken_for_gone_without_the_privilege (void **state)
{
    (void) state;
    s_app_t app;
    txc_rm_identity_t identity;
    s_written (&app, fx_app_connection(), 0);
    fx_admin ("REVOKE %s ON *.* FROM txagent_recovery@localhost", FX_CONNECTION_ADMIN);
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    txc_rm_status_t identified = fx_rm->connection->identify (conn, &identity, &app.branch.error);
    txc_rm_status_t status = s_end_session (&app, false);
    fx_admin ("GRANT %s ON *.* TO txagent_recovery@localhost", FX_CONNECTION_ADMIN);
    assert_status (identified, TXC_RM_OK);
    assert_false (identity.ends_sessions);
    assert_status (status, TXC_RM_RETRY);
    assert_int_equal (app.branch.error.code, TXC_EPERM);
    assert_says (app.branch.error, FX_CONNECTION_ADMIN);
    mysql_close (app.my);
    fx_disconnect (&conn);
}

static bool s_ends_sessions (txc_rm_t *rm)
{
    txc_rm_identity_t identity = {0};
    txc_rm_error_t error;
    txc_rm_conn_t *conn = fx_recovery (rm);
    fx_rm->connection->identify (conn, &identity, &error);
    fx_disconnect (&conn);
    return identity.ends_sessions;
}

static void procedure_or_idle_limit_takes_the_place_of_the_privilege (void **state)
{
    (void) state;
    const char *limit = fx_is_mysql ? "wait_timeout" : "idle_transaction_timeout";
    s_app_t app;
    s_written (&app, fx_app_connection(), 0);
    txc_rm_t *rm = fx_open ("bank", "kill_procedure", "bank.end_session");
    fx_create ("PROCEDURE", "end_session", "(id BIGINT) KILL id");
    fx_admin ("REVOKE %s ON *.* FROM txagent_recovery@localhost", FX_CONNECTION_ADMIN);
    fx_admin ("SET GLOBAL %s = 601", limit);
    bool with_long_limit = s_ends_sessions (rm);
    fx_admin ("SET GLOBAL %s = 600", limit);
    bool with_limit = s_ends_sessions (rm);
    fx_admin ("SET GLOBAL %s = DEFAULT", limit);
    fx_admin ("GRANT EXECUTE ON PROCEDURE bank.end_session TO txagent_recovery@localhost");
    bool with_procedure = s_ends_sessions (rm);
    txc_rm_conn_t *conn = fx_recovery (rm);
    txc_rm_status_t status =
        fx_rm->sessions->end_session (conn, &app.branch.id.xid, false, &app.branch.error);
    fx_admin ("GRANT %s ON *.* TO txagent_recovery@localhost", FX_CONNECTION_ADMIN);
    fx_admin ("DROP PROCEDURE bank.end_session");
    assert_false (with_long_limit);
    assert_true (with_limit);
    assert_true (with_procedure);
    assert_status (status, TXC_RM_OK);
    assert_int_not_equal (fx_try (app.my, "DO 0"), 0);
    mysql_close (app.my);
    fx_disconnect (&conn);
    fx_rm->connection->close (&rm);
}

int my_enlisted_tests (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup (first_branch_costs_no_more_requests, fx_fresh),
        cmocka_unit_test_setup (one_phase_marker_is_not_taken_for_a_commit_of_the_log, fx_fresh),
        cmocka_unit_test_setup (marker_does_not_go_to_a_copy_on_the_same_server, fx_fresh),
        cmocka_unit_test_setup (branch_does_not_begin_or_commit_without_the_agents_lock, fx_fresh),
        cmocka_unit_test_setup (account_without_the_grant_is_told_the_script, fx_fresh),
        cmocka_unit_test_setup (new_account_can_enlist_after_the_statements_of_its_error, fx_fresh),
        cmocka_unit_test_setup (account_with_a_role_is_not_told_to_replace_it, fx_fresh),
        cmocka_unit_test_setup (group_is_not_named_after_another_database, fx_fresh),
        cmocka_unit_test_setup (application_cannot_change_markers, fx_fresh),
        cmocka_unit_test_setup (read_only_branch_is_not_prepared_without_a_marker, fx_fresh),
        cmocka_unit_test_setup (branch_that_escapes_the_binary_log_is_refused, fx_fresh),
        cmocka_unit_test_setup (branch_that_skips_replication_is_refused, fx_fresh),
        cmocka_unit_test_setup (branch_that_its_application_ended_is_a_hazard, fx_fresh),
        cmocka_unit_test_setup (session_is_listed_only_while_it_has_its_branch, fx_fresh),
        cmocka_unit_test_setup (session_with_another_transaction_is_not_ended, fx_fresh),
        cmocka_unit_test_setup (branch_of_a_reset_session_is_really_committed, fx_fresh),
        cmocka_unit_test_setup (held_branch_is_finished_after_its_session_was_ended, fx_fresh),
        cmocka_unit_test_setup (session_that_is_ending_its_branch_is_not_killed, fx_fresh),
        cmocka_unit_test_setup (session_is_not_taken_for_gone_without_the_privilege, fx_fresh),
        cmocka_unit_test_setup (procedure_or_idle_limit_takes_the_place_of_the_privilege, fx_fresh),
    };
    return cmocka_run_group_tests_name ("enlisted branches", tests, fx_setup, fx_teardown);
}
