/* SPDX-License-Identifier: Apache-2.0 */
/*
 * kv_items.h - lists of items of the key-value store, as the body of a message or of a record.
 *
 * An item is one operation on an entry or a lock, or one entry of an answer.
 *
 * An item is its kind (1 byte), the size of its name (1), the size of its data
 * (2), a number (8), the name, and the data.  Numbers are little-endian.
 */
#ifndef CORE_PROTOCOL_KV_ITEMS_H
#define CORE_PROTOCOL_KV_ITEMS_H

#include "base/blob.h"
#include "base/bounds.h"
#include "base/buffer.h"

/* In a change, the number of an entry's item is the version that the entry must have.  In an answer, it is
 * the version that the entry has. */
typedef enum kv_item_kind {
    KV_ITEM_ENTRY = 1, /* puts an entry; in an answer, an entry */
    KV_ITEM_EPHEMERAL, /* like KV_ITEM_ENTRY, for an entry that is deleted when its session ends */
    KV_ITEM_DELETE,    /* deletes an entry; in an answer, an entry that was deleted or must leave the cache */
    KV_ITEM_CHECK,     /* only compares the entry's version */
    KV_ITEM_GUARD,     /* requires that the lock is still held with the sequencer in `number` */
    KV_ITEM_LOCK,      /* requests an exclusive lock; `number` is 1 to wait for it, and 0 to only try */
    KV_ITEM_LOCK_SHARED,
    KV_ITEM_UNLOCK, /* releases a lock; `number` is that of the request for the lock */
    KV_ITEM_CACHE,  /* announces that the session will cache entries; the name is ignored */
    KV_ITEM_BREAK   /* an operator lets the lock pass on, although guarded transactions have not ended */
} kv_item_kind_t;

#define VERSION_ANY UINT64_MAX

#define KV_QUOTA_TEXT                                                                                        \
    "there are too many entries and locks: delete some, or raise quota= in the keyring, or names/max"

typedef struct kv_item {
    uint8_t kind; /* kv_item_kind_t */
    uint64_t number;
    char name[KV_NAME_MAX + 1];
    const uint8_t *data; /* borrowed */
    size_t size;
} kv_item_t;

/* The part of a list that has not been read yet. */
typedef struct kv_items {
    const uint8_t *at;
    size_t left;
} kv_items_t;

/* A valid name is '/', followed by printable ASCII characters other than space and comma. */
bool kv_name_is_valid (const char *name);

static inline bool kv_name_has_prefix (const char *name, const char *prefix)
{
    while (*prefix && *prefix == *name) {
        prefix++;
        name++;
    }
    return !*prefix;
}

static inline bool kv_item_kind_is_lock (uint8_t kind)
{
    return kind == KV_ITEM_LOCK || kind == KV_ITEM_LOCK_SHARED;
}

static inline bool kv_item_changes_entry (const kv_item_t *self)
{
    return self->kind == KV_ITEM_ENTRY || self->kind == KV_ITEM_EPHEMERAL || self->kind == KV_ITEM_DELETE;
}

/* The name must be valid, and size at most KV_DATA_MAX. */
void kv_items_add (buffer_t *to, kv_item_kind_t kind, const char *name, uint64_t number, const void *data,
                   size_t size);

/* Returns how many bytes kv_items_add adds for such an item. */
size_t kv_item_size (const char *name, size_t size);

/* Moves the buffer's contents into a new blob.  Returns NULL if the buffer is empty. */
blob_t *kv_items_finish (buffer_t *from);

/* NULL is an empty list. */
kv_items_t kv_items_of (const blob_t *body);

/* Takes the next item.  False at the end, or if it is not valid: then self->left is not 0. */
bool kv_items_next (kv_items_t *self, kv_item_t *item);

/* True if the whole list is valid, and has only items that a transaction may carry. */
bool kv_items_fit_commit (kv_items_t items);

/* True if the list is exactly one item that a session may request outside of a transaction.  Reads it into
 * item. */
bool kv_items_fit_request (kv_items_t items, kv_item_t *item);

#endif
