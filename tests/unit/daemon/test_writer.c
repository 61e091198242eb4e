/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test_writer.c - our reader and czmq's read each written file alike, and get the values that were given.
 */
#include "config.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <czmq.h>

#include "config/writer.h"
#include "config/zpl.h"

enum { ROUNDS = 2000, ITEMS_MAX = 12, DEPTH_MAX = 4, VALUE_SIZE = 1200 };

static char s_file[] = "/tmp/txc-writer-XXXXXX";
static unsigned s_seed = 1;

/* The items of a file, in its order. */
typedef struct expected {
    char values[ITEMS_MAX][VALUE_SIZE]; /* "" for a section */
    size_t n;
    bool is_whole;
} expected_t;

static unsigned s_draw (size_t n)
{
    return (unsigned) rand_r (&s_seed) % (unsigned) n;
}

static void s_draw_value (char *value)
{
    static const char *const pieces[] = {"a",       "log", " ", ", ", "#",  "\"", "'",  "${",
                                         "${HOME}", "$",   "}", "=",  "%s", ";",  "; ", "//",
                                         "/",       "\\",  "é", "--", ",",  "/*", "1",  "\t"};
    char *at = value;
    *at = '\0';
    for (unsigned n = s_draw (6); n > 0; n--)
        at = stpcpy (at, pieces[s_draw (sizeof pieces / sizeof *pieces)]);
    if (s_draw (100) == 0)
        strcpy (at, s_draw (2) ? "\n" : "\r");
    else if (s_draw (50) == 0)
        sprintf (at, "%0*d", 960 + (int) s_draw (80), 0);
}

static void s_fill (writer_t *section, int depth, expected_t *expected)
{
    while (expected->n < ITEMS_MAX && s_draw (5) > 0) {
        char name[16], *value = expected->values[expected->n];
        snprintf (name, sizeof name, "k-%zu", expected->n++);
        if (s_draw (6) == 0)
            writer_comment (section, s_draw (2) ? "a \"comment\" = 1" : "");

        if (depth < DEPTH_MAX && s_draw (3) == 0) {
            s_fill (writer_section (section, name), depth + 1, expected);
            continue;
        }
        s_draw_value (value);
        writer_value (section, s_draw (2) ? name : "repeated", "%s", value);
        expected->is_whole &= writer_can_hold (value);
    }
}

static bool s_read (const char *text, zpl_t *zpl)
{
    FILE *out = fopen (s_file, "w");
    assert_non_null (out);
    fputs (text, out);
    assert_int_equal (fclose (out), 0);
    return zpl_read (zpl, s_file, nullptr) == TXC_OK;
}

/* Compares the nodes below `parent` with the items from *next on. */
static bool s_are_alike (zconfig_t *parent, const char *above, const zpl_t *zpl, size_t *next)
{
    for (zconfig_t *node = zconfig_child (parent); node; node = zconfig_next (node)) {
        char path[200];
        snprintf (path, sizeof path, "%s%s%s", above, *above ? "/" : "", zconfig_name (node));
        const zpl_item_t *item = *next < zpl->n_items ? &zpl->items[(*next)++] : nullptr;
        if (!item || strcmp (item->path, path) != 0 || strcmp (item->written, zconfig_value (node)) != 0 ||
            !s_are_alike (node, path, zpl, next))
            return false;
    }
    return true;
}

static bool s_czmq_agrees (const char *text, const zpl_t *zpl)
{
    size_t next = 0;
    zconfig_t *root = zconfig_str_load (text);
    bool agrees = root && s_are_alike (root, "", zpl, &next) && next == zpl->n_items;
    zconfig_destroy (&root);
    return agrees;
}

static void s_check (const char *text, bool is_whole, const expected_t *expected)
{
    zpl_t zpl;
    if (s_read (text, &zpl) != is_whole || (is_whole && !s_czmq_agrees (text, &zpl)))
        fail_msg ("this file is misread:\n%s", text);

    assert_int_equal (zpl.n_items, is_whole ? expected->n : 0);
    for (size_t i = 0; i < zpl.n_items; i++)
        assert_string_equal (zpl.items[i].value, expected->values[i]);
    zpl_fini (&zpl);
}

static void test_both_readers_get_the_values (void **)
{
    unsigned n_whole = 0;
    for (int round = 0; round < ROUNDS; round++) {
        expected_t expected = {.is_whole = true};
        writer_t *file = writer_new (round % 2 ? "a heading" : nullptr);
        s_fill (file, 0, &expected);
        bool is_whole;
        char *text = writer_end (file, 0, &is_whole);
        assert_true (expected.is_whole || !is_whole);
        s_check (text, is_whole, &expected);
        n_whole += is_whole;

        /* txctl stores a part of a file as text, and adds it to a later one. */
        file = writer_new (nullptr);
        writer_lines (file, text);
        free (text);
        text = writer_end (file, 0, nullptr);
        s_check (text, is_whole, &expected);
        free (text);
    }
    assert_in_range (n_whole, ROUNDS * 3 / 4, ROUNDS - 1);
}

static void test_the_comparison_finds_a_difference (void **)
{
    zpl_t zpl;
    assert_true (s_read ("a\n    b = 1\n", &zpl));
    assert_true (s_czmq_agrees ("a\n    b = 1\n", &zpl));
    assert_false (s_czmq_agrees ("a\n    b = 2\n", &zpl));
    assert_false (s_czmq_agrees ("a\nb = 1\n", &zpl));
    assert_false (s_czmq_agrees ("a\n", &zpl));
    zpl_fini (&zpl);
}

static int s_make_file (void **)
{
    int fd = mkstemp (s_file);
    return fd < 0 ? -1 : close (fd);
}

static int s_remove_file (void **)
{
    return unlink (s_file);
}

int main (void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test (test_both_readers_get_the_values),
                                       cmocka_unit_test (test_the_comparison_finds_a_difference)};
    return cmocka_run_group_tests_name ("writer", tests, s_make_file, s_remove_file);
}
