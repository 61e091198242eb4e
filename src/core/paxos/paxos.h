/* SPDX-License-Identifier: Apache-2.0 */
/*
 * paxos.h - one replica's part of the replicated log (Multi-Paxos).
 *
 * It follows Lamport, "Paxos Made Simple": a proposer, an acceptor and a
 * learner in one deterministic state machine.  Phase 1 (prepare, promise) runs
 * once for each leadership, for all slots that are not known to be chosen.
 * Phase 2 (accept, accepted) runs for each batch of values, without waiting for
 * the previous batch.  doc/internals/replicated-log.md has the rules and their reasons.
 *
 * A ballot is an epoch: (round, replica).
 *
 * The object belongs to a replica_t, which passes events to it.  It gets the
 * chosen values through the hooks, in the order of slots.
 */
#ifndef CORE_PAXOS_PAXOS_H
#define CORE_PAXOS_PAXOS_H

#include "base/buffer.h"
#include "base/parts.h"
#include "core/protocol/record.h"
#include "core/protocol/update.h"

typedef struct paxos paxos_t;

/* A run is one process of a replica, from its start to its end, and has a random number.  These are the runs
 * that the log has named as witnesses (witnesses.c), the latest one first.  Unused elements are 0. */
enum { WITNESSES_MAX = 2 * REPLICAS_MAX };
typedef struct witnesses {
    uint64_t runs[WITNESSES_MAX];
} witnesses_t;

/* Why a leader hands over.  The values are those of Transfer.reason. */
typedef enum handover_reason { HANDOVER_REQUESTED, HANDOVER_SPACE, HANDOVER_DISK } handover_reason_t;

enum { HANDOVER_WAIT_MS = 2000 }; /* how long a requested handover waits for the hook has_fragile_work */

typedef struct paxos_config {
    uint32_t id;
    uint64_t seed;
    uint64_t new_disk; /* used if the log is empty */
    bool format;       /* an empty log becomes the log of a new group's member */
    char endpoint[ENDPOINT_MAX + 1];
    uint32_t n_members; /* the members of a new group */
    member_t members[REPLICAS_MAX];
    uint32_t heartbeat_ms, election_ms, lease_ms, clock_skew;
    uint64_t keep_bytes;
    uint32_t checkpoint_chunk;
    const codec_t *codec;
    const witnesses_t *witnesses; /* a part of the applied state, which the parent keeps current */
} paxos_config_t;

/* The functions of the parent, a replica_t, that the log calls.  arg is the parent. */
typedef struct paxos_hooks {
    void *arg;
    /* The value of the next slot is chosen.  Returns true if it is valid, false if it is void. */
    bool (*chosen) (void *arg, uint64_t slot, uint8_t kind, const uint8_t *bytes, size_t size);
    /* This replica leads under this ballot.  All values that earlier leaders may have had chosen are proposed
     * again, so the barrier can follow. */
    void (*elected) (void *arg, epoch_t ballot);
    /* This replica no longer leads. */
    void (*deposed) (void *arg);
    /* The members have changed. */
    void (*members) (void *arg);
    /* True while work is running that a change of leader would undo.  A requested handover waits for it. */
    bool (*has_fragile_work) (void *arg);
    /* Converts the applied state to bytes, which the caller frees, and back. */
    void (*save) (void *arg, buffer_t *to, parts_t *parts);
    int (*load) (void *arg, uint64_t slot, const void *bytes, size_t size); /* slot: of the state */
} paxos_hooks_t;

paxos_t *paxos_new (const paxos_config_t *config, const paxos_hooks_t *hooks);
void paxos_destroy (paxos_t **self_p);

/* --- The life cycle is restore, replay, start.  Then every step of the parent lies between begin and end. */
parts_t paxos_checkpoint (const paxos_t *self);
int paxos_restore (paxos_t *self, const void *bytes, size_t size);
int paxos_replay (paxos_t *self, const entry_t *entry);
/* Makes this replica a group of one, when the other members are lost.  All values that it accepted without a
 * gap count as chosen, and all others are dropped.  Call it after replay.  The next durable checkpoint makes
 * it permanent. */
void paxos_force_alone (paxos_t *self);
void paxos_begin (paxos_t *self, update_t *update, uint64_t now_ms);
/* more: other events may follow at once.  After them, the parent must send a tick at the time of
 * paxos_next_ms. */
void paxos_end (paxos_t *self, bool more);

/* --- events */
void paxos_start (paxos_t *self);
void paxos_durable (paxos_t *self, uint64_t number);
void paxos_tick (paxos_t *self);
uint64_t paxos_next_ms (const paxos_t *self);
void paxos_checkpointed (paxos_t *self, uint64_t slot);

/* Handles a message from another replica.  TXC_OK, or the reason why it was refused. */
int paxos_message (paxos_t *self, const msg_t *message);
bool paxos_is_message (unsigned type);

/* --- the leader */

/* Proposes a value for the next slot, and returns the slot.  Only allowed between elected and deposed. */
uint64_t paxos_propose (paxos_t *self, const rec_t *record, bool forced);

/* Becomes a candidate with a ballot above this round, even if another replica leads. */
void paxos_campaign (paxos_t *self, uint64_t round);

/* A leadership with this ballot has begun: leaders and candidates with a lower ballot give up. */
void paxos_superseded (paxos_t *self, epoch_t ballot);

/* low: the log is too full for new transactions.  If this replica leads, it hands leadership over to one with
 * more space. */
void paxos_space (paxos_t *self, bool low);

/* The reasons for which a leader refuses to hand over, or to change the members. */
typedef enum paxos_refusal {
    PAXOS_ACCEPTS,
    PAXOS_DOES_NOT_LEAD, /* The request gets the code TXC_ENOTLEADER. */

    /* These reasons can go away, so the request gets TXC_ENOTREADY. */
    PAXOS_CHANGE_IS_RUNNING,
    PAXOS_HAS_NOT_ASKED_TO_JOIN,
    PAXOS_HAS_NOT_CAUGHT_UP,
    PAXOS_NO_SUCCESSOR,

    /* With these reasons, the request gets TXC_EINVAL. */
    PAXOS_IS_MEMBER,
    PAXOS_NUMBER_WAS_USED,
    PAXOS_GROUP_IS_FULL,
    PAXOS_IS_NO_MEMBER,
    PAXOS_IS_LEADER,
    PAXOS_IS_LAST_MEMBER
} paxos_refusal_t;

int paxos_refusal_code (paxos_refusal_t refusal);

/* Each returns why the request below with the same verb would be refused now.  They change nothing. */
paxos_refusal_t paxos_check_transfer (paxos_t *self, uint32_t to);
paxos_refusal_t paxos_check_add (paxos_t *self, uint32_t id);
paxos_refusal_t paxos_check_remove (paxos_t *self, uint32_t id);

/* Begins to hand leadership over to the replica `to`, or for 0 to the one in the best condition.  Returns
 * TXC_OK, or the code of a refusal. */
int paxos_transfer (paxos_t *self, uint32_t to);

/* True from paxos_transfer until this replica has handed over, or has given up. */
bool paxos_is_handing_over (const paxos_t *self);

/* Returns the other replica that leads, if it has said that it takes relayed requests, or else 0. */
uint32_t paxos_relay_target (const paxos_t *self);

/* Each proposes a change of the members, and returns TXC_OK, or the code of a refusal. */
int paxos_add (paxos_t *self, const member_t *member);
int paxos_remove (paxos_t *self, uint32_t id);
int paxos_move (paxos_t *self, const member_t *member);

/* True if a majority of witnesses has promised to this leader, so that its log is no older copy. */
bool paxos_is_vouched_for (const paxos_t *self);

/* Returns a run that may become a witness now, or 0.  Only a leader whose log is known to be whole may
 * ask. */
uint64_t paxos_next_witness (const paxos_t *self);

/* Returns how many replicas are witnesses, by the runs that this leader has heard last. */
uint32_t paxos_count_witnesses (const paxos_t *self);

/* --- queries */
bool paxos_leads (const paxos_t *self);
/* True if no other replica can have been elected.  Then this leader has applied everything that anybody was
 * told. */
bool paxos_has_lease (const paxos_t *self);
bool paxos_has_lease_at (const paxos_t *self, uint64_t now_ms);
/* Used without a lease: asks the members whether this replica still leads, and returns a number.  When
 * paxos_confirmed has reached this number, the applied state contains everything that anybody was told before
 * the call. */
uint64_t paxos_confirm (paxos_t *self);
uint64_t paxos_confirmed (const paxos_t *self);
/* Returns for how long the disk has not finished the entries that it was given.  0: all are durable. */
uint64_t paxos_disk_wait_ms (const paxos_t *self, uint64_t now_ms);
/* Returns what paxos_disk_wait_ms had reached when the latest write ended.  0: none has ended within
 * WRITE_EVIDENCE_MS. */
uint64_t paxos_latest_write_ms (const paxos_t *self, uint64_t now_ms);
/* Returns for how long this replica has lacked a chosen value, or the leader has waited for a majority. */
uint64_t paxos_lag_ms (const paxos_t *self, uint64_t now_ms);
bool paxos_is_voter (const paxos_t *self);
/* True from the start until this replica has what the other members have.  Until then it does not vote. */
bool paxos_is_calling_roll (const paxos_t *self);
/* On a leader: true if this other member has answered a heartbeat within the election time-out. */
bool paxos_is_alive (const paxos_t *self, uint32_t id);
/* On a leader: returns the highest version of the cluster that this member knows.  0: it was not heard. */
uint32_t paxos_version_of (const paxos_t *self, uint32_t id);
epoch_t paxos_ballot (const paxos_t *self); /* of the known leader, or its own */
epoch_t paxos_promised (const paxos_t *self);
uint32_t paxos_leader (const paxos_t *self);    /* 0: unknown */
uint32_t paxos_elections (const paxos_t *self); /* that this replica has won since its start */
uint64_t paxos_disk (const paxos_t *self);
/* Returns the group's cluster id from an accepted value that is not applied yet, or 0. */
uint64_t paxos_cluster (const paxos_t *self);
uint64_t paxos_chosen (const paxos_t *self); /* the last slot up to which everything is applied */
uint64_t paxos_lag (const paxos_t *self);    /* slots that are known to be chosen, but are not applied */
uint64_t paxos_last (const paxos_t *self);   /* the highest slot in use */
bool paxos_accepted (const paxos_t *self, entry_t *entry); /* see replica_accepted */
const member_t *paxos_members (const paxos_t *self, uint32_t *n);

#endif
