/* SPDX-License-Identifier: Apache-2.0 */
#include "core/protocol/kv_items.h"

#include <stdlib.h>
#include <string.h>

#include "base/bytes.h"
#include "base/check.h"

enum { HEAD = 12 };

static bool s_is_name_character (char c)
{
    return c > ' ' && c <= '~' && c != ',';
}

bool kv_name_is_valid (const char *name)
{
    size_t size = 0;
    while (name && size <= KV_NAME_MAX && s_is_name_character (name[size]))
        size++;
    return size > 0 && size <= KV_NAME_MAX && !name[size] && name[0] == '/';
}

size_t kv_item_size (const char *name, size_t size)
{
    return HEAD + strlen (name) + size;
}

void kv_items_add (buffer_t *to, kv_item_kind_t kind, const char *name, uint64_t number, const void *data,
                   size_t size)
{
    size_t name_size = strlen (name);
    ASSERT (name_size <= KV_NAME_MAX && size <= KV_DATA_MAX);

    uint8_t head[HEAD] = {(uint8_t) kind, (uint8_t) name_size, (uint8_t) size, (uint8_t) (size >> 8)};
    bytes_put (head + 4, number, sizeof number);
    buffer_add (to, head, HEAD);
    buffer_add (to, name, name_size);
    if (size)
        buffer_add (to, data, size);
}

blob_t *kv_items_finish (buffer_t *from)
{
    blob_t *body = from->size ? blob_new (from->bytes, from->size) : NULL;
    ASSERT (body ||
            !from->size); /* Like mem_alloc, this aborts: without items a message means something else. */
    free (from->bytes);
    *from = (buffer_t){0};
    return body;
}

kv_items_t kv_items_of (const blob_t *body)
{
    return (kv_items_t){body ? blob_data (body) : NULL, blob_size (body)};
}

bool kv_items_next (kv_items_t *self, kv_item_t *item)
{
    if (self->left < HEAD)
        return false;

    const uint8_t *head = self->at;
    size_t name_size = head[1], size = head[2] | (size_t) head[3] << 8;
    bool is_known_kind = head[0] >= KV_ITEM_ENTRY && head[0] <= KV_ITEM_BREAK;
    bool fits = name_size <= KV_NAME_MAX && size <= KV_DATA_MAX && name_size + size <= self->left - HEAD;
    if (!is_known_kind || !fits || memchr (head + HEAD, '\0', name_size))
        return false;

    memcpy (item->name, head + HEAD, name_size);
    item->name[name_size] = '\0';
    if (!kv_name_is_valid (item->name))
        return false;

    item->kind = head[0];
    item->number = bytes_get (head + 4, sizeof item->number);
    item->data = head + HEAD + name_size;
    item->size = size;

    self->at += HEAD + name_size + size;
    self->left -= HEAD + name_size + size;
    return true;
}

bool kv_items_fit_commit (kv_items_t items)
{
    for (kv_item_t item; kv_items_next (&items, &item);)
        if (item.kind > KV_ITEM_GUARD)
            return false;
    return items.left == 0;
}

bool kv_items_fit_request (kv_items_t items, kv_item_t *item)
{
    if (!kv_items_next (&items, item) || items.left != 0)
        return false;
    return item->kind != KV_ITEM_CHECK && item->kind != KV_ITEM_GUARD && item->kind != KV_ITEM_BREAK;
}
