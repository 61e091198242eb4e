/* SPDX-License-Identifier: Apache-2.0 */
/* entries.c - the entries of the store.  A deleted entry stays as a tombstone for some time, so that watches
 * can report the deletion. */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/kv/private.h"

enum { DELETED_MAX = 100000 };

kv_entry_t *kv_entry (const kv_t *self, const char *name)
{
    for (hash_node_t *at = hash_first (&self->entries, kv_hash (name)); at; at = hash_next (at)) {
        kv_entry_t *entry = CONTAINER (at, kv_entry_t, node);
        if (strcmp (entry->name, name) == 0)
            return entry;
    }
    return NULL;
}

uint64_t kv_version (const kv_t *self, const char *name)
{
    const kv_entry_t *entry = kv_entry (self, name);
    return entry && !entry->deleted ? entry->version : 0;
}

void kv_entry_add_item (const kv_entry_t *entry, buffer_t *to)
{
    kv_item_kind_t kind = KV_ITEM_ENTRY;
    if (entry->deleted)
        kind = KV_ITEM_DELETE;
    else if (entry->user)
        kind = KV_ITEM_EPHEMERAL;
    kv_items_add (to, kind, entry->name, entry->version, entry->data, entry->size);
}

static void s_remove (kv_t *self, kv_entry_t *entry)
{
    kv_user_t *user = entry->user;
    if (entry->deleted)
        self->n_deleted--;
    else
        kv_use (self, entry->principal, -1);

    hash_remove (&self->entries, &entry->node);
    list_remove (&entry->change_link);
    list_remove (&entry->link);
    free (entry);
    if (user)
        kv_user_tidy (self, user);
}

void kv_entry_set (kv_t *self, const kv_item_t *item, uint64_t version, uint64_t principal, kv_user_t *user)
{
    ASSERT (kv_item_changes_entry (item) && (user != NULL) == (item->kind == KV_ITEM_EPHEMERAL));
    ASSERT (list_is_empty (&self->changes) ||
            CONTAINER (self->changes.prev, kv_entry_t, change_link)->version <= version);

    bool deleted = item->kind == KV_ITEM_DELETE;
    size_t name_size = strlen (item->name) + 1, size = deleted ? 0 : item->size;
    kv_entry_t *before = kv_entry (self, item->name), *entry = mem_alloc (sizeof *entry + name_size + size);
    *entry = (kv_entry_t){
        .version = version, .principal = principal, .user = user, .deleted = deleted, .size = size};
    memcpy (entry->name, item->name, name_size);
    entry->data = memcpy ((uint8_t *) entry->name + name_size, item->data, size);

    list_init (&entry->link);
    if (deleted)
        list_append (&self->deleted, &entry->link);
    else if (user)
        list_append (&user->ephemerals, &entry->link);

    if (before)
        s_remove (self, before);
    hash_add (&self->entries, &entry->node, kv_hash (entry->name));
    list_append (&self->changes, &entry->change_link);

    if (deleted)
        self->n_deleted++;
    else
        kv_use (self, principal, 1);

    if (self->listener.changed)
        self->listener.changed (self->listener.arg, entry);
    if (self->n_deleted > DELETED_MAX)
        kv_forget_deletions (self, CONTAINER (self->deleted.next, kv_entry_t, link)->version);
}

void kv_forget_deletions (kv_t *self, uint64_t position)
{
    LIST_EACH (&self->deleted, link) {
        kv_entry_t *entry = CONTAINER (link, kv_entry_t, link);
        if (entry->version > position)
            return;
        if (self->forgotten < entry->version)
            self->forgotten = entry->version;
        s_remove (self, entry);
    }
}

void kv_entries_fini (kv_t *self)
{
    LIST_EACH (&self->changes, link)
        s_remove (self, CONTAINER (link, kv_entry_t, change_link));
    ASSERT (self->entries.count == 0 && self->n_deleted == 0);
    hash_fini (&self->entries);
}
