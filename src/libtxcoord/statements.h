/* SPDX-License-Identifier: Apache-2.0 */
/* statements.h - checks the program's statements, and copies them into a set for the core. */
#ifndef LIBTXCOORD_STATEMENTS_H
#define LIBTXCOORD_STATEMENTS_H

#include "libtxcoord/transaction.h"

/* Returns the form of a set of this kind, as the transaction's options demand it. */
set_form_t statements_form (const txc_tx_t *tx, set_kind_t kind, bool wants_results);

/* Copies the program's array, whose elements have item_size bytes.  NULL: the transaction's last error says
 * why, and names the statement that is to blame. */
statement_set_t *statements_copy (txc_tx_t *tx, set_form_t form, int n, const txc_statement_t *statements,
                                  size_t item_size);

/* True if a statement may be in a batch.  Others could change the session or the transaction for all callers,
 * or undo their work. */
bool statements_may_share (const char *sql);

#endif
