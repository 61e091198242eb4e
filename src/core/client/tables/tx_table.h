/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tx_table.h - the transactions of this process, by handle and by gtrid, and their timers.
 */
#ifndef CORE_CLIENT_TABLES_TX_TABLE_H
#define CORE_CLIENT_TABLES_TX_TABLE_H

#include "core/client/context.h"
#include "core/client/tables/transaction.h"

typedef struct tx_table tx_table_t;

/* Visits all transactions, oldest first.  The loop may remove the visited one. */
#define TX_TABLE_EACH(table, tx)                                                                             \
    for (client_tx_t *tx = tx_table_first (table), *tx##_next = tx_table_after (table, tx); tx;              \
         tx = tx##_next, tx##_next = tx_table_after (table, tx))

tx_table_t *tx_table_new (client_context_t *context);
void tx_table_destroy (tx_table_t **self_p);

/* Returns a transaction in the state NEW, with a new handle.  NULL: there is no memory. */
client_tx_t *tx_table_add (tx_table_t *self, const gtrid_t *gtrid);

/* Returns the transaction, or NULL. */
client_tx_t *tx_table_by_handle (const tx_table_t *self, uint64_t handle);

/* Returns the transaction if this process is its root, or NULL. */
client_tx_t *tx_table_by_gtrid (const tx_table_t *self, const gtrid_t *gtrid);

/* Returns the next part that this process has as a callee of the transaction, or NULL.  after NULL: the
 * first. */
client_tx_t *tx_table_next_part (const tx_table_t *self, const gtrid_t *gtrid, client_tx_t *after);

/* Frees a transaction.  The caller destroys its snapshot first. */
void tx_table_remove (tx_table_t *self, client_tx_t *tx);

bool tx_table_is_full (const tx_table_t *self);

/* Counts a transaction whose commit carries statements to the databases with this digest.  Returns TXC_OK, or
 * TXC_ELIMIT if too many pile up there, as they do at a stopped database. */
int tx_table_begin_carrying (tx_table_t *self, client_tx_t *tx, uint8_t databases, errinfo_t *error);

/* Stops counting it.  Does nothing for any other transaction. */
void tx_table_end_carrying (tx_table_t *self, client_tx_t *tx);

/* Returns the oldest transaction, or NULL. */
client_tx_t *tx_table_first (const tx_table_t *self);

/* Returns the next transaction, or NULL.  tx may be NULL. */
client_tx_t *tx_table_after (const tx_table_t *self, const client_tx_t *tx);

/* Sets the transaction's only timer.  NEVER_MS stops it. */
void tx_table_set_timer (tx_table_t *self, client_tx_t *tx, uint64_t due_ms);

/* Stops a timer that is due, and returns its transaction.  NULL: no timer is due. */
client_tx_t *tx_table_take_due (tx_table_t *self);

/* Returns when the next timer is due, or NEVER_MS. */
uint64_t tx_table_next_ms (const tx_table_t *self);

#endif
