/* SPDX-License-Identifier: Apache-2.0 */
/*
 * state.h - the applied state of the coordinator's log.
 *
 * The state depends only on the applied values and their order: sessions with
 * their low-water marks, outcomes, heuristic ends, and where leaderships began.
 *
 * An outcome is in a table until every branch has ended and the session's low-water mark
 * has passed it.  After that, the history (coordinator/state/history.h) keeps it for
 * AGES records of type Age.  state_recall searches both.
 *
 * Only this module decides whether an outcome is valid or void:
 *
 *   - if a gtrid has several outcome records, the first applied one counts;
 *   - a Commit is void if it is applied after its session's SessionClose, or
 *     below the session's low-water mark;
 *   - these two rules do not apply to the final state of a three-phase commit,
 *     because its participants have decided, nor to the outcome of a transaction
 *     with an Intent, because its last resource has decided, nor to an operator's
 *     Commit, because a branch has committed;
 *   - a Commit whose guard or comparison fails (core/kv) counts as an Abort;
 *   - a value is void if its epoch is below the last barrier;
 *   - a low-water mark never passes a gtrid with an Intent and no outcome;
 *   - a commit that has not ended stays in the table, even below the low-water mark;
 *   - a Loss closes every session of an earlier leadership.
 */
#ifndef CORE_COORDINATOR_STATE_STATE_H
#define CORE_COORDINATOR_STATE_STATE_H

#include "base/buffer.h"
#include "base/hash.h"
#include "base/list.h"
#include "core/coordinator/state/history.h"
#include "core/coordinator/view.h"
#include "core/paxos/paxos.h"
#include "core/protocol/record.h"
#include "core/kv/kv.h"

enum {
    AGES = 60, /* an outcome is kept for at least this number of Age records */
    HORIZON =
        10, /* this many Age records after a session's close, the log accepts none of its 3pc outcomes */
    STATE_RMS_MAX = DIRECTORY_MAX /* names of resource managers, including removed ones */
};

typedef struct outcome {
    hash_node_t node;
    list_t link; /* in the list of its session */
    gtrid_t gtrid;
    bool commit;
    bool ended;

    /* No branch can have committed in one phase, usually because there are several. */
    bool multi_branch;
    uint64_t time_ms;    /* wall clock, for operators */
    uint64_t slot;       /* of its record; 0: a checkpoint has not kept it */
    uint64_t end_slot;   /* of the End record of a commit */
    uint32_t n_branches; /* the branches that voted yes for a commit */
    uint32_t heuristics; /* number of branches with a heuristic end */
    uint32_t unseen; /* one bit for each branch for which an operator has answered, but not yet its agent */
    branch_ref_t *branches;
    uint8_t heur[BRANCHES_MAX];
} outcome_t;

/* The state of the group as a participant of a three-phase commit without a recorded final state. */
typedef struct state_participant {
    hash_node_t node;
    gtrid_t gtrid;
    uint64_t elected, attempt; /* last_elected, last_attempt (protocol/quorum.h) */
    uint8_t kind;              /* of the last attempt: VOTE_YES, VOTE_NO */
    uint32_t n_read_only;
    branch_ref_t *read_only; /* the branches that have only read, as the last attempt has listed them */
} state_participant_t;

/* An Intent without an outcome: the last resource may have committed. */
typedef struct intent {
    hash_node_t node;
    list_t link; /* in the list of its session */
    gtrid_t gtrid;
    uint64_t token; /* of the last resource; rm is its resource manager */
    char rm[RM_NAME_MAX + 1];
    uint32_t n_branches; /* the branches that voted yes, and the last resource */
    branch_ref_t *branches;
} intent_t;

typedef struct state_session {
    hash_node_t node; /* by number */
    hash_node_t nonce_node;
    list_t link; /* closed sessions, in the order of closing */
    list_t outcomes, intents;
    uint64_t number, nonce, low;
    uint64_t principal; /* digest of the principal whose key opened it; 0: no key was needed */
    /* The last low-water mark that was recorded while all databases had accepted the log.  Below it, "no
     * record" means "not committed".  Usually it equals `low`. */
    uint64_t sure;
    uint64_t slot;        /* of its SessionOpen */
    uint64_t known;       /* outcomes below this number may have been forgotten */
    uint64_t closed_slot; /* of SessionClose */
    bool closed;
} state_session_t;

/* The database that a resource manager's name stands for, and the agent that is chosen for it.  The entry
 * stays when an operator removes the resource manager, because the history refers to its number. */
typedef struct state_rm {
    uint32_t number; /* its index in the state's list, plus 1 */
    char rm[RM_NAME_MAX + 1];
    char agent[AGENT_NAME_MAX + 1]; /* "": the resource manager was removed */
    uint64_t database;              /* its identity, which stays when the resource manager is removed */
    uint64_t replaced_slot;         /* at which the identity last changed to another one; 0: never */

    /* A copy that was verified before this slot must be verified again.  Checkpoints do not keep it. */
    uint64_t doubt_slot;

    /* Once two writable copies were seen, only one of them is served.  At first it is known by this lock.
     * Only this copy is swept from then on, so later it is known by a cursor beyond `floor`, the position of
     * the Copy record.  A floor of 0 means that no second copy was seen. */
    uint64_t lock, floor;           /* floor 0: no second copy was ever seen */
    char rival[AGENT_NAME_MAX + 1]; /* the agent of the other copy, until an operator chooses a copy */
} state_rm_t;

/* The first value of a leadership. */
typedef struct state_barrier {
    epoch_t epoch;
    uint64_t slot;
    uint64_t break_slot; /* the first later slot whose value is from another epoch; 0: there is none yet */
    uint64_t before_ms;  /* the time of day of the last value before this one; 0: not known */
    uint64_t version;    /* the leader's RECORDS_VERSION */
} state_barrier_t;

typedef struct state {
    const codec_t *codec;
    uint64_t cluster;
    uint32_t version; /* of the cluster (base/version.h) */
    uint64_t applied_slot, digest;
    uint64_t clock;     /* the highest hybrid timestamp of all applied values */
    uint64_t newest;    /* the highest number of a session */
    uint64_t lost;      /* the log may lack commits of sessions below this number; 0: of none */
    epoch_t lost_epoch; /* of the latest Loss: the log may lack values of all older epochs */
    uint32_t n_ages;
    uint64_t ages[AGES]; /* slots of the latest Age records, oldest first */
    history_t history;
    kv_t *kv;
    epoch_t barrier;
    hash_t sessions, nonces, outcomes, participants, intents;
    list_t closed;
    uint32_t n_open, n_closed;
    state_rm_t *rms;
    uint32_t n_rms, max_rms;
    state_barrier_t *barriers; /* the latest barriers, in the order of the log */
    uint32_t n_barriers, max_barriers;
    witnesses_t witnesses;
    damage_t *damage;
    uint32_t n_damage;
    uint64_t commits[MODES], aborts[MODES]; /* from MODE_2PC on */
    uint64_t ends, heuristics, voids;
} state_t;

void state_init (state_t *self, const codec_t *codec);
void state_fini (state_t *self);

/* Moves the whole state from `from` to self.  self must not be initialized.  from must not be used
 * afterwards. */
void state_take_over (state_t *self, state_t *from);

/* Gives the log a new cluster id.  The old cluster's sessions are closed as by a Loss.  Its recorded commits
 * still end, but are never swept: the databases keep markers and cursors for each cluster, and the new one
 * has none. */
void state_rename (state_t *self, uint64_t cluster);

/* Applies the value at the next slot.  True: it is valid; false: it is void.  If session and outcome are not
 * NULL, they get the objects that the record concerns, or NULL. */
bool state_apply (state_t *self, uint64_t slot, const rec_t *record, const void *bytes, size_t size,
                  const state_session_t **session, const outcome_t **outcome);

const state_session_t *state_session (const state_t *self, uint64_t number);
const state_session_t *state_nonce (const state_t *self, uint64_t nonce);
const outcome_t *state_outcome (const state_t *self, const gtrid_t *gtrid);
const state_rm_t *state_rm (const state_t *self, const char *rm); /* NULL: it was never on record */

/* Records that the values of the last leader end before this slot.  The slots from here to the next barrier
 * are no-ops of its successor.  In a restored log, they can stand where the lost log had values. */
void state_note_break (state_t *self, uint64_t slot);

/* Returns the slot where the values of this epoch end.  If somebody has seen higher slots under
 * this epoch, the log lacks values.  UINT64_MAX: no leadership followed; 0: the log never had a leadership
 * with this epoch. */
uint64_t state_followed (const state_t *self, epoch_t epoch);

/* Somebody has seen a log up to this slot, under this epoch.  Returns the slot up to which that log is
 * certainly the same as this one. */
uint64_t state_common_slot (const state_t *self, epoch_t epoch, uint64_t slot);

/* Returns the time of day of the last value before the first leadership that began after this position.  If
 * the log has lost values at the position, they are later than this time.  0: it is not known. */
uint64_t state_time_of_break (const state_t *self, uint64_t position);

/* Returns a number for this slot that grows along the log, and also after a restore (see state_number). */
uint64_t state_position (epoch_t epoch, uint64_t slot);

/* Returns the number of a session that is opened in this slot.  The number also contains the leadership's
 * round.  So a log that was restored from an older copy never gives a number twice: it uses slots again, but
 * not rounds. */
uint64_t state_number (const state_t *self, epoch_t epoch, uint64_t slot);

/* Returns the lowest number that a session of the latest leadership can have. */
uint64_t state_first_session_of_leadership (const state_t *self);

/* True if the transaction is below the session's low-water mark, and the log had lost nothing when the
 * low-water mark passed it.  session may be NULL. */
bool state_is_passed (const state_session_t *session, uint64_t n);

/* True if no valid client has begun this transaction yet.  Nothing of it may be recorded, because no
 * low-water mark would ever pass it. */
bool state_is_beyond (const state_session_t *session, uint64_t n);

/* True if lost values of the log may have committed this transaction: a Loss was recorded after its session
 * was opened, no low-water mark has passed it, and it has no recorded outcome. */
bool state_is_lost (const state_t *self, const gtrid_t *gtrid);

/* The state of a session according to the log. */
typedef enum session_state {
    SESSION_NEVER, /* the log never opened this session, or has forgotten the session */
    SESSION_OPEN,
    SESSION_CLOSED /* closed, possibly long ago */
} session_state_t;
session_state_t state_of_session (const state_t *self, uint64_t number);

/* True if the transaction is of another cluster, or of a session that this log has never opened. */
bool state_is_foreign (const state_t *self, const gtrid_t *gtrid);

/* True if the session is open, and its low-water mark has not passed the transaction.  session may be
 * NULL. */
bool state_is_open (const state_session_t *session, uint64_t n);

/* True if the log accepts no more records of this transaction: the low-water mark has passed it, or its
 * session (NULL if it is gone) was closed more than a horizon ago.  The group's promises as a participant of
 * a three-phase commit may then be forgotten, too. */
bool state_is_over (const state_t *self, const state_session_t *session, uint64_t n);

/* True if an outcome of this transaction can have been forgotten.  (A commit that has not ended is never
 * forgotten.) */
bool state_is_forgotten (const state_t *self, const gtrid_t *gtrid);

/* Returns the highest possible low-water mark: it cannot pass a transaction with an Intent and no outcome. */
uint64_t state_clamp_low (const state_session_t *session, uint64_t low);

/* How a transaction was decided, according to the table or the history. */
typedef struct decision {
    bool commit, multi_branch, ended;
    int code;                 /* of the whole transaction: TXC_OK, TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD */
    const outcome_t *outcome; /* the entry in the table; NULL if the decision comes from the history */
    const state_t *state;     /* with gtrid: where the history has it */
    gtrid_t gtrid;
} decision_t;

/* Finds the decision.  False: no outcome is recorded. */
bool state_recall (const state_t *self, const gtrid_t *gtrid, decision_t *decision);

/* True if this branch must commit.  A branch that the decision does not list must be rolled back. */
bool decision_commits (const decision_t *self, const char *rm, uint64_t token);

/* The result of the whole transaction: TXC_OK, TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD. */
int outcome_code (const outcome_t *outcome);

/* Returns the index of a branch in a commit's list, or -1. */
int outcome_find (const outcome_t *outcome, const char *rm, uint64_t token);

/* True if an operator has answered for the branch with this index, and its agent has not. */
bool outcome_is_unseen (const outcome_t *outcome, uint32_t index);

/* True if the database of this branch of a commit must have its marker, and no sweep is due for that yet. */
bool outcome_expects_marker (const outcome_t *outcome, uint32_t index);

/* True if a database can have a commit of this session and slot without its marker. */
bool state_may_lack_marker (const state_t *self, const state_rm_t *rm, uint64_t session, uint64_t slot);

/* True if this branch must commit although the transaction is forgotten.  The log keeps such a branch until
 * the database has swept it. */
bool state_is_unswept (const state_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token);

/* True if the log has forgotten a branch of this resource manager that became due after this slot. */
bool state_has_forgotten_after (const state_t *self, const char *rm, uint64_t slot);

/* Returns the group's state as a participant.  If the log has none, it is the initial state of every
 * participant.  The list `read_only` belongs to the state, and is valid until the next record is applied. */
state_participant_t state_participant (const state_t *self, const gtrid_t *gtrid);
bool state_is_participant (const state_t *self, const gtrid_t *gtrid);
/* Returns the Intent, or NULL if there is none or if it has an outcome. */
const intent_t *state_intent (const state_t *self, const gtrid_t *gtrid);

/* True if this transaction is listed as damage. */
bool state_damage_has_transaction (const state_t *self, const gtrid_t *gtrid);

/* True if two writable copies of this database are listed as damage. */
bool state_damage_has_copy (const state_t *self, const state_rm_t *rm);
/* Checkpoints, see coordinator/replica.h.  Large data is shared, not copied: it goes into parts, after the
 * contents of the buffer. */
void state_checkpoint (const state_t *self, buffer_t *to, parts_t *parts);
int state_restore (state_t *self, const void *bytes, size_t size);

#endif
