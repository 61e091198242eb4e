/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test_log_damage.c - what is refused, and what is cut: damage in every place of a log.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "log/crc32c.h"
#include "log/format.h"
#include "log/store.h"
#include "fake_disk.h"

static const store_options_t s_options = {.segment_size = 131072, .max_segments = 6, .new_id = 0x1234};

static store_t *s_open (fake_disk_t *disk, errinfo_t *error)
{
    return store_open (fake_disk_table (disk), &s_options, error);
}

static store_t *s_must_open (fake_disk_t *disk)
{
    errinfo_t error;
    store_t *store = s_open (disk, &error);
    if (!store)
        fail_msg ("open: %s", error.text);
    return store;
}

/* Appends entries whose bytes are their LSN, each a group of its own of one block. */
static void s_append (store_t *store, int count, bool sync)
{
    for (int i = 0; i < count; i++) {
        uint64_t lsn = store_next (store);
        assert_int_equal (store_append (store, 1, &lsn, sizeof lsn, NULL), TXC_OK);
        assert_int_equal (sync ? store_sync (store) : store_write (store), TXC_OK);
    }
}

typedef struct s_range {
    uint64_t first, last, count;
} s_range_t;

static int s_visit (void *arg, uint64_t lsn, uint32_t kind, const void *bytes, size_t size)
{
    s_range_t *range = arg;
    assert_int_equal (kind, 1);
    assert_int_equal (size, 8);
    assert_memory_equal (bytes, &lsn, 8);
    range->first = range->count++ == 0 ? lsn : range->first;
    range->last = lsn;
    return 0;
}

static s_range_t s_replay (store_t *store)
{
    s_range_t range = {.count = 0};
    errinfo_t error;
    assert_int_equal (store_replay (store, s_visit, &range, &error), TXC_OK);
    return range;
}

static void s_flip (fake_disk_t *disk, const char *name, uint64_t offset)
{
    uint64_t size;
    uint8_t *bytes = fake_disk_bytes (disk, name, &size);
    assert_non_null (bytes);
    assert_true (offset < size);
    bytes[offset] ^= 0x10;
    fake_disk_settle (disk);
}

static void s_expect_refused (fake_disk_t *disk, int code, const char *text)
{
    errinfo_t error;
    assert_null (s_open (disk, &error));
    assert_int_equal (error.code, code);
    if (!strstr (error.text, text))
        fail_msg ("\"%s\" does not say \"%s\"", error.text, text);
    /* and still refused the next time: nothing was changed */
    assert_null (s_open (disk, &error));
    assert_int_equal (error.code, code);
}

/* Ten groups of a block each, at 4096, 8192, ...; then the process is killed. */
static fake_disk_t *s_ten (void)
{
    fake_disk_t *disk = fake_disk_new();
    store_t *store = s_must_open (disk);
    s_append (store, 10, true);
    store_abandon (&store);
    fake_disk_crash (disk, 1);
    return disk;
}

static void test_crc (void **state)
{
    (void) state;
    uint8_t bytes[1000];
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t) (i * 7);
    assert_int_equal (crc32c (0, "123456789", 9), 0xe3069283);
    assert_int_equal (crc32c_portable (0, "123456789", 9), 0xe3069283);
    for (size_t i = 0; i < 300; i++) {
        uint32_t crc = crc32c (0, bytes + i % 9, 3 * i);
        assert_int_equal (crc, crc32c_portable (0, bytes + i % 9, 3 * i));
        assert_int_equal (crc, crc32c (crc32c (0, bytes + i % 9, i), bytes + i % 9 + i, 2 * i));
    }
}

/* A flipped bit anywhere in a durable group that another one vouches for. */
static void test_flipped_bit_in_the_middle (void **state)
{
    (void) state;
    char text[64];
    for (uint64_t offset = 0; offset < GROUP_HEADER + RECORD_HEADER + 8; offset++) {
        fake_disk_t *disk = s_ten();
        uint64_t place = offset < GROUP_HEADER ? 12288 : 12288 + GROUP_HEADER;
        s_flip (disk, "000.seg", 12288 + offset);
        snprintf (text, sizeof text, "fake/000.seg is damaged at offset %d", (int) place);
        s_expect_refused (disk, TXC_ECORRUPT, text);
        fake_disk_destroy (&disk);
    }
}

/* After a crash, damage in the last group looks like a torn write, so the group is cut off. After an orderly
 * close, the same damage makes the log refuse to open. */
static void test_flipped_bit_at_the_end (void **state)
{
    (void) state;
    fake_disk_t *disk = s_ten();
    s_flip (disk, "000.seg", 10 * 4096 + 100);
    store_t *store = s_must_open (disk);
    assert_int_equal (s_replay (store).last, 9);
    log_stats_t stats;
    store_stats (store, &stats);
    assert_int_equal (stats.cut_bytes, 4096);
    s_append (store, 1, true);
    assert_int_equal (store_close (&store), TXC_OK);
    s_flip (disk, "000.seg", 10 * 4096 + 100);
    s_expect_refused (disk, TXC_ECORRUPT, "fake/000.seg is damaged at offset 41024");
    fake_disk_destroy (&disk);
}

/* Groups that were only written: a hole among them ends the log there, and what is behind it never comes
 * back. */
static void test_hole_in_unforced_groups (void **state)
{
    (void) state;
    fake_disk_t *disk = fake_disk_new();
    store_t *store = s_must_open (disk);
    s_append (store, 3, true);
    s_append (store, 5, false);
    store_abandon (&store);
    fake_disk_kill (disk);
    s_flip (disk, "000.seg", 5 * 4096 + 70); /* the group of LSN 5 */
    store = s_must_open (disk);
    assert_int_equal (s_replay (store).last, 4);
    s_append (store, 1, true);
    store_abandon (&store);
    fake_disk_crash (disk, 1);
    store = s_must_open (disk);
    assert_int_equal (s_replay (store).last, 5);
    store_abandon (&store);
    fake_disk_destroy (&disk);
}

/* As above, but the groups after the hole reach into the next segment. Their erasure must be durable, even if
 * nothing else is written to that segment before the next crash. */
static void test_wiped_is_durable (void **state)
{
    (void) state;
    for (uint64_t seed = 1; seed <= 16; seed++) {
        fake_disk_t *disk = fake_disk_new();
        store_t *store = s_must_open (disk);
        s_append (store, 25, true);
        s_append (store, 10, false); /* 31 groups fit a segment */
        store_abandon (&store);
        fake_disk_kill (disk);
        s_flip (disk, "000.seg", 26 * 4096 + 70);
        store = s_must_open (disk);
        assert_int_equal (s_replay (store).last, 25);
        s_append (store, 6, true);
        store_abandon (&store);
        fake_disk_crash (disk, seed);
        store = s_must_open (disk);
        assert_int_equal (s_replay (store).last, 31);
        store_abandon (&store);
        fake_disk_destroy (&disk);
    }
}

static int s_visit_size (void *arg, uint64_t lsn, uint32_t kind, const void *bytes, size_t size)
{
    (void) lsn;
    (void) kind;
    (void) bytes;
    *(size_t *) arg += size;
    return 0;
}

/* A checkpoint over several segments without an entry between its pieces: its first segment may not go. */
static void test_checkpoint_over_segments (void **state)
{
    (void) state;
    enum { SIZE = 300000 };
    static uint8_t bytes[SIZE];
    fake_disk_t *disk = fake_disk_new();
    store_t *store = s_must_open (disk);
    s_append (store, 50, true);
    parts_t parts = {0};
    parts_add (&parts, blob_new (bytes, SIZE));
    assert_int_equal (store_checkpoint (store, 2, &parts, store_next (store)), TXC_OK);
    while (store_is_checkpointing (store)) {
        assert_int_equal (store_checkpoint_step (store), TXC_OK);
        assert_int_equal (store_sync (store), TXC_OK);
    }
    parts_clear (&parts);
    s_append (store, 40, true); /* takes what was freed */
    store_abandon (&store);
    fake_disk_crash (disk, 1);
    store = s_must_open (disk);
    size_t total = 0;
    errinfo_t error;
    assert_int_equal (store_replay (store, s_visit_size, &total, &error), TXC_OK);
    assert_int_equal (total, SIZE + 40 * 8);
    store_abandon (&store);
    fake_disk_destroy (&disk);
}

/* A killed process leaves entries that were written but not synced. The next process must sync them before
 * the replay, so that a later crash cannot take replayed entries back. */
static void test_replayed_is_durable (void **state)
{
    (void) state;
    fake_disk_t *disk = fake_disk_new();
    store_t *store = s_must_open (disk);
    s_append (store, 5, false);
    store_abandon (&store);
    fake_disk_kill (disk);
    store = s_must_open (disk);
    assert_int_equal (s_replay (store).last, 5);
    assert_int_equal (store_durable (store), 5);
    store_abandon (&store);
    for (uint64_t seed = 1; seed <= 8; seed++) {
        fake_disk_crash (disk, seed);
        store = s_must_open (disk);
        assert_int_equal (s_replay (store).last, 5);
        store_abandon (&store);
    }
    fake_disk_destroy (&disk);
}

/* Opens the log, appends a little and makes a reserve; the n-th sync fails. */
static void s_begin_with_failing_sync (fake_disk_t *disk, uint32_t n)
{
    errinfo_t error;
    fake_disk_faults (disk)->sync_in = n;
    store_t *store = s_open (disk, &error);
    int rc = store ? TXC_OK : error.code;
    for (int i = 0; i < 5 && rc == TXC_OK; i++) {
        uint64_t lsn = store_next (store);
        rc = store_append (store, 1, &lsn, sizeof lsn, NULL);
        rc = rc == TXC_OK ? store_sync (store) : rc;
        rc = rc == TXC_OK ? store_prepare (store, false) : rc;
        rc = rc == TXC_PENDING ? TXC_OK : rc;
    }
    store_abandon (&store);
    fake_disk_faults (disk)->sync_in = 0;
}

/* A process is killed after it has named a segment, and before it has synced the folder. The next process
 * must sync the folder before it relies on that segment. */
static void test_name_of_a_segment_that_was_found_is_durable (void **state)
{
    (void) state;
    for (uint32_t n = 1; n < 12; n++) {
        for (uint64_t seed = 1; seed <= 8; seed++) {
            fake_disk_t *disk = fake_disk_new();
            s_begin_with_failing_sync (disk, n);
            fake_disk_kill (disk);
            store_t *store = s_must_open (disk);
            s_append (store, 40, true); /* goes on in a second segment */
            uint64_t durable = store_durable (store);
            store_abandon (&store);
            fake_disk_crash (disk, seed);
            store = s_must_open (disk);
            assert_int_equal (s_replay (store).last, durable);
            store_abandon (&store);
            fake_disk_destroy (&disk);
        }
    }
}

static void test_truncated_file (void **state)
{
    (void) state;
    fake_disk_t *disk = s_ten();
    fake_disk_truncate (disk, "000.seg", 20000);
    s_expect_refused (disk, TXC_ECORRUPT, "fake/000.seg is damaged at offset 20000: the file is truncated");
    fake_disk_truncate (disk, "000.seg", 10);
    s_expect_refused (disk, TXC_ECORRUPT, "fake/000.seg is damaged at offset 0");
    fake_disk_destroy (&disk);
}

static void test_other_version (void **state)
{
    (void) state;
    fake_disk_t *disk = s_ten();
    fake_disk_bytes (disk, "000.seg", NULL)[8] = 9;
    fake_disk_settle (disk);
    s_expect_refused (disk, TXC_EVERSION, "fake/000.seg has the log format 9");
    fake_disk_destroy (&disk);
}

/* Fills segments until the log has a good number of them, all needed. */
static fake_disk_t *s_many_segments (void)
{
    fake_disk_t *disk = fake_disk_new();
    store_t *store = s_must_open (disk);
    s_append (store, 100, true);
    assert_int_equal (store_close (&store), TXC_OK);
    return disk;
}

static void test_missing_segment (void **state)
{
    (void) state;
    static const char *const names[] = {"000.seg", "001.seg", "002.seg"};
    for (int i = 0; i < 3; i++) {
        fake_disk_t *disk = s_many_segments();
        disk_t *table = fake_disk_table (disk);
        assert_int_equal (table->remove (table, names[i]), 0);
        fake_disk_settle (disk);
        s_expect_refused (disk, TXC_ECORRUPT, "is damaged at offset");
        fake_disk_destroy (&disk);
    }
}

/* The one with the last entries, behind which the reserve shows that there was one: no torn tail. */
static void test_missing_last_segment (void **state)
{
    (void) state;
    fake_disk_t *disk = fake_disk_new();
    store_t *store = s_must_open (disk);
    s_append (store, 100, true);
    while (store_prepare (store, false) == TXC_PENDING)
        continue;
    assert_int_equal (store_close (&store), TXC_OK);
    disk_t *table = fake_disk_table (disk);
    assert_non_null (fake_disk_bytes (disk, "004.seg", NULL));
    assert_int_equal (table->remove (table, "003.seg"), 0);
    fake_disk_settle (disk);
    s_expect_refused (disk, TXC_ECORRUPT, "a segment is missing between fake/002.seg and 004.seg");
    fake_disk_destroy (&disk);
}

/* A segment of another log, or the copy of one. */
static void test_foreign_segment (void **state)
{
    (void) state;
    fake_disk_t *disk = s_many_segments();
    segment_header_t header;
    uint8_t *bytes = fake_disk_bytes (disk, "001.seg", NULL);
    assert_int_equal (segment_header_decode (bytes, &header), TXC_OK);
    header.lap = 1;
    segment_header_encode (&header, bytes);
    fake_disk_settle (disk);
    s_expect_refused (disk, TXC_ECORRUPT, "have the same lap 1");
    header.lap = 2;
    header.id = 77;
    segment_header_encode (&header, fake_disk_bytes (disk, "001.seg", NULL));
    fake_disk_settle (disk);
    s_expect_refused (disk, TXC_ECORRUPT, "001.seg belongs to another log");
    fake_disk_destroy (&disk);
}

static void s_cut (store_t *store)
{
    assert_int_equal (store_checkpoint (store, 1, &(parts_t){0}, store_next (store)), TXC_OK);
    assert_int_equal (store_checkpoint_step (store), TXC_OK);
    assert_int_equal (store_sync (store), TXC_OK);
    assert_false (store_is_checkpointing (store));
}

/* The log reuses a few files many times. Old content must never be read as entries, although it lies exactly
 * where the next group would be. */
static void test_earlier_laps (void **state)
{
    (void) state;
    fake_disk_t *disk = fake_disk_new();
    store_t *store = s_must_open (disk);
    uint64_t keep = 1;
    for (int i = 0; i < 400; i++) {
        s_append (store, 1 + i % 5, true);
        if (i % 10 == 0) {
            keep = store_next (store);
            s_cut (store);
        }
        uint64_t next = store_next (store);
        store_abandon (&store);
        fake_disk_crash (disk, (uint64_t) i);
        store = s_must_open (disk);
        s_range_t range = s_replay (store);
        assert_int_equal (store_next (store), next);
        assert_int_equal (range.count, next - keep);
        assert_true (range.count == 0 || (range.first == keep && range.last == next - 1));
    }
    log_stats_t stats;
    store_stats (store, &stats);
    assert_true (stats.segments <= 3);
    store_abandon (&store);
    fake_disk_destroy (&disk);
}

/* Damage in what a checkpoint has made superfluous is no reason to refuse the log. */
static void test_damage_before_the_checkpoint (void **state)
{
    (void) state;
    fake_disk_t *disk = fake_disk_new();
    store_t *store = s_must_open (disk);
    s_append (store, 10, true);
    s_cut (store);
    s_append (store, 5, true);
    store_abandon (&store);
    fake_disk_crash (disk, 1);
    s_flip (disk, "000.seg", 5 * 4096 + 70);
    store = s_must_open (disk);
    s_range_t range = s_replay (store);
    assert_int_equal (range.first, 11);
    assert_int_equal (range.last, 15);
    store_abandon (&store);
    s_flip (disk, "000.seg", 11 * 4096 + 70); /* the checkpoint */
    s_expect_refused (disk, TXC_ECORRUPT, "fake/000.seg is damaged at offset");
    fake_disk_destroy (&disk);
}

/* An entry whose bytes are a copy of a group, at the begin of a block, in a group that is torn. */
static void test_entry_that_holds_a_group (void **state)
{
    (void) state;
    fake_disk_t *disk = s_ten();
    store_t *store = s_must_open (disk);
    static uint8_t bytes[16384];
    /* a real group, stored as an entry so that it comes to lie at the begin of a block */
    memcpy (bytes + 4096 - GROUP_HEADER - RECORD_HEADER, fake_disk_bytes (disk, "000.seg", NULL) + 8192,
            4096);
    assert_int_equal (store_append (store, 1, bytes, sizeof bytes, NULL), TXC_OK);
    assert_int_equal (store_write (store), TXC_OK);
    store_abandon (&store);
    fake_disk_kill (disk);
    /* Damage the header of the outer group, so that the reader searches its content for groups. */
    s_flip (disk, "000.seg", 11 * 4096);
    store = s_must_open (disk);
    assert_int_equal (s_replay (store).last, 10);
    store_abandon (&store);
    fake_disk_destroy (&disk);
}

/* Every single I/O of a life fails once, with EIO: the log stops, and nothing that was acknowledged is lost.
 */
static void test_every_io_fails_once (void **state)
{
    (void) state;
    for (uint32_t n = 1; n < 120; n++) {
        for (int kind = 0; kind < 3; kind++) {
            fake_disk_t *disk = s_ten();
            fake_faults_t *faults = fake_disk_faults (disk);
            *(kind == 0 ? &faults->write_in : kind == 1 ? &faults->sync_in : &faults->read_in) = n;
            errinfo_t error;
            store_t *store = s_open (disk, &error);
            uint64_t durable = 10;
            int rc = store ? TXC_OK : error.code;
            for (int i = 0; i < 100 && rc == TXC_OK; i++) {
                uint64_t lsn = store_next (store);
                rc = store_append (store, 1, &lsn, sizeof lsn, NULL);
                rc = rc == TXC_OK ? store_sync (store) : rc;
                durable = rc == TXC_OK ? lsn : durable;
                rc = rc == TXC_OK ? store_prepare (store, false) : rc;
                rc = rc == TXC_PENDING ? TXC_OK : rc;
            }
            assert_true (rc == TXC_OK || rc == TXC_EIO);
            if (store && rc != TXC_OK)
                assert_int_equal (store_append (store, 1, "", 0, NULL), TXC_EIO);
            store_abandon (&store);
            *faults = (fake_faults_t){.error = 0};
            fake_disk_crash (disk, n);
            store = s_must_open (disk);
            assert_true (s_replay (store).last >= durable);
            store_abandon (&store);
            fake_disk_destroy (&disk);
        }
    }
}

int main (void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test (test_crc),
        cmocka_unit_test (test_flipped_bit_in_the_middle),
        cmocka_unit_test (test_flipped_bit_at_the_end),
        cmocka_unit_test (test_hole_in_unforced_groups),
        cmocka_unit_test (test_wiped_is_durable),
        cmocka_unit_test (test_checkpoint_over_segments),
        cmocka_unit_test (test_replayed_is_durable),
        cmocka_unit_test (test_name_of_a_segment_that_was_found_is_durable),
        cmocka_unit_test (test_truncated_file),
        cmocka_unit_test (test_other_version),
        cmocka_unit_test (test_missing_segment),
        cmocka_unit_test (test_missing_last_segment),
        cmocka_unit_test (test_foreign_segment),
        cmocka_unit_test (test_earlier_laps),
        cmocka_unit_test (test_damage_before_the_checkpoint),
        cmocka_unit_test (test_entry_that_holds_a_group),
        cmocka_unit_test (test_every_io_fails_once),
    };
    return cmocka_run_group_tests (tests, NULL, NULL);
}
