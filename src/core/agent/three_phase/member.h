/*
 * member.h - the members of three-phase commits at this agent, and their
 * journal.  Only the files of this folder use it.
 *
 * A branch becomes a member with its yes-vote, or with its refusal to vote.  The
 * member outlives its branch, because the other members may ask for its state
 * until the outcome is in the coordinator's log.
 *
 * A member tells only what is on disk (E3PC, see common/quorum.h).  While one of
 * its entries is being written, it takes no further request.  The sender repeats
 * it.
 */
#ifndef CORE_AGENT_THREE_PHASE_MEMBER_H
#define CORE_AGENT_THREE_PHASE_MEMBER_H

#include "base/hash.h"
#include "base/heap.h"
#include "core/agent/context.h"
#include "core/agent/three_phase/peers.h"
#include "core/common/quorum.h"

/* The kind of entry that a member is writing to the journal. */
typedef enum member_writing {
    MEMBER_IDLE,
    MEMBER_VOTING,    /* its yes-vote */
    MEMBER_REFUSING,  /* that it will never vote */
    MEMBER_GRANTING,  /* that it has elected a terminator */
    MEMBER_ATTEMPTING /* PreCommit or PreAbort */
} member_writing_t;

/* The state of E3PC. */
typedef struct promise {
    uint64_t elected, attempt; /* last_elected and last_attempt */
    uint8_t kind;              /* of the last attempt: VOTE_YES, VOTE_NO; VOTE_NONE: there was none */
} promise_t;

/* An entry of the journal that is not durable yet. */
typedef struct member_write {
    uint8_t what; /* member_writing_t */
    promise_t promise;
    uint64_t slot;
    uint64_t answers; /* members_t.answers, with this one */
    bool is_own;      /* the member's own terminator waits for the entry; */
    uint64_t route;   /* otherwise this sender does */
} member_write_t;

typedef struct agent_member {
    hash_node_t node;
    list_t link; /* in members_t.writing */
    heap_node_t timer;
    branch_id_t id;
    epoch_t epoch;  /* of the prepare request that the vote answers */
    bool read_only; /* the branch wrote nothing, so nothing is prepared */
    bool refused;   /* the member has never voted, and never will */
    uint8_t final;  /* VOTE_YES: committed, VOTE_NO: aborted, VOTE_NONE: not decided */
    promise_t promise;
    member_write_t write;
    uint64_t deadline_ms; /* after this time, no leader is expected to end the transaction */
    uint32_t tries;       /* of the message that the member is repeating */

    /* As a terminator: */
    quorum_t quorum;
    uint64_t highest; /* the highest number of a terminator that the member has heard of */
    uint32_t place;   /* its own place among the members: the group has 0, and peers[i] has i + 1 */
    uint32_t n_peers;
    branch_ref_t peers[]; /* all branches of the transaction, also this one */
} agent_member_t;

typedef struct members {
    context_t *context;
    hash_t table;   /* by gtrid */
    list_t writing; /* the members whose entries are not durable yet, in the order of the journal */
    heap_t timers;
    peers_t peers;
    uint32_t n_refusals;
    uint32_t birth;      /* the journal's number; 0: it has none yet */
    uint64_t birth_slot; /* of the entry with this number, until that is durable */
    uint64_t answers;    /* how many entries members have ever forced, also those that are not durable yet */
} members_t;

void members_init (members_t *self, context_t *context);
void members_fini (members_t *self);

agent_member_t *members_find (const members_t *self, const branch_id_t *id);

/* Returns the transaction's first member here if `after` is NULL, and otherwise its next one. */
agent_member_t *members_next_of (const members_t *self, const gtrid_t *gtrid, const agent_member_t *after);

/* Adds a member, which the caller must then write.  NULL: the branches do not include this one. */
agent_member_t *members_add (members_t *self, const branch_id_t *id, const branch_ref_t *branches,
                             uint32_t n);

/* The outcome is in the coordinator's log, so nobody needs the member any more. */
void members_forget (members_t *self, agent_member_t *member);

/* True if the branch began under this journal, which therefore has every answer that was given for it. */
bool members_would_know (const members_t *self, const branch_id_t *id);

/* Gives the journal a new number, and drops the undecided members.  So the agent abstains for all earlier
 * branches.  This is for a new journal, and for one that may lack answers. */
void members_begin_anew (members_t *self);

void members_replay (members_t *self, const branch_id_t *id, const jrec_t *record);
void members_checkpoint (members_t *self);

/* Forces an entry.  members_take_durable returns the member when it is on disk. */
void member_write (members_t *self, agent_member_t *member, member_writing_t what, promise_t promise);

/* Returns the next member whose entry is durable, with that entry in *write, or NULL. */
agent_member_t *members_take_durable (members_t *self, uint64_t slot, member_write_t *write);

/* True if the member's vote or refusal is on disk. */
bool member_has_answered (const agent_member_t *member);

/* Notes the outcome.  The entry is not forced, because the other members can tell it again. */
void member_set_final (members_t *self, agent_member_t *member, bool commit);

/* Has the branch ended according to the member's final state (NOTE_REQUEST). */
void member_end_branch (members_t *self, const agent_member_t *member);

/* Adds a message of a member.  Only a message to the leader has an epoch. */
msg_t *member_message (members_t *self, const branch_id_t *id, msg_type_t type, uint64_t route);

/* Notes which branches have only read, as far as another member's message tells it. */
void member_learn_peers (agent_member_t *member, const msg_t *message);

/* Puts the list of all branches into the message. */
void member_list_peers (members_t *self, const agent_member_t *member, msg_t *message);

#endif
