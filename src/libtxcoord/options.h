/* SPDX-License-Identifier: Apache-2.0 */
/*
 * options.h - the options of a transaction, and the core's events that follow from them.
 */
#ifndef LIBTXCOORD_OPTIONS_H
#define LIBTXCOORD_OPTIONS_H

#include <txcoord/txcoord.h>

#include "core/client/events.h"

/* Copies and checks the program's options, which have size bytes, and fills in the defaults. */
int options_read (txc_tx_options_t *self, const txc_tx_options_t *given, size_t size, errinfo_t *error);

/* Returns OP_BEGIN for these options.  Their name must already be the transaction's label, which includes its
 * traceparent. */
client_event_t options_begin_event (const txc_tx_options_t *options);

/* Returns the flags of OP_COMMIT for these options. */
uint32_t options_commit_flags (const txc_tx_options_t *options);

#endif
