/* SPDX-License-Identifier: Apache-2.0 */
/*
 * savepoints.h - remembers how many calls a transaction had begun when each of its savepoints was set.
 *
 * Savepoints from before the first call are not listed, so an unknown one counts as older than all others.
 */
#ifndef CORE_CLIENT_TABLES_SAVEPOINTS_H
#define CORE_CLIENT_TABLES_SAVEPOINTS_H

#include "base/buffer.h"
#include "core/client/events.h"

/* Applies a statement to the list, and stores the count of its savepoint in *n_calls, which has the present
 * count before.  False: there is no memory. */
bool savepoints_apply (buffer_t *list, const savepoint_statement_t *statement, uint32_t *n_calls);

#endif
