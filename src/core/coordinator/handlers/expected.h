/* SPDX-License-Identifier: Apache-2.0 */
/*
 * expected.h - lists the markers that a copy of a database must have, although no sweep is due for them.
 *
 * The due markers cover the commits that have ended.  An agent that verifies its copy
 * (core/agent/database/verification.h) must also know the other commits, and the transactions that can still
 * commit without asking its database again.
 */
#ifndef CORE_COORDINATOR_HANDLERS_EXPECTED_H
#define CORE_COORDINATOR_HANDLERS_EXPECTED_H

#include "core/coordinator/leadership.h"

/* Adds markers of the kinds EXPECTED and VOTED to the array of marker_t.  An operator has accepted what the
 * copy lacks of the commits up to accepted_slot, so these are left out. */
void expected_list (const leadership_t *self, const state_rm_t *rm, uint64_t accepted_slot,
                    buffer_t *markers);

#endif
