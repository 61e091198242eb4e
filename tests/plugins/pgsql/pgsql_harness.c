/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "pgsql_harness.h"
#include "tests/lib/control.h"

#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

const txc_rm_switch_t *plugin;
txc_rm_t *rm;

/* --- the server ---------------------------------------------------------- */

static const char *s_env (const char *name)
{
    const char *value = getenv (name);
    if (value == NULL)
        fail_msg ("%s is not set: run tests/plugins/pgsql/test_plugin_pgsql.py", name);
    return value;
}

const char *cluster (void)
{
    return s_env ("TXC_TEST_CLUSTER");
}

void server (const char *format, ...)
{
    char request[512];
    va_list args;
    va_start (args, format);
    vsnprintf (request, sizeof request, format, args);
    va_end (args);
    assert_true (control_request (request));
}

PGconn *admin_connect (void)
{
    char conninfo[256];
    snprintf (conninfo, sizeof conninfo,
              "host=%s user=postgres dbname=bank options='-c client_min_messages=error -c lock_timeout=10s "
              "-c synchronous_commit=local'",
              cluster());
    PGconn *pg = PQconnectdb (conninfo);
    if (PQstatus (pg) != CONNECTION_OK)
        fail_msg ("%s", PQerrorMessage (pg));
    return pg;
}

void admin (const char *sql, ...)
{
    PGconn *pg = admin_connect();
    va_list args;
    va_start (args, sql);
    for (; sql; sql = va_arg (args, const char *)) {
        PGresult *result = PQexec (pg, sql);
        ExecStatusType status = PQresultStatus (result);
        if (status != PGRES_COMMAND_OK && status != PGRES_TUPLES_OK)
            fail_msg ("%s: %s", sql, PQerrorMessage (pg));
        PQclear (result);
    }
    va_end (args);
    PQfinish (pg);
}

static const char *s_value (const char *sql)
{
    static char value[1024];
    PGconn *pg = admin_connect();
    PGresult *result = PQexec (pg, sql);
    if (PQresultStatus (result) != PGRES_TUPLES_OK)
        fail_msg ("%s: %s", sql, PQerrorMessage (pg));
    snprintf (value, sizeof value, "%s", PQntuples (result) ? PQgetvalue (result, 0, 0) : "");
    PQclear (result);
    PQfinish (pg);
    return value;
}

const char *admin_value (const char *format, ...)
{
    char sql[1024];
    va_list args;
    va_start (args, format);
    vsnprintf (sql, sizeof sql, format, args);
    va_end (args);
    return s_value (sql);
}

void admin_wait (const char *query, const char *value)
{
    for (int i = 0; i < 600; i++) {
        if (strcmp (s_value (query), value) == 0)
            return;
        nanosleep (&(struct timespec){.tv_nsec = 50 * 1000 * 1000}, NULL);
    }
    fail_msg ("never %s: %s", value, query);
}

int prepared (void)
{
    return atoi (s_value ("SELECT count(*) FROM pg_prepared_xacts"));
}

void assert_balance (const char *wanted)
{
    assert_string_equal (s_value ("SELECT bal FROM acct WHERE id = 1"), wanted);
}

const char *markers (void)
{
    return s_value ("SELECT string_agg(state, ' ' ORDER BY n) FROM txcoord.branch");
}

static void s_grant (const char *sql)
{
    admin (sql, NULL);
}

void install (const char *database, const char *user, const char *arguments)
{
    char command[1024];
    snprintf (command, sizeof command,
              "'%s' setup --plugins \"${TXC_TEST_PLUGIN%%/*}\" %s 'postgres://%s@/%s?host=%s' "
              "2>&1 >/dev/null",
              s_env ("TXC_TEST_TXCTL"), arguments, user, database, cluster());
    assert_true (control_set_up (command, s_grant));
}

/* Makes commits wait for a standby that does not exist, or stops that. Sessions show the new setting a moment
 * before the checkpointer puts it into effect. The checkpointer does that before its next checkpoint, so
 * CHECKPOINT waits for it. */
void await_standby (bool wait)
{
    admin (wait ? "ALTER SYSTEM SET synchronous_standby_names = 'nobody'"
                : "ALTER SYSTEM RESET synchronous_standby_names",
           "SELECT pg_reload_conf()", NULL);
    admin_wait ("SELECT current_setting('synchronous_standby_names')", wait ? "nobody" : "");
    admin ("CHECKPOINT", NULL);
}

void cancel_wait_for_standby (void)
{
    admin_wait ("SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'SyncRep'",
                "1");
}

void serve (bool held)
{
    static PGconn *holder;
    PQclear (PQexec (holder, "")); /* notices a server that has gone */
    if (held && PQstatus (holder) == CONNECTION_OK)
        return;
    PQclear (PQexec (holder, "SELECT pg_advisory_unlock_all()"));
    PQfinish (holder);
    holder = NULL;
    if (!held)
        return;
    char text[256];
    snprintf (text, sizeof text, "host=%s user=txagent_recovery dbname=bank application_name=holder",
              cluster());
    holder = PQconnectdb (text);
    snprintf (text, sizeof text, "SELECT pg_advisory_lock(%lld)", (long long) AGENT_LOCK);
    PGresult *result = PQexec (holder, text);
    assert_int_equal (PQresultStatus (result), PGRES_TUPLES_OK);
    PQclear (result);
}

/* --- the plugin -------------------------------------------------------------- */

static const char *s_setting (void *arg, const char *key)
{
    for (const config_t *at = arg; at && at->key; at++)
        if (strcmp (at->key, key) == 0)
            return at->value;
    static char conninfo[256];
    snprintf (conninfo, sizeof conninfo, "host=%s user=txagent dbname=bank", cluster());
    return strcmp (key, "conninfo") == 0 ? conninfo : NULL;
}

static bool s_has_secret;

txc_rm_status_t open_rm (const config_t *settings, txc_rm_t **opened, txc_rm_error_t *error)
{
    s_has_secret = false;
    return plugin->connection->open ("bank_pg", s_setting, (void *) settings, opened, error);
}

static txc_rm_conn_t *s_connect (txc_rm_account_t account)
{
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t error = {0};
    if (plugin->connection->connect (rm, account, &conn, &error) != TXC_RM_OK)
        fail_msg ("connect: %s", error.text);
    assert_true (plugin->connection->is_alive (conn));
    return conn;
}

/* An agent has identified its database before any branch begins. */
static void s_read_secret (void)
{
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t error;
    if (!s_has_secret && plugin->connection->connect (rm, TXC_RM_RECOVERY, &conn, &error) == TXC_RM_OK)
        s_has_secret = plugin->connection->identify (conn, &(txc_rm_identity_t){0}, &error) == TXC_RM_OK;
    plugin->connection->disconnect (&conn);
}

txc_rm_conn_t *connected (void)
{
    s_read_secret();
    serve (true);
    txc_rm_conn_t *conn = s_connect (TXC_RM_WORK);
    txc_rm_error_t error;
    assert_status (plugin->connection->ping (conn, AGENT_LOCK, &error), TXC_RM_OK);
    return conn;
}

txc_rm_conn_t *recovering (void)
{
    s_read_secret();
    return s_connect (TXC_RM_RECOVERY);
}

void configure (const config_t *settings)
{
    txc_rm_error_t error;
    plugin->connection->close (&rm);
    if (open_rm (settings, &rm, &error) != TXC_RM_OK)
        fail_msg ("open: %s", error.text);
}

void identify (branch_t *branch)
{
    static unsigned number;
    number++;
    snprintf (branch->gtrid, sizeof branch->gtrid, "txc-00000000000000aa.5.%xp", number);
    snprintf (branch->bqual, sizeof branch->bqual, "bank_pg.ffffffff%08x", number);
    txc_rm_key_t key = {RM_KEY, 5, number, UINT64_C (0xffffffff00000000) | number, 'p'};
    branch->xid = (txc_rm_xid_t){1, branch->gtrid, branch->bqual, key, NULL};
}

void begin_again (branch_t *branch, int isolation, uint32_t lock_timeout_ms)
{
    identify (branch);
    txc_rm_branch_options_t options = {.isolation = isolation, .lock_timeout_ms = lock_timeout_ms};
    assert_status (plugin->branch->start (branch->conn, &branch->xid, &options, &branch->error), TXC_RM_OK);
}

void begin_with (branch_t *branch, int isolation, uint32_t lock_timeout_ms)
{
    memset (branch, 0, sizeof *branch);
    branch->conn = connected();
    begin_again (branch, isolation, lock_timeout_ms);
}

void begin (branch_t *branch)
{
    begin_with (branch, TXC_ISOLATION_DEFAULT, 0);
}

void done (branch_t *branch)
{
    plugin->connection->disconnect (&branch->conn);
    assert_null (branch->conn);
}

static int s_columns (void *arg, int n, const char *const *names, const char *const *types)
{
    output_t *output = arg;
    output->n_columns = n;
    for (int i = 0; i < n; i++) {
        strcat (strcat (output->names, i ? "|" : ""), names[i]);
        strcat (strcat (output->types, i ? "|" : ""), types[i]);
    }
    return 0;
}

static int s_row (void *arg, int n, const char *const *values, const size_t *sizes)
{
    output_t *output = arg;
    assert_int_equal (n, output->n_columns);
    if (output->limit && output->n_rows == output->limit)
        return 1;
    output->n_rows++;
    for (int i = 0; i < n; i++) {
        assert_int_equal (sizes[i], values[i] ? strlen (values[i]) : 0);
        size_t used = strlen (output->cells);
        if (used + sizes[i] + 3 < sizeof output->cells)
            snprintf (output->cells + used, sizeof output->cells - used, "%s%s",
                      i      ? "|"
                      : used ? ";"
                             : "",
                      values[i] ? values[i] : "~");
    }
    return 0;
}

static void s_done (void *arg, int64_t affected, const char *tag)
{
    output_t *output = arg;
    output->affected = affected;
    snprintf (output->tag, sizeof output->tag, "%s", tag);
}

static txc_rm_status_t s_run (branch_t *branch, const char *sql, int n, const char *const *texts,
                              txc_rm_status_t *prepare_status)
{
    txc_rm_param_t params[8];
    for (int i = 0; i < n; i++)
        params[i] = (txc_rm_param_t){.value = texts[i], .size = texts[i] ? strlen (texts[i]) : 0};
    txc_rm_statement_t statement = {sql, strlen (sql), n, params, NULL};
    int limit = branch->output.limit;
    branch->output = (output_t){.limit = limit, .affected = -2};
    branch->error = (txc_rm_error_t){0};
    txc_rm_sink_t sink = {.arg = &branch->output, .columns = s_columns, .row = s_row, .done = s_done};
    return plugin->branch->execute (branch->conn, 1, &statement, &sink, &(int){0}, prepare_status,
                                    &branch->error);
}

txc_rm_status_t snapshot (branch_t *branch, txc_rm_snapshot_t step)
{
    branch->output = (output_t){0};
    txc_rm_sink_t sink = {.arg = &branch->output, .columns = s_columns, .row = s_row, .done = s_done};
    return plugin->branch->snapshot (branch->conn, &branch->xid, step, &(txc_rm_branch_options_t){0}, &sink,
                                     &branch->error);
}

txc_rm_status_t run (branch_t *branch, const char *sql)
{
    return s_run (branch, sql, 0, NULL, NULL);
}

txc_rm_status_t run_params (branch_t *branch, const char *sql, int n, const char *const *params)
{
    return s_run (branch, sql, n, params, NULL);
}

txc_rm_status_t run_last (branch_t *branch, const char *sql, txc_rm_status_t *prepare_status)
{
    return s_run (branch, sql, 0, NULL, prepare_status);
}

txc_rm_status_t run_list (branch_t *branch, int n, const char *const *sqls, output_t *outputs, int *n_done,
                          txc_rm_status_t *prepare_status)
{
    txc_rm_statement_t *statements = calloc ((size_t) n, sizeof *statements);
    txc_rm_sink_t *sinks = calloc ((size_t) n, sizeof *sinks);
    for (int i = 0; i < n; i++) {
        statements[i] = (txc_rm_statement_t){sqls[i], strlen (sqls[i]), 0, NULL, NULL};
        outputs[i] = (output_t){.limit = outputs[i].limit, .affected = -2};
        sinks[i] = (txc_rm_sink_t){.arg = &outputs[i], .columns = s_columns, .row = s_row, .done = s_done};
    }
    branch->error = (txc_rm_error_t){0};
    txc_rm_status_t status =
        plugin->branch->execute (branch->conn, n, statements, sinks, n_done, prepare_status, &branch->error);
    free (statements);
    free (sinks);
    return status;
}

txc_rm_status_t vote (branch_t *branch)
{
    branch->error = (txc_rm_error_t){0};
    return plugin->branch->prepare (branch->conn, &branch->xid, &branch->error);
}

txc_rm_status_t end (branch_t *branch, txc_rm_end_t how)
{
    return plugin->branch->end (branch->conn, &branch->xid, how, &branch->error);
}

txc_rm_status_t commit_prepared (branch_t *branch)
{
    return plugin->recovery->finish (branch->conn, &branch->xid, true, &branch->error);
}

txc_rm_status_t roll_back_prepared (branch_t *branch)
{
    return plugin->recovery->finish (branch->conn, &branch->xid, false, &branch->error);
}

txc_rm_status_t settle (branch_t *branch, bool refuse)
{
    txc_rm_conn_t *conn = recovering();
    txc_rm_status_t status = plugin->markers->settle (conn, &branch->xid.key, refuse, &branch->error);
    plugin->connection->disconnect (&conn);
    return status;
}

/* --- fixtures ------------------------------------------------------------ */

int nothing_left (void **state)
{
    (void) state;
    PGconn *pg = admin_connect();
    PGresult *result = PQexec (pg, "SELECT gid FROM pg_prepared_xacts WHERE database = current_database()");
    for (int i = 0; i < PQntuples (result); i++) {
        char sql[256];
        snprintf (sql, sizeof sql, "ROLLBACK PREPARED '%s'", PQgetvalue (result, i, 0));
        PQclear (PQexec (pg, sql));
    }
    int left = PQntuples (result);
    /* A test that failed in the middle may have left this behind, and everybody would wait for that standby.
     */
    PQclear (PQexec (pg, "ALTER SYSTEM RESET synchronous_standby_names"));
    PQclear (PQexec (pg, "SELECT pg_reload_conf()"));
    PQclear (result);
    PQfinish (pg);
    return left == 0 ? 0 : -1; /* Every test must end the branches that it has prepared. */
}

int fresh_bank (void **state)
{
    nothing_left (state);
    /* A test that failed left its connections open. */
    admin ("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity"
           " WHERE usename <> 'postgres' AND application_name <> 'holder'",
           "TRUNCATE acct, ledger, txcoord.branch, txcoord.swept",
           "INSERT INTO acct SELECT id, 1000 FROM generate_series(0, 9) AS id", NULL);
    configure (NULL);
    serve (true);
    return 0;
}

int main (int argc, char **argv)
{
    void *object = dlopen (s_env ("TXC_TEST_PLUGIN"), RTLD_NOW | RTLD_LOCAL);
    if (object == NULL) {
        fprintf (stderr, "%s\n", dlerror());
        return 1;
    }
    const txc_rm_switch_t *(*entry) (void) =
        (const txc_rm_switch_t *(*) (void) ) dlsym (object, "txc_rm_switch");
    if (entry == NULL || (plugin = entry())->abi != TXC_RM_ABI)
        return 1;
    if (argc > 1)
        cmocka_set_test_filter (argv[1]);
    int failed = 0;
    failed += _cmocka_run_group_tests ("vote", pgsql_vote_tests, pgsql_vote_count, NULL, NULL);
    failed += _cmocka_run_group_tests ("sql", pgsql_sql_tests, pgsql_sql_count, NULL, NULL);
    failed += _cmocka_run_group_tests ("statement", pgsql_statement_tests, pgsql_statement_count, NULL, NULL);
    failed += _cmocka_run_group_tests ("session", pgsql_session_tests, pgsql_session_count, NULL, NULL);
    failed += _cmocka_run_group_tests ("snapshot", pgsql_snapshot_tests, pgsql_snapshot_count, NULL, NULL);
    failed += _cmocka_run_group_tests ("recovery", pgsql_recovery_tests, pgsql_recovery_count, NULL, NULL);
    failed += _cmocka_run_group_tests ("markers", pgsql_markers_tests, pgsql_markers_count, NULL, NULL);
    failed += _cmocka_run_group_tests ("enlisted", pgsql_enlisted_tests, pgsql_enlisted_count, NULL, NULL);
    failed += _cmocka_run_group_tests ("setup", pgsql_setup_tests, pgsql_setup_count, NULL, NULL);
    plugin->connection->close (&rm);
    return failed != 0;
}

proof_key_t session_key_of (const txc_rm_key_t *key)
{
    proof_key_t secret = {.high = (uint64_t) atoll (admin_value ("SELECT high FROM txcoord.secret"))};
    secret.low = (uint64_t) atoll (admin_value ("SELECT low FROM txcoord.secret"));
    return proof_session_key (secret, key->rm, key->session);
}
