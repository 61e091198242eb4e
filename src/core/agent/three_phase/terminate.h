/*
 * terminate.h - a member as the terminator of its three-phase commit.  Only the
 * files of this folder use it.
 *
 * The terminator follows E3PC (common/quorum.h).  It draws a number above all
 * that it knows, grants it to itself, and asks the other members for their
 * states.  With the states of a majority it attempts PreCommit or PreAbort.  When
 * a majority has accepted this, it tells all members, and then ends its own
 * branch.
 */
#ifndef CORE_AGENT_THREE_PHASE_TERMINATE_H
#define CORE_AGENT_THREE_PHASE_TERMINATE_H

#include "core/agent/three_phase/member.h"

/* Begins an election.  The member must not be writing, and not be decided. */
void terminate_begin (members_t *members, agent_member_t *member);

/* The terminator's own grant or attempt is durable. */
void terminate_durable (members_t *members, agent_member_t *member, member_writing_t what);

/* The timer of a member that is electing or attempting has expired. */
void terminate_repeat (members_t *members, agent_member_t *member);

/* Stops, because a terminator with a higher number exists.  The member may try again after a pause. */
void terminate_yield (members_t *members, agent_member_t *member);

/* Takes MEMBER_STATE or PRE_DECIDED. */
void terminate_answer (members_t *members, const msg_t *answer);

#endif
