/*
 * journal.h - the entries of an agent's journal.
 *
 * The journal holds only what no database can tell: the promises of the participants
 * of three-phase commits, and an operator's decisions at resource managers
 * without markers.  An agent that has no journal refuses three-phase commits.
 */
#ifndef CORE_PROTOCOL_JOURNAL_H
#define CORE_PROTOCOL_JOURNAL_H

#include "core/protocol/message.h"

#define JOURNAL_MAP(X)                                                                                       \
    X (BIRTH, 1) X (PARTICIPANT, 2) X (PARTICIPANT_END, 3) X (HEURISTIC, 4) X (HEURISTIC_END, 5)

#define JOURNAL_ENUM(name, value) JOURNAL_##name = (value),
typedef enum journal_kind { JOURNAL_NONE, JOURNAL_MAP (JOURNAL_ENUM) JOURNAL_KINDS } journal_kind_t;
#undef JOURNAL_ENUM

const char *journal_name (journal_kind_t kind);

typedef struct jrec {
    uint8_t kind;  /* journal_kind_t */
    gtrid_t gtrid; /* with rm and token: the branch, for all kinds but BIRTH */
    char rm[RM_NAME_MAX + 1];
    uint64_t token;

    union {
        /* BIRTH: the journal has a new number, and no longer answers for undecided participants of earlier
         * numbers. Forced before the first branch of a three-phase commit. */
        struct {
            uint32_t number;  /* the tokens of these branches begin with it */
            uint64_t answers; /* how many answers the participants of this journal have given so far */
        } birth;

        /* PARTICIPANT: the state of a participant of a three-phase commit.  Forced, except for the final
         * state. */
        struct {
            uint64_t answers;          /* as in BIRTH */
            epoch_t epoch;             /* of the prepare request that the vote answers */
            uint64_t elected, attempt; /* last_elected and last_attempt (protocol/quorum.h) */
            uint8_t vote;   /* of the last attempt.  VOTE_YES: PreCommit, VOTE_NO: PreAbort, or VOTE_NONE */
            uint8_t final;  /* VOTE_YES: committed, VOTE_NO: aborted, VOTE_NONE: not decided */
            bool read_only; /* the branch wrote nothing, so nothing is prepared */
            bool refused;   /* the participant has never voted, and never will */
            uint32_t n_branches;
            branch_ref_t
                branches[BRANCHES_MAX]; /* the participants: only rm, token, endpoint and read_only */
        } participant;

        /* PARTICIPANT_END: the outcome is in the coordinator's log, so the participant is forgotten. */

        /* HEURISTIC: an operator ends a branch that has no marker.  Forced before the command is sent, and
         * written again with its result. */
        struct {
            bool commit;
            uint8_t heur; /* heur_t: how the branch has ended; HEUR_NONE: it has not ended yet */
        } heuristic;

        /* HEURISTIC_END: the coordinator has recorded the heuristic end, so it is forgotten. */
    };
} jrec_t;

typedef struct journal_codec {
    size_t (*encode) (const jrec_t *record, uint8_t *bytes);            /* room for RECORD_MAX */
    bool (*decode) (const uint8_t *bytes, size_t size, jrec_t *record); /* as codec_t */
} journal_codec_t;

#endif
