/* SPDX-License-Identifier: Apache-2.0 */
/*
 * waits.h - turns the waits between a server's sessions into waits between branches.
 */
#ifndef TXAGENT_WAITS_H
#define TXAGENT_WAITS_H

#include "txagent/item.h"

/* Returns a list of at most LOCK_WAITS_MAX wait_pair_t.  A branch that waits for a session without a branch
 * waits for everything that this session waits for.  Waits that follow from others are left out, but every
 * cycle remains a cycle. */
blob_t *waits_between_branches (const seen_wait_t *waits, uint32_t n_waits);

#endif
