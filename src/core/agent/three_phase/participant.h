/*
 * participant.h - the participants of three-phase commits at this agent, and their
 * journal.  Only the files of this folder use it.
 *
 * A branch becomes a participant with its yes-vote, or with its refusal to vote.  The
 * participant outlives its branch, because the other participants may ask for its state
 * until the outcome is in the coordinator's log.
 *
 * A participant tells only what is on disk (E3PC, see protocol/quorum.h).  While one of
 * its entries is being written, it takes no further request.  The sender repeats
 * it.
 */
#ifndef CORE_AGENT_THREE_PHASE_PARTICIPANT_H
#define CORE_AGENT_THREE_PHASE_PARTICIPANT_H

#include "base/hash.h"
#include "base/heap.h"
#include "core/agent/context.h"
#include "core/agent/three_phase/peers.h"
#include "core/protocol/quorum.h"

/* The kind of entry that a participant is writing to the journal. */
typedef enum participant_writing {
    PARTICIPANT_IDLE,
    PARTICIPANT_VOTING,    /* its yes-vote */
    PARTICIPANT_REFUSING,  /* that it will never vote */
    PARTICIPANT_GRANTING,  /* that it has elected a terminator */
    PARTICIPANT_ATTEMPTING /* PreCommit or PreAbort */
} participant_writing_t;

/* The state of E3PC. */
typedef struct promise {
    uint64_t elected, attempt; /* last_elected and last_attempt */
    uint8_t kind;              /* of the last attempt: VOTE_YES, VOTE_NO; VOTE_NONE: there was none */
} promise_t;

/* An entry of the journal that is not durable yet. */
typedef struct participant_write {
    uint8_t what; /* participant_writing_t */
    promise_t promise;
    uint64_t slot;
    uint64_t answers; /* participants_t.answers, with this one */
    bool is_own;      /* the participant's own terminator waits for the entry; */
    uint64_t route;   /* otherwise this sender does */
} participant_write_t;

typedef struct agent_participant {
    hash_node_t node;
    list_t link; /* in participants_t.writing */
    heap_node_t timer;
    branch_id_t id;
    epoch_t epoch;  /* of the prepare request that the vote answers */
    bool read_only; /* the branch wrote nothing, so nothing is prepared */
    bool refused;   /* the participant has never voted, and never will */
    uint8_t final;  /* VOTE_YES: committed, VOTE_NO: aborted, VOTE_NONE: not decided */
    promise_t promise;
    participant_write_t write;
    uint64_t deadline_ms; /* after this time, no leader is expected to end the transaction */
    uint32_t tries;       /* of the message that the participant is repeating */

    /* As a terminator: */
    quorum_t quorum;
    uint64_t highest; /* the highest number of a terminator that the participant has heard of */
    uint32_t place;   /* its own place among the participants: the group has 0, and peers[i] has i + 1 */
    uint32_t n_peers;
    branch_ref_t peers[]; /* all branches of the transaction, also this one */
} agent_participant_t;

typedef struct participants {
    context_t *context;
    hash_t table;   /* by gtrid */
    list_t writing; /* the participants whose entries are not durable yet, in the order of the journal */
    heap_t timers;
    peers_t peers;
    uint32_t n_refusals;
    uint32_t birth;      /* the journal's number; 0: it has none yet */
    uint64_t birth_slot; /* of the entry with this number, until that is durable */
    uint64_t
        answers; /* how many entries participants have ever forced, also those that are not durable yet */
} participants_t;

void participants_init (participants_t *self, context_t *context);
void participants_fini (participants_t *self);

agent_participant_t *participants_find (const participants_t *self, const branch_id_t *id);

/* Returns the transaction's first participant here if `after` is NULL, and otherwise its next one. */
agent_participant_t *participants_next_of (const participants_t *self, const gtrid_t *gtrid,
                                           const agent_participant_t *after);

/* Adds a participant, which the caller must then write.  NULL: the branches do not include this one. */
agent_participant_t *participants_add (participants_t *self, const branch_id_t *id,
                                       const branch_ref_t *branches, uint32_t n);

/* The outcome is in the coordinator's log, so nobody needs the participant any more. */
void participants_forget (participants_t *self, agent_participant_t *participant);

/* True if the branch began under this journal, which therefore has every answer that was given for it. */
bool participants_would_know (const participants_t *self, const branch_id_t *id);

/* Gives the journal a new number, and drops the undecided participants.  So the agent abstains for all
 * earlier branches.  This is for a new journal, and for one that may lack answers. */
void participants_begin_anew (participants_t *self);

void participants_replay (participants_t *self, const branch_id_t *id, const jrec_t *record);
void participants_checkpoint (participants_t *self);

/* Forces an entry.  participants_take_durable returns the participant when it is on disk. */
void participant_write (participants_t *self, agent_participant_t *participant, participant_writing_t what,
                        promise_t promise);

/* Returns the next participant whose entry is durable, with that entry in *write, or NULL. */
agent_participant_t *participants_take_durable (participants_t *self, uint64_t slot,
                                                participant_write_t *write);

/* True if the participant's vote or refusal is on disk. */
bool participant_has_answered (const agent_participant_t *participant);

/* Notes the outcome.  The entry is not forced, because the other participants can tell it again. */
void participant_set_final (participants_t *self, agent_participant_t *participant, bool commit);

/* Has the branch ended according to the participant's final state (NOTE_REQUEST). */
void participant_end_branch (participants_t *self, const agent_participant_t *participant);

/* Adds a message of a participant.  Only a message to the leader has an epoch. */
msg_t *participant_message (participants_t *self, const branch_id_t *id, msg_type_t type, uint64_t route);

/* Notes which branches have only read, as far as another participant's message tells it. */
void participant_learn_peers (agent_participant_t *participant, const msg_t *message);

/* Puts the list of all branches into the message. */
void participant_list_peers (participants_t *self, const agent_participant_t *participant, msg_t *message);

#endif
