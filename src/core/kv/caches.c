/* SPDX-License-Identifier: Apache-2.0 */
/*
 * caches.c - the caches of the clients, as the leader knows them.
 *
 * A client may cache entries.  So an entry changes only after each cache that may have it has dropped it, or
 * after the lease of that cache has ended.
 *
 * From the invalidation until the change is applied, no answer about the entry may be cached.  A new
 * leader changes no entry until each session that caches has named its epoch, or a lease has passed.  The
 * end of a session does not delete its ephemeral entries, because caches may have them: the leader deletes
 * them afterwards, with ordinary changes.
 */
#include <stdlib.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/kv/server_private.h"

enum {
    COPIES_MAX = 4096,        /* cached entries of one session */
    ALL_COPIES_MAX = 1000000, /* cached entries of all sessions */
    NAMED_MAX = 64            /* invalidations in one message; if there are more, it empties the cache */
};

/* The name of an entry that some cache has, or that is about to be changed. */
typedef struct interest {
    hash_node_t node;
    list_t copies;
    uint32_t changes; /* how many changes of the entry are waiting or proposed */
    char name[];
} interest_t;

/* A copy of one entry that the cache of one session may hold. */
typedef struct copy {
    hash_node_t node; /* in the server's table `kept`, until the copy is invalidated */
    list_t peer_link, interest_link;
    kv_peer_t *peer;
    interest_t *interest; /* NULL: no change waits for it any more */
    uint64_t number;      /* the number of the copy's invalidation; 0: the copy is still valid */
    uint64_t until_ms;    /* after the invalidation: the cache may use the copy until this time */
    char name[];
} copy_t;

static interest_t *s_interest (const kv_server_t *self, const char *name)
{
    for (hash_node_t *at = hash_first (&self->interests, kv_hash (name)); at; at = hash_next (at))
        if (strcmp (CONTAINER (at, interest_t, node)->name, name) == 0)
            return CONTAINER (at, interest_t, node);
    return NULL;
}

static interest_t *s_interest_get (kv_server_t *self, const char *name)
{
    interest_t *interest = s_interest (self, name);
    if (interest)
        return interest;

    interest = mem_calloc (1, sizeof *interest + strlen (name) + 1);
    memcpy (interest->name, name, strlen (name));
    list_init (&interest->copies);
    hash_add (&self->interests, &interest->node, kv_hash (name));
    return interest;
}

static void s_interest_tidy (kv_server_t *self, interest_t *interest)
{
    if (interest->changes > 0 || !list_is_empty (&interest->copies))
        return;
    hash_remove (&self->interests, &interest->node);
    free (interest);
}

/* Takes the copy out of its interest, so that no change waits for it any more. */
static void s_detach (kv_server_t *self, copy_t *copy)
{
    interest_t *interest = copy->interest;
    list_remove (&copy->interest_link);
    copy->interest = NULL;
    if (interest)
        s_interest_tidy (self, interest);
}

static void s_remove (kv_server_t *self, copy_t *copy)
{
    s_detach (self, copy);
    list_remove (&copy->peer_link);
    if (!copy->number)
        hash_remove (&self->kept, &copy->node);

    copy->peer->n_copies--;
    self->n_copies--;
    free (copy);
}

void kv_caches_init (kv_server_t *self)
{
    const hash_t *users = &self->kv->users;
    HASH_EACH (users, const kv_user_t, user) {
        if (!user->caches || user->lapsed)
            continue;
        kv_peer_get (self, user->session)->unheard = true;
        self->n_unheard++;
        if (self->unheard_until_ms < self->now_ms + user->lease_ms)
            self->unheard_until_ms = self->now_ms + user->lease_ms;
    }
}

/* --- invalidations -------------------------------------------------------------------- */

/* The message lists all invalidations that the peer has not acknowledged. */
static msg_t *s_send_invalidations (kv_server_t *self, kv_peer_t *peer)
{
    msg_t *message = update_message (self->update, MSG_KV_RENEWED, peer->route);
    buffer_t items = {0};
    uint32_t n = 0;
    list_remove (&peer->untold_link);

    LIST_EACH (&peer->invalid, link) {
        if (++n > NAMED_MAX) {
            message->kv_renewed.drop_all = true;
            break;
        }
        kv_items_add (&items, KV_ITEM_DELETE, CONTAINER (link, copy_t, peer_link)->name, 0, NULL, 0);
    }

    message->body = kv_items_finish (&items);
    message->epoch = self->config.epoch;
    message->kv_renewed.session = peer->session;
    message->kv_renewed.invalidated = peer->invalidated;
    return message;
}

static void s_send_all_invalidations (kv_server_t *self)
{
    while (!list_is_empty (&self->untold))
        s_send_invalidations (self, CONTAINER (self->untold.next, kv_peer_t, untold_link));
}

static void s_invalidate (kv_server_t *self, copy_t *copy)
{
    kv_peer_t *peer = copy->peer;
    ASSERT (copy->number == 0);

    hash_remove (&self->kept, &copy->node);
    copy->number = ++peer->invalidated;

    /* The present end of the lease is enough.  The answer to a renewal lists this invalidation, so the client
     * cannot get a longer lease without dropping its copy. */
    copy->until_ms = peer->until_ms;

    list_remove (&copy->peer_link);
    list_append (&peer->invalid, &copy->peer_link);
    if (list_is_empty (&peer->untold_link))
        list_append (&self->untold, &peer->untold_link);
}

void kv_caches_hold (kv_server_t *self, const blob_t *items)
{
    kv_items_t rest = kv_items_of (items);
    for (kv_item_t item; kv_items_next (&rest, &item);) {
        if (!kv_item_changes_entry (&item))
            continue;
        interest_t *interest = s_interest_get (self, item.name);
        if (interest->changes++ > 0)
            continue; /* An earlier change has already invalidated the copies. */

        LIST_EACH (&interest->copies, link)
            if (!CONTAINER (link, copy_t, interest_link)->number)
                s_invalidate (self, CONTAINER (link, copy_t, interest_link));
    }

    s_send_all_invalidations (self);
}

void kv_caches_release (kv_server_t *self, const blob_t *items)
{
    kv_items_t rest = kv_items_of (items);
    for (kv_item_t item; kv_items_next (&rest, &item);) {
        if (!kv_item_changes_entry (&item))
            continue;
        interest_t *interest = s_interest (self, item.name);
        ASSERT (interest->changes > 0);
        interest->changes--;
        s_interest_tidy (self, interest);
    }
}

uint64_t kv_caches_used_until (kv_server_t *self, const blob_t *items)
{
    kv_items_t rest = kv_items_of (items);
    for (kv_item_t item; kv_items_next (&rest, &item);) {
        if (!kv_item_changes_entry (&item))
            continue;

        if (self->n_unheard > 0 && self->unheard_until_ms > self->now_ms)
            return self->unheard_until_ms;

        interest_t *interest = s_interest (self, item.name);
        LIST_EACH (&interest->copies, link) {
            copy_t *copy = CONTAINER (link, copy_t, interest_link);
            INVARIANT (copy->number != 0);
            if (copy->until_ms > self->now_ms)
                return copy->until_ms;
            s_detach (self, copy);
        }
    }
    return 0;
}

static uint64_t s_any_unheard_session (const kv_server_t *self)
{
    hash_cursor_t cursor;
    hash_node_t *at = hash_begin (&self->peers, &cursor);
    while (!CONTAINER (at, kv_peer_t, node)->unheard)
        at = hash_step (&self->peers, &cursor);
    return CONTAINER (at, kv_peer_t, node)->session;
}

bool kv_caches_explain (const kv_server_t *self, const blob_t *items, cache_wait_t *wait)
{
    kv_items_t rest = kv_items_of (items);
    bool unheard = self->n_unheard > 0 && self->unheard_until_ms > self->now_ms;
    for (kv_item_t item; kv_items_next (&rest, &item);) {
        if (!kv_item_changes_entry (&item))
            continue;
        const list_t *copies = &s_interest (self, item.name)->copies;
        uint64_t until_ms;
        if (unheard) {
            until_ms = self->unheard_until_ms;
            wait->session = s_any_unheard_session (self);
        } else if (!list_is_empty (copies)) {
            const copy_t *copy = CONTAINER (copies->next, const copy_t, interest_link);
            until_ms = copy->until_ms;
            wait->session = copy->peer->session;
        } else {
            continue;
        }

        memcpy (wait->entry, item.name, sizeof wait->entry);
        wait->left_ms = until_ms > self->now_ms ? until_ms - self->now_ms : 0;
        return true;
    }
    return false;
}

/* --- one cache ------------------------------------------------------------------------- */

static uint64_t s_copy_hash (const kv_peer_t *peer, const char *name)
{
    return kv_hash (name) ^ mix64 (peer->session);
}

bool kv_cache_keep (kv_server_t *self, kv_peer_t *peer, const char *name)
{
    const kv_user_t *user = kv_user (self->kv, peer->session);
    if (!user || !user->caches)
        return false; /* a new leader would not know of this cache, and would not wait for it */

    for (hash_node_t *at = hash_first (&self->kept, s_copy_hash (peer, name)); at; at = hash_next (at))
        if (CONTAINER (at, copy_t, node)->peer == peer &&
            strcmp (CONTAINER (at, copy_t, node)->name, name) == 0)
            return true;

    if (peer->n_copies == COPIES_MAX || self->n_copies == ALL_COPIES_MAX) {
        if (!list_is_empty (&peer->kept)) /* make room for a later request by invalidating the oldest copy */
            s_invalidate (self, CONTAINER (peer->kept.next, copy_t, peer_link));
        s_send_all_invalidations (self);
        return false;
    }

    interest_t *interest = s_interest_get (self, name);
    if (interest->changes > 0)
        return false;

    copy_t *copy = mem_calloc (1, sizeof *copy + strlen (name) + 1);
    memcpy (copy->name, name, strlen (name));
    copy->peer = peer;
    copy->interest = interest;

    hash_add (&self->kept, &copy->node, s_copy_hash (peer, name));
    list_append (&peer->kept, &copy->peer_link);
    list_append (&interest->copies, &copy->interest_link);
    peer->n_copies++;
    self->n_copies++;
    return true;
}

static void s_note_renewal (kv_server_t *self, kv_peer_t *peer)
{
    if (peer->unheard)
        self->n_unheard--;
    peer->unheard = false;
}

void kv_cache_renew (kv_server_t *self, kv_peer_t *peer, const msg_t *message)
{
    ASSERT (message->type == MSG_KV_RENEW);

    /* A client empties its cache when it hears of a new leader.  So a renewal of this epoch proves that the
     * cache has nothing that this leader does not know. */
    if (epoch_compare (message->epoch, self->config.epoch) == 0) {
        s_note_renewal (self, peer);
        LIST_EACH (&peer->invalid, link)
            if (CONTAINER (link, copy_t, peer_link)->number <= message->kv_renew.invalidated)
                s_remove (self, CONTAINER (link, copy_t, peer_link));
    }

    peer->until_ms = self->now_ms + self->config.lease_ms;
    msg_t *reply = s_send_invalidations (self, peer);
    reply->kv_renewed.sent_ms = message->kv_renew.sent_ms;
    reply->kv_renewed.lease_ms = kv_lease_ms (self, peer->session);
}

void kv_cache_forget (kv_server_t *self, kv_peer_t *peer)
{
    ASSERT (list_is_empty (&peer->untold_link));
    s_note_renewal (self, peer);
    LIST_EACH (&peer->kept, link)
        s_remove (self, CONTAINER (link, copy_t, peer_link));
    LIST_EACH (&peer->invalid, link)
        s_remove (self, CONTAINER (link, copy_t, peer_link));
}
