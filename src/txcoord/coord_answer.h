/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coord_answer.h - answers to operators, shared by the files that make them.
 */
#ifndef TXCOORD_COORD_ANSWER_H
#define TXCOORD_COORD_ANSWER_H

#include <jansson.h>

#include "status/answers.h"
#include "txcoord/coord.h"

/* --- coord_answer.c */

/* Sends an answer, and frees it. */
void coord_answer (coord_t *self, uint64_t route, json_t *answer);

/* Takes ownership of an answer, and sends it when everything proposed so far is applied. */
void coord_answer_hold (coord_t *self, uint64_t route, json_t *answer);

/* Answers a transfer of leadership to `successor` (0: to any other replica) when its result is known. */
void coord_answer_hold_transfer (coord_t *self, uint64_t route, uint32_t successor);

/* Returns false if too many answers are held already. */
bool coord_answer_may_hold (const coord_t *self);

/* Returns a struct as an answer, and clears the region that the struct points to. */
json_t *coord_answer_finish (fields_t fields, const void *from, region_t *region);

/* Makes the answer to a command that has changed something.  The format describes the change. */
json_t *coord_answer_change (const char *format, ...) __attribute__ ((format (printf, 1, 2)));

json_t *coord_answer_error (int code, const char *text);
json_t *coord_answer_busy (void);

/* Makes the error TXC_ENOTLEADER, with the leader's endpoint if that is known. */
json_t *coord_answer_not_leader (const replica_status_t *status);

/* Returns false if no leader is known.  *leader borrows from the status. */
bool coord_answer_find_leader (const replica_status_t *status, status_leader_t *leader);

/* --- coord_group.c */

status_member_list_t coord_group_members (const coord_t *self, const replica_status_t *status,
                                          region_t *region);

/* Answers member-list. */
json_t *coord_group_list (const coord_t *self);

/* Carries out leader-transfer or a member-... command, and answers it. */
void coord_group_change (coord_t *self, uint64_t route, const json_t *request, event_type_t type);

#endif
