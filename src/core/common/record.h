/*
 * record.h - the values of the coordinator's log.
 *
 * The slot of a record is its position in the log.  The number of a session
 * contains the slot of its SessionOpen (registry_number).  A record is encoded
 * once (codec_t).  Then its bytes are stored, replicated and digested without
 * being decoded.
 */
#ifndef CORE_COMMON_RECORD_H
#define CORE_COMMON_RECORD_H

#include "base/id.h"
#include "core/common/message.h"

/* clang-format off */
#define RECORD_MAP(X)                                                                                        \
    /* cluster: the first record of a group */                                                               \
    X (FORMAT, 1)                                                                                            \
    /* epoch: a leadership begins; later values of older epochs are void */                                  \
    X (BARRIER, 2)                                                                                           \
    /* nonce token: token: whose key opened it, 0: none was needed; in snapshots also session */             \
    X (SESSION_OPEN, 3)                                                                                      \
    /* session */                                                                                            \
    X (SESSION_CLOSE, 4)                                                                                     \
    /* gtrid branches items quota max_names: the branches that voted yes, with their evidence.  If a         \
     * condition of the items fails, it is applied as an Abort */                                            \
    X (COMMIT, 5)                                                                                            \
    /* gtrid branches count: branches: may be empty; count: the number of branches, as far as known */       \
    X (ABORT, 6)                                                                                             \
    /* gtrid: every branch has acknowledged the outcome */                                                   \
    X (END, 7)                                                                                               \
    /* session low count:                                                                                    \
     * low: the low-water mark; count 1: an agent has not accepted the log yet, and may know of lost         \
     * commits below the mark */                                                                             \
    X (MARK, 8)                                                                                              \
    /* gtrid rm token heur text count:                                                                       \
     * the heuristic end of a branch.  text: evidence, or the operator who resolved it; count 1: an          \
     * operator has answered, but not yet the agent */                                                       \
    X (HEURISTIC, 9)                                                                                         \
    /* members: the members of the group for all later slots */                                              \
    X (MEMBERS, 11)                                                                                          \
    /* an empty value, for a slot that an earlier leader has left open */                                    \
    X (NOOP, 12)                                                                                             \
    /* gtrid rm token branches:                                                                              \
     * never a value of the log: a vote of Paxos Commit, as an acceptor stores it.  branches: all            \
     * participants, this one with its vote and evidence */                                                  \
    X (VOTE, 13)                                                                                             \
    /* gtrid number: 3pc: the group grants this number, also to itself */                                    \
    X (ELECTED, 14)                                                                                          \
    /* gtrid number vote: 3pc: the group accepts PreCommit (YES) or PreAbort (NO) under this number */       \
    X (PRE_DECIDED, 15)                                                                                      \
    /* gtrid rm token branches:                                                                              \
     * the last resource (rm, token) may have been asked to commit.  From now on only its own answer can     \
     * roll the transaction back.  branches: those that voted yes, and the last resource */                  \
    X (INTENT, 16)                                                                                           \
    /* number:                                                                                               \
     * a sixtieth of transaction/keep has passed.  number: how many outcomes are kept at most; 0: no         \
     * limit */                                                                                              \
    X (AGE, 17)                                                                                              \
    /* number count:                                                                                         \
     * an agent has seen values in the epoch (number, count) that this log lacks: it was restored from       \
     * an older copy */                                                                                      \
    X (LOSS, 21)                                                                                             \
    /* agent count: 1: this agent takes part; 0: an operator has removed it.  agent rm number: it has reached this      \
     * database (rm_entry_t) */                                                                              \
    X (AGENT, 22)                                                                                            \
    /* session number low count items quota max_names:                                                       \
     * a session's request about a node or a lock; count: its lease in ms.  session 0: the leader's own */   \
    X (NAMES, 23)                                                                                            \
    /* session: its lease is over, and its SessionClose must wait; its locks are released */                 \
    X (LAPSE, 24)
/* clang-format on */

#define RECORD_ENUM(name, value) REC_##name = (value),
typedef enum rec_type { REC_NONE, RECORD_MAP (RECORD_ENUM) REC_TYPES } rec_type_t;
#undef RECORD_ENUM

const char *rec_name (rec_type_t type);

typedef struct rec {
    uint8_t type; /* rec_type_t */
    uint8_t heur; /* heur_t */
    uint8_t vote; /* vote_t */
    uint32_t count;
    uint32_t n_branches, n_members, n_items;
    uint32_t quota, max_names; /* nodes and locks: of the session's key (0: no limit), and of all */
    epoch_t epoch;             /* the epoch in which the value was first proposed */
    uint64_t time_ms;          /* time of day of the proposer, for operators; no rule uses it */
    /* hybrid timestamp (common/hlc.h), higher than that of every earlier value (except void values and NOOP,
     * which has none) */
    uint64_t clock;
    uint64_t cluster, nonce, session, low, token;
    uint64_t number; /* of a terminator (common/quorum.h) */
    gtrid_t gtrid;
    char rm[RM_NAME_MAX + 1];
    char agent[AGENT_NAME_MAX + 1];
    char text[TEXT_MAX + 1];
    branch_ref_t branches[BRANCHES_MAX];
    member_t members[REPLICAS_MAX];
    uint8_t items[NAME_ITEMS_MAX]; /* n_items bytes (common/name_items.h) */
} rec_t;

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
