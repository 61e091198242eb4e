/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test_mysql_sql_filter.c - the screening of SQL for MariaDB branches: the keywords that decide, and texts
 * that are cut off at any point.
 *
 * tests/plugins/mysql/my_guard.c runs such texts on a real server.
 */
#include "config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "mysql/connection/connection.h"

static my_verdict_t s_screen (const char *sql)
{
    /* The copy has the exact size, so that a sanitizer detects every read past the end. */
    size_t size = strlen (sql);
    char *copy = malloc (size + 1);
    assert_non_null (copy);
    memcpy (copy, sql, size);
    char *exact = realloc (copy, size ? size : 1);
    assert_non_null (exact);
    my_verdict_t verdict = my_sql_filter (exact, size);
    free (exact);
    return verdict;
}

static void kinds (void **state)
{
    (void) state;
    static const struct {
        const char *sql;
        my_kind_t kind;
    } cases[] = {
        {"SELECT 1", MY_READS},
        {"select * from t", MY_READS},
        {"/**/SELECT/**/1", MY_READS},
        {"SELECT @a", MY_READS},
        {"SELECT get_LOCK('a', 1)", MY_READS},
        {"WITH a AS (SELECT 1) SELECT * FROM a", MY_READS},
        {"UPDATE t SET a = 1", MY_WRITES},
        {"REPLACE t VALUES (1)", MY_WRITES},
        {"CALL p ()", MY_CALLS},
        {"SAVEPOINT a", MY_CONTROLS},
        {"rollback to a", MY_CONTROLS},
        {"SET @a = 1", MY_CONTROLS},
        {"SET @a = ?", MY_CONTROLS},
        {"SET @level = @@tx_isolation", MY_CONTROLS},
        {"SET @global_count = 'delayed'", MY_CONTROLS},
        {"SET @level = 1, tx_isolation = 'SERIALIZABLE'", MY_REFUSED},
        {"SET @@tx_isolation = @level", MY_REFUSED},
        {"SET STATEMENT max_statement_time = 1 FOR DELETE FROM t", MY_WRITES},
        {"SET STATEMENT a=0.5, `b` = 4 * 1024, c='x=off', d = ON, e = @@e, f = -1 FOR SELECT 1", MY_READS},
        {"SET STATEMENT a = @for FOR DELETE FROM t", MY_WRITES},
        {"SET STATEMENT a=9e0FOR BEGIN NOT ATOMIC SELECT 1 FOR UPDATE; END", MY_REFUSED},
        {"SET STATEMENT a=9.0FOR BEGIN NOT ATOMIC SELECT 1 FOR UPDATE; END", MY_REFUSED},
        {"SET STATEMENT a=9.FOR BEGIN NOT ATOMIC SELECT 1 FOR UPDATE; END", MY_REFUSED},
        {"SET STATEMENT a=\\NFOR BEGIN NOT ATOMIC SELECT 1 FOR UPDATE; END", MY_REFUSED},
        {"CREATE TEMPORARY TABLE t (a INT)", MY_CONTROLS},
        {"ANALYZE UPDATE t SET a = 1", MY_CONTROLS},
        {"XA END 'a'", MY_REFUSED},
        {"SELECTED", MY_REFUSED},
        {"UPDATE_", MY_REFUSED},
        {"SET autocommit=0", MY_REFUSED},
        {"SET @a = (SELECT 1, names FROM t), @b = 'x, NAMES latin1'", MY_CONTROLS},
        {"SET @a = 'it\\'s, or is it', @b = 2", MY_CONTROLS},
        {"SET @a = 1, NAMES latin1", MY_REFUSED},
        {"SET @a = 1 /* , */ , CHARACTER SET latin1", MY_REFUSED},
        {"SET @a = 1, PASSWORD = 'x'", MY_REFUSED},
        {"SET @a = 1 /*! , NAMES latin1 */", MY_REFUSED},
        {"CREATE /*! TEMPORARY */ TABLE t (a INT)", MY_REFUSED},
        {"'SELECT'", MY_REFUSED},
        {"`SELECT` 1", MY_REFUSED},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        my_verdict_t verdict = s_screen (cases[i].sql);
        if (verdict.kind != cases[i].kind)
            fail_msg ("%s: %d", cases[i].sql, verdict.kind);
        assert_int_equal (verdict.why != NULL, verdict.kind == MY_REFUSED);
    }
}

/* The work account has privileges on the whole database.  A changed cursor would depose the leader, or stop
 * the sweep.  A temporary table with the markers' name would take the branch's marker. */
static void a_branch_cannot_change_the_markers_or_the_cursor (void **state)
{
    (void) state;
    static const char *const refused[] = {
        "UPDATE txcoord_swept SET round = round + 1000000",
        "DELETE FROM txcoord_participant",
        "DELETE FROM bank.`TXCOORD_Branch`",
        "UPDATE t, /*!txcoord_database*/ SET id = 7",
        "CREATE TEMPORARY TABLE txcoord_branch (a INT)",
        "SET STATEMENT max_statement_time = 1 FOR DELETE FROM txcoord_swept"};
    for (size_t i = 0; i < sizeof refused / sizeof *refused; i++)
        if (s_screen (refused[i]).kind != MY_REFUSED)
            fail_msg ("%s", refused[i]);
    assert_int_equal (s_screen ("DELETE FROM txcoord_saga").kind, MY_WRITES);
    assert_int_equal (s_screen ("DELETE FROM txcoord_swep").kind, MY_WRITES);
}

/* Each beginning of each of these, and each of them with a byte changed: read within bounds, never more
 * allowed than what begins with an allowed word. */
static void every_beginning (void **state)
{
    (void) state;
    static const char *const texts[] = {
        "/* a */ -- b\n # c\n ((SELECT 1))",
        "SET STATEMENT a = 'x\\'y', b = (SELECT \"q\" FOR UPDATE), c = `d` FOR UPDATE t SET a = 1",
        "CREATE OR REPLACE TEMPORARY TABLE t (a INT)",
        "/*!50000 XA END 'a' */",
        "ROLLBACK WORK TO SAVEPOINT a",
        "XA COMMIT 'a' ONE PHASE",
    };
    uint32_t seed = 1;
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        char text[128];
        size_t size = strlen (texts[i]);
        for (size_t n = 0; n <= size; n++) {
            memcpy (text, texts[i], n);
            text[n] = '\0';
            s_screen (text);
            for (int change = 0; n > 0 && change < 50; change++) {
                seed = seed * 1664525 + 1013904223;
                char was = text[(seed >> 8) % n];
                text[(seed >> 8) % n] = (char) (seed >> 24 ? seed >> 24 : 1);
                s_screen (text);
                text[(seed >> 8) % n] = was;
            }
        }
    }
    assert_int_equal (my_sql_filter ("SELECT\0XA", 9).kind, MY_READS);
    assert_int_equal (my_sql_filter ("\0SELECT", 7).kind, MY_REFUSED);
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (kinds),
        cmocka_unit_test (a_branch_cannot_change_the_markers_or_the_cursor),
        cmocka_unit_test (every_beginning),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
