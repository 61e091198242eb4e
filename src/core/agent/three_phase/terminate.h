/* SPDX-License-Identifier: Apache-2.0 */
/*
 * terminate.h - a participant as the terminator of its three-phase commit.  Only the
 * files of this directory use it.
 *
 * The terminator follows E3PC (protocol/quorum.h).  It draws a number above all
 * that it knows, grants it to itself, and asks the other participants for their
 * states.  With the states of a majority it attempts PreCommit or PreAbort.  When
 * a majority has accepted this, it tells all participants, and then ends its own
 * branch.
 */
#ifndef CORE_AGENT_THREE_PHASE_TERMINATE_H
#define CORE_AGENT_THREE_PHASE_TERMINATE_H

#include "core/agent/three_phase/participant.h"

/* Begins an election.  The participant must not be writing, and not be decided. */
void terminate_begin (participants_t *participants, agent_participant_t *participant);

/* The terminator's own grant or attempt is durable. */
void terminate_durable (participants_t *participants, agent_participant_t *participant,
                        participant_writing_t what);

/* The timer of a participant that is electing or attempting has expired. */
void terminate_repeat (participants_t *participants, agent_participant_t *participant);

/* Stops, because a terminator with a higher number exists.  The participant may try again after a pause. */
void terminate_yield (participants_t *participants, agent_participant_t *participant);

/* Takes PARTICIPANT_STATE or PRE_DECIDED. */
void terminate_answer (participants_t *participants, const msg_t *answer);

#endif
