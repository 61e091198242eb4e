/* SPDX-License-Identifier: Apache-2.0 */
/*
 * gtx_table.h - the transactions that this leader is running.
 *
 * The table finds them by gtrid and by session.  It also has their timers, the commits that wait for a
 * snapshot, and the histograms of their durations.  Only the table frees a transaction that was added to it.
 */
#ifndef CORE_COORDINATOR_TABLES_GTX_TABLE_H
#define CORE_COORDINATOR_TABLES_GTX_TABLE_H

#include "core/coordinator/context.h"
#include "core/coordinator/tables/transaction.h"
#include "core/coordinator/view.h"

typedef struct gtx_table gtx_table_t;

/* Visits the transactions of a session, oldest first.  The loop may remove the visited one. */
#define GTX_EACH_OF_SESSION(table, session, gtx)                                                             \
    for (gtx_t *gtx = gtx_table_first_of (table, session), *gtx##_next = gtx_table_after (table, gtx); gtx;  \
         gtx = gtx##_next, gtx##_next = gtx_table_after (table, gtx))

gtx_table_t *gtx_table_new (const replica_context_t *context, snapshots_t *snapshots);
void gtx_table_destroy (gtx_table_t **self_p);

/* Returns the running transaction, or NULL. */
gtx_t *gtx_table_find (const gtx_table_t *self, const gtrid_t *gtrid);

/* Takes ownership of a transaction from gtx_new. */
void gtx_table_add (gtx_table_t *self, gtx_t *gtx);

/* Frees the transaction in any state, as a change of leader would.  Clients and agents that need the
 * outcome ask again. */
void gtx_table_forget (gtx_table_t *self, gtx_t *gtx);

/* Frees a transaction that has reached its end. */
void gtx_table_remove (gtx_table_t *self, gtx_t *gtx);

/* Returns all transactions, for HASH_EACH. */
const hash_t *gtx_table_all (const gtx_table_t *self);

/* Returns the oldest transaction of this session, or NULL. */
gtx_t *gtx_table_first_of (const gtx_table_t *self, uint64_t session);

/* Returns the next transaction of the same session, or NULL.  gtx may be NULL. */
gtx_t *gtx_table_after (const gtx_table_t *self, const gtx_t *gtx);

bool gtx_table_is_full (const gtx_table_t *self);

/* True if the session may begin another commit or rollback.  A session may have at most as many transactions
 * as the table has free entries.  All sessions of one principal together may fill three quarters of the
 * table. */
bool gtx_table_has_room_for (const gtx_table_t *self, uint64_t session);

/* Sets gtx->terminates.  False: the group already terminates too many transactions of this session. */
bool gtx_table_admit_termination (gtx_table_t *self, gtx_t *gtx);

/* Sets the transaction's only timer.  NEVER_MS stops it. */
void gtx_table_set_timer (gtx_table_t *self, gtx_t *gtx, uint64_t due_ms);

/* Stops a timer that is due, and returns its transaction.  NULL: no timer is due. */
gtx_t *gtx_table_take_due (gtx_table_t *self);

/* Returns when the next timer is due, or NEVER_MS. */
uint64_t gtx_table_next_ms (const gtx_table_t *self);

/* True if the commit must wait for the end of a pause, after which gtx_table_release returns it.  Only a
 * commit of which no branch can have committed may be held. */
bool gtx_table_hold_for_snapshot (gtx_table_t *self, gtx_t *gtx);

/* Tells the snapshots that the transaction's branches may commit from now on, which spoils those that are
 * being taken in its databases (snapshots.h).  Call this before anything is proposed or sent that lets a
 * branch commit.  A second call does nothing. */
void gtx_table_pass_snapshots (gtx_table_t *self, gtx_t *gtx);

/* Moves the held commits that no longer have to wait to this list, by their held_link, oldest first. */
void gtx_table_release (gtx_table_t *self, list_t *released);

/* Counts the time since the transaction began in the histogram of this phase. */
void gtx_table_measure (gtx_table_t *self, const gtx_t *gtx, phase_t phase);

const latency_t *gtx_table_latency (const gtx_table_t *self, phase_t phase);

#endif
