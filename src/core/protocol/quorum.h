/* SPDX-License-Identifier: Apache-2.0 */
/*
 * quorum.h - the rule by which the participants end a three-phase commit.
 *
 * It is E3PC (Keidar and Dolev, "Increasing the resilience of distributed and
 * replicated database systems").  The participants are the branches of the commit
 * request and the coordinator's group.  Only a majority of them can decide.  A
 * terminator chooses a number, and a majority elects it under this number.  In
 * this way it learns their states.  Then it may attempt one thing, pre-commit
 * or pre-abort.  When a majority has accepted the attempt, the transaction is
 * decided.
 *
 * Each participant keeps two numbers, and forces them to disk before it tells them:
 * last_elected is the highest number that it has granted; last_attempt is the
 * number under which it last pre-committed or pre-aborted.  It accepts an
 * attempt only under last_elected.
 *
 * This module only computes.  It has no state of a participant, and sends nothing.
 * Agents (agent/three_phase/terminate.c) and the leader (coordinator/protocols/three_phase.c) use it.
 */
#ifndef CORE_PROTOCOL_QUORUM_H
#define CORE_PROTOCOL_QUORUM_H

#include "core/protocol/message.h"

/* A number is (round, participant).  It is unique, because a participant chooses only numbers above all that
 * it has granted itself.  Participant 0 is the group.  Participants 1 to n are the branches, in the order of
 * the commit request. */
enum {
    NUMBER_PARTICIPANTS = 256,
    NUMBER_FIRST = NUMBER_PARTICIPANTS /* (1, group): for the leader in whose epoch all branches have voted */
};
#define NUMBER_MAX (UINT64_C (1) << 48) /* no valid number is higher */
/* A number may exceed a participant's last_elected by at most this step.  Otherwise one faulty message with a
 * number near NUMBER_MAX would prevent all further elections. */
#define NUMBER_STEP (UINT64_C (1) << 32)

static inline bool number_is_near (uint64_t number, uint64_t granted)
{
    return number <= NUMBER_MAX && number <= granted + NUMBER_STEP;
}

/* Returns the lowest number of this participant above `highest`. */
uint64_t number_above (uint64_t highest, uint32_t participant);

typedef enum quorum_phase {
    QUORUM_NONE,      /* not a terminator */
    QUORUM_ELECTING,  /* asks the participants for their states */
    QUORUM_ATTEMPTING /* PreCommit or PreAbort is sent */
} quorum_phase_t;

/* The state of a terminator. */
typedef struct quorum {
    uint8_t phase; /* quorum_phase_t */
    uint8_t kind;  /* of the current attempt: VOTE_YES, VOTE_NO */
    uint32_t n_participants;
    uint64_t number;
    uint64_t heard;   /* the participants that have granted the number; bit i stands for participant i */
    uint64_t acked;   /* the participants that have accepted the attempt */
    uint64_t attempt; /* the highest last_attempt of all participants that answered */
    bool committing;  /* all participants with that last_attempt are pre-committed */
} quorum_t;

/* Begins an election.  The participants are n branches and the group. */
void quorum_elect (quorum_t *self, uint64_t number, uint32_t n_branches);
/* A participant has granted the number and sent its state. */
void quorum_heard (quorum_t *self, uint32_t participant, uint64_t attempt, uint8_t kind);
bool quorum_is_elected (const quorum_t *self);

/* Returns what an elected terminator must attempt: pre-commit if the participants with the highest
 * last_attempt above 0 are pre-committed, otherwise pre-abort. */
uint8_t quorum_choice (const quorum_t *self);
/* Begins the attempt.  A leader in whose epoch all branches have voted begins here, with NUMBER_FIRST. */
void quorum_attempt (quorum_t *self, uint64_t number, uint8_t kind, uint32_t n_branches);
void quorum_acked (quorum_t *self, uint32_t participant);
/* True if a majority has accepted the attempt.  Its kind is then the final outcome. */
bool quorum_is_decided (const quorum_t *self);

#endif
