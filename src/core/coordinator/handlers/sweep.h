/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sweep.h - answers SWEEP_REQUEST: tells the chosen agent which markers it can delete, and compares its
 * database with the log.
 *
 * A marker is "due" when its transaction has ended everywhere.  The database stores a cursor, which is the
 * position in the log up to which the due markers have been deleted.  If the database is restored, its cursor
 * goes back, and the sweep finds the commits that the database has lost.
 *
 * If the log is restored, the database reveals that in one of two ways:
 *
 *   - Its cursor names an epoch or a slot that the log lacks.
 *   - It has a marker that the log cannot explain (verdict.c).  The markers must
 *     have been read after a sweep of this leader.  From then on the cursor has
 *     this epoch, so no sweep of an earlier leader can delete one of them.
 *
 * The database accepts the log if it shows neither.  That holds for the rest of
 * the leadership, but the cursor of each request is still checked.
 */
#ifndef CORE_COORDINATOR_HANDLERS_SWEEP_H
#define CORE_COORDINATOR_HANDLERS_SWEEP_H

#include "core/coordinator/leadership.h"

/* Handles SWEEP_REQUEST.  This can destroy the leadership (context_campaign_above). */
void sweep_request (leadership_t *self, const msg_t *request);

#endif
