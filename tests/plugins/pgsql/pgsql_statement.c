/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Statements: parameters, results, the session that branches share one after the other, round trips.
 */
#include "config.h"

#include "pgsql_harness.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#if defined(__SANITIZE_ADDRESS__)
#define S_SANITIZED 1
#elif defined(__has_feature)
#define S_SANITIZED __has_feature (address_sanitizer)
#else
#define S_SANITIZED 0
#endif

/* libpq's writes come through here (the program exports its symbols): one for each flush. */
static _Atomic int s_sends;
/* The Execute and Parse messages among them.  These counts are right only while each write is small. */
static _Atomic int s_executes, s_parses;

static void s_count_messages (const unsigned char *bytes, size_t size)
{
    for (size_t at = 0; at + 5 <= size; at += 1 + (size_t) (bytes[at + 3] << 8 | bytes[at + 4])) {
        s_executes += bytes[at] == 'E';
        s_parses += bytes[at] == 'P';
    }
}

__attribute__ ((visibility ("default"))) ssize_t send (int fd, const void *data, size_t size, int flags)
{
    s_sends++;
    s_count_messages (data, size);
    return syscall (SYS_sendto, fd, data, size, flags, NULL, 0);
}

static void test_results_have_names_types_nulls_and_affected_rows (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    assert_status (
        run (&b, "SELECT id, bal AS balance, NULL::text AS nothing, '' AS empty, 1.50::numeric(9,2), true,"
                 " ARRAY[1,2], 'x'::varchar(3) FROM acct WHERE id < 2 ORDER BY id"),
        TXC_RM_OK);
    assert_int_equal (b.output.n_columns, 8);
    assert_string_equal (b.output.names, "id|balance|nothing|empty|numeric|?column?|array|varchar");
    assert_string_equal (b.output.types, "int4|int8|text|text|numeric|bool|_int4|varchar");
    assert_string_equal (b.output.cells, "0|1000|~||1.50|t|{1,2}|x;1|1000|~||1.50|t|{1,2}|x");
    assert_int_equal (b.output.affected, -1);
    assert_string_equal (b.output.tag, "SELECT 2");
    assert_status (run (&b, "SELECT id FROM acct WHERE id = -1"), TXC_RM_OK);
    assert_int_equal (b.output.n_columns, 1);
    assert_int_equal (b.output.n_rows, 0);
    assert_status (run (&b, "UPDATE acct SET bal = bal + 1 WHERE id < 3"), TXC_RM_OK);
    assert_int_equal (b.output.affected, 3);
    assert_int_equal (b.output.n_columns, 0);
    assert_status (run (&b, "DELETE FROM acct WHERE id = 9 RETURNING id"), TXC_RM_OK);
    assert_int_equal (b.output.affected, 1);
    assert_string_equal (b.output.cells, "9");
    assert_status (end (&b, TXC_RM_END_ROLLBACK), TXC_RM_OK);
    done (&b);
}

static void test_parameters_are_data_and_never_sql (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    const char *params[] = {"'; COMMIT; --", NULL, "", "\xc3\xa4\xe2\x82\xac"};
    for (int i = 0; i < 3; i++) { /* unnamed, then prepared, then from the cache */
        assert_status (run_params (&b, "SELECT $1::text, $2::int, $3::text, $4::text", 4, params), TXC_RM_OK);
        assert_string_equal (b.output.cells, "'; COMMIT; --|~||\xc3\xa4\xe2\x82\xac");
    }
    txc_rm_param_t nul = {"a\0b", 3, TXC_TEXT};
    txc_rm_statement_t statement = {"SELECT $1::text", 15, 1, &nul, NULL};
    assert_status (plugin->branch->execute (b.conn, 1, &statement, NULL, &(int){0}, NULL, &b.error),
                   TXC_RM_ERROR);
    assert_int_equal (b.error.code, TXC_EINVAL);
    assert_status (run_params (&b, "SELECT $1::int", 1, (const char *[]){"1"}),
                   TXC_RM_OK); /* nothing was sent */
    /* An error of class 08 (a foreign server's would be one too) is an error, not the loss of our connection.
     */
    assert_status (run (&b, "SELECT $1::int"), TXC_RM_ERROR);
    assert_error (b, TXC_ERM, "08P01");
    assert_true (plugin->connection->is_alive (b.conn));
    done (&b);
}

static void test_bytes_are_no_text (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    txc_rm_param_t bytes = {"a\0\\b", 4, TXC_BYTES};
    static const char same[] = "SELECT 1 / (length ($1) = 4 AND $1 = '\\x61005c62')::int";
    txc_rm_statement_t whole = {same, sizeof same - 1, 1, &bytes, NULL};
    for (int i = 0; i < 3; i++) /* unnamed, then prepared, then from the cache */
        assert_status (plugin->branch->execute (b.conn, 1, &whole, NULL, &(int){0}, NULL, &b.error),
                       TXC_RM_OK);
    /* Four bytes are no number. */
    txc_rm_statement_t number = {"UPDATE acct SET bal = $1", 24, 1, &bytes, NULL};
    assert_status (plugin->branch->execute (b.conn, 1, &number, NULL, &(int){0}, NULL, &b.error),
                   TXC_RM_ERROR);
    assert_error (b, TXC_ERM, "42804");
    done (&b);
}

/* The plugin reports each built-in type by the server's name for it, or else by its OID. */
static void test_type_names_are_those_of_the_server (void **state)
{
    (void) state;
    PGconn *pg = admin_connect();
    PGresult *types =
        PQexec (pg, "SELECT oid, typname FROM pg_type WHERE oid < 6000 AND typtype IN ('b', 'r')"
                    " AND typname !~ '^_?(pg_node|pg_ndis|pg_depe|pg_mcv|pg_brin|pg_ddl|gtsv)' ORDER BY oid");
    branch_t b;
    begin (&b);
    int named = 0;
    for (int i = 0; i < PQntuples (types); i++) {
        char sql[256];
        snprintf (sql, sizeof sql, "SELECT NULL::pg_catalog.\"%s\"", PQgetvalue (types, i, 1));
        assert_status (run (&b, sql), TXC_RM_OK);
        bool same = strcmp (b.output.types, PQgetvalue (types, i, 1)) == 0;
        named += same;
        if (!same)
            assert_string_equal (b.output.types, PQgetvalue (types, i, 0));
    }
    assert_true (named > 60);
    PQclear (types);
    PQfinish (pg);
    done (&b);
}

/* --- large results ------------------------------------------------------- */

static void test_a_large_result_is_streamed_in_little_memory (void **state)
{
    (void) state;
    struct rusage before, after;
    branch_t b;
    begin (&b);
    assert_status (run (&b, "SELECT 1"), TXC_RM_OK);
    getrusage (RUSAGE_SELF, &before);
    assert_status (run (&b, "SELECT repeat('x', 1000) FROM generate_series(1, 100000)"),
                   TXC_RM_OK); /* 100 MB */
    getrusage (RUSAGE_SELF, &after);
    assert_int_equal (b.output.n_rows, 100000);
    if (!S_SANITIZED) /* A sanitizer keeps freed memory for a while, so the limit does not hold with one. */
        assert_true (after.ru_maxrss - before.ru_maxrss < 20 * 1024); /* KiB */
    done (&b);
}

static void test_a_result_that_is_cut_off_dooms_its_branch (void **state)
{
    (void) state;
    static const char *const sql[] = {"SELECT generate_series(1, 100000000)",
                                      "UPDATE acct SET bal = bal + 1 RETURNING id"};
    for (int i = 0; i < 4; i++) {
        branch_t b;
        begin (&b);
        txc_rm_status_t answer;
        assert_status (run (&b, "UPDATE acct SET bal = 1 WHERE id = 3"), TXC_RM_OK);
        b.output.limit = 3;
        if (i < 2)
            assert_status (run (&b, sql[i]), TXC_RM_ERROR);
        else {
            assert_status (run_last (&b, sql[i - 2], &answer), TXC_RM_ERROR);
            assert_true (answer == TXC_RM_ERROR || answer == TXC_RM_ROLLED_BACK);
        }
        assert_int_equal (b.error.code, TXC_ELIMIT);
        assert_int_equal (b.output.n_rows, 3);
        assert_int_equal (prepared(), 0);
        b.output.limit = 0;
        assert_status (run (&b, "SELECT 1"), TXC_RM_ERROR);
        if (i < 2)
            assert_status (vote (&b), TXC_RM_ROLLED_BACK);
        else
            assert_status (end (&b, TXC_RM_END_ROLLBACK), TXC_RM_OK);
        begin_again (&b, TXC_ISOLATION_DEFAULT, 0);
        assert_status (run (&b, "SELECT bal FROM acct WHERE id = 3"), TXC_RM_OK);
        assert_string_equal (b.output.cells, "1000");
        done (&b);
    }
}

/* --- the session ------------------------------------------------------------- */

static const char *s_one (branch_t *b, const char *sql)
{
    if (run (b, sql) != TXC_RM_OK)
        fail_msg ("%s: %s", sql, b->error.text);
    return b->output.cells;
}

static void s_next (branch_t *b)
{
    assert_status (end (b, TXC_RM_END_ROLLBACK), TXC_RM_OK);
    begin_again (b, TXC_ISOLATION_DEFAULT, 0);
}

static void s_commit_and_next (branch_t *b)
{
    assert_status (end (b, TXC_RM_END_ONE_PHASE), TXC_RM_OK);
    begin_again (b, TXC_ISOLATION_DEFAULT, 0);
}

static void test_a_branch_inherits_nothing_from_the_one_before (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    char usual[1024];
    snprintf (usual, sizeof usual, "%s", s_one (&b, "SHOW work_mem"));
    s_one (&b, "SET work_mem = '77MB'");
    s_one (&b, "SELECT set_config('search_path', 'nowhere', false)");
    s_one (&b, "PREPARE mine AS SELECT 1");
    s_one (&b, "CREATE TEMP TABLE scratch (v int)");
    s_commit_and_next (&b);
    assert_string_equal (s_one (&b, "SHOW work_mem"), usual);
    assert_string_equal (s_one (&b, "SHOW search_path"), "\"$user\", public");
    assert_string_equal (s_one (&b, "SELECT count(*) FROM pg_prepared_statements WHERE name = 'mine'"), "0");
    assert_string_equal (s_one (&b, "SELECT count(*) FROM pg_class WHERE relname = 'scratch'"), "0");
    assert_string_equal (s_one (&b, "SHOW client_encoding"), "UTF8");
    done (&b);
}

static void test_lock_timeout_and_isolation_are_the_branchs_own (void **state)
{
    (void) state;
    branch_t a, b;
    begin_with (&a, TXC_ISOLATION_REPEATABLE_READ, 0);
    assert_string_equal (s_one (&a, "SHOW transaction_isolation"), "repeatable read");
    assert_string_equal (s_one (&a, "UPDATE acct SET bal = 2 WHERE id = 1 RETURNING bal"), "2");
    begin_with (&b, TXC_ISOLATION_SERIALIZABLE, 120);
    assert_string_equal (s_one (&b, "SHOW lock_timeout"), "120ms");
    assert_string_equal (s_one (&b, "SHOW transaction_isolation"), "serializable");
    assert_status (run (&b, "UPDATE acct SET bal = 3 WHERE id = 1"), TXC_RM_ERROR);
    assert_error (b, TXC_ERM, "55P03");
    s_next (&b);
    assert_string_equal (s_one (&b, "SHOW lock_timeout"), "0");
    assert_string_equal (s_one (&b, "SHOW transaction_isolation"), "read committed");
    assert_status (run (&b, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"), TXC_RM_ERROR);
    assert_error (b, TXC_ERM, "25001");
    done (&a);
    done (&b);
}

static void test_savepoints_bring_a_branch_back_to_life (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    s_one (&b, "UPDATE acct SET bal = 11 WHERE id = 1");
    s_one (&b, "SAVEPOINT s");
    assert_status (run (&b, "UPDATE acct SET bal = -1 WHERE id = 2"), TXC_RM_ERROR);
    assert_status (run (&b, "SELECT 1"), TXC_RM_ERROR);
    assert_error (b, TXC_ERM, "25P02");
    s_one (&b, "ROLLBACK TO SAVEPOINT s");
    assert_status (vote (&b), TXC_RM_OK);
    assert_status (commit_prepared (&b), TXC_RM_OK);
    assert_string_equal (
        admin_value ("SELECT string_agg(bal::text, ',' ORDER BY id) FROM acct WHERE id IN (1, 2)"),
        "11,1000");
    done (&b);
}

static void *s_cancel_when_sleeping (void *arg)
{
    admin_wait ("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1");
    plugin->connection->cancel (arg);
    return NULL;
}

static void test_a_statement_can_be_cancelled_from_another_thread (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    pthread_t thread;
    assert_int_equal (pthread_create (&thread, NULL, s_cancel_when_sleeping, b.conn), 0);
    assert_status (run (&b, "SELECT pg_sleep(60)"), TXC_RM_ERROR);
    assert_error (b, TXC_ERM, "57014");
    assert_int_equal (pthread_join (thread, NULL), 0);
    assert_status (vote (&b), TXC_RM_ROLLED_BACK);
    done (&b);
}

/* --- prepared statements ------------------------------------------------------ */

#define S_CACHED "SELECT count(*) FROM pg_prepared_statements WHERE name LIKE 'txc\\_s%'"

static void test_hot_statements_are_prepared_once_and_given_up_again (void **state)
{
    (void) state;
    configure ((config_t[]){{"statement_cache", "3"}, {NULL, NULL}});
    branch_t b;
    begin (&b);
    for (int i = 0; i < 3; i++) {
        s_one (&b, "SELECT 1");
        s_one (&b, "SELECT 2");
    }
    assert_string_equal (s_one (&b, S_CACHED), "2");
    for (int i = 0; i < 100; i++) {
        char sql[64];
        snprintf (sql, sizeof sql, "SELECT %d + 0", i % 50);
        s_one (&b, sql);
        s_one (&b, sql);
    }
    s_next (&b); /* Evicted statements are deallocated before the next branch begins. */
    assert_true (atoi (s_one (&b, S_CACHED)) <= 4);
    done (&b);
}

static void test_statements_that_the_server_forgot_are_prepared_again (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    for (int i = 0; i < 3; i++)
        assert_string_equal (s_one (&b, "SELECT bal FROM acct WHERE id = 1"), "1000");
    s_one (&b, "DO $$BEGIN EXECUTE 'DEALLOCATE ALL'; END$$"); /* no parser sees it */
    s_next (&b);
    assert_string_equal (s_one (&b, "SELECT bal FROM acct WHERE id = 1"), "1000");
    s_commit_and_next (&b);
    s_one (&b, "UPDATE acct SET bal = 4 WHERE id = 1");
    assert_status (vote (&b), TXC_RM_OK);
    assert_status (roll_back_prepared (&b), TXC_RM_OK);
    begin_again (&b, TXC_ISOLATION_DEFAULT, 0);
    /* the same in the middle of a branch costs that branch, never its truth */
    s_one (&b, "UPDATE acct SET bal = 5 WHERE id = 1");
    s_one (&b, "DO $$BEGIN EXECUTE 'DEALLOCATE ALL'; END$$");
    assert_status (vote (&b), TXC_RM_ROLLED_BACK);
    assert_error (b, TXC_EBRANCH, "26000");
    begin_again (&b, TXC_ISOLATION_DEFAULT, 0);
    s_one (&b, "UPDATE acct SET bal = 5 WHERE id = 1");
    assert_status (vote (&b), TXC_RM_OK);
    assert_status (roll_back_prepared (&b), TXC_RM_OK);
    done (&b);
}

static void test_a_table_that_changed_under_a_cached_statement_is_read_anew (void **state)
{
    (void) state;
    admin ("DROP TABLE IF EXISTS wide", "CREATE TABLE wide (a int)", "INSERT INTO wide VALUES (1)",
           "GRANT ALL ON wide TO txagent", NULL);
    branch_t b;
    begin (&b);
    for (int i = 0; i < 3; i++)
        assert_string_equal (s_one (&b, "SELECT * FROM wide"), "1");
    s_next (&b);
    admin ("ALTER TABLE wide ADD b int DEFAULT 2", NULL);
    assert_string_equal (s_one (&b, "SELECT * FROM wide"), "1|2");
    done (&b);
}

/* In the middle of a branch the statement cannot be repeated.  But it fails once, and not once a connection.
 */
static void test_columns_that_differ_by_schema_cost_one_branch (void **state)
{
    (void) state;
    admin ("DROP SCHEMA IF EXISTS one, two CASCADE", "CREATE SCHEMA one CREATE TABLE things (a int)",
           "CREATE SCHEMA two CREATE TABLE things (a text)", "INSERT INTO one.things VALUES (1)",
           "INSERT INTO two.things VALUES ('two')", "GRANT USAGE ON SCHEMA one, two TO txagent",
           "GRANT SELECT ON one.things, two.things TO txagent", NULL);
    branch_t b[2];
    int failed = 0;
    begin (&b[0]);
    begin (&b[1]);
    for (int i = 0; i < 12; i++) {
        branch_t *at = &b[i / 2 % 2];
        bool two = i >= 6 && i % 3;
        s_one (at, two ? "SET LOCAL search_path = two" : "SET LOCAL search_path = one");
        if (run (at, "SELECT a FROM things") == TXC_RM_OK)
            assert_string_equal (at->output.cells, two ? "two" : "1");
        else {
            failed++;
            /* The error has no SQLSTATE, because the application only needs to run the transaction again. */
            assert_error (*at, TXC_EBRANCH, "");
        }
        s_next (at);
    }
    assert_int_equal (failed, 1);
    done (&b[0]);
    done (&b[1]);
}

/* --- round trips ------------------------------------------------------------- */

static void test_a_transfer_costs_three_round_trips_and_two_with_the_hint (void **state)
{
    (void) state;
    branch_t b;
    begin_with (&b, TXC_ISOLATION_DEFAULT, 10000);
    for (int i = 0; i < 4; i++) {
        const char *params[] = {"5", "1"};
        s_sends = 0;
        assert_status (run_params (&b, "UPDATE acct SET bal = bal - $1 WHERE id = $2", 2, params), TXC_RM_OK);
        assert_int_equal (s_sends, 1); /* BEGIN and the statement */
        assert_status (vote (&b), TXC_RM_OK);
        assert_int_equal (s_sends, 2); /* the marker and PREPARE */
        assert_status (commit_prepared (&b), TXC_RM_OK);
        assert_int_equal (s_sends, 3);
        begin_again (&b, TXC_ISOLATION_DEFAULT, 10000);
        assert_int_equal (s_sends, 3); /* start costs nothing */
        txc_rm_status_t answer;
        assert_status (run_last (&b, "UPDATE acct SET bal = bal - 1 WHERE id = 1", &answer), TXC_RM_OK);
        assert_status (answer, TXC_RM_OK);
        assert_status (commit_prepared (&b), TXC_RM_OK);
        assert_int_equal (s_sends, 5);
        begin_again (&b, TXC_ISOLATION_DEFAULT, 10000);
    }
    done (&b);
}

/* The session also keeps its prepared statements, because the plugin does not reset it with DISCARD ALL. */
static void test_a_one_phase_commit_costs_one_round_trip_with_its_marker (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    for (int i = 0; i < 4; i++) {
        s_sends = 0;
        assert_status (run (&b, DEBIT), TXC_RM_OK);
        s_commit_and_next (&b);
        assert_int_equal (s_sends, 2);
    }
    assert_string_equal (markers(), "one-phase one-phase one-phase one-phase");
    assert_string_equal (s_one (&b, S_CACHED), "1");
    done (&b);
}

/* BEGIN, the settings, the statement, the marker, PREPARE, two that clean the session, and COMMIT PREPARED.
 * Only the two statements with the gid are parsed each time. */
static void test_a_transfer_costs_eight_statements_and_seven_in_one_phase (void **state)
{
    (void) state;
    branch_t b;
    begin (&b);
    for (int i = 0; i < 4; i++) {
        txc_rm_status_t answer;
        s_executes = s_parses = 0;
        assert_status (run_last (&b, DEBIT, &answer), TXC_RM_OK);
        assert_status (commit_prepared (&b), TXC_RM_OK);
        assert_int_equal (s_executes, 8);
        assert_true (i < 2 || s_parses == 2);
        begin_again (&b, TXC_ISOLATION_DEFAULT, 0);
        s_executes = 0;
        assert_status (run (&b, DEBIT), TXC_RM_OK);
        s_commit_and_next (&b);
        assert_int_equal (s_executes, 7);
    }
    done (&b);
}

/* --- lists of statements ------------------------------------------------------ */

#define S_BALANCE "SELECT bal FROM acct WHERE id = 1"

static void test_a_list_of_statements_is_prepared_in_one_round_trip (void **state)
{
    (void) state;
    static const char *const sqls[] = {S_BALANCE, DEBIT, S_BALANCE, DEBIT, DEBIT, S_BALANCE};
    output_t outputs[6] = {0};
    branch_t b;
    begin (&b);
    for (int i = 0; i < 3; i++) {
        txc_rm_status_t answer;
        int n_done;
        s_sends = s_executes = 0;
        assert_status (run_list (&b, 6, sqls, outputs, &n_done, &answer), TXC_RM_OK);
        assert_status (answer, TXC_RM_OK);
        assert_int_equal (n_done, 6);
        assert_int_equal (s_sends, 1);
        assert_int_equal (s_executes, 6 + 6);
        assert_string_equal (outputs[0].cells, "1000");
        assert_int_equal (outputs[1].affected, 1);
        assert_string_equal (outputs[2].cells, "995");
        assert_string_equal (outputs[5].cells, "985");
        assert_status (roll_back_prepared (&b), TXC_RM_OK);
        begin_again (&b, TXC_ISOLATION_DEFAULT, 0);
    }
    done (&b);
}

static void test_a_list_that_only_reads_is_not_prepared_unless_it_hides_a_write (void **state)
{
    (void) state;
    for (int writes = 0; writes < 2; writes++) {
        const char *sqls[] = {writes ? "DO $$BEGIN " DEBIT "; END$$" : S_BALANCE, S_BALANCE};
        output_t outputs[2] = {0};
        txc_rm_status_t answer;
        int n_done;
        branch_t b;
        begin (&b);
        assert_status (run_list (&b, 2, sqls, outputs, &n_done, &answer), TXC_RM_OK);
        assert_status (answer, writes ? TXC_RM_OK : TXC_RM_READ_ONLY);
        assert_status (writes ? commit_prepared (&b) : end (&b, TXC_RM_END_READ_ONLY), TXC_RM_OK);
        done (&b);
    }
    assert_balance ("995");
}

static void test_a_list_tells_its_first_problem_and_is_not_prepared (void **state)
{
    (void) state;
    static const struct {
        const char *sqls[4];
        int n_done, code;
    } cases[] = {
        {{"SELECT 1 / 0", DEBIT, DEBIT, DEBIT}, 0, TXC_ERM},
        {{DEBIT, "SELEC", "SELEC", DEBIT}, 1, TXC_ERM},
        {{DEBIT, "SAVEPOINT s", "SELECT 1 / 0", "ROLLBACK TO s"}, 2, TXC_ERM},
        {{DEBIT, DEBIT, "COMMIT", DEBIT}, 2, TXC_EREFUSED},
        {{DEBIT, "SELECT 1 / 0", "COMMIT", DEBIT}, 1, TXC_ERM},
        {{DEBIT, "DO $$BEGIN COMMIT; END$$", DEBIT, DEBIT}, 1, TXC_ERM},
        {{DEBIT, "SELECT generate_series(1, 3)", DEBIT, S_BALANCE}, 1, TXC_ELIMIT},
    };
    branch_t b;
    begin (&b);
    for (size_t i = 0; i < 2 * sizeof cases / sizeof *cases; i++) {
        output_t outputs[4] = {[1].limit = 2};
        txc_rm_status_t answer = TXC_RM_ERROR;
        int n_done;
        assert_status (run_list (&b, 4, cases[i / 2].sqls, outputs, &n_done, i % 2 ? &answer : NULL),
                       TXC_RM_ERROR);
        assert_int_equal (n_done, cases[i / 2].n_done);
        assert_int_equal (b.error.code, cases[i / 2].code);
        assert_int_not_equal (answer, TXC_RM_OK);
        assert_int_equal (outputs[3].affected, -2);
        assert_int_equal (prepared(), 0);
        s_next (&b);
        assert_balance ("1000");
    }
    done (&b);
}

/* Each text comes twice, so that it is prepared.  The texts push each other out of the cache. */
static void test_a_list_can_be_longer_than_a_pipeline_and_than_the_cache (void **state)
{
    (void) state;
    enum { N = 300 };
    static const char *const caches[] = {"0", "3", "100"};
    static char texts[N][32];
    static output_t outputs[N];
    const char *sqls[N];
    for (int i = 0; i < N; i++) {
        snprintf (texts[i], sizeof texts[i], "SELECT %d", i / 2);
        sqls[i] = texts[i];
    }
    for (size_t k = 0; k < sizeof caches / sizeof *caches; k++) {
        configure ((config_t[]){{"statement_cache", caches[k]}, {NULL, NULL}});
        branch_t b;
        begin (&b);
        for (int round = 0; round < 2; round++) {
            int n_done;
            assert_status (run_list (&b, N, sqls, outputs, &n_done, NULL), TXC_RM_OK);
            assert_int_equal (n_done, N);
            for (int i = 0; i < N; i++)
                assert_int_equal (atoi (outputs[i].cells), i / 2);
            s_next (&b);
        }
        done (&b);
    }
}

/* The server does not read while it waits to send a result.  So it must not be sent a large statement then.
 */
static void test_large_statements_and_large_results_in_one_list_do_not_block_each_other (void **state)
{
    (void) state;
    enum { N = 4, SIZE = 2 << 20 };
    char *sql = malloc (SIZE + 16);
    snprintf (sql, SIZE + 16, "SELECT '%*s'", SIZE, "");
    const char *sqls[N] = {sql, S_BALANCE, sql, sql};
    output_t outputs[N] = {0};
    int n_done;
    branch_t b;
    begin (&b);
    assert_status (run_list (&b, N, sqls, outputs, &n_done, NULL), TXC_RM_OK);
    for (int i = 0; i < N; i++)
        assert_int_equal (outputs[i].n_rows, 1);
    free (sql);
    done (&b);
}

static void test_a_list_is_not_repeated_after_it_has_given_a_result (void **state)
{
    (void) state;
    admin ("DROP TABLE IF EXISTS grown", "CREATE TABLE grown (a int)", "GRANT ALL ON grown TO txagent", NULL);
    static const char *const sqls[] = {S_BALANCE, "SELECT a FROM grown", "SELECT a FROM grown"};
    output_t outputs[3] = {0};
    int n_done;
    branch_t b;
    begin (&b);
    assert_status (run_list (&b, 3, sqls, outputs, &n_done, NULL), TXC_RM_OK);
    s_next (&b);
    admin ("ALTER TABLE grown ALTER a TYPE bigint", NULL);
    assert_status (run_list (&b, 3, sqls, outputs, &n_done, NULL), TXC_RM_ERROR);
    assert_error (b, TXC_EBRANCH, "");
    assert_int_equal (n_done, 1);
    assert_int_equal (outputs[0].n_rows, 1);
    s_next (&b);
    assert_status (run_list (&b, 3, sqls, outputs, &n_done, NULL), TXC_RM_OK);
    done (&b);
}

const struct CMUnitTest pgsql_statement_tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown (name, fresh_bank, nothing_left)
    TEST (test_results_have_names_types_nulls_and_affected_rows),
    TEST (test_parameters_are_data_and_never_sql),
    TEST (test_bytes_are_no_text),
    TEST (test_type_names_are_those_of_the_server),
    TEST (test_a_large_result_is_streamed_in_little_memory),
    TEST (test_a_result_that_is_cut_off_dooms_its_branch),
    TEST (test_a_branch_inherits_nothing_from_the_one_before),
    TEST (test_lock_timeout_and_isolation_are_the_branchs_own),
    TEST (test_savepoints_bring_a_branch_back_to_life),
    TEST (test_a_statement_can_be_cancelled_from_another_thread),
    TEST (test_hot_statements_are_prepared_once_and_given_up_again),
    TEST (test_statements_that_the_server_forgot_are_prepared_again),
    TEST (test_a_table_that_changed_under_a_cached_statement_is_read_anew),
    TEST (test_columns_that_differ_by_schema_cost_one_branch),
    TEST (test_a_transfer_costs_three_round_trips_and_two_with_the_hint),
    TEST (test_a_one_phase_commit_costs_one_round_trip_with_its_marker),
    TEST (test_a_transfer_costs_eight_statements_and_seven_in_one_phase),
    TEST (test_a_list_of_statements_is_prepared_in_one_round_trip),
    TEST (test_a_list_that_only_reads_is_not_prepared_unless_it_hides_a_write),
    TEST (test_a_list_tells_its_first_problem_and_is_not_prepared),
    TEST (test_a_list_can_be_longer_than_a_pipeline_and_than_the_cache),
    TEST (test_large_statements_and_large_results_in_one_list_do_not_block_each_other),
    TEST (test_a_list_is_not_repeated_after_it_has_given_a_result),
};
const size_t pgsql_statement_count = sizeof pgsql_statement_tests / sizeof pgsql_statement_tests[0];
