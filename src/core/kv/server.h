/* SPDX-License-Identifier: Apache-2.0 */
/* server.h - the leader's side of the key-value store: answers reads and watches, invalidates caches, and
 * proposes changes.
 *
 * A server lives for one leadership, and none of its state is in the log.  The replica passes on only the
 * messages that a leader may answer (coordinator/tables/read_index.c). */
#ifndef CORE_KV_SERVER_H
#define CORE_KV_SERVER_H

#include "core/protocol/update.h"
#include "core/kv/kv.h"

typedef struct kv_server kv_server_t;

/* A change of the store that must be written to the log. */
typedef struct kv_change {
    uint64_t session; /* 0: the leader's own */
    uint64_t number, low;
    gtrid_t gtrid;  /* none, or the transaction whose Commit carries the items */
    uint32_t quota; /* of the session's key; 0: none */
    blob_t *items;
} kv_change_t;

typedef struct kv_server_config {
    epoch_t epoch;
    uint32_t lease_ms;   /* by which the replica extends the lease of a session at each of its messages */
    uint32_t clock_skew; /* permille */
    void *arg;
    /* Proposes the change's record, and returns the slot.  Is called when no cache has the changed entries
     * any more. */
    uint64_t (*propose) (void *arg, const kv_change_t *change);
} kv_server_config_t;

/* The state of a session, as the replica knows it. */
typedef enum kv_session {
    KV_SESSION_OPEN,   /* and its lease was renewed for this message */
    KV_SESSION_ENDING, /* its lease is over, and a record will say so */
    KV_SESSION_CLOSED,
    KV_SESSION_UNKNOWN
} kv_session_t;

/* Creates a server, which is the listener of `kv` until it is destroyed.  Also calls kv_server_begin. */
kv_server_t *kv_server_new (kv_t *kv, const kv_server_config_t *config, update_t *update, uint64_t now_ms);
void kv_server_destroy (kv_server_t **self_p);

/* Begins a step of the replica. */
void kv_server_begin (kv_server_t *self, update_t *update, uint64_t now_ms);

/* Handles KV_CHANGE, KV_READ or KV_RENEW.  refusal: TXC_OK, or why nothing new may be stored. */
void kv_server_message (kv_server_t *self, const msg_t *message, kv_session_t session, int refusal);

/* Proposes a change as soon as no cache has its entries.  Takes a reference to its items. */
void kv_server_submit (kv_server_t *self, const kv_change_t *change);

/* Call this when a record was applied, even a void one.  It answers the request, and then the watches. */
void kv_server_applied (kv_server_t *self, uint64_t slot);

/* Forgets the cache and the watches of a session that has lapsed. */
void kv_server_forget (kv_server_t *self, uint64_t session);

/* True if the session has used the store, or has asked to. */
bool kv_server_knows (const kv_server_t *self, uint64_t session);

void kv_server_tick (kv_server_t *self);
uint64_t kv_server_next_ms (const kv_server_t *self);

/* A change that waits for a cache. */
typedef struct cache_wait {
    char entry[KV_NAME_MAX + 1];
    uint64_t session; /* one of those that may still have the entry */
    uint64_t left_ms; /* until its lease ends */
    gtrid_t gtrid;    /* none, or the transaction that carries the change */
} cache_wait_t;

/* Fills `waits` with the oldest changes that wait for a cache, and returns their number. */
uint32_t kv_server_waits (const kv_server_t *self, cache_wait_t *waits, uint32_t max);

typedef struct kv_server_counts {
    uint64_t watches, copies;
    uint64_t waiting; /* changes that wait for caches */
} kv_server_counts_t;
kv_server_counts_t kv_server_counts (const kv_server_t *self);

#endif
