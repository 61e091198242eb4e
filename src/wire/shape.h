/*
 * shape.h - how structures of core and of txcoord.proto correspond.
 *
 * A shape lists the fields that both sides of one message have in common, as
 * offsets with their bounds.  Three functions walk it: check holds a decoded
 * structure against the bounds, load copies it into core's structure, store
 * goes the other way.  So each bound stands in one place and holds for what is
 * sent as well as for what is received.
 */
#ifndef WIRE_SHAPE_H
#define WIRE_SHAPE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "core/common/journal.h"
#include "core/common/message.h"
#include "core/common/record.h"
#include "wire/arena.h"

typedef enum field_kind {
    FIELD_U32,
    FIELD_I32,
    FIELD_U64,
    FIELD_BOOL,
    FIELD_FLAG,  /* a bit (max) of an uint32_t there, a bool here */
    FIELD_ENUM,  /* an int there, a uint8_t here; min <= value <= max */
    FIELD_TEXT,  /* bytes there, a char array with a NUL at its end here; at most max bytes, alphabet */
    FIELD_BYTES, /* bytes there, an array and its count here; at most max bytes */
    FIELD_SUB,   /* a pointer there, a structure here */
    FIELD_LOAN,  /* a pointer on both sides: core's structure is borrowed, NULL if absent */
    FIELD_LIST,  /* an array of pointers there, of structures here (inline or borrowed); at most max */
    FIELD_BODY   /* bytes there, a blob here; at most max bytes, none: NULL */
} field_kind_t;

/* What a text may hold. */
typedef enum alphabet {
    ALPHABET_TEXT,      /* anything but NUL */
    ALPHABET_PRINTABLE, /* ASCII from space to tilde */
    ALPHABET_ENDPOINT,  /* the same without space */
    ALPHABET_SQLSTATE,  /* [0-9A-Z] */
    ALPHABET_NAME       /* [a-z0-9_-] */
} alphabet_t;

typedef struct shape shape_t;

typedef struct field {
    uint8_t kind;         /* field_kind_t */
    uint8_t alphabet;     /* TEXT */
    bool required;        /* not zero, not empty, not absent */
    bool borrowed;        /* LIST: core's side is a pointer to the elements */
    uint16_t wire;        /* offset in protobuf-c's structure */
    uint16_t core;        /* offset in core's */
    uint16_t count;       /* LIST, BYTES: offset of core's number of elements */
    uint8_t min;          /* ENUM */
    uint32_t max;         /* ENUM, TEXT, LIST, BODY; FLAG: the bit */
    const shape_t *shape; /* SUB, LOAN, LIST: of the element */
} field_t;

struct shape {
    const ProtobufCMessageDescriptor *descriptor;
    const field_t *fields;
    uint16_t n_fields;
    uint16_t core_size; /* of core's structure, for SUB, LOAN and LIST */
};

/* Memory for what a loaded structure borrows; the check before it has made sure of the size. */
typedef struct loan {
    void *list;
    errinfo_t *error;
} loan_t;

/* True if every field is within its bounds.  *list_size becomes the larger of itself and the bytes that a
 * borrowed list needs. */
bool shape_check (const shape_t *self, const ProtobufCMessage *wire, size_t *list_size);

/* Copies what was checked; core is zeroed beforehand, elements of lists need not be.  False: no memory for a
 * body. */
bool shape_load (const shape_t *self, const ProtobufCMessage *wire, void *core, const loan_t *loan);

/* A protobuf-c structure in the arena, which borrows texts and bodies from core.  NULL: the arena has no
 * room. */
ProtobufCMessage *shape_store (const shape_t *self, const void *core, arena_t *arena);

/* The shapes of txcoord.proto (schema.c). */
const shape_t *shape_of_message (unsigned type); /* NULL: no such type */
const shape_t *shape_of_journal (unsigned kind); /* NULL: no such kind */
const shape_t *shape_of_record (unsigned type);  /* NULL: no such type */

#endif
