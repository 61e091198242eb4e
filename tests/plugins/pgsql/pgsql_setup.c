/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Configuration, checks at start, and the scripts for a DBA.
 */
#include "config.h"

#include "pgsql_harness.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* --- configuration ------------------------------------------------------- */

static void test_a_wrong_configuration_is_refused_with_its_key (void **state)
{
    (void) state;
    static const struct {
        config_t settings[3];
        const char *says;
    } cases[] = {
        {{{"conninfo", NULL}}, "conninfo is missing"},
        {{{"conninfo", "host=x password=secret"}}, "password_file"},
        {{{"conninfo", "postgresql://a:secret@x/b"}}, "password_file"},
        {{{"conninfo", "hots=x"}}, "hots"},
        {{{"statement_cache", "many"}}, "statement_cache"},
        {{{"statement_cache", "-1"}}, "statement_cache"},
        {{{"statement_cache", "100001"}}, "statement_cache"},
        {{{"takeover", "0"}}, "takeover"},
        {{{"takeover", "5000"}}, "with its unit (ms, s, m or h) from 3s to 24h"},
        {{{"takeover", "2s"}}, "from 3s to 24h"},
        {{{"takeover", ""}}, "takeover"},
        {{{"conninfo", "service=bank"}}, "recovery_user"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        txc_rm_t *opened = NULL;
        txc_rm_error_t error = {0};
        assert_status (open_rm (cases[i].settings, &opened, &error), TXC_RM_ERROR);
        assert_null (opened);
        assert_int_equal (error.code, TXC_ECONFIG);
        assert_non_null (strstr (error.text, cases[i].says));
        assert_null (strstr (error.text, "secret"));
    }
}

static txc_rm_status_t s_connect_as (txc_rm_account_t account, const config_t *settings,
                                     txc_rm_error_t *error)
{
    txc_rm_t *opened;
    txc_rm_conn_t *conn = NULL;
    assert_status (open_rm (settings, &opened, error), TXC_RM_OK);
    txc_rm_status_t status = plugin->connection->connect (opened, account, &conn, error);
    assert_int_equal (conn != NULL, status == TXC_RM_OK);
    plugin->connection->disconnect (&conn);
    plugin->connection->close (&opened);
    return status;
}

static txc_rm_status_t s_connect (const config_t *settings, txc_rm_error_t *error)
{
    return s_connect_as (TXC_RM_WORK, settings, error);
}

static void test_a_server_that_is_not_there_is_lost_and_not_an_error_of_the_branch (void **state)
{
    (void) state;
    txc_rm_error_t error = {0};
    char conninfo[256];
    snprintf (conninfo, sizeof conninfo, "host=%s/nowhere user=txagent dbname=bank", cluster());
    assert_status (s_connect ((config_t[]){{"conninfo", conninfo}, {NULL, NULL}}, &error), TXC_RM_LOST);
    assert_int_equal (error.code, TXC_ERMFAIL);
    snprintf (conninfo, sizeof conninfo, "host=%s user=nobody_here dbname=bank", cluster());
    assert_status (s_connect ((config_t[]){{"conninfo", conninfo}, {NULL, NULL}}, &error), TXC_RM_LOST);
    assert_int_equal (error.code, TXC_ECONFIG);
    assert_non_null (strstr (error.text, "nobody_here"));
    assert_status (s_connect_as (TXC_RM_RECOVERY, (config_t[]){{"conninfo", conninfo}, {NULL, NULL}}, &error),
                   TXC_RM_LOST);
    assert_int_equal (error.code, TXC_ECONFIG);
    assert_non_null (strstr (error.text, "nobody_here_recovery"));
    assert_non_null (strstr (error.text, "txctl setup"));
    /* Without dbname, both roles go to the database with the name of the work role. */
    snprintf (conninfo, sizeof conninfo, "host=%s user=txagent", cluster());
    assert_status (s_connect_as (TXC_RM_RECOVERY, (config_t[]){{"conninfo", conninfo}, {NULL, NULL}}, &error),
                   TXC_RM_LOST);
    assert_int_equal (error.code, TXC_ECONFIG);
    assert_non_null (strstr (error.text, "database \"txagent\""));
}

static void s_write_password (const char *path, const char *text, mode_t mode)
{
    FILE *file = fopen (path, "w");
    assert_non_null (file);
    fputs (text, file);
    assert_int_equal (fclose (file), 0);
    assert_int_equal (chmod (path, mode), 0);
}

static void test_a_password_file_that_others_can_read_is_refused (void **state)
{
    (void) state;
    admin ("DROP ROLE IF EXISTS locked", "CREATE ROLE locked LOGIN PASSWORD 'open sesame'", NULL);
    char folder[] = "/tmp/txc-password.XXXXXX", path[64], conninfo[256];
    assert_non_null (mkdtemp (folder));
    snprintf (path, sizeof path, "%s/password", folder);
    snprintf (conninfo, sizeof conninfo, "host=%s user=locked dbname=bank", cluster());
    const config_t settings[] = {{"conninfo", conninfo}, {"password_file", path}, {NULL, NULL}};
    txc_rm_error_t error = {0};
    assert_status (s_connect (settings, &error), TXC_RM_LOST); /* no such file */
    assert_non_null (strstr (error.text, path));
    s_write_password (path, "open sesame\n", 0644);
    assert_status (s_connect (settings, &error), TXC_RM_LOST);
    assert_int_equal (error.code, TXC_ECONFIG);
    assert_non_null (strstr (error.text, "chmod o-rw"));
    s_write_password (path, "open barley\n", 0600);
    assert_status (s_connect (settings, &error), TXC_RM_LOST);
    assert_null (strstr (error.text, "barley"));
    s_write_password (path, "open sesame\n", 0440); /* as a mounted secret has it */
    assert_status (s_connect (settings, &error), TXC_RM_OK);
    /* Each role has its own file. */
    const config_t shared[] = {{"recovery_user", "locked"}, {"password_file", path}, {NULL, NULL}};
    assert_status (s_connect_as (TXC_RM_RECOVERY, shared, &error), TXC_RM_LOST);
    assert_int_equal (error.code, TXC_ECONFIG);
    assert_non_null (strstr (error.text, "recovery_password_file"));
    const config_t own[] = {{"recovery_user", "locked"}, {"recovery_password_file", path}, {NULL, NULL}};
    assert_status (s_connect_as (TXC_RM_RECOVERY, own, &error), TXC_RM_OK);
    unlink (path);
    rmdir (folder);
}

/* --- checks ---------------------------------------------------------------- */

typedef struct warnings {
    int n;
    char text[2048];
} warnings_t;

static void s_warn (void *arg, const char *text)
{
    warnings_t *warnings = arg;
    warnings->n++;
    strcat (strcat (warnings->text, text), "\n");
}

static void s_found (void *arg, const txc_rm_finding_t *finding)
{
    if (finding->result >= TXC_RM_WARNING)
        s_warn (arg, finding->text);
}

/* Checks and examines on a connection of its own, as an agent does. */
static txc_rm_status_t s_check (const config_t *settings, warnings_t *warnings, txc_rm_error_t *error)
{
    txc_rm_t *opened;
    txc_rm_conn_t *conn;
    *warnings = (warnings_t){0};
    *error = (txc_rm_error_t){0};
    assert_status (open_rm (settings, &opened, error), TXC_RM_OK);
    assert_status (plugin->connection->connect (opened, TXC_RM_RECOVERY, &conn, error), TXC_RM_OK);
    txc_rm_status_t status = plugin->connection->check (conn, "agent-2", 2, s_warn, warnings, error);
    for (txc_rm_scope_t scope = TXC_RM_SERVER; scope <= TXC_RM_ACCOUNTS && status == TXC_RM_OK; scope++)
        status = plugin->connection->examine (conn, scope, s_found, warnings, error);
    plugin->connection->disconnect (&conn);
    plugin->connection->close (&opened);
    return status;
}

static void test_the_check_names_the_script_that_repairs_what_is_missing (void **state)
{
    (void) state;
    static const struct {
        const char *spoil, *says;
    } cases[] = {
        {"ALTER ROLE txagent_recovery SET default_transaction_read_only = on",
         "default_transaction_read_only"},
        {"ALTER ROLE txagent SET synchronous_commit = off", "synchronous_commit"},
        {"ALTER ROLE txagent_recovery SET synchronous_commit = off", "txagent_recovery"},
        {"ALTER ROLE txagent NOLOGIN", "log in"},
        {"REVOKE txagent FROM txagent_recovery", "could not finish"},
        {"REVOKE EXECUTE ON FUNCTION txcoord.mark FROM txagent", "txcoord.mark"},
        {"REVOKE DELETE ON txcoord.branch FROM txagent_recovery", "lacks a right"},
        {"REVOKE USAGE ON SCHEMA txcoord FROM PUBLIC", "schema txcoord"},
        {"DROP FUNCTION txcoord.mark", "txcoord.mark"},
        {"DROP FUNCTION txcoord.mark_enlisted_branch", "txcoord.mark"},
        {"DROP TABLE txcoord.swept", "incomplete"},
        {"DELETE FROM txcoord.identity", "txcoord.identity"},
    };
    warnings_t warnings;
    txc_rm_error_t error;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        admin (cases[i].spoil, NULL);
        txc_rm_status_t status = s_check (NULL, &warnings, &error);
        const char *statement = strstr (error.text, "ALTER ROLE");
        admin (statement ? statement : "ALTER ROLE txagent LOGIN", NULL);
        install ("bank", "postgres", "");
        assert_status (status, TXC_RM_ERROR);
        assert_int_equal (error.code, TXC_ECONFIG);
        if (!strstr (error.text, cases[i].says) || !strstr (error.text, "run "))
            fail_msg ("%s: %s", cases[i].spoil, error.text);
        assert_status (s_check (NULL, &warnings, &error), TXC_RM_OK);
        assert_int_equal (warnings.n, 0);
    }
}

static void test_the_check_warns_of_what_may_go_wrong (void **state)
{
    (void) state;
    warnings_t warnings;
    txc_rm_error_t error;
    admin ("ALTER SYSTEM SET fsync = off", "ALTER SYSTEM SET full_page_writes = off",
           "SELECT pg_reload_conf()", "ALTER ROLE txagent SET idle_in_transaction_session_timeout = '1min'",
           NULL);
    admin_wait ("SELECT current_setting('fsync') || current_setting('full_page_writes')", "offoff");
    assert_status (s_check ((config_t[]){{"connections", "101"}, {NULL, NULL}}, &warnings, &error),
                   TXC_RM_OK);
    admin ("ALTER SYSTEM RESET fsync", "ALTER SYSTEM RESET full_page_writes", "SELECT pg_reload_conf()",
           "ALTER ROLE txagent SET idle_in_transaction_session_timeout = 0", NULL);
    admin_wait ("SELECT current_setting('fsync')", "on");
    assert_int_equal (warnings.n, 4);
    assert_non_null (strstr (warnings.text, "max_prepared_transactions (100)"));
    assert_non_null (strstr (warnings.text, "fsync is off"));
    assert_non_null (strstr (warnings.text, "full_page_writes"));
    assert_non_null (strstr (warnings.text, "idle_in_transaction_session_timeout"));
    assert_status (s_check ((config_t[]){{"connections", "100"}, {NULL, NULL}}, &warnings, &error),
                   TXC_RM_OK);
    assert_int_equal (warnings.n, 0);
    char conninfo[256];
    snprintf (conninfo, sizeof conninfo, "host=%s user=postgres dbname=bank", cluster());
    assert_status (s_check ((config_t[]){{"conninfo", conninfo}, {"recovery_user", "postgres"}, {NULL, NULL}},
                            &warnings, &error),
                   TXC_RM_ERROR);
    assert_non_null (strstr (error.text, "as the recovery role"));
    admin ("ALTER ROLE txagent SUPERUSER", NULL);
    txc_rm_status_t superuser = s_check (NULL, &warnings, &error);
    admin ("ALTER ROLE txagent NOSUPERUSER", NULL);
    assert_status (superuser, TXC_RM_OK);
    assert_non_null (strstr (warnings.text, "superuser"));
}

static void test_a_second_agent_of_the_same_resource_manager_is_refused (void **state)
{
    (void) state;
    txc_rm_conn_t *first = recovering();
    warnings_t warnings = {0};
    txc_rm_error_t error;
    assert_status (plugin->connection->check (first, "agent-1", 1, s_warn, &warnings, &error), TXC_RM_OK);
    assert_status (s_check (NULL, &warnings, &error), TXC_RM_ERROR);
    assert_int_equal (error.code, TXC_ELOCKED);
    assert_non_null (strstr (error.text, "agent-2"));
    assert_status (plugin->connection->ping (first, 1, &error), TXC_RM_OK);
    assert_status (plugin->connection->ping (first, 2, &error), TXC_RM_ERROR);
    plugin->connection->disconnect (&first);
    assert_status (s_check (NULL, &warnings, &error), TXC_RM_OK);
}

/* The standby asks again and again, as its agent does.  Each attempt takes a second. */
static void test_only_a_silent_agent_loses_its_lock_and_all_its_sessions (void **state)
{
    (void) state;
    txc_rm_conn_t *first = recovering(), *second;
    txc_rm_t *standby;
    warnings_t warnings = {0};
    txc_rm_error_t error;
    assert_status (plugin->connection->check (first, "agent-1", 1, NULL, NULL, &error), TXC_RM_OK);
    branch_t b;
    begin (&b);
    assert_status (run (&b, DEBIT), TXC_RM_OK);
    assert_status (open_rm ((config_t[]){{"takeover", "3s"}, {NULL, NULL}}, &standby, &error), TXC_RM_OK);
    assert_status (plugin->connection->connect (standby, TXC_RM_RECOVERY, &second, &error), TXC_RM_OK);
    for (int i = 0; i < 5; i++) {
        assert_status (plugin->connection->ping (first, 1, &error), TXC_RM_OK);
        assert_status (plugin->connection->check (second, "agent-2", 2, NULL, NULL, &error), TXC_RM_ERROR);
    }
    int attempts = 1;
    while (plugin->connection->check (second, "agent-2", 2, s_warn, &warnings, &error) != TXC_RM_OK)
        assert_true (++attempts <= 3);
    assert_non_null (strstr (warnings.text, "took over"));
    assert_status (plugin->connection->ping (first, 1, &error), TXC_RM_LOST);
    assert_status (vote (&b), TXC_RM_LOST);
    done (&b);
    plugin->connection->disconnect (&first);
    plugin->connection->disconnect (&second);
    plugin->connection->close (&standby);
}

static const char *s_database_setting (void *arg, const char *key)
{
    return strcmp (key, "conninfo") == 0 ? arg : NULL;
}

static void test_the_check_spares_the_agents_of_other_databases_and_resource_managers (void **state)
{
    (void) state;
    static const char *const others[][2] = {{"bank_pg", "postgres"}, {"other_pg", "bank"}};
    for (size_t i = 0; i < sizeof others / sizeof *others; i++) {
        char conninfo[256];
        txc_rm_t *other;
        txc_rm_conn_t *conn;
        txc_rm_error_t error;
        warnings_t warnings;
        install (others[i][1], "postgres", "--work txagent");
        snprintf (conninfo, sizeof conninfo, "host=%s user=txagent dbname=%s", cluster(), others[i][1]);
        assert_status (plugin->connection->open (others[i][0], s_database_setting, conninfo, &other, &error),
                       TXC_RM_OK);
        assert_status (plugin->connection->connect (other, TXC_RM_RECOVERY, &conn, &error), TXC_RM_OK);
        assert_status (plugin->connection->check (conn, "agent-1", 1, NULL, NULL, &error), TXC_RM_OK);
        assert_status (s_check (NULL, &warnings, &error), TXC_RM_OK);
        assert_status (plugin->connection->ping (conn, 1, &error), TXC_RM_OK);
        plugin->connection->disconnect (&conn);
        plugin->connection->close (&other);
    }
}

static uint64_t s_identity (const char *database)
{
    char conninfo[256];
    snprintf (conninfo, sizeof conninfo, "host=%s user=txagent dbname=%s", cluster(), database);
    configure ((config_t[]){{"conninfo", conninfo}, {NULL, NULL}});
    txc_rm_conn_t *conn = recovering();
    txc_rm_identity_t identity;
    txc_rm_error_t error;
    assert_status (plugin->connection->identify (conn, &identity, &error), TXC_RM_OK);
    assert_int_not_equal (identity.database, 0);
    plugin->connection->disconnect (&conn);
    return identity.database;
}

static void test_each_database_has_an_identity_that_the_script_keeps (void **state)
{
    (void) state;
    uint64_t bank = s_identity ("bank");
    install ("bank", "postgres", "");
    install ("postgres", "postgres", "");
    assert_int_equal (s_identity ("bank"), bank);
    assert_int_not_equal (s_identity ("postgres"), bank);
}

/* The administrator of a managed service may create roles, and owns the database. */
static void test_nothing_needs_a_superuser (void **state)
{
    (void) state;
    admin ("CREATE ROLE manager LOGIN CREATEROLE",
           "GRANT pg_read_all_stats, pg_signal_backend TO manager WITH ADMIN OPTION",
           "CREATE DATABASE managed OWNER manager", NULL);
    install ("managed", "manager", "--work worker");
    char conninfo[256];
    snprintf (conninfo, sizeof conninfo, "host=%s user=worker dbname=managed", cluster());
    configure ((config_t[]){{"conninfo", conninfo}, {NULL, NULL}});
    txc_rm_conn_t *recovery = recovering();
    branch_t b = {0};
    assert_status (plugin->connection->check (recovery, "agent", 1, NULL, NULL, &b.error), TXC_RM_OK);
    assert_status (plugin->connection->connect (rm, TXC_RM_WORK, &b.conn, &b.error), TXC_RM_OK);
    assert_status (plugin->connection->ping (b.conn, 1, &b.error), TXC_RM_OK);
    begin_again (&b, TXC_ISOLATION_DEFAULT, 0);
    assert_status (run (&b, "SELECT lo_create(0)"), TXC_RM_OK);
    assert_status (vote (&b), TXC_RM_OK);
    assert_status (plugin->connection->fence (recovery, b.conn, &b.error), TXC_RM_OK);
    assert_status (plugin->recovery->finish (recovery, &b.xid, true, &b.error), TXC_RM_OK);
    assert_status (settle (&b, false), TXC_RM_OK);
    plugin->connection->disconnect (&recovery);
    done (&b);
    admin ("DROP DATABASE managed (FORCE)", "DROP ROLE worker_recovery, worker, txcoord_managed, manager",
           NULL);
}

/* --- scripts ---------------------------------------------------------------- */

static void *s_wait_behind (void *arg)
{
    assert_status (run (arg, "UPDATE acct SET bal = 0 WHERE id = 1"),
                   TXC_RM_ERROR); /* cancelled in the end */
    return NULL;
}

typedef struct waits {
    int n;
    uint64_t waiter;
    char gtrid[65], waiter_is[256];
} waits_t;

static void s_found_wait (void *arg, const txc_rm_wait_t *wait)
{
    waits_t *waits = arg;
    waits->n++;
    waits->waiter = wait->waiter;
    assert_int_equal (wait->blocker, 0);
    assert_non_null (wait->prepared);
    strcpy (waits->gtrid, wait->prepared->gtrid);
    snprintf (waits->waiter_is, sizeof waits->waiter_is, "%s",
              wait->waiter_is.text ? wait->waiter_is.text : "");
}

static void s_assert_waits_for (const branch_t *waiter, const branch_t *holder, bool describe)
{
    txc_rm_conn_t *conn = recovering();
    txc_rm_error_t error;
    waits_t waits = {0};
    assert_status (plugin->sessions->lock_waits (conn, describe, s_found_wait, &waits, &error), TXC_RM_OK);
    assert_int_equal (waits.n, 1);
    assert_int_equal (waits.waiter, plugin->sessions->session (waiter->conn));
    assert_string_equal (waits.gtrid, holder->gtrid);
    assert_int_equal (strstr (waits.waiter_is, "UPDATE acct") != NULL, describe);
    plugin->connection->disconnect (&conn);
}

static void test_the_view_and_the_plugin_tell_who_waits_behind_a_branch (void **state)
{
    (void) state;
    branch_t b, waiter;
    begin (&b);
    begin (&waiter);
    assert_status (run (&b, "UPDATE acct SET bal = 0 WHERE id = 1"), TXC_RM_OK);
    assert_status (vote (&b), TXC_RM_OK);
    assert_string_equal (admin_value ("SELECT waiters FROM txcoord.in_doubt"), "0");
    pthread_t thread;
    assert_int_equal (pthread_create (&thread, NULL, s_wait_behind, &waiter), 0);
    admin_wait ("SELECT waiters FROM txcoord.in_doubt", "1");
    char wanted[200];
    snprintf (wanted, sizeof wanted, "%s:%s|txagent|transactionid", b.gtrid, b.bqual);
    assert_string_equal (
        admin_value ("SELECT concat_ws('|', gid, role, locktype) FROM txcoord.in_doubt_waiters"), wanted);
    snprintf (wanted, sizeof wanted, "%s|%s|txagent|t", b.gtrid, b.bqual);
    assert_string_equal (
        admin_value ("SELECT concat_ws('|', gtrid, bqual, owner, age > '0') FROM txcoord.in_doubt"), wanted);
    s_assert_waits_for (&waiter, &b, false);
    s_assert_waits_for (&waiter, &b, true);
    plugin->connection->cancel (waiter.conn);
    assert_int_equal (pthread_join (thread, NULL), 0);
    assert_error (waiter, TXC_ERM, "57014");
    assert_status (roll_back_prepared (&b), TXC_RM_OK);
    done (&b);
    done (&waiter);
}

static void s_psql (const char *arguments)
{
    char command[1024];
    snprintf (command, sizeof command,
              "PGOPTIONS='-c client_min_messages=warning' %s/psql -X -q -o /dev/null -h %s"
              " -U postgres -d bank -v agent=txagent %s",
              getenv ("TXC_TEST_BIN"), cluster(), arguments);
    if (system (command) != 0)
        fail_msg ("failed: %s", command);
}

static void test_the_scripts_can_be_run_again_and_give_the_agent_little (void **state)
{
    (void) state;
    char arguments[512];
    const char *sql = getenv ("TXC_TEST_SQL");
    snprintf (arguments, sizeof arguments, "-v rows=10 -f %s/in_doubt.sql -f %s/bank.sql", sql, sql);
    install ("bank", "postgres", "");
    s_psql (arguments);
    assert_string_equal (
        admin_value ("SELECT concat_ws('|', rolsuper, rolcreatedb, rolcreaterole, rolreplication,"
                     " rolbypassrls, rolcanlogin) FROM pg_roles WHERE rolname = 'txagent'"),
        "f|f|f|f|f|t");
    assert_string_equal (admin_value ("SELECT count(*) FROM pg_auth_members WHERE member = 'txagent'::regrole"
                                      " AND starts_with(roleid::regrole::text, 'pg_')"),
                         "0");
    assert_string_equal (
        admin_value (
            "SELECT has_table_privilege('txagent', 'txcoord.branch', 'SELECT, INSERT, UPDATE, DELETE')"
            " OR has_table_privilege('txagent', 'txcoord.swept', 'SELECT, INSERT, UPDATE, DELETE')"),
        "f");
    assert_string_equal (admin_value ("SELECT count(*) || '/' || sum(bal) FROM acct"), "10/10000");
    branch_t b;
    begin (&b);
    const char *params[] = {b.gtrid};
    assert_status (
        run_params (&b, "INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES ($1, 1, 2, 5)", 1, params),
        TXC_RM_OK);
    assert_status (run (&b, "UPDATE acct SET bal = bal - 1001 WHERE id = 1"), TXC_RM_ERROR);
    assert_error (b, TXC_ERM, "23514"); /* a balance never falls below zero */
    assert_status (end (&b, TXC_RM_END_ROLLBACK), TXC_RM_OK);
    done (&b);
}

static void test_the_setup_does_not_lower_remote_apply (void **state)
{
    (void) state;
    static const char roles[] = "SELECT string_agg(rolname, ' ') FROM pg_roles"
                                " WHERE 'synchronous_commit=remote_apply' = ANY (rolconfig)";
    admin ("ALTER ROLE txagent SET synchronous_commit = remote_apply", NULL);
    install ("bank", "postgres", "");
    assert_string_equal (admin_value (roles), "txagent");
    admin ("ALTER ROLE txagent SET synchronous_commit = on", NULL);
}

const struct CMUnitTest pgsql_setup_tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown (name, fresh_bank, nothing_left)
    TEST (test_a_wrong_configuration_is_refused_with_its_key),
    TEST (test_a_server_that_is_not_there_is_lost_and_not_an_error_of_the_branch),
    TEST (test_a_password_file_that_others_can_read_is_refused),
    TEST (test_the_check_names_the_script_that_repairs_what_is_missing),
    TEST (test_the_check_warns_of_what_may_go_wrong),
    TEST (test_a_second_agent_of_the_same_resource_manager_is_refused),
    TEST (test_only_a_silent_agent_loses_its_lock_and_all_its_sessions),
    TEST (test_the_check_spares_the_agents_of_other_databases_and_resource_managers),
    TEST (test_each_database_has_an_identity_that_the_script_keeps),
    TEST (test_nothing_needs_a_superuser),
    TEST (test_the_setup_does_not_lower_remote_apply),
    TEST (test_the_view_and_the_plugin_tell_who_waits_behind_a_branch),
    TEST (test_the_scripts_can_be_run_again_and_give_the_agent_little),
};
const size_t pgsql_setup_count = sizeof pgsql_setup_tests / sizeof pgsql_setup_tests[0];
