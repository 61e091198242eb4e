/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sql_interrupt.h - Ctrl-C in the interactive shell cancels the statement that runs.
 */
#ifndef TXSQL_SQL_INTERRUPT_H
#define TXSQL_SQL_INTERRUPT_H

#include <txcoord/txcoord.h>

/* Between these two calls, SIGINT does not end the process. */
void sql_interrupt_open (void);
void sql_interrupt_close (void);

/* True if SIGINT has arrived since the last sql_interrupt_forget. */
bool sql_interrupt_is_pending (void);
void sql_interrupt_forget (void);

/* Lets a pending or a later interrupt cancel this transaction, until sql_interrupt_unwatch. */
void sql_interrupt_watch (txc_tx_t *tx);

/* Returns true if the transaction was canceled: it can only be rolled back. */
bool sql_interrupt_unwatch (void);

#endif
