/* SPDX-License-Identifier: Apache-2.0 */
/*
 * dispatch.h - passes each message and each applied record of a leader to the part that handles it.
 */
#ifndef CORE_COORDINATOR_DISPATCH_H
#define CORE_COORDINATOR_DISPATCH_H

#include "core/coordinator/leadership.h"

extern const leadership_hooks_t dispatch_hooks;

/* Continues everything that earlier leaders have left unfinished. */
void dispatch_start (leadership_t *self);

/* Handles a message from outside of the group.  Returns TXC_OK, or the code of a refusal.  This can destroy
 * the leadership (context_campaign_above). */
int dispatch_message (leadership_t *self, const msg_t *message);

/* Carries out the effects of an applied record, which happen nowhere else.  valid, session and outcome are
 * the results of state_apply. */
void dispatch_record (leadership_t *self, uint64_t slot, const rec_t *record, bool valid,
                      const state_session_t *session, const outcome_t *outcome);

#endif
