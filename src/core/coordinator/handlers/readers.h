/* SPDX-License-Identifier: Apache-2.0 */
/*
 * readers.h - the requests of programs that take a snapshot.  tables/cut.h has the rules.
 */
#ifndef CORE_COORDINATOR_HANDLERS_READERS_H
#define CORE_COORDINATOR_HANDLERS_READERS_H

#include "core/coordinator/leadership.h"

/* Takes CUT_OPEN or CUT_CLOSE. */
void readers_request (leadership_t *self, const msg_t *request);

/* Ends a step: answers the readers whose moment has come, and lets the commits go on that a pause has held.
 */
void readers_advance (leadership_t *self);

#endif
