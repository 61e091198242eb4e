/* SPDX-License-Identifier: Apache-2.0 */
/*
 * record.h - the values of the coordinator's log.
 *
 * The slot of a record is its position in the log.  The number of a session
 * contains the slot of its SessionOpen (state_number).  A record is encoded
 * once (codec_t).  Then its bytes are stored, replicated and digested without
 * being decoded.
 */
#ifndef CORE_PROTOCOL_RECORD_H
#define CORE_PROTOCOL_RECORD_H

#include <stddef.h>
#include <string.h>

#include "base/id.h"
#include "core/protocol/message.h"

/* clang-format off */
#define RECORD_MAP(X)                                                                                        \
    X (FORMAT, 1) X (BARRIER, 2) X (SESSION_OPEN, 3) X (SESSION_CLOSE, 4) X (COMMIT, 5) X (ABORT, 6)         \
    X (END, 7) X (LOW_WATER, 8) X (HEURISTIC, 9) X (SWEPT, 10) X (MEMBERS, 11) X (NOOP, 12)                  \
    X (ELECTED, 14) X (PRE_DECIDED, 15) X (INTENT, 16) X (AGE, 17) X (LOSS, 21) X (AGENT, 22) X (KV, 23)  \
    X (LAPSE, 24) X (WITNESS, 25) X (COPY, 26) X (ACKNOWLEDGE, 27) X (DAMAGE, 28)
/* clang-format on */

#define RECORD_ENUM(name, value) REC_##name = (value),
typedef enum rec_type { REC_NONE, RECORD_MAP (RECORD_ENUM) REC_TYPES } rec_type_t;
#undef RECORD_ENUM

enum { RECORDS_VERSION = 4 };

const char *rec_name (rec_type_t type);

/* A record is a common head, one struct of its own, and lists that several kinds share.  The comment of each
 * kind names, in parentheses, the fields of the head and the lists that it uses. */
typedef struct rec {
    uint8_t type;     /* rec_type_t */
    epoch_t epoch;    /* the epoch in which the value was first proposed */
    uint64_t time_ms; /* time of day of the proposer, for operators; no rule uses it */
    /* hybrid timestamp (protocol/hlc.h), higher than that of every earlier value (except void values and
     * NOOP, which has none) */
    uint64_t clock;
    uint64_t session; /* the session that the record is about, if it has no gtrid */
    gtrid_t gtrid;    /* with rm and token: the branch that the record is about */
    char rm[RM_NAME_MAX + 1];
    uint64_t token;

    union {
        /* FORMAT: the first record of a group.  A later one changes only the version. */
        struct {
            uint64_t cluster;
            uint32_t version; /* of the cluster (base/version.h); 0 in the first record */
        } format;

        /* BARRIER: a leadership begins.  Later values of older epochs are void. */
        struct {
            uint64_t number; /* the leader's RECORDS_VERSION; 0: version 0.3 */
        } barrier;

        /* NOOP: an empty value, for a slot that an earlier leader has left open. */

        /* MEMBERS (members): the members of the group for all later slots.  The first entry of a replica's
         * log also says whose log this is. */
        struct {
            uint64_t number; /* as in member_t; 0 in a value of the log */
            uint32_t replica;
        } disk;

        /* SESSION_OPEN (in a checkpoint: session): a session is opened. */
        struct {
            uint64_t nonce;
            uint64_t principal; /* digest of the key that opened it; 0: no key was needed */
        } session_open;

        /* SESSION_CLOSE (session): the session is closed. */
        struct {
            uint64_t slot; /* only in a checkpoint: the slot of the original record */
        } session_close;

        /* LOW_WATER (session): the low-water mark of the session moves. */
        struct {
            uint64_t low;
            uint64_t known; /* only in a checkpoint: outcomes below this number may have been forgotten */
            bool unsure; /* a database has not accepted the log yet, and may show commits below the low-water
                            mark */
        } low_water;

        /* COMMIT (gtrid, branches, items): the branches that voted yes must commit.  If a condition of the
         * items fails, the record is applied as an Abort. */
        struct {
            bool by_operator; /* a branch has committed already, so the record is valid however late it is */
            uint64_t slot;    /* only in a checkpoint: the slot of the original record */
        } commit;

        /* ABORT (gtrid; in a checkpoint: branches): the transaction is rolled back. */
        struct {
            /* No branch can have committed in one phase, usually because there are several. */
            bool multi_branch;
        } abort;

        /* END (gtrid): every branch has acknowledged the commit, so its marker is due for the sweep. */
        struct {
            uint32_t marked; /* one bit for each branch of the Commit that has a marker */
            uint64_t slot;   /* only in a checkpoint: the slot of the original record */
        } end;

        /* HEURISTIC (gtrid, rm, token): the heuristic end of a branch. */
        struct {
            uint8_t heur;            /* heur_t */
            bool unseen;             /* an operator has answered for the branch, but its agent has not */
            uint32_t marked;         /* 1: the branch is known to have a marker */
            char text[TEXT_MAX + 1]; /* how this became known, for operators */
        } heuristic;

        /* INTENT (gtrid, rm, token, branches): the last resource (rm, token) may have been asked to commit.
         * From now on only its own answer can roll the transaction back.  The list has the branches that
         * voted yes, and the last resource. */

        /* ELECTED (gtrid): the group, as a participant of a three-phase commit, grants this number.
         *
         * PRE_DECIDED (gtrid, branches): the group accepts PreCommit or PreAbort under this number.  The list
         * has the branches that have only read. */
        struct {
            uint64_t number; /* of a terminator (protocol/quorum.h) */
            uint8_t vote;    /* PRE_DECIDED.  VOTE_YES: PreCommit, VOTE_NO: PreAbort */
        } participant;

        /* AGE: a sixtieth of the time has passed for which outcomes are kept.  The state may read no clock,
         * so it counts these records. */
        struct {
            uint64_t max_history; /* how many entries the history keeps at most; 0: no limit */
        } age;

        /* SWEPT (rm): the cursor of this database.  The history keeps the entries after it, however old. */
        struct {
            uint64_t slot;
        } swept;

        /* LOSS: an operator has accepted that this log is an older copy.  The log may lack commits of every
         * epoch before the record's own, and of every session that was opened in these epochs. */
        struct {
            uint64_t since_ms; /* the time of day of the last value before the lost ones; 0: not known */
        } loss;

        /* WITNESS: a run of a replica vouches for the log (paxos/witnesses.c). */
        struct {
            uint64_t nonce; /* the number of the run; 0: no run vouches any more */
        } witness;

        /* COPY (rm): the database has more than one writable copy, and only one of them may be served. */
        struct {
            uint64_t lock; /* is held on the copy that is served */
            /* The agent that has reached another copy; "": an operator has chosen. */
            char name[AGENT_NAME_MAX + 1];
            uint64_t slot; /* only in a checkpoint: state_rm_t.floor */
        } copy;

        /* ACKNOWLEDGE: an operator has seen the damage. */
        struct {
            uint64_t slot; /* the highest damage_t.number that is meant */
        } acknowledge;

        /* DAMAGE (gtrid, rm): a damage_t.  Only checkpoints have this record. */
        struct {
            uint64_t number; /* damage_kind_t */
            uint64_t since_ms;
            char name[AGENT_NAME_MAX + 1];
        } damage;

        /* AGENT (rm): the leader has chosen the agent that serves this resource manager. */
        struct {
            char name[AGENT_NAME_MAX + 1]; /* "": an operator has removed the resource manager */
            uint64_t database;             /* as in rm_entry_t */
            uint64_t slot;                 /* only in a checkpoint: state_rm_t.replaced_slot */
            bool consent;                  /* an operator has accepted this database */
        } agent;

        /* KV (session, items): a request about an entry or a lock.  Session 0 stands for the leader. */
        struct {
            uint64_t number, low; /* as in KV_CHANGE */
            uint32_t lease_ms;
        } kv;

        /* LAPSE (session): the session's lease has expired, so its locks are released.  The session itself
         * cannot be closed yet. */
    };

    /* With items: the most entries and locks for the session's key (0: no limit), and for all keys
     * together. */
    uint32_t quota, max_kv;
    uint32_t n_branches, n_members, n_items;
    /* The lists are large, so only the fields above them are cleared. */
    branch_ref_t branches[BRANCHES_MAX];
    member_t members[REPLICAS_MAX];
    uint8_t items[KV_ITEMS_MAX]; /* n_items bytes (protocol/kv_items.h) */
} rec_t;

/* Makes the record empty.  The arrays at its end are large, and need no zeros while their counts are 0. */
static inline void rec_clear (rec_t *self)
{
    memset (self, 0, offsetof (rec_t, branches));
}

/* Converts records to bytes and back.  The caller passes it when it creates a state machine
 * (src/wire/codec.h).  Both functions have no side effects. */
typedef struct codec {
    /* Encodes into bytes, which has room for RECORD_MAX.  Returns the size.  Every valid record fits. */
    size_t (*encode) (const rec_t *record, uint8_t *bytes);
    /* False if the bytes are not a valid record.  Elements of the lists after the decoded ones keep their old
     * contents, because clearing them would be expensive. */
    bool (*decode) (const uint8_t *bytes, size_t size, rec_t *record);
} codec_t;

#endif
