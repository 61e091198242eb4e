/* SPDX-License-Identifier: Apache-2.0 */
/*
 * admission.h - decides which branch gets the next connection of a resource manager, or of several
 * that share the budget of their server.
 *
 * A branch holds a permit from its first statement until it ends, also while it is prepared.  There are as
 * many permits as connections.  A permit_t has two states:
 *
 *   waiting   admission_request or admission_requeue has put it into the queue.
 *   granted   admission_grant has returned it.
 *
 * One queue in the order of arrival would deadlock: the transactions that fill
 * database A wait for a permit in B, and those that fill B wait for A.  So there are
 * two kinds of requests.  A holder's transaction already has a branch elsewhere,
 * and may take any permit.  A newcomer must leave permits free for the holders.
 * Among those that may take a permit, the oldest goes first.
 *
 * Newcomers with the same key and resource manager form a group.  One-shot transactions announce their
 * databases, and form a group for each set of them.  A group gets another permit only while it has fewer than
 * three times the number of free permits.  So one group can take three quarters, and if it hangs, the other
 * groups share the rest. This is the rule of Choudhury and Hahne, "Dynamic queue length thresholds for
 * shared-memory packet switches", 1998.
 *
 * A nested transaction is a holder, too, because its parent waits for it.  The parents can have all permits,
 * and no detector sees that they wait.  So each level of nesting has permits beyond the capacity: one, or
 * four in a shared budget.  There, only the first of the four can begin a transaction, and the others let it
 * reach further databases.
 *
 * In a shared budget, the holders of one database leave an eighth to the other databases.
 *
 * A reserved connection keeps the permit of its first branch.  Between two branches the permit is parked: it
 * counts for the capacity and for its key, and only the next branch of this reservation can take its place.
 * Reservations follow the rule of one group, so they leave a quarter of the permits to other work.
 *
 * Holders can still wait for each other.  admission_blocker gives the deadlock
 * detector the means to find that.
 */
#ifndef CORE_AGENT_ADMISSION_H
#define CORE_AGENT_ADMISSION_H

#include "base/heap.h"
#include "base/list.h"
#include "core/protocol/work.h"

/* The waiting holders of one key may have this many bytes, and so may its waiting newcomers. */
enum { ADMISSION_QUEUE_BYTES = AGENT_QUEUE_BYTES };

enum {
    ADMISSION_DEPTH_MAX = 3,   /* Deeper levels of nesting count as this one. */
    ADMISSION_SHARED_EXTRA = 4 /* permits beyond a shared capacity, for each level of nesting */
};

typedef struct admission admission_t;

typedef enum permit_use : uint8_t {
    PERMIT_ORDINARY,
    PERMIT_RESERVES, /* the first branch of a reservation */
    PERMIT_FOLLOWS,  /* a later branch, which waits for the parked permit */
    PERMIT_PARKED
} permit_use_t;

/* The caller fills in the first part for admission_request.  Afterwards it only reads the fields. */
typedef struct permit {
    branch_id_t id;
    uint64_t sender;    /* the key (msg_t.sender) */
    uint32_t key_limit; /* how many permits this key may have; 0: any number */
    uint8_t databases;  /* a digest of the databases that the transaction has announced */
    permit_use_t use;
    uint64_t reservation; /* work_t.reservation */
    bool is_holder;
    uint8_t depth; /* of its nesting, up to ADMISSION_DEPTH_MAX; only a holder has one */
    /* For a holder, the time of the transaction's first branch.  For a newcomer, the time of arrival. */
    uint64_t since_ms;
    size_t size; /* the bytes that the request occupies while it waits */

    uint64_t granted_ms; /* NEVER_MS: the permit is waiting */
    uint64_t voted_ms;   /* set by admission_note_vote; NEVER_MS: its branch has not voted */
    struct group *group;
    list_t link;
} permit_t;

admission_t *admission_new (uint32_t capacity);

/* Returns self, for one more database. */
admission_t *admission_share (admission_t *self);

/* All permits must have left. */
void admission_destroy (admission_t **self_p);

/* False: the key's queue is too long for this request. */
bool admission_has_room (const admission_t *self, const permit_t *request);

/* Queues and returns a copy of the request.  admission_leave frees the copy. */
permit_t *admission_request (admission_t *self, const permit_t *request);

/* Queues a waiting permit anew, as a holder whose transaction has had a branch elsewhere since since_ms. */
void admission_promote (admission_t *self, permit_t *permit, uint64_t since_ms);

/* True if a pause since paused_ms holds this permit back.  NEVER_MS: there is no pause. */
bool admission_is_paused (const permit_t *permit, uint64_t paused_ms);

/* Grants one waiting permit, and returns it.  NULL: all must go on waiting.  Unless paused_ms is NEVER_MS,
 * only the holders that are at least as old as this time are served.  `serves` tells for each resource
 * manager whether its branches can begin. */
const permit_t *admission_grant (admission_t *self, const bool *serves, uint64_t paused_ms, uint64_t now_ms);

/* Puts a granted permit back into the queue, because the server has refused its connection.  The capacity
 * shrinks to the permits that are still granted.  If only its database is full, only that gets such a limit.
 */
void admission_requeue (admission_t *self, permit_t *permit, bool is_database_full);

/* Raises such a limit of one database by a step. */
void admission_raise_limit (admission_t *self, uint8_t rm);

/* Moves the capacity towards `most`: down at once, and up in steps, because the server may still be full. */
void admission_resize (admission_t *self, uint32_t most);

/* Parks the granted permit of a reservation, whose branch has ended, and takes it from the caller. */
void admission_park (admission_t *self, permit_t *permit);

/* Frees the parked permit of this reservation. */
void admission_unpark (admission_t *self, uint64_t reservation);

/* Frees a waiting or granted permit.  *permit_p may be NULL. */
void admission_leave (permit_t **permit_p);

/* Returns a granted permit for which this holder waits, or NULL.  The holder really waits for any one of
 * them.  In a deadlock all of them are stuck, so any choice leads to a cycle. */
const permit_t *admission_blocker (const admission_t *self, const permit_t *waiter);

/* Returns the permit of this resource manager that was granted first, or NULL. */
const permit_t *admission_oldest (const admission_t *self, uint8_t rm);

/* Notes that the branch of this granted permit waits for its decision from now on. */
void admission_note_vote (permit_t *permit, uint64_t now_ms);

/* True if half of the granted permits have waited long for their decisions, as in a pause for a standby. */
bool admission_awaits_decisions (const admission_t *self, uint64_t now_ms);

bool admission_has_waiting_holder (const admission_t *self, uint8_t rm);
bool admission_has_parked (const admission_t *self);
uint32_t admission_capacity (const admission_t *self);

#endif
