/* SPDX-License-Identifier: Apache-2.0 */
/* src/dialect/sql_mask.c: a statement loses its values, in each mode of a session. */
#include "../test.h"

#include "dialect/sql_mask.h"

enum { SIZE = 2048 };

static void s_assert_masked (const char *sql, bool is_mysql, const char *expected)
{
    char masked[SIZE];
    sql_mask (sql, is_mysql, masked, sizeof masked);
    assert_string_equal (masked, expected);
}

static void s_statement_stays_readable (void **state)
{
    (void) state;
    s_assert_masked ("UPDATE \"Acct\"\n   SET bal = bal - 100 /* why */ WHERE id = $1 AND name = 'it''s'",
                     false, "UPDATE \"Acct\" SET bal = bal - ? WHERE id = $1 AND name = ?");
    s_assert_masked ("SELECT E'a', $x$ $$ $x$, x'41', 1.5, true, NULL", false, "SELECT ?, ?, ?, ?, ?, NULL");
    s_assert_masked ("INSERT INTO `t` VALUES (\"a\", 0x41) # why", true, "INSERT INTO `t` VALUES (?, ?)");
    s_assert_masked ("SELECT 'cut", false, "SELECT ...");
    s_assert_masked ("SELECT 'O\\'Neil', name", true, "SELECT ...");
    s_assert_masked ("", true, "");
}

static void s_long_statement_is_cut_between_characters (void **state)
{
    (void) state;
    char masked[sizeof "SELECT сч" + 1];
    sql_mask ("SELECT счёт FROM t", false, masked, sizeof masked);
    assert_string_equal (masked, "SELECT сч");
}

typedef struct session_mode {
    bool is_mysql, has_backslash_escapes;
} session_mode_t;

static const char *s_draw (const char *const *choices, uint32_t n)
{
    return choices[test_below (n)];
}

#define DRAW(...)                                                                                            \
    s_draw ((const char *[]){__VA_ARGS__}, sizeof (const char *[]){__VA_ARGS__} / sizeof (const char *))

/* Appends a string as a driver quotes it in this mode. */
static void s_add_string (char *sql, session_mode_t mode)
{
    const char *quote = mode.is_mysql ? DRAW ("'", "\"") : "'";
    strcat (sql, quote);
    for (uint32_t n = test_below (6); n > 0; n--) {
        const char *piece = DRAW (" secret ", "'", "\"", "`", "\\", "\n", "\r", "*/", "/*", "-- ", "#", "$$");
        bool is_quote = strcmp (piece, quote) == 0;
        if (mode.has_backslash_escapes && (*piece == '\\' || (is_quote && test_below (2))))
            strcat (sql, "\\");
        else if (is_quote)
            strcat (sql, quote);
        strcat (sql, piece);
    }
    strcat (sql, quote);
}

static void s_add_part (char *sql, session_mode_t mode)
{
    strcat (sql, DRAW (" name ", ", ", " 4111 ", " /* secret's */ ", " -- secret's\n"));
    if (!mode.is_mysql) {
        strcat (sql, DRAW ("", " $a$ secret' $$ $a$ ", " /* /* */ secret */ ", " E'\\' secret ', "));
        s_add_string (sql, mode);
        return;
    }

    bool is_executed_comment = test_below (8) == 0;
    strcat (sql, is_executed_comment ? " /*!50000 " : DRAW ("", "", " 1--1, ", " # \r secret\n"));
    s_add_string (sql, mode);
    strcat (sql, is_executed_comment ? " */ " : "");
}

static void s_no_value_survives_any_mode_or_cut (void **state)
{
    (void) state;
    int n_with_values = 0;
    for (int round = 0; round < 100000; round++) {
        char sql[SIZE] = "SELECT", masked[SIZE];
        session_mode_t mode = {.is_mysql = test_below (2), .has_backslash_escapes = test_below (2)};
        for (uint32_t n = 1 + test_below (4); n > 0; n--)
            s_add_part (sql, mode);
        if (test_below (2))
            sql[test_below ((uint32_t) strlen (sql))] = '\0';

        sql_mask (sql, mode.is_mysql, masked, sizeof masked);
        n_with_values += strstr (sql, "secret") != NULL;
        if (strstr (masked, "sec") || strstr (masked, "41"))
            fail_msg ("%s\nbecomes\n%s", sql, masked);
    }
    assert_true (n_with_values > 50000);
}

int main (void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test (s_statement_stays_readable),
        cmocka_unit_test (s_long_statement_is_cut_between_characters),
        cmocka_unit_test (s_no_value_survives_any_mode_or_cut),
    };
    return cmocka_run_group_tests_name ("sql_mask", tests, NULL, NULL);
}
