/* SPDX-License-Identifier: Apache-2.0 */
/*
 * admission.h - decides which branch gets the next connection of a resource manager.
 *
 * A branch occupies a place from its first statement until it ends, also while it
 * is prepared.  There are as many places as connections.  A place_t has two states:
 *
 *   waiting   places_request or places_requeue has put it into the queue.
 *   granted   places_grant has returned it.
 *
 * One queue in the order of arrival would deadlock: the transactions that fill
 * database A wait for a place in B, and those that fill B wait for A.  So there are
 * two kinds of requests.  A holder's transaction already has a branch elsewhere,
 * and may take any place.  A newcomer must leave places free for the holders.
 * Among those that may take a place, the oldest goes first.
 *
 * Newcomers with the same key form a group.  One-shot transactions announce their
 * databases, and form a group for each set of them.  A group gets
 * another place only while it has fewer than three times the free ones.  So one
 * group takes three quarters, and if it hangs, other groups share the rest.  This
 * is the rule of Choudhury and Hahne, "Dynamic queue length thresholds for
 * shared-memory packet switches", 1998.
 *
 * Holders can still wait for each other.  places_blocker gives the deadlock
 * detector the means to find that.
 */
#ifndef CORE_AGENT_ADMISSION_H
#define CORE_AGENT_ADMISSION_H

#include "base/heap.h"
#include "base/list.h"
#include "core/protocol/work.h"

/* The waiting holders of one key may have this many bytes, and so may its waiting newcomers. */
enum { PLACES_QUEUE_BYTES = 16 << 20 };

typedef struct places places_t;

/* The caller fills in the first part for places_request.  Afterwards it only reads the fields. */
typedef struct place {
    branch_id_t id;
    uint64_t sender;    /* the key (msg_t.sender) */
    uint32_t key_limit; /* how many places this key may have; 0: any number */
    uint8_t databases;  /* a digest of the databases that the transaction has announced */
    bool is_holder;
    /* For a holder, the time of the transaction's first branch.  For a newcomer, the time of arrival. */
    uint64_t since_ms;
    size_t size; /* the bytes that the request occupies while it waits */

    uint64_t granted_ms; /* NEVER_MS: the place is waiting */
    struct group *group;
    list_t link;
} place_t;

places_t *places_new (uint32_t capacity);

/* All places must have left. */
void places_destroy (places_t **self_p);

/* False: the key's queue is too long for this request. */
bool places_has_room (const places_t *self, const place_t *request);

/* Queues and returns a copy of the request.  places_leave frees the copy. */
place_t *places_request (places_t *self, const place_t *request);

/* The transaction of a waiting newcomer has got a branch elsewhere, at since_ms. */
void places_promote (places_t *self, place_t *place, uint64_t since_ms);

/* Grants one waiting place, and returns it.  NULL: all must go on waiting.  Unless paused_ms is NEVER_MS,
 * only the holders that are at least as old as this time are served. */
const place_t *places_grant (places_t *self, uint64_t paused_ms, uint64_t now_ms);

/* The server has refused the connection for a granted place.  The place waits again, and the capacity shrinks
 * to the places that are still granted. */
void places_requeue (places_t *self, place_t *place);

/* Moves the capacity towards `most`: down at once, and up in steps, because the server may still be full. */
void places_resize (places_t *self, uint32_t most);

/* Frees a waiting or granted place.  *place_p may be NULL. */
void places_leave (place_t **place_p);

/* Returns a granted place for which this holder waits, or NULL.  In a deadlock every occupant is stuck, so
 * any one of them leads to a cycle.  Without a deadlock, the choice should lead to none. */
const place_t *places_blocker (const places_t *self, const place_t *waiter);

/* Returns when the oldest granted place was granted.  NEVER_MS: there is none. */
uint64_t places_oldest_ms (const places_t *self);

bool places_has_waiting_holder (const places_t *self);
uint32_t places_capacity (const places_t *self);

#endif
