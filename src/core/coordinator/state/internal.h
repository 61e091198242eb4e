/* SPDX-License-Identifier: Apache-2.0 */
/*
 * internal.h - the functions that the files of the state share.  No file outside of this directory
 * may use them: the state changes only by state_apply.
 */
#ifndef CORE_COORDINATOR_STATE_INTERNAL_H
#define CORE_COORDINATOR_STATE_INTERNAL_H

#include "core/coordinator/state/state.h"

enum { BARRIERS_MAX = 1024 /* leaderships whose first slots are kept */ };

/* Returns the slot up to which sessions were closed more than a horizon ago. */
uint64_t state_horizon (const state_t *self);
/* Returns the number of a resource manager, or 0 if it is not on record. */
uint32_t state_rm_number (const state_t *self, const char *name);
/* True if this group of the history lists the branch as committed.  An entry without a resource manager's
 * number is recognised by its token alone. */
bool state_group_lists (const past_t *group, uint32_t size, uint32_t rm, uint64_t token);

/* Adds the entries for a commit whose End record was applied. */
void state_history_ended (state_t *self, const outcome_t *outcome);
/* Adds the entries for an outcome that leaves the table. */
void state_history_archive (state_t *self, const outcome_t *outcome);
/* Adds the entries for a Heuristic record.  Call this before the record changes the outcome. */
void state_history_heuristic (state_t *self, const outcome_t *outcome, const rec_t *record);
/* Adds the entries for a Heuristic record whose transaction has no outcome in the table. */
void state_history_late_heuristic (state_t *self, const rec_t *record);

/* Applies a record without checking its epoch.  Slot 0 stands for a record of a checkpoint. */
bool state_take (state_t *self, uint64_t slot, const rec_t *record, state_session_t **session,
                 outcome_t **outcome);
/* Applies an ELECTED or PRE_DECIDED record.  True: it is valid. */
bool state_participant_apply (state_t *self, const rec_t *record);
void state_participant_remove (state_t *self, const gtrid_t *gtrid);
/* Removes the states of all transactions of this session. */
void state_participants_remove (state_t *self, uint64_t session);
void state_participants_fini (state_t *self);
/* Gives the i-th record (0 to 2) that restores this state.  False: this record is not needed. */
bool state_participant_record (const state_participant_t *self, int i, rec_t *record);

/* state_intent_apply returns true if the record is valid.  state_intent_remove accepts NULL. */
bool state_intent_apply (state_t *self, state_session_t *session, const rec_t *record);
void state_intent_remove (state_t *self, intent_t *intent);
/* Gives the record that restores the Intent. */
void state_intent_record (const intent_t *intent, rec_t *record);

void state_damage_add (state_t *self, damage_t damage);
/* Notes the damage, if this Heuristic record means any.  Call it before the record changes the outcome. */
void state_damage_heuristic (state_t *self, uint64_t slot, const rec_t *record);
void state_damage_operator_commit (state_t *self, uint64_t slot, const rec_t *record);
/* Removes the damage up to this number. */
void state_damage_acknowledge (state_t *self, uint64_t number);
/* Convert an entry to a record of a checkpoint, and back. */
void state_damage_record (const damage_t *damage, rec_t *record);
bool state_damage_restore (state_t *self, uint64_t slot, const rec_t *record);

#endif
