/* SPDX-License-Identifier: Apache-2.0 */
/* src/wire: every message survives encoding and decoding unchanged, and stays within the size limits. */
#include "../test.h"

#include <malloc.h>

#include "base/version.h"
#include "core/protocol/markers.h"
#include "wire/frame.h"
#include "wire/txcoord.pb-c.h"
#include "wire_sample.h"

/* --- what goes in comes out --------------------------------------------------- */

typedef struct expected {
    const wire_sample_t *samples;
    size_t count;
} expected_t;

static void s_compare (void *arg, const msg_t *message)
{
    expected_t *expected = arg;
    wire_sample_assert_equal (message, &expected->samples[expected->count++].message);
}

static void s_every_type_survives_the_round_trip (void **state)
{
    (void) state;
    frame_t *frame = frame_new();
    frame_reader_t *reader = frame_reader_new();
    wire_sample_t *sample = malloc (sizeof *sample);
    for (msg_type_t type = 1; type < MSG_TYPES; type = wire_sample_next (type)) {
        for (int i = 0; i < 300; i++) {
            wire_sample_fill (sample, type);
            frame_reset (frame);
            assert_int_equal (frame_add (frame, &sample->message), TXC_OK);
            size_t size;
            const void *bytes = frame_data (frame, &size);
            expected_t expected = {.samples = sample};
            assert_int_equal (frame_reader_read (reader, bytes, size, s_compare, &expected), TXC_OK);
            assert_int_equal (expected.count, 1);
            wire_sample_fini (sample);
        }
    }
    free (sample);
    frame_reader_destroy (&reader);
    frame_destroy (&frame);
}

static void s_frame_keeps_the_order_of_messages (void **state)
{
    (void) state;
    enum { MESSAGES = 200 };
    frame_t *frame = frame_new();
    wire_sample_t *samples = malloc (MESSAGES * sizeof *samples);
    size_t count = 0;
    for (; count < MESSAGES; count++) {
        wire_sample_fill (&samples[count], wire_sample_type());
        int rc = frame_add (frame, &samples[count].message);
        if (rc == TXC_OK)
            continue;
        assert_int_equal (rc, TXC_ELIMIT);
        wire_sample_fini (&samples[count]);
        break;
    }
    assert_true (count > 20);
    assert_int_equal (frame_count (frame), count);
    size_t size;
    const void *bytes = frame_data (frame, &size);
    assert_true (size <= FRAME_BATCH_MAX);
    expected_t expected = {.samples = samples};
    assert_int_equal (frame_read (bytes, size, s_compare, &expected), TXC_OK);
    assert_int_equal (expected.count, count);
    for (size_t i = 0; i < count; i++)
        wire_sample_fini (&samples[i]);
    free (samples);
    frame_destroy (&frame);
}

static void s_keep_body (void *arg, const msg_t *message)
{
    *(blob_t **) arg = blob_ref (message->body);
}

static void s_body_outlives_the_visit (void **state)
{
    (void) state;
    frame_t *frame = frame_new();
    msg_t message = {.type = MSG_ADMIN, .body = blob_new ("status", 6)};
    assert_int_equal (frame_add (frame, &message), TXC_OK);
    blob_destroy (&message.body);
    size_t size;
    const void *bytes = frame_data (frame, &size);
    blob_t *kept = NULL;
    assert_int_equal (frame_read (bytes, size, s_keep_body, &kept), TXC_OK);
    frame_destroy (&frame);
    assert_int_equal (blob_size (kept), 6);
    assert_memory_equal (blob_data (kept), "status", 6);
    blob_destroy (&kept);
}

/* --- limits of a frame ----------------------------------------------------------- */

static void s_count (void *arg, const msg_t *message)
{
    (void) message;
    (*(size_t *) arg)++;
}

static size_t s_read_count (frame_t *frame)
{
    size_t size, count = 0;
    const void *bytes = frame_data (frame, &size);
    assert_int_equal (frame_read (bytes, size, s_count, &count), TXC_OK);
    return count;
}

/* The fields that may not be empty. */
static void s_fill_required (msg_t *message)
{
    if (message->type == MSG_AGENT_HELLO)
        memcpy (message->agent_hello.agent, "a", 2);
    else if (message->type == MSG_DEADLOCK)
        message->deadlock.other = message->gtrid;
    else if (message->type == MSG_KV_READ)
        message->kv_read.what = READ_ENTRY;
    else if (message->type == MSG_RESERVATION_NOTICE)
        message->reservation_notice.reservation = 1;
    else if (message->type >= MSG_PAXOS_PREVOTE && message->type <= MSG_PAXOS_JOIN)
        message->paxos.replica = 1;
}

/* Whatever a frame takes its reader must be able to read: the smallest messages ask for the most memory per
 * byte. */
static void s_full_frames_can_be_read (void **state)
{
    (void) state;
    frame_t *frame = frame_new();
    wire_sample_t *sample = malloc (sizeof *sample);
    for (msg_type_t type = 1; type < MSG_TYPES; type = wire_sample_next (type)) {
        size_t count = 0;
        if (strcmp (msg_name (type), "?") == 0)
            continue; /* a number that is left out */
        memset (sample, 0, sizeof *sample);
        sample->message.type = (uint8_t) type;
        sample->message.gtrid = (gtrid_t){1, 1, 1, MODE_2PC, false};
        memcpy (sample->message.rm, "r", 2);
        s_fill_required (&sample->message);
        frame_reset (frame);
        while (frame_add (frame, &sample->message) == TXC_OK)
            count++;
        assert_int_equal (count, FRAME_MESSAGES_MAX);
        assert_int_equal (s_read_count (frame), count);

        wire_sample_fill (sample, type);
        frame_reset (frame);
        for (count = 0; frame_add (frame, &sample->message) == TXC_OK;)
            count++;
        assert_true (count >= 2);
        assert_int_equal (s_read_count (frame), count);
        wire_sample_fini (sample);
    }
    free (sample);
    frame_destroy (&frame);
}

static void s_frame_of_the_largest_body_can_be_read (void **state)
{
    (void) state;
    frame_t *frame = frame_new();
    wire_sample_t *sample = malloc (sizeof *sample);
    wire_sample_fill (sample, MSG_EXEC_REPLY);
    blob_destroy (&sample->message.body);
    sample->message.body = blob_new (NULL, BODY_MAX);
    memset (blob_edit (sample->message.body), 'x', BODY_MAX);
    assert_int_equal (frame_add (frame, &sample->message), TXC_OK);
    assert_int_equal (s_read_count (frame), 1);
    assert_int_equal (frame_add (frame, &sample->message), TXC_ELIMIT);
    assert_int_equal (frame_count (frame), 1);

    blob_destroy (&sample->message.body);
    sample->message.body = blob_new (NULL, BODY_MAX + 1);
    memset (blob_edit (sample->message.body), 'x', BODY_MAX + 1);
    frame_reset (frame);
    assert_int_equal (frame_add (frame, &sample->message), TXC_EINVAL);
    assert_int_equal (frame_count (frame), 0);
    wire_sample_fini (sample);
    free (sample);
    frame_destroy (&frame);
}

/* A process keeps many frames for reuse, and each of them has carried a large message at some time. */
static void s_reset_frame_gives_its_memory_back (void **state)
{
    (void) state;
    enum { LARGE = 1 << 20, MOST_KEPT = 32 << 10 };
    frame_t *frame = frame_new();
    wire_sample_t *sample = malloc (sizeof *sample);
    wire_sample_fill (sample, MSG_EXEC_REPLY);
    blob_destroy (&sample->message.body);
    sample->message.body = blob_new (NULL, LARGE);
    memset (blob_edit (sample->message.body), 'x', LARGE);
    assert_int_equal (frame_add (frame, &sample->message), TXC_OK);

    size_t size;
    frame_reset (frame);
    assert_in_range (malloc_usable_size ((void *) (uintptr_t) frame_data (frame, &size)), 1, MOST_KEPT);

    wire_sample_fini (sample);
    free (sample);
    frame_destroy (&frame);
}

static void s_frame_of_the_whole_directory_can_be_read (void **state)
{
    (void) state;
    enum { ENTRIES = DIRECTORY_MAX };
    rm_entry_t *entries = calloc (ENTRIES, sizeof *entries);
    for (size_t i = 0; i < ENTRIES; i++) {
        memcpy (entries[i].rm, "r", 2);
        memcpy (entries[i].agent, "a", 2);
        memcpy (entries[i].endpoint, "ipc://a", 8);
    }
    msg_t message = {.type = MSG_DIRECTORY_REPLY,
                     .directory_reply = {.entries = entries, .n_entries = ENTRIES}};
    frame_t *frame = frame_new();
    assert_int_equal (frame_add (frame, &message), TXC_OK);
    assert_int_equal (s_read_count (frame), 1);
    frame_destroy (&frame);
    free (entries);
}

/* A daemon disconnects a peer whose frame exceeds PEER_FRAME_MAX.  The database would never be accepted. */
static void s_the_longest_list_of_markers_is_not_too_large_for_a_daemon (void **state)
{
    (void) state;
    enum { SIZE = MARKERS_MAX * MARKER_SIZE };
    msg_t message = {.type = MSG_SWEEP_REQUEST, .rm = "bank", .body = blob_new (NULL, SIZE)};
    memset (blob_edit (message.body), 1, SIZE);
    frame_t *frame = frame_new();
    assert_int_equal (frame_add (frame, &message), TXC_OK);
    size_t size;
    frame_data (frame, &size);
    assert_in_range (size, SIZE, PEER_FRAME_MAX);
    assert_int_equal (s_read_count (frame), 1);
    frame_destroy (&frame);
    blob_destroy (&message.body);
}

static void s_too_large_frame_is_refused_unread (void **state)
{
    (void) state;
    static const uint8_t one[1];
    size_t count = 0;
    assert_int_equal (frame_read (one, (size_t) FRAME_MAX + 1, s_count, &count), TXC_ELIMIT);
    assert_int_equal (count, 0);
}

/* --- bounds of the fields ---------------------------------------------------------- */

/* A Vote, an Exec and a Commit that are right, in protobuf-c's own structures, for tests to spoil. */
typedef struct wire {
    Txcoord__Frame frame;
    Txcoord__Message messages[4], *message_p[4];
    Txcoord__Gtrid gtrid;
    Txcoord__Error error;
    Txcoord__VoteCast vote;
    Txcoord__Exec exec;
    Txcoord__Commit commit;
    Txcoord__DirectoryReply directory;
    Txcoord__BranchRef branch, *branch_p[BRANCHES_MAX + 1];
    Txcoord__RmEntry entry, *entry_p[DIRECTORY_MAX + 1];
} wire_t;

static ProtobufCBinaryData s_bytes (const char *text)
{
    return (ProtobufCBinaryData){.len = strlen (text), .data = (uint8_t *) (uintptr_t) text};
}

static void s_wire_init (wire_t *wire)
{
    txcoord__frame__init (&wire->frame);
    txcoord__gtrid__init (&wire->gtrid);
    txcoord__error__init (&wire->error);
    txcoord__vote_cast__init (&wire->vote);
    txcoord__exec__init (&wire->exec);
    txcoord__commit__init (&wire->commit);
    txcoord__directory_reply__init (&wire->directory);
    txcoord__branch_ref__init (&wire->branch);
    txcoord__rm_entry__init (&wire->entry);
    wire->gtrid.cluster = wire->gtrid.session = wire->gtrid.n = 1;
    wire->gtrid.mode = TXCOORD__MODE__MODE_2PC;
    wire->vote.gtrid = wire->exec.gtrid = wire->commit.gtrid = &wire->gtrid;
    wire->vote.rm = wire->exec.rm = wire->branch.rm = wire->entry.rm = s_bytes ("bank");
    wire->vote.error = &wire->error;
    wire->entry.agent = s_bytes ("agent");
    wire->entry.endpoint = s_bytes ("ipc://a");
    wire->commit.branches = wire->branch_p;
    wire->commit.n_branches = 2;
    wire->directory.entries = wire->entry_p;
    wire->directory.n_entries = 2;
    for (size_t i = 0; i < sizeof wire->branch_p / sizeof *wire->branch_p; i++)
        wire->branch_p[i] = &wire->branch;
    for (size_t i = 0; i < sizeof wire->entry_p / sizeof *wire->entry_p; i++)
        wire->entry_p[i] = &wire->entry;
    for (size_t i = 0; i < 4; i++) {
        txcoord__message__init (&wire->messages[i]);
        wire->message_p[i] = &wire->messages[i];
    }
    wire->messages[0].kind_case = TXCOORD__MESSAGE__KIND_EXEC;
    wire->messages[0].exec = &wire->exec;
    wire->messages[1].kind_case = TXCOORD__MESSAGE__KIND_COMMIT;
    wire->messages[1].commit = &wire->commit;
    wire->messages[2].kind_case = TXCOORD__MESSAGE__KIND_DIRECTORY_REPLY;
    wire->messages[2].directory_reply = &wire->directory;
    wire->messages[3].kind_case = TXCOORD__MESSAGE__KIND_VOTE;
    wire->messages[3].vote = &wire->vote;
    wire->frame.version = VERSION_WRITES;
    wire->frame.messages = wire->message_p;
    wire->frame.n_messages = 4;
}

static void s_assert_read (const wire_t *wire, int rc)
{
    size_t count = 0, size = txcoord__frame__get_packed_size (&wire->frame);
    uint8_t *bytes = malloc (size);
    txcoord__frame__pack (&wire->frame, bytes);
    assert_int_equal (frame_read (bytes, size, s_count, &count), rc);
    assert_int_equal (count, rc ? 0 : wire->frame.n_messages);
    free (bytes);
}

static wire_t *s_wire;

static int s_setup (void **state)
{
    (void) state;
    s_wire = malloc (sizeof *s_wire);
    s_wire_init (s_wire);
    s_assert_read (s_wire, TXC_OK);
    return 0;
}

static int s_teardown (void **state)
{
    (void) state;
    free (s_wire);
    return 0;
}

/* One spoilt field refuses the whole frame, with none of its messages visited. */
#define SPOILT(statement, rc)                                                                                \
    do {                                                                                                     \
        s_wire_init (s_wire);                                                                                \
        statement;                                                                                           \
        s_assert_read (s_wire, rc);                                                                          \
    } while (0)

static void s_frame_of_another_version_is_refused (void **state)
{
    (void) state;
    SPOILT (s_wire->frame.version = 0, TXC_EVERSION);
    SPOILT (s_wire->frame.version = VERSION_OLDEST - 1, TXC_EVERSION);
    SPOILT (s_wire->frame.version = VERSION_READS + 1, TXC_EVERSION);
}

static void s_message_of_no_kind_is_refused (void **state)
{
    (void) state;
    SPOILT (s_wire->messages[1].kind_case = TXCOORD__MESSAGE__KIND__NOT_SET, TXC_ECORRUPT);
}

static void s_message_of_an_unknown_kind_is_skipped (void **state)
{
    (void) state;
    enum { RESERVED_KIND = 73 };
    uint8_t empty[] = {0};
    ProtobufCMessageUnknownField probe = {RESERVED_KIND, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED, 1, empty};
    s_wire_init (s_wire);
    s_wire->messages[1].kind_case = TXCOORD__MESSAGE__KIND__NOT_SET;
    s_wire->messages[1].base.n_unknown_fields = 1;
    s_wire->messages[1].base.unknown_fields = &probe;

    size_t count = 0, size = txcoord__frame__get_packed_size (&s_wire->frame);
    uint8_t *bytes = malloc (size);
    txcoord__frame__pack (&s_wire->frame, bytes);
    assert_int_equal (frame_read (bytes, size, s_count, &count), TXC_OK);
    assert_int_equal (count, s_wire->frame.n_messages - 1);
    free (bytes);
}

static void s_gtrid_must_be_whole (void **state)
{
    (void) state;
    SPOILT (s_wire->vote.gtrid = NULL, TXC_ECORRUPT);
    SPOILT (s_wire->gtrid.cluster = 0, TXC_ECORRUPT);
    SPOILT (s_wire->gtrid.session = 0, TXC_ECORRUPT);
    SPOILT (s_wire->gtrid.n = 0, TXC_ECORRUPT);
    SPOILT (s_wire->gtrid.mode = TXCOORD__MODE__MODE_NONE, TXC_ECORRUPT);
    SPOILT (s_wire->gtrid.mode = (Txcoord__Mode) 'x', TXC_ECORRUPT);
    SPOILT (s_wire->gtrid.mode = (Txcoord__Mode) (256 + 'p'), TXC_ECORRUPT);
    SPOILT (s_wire->gtrid.mode = (Txcoord__Mode) -1, TXC_ECORRUPT);
}

static void s_names_are_checked (void **state)
{
    (void) state;
    SPOILT (s_wire->vote.rm = s_bytes (""), TXC_ECORRUPT);
    SPOILT (s_wire->vote.rm = s_bytes ("Bank"), TXC_ECORRUPT);
    SPOILT (s_wire->vote.rm = s_bytes ("ba.nk"), TXC_ECORRUPT);
    SPOILT (s_wire->vote.rm = s_bytes ("b'; DROP"), TXC_ECORRUPT);
    SPOILT (s_wire->vote.rm = s_bytes ("a234567890123456789012345678901"), TXC_OK);
    SPOILT (s_wire->vote.rm = s_bytes ("a2345678901234567890123456789012"), TXC_ECORRUPT);
    SPOILT ((s_wire->vote.rm = s_bytes ("bank"), s_wire->vote.rm.len = 5), TXC_ECORRUPT); /* with its NUL */
    SPOILT (s_wire->branch.rm = s_bytes (""), TXC_ECORRUPT);
    SPOILT (s_wire->entry.rm = s_bytes ("/"), TXC_ECORRUPT);
    SPOILT (s_wire->entry.agent = s_bytes ("/"), TXC_ECORRUPT);
    SPOILT (s_wire->error.rm = s_bytes ("%n"), TXC_ECORRUPT);
}

static void s_texts_are_checked (void **state)
{
    (void) state;
    char text[TEXT_MAX + 2];
    memset (text, 'x', sizeof text);
    text[TEXT_MAX + 1] = '\0';
    SPOILT (s_wire->error.text = s_bytes (text), TXC_ECORRUPT);
    text[TEXT_MAX] = '\0';
    SPOILT (s_wire->error.text = s_bytes (text), TXC_OK);
    SPOILT ((s_wire->error.text = s_bytes (text), s_wire->error.text.len++), TXC_ECORRUPT);
    text[LABEL_MAX + 1] = '\0';
    SPOILT (s_wire->commit.label = s_bytes (text), TXC_ECORRUPT);
    SPOILT (s_wire->exec.label = s_bytes (text), TXC_ECORRUPT);
    text[LABEL_MAX] = '\0';
    SPOILT (s_wire->commit.label = s_bytes (text), TXC_OK);
    SPOILT (s_wire->commit.label = s_bytes ("a\nb"), TXC_ECORRUPT);
    SPOILT (s_wire->commit.label = s_bytes ("a\x7f"), TXC_ECORRUPT);
    SPOILT (s_wire->error.sqlstate = s_bytes ("40001"), TXC_OK);
    SPOILT (s_wire->error.sqlstate = s_bytes ("400010"), TXC_ECORRUPT);
    SPOILT (s_wire->error.sqlstate = s_bytes ("4000a"), TXC_ECORRUPT);
    SPOILT (s_wire->entry.endpoint = s_bytes ("tcp://h:1"), TXC_OK);
    SPOILT (s_wire->entry.endpoint = s_bytes ("tcp://h :1"), TXC_ECORRUPT);
    memset (text, 'x', ENDPOINT_MAX);
    text[ENDPOINT_MAX] = '\0';
    SPOILT (s_wire->entry.endpoint = s_bytes (text), TXC_OK);
    text[ENDPOINT_MAX] = 'x';
    text[ENDPOINT_MAX + 1] = '\0';
    SPOILT (s_wire->entry.endpoint = s_bytes (text), TXC_ECORRUPT);
}

static void s_enumerations_are_checked (void **state)
{
    (void) state;
    SPOILT (s_wire->vote.vote = TXCOORD__VOTE__VOTE_NO_NOT_FINAL, TXC_OK);
    SPOILT (s_wire->vote.vote = (Txcoord__Vote) 5, TXC_ECORRUPT);
    SPOILT (s_wire->vote.vote = (Txcoord__Vote) 257, TXC_ECORRUPT);
    SPOILT (s_wire->branch.vote = (Txcoord__Vote) -1, TXC_ECORRUPT);
    SPOILT (s_wire->exec.isolation = TXCOORD__ISOLATION__ISOLATION_SERIALIZABLE, TXC_OK);
    SPOILT (s_wire->exec.isolation = (Txcoord__Isolation) 4, TXC_ECORRUPT);
}

static void s_counts_are_checked (void **state)
{
    (void) state;
    SPOILT (s_wire->commit.n_branches = BRANCHES_MAX, TXC_OK);
    SPOILT (s_wire->commit.n_branches = BRANCHES_MAX + 1, TXC_ECORRUPT);
    SPOILT (s_wire->directory.n_entries = DIRECTORY_MAX, TXC_OK);
    SPOILT (s_wire->directory.n_entries = DIRECTORY_MAX + 1, TXC_ECORRUPT);

    uint8_t *body = malloc (STATEMENT_MAX + 1);
    memset (body, 'x', STATEMENT_MAX + 1);
    ProtobufCBinaryData data = {.len = STATEMENT_MAX, .data = body};
    SPOILT (s_wire->exec.body = data, TXC_OK);
    data.len++;
    SPOILT (s_wire->exec.body = data, TXC_ECORRUPT);
    free (body);
}

static void s_what_could_not_be_read_is_not_sent (void **state)
{
    (void) state;
    frame_t *frame = frame_new();
    msg_t message = {.type = MSG_ENDED, .gtrid = {1, 1, 1, MODE_2PC, false}, .rm = "bank"};
    assert_int_equal (frame_add (frame, &message), TXC_OK);
    message.rm[0] = 'B';
    assert_int_equal (frame_add (frame, &message), TXC_EINVAL);
    message.rm[0] = 'b';
    message.gtrid.mode = 'x';
    assert_int_equal (frame_add (frame, &message), TXC_EINVAL);
    message.gtrid.mode = MODE_2PC;
    message.type = MSG_NONE;
    assert_int_equal (frame_add (frame, &message), TXC_EINVAL);
    message.type = MSG_TYPES;
    assert_int_equal (frame_add (frame, &message), TXC_EINVAL);
    assert_int_equal (frame_count (frame), 1);
    assert_int_equal (s_read_count (frame), 1);
    frame_destroy (&frame);
}

int main (void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test (s_every_type_survives_the_round_trip),
        cmocka_unit_test (s_frame_keeps_the_order_of_messages),
        cmocka_unit_test (s_body_outlives_the_visit),
        cmocka_unit_test (s_full_frames_can_be_read),
        cmocka_unit_test (s_frame_of_the_largest_body_can_be_read),
        cmocka_unit_test (s_reset_frame_gives_its_memory_back),
        cmocka_unit_test (s_frame_of_the_whole_directory_can_be_read),
        cmocka_unit_test (s_the_longest_list_of_markers_is_not_too_large_for_a_daemon),
        cmocka_unit_test (s_too_large_frame_is_refused_unread),
        cmocka_unit_test_setup_teardown (s_frame_of_another_version_is_refused, s_setup, s_teardown),
        cmocka_unit_test_setup_teardown (s_message_of_no_kind_is_refused, s_setup, s_teardown),
        cmocka_unit_test_setup_teardown (s_message_of_an_unknown_kind_is_skipped, s_setup, s_teardown),
        cmocka_unit_test_setup_teardown (s_gtrid_must_be_whole, s_setup, s_teardown),
        cmocka_unit_test_setup_teardown (s_names_are_checked, s_setup, s_teardown),
        cmocka_unit_test_setup_teardown (s_texts_are_checked, s_setup, s_teardown),
        cmocka_unit_test_setup_teardown (s_enumerations_are_checked, s_setup, s_teardown),
        cmocka_unit_test_setup_teardown (s_counts_are_checked, s_setup, s_teardown),
        cmocka_unit_test (s_what_could_not_be_read_is_not_sent),
    };
    return cmocka_run_group_tests_name ("wire frames", tests, NULL, NULL);
}
