/* SPDX-License-Identifier: Apache-2.0 */
/*
 * rollback.h - the application's request to roll back through the log.
 */
#ifndef CORE_COORDINATOR_HANDLERS_ROLLBACK_H
#define CORE_COORDINATOR_HANDLERS_ROLLBACK_H

#include "core/coordinator/leadership.h"

/* The application rolls back a transaction that other processes may have joined.  Only an applied Abort
 * record makes this final. */
void rollback_request (leadership_t *self, const msg_t *message);

#endif
