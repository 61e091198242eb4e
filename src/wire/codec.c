/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/codec.h"

#include <string.h>

#include "base/bytes.h"
#include "base/check.h"
#include "wire/arena.h"
#include "wire/shape.h"
#include "wire/txcoord.pb-c.h"

/* Records are small and bounded, so a buffer of this size on the stack is enough to decode one. */
enum { SCRATCH = 48 << 10 };

static size_t s_encode (const shape_t *shape, const void *core, uint8_t *bytes)
{
    _Alignas(max_align_t) uint8_t scratch[SCRATCH];
    arena_t arena;
    size_t list_size = 0;
    arena_init (&arena, scratch, sizeof scratch);
    ProtobufCMessage *wire = shape_store (shape, core, &arena);
    ASSERT (wire != NULL);

    /* A record that could not be decoded again must never reach the log. */
    ASSERT (shape_check (shape, wire, &list_size));
    ASSERT (protobuf_c_message_get_packed_size (wire) <= RECORD_MAX);
    return protobuf_c_message_pack (wire, bytes);
}

/* --- records of the log -------------------------------------------------------- */

/* Checks the conditions that a shape cannot express. */
static bool s_record_is_whole (const rec_t *record)
{
    switch (record->type) {
    case REC_INTENT:
        return record->n_branches > 0;
    case REC_MEMBERS:
        return record->n_members > 0 || record->disk.number != 0;
    case REC_KV:
        return record->n_items > 0;
    case REC_AGENT:
        return !record->agent.name[0] || record->agent.database != 0;
    default:
        return true;
    }
}

static size_t s_record_encode (const rec_t *record, uint8_t *bytes)
{
    const shape_t *shape = shape_of_record (record->type);
    ASSERT (shape != NULL && s_record_is_whole (record));
    return s_encode (shape, record, bytes);
}

static bool s_record_decode (const uint8_t *bytes, size_t size, rec_t *record)
{
    _Alignas(max_align_t) uint8_t scratch[SCRATCH];
    arena_t arena;
    size_t list_size = 0;
    if (size == 0 || size > RECORD_MAX)
        return false;

    arena_init (&arena, scratch, sizeof scratch);
    const Txcoord__Record *wire = txcoord__record__unpack (&arena.allocator, size, bytes);
    const shape_t *shape = wire ? shape_of_record ((unsigned) wire->type) : NULL;
    if (!shape || !shape_check (shape, &wire->base, &list_size))
        return false;

    rec_clear (record);
    return shape_load (shape, &wire->base, record, NULL) && s_record_is_whole (record);
}

const codec_t record_codec = {.encode = s_record_encode, .decode = s_record_decode};

/* --- entries of the log: the form (1 byte), kind (1), slot (8), round (8), replica (4), and the value --- */

size_t entry_pack (const entry_t *entry, uint8_t *bytes)
{
    ASSERT (entry->size <= RECORD_MAX);
    bytes_put (bytes, entry->form, 1);
    bytes_put (bytes + 1, entry->kind, 1);
    bytes_put (bytes + 2, entry->slot, 8);
    bytes_put (bytes + 10, entry->epoch.round, 8);
    bytes_put (bytes + 18, entry->epoch.replica, 4);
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
        .slot = bytes_get (bytes + 2, 8),
        .epoch = {bytes_get (bytes + 10, 8), (uint32_t) bytes_get (bytes + 18, 4)},
        .size = (uint32_t) (size - ENTRY_HEADER),
        .bytes = (uint8_t *) (uintptr_t) (bytes + ENTRY_HEADER), /* only read */
    };
    return true;
}
