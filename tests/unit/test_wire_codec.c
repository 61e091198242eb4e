/* src/wire: records of the log, entries of the journal, and the header of a log's entry. */
#include "test.h"

#include "wire/codec.h"
#include "wire/txcoord.pb-c.h"
#include "wire_sample.h"

/* No record has the endpoint of a branch's agent. */
static void s_branch (branch_ref_t *branch)
{
    wire_sample_branch (branch);
    memset (branch->endpoint, 0, sizeof branch->endpoint);
}

static void s_record (rec_t *record, rec_type_t type)
{
    memset (record, 0, sizeof *record); /* the whole is compared, with its padding */
    record->type = (uint8_t) type;
    record->heur = (uint8_t) test_below (HEUR_HAZARD + 1);
    record->count = test_below (BRANCHES_MAX + 1);
    wire_sample_epoch (&record->epoch);
    record->time_ms = wire_sample_u64();
    record->clock = wire_sample_u64();
    record->cluster = wire_sample_u64() | 1;
    record->nonce = wire_sample_u64();
    record->session = wire_sample_u64() | 1;
    record->low = wire_sample_u64();
    record->token = wire_sample_u64();
    wire_sample_gtrid (&record->gtrid);
    wire_sample_name (record->rm);
    wire_sample_name (record->agent);
    wire_sample_text (record->text, TEXT_MAX);
    record->n_branches = type == REC_VOTE || type == REC_INTENT ? 1 + test_below (BRANCHES_MAX)
                                                                : test_below (BRANCHES_MAX + 1);
    for (uint32_t i = 0; i < record->n_branches; i++)
        s_branch (&record->branches[i]);
    record->vote = (uint8_t) test_below (VOTE_NO_NOT_FINAL + 1);
    record->number = wire_sample_u64() | 1;
    record->n_members = 1 + test_below (REPLICAS_MAX);
    for (uint32_t i = 0; i < record->n_members; i++)
        wire_sample_member (&record->members[i]);
    record->quota = (uint32_t) wire_sample_u64();
    record->max_names = (uint32_t) wire_sample_u64();
    record->n_items = test_below (4) ? 1 + test_below (100) : NAME_ITEMS_MAX;
    for (uint32_t i = 0; i < record->n_items; i++)
        record->items[i] = (uint8_t) test_random();
}

static void s_entry (jrec_t *entry, journal_kind_t kind)
{
    memset (entry, 0, sizeof *entry);
    entry->kind = (uint8_t) kind;
    entry->heur = (uint8_t) test_below (HEUR_HAZARD + 1);
    entry->code = (int32_t) wire_sample_u64();
    entry->cluster = wire_sample_u64();
    entry->token = wire_sample_u64();
    wire_sample_epoch (&entry->epoch);
    wire_sample_gtrid (&entry->gtrid);
    entry->slot = wire_sample_u64();
    wire_sample_name (entry->rm);
    wire_sample_text (entry->text, EVIDENCE_MAX);
    entry->vote = (uint8_t) test_below (VOTE_NO_NOT_FINAL + 1);
    entry->flags = (uint32_t) wire_sample_u64();
    entry->number = wire_sample_u64();
    entry->attempt = wire_sample_u64();
    entry->n_branches = test_below (BRANCHES_MAX + 1);
    for (uint32_t i = 0; i < entry->n_branches; i++) { /* members: their agents' endpoints, no evidence */
        wire_sample_branch (&entry->branches[i]);
        memset (entry->branches[i].evidence, 0, sizeof entry->branches[i].evidence);
        entry->branches[i].vote_epoch = (epoch_t){0, 0};
        entry->branches[i].vote = 0;
        entry->branches[i].count = 0;
    }
}

/* Some numbers are no longer in use. */
static bool s_is_used (unsigned type, bool journal)
{
    return *(journal ? journal_name ((journal_kind_t) type) : rec_name ((rec_type_t) type)) != '?';
}

static void s_records_survive_the_round_trip (void **state)
{
    (void) state;
    uint8_t bytes[RECORD_MAX];
    for (rec_type_t type = 1; type < REC_TYPES; type++) {
        for (int i = 0; i < 200 && s_is_used (type, false); i++) {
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

static void s_entries_survive_the_round_trip (void **state)
{
    (void) state;
    uint8_t bytes[RECORD_MAX];
    for (journal_kind_t kind = 1; kind < JOURNAL_KINDS; kind++) {
        for (int i = 0; i < 200 && s_is_used (kind, true); i++) {
            jrec_t entry, back;
            s_entry (&entry, kind);
            memset (&back, 0x55, sizeof back);
            size_t size = journal_codec.encode (&entry, bytes);
            assert_true (size > 0 && size <= RECORD_MAX);
            assert_true (journal_codec.decode (bytes, size, &back));
            assert_memory_equal (&entry, &back, offsetof (jrec_t, branches));
            assert_memory_equal (entry.branches, back.branches, entry.n_branches * sizeof *entry.branches);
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
        memset (&copy, 0xff, sizeof copy); /* other bytes in its padding */
        copy.type = record.type;
        copy.heur = record.heur;
        copy.count = record.count;
        copy.n_branches = record.n_branches;
        copy.n_members = record.n_members;
        for (uint32_t k = 0; k < record.n_members; k++) {
            copy.members[k].id = record.members[k].id;
            copy.members[k].disk = record.members[k].disk;
            memcpy (copy.members[k].endpoint, record.members[k].endpoint, sizeof copy.members[k].endpoint);
        }
        copy.epoch.round = record.epoch.round;
        copy.epoch.replica = record.epoch.replica;
        copy.time_ms = record.time_ms;
        copy.clock = record.clock;
        copy.cluster = record.cluster;
        copy.nonce = record.nonce;
        copy.session = record.session;
        copy.low = record.low;
        copy.token = record.token;
        copy.vote = record.vote;
        copy.quota = record.quota;
        copy.max_names = record.max_names;
        copy.n_items = record.n_items;
        memcpy (copy.items, record.items, record.n_items);
        copy.number = record.number;
        copy.gtrid.cluster = record.gtrid.cluster;
        copy.gtrid.session = record.gtrid.session;
        copy.gtrid.n = record.gtrid.n;
        copy.gtrid.mode = record.gtrid.mode;
        copy.gtrid.recorded = record.gtrid.recorded;
        strcpy (copy.rm, record.rm);
        strcpy (copy.agent, record.agent);
        strcpy (copy.text, record.text);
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
        0x60, 0x07,                                           /* END */
        0x70, 0x80, 0x01,                                     /* time */
    };
    rec_t record = {.type = REC_END,
                    .gtrid = {.cluster = 0x7f3a9c2e, .session = 0x4d2, .n = 7, .mode = MODE_2PC},
                    .epoch = {.round = 3, .replica = 1},
                    .time_ms = 128};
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
                              type == REC_AGE);
    }
    jrec_t entry;
    for (int kind = 0; kind <= JOURNAL_KINDS; kind++) {
        Txcoord__JournalEntry wire = TXCOORD__JOURNAL_ENTRY__INIT;
        wire.kind = (Txcoord__JournalKind) kind;
        size_t size = txcoord__journal_entry__pack (&wire, bytes);
        assert_int_equal (journal_codec.decode (bytes, size, &entry),
                          kind == JOURNAL_EPOCH || kind == JOURNAL_LATCH || kind == JOURNAL_BIRTH);
    }
}

/* Decodes a copy of exactly that size. */
static bool s_decode (const uint8_t *bytes, size_t size, bool journal)
{
    uint8_t *copy = malloc (size ? size : 1);
    rec_t record;
    jrec_t entry;
    if (size)
        memcpy (copy, bytes, size);
    bool good =
        journal ? journal_codec.decode (copy, size, &entry) : record_codec.decode (copy, size, &record);
    uint8_t again[RECORD_MAX];
    if (good) /* what is believed can be written again */
        assert_true (journal ? journal_codec.encode (&entry, again) : record_codec.encode (&record, again));
    free (copy);
    return good;
}

static void s_damaged_records_are_survived (void **state)
{
    (void) state;
    uint8_t bytes[RECORD_MAX];
    for (int journal = 0; journal <= 1; journal++) {
        for (unsigned type = 1; type < (journal ? (unsigned) JOURNAL_KINDS : (unsigned) REC_TYPES); type++) {
            rec_t record;
            jrec_t entry;
            if (!s_is_used (type, journal))
                continue;
            s_record (&record, (rec_type_t) (type < REC_TYPES ? type : 1));
            s_entry (&entry, (journal_kind_t) (type < JOURNAL_KINDS ? type : 1));
            if (record.n_branches > 2)
                record.n_branches = 2;
            record.n_items = 20;
            if (entry.n_branches > 2)
                entry.n_branches = 2;
            size_t size =
                journal ? journal_codec.encode (&entry, bytes) : record_codec.encode (&record, bytes);
            for (size_t cut = 0; cut < size; cut++)
                s_decode (bytes, cut, journal);
            for (size_t bit = 0; bit < size * 8; bit++) {
                bytes[bit / 8] ^= (uint8_t) (1 << bit % 8);
                s_decode (bytes, size, journal);
                bytes[bit / 8] ^= (uint8_t) (1 << bit % 8);
            }
        }
    }
    for (int i = 0; i < 50000; i++) {
        size_t size = test_below (300);
        for (size_t j = 0; j < size; j++)
            bytes[j] = (uint8_t) test_random();
        s_decode (bytes, size, i % 2);
    }
    static uint8_t large[RECORD_MAX + 1];
    assert_false (s_decode (large, sizeof large, false));
    assert_false (s_decode (large, 0, false));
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
        cmocka_unit_test (s_entries_survive_the_round_trip),
        cmocka_unit_test (s_equal_records_have_equal_bytes),
        cmocka_unit_test (s_the_format_does_not_change),
        cmocka_unit_test (s_incomplete_records_are_refused),
        cmocka_unit_test (s_damaged_records_are_survived),
        cmocka_unit_test (s_entry_header_survives_the_round_trip),
    };
    return cmocka_run_group_tests_name ("wire codec", tests, NULL, NULL);
}
