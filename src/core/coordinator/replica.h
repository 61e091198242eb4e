/* SPDX-License-Identifier: Apache-2.0 */
/*
 * replica.h - a replica of the coordinator: sessions, decisions, phase 2.
 *
 * A deterministic state machine (doc/internals/architecture.md): it gets an event and
 * returns an update.  It never reads a clock, a file or a socket.  It takes
 * part in the replicated log (paxos/paxos.h).  Chosen values are applied in the
 * order of slots.  Only then is anybody told about them.
 *
 * Order of calls: new -> [restore] -> replay* -> step (START) -> step*. One
 * thread at a time.
 *
 * The caller must guarantee:
 *   - It writes every entry of an update to the log, in order.  DURABLE reports
 *     them by number, in order, and only after they are on disk.
 *   - now_ms can begin at any value, and never decreases.  It is read after the
 *     event happened (a message: after it was received).  It runs at most
 *     clock_skew permille faster or slower than real time.
 *   - A lost or damaged log is never replaced by an older copy.  The replica
 *     starts with an empty log, as a new member (join).  If a whole group
 *     returns from older copies, the databases reveal that (sweep.c).
 */
#ifndef CORE_COORDINATOR_REPLICA_H
#define CORE_COORDINATOR_REPLICA_H

#include "base/parts.h"
#include "core/protocol/update.h"
#include "core/coordinator/settings.h"
#include "core/coordinator/tables/snapshots.h"
#include "core/coordinator/view.h"
#include "core/kv/server.h"
#include "core/paxos/paxos.h"

typedef struct replica replica_t;

/* The comment of each event names the fields of event_t that it uses, and the errors of replica_step.  Each
 * request of an operator can also fail with TXC_ENOTLEADER. */
typedef enum event_type {
    EVENT_START,   /* The log has been replayed, and the replica starts. */
    EVENT_MESSAGE, /* `message` has arrived. */
    EVENT_DURABLE, /* All entries up to `number` are on this replica's disk. */
    EVENT_TICK,    /* The time that replica_next_ms returned has come. */
    EVENT_SPACE, /* With `low`, the log is almost full, and new commits are refused until it has space again.
                  */

    /* The operator `text` decides the transaction `gtrid`: `vote` is YES to commit, and NO to roll back.  The
     * answer goes to `route`.  To commit a transaction of which the log has no record, `branches` lists all
     * its branches that the databases show.  Those that have already committed are `marked`. */
    EVENT_RESOLVE,

    EVENT_DRAIN,         /* The replica accepts no new transactions, and lets the running ones end. */
    EVENT_CHECKPOINTED,  /* The checkpoint at `slot` is durable. */
    EVENT_TRANSFER,      /* Hands leadership over to `replica`, or to any for 0.  See paxos_transfer. */
    EVENT_MEMBER_ADD,    /* Adds `member`, which is a running replica with a new log. */
    EVENT_MEMBER_REMOVE, /* Removes the member `replica`. */
    EVENT_MEMBER_MOVE,   /* Gives `member` its new endpoint. */

    /* The replica has read its keyring.  `number` is the agent_keys_digest of its agents' lines, and `grants`
     * answers for `keyring`. */
    EVENT_KEYRING,

    /* The leader asks `is_closed`, with `net`, about the connections of its sessions.  The shell sends this
     * several times a second. */
    EVENT_CONNECTIONS,

    /* Lets the lock `text` pass on.  TXC_ENOTA: the lock waits for no transaction.  TXC_EINVAL: the name is
     * not valid. */
    EVENT_LOCK_BREAK,

    /* Removes the resource managers for which the agent `text` was chosen.  If the agent may be alive, only
     * those are removed that it no longer lists.  TXC_EINVAL: there is no such agent.  TXC_ELOCKED: the agent
     * may be alive, and lists them all. */
    EVENT_AGENT_FORGET,

    /* Drops the registration of the agent `text`, which has no key any more.  The log stays as it is. */
    EVENT_AGENT_DROP,

    /* Removes the resource manager `rm`.  TXC_ENOTA: the log does not have it.  TXC_ELOCKED: its agent still
     * offers it, or another record about an agent is not applied yet. */
    EVENT_RM_REMOVE,

    /* An operator accepts that this log is an older copy, so the leader proposes a Loss record.  TXC_ENOTA:
     * no database has rejected the log. */
    EVENT_ACCEPT_LOG,

    /* An operator confirms that the agent `text` has reached the right database for the name `rm`.
     * TXC_EINVAL: no such agent offers it.  TXC_ELOCKED: the agent waits for its turn at the lock.
     * TXC_ENOTREADY: the agent holds no lock, and waiting would not help. */
    EVENT_ACCEPT_DATABASE,

    /* An operator has seen the damage up to `number`.  TXC_EINVAL: no damage can have this number yet. */
    EVENT_ACKNOWLEDGE
} event_type_t;

typedef struct event {
    uint8_t type;
    bool low;
    uint8_t vote;
    uint64_t now_ms;  /* monotonic */
    uint64_t wall_ms; /* time of day, for records and hybrid timestamps; correctness never depends on it */
    const msg_t *message;
    uint64_t number, slot;
    uint32_t replica;
    const member_t *member;
    uint64_t route;
    gtrid_t gtrid;
    bool if_undecided; /* RESOLVE: refuse it with TXC_ESTALE once the commit has begun */
    const char *text, *rm;
    const branch_ref_t *branches;
    uint32_t n_branches;
    key_grants_fn *grants;
    const void *keyring;
    connection_closed_fn *is_closed;
    void *net;
} event_t;

replica_t *replica_new (const replica_config_t *config);
void replica_destroy (replica_t **self_p);

/* Loads a checkpoint from replica_checkpoint.  TXC_ECORRUPT if it is not valid. */
int replica_restore (replica_t *self, const void *bytes, size_t size);

/* Replays one entry of the log after the checkpoint, in the order in which they were written.  Entries that
 * the checkpoint contains do no harm.  TXC_ECORRUPT: not a valid entry; TXC_ECONFIG: the log of another
 * replica. */
int replica_replay (replica_t *self, const entry_t *entry);

/* True if version 0.3 was the last leader in the entries that were replayed, even if the replay has failed.
 * The replica must not start then: that version kept votes where this one does not look for them. */
bool replica_log_is_outdated (const replica_t *self);

/* For an operator, when a majority of the group is lost for good.  Makes this replica a new group of one.
 * The group gets a new cluster id (config->new_cluster), so that lost replicas which come back stay outside.
 * It finishes the commits that it knows, but may lack decisions that somebody was told.  Call it after replay
 * and before START.  It takes effect when a checkpoint is durable.  TXC_ENOTREADY: the log belongs to no
 * group.
 */
int replica_force_new_group (replica_t *self, uint64_t *cluster);

/* Processes one event.  TXC_OK, or an error code if a message was refused. */
int replica_step (replica_t *self, const event_t *event, update_t *update);

/* When the next TICK is due; UINT64_MAX: never. */
uint64_t replica_next_ms (const replica_t *self);

/* Returns the state as bytes.  Concatenated, they are the input of replica_restore.  The caller clears them,
 * and can read them in another thread.  The checkpoint replaces every entry that any update has returned so
 * far, durable or not, so the log can drop them.  *slot is the last applied slot. */
parts_t replica_checkpoint (const replica_t *self, uint64_t *slot);

/* The parts of a replica, through which status.c and tests read it.  They are valid until the next step. */
typedef struct replica_parts {
    const struct replica_context *context;
    const struct agents *agents;
    const snapshots_t *snapshots;
    const struct leadership *leadership; /* NULL unless the replica leads */
} replica_parts_t;
replica_parts_t replica_parts (const replica_t *self);

/* --- The functions from here on only read, and are in status.c. */

/* The state, for operators and tests. */
typedef struct replica_status {
    uint32_t id;
    bool leading, draining, space_low;
    bool is_handing_over; /* a requested transfer of the leadership has not ended yet */
    bool voter;           /* this replica belongs to the group, so it may promise and accept */
    bool is_recovering;   /* it does not vote until its roll call has ended */
    bool has_lease;       /* as the leader */
    uint32_t leader;      /* that this replica knows; 0: none */
    uint32_t version;     /* of the cluster (base/version.h) */
    uint32_t n_members;
    member_t members[REPLICAS_MAX];
    uint64_t cluster, disk;
    epoch_t epoch; /* of the current leadership */
    epoch_t promised;
    uint64_t proposed_slot, applied_slot, digest;
    uint64_t lag; /* decided slots that this replica has heard of, but has not applied */
    uint32_t sessions, transactions, outcomes, agents;
    uint64_t history;   /* entries for ended transactions, kept for sweeps and later queries */
    epoch_t lost_epoch; /* of the latest Loss record, which covers all older epochs; round 0: there is none */
    uint32_t questions; /* requests that wait until a majority has confirmed this leader */
    uint64_t commits, aborts, ends, heuristics, voids, dropped, refused;
    uint64_t commits_of[MODES], aborts_of[MODES]; /* by mode, from MODE_2PC on */
    uint32_t elections; /* elections that this replica has won since the process started */
    uint32_t witnesses; /* replicas that can vouch for the log at the next election; 0 on a follower */
    snapshots_view_t snapshots;
} replica_status_t;

/* See the functions of these names in paxos.h.  The results change between steps, so the caller gives the
 * time. */
uint64_t replica_disk_wait_ms (const replica_t *self, uint64_t now_ms);
uint64_t replica_latest_write_ms (const replica_t *self, uint64_t now_ms);
uint64_t replica_lag_ms (const replica_t *self, uint64_t now_ms);
void replica_status (const replica_t *self, replica_status_t *status);

/* Returns why EVENT_TRANSFER, EVENT_MEMBER_ADD or EVENT_MEMBER_REMOVE for this replica is refused now. */
paxos_refusal_t replica_group_refusal (const replica_t *self, event_type_t type, uint32_t id);

/* On a leader: true if this other member has answered a heartbeat within the election time-out. */
bool replica_is_alive (const replica_t *self, uint32_t id);

/* On a leader: each returns the highest version of the cluster that this daemon knows.  0: it was not heard.
 */
uint32_t replica_version_of_member (const replica_t *self, uint32_t id);
uint32_t replica_version_of_agent (const replica_t *self, const char *name);

/* On a leader with a keyring: visits the sessions with a key that are behind. */
void replica_each_key_holder (const replica_t *self, key_holder_visit_fn *visit, void *arg);

/* Returns the histogram of this leadership, which is empty on a follower. */
const latency_t *replica_latency (const replica_t *self, phase_t phase);

/* Returns the applied slot, and the digest of all values up to it. */
uint64_t replica_applied (const replica_t *self, uint64_t *digest);
/* True if the replica would answer requests as the leader at now_ms.  *epoch is the epoch of this
 * leadership. */
bool replica_serves (const replica_t *self, uint64_t now_ms, epoch_t *epoch);

/* For tests: reads the acceptor's value for entry->slot.  Sets epoch, kind, size and bytes (borrowed). */
bool replica_accepted (const replica_t *self, entry_t *entry);

typedef bool (replica_visit_fn) (void *arg, const gtx_view_t *view);
/* Calls visit for every transaction that has been running for age_ms at least, until visit returns false. */
void replica_each_running (const replica_t *self, uint64_t age_ms, replica_visit_fn *visit, void *arg);
/* Returns the application's name for a running transaction, or "".  The text is valid until the next step. */
const char *replica_label (const replica_t *self, const gtrid_t *gtrid);
/* Finds one transaction.  Returns false if the transaction is neither running nor has a kept outcome. */
bool replica_find (const replica_t *self, const gtrid_t *gtrid, gtx_view_t *view);
/* Returns the next resource manager on record, from *i on, whose database has not accepted this leader's log,
 * or NULL.  As long as there is one, "no record" proves nothing about transactions from before this
 * leadership. */
const char *replica_awaited (const replica_t *self, uint32_t *i);
/* Returns the damage that no operator has acknowledged, oldest first.  It is valid until the next step. */
const damage_t *replica_damage (const replica_t *self, uint32_t *n);
/* Says what can be concluded about a transaction of which the log has no outcome, and no database has a
 * marker.
 *
 *   TXC_ROLLED_BACK  No branch has committed.
 *   TXC_ENOTREADY    No branch has committed, provided that the caller has asked every database.
 *   TXC_PENDING      It may have committed, because its participants decide.
 *   TXC_UNKNOWN      It may have committed, because its last resource decides.
 *   TXC_ELOGLOSS     It may have committed, because the log is an older copy.
 *
 * With TXC_FORGOTTEN, TXC_EFOREIGN and TXC_ENOTLEADER, this replica cannot tell. */
int replica_unrecorded (const replica_t *self, const gtrid_t *gtrid);
/* Returns the next agent, from *i on, that this leader has refused lately, or NULL. */
const refusal_t *replica_refusal (const replica_t *self, uint32_t *i);
/* True if this leader's log is known to lack no commit: witnesses vouch for it, or all databases have
 * accepted it. */
bool replica_log_is_whole (const replica_t *self);
/* Lists the resource managers that are on record or that an agent offers, at most max.  Returns their number.
 * The endpoint is empty if the chosen agent was not heard since this replica started. */
uint32_t replica_directory (const replica_t *self, rm_entry_t *entries, uint32_t max);

/* Fills in the leader's view of this resource manager's database. */
void replica_rm (const replica_t *self, const char *rm, rm_view_t *view);

/* Lists the agents that offer this resource manager and are not chosen for it, at most max.  Returns their
 * number.  `up` says that the agent holds its lock.  If the agent has reached another database or copy than
 * the one on record, `code` is TXC_ECONFIG, and `last_error` says so. */
uint32_t replica_standbys (const replica_t *self, const char *rm, rm_entry_t *entries, uint32_t max);

/* Lists every agent that is registered or on record: its name and endpoint.  The endpoint is empty if the
 * agent was not heard since this replica started. */
uint32_t replica_agents (const replica_t *self, rm_entry_t *entries, uint32_t max);

/* Returns the applied entries and locks, valid until the next step.  counts, unless NULL, receives what only
 * a leader has. */
const kv_t *replica_kv (const replica_t *self, kv_server_counts_t *counts);

/* As kv_server_waits; 0 unless the replica leads. */
uint32_t replica_cache_waits (const replica_t *self, cache_wait_t *waits, uint32_t max);

/* The process of an open session, as it names itself; "": not known yet.  Valid until the next step. */
const char *replica_client (const replica_t *self, uint64_t session);

/* True if the gtrid is of a known session of this cluster, and this sender (msg_t) may speak for the
 * session. */
bool replica_is_of_sender (const replica_t *self, const gtrid_t *gtrid, uint64_t sender);

#endif
