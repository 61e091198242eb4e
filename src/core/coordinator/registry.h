/*
 * registry.h - the applied state of the coordinator's log.
 *
 * The state depends only on the applied values and their order: sessions with
 * their low-water marks, outcomes, heuristic ends, and where leaderships began.
 *
 * An outcome is in a table until every branch has ended and the session's mark
 * has passed it.  After that, the history (coordinator/history.h) keeps it for
 * AGES records of type Age.  registry_recall searches both.
 *
 * Only this module decides whether an outcome is valid or void:
 *
 *   - if a gtrid has several outcome records, the first applied one counts;
 *   - a Commit is void if it is applied after its session's SessionClose, or
 *     below the session's mark;
 *   - these two rules do not apply to the final state of a three-phase commit,
 *     because its members have decided, nor to the outcome of a transaction
 *     with an Intent, because its last resource has decided;
 *   - a Commit whose guard or comparison fails (core/names) counts as an Abort;
 *   - a value is void if its epoch is below the last barrier;
 *   - a mark never passes a gtrid with an Intent and no outcome;
 *   - a commit that has not ended stays in the table, even below the mark;
 *   - a Loss closes every session of an earlier leadership.
 */
#ifndef CORE_COORDINATOR_REGISTRY_H
#define CORE_COORDINATOR_REGISTRY_H

#include "base/buffer.h"
#include "base/hash.h"
#include "base/list.h"
#include "core/coordinator/history.h"
#include "core/common/record.h"
#include "core/names/names.h"

enum {
    AGES = 60, /* an outcome is kept for at least this number of Age records */
    HORIZON =
        10, /* after this number of Age records, the log accepts no three-phase commit of a closed session */
    REGISTRY_RMS_MAX = AGENTS_MAX * RMS_MAX /* names of resource managers, including removed ones */
};

typedef struct outcome {
    hash_node_t node;
    list_t link; /* in the list of its session */
    gtrid_t gtrid;
    bool commit;
    bool ended;
    bool several;        /* the transaction is known to have two or more branches */
    uint64_t time_ms;    /* wall clock, for operators */
    uint64_t end_slot;   /* of the End record of a commit */
    uint32_t n_branches; /* the branches that voted yes for a commit */
    uint32_t heuristics; /* number of branches with a heuristic end */
    uint32_t unseen; /* one bit for each branch for which an operator has answered, but not yet its agent */
    branch_ref_t *branches;
    uint8_t heur[BRANCHES_MAX];
} outcome_t;

/* The state of the group as a member of a three-phase commit without a recorded final state. */
typedef struct reg_member {
    hash_node_t node;
    gtrid_t gtrid;
    uint64_t elected, attempt; /* last_elected, last_attempt (common/quorum.h) */
    uint8_t kind;              /* of the last attempt: VOTE_YES, VOTE_NO */
    uint32_t n_read_only;
    branch_ref_t *read_only; /* the branches that have only read, as the last attempt has listed them */
} reg_member_t;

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

typedef struct reg_session {
    hash_node_t node; /* by number */
    hash_node_t nonce_node;
    list_t link; /* closed sessions, in the order of closing */
    list_t outcomes, intents;
    uint64_t number, nonce, low;
    uint64_t owner; /* digest of whose key opened it; 0: none was needed */
    /* below this number, "no record" means "not committed": equal to low, unless a database has not accepted
     * the log yet */
    uint64_t sure;
    uint64_t slot;        /* of its SessionOpen */
    uint64_t known;       /* outcomes below this number may have been forgotten */
    uint64_t closed_slot; /* of SessionClose */
    bool closed;
    /* Not in the log, only known to the leader: */
    uint64_t lease_until_ms;          /* when the lease ends */
    uint64_t told_low;                /* the latest mark that the client has sent */
    uint64_t swept_low;               /* the mark at the last search for ended transactions */
    uint64_t swept_left;              /* how many transactions remained after that search */
    uint64_t proposed_low;            /* of the last proposed Mark record */
    uint64_t route, peer;             /* of the client (msg_t) */
    char client[CLIENT_NAME_MAX + 1]; /* the process, for operators */
    bool closing;                     /* SessionClose is proposed, or will be */
    /* the close waits for the answer of a last resource */
    bool close_waits;
    list_t transactions;
    uint32_t n_transactions, n_terminating; /* of the list; and those that the group terminates */
} reg_session_t;

/* The database that a resource manager's name stands for, and the agent that is chosen for it.  The entry
 * stays when an operator removes the resource manager, because the history refers to its number. */
typedef struct reg_rm {
    uint32_t number; /* its index in the registry's list, plus 1 */
    char rm[RM_NAME_MAX + 1];
    char agent[AGENT_NAME_MAX + 1]; /* "": the resource manager was removed */
    uint64_t database;              /* its identity, which stays when the resource manager is removed */
    uint64_t replaced_slot;         /* at which the identity last changed to another one; 0: never */
} reg_rm_t;

/* The first value of a leadership. */
typedef struct reg_barrier {
    epoch_t epoch;
    uint64_t slot;
    uint64_t break_slot; /* the first later slot whose value is from another epoch; 0: there is none yet */
} reg_barrier_t;

typedef struct registry {
    const codec_t *codec;
    uint64_t cluster;
    uint64_t applied_slot, digest;
    uint64_t clock;     /* the highest hybrid timestamp of all applied values */
    uint64_t newest;    /* the highest number of a session */
    uint64_t lost;      /* the log may lack commits of sessions below this number; 0: of none */
    epoch_t lost_epoch; /* of the latest Loss: the log may lack values of all older epochs */
    uint32_t n_ages;
    uint64_t ages[AGES]; /* slots of the latest Age records, oldest first */
    history_t history;
    names_t *names;
    epoch_t barrier;
    hash_t sessions, nonces, outcomes, members, intents;
    list_t closed;
    uint32_t n_open, n_closed;
    reg_rm_t *rms;
    uint32_t n_rms, max_rms;
    reg_barrier_t *barriers; /* the latest barriers, in the order of the log */
    uint32_t n_barriers, max_barriers;
    uint64_t commits[MODE_LETTERS], aborts[MODE_LETTERS]; /* from MODE_2PC on */
    uint64_t ends, heuristics, voids;
} registry_t;

void registry_init (registry_t *self, const codec_t *codec);
void registry_fini (registry_t *self);

/* Moves the whole state from `from` to self.  self must not be initialized.  from must not be used
 * afterwards. */
void registry_take_over (registry_t *self, registry_t *from);

/* Gives the log a new cluster id.  The old cluster's sessions are closed as by a Loss.  Its recorded commits
 * still end, but are never swept: the databases keep markers and cursors for each cluster, and the new one
 * has none. */
void registry_rename (registry_t *self, uint64_t cluster);

/* Applies the value at the next slot.  True: it is valid; false: it is void.  If session and outcome are not
 * NULL, they get the objects that the record concerns, or NULL. */
bool registry_apply (registry_t *self, uint64_t slot, const rec_t *record, const void *bytes, size_t size,
                     reg_session_t **session, outcome_t **outcome);

reg_session_t *registry_session (const registry_t *self, uint64_t number);
reg_session_t *registry_nonce (const registry_t *self, uint64_t nonce);
outcome_t *registry_outcome (const registry_t *self, const gtrid_t *gtrid);
const reg_rm_t *registry_rm (const registry_t *self, const char *rm); /* NULL: it was never on record */

/* Records that the values of the last leader end before this slot.  The slots from here to the next barrier
 * are no-ops of its successor.  In a restored log, they can stand where the lost log had values. */
void registry_note_break (registry_t *self, uint64_t slot);

/* Returns the slot where the values of this epoch end.  If somebody has seen higher slots under
 * this epoch, the log lacks values.  UINT64_MAX: no leadership followed; 0: the log never had a leadership
 * with this epoch. */
uint64_t registry_followed (const registry_t *self, epoch_t epoch);

/* Somebody has seen a log up to this slot, under this epoch.  Returns the slot up to which that log is
 * certainly the same as this one. */
uint64_t registry_common_slot (const registry_t *self, epoch_t epoch, uint64_t slot);

/* Returns the number of a session that is opened in this slot.  The number also contains the leadership's
 * round.  So a log that was restored from an older copy never gives a number twice: it uses slots again, but
 * not rounds. */
uint64_t registry_number (const registry_t *self, epoch_t epoch, uint64_t slot);

/* Returns the lowest number that a session of the latest leadership can have. */
uint64_t registry_first_number (const registry_t *self);

/* True if the transaction is below the session's mark, and the log had lost nothing when the mark passed it.
 * session may be NULL. */
bool registry_is_passed (const reg_session_t *session, uint64_t n);

/* True if no valid client has begun this transaction yet.  Nothing of it may be recorded, because no mark
 * would ever pass it. */
bool registry_is_beyond (const reg_session_t *session, uint64_t n);

/* True if lost values of the log may have committed this transaction: a Loss was recorded after its session
 * was opened, no mark has passed it, and it has no recorded outcome. */
bool registry_is_lost (const registry_t *self, const gtrid_t *gtrid);

/* The state of a session according to the log. */
typedef enum session_state {
    SESSION_NEVER, /* the log never opened this session, or has forgotten the session */
    SESSION_OPEN,
    SESSION_CLOSED /* closed, possibly long ago */
} session_state_t;
session_state_t registry_session_state (const registry_t *self, uint64_t number);

/* True if the log accepts no more records of this transaction: the mark has passed it, or its session (NULL
 * if it is gone) was closed more than a horizon ago.  The group's promises as a member of a three-phase
 * commit may then be forgotten, too. */
bool registry_is_over (const registry_t *self, const reg_session_t *session, uint64_t n);

/* True if an outcome of this transaction can have been forgotten.  (A commit that has not ended is never
 * forgotten.) */
bool registry_is_forgotten (const registry_t *self, const gtrid_t *gtrid);

/* Returns the highest possible mark: it cannot pass a transaction with an Intent and no outcome. */
uint64_t registry_clamp_low (const reg_session_t *session, uint64_t low);

/* How a transaction was decided, according to the table or the history. */
typedef struct decision {
    bool commit, several, ended;
    int code;                   /* of the whole transaction: TXC_OK, TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD */
    const outcome_t *outcome;   /* the entry in the table; NULL if the decision comes from the history */
    const registry_t *registry; /* with gtrid: where the history has it */
    gtrid_t gtrid;
} decision_t;

/* Finds the decision.  False: no outcome is recorded. */
bool registry_recall (const registry_t *self, const gtrid_t *gtrid, decision_t *decision);

/* True if this branch must commit.  A branch that the decision does not list must be rolled back. */
bool decision_commits (const decision_t *self, const char *rm, uint64_t token);

/* The result of the whole transaction: TXC_OK, TXC_ROLLED_BACK, TXC_MIXED, TXC_HAZARD. */
int outcome_code (const outcome_t *outcome);

/* Returns the place of a branch in a commit's list, or -1. */
int outcome_find (const outcome_t *outcome, const char *rm, uint64_t token);

/* True if an operator has answered for the branch at this place, and its agent has not. */
bool outcome_is_unseen (const outcome_t *outcome, uint32_t place);

/* True if this branch must commit although the transaction is forgotten.  The log keeps such a branch until
 * the database has swept it. */
bool registry_is_unswept (const registry_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token);

/* True if the log has forgotten a branch of this resource manager that became due after this slot. */
bool registry_has_forgotten_after (const registry_t *self, const char *rm, uint64_t slot);

/* For the registry's own files: End was applied; the outcome leaves the table; a Heuristic record is about to
 * change the outcome; a Heuristic record has no outcome in the table. */
void registry_history_ended (registry_t *self, const outcome_t *outcome);
void registry_history_archive (registry_t *self, const outcome_t *outcome);
void registry_history_heuristic (registry_t *self, const outcome_t *outcome, const rec_t *record);
void registry_history_late_heuristic (registry_t *self, const rec_t *record);
/* For the registry's own files: the history's parts of registry_recall and decision_commits. */
bool registry_history_recall (const registry_t *self, const gtrid_t *gtrid, decision_t *decision);
bool registry_history_lists (const registry_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token);

/* Returns the group's state as a member.  If the log has none, it is the initial state of every member.
 * The list `read_only` belongs to the registry, and is valid until the next record is applied. */
reg_member_t registry_member (const registry_t *self, const gtrid_t *gtrid);
bool registry_is_member (const registry_t *self, const gtrid_t *gtrid);
/* For the registry's own files: applies a record without checking its epoch. */
bool registry_take (registry_t *self, uint64_t slot, const rec_t *record, reg_session_t **session,
                    outcome_t **outcome);
/* For the registry's own files: applies an ELECTED or PRE_DECIDED record.  True: it is valid. */
bool registry_member_apply (registry_t *self, const rec_t *record);
void registry_member_remove (registry_t *self, const gtrid_t *gtrid);
/* Removes the states of all transactions of this session. */
void registry_members_remove (registry_t *self, uint64_t session);
void registry_members_fini (registry_t *self);
/* Gives the i-th record (0 to 2) that restores this state.  False: this record is not needed. */
bool reg_member_record (const reg_member_t *self, int i, rec_t *record);

/* Returns the Intent, or NULL if there is none or if it has an outcome. */
intent_t *registry_intent (const registry_t *self, const gtrid_t *gtrid);
/* For the registry's own files.  apply returns true if the record is valid.  remove accepts NULL. */
bool registry_intent_apply (registry_t *self, reg_session_t *session, const rec_t *record);
void registry_intent_remove (registry_t *self, intent_t *intent);
/* Gives the record that restores the Intent. */
void registry_intent_record (const intent_t *intent, rec_t *record);

/* Snapshots, see coordinator/replica.h.  Large data is shared, not copied: it goes into parts, after the
 * contents of the buffer. */
void registry_snapshot (const registry_t *self, buffer_t *to, parts_t *parts);
int registry_restore (registry_t *self, const void *bytes, size_t size);

#endif
