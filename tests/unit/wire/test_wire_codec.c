/* SPDX-License-Identifier: Apache-2.0 */
/* src/wire: records of the log, and the header of a log's entry. */
#include "../test.h"

#include "wire/codec.h"
#include "wire/txcoord.pb-c.h"
#include "wire_sample.h"

static void s_branches (rec_t *record, uint32_t least)
{
    record->n_branches = least + test_below (BRANCHES_MAX + 1 - least);
    for (uint32_t i = 0; i < record->n_branches; i++)
        wire_sample_branch (&record->branches[i]);
}

static void s_items (rec_t *record)
{
    record->quota = (uint32_t) wire_sample_u64();
    record->max_kv = (uint32_t) wire_sample_u64();
    record->n_items = test_below (4) ? 1 + test_below (100) : KV_ITEMS_MAX;
    for (uint32_t i = 0; i < record->n_items; i++)
        record->items[i] = (uint8_t) test_random();
}

static void s_name_branch (rec_t *record)
{
    wire_sample_gtrid (&record->gtrid);
    wire_sample_name (record->rm);
    record->token = wire_sample_u64();
}

static void s_record (rec_t *record, rec_type_t type)
{
    memset (record, 0, sizeof *record); /* the whole is compared, with its padding */
    record->type = (uint8_t) type;
    wire_sample_epoch (&record->epoch);
    record->time_ms = wire_sample_u64();
    record->clock = wire_sample_u64();
    switch (type) {
    case REC_FORMAT:
        record->format.cluster = wire_sample_u64() | 1;
        record->format.version = test_below (3);
        break;
    case REC_MEMBERS:
        record->disk.number = wire_sample_u64();
        record->disk.replica = (uint32_t) wire_sample_u64();
        record->n_members = 1 + test_below (REPLICAS_MAX);
        for (uint32_t i = 0; i < record->n_members; i++)
            wire_sample_member (&record->members[i]);
        break;
    case REC_SESSION_OPEN:
        record->session = wire_sample_u64();
        record->session_open.nonce = wire_sample_u64();
        record->session_open.principal = wire_sample_u64();
        break;
    case REC_SESSION_CLOSE:
        record->session = wire_sample_u64() | 1;
        record->session_close.slot = wire_sample_u64();
        break;
    case REC_LOW_WATER:
        record->session = wire_sample_u64() | 1;
        record->low_water.low = wire_sample_u64();
        record->low_water.known = wire_sample_u64();
        record->low_water.unsure = test_below (2);
        break;
    case REC_COMMIT:
        wire_sample_gtrid (&record->gtrid);
        s_branches (record, 0);
        s_items (record);
        record->commit.by_operator = test_below (2);
        record->commit.slot = wire_sample_u64();
        break;
    case REC_ABORT:
        wire_sample_gtrid (&record->gtrid);
        record->abort.multi_branch = test_below (2);
        s_branches (record, 0);
        break;
    case REC_END:
        wire_sample_gtrid (&record->gtrid);
        record->end.marked = (uint32_t) wire_sample_u64();
        record->end.slot = wire_sample_u64();
        break;
    case REC_HEURISTIC:
        s_name_branch (record);
        record->heuristic.heur = (uint8_t) test_below (HEUR_HAZARD + 1);
        record->heuristic.unseen = test_below (2);
        record->heuristic.marked = (uint32_t) test_below (2);
        wire_sample_text (record->heuristic.text, TEXT_MAX);
        break;
    case REC_INTENT:
        s_name_branch (record);
        s_branches (record, 1);
        break;
    case REC_ELECTED:
    case REC_PRE_DECIDED:
        wire_sample_gtrid (&record->gtrid);
        record->participant.number = wire_sample_u64() | 1;
        record->participant.vote = (uint8_t) test_below (VOTE_NO_NOT_FINAL + 1);
        s_branches (record, 0);
        break;
    case REC_AGE:
        record->age.max_history = wire_sample_u64();
        break;
    case REC_SWEPT:
        wire_sample_name (record->rm);
        record->swept.slot = wire_sample_u64();
        break;
    case REC_AGENT:
        wire_sample_name (record->rm);
        wire_sample_name (record->agent.name);
        record->agent.database = wire_sample_u64() | 1;
        record->agent.slot = wire_sample_u64();
        record->agent.consent = test_below (2);
        break;
    case REC_KV:
        record->session = wire_sample_u64();
        record->kv.number = wire_sample_u64();
        record->kv.low = wire_sample_u64();
        record->kv.lease_ms = (uint32_t) wire_sample_u64();
        s_items (record);
        break;
    case REC_LAPSE:
        record->session = wire_sample_u64() | 1;
        break;
    case REC_BARRIER:
        record->barrier.number = wire_sample_u64();
        break;
    case REC_LOSS:
        record->loss.since_ms = wire_sample_u64();
        break;
    case REC_WITNESS:
        record->witness.nonce = wire_sample_u64();
        break;
    case REC_COPY:
        wire_sample_name (record->rm);
        wire_sample_name (record->copy.name);
        record->copy.lock = wire_sample_u64() | 1;
        record->copy.slot = wire_sample_u64();
        break;
    case REC_ACKNOWLEDGE:
        record->acknowledge.slot = wire_sample_u64() | 1;
        break;
    case REC_DAMAGE:
        wire_sample_gtrid (&record->gtrid);
        wire_sample_name (record->rm);
        wire_sample_name (record->damage.name);
        record->damage.number = 1 + test_below (5);
        record->damage.since_ms = wire_sample_u64();
        break;
    case REC_NOOP:
    case REC_NONE:
    case REC_TYPES:
        break;
    }
}

/* Some numbers are no longer in use. */
static bool s_is_used (rec_type_t type)
{
    return *rec_name (type) != '?';
}

static void s_records_survive_the_round_trip (void **state)
{
    (void) state;
    uint8_t bytes[RECORD_MAX];
    for (rec_type_t type = 1; type < REC_TYPES; type++) {
        for (int i = 0; i < 200 && s_is_used (type); i++) {
            rec_t record, back;
            s_record (&record, type);
            memset (&back, 0x55, sizeof back);
            size_t size = record_codec.encode (&record, bytes);
            assert_true (size > 0 && size <= RECORD_MAX);
            assert_true (record_codec.decode (bytes, size, &back));
            assert_memory_equal (&record, &back, offsetof (rec_t, branches));
            assert_memory_equal (record.branches, back.branches, record.n_branches * sizeof *record.branches);
            assert_memory_equal (record.members, back.members, record.n_members * sizeof *record.members);
            assert_memory_equal (record.items, back.items, record.n_items);
        }
    }
}

/* The digests of all replicas are taken over these bytes. */
static void s_equal_records_have_equal_bytes (void **state)
{
    (void) state;
    uint8_t a[RECORD_MAX], b[RECORD_MAX];
    for (int i = 0; i < 200; i++) {
        rec_t record, copy;
        s_record (&record, REC_COMMIT);
        if (i % 2)
            record.epoch = (epoch_t){0};
        memset (&copy, 0xff, sizeof copy); /* other bytes in its padding, and in the fields of other types */
        copy.type = record.type;
        copy.n_branches = record.n_branches;
        copy.epoch.round = record.epoch.round;
        copy.epoch.replica = record.epoch.replica;
        copy.time_ms = record.time_ms;
        copy.clock = record.clock;
        copy.quota = record.quota;
        copy.max_kv = record.max_kv;
        copy.commit.by_operator = record.commit.by_operator;
        copy.commit.slot = record.commit.slot;
        copy.n_items = record.n_items;
        memcpy (copy.items, record.items, record.n_items);
        copy.gtrid.cluster = record.gtrid.cluster;
        copy.gtrid.session = record.gtrid.session;
        copy.gtrid.n = record.gtrid.n;
        copy.gtrid.mode = record.gtrid.mode;
        copy.gtrid.recorded = record.gtrid.recorded;
        memcpy (copy.branches, record.branches, sizeof copy.branches);
        size_t size = record_codec.encode (&record, a);
        assert_int_equal (record_codec.encode (&copy, b), size);
        assert_memory_equal (a, b, size);
    }
}

/* The bytes of one record, so that logs of earlier versions stay readable. */
static void s_the_format_does_not_change (void **state)
{
    (void) state;
    static const uint8_t expected[] = {
        0x0a, 0x10, 0x09, 0x2e, 0x9c, 0x3a, 0x7f, 0,    0,
        0,    0,    0x10, 0xd2, 0x09, 0x18, 0x07, 0x20, 0x70, /* gtrid */
        0x22, 0x04, 0x08, 0x03, 0x10, 0x01,                   /* epoch */
        0x28, 0x07,                                           /* END */
        0x30, 0x80, 0x01,                                     /* time */
        0x50, 0x05,                                           /* marked */
    };
    rec_t record = {.type = REC_END,
                    .gtrid = {.cluster = 0x7f3a9c2e, .session = 0x4d2, .n = 7, .mode = MODE_2PC},
                    .epoch = {.round = 3, .replica = 1},
                    .time_ms = 128,
                    .end.marked = 5};
    uint8_t bytes[RECORD_MAX];
    assert_int_equal (record_codec.encode (&record, bytes), sizeof expected);
    assert_memory_equal (bytes, expected, sizeof expected);
}

static void s_incomplete_records_are_refused (void **state)
{
    (void) state;
    uint8_t bytes[RECORD_MAX];
    rec_t record;
    for (int type = 0; type <= REC_TYPES; type++) {
        Txcoord__Record wire = TXCOORD__RECORD__INIT;
        wire.type = (Txcoord__RecordType) type;
        size_t size = txcoord__record__pack (&wire, bytes);
        assert_int_equal (record_codec.decode (bytes, size, &record),
                          type == REC_BARRIER || type == REC_SESSION_OPEN || type == REC_NOOP ||
                              type == REC_AGE || type == REC_LOSS || type == REC_WITNESS);
    }
}

/* Decodes a copy of exactly that size. */
static bool s_decode (const uint8_t *bytes, size_t size)
{
    uint8_t *copy = malloc (size ? size : 1);
    rec_t record;
    if (size)
        memcpy (copy, bytes, size);
    bool good = record_codec.decode (copy, size, &record);
    uint8_t again[RECORD_MAX];
    if (good) /* Every record that the decoder accepts must be encodable again. */
        assert_true (record_codec.encode (&record, again));
    free (copy);
    return good;
}

static void s_damaged_records_are_survived (void **state)
{
    (void) state;
    uint8_t bytes[RECORD_MAX];
    for (rec_type_t type = 1; type < REC_TYPES; type++) {
        rec_t record;
        if (!s_is_used (type))
            continue;
        s_record (&record, type);
        if (record.n_branches > 2)
            record.n_branches = 2;
        record.n_items = 20;
        size_t size = record_codec.encode (&record, bytes);
        for (size_t cut = 0; cut < size; cut++)
            s_decode (bytes, cut);
        for (size_t bit = 0; bit < size * 8; bit++) {
            bytes[bit / 8] ^= (uint8_t) (1 << bit % 8);
            s_decode (bytes, size);
            bytes[bit / 8] ^= (uint8_t) (1 << bit % 8);
        }
    }
    for (int i = 0; i < 50000; i++) {
        size_t size = test_below (300);
        for (size_t j = 0; j < size; j++)
            bytes[j] = (uint8_t) test_random();
        s_decode (bytes, size);
    }
    static uint8_t large[RECORD_MAX + 1];
    assert_false (s_decode (large, sizeof large));
    assert_false (s_decode (large, 0));
}

static void s_entry_header_survives_the_round_trip (void **state)
{
    (void) state;
    static const uint8_t expected[] = {3, 5, 0x88, 0x77, 0x66, 0x55, 0x44, 0x33, 0x22, 0x11, 2,  1,
                                       0, 0, 0,    0,    0,    0,    4,    3,    0,    0,    'v'};
    uint8_t bytes[ENTRY_MAX], value[] = "v";
    entry_t entry = {.form = ENTRY_LEARNED,
                     .kind = REC_COMMIT,
                     .slot = 0x1122334455667788,
                     .epoch = {.round = 0x102, .replica = 0x304},
                     .bytes = value,
                     .size = 1},
            back;
    assert_int_equal (entry_pack (&entry, bytes), sizeof expected);
    assert_memory_equal (bytes, expected, sizeof expected);
    assert_true (entry_unpack (bytes, sizeof expected, &back));
    assert_true (back.slot == 0x1122334455667788);
    assert_int_equal (epoch_compare (entry.epoch, back.epoch), 0);
    assert_int_equal (back.form, ENTRY_LEARNED);
    assert_int_equal (back.kind, REC_COMMIT);
    assert_int_equal (back.size, 1);
    assert_memory_equal (back.bytes, "v", 1);

    entry.size = 0;
    assert_int_equal (entry_pack (&entry, bytes), ENTRY_HEADER);
    assert_true (entry_unpack (bytes, ENTRY_HEADER, &back));
    assert_int_equal (back.size, 0);
    for (size_t cut = 0; cut < ENTRY_HEADER; cut++)
        assert_false (entry_unpack (bytes, cut, &back));
    assert_false (entry_unpack (bytes, ENTRY_MAX + 1, &back));
    bytes[0] = ENTRY_FORMS;
    assert_false (entry_unpack (bytes, ENTRY_HEADER, &back));
}

int main (void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test (s_records_survive_the_round_trip),
        cmocka_unit_test (s_equal_records_have_equal_bytes),
        cmocka_unit_test (s_the_format_does_not_change),
        cmocka_unit_test (s_incomplete_records_are_refused),
        cmocka_unit_test (s_damaged_records_are_survived),
        cmocka_unit_test (s_entry_header_survives_the_round_trip),
    };
    return cmocka_run_group_tests_name ("wire codec", tests, NULL, NULL);
}
