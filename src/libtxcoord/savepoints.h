/* SPDX-License-Identifier: Apache-2.0 */
/* savepoints.h - tells the core of the program's savepoints, so that no rollback to one keeps the work of a
 * call. */
#ifndef LIBTXCOORD_SAVEPOINTS_H
#define LIBTXCOORD_SAVEPOINTS_H

#include "libtxcoord/transaction.h"

/* The transaction begins a call. */
void savepoints_note_call (txc_tx_t *tx);

/* Does the work of txc_tx_check_savepoints, inside of another function on the transaction. */
int savepoints_check (txc_tx_t *tx, const char *scope, const char *sql);

/* Checks what the drivers of enlisted connections have seen.  Call it before a commit or a detach. */
void savepoints_check_own (txc_tx_t *tx);

#endif
