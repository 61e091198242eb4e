/*
 * internal.h - the functions that the files of the state share.  No file outside of this directory
 * may use them: the state changes only by state_apply.
 */
#ifndef CORE_COORDINATOR_STATE_INTERNAL_H
#define CORE_COORDINATOR_STATE_INTERNAL_H

#include "core/coordinator/state/state.h"

/* End was applied; the outcome leaves the table; a Heuristic record is about to
 * change the outcome; a Heuristic record has no outcome in the table. */
void state_history_ended (state_t *self, const outcome_t *outcome);
void state_history_archive (state_t *self, const outcome_t *outcome);
void state_history_heuristic (state_t *self, const outcome_t *outcome, const rec_t *record);
void state_history_late_heuristic (state_t *self, const rec_t *record);
/* The history's parts of state_recall and decision_commits. */
bool state_history_recall (const state_t *self, const gtrid_t *gtrid, decision_t *decision);
bool state_history_lists (const state_t *self, const gtrid_t *gtrid, const char *rm, uint64_t token);

/* Applies a record without checking its epoch. */
bool state_take (state_t *self, uint64_t slot, const rec_t *record, state_session_t **session,
                 outcome_t **outcome);
/* Applies an ELECTED or PRE_DECIDED record.  True: it is valid. */
bool state_member_apply (state_t *self, const rec_t *record);
void state_member_remove (state_t *self, const gtrid_t *gtrid);
/* Removes the states of all transactions of this session. */
void state_members_remove (state_t *self, uint64_t session);
void state_members_fini (state_t *self);
/* Gives the i-th record (0 to 2) that restores this state.  False: this record is not needed. */
bool state_member_record (const state_member_t *self, int i, rec_t *record);

/* Apply returns true if the record is valid.  remove accepts NULL. */
bool state_intent_apply (state_t *self, state_session_t *session, const rec_t *record);
void state_intent_remove (state_t *self, intent_t *intent);
/* Gives the record that restores the Intent. */
void state_intent_record (const intent_t *intent, rec_t *record);

#endif
