/*
 * journal.h - the entries of an agent's journal.
 */
#ifndef CORE_COMMON_JOURNAL_H
#define CORE_COMMON_JOURNAL_H

#include "core/common/message.h"

/* clang-format off */
#define JOURNAL_MAP(X)                                                                                       \
    /* cluster epoch slot:                                                                                   \
     * forced.  The highest epoch that the agent obeys, and the last slot of the log that it has seen in     \
     * this epoch */                                                                                         \
    X (EPOCH, 1)                                                                                             \
    /* code:                                                                                                 \
     * forced.  TXC_ELOGLOSS: the agent refuses the log until an operator acts; TXC_OK: it accepts the       \
     * log again */                                                                                          \
    X (LATCH, 3)                                                                                             \
    /* rm text number attempt slot flags count:                                                              \
     * text: identifies the copy of the data; number: the position of its log; attempt: how often an         \
     * earlier state of it was restored; slot: when this was seen; flags 1: one was restored, 2: another     \
     * copy, and both are not completely handled yet; count: commits that were compared with this copy;      \
     * flags 4: in vain.  Forced if it is another copy */                                                    \
    X (IDENTITY, 4)                                                                                          \
    /* gtrid rm token slot text number:                                                                      \
     * written before phase 2, if the resource manager cannot prove a commit.  text: the session that        \
     * holds the branch, if it is the application's; number: the copy of the data */                         \
    X (COMMITTING, 5)                                                                                        \
    /* gtrid rm token: a one-phase commit has succeeded */                                                   \
    X (ONE_PHASE, 6)                                                                                         \
    /* gtrid rm token heur vote:                                                                             \
     * a heuristic end, kept until the leader has recorded it.  vote YES: the leader had said commit;        \
     * number: the copy of the data, as in COMMITTING */                                                     \
    X (HEURISTIC, 7)                                                                                         \
    /* gtrid rm token: the entries of this branch are no longer needed */                                    \
    X (FORGET, 8)                                                                                            \
    /* gtrid rm token text:                                                                                  \
     * an enlisted branch.  text: the application's session, which holds the branch after it is              \
     * prepared.  To end the branch without the application, the agent must end this session first */        \
    X (OWNER, 9)                                                                                             \
    /* gtrid rm token epoch slot number attempt vote flags text branches:                                    \
     * the state of a member of a three-phase commit; forced, except the final state.  number:               \
     * last_elected; attempt: last_attempt; vote: of this attempt, YES: PreCommit, NO: PreAbort, with        \
     * FINAL: COMMIT, ABORT; epoch: of the prepare request; slot: counts these entries; text: evidence;      \
     * branches: the members */                                                                              \
    X (MEMBER, 10)                                                                                           \
    /* number slot:                                                                                          \
     * forced before the first branch with three-phase commit.  number: of this journal, with which the      \
     * tokens of these branches begin; slot: as in MEMBER */                                                 \
    X (BIRTH, 11)                                                                                            \
    /* gtrid rm token number attempt flags:                                                                  \
     * a commit that the present copy of the data lacks.  number: when it was committed; attempt: the        \
     * copy; flags 1: perhaps.  Without a gtrid: earlier entries of this kind for rm are no longer valid */  \
    X (LOST, 13)                                                                                             \
    /* gtrid rm token number text attempt slot:                                                              \
     * a prepared branch was committed.  number: when; text: evidence; attempt: a position of the            \
     * database's log after the commit, or 0; slot: the copy of the data, as in COMMITTING */                \
    X (COMMITTED, 14)
/* clang-format on */

/* A flag of OWNER and FORGET: the entry is of a registered connection, whose number is in token.  The FORGET
 * of a member has its flags, which are lower. */
enum { JOURNAL_REGISTRATION = 16 };

#define JOURNAL_ENUM(name, value) JOURNAL_##name = (value),
typedef enum journal_kind { JOURNAL_NONE, JOURNAL_MAP (JOURNAL_ENUM) JOURNAL_KINDS } journal_kind_t;
#undef JOURNAL_ENUM

const char *journal_name (journal_kind_t kind);

enum {
    MEMBER_FINAL = 1,     /* vote is the outcome */
    MEMBER_READ_ONLY = 2, /* the branch wrote nothing, so nothing is prepared */
    MEMBER_ABSTAINS = 4,  /* it cannot answer: its earlier answers were lost with a journal */
    MEMBER_REFUSED = 8    /* it has never voted, and never will */
};

typedef struct jrec {
    uint8_t kind; /* journal_kind_t */
    uint8_t heur;
    uint8_t vote;
    uint32_t flags;
    uint32_t count;
    uint32_t n_branches;
    uint64_t number, attempt;
    int32_t code;
    uint64_t cluster, token;
    epoch_t epoch;
    gtrid_t gtrid;
    uint64_t slot; /* of the coordinator's log, or as described above */
    char rm[RM_NAME_MAX + 1];
    char text[EVIDENCE_MAX + 1];
    branch_ref_t branches[BRANCHES_MAX];
} jrec_t;

typedef struct journal_codec {
    size_t (*encode) (const jrec_t *record, uint8_t *bytes);            /* room for RECORD_MAX */
    bool (*decode) (const uint8_t *bytes, size_t size, jrec_t *record); /* as codec_t */
} journal_codec_t;

#endif
