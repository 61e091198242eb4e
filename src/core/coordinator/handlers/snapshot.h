/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshot.h - the requests of programs that take a snapshot.  tables/snapshots.h has the rules.
 */
#ifndef CORE_COORDINATOR_HANDLERS_SNAPSHOT_H
#define CORE_COORDINATOR_HANDLERS_SNAPSHOT_H

#include "core/coordinator/leadership.h"

/* Takes SNAPSHOT_OPEN or SNAPSHOT_CLOSE. */
void snapshot_request (leadership_t *self, const msg_t *request);

/* Call this at the end of each step.  It answers the readers whose snapshot can be taken now, and resumes the
 * commits that a pause has held. */
void snapshot_advance (leadership_t *self);

#endif
