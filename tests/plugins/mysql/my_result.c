/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_result.c - results, parameters, limits, threads.
 */
#include "config.h"

#include "my_fixture.h"

static void names_types_and_nulls (void **state)
{
    (void) state;
    static const char sql[] =
        "SELECT id, bal AS balance, NULL AS nothing, 'x' AS text, X'41' AS bin, 1.50 AS number, "
        "DATE '2026-01-02' AS day, -1 AS minus FROM acct WHERE id = 1";
    fx_branch_t text, prepared;
    fx_begin (&text, NULL);
    fx_begin (&prepared, NULL);
    assert_status (fx_exec (&text, sql), TXC_RM_OK);
    assert_non_null (strstr (text.columns, "id INT;balance BIGINT;nothing NULL;text VARCHAR;bin VARBINARY;"
                                           "number DECIMAL;day DATE;minus "));
    assert_string_equal (text.rows, "1,100,NULL,x,A,1.50,2026-01-02,-1;");
    assert_int_equal (text.affected, 0);
    /* The same through the other protocol. */
    assert_status (
        fx_exec_params (&prepared,
                        "SELECT id, bal AS balance, ? AS nothing, 'x' AS text, 1.50 AS number, DATE "
                        "'2026-01-02' AS day, -1 AS minus, 0.1e0 AS real_number FROM acct WHERE id = ?",
                        2, (const char *const[]){NULL, "1"}),
        TXC_RM_OK);
    assert_string_equal (prepared.rows, "1,100,NULL,x,1.50,2026-01-02,-1,0.1;");
    assert_non_null (strstr (prepared.columns, "id INT;balance BIGINT;"));
    assert_status (fx_rollback_active (&text), TXC_RM_OK);
    assert_status (fx_rollback_active (&prepared), TXC_RM_OK);
    fx_end (&text);
    fx_end (&prepared);
}

static void affected_rows (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    assert_status (fx_exec (&branch, "UPDATE acct SET bal = bal + 1"), TXC_RM_OK);
    assert_int_equal (branch.affected, 3);
    assert_status (fx_exec (&branch, "UPDATE acct SET bal = bal"), TXC_RM_OK);
    assert_int_equal (branch.affected, 0);
    assert_status (fx_exec (&branch, fx_is_mysql
                                         ? "INSERT INTO notes VALUES (1, 'a'), (2, 'b')"
                                         : "INSERT INTO notes VALUES (1, 'a'), (2, 'b') RETURNING id"),
                   TXC_RM_OK);
    assert_string_equal (branch.rows, fx_is_mysql ? "" : "1;2;");
    assert_int_equal (branch.affected, 2);
    assert_status (fx_exec_params (&branch, "DELETE FROM notes WHERE id = ?", 1, (const char *const[]){"1"}),
                   TXC_RM_OK);
    assert_int_equal (branch.affected, 1);
    assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    fx_end (&branch);
}

static void parameters_are_only_values (void **state)
{
    (void) state;
    static const char *const evil[] = {"'; XA END 'a", "\\", "%s", "\xc3\xa4\xf0\x9f\x99\x82", ""};
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    for (int i = 0; i < 5; i++) {
        char id[16];
        snprintf (id, sizeof id, "%d", i);
        assert_status (fx_exec_params (&branch, "INSERT INTO notes VALUES (?, ?)", 2,
                                       (const char *const[]){id, evil[i]}),
                       TXC_RM_OK);
        assert_int_equal (branch.affected, 1);
        assert_status (
            fx_exec_params (&branch, "SELECT text FROM notes WHERE id = ?", 1, (const char *const[]){id}),
            TXC_RM_OK);
        char expected[64];
        snprintf (expected, sizeof expected, "%s;", evil[i]);
        assert_string_equal (branch.rows, expected);
    }
    assert_status (
        fx_exec_params (&branch, "SELECT id FROM acct ORDER BY id LIMIT ?", 1, (const char *const[]){"2"}),
        TXC_RM_OK);
    assert_string_equal (branch.rows, "0;1;");
    assert_status (fx_exec_params (&branch, "SELECT ?", 2, (const char *const[]){"1", "2"}), TXC_RM_ERROR);
    assert_int_equal (branch.error.code, TXC_EINVAL);
    assert_status (fx_prepare (&branch), TXC_RM_ROLLED_BACK);
    fx_end (&branch);
}

/* Compares two results. MySQL gives a value that is computed from a parameter the largest number of decimals
 * (1.500000 for 1.5), so trailing zeros are ignored there. */
static bool s_is_same_value (const char *found, const char *expected)
{
    size_t size = strlen (expected) - 1; /* without the ; */
    if (!fx_is_mysql || strncmp (found, expected, size) != 0)
        return strcmp (found, expected) == 0;
    found += size;
    bool has_point = memchr (expected, '.', size) != NULL;
    return *found == ';' || ((has_point || *found++ == '.') && found[strspn (found, "0")] == ';');
}

/* The server must compute the same result with a parameter as with the same value written in the
 * statement. */
static void parameters_have_types (void **state)
{
    (void) state;
    static const struct {
        txc_type_t type;
        const char *value, *sql, *expected;
    } cases[] = {
        {TXC_DECIMAL, "0.19", "SELECT ROUND(3.50 * ?, 2)", "0.67;"},
        {TXC_DECIMAL, "0.01", "SELECT 1234567890123456.78 + ?", "1234567890123456.79;"},
        {TXC_DECIMAL, "-.5", "SELECT 1 + ?", "0.5;"},
        {TXC_DECIMAL, "99999999999999999999999999999999999999999999999999999999999999999", "SELECT ? - 1",
         "99999999999999999999999999999999999999999999999999999999999999998;"},
        {TXC_DECIMAL, "100000000000000000000000000000000000000000000000000000000000000000", "SELECT ? - 1",
         NULL},
        {TXC_DECIMAL, "0.00000000000000000000000000000000000001", "SELECT ? + 0",
         "0.00000000000000000000000000000000000001;"},
        {TXC_DECIMAL, "0.000000000000000000000000000000000000001", "SELECT ? + 0", NULL},
        {TXC_DECIMAL, "1e3", "SELECT ? + 0", NULL},
        {TXC_DECIMAL, "", "SELECT ? + 0", NULL},
        {TXC_INTEGER, "1", "SELECT 9007199254740992 + ?", "9007199254740993;"},
        {TXC_INTEGER, "-9223372036854775808", "SELECT ? + 0", "-9223372036854775808;"},
        {TXC_INTEGER, "18446744073709551615", "SELECT ? + 0", "18446744073709551615;"},
        {TXC_INTEGER, "-9223372036854775809", "SELECT ? + 0", "-9223372036854775809;"},
        {TXC_INTEGER, "18446744073709551616", "SELECT ? + 0", "18446744073709551616;"},
        {TXC_INTEGER, "9", "SELECT ? < 10", "1;"},
        {TXC_INTEGER, "5", "SELECT CAST(? AS BIT(8)) + 0", NULL},
        {TXC_INTEGER, "12x", "SELECT ? + 0", NULL},
        {TXC_INTEGER, "2", "SELECT id FROM acct ORDER BY id LIMIT ?", "0;1;"},
        {TXC_DOUBLE, "0.1", "SELECT ? + 0.2e0", "0.30000000000000004;"},
        {TXC_DOUBLE, "nan", "SELECT ? + 0", NULL},
        {TXC_BOOLEAN, "1", "SELECT ? IS TRUE", "1;"},
        {TXC_BOOLEAN, "t", "SELECT ? IS TRUE", "1;"},
        {TXC_BOOLEAN, "yes", "SELECT ? IS TRUE", NULL},
        {TXC_BYTES, "\\x41'", "SELECT HEX(?)", "5C78343127;"},
        {TXC_DATE, "2026-12-31", "SELECT ? + INTERVAL 1 DAY", "2027-01-01;"},
        {TXC_DATE, "2026-13-31", "SELECT ?", NULL},
        {TXC_DATETIME, "2026-12-31T23:59:59.5", "SELECT ? + INTERVAL 1 SECOND",
         "2027-01-01 00:00:00.500000;"},
        {TXC_DATETIME, "2026-12-31", "SELECT ? + INTERVAL 1 SECOND", "2026-12-31 00:00:01;"},
        {TXC_DATETIME, "2026-06-30 23:30:00.25-01:00", "SELECT UNIX_TIMESTAMP(?)", "1782865800.250000;"},
        {TXC_DATETIME, "2026-06-30 23:30:00Z", "SELECT UNIX_TIMESTAMP(?)", "1782862200;"},
        {TXC_DATETIME, "1969-06-30 23:30:00+01", "SELECT ?", NULL},
        {TXC_DATETIME, "2026-12-31 24:00:00", "SELECT ?", NULL},
        {TXC_DATETIME, "2026-02-30 10:00:00Z", "SELECT ?", NULL},
        {TXC_DATE, "2028-02-29", "SELECT ?", "2028-02-29;"},
        {TXC_DATE, "2026-02-29", "SELECT ?", NULL},
        {TXC_TIME, "-100:30", "SELECT TIME_TO_SEC(?)", "-361800;"},
        {TXC_TIME, "300:00:00", "SELECT TIME_TO_SEC(?)", "1080000;"},
        {TXC_TIME, "838:59:59", "SELECT ?", "838:59:59;"},
        {TXC_TIME, "839:00:00", "SELECT ?", NULL},
        {TXC_TIME, "now", "SELECT ?", NULL},
        {TXC_JSON, "{\"a\": [1]}", "SELECT JSON_EXTRACT(?, '$.a[0]')", "1;"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        if (fx_is_mysql && strstr (cases[i].value, ".000000000000000000000000000000"))
            continue; /* MySQL supports at most 30 decimals. */
        fx_branch_t branch;
        fx_begin (&branch, NULL);
        txc_rm_status_t status = fx_exec_typed (&branch, cases[i].sql, cases[i].type, cases[i].value);
        if (status != (cases[i].expected ? TXC_RM_OK : TXC_RM_ERROR) ||
            (cases[i].expected && !s_is_same_value (branch.rows, cases[i].expected)))
            fail_msg ("%s, ? = %s: status %d, %s%s, not %s\n", cases[i].sql, cases[i].value, status,
                      branch.rows, branch.error.text, cases[i].expected ? cases[i].expected : "an error");
        assert_status (fx_rollback_active (&branch), TXC_RM_OK);
        fx_end (&branch);
    }
}

/* Behind the columns of its result, too, an error is the statement's. */
static void errors_behind_columns (void **state)
{
    (void) state;
    fx_needs_mariadb();
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    assert_status (
        fx_exec_typed (&branch, "INSERT INTO acct (id, bal) VALUES (?, 0) RETURNING id", TXC_INTEGER, "1"),
        TXC_RM_ERROR);
    assert_int_equal (branch.error.code, TXC_ERM);
    assert_int_equal (branch.error.native, 1062);
    assert_string_equal (branch.error.sqlstate, "23000");
    assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    fx_end (&branch);
}

/* Values longer than the first buffers, rows of changing lengths. */
static void long_values (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    assert_status (fx_exec_params (&branch,
                                   "SELECT LENGTH(a), a FROM (SELECT REPEAT(?, 1500) a UNION ALL SELECT 'y' "
                                   "UNION ALL SELECT REPEAT('z', 300)) t",
                                   1, (const char *const[]){"x"}),
                   TXC_RM_OK);
    char expected[4096] = "1500,";
    memset (expected + 5, 'x', 1500);
    strcpy (expected + 1505, ";1,y;300,");
    memset (expected + strlen (expected), 'z', 300);
    strcat (expected, ";");
    assert_string_equal (branch.rows, expected);
    assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    fx_end (&branch);
}

/* A result larger than the agent takes: an error, and the connection still ends its branch. */
static void refused_result_is_a_limit (void **state)
{
    (void) state;
    static const char sql[] =
        "SELECT a.id FROM acct a, acct b, acct c, acct d, acct e, acct f, acct g, acct h";
    fx_branch_t branch;
    for (int prepared = 0; prepared < 2; prepared++) {
        fx_begin (&branch, NULL);
        branch.max_rows = 5;
        txc_rm_status_t status =
            prepared ? fx_exec_params (
                           &branch,
                           "SELECT a.id FROM acct a, acct b, acct c, acct d, acct e, acct f WHERE a.id < ?",
                           1, (const char *const[]){"10"})
                     : fx_exec (&branch, sql);
        assert_status (status, TXC_RM_ERROR);
        assert_int_equal (branch.error.code, TXC_ELIMIT);
        assert_true (fx_rm->connection->is_alive (branch.conn));
        assert_int_equal (branch.affected, -2); /* no success was reported */
        assert_status (fx_prepare (&branch), TXC_RM_ROLLED_BACK);
        fx_end (&branch);
    }
}

static void statement_cache_is_bounded (void **state)
{
    (void) state;
    const char *count =
        fx_is_mysql ? "SELECT COUNT(*) FROM performance_schema.prepared_statements_instances"
                    : "SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = "
                      "'PREPARED_STMT_COUNT'";
    txc_rm_t *rm = fx_open ("bank", "statement_cache", "3");
    assert_non_null (rm);
    fx_branch_t branch;
    fx_wait ("0", count);
    fx_begin (&branch, fx_connect (rm));
    for (int round = 0; round < 3; round++)
        for (int i = 0; i < 7; i++) {
            char sql[64];
            snprintf (sql, sizeof sql, "SELECT bal + %d FROM acct WHERE id = ?", i);
            assert_status (fx_exec_params (&branch, sql, 1, (const char *const[]){"1"}), TXC_RM_OK);
        }
    fx_wait ("3", count);
    /* The reset of a session that a branch changed takes its statements along. */
    assert_status (fx_exec (&branch, "SET @a = 1"), TXC_RM_OK);
    assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    assert_status (fx_rm->connection->ping (branch.conn, FX_LOCK, &branch.error), TXC_RM_OK);
    fx_wait ("0", count);
    fx_begin (&branch, branch.conn);
    assert_status (
        fx_exec_params (&branch, "SELECT bal + 6 FROM acct WHERE id = ?", 1, (const char *const[]){"1"}),
        TXC_RM_OK);
    assert_string_equal (branch.rows, "106;");
    assert_status (fx_rollback_active (&branch), TXC_RM_OK);
    fx_end (&branch);
    fx_rm->connection->close (&rm);
}

static void savepoints (void **state)
{
    (void) state;
    fx_branch_t branch;
    fx_begin (&branch, NULL);
    assert_status (fx_exec (&branch, "UPDATE acct SET bal = 1 WHERE id = 0"), TXC_RM_OK);
    assert_status (fx_exec (&branch, "SAVEPOINT a"), TXC_RM_OK);
    assert_status (fx_exec (&branch, "UPDATE acct SET bal = 1 WHERE id = 1"), TXC_RM_OK);
    assert_status (fx_exec (&branch, "ROLLBACK TO SAVEPOINT a"), TXC_RM_OK);
    assert_status (fx_exec (&branch, "RELEASE SAVEPOINT a"), TXC_RM_OK);
    assert_status (fx_prepare (&branch), TXC_RM_OK);
    assert_status (fx_commit (&branch), TXC_RM_OK);
    assert_balance (0, "1");
    assert_balance (1, "100");
    fx_end (&branch);
}

/* --- threads -------------------------------------------------------------------------------- */

enum { S_THREADS = 4, S_TRANSFERS = 40 };

static void *s_transfers (void *arg)
{
    fx_branch_t *branch = arg;
    txc_rm_branch_options_t options = {0};
    for (int i = 0; i < S_TRANSFERS; i++) {
        char other[96];
        snprintf (branch->id.gtrid, sizeof branch->id.gtrid, "txc-threads.%p.%x", arg, i);
        txc_rm_xid_t xid = {
            0x54584331, branch->id.gtrid, "bank.1", {FX_RM, (uintptr_t) arg, (uint64_t) i, 1, 'p'}, NULL};
        snprintf (other, sizeof other, "UPDATE acct SET bal = bal - 1 WHERE id = 0 AND %d >= 0", i);
        bool good = fx_rm->branch->start (branch->conn, &xid, &options, &branch->error) == TXC_RM_OK &&
                    fx_exec (branch, other) == TXC_RM_OK &&
                    fx_exec_params (branch, "UPDATE acct SET bal = bal + ? WHERE id = 1", 1,
                                    (const char *const[]){"1"}) == TXC_RM_OK &&
                    fx_rm->branch->prepare (branch->conn, &xid, &branch->error) == TXC_RM_OK &&
                    fx_rm->recovery->finish (branch->conn, &xid, true, &branch->error) == TXC_RM_OK;
        if (!good)
            return arg;
    }
    return NULL;
}

static void threads (void **state)
{
    (void) state;
    pthread_t thread[S_THREADS];
    fx_branch_t branch[S_THREADS];
    fx_admin ("UPDATE bank.acct SET bal = 1000");
    for (int i = 0; i < S_THREADS; i++) {
        branch[i] = (fx_branch_t){.conn = fx_connect (fx_bank)};
        assert_int_equal (pthread_create (&thread[i], NULL, s_transfers, &branch[i]), 0);
    }
    for (int i = 0; i < S_THREADS; i++) {
        void *failed;
        assert_int_equal (pthread_join (thread[i], &failed), 0);
        if (failed)
            fail_msg ("%s", branch[i].error.text);
        fx_end (&branch[i]);
    }
    assert_balance (0, "840");
    assert_balance (1, "1160");
}

int my_result_tests (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup (names_types_and_nulls, fx_fresh),
        cmocka_unit_test_setup (affected_rows, fx_fresh),
        cmocka_unit_test_setup (parameters_are_only_values, fx_fresh),
        cmocka_unit_test_setup (parameters_have_types, fx_fresh),
        cmocka_unit_test_setup (errors_behind_columns, fx_fresh),
        cmocka_unit_test_setup (long_values, fx_fresh),
        cmocka_unit_test_setup (refused_result_is_a_limit, fx_fresh),
        cmocka_unit_test_setup (statement_cache_is_bounded, fx_fresh),
        cmocka_unit_test_setup (savepoints, fx_fresh),
        cmocka_unit_test_setup (threads, fx_fresh),
    };
    return cmocka_run_group_tests_name ("results", tests, fx_setup, fx_teardown);
}
