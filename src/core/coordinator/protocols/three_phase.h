/* SPDX-License-Identifier: Apache-2.0 */
/*
 * three_phase.h - three-phase commit (E3PC, protocol/quorum.h): the coordinator's side.
 *
 * The leader in whose epoch every branch has voted is the first terminator.  A
 * later leader acts for the group, which is a participant like each branch.  The log
 * grants it a number, and it is elected under this number.  The group also
 * answers other terminators.  Its state is in the log.  Neither the log nor a
 * leader decides alone, with one exception: a leader may abort if nobody can
 * have sent PreCommit.
 */
#ifndef CORE_COORDINATOR_PROTOCOLS_THREE_PHASE_H
#define CORE_COORDINATOR_PROTOCOLS_THREE_PHASE_H

#include "core/coordinator/protocols/protocol.h"

extern const protocol_t protocol_3pc;

/* An Elected or PreDecided record was applied.  valid: it is not void. */
void three_phase_record_applied (leadership_t *self, const rec_t *record, bool valid);

/* Handles a message between the participants: TERMINATE, PARTICIPANT_STATE, PRE_DECIDE, PRE_DECIDED or
 * DECIDED. */
void three_phase_receive (leadership_t *self, const msg_t *message);

#endif
