/* SPDX-License-Identifier: Apache-2.0 */
/*
 * private.h - the applied state of the store, shared by the files of this directory.
 *
 *   kv.c          sessions, and what each record does
 *   entries.c     entries, and the tombstones of deleted ones
 *   locks.c       queues and fences
 *   checkpoint.c  the state as bytes
 *
 * The leader's files (server_private.h) only read this state.
 */
#ifndef CORE_KV_PRIVATE_H
#define CORE_KV_PRIVATE_H

#include <string.h>

#include "base/hash.h"
#include "base/list.h"
#include "core/kv/kv.h"

enum { KV_AGES_MAX = 64 };

/* A session that has used the store.  The session has "lapsed" when its lease has ended. */
typedef struct kv_user {
    hash_node_t node;
    list_t orphan_link; /* while it has lapsed, and still has ephemeral entries */
    uint64_t session;
    uint64_t low;     /* requests below it are ignored */
    uint64_t highest; /* the highest number of a request that has a result */
    uint32_t lease_ms;
    uint32_t n_results, n_acquisitions;
    bool caches; /* the client caches entries */
    bool lapsed;
    bool forgotten; /* the log has forgotten the session; the struct is freed with its last ephemeral entry */
    list_t results, acquisitions, ephemerals;
} kv_user_t;

/* The result of a request, which is kept so that a repeated request gets the same answer. */
typedef struct kv_result {
    list_t link;
    uint64_t number;
    int code; /* TXC_PENDING: the request has joined the queue of a lock, which tells the rest */
    uint64_t version;
} kv_result_t;

typedef struct kv_entry {
    hash_node_t node;
    list_t change_link; /* in the list of all entries, in the order of versions */
    list_t link;        /* in the list of its user's ephemeral entries, or in that of the tombstones */
    uint64_t version;
    uint64_t principal; /* the entry counts against this principal's quota */
    kv_user_t *user;    /* NULL: it is not ephemeral */
    bool deleted;
    size_t size;
    uint8_t *data;
    char name[];
} kv_entry_t;

typedef struct kv_lock {
    hash_node_t node;
    list_t queue;
    char name[];
} kv_lock_t;

typedef struct acquisition {
    list_t link, user_link;
    list_t fences;
    kv_lock_t *lock;
    uint64_t session, number; /* of its request */
    uint64_t principal;
    uint64_t sequencer; /* 0: it waits */
    bool shared, released;
} acquisition_t;

/* A transaction that was committed under an acquisition, and has not ended. */
typedef struct kv_fence {
    hash_node_t node;
    list_t link;
    gtrid_t gtrid;
    acquisition_t *acquisition;
} kv_fence_t;

/* The leader's callbacks for the effects of a record that is being applied.  They must not change the
 * state. */
typedef struct kv_listener {
    void *arg;
    void (*granted) (void *arg, const acquisition_t *acquisition); /* to one that had to wait */
    void (*changed) (void *arg, const kv_entry_t *entry);
} kv_listener_t;

struct kv {
    uint64_t position;  /* the last number that was given as a version or a sequencer */
    uint64_t forgotten; /* deletions up to this position may be unknown */
    hash_t users, entries, locks, fences;
    hash_t usages;  /* entries and acquisitions of each principal */
    uint64_t usage; /* entries and acquisitions of all principals */
    uint64_t n_results, n_deleted;
    list_t changes, deleted, orphans;
    uint32_t max_ages, n_ages;
    uint64_t ages[KV_AGES_MAX]; /* the position at each of the latest steps, oldest first */
    kv_listener_t listener;     /* all NULL: there is none */
};

static inline uint64_t kv_hash (const char *name)
{
    return digest64 (0, name, strlen (name));
}

/* --- kv.c */
kv_user_t *kv_user (const kv_t *self, uint64_t session);
kv_user_t *kv_user_get (kv_t *self, uint64_t session); /* creates a missing user */
/* Frees the user if nothing is left of it. */
void kv_user_tidy (kv_t *self, kv_user_t *user);
const kv_result_t *kv_result (const kv_user_t *user, uint64_t number);
void kv_result_add (kv_t *self, kv_user_t *user, uint64_t number, int code, uint64_t version);
/* Returns a number that was never given: the record's position, if that is high enough. */
uint64_t kv_next (kv_t *self, uint64_t position);
/* Counts one entry or acquisition more (change 1) or less (change -1) against the principal's quota. */
void kv_use (kv_t *self, uint64_t principal, int change);

/* --- entries.c */
kv_entry_t *kv_entry (const kv_t *self, const char *name); /* also a deleted one */
uint64_t kv_version (const kv_t *self, const char *name);  /* 0: there is no such entry */
/* Puts or deletes, as the item says.  user: of an ephemeral entry. */
void kv_entry_set (kv_t *self, const kv_item_t *item, uint64_t version, uint64_t principal, kv_user_t *user);
/* Adds the entry to a list of items. */
void kv_entry_add_item (const kv_entry_t *entry, buffer_t *to);
/* Forgets the deletions up to this position. */
void kv_forget_deletions (kv_t *self, uint64_t position);
void kv_entries_fini (kv_t *self);

/* --- locks.c */
/* True if a new acquisition would get the lock at once. */
bool kv_lock_is_free (const kv_t *self, const char *name, bool shared);
/* Appends a copy of `model` to the lock's queue, and does not grant the lock.  user is NULL for a released
 * acquisition. */
acquisition_t *kv_acquisition_add (kv_t *self, const char *name, kv_user_t *user, const acquisition_t *model);
/* Returns the acquisition that the user's request with this number has made.  NULL: there is none, or it was
 * released. */
acquisition_t *kv_acquisition_of (const kv_user_t *user, uint64_t number);
/* Returns the acquisition that holds the lock under this sequencer, or NULL. */
acquisition_t *kv_holder (const kv_t *self, const char *name, uint64_t sequencer);
void kv_release (kv_t *self, uint64_t position, kv_user_t *user, acquisition_t *acquisition);
void kv_fence_add (kv_t *self, acquisition_t *acquisition, const gtrid_t *gtrid);
/* Removes the fences of the lock's released acquisitions.  False: there were none. */
bool kv_break (kv_t *self, uint64_t position, const char *name);
void kv_locks_fini (kv_t *self);

#endif
