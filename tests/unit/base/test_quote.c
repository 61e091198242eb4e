/* SPDX-License-Identifier: Apache-2.0 */
/* src/base: quoting, and cuts in UTF-8.  test_hostile_texts.py tries the results on real shells and servers.
 */
#include "../test.h"

#include "base/cut.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/quote.h"
#include "base/utf8.h"

static void s_each_target_has_its_form (void **state)
{
    (void) state;
    assert_string_equal (QUOTE (TERMINAL, "счёт\\\n\033[2J\xc2\x9b\xe2\x80\xae\xff"),
                         "счёт\\\\n\\x1b[2J\\xc2\\x9b\\xe2\\x80\\xae\\xff");
    assert_string_equal (QUOTE (SHELL, "/jobs/a"), "/jobs/a");
    assert_string_equal (QUOTE (SHELL, ""), "''");
    assert_string_equal (QUOTE (SHELL, "a;'$b"), "'a;'\\''$b'");
    assert_string_equal (QUOTE (PG_NAME, "a\"b'"), "\"a\"\"b'\"");
    assert_string_equal (QUOTE (PG_STRING, "it's"), "'it''s'");
    assert_string_equal (QUOTE (PG_STRING, "\\'\n\xfc"), "E'\\\\''\\n\xfc'");
    assert_string_equal (QUOTE (MY_NAME, "a`b\\"), "`a``b\\`");
    assert_string_equal (QUOTE (MY_STRING, "it's"), "'it''s'");
    assert_string_equal (QUOTE (MY_STRING, "a\\"), "_utf8mb4 X'615c'");
}

static void s_cut_text_keeps_its_quotes_in_pairs (void **state)
{
    (void) state;
    static const char *const pieces[] = {"'", "я", "😀", "a"};
    for (int round = 0; round < 10000; round++) {
        char text[200] = "", out[64];
        for (uint32_t n = test_below (40); n > 0; n--)
            strcat (text, pieces[test_below (4)]);

        size_t size = QUOTED_SIZE (0) + test_below (sizeof out - QUOTED_SIZE (0)), n_quotes = 0;
        quote_write (QUOTE_PG_STRING, text, out, size);
        for (const char *at = out; *at; at++)
            n_quotes += *at == '\'';
        assert_true (strlen (out) < size && utf8_is_valid (out, strlen (out)));
        assert_true (n_quotes % 2 == 0 && out[strlen (out) - 1] == '\'');
    }
}

static void s_longest_escapes_fit (void **state)
{
    (void) state;
    char text[256] = "";
    memset (text, '\033', sizeof text - 1);
    char *whole = quote_new (QUOTE_PG_STRING, text);
    assert_int_equal (strlen (whole), strlen ("E''") + 4 * strlen (text));
    assert_string_equal (QUOTE (PG_STRING, text), whole);
    free (whole);
}

static void s_only_shortest_forms_of_characters_are_valid (void **state)
{
    (void) state;
    static const char *const wrong[] = {
        "\x80", "\xc0\xaf", "\xe0\x9f\xbf", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xd1", "\xd1z"};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        assert_false (utf8_is_valid (wrong[i], strlen (wrong[i])));
    assert_true (utf8_is_valid ("aя€\xf4\x8f\xbf\xbf", 10));
}

static void s_texts_are_cut_between_characters (void **state)
{
    (void) state;
    char copy[5];
    copy_text (copy, sizeof copy, "aя€");
    assert_string_equal (copy, "aя");
    copy_text (copy, sizeof copy, "caf\xe9 au lait"); /* Latin-1 loses nothing. */
    assert_string_equal (copy, "caf\xe9");

    errinfo_t error;
    error_set (&error, TXC_ERM, "%254s%s", "", "я");
    assert_string_equal (error.text + 251, " ...");
    error_set (&error, TXC_ERM, "%253s%s", "", "я");
    assert_string_equal (error.text + 253, "я");

    assert_string_equal (CUT ("aя€€", 9), "aя€€");
    assert_string_equal (CUT ("aя€€", 8), "aя...");
    assert_string_equal (CUT ("aя€€", 5), "a...");
    assert_string_equal (CUT (NULL, 5), "");
}

int main (void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test (s_each_target_has_its_form),
        cmocka_unit_test (s_cut_text_keeps_its_quotes_in_pairs),
        cmocka_unit_test (s_longest_escapes_fit),
        cmocka_unit_test (s_only_shortest_forms_of_characters_are_valid),
        cmocka_unit_test (s_texts_are_cut_between_characters),
    };
    return cmocka_run_group_tests_name ("quote", tests, NULL, NULL);
}
