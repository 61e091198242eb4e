/* SPDX-License-Identifier: Apache-2.0 */
/*
 * server_private.h - the leader's state for the key-value store.
 *
 *   server.c   requests and their answers, and changes that wait for caches
 *   caches.c   which client may have cached which entry, and invalidations
 *   watches.c  lists of the entries with a prefix, and watches that wait for a change
 */
#ifndef CORE_KV_SERVER_PRIVATE_H
#define CORE_KV_SERVER_PRIVATE_H

#include "base/heap.h"
#include "core/kv/private.h"
#include "core/kv/server.h"

/* What this leader knows of a session that has used the store. */
typedef struct kv_peer {
    hash_node_t node;
    uint64_t session, route;
    list_t changes; /* the session's changes that are not applied yet */
    uint32_t n_changes, n_watches;
    list_t watches;
    /* the session's cache */
    bool unheard;         /* no renewal has reached this leader, so the cache may hold any entry */
    uint64_t until_ms;    /* the end of the cache's lease */
    uint64_t invalidated; /* the number of its last invalidation */
    list_t kept;          /* copies that it may use, oldest first */
    list_t invalid;       /* copies whose invalidation it has not acknowledged, in order */
    uint32_t n_copies;
    list_t untold_link; /* in the server's list `untold`, while an invalidation is still to be sent */
} kv_peer_t;

struct kv_server {
    kv_t *kv;
    kv_server_config_t config;
    update_t *update;
    uint64_t now_ms;
    hash_t peers;
    /* changes */
    list_t waiting, proposed;
    uint32_t n_changes, n_waiting;
    uint64_t due_ms; /* when a lease ends for which one of them waits */
    bool reaping;    /* one of them deletes ephemeral entries */
    /* caches */
    hash_t interests; /* the names of entries that are cached or about to change */
    hash_t kept;      /* the copies that caches may use, by session and name */
    list_t untold;
    uint64_t n_copies;
    uint32_t n_unheard;
    uint64_t unheard_until_ms;
    /* watches */
    hash_t watches;         /* by session and number */
    hash_t watched;         /* the same watches, by prefix */
    list_t by_age, woken;   /* each watch is in one of these two lists */
    uint64_t busy_until_us; /* limits the time that the leader spends on lists and watches (watches.c) */
    uint32_t prefix_sizes[KV_NAME_MAX + 1]; /* how many watches have a prefix of each size */
};

/* --- server.c */
kv_peer_t *kv_peer (const kv_server_t *self, uint64_t session);
kv_peer_t *kv_peer_get (kv_server_t *self, uint64_t session); /* creates a missing peer */
/* Adds an answer.  Its other fields are 0. */
msg_t *kv_reply (kv_server_t *self, uint64_t route, uint64_t session, uint64_t number, int code);
/* For how long the session's library may count on a renewal, by its own clock. */
uint32_t kv_lease_ms (const kv_server_t *self, uint64_t session);

/* --- caches.c */
/* A new leader does not know the contents of the caches, so it assumes that each cache holds every entry. */
void kv_caches_init (kv_server_t *self);
/* Notes that the peer keeps the entry.  False: it must not. */
bool kv_cache_keep (kv_server_t *self, kv_peer_t *peer, const char *name);
/* Invalidates the cached copies of the entries that these items change.  No client may cache these entries
 * until kv_caches_release. */
void kv_caches_hold (kv_server_t *self, const blob_t *items);
void kv_caches_release (kv_server_t *self, const blob_t *items);
/* Returns 0 if no cache can use an entry that these items change.  Otherwise returns the time when one such
 * copy expires; others may last longer, so the caller must ask again then. */
uint64_t kv_caches_used_until (kv_server_t *self, const blob_t *items);
/* Fills in *wait, except for the gtrid, with one cache that delays these items.  Returns false if none
 * does. */
bool kv_caches_explain (const kv_server_t *self, const blob_t *items, cache_wait_t *wait);
void kv_cache_renew (kv_server_t *self, kv_peer_t *peer, const msg_t *message);
void kv_cache_forget (kv_server_t *self, kv_peer_t *peer);

/* --- watches.c */
void kv_list (kv_server_t *self, const msg_t *message);
void kv_watch (kv_server_t *self, kv_peer_t *peer, const msg_t *message);
void kv_watches_changed (void *arg, const kv_entry_t *entry);
void kv_watches_answer (kv_server_t *self);
void kv_watches_forget (kv_server_t *self, kv_peer_t *peer);

#endif
