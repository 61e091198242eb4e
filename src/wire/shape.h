/* SPDX-License-Identifier: Apache-2.0 */
/*
 * shape.h - how structures of core and of txcoord.proto correspond.
 *
 * A shape lists the fields that both sides of one message have in common, as
 * offsets with their bounds.  shape_check compares a decoded structure with the bounds, shape_load copies it
 * into the core's structure, and shape_store copies the other way.  So each bound is written once, and
 * applies to sending and to receiving.
 */
#ifndef WIRE_SHAPE_H
#define WIRE_SHAPE_H

#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#include "core/protocol/message.h"
#include "core/protocol/record.h"
#include "wire/arena.h"

typedef enum field_kind {
    FIELD_U32,
    FIELD_I32,
    FIELD_U64,
    FIELD_BOOL,
    FIELD_FLAG,  /* wire: the bit `max` of a uint32_t; core: a bool */
    FIELD_ENUM,  /* wire: an int; core: a uint8_t; min <= value <= max */
    FIELD_TEXT,  /* wire: at most max bytes of `alphabet`; core: a char array that ends with NUL */
    FIELD_BYTES, /* wire: at most max bytes; core: an array and its count */
    FIELD_SUB,   /* wire: a pointer; core: a structure */
    FIELD_LOAN,  /* a pointer on both sides: core's structure is borrowed, NULL if absent */
    FIELD_LIST,  /* wire: at most max pointers; core: an array of structures, inline or borrowed */
    FIELD_BODY   /* wire: at most max bytes; core: a blob, or NULL if there are no bytes */
} field_kind_t;

/* The characters that a text may contain. */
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

/* Memory for the list and the error that a loaded structure points to.  shape_check gives the list's size. */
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
const shape_t *shape_of_record (unsigned type);  /* NULL: no such type */

#endif
