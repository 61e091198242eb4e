/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/frame.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/version.h"
#include "wire/arena.h"
#include "wire/shape.h"
#include "wire/txcoord.pb-c.h"

#define FRAME_MAGIC  0x7c0f4a3eu
#define READER_MAGIC 0x7c04ead5u

enum {
    FIRST_CAPACITY = 4096,    /* bytes of a new frame */
    KEPT_CAPACITY = 16 << 10, /* bytes that a reset frame keeps */
    SCRATCH = 16 << 10,       /* bytes in which most messages are encoded without the heap */
    READER_FIRST = 32 << 10,  /* bytes in which most frames are decoded without the heap */
    WITH_LENGTH = 2,          /* wire types of protobuf */
    FIXED_64 = 1,
    FIELD_CLOCK = 100, /* Message.clock, which the fields of the relay follow */
    TAIL_FIELDS = 6,
    TAG_VERSION = 1 << 3,               /* Frame.version: field 1, a varint */
    TAG_MESSAGE = 2 << 3 | WITH_LENGTH, /* Frame.messages: field 2, with its length in front */
    VARINT_MAX = 5                      /* bytes of a length */
};

/* --- writing ----------------------------------------------------------------- */

struct frame {
    uint32_t magic;
    size_t count;   /* messages */
    uint8_t *bytes; /* an encoded Frame: its fields one after the other */
    size_t size, capacity;
    arena_t arena; /* the structures of the message that is being encoded */
    _Alignas(max_align_t) uint8_t scratch[SCRATCH];
};

frame_t *frame_new (void)
{
    frame_t *self = malloc (sizeof *self);
    if (!self)
        return NULL;

    MAGIC_SET (self, FRAME_MAGIC);
    self->capacity = FIRST_CAPACITY;
    self->bytes = malloc (self->capacity);
    if (!self->bytes) {
        free (self);
        return NULL;
    }

    arena_init (&self->arena, self->scratch, sizeof self->scratch);
    frame_reset (self);
    return self;
}

void frame_destroy (frame_t **self_p)
{
    frame_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    MAGIC_CHECK (self, FRAME_MAGIC);
    MAGIC_CLEAR (self, FRAME_MAGIC);
    arena_fini (&self->arena);
    free (self->bytes);
    free (self);
}

void frame_reset (frame_t *self)
{
    MAGIC_CHECK (self, FRAME_MAGIC);
    uint8_t *smaller = self->capacity > KEPT_CAPACITY ? realloc (self->bytes, KEPT_CAPACITY) : NULL;
    if (smaller) {
        self->bytes = smaller;
        self->capacity = KEPT_CAPACITY;
    }

    self->bytes[0] = TAG_VERSION;
    self->bytes[1] = VERSION_WRITES;
    self->size = 2;
    self->count = 0;
}

size_t frame_count (const frame_t *self)
{
    MAGIC_CHECK (self, FRAME_MAGIC);
    return self->count;
}

const void *frame_data (frame_t *self, size_t *size)
{
    MAGIC_CHECK (self, FRAME_MAGIC);
    *size = self->size;
    return self->bytes;
}

/* Makes the buffer large enough for `size` more bytes.  Returns TXC_OK, TXC_ELIMIT or TXC_ENOMEM. */
static int s_reserve (frame_t *self, size_t size)
{
    size_t limit = self->count ? FRAME_BATCH_MAX : FRAME_MAX;
    if (self->count == FRAME_MESSAGES_MAX || size > limit || self->size > limit - size)
        return TXC_ELIMIT;

    size_t need = self->size + size, capacity = self->capacity;
    if (need <= capacity)
        return TXC_OK;

    while (capacity < need)
        capacity *= 2;
    uint8_t *bytes = realloc (self->bytes, capacity);
    if (!bytes)
        return TXC_ENOMEM;

    self->bytes = bytes;
    self->capacity = capacity;
    return TXC_OK;
}

/* Writes a number as a varint of Protocol Buffers, and returns its size. */
static size_t s_put_varint (uint8_t *bytes, size_t value)
{
    size_t size = 0;
    while (value >= 0x80) {
        bytes[size++] = (uint8_t) (value | 0x80);
        value >>= 7;
    }
    bytes[size++] = (uint8_t) value;
    return size;
}

/* Converts a message of the core into protobuf-c's struct for its kind, and checks its bounds.  Returns
 * TXC_OK, TXC_EINVAL or TXC_ENOMEM. */
static int s_store (arena_t *arena, const msg_t *message, ProtobufCMessage **kind)
{
    const shape_t *shape = shape_of_message (message->type);
    size_t list_size = 0;

    if (!shape)
        return TXC_EINVAL;

    *kind = shape_store (shape, message, arena);
    if (!*kind)
        return TXC_ENOMEM;
    return shape_check (shape, *kind, &list_size) ? TXC_OK : TXC_EINVAL;
}

/* Writes the fields of Message that follow its kind, as far as they are not 0.  Returns the size written. */
static size_t s_put_tail (uint8_t *bytes, const msg_t *message)
{
    const relay_t *relay = &message->relay;
    const uint64_t values[TAIL_FIELDS] = {message->clock, relay->step, relay->route,
                                          relay->replica, relay->key,  relay->peer};

    size_t size = 0;
    for (size_t field = 0; field < TAIL_FIELDS; field++) {
        if (values[field] == 0)
            continue;
        size += s_put_varint (bytes + size, (FIELD_CLOCK + field) << 3 | FIXED_64);
        for (unsigned i = 0; i < sizeof *values; i++)
            bytes[size++] = (uint8_t) (values[field] >> 8 * i);
    }
    return size;
}

int frame_add (frame_t *self, const msg_t *message)
{
    MAGIC_CHECK (self, FRAME_MAGIC);
    ProtobufCMessage *kind;
    arena_reset (&self->arena, FRAME_MAX); /* a generous budget, because the core's messages are trusted */
    int rc = s_store (&self->arena, message, &kind);
    if (rc)
        return rc;

    /* The enclosing Message is encoded by hand, because protobuf-c would loop over all kinds of messages
     * twice.  It consists of a head (the tag and the length of the kind), the kind, and a tail.
     */
    uint8_t head[2 * VARINT_MAX], tail[TAIL_FIELDS * (VARINT_MAX + sizeof (uint64_t))];
    size_t kind_size = protobuf_c_message_get_packed_size (kind);
    size_t head_size = s_put_varint (head, (size_t) message->type << 3 | WITH_LENGTH);
    head_size += s_put_varint (head + head_size, kind_size);
    size_t tail_size = s_put_tail (tail, message);
    size_t size = head_size + kind_size + tail_size;

    rc = s_reserve (self, 1 + VARINT_MAX + size);
    if (rc)
        return rc;

    self->bytes[self->size++] = TAG_MESSAGE;
    self->size += s_put_varint (self->bytes + self->size, size);
    uint8_t *at = self->bytes + self->size;
    memcpy (at, head, head_size);
    protobuf_c_message_pack (kind, at + head_size);
    memcpy (at + head_size + kind_size, tail, tail_size);

    self->size += size;
    self->count++;
    return TXC_OK;
}

/* --- reading ----------------------------------------------------------------- */

struct frame_reader {
    uint32_t magic;
    bool busy;
    arena_t arena;
    errinfo_t error;
    msg_t message;
    _Alignas(max_align_t) uint8_t first[READER_FIRST];
};

frame_reader_t *frame_reader_new (void)
{
    frame_reader_t *self = malloc (sizeof *self);
    if (!self)
        return NULL;

    MAGIC_SET (self, READER_MAGIC);
    self->busy = false;
    arena_init (&self->arena, self->first, sizeof self->first);
    return self;
}

void frame_reader_destroy (frame_reader_t **self_p)
{
    frame_reader_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    MAGIC_CHECK (self, READER_MAGIC);
    ASSERT (!self->busy);
    MAGIC_CLEAR (self, READER_MAGIC);
    arena_fini (&self->arena);
    free (self);
}

/* Returns the kind that a Message carries.  All kinds are pointers in one union, so any member will do. */
static const ProtobufCMessage *s_kind_of (const Txcoord__Message *message)
{
    return (const ProtobufCMessage *) message->session_open;
}

/* True for a kind of message that only other releases have.  The rest of its frame is still valid. */
static bool s_is_unknown (const Txcoord__Message *message)
{
    return message->kind_case == TXCOORD__MESSAGE__KIND__NOT_SET && message->base.n_unknown_fields > 0;
}

/* Checks the bounds of every message.  Sets *list_size to the bytes that the largest borrowed list needs. */
static int s_check (const Txcoord__Frame *frame, size_t *list_size)
{
    if (!VERSION_IS_READ (frame->version))
        return TXC_EVERSION;
    if (frame->n_messages > FRAME_MESSAGES_MAX)
        return TXC_ELIMIT;

    for (size_t i = 0; i < frame->n_messages; i++) {
        const Txcoord__Message *message = frame->messages[i];
        if (s_is_unknown (message))
            continue;

        const shape_t *shape = shape_of_message ((unsigned) message->kind_case);
        if (!shape || !shape_check (shape, s_kind_of (message), list_size))
            return TXC_ECORRUPT;
        if (message->relay_step > RELAY_PROBE || message->relay_replica > UINT32_MAX)
            return TXC_ECORRUPT;
    }
    return TXC_OK;
}

static int s_visit (frame_reader_t *self, const Txcoord__Message *wire, const loan_t *loan,
                    frame_visit_fn *visit, void *arg)
{
    msg_t *message = &self->message;
    memset (message, 0, sizeof *message);
    message->type = (uint8_t) wire->kind_case;
    message->clock = wire->clock;
    message->relay = (relay_t){.step = (uint8_t) wire->relay_step,
                               .replica = (uint32_t) wire->relay_replica,
                               .route = wire->relay_route,
                               .key = wire->relay_key,
                               .peer = wire->relay_peer};
    if (!shape_load (shape_of_message (message->type), s_kind_of (wire), message, loan))
        return TXC_ENOMEM;

    visit (arg, message);
    blob_destroy (&message->body);
    return TXC_OK;
}

static int s_visit_all (frame_reader_t *self, const Txcoord__Frame *frame, frame_visit_fn *visit, void *arg)
{
    size_t list_size = 0;
    int rc = s_check (frame, &list_size);
    if (rc)
        return rc;

    loan_t loan = {.list = arena_alloc (&self->arena, list_size), .error = &self->error};
    if (!loan.list)
        return arena_why (&self->arena);

    for (size_t i = 0; i < frame->n_messages && rc == TXC_OK; i++)
        if (!s_is_unknown (frame->messages[i]))
            rc = s_visit (self, frame->messages[i], &loan, visit, arg);
    return rc;
}

int frame_reader_read (frame_reader_t *self, const void *bytes, size_t size, frame_visit_fn *visit, void *arg)
{
    MAGIC_CHECK (self, READER_MAGIC);
    ASSERT (!self->busy);
    if (size > FRAME_MAX)
        return TXC_ELIMIT;

    self->busy = true;
    arena_reset (&self->arena, arena_budget (size));
    const Txcoord__Frame *frame = txcoord__frame__unpack (&self->arena.allocator, size, bytes);
    int rc = frame ? s_visit_all (self, frame, visit, arg) : arena_why (&self->arena);
    arena_reset (&self->arena, 0); /* frees the memory that a large frame has needed */
    self->busy = false;
    return rc;
}

int frame_read (const void *bytes, size_t size, frame_visit_fn *visit, void *arg)
{
    frame_reader_t *reader = frame_reader_new();
    if (!reader)
        return TXC_ENOMEM;

    int rc = frame_reader_read (reader, bytes, size, visit, arg);
    frame_reader_destroy (&reader);
    return rc;
}
