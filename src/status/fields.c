/* SPDX-License-Identifier: Apache-2.0 */
#include "status/fields.h"

#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "status/any_text.h"

_Static_assert(sizeof (field_kind_t) == sizeof (int), "a choice is read and written as an int");

enum { HEX_DIGITS = 16 };

/* Lists and pointers differ in their types, but not in their layout.  So they are copied with memcpy. */
typedef FIELD_LIST_OF (void) any_list_t;

static const char *const s_without_keyring[] = {
    [KEYS_IPC_ONLY] = "none: ipc only", [KEYS_INSECURE] = "none: insecure = 1", NULL};

static const char *s_key (const field_t *field)
{
    return *field->other_key ? field->other_key : field->name_in_c;
}

/* A list has const items, but this one is the region's. */
void field_texts_add (field_texts_t *texts, const char *text, region_t *region)
{
    field_text_t *items = region_extend (region, (void *) (uintptr_t) texts->items, texts->n, sizeof *items);
    items[texts->n] = text;
    *texts = (field_texts_t){items, texts->n + 1};
}

/* --- writing ------------------------------------------------------------------------------------- */

static json_t *s_write_count (const uint64_t *count)
{
    return count ? json_integer ((json_int_t) *count) : json_null();
}

static json_t *s_write_hex (const uint64_t *number)
{
    return json_sprintf ("%0*" PRIx64, HEX_DIGITS, *number);
}

static json_t *s_write_text (const char *const *text)
{
    return *text ? any_text (*text) : json_null();
}

json_t *fields_write_keys (const field_keys_t *keys)
{
    return keys->use == KEYS_KEYRING ? s_write_hex (&keys->digest)
                                     : json_string (s_without_keyring[keys->use]);
}

static json_t *s_write_numbers (const field_counts_t *numbers, json_t *(*write_one) (const uint64_t *) )
{
    json_t *array = json_array();
    for (size_t i = 0; i < numbers->n; i++)
        json_array_append_new (array, write_one (&numbers->items[i]));
    return array;
}

static json_t *s_write_texts (const field_texts_t *texts)
{
    json_t *array = json_array();
    for (size_t i = 0; i < texts->n; i++)
        json_array_append_new (array, any_text (texts->items[i]));
    return array;
}

static json_t *s_write_pairs (const field_pairs_t *pairs)
{
    json_t *object = json_object();
    for (size_t i = 0; i < pairs->n; i++)
        json_object_set_new (object, pairs->items[i].key, any_text (pairs->items[i].value));
    return object;
}

/* Returns NULL if the field has no key of its own. */
static json_t *s_write (const field_t *field, const void *member)
{
    const void *part;
    any_list_t list;

    switch (field->kind) {
    case FIELD_FLAG:
        return json_boolean (*(const bool *) member);
    case FIELD_COUNT:
        return s_write_count (member);
    case FIELD_COUNT_OR_NULL:
        return s_write_count (*(const uint64_t *const *) member);
    case FIELD_CODE:
        return json_integer (*(const int *) member);
    case FIELD_HEX:
        return s_write_hex (member);
    case FIELD_HEX_OR_NULL:
        return *(const uint64_t *) member ? s_write_hex (member) : json_null();
    case FIELD_TEXT:
    case FIELD_TEXT_OR_NULL:
        return s_write_text (member);
    case FIELD_TEXT_IF_ANY:
        return *(const char *const *) member ? s_write_text (member) : NULL;
    case FIELD_CHOICE:
        return json_string (field->names[*(const int *) member]);
    case FIELD_KEYS:
        return fields_write_keys (member);
    case FIELD_PART:
        return fields_write (field->fields(), member);
    case FIELD_PART_OR_NULL:
        memcpy (&part, member, sizeof part);
        return part ? fields_write (field->fields(), part) : json_null();
    case FIELD_PART_IF_ANY:
        memcpy (&part, member, sizeof part);
        return part ? fields_write (field->fields(), part) : NULL;
    case FIELD_BASE:
        return NULL;
    case FIELD_LIST:
        memcpy (&list, member, sizeof list);
        return fields_write_list (field->fields(), list.items, list.n);
    case FIELD_COUNTS:
        return s_write_numbers (member, s_write_count);
    case FIELD_HEXES:
        return s_write_numbers (member, s_write_hex);
    case FIELD_TEXTS:
        return s_write_texts (member);
    case FIELD_PAIRS:
        return s_write_pairs (member);
    }
    return NULL;
}

void fields_add (json_t *object, fields_t fields, const void *from)
{
    for (const field_t *field = fields.items; field->name_in_c; field++) {
        const void *member = (const char *) from + field->offset;
        json_t *value = s_write (field, member);
        if (value)
            json_object_set_new (object, s_key (field), value);
        else if (field->kind == FIELD_BASE)
            fields_add (object, field->fields(), member);
    }
}

json_t *fields_write (fields_t fields, const void *from)
{
    json_t *object = json_object();
    fields_add (object, fields, from);
    return object;
}

json_t *fields_write_list (fields_t fields, const void *items, size_t n)
{
    json_t *array = json_array();
    for (size_t i = 0; i < n; i++)
        json_array_append_new (array, fields_write (fields, (const char *) items + i * fields.struct_size));
    return array;
}

/* --- reading: each function returns false if the value is absent or wrong ------------------------ */

typedef struct reader {
    region_t *region;
    const char *wrong; /* the path of the wrong field, from the innermost object that has returned */
} reader_t;

static bool s_read_struct (reader_t *self, fields_t fields, const json_t *object, void *to);

static bool s_read_count (const json_t *value, uint64_t *count)
{
    *count = (uint64_t) json_integer_value (value);
    return json_is_integer (value);
}

static bool s_read_optional_count (reader_t *self, const json_t *value, const uint64_t **to)
{
    uint64_t *count = region_alloc (self->region, 1, sizeof *count);
    *to = count;
    return s_read_count (value, count);
}

static bool s_read_code (const json_t *value, int *code)
{
    json_int_t number = json_integer_value (value);
    *code = (int) number;
    return json_is_integer (value) && number >= INT_MIN && number <= INT_MAX;
}

static bool s_read_text (const json_t *value, const char **text)
{
    *text = json_string_value (value);
    return *text != NULL;
}

static bool s_read_hex (const json_t *value, uint64_t *number)
{
    const char *text = json_string_value (value);
    if (json_string_length (value) != HEX_DIGITS || strspn (text, "0123456789abcdef") != HEX_DIGITS)
        return false;
    *number = strtoull (text, NULL, 16);
    return true;
}

static bool s_read_choice (const json_t *value, const char *const *names, int *choice)
{
    const char *text = json_string_value (value);
    for (*choice = 0; text && names[*choice]; ++*choice)
        if (strcmp (names[*choice], text) == 0)
            return true;
    return false;
}

static bool s_read_keys (const json_t *value, field_keys_t *keys)
{
    int use = KEYS_KEYRING;
    if (!s_read_hex (value, &keys->digest) && !s_read_choice (value, s_without_keyring, &use))
        return false;
    keys->use = (unsigned) use;
    return true;
}

static bool s_read_optional_part (reader_t *self, fields_t fields, const json_t *value, void *member)
{
    void *part = region_alloc (self->region, 1, fields.struct_size);
    memcpy (member, &part, sizeof part);
    return s_read_struct (self, fields, value, part);
}

static bool s_read_list (reader_t *self, fields_t fields, const json_t *array, void *member)
{
    size_t n = json_array_size (array);
    char *items = region_alloc (self->region, n, fields.struct_size);
    any_list_t list = {items, n};
    memcpy (member, &list, sizeof list);
    for (size_t i = 0; i < n; i++)
        if (!s_read_struct (self, fields, json_array_get (array, i), items + i * fields.struct_size))
            return false;
    return json_is_array (array);
}

static bool s_read_numbers (reader_t *self, const json_t *array, field_counts_t *numbers,
                            bool (*read_one) (const json_t *, uint64_t *))
{
    uint64_t *items = region_alloc (self->region, json_array_size (array), sizeof *items);
    *numbers = (field_counts_t){items, json_array_size (array)};

    for (size_t i = 0; i < numbers->n; i++)
        if (!read_one (json_array_get (array, i), &items[i]))
            return false;
    return json_is_array (array);
}

static bool s_read_texts (reader_t *self, const json_t *array, field_texts_t *texts)
{
    field_text_t *items = region_alloc (self->region, json_array_size (array), sizeof *items);
    *texts = (field_texts_t){items, json_array_size (array)};

    for (size_t i = 0; i < texts->n; i++)
        if (!s_read_text (json_array_get (array, i), &items[i]))
            return false;
    return json_is_array (array);
}

static bool s_read_pairs (reader_t *self, json_t *object, field_pairs_t *pairs)
{
    field_pair_t *items = region_alloc (self->region, json_object_size (object), sizeof *items);
    pairs->items = items;
    const char *key;
    json_t *value;
    json_object_foreach (object, key, value)
    {
        items[pairs->n].key = key;
        if (!s_read_text (value, &items[pairs->n++].value))
            return false;
    }
    return json_is_object (object);
}

/* The member is zeroed, so a null needs no assignment. */
static bool s_read (reader_t *self, const field_t *field, const json_t *value, void *member)
{
    switch (field->kind) {
    case FIELD_FLAG:
        *(bool *) member = json_is_true (value);
        return json_is_boolean (value);
    case FIELD_COUNT:
        return s_read_count (value, member);
    case FIELD_COUNT_OR_NULL:
        return json_is_null (value) || s_read_optional_count (self, value, member);
    case FIELD_CODE:
        return s_read_code (value, member);
    case FIELD_HEX:
        return s_read_hex (value, member);
    case FIELD_HEX_OR_NULL:
        return json_is_null (value) || s_read_hex (value, member);
    case FIELD_TEXT:
        return s_read_text (value, member);
    case FIELD_TEXT_OR_NULL:
        return json_is_null (value) || s_read_text (value, member);
    case FIELD_TEXT_IF_ANY:
        return !value || s_read_text (value, member);
    case FIELD_CHOICE:
        return s_read_choice (value, field->names, member);
    case FIELD_KEYS:
        return s_read_keys (value, member);
    case FIELD_PART:
    case FIELD_BASE:
        return s_read_struct (self, field->fields(), value, member);
    case FIELD_PART_OR_NULL:
        return json_is_null (value) || s_read_optional_part (self, field->fields(), value, member);
    case FIELD_PART_IF_ANY:
        return !value || s_read_optional_part (self, field->fields(), value, member);
    case FIELD_LIST:
        return s_read_list (self, field->fields(), value, member);
    case FIELD_COUNTS:
        return s_read_numbers (self, value, member, s_read_count);
    case FIELD_HEXES:
        return s_read_numbers (self, value, member, s_read_hex);
    case FIELD_TEXTS:
        return s_read_texts (self, value, member);
    case FIELD_PAIRS:
        return s_read_pairs (self, (json_t *) (uintptr_t) value, member);
    }
    return false;
}

static bool s_read_struct (reader_t *self, fields_t fields, const json_t *object, void *to)
{
    for (const field_t *field = fields.items; field->name_in_c; field++) {
        const char *key = s_key (field);
        bool is_base = field->kind == FIELD_BASE;
        const json_t *value = is_base ? object : json_object_get (object, key);
        if (s_read (self, field, value, (char *) to + field->offset))
            continue;

        if (!self->wrong)
            self->wrong = key;
        else if (!is_base)
            self->wrong = region_printf (self->region, "%s.%s", key, self->wrong);
        return false;
    }
    return true;
}

void *fields_read (fields_t fields, const json_t *object, region_t *region, const char **wrong)
{
    reader_t reader = {.region = region};
    void *result = region_alloc (region, 1, fields.struct_size);
    if (s_read_struct (&reader, fields, object, result))
        return result;
    *wrong = reader.wrong;
    return NULL;
}
