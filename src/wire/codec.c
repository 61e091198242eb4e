#include "wire/codec.h"

#include <string.h>

#include "base/check.h"
#include "wire/arena.h"
#include "wire/shape.h"

/* On the stack: records are small and bounded, so decoding one never asks the heap. */
enum { SCRATCH = 48 << 10 };

static size_t s_encode (const shape_t *shape, const void *core, uint8_t *bytes)
{
    _Alignas(max_align_t) uint8_t scratch[SCRATCH];
    arena_t arena;
    size_t list_size = 0;
    arena_init (&arena, scratch, sizeof scratch);
    ProtobufCMessage *wire = shape_store (shape, core, &arena);
    ASSERT (wire != NULL);
    /* What could not be read back must never reach the log. */
    ASSERT (shape_check (shape, wire, &list_size));
    ASSERT (protobuf_c_message_get_packed_size (wire) <= RECORD_MAX);
    return protobuf_c_message_pack (wire, bytes);
}

/* head: bytes of core in front of its lists, whose elements are zeroed one by one: the lists are most of it.
 */
static bool s_decode (const shape_t *shape, size_t head, const uint8_t *bytes, size_t size, void *core)
{
    _Alignas(max_align_t) uint8_t scratch[SCRATCH];
    arena_t arena;
    size_t list_size = 0;
    if (size == 0 || size > RECORD_MAX)
        return false;
    arena_init (&arena, scratch, sizeof scratch);
    const ProtobufCMessage *wire =
        protobuf_c_message_unpack (shape->descriptor, &arena.allocator, size, bytes);
    memset (core, 0, head);
    return wire && shape_check (shape, wire, &list_size) && shape_load (shape, wire, core, NULL);
}

/* --- records of the log -------------------------------------------------------- */

/* What a record of each type cannot be without. */
static bool s_record_is_whole (const rec_t *record)
{
    switch ((rec_type_t) record->type) {
    case REC_FORMAT:
        return record->cluster != 0;
    case REC_SESSION_CLOSE:
    case REC_LAPSE:
    case REC_MARK:
        return record->session != 0;
    case REC_COMMIT:
    case REC_ABORT:
    case REC_END:
        return !gtrid_is_none (&record->gtrid);
    case REC_ELECTED:
    case REC_PRE_DECIDED:
        return !gtrid_is_none (&record->gtrid) && record->number != 0;
    case REC_HEURISTIC:
        return !gtrid_is_none (&record->gtrid) && record->rm[0];
    case REC_INTENT:
    case REC_VOTE:
        return !gtrid_is_none (&record->gtrid) && record->rm[0] && record->n_branches > 0;
    case REC_MEMBERS:
        return record->n_members > 0 || record->nonce != 0;
    case REC_NAMES:
        return record->n_items > 0;
    case REC_LOSS:
        return record->number != 0;
    case REC_AGENT:
        return record->agent[0] && (!record->rm[0] || record->number != 0);
    case REC_BARRIER:
    case REC_SESSION_OPEN:
    case REC_NOOP:
    case REC_AGE:
        return true;
    case REC_NONE:
    case REC_TYPES:
        break;
    }
    return false;
}

static size_t s_record_encode (const rec_t *record, uint8_t *bytes)
{
    ASSERT (s_record_is_whole (record));
    return s_encode (shape_record, record, bytes);
}

static bool s_record_decode (const uint8_t *bytes, size_t size, rec_t *record)
{
    return s_decode (shape_record, offsetof (rec_t, branches), bytes, size, record) &&
           s_record_is_whole (record);
}

const codec_t record_codec = {.encode = s_record_encode, .decode = s_record_decode};

/* --- entries of the journal ------------------------------------------------------ */

static bool s_journal_is_whole (const jrec_t *record)
{
    switch ((journal_kind_t) record->kind) {
    case JOURNAL_IDENTITY:
    case JOURNAL_LOST:
        return record->rm[0];
    case JOURNAL_COMMITTING:
    case JOURNAL_ONE_PHASE:
    case JOURNAL_HEURISTIC:
    case JOURNAL_FORGET:
    case JOURNAL_OWNER:
    case JOURNAL_COMMITTED:
    case JOURNAL_MEMBER:
        return !gtrid_is_none (&record->gtrid) && record->rm[0];
    case JOURNAL_EPOCH:
    case JOURNAL_LATCH:
    case JOURNAL_BIRTH:
        return true;
    case JOURNAL_NONE:
    case JOURNAL_KINDS:
        break;
    }
    return false;
}

static size_t s_journal_encode (const jrec_t *record, uint8_t *bytes)
{
    ASSERT (s_journal_is_whole (record));
    return s_encode (shape_journal, record, bytes);
}

static bool s_journal_decode (const uint8_t *bytes, size_t size, jrec_t *record)
{
    return s_decode (shape_journal, offsetof (jrec_t, branches), bytes, size, record) &&
           s_journal_is_whole (record);
}

const journal_codec_t journal_codec = {.encode = s_journal_encode, .decode = s_journal_decode};

/* --- what a log holds for a slot --------------------------------------------------- */

static void s_put (uint8_t *bytes, uint64_t value, unsigned size)
{
    for (unsigned i = 0; i < size; i++)
        bytes[i] = (uint8_t) (value >> 8 * i);
}

static uint64_t s_get (const uint8_t *bytes, unsigned size)
{
    uint64_t value = 0;
    for (unsigned i = 0; i < size; i++)
        value |= (uint64_t) bytes[i] << 8 * i;
    return value;
}

size_t entry_pack (const entry_t *entry, uint8_t *bytes)
{
    ASSERT (entry->size <= RECORD_MAX);
    s_put (bytes, entry->form, 1);
    s_put (bytes + 1, entry->kind, 1);
    s_put (bytes + 2, entry->slot, 8);
    s_put (bytes + 10, entry->epoch.round, 8);
    s_put (bytes + 18, entry->epoch.replica, 4);
    if (entry->size)
        memcpy (bytes + ENTRY_HEADER, entry->bytes, entry->size);
    return ENTRY_HEADER + entry->size;
}

bool entry_unpack (const uint8_t *bytes, size_t size, entry_t *entry)
{
    if (size < ENTRY_HEADER || size > ENTRY_MAX || bytes[0] == 0 || bytes[0] >= ENTRY_FORMS)
        return false;
    *entry = (entry_t){
        .form = bytes[0],
        .kind = bytes[1],
        .slot = s_get (bytes + 2, 8),
        .epoch = {s_get (bytes + 10, 8), (uint32_t) s_get (bytes + 18, 4)},
        .size = (uint32_t) (size - ENTRY_HEADER),
        .bytes = (uint8_t *) (uintptr_t) (bytes + ENTRY_HEADER), /* only read */
    };
    return true;
}
