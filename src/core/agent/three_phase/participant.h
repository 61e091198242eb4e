/* SPDX-License-Identifier: Apache-2.0 */
/*
 * participant.h - the participants of three-phase commits, and their rows in the databases.  Only the files
 * of this directory use it.
 *
 * A branch becomes a participant before it is prepared, or with its refusal to vote.  The participant
 * outlives its branch, because the other participants may ask for its state until the outcome is in the
 * coordinator's log.
 *
 * The agent keeps a copy of all rows of a database while it holds the lock there.  A participant tells only
 * what its row says, or an outcome.  It has one change on its way at a time, and takes no further request
 * meanwhile.  The sender repeats it.
 *
 * The changes of one database are written in batches, one batch at a time.  Each change requires the row's
 * former state, because a deposed agent may write, too.  After any failure the agent drops its copy, and
 * reads all rows again.
 */
#ifndef CORE_AGENT_THREE_PHASE_PARTICIPANT_H
#define CORE_AGENT_THREE_PHASE_PARTICIPANT_H

#include "base/hash.h"
#include "base/heap.h"
#include "core/agent/context.h"
#include "core/agent/three_phase/peers.h"
#include "core/protocol/participant_row.h"
#include "core/protocol/quorum.h"

/* The change that a participant is writing. */
typedef enum participant_writing {
    PARTICIPANT_IDLE,
    PARTICIPANT_JOINING,    /* inserts its row, before the branch is prepared */
    PARTICIPANT_REFUSING,   /* inserts its row as aborted */
    PARTICIPANT_GRANTING,   /* has elected a terminator */
    PARTICIPANT_ATTEMPTING, /* takes PreCommit or PreAbort */
    PARTICIPANT_DECIDING,   /* stores the outcome */
    PARTICIPANT_LEAVING     /* deletes its row */
} participant_writing_t;

typedef struct participant_write {
    uint8_t what; /* participant_writing_t */
    row_state_t state;
    msg_t *request; /* that waits for the change; NULL: the participant itself has begun it */
} participant_write_t;

/* What the leader has answered to the participant's inquiries. */
typedef enum log_answer {
    LOG_SILENT,
    LOG_HAS_NO_COMMIT,
    LOG_HAS_FORGOTTEN /* the log may have had a commit that this copy of the database lacks */
} log_answer_t;

typedef struct agent_participant {
    hash_node_t node;
    list_t link; /* in a list of the store, while a write of the row is queued or running */
    heap_node_t timer;
    branch_id_t id;
    row_state_t row; /* as the database has it */
    participant_write_t write;
    uint8_t final; /* VOTE_YES: committed, VOTE_NO: aborted, VOTE_NONE: the outcome is not known */
    bool may_vote; /* this agent has inserted the row, for a branch that it runs */
    epoch_t epoch; /* of the prepare request that the vote answers; round 0: this agent has not voted */
    uint64_t deadline_ms; /* after this time, no leader is expected to end the transaction */
    uint32_t tries;       /* of the message that the participant is repeating */

    /* As a terminator: */
    quorum_t quorum;
    uint8_t log_answer; /* log_answer_t */
    uint64_t highest;   /* the highest number of a terminator that the participant has heard of */
    blob_t *roster;
    uint32_t index; /* its own index: the group has 0, and peers[i] has i + 1 */
    uint32_t n_peers;
    branch_ref_t peers[]; /* all branches of the transaction, also this one */
} agent_participant_t;

/* The work on the rows of one database. */
typedef struct row_store {
    uint64_t lock;   /* under which the agent acts for the database's participants; 0: it does not */
    uint64_t number; /* work_t.branch of all items, so that a lost session is ended before the next one */
    bool is_busy;    /* an item is running */
    uint64_t due_ms; /* when the next item may start; NEVER_MS: none is needed */
    list_t queued, running; /* participants */
    errinfo_t error;        /* why the last item has failed; code TXC_OK: it has not */
    bool refuses_writes;    /* the database has refused the last write, so a read does not clear `error` */
    uint64_t error_ms;      /* since when items fail */
} row_store_t;

typedef struct participants {
    context_t *context;
    hash_t table; /* by gtrid */
    heap_t timers;
    peers_t peers;
    uint32_t n_refusals;
    row_store_t stores[RMS_MAX];
} participants_t;

void participants_init (participants_t *self, context_t *context);
void participants_fini (participants_t *self);

agent_participant_t *participants_find (const participants_t *self, const branch_id_t *id);

/* Returns the transaction's first participant here if `after` is NULL, and otherwise its next one. */
agent_participant_t *participants_next_of (const participants_t *self, const gtrid_t *gtrid,
                                           const agent_participant_t *after);

/* Adds a participant without a row, which the caller must then write.  NULL: the roster is not valid, or does
 * not list this branch. */
agent_participant_t *participants_add (participants_t *self, const branch_id_t *id, blob_t *roster);

/* --- the rows --- */

/* Queues a change.  The participant keeps a copy of the request, which may be NULL. */
void participant_write (participants_t *self, agent_participant_t *participant, participant_writing_t what,
                        row_state_t state, const msg_t *request);

/* Drops the participants of each database whose lock has changed, and starts the work that is due. */
void participants_advance (participants_t *self);

/* Returns when participants_advance has work to start. */
uint64_t participants_next_ms (const participants_t *self);

/* Is called for each change that is durable.  The participant is idle again. */
typedef void (participant_written_fn) (participants_t *self, agent_participant_t *participant,
                                       const participant_write_t *write);

/* Takes the result of READ_ROWS or WRITE_ROWS. */
void participants_work_done (participants_t *self, const work_done_t *done, participant_written_fn *written);

/* True if the participant's row is in the database. */
bool participant_has_row (const agent_participant_t *participant);

/* True if the participant's own branch is known to have written nothing. */
bool participant_is_read_only (const agent_participant_t *participant);

/* --- the outcome --- */

/* Notes the outcome, in memory only. */
void participant_set_final (agent_participant_t *participant, bool commit);

/* Moves a decided participant on: stores the outcome, or has the branch ended if it is stored. */
void participant_conclude (participants_t *self, agent_participant_t *participant);

/* --- messages --- */

/* Adds a message of a participant.  Only a message to the leader has an epoch. */
msg_t *participant_message (participants_t *self, const branch_id_t *id, msg_type_t type, uint64_t route);

/* Notes which branches have only read, as far as another participant's message tells it. */
void participant_learn_peers (agent_participant_t *participant, const msg_t *message);

/* Puts the list of all branches into the message. */
void participant_list_peers (participants_t *self, const agent_participant_t *participant, msg_t *message);

#endif
