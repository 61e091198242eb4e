/* SPDX-License-Identifier: Apache-2.0 */
/* src/base: ids, epochs, digests, tables, lists, blobs, codes, memory. */
#include "../test.h"

#include <setjmp.h>

#include "base/accept.h"
#include "base/check.h"
#include "base/blob.h"
#include "base/buffer.h"
#include "base/txc_codes.h"
#include "base/duration.h"
#include "base/hash.h"
#include "base/id.h"
#include "base/list.h"
#include "base/mem.h"

/* --- ids ----------------------------------------------------------------- */

static void s_gtrid_has_one_spelling (void **state)
{
    (void) state;
    char text[GTRID_MAX + 1];
    gtrid_t gtrid = {.cluster = 0x7f3a9c2e, .session = 0x4d2, .n = 0x1a2b, .mode = MODE_2PC}, back;
    assert_string_equal (gtrid_format (&gtrid, text), "txc-000000007f3a9c2e.4d2.1a2bp");
    assert_true (gtrid_parse (text, strlen (text), &back));
    assert_true (gtrid_equal (&gtrid, &back));
    gtrid.recorded = true;
    assert_string_equal (gtrid_format (&gtrid, text), "txc-000000007f3a9c2e.4d2.1a2bs");

    static const char *const foreign[] = {
        "",
        "txc-",
        "txc-000000007f3a9c2e",
        "txc-000000007f3a9c2e.4d2",
        "txc-000000007f3a9c2e.4d2.1a2b",
        "txc-000000007f3a9c2e.4d2.1a2bo",
        "txc-000000007f3a9c2e.4d2.1a2bv",
        "txc-000000007f3a9c2e.4d2.1a2bpp",
        "txc-000000007f3a9c2e.4d2.1a2bp ",
        "txc-000000007f3a9c2e.04d2.1a2bp",
        "txc-000000007f3a9c2e.4d2.01a2bp",
        "txc-000000007f3a9c2e.0.1a2bp",
        "txc-000000007f3a9c2e.4d2.0p",
        "txc-000000007F3A9C2E.4d2.1a2bp",
        "txc-7f3a9c2e.4d2.1a2bp",
        "txc-0000000000000000.4d2.1a2bp",
        "txc-000000007f3a9c2e.4d2..1a2bp",
        "txc-000000007f3a9c2e..1a2bp",
        "txc-000000007f3a9c2e.11111111111111111.1a2bp",
        "TXC-000000007f3a9c2e.4d2.1a2bp",
    };
    for (size_t i = 0; i < sizeof foreign / sizeof *foreign; i++)
        assert_false (gtrid_parse (foreign[i], strlen (foreign[i]), &back));
}

static void s_gtrid_survives_the_round_trip (void **state)
{
    (void) state;
    for (int i = 0; i < 20000; i++) {
        char text[GTRID_MAX + 1];
        unsigned shift = test_below (64);
        gtrid_t gtrid = {.cluster = test_random() | 1,
                         .session = (test_random() >> shift) | 1,
                         .n = (test_random() >> (63 - shift)) | 1,
                         .mode = (uint8_t) (MODE_2PC + test_below (MODES)),
                         .recorded = test_below (2)},
                back;
        size_t size = strlen (gtrid_format (&gtrid, text));
        assert_true (size <= 55);
        assert_true (gtrid_parse (text, size, &back));
        assert_true (gtrid_equal (&gtrid, &back) && gtrid.recorded == back.recorded);
        for (size_t cut = 0; cut < size; cut++)
            assert_false (gtrid_parse (text, cut, &back));
    }
}

/* A database can list any text as a gtrid. The parser must accept only text that gtrid_format would print. */
static void s_gtrid_of_random_text_is_foreign_or_exact (void **state)
{
    (void) state;
    static const char letters[] = "txc-0123456789abcdef.pqrsX";
    for (int i = 0; i < 50000; i++) {
        char text[GTRID_MAX + 1] = "txc-0000000000000001.1.1p", again[GTRID_MAX + 1];
        size_t size = strlen (text);
        for (unsigned changes = 1 + test_below (3); changes > 0; changes--)
            text[test_below ((uint32_t) size)] = letters[test_below (sizeof letters - 1)];
        gtrid_t gtrid;
        if (gtrid_parse (text, size, &gtrid))
            assert_string_equal (gtrid_format (&gtrid, again), text);
    }
}

static void s_gtrids_of_one_session_differ (void **state)
{
    (void) state;
    gtrid_t a = {.cluster = 1, .session = 2, .n = 3, .mode = MODE_2PC}, b = a, none = {0};
    assert_true (gtrid_equal (&a, &b));
    assert_false (gtrid_is_none (&a));
    assert_true (gtrid_is_none (&none));
    b.n++;
    assert_false (gtrid_equal (&a, &b));
    assert_true (gtrid_hash (&a) != gtrid_hash (&b));
    b = a;
    b.session++;
    assert_false (gtrid_equal (&a, &b));
    b = a;
    b.cluster++;
    assert_false (gtrid_equal (&a, &b));
    b = a;
    b.mode++;
    assert_false (gtrid_equal (&a, &b));
}

static void s_modes_have_names_and_letters (void **state)
{
    (void) state;
    static const struct {
        const char *name;
        char letter;
    } modes[] = {{"2pc", 'p'}, {"3pc", 'q'}};
    for (size_t i = 0; i < sizeof modes / sizeof *modes; i++) {
        char text[GTRID_MAX + 1];
        gtrid_t gtrid = {.cluster = 1, .session = 2, .n = 3, .mode = (uint8_t) modes[i].letter};
        assert_int_equal (mode_of_name (modes[i].name), modes[i].letter);
        assert_string_equal (mode_name ((unsigned) modes[i].letter), modes[i].name);
        gtrid_format (&gtrid, text);
        assert_int_equal (text[strlen (text) - 1], modes[i].letter);
    }
    assert_int_equal (mode_of_name ("1pc"), 0);
    assert_int_equal (mode_of_name (""), 0);
    assert_string_equal (mode_name ('s'), "?");
}

static void s_reserved_letters_are_refused (void **state)
{
    (void) state;
    static const char *const texts[] = {"txc-4c17225d76d36cb3.300e000000d.3r",
                                        "txc-4c17225d76d36cb3.300e000000d.3u"};
    for (int recorded = 0; recorded < 2; recorded++) {
        gtrid_t gtrid;
        assert_false (gtrid_parse (texts[recorded], strlen (texts[recorded]), &gtrid));
    }
    assert_int_equal (mode_of_name ("paxos"), 0);
}

static void s_bqual_names_rm_and_token (void **state)
{
    (void) state;
    char text[BQUAL_MAX + 1], rm[RM_NAME_MAX + 1];
    uint64_t token;
    assert_string_equal (bqual_format ("bank_pg", 0xdeadbeef, text), "bank_pg.00000000deadbeef");
    assert_true (bqual_parse (text, strlen (text), rm, &token));
    assert_string_equal (rm, "bank_pg");
    assert_int_equal (token, 0xdeadbeef);

    static const char *const foreign[] = {
        "",
        ".00000000deadbeef",
        "bank_pg",
        "bank_pg.",
        "bank_pg.deadbeef",
        "bank_pg.0000000000000000",
        "bank_pg.00000000DEADBEEF",
        "bank_pg-00000000deadbeef",
        "Bank.00000000deadbeef",
        "bank pg.00000000deadbeef",
        "bank.pg.00000000deadbeef",
        "a23456789012345678901234567890123.00000000deadbeef",
    };
    for (size_t i = 0; i < sizeof foreign / sizeof *foreign; i++)
        assert_false (bqual_parse (foreign[i], strlen (foreign[i]), rm, &token));

    char longest[RM_NAME_MAX + 1];
    memset (longest, 'z', sizeof longest - 1);
    longest[sizeof longest - 1] = '\0';
    assert_true (strlen (bqual_format (longest, UINT64_MAX, text)) <= BQUAL_MAX);
    assert_true (bqual_parse (text, strlen (text), rm, &token));
    assert_string_equal (rm, longest);
    assert_true (token == UINT64_MAX);
}

static void s_names_are_of_few_letters (void **state)
{
    (void) state;
    assert_true (name_is_valid ("a"));
    assert_true (name_is_valid ("bank_pg-2"));
    assert_true (name_is_valid ("a234567890123456789012345678901"));
    assert_false (name_is_valid (""));
    assert_false (name_is_valid ("a2345678901234567890123456789012"));
    assert_false (name_is_valid ("Bank"));
    assert_false (name_is_valid ("bank.pg"));
    assert_false (name_is_valid ("bank pg"));
    assert_false (name_is_valid ("b\xc3\xa4nk"));
}

static void s_epochs_are_ordered_by_round_then_replica (void **state)
{
    (void) state;
    epoch_t low = {.round = 1, .replica = 9}, high = {.round = 2, .replica = 1},
            peer = {.round = 2, .replica = 2};
    assert_int_equal (epoch_compare (low, high), -1);
    assert_int_equal (epoch_compare (high, low), 1);
    assert_int_equal (epoch_compare (high, peer), -1);
    assert_int_equal (epoch_compare (peer, high), 1);
    assert_int_equal (epoch_compare (peer, peer), 0);
}

/* Stored data and the replay of seeds depend on these numbers, so they must never change. */
static void s_drawn_numbers_and_digests_are_fixed (void **state)
{
    (void) state;
    uint64_t seed = 0;
    assert_true (random_next (&seed) == 0xe220a8397b1dcdafu);
    assert_true (random_next (&seed) == 0x6e789e6aa1b965f4u);
    assert_true (digest64 (0, "", 0) == 0xcbf29ce484222325u);
    assert_true (digest64 (0, "a", 1) == 0xaf63dc4c8601ec8cu);
    assert_true (digest64 (0, "foobar", 6) == 0x85944171f73967e8u);
    assert_true (digest64 (1, "a", 1) != digest64 (2, "a", 1));
}

/* --- containers ------------------------------------------------------------ */

typedef struct item {
    hash_node_t node;
    list_t link;
    uint64_t key;
    bool seen;
} item_t;

#define ITEM(pointer, member) CONTAINER (pointer, item_t, member)

static item_t *s_find (const hash_t *table, uint64_t key, uint64_t hash)
{
    for (hash_node_t *node = hash_first (table, hash); node; node = hash_next (node))
        if (ITEM (node, node)->key == key)
            return ITEM (node, node);
    return NULL;
}

static size_t s_see_all (const hash_t *table)
{
    size_t seen = 0;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (table, &cursor); node; node = hash_step (table, &cursor)) {
        assert_false (ITEM (node, node)->seen);
        ITEM (node, node)->seen = true;
        seen++;
    }
    return seen;
}

static void s_table_finds_what_was_added (void **state)
{
    (void) state;
    enum { ITEMS = 5000 };
    item_t *items = calloc (ITEMS, sizeof *items);
    hash_t table;
    hash_init (&table);
    for (uint64_t i = 0; i < ITEMS; i++) {
        items[i].key = i;
        hash_add (&table, &items[i].node, mix64 (i / 2)); /* pairs with one hash */
    }
    assert_int_equal (table.count, ITEMS);
    for (uint64_t i = 0; i < ITEMS; i++)
        assert_ptr_equal (s_find (&table, i, mix64 (i / 2)), &items[i]);
    assert_null (s_find (&table, ITEMS, mix64 (ITEMS)));
    assert_int_equal (s_see_all (&table), ITEMS);

    for (uint64_t i = 0; i < ITEMS; i += 3)
        hash_remove (&table, &items[i].node);
    for (uint64_t i = 0; i < ITEMS; i++) {
        assert_ptr_equal (s_find (&table, i, mix64 (i / 2)), i % 3 ? &items[i] : NULL);
        items[i].seen = false;
    }
    assert_int_equal (s_see_all (&table), table.count);

    /* A loop over the table may remove the current node. */
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&table, &cursor); node; node = hash_step (&table, &cursor))
        hash_remove (&table, node);
    assert_int_equal (table.count, 0);
    assert_null (hash_begin (&table, &cursor));
    hash_fini (&table);
    free (items);
}

static void s_list_keeps_order (void **state)
{
    (void) state;
    item_t items[5] = {0};
    list_t list;
    list_init (&list);
    assert_true (list_is_empty (&list));
    assert_null (list_take_first (&list));
    for (uint64_t i = 0; i < 5; i++) {
        items[i].key = i;
        list_append (&list, &items[i].link);
    }
    list_remove (&items[2].link);
    list_remove (&items[2].link); /* on no list: nothing happens */
    uint64_t expected[] = {0, 1, 3, 4}, at = 0;
    LIST_EACH (&list, node) {
        assert_int_equal (ITEM (node, link)->key, expected[at++]);
        if (at == 2)
            list_remove (node);
    }
    assert_int_equal (at, 4);
    assert_ptr_equal (list_take_first (&list), &items[0].link);
    assert_ptr_equal (list_take_first (&list), &items[3].link);
    assert_ptr_equal (list_take_first (&list), &items[4].link);
    assert_true (list_is_empty (&list));
}

/* --- blobs, codes, texts, assertions ----------------------------------------- */

static void s_blob_lives_as_long_as_its_references (void **state)
{
    (void) state;
    blob_t *blob = blob_new ("abc", 3), *other = blob_ref (blob), *none = NULL;
    assert_int_equal (blob_size (blob), 3);
    blob_destroy (&blob);
    assert_null (blob);
    assert_memory_equal (blob_data (other), "abc", 3);
    blob_destroy (&other);
    blob_destroy (&none);
    assert_null (blob_ref (NULL));
    assert_int_equal (blob_size (NULL), 0);
    assert_null (blob_new (NULL, SIZE_MAX));

    blob = blob_new (NULL, 2);
    memcpy (blob_edit (blob), "xy", 2);
    assert_memory_equal (blob_data (blob), "xy", 2);
    blob_destroy (&blob);
    blob = blob_new (NULL, 0);
    assert_int_equal (blob_size (blob), 0);
    blob_destroy (&blob);
}

static void s_codes_have_name_and_text (void **state)
{
    (void) state;
    assert_string_equal (txc_code_name (TXC_ETIMEDOUT), "TXC_ETIMEDOUT");
    assert_string_equal (txc_code_name (12345), "TXC_?");
    assert_string_equal (txc_strerror (12345), "unknown code");
#define CODE_CHECK(name, value, text)                                                                        \
    assert_int_equal (name, value);                                                                          \
    assert_string_equal (txc_code_name (value), #name);                                                      \
    assert_string_equal (txc_strerror (value), text);
    TXC_CODE_MAP (CODE_CHECK)
#undef CODE_CHECK
    assert_int_equal (TXC_EPERM, -30); /* numbers travel and are stored: they never change */
}

static void s_text_is_cut_to_its_room (void **state)
{
    (void) state;
    char room[4] = "zzz";
    copy_text (room, sizeof room, NULL);
    assert_string_equal (room, "");
    copy_text (room, sizeof room, "ab");
    assert_string_equal (room, "ab");
    copy_text (room, sizeof room, "abcdef");
    assert_string_equal (room, "abc");
}

static jmp_buf s_jump;
static char s_message[512];

static void s_catch (const char *message)
{
    copy_text (s_message, sizeof s_message, message);
    longjmp (s_jump, 1);
}

static void s_edit_a_shared_blob (blob_t *blob)
{
    assert_set_handler (s_catch);
    if (setjmp (s_jump) == 0)
        blob_edit (blob);
    assert_set_handler (NULL);
}

/* Release builds too: a blob that is shared must not change. */
static void s_assertions_stay_on (void **state)
{
    (void) state;
    blob_t *blob = blob_new ("abc", 3), *other = blob_ref (blob);
    s_message[0] = '\0';
    s_edit_a_shared_blob (blob);
    assert_non_null (strstr (s_message, "assertion failed"));
    assert_non_null (strstr (s_message, "references"));
    blob_destroy (&other);
    blob_destroy (&blob);
}

static void s_durations_are_as_exact_as_people_need (void **state)
{
    (void) state;
    static const struct {
        uint64_t ms;
        const char *text;
    } cases[] = {{0, "0 ms"},      {999, "999 ms"},     {1000, "1.0 s"},      {9999, "9.9 s"},
                 {10000, "10 s"},  {119999, "119 s"},   {120000, "2 min"},    {7199999, "119 min"},
                 {7200000, "2 h"}, {172799999, "47 h"}, {172800000, "2 days"}};
    char text[DURATION_SIZE];
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        assert_string_equal (duration_format (cases[i].ms, text), cases[i].text);
    assert_true (strlen (duration_format (UINT64_MAX, text)) < DURATION_SIZE);
}

static void s_buffer_takes_memory_in_proportion_to_its_bytes (void **state)
{
    (void) state;
    buffer_t buffer = {0};
    for (uint32_t i = 0; i < 100000; i++) {
        buffer_add (&buffer, &i, sizeof i);
        assert_in_range (buffer.room, buffer.size, 2 * buffer.size + 256);
    }
    for (uint32_t i = 0; i < 100000; i++)
        assert_memory_equal (buffer.bytes + i * sizeof i, &i, sizeof i);
    free (buffer.bytes);
}

static void s_asynchronous_failover_covers_only_the_risks_of_a_failover (void **)
{
    assert_true (accept_covers (ACCEPT_ASYNCHRONOUS, "binlog_storage_engine"));
    assert_false (accept_covers (ACCEPT_ASYNCHRONOUS, "sync_binlog"));
    assert_false (accept_covers (ACCEPT_SYNCHRONOUS, "binlog_storage_engine"));
}

int main (void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test (s_durations_are_as_exact_as_people_need),
        cmocka_unit_test (s_gtrid_has_one_spelling),
        cmocka_unit_test (s_gtrid_survives_the_round_trip),
        cmocka_unit_test (s_gtrid_of_random_text_is_foreign_or_exact),
        cmocka_unit_test (s_gtrids_of_one_session_differ),
        cmocka_unit_test (s_modes_have_names_and_letters),
        cmocka_unit_test (s_reserved_letters_are_refused),
        cmocka_unit_test (s_bqual_names_rm_and_token),
        cmocka_unit_test (s_names_are_of_few_letters),
        cmocka_unit_test (s_epochs_are_ordered_by_round_then_replica),
        cmocka_unit_test (s_drawn_numbers_and_digests_are_fixed),
        cmocka_unit_test (s_table_finds_what_was_added),
        cmocka_unit_test (s_list_keeps_order),
        cmocka_unit_test (s_blob_lives_as_long_as_its_references),
        cmocka_unit_test (s_buffer_takes_memory_in_proportion_to_its_bytes),
        cmocka_unit_test (s_codes_have_name_and_text),
        cmocka_unit_test (s_text_is_cut_to_its_room),
        cmocka_unit_test (s_asynchronous_failover_covers_only_the_risks_of_a_failover),
        cmocka_unit_test (s_assertions_stay_on),
    };
    return cmocka_run_group_tests_name ("base", tests, NULL, NULL);
}
