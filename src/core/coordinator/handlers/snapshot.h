/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.h - the requests of programs that take a snapshot.  tables/snapshots.h has the rules.
 */
#ifndef CORE_COORDINATOR_HANDLERS_SNAPSHOT_H
#define CORE_COORDINATOR_HANDLERS_SNAPSHOT_H

#include "core/coordinator/leadership.h"

/* Takes CUT_OPEN or CUT_CLOSE. */
void readers_request (leadership_t *self, const msg_t *request);

/* Ends a step: answers the readers whose moment has come, and lets the commits go on that a pause has held.
 */
void readers_advance (leadership_t *self);

#endif
