/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The cache of entries.  An entry is used only within the cache's lease.  Before an
 * entry changes, the leader waits until this cache has dropped it, or until this
 * lease is over (core/kv/caches.c).
 */
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/client/tables/cache.h"

typedef struct cached {
    hash_node_t node;
    blob_t *body; /* NULL: there is no such entry */
    uint64_t position;
    char name[];
} cached_t;

static cached_t *s_find (const client_cache_t *self, const char *name)
{
    for (hash_node_t *at = hash_first (&self->entries, digest64 (0, name, strlen (name))); at;
         at = hash_next (at))
        if (strcmp (CONTAINER (at, cached_t, node)->name, name) == 0)
            return CONTAINER (at, cached_t, node);
    return NULL;
}

static void s_drop (client_cache_t *self, cached_t *entry)
{
    if (!entry)
        return;
    hash_remove (&self->entries, &entry->node);
    blob_destroy (&entry->body);
    free (entry);
}

static void s_drop_all (client_cache_t *self)
{
    HASH_EACH (&self->entries, cached_t, each)
        s_drop (self, each);
}

void client_cache_init (client_cache_t *self)
{
    hash_init (&self->entries);
}

void client_cache_fini (client_cache_t *self)
{
    s_drop_all (self);
    hash_fini (&self->entries);
}

void client_cache_reset (client_cache_t *self, epoch_t epoch)
{
    s_drop_all (self);
    self->epoch = epoch;
    self->invalidated = self->until_ms = 0;
}

bool client_cache_answer (const client_cache_t *self, const char *name, uint64_t now_ms, update_t *update,
                          uint64_t operation)
{
    const cached_t *entry = now_ms < self->until_ms ? s_find (self, name) : NULL;
    if (!entry)
        return false;

    completion_t *completion = update_complete (update, operation, entry->body ? TXC_OK : TXC_ENOENTRY);
    completion->body = blob_ref (entry->body);
    completion->number = entry->position;
    return true;
}

void client_cache_fill (client_cache_t *self, const char *name, const msg_t *reply)
{
    ASSERT (reply->type == MSG_KV_REPLY);

    /* An invalidation that has overtaken the answer may have been about this entry. */
    if (!reply->kv_reply.keep || epoch_compare (reply->epoch, self->epoch) != 0 ||
        reply->kv_reply.invalidated < self->invalidated)
        return;

    s_drop (self, s_find (self, name));
    cached_t *entry = calloc (1, sizeof *entry + strlen (name) + 1);
    if (!entry)
        return;

    memcpy (entry->name, name, strlen (name));
    entry->body = blob_ref (reply->body);
    entry->position = reply->kv_reply.position;
    hash_add (&self->entries, &entry->node, digest64 (0, name, strlen (name)));
}

bool client_cache_renewed (client_cache_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_KV_RENEWED && epoch_compare (message->epoch, self->epoch) == 0);
    bool is_news = message->kv_renewed.invalidated > self->invalidated;
    if (is_news) {
        kv_items_t items = kv_items_of (message->body);
        for (kv_item_t item; kv_items_next (&items, &item);)
            s_drop (self, s_find (self, item.name));

        /* A list that cannot be read to its end may have named any entry. */
        if (message->kv_renewed.drop_all || items.left > 0)
            s_drop_all (self);
        self->invalidated = message->kv_renewed.invalidated;
    }

    uint64_t until_ms = message->kv_renewed.sent_ms + message->kv_renewed.lease_ms;
    if (self->until_ms < until_ms)
        self->until_ms = until_ms;
    return is_news;
}
