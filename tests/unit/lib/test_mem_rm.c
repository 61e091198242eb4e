/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The faults, locks and file of the in-memory resource manager.  test_rm_contract tests what all plugins
 * share.
 */
#include "config.h"

#include <dlfcn.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include <txcoord/txc_rm.h>

static const txc_rm_switch_t *rms;

enum { LOCK = 77, RM = 5 };

/* --- configuration: pairs of words --------------------------------------------- */

static const char *s_value (void *arg, const char *key)
{
    const char *const *pairs = arg;
    for (; pairs && *pairs; pairs += 2)
        if (strcmp (pairs[0], key) == 0)
            return pairs[1];
    return NULL;
}

static txc_rm_t *s_open (const char *const *pairs)
{
    txc_rm_t *rm = NULL;
    txc_rm_error_t error = {0};
    assert_int_equal (rms->connection->open ("mem1", s_value, (void *) (uintptr_t) pairs, &rm, &error),
                      TXC_RM_OK);
    return rm;
}

/* Returns a connection with the recovery account that holds the agent's lock. */
static txc_rm_conn_t *s_keeper (txc_rm_t *rm)
{
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t error = {0};
    assert_int_equal (rms->connection->connect (rm, TXC_RM_RECOVERY, &conn, &error), TXC_RM_OK);
    assert_int_equal (rms->connection->check (conn, "agent1", LOCK, NULL, NULL, &error), TXC_RM_OK);
    return conn;
}

static txc_rm_conn_t *s_connect (txc_rm_t *rm)
{
    txc_rm_conn_t *conn = NULL;
    txc_rm_error_t error = {0};
    assert_int_equal (rms->connection->connect (rm, TXC_RM_WORK, &conn, &error), TXC_RM_OK);
    assert_int_equal (rms->connection->ping (conn, LOCK, &error), TXC_RM_OK);
    return conn;
}

/* --- statements -------------------------------------------------------------------- */

static char s_got[64];

static int s_row (void *arg, int n, const char *const *values, const size_t *sizes)
{
    (void) arg;
    assert_int_equal (n, 2);
    assert_int_equal (sizes[1], strlen (values[1]));
    snprintf (s_got, sizeof s_got, "%s", values[1]);
    return 0;
}

static txc_rm_status_t s_run (txc_rm_conn_t *conn, const char *sql, txc_rm_error_t *error)
{
    txc_rm_sink_t sink = {.row = s_row};
    txc_rm_statement_t statement = {.sql = sql, .size = strlen (sql)};
    txc_rm_error_t own = {0};
    s_got[0] = '\0';
    return rms->branch->execute (conn, 1, &statement, &sink, &(int){0}, NULL, error ? error : &own);
}

static const txc_rm_xid_t XID = {1, "g1", "mem1.1", {RM, 1, 1, 1, 'p'}, NULL},
                          XID2 = {1, "g2", "mem1.2", {RM, 1, 2, 2, 'p'}, NULL};
static txc_rm_error_t failure;

static void s_start (txc_rm_conn_t *conn, const txc_rm_xid_t *xid, uint32_t lock_ms)
{
    txc_rm_branch_options_t options = {.lock_timeout_ms = lock_ms};
    assert_int_equal (rms->branch->start (conn, xid, &options, &failure), TXC_RM_OK);
}

static const char *s_get (txc_rm_conn_t *conn, const char *key)
{
    char sql[64];
    txc_rm_xid_t reader = {1, "reader", "x", {0}, NULL};
    snprintf (sql, sizeof sql, "get %s", key);
    s_start (conn, &reader, 0);
    assert_int_equal (s_run (conn, sql, NULL), TXC_RM_OK);
    assert_int_equal (rms->branch->end (conn, &reader, TXC_RM_END_READ_ONLY, &failure), TXC_RM_OK);
    return s_got;
}

static void s_count (void *arg, const txc_rm_found_t *branch)
{
    assert_non_null (branch->gtrid);
    ++*(int *) arg;
}

static int s_prepared (txc_rm_conn_t *conn)
{
    int n = 0;
    assert_int_equal (rms->recovery->list_prepared (conn, s_count, &n, &failure), TXC_RM_OK);
    return n;
}

static void s_close (txc_rm_t **rm, txc_rm_conn_t **a, txc_rm_conn_t **b)
{
    rms->connection->disconnect (a);
    rms->connection->disconnect (b);
    rms->connection->close (rm);
}

/* --- tests --------------------------------------------------------------------------- */

static void test_a_branch_sees_its_own_writes_only (void **state)
{
    (void) state;
    txc_rm_t *rm = s_open (NULL);
    txc_rm_conn_t *k = s_keeper (rm), *a = s_connect (rm), *b = s_connect (rm);
    s_start (a, &XID, 0);
    txc_rm_param_t params[] = {{.value = "x", .size = 1}, {.value = "5", .size = 1}};
    txc_rm_statement_t statement = {"add $1 $2", 9, 2, params, NULL};
    assert_int_equal (rms->branch->execute (a, 1, &statement, NULL, &(int){0}, NULL, &failure), TXC_RM_OK);
    assert_int_equal (s_run (a, "add x 2", NULL), TXC_RM_OK);
    assert_int_equal (s_run (a, "get x", NULL), TXC_RM_OK);
    assert_string_equal (s_got, "7");
    assert_string_equal (s_get (b, "x"), "");
    rms->connection->disconnect (&b);
    s_close (&rm, &a, &k);
}

static void test_failed_statement_cannot_be_prepared (void **state)
{
    (void) state;
    txc_rm_t *rm = s_open (NULL);
    txc_rm_conn_t *k = s_keeper (rm), *a = s_connect (rm);
    s_start (a, &XID, 0);
    assert_int_equal (s_run (a, "set x 1", NULL), TXC_RM_OK);
    assert_int_equal (s_run (a, "fail 23505", &failure), TXC_RM_ERROR);
    assert_string_equal (failure.sqlstate, "23505");
    assert_int_equal (s_run (a, "set x 2", &failure), TXC_RM_ERROR);
    assert_int_equal (rms->branch->prepare (a, &XID, &failure), TXC_RM_ROLLED_BACK);
    s_start (a, &XID, 0);
    assert_int_equal (s_run (a, "drop x", &failure), TXC_RM_ERROR);
    assert_string_equal (failure.sqlstate, "42601");
    assert_int_equal (rms->branch->end (a, &XID, TXC_RM_END_ROLLBACK, &failure), TXC_RM_OK);
    s_close (&rm, &a, &k);
}

static void test_row_lock_times_out (void **state)
{
    (void) state;
    txc_rm_t *rm = s_open (NULL);
    txc_rm_conn_t *k = s_keeper (rm), *a = s_connect (rm), *b = s_connect (rm);
    s_start (a, &XID, 0);
    assert_int_equal (s_run (a, "set x 1", NULL), TXC_RM_OK);
    assert_int_equal (rms->branch->prepare (a, &XID, &failure), TXC_RM_OK); /* prepared branches keep locks */
    s_start (b, &XID2, 1);
    assert_int_equal (s_run (b, "set x 2", &failure), TXC_RM_ERROR);
    assert_string_equal (failure.sqlstate, "55P03");
    assert_int_equal (rms->branch->end (b, &XID2, TXC_RM_END_ROLLBACK, &failure), TXC_RM_OK);
    assert_int_equal (rms->recovery->finish (b, &XID, true, &failure), TXC_RM_OK);
    s_start (b, &XID2, 1);
    assert_int_equal (s_run (b, "set x 2", NULL), TXC_RM_OK);
    rms->connection->disconnect (&k);
    s_close (&rm, &a, &b);
}

static void test_lost_connections (void **state)
{
    (void) state;
    txc_rm_t *rm = s_open (NULL);
    txc_rm_conn_t *b = s_keeper (rm), *a = s_connect (rm);
    s_start (a, &XID, 0);
    assert_int_equal (s_run (a, "set x 1", NULL), TXC_RM_OK);
    assert_int_equal (s_run (a, "fault prepare lost", NULL), TXC_RM_OK);
    assert_int_equal (rms->branch->prepare (a, &XID, &failure), TXC_RM_LOST);
    assert_false (rms->connection->is_alive (a));
    assert_int_equal (s_prepared (b), 0);

    rms->connection->disconnect (&a);
    a = s_connect (rm);
    s_start (a, &XID, 0);
    assert_int_equal (s_run (a, "set x 1", NULL), TXC_RM_OK);
    assert_int_equal (s_run (a, "fault prepare lost_after", NULL), TXC_RM_OK);
    assert_int_equal (rms->branch->prepare (a, &XID, &failure), TXC_RM_LOST);
    assert_int_equal (rms->connection->fence (b, a, &failure), TXC_RM_OK);
    assert_int_equal (s_prepared (b), 1);
    assert_int_equal (rms->recovery->finish (b, &XID, false, &failure), TXC_RM_OK);
    s_close (&rm, &a, &b);
}

/* A prepare that was on its way when the connection was lost takes place later, unless the session was
 * fenced. */
static void test_late_prepare (void **state)
{
    (void) state;
    for (int fenced = 0; fenced < 2; fenced++) {
        txc_rm_t *rm = s_open (NULL);
        txc_rm_conn_t *b = s_keeper (rm), *a = s_connect (rm);
        s_start (a, &XID, 0);
        assert_int_equal (s_run (a, "set x 1", NULL), TXC_RM_OK);
        assert_int_equal (s_run (a, fenced ? "fault prepare late 3600000" : "fault prepare late 0", NULL),
                          TXC_RM_OK);
        assert_int_equal (rms->branch->prepare (a, &XID, &failure), TXC_RM_LOST);
        if (fenced) {
            assert_int_equal (rms->recovery->finish (b, &XID, false, &failure), TXC_RM_ABSENT);
            assert_int_equal (rms->connection->fence (b, a, &failure), TXC_RM_OK);
            assert_int_equal (rms->markers->settle (b, &XID.key, false, &failure), TXC_RM_ABSENT);
        }
        assert_int_equal (s_prepared (b), fenced ? 0 : 1);
        s_close (&rm, &a, &b);
    }
}

static void test_heuristic_until_forgotten (void **state)
{
    (void) state;
    txc_rm_t *rm = s_open ((const char *const[]){"fault_commit", "heuristic_rollback 1", NULL});
    txc_rm_conn_t *k = s_keeper (rm), *a = s_connect (rm);
    s_start (a, &XID, 0);
    assert_int_equal (s_run (a, "set x 1", NULL), TXC_RM_OK);
    assert_int_equal (rms->branch->prepare (a, &XID, &failure), TXC_RM_OK);
    for (int i = 0; i < 2; i++) {
        assert_int_equal (rms->recovery->finish (a, &XID, true, &failure), TXC_RM_HEURISTIC);
        assert_int_equal (failure.native, 6);
    }
    assert_int_equal (rms->recovery->forget (a, &XID, &failure), TXC_RM_OK);
    assert_int_equal (rms->recovery->finish (a, &XID, true, &failure), TXC_RM_ABSENT);
    assert_string_equal (s_get (a, "x"), "");
    s_close (&rm, &a, &k);
}

static void test_file_keeps_prepared_branches (void **state)
{
    (void) state;
    char dir[] = "/tmp/txc-mem-XXXXXX", path[64];
    txc_rm_identity_t identity[2];
    txc_rm_cursor_t cursor = {0}, swept = {.round = 3, .replica = 1, .slot = 9, .gap = true};
    assert_non_null (mkdtemp (dir));
    snprintf (path, sizeof path, "%s/store", dir);
    const char *const pairs[] = {"file", path, NULL};
    txc_rm_t *rm = s_open (pairs), *second = s_open (pairs);
    txc_rm_conn_t *k = s_keeper (rm), *a = s_connect (rm), *other = NULL;
    assert_int_equal (rms->connection->connect (second, TXC_RM_WORK, &other, &failure),
                      TXC_RM_LOST); /* one process at a time */
    assert_int_equal (failure.code, TXC_ELOCKED);
    assert_int_equal (rms->connection->identify (k, &identity[0], &failure), TXC_RM_OK);
    s_start (a, &XID2, 0);
    assert_int_equal (s_run (a, "set y 9", NULL), TXC_RM_OK);
    assert_int_equal (rms->branch->end (a, &XID2, TXC_RM_END_ONE_PHASE, &failure), TXC_RM_OK);
    s_start (a, &XID, 0);
    assert_int_equal (s_run (a, "set x 1", NULL), TXC_RM_OK);
    assert_int_equal (s_run (a, "set z 2", NULL), TXC_RM_OK);
    assert_int_equal (rms->branch->prepare (a, &XID, &failure), TXC_RM_OK);
    s_close (&rm, &a, &k);
    FILE *torn = fopen (path, "a");
    assert_true (fputs ("committed 2", torn) > 0 && fclose (torn) == 0);

    k = s_keeper (second);
    other = s_connect (second);
    assert_int_equal (rms->connection->identify (k, &identity[1], &failure), TXC_RM_OK);
    assert_int_equal (identity[0].database, identity[1].database);
    assert_int_equal (s_prepared (other), 1);
    assert_string_equal (s_get (other, "y"), "9");
    s_start (other, &XID2, 1);
    assert_int_equal (s_run (other, "set z 3", &failure), TXC_RM_ERROR); /* its locks came back too */
    assert_int_equal (rms->branch->end (other, &XID2, TXC_RM_END_ROLLBACK, &failure), TXC_RM_OK);
    assert_int_equal (rms->recovery->finish (other, &XID, true, &failure), TXC_RM_OK);
    assert_string_equal (s_get (other, "z"), "2");
    assert_int_equal (rms->markers->sweep (k, RM, &cursor, &swept, 0, NULL, &failure), TXC_RM_OK);
    s_close (&second, &other, &k);

    rm = s_open (pairs);
    k = s_keeper (rm);
    a = s_connect (rm);
    assert_string_equal (s_get (a, "x"), "1");
    assert_int_equal (rms->markers->settle (k, &XID.key, false, &failure), TXC_RM_OK);
    assert_int_equal (rms->markers->settle (k, &XID2.key, false, &failure), TXC_RM_ALONE);
    assert_int_equal (rms->markers->list_markers (k, RM, &cursor, 0, NULL, NULL, &failure), TXC_RM_OK);
    assert_true (cursor.round == 3 && cursor.replica == 1 && cursor.slot == 9 && cursor.gap);
    s_close (&rm, &a, &k);
    char lock[80];
    snprintf (lock, sizeof lock, "%s.lock", path);
    assert_int_equal (unlink (path) | unlink (lock) | rmdir (dir), 0);
}

static void test_bad_configuration (void **state)
{
    (void) state;
    static const char *const bad[][3] = {{"fault_commit", "explode", NULL},
                                         {"fault_commit", "slow", NULL},
                                         {"fault_execute", "retry", NULL},
                                         {"fault_prepare", "lost x", NULL}};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        txc_rm_t *rm = NULL;
        assert_int_equal (rms->connection->open ("mem1", s_value, (void *) (uintptr_t) bad[i], &rm, &failure),
                          TXC_RM_ERROR);
        assert_int_equal (failure.code, TXC_ECONFIG);
        assert_null (rm);
    }
}

int main (void)
{
    void *module = dlopen (TEST_PLUGINS "/mem/.libs/txc_rm_mem.so", RTLD_NOW | RTLD_LOCAL);
    if (!module) {
        fprintf (stderr, "%s\n", dlerror());
        return 1;
    }
    const txc_rm_switch_t *(*entry) (void);
    *(void **) &entry = dlsym (module, "txc_rm_switch");
    rms = entry();
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (test_a_branch_sees_its_own_writes_only),
        cmocka_unit_test (test_failed_statement_cannot_be_prepared),
        cmocka_unit_test (test_row_lock_times_out),
        cmocka_unit_test (test_lost_connections),
        cmocka_unit_test (test_late_prepare),
        cmocka_unit_test (test_heuristic_until_forgotten),
        cmocka_unit_test (test_file_keeps_prepared_branches),
        cmocka_unit_test (test_bad_configuration),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
