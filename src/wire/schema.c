/* SPDX-License-Identifier: Apache-2.0 */
/*
 * schema.c - the shapes (wire/shape.h) of all messages and records.
 *
 * A shape says, field by field, how a struct of the core corresponds to one of txcoord.proto, and which
 * values are allowed.  The shapes of the messages are generated, and included below.  Those of the log's
 * records are written here.
 */
#include "wire/shape.h"

#include "core/protocol/markers.h"
#include "wire/frame.h"
#include "wire/txcoord.pb-c.h"

/* The offset of a member.  If the member does not have the expected size, this does not compile. */
#define OFFSET(type, member, size)                                                                           \
    (uint16_t) (offsetof (type, member) +                                                                    \
                0 * sizeof (char[sizeof (((type *) NULL)->member) == (size) ? 1 : -1]))
#define BYTES sizeof (ProtobufCBinaryData)

/* clang-format off */
/* These macros initialize a field_t.  `name` is the field of the protobuf struct WIRE, and `member` that of the
 * core's struct CORE. */
#define FIELD(form, name, wire_size, member, size)                                                           \
    .kind = FIELD_##form, .wire = OFFSET (WIRE, name, wire_size), .core = OFFSET (CORE, member, size)
#define SHAPE_U32(name, member)  FIELD (U32, name, 4, member, 4)
#define SHAPE_I32(name, member)  FIELD (I32, name, 4, member, 4)
#define SHAPE_U64(name, member)  FIELD (U64, name, 8, member, 8)
#define SHAPE_BOOL(name, member) FIELD (BOOL, name, sizeof (protobuf_c_boolean), member, 1)
#define SHAPE_FLAG(bit, member)  FIELD (FLAG, flags, 4, member, 1), .max = TXCOORD__FLAG__FLAG_##bit
#define SHAPE_BODY(most)         FIELD (BODY, body, BYTES, body, sizeof (void *)), .max = (most)
#define SHAPE_ENUM(name, member, from, to)                                                                   \
    FIELD (ENUM, name, sizeof (int), member, 1), .min = (from), .max = (to)
#define SHAPE_TEXT(name, member, most, letters)                                                              \
    FIELD (TEXT, name, BYTES, member, (most) + 1), .max = (most), .alphabet = ALPHABET_##letters
#define SHAPE_SUB(name, member, type)                                                                        \
    FIELD (SUB, name, sizeof (void *), member, sizeof (type)), .shape = &s_##type
#define SHAPE_LOAN(name, member, type)                                                                       \
    FIELD (LOAN, name, sizeof (void *), member, sizeof (void *)), .shape = &s_##type
#define SHAPE_LIST(name, member, counter, most, type)                                                        \
    FIELD (LIST, n_##name, sizeof (size_t), member, sizeof (type[most])),                                    \
    .count = OFFSET (CORE, counter, 4), .max = (most), .shape = &s_##type
#define SHAPE_BORROWED_LIST(name, member, counter, most, type)                                               \
    FIELD (LIST, n_##name, sizeof (size_t), member, sizeof (void *)),                                        \
    .count = OFFSET (CORE, counter, 4), .max = (most), .shape = &s_##type, .borrowed = true
/* clang-format on */

/* Defines a shape.  The arguments are the shape's name, the name of the protobuf message, and the fields. */
#define SHAPE(name, message, ...)                                                                            \
    static const field_t name##_fields[] = {__VA_ARGS__};                                                    \
    static const shape_t name = {                                                                            \
        .descriptor = &txcoord__##message##__descriptor,                                                     \
        .fields = name##_fields,                                                                             \
        .n_fields = sizeof name##_fields / sizeof *name##_fields,                                            \
        .core_size = sizeof (CORE),                                                                          \
    };

/* --- messages ---------------------------------------------------------------- */

#include "wire/message_shapes.inc"

_Static_assert((MARKERS_MAX + 2 * SWEEP_MAX) * MARKER_SIZE < PEER_FRAME_MAX,
               "a daemon accepts every list of markers");

const shape_t *shape_of_message (unsigned type)
{
    return type < MSG_TYPES ? s_messages[type] : NULL;
}

/* --- records of the log ------------------------------------------------------ */

/* The types of records share their memory in rec_t, so each type has a shape of its own. */
#define WIRE Txcoord__Record
#define CORE rec_t
/* clang-format off */
/* Each macro below describes one field.  PART is the member of rec_t's union that the shape describes, with a
 * dot.  An ID must not be 0. */
#define U32(name)        {SHAPE_U32 (name, PART name)}
#define U64(name)        {SHAPE_U64 (name, PART name)}
#define ID(name)         {SHAPE_U64 (name, PART name), .required = true}
#define BOOL(name)       {SHAPE_BOOL (name, PART name)}
#define OPT_NAME(name)    {SHAPE_TEXT (name, PART name, RM_NAME_MAX, NAME)} /* may be empty */
#define TEXT(name, most) {SHAPE_TEXT (name, PART name, most, TEXT)}
#define VOTE(name)       {SHAPE_ENUM (name, PART name, 0, VOTE_NO_NOT_FINAL)}
#define HEUR             {SHAPE_ENUM (heur, PART heur, 0, HEUR_HAZARD)}
/* These fields are in the common head. */
#define HEAD             {SHAPE_ENUM (type, type, 1, REC_TYPES - 1)}, {SHAPE_SUB (epoch, epoch, epoch_t)},   \
                         {SHAPE_U64 (time_ms, time_ms)}, {SHAPE_U64 (clock, clock)}
#define GTRID            {SHAPE_SUB (gtrid, gtrid, gtrid_t), .required = true}
#define RM               {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME), .required = true}
#define BRANCH           GTRID, RM, {SHAPE_U64 (token, token)}
#define SESSION(needed)  {SHAPE_U64 (session, session), .required = (needed)}
#define OWN_BRANCHES     {SHAPE_LIST (branches, branches, n_branches, BRANCHES_MAX, branch_ref_t)}
#define OWN_MEMBERS      {SHAPE_LIST (members, members, n_members, REPLICAS_MAX, member_t)}
#define ITEMS            {FIELD (BYTES, items, BYTES, items, KV_ITEMS_MAX),                                \
                          .count = OFFSET (CORE, n_items, 4), .max = KV_ITEMS_MAX},                        \
                         {SHAPE_U32 (quota, quota)}, {SHAPE_U32 (max_kv, max_kv)}
/* clang-format on */
SHAPE (s_rec_empty, record, HEAD)
SHAPE (s_rec_branch, record, HEAD, BRANCH, OWN_BRANCHES)
SHAPE (s_rec_lapse, record, HEAD, SESSION (true))
#define PART commit.
SHAPE (s_rec_commit, record, HEAD, GTRID, OWN_BRANCHES, ITEMS, BOOL (by_operator), U64 (slot))
#undef PART
#define PART barrier.
SHAPE (s_rec_barrier, record, HEAD, U64 (number))
#undef PART
#define PART loss.
SHAPE (s_rec_loss, record, HEAD, U64 (since_ms))
#undef PART
#define PART witness.
SHAPE (s_rec_witness, record, HEAD, U64 (nonce))
#undef PART
#define PART copy.
SHAPE (s_rec_copy, record, HEAD, RM, OPT_NAME (name), U64 (lock), U64 (slot))
#undef PART
#define PART acknowledge.
SHAPE (s_rec_acknowledge, record, HEAD, ID (slot))
#undef PART
#define PART damage.
SHAPE (s_rec_damage, record, HEAD, {SHAPE_SUB (gtrid, gtrid, gtrid_t)},
       {SHAPE_TEXT (rm, rm, RM_NAME_MAX, NAME)}, OPT_NAME (name), ID (number), U64 (since_ms))
#undef PART
#define PART format.
SHAPE (s_rec_format, record, HEAD, ID (cluster), U32 (version))
#undef PART
#define PART disk.
SHAPE (s_rec_disk, record, HEAD, U64 (number), U32 (replica), OWN_MEMBERS)
#undef PART
#define PART session_open.
SHAPE (s_rec_session_open, record, HEAD, SESSION (false), U64 (nonce), U64 (principal))
#undef PART
#define PART session_close.
SHAPE (s_rec_session_close, record, HEAD, SESSION (true), U64 (slot))
#undef PART
#define PART low_water.
SHAPE (s_rec_low_water, record, HEAD, SESSION (true), U64 (low), U64 (known), BOOL (unsure))
#undef PART
#define PART abort.
SHAPE (s_rec_abort, record, HEAD, GTRID, BOOL (multi_branch), OWN_BRANCHES)
#undef PART
#define PART end.
SHAPE (s_rec_end, record, HEAD, GTRID, U32 (marked), U64 (slot))
#undef PART
#define PART heuristic.
SHAPE (s_rec_heuristic, record, HEAD, BRANCH, HEUR, BOOL (unseen), U32 (marked), TEXT (text, TEXT_MAX))
#undef PART
#define PART participant.
SHAPE (s_rec_participant, record, HEAD, GTRID, ID (number), VOTE (vote), OWN_BRANCHES)
#undef PART
#define PART age.
SHAPE (s_rec_age, record, HEAD, U64 (max_history))
#undef PART
#define PART swept.
SHAPE (s_rec_swept, record, HEAD, RM, U64 (slot))
#undef PART
#define PART agent.
SHAPE (s_rec_agent, record, HEAD, RM, OPT_NAME (name), U64 (database), U64 (slot), BOOL (consent))
#undef PART
#define PART kv.
SHAPE (s_rec_kv, record, HEAD, SESSION (false), U64 (number), U64 (low), U32 (lease_ms), ITEMS)
#undef PART
#undef WIRE
#undef CORE

static const shape_t *const s_records[REC_TYPES] = {
    [REC_FORMAT] = &s_rec_format,
    [REC_BARRIER] = &s_rec_barrier,
    [REC_SESSION_OPEN] = &s_rec_session_open,
    [REC_SESSION_CLOSE] = &s_rec_session_close,
    [REC_COMMIT] = &s_rec_commit,
    [REC_ABORT] = &s_rec_abort,
    [REC_END] = &s_rec_end,
    [REC_LOW_WATER] = &s_rec_low_water,
    [REC_HEURISTIC] = &s_rec_heuristic,
    [REC_SWEPT] = &s_rec_swept,
    [REC_MEMBERS] = &s_rec_disk,
    [REC_NOOP] = &s_rec_empty,
    [REC_ELECTED] = &s_rec_participant,
    [REC_PRE_DECIDED] = &s_rec_participant,
    [REC_INTENT] = &s_rec_branch,
    [REC_AGE] = &s_rec_age,
    [REC_LOSS] = &s_rec_loss,
    [REC_AGENT] = &s_rec_agent,
    [REC_KV] = &s_rec_kv,
    [REC_LAPSE] = &s_rec_lapse,
    [REC_WITNESS] = &s_rec_witness,
    [REC_COPY] = &s_rec_copy,
    [REC_ACKNOWLEDGE] = &s_rec_acknowledge,
    [REC_DAMAGE] = &s_rec_damage,
};

const shape_t *shape_of_record (unsigned type)
{
    return type < REC_TYPES ? s_records[type] : NULL;
}
