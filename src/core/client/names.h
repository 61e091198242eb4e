/*
 * names.h - the application's side of nodes, locks and watches, for the other
 * files of this folder.
 *
 *   names.c   requests, locks, and the lease under which a lock is held
 *   cache.c   nodes that are kept
 */
#ifndef CORE_CLIENT_NAMES_H
#define CORE_CLIENT_NAMES_H

#include "base/hash.h"
#include "base/heap.h"
#include "base/list.h"
#include "core/client/session.h"

/* Answers that the leader has allowed to keep. */
typedef struct client_cache {
    hash_t entries;
    epoch_t epoch;        /* the highest one that was heard; entries and numbers are of this one */
    uint64_t invalidated; /* the number of the last invalidation that was carried out */
    uint64_t until_ms;    /* the end of its lease */
} client_cache_t;

typedef struct client_names {
    uint64_t numbers, reads; /* of the last change, and of the last read */
    hash_t requests;
    list_t all;
    list_t unanswered; /* changes, in the order of their numbers */
    list_t awaiting;   /* calls that wait for the state of a lock to change */
    heap_t timers;
    uint32_t n_locks;  /* of this session: held, or waited for */
    uint64_t until_ms; /* the end of the lease under which they are held */
    uint64_t renew_ms; /* when NAMES_RENEW is due */
    uint64_t named;    /* the last session that has asked for a lock or a cache */
    uint32_t tries;
    enum { CACHE_UNUSED, CACHE_ASKED, CACHE_ON } caching;
    client_cache_t cache;
} client_names_t;

void client_names_init (client_names_t *self);
void client_names_fini (client_names_t *self);

/* OP_NAMES_CHANGE, OP_NODE_*, OP_LOCK_* and OP_INTERRUPT. */
void client_names_event (session_t *self, const session_event_t *event);
void client_names_reply (session_t *self, const msg_t *message);
/* False: the session has lapsed. */
bool client_names_renewed (session_t *self, const msg_t *message);
/* Gives up the locks and the cache, because the session is lost or about to be closed. */
void client_names_end (session_t *self);
/* Repeats all requests at the latest after this time. */
void client_names_hurry (session_t *self, uint64_t after_ms);
void client_names_tick (session_t *self);
uint64_t client_names_next_ms (const client_names_t *self);

/* --- cache.c */
void client_cache_init (client_cache_t *self);
void client_cache_fini (client_cache_t *self);
/* Empties the cache and ends the cache's lease, after the leader or the session has changed. */
void client_cache_reset (client_cache_t *self, epoch_t epoch);
/* Completes the operation from the cache.  False: it does not have the node, or may not be used. */
bool client_cache_answer (const client_cache_t *self, const char *name, uint64_t now_ms, update_t *update,
                          uint64_t operation);
/* Keeps an answer to a read of this node, if that is allowed. */
void client_cache_fill (client_cache_t *self, const char *name, const msg_t *reply);
/* Carries out a NAMES_RENEWED of its epoch.  True: it has new invalidations, which are to be acknowledged. */
bool client_cache_renewed (client_cache_t *self, const msg_t *message);

#endif
