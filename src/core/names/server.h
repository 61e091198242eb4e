/* server.h - the leader's service for names: answers reads and watches, invalidates caches, and proposes
 * changes.
 *
 * A server lives for one leadership, and none of its state is in the log.  Its owner, the replica, passes on
 * only the messages that a leader may answer (coordinator/read.c). */
#ifndef CORE_NAMES_SERVER_H
#define CORE_NAMES_SERVER_H

#include "core/common/update.h"
#include "core/names/names.h"

typedef struct names_server names_server_t;

/* A change of names that must be written to the log. */
typedef struct names_change {
    uint64_t session; /* 0: the leader's own */
    uint64_t number, low;
    gtrid_t gtrid;  /* none, or the transaction whose Commit carries the items */
    uint32_t quota; /* of the session's key; 0: none */
    blob_t *items;
} names_change_t;

typedef struct names_server_config {
    epoch_t epoch;
    uint32_t lease_ms;   /* by which the owner renews a session at each of its messages */
    uint32_t clock_skew; /* permille */
    void *arg;
    /* Proposes the change's record, and returns the slot.  Is called when no cache has the changed nodes any
     * more. */
    uint64_t (*propose) (void *arg, const names_change_t *change);
} names_server_config_t;

/* The state of a session, as the replica knows it. */
typedef enum names_session {
    NAMES_SESSION_OPEN,   /* and its lease was renewed for this message */
    NAMES_SESSION_ENDING, /* its lease is over, and a record will say so */
    NAMES_SESSION_CLOSED,
    NAMES_SESSION_UNKNOWN
} names_session_t;

/* Creates a server, which is the listener of `names` until it is destroyed.  Also calls
 * names_server_begin. */
names_server_t *names_server_new (names_t *names, const names_server_config_t *config, update_t *update,
                                  uint64_t now_ms);
void names_server_destroy (names_server_t **self_p);

/* Begins a step of the owner. */
void names_server_begin (names_server_t *self, update_t *update, uint64_t now_ms);

/* Handles NAMES_CHANGE, NAMES_READ or NAMES_RENEW.  refusal: TXC_OK, or why nothing new may be stored. */
void names_server_message (names_server_t *self, const msg_t *message, names_session_t session, int refusal);

/* Has a change proposed, as soon as the caches allow it.  Takes a reference to its items. */
void names_server_submit (names_server_t *self, const names_change_t *change);

/* A record was applied, valid or void: answers those who wait for it, and then the watches. */
void names_server_applied (names_server_t *self, uint64_t slot);

/* Forgets the cache and the watches of a session that has lapsed. */
void names_server_forget (names_server_t *self, uint64_t session);

/* True if the session has used names, or has asked to. */
bool names_server_knows (const names_server_t *self, uint64_t session);

void names_server_tick (names_server_t *self);
uint64_t names_server_next_ms (const names_server_t *self);

/* A change that waits for a cache. */
typedef struct cache_wait {
    char node[NODE_NAME_MAX + 1];
    uint64_t session; /* one of those that may still have the node */
    uint64_t left_ms; /* until its lease ends */
    gtrid_t gtrid;    /* none, or the transaction that carries the change */
} cache_wait_t;

/* Fills in the oldest ones, and returns their number. */
uint32_t names_server_waits (const names_server_t *self, cache_wait_t *waits, uint32_t max);

typedef struct names_server_counts {
    uint64_t watches, copies;
    uint64_t waiting; /* changes that wait for caches */
} names_server_counts_t;
names_server_counts_t names_server_counts (const names_server_t *self);

#endif
