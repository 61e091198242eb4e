/* SPDX-License-Identifier: Apache-2.0 */
/*
 * watches.c - lists the entries with a prefix, and watches them for changes.
 *
 * A watch is a long poll.  The client names the last position that it has seen, and the leader answers with
 * the entries that have changed since.  If there are none, the leader keeps the request until there is one.
 *
 * No events are queued for a client.  The store keeps its entries in the order of their versions, so the
 * client's next request finds the latest state of everything that it has missed.
 */

#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/kv/server_private.h"

enum {
    LIST_MAX = 16 << 20,  /* bytes in the answer to a list */
    PAGE_MAX = 256 << 10, /* bytes after which the answer to a watch ends, at the next change of version */
    WATCHES_MAX = 4096,   /* waiting watches of one session */
    ALL_WATCHES_MAX = 100000, /* waiting watches of all sessions */
    FRESH_MS = 5000           /* a client that has not repeated its watch for this long has given it up */
};

/* The core cannot read a clock, so it estimates the time that it spends on lists and watches. */
enum {
    ENTRIES_PER_US = 4, /* entries that can be searched in a microsecond */
    BYTES_PER_US = 64,  /* bytes that can be sent in a microsecond */
    BURST_US = 200000   /* the leader refuses further requests while it is this far behind */
};

/* A watch that waits for a change. */
typedef struct watch {
    hash_node_t node, prefix_node;
    list_t link; /* in the server's list by_age, or in woken */
    list_t peer_link;
    kv_peer_t *peer;
    uint64_t number;   /* of the client's request */
    uint64_t after;    /* the position up to which the client knows all changes */
    uint64_t heard_ms; /* when the request arrived */
    char prefix[];
} watch_t;

/* True if lists and watches have used up their share of the leader's time, which it also needs for
 * heartbeats. */
static bool s_is_busy (const kv_server_t *self)
{
    return self->busy_until_us > self->now_ms * 1000 + BURST_US;
}

static void s_charge_time (kv_server_t *self, size_t entries, size_t bytes)
{
    if (self->busy_until_us < self->now_ms * 1000)
        self->busy_until_us = self->now_ms * 1000;
    self->busy_until_us += entries / ENTRIES_PER_US + bytes / BYTES_PER_US;
}

void kv_list (kv_server_t *self, const msg_t *message)
{
    ASSERT (message->type == MSG_KV_READ);
    const kv_t *kv = self->kv;
    buffer_t items = {0};
    if (s_is_busy (self)) {
        kv_reply (self, message->route, message->kv_read.session, message->kv_read.number, TXC_EOVERLOAD);
        return;
    }

    for (list_t *link = kv->changes.next; link != &kv->changes && items.size <= LIST_MAX; link = link->next) {
        const kv_entry_t *entry = CONTAINER (link, kv_entry_t, change_link);
        if (!entry->deleted && kv_name_has_prefix (entry->name, message->kv_read.name))
            kv_entry_add_item (entry, &items);
    }

    s_charge_time (self, kv->entries.count, items.size);
    int code = TXC_OK;
    if (items.size > LIST_MAX) {
        code = TXC_ELIMIT;
        items.size = 0;
    }

    msg_t *reply = kv_reply (self, message->route, message->kv_read.session, message->kv_read.number, code);
    reply->kv_reply.position = kv->position;
    reply->body = kv_items_finish (&items);
}

/* Adds the entries with this prefix that have changed after the position `after`, up to PAGE_MAX bytes.
 * Returns the position up to which the items are complete. */
static uint64_t s_add_changes (kv_server_t *self, const char *prefix, uint64_t after, buffer_t *items)
{
    const kv_t *kv = self->kv;

    /* The list is in the order of versions, so the search goes back from its end to the first new entry. */
    const list_t *link = &kv->changes;
    size_t n_new = 0;
    while (link->prev != &kv->changes && CONTAINER (link->prev, kv_entry_t, change_link)->version > after) {
        link = link->prev;
        n_new++;
    }

    s_charge_time (self, 2 * n_new, 0);
    for (; link != &kv->changes; link = link->next) {
        const kv_entry_t *entry = CONTAINER (link, const kv_entry_t, change_link);
        if (items->size >= PAGE_MAX && entry->version > after)
            return after;
        after = entry->version;
        if (kv_name_has_prefix (entry->name, prefix))
            kv_entry_add_item (entry, items);
    }
    return kv->position;
}

/* Answers a watch with its changes, or with an error.  Returns false, and sends nothing, if nothing has
 * changed. */
static bool s_answer (kv_server_t *self, const kv_peer_t *peer, uint64_t number, const char *prefix,
                      uint64_t after)
{
    const kv_t *kv = self->kv;
    if (after < kv->forgotten || after > kv->position) {
        kv_reply (self, peer->route, peer->session, number, TXC_FORGOTTEN);
        return true;
    }

    if (after < kv->position && s_is_busy (self)) { /* The client will ask again. */
        kv_reply (self, peer->route, peer->session, number, TXC_EOVERLOAD);
        return true;
    }

    buffer_t items = {0};
    uint64_t position = s_add_changes (self, prefix, after, &items);
    s_charge_time (self, 0, items.size);
    if (items.size == 0)
        return false;

    msg_t *reply = kv_reply (self, peer->route, peer->session, number, TXC_OK);
    reply->kv_reply.position = position;
    reply->body = kv_items_finish (&items);
    return true;
}

/* --- watches that wait ------------------------------------------------------------------ */

static uint64_t s_hash (const kv_peer_t *peer, uint64_t number)
{
    return mix64 (mix64 (peer->session) ^ number);
}

static void s_remove (kv_server_t *self, watch_t *watch)
{
    hash_remove (&self->watches, &watch->node);
    hash_remove (&self->watched, &watch->prefix_node);
    list_remove (&watch->link);
    list_remove (&watch->peer_link);
    self->prefix_sizes[strlen (watch->prefix)]--;
    watch->peer->n_watches--;
    free (watch);
}

/* Removes the earlier copy of this request, and the watches that their clients have given up. */
static void s_make_room (kv_server_t *self, const kv_peer_t *peer, uint64_t number)
{
    for (hash_node_t *at = hash_first (&self->watches, s_hash (peer, number)); at; at = hash_next (at)) {
        watch_t *watch = CONTAINER (at, watch_t, node);
        if (watch->peer == peer && watch->number == number) {
            s_remove (self, watch);
            break;
        }
    }

    LIST_EACH (&self->by_age, link) {
        if (CONTAINER (link, watch_t, link)->heard_ms + FRESH_MS > self->now_ms)
            return;
        s_remove (self, CONTAINER (link, watch_t, link));
    }
}

void kv_watch (kv_server_t *self, kv_peer_t *peer, const msg_t *message)
{
    const char *prefix = message->kv_read.name;
    uint64_t number = message->kv_read.number;
    ASSERT (list_is_empty (&self->woken));

    s_make_room (self, peer, number);
    if (s_answer (self, peer, number, prefix, message->kv_read.after))
        return;

    /* The client has asked for a sign of life, to know that it still talks to the leader. */
    if (message->kv_read.again) {
        msg_t *reply = kv_reply (self, peer->route, peer->session, number, TXC_PENDING);
        reply->kv_reply.position = self->kv->position;
    }

    if (peer->n_watches == WATCHES_MAX || self->watches.count == ALL_WATCHES_MAX)
        return; /* the watch is not stored; the library sees changes when it repeats the request */

    watch_t *watch = mem_calloc (1, sizeof *watch + strlen (prefix) + 1);
    memcpy (watch->prefix, prefix, strlen (prefix));
    watch->peer = peer;
    watch->number = number;
    watch->after = self->kv->position;
    watch->heard_ms = self->now_ms;

    hash_add (&self->watches, &watch->node, s_hash (peer, number));
    hash_add (&self->watched, &watch->prefix_node, kv_hash (prefix));
    list_append (&self->by_age, &watch->link);
    list_append (&peer->watches, &watch->peer_link);
    self->prefix_sizes[strlen (prefix)]++;
    peer->n_watches++;
}

/* Wakes the watches whose prefix matches the entry.  They are answered after the whole record is applied. */
void kv_watches_changed (void *arg, const kv_entry_t *entry)
{
    kv_server_t *self = arg;
    for (size_t size = strlen (entry->name); size > 0; size--) {
        if (self->prefix_sizes[size] == 0)
            continue;
        uint64_t hash = digest64 (0, entry->name, size);
        for (hash_node_t *at = hash_first (&self->watched, hash); at; at = hash_next (at)) {
            watch_t *watch = CONTAINER (at, watch_t, prefix_node);
            list_remove (&watch->link);
            list_append (&self->woken, &watch->link);
        }
    }
}

void kv_watches_answer (kv_server_t *self)
{
    LIST_EACH (&self->woken, link) {
        watch_t *watch = CONTAINER (link, watch_t, link);
        s_answer (self, watch->peer, watch->number, watch->prefix, watch->after);
        s_remove (self, watch);
    }
}

void kv_watches_forget (kv_server_t *self, kv_peer_t *peer)
{
    LIST_EACH (&peer->watches, link)
        s_remove (self, CONTAINER (link, watch_t, peer_link));
}
