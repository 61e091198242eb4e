/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/shape.h"

#include <string.h>

#include "base/check.h"

/* A member of a structure that is known by its offset. */
#define AT(type, object, offset)   (*(type *) (void *) ((char *) (object) + (offset)))
#define PEEK(type, object, offset) (*(type const *) (const void *) ((const char *) (object) + (offset)))

/* --- bounds -------------------------------------------------------------- */

/* Each alphabet is a set of 256 bits.  The bit with the number c is set if the alphabet has the character c.
 */
static const uint64_t s_alphabets[][4] = {
    [ALPHABET_TEXT] = {~UINT64_C (1), UINT64_MAX, UINT64_MAX, UINT64_MAX},
    [ALPHABET_PRINTABLE] = {0xffffffff00000000, 0x7fffffffffffffff},
    [ALPHABET_ENDPOINT] = {0xfffffffe00000000, 0x7fffffffffffffff},
    [ALPHABET_SQLSTATE] = {0x03ff000000000000, 0x0000000007fffffe},
    [ALPHABET_NAME] = {0x03ff200000000000, 0x07fffffe80000000},
};

static bool s_is_allowed (const uint64_t alphabet[4], uint8_t c)
{
    return (alphabet[c >> 6] >> (c & 63) & 1) != 0;
}

static bool s_check_text (const field_t *field, const ProtobufCBinaryData *text)
{
    if (text->len > field->max || (field->required && text->len == 0))
        return false;
    for (size_t i = 0; i < text->len; i++)
        if (!s_is_allowed (s_alphabets[field->alphabet], text->data[i]))
            return false;
    return true;
}

static bool s_check_list (const field_t *field, const ProtobufCMessage *wire, size_t *list_size)
{
    /* protobuf-c stores a repeated field as a count, directly followed by the pointer to the elements. */
    size_t count = PEEK (size_t, wire, field->wire);
    ProtobufCMessage **elements = PEEK (ProtobufCMessage **, wire, field->wire + sizeof (size_t));
    if (count > field->max)
        return false;

    if (field->borrowed && count * field->shape->core_size > *list_size)
        *list_size = count * field->shape->core_size;
    for (size_t i = 0; i < count; i++)
        if (!shape_check (field->shape, elements[i], list_size))
            return false;
    return true;
}

static bool s_check_field (const field_t *field, const ProtobufCMessage *wire, size_t *list_size)
{
    switch ((field_kind_t) field->kind) {
    case FIELD_U32:
    case FIELD_I32:
    case FIELD_BOOL:
        return !field->required || PEEK (uint32_t, wire, field->wire) != 0;
    case FIELD_FLAG:
        return true;
    case FIELD_U64:
        return !field->required || PEEK (uint64_t, wire, field->wire) != 0;
    case FIELD_ENUM: {
        int value = PEEK (int, wire, field->wire);
        return value >= field->min && value <= (int) field->max;
    }
    case FIELD_TEXT:
        return s_check_text (field, &PEEK (ProtobufCBinaryData, wire, field->wire));
    case FIELD_SUB:
    case FIELD_LOAN: {
        const ProtobufCMessage *sub = PEEK (ProtobufCMessage *, wire, field->wire);
        return sub ? shape_check (field->shape, sub, list_size) : !field->required;
    }
    case FIELD_LIST:
        return s_check_list (field, wire, list_size);
    case FIELD_BYTES:
    case FIELD_BODY:
        return PEEK (ProtobufCBinaryData, wire, field->wire).len <= field->max;
    }
    NEVER();
}

bool shape_check (const shape_t *self, const ProtobufCMessage *wire, size_t *list_size)
{
    ASSERT (wire->descriptor == self->descriptor);
    for (unsigned i = 0; i < self->n_fields; i++)
        if (!s_check_field (&self->fields[i], wire, list_size))
            return false;
    return true;
}

/* --- from the wire to core ------------------------------------------------- */

static bool s_load_list (const field_t *field, const ProtobufCMessage *wire, void *core, const loan_t *loan)
{
    size_t count = PEEK (size_t, wire, field->wire);
    ProtobufCMessage **elements = PEEK (ProtobufCMessage **, wire, field->wire + sizeof (size_t));
    size_t size = field->shape->core_size;
    char *target = (char *) core + field->core;
    AT (uint32_t, core, field->count) = (uint32_t) count;
    if (count == 0)
        return true;

    if (field->borrowed) {
        target = loan->list;
        AT (const void *, core, field->core) = target;
    }

    memset (target, 0, count * size);
    for (size_t i = 0; i < count; i++)
        if (!shape_load (field->shape, elements[i], target + i * size, loan))
            return false;
    return true;
}

static bool s_load_body (const ProtobufCBinaryData *bytes, blob_t **blob)
{
    if (bytes->len == 0)
        return true;
    *blob = blob_new (bytes->data, bytes->len);
    return *blob != NULL;
}

static bool s_load_field (const field_t *field, const ProtobufCMessage *wire, void *core, const loan_t *loan)
{
    switch ((field_kind_t) field->kind) {
    case FIELD_U32:
    case FIELD_I32:
        AT (uint32_t, core, field->core) = PEEK (uint32_t, wire, field->wire);
        return true;
    case FIELD_U64:
        AT (uint64_t, core, field->core) = PEEK (uint64_t, wire, field->wire);
        return true;
    case FIELD_BOOL:
        AT (bool, core, field->core) = PEEK (protobuf_c_boolean, wire, field->wire) != 0;
        return true;
    case FIELD_FLAG:
        AT (bool, core, field->core) = (PEEK (uint32_t, wire, field->wire) & field->max) != 0;
        return true;
    case FIELD_ENUM:
        AT (uint8_t, core, field->core) = (uint8_t) PEEK (int, wire, field->wire);
        return true;
    case FIELD_TEXT: {
        const ProtobufCBinaryData *text = &PEEK (ProtobufCBinaryData, wire, field->wire);
        if (text->len)
            memcpy ((char *) core + field->core, text->data, text->len);
        AT (char, core, field->core + text->len) = '\0';
        return true;
    }
    case FIELD_BYTES: {
        const ProtobufCBinaryData *bytes = &PEEK (ProtobufCBinaryData, wire, field->wire);
        if (bytes->len)
            memcpy ((char *) core + field->core, bytes->data, bytes->len);
        AT (uint32_t, core, field->count) = (uint32_t) bytes->len;
        return true;
    }
    case FIELD_SUB: {
        const ProtobufCMessage *sub = PEEK (ProtobufCMessage *, wire, field->wire);
        return !sub || shape_load (field->shape, sub, (char *) core + field->core, loan);
    }
    case FIELD_LOAN: {
        const ProtobufCMessage *sub = PEEK (ProtobufCMessage *, wire, field->wire);
        if (!sub)
            return true;
        AT (const void *, core, field->core) = loan->error;
        return shape_load (field->shape, sub, loan->error, loan);
    }
    case FIELD_LIST:
        return s_load_list (field, wire, core, loan);
    case FIELD_BODY:
        return s_load_body (&PEEK (ProtobufCBinaryData, wire, field->wire),
                            &AT (blob_t *, core, field->core));
    }
    NEVER();
}

bool shape_load (const shape_t *self, const ProtobufCMessage *wire, void *core, const loan_t *loan)
{
    for (unsigned i = 0; i < self->n_fields; i++)
        if (!s_load_field (&self->fields[i], wire, core, loan))
            return false;
    return true;
}

/* --- from core to the wire ------------------------------------------------- */

static bool s_is_zero (const shape_t *shape, const void *core);

static bool s_field_is_zero (const field_t *field, const void *core)
{
    switch (field->kind) {
    case FIELD_U32:
    case FIELD_I32:
        return PEEK (uint32_t, core, field->core) == 0;
    case FIELD_U64:
        return PEEK (uint64_t, core, field->core) == 0;
    case FIELD_BOOL:
    case FIELD_ENUM:
        return PEEK (uint8_t, core, field->core) == 0;
    case FIELD_SUB:
        return s_is_zero (field->shape, (const char *) core + field->core);
    default:
        NEVER();
    }
}

/* True if all fields are zero.  The structure has only numbers, and structures of numbers. */
static bool s_is_zero (const shape_t *shape, const void *core)
{
    for (unsigned i = 0; i < shape->n_fields; i++)
        if (!s_field_is_zero (&shape->fields[i], core))
            return false;
    return true;
}

static bool s_store_list (const field_t *field, const void *core, ProtobufCMessage *wire, arena_t *arena)
{
    size_t count = PEEK (uint32_t, core, field->count), size = field->shape->core_size;
    if (count == 0)
        return true;

    /* shape_check runs only after this copy, so a wrong count must be caught here, before the array is
     * read. */
    ASSERT (count <= field->max);
    const char *source =
        field->borrowed ? PEEK (char *, core, field->core) : (const char *) core + field->core;
    ProtobufCMessage **elements = arena_alloc (arena, count * sizeof *elements);
    if (!elements)
        return false;

    for (size_t i = 0; i < count; i++) {
        elements[i] = shape_store (field->shape, source + i * size, arena);
        if (!elements[i])
            return false;
    }

    AT (size_t, wire, field->wire) = count;
    AT (ProtobufCMessage **, wire, field->wire + sizeof (size_t)) = elements;
    return true;
}

static void s_store_text (const field_t *field, const void *core, ProtobufCBinaryData *text)
{
    const char *source = (const char *) core + field->core;
    const char *end = memchr (source, '\0', field->max + 1);
    ASSERT (end != NULL);
    text->data = (uint8_t *) (uintptr_t) source; /* only read: protobuf-c has no const */
    text->len = (size_t) (end - source);
}

static bool s_store_sub (const field_t *field, const void *core, ProtobufCMessage *wire, arena_t *arena)
{
    ProtobufCMessage *sub = shape_store (field->shape, core, arena);
    AT (ProtobufCMessage *, wire, field->wire) = sub;
    return sub != NULL;
}

static bool s_store_field (const field_t *field, const void *core, ProtobufCMessage *wire, arena_t *arena)
{
    switch ((field_kind_t) field->kind) {
    case FIELD_U32:
    case FIELD_I32:
        AT (uint32_t, wire, field->wire) = PEEK (uint32_t, core, field->core);
        return true;
    case FIELD_U64:
        AT (uint64_t, wire, field->wire) = PEEK (uint64_t, core, field->core);
        return true;
    case FIELD_BOOL:
        AT (protobuf_c_boolean, wire, field->wire) = PEEK (bool, core, field->core);
        return true;
    case FIELD_FLAG:
        if (PEEK (bool, core, field->core))
            AT (uint32_t, wire, field->wire) |= field->max;
        return true;
    case FIELD_ENUM:
        AT (int, wire, field->wire) = PEEK (uint8_t, core, field->core);
        return true;
    case FIELD_TEXT:
        s_store_text (field, core, &AT (ProtobufCBinaryData, wire, field->wire));
        return true;
    case FIELD_BYTES:
        AT (ProtobufCBinaryData, wire, field->wire) = (ProtobufCBinaryData){
            .len = PEEK (uint32_t, core, field->count), .data = (uint8_t *) (uintptr_t) core + field->core};
        return true;
    case FIELD_SUB: {
        const char *sub = (const char *) core + field->core;
        /* An optional struct whose fields are all zero is not sent. */
        if (!field->required && s_is_zero (field->shape, sub))
            return true;
        return s_store_sub (field, sub, wire, arena);
    }
    case FIELD_LOAN: {
        const void *loan = PEEK (void *, core, field->core);
        return !loan || s_store_sub (field, loan, wire, arena);
    }
    case FIELD_LIST:
        return s_store_list (field, core, wire, arena);
    case FIELD_BODY: {
        blob_t *blob = PEEK (blob_t *, core, field->core);
        if (blob)
            AT (ProtobufCBinaryData, wire, field->wire) = (ProtobufCBinaryData){
                .len = blob_size (blob), .data = (uint8_t *) (uintptr_t) blob_data (blob)};
        return true;
    }
    }
    NEVER();
}

ProtobufCMessage *shape_store (const shape_t *self, const void *core, arena_t *arena)
{
    ProtobufCMessage *wire = arena_alloc (arena, self->descriptor->sizeof_message);
    if (!wire)
        return NULL;

    protobuf_c_message_init (self->descriptor, wire);
    for (unsigned i = 0; i < self->n_fields; i++)
        if (!s_store_field (&self->fields[i], core, wire, arena))
            return NULL;
    return wire;
}
