/* SPDX-License-Identifier: Apache-2.0 */
/*
 * message.h - the messages of the protocols, as values.
 *
 * A message is a common head and one struct of its own, named like its type.
 * src/wire/txcoord.proto describes each message and each field, and
 * message_types.h is generated from it.  Every request is idempotent: it may be
 * lost, repeated and overtaken.
 */
#ifndef CORE_PROTOCOL_MESSAGE_H
#define CORE_PROTOCOL_MESSAGE_H

#include <stdint.h>

#include "base/blob.h"
#include "base/txc_codes.h"
#include "base/id.h"
#include "base/bounds.h"
#include "base/error.h"
#include "core/protocol/message_types.h"

#define MESSAGE_ENUM(name, value, ...) MSG_##name = (value),
typedef enum msg_type { MSG_NONE, MESSAGE_MAP (MESSAGE_ENUM) MSG_TYPES } msg_type_t;
#undef MESSAGE_ENUM

const char *msg_name (msg_type_t type);

/* The kinds of processes, as bits.  A tool sends commands, and can have the key of any role. */
enum { PROCESS_CLIENT = 1, PROCESS_REPLICA = 2, PROCESS_AGENT = 4, PROCESS_TOOL = 8 };

/* Return the processes that send or receive this type of message, or 0 if there is no such type. */
unsigned msg_senders (msg_type_t type);
unsigned msg_receivers (msg_type_t type);

/* A branch's vote.  NO is final: the branch can never be prepared.  NO_NOT_FINAL says only that the database
 * does not have the branch now.  Then the leader logs an Abort record before it tells anybody the outcome. */
typedef enum vote { VOTE_NONE, VOTE_YES, VOTE_READ_ONLY, VOTE_NO, VOTE_NO_NOT_FINAL } vote_t;

/* X/Open's heuristic kinds, at a branch. */
typedef enum heur {
    HEUR_NONE,
    HEUR_COMMITTED,   /* XA_HEURCOM */
    HEUR_ROLLED_BACK, /* XA_HEURRB */
    HEUR_MIXED,       /* XA_HEURMIX */
    HEUR_HAZARD       /* XA_HEURHAZ */
} heur_t;

/* The only isolation level that the cores must know.  The others are passed on as numbers. */
enum { ISOLATION_REPEATABLE_READ = 2, ISOLATION_SERIALIZABLE = 3 };

const char *vote_name (vote_t vote);
const char *heur_name (heur_t heur);

/* Options of the library's operations (client/client.h), of statements and of work items.  A message has a
 * bool for each option instead. */
enum {
    FLAG_DECISION_LOGGED = 1, /* a commit returns when the decision is durable */
    FLAG_LAST = 2,            /* the branch's last statement; prepare travels with it */
    FLAG_RECORDED = 8,        /* the outcome is recorded, however many branches the transaction has */
    FLAG_CACHED = 32          /* an entry may be read from the cache, and kept there */
};

/* A commit or a prepared branch that has waited for so long makes the cluster unhealthy. */
enum { STUCK_MS = 10000 };

/* A slow write makes the cluster unhealthy for this time after its end, unless a quick one follows. Otherwise
 * a disk that is always slow would look healthy whenever its next write has only just begun. */
enum { WRITE_EVIDENCE_MS = 15000 };

/* A living application has this time to end a decided branch.  Then the agent ends its database session. */
enum { ENLISTED_GRACE_MS = 3000 };

/* The status that the leader gives to one agent at one database. */
typedef enum rm_state {
    RM_STATE_STANDBY,  /* the leader has not chosen this agent, or not with this lock */
    RM_STATE_CHECKING, /* the agent serves the database, whose markers are not compared with the log yet */
    RM_STATE_ACCEPTED, /* the agent serves the database, and the log has every commit that it shows */
    RM_STATE_REJECTED, /* the database's cursor proves that the log is an older copy; an operator must accept
                          it */
    /* The agent serves the database, which has a marker that the log cannot explain.  Somebody has committed
       a branch by hand, or the log is an older copy. */
    RM_STATE_QUESTIONED,
    /* The agent serves the database, whose markers cannot be compared with the log, because maintenance locks
       their table.  That maintenance may wait for a prepared branch. */
    RM_STATE_BLOCKED
} rm_state_t;

static inline bool cursor_equal (const cursor_t *a, const cursor_t *b)
{
    return epoch_compare (a->epoch, b->epoch) == 0 && a->slot == b->slot && a->gap == b->gap;
}

/* True if the leader sends orders to the agent, and counts its answers. */
static inline bool rm_state_gets_orders (unsigned rm_state)
{
    return rm_state == RM_STATE_ACCEPTED || rm_state == RM_STATE_QUESTIONED || rm_state == RM_STATE_BLOCKED;
}

/* True if branches may begin. */
static inline bool rm_state_serves (unsigned rm_state)
{
    return rm_state == RM_STATE_CHECKING || rm_state_gets_orders (rm_state);
}

/* The kinds of KV_READ requests. */
typedef enum kv_read {
    READ_ENTRY = 1,
    READ_LIST,
    READ_WATCH,
    READ_LOCK /* whether the request with this number has got its lock */
} kv_read_t;

/* The steps by which a branch joins a snapshot (coordinator/tables/snapshots.h).  The client sends each step
 * like a statement. */
typedef enum snapshot_step {
    SNAPSHOT_NONE,
    SNAPSHOT_RESERVE,      /* takes a connection and checks it, but fixes no snapshot */
    SNAPSHOT_TAKE,         /* fixes the snapshot */
    SNAPSHOT_TAKE_POSITION /* fixes the snapshot, and returns the position of the database's log */
} snapshot_step_t;

/* The reason for the end of a branch whose wait could only have ended with its own transaction. */
#define WAITED_FOR_SIBLING                                                                                   \
    "the work has waited for a row that another call or service has locked in the same transaction: change " \
    "each "                                                                                                  \
    "row in one call only"

/* These routes have a fixed meaning.  Every other route is a number that the I/O shell has given to a
 * peer. */
#define ROUTE_LEADER      UINT64_C (0) /* clients and agents: the replica believed to lead */
#define ROUTE_ALL         UINT64_MAX   /* clients and agents: every replica that is known */
#define ROUTE_PEER(i)     (UINT64_C (1) << 62 | (uint64_t) (i))  /* an agent: agent_peer (i) */
#define ROUTE_REPLICA(id) (UINT64_C (1) << 63 | (uint64_t) (id)) /* replicas and clients: one replica */

static inline bool route_is_replica (uint64_t route)
{
    return route >> 63 != 0 && route != ROUTE_ALL;
}

/* How a message travels through a follower.  txcoord.proto explains the steps and the fields. */
typedef enum relay_step {
    RELAY_NONE,
    RELAY_REQUESTED,
    RELAY_FORWARDED,
    RELAY_RETURNING,
    RELAY_RETURNED,
    RELAY_PROBE
} relay_step_t;

typedef struct relay {
    uint8_t step; /* relay_step_t */
    uint32_t replica;
    uint64_t route, key, peer;
} relay_t;

/* The limits that the keyring sets for the key of a message's sender.  All 0: the sender needed no key. */
typedef struct key_grant {
    uint64_t key;      /* digest of the key itself; msg_t.sender is the same for all keys of one principal */
    uint32_t quota;    /* of entries and locks */
    uint32_t branches; /* at one resource manager; 0: no limit */
    uint32_t timeout_ms; /* after this time, an agent rolls back a branch that has not voted */
    bool is_operator;    /* the key may ask for a longer pause than snapshot/pause */
} key_grant_t;

typedef struct msg {
    uint8_t type; /* msg_type_t */
    /* The I/O shell sets the fields from `route` to `grant`, except `clock`, when a message arrives. */
    uint64_t route;    /* where the message came from, or goes to; see ROUTE_LEADER */
    uint64_t peer;     /* identifies the sending process or its address; 0: not known */
    uint64_t sender;   /* digest of the principal that owns the sender's key; 0: no key was needed */
    uint64_t clock;    /* the sender's hybrid clock at the time of sending (protocol/hlc.h) */
    bool denied;       /* the keyring forbids this key a database or an entry that the message names */
    key_grant_t grant; /* the limits of the sender's key */
    bool may_wait;     /* in an update: the message may wait up to 20 ms for others to the same peer */
    relay_t relay;
    epoch_t epoch; /* the epoch in which the sender leads, campaigns or follows */
    gtrid_t gtrid; /* with rm and token: the branch that it is about */
    char rm[RM_NAME_MAX + 1];
    uint64_t token;
    const errinfo_t *error; /* borrowed; NULL: none */
    blob_t *body; /* incoming: borrowed, so take a reference to keep it; in an update: one reference */

    union {
        MESSAGE_STRUCTS
    };
} msg_t;

/* These two return the session and the cluster of a KV_CHANGE, KV_READ or KV_RENEW. */
uint64_t msg_kv_session (const msg_t *self);
uint64_t msg_kv_cluster (const msg_t *self);

/* Sets branch->read_only if the list `known` says so of this branch, unless the branch is known to have a
 * marker.  In a three-phase commit this fact travels with PreCommit, so that every pre-committed participant
 * knows it. */
void branch_ref_learn_read_only (branch_ref_t *branch, const branch_ref_t *known, uint32_t n_known);

/* Returns the size in bytes of the list that the message borrows, or 0.  *items_p gets the address of the
 * message's pointer to it. */
size_t msg_list (msg_t *self, const void ***items_p);

/* Returns a deep copy, for a receiver that needs the message after the call that delivered it. */
msg_t *msg_copy (const msg_t *self);
void msg_destroy (msg_t **self_p);

/* Clears the borrowed parts (list, error, body) of a shallow copy, so that the copy can outlive the
 * original. */
void msg_strip (msg_t *self);

/* Returns the bit that stands for a branch in Outcome.presumed_set.  A new leader may list the branches in
 * another order, so the bit comes from the token, without its lowest bit, which is always 1.  Two branches
 * can share a bit, so a set may seem to have too many. */
static inline uint64_t token_bit (uint64_t token)
{
    return UINT64_C (1) << token / 2 % 64;
}

/* True for a keepalive of a library before 0.7 with a key.  Such a library keeps no agent lease, and so would
 * go on trusting a revoked agent.  No earlier message of a session shows the release. */
static inline bool msg_is_outdated_keepalive (const msg_t *self)
{
    return self->type == MSG_SESSION_KEEPALIVE && self->sender && self->session_keepalive.sent_ms == 0;
}

/* Returns the member with this id, or NULL. */
static inline const member_t *member_find (const member_t *members, uint32_t n, uint32_t id)
{
    for (uint32_t i = 0; i < n; i++)
        if (members[i].id == id)
            return &members[i];
    return NULL;
}

#endif
