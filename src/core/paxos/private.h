/* SPDX-License-Identifier: Apache-2.0 */
/*
 * private.h - internal interface of the replicated log, shared by its source
 * files.
 *
 *   paxos.c     start, dispatch of events, the slots
 *   acceptor.c  promises and accepted values on disk
 *   proposer.c  phase 1, the values that it finds, phase 2
 *   learner.c   which values are chosen, and when they are applied
 *   election.c  election, heartbeats, the lease
 *   handover.c  handing leadership over
 *   catchup.c   chosen values and checkpoints for replicas that are behind
 *   members.c   the members of the group
 *   roll_call.c  what a replica recovers from the others after its start
 *   progress.c  what the replicas remember of each other's disks
 *   witnesses.c  which replicas can vouch for the log
 *   checkpoint.c  the state of acceptor and learner as bytes
 */
#ifndef CORE_PAXOS_PRIVATE_H
#define CORE_PAXOS_PRIVATE_H

#include "base/heap.h"
#include "base/list.h"
#include "core/paxos/paxos.h"
#include "core/paxos/values.h"

enum {
    PAXOS_PEERS_MAX = 32,
    PAXOS_BLOCK = 256,      /* slots in a block */
    PAXOS_BODY = 256 << 10, /* approximate bytes of values in one message of phase 2 */
    /* after this number of values, a message is sent before the current events are finished */
    PAXOS_BATCH = 32,
    /* the same as PAXOS_BODY for a replica that catches up, because each message costs it a forced write */
    PAXOS_BULK = 1 << 20,
    PAXOS_WINDOW = 1 << 20, /* the highest number of accepted slots after the commit index */
    PAXOS_HINT = 256        /* after this number of chosen slots, the log records it */
};

/* The state of one slot at this replica. */
typedef struct paxos_slot {
    /* under which the value was accepted here; none: not accepted, or only learned as chosen */
    epoch_t ballot;
    uint64_t number; /* of the log entry with this value */
    uint32_t acks;   /* one bit for each replica that has accepted it under this ballot */
    uint32_t size;   /* 0: nothing is known about this slot */
    uint8_t kind;
    bool forced;
    bool chosen;
    uint8_t *bytes;
} paxos_slot_t;

/* A log entry whose completion has an effect. */
typedef struct paxos_pending {
    uint64_t number, slot;
    epoch_t ballot;
    uint8_t form;
} paxos_pending_t;

/* What a leader has heard from the present process of another replica. */
typedef struct paxos_run {
    uint64_t number;     /* 0: nothing was heard yet */
    uint64_t first_beat; /* the last heartbeat before the run was first heard */
    uint64_t owed_slot;  /* the last slot at that time; an earlier run may have accepted values up to here */
    uint64_t beat;       /* the last heartbeat that the run has granted */
    uint64_t chosen;     /* its commit index */
} paxos_run_t;

/* What one run of a replica has had on its disk. */
typedef struct paxos_progress {
    uint64_t disk, run;
    uint64_t round; /* of its promise */
    uint64_t slot;  /* the highest one with a value */
} paxos_progress_t;

enum { PAXOS_RUNS_KEPT = 2 };

/* A member's answers to this replica's roll call. */
typedef struct paxos_answer {
    uint64_t next;   /* the next slot to copy from the member; 0: no answer was taken yet */
    uint64_t last;   /* the member's last slot at its first answer */
    uint64_t chosen; /* its commit index; the values up to here are fetched instead of copied */
    uint32_t missed; /* questions in a row that a majority has answered, and this member has not */
} paxos_answer_t;

/* How well a replica could lead. */
typedef struct paxos_condition {
    bool is_low;     /* its log is almost full */
    bool is_stalled; /* its disk does not finish a write */

} paxos_condition_t;

/* The age of outstanding work: the last entry or slot that was outstanding at since_ms, and still is. */
typedef struct paxos_backlog {
    uint64_t goal; /* 0: nothing is outstanding */
    uint64_t since_ms;
    uint64_t reached_ms, took_ms; /* when a goal was last reached, and after which wait */
} paxos_backlog_t;

enum { PAXOS_SELF = 0 }; /* the index of the peer that stands for this replica itself */

/* What this replica knows of a replica. */

typedef struct paxos_peer {
    uint32_t id;
    member_t member; /* from the latest list of members, or from its own request to join */
    uint64_t heard_ms;
    paxos_progress_t progress[PAXOS_RUNS_KEPT]; /* the run that was heard last comes first */
    paxos_answer_t answer;
    /* for a candidate: */
    bool prevoted;
    bool promised;         /* all parts of its promise have arrived */
    uint64_t promise_next; /* the slot at which the next part of its promise begins */
    uint64_t promised_run; /* the run that has sent all parts of the promise; 0: no single run has */
    /* for a leader: */
    paxos_run_t run;
    uint64_t next;        /* the next slot to send */
    uint64_t looked[2];   /* the last slot that had been sent at each of the last two heartbeats */
    uint64_t granted;     /* the time of the last heartbeat that it granted; 0: none */
    uint64_t beat;        /* the number of this heartbeat */
    uint64_t chosen;      /* its commit index */
    uint64_t durable;     /* of a replica that wants to join: the last slot on its disk */
    uint64_t disk;        /* the last disk that it has named */
    uint64_t answered_ms; /* when its last grant arrived; 0: none has */
    paxos_condition_t condition;
    uint32_t version;      /* see paxos_version_of */
    uint64_t no_better_ms; /* when it was last not better off than the leader */
} paxos_peer_t;

typedef enum paxos_role {
    PAXOS_FOLLOWER,
    PAXOS_PREVOTING,  /* asks whether a majority would promise */
    PAXOS_PREPARING,  /* phase 1 is running */
    PAXOS_RECOVERING, /* proposes the values from phase 1 again */
    PAXOS_LEADING
} paxos_role_t;

/* A value that waits until the proposed list of members is chosen. */
typedef struct paxos_held {
    list_t link;
    uint64_t slot;
    bool forced;
    uint8_t kind;
    uint32_t size;
    uint8_t bytes[];
} paxos_held_t;

/* A value that phase 1 has found in a promise. */
typedef struct paxos_found {
    epoch_t ballot;
    uint32_t size; /* 0: none */
    uint8_t kind;
    bool chosen;
    uint8_t *bytes;
} paxos_found_t;

struct paxos {
    uint32_t magic;
    paxos_config_t config;
    paxos_hooks_t hooks;
    update_t *update;
    uint64_t now_ms, random;
    uint64_t run; /* the random number of this process */
    bool started;
    rec_t scratch;

    /* the slots from `first` to `last`, in blocks */
    paxos_slot_t **blocks;
    uint64_t n_blocks; /* a power of two */
    uint64_t first, last;
    uint64_t kept_bytes;

    /* the acceptor */
    uint64_t disk;
    uint64_t disk_entry; /* of the log entry that names the disk; 0: read at the start */
    uint64_t cluster;    /* from an accepted FORMAT record; 0: none was accepted */
    bool voter;
    epoch_t promised;
    /* numbers of the last log entry that was given out, and of the last durable one */
    uint64_t entries, durable;
    paxos_backlog_t unwritten;
    paxos_pending_t *pending;
    size_t pending_head, n_pending, pending_room;
    uint64_t promised_number; /* of the log entry with the promise */
    uint64_t promise_from;    /* the first slot that the promised candidate asked for */
    uint64_t stored_slot;     /* the highest slot for which the disk has a value */

    /* after the start */
    paxos_progress_t at_start;
    struct {
        bool is_running;
        uint32_t heard; /* the bits of the members that have answered since silence was last counted */
        uint64_t due_ms;
    } roll_call;

    /* the learner */
    uint64_t chosen;      /* every slot up to it is chosen and applied */
    epoch_t noted_ballot; /* the ballot of the leader's commit index */
    uint64_t noted;       /* values that were accepted under noted_ballot are chosen up to this slot */
    uint64_t hinted;      /* the last slot that is recorded as chosen */
    bool applying;
    paxos_backlog_t unchosen;

    /* members */
    uint32_t n_members;
    member_t members[REPLICAS_MAX];
    uint64_t members_slot;
    uint32_t max_member; /* the highest number that any member ever had */
    uint32_t voters;     /* the bits of the members */
    bool knows_disks;    /* the log names the disk of every member; false only in a new group */
    paxos_peer_t peers[PAXOS_PEERS_MAX]; /* this replica itself has the index PAXOS_SELF */
    uint32_t n_peers;

    /* the proposer */
    uint8_t role; /* paxos_role_t */
    epoch_t ballot;
    uint64_t max_round;
    uint64_t open_at;       /* RECOVERING: the next slot whose value is proposed again */
    uint64_t barrier_slot;  /* LEADING: the slot of the first value of this leadership */
    uint64_t unsent;        /* number of values that were proposed, but not sent yet */
    uint64_t unsent_due_ms; /* when they must be sent */
    bool unsent_forced;     /* somebody waits for one of them, so they are sent at once */
    uint64_t
        proposed_members_slot; /* the slot of a proposed list of members that is not chosen yet; 0: none */
    paxos_found_t *found;
    uint64_t found_first, n_found, found_room;
    list_t held;
    uint64_t next_slot; /* for the next value */
    epoch_t prior;      /* the ballot of a leader that has handed leadership over to this replica; or none */

    /* the election */
    uint32_t leader;
    uint64_t election_due_ms, heartbeat_due_ms;
    uint64_t granted_until_ms; /* until then, only granted_to can get a promise */
    epoch_t granted_to;
    uint64_t campaign_ms;      /* when this replica last became a candidate */
    uint64_t majority_ms;      /* when it last won, or saw a value chosen */
    uint32_t attempts;         /* the number of ballots promised since a value was last applied */
    uint32_t elections;        /* that it has won */
    uint64_t beats;            /* the number of the last heartbeat that was sent */
    uint64_t wanted;           /* the number of the heartbeat for which somebody waits, at most one ahead */
    bool low;                  /* this replica's log is almost full */
    uint32_t transfer_to;      /* leadership is handed over to this replica when it has all values */
    uint64_t transfer_wait_ms; /* until this time, the handover waits for the hook has_fragile_work */
    uint64_t transfer_due_ms;  /* after this time, this replica keeps leading */
    uint64_t handover_round;   /* of the last leader that has given way to a better replica */
    uint64_t rest_until_ms;    /* until then, no leader does so again */

    /* catching up */
    uint64_t fetch_due_ms;
    uint32_t fetch_from;
    uint64_t behind; /* the highest commit index that was received */
    struct {
        blob_t *whole;
        uint64_t slot, have;
        uint64_t digest; /* of the chunks that have arrived */
    } incoming;
    struct {
        parts_t parts;
        uint64_t slot;
        uint64_t *digests; /* the digest up to the end of each chunk that was sent */
        /* number of digests; they are not computed at once, because this would delay heartbeats */
        size_t n_digests;
        uint64_t sent_ms; /* when a chunk was last sent */
    } outgoing;
    uint64_t installed;    /* the slot of the last checkpoint from another replica */
    uint64_t checkpointed; /* the slot of the last durable checkpoint */
    uint64_t join_due_ms;
    /* When the log entry noted_entry is durable, all slots up to noted_slot are durable. */
    uint64_t noted_entry, noted_slot;
    uint64_t durable_slot; /* everything up to this slot is durable */
};

/* --- slots (paxos/paxos.c) */
paxos_slot_t *paxos_slot (const paxos_t *self, uint64_t slot); /* NULL: nothing is known about it */
/* Replaces what is known about the slot by this value. */
paxos_slot_t *paxos_slot_set (paxos_t *self, uint64_t slot, uint8_t kind, const uint8_t *bytes,
                              uint32_t size);
/* Forgets all slots up to this one. */
void paxos_slots_drop (paxos_t *self, uint64_t slot);
/* Forgets all slots after the chosen ones. */
void paxos_slots_cut (paxos_t *self);
msg_t *paxos_send (paxos_t *self, const paxos_peer_t *to, msg_type_t type);
paxos_peer_t *paxos_peer (paxos_t *self, uint32_t id);     /* NULL: unknown */
paxos_peer_t *paxos_peer_add (paxos_t *self, uint32_t id); /* NULL: there are too many */
uint32_t paxos_bit (const paxos_t *self, const paxos_peer_t *peer);
/* True if the bits are a majority of the members.  Until the log names their disks, all members are
 * needed. */
bool paxos_is_quorum (const paxos_t *self, uint32_t bits);
bool paxos_is_alone (const paxos_t *self); /* the group has one member, which is this replica */

/* --- acceptor */
entry_t *paxos_log (paxos_t *self, entry_form_t form, bool forced, uint8_t kind, const void *bytes,
                    size_t size);
/* Notes what to do when the latest log entry becomes durable. */
void paxos_await_durable (paxos_t *self, const paxos_pending_t *pending);
/* Puts a value with its ballot into the log and into its slot. */
paxos_slot_t *paxos_store (paxos_t *self, uint64_t slot, epoch_t ballot, uint8_t kind, const uint8_t *bytes,
                           uint32_t size, bool forced);
/* Stores a value, and acknowledges it when it is durable. */
void paxos_accept (paxos_t *self, uint64_t slot, epoch_t ballot, uint8_t kind, const uint8_t *bytes,
                   uint32_t size, bool forced);
void paxos_promise (paxos_t *self, epoch_t ballot);
int paxos_on_prepare (paxos_t *self, paxos_peer_t *from, const msg_t *message);
int paxos_on_accept (paxos_t *self, paxos_peer_t *from, const msg_t *message);

/* --- proposer */
void paxos_prepare (paxos_t *self); /* phase 1a, when the replica's own promise is durable */
int paxos_on_promise (paxos_t *self, paxos_peer_t *from, const msg_t *message);
int paxos_on_reject (paxos_t *self, paxos_peer_t *from, const msg_t *message);
/* Proposes the values from phase 1 again, until it must wait for a list of members. */
void paxos_recover (paxos_t *self);
void paxos_release (paxos_t *self); /* proposes the values that had to wait */
void paxos_flush (paxos_t *self);
void paxos_note_unsent (paxos_t *self, bool forced); /* a value was proposed, and must be sent */
bool paxos_flush_is_due (const paxos_t *self);
void paxos_resend (paxos_t *self);
void paxos_forget_found (paxos_t *self);
void paxos_forget_held (paxos_t *self);

/* --- learner */
int paxos_on_accepted (paxos_t *self, paxos_peer_t *from, const msg_t *message);
void paxos_acknowledge (paxos_t *self, paxos_peer_t *peer, uint64_t slot, epoch_t ballot);
/* A slot was accepted, and may be below the commit index. */
void paxos_mark_if_chosen (paxos_t *self, uint64_t slot);
/* Handles the commit index of a leader. */
void paxos_note_chosen (paxos_t *self, paxos_peer_t *from, epoch_t ballot, uint64_t slot);
/* Handles a value that is known to be chosen. */
void paxos_learn (paxos_t *self, uint64_t slot, uint8_t kind, const uint8_t *bytes, uint32_t size);
/* Records in the log up to which slot values are known to be chosen. */
void paxos_log_commit_index (paxos_t *self, bool forced);
/* Applies the chosen values in order. */
void paxos_advance (paxos_t *self);

/* --- election */
void paxos_follow (paxos_t *self, uint32_t leader); /* stops leading, or being a candidate */
void paxos_election_reset (paxos_t *self);
void paxos_send_confirmation (paxos_t *self); /* sends a heartbeat if somebody waits for paxos_confirmed */
/* True if no lease forbids a promise to this candidate. */
bool paxos_lease_allows (const paxos_t *self, const paxos_peer_t *candidate, epoch_t prior);
int paxos_on_prevote (paxos_t *self, paxos_peer_t *from, const msg_t *message);
int paxos_on_prevoted (paxos_t *self, paxos_peer_t *from, const msg_t *message);
int paxos_on_heartbeat (paxos_t *self, paxos_peer_t *from, const msg_t *message);
int paxos_on_grant (paxos_t *self, paxos_peer_t *from, const msg_t *message);
void paxos_send_heartbeats (paxos_t *self);
void paxos_election_tick (paxos_t *self);

/* --- handing over */
/* Completes a heartbeat or a grant. */
void paxos_tell_condition (const paxos_t *self, msg_t *message);
/* Takes a grant, and hands over if its sender should lead. */
void paxos_note_condition (paxos_t *self, paxos_peer_t *from, const msg_t *grant);
void paxos_note_handover (paxos_t *self, uint64_t round);
int paxos_on_transfer (paxos_t *self, paxos_peer_t *from, const msg_t *message);

/* --- the roll call */
bool paxos_may_vote (const paxos_t *self); /* it is a member, and its roll call is over */
void paxos_roll_call_begin (paxos_t *self);
void paxos_roll_call_tick (paxos_t *self);
void paxos_roll_call_review (paxos_t *self); /* ends the roll call, if nothing is missing any more */
int paxos_on_roll_call (paxos_t *self, paxos_peer_t *from, const msg_t *message);
int paxos_on_roll_answer (paxos_t *self, paxos_peer_t *from, const msg_t *message);

/* --- progress */
void paxos_note_progress (paxos_peer_t *from, const msg_t *message);
/* Returns the most that the peer has had on its present disk, in other runs than this one. */
paxos_progress_t paxos_progress_before (const paxos_peer_t *peer, uint64_t run);
/* True if this replica has started as a group of one, and the message shows that the group has grown. */
bool paxos_has_missed_growth (const paxos_t *self, const msg_t *message);

/* --- witnesses */
/* True if a candidate with a majority should wait, because further promises can give it a majority of
 * witnesses. */
bool paxos_awaits_witnesses (const paxos_t *self);
void paxos_note_run (paxos_t *self, paxos_peer_t *from, const msg_t *grant);

/* --- catching up */
/* Another replica has chosen values up to this slot.  They are fetched from it: one of them may make this
 * replica a member, and without it nobody might be elected. */
void paxos_note_peer_ahead (paxos_t *self, const paxos_peer_t *from, uint64_t slot);
void paxos_fetch (paxos_t *self, uint32_t from);
int paxos_on_fetch (paxos_t *self, paxos_peer_t *from, const msg_t *message);
int paxos_on_chosen (paxos_t *self, paxos_peer_t *from, const msg_t *message);
int paxos_on_checkpoint_fetch (paxos_t *self, paxos_peer_t *from, const msg_t *message);
int paxos_on_checkpoint (paxos_t *self, paxos_peer_t *from, const msg_t *message);
void paxos_catchup_tick (paxos_t *self);
void paxos_outgoing_forget (paxos_t *self); /* the checkpoint that is sent to others */
/* Frees the outgoing checkpoint if it is too old to be offered to a replica, and none still fetches it. */
void paxos_outgoing_trim (paxos_t *self);
/* Packs the values from slot on into a body.  *high: the last slot in it (slot - 1: none).  accepted:
 * includes values that are accepted, but not known to be chosen. */
blob_t *paxos_pack (const paxos_t *self, uint64_t slot, uint64_t to, bool accepted, uint64_t *high);

/* --- members */
void paxos_members_set (paxos_t *self, uint64_t slot, const rec_t *record);
void paxos_members_chosen (paxos_t *self, uint64_t slot, bool valid, const uint8_t *bytes, size_t size);
int paxos_on_join (paxos_t *self, paxos_peer_t *from, const msg_t *message);
void paxos_join_tick (paxos_t *self);
/* Something became durable: notes up to which slot the log could be replayed. */
void paxos_note_durable_slot (paxos_t *self);
/* The first leader of a new group records the disks of the members. */
void paxos_record_disks (paxos_t *self);
/* True if the replica uses the number of a member, but has another disk. */
bool paxos_is_impostor (const paxos_t *self, const paxos_peer_t *peer);
void paxos_disk_entry (paxos_t *self); /* writes the first entry of an empty log */
/* The log is an older copy.  The disk gets another number, so that it counts as lost. */
void paxos_give_up_disk (paxos_t *self);
int paxos_disk_replay (paxos_t *self, const entry_t *entry);
bool paxos_log_belongs_to (paxos_t *self,
                           uint32_t id); /* true if the log belongs to the replica with this number */

/* --- state as bytes */
/* The part of the state that may be sent to another replica: the buffer, followed by the parts. */
void paxos_state_save (const paxos_t *self, buffer_t *to, parts_t *parts);
/* Combines both, and frees the buffer. */
parts_t paxos_concatenate (buffer_t *head, parts_t *tail);
/* Loads a state.  slot: the slot that it must have; NULL: any.  TXC_ECORRUPT if it is not valid; then nothing
 * has changed. */
int paxos_state_load (paxos_t *self, const uint64_t *slot, const void *bytes, size_t size);

/* True if this version can read all values in the body, so that it could apply them. */
bool paxos_can_decode_values (paxos_t *self, const blob_t *body);

#endif
