/* SPDX-License-Identifier: Apache-2.0 */
/* How txsql cuts its input into commands and statements. */
#include "config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "txsql/sql_split.h"

/* The resource managers pg and my have those dialects.  arg counts the questions. */
static sql_syntax_t s_syntax (void *arg, const char *rm, uint64_t line)
{
    (void) line;
    ++*(int *) arg;
    if (strcmp (rm, "my") == 0)
        return (sql_syntax_t){SQL_MYSQL, true, 101119, true, true, false};
    return (sql_syntax_t){.dialect = strcmp (rm, "pg") == 0 ? SQL_POSTGRESQL : SQL_OTHER};
}

/* Compares the items, as "line @rm text", with a list that ends with NULL.  Returns the number of questions.
 */
static int s_check (const char *rm, const char *text, const char *const *expected)
{
    int questions = 0;
    sql_input_t *input = sql_input_of_text (text);
    sql_split_t *split = sql_split_new (input, rm, s_syntax, &questions);
    for (; *expected; expected++) {
        char shown[256];
        sql_item_t item = sql_split_next (split);
        if (item.kind == SQL_STATEMENT)
            snprintf (shown, sizeof shown, "%d @%s %s", (int) item.line, item.rm, item.text);
        else
            snprintf (shown, sizeof shown, "%d %s", (int) item.line, item.text);
        assert_string_equal (shown, *expected);
    }
    assert_int_equal (sql_split_next (split).kind, SQL_END);
    sql_split_destroy (&split);
    sql_input_destroy (&input);
    return questions;
}

#define CHECK(text, ...)            s_check (NULL, text, (const char *const[]){__VA_ARGS__, NULL})
#define CHECK_NATIVE(rm, text, ...) s_check (rm, text, (const char *const[]){__VA_ARGS__, NULL})

static void test_statements (void **state)
{
    (void) state;
    CHECK ("", NULL);
    CHECK (" ;;\n ; ", NULL);
    CHECK ("  @a SELECT 1 ; @b SELECT 2;\n@c 3\n\n", "1 @a SELECT 1", "1 @b SELECT 2", "2 @c 3");
    CHECK ("@a\nSELECT\n  1\n;", "1 @a SELECT\n  1");
    CHECK ("SELECT ';'; /*!40101 SET a = 1 */;", "1 @ SELECT ';'", "1 @ /*!40101 SET a = 1 */");
    CHECK ("\xEF\xBB\xBF-- c\r@a 1\r\r\n2;\r@a 3", "2 @a 1\r\r\n2", "5 @a 3");
}

static void test_commands (void **state)
{
    (void) state;
    CHECK ("\\begin 5000 \r\n@a SELECT 1;\\commit\n\\quit", "1 \\begin 5000", "2 @a SELECT 1", "2 \\commit",
           "3 \\quit");
    CHECK ("@pg SELECT '\n\\commit\n';", "1 @pg SELECT '\n\\commit\n'");
    CHECK ("@my SELECT 1\n\\commit",
           "1 txsql cannot run \\commit inside a statement; is a semicolon missing before it?");
}

static void test_other_resource_managers (void **state)
{
    (void) state;
    CHECK ("@a ';', \"a;b\", `c;d`, 'it''s;', '\\', (; @a $x$ $$ ; $x$ a$b$ $1;",
           "1 @a ';', \"a;b\", `c;d`, 'it''s;', '\\', (", "1 @a $x$ $$ ; $x$ a$b$ $1");
    CHECK ("/* a; /* nested; */ b; */ @a 1 /* ; */ -- one;\n;\n-- the end", "1 @a 1 /* ; */ -- one;");
}

static void test_the_syntax_is_asked_for_only_if_it_matters (void **state)
{
    (void) state;
    assert_int_equal (CHECK ("-- c\n@my SELECT (1), ';';", "2 @my SELECT (1), ';'"), 0);
    assert_int_equal (CHECK ("@my SELECT (1; @pg (1; 2);", "1 @my SELECT (1", "1 @pg (1; 2)"), 2);
    assert_int_equal (CHECK ("@my \"a\n\\\";\"; ", "1 @my \"a\n\\\";\""), 1);
    assert_int_equal (CHECK ("@pg E'a\n\\';'; @pg 'a\n\\';", "1 @pg E'a\n\\';'", "2 @pg 'a\n\\'"), 2);
}

static void test_executable_comments (void **state)
{
    (void) state;
    CHECK_NATIVE ("my", "/*M!999999\\- enable the sandbox mode */ \n-- c\n/*!40101 SET a=1 */;",
                  "3 @my SET a=1");
    CHECK_NATIVE ("my", "/*!80000 a */;/*M!100100 b*//*!c*/ /*!101120 '*/' */;", "1 @my b  c");
    CHECK_NATIVE ("my", "/*!40101 a; */", "1 the statement ends inside an executable comment");
    CHECK_NATIVE ("my", "SELECT /*+ hint */ 1 /* c */;", "1 @my SELECT /*+ hint */ 1");
}

static void test_commands_of_native_files (void **state)
{
    (void) state;
    CHECK_NATIVE ("pg", "-- c\n\\restrict k\n/* c */\nSELECT 1 \\g\n\\unrestrict k", "2 \\restrict k",
                  "4 @pg SELECT 1", "5 \\unrestrict k");
    CHECK_NATIVE ("pg", "SELECT '\n-- PostgreSQL database dump\n'",
                  "1 @pg SELECT '\n-- PostgreSQL database dump\n'");
    CHECK_NATIVE ("my", "INSERT INTO `t` VALUES (1)",
                  "1 the last statement of the dump has no delimiter; is the file cut off?");
    CHECK_NATIVE ("my", "use a\nsource b.sql\nDELIMITER $$\nBEGIN a; END$$\ndelimiter ;\nb;", "1 @my use a",
                  "2 @my source b.sql", "4 @my BEGIN a; END", "6 @my b");
    CHECK_NATIVE ("my", "DELIMITER\n", "1 DELIMITER needs 1 to 15 characters, without a backslash");
}

/* Each text would take hours if a part of it were searched or moved again for each repetition. */
static void test_the_time_is_linear (void **state)
{
    (void) state;
    enum { REPETITIONS = 400000 };
    static const char *const texts[][2] = {{"", "-- a comment\n"},   {"", "-- a comment\r"},
                                           {"", "@pg SELECT 1; "},   {"@pg (", "';\n'), ($a$;\n$a$"},
                                           {"@my ", "/* ; */ 1,\n"}, {"@pg $a$", "$aa"},
                                           {"\n", "@my use a\r"},    {"", "/* /* */\n"}};

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        char *text = malloc (strlen (texts[i][0]) + REPETITIONS * strlen (texts[i][1]) + 1);
        assert_non_null (text);
        char *end = stpcpy (text, texts[i][0]);
        for (int n = 0; n < REPETITIONS; n++)
            end = stpcpy (end, texts[i][1]);

        int questions = 0;
        sql_input_t *input = sql_input_of_text (text);
        sql_split_t *split = sql_split_new (input, NULL, s_syntax, &questions);
        sql_item_t item;
        while ((item = sql_split_next (split)).kind != SQL_END)
            continue;
        assert_true (item.line >= (strpbrk (texts[i][1], "\n") ? REPETITIONS : 1));
        sql_split_destroy (&split);
        sql_input_destroy (&input);
        free (text);
    }
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (test_statements),
        cmocka_unit_test (test_commands),
        cmocka_unit_test (test_other_resource_managers),
        cmocka_unit_test (test_the_syntax_is_asked_for_only_if_it_matters),
        cmocka_unit_test (test_executable_comments),
        cmocka_unit_test (test_commands_of_native_files),
        cmocka_unit_test (test_the_time_is_linear),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
