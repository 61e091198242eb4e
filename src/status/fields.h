/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fields.h - converts between a struct and a JSON object, by a table of the struct's fields.
 *
 * A table is a macro with a line X (KIND, name, detail) for each field.  The name is both the member of the
 * struct and the key in JSON, unless a fourth argument gives another key.  All fields but those of the kinds
 * IF_ANY are required, so an absent key is never taken for 0 or "".  The reader ignores keys that are not in
 * the table.
 *
 *   KIND           detail               in C                        in JSON
 *   FLAG                                bool                        true or false
 *   COUNT                               uint64_t                    a number
 *   COUNT_OR_NULL                       const uint64_t *            a number or null
 *   CODE                                int                         a number, which can be negative
 *   HEX                                 uint64_t                    16 hexadecimal digits
 *   HEX_OR_NULL                         uint64_t                    the same, but null for 0
 *   TEXT                                const char *, never NULL    a string
 *   TEXT_OR_NULL                        const char *                a string or null
 *   TEXT_IF_ANY                         const char *                a string; for NULL the key is absent
 *   CHOICE         an enum, without _t  this enum                   a string of the array detail_names
 *   KEYS                                field_keys_t                a digest, or why there is no keyring
 *   PART           a struct, without _t this struct                 an object
 *   PART_OR_NULL   the same             a pointer to it             an object or null
 *   PART_IF_ANY    the same             a pointer to it             an object; for NULL the key is absent
 *   BASE           the same             this struct                 its fields, without an object around them
 *   LIST           the same             detail_list_t               an array of objects
 *   COUNTS                              field_counts_t              an array of numbers
 *   HEXES                               field_counts_t              an array of values as for HEX
 *   TEXTS                               field_texts_t               an array of strings
 *   PAIRS                               field_pairs_t               an object of strings, with any keys
 *
 * Any thread may call these functions.
 */
#ifndef STATUS_FIELDS_H
#define STATUS_FIELDS_H

#include <jansson.h>

#include "status/region.h"

/* How a daemon tells its peers from strangers. */
typedef struct field_keys {
    enum { KEYS_IPC_ONLY, KEYS_INSECURE, KEYS_KEYRING } use;
    uint64_t digest; /* of the keyring, or 0 */
} field_keys_t;

#define FIELD_LIST_OF(type)                                                                                  \
    struct {                                                                                                 \
        const type *items;                                                                                   \
        size_t n;                                                                                            \
    }

typedef const char *field_text_t;

typedef struct field_pair {
    const char *key, *value;
} field_pair_t;

typedef FIELD_LIST_OF (uint64_t) field_counts_t;
typedef FIELD_LIST_OF (field_text_t) field_texts_t;
typedef FIELD_LIST_OF (field_pair_t) field_pairs_t;

typedef enum field_kind {
    FIELD_FLAG,
    FIELD_COUNT,
    FIELD_COUNT_OR_NULL,
    FIELD_CODE,
    FIELD_HEX,
    FIELD_HEX_OR_NULL,
    FIELD_TEXT,
    FIELD_TEXT_OR_NULL,
    FIELD_TEXT_IF_ANY,
    FIELD_CHOICE,
    FIELD_KEYS,
    FIELD_PART,
    FIELD_PART_OR_NULL,
    FIELD_PART_IF_ANY,
    FIELD_BASE,
    FIELD_LIST,
    FIELD_COUNTS,
    FIELD_HEXES,
    FIELD_TEXTS,
    FIELD_PAIRS
} field_kind_t;

typedef struct fields fields_t;

typedef struct field {
    const char *name_in_c;
    const char *other_key; /* "": the key is the name */
    field_kind_t kind;
    size_t offset;
    fields_t (*fields) (void); /* of a part, or of the elements of a list */
    const char *const *names;  /* of a choice, with NULL at the end */
} field_t;

struct fields {
    const field_t *items; /* the last one has no name */
    size_t struct_size;
};

/* Returns the struct as an object, which the caller owns. */
json_t *fields_write (fields_t fields, const void *from);

/* Adds the fields of the struct to an existing object. */
void fields_add (json_t *object, fields_t fields, const void *from);

/* Returns n structs as an array, which the caller owns. */
json_t *fields_write_list (fields_t fields, const void *items, size_t n);

/* Returns the value of a field of the kind KEYS, which the caller owns. */
json_t *fields_write_keys (const field_keys_t *keys);

/* Returns a new struct in the region, whose texts are borrowed from `object`.  Returns NULL if a field is
 * absent or has a wrong value.  *wrong is then the path of that field, such as "rms.gap". */
void *fields_read (fields_t fields, const json_t *object, region_t *region, const char **wrong);

/* Appends a text to a list that is empty, or that this function has made.  The text is not copied. */
void field_texts_add (field_texts_t *texts, const char *text, region_t *region);

/* clang-format off */

/* Declares these things for a table:
 *
 *   name_t         the struct
 *   name_list_t    a list of such structs
 *   name_list_add  appends a struct to a list that is empty, or that this function has made
 *   name_fields    returns the table for the functions above
 */
#define FIELDS_DECLARE(name, TABLE)                                                          \
    typedef struct name { TABLE (FIELD_MEMBER) } name##_t;                                   \
    typedef struct name##_list { name##_t *items; size_t n; } name##_list_t;                 \
    void name##_list_add (name##_list_t *list, name##_t item, region_t *region);             \
    fields_t name##_fields (void)

/* Defines the two functions. */
#define FIELDS_DEFINE(name, TABLE)                                                           \
    void name##_list_add (name##_list_t *list, name##_t item, region_t *region)              \
    {                                                                                        \
        list->items = region_extend (region, list->items, list->n, sizeof item);             \
        list->items[list->n++] = item;                                                       \
    }                                                                                        \
    fields_t name##_fields (void)                                                            \
    {                                                                                        \
        typedef name##_t fields_struct_t;                                                    \
        static const field_t items[] = {TABLE (FIELD_ENTRY) {0}};                            \
        return (fields_t){items, sizeof (fields_struct_t)};                                  \
    }

/* The key is optional, so these two macros append empty arguments to a line of the table. */
#define FIELD_MEMBER(...) FIELD_MEMBER_OF (__VA_ARGS__, , )
#define FIELD_ENTRY(...)  FIELD_ENTRY_OF (__VA_ARGS__, , )

#define FIELD_MEMBER_OF(KIND, name, detail, ...) FIELD_TYPE_##KIND (detail) name;
#define FIELD_ENTRY_OF(KIND, name, detail, key, ...)                     \
    {.name_in_c = #name, .other_key = "" key, .kind = FIELD_##KIND,      \
     .offset = offsetof (fields_struct_t, name), FIELD_DETAIL_##KIND (detail)},

#define FIELD_TYPE_FLAG(detail)          bool
#define FIELD_TYPE_COUNT(detail)         uint64_t
#define FIELD_TYPE_COUNT_OR_NULL(detail) const uint64_t *
#define FIELD_TYPE_CODE(detail)          int
#define FIELD_TYPE_HEX(detail)           uint64_t
#define FIELD_TYPE_HEX_OR_NULL(detail)   uint64_t
#define FIELD_TYPE_TEXT(detail)          const char *
#define FIELD_TYPE_TEXT_OR_NULL(detail)  const char *
#define FIELD_TYPE_TEXT_IF_ANY(detail)   const char *
#define FIELD_TYPE_CHOICE(detail)        detail##_t
#define FIELD_TYPE_KEYS(detail)          field_keys_t
#define FIELD_TYPE_PART(detail)          detail##_t
#define FIELD_TYPE_PART_OR_NULL(detail)  const detail##_t *
#define FIELD_TYPE_PART_IF_ANY(detail)   const detail##_t *
#define FIELD_TYPE_BASE(detail)          detail##_t
#define FIELD_TYPE_LIST(detail)          detail##_list_t
#define FIELD_TYPE_COUNTS(detail)        field_counts_t
#define FIELD_TYPE_HEXES(detail)         field_counts_t
#define FIELD_TYPE_TEXTS(detail)         field_texts_t
#define FIELD_TYPE_PAIRS(detail)         field_pairs_t

#define FIELD_DETAIL_FLAG(detail)
#define FIELD_DETAIL_COUNT(detail)
#define FIELD_DETAIL_COUNT_OR_NULL(detail)
#define FIELD_DETAIL_HEX(detail)
#define FIELD_DETAIL_HEX_OR_NULL(detail)
#define FIELD_DETAIL_TEXT(detail)
#define FIELD_DETAIL_TEXT_OR_NULL(detail)
#define FIELD_DETAIL_KEYS(detail)
#define FIELD_DETAIL_COUNTS(detail)
#define FIELD_DETAIL_CODE(detail)
#define FIELD_DETAIL_TEXT_IF_ANY(detail)
#define FIELD_DETAIL_HEXES(detail)
#define FIELD_DETAIL_TEXTS(detail)
#define FIELD_DETAIL_PAIRS(detail)
#define FIELD_DETAIL_CHOICE(detail)        .names = detail##_names
#define FIELD_DETAIL_PART(detail)          .fields = detail##_fields
#define FIELD_DETAIL_PART_OR_NULL(detail)  .fields = detail##_fields
#define FIELD_DETAIL_PART_IF_ANY(detail)   .fields = detail##_fields
#define FIELD_DETAIL_BASE(detail)          .fields = detail##_fields
#define FIELD_DETAIL_LIST(detail)          .fields = detail##_fields
/* clang-format on */

#endif
