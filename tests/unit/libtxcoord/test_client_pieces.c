/* SPDX-License-Identifier: Apache-2.0 */
/* Small parts of the library and the tools: retryable errors and tables. */
#include "config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include <txcoord/txcoord.h>

#include "cli/table.h"

static void test_retryable (void **state)
{
    (void) state;
    static const struct {
        int code, native;
        const char *sqlstate;
        int expected;
    } cases[] = {
        {TXC_ERM, 0, "40001", 1},     {TXC_ERM, 0, "40P01", 1},
        {TXC_ERM, 0, "55P03", 1},     {TXC_ERM, 0, "57P01", 1},
        {TXC_ERM, 0, "08006", 1},     {TXC_ERM, 1213, "40001", 1},
        {TXC_ERM, 1205, "HY000", 1},  {TXC_ERM, 1020, "HY000", 1},
        {TXC_ERM, 2013, "", 1},       {TXC_ERM, 1062, "23000", 0},
        {TXC_ERM, 0, "23505", 0},     {TXC_ERM, 0, "42601", 0},
        {TXC_ERM, 0, "", 0},          {TXC_ROLLED_BACK, 0, "40001", 1},
        {TXC_ROLLED_BACK, 0, "", 0},  {TXC_ETIMEDOUT, 0, "", 0},
        {TXC_ECONN, 0, "", 1},        {TXC_ERMFAIL, 0, "", 1},
        {TXC_EBRANCH, 0, "", 1},      {TXC_EOVERLOAD, 0, "", 0},
        {TXC_ESESSION, 0, "", 1},     {TXC_UNKNOWN, 0, "40001", 0},
        {TXC_MIXED, 0, "40001", 0},   {TXC_HAZARD, 1213, "", 0},
        {TXC_PENDING, 0, "40001", 0}, {TXC_OK, 0, "40001", 0},
        {TXC_EINVAL, 0, "", 0},       {TXC_ELIMIT, 0, "", 0},
        {TXC_EREFUSED, 0, "", 0},     {TXC_ECALL, 0, "", 0},
        {TXC_EFORKED, 0, "", 0},      {TXC_EPROTO, 0, "", 0},
        {TXC_FORGOTTEN, 0, "", 0},    {TXC_ERM, 0, "08P01", 0},
        {TXC_EBRANCH, 0, "23505", 0}, {TXC_EBRANCH, 0, "40001", 1},
        {TXC_EBRANCH, 0, "25P02", 0}, {TXC_EBRANCH, 1614, "XA106", 1},
        {TXC_EBRANCH, 1062, "", 0},   {TXC_ERM, 2055, "", 1},
        {TXC_ERM, 0, "25P03", 1},     {TXC_ERM, 0, "57P05", 1},
        {TXC_ERM, 0, "0A000", 0},     {TXC_ERM, 2002, "", 1},
        {TXC_ERM, 2003, "", 1},       {TXC_EDOWN, 0, "", 0},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        txc_error_info_t error = {
            .code = cases[i].code, .native = cases[i].native, .sqlstate = cases[i].sqlstate};
        if (txc_error_is_retryable (&error) != cases[i].expected)
            fail_msg ("%s %s %d", txc_code_name (error.code), error.sqlstate, error.native);
    }
    txc_error_info_t old_plan = {
        .code = TXC_ERM, .sqlstate = "0A000", .text = "cached plan must not change result type"};
    assert_true (txc_error_is_retryable (&old_plan));
    txc_error_info_t standby = {
        .code = TXC_ERM,
        .text = "connection to server on socket \"/b/.s.PGSQL.5432\" failed: session is read-only\n"};
    assert_true (txc_error_is_retryable (&standby));
    assert_false (txc_error_is_retryable (NULL));
}

/* One code can have several meanings, and one meaning several codes. */
static void test_reasons_of_servers_poolers_and_drivers (void **state)
{
    (void) state;
    static const struct {
        int expected, native;
        const char *sqlstate, *text;
    } cases[] = {
        {1, 0, "08P01", "FATAL: server conn crashed?"},
        {1, 0, "08P01", "query_wait_timeout"},
        {1, 0, "08P01", "server login has been failing, try again later (server_login_retry)"},
        {1, 0, "08P01", "no more connections allowed (max_client_conn)"},
        {0, 0, "08P01", "no such database: bank"},
        {0, 0, "08P01", "query timeout"},
        {0, 0, "08P01", "bind message supplies 1 parameters, but prepared statement requires 2"},
        {0, 0, "P0001", "the shop is shutting down"},
        {1, 0, "25P04", "terminating connection due to transaction timeout"},
        {1, 0, "", "connection to server at \"db\", port 5432 failed: server is in hot standby mode"},
        {0, 0, "08004", "The server does not support SSL."},
        {0, 0, "08007", "Communications link failure during commit(). Transaction resolution unknown."},
        {0, 0, "40003", ""},
        {1, 0, "08", "Connection is closed"},
        {1, 1040, "08004", "Too many connections"},
        {1, 1412, "HY000", ""},
        {1, 3101, "40000", ""},
        {1, 3572, "HY000", ""},
        {1, 4031, "HY000", "The client was disconnected by the server because of inactivity."},
        {0, 4031, "HY000", "Referenced trigger 't' for the given action time and event type does not exist"},
        {1, 1399, "XAE07", "XAER_RMFAIL: ... when global transaction is in the  ROLLBACK ONLY state"},
        {0, 1399, "XAE07", "XAER_RMFAIL: ... when global transaction is in the  ACTIVE state"},
        {1, 1226, "42000", "User 'app' has exceeded the 'max_user_connections' resource"},
        {0, 1226, "42000", "User 'app' has exceeded the 'max_updates_per_hour' resource"},
        {1, 2026, "HY000", "TLS/SSL error: unexpected eof while reading"},
        {0, 2026, "HY000", "TLS/SSL error: self-signed certificate"},
        {0, 1153, "08S01", "Got a packet bigger than 'max_allowed_packet' bytes"},
        {0, 0, "08000", "Packet too big for current server max_allowed_packet value"},
        {0, 1792, "25006", "Cannot execute statement in a READ ONLY transaction"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        txc_error_info_t error = {
            .code = TXC_ERM, .native = cases[i].native, .sqlstate = cases[i].sqlstate, .text = cases[i].text};
        if (txc_error_is_retryable (&error) != cases[i].expected)
            fail_msg ("%s %d %s", error.sqlstate, error.native, error.text);
    }
}

/* These are the error numbers of the client libraries of MariaDB and MySQL. A retry helps only if the server
 * was unreachable. A mistake of the program, such as an unread result (2014), would happen again. */
static void test_client_errors_are_retryable_only_for_a_lost_server (void **state)
{
    (void) state;
    static const int lost[] = {2002, 2003, 2006, 2013, 2055, 2057}; /* The last one follows a migration. */
    size_t next = 0;
    for (int native = 2000; native < 2100; native++) {
        bool expected = next < sizeof lost / sizeof *lost && lost[next] == native;
        next += expected;
        static const int codes[] = {TXC_ERM, TXC_EBRANCH, TXC_ROLLED_BACK};
        for (size_t i = 0; i < sizeof codes / sizeof *codes; i++) {
            txc_error_info_t error = {.code = codes[i], .native = native, .sqlstate = "HY000"};
            if (txc_error_is_retryable (&error) != expected)
                fail_msg ("%s %d", txc_code_name (error.code), native);
        }
    }
    assert_int_equal (next, sizeof lost / sizeof *lost);
}

/* --- tables -------------------------------------------------------------------------- */

static void s_check_table (const char *const *cells, int n_columns, tool_format_t format,
                           const char *expected)
{
    char *text;
    size_t size;
    FILE *out = open_memstream (&text, &size);
    tool_table_t *table = tool_table_new (n_columns);
    for (int i = 0; cells[i] && *cells[i] != '!'; i++)
        tool_table_add (table, strcmp (cells[i], "NULL") == 0 ? NULL : cells[i]);
    tool_table_print (table, format, "(null)", out);
    fclose (out);
    assert_string_equal (text, expected);
    tool_table_destroy (&table);
    free (text);
}

static void test_tables (void **state)
{
    (void) state;
    static const char *const cells[] = {"name", "v", "ann", "10", "a\tb\"c", "NULL", "", "7", NULL};
    s_check_table (
        cells, 2, TOOL_ALIGNED,
        " name   | v\n--------+--------\n ann    |     10\n a\\tb\"c | (null)\n        |      7\n");
    s_check_table (cells, 2, TOOL_CSV, "name,v\nann,10\n\"a\tb\"\"c\",\n\"\",7\n");
    s_check_table (cells, 2, TOOL_TUPLES, "ann\t10\na\\tb\"c\t\\N\n\t7\n");
    static const char *const empty[] = {"only", NULL};
    s_check_table (empty, 1, TOOL_ALIGNED, " only\n------\n");
    s_check_table (empty, 1, TOOL_TUPLES, "");
    static const char *const control[] = {"x", "a\x1b[31m", "NULL", NULL};
    s_check_table (control, 1, TOOL_ALIGNED, " x\n-----------\n a\\x1b[31m\n (null)\n");
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (test_retryable),
        cmocka_unit_test (test_reasons_of_servers_poolers_and_drivers),
        cmocka_unit_test (test_client_errors_are_retryable_only_for_a_lost_server),
        cmocka_unit_test (test_tables),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
