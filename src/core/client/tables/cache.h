/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cache.h - the entries that the leader has allowed this client to keep.
 */
#ifndef CORE_CLIENT_TABLES_CACHE_H
#define CORE_CLIENT_TABLES_CACHE_H

#include "base/hash.h"
#include "base/list.h"
#include "core/client/events.h"

typedef struct client_cache {
    hash_t entries;
    epoch_t epoch;        /* the highest one that was heard; entries and numbers are of this one */
    uint64_t invalidated; /* the number of the last invalidation that was carried out */
    uint64_t until_ms;    /* the end of its lease */
} client_cache_t;

void client_cache_init (client_cache_t *self);
void client_cache_fini (client_cache_t *self);

/* Empties the cache and ends the cache's lease, after the leader or the session has changed. */
void client_cache_reset (client_cache_t *self, epoch_t epoch);

/* Completes the operation from the cache.  False: it does not have the entry, or may not be used. */
bool client_cache_answer (const client_cache_t *self, const char *name, uint64_t now_ms, update_t *update,
                          uint64_t operation);

/* Keeps an answer to a read of this entry, if that is allowed. */
void client_cache_fill (client_cache_t *self, const char *name, const msg_t *reply);

/* Carries out a KV_RENEWED of its epoch.  True: it has new invalidations, which are to be acknowledged. */
bool client_cache_renewed (client_cache_t *self, const msg_t *message);

#endif
