/* SPDX-License-Identifier: Apache-2.0 */
/*
 * inquiry.h - queries for the outcome of a transaction.
 *
 * If the outcome is not known, the answer is never "rolled back".
 */
#ifndef CORE_COORDINATOR_HANDLERS_INQUIRY_H
#define CORE_COORDINATOR_HANDLERS_INQUIRY_H

#include "core/coordinator/leadership.h"

/* Handles INQUIRY: an agent asks about a branch in doubt.  This aborts a transaction whose time is up. */
void inquiry_from_agent (leadership_t *self, const msg_t *message);

/* Handles OUTCOME_QUERY, which changes nothing. */
void inquiry_from_client (leadership_t *self, const msg_t *message);

#endif
