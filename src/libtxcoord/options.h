/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.h - the options of a transaction, and the core's events that follow from them.
 */
#ifndef LIBTXCOORD_OPTIONS_H
#define LIBTXCOORD_OPTIONS_H

#include <txcoord/txcoord.h>

#include "core/client/client.h"
#include "core/client/events.h"

/* Copies and checks the program's options, which have size bytes, and fills in the defaults. */
int options_read (txc_tx_options_t *self, const txc_tx_options_t *given, size_t size, errinfo_t *error);

/* Returns OP_BEGIN for these options.  Their name must already be the transaction's label, which includes its
 * traceparent. */
client_event_t options_begin_event (const txc_tx_options_t *options);

/* Call this when the wait of a commit has ended with TXC_UNKNOWN.  If the decision to commit is known, and is
 * enough for the program, this returns true, and changes the options so that another OP_COMMIT says TXC_OK.
 */
bool options_settle_for_decision (txc_tx_options_t *self, const client_t *core, uint64_t tx);

/* Returns OP_COMMIT, which waits until limit_ms. */
client_event_t options_commit_event (const txc_tx_options_t *options, uint64_t tx, uint64_t limit_ms);

#endif
