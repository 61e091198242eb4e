/* SPDX-License-Identifier: Apache-2.0 */
/*
 * perform.h - carries out work items (core/protocol/work.h) with the calls of a
 * plugin.  These functions know nothing of fibers and threads.
 */
#ifndef TXAGENT_PERFORM_H
#define TXAGENT_PERFORM_H

#include "txagent/target.h"

/* Performs an item on conn, and fills in item->done.  If done.connection_lost is set, the caller must not use
 * conn again.  If the item has a dead connection, conn has the recovery account: the dead session is ended
 * first, and item->dead becomes NULL.  RECOVER takes the agent's lock on conn. */
void perform (const target_t *target, txc_rm_conn_t *conn, item_t *item);

#endif
