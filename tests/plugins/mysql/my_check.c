/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_check.c - configuration, what check refuses and warns of, the files of
 * sql/mariadb.
 */
#include "config.h"

#include <inttypes.h>

#include "base/id.h"
#include "my_fixture.h"

#include <sys/stat.h>
#include <unistd.h>

/* --- configuration ------------------------------------------------------------------------ */

static const char *s_one_key (void *arg, const char *key)
{
    const char *const *pair = arg;
    for (; pair[0]; pair += 2)
        if (strcmp (key, pair[0]) == 0)
            return pair[1];
    return NULL;
}

static void bad_configuration_is_refused (void **state)
{
    (void) state;
    static const char *const bad[][5] = {
        {"port", "0"},
        {"port", "33o6"},
        {"port", "-1"},
        {"statement_cache", ""},
        {"read_timeout", "1ms"},
        {"connect_timeout", "5000"},
        {"host", "h", "socket", "/s"},
    };
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        txc_rm_t *rm = NULL;
        txc_rm_error_t error = {0};
        assert_status (fx_rm->connection->open ("bank", s_one_key, (void *) (uintptr_t) bad[i], &rm, &error),
                       TXC_RM_ERROR);
        assert_int_equal (error.code, TXC_ECONFIG);
        assert_non_null (strstr (error.text, bad[i][0]));
        assert_null (rm);
    }
    for (const char *const *key = fx_rm->keys; *key; key++)
        assert_null (strstr (*key, "password_value")); /* no key takes a password itself */
    assert_string_equal (fx_rm->name, "mysql");
}

static void s_expect_no_connection (const char *key, const char *value, int code, const char *text)
{
    txc_rm_t *rm = fx_open ("bank", key, value);
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t error = {0};
    assert_non_null (rm);
    assert_status (fx_rm->connection->connect (rm, TXC_RM_WORK, &conn, &error), TXC_RM_LOST);
    assert_null (conn);
    assert_int_equal (error.code, code);
    if (!strstr (error.text, text))
        fail_msg ("'%s' says nothing of '%s'", error.text, text);
    assert_null (strstr (error.text, "quoted' secret"));
    fx_rm->connection->close (&rm);
}

static void password_file_is_private (void **state)
{
    (void) state;
    char path[] = "/tmp/txc-password.XXXXXX";
    int fd = mkstemp (path);
    assert_true (fd >= 0);
    assert_int_equal (write (fd, "wrong\n", 6), 6);
    close (fd);
    s_expect_no_connection ("password_file", path, TXC_ECONFIG, "Access denied");
    s_expect_no_connection ("password_file", path, TXC_ECONFIG, "run txctl setup");
    assert_int_equal (chmod (path, 0440), 0);
    s_expect_no_connection ("password_file", path, TXC_ECONFIG, "Access denied"); /* the file was read */
    assert_int_equal (chmod (path, 0644), 0);
    s_expect_no_connection ("password_file", path, TXC_ECONFIG, "chmod o-rw");
    assert_int_equal (unlink (path), 0);
    s_expect_no_connection ("password_file", path, TXC_ECONFIG, "No such file");
    s_expect_no_connection ("password_file", "/tmp", TXC_ECONFIG, "not a regular file");
    s_expect_no_connection ("socket", "/tmp/no such socket", TXC_ERMFAIL, "cannot connect");
    s_expect_no_connection ("database", "no_such_database", TXC_ECONFIG, "no_such_database");
}

/* The plugin reads an option file, but overrides options that are unsafe in a branch, such as
 * multi-statements. */
static void option_file_is_read (void **state)
{
    (void) state;
    char path[] = "/tmp/txc-options.XXXXXX";
    int fd = mkstemp (path);
    static const char text[] = "[client]\nuser=nobody\n[agent]\nmulti-statements\nlocal-infile=1\n";
    assert_true (fd >= 0 && write (fd, text, sizeof text - 1) == (ssize_t) sizeof text - 1);
    close (fd);
    txc_rm_t *rm = NULL;
    txc_rm_error_t error = {0};
    char socket[256], password[256];
    snprintf (socket, sizeof socket, "%s/sock", getenv ("TXC_TEST_SERVER"));
    snprintf (password, sizeof password, "%s/password", getenv ("TXC_TEST_SERVER"));
    const char *keys[] = {
        "default_file",  path,     "default_group", "agent", "socket", socket, "user", "txagent",
        "password_file", password, "database",      "bank",  NULL};
    assert_status (fx_rm->connection->open ("bank", s_one_key, keys, &rm, &error), TXC_RM_OK);
    fx_branch_t branch;
    fx_begin (&branch, fx_connect (rm));
    assert_status (fx_exec (&branch, "SELECT 1; SELECT 2"), TXC_RM_ERROR);
    assert_int_equal (branch.error.native, 1064);
    assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    fx_end (&branch);
    fx_rm->connection->close (&rm);
    unlink (path);
}

/* --- check ------------------------------------------------------------------------------------- */

enum { S_LOCK = 4711 }; /* the number of the lock that check takes in these tests */

typedef struct s_warnings {
    char text[4096];
} s_warnings_t;

static void s_warn (void *arg, const char *text)
{
    s_warnings_t *warnings = arg;
    size_t at = strlen (warnings->text);
    snprintf (warnings->text + at, sizeof warnings->text - at, "%s\n", text);
}

static txc_rm_status_t s_check (txc_rm_conn_t *conn, s_warnings_t *warnings, txc_rm_error_t *error)
{
    warnings->text[0] = '\0';
    *error = (txc_rm_error_t){0};
    return fx_rm->connection->check (conn, "test", S_LOCK, s_warn, warnings, error);
}

static void s_found (void *arg, const txc_rm_finding_t *finding)
{
    if (finding->result >= TXC_RM_WARNING)
        s_warn (arg, finding->text);
}

static txc_rm_status_t s_examine (txc_rm_conn_t *conn, s_warnings_t *warnings, txc_rm_error_t *error)
{
    warnings->text[0] = '\0';
    assert_status (fx_rm->connection->examine (conn, TXC_RM_SERVER, s_found, warnings, error), TXC_RM_OK);
    return fx_rm->connection->examine (conn, TXC_RM_ACCOUNTS, s_found, warnings, error);
}

static void check_warns_of_what_loses_data (void **state)
{
    (void) state;
    s_warnings_t warnings;
    txc_rm_error_t error;
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    assert_status (s_check (conn, &warnings, &error), TXC_RM_OK);
    assert_status (s_examine (conn, &warnings, &error), TXC_RM_OK);
    assert_non_null (strstr (warnings.text, "plain")); /* the MyISAM table */
    assert_null (strstr (warnings.text, "innodb_flush_log_at_trx_commit"));
    assert_null (strstr (warnings.text, "MariaDB"));
    fx_admin ("SET GLOBAL innodb_flush_log_at_trx_commit = 2");
    assert_status (s_check (conn, &warnings, &error), TXC_RM_OK); /* holding the lock already is well */
    assert_status (s_examine (conn, &warnings, &error), TXC_RM_OK);
    assert_non_null (strstr (warnings.text, "innodb_flush_log_at_trx_commit"));
    fx_admin ("SET GLOBAL innodb_flush_log_at_trx_commit = 1");
    if (atoi (fx_value ("SELECT @@log_bin"))) {
        fx_admin ("SET GLOBAL sync_binlog = 0");
        assert_status (s_examine (conn, &warnings, &error), TXC_RM_OK);
        assert_non_null (strstr (warnings.text, "sync_binlog"));
        fx_admin ("SET GLOBAL sync_binlog = 1");
    }
    fx_disconnect (&conn);
}

static void check_refuses_a_read_only_server (void **state)
{
    (void) state;
    s_warnings_t warnings;
    txc_rm_error_t error;
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    fx_admin ("SET GLOBAL read_only = 1");
    assert_status (s_check (conn, &warnings, &error), TXC_RM_ERROR);
    assert_int_equal (error.code, TXC_ERMFAIL);
    assert_says (error, "read-only");
    assert_status (fx_rm->connection->identify (conn, &(txc_rm_identity_t){0}, &error), TXC_RM_RETRY);
    fx_admin ("SET GLOBAL read_only = 0");
    assert_status (s_check (conn, &warnings, &error), TXC_RM_OK);
    fx_disconnect (&conn);
}

/* Whatever its connection to the primary is called, and whether that is up just now. */
static void check_refuses_a_replica (void **state)
{
    (void) state;
    const char *const names[] = {"", fx_is_mysql ? "FOR CHANNEL 'feed'" : "'feed'"};
    s_warnings_t warnings;
    txc_rm_error_t error;
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    for (int i = 0; i < 2; i++) {
        fx_admin (
            fx_is_mysql
                ? "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = 1, SOURCE_USER = "
                  "'nobody' %s"
                : "CHANGE MASTER %s TO MASTER_HOST = '127.0.0.1', MASTER_PORT = 1, MASTER_USER = 'nobody'",
            names[i]);
        fx_admin ("START REPLICA %s", names[i]);
        txc_rm_status_t status = s_check (conn, &warnings, &error);
        txc_rm_status_t identified =
            fx_rm->connection->identify (conn, &(txc_rm_identity_t){0}, &(txc_rm_error_t){0});
        fx_admin ("STOP REPLICA %s", names[i]);
        fx_admin (fx_is_mysql ? "RESET REPLICA ALL %s" : "RESET REPLICA %s ALL", names[i]);
        assert_status (status, TXC_RM_ERROR);
        assert_int_equal (error.code, TXC_ERMFAIL);
        assert_says (error, "replica");
        assert_status (identified, TXC_RM_RETRY);
        assert_status (s_check (conn, &warnings, &error), TXC_RM_OK);
    }
    fx_disconnect (&conn);
}

static void s_expect_script_is_named (const char *damage)
{
    s_warnings_t warnings;
    txc_rm_error_t error;
    fx_admin ("%s", damage);
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    txc_rm_status_t status = s_check (conn, &warnings, &error);
    fx_disconnect (&conn);
    fx_install ("bank");
    if (status != TXC_RM_ERROR || error.code != TXC_ECONFIG)
        fail_msg ("after %s: status %d, %s", damage, (int) status, error.text);
    assert_says (error, "txctl setup");
    conn = fx_recovery (fx_bank);
    assert_status (s_check (conn, &warnings, &error), TXC_RM_OK);
    fx_disconnect (&conn);
}

static void missing_table_or_grant_names_the_script_that_repairs_it (void **state)
{
    (void) state;
    s_expect_script_is_named ("DROP TABLE bank.txcoord_branch");
    s_expect_script_is_named ("DROP TABLE bank.txcoord_swept");
    s_expect_script_is_named ("DELETE FROM bank.txcoord_database");
    s_expect_script_is_named ("DELETE FROM bank.txcoord_branch");
    s_expect_script_is_named ("DROP PROCEDURE " FX_PROCEDURES ".txcoord_mark");
    s_expect_script_is_named ("DROP PROCEDURE " FX_PROCEDURES ".txcoord_check");
    s_expect_script_is_named ("REVOKE DELETE ON bank.txcoord_branch FROM txagent_recovery@localhost");
    s_expect_script_is_named ("REVOKE UPDATE ON bank.txcoord_branch FROM txagent_recovery@localhost");
    s_expect_script_is_named ("REVOKE INSERT ON bank.txcoord_swept FROM txagent_recovery@localhost");
    if (fx_is_mysql) /* MariaDB has no such privilege */
        s_expect_script_is_named ("REVOKE XA_RECOVER_ADMIN ON *.* FROM txagent_recovery@localhost");
}

static void missing_recovery_account_names_the_script (void **state)
{
    (void) state;
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t error;
    txc_rm_t *rm = fx_open ("bank", "recovery_user", "nobody");
    assert_status (fx_rm->connection->connect (rm, TXC_RM_RECOVERY, &conn, &error), TXC_RM_LOST);
    assert_int_equal (error.code, TXC_ECONFIG);
    assert_says (error, "txctl setup");
    assert_says (error, "recovery_password_file");
    fx_rm->connection->close (&rm);
}

static uint64_t s_identity (const char *database)
{
    txc_rm_identity_t identity;
    txc_rm_error_t error;
    txc_rm_t *rm = fx_open ("bank", "database", database);
    txc_rm_conn_t *conn = fx_recovery (rm);
    assert_status (fx_rm->connection->identify (conn, &identity, &error), TXC_RM_OK);
    assert_true (identity.ends_sessions);
    assert_string_equal (identity.schema,
                         fx_value ("SELECT CONCAT('txcoord_', LEFT(SHA2('%s', 256), 16))", database));
    assert_int_equal (identity.is_mariadb, !fx_is_mysql);
    fx_disconnect (&conn);
    fx_rm->connection->close (&rm);
    return identity.database;
}

/* With these modes, the server reads procedures in another language, and takes '' for NULL. */
static void sql_mode_of_the_server_stops_neither_script_nor_agent (void **state)
{
    (void) state;
    fx_needs_mariadb();
    s_warnings_t warnings;
    txc_rm_error_t error;
    fx_admin ("SET GLOBAL sql_mode = 'ORACLE,EMPTY_STRING_IS_NULL'");
    fx_install ("bank");
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    assert_status (s_check (conn, &warnings, &error), TXC_RM_OK);
    fx_disconnect (&conn);
    fx_admin ("SET GLOBAL sql_mode = DEFAULT");
}

static void second_run_of_the_script_keeps_the_identity (void **state)
{
    (void) state;
    uint64_t identity = s_identity ("bank");
    fx_install ("bank");
    assert_int_equal (s_identity ("bank"), identity);
    fx_admin ("CREATE DATABASE till");
    fx_install ("till");
    assert_int_not_equal (s_identity ("till"), identity);
    fx_admin ("DROP DATABASE till");
}

static void second_agent_is_refused (void **state)
{
    (void) state;
    s_warnings_t warnings;
    txc_rm_error_t error;
    txc_rm_t *second = fx_open ("bank", NULL, NULL);
    txc_rm_conn_t *conn = fx_recovery (fx_bank), *other = fx_recovery (second);
    assert_status (s_check (conn, &warnings, &error), TXC_RM_OK);
    assert_status (s_check (other, &warnings, &error), TXC_RM_ERROR);
    assert_int_equal (error.code, TXC_ELOCKED);
    unsigned long session = (unsigned long) fx_rm->sessions->session (conn);
    fx_disconnect (&conn);
    fx_wait_gone (session);
    assert_status (s_check (other, &warnings, &error), TXC_RM_OK);
    fx_disconnect (&other);
    fx_rm->connection->close (&second);
}

/* An operator would be told to kill the session of a healthy agent. */
static void holder_in_one_of_our_procedures_counts_as_an_agent (void **state)
{
    (void) state;
    fx_needs_mariadb();
    char schema[64], sql[128];
    snprintf (schema, sizeof schema, "%s",
              fx_value ("SELECT CONCAT('txcoord_', LEFT(SHA2('bank', 256), 16))"));
    fx_admin ("CREATE DEFINER=%s@localhost PROCEDURE %s.linger () DO SLEEP(600)", schema, schema);
    fx_admin ("GRANT EXECUTE ON PROCEDURE %s.linger TO %s@localhost", schema, schema);

    MYSQL *holder = fx_admin_connection();
    unsigned long session = mysql_thread_id (holder);
    uint64_t scope = digest64 (digest64 (0, "bank", sizeof "bank"), "bank", strlen ("bank"));
    assert_int_equal (fx_try (holder, "DO GET_LOCK('txcoord.rm%016" PRIx64 "', 24)", scope), 0);
    snprintf (sql, sizeof sql, "CALL %s.linger()", schema);
    assert_int_equal (mysql_send_query (holder, sql, strlen (sql)), 0);
    snprintf (sql, sizeof sql, "SELECT USER FROM information_schema.PROCESSLIST WHERE ID = %lu", session);
    fx_wait (schema, sql);

    s_warnings_t warnings;
    txc_rm_error_t error;
    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    txc_rm_status_t status = s_check (conn, &warnings, &error);
    fx_disconnect (&conn);
    fx_admin ("KILL %lu", session);
    fx_wait_gone (session);
    mysql_close (holder);
    fx_admin ("DROP PROCEDURE %s.linger", schema);

    assert_status (status, TXC_RM_ERROR);
    assert_non_null (strstr (error.text, "another agent serves"));
}

static void silent_agent_does_not_keep_its_lock (void **state)
{
    (void) state;
    s_warnings_t warnings;
    txc_rm_error_t error;
    txc_rm_t *silent = fx_open ("bank", "takeover", "3s");
    txc_rm_conn_t *conn = fx_recovery (silent), *other = fx_recovery (fx_bank);
    assert_status (s_check (conn, &warnings, &error), TXC_RM_OK);
    assert_status (fx_rm->connection->ping (other, S_LOCK, &error), TXC_RM_OK);
    fx_wait_gone ((unsigned long) fx_rm->sessions->session (conn));
    assert_status (fx_rm->connection->ping (other, S_LOCK, &error), TXC_RM_ERROR);
    assert_status (s_check (other, &warnings, &error), TXC_RM_OK);
    fx_disconnect (&conn);
    fx_disconnect (&other);
    fx_rm->connection->close (&silent);
}

/* The three strays have a new session, one that the plugin has cleaned, and one that it has reset. */
static void s_leave_strays (txc_rm_t *earlier, fx_branch_t strays[3])
{
    static const char *const before[] = {NULL, "SELECT 1", "DO GET_LOCK('theirs', 0)"};
    for (int i = 0; i < 3; i++) {
        fx_begin (&strays[i], fx_connect (earlier));
        if (before[i]) {
            assert_status (fx_exec (&strays[i], before[i]), TXC_RM_OK);
            assert_status (fx_rollback_active (&strays[i]), TXC_RM_OK);
            fx_begin (&strays[i], strays[i].conn);
        }
        assert_status (fx_exec (&strays[i], "SELECT 2"), TXC_RM_OK);
    }
}

/* All of these agents use the same accounts. */
static void check_ends_only_the_other_agents_of_this_resource_manager (void **state)
{
    (void) state;
    s_warnings_t warnings;
    txc_rm_error_t error;
    fx_branch_t strays[3];
    fx_admin ("CREATE DATABASE till");
    fx_install ("till");
    txc_rm_t *earlier = fx_open ("bank", NULL, NULL);
    txc_rm_t *other_name = fx_open ("cash", NULL, NULL),
             *other_database = fx_open ("bank", "database", "till");
    s_leave_strays (earlier, strays);
    txc_rm_conn_t *spared[] = {fx_connect (fx_bank), fx_connect (other_name), fx_recovery (other_database)};
    assert_status (
        fx_rm->connection->check (spared[2], "till", S_LOCK + 1, s_warn, &(s_warnings_t){0}, &error),
        TXC_RM_OK);
    assert_status (fx_rm->connection->ping (spared[2], S_LOCK + 1, &error), TXC_RM_OK);
    assert_status (fx_exec (&strays[0], "SELECT 3"), TXC_RM_OK);

    txc_rm_conn_t *conn = fx_recovery (fx_bank);
    assert_status (s_check (conn, &warnings, &error), TXC_RM_OK);
    for (int i = 0; i < 3; i++) {
        assert_status (fx_exec (&strays[i], "SELECT 3"), TXC_RM_LOST);
        assert_status (fx_rm->connection->ping (spared[i], i < 2 ? S_LOCK : S_LOCK + 1, &error), TXC_RM_OK);
        fx_end (&strays[i]);
        fx_disconnect (&spared[i]);
    }
    fx_disconnect (&conn);
    fx_rm->connection->close (&earlier);
    fx_rm->connection->close (&other_name);
    fx_rm->connection->close (&other_database);
    fx_admin ("DROP DATABASE till");
}

/* --- sql/mariadb ------------------------------------------------------------------------------- */

static void bank_is_as_described (void **state)
{
    (void) state;
    fx_admin ("CALL bank.bank_fill (10, 1000)");
    assert_string_equal (fx_value ("SELECT CONCAT(COUNT(*), ' ', MIN(id), ' ', SUM(bal)) FROM bank.acct"),
                         "10 0 10000");
    assert_int_equal (fx_admin_try ("UPDATE bank.acct SET bal = -1 WHERE id = 1"), FX_CHECK_FAILED);
    fx_admin ("INSERT INTO bank.ledger (gtrid, from_id, to_id, amount) VALUES ('a', 1, 2, 5)");
    assert_int_equal (
        fx_admin_try ("INSERT INTO bank.ledger (gtrid, from_id, to_id, amount) VALUES ('a', 1, 2, 5)"), 1062);
    assert_int_equal (
        fx_admin_try ("INSERT INTO bank.ledger (gtrid, from_id, to_id, amount) VALUES ('b', 1, 2, 0)"),
        FX_CHECK_FAILED);
}

/* All these tests run with the account that txctl setup creates. That account must not be able to read the
 * server's own tables. */
static void agents_account_has_few_privileges (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    assert_status (fx_exec (&branch, "SELECT * FROM mysql.user"), TXC_RM_ERROR);
    assert_int_equal (branch.error.native, 1142);
    assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    fx_end (&branch);
}

static void branches_in_doubt_can_be_seen (void **state)
{
    (void) state;
    fx_needs_mariadb();
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    assert_status (fx_exec (&branch, "UPDATE acct SET bal = bal - 10 WHERE id = 0"), TXC_RM_OK);
    assert_status (fx_prepare (&branch), TXC_RM_OK);
    assert_true (strlen (fx_value ("CALL txcoord.in_doubt ()")) > 0);
    if (atoi (fx_value ("SELECT @@performance_schema")))
        assert_int_equal (atol (fx_value ("SELECT session FROM txcoord.in_doubt_attached")), branch.session);
    assert_string_equal (fx_value ("SELECT COUNT(*) FROM txcoord.in_doubt_detached"), "0");
    fx_end (&branch);
    fx_wait ("1", "SELECT COUNT(*) FROM txcoord.in_doubt_detached WHERE rows_modified = 2");
    fx_branch_t waiter;
    fx_thread_t thread;
    fx_begin (&waiter, NULL);
    fx_thread_start (&thread, &waiter, "UPDATE acct SET bal = bal + 1 WHERE id = 0");
    fx_wait ("1", "SELECT COUNT(*) FROM txcoord.in_doubt_waits WHERE waits_for_table LIKE '%acct%'");
    txc_rm_conn_t *other = fx_recovery (fx_bank);
    assert_status (fx_rollback_from (other, &branch), TXC_RM_OK);
    assert_status (fx_thread_join (&thread), TXC_RM_OK);
    assert_status (fx_rollback_active (&waiter), TXC_RM_OK);
    fx_end (&waiter);
    fx_disconnect (&other);
}

int my_check_tests (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (bad_configuration_is_refused),
        cmocka_unit_test (password_file_is_private),
        cmocka_unit_test_setup (option_file_is_read, fx_fresh),
        cmocka_unit_test_setup (check_warns_of_what_loses_data, fx_fresh),
        cmocka_unit_test_setup (check_refuses_a_read_only_server, fx_fresh),
        cmocka_unit_test_setup (check_refuses_a_replica, fx_fresh),
        cmocka_unit_test_setup (missing_table_or_grant_names_the_script_that_repairs_it, fx_fresh),
        cmocka_unit_test_setup (missing_recovery_account_names_the_script, fx_fresh),
        cmocka_unit_test_setup (sql_mode_of_the_server_stops_neither_script_nor_agent, fx_fresh),
        cmocka_unit_test_setup (second_run_of_the_script_keeps_the_identity, fx_fresh),
        cmocka_unit_test_setup (second_agent_is_refused, fx_fresh),
        cmocka_unit_test_setup (holder_in_one_of_our_procedures_counts_as_an_agent, fx_fresh),
        cmocka_unit_test_setup (silent_agent_does_not_keep_its_lock, fx_fresh),
        cmocka_unit_test_setup (check_ends_only_the_other_agents_of_this_resource_manager, fx_fresh),
        cmocka_unit_test_setup (bank_is_as_described, fx_fresh),
        cmocka_unit_test_setup (agents_account_has_few_privileges, fx_fresh),
        cmocka_unit_test_setup (branches_in_doubt_can_be_seen, fx_fresh),
    };
    return cmocka_run_group_tests_name ("checks", tests, fx_setup, fx_teardown);
}
