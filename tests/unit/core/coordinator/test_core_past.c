/* SPDX-License-Identifier: Apache-2.0 */
/* The history: how it finds ended transactions, lists due markers, and forgets both. */
#include "core/coordinator/state/history.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "../../test.h"

enum { SESSIONS = 7, MANY = 40000 /* several blocks */ };

/* Sessions and n in no order, as outcomes leave the registry. */
static past_t s_past (uint32_t i)
{
    return (past_t){.session = 1 + i * 5 % SESSIONS,
                    .n = i ^ 1,
                    .token = i,
                    .decides = true,
                    .commit = i % 3 != 0,
                    .outcome = i % 3 ? PAST_COMMITTED : PAST_ROLLED_BACK,
                    .due = i % 3 ? DUE_COMMITTED : DUE_NEVER,
                    .rm = (1 + i % 2) & 3,
                    .slot = i + 1};
}

static void s_fill (history_t *history, uint32_t from, uint32_t to)
{
    for (uint32_t i = from; i < to; i++) {
        past_t past = s_past (i);
        history_add (history, SESSIONS, &past);
    }
}

static past_t s_group[BRANCHES_MAX];

static uint32_t s_find (const history_t *history, uint64_t session, uint64_t n)
{
    return history_find (history, session, n, s_group);
}

static void s_expect (const history_t *history, uint32_t from, uint32_t to)
{
    for (uint32_t i = from; i < to; i++) {
        past_t past = s_past (i);
        assert_int_equal (s_find (history, past.session, past.n), 1);
        assert_memory_equal (s_group, &past, sizeof past);
    }
}

static void s_entries_are_found_in_every_block (void **state)
{
    (void) state;
    history_t history;
    history_init (&history);
    assert_int_equal (s_find (&history, 1, 1), 0);
    s_fill (&history, 0, MANY);
    assert_int_equal (history.count, MANY);
    s_expect (&history, 0, MANY); /* the last block is open, */
    history_seal (&history);
    s_expect (&history, 0, MANY); /* and now it is sorted, like the others */
    history_seal (&history);
    s_fill (&history, MANY, MANY + 3);
    s_expect (&history, 0, MANY + 3);
    assert_int_equal (s_find (&history, SESSIONS + 1, 0), 0);
    assert_int_equal (s_find (&history, s_past (8).session, s_past (9).n), 0);
    history_fini (&history);
}

/* A heuristic end that is reported late adds a second group.  An entry for the sweep adds none. */
static void s_the_latest_group_counts (void **state)
{
    (void) state;
    for (int sealed = 0; sealed < 4; sealed++) {
        history_t history;
        history_init (&history);
        history_add (&history, 1, &(past_t){.session = 1, .n = 1, .slot = 1, .decides = true});
        if (sealed & 1)
            history_seal (&history);
        history_add (&history, 1,
                     &(past_t){.session = 1, .n = 1, .slot = 2, .decides = true, .outcome = PAST_MIXED});
        history_add (&history, 1, &(past_t){.session = 1, .n = 1, .slot = 3, .due = DUE_HEURISTIC, .rm = 1});
        if (sealed & 2)
            history_seal (&history);
        assert_int_equal (s_find (&history, 1, 1), 1);
        assert_int_equal (s_group[0].outcome, PAST_MIXED);
        history_fini (&history);
    }
}

/* --- bytes -------------------------------------------------------------------- */

typedef struct s_saved {
    buffer_t blocks;
    parts_t entries;
} s_saved_t;

static s_saved_t s_save (const history_t *history)
{
    s_saved_t saved = {0};
    history_save (history, &saved.blocks, &saved.entries);
    return saved;
}

/* In one piece, as a replica gets it; the caller's. */
static uint8_t *s_bytes (const s_saved_t *saved, size_t *size)
{
    *size = saved->blocks.size + saved->entries.size;
    uint8_t *bytes = malloc (*size);
    assert_non_null (bytes);
    memcpy (bytes, saved->blocks.bytes, saved->blocks.size);
    parts_read (&saved->entries, 0, bytes + saved->blocks.size, saved->entries.size);
    return bytes;
}

static void s_drop (s_saved_t *saved)
{
    free (saved->blocks.bytes);
    parts_clear (&saved->entries);
}

static uint64_t s_digest (const parts_t *parts)
{
    uint8_t *bytes = malloc (parts->size);
    assert_non_null (bytes);
    parts_read (parts, 0, bytes, parts->size);
    uint64_t digest = digest64 (0, bytes, parts->size);
    free (bytes);
    return digest;
}

/* A checkpoint that is being written shares the sealed blocks. */
static void s_a_checkpoint_stays_as_it_was (void **state)
{
    (void) state;
    history_t history;
    history_init (&history);
    s_fill (&history, 0, 100);
    history_seal (&history);
    s_fill (&history, 100, 200);
    s_saved_t saved = s_save (&history);
    uint64_t digest = s_digest (&saved.entries);
    s_fill (&history, 200, 300);
    history_seal (&history);
    assert_true (s_digest (&saved.entries) == digest);
    s_saved_t later = s_save (&history);
    assert_true (s_digest (&later.entries) != digest);
    s_drop (&later);
    history_fini (&history);
    assert_true (s_digest (&saved.entries) == digest);
    s_drop (&saved);
}

static void s_loads_what_was_saved (void **state)
{
    (void) state;
    static const uint32_t sizes[] = {0, 1, 100, MANY};
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        history_t history, copy;
        size_t size;
        history_init (&history);
        history_init (&copy);
        s_fill (&history, 0, sizes[i]);
        s_saved_t saved = s_save (&history);
        uint8_t *bytes = s_bytes (&saved, &size);
        assert_true (history_load (&copy, bytes, size));
        assert_int_equal (copy.count, sizes[i]);
        s_expect (&copy, 0, sizes[i]);
        /* The loaded copy must grow exactly as the original does, so that replicas stay identical. */
        s_fill (&copy, sizes[i], sizes[i] + 10);
        s_fill (&history, sizes[i], sizes[i] + 10);
        s_saved_t ours = s_save (&history), theirs = s_save (&copy);
        assert_int_equal (ours.blocks.size, theirs.blocks.size);
        assert_memory_equal (ours.blocks.bytes, theirs.blocks.bytes, ours.blocks.size);
        assert_true (s_digest (&ours.entries) == s_digest (&theirs.entries));
        s_drop (&ours);
        s_drop (&theirs);
        s_drop (&saved);
        free (bytes);
        history_fini (&copy);
        history_fini (&history);
    }
}

static bool s_loads (const uint8_t *bytes, size_t size)
{
    history_t history;
    history_init (&history);
    /* The buffer has the exact size, so that a sanitizer detects a read past the end. */
    uint8_t *exact = malloc (size ? size : 1);
    assert_non_null (exact);
    memcpy (exact, bytes, size);
    bool loads = history_load (&history, exact, size);
    free (exact);
    history_fini (&history);
    return loads;
}

static void s_broken_bytes_are_refused (void **state)
{
    (void) state;
    history_t history;
    size_t size;
    history_init (&history);
    s_fill (&history, 0, 20);
    history_seal (&history);
    s_fill (&history, 20, 30);
    s_saved_t saved = s_save (&history);
    uint8_t *bytes = s_bytes (&saved, &size);
    assert_true (s_loads (bytes, size));
    for (size_t shorter = 0; shorter < size; shorter++)
        assert_false (s_loads (bytes, shorter));
    size_t headers = saved.blocks.size;
    for (size_t i = 0; i < headers; i++) /* a count that is not true, or anything else: no crash */
        for (unsigned bit = 0; bit < 8; bit++) {
            bytes[i] ^= (uint8_t) (1u << bit);
            s_loads (bytes, size);
            bytes[i] ^= (uint8_t) (1u << bit);
        }
    memset (bytes, 0xff, headers);
    assert_false (s_loads (bytes, size));
    free (bytes);
    s_drop (&saved);
    history_fini (&history);
}

/* --- forgetting ---------------------------------------------------------------------- */

static void s_count (void *arg, const past_t *past)
{
    (void) past;
    ++*(uint32_t *) arg;
}

static void s_whole_blocks_are_forgotten (void **state)
{
    (void) state;
    history_t history;
    uint32_t gone = 0;
    history_init (&history);
    for (uint32_t i = 0; i < 30; i++) {
        past_t past = s_past (i);
        history_add (&history, 100 + i, &past);
        if (i % 10 == 9 && i < 29)
            history_seal (&history);
    }
    history_forget (&history, 9, s_count, &gone); /* slot 10 came later, and lies in the same block */
    assert_int_equal (gone, 0);
    history_forget (&history, 10, s_count, &gone);
    assert_int_equal (gone, 10);
    assert_int_equal (history.forgotten, 109);
    assert_int_equal (s_find (&history, s_past (9).session, s_past (9).n), 0);
    s_expect (&history, 10, 30);
    history_forget (&history, UINT64_MAX, s_count, &gone); /* but for what may still grow */
    assert_int_equal (gone, 20);
    assert_int_equal (history.count, 10);
    s_expect (&history, 20, 30);
    history_fini (&history);
}

/* Half of a group would say that the other branches must roll back. */
static void s_a_commit_is_never_split_between_blocks (void **state)
{
    (void) state;
    enum { WIDTH = 31, COMMITS = MANY / WIDTH };
    history_t history;
    history_init (&history);
    for (uint32_t n = 1; n <= COMMITS; n++)
        for (uint64_t token = 0; token < WIDTH; token++)
            history_add (&history, 1,
                         &(past_t){.session = 1, .n = n, .slot = n, .token = token, .decides = true});
    for (uint32_t n = 1; n <= COMMITS; n++)
        assert_int_equal (s_find (&history, 1, n), WIDTH);
    history_fini (&history);
}

/* --- sweeps -------------------------------------------------------------------------- */

static uint32_t s_due (const history_t *history, uint32_t rm, uint64_t slot)
{
    uint32_t count = 0;
    history_each_due (history, rm, slot, SIZE_MAX, s_count, &count);
    return count;
}

static void s_unswept_entries_outlive_their_blocks (void **state)
{
    (void) state;
    history_t history, copy;
    uint32_t gone = 0;
    size_t size;
    history_init (&history);
    history_init (&copy);
    s_fill (&history, 0, 60);
    assert_int_equal (s_due (&history, 1, 0), 20);
    assert_int_equal (s_due (&history, 2, 30), 10);
    history_swept (&history, 1, 60);
    history_swept (&history, 2, 30);
    history_seal (&history);
    history_forget (&history, UINT64_MAX, s_count, &gone);
    assert_int_equal (history.count, 0);
    s_saved_t saved = s_save (&history);
    uint8_t *bytes = s_bytes (&saved, &size);
    assert_true (history_load (&copy, bytes, size));
    assert_int_equal (s_due (&copy, 1, 0), 0);
    assert_int_equal (s_due (&copy, 2, 0), 10);
    assert_int_equal (history_rm (&copy, 2)->forgotten_slot, 30);
    past_t last = s_past (59);
    assert_true (history_is_unswept (&copy, 2, last.session, last.n, last.token));
    assert_false (history_is_unswept (&copy, 2, last.session, last.n, last.token + 1));
    history_swept (&copy, 2, 60);
    assert_int_equal (history_count_unswept (&copy, 2, 0), 0);
    assert_int_equal (history_rm (&copy, 2)->forgotten_slot, 60);
    free (bytes);
    s_drop (&saved);
    history_fini (&copy);
    history_fini (&history);
}

int main (void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test (s_entries_are_found_in_every_block),
        cmocka_unit_test (s_the_latest_group_counts),
        cmocka_unit_test (s_a_checkpoint_stays_as_it_was),
        cmocka_unit_test (s_unswept_entries_outlive_their_blocks),
        cmocka_unit_test (s_loads_what_was_saved),
        cmocka_unit_test (s_broken_bytes_are_refused),
        cmocka_unit_test (s_whole_blocks_are_forgotten),
        cmocka_unit_test (s_a_commit_is_never_split_between_blocks),
    };
    return cmocka_run_group_tests_name ("core past", tests, NULL, NULL);
}
